//! Tells retention how far the stored queries and sinks have read their input.

use super::node::Node;
use crate::catalog::Object;
use crate::protocol::{QueryState, Status};
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_broker::extension::{FirstUnread, Identity};
use wellhead_client::Admin;

/// Retention of all topics waits for this, and so does the node's shutdown.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);

/// The next offset to read, by topic and partition.
type Positions = BTreeMap<(String, i32), i64>;

/// Lowers each offset to the position of the partition's slowest reader.
pub fn lower(node: &Node, offsets: &mut FirstUnread) -> Result<()> {
    let synced = node.sync(None)?;
    let mut readers: Vec<_> = synced.catalog.jobs().collect();
    readers.retain(|(_, job)| job.reads.iter().any(|topic| offsets.contains_key(topic)));
    if readers.is_empty() {
        return Ok(());
    }

    let client = node.admin(&Identity::node())?;
    for (reader, job) in readers {
        let status = synced.statuses.get(&reader.id).cloned().unwrap_or_default();
        let positions = match job.reads.first().filter(|_| reader.is_sink()) {
            Some(topic) => sink_positions(topic, &status),
            None => query_positions(&client.admin, reader)?,
        };
        // A query commits no offsets for a global table.
        let is_current =
            !reader.is_sink() && status.state == QueryState::Running && !status.is_behind;
        let without_position = if is_current { i64::MAX } else { 0 };

        for (topic, partitions) in offsets.iter_mut().filter(|(t, _)| job.reads.contains(*t)) {
            for (partition, first) in partitions {
                let position = positions.get(&(topic.clone(), *partition));
                *first = position.copied().unwrap_or(without_position).min(*first);
            }
        }
    }
    Ok(())
}

fn query_positions(admin: &Admin, query: &Object) -> Result<Positions> {
    let committed =
        admin.list_group_offsets(&query.id.application(), None, false, OFFSETS_TIMEOUT)?;
    let known = committed.into_iter().filter(|at| at.offset >= 0);
    Ok(known.map(|at| ((at.topic.to_string(), at.partition), at.offset)).collect())
}

/// A sink's offsets are in its target, so only a sink that reads them can tell them.
fn sink_positions(topic: &str, status: &Status) -> Positions {
    let is_active = matches!(status.state, QueryState::Running | QueryState::Waiting);
    let offsets = status.offsets.iter().filter(|_| is_active);
    offsets.map(|(partition, offset)| ((topic.to_owned(), *partition), *offset)).collect()
}
