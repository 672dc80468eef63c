//! Reads the processed records of a repartitioned table again. See `engine::merged_tables`.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use crate::run::commit_metadata::consumed;
use crate::run::input::with_input_batch;
use crate::run::manifest::{CommittedOffsets, checkpoint};
use crate::run::ranges::partitions_of;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::Result;

pub fn resume(active: &ActiveTasks, committed: &CommittedOffsets) {
    // A conversion commits a task's changelogs, but not its new repartition topics.
    let started: BTreeSet<i32> = committed.keys().map(|tp| tp.partition).collect();
    for tp in active.assignment.iter().filter(|tp| started.contains(&tp.partition)) {
        let from = committed.get(tp).map_or_default(checkpoint);
        active.engine.resume_key_versions(&tp.topic, tp.partition, &from);
    }
}

pub fn load(cx: &Context, active: &mut ActiveTasks, last_commit: &CommittedOffsets) -> Result<()> {
    while let Some(topic) = active.engine.table_to_load() {
        let connection = cx.connection();
        let group = connection.group_offsets(&cx.config.application)?;
        let mut ranges =
            connection.extents(partitions_of(&topic, active.topics.deployment().counts[&topic]))?;
        for (tp, range) in &mut ranges {
            // The group's offset may have expired, or belong to a deleted topic.
            let own = last_commit.get(tp).filter(|_| active.assignment.contains(tp));
            let processed = own.or(group.get(tp)).or(last_commit.get(tp));
            let processed = processed.map_or(0..0, consumed);
            *range = range.start.max(processed.start)..range.end.min(processed.end);
        }
        active.engine.load_key_versions(&topic, &|each| {
            connection.read(ranges.clone(), |set| {
                // Otherwise a long read would be reported as a stall.
                cx.cluster.supervision().inspect(|s| s.has_written.store(true, Relaxed));
                with_input_batch(set, set.len(), |input| each(set.partition, input))
            })
        })?;
    }
    Ok(())
}
