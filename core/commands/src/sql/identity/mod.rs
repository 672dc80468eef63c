//! Decides which streams application a statement continues.
//!
//! A query is identified by its statement, its target and its sources, so it keeps its offsets when
//! a new release or a new schema changes its plan. A compacted topic maps each application id to
//! its query's [`Fingerprint`]. `wellhead sql --help` has the rules.

mod fingerprint;
mod legacy;

use super::error::Outcome;
use super::plan_topics::sink;
use crate::connect::Cluster;
use crate::fail::Failure;
use crate::key_value_topic::KeyValueTopic;
use crate::load::ensure_topic;
use crate::stderr::note;
use fingerprint::Fingerprint;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wellhead::admin::OffsetSpec;
use wellhead::streams::run::ExistingOutput;
use wellhead::streams::run::admin::{Applications, Description};
use wellhead::streams::sql::Catalog;
use wellhead::{Admin, Code, Error, Producer, Result, TopicPartition};
use wellhead_session::LOCAL_PREFIX as PREFIX;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_sql::{execute, recorded};

/// What a session knows about the identities of its queries.
#[derive(Default)]
pub struct SessionIdentities {
    /// The values of `--resume`.
    pub resume: Vec<String>,
    /// The CREATE statement of each name.
    pub declared: BTreeMap<String, String>,
    /// The applications that it has started, including those that have ended.
    pub started: BTreeSet<String>,
}

/// A statement that starts a query.
#[derive(Clone, Copy)]
pub struct QueryRequest<'a> {
    pub statement: &'a Statement,
    pub existing_output: ExistingOutput,
    /// The rest of its script.
    pub following: &'a [Parsed],
}

pub struct Identity {
    pub application: String,
    /// As the application reads it.
    pub statement: Statement,
    fingerprint: Fingerprint,
}

/// How a statement relates to what its application has run.
#[derive(Clone, Copy, PartialEq)]
pub enum Continuity {
    NewQuery,
    SamePlan,
    NewPlan,
}

/// An application that may have run an earlier form of a statement.
struct Candidate {
    application: String,
    /// It continues without `--resume`, if it is the only candidate.
    is_likely: bool,
    /// As a new query, the statement would probably write this application's rows again.
    conflicts: bool,
}

/// The cluster's queries and topics at the start of one query.
pub struct Resolver<'a> {
    cluster: &'a Cluster,
    admin: &'a Admin,
    session: &'a SessionIdentities,
    /// None if ACLs deny access.
    store: Option<KeyValueTopic>,
    /// By application id.
    records: BTreeMap<String, Fingerprint>,
    topic_ids: BTreeMap<String, String>,
}

impl<'a> Resolver<'a> {
    /// Without a replication factor, it creates no topic.
    pub fn load(
        cluster: &'a Cluster,
        admin: &'a Admin,
        session: &'a SessionIdentities,
        replication: Option<i32>,
    ) -> Result<Resolver<'a>> {
        let store = KeyValueTopic::new(format!("{PREFIX}queries"), String::new());
        let topics = admin.metadata(None, cluster.timeout)?.topics;
        let topic = store.new_topic(replication.unwrap_or(-1));
        let stored = match replication {
            Some(_) => ensure_topic(admin, &topic, cluster.timeout)
                .and_then(|_| store.read(cluster, admin)),
            None if topics.iter().any(|t| *t.name == topic.name) => store.read(cluster, admin),
            None => Ok(BTreeMap::new()),
        };
        let (store, stored) = match stored {
            Ok(stored) => (Some(store), stored),
            Err(e) => tolerate_denial(e).map(|()| (None, BTreeMap::new()))?,
        };
        // The query of an unreadable record is found like one of an earlier release.
        let decode = |(id, text): (String, String)| Some((id, Fingerprint::decode(&text)?));
        let records = stored.into_iter().filter_map(decode).collect();
        let topic_ids = topics.iter().map(|t| (t.name.to_string(), t.id.to_string())).collect();
        Ok(Resolver { cluster, admin, session, store, records, topic_ids })
    }

    pub fn resolve(&self, catalog: &Catalog, request: QueryRequest<'_>) -> Outcome<Identity> {
        let mut readings = self.readings(catalog, request.statement)?;
        for (i, Identity { application, fingerprint, .. }) in readings.iter().enumerate() {
            if let Some((id, _)) = self.records.iter().find(|(_, f)| f.plan == fingerprint.plan) {
                return Ok(Identity { application: id.clone(), ..readings.swap_remove(i) });
            }
            if !self.records.contains_key(application) && self.describe(application)?.is_some() {
                return Ok(readings.swap_remove(i));
            }
        }
        let is_recorded =
            |r: &Identity| self.records.values().any(|f| f.is_same_query(&r.fingerprint));
        let mut identity = readings.swap_remove(readings.iter().position(is_recorded).unwrap_or(0));
        if let Some(application) = self.predecessor(catalog, request, &identity.fingerprint)? {
            note(format_args!("the query {application} continues with a new plan"));
            return Ok(Identity { application, ..identity });
        }
        // Another query may have begun with this plan.
        while self.records.contains_key(&identity.application) {
            identity.application.push('0');
        }
        Ok(identity)
    }

    pub fn continuity(&self, identity: &Identity) -> Result<Continuity> {
        let Identity { application, fingerprint, .. } = identity;
        let recorded = self.records.get(application).map(Fingerprint::application);
        Ok(if recorded.is_none() && self.describe(application)?.is_none() {
            Continuity::NewQuery
        } else if *recorded.as_ref().unwrap_or(application) == fingerprint.application() {
            Continuity::SamePlan
        } else {
            Continuity::NewPlan
        })
    }

    /// Whether a source topic was created again since the query last started.
    pub fn has_recreated_source(&self, identity: &Identity) -> bool {
        let recorded = self.records.get(&identity.application);
        recorded.is_some_and(|old| old.route != identity.fingerprint.route)
    }

    /// The statement as a new query, and then as release 0.2.0 read it, if that has other keys.
    fn readings(&self, catalog: &Catalog, statement: &Statement) -> Result<Vec<Identity>> {
        let read = |statement: Statement| {
            Fingerprint::new(catalog, &statement, &self.topic_ids, &self.session.declared)
                .map(|f| Identity { application: f.application(), statement, fingerprint: f })
        };
        let mut readings = vec![read(statement.clone())?];
        if let Some(released) = recorded::with_constant_groups(statement)
            && let Ok(mut reading) = read(released)
        {
            // Both readings have the same text.
            reading.fingerprint.statement = !reading.fingerprint.statement;
            readings.push(reading);
        }
        Ok(readings)
    }

    /// The application that a statement with an unknown plan continues.
    fn predecessor(
        &self,
        catalog: &Catalog,
        request: QueryRequest<'_>,
        new: &Fingerprint,
    ) -> Outcome<Option<String>> {
        let plan = execute(&mut catalog.clone(), request.statement)?.plan;
        let target = sink(&plan);
        if self.store.is_none() || !self.topic_ids.contains_key(&target) {
            return Ok(None);
        }
        let keeps_output =
            request.existing_output != ExistingOutput::Replaced && self.was_written(&target)?;
        let is_unchanged = |old: &Fingerprint| {
            old.is_same_query(new) && (keeps_output || old.declarations == new.declarations)
        };
        let unchanged = self.records.iter().find(|(_, old)| is_unchanged(old));
        if unchanged.is_some() || !keeps_output {
            return Ok(unchanged.map(|(id, _)| id.clone()));
        }

        let creates = request.existing_output != ExistingOutput::Joined;
        let mut candidates = self.legacy_candidates(&plan, creates)?;
        let siblings = self.records.iter().filter(|(_, old)| old.route == new.route);
        candidates.extend(siblings.map(|(id, old)| Candidate {
            application: id.clone(),
            is_likely: false,
            conflicts: old.selection == new.selection,
        }));
        candidates.retain(|c| creates || !self.session.started.contains(&c.application));
        if !creates && !candidates.is_empty() {
            let claimed = self.claimed_by(catalog.clone(), request.following);
            candidates.retain(|c| !claimed.contains(&c.application));
        }
        Ok(self.choose(&candidates, &target, creates)?)
    }

    /// Several INSERTs may share their topics, so only one that conflicts is rejected.
    fn choose(
        &self,
        candidates: &[Candidate],
        target: &str,
        creates: bool,
    ) -> Result<Option<String>, Failure> {
        let ids: Vec<&str> = candidates.iter().map(|c| c.application.as_str()).collect();
        let chosen = self.session.resume.iter().find(|id| ids.contains(&id.as_str()));
        let is_new = !creates && self.session.resume.iter().any(|id| id == "none");
        if chosen.is_some() || is_new || ids.is_empty() {
            return Ok(chosen.cloned());
        }
        if self.session.resume.is_empty() {
            if let [Candidate { application, is_likely: true, .. }] = candidates {
                return Ok(Some(application.clone()));
            }
            if !candidates.iter().any(|candidate| candidate.conflicts) {
                note(format_args!(
                    "starting a new query from the beginning: it differs from {}, which may also \
                     have written to {target}. Use --resume when you edit an INSERT",
                    ids.join(", ")
                ));
                return Ok(None);
            }
        }
        let alternative = if creates {
            "CREATE OR REPLACE discards its rows, and WITH (topic = '...') selects another topic"
        } else {
            "--resume none adds a query that reads from the beginning"
        };
        Err(Failure::new(format!(
            "The topic {target} may hold the rows of an earlier form of this statement"
        ))
        .hint(format!(
            "--resume {} continues that query from its offsets; {alternative}.",
            ids.join(" or --resume ")
        )))
    }

    /// The applications that these statements will continue. Their errors appear when they run.
    fn claimed_by(&self, mut catalog: Catalog, statements: &[Parsed]) -> Vec<String> {
        let mut claimed = Vec::new();
        for Parsed { statement, .. } in statements {
            if let Statement::Insert { .. } = statement {
                for reading in self.readings(&catalog, statement).unwrap_or_default() {
                    let same =
                        self.records.iter().filter(|(_, f)| f.is_same_query(&reading.fingerprint));
                    claimed.extend(same.map(|(id, _)| id.clone()).chain([reading.application]));
                }
            } else if execute(&mut catalog, statement).is_ok() {
                catalog.detach();
            }
        }
        claimed
    }

    fn describe(&self, application: &str) -> Result<Option<Description>> {
        let applications = Applications::new(&self.cluster.properties(&[]), self.cluster.timeout)?;
        match applications.describe(application) {
            Err(e) if e.code == Code::GROUP_ID_NOT_FOUND || is_denied(&e) => Ok(None),
            found => found.map(Some),
        }
    }

    pub fn was_written(&self, topic: &str) -> Result<bool> {
        if !self.topic_ids.contains_key(topic) {
            return Ok(false);
        }
        let found = self.admin.metadata(Some(topic), self.cluster.timeout)?.topics;
        let partitions = found.iter().flat_map(|t| 0..t.partitions.len() as i32);
        let request: Vec<_> =
            partitions.map(|p| (TopicPartition::new(topic, p), OffsetSpec::Latest)).collect();
        let ends = self.admin.list_offsets(&request, false, self.cluster.timeout)?;
        ends.into_iter().try_fold(false, |any, (_, end)| Ok(any || end?.offset > 0))
    }

    /// Records a query that has started, and deletes the records that it supersedes. After a crash
    /// before this, the query is found as it was this time, or by its plan.
    pub fn record(&self, identity: &Identity) -> Result<()> {
        let Identity { application, statement, fingerprint: new } = identity;
        let is_current = self.records.get(application) == Some(new);
        let Some(store) = self.store.as_ref().filter(|_| !is_current) else { return Ok(()) };
        let producer = Producer::new(self.cluster.properties(&[("linger.ms", "0")]))?;
        store.write(application, Some(&new.encode()), |record| producer.send(record))?;
        let creates = matches!(statement, Statement::CreateAs { .. });
        for (id, old) in self.records.iter().filter(|(id, _)| *id != application) {
            if old.is_same_query(new) || creates && old.route == new.route {
                store.write(id, None, |record| producer.send(record))?;
            }
        }
        if producer.flush(self.cluster.timeout) > 0 {
            return Err(Error::new(
                Code::TIMED_OUT,
                format!("writing to {PREFIX}queries timed out"),
            ));
        }
        let reports = producer.poll_reports(self.records.len() + 1, Duration::ZERO);
        reports.into_iter().find_map(|report| report.error).map_or(Ok(()), tolerate_denial)
    }
}

fn is_denied(e: &Error) -> bool {
    matches!(e.code, Code::TOPIC_AUTHORIZATION_FAILED | Code::GROUP_AUTHORIZATION_FAILED)
}

/// The ACLs that were granted for an earlier release must still suffice.
fn tolerate_denial(e: Error) -> Result<()> {
    if !is_denied(&e) && !matches!(e.code, Code::POLICY_VIOLATION | Code::INVALID_CONFIG) {
        return Err(e);
    }
    note(format_args!(
        "the query is not recorded, so it starts over if its plan changes. Allow CREATE, READ and \
         WRITE on the topic {PREFIX}queries"
    ));
    Ok(())
}
