//! `--dry-run` for the queries that the command runs itself.

use super::error::Outcome;
use super::records::QueryRecords;
use crate::connect::Cluster;
use std::collections::BTreeSet;
use wellhead::Admin;
use wellhead::streams::edit::reads_history;
use wellhead::streams::run::ExistingOutput;
use wellhead::streams::sql::Catalog;
use wellhead_session::identity::local::{Continuity, QueryRequest, SessionIdentities};
use wellhead_session::identity::plan_topics::{sink, sources};
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_sql::{execute, recorded};

#[derive(Default)]
pub struct DryRun {
    pub identities: SessionIdentities,
    pub lines: Vec<String>,
    /// The topics that the script would delete.
    deleted: BTreeSet<String>,
    /// The topics of its CREATE ... AS.
    derived: BTreeSet<String>,
}

impl DryRun {
    /// Applies a statement to the catalog only, and reports on its query.
    pub fn change(
        &mut self,
        (cluster, admin): (&Cluster, &Admin),
        catalog: &mut Catalog,
        written: &Statement,
        following: &[Parsed],
    ) -> Outcome {
        let (statement, existing_output) = match written {
            Statement::Replace(inner) => (&**inner, ExistingOutput::Replaced),
            Statement::Insert { .. } => (written, ExistingOutput::Joined),
            Statement::Create { .. } | Statement::CreateAs { .. } => {
                (written, ExistingOutput::Refused)
            }
            Statement::Drop { name, delete_topic, .. } => {
                let sink = catalog.find(name).ok().and_then(|(entry, ..)| entry.sink.clone());
                let topic = sink.map(|sink| sink.topic).filter(|_| *delete_topic);
                self.lines.extend(topic.iter().map(|topic| format!("  topic {topic}: deleted")));
                self.deleted.extend(topic);
                catalog.forget(name);
                return Ok(());
            }
            _ => return Ok(()),
        };

        let mut before = catalog.clone();
        let plan = execute(catalog, written)?.plan;
        catalog.detach();
        if let Statement::Create { name, .. } | Statement::CreateAs { name, .. } = statement {
            before.forget(name);
            self.identities.declared.insert(name.clone(), recorded::physical_text(statement));
        }
        if plan.nodes.is_empty() {
            return Ok(());
        }

        let records = QueryRecords::load(cluster, admin, &self.identities, None)?;
        let identity =
            records.resolve(&before, QueryRequest { statement, existing_output, following })?;
        let (into, continuity) = (sink(&plan), records.resolver.continuity(&identity)?);
        let has_rows = !self.deleted.contains(&into) && records.resolver.was_written(&into)?;
        let (checked, is_recreated) =
            (plan.check()?, records.resolver.has_recreated_source(&identity));
        let rereads = sources(&plan).iter().any(|topic| {
            (self.deleted.contains(topic) || is_recreated && self.derived.contains(topic))
                && (reads_history(&checked, topic) || continuity != Continuity::SamePlan)
        });
        let starts_over = rereads || self.deleted.contains(&into);

        let fate = match (continuity, existing_output) {
            (Continuity::SamePlan, _) if !starts_over => "kept",
            (Continuity::NewPlan, _) if !starts_over => {
                "continues; its state is migrated or rebuilt"
            }
            (_, ExistingOutput::Replaced) if has_rows => {
                self.deleted.insert(into.clone());
                "rebuilt; the rows of the earlier query are deleted"
            }
            (_, ExistingOutput::Refused) if has_rows => {
                "refused without OR REPLACE, if an earlier query wrote the topic's rows"
            }
            _ => "reads its sources from the beginning",
        };

        self.lines.push(format!("  query into {into}: {fate}"));
        self.identities.started.insert(identity.application);
        self.derived.extend((existing_output != ExistingOutput::Joined).then_some(into));
        Ok(())
    }
}
