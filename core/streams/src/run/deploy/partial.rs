//! Records which sinks have rows from input that the state lacks. Later offsets do not show that,
//! and a reconciliation would replace those rows.

use super::target::{ObservedState, TargetState};
use super::{Deployer, history_sources, store_node};
use crate::run::Rebuild;
use crate::run::commit_metadata::consumed;
use crate::run::manifest::PartialState;
use crate::run::ranges::partitions_of;
use crate::run::source_table::SourceTable;
use crate::run::table_sinks::{evicts_rows, table_sinks};
use wellhead_base::Result;
use wellhead_streams_plan::{Checked, NodeKind, Source, SourceKind};

impl Deployer<'_> {
    pub(super) fn is_pipeline(&self) -> bool {
        self.connection.cluster.supervision().is_some_and(|node| node.is_pipeline)
    }

    /// Whether a table's sink gets the rows of its state even if that is partial. The results of a
    /// pipeline must agree, and its later statements see only the state.
    pub(super) fn mirrors_state(&self, plan: &Checked, sink: usize) -> bool {
        self.is_pipeline() && !evicts_rows(plan, plan.sink_input(sink))
    }

    /// Updates `Manifest::partial_state`. An entry stays until its sink is empty or deleted.
    pub(super) fn record_partial_state(
        &self,
        observed: &ObservedState,
        target: &mut TargetState,
    ) -> Result<()> {
        for (at, sink) in table_sinks(&target.plan) {
            let recorded = target.manifest.partial_state.remove(&sink.topic);
            let Some(&count) = observed.topics.get(&sink.topic) else { continue };
            if self.mirrors_state(&target.plan, at) {
                continue;
            }
            let found = self.partial_state(observed, target, at, &sink.topic)?;
            let Some(partial) = recorded.max(found) else { continue };
            let extents = self.connection.log_extents(partitions_of(&sink.topic, count))?;
            if extents.values().any(|extent| !extent.is_empty()) {
                target.manifest.partial_state.insert(sink.topic.clone(), partial);
            }
        }
        Ok(())
    }

    /// What the state above a sink node loses in this deployment.
    fn partial_state(
        &self,
        observed: &ObservedState,
        target: &TargetState,
        sink: usize,
        topic: &str,
    ) -> Result<Option<PartialState>> {
        let (plan, rebuilt) = (&target.plan, target.rebuilt_above(&[sink]));
        let combines_rows = rebuilt.iter().any(|store| {
            !target.is_source_table(store)
                && !matches!(plan.nodes[store_node(plan, store)].kind, NodeKind::Materialize)
        });
        let loss = if combines_rows { PartialState::Values } else { PartialState::Keys };
        for store in rebuilt.iter().filter(|_| self.config.rebuild == Rebuild::Partial) {
            if self.may_lack_history(observed, target, store)? {
                return Ok(Some(loss));
            }
        }
        // A reset deletes the manifest, and leaves the sink.
        let inherits_sink = !observed.recorded.sinks.contains_key(topic)
            || !observed.has_state() && !rebuilt.is_empty();
        let (above, mut found) = (plan.ancestors([sink]), None);
        for (at, source) in
            plan.sources().filter(|(at, s)| above.contains(at) && s.kind != SourceKind::Global)
        {
            let is_replayed = target.replayed().contains(&at)
                && (source.kind == SourceKind::Table || !rebuilt.is_empty());
            if self.rereads_trimmed(observed, target, source, is_replayed)? {
                return Ok(Some(loss));
            }
            if inherits_sink && self.starts_after_zero(observed, source)? {
                found = Some(PartialState::Keys);
            }
        }
        Ok(found)
    }

    fn may_lack_history(
        &self,
        observed: &ObservedState,
        target: &TargetState,
        store: &str,
    ) -> Result<bool> {
        let plan = target.replay_plan();
        for source in history_sources(&plan, store) {
            if self.connection.cleanup_policy(&source.topic)?.compacts {
                return Ok(true);
            }
        }
        Ok(self.missing_history(observed, &plan, store)?.is_some())
    }

    /// Whether a replay, or a table without a changelog, reads a partition that has lost records.
    fn rereads_trimmed(
        &self,
        observed: &ObservedState,
        target: &TargetState,
        source: &Source,
        is_replayed: bool,
    ) -> Result<bool> {
        let tables = SourceTable::all(
            &target.plan,
            &target.manifest,
            &self.config.application,
            &observed.counts,
        );
        let table = tables.iter().find(|table| *table.source == source.topic);
        let reread = partitions_of(&source.topic, observed.counts[&source.topic]).filter(|tp| {
            observed
                .committed
                .get(tp)
                .is_some_and(|o| !consumed(o).is_empty() || observed.is_foreign(o))
                && (is_replayed || table.is_some_and(|table| !observed.logs(table, tp.partition)))
        });
        let extents = self.connection.extents(reread)?;
        Ok(extents
            .iter()
            .any(|(tp, extent)| extent.start > consumed(&observed.committed[tp]).start))
    }

    /// Whether a source had records before the first one that the application reads.
    fn starts_after_zero(&self, observed: &ObservedState, source: &Source) -> Result<bool> {
        let partitions = partitions_of(&source.topic, observed.counts[&source.topic]);
        Ok(self.connection.extents(partitions)?.iter().any(|(tp, extent)| {
            let first = if source.from_latest { extent.end } else { extent.start };
            observed.committed.get(tp).map_or(first, |o| consumed(o).start) > 0
        }))
    }
}
