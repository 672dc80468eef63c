//! Keeps source tables consistent with their sources, whose tombstones expire.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use super::inputs::Inputs;
use crate::run::commit_log::RECREATED;
use crate::run::compaction::NEVER_SYNCED;
use crate::run::input::with_input_batch;
use crate::run::manifest::{CommittedOffsets, FIRST_OFFSET, checkpoint};
use crate::run::restore::StoreToRestore;
use crate::run::source_table::SYNCED;
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_client::TopicPartition;
use wellhead_streams_engine::engine::Checkpoint;
use wellhead_streams_plan::SourceKind;

/// The assigned partitions of source tables.
#[derive(Default)]
pub struct SourceTables {
    partitions: BTreeMap<TopicPartition, TableProgress>,
}

/// One partition of a source table.
struct TableProgress {
    /// Earlier records of the changelog belong to an outdated copy of the table.
    first_offset: i64,
    /// The table has every deletion that was written to the source before this time.
    synced_ms: i64,
    /// When the consumer last reached the end of the source.
    fetched_ms: Option<i64>,
}

impl SourceTables {
    /// Call it when the stores are restored and the inputs have their positions.
    pub fn open(
        &mut self,
        cx: &Context,
        active: &mut ActiveTasks,
        inputs: &Inputs,
        stores: &[StoreToRestore],
        committed: &CommittedOffsets,
    ) -> Result<()> {
        let (connection, now) = (cx.connection(), cx.clock.wall_ms());
        for store in stores {
            let Some(table) = &store.table else { continue };
            let [source, changelog] = [&table.source, &table.changelog]
                .map(|topic| TopicPartition::new(topic.clone(), store.task.partition));
            let metadata = |tp, name| committed.get(tp).and_then(|o| checkpoint(o).get(name));
            let (mut first_offset, mut synced_ms) = (store.first_offset, now);
            let Some(&position) = inputs.positions().get(&source) else {
                // The source is deleted, but commits must keep the changelog's metadata.
                synced_ms = metadata(&changelog, SYNCED).unwrap_or(now);
                self.partitions
                    .insert(source, TableProgress { first_offset, synced_ms, fetched_ms: None });
                continue;
            };

            if store.spec.source.is_some() {
                // The copy counts only once its range is committed.
                first_offset = cx.end_offsets(std::slice::from_ref(&changelog))?[&changelog];
                active.copy_store(store, &changelog, first_offset)?;
            } else if metadata(&source, RECREATED).is_some() {
                synced_ms = NEVER_SYNCED;
            } else {
                synced_ms = metadata(&changelog, SYNCED).unwrap_or(now);
            }
            if connection.may_lack_tombstones(&source, position, synced_ms)? {
                delete_vanished_rows(
                    cx,
                    active,
                    store,
                    &source,
                    position,
                    synced_ms == NEVER_SYNCED,
                )?;
            }
            self.partitions
                .insert(source, TableProgress { first_offset, synced_ms, fetched_ms: None });
        }
        Ok(())
    }

    /// Returns whether a repartitioned table has missed tombstones. Its rows are in other tasks
    /// than their source partition, so only a rebuild corrects it.
    pub fn open_repartitioned(
        &mut self,
        cx: &Context,
        active: &ActiveTasks,
        inputs: &Inputs,
        committed: &CommittedOffsets,
    ) -> Result<bool> {
        let mut has_missed = false;
        for (source, &position) in inputs.positions() {
            let is_table = cx
                .plan
                .sources()
                .any(|(_, s)| s.kind == SourceKind::Table && s.topic == *source.topic);
            if !is_table || !active.topics.is_repartitioned(&source.topic) {
                continue;
            }
            let synced_ms = committed.get(source).and_then(|o| checkpoint(o).get(SYNCED));
            let mut synced_ms = synced_ms.unwrap_or(cx.clock.wall_ms());
            if cx.connection().may_lack_tombstones(source, position, synced_ms)? {
                (synced_ms, has_missed) = (NEVER_SYNCED, true);
                tracing::warn!(
                    "{0}: tombstones of {source} may have expired unread. Its table is rebuilt \
                     when one process runs alone, or else by `wellhead streams reset {0}`",
                    cx.config.application
                );
            }
            self.partitions.insert(
                source.clone(),
                TableProgress { first_offset: 0, synced_ms, fetched_ms: None },
            );
        }
        Ok(has_missed)
    }

    pub fn reach_end(&mut self, cx: &Context, tp: &TopicPartition) {
        if let Some(table) = self.partitions.get_mut(tp) {
            table.fetched_ms = Some(cx.clock.wall_ms());
        }
    }

    /// The value of `SYNCED` for an input, if it is a repartitioned table.
    pub fn input_synced_ms(&mut self, active: &ActiveTasks, input: &TopicPartition) -> Option<i64> {
        let known =
            self.partitions.get(input).filter(|_| active.topics.is_repartitioned(&input.topic))?;
        if known.synced_ms == NEVER_SYNCED {
            return Some(NEVER_SYNCED);
        }
        self.table_progress(active, input).map(|progress| progress.synced_ms)
    }

    /// Completes a changelog's metadata if its store is a source table.
    pub fn table_checkpoint(
        &mut self,
        active: &ActiveTasks,
        changelog: &TopicPartition,
        checkpoint: Checkpoint,
    ) -> Checkpoint {
        let table =
            active.topics.deployment().tables.iter().find(|t| t.changelog == changelog.topic);
        let Some(table) = table else { return checkpoint };
        let source = TopicPartition::new(table.source.clone(), changelog.partition);
        let Some(progress) = self.table_progress(active, &source) else { return checkpoint };
        checkpoint
            .with(FIRST_OFFSET, Some(progress.first_offset))
            .with(SYNCED, Some(progress.synced_ms))
    }

    fn table_progress(
        &mut self,
        active: &ActiveTasks,
        source: &TopicPartition,
    ) -> Option<&TableProgress> {
        let progress = self.partitions.get_mut(source)?;
        if active.engine.first_waiting(&source.topic, source.partition).is_none() {
            progress.synced_ms = progress.fetched_ms.unwrap_or(progress.synced_ms);
        }
        Some(progress)
    }
}

/// Reads the whole source, and deletes the rows whose keys it no longer has. Rows that
/// retention may have removed from it stay.
fn delete_vanished_rows(
    cx: &Context,
    active: &mut ActiveTasks,
    store: &StoreToRestore,
    source: &TopicPartition,
    position: i64,
    is_recreated: bool,
) -> Result<()> {
    let (connection, mut keys) = (cx.connection(), active.engine.scratch_store(&store.spec.name));
    let (extents, now) = (connection.log_extents([source.clone()])?, cx.clock.wall_ms());
    let (is_trimmed, mut first_ms) = (extents[source].start > 0 && !is_recreated, None);
    connection.read(extents, |set| {
        first_ms = first_ms.or(set.timestamps().first().copied());
        with_input_batch(set, set.len(), |input| {
            active.engine.collect_keys(store.task, &source.topic, input, &mut keys)
        })
    })?;

    let has_record_time =
        cx.plan.sources().any(|(_, s)| s.topic == *source.topic && s.time.is_none());
    let expired_ms = match first_ms {
        _ if !is_trimmed => i64::MIN,
        Some(first_ms) if has_record_time => {
            let retention_ms = connection.cleanup_policy(&source.topic)?.retention_ms;
            retention_ms.map_or(first_ms, |ms| first_ms.max(now - ms))
        }
        _ => i64::MAX,
    };

    let kept = active.engine.delete_other_keys(
        store.task,
        &source.topic,
        &keys,
        position,
        expired_ms,
        now,
    )?;
    if kept > 0 {
        tracing::warn!(
            "{}: {kept} rows stay in their table although {source} no longer has them. Some \
                 may have had a tombstone that expired unread: raise delete.retention.ms",
            cx.config.application
        );
    }
    Ok(())
}
