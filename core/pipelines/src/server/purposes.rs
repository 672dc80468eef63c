//! Declares the purposes of the catalog's topics, from which the broker derives their retention and
//! the controller their replicas.

use super::node::{Node, REQUEST_TIMEOUT, spawn};
use super::session::Session;
use crate::catalog::{Catalog, Object};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::JoinHandle;
use wellhead_base::Result;
use wellhead_base::props::purpose::Purpose;
use wellhead_broker::extension::Identity;

const CHECK_INTERVAL_MS: i64 = 1_000;

/// Protects the existing topics that an object declares or reads. Returns a warning if
/// retention still applies to a table, and one for each table that a new query or sink reads, whose
/// topic has lost records.
pub fn protect_topics(session: &Session<'_>, object: &Object) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    for (topic, purpose) in uses(object) {
        let host = &session.node.host;
        if purpose != Purpose::Input || host.can_add_purpose(session.caller, topic, purpose) {
            warnings.extend(protect(session, topic, purpose)?);
        }
    }
    warnings.extend(expired_inputs(session, object)?);
    Ok(warnings)
}

/// What the object uses each of its topics for.
fn uses(object: &Object) -> impl Iterator<Item = (&str, Purpose)> {
    let declared = object.topic().and_then(|topic| match object.kind() {
        "table" => Some((topic, Purpose::Table)),
        _ if object.is_computed() => None,
        _ if is_keyless_table(object) => Some((topic, Purpose::History)),
        _ => Some((topic, Purpose::Input)),
    });
    let read = object.job.iter().flat_map(|job| &job.reads);
    declared.into_iter().chain(read.map(|topic| (topic.as_str(), Purpose::Input)))
}

/// The catalog stores a table without a key as a stream that is materialized.
fn is_keyless_table(declaration: &Object) -> bool {
    #[derive(Deserialize)]
    struct Definition {
        materialized: bool,
    }
    let definition = declaration.relation.as_ref().map_or("", |relation| &relation.definition);
    serde_json::from_slice::<Definition>(definition.as_bytes()).is_ok_and(|d| d.materialized)
}

fn expired_inputs(session: &Session<'_>, object: &Object) -> Result<Vec<String>> {
    let Some(job) = object.job.as_ref().filter(|_| session.catalog.get(object.id).is_none()) else {
        return Ok(Vec::new());
    };
    let client = session.node.admin(session.caller)?;
    let is_table = |topic: &&String| session.catalog.live().any(|o| table_topic(o) == Some(topic));
    let tables = job.reads.iter().filter(is_table);
    Ok(tables.filter_map(|topic| client.admin.check_log_start(topic, REQUEST_TIMEOUT)).collect())
}

fn protect(session: &Session<'_>, topic: &str, purpose: Purpose) -> Result<Option<String>> {
    if session.is_dry_run || !session.node.host.has_topic(topic) {
        return Ok(None);
    }
    let client = session.node.admin(session.caller)?;
    Ok(client.admin.declare_purpose(topic, purpose, REQUEST_TIMEOUT))
}

/// Covers the topics that are created after their statement, and the catalogs of earlier releases.
#[derive(Default)]
pub struct PurposeReconciler {
    check_at_ms: i64,
    /// The requests have their own thread, so that they cannot delay heartbeats.
    requests: Option<JoinHandle<()>>,
}

impl PurposeReconciler {
    /// Acts only on the catalog's leader. It keeps no progress, so a new leader just continues.
    pub fn poll(&mut self, node: &Arc<Node>, catalog: &Catalog) {
        if node.now_ms() < self.check_at_ms
            || node.leader() != Ok(node.host.node_id())
            || self.requests.as_ref().is_some_and(|thread| !thread.is_finished())
        {
            return;
        }
        self.check_at_ms = node.now_ms() + CHECK_INTERVAL_MS;

        let missing = missing_purposes(node, catalog);
        if !missing.is_empty() {
            let node = node.clone();
            let warn = |e| tracing::warn!("cannot protect the topics of stored queries yet: {e}");
            let requests = move || declare(&node, missing).unwrap_or_else(warn);
            self.requests = spawn("wellhead-purposes", requests).map_err(warn).ok();
        }
    }
}

fn missing_purposes(node: &Node, catalog: &Catalog) -> BTreeSet<(String, Purpose)> {
    let (mut missing, cluster) = (BTreeSet::new(), Identity::node());
    for object in catalog.live() {
        let created = object.created_topics.iter().map(|t| (&**t, Purpose::Managed, &cluster));
        let used = uses(object).map(|(topic, purpose)| (topic, purpose, &object.owner));
        for (topic, purpose, declarer) in created.chain(used) {
            if node.host.can_add_purpose(declarer, topic, purpose) {
                missing.insert((topic.to_owned(), purpose));
            }
        }
    }
    missing
}

fn declare(node: &Node, purposes: BTreeSet<(String, Purpose)>) -> Result<()> {
    let client = node.admin(&Identity::node())?;
    for (topic, purpose) in purposes {
        // The statement has reported the retention, and the next check repeats what has failed.
        if let Some(warning) = client.admin.declare_purpose(&topic, purpose, REQUEST_TIMEOUT) {
            tracing::debug!("{warning}");
        }
    }
    Ok(())
}

fn table_topic(object: &Object) -> Option<&str> {
    object.topic().filter(|_| object.kind() == "table")
}
