//! The topic that records the command's queries. `wellhead_session::identity` interprets it.

use super::error::Outcome;
use crate::connect::Cluster;
use crate::fail::Failure;
use crate::key_value_topic::KeyValueTopic;
use crate::load::ensure_topic;
use crate::stderr::note;
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead::streams::run::ExistingOutput;
use wellhead::streams::sql::Catalog;
use wellhead::{Admin, Code, Error, Producer, Result};
use wellhead_session::identity::local::{
    Continuity, Identity, Predecessor, QueryRequest, Resolver, SessionIdentities, is_denied,
};
use wellhead_session::{LOCAL_PREFIX as PREFIX, Topics};
use wellhead_streams_sql::OptimizerVersion;

/// The records at the start of one query.
pub struct QueryRecords<'a> {
    pub resolver: Resolver<'a>,
    cluster: &'a Cluster,
    /// None if ACLs deny access.
    store: Option<KeyValueTopic>,
}

impl<'a> QueryRecords<'a> {
    /// Without a replication factor, it creates no topic.
    pub fn load(
        cluster: &'a Cluster,
        admin: &Admin,
        session: &'a SessionIdentities,
        replication: Option<i32>,
    ) -> Result<QueryRecords<'a>> {
        let store = KeyValueTopic::new(format!("{PREFIX}queries"), String::new());
        let topics = admin.metadata(None, cluster.timeout)?.topics;
        let topic = store.new_topic(replication.unwrap_or(-1));
        let stored = match replication {
            Some(_) => ensure_topic(admin, &topic, cluster.timeout)
                .and_then(|_| store.read(cluster, admin)),
            None if topics.iter().any(|t| *t.name == topic.name) => store.read(cluster, admin),
            None => Ok(BTreeMap::new()),
        };
        let stored = stored.map(Some).or_else(|e| tolerate_denial(e).map(|()| None))?;

        let ids = topics.iter().map(|t| (t.name.to_string(), t.id.to_string())).collect();
        let (properties, timeout) = (cluster.properties(&[]), cluster.timeout);
        let topics = Topics { admin: admin.clone(), properties, timeout };
        let resolver = Resolver::new(topics, session, stored.as_ref(), ids);
        Ok(QueryRecords { resolver, cluster, store: stored.map(|_| store) })
    }

    /// Finds a statement's application, and tells the user how it relates to earlier ones.
    pub fn resolve(&self, catalog: &Catalog, request: QueryRequest<'_>) -> Outcome<Identity> {
        let (identity, predecessor) = self.resolver.resolve(catalog, request)?;
        match predecessor {
            Predecessor::None => {}
            Predecessor::Continued(application) => {
                note(format_args!("the query {application} continues with a new plan"));
            }
            Predecessor::Unrelated { target, applications } => note(format_args!(
                "starting a new query from the beginning: it differs from {}, which may also have \
                 written to {target}. Use --resume when you edit an INSERT",
                applications.join(", ")
            )),
            Predecessor::Ambiguous { target, applications } => {
                return Err(ambiguous(&target, &applications, request.existing_output).into());
            }
        }
        Ok(identity)
    }

    /// The version with which an application runs. That of a new one is recorded before it starts,
    /// so an application that exists without a version is from a release that had none.
    pub fn optimizer_version(
        &self,
        admin: &Admin,
        identity: &Identity,
    ) -> Result<OptimizerVersion> {
        let Some(store) = &self.store else { return Ok(OptimizerVersion::default()) };
        // Its value is no fingerprint, so earlier releases skip it.
        let key = format!("{} optimizer", identity.application);
        if self.resolver.continuity(identity)? != Continuity::NewQuery {
            // Another session may have started the application since `load`.
            let recorded = store.read(self.cluster, admin)?.remove(&key);
            return Ok(OptimizerVersion(recorded.and_then(|text| text.parse().ok()).unwrap_or(0)));
        }

        match self.write(&[(key, Some(OptimizerVersion::NEWEST.0.to_string()))]) {
            Err(e) if is_refused(&e) => Ok(OptimizerVersion::default()),
            written => written.map(|()| OptimizerVersion::NEWEST),
        }
    }

    /// Records a query that has started.
    pub fn record(&self, identity: &Identity) -> Result<()> {
        self.write(&self.resolver.changed_records(identity)).or_else(tolerate_denial)
    }

    fn write(&self, changes: &[(String, Option<String>)]) -> Result<()> {
        let (Some(store), [_, ..]) = (&self.store, changes) else { return Ok(()) };
        let producer = Producer::new(self.cluster.properties(&[("linger.ms", "0")]))?;
        for (key, value) in changes {
            store.write(key, value.as_deref(), |record| producer.send(record))?;
        }

        if producer.flush(self.cluster.timeout) > 0 {
            let why = format!("writing to {PREFIX}queries timed out");
            return Err(Error::new(Code::TIMED_OUT, why));
        }
        let reports = producer.poll_reports(changes.len(), Duration::ZERO);
        reports.into_iter().find_map(|report| report.error).map_or(Ok(()), Err)
    }
}

fn ambiguous(target: &str, applications: &[String], output: ExistingOutput) -> Failure {
    let alternative = if output == ExistingOutput::Joined {
        "--resume none adds a query that reads from the beginning"
    } else {
        "CREATE OR REPLACE discards its rows, and WITH (topic = '...') selects another topic"
    };
    let why = format!("The topic {target} may hold the rows of an earlier form of this statement");
    Failure::new(why).hint(format!(
        "--resume {} continues that query from its offsets; {alternative}.",
        applications.join(" or --resume ")
    ))
}

/// The ACLs that were granted for an earlier release must still suffice.
fn tolerate_denial(e: Error) -> Result<()> {
    if !is_refused(&e) {
        return Err(e);
    }
    note(format_args!(
        "the query is not recorded, so it starts over if its plan changes. Allow CREATE, READ and \
         WRITE on the topic {PREFIX}queries"
    ));
    Ok(())
}

fn is_refused(e: &Error) -> bool {
    is_denied(e) || matches!(e.code, Code::POLICY_VIOLATION | Code::INVALID_CONFIG)
}
