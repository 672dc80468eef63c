//! Updates the dead letters of the input that a rebuild has read again.

use super::target::{ObservedState, TargetState};
use super::{Deployer, consumed};
use crate::dead_letters::RecordPosition;
use crate::engine::RebuildRejections;
use crate::plan::Kind;
use crate::run::dead_letters::Entry;
use crate::run::ranges::OffsetRanges;
use crate::run::table_sinks::sink_nodes;
use crate::run::writer::RecordWriter;
use wellhead_base::Result;
use wellhead_client::{ProducerRecord, TopicPartition};

impl Deployer<'_> {
    /// Removes the letters of the records that were processed now, and adds the new ones.
    pub(super) fn update_letters(
        &self,
        writer: &mut RecordWriter,
        observed: &ObservedState,
        target: &TargetState,
        rejected: &RebuildRejections,
    ) -> Result<()> {
        let queue = self.dead_letters;
        let out = &mut |records: &[ProducerRecord<'_>]| writer.send_all(records);
        if rejected.is_complete {
            let ranges = self.recomputed_input(observed, target)?;
            let is_processed = |id: &str| {
                let Some(at) = RecordPosition::parse(id) else { return Ok(false) };
                let range = ranges.get(&TopicPartition::new(at.topic, at.partition));
                Ok(range.is_some_and(|range| range.contains(&at.offset))
                    && rejected.records.get(id.as_bytes())?.is_none())
            };
            queue.store()?.remove_if(&is_processed, out)?;
        }
        rejected.records.scan_from(&[], &[], &mut |id, json| {
            if let Ok(letter) = serde_json::from_slice(json)
                && queue.store()?.get(id)?.is_none()
            {
                let id = String::from_utf8_lossy(id).into_owned();
                queue.add(Entry { id, letter, ..Entry::default() }, out)?;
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
