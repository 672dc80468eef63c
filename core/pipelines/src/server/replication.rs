//! Adds replicas to the topics that statements and queries have created, as nodes join.

use super::node::{Node, REQUEST_TIMEOUT, spawn};
use crate::catalog::{Catalog, PREFIX};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::JoinHandle;
use wellhead_base::Result;
use wellhead_broker::extension::Identity;
use wellhead_client::TopicPartition;

const CHECK_INTERVAL_MS: i64 = 1_000;

#[derive(Default)]
pub struct Replicator {
    check_at_ms: i64,
    /// The request has its own thread, so that it cannot delay heartbeats.
    request: Option<JoinHandle<()>>,
}

impl Replicator {
    /// Acts only on the catalog's leader. It keeps no progress, so a new leader just continues.
    pub fn poll(&mut self, node: &Arc<Node>, catalog: &Catalog) {
        if node.now_ms() < self.check_at_ms
            || node.leader() != Ok(node.host.node_id())
            || self.request.as_ref().is_some_and(|thread| !thread.is_finished())
        {
            return;
        }
        self.check_at_ms = node.now_ms() + CHECK_INTERVAL_MS;
        let created: BTreeSet<&str> =
            catalog.live().flat_map(|object| &object.created_topics).map(String::as_str).collect();
        let is_managed = |topic: &str| topic.starts_with(PREFIX) || created.contains(topic);
        let plan = node.host.plan_replicas(node.replication_factor() as usize, &is_managed);
        if !plan.is_empty() {
            let node = node.clone();
            let warn = |e| tracing::warn!("cannot add replicas for stored queries yet: {e}");
            let request = move || reassign(&node, plan).unwrap_or_else(warn);
            self.request = spawn("wellhead-replicas", request).map_err(warn).ok();
        }
    }
}

fn reassign(node: &Node, plan: Vec<(Arc<str>, i32, Vec<i32>)>) -> Result<()> {
    tracing::info!("adding replicas to {} partition(s) of stored queries", plan.len());
    let to_move = |(topic, index, replicas)| (TopicPartition::new(topic, index), Some(replicas));
    let moves: Vec<_> = plan.into_iter().map(to_move).collect();
    let outcomes = node.admin(&Identity::node())?.admin.reassign(&moves, REQUEST_TIMEOUT)?;
    outcomes.into_iter().try_for_each(|(_, outcome)| outcome)
}
