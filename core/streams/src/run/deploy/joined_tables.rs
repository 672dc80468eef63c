//! Checks that a replay would join a stream with the same versions of a table as the first run.

use crate::run::commit_metadata::consumed;
use crate::run::manifest::{CommittedOffsets, checkpoint};
use crate::run::ranges::Connection;
use wellhead_base::Result;
use wellhead_client::TopicPartitionOffset;
use wellhead_streams_engine::engine::joined_tables;
use wellhead_streams_plan::Checked;

pub fn is_joined_table(plan: &Checked, topic: &str) -> bool {
    let joined = joined_tables(plan);
    plan.sources().any(|(at, source)| source.topic == topic && joined.contains(&at))
}

/// Whether a source partition has fewer records than were read. Where those were not counted, each
/// gap in its batches stands for one.
pub fn has_lost_records(connection: Connection<'_>, commit: &TopicPartitionOffset) -> Result<bool> {
    let (first, read) = (consumed(commit).start, checkpoint(commit).read_records(commit.offset));
    let expected = read.count + (read.start - first).max(0);
    Ok(expected > 0
        && connection.cluster.may_have_gaps(&commit.tp(), first..read.end)?
        && connection.count(&commit.tp(), first..read.end)? < expected)
}

/// Why a replay may differ from the first run, although `reordered_table` finds nothing.
pub fn replay_caveat(plan: &Checked, committed: &CommittedOffsets) -> Option<String> {
    committed.values().find_map(|commit| {
        let (topic, checkpoint) = (&commit.topic, checkpoint(commit));
        if checkpoint.is_unaudited() && is_joined_table(plan, topic) {
            Some(format!("several processes or an earlier release have joined {topic}"))
        } else {
            checkpoint.had_late_rows().then(|| "rows have come after a grace period".to_owned())
        }
    })
}

/// A table whose records were not written in the order of their timestamps and the stream's.
pub fn reordered_table(
    connection: Connection<'_>,
    plan: &Checked,
    committed: &CommittedOffsets,
) -> Result<Option<String>> {
    let tables = committed.keys().filter(|tp| is_joined_table(plan, &tp.topic));
    for (tp, extent) in connection.extents(tables.cloned())? {
        let commit = checkpoint(&committed[&tp]);
        let (audit, read) = (commit.lookup_audit(), commit.read_records(committed[&tp].offset));
        let (mut is_reordered, unread) =
            (audit.reordered > 0, read.end.max(extent.start)..extent.end);
        if !is_reordered && audit.has_passed(0) && !unread.is_empty() {
            connection.read([(tp.clone(), unread)].into(), |set| {
                is_reordered |= set.timestamps().iter().any(|time| audit.has_passed(*time));
                Ok(())
            })?;
        }
        if is_reordered {
            return Ok(Some(tp.topic.to_string()));
        }
    }
    Ok(None)
}
