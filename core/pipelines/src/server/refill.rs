//! The two ends of a refill: emptying the predecessor's topic, and the successor's catching up.

use super::node::{Node, PrincipalAdmin, REQUEST_TIMEOUT, check_outcomes};
use crate::catalog::Object;
use std::time::Duration;
use wellhead_base::{Code, Result};
use wellhead_client::TopicPartition;
use wellhead_client::admin::OffsetSpec;
use wellhead_streams::run::App;

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// Call it once the predecessor is fenced. A compacted topic cannot be truncated, so it is deleted.
pub fn truncate(node: &Node, client: &PrincipalAdmin, predecessor: &Object) -> Result<()> {
    let Some(name) = predecessor.topic().filter(|_| predecessor.edit.truncates) else {
        return Ok(());
    };
    let Some(topic) = client.topic(name)? else { return Ok(()) };
    let latest = |id| (TopicPartition::new(name, id), OffsetSpec::Latest);
    let specs: Vec<_> = topic.partitions.iter().map(|partition| latest(partition.id)).collect();
    let ends = client.admin.list_offsets(&specs, false, REQUEST_TIMEOUT)?.into_iter();
    let ends = ends.map(|(tp, end)| Ok(tp.at(end?.offset))).collect::<Result<Vec<_>>>()?;
    // Another node may have finished while this one was frozen. The successor starts only once its
    // predecessor is gone, so if that is still there, these offsets precede the successor's rows.
    let is_current = || node.sync(None).map(|s| s.catalog.get(predecessor.id).is_some());
    if !is_current()? {
        return Ok(());
    }
    match client.admin.delete_records(&ends, REQUEST_TIMEOUT)?.into_iter().find_map(|o| o.error) {
        Some(e) if e.code == Code::POLICY_VIOLATION && is_current()? => {
            let deleted = client.admin.delete_topics(&[name], REQUEST_TIMEOUT)?;
            check_outcomes(deleted, Code::UNKNOWN_TOPIC_OR_PART)
        }
        error => error.map_or(Ok(()), Err),
    }
}

/// Whether readers must wait longer, so that they do not publish totals of a part of the topic.
pub fn is_behind(node: &Node, object: &Object, app: &App) -> bool {
    object.edit.is_refill
        && node.cached_catalog().live().any(|o| o.edit.awaits_ready.contains(&object.id))
        && app.catch_up(CATCH_UP_TIMEOUT).is_err()
}
