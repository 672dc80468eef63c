//! Prepares the rebuild that a new `state.version` asks for.
//!
//! It moves the observed offsets to where the replay will end, so the rest of the conversion
//! treats all input before them as processed.
//!
//! If all stores are rebuilt, the replay stops at the event time of the slowest partition, and
//! later outputs may repeat. If compaction has passed the committed offset of a table that feeds
//! only rebuilt tables, it is replayed to its end.
//!
//! A word of the form `TOPIC=2` also says that this source was emptied and filled again, so its
//! earlier records are not needed.

use super::target::ObservedState;
use super::{Deployer, emits_events, is_joined_table};
use crate::run::Rebuild;
use crate::run::commit_metadata::{committed_sink_ids, encode_sink_ids, offset_with_metadata};
use crate::run::manifest::{FIRST_OFFSET, GENERATION};
use crate::run::ranges::partitions_of;
use crate::run::settings::Settings;
use wellhead_base::Result;
use wellhead_streams_engine::engine::{Checkpoint, ReadRecords};
use wellhead_streams_plan::SourceKind;

impl Deployer<'_> {
    pub(super) fn check_state_version(&self, observed: &mut ObservedState) -> Result<()> {
        let (plan, version) = (self.program, Settings::parse(&self.config.client)?.state_version);
        let new = version.since(&observed.recorded.state_version);
        if new.is_empty() || observed.committed.is_empty() {
            return Ok(());
        }
        observed.has_new_version = true;
        let is_partial = self.config.rebuild == Rebuild::Partial;
        observed.recorded.partial_state.retain(|_, _| is_partial);
        // Tables then go straight to their final rows. Other output of unread input would be lost.
        let reads_to_end = !is_partial && !(0..plan.nodes.len()).any(|at| emits_events(plan, at));
        let generation = observed.active.as_ref().map(|active| active.generation);
        let sinks = encode_sink_ids(&committed_sink_ids(observed.committed.values()));
        for (_, source) in plan.sources().filter(|(_, s)| s.kind != SourceKind::Global) {
            let partitions = partitions_of(&source.topic, observed.counts[&source.topic]);
            for (tp, extent) in self.connection.extents(partitions)? {
                let is_unread = !source.from_latest && !observed.committed.contains_key(&tp);
                if is_unread || new.names_source(&source.topic) {
                    let mut first = Checkpoint::default()
                        .with(GENERATION, generation)
                        .with(FIRST_OFFSET, Some(extent.start));
                    if is_joined_table(plan, &source.topic) {
                        first = first.with_read_records(ReadRecords::default());
                    }
                    let start = offset_with_metadata(&tp, extent.start, &first, sinks.as_deref());
                    observed.committed.insert(tp.clone(), start);
                }
                if let Some(position) = observed.committed.get_mut(&tp).filter(|_| reads_to_end) {
                    position.offset = position.offset.max(extent.end);
                }
            }
        }
        Ok(())
    }
}
