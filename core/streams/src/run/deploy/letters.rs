//! Updates the dead letters of the input that a rebuild has read again.
//!
//! The rebuild of a table removes the letter of a record that now succeeds. A record that was
//! skipped as `input/...`, or that still does not fit an inferred schema, can be replayed
//! afterwards.

use super::Deployer;
use super::target::{ObservedState, TargetState};
use crate::run::commit_metadata::consumed;
use crate::run::dead_letters::{Entry, ROW_ID_PREFIX, source_version};
use crate::run::ranges::OffsetRanges;
use crate::run::table_sinks::sink_nodes;
use crate::run::topics::TopicIds;
use crate::run::writer::RecordWriter;
use wellhead_base::Result;
use wellhead_client::{ProducerRecord, TopicPartition};
use wellhead_streams_engine::dead_letters::RecordPosition;
use wellhead_streams_engine::engine::RebuildRejections;
use wellhead_streams_plan::{Kind, Source};

impl Deployer<'_> {
    /// Removes the letters of the records that were processed now, and adds the new ones.
    pub(super) fn update_letters(
        &self,
        writer: &mut RecordWriter,
        observed: &ObservedState,
        target: &TargetState,
        rejected: &RebuildRejections,
        topic_ids: &TopicIds,
    ) -> Result<()> {
        let queue = self.dead_letters;
        let out = &mut |records: &[ProducerRecord<'_>]| writer.send_all(records);
        let ranges = self.recomputed_input(observed, target)?;
        let recomputed = |id: &str| {
            let at = RecordPosition::parse(id)?;
            let range = ranges.get(&TopicPartition::new(at.topic.clone(), at.partition))?;
            range.contains(&at.offset).then_some(at)
        };

        if rejected.is_complete {
            let has_all_rows = target.plan.sources().all(|(_, Source { topic, .. })| {
                let mut partitions =
                    observed.committed.iter().filter(|(tp, _)| *tp.topic == **topic);
                partitions.all(|(tp, committed)| ranges.get(tp) == Some(&consumed(committed)))
            });
            let is_processed = |id: &str| {
                if id.starts_with(ROW_ID_PREFIX) {
                    return Ok(has_all_rows);
                }
                Ok(recomputed(id).is_some() && rejected.records.get(id.as_bytes())?.is_none())
            };
            queue.store()?.remove_if(&is_processed, out)?;
        }

        rejected.records.scan_from(&[], &[], &mut |id, json| {
            let Ok(letter) = serde_json::from_slice(json) else { return Ok(true) };
            let is_new = queue.store()?.get(id)?.is_none();
            let id = String::from_utf8_lossy(id).into_owned();
            // The new state has no effect of such a record, so its letter can be replayed.
            let version = recomputed(&id).and_then(|RecordPosition { topic, .. }| {
                let (application, id) = (&self.config.application, topic_ids.get(&*topic)?);
                source_version(&target.plan, &target.manifest, application, &topic, id)
            });
            let entry = Entry { id, letter, version, ..Entry::default() };
            if is_new {
                queue.add(entry, out)?;
            } else if entry.version.is_some() {
                queue.store()?.put(self.connection, entry, out)?;
            }
            Ok(true)
        })
    }

    /// The records of which all effects were computed again. A stream's sink gets no old rows.
    fn recomputed_input(
        &self,
        observed: &ObservedState,
        target: &TargetState,
    ) -> Result<OffsetRanges> {
        let (plan, replayed) = (&target.plan, target.replayed());
        let sinks = sink_nodes(plan).map(|(at, _)| at);
        let above_streams = plan.ancestors(sinks.filter(|at| plan.nodes[*at].shape != Kind::Table));
        let sources = plan.sources().filter(|(at, source)| {
            let stores = target.downstream_stores(std::slice::from_ref(&source.topic));
            replayed.contains(at)
                && !above_streams.contains(at)
                && stores.iter().all(|store| target.rebuilds.contains_key(store))
        });
        let partitions = sources.flat_map(|(_, source)| {
            observed.committed.keys().filter(|tp| *tp.topic == source.topic).cloned()
        });
        let mut ranges = self.connection.extents(partitions)?;
        for (tp, range) in &mut ranges {
            let consumed = observed.committed.get(tp).map_or(0..0, consumed);
            *range = range.start.max(consumed.start)..consumed.end;
        }
        Ok(ranges)
    }
}
