//! Fills the topics of a new generation, by migration and by replaying the sources, and commits it.

use super::joined_tables::is_joined_table;
use super::reconcile::Reconciler;
use super::replay::{Offsets, Replay};
use super::seeds::Seeds;
use super::sink_diff::SinkRows;
use super::target::{ObservedState, TargetState};
use super::{Deployer, store_node};
use crate::run::commit_metadata::{
    CONVERTED, committed_sink_ids, encode_sink_ids, offset_with_metadata,
};
use crate::run::fragments::FragmentAssembler;
use crate::run::manifest::{
    CommittedOffsets, FIRST_OFFSET, GENERATION, ManifestEntry, WHOLE_SINK, checkpoint,
};
use crate::run::ranges::{OffsetRanges, partitions_of};
use crate::run::restore::{restore_error, store_checkpoint};
use crate::run::source_table::SYNCED;
use crate::run::topics::{self, TopicIds};
use crate::run::transactions::is_group_error;
use crate::run::writer::RecordWriter;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{GroupMetadata, TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::dead_letters::total_dropped;
use wellhead_streams_engine::engine::{Checkpoint, Engine, EngineOptions, RepartitionMode, TaskId};
use wellhead_streams_engine::state::Store;
use wellhead_streams_plan::{NodeKind, NodeOp, SourceKind};

/// How much of a store is converted at a time.
const MIGRATION_BATCH_BYTES: usize = 32 << 10;

/// Writes a conversion's dead letters and sink rows. Returns the sinks that it has changed.
type WriteOutput<'a> = dyn Fn(&mut RecordWriter, &TopicIds) -> Result<BTreeSet<String>> + 'a;

impl Deployer<'_> {
    /// Returns false if another process has committed meanwhile. `repeats`: events are emitted
    /// again.
    pub(super) fn convert(
        &self,
        writer: &mut RecordWriter,
        observed: &ObservedState,
        target: &TargetState,
        generation: i64,
        repeats: bool,
    ) -> Result<bool> {
        let application = &self.config.application;
        self.check_emissions(observed, target)?;
        let options = self.options(&target.manifest);
        let mut engine = self.replay_engine(observed, target, &options, repeats)?;

        let mut offsets = self.continued_offsets(observed, target)?;
        let nodes =
            &if repeats { (0..target.plan.nodes.len()).collect_btree() } else { target.replayed() };
        let (sinks, mut result) =
            (Reconciler::new(self, observed, target, nodes), SinkRows::new(&engine));
        sinks.add_former_keys(&mut result)?;

        let mut changelogs = self.migrate(writer, observed, target, &engine, &options)?;
        writer.flush()?;
        let migrated = changelogs.iter().map(|(tp, checkpoint)| {
            let end = writer.end_offset(tp).unwrap_or(0);
            (tp.clone(), offset_with_metadata(tp, end, checkpoint, None))
        });
        let seeds = Seeds::restore(&sinks, observed, target, migrated.collect_btree())?;
        seeds.iter().for_each(|seeds| engine.set_seeds(seeds.nodes.clone()));

        let replay =
            Replay { nodes, repeats, tables: sinks.replayed_topics(), result: &mut result, seeds };
        let replayed_ms = self.connection.clock.wall_ms();
        self.dead_letters.reload(options.budget.clone());
        engine.track_rebuild_rejections(self.dead_letters.store()?.len > 0);
        self.replay(&mut engine, writer, observed, target, replay, &mut offsets)?;
        let rejected = engine.take_rebuild_rejections()?;
        let dropped = total_dropped(&engine.dropped_records());
        if self.was_compacted_during_replay(observed, target)? {
            return Ok(false);
        }

        for (store, topic) in &target.manifest.stores {
            let subtopology = target.plan.nodes[store_node(&target.plan, store)].subtopology;
            for tp in partitions_of(&options.changelog_topic(store), topic.spread.partitions) {
                // A missing position would count as expired.
                offsets.entry(tp.clone()).or_default();
                if target.rebuilds.contains_key(store) {
                    let id = TaskId { subtopology, partition: tp.partition };
                    writer.write_store(&mut engine, id, store, &tp.topic)?;
                    let (new, old) = (
                        store_checkpoint(&mut engine, id, store),
                        observed.store_checkpoint(application, store, tp.partition),
                    );
                    changelogs.insert(tp, keep_windows_closed(target, store, new, &old));
                }
            }
        }

        for table in self.create_table_changelogs(&target.plan, &target.manifest, observed)? {
            if !target.replayed().contains(&table.node) {
                let kept = observed
                    .committed
                    .values()
                    .filter(|o| o.topic == table.changelog && observed.logs(&table, o.partition));
                offsets.extend(kept.map(|o| (o.tp(), (o.offset, checkpoint(o)))));
                continue;
            }
            // The table must have the very rows that the rebuilt stores have seen. Compaction may
            // remove some of them before a second read of the source.
            let subtopology = target.plan.nodes[table.node].subtopology;
            for tp in partitions_of(&table.changelog, engine.partitions()[subtopology]) {
                let id = TaskId { subtopology, partition: tp.partition };
                writer.write_store(&mut engine, id, &table.store, &tp.topic)?;
                let checkpoint = store_checkpoint(&mut engine, id, &table.store);
                changelogs.insert(tp, checkpoint.with(SYNCED, Some(replayed_ms)));
            }
        }

        writer.flush()?;
        for (tp, checkpoint) in changelogs {
            offsets.insert(tp.clone(), (writer.end_offset(&tp).unwrap_or(0), checkpoint));
        }
        writer.untrack_changelogs();
        engine.tasks().collect::<Vec<_>>().into_iter().for_each(|task| engine.close(task));
        let converted = offsets.iter().map(|(tp, (offset, checkpoint))| {
            (tp.clone(), offset_with_metadata(tp, *offset, checkpoint, None))
        });
        let changes = sinks.changes(&engine, result, &converted.collect_btree())?;

        self.commit_generation(writer, observed, target, generation, offsets, &|writer, ids| {
            self.update_letters(writer, observed, target, &rejected, ids)?;
            self.dead_letters.remember_losses(dropped, &mut |all| writer.send_all(all))?;
            changes.write(writer)
        })
    }

    /// Creates the new generation's topics, and an engine with all of its tasks.
    fn replay_engine(
        &self,
        observed: &ObservedState,
        target: &TargetState,
        options: &EngineOptions,
        repeats: bool,
    ) -> Result<Engine> {
        let (application, mut functions) = (&self.config.application, self.functions.clone());
        if repeats {
            tracing::warn!("{application}: emitting events again, because some were in transit");
        } else {
            functions.foreach.values_mut().for_each(|f| *f = Arc::new(|_| Ok(())));
            functions.chunks.values_mut().for_each(|f| *f = Arc::new(|_| Ok(())));
        }

        let plan = Arc::new(target.plan.clone());
        let mut engine = Engine::new(
            plan,
            functions,
            EngineOptions { replays: true, ..options.clone() },
            &observed.counts,
            RepartitionMode::Local,
        )?;
        topics::create_missing(self.connection.cluster, &engine, options, self.config, true)?;
        engine.open_all()?;
        Ok(engine)
    }

    /// The offsets of the sources, and of the internal topics that the new generation keeps.
    fn continued_offsets(&self, observed: &ObservedState, target: &TargetState) -> Result<Offsets> {
        // Topics that continue are committed too: release 0.1 may have used another group.
        let internal = target.manifest.topics(&self.config.application);
        let kept =
            observed.committed.iter().filter(|(tp, _)| internal.iter().any(|t| **t == *tp.topic));
        let mut offsets: Offsets = kept
            .map(|(tp, o)| (tp.clone(), (o.offset, checkpoint(o).converted(false))))
            .collect_btree();

        for (_, source) in target.plan.sources().filter(|(_, s)| s.kind != SourceKind::Global) {
            let partitions = partitions_of(&source.topic, observed.counts[&source.topic]);
            for (tp, extent) in self.connection.extents(partitions)? {
                let first = if source.from_latest { extent.end } else { extent.start };
                let new = (first, Checkpoint::default().with(FIRST_OFFSET, Some(first)));
                let is_joined = is_joined_table(&target.plan, &source.topic);
                let old = observed.committed.get(&tp);
                let old = old.map(|o| (o.offset, checkpoint(o).converted(is_joined)));
                let (offset, checkpoint) = old.unwrap_or(new);
                let is_table = source.kind == SourceKind::Table;
                offsets.insert(tp, (offset, checkpoint.with(CONVERTED, is_table.then_some(1))));
            }
        }
        Ok(offsets)
    }

    /// Returns false if another process has committed or joined meanwhile.
    fn commit_generation(
        &self,
        writer: &mut RecordWriter,
        observed: &ObservedState,
        target: &TargetState,
        generation: i64,
        offsets: Offsets,
        write_output: &WriteOutput<'_>,
    ) -> Result<bool> {
        let (cluster, application) = (self.connection.cluster, &self.config.application);
        if self.is_overtaken(&observed.group)? {
            return Ok(false);
        }
        // A process that has left the group may still be committing a transaction.
        cluster.await_stable_offsets(application, &offsets.keys().cloned().collect::<Vec<_>>())?;
        if self.is_overtaken(&observed.group)? {
            return Ok(false);
        }

        let mark = encode_sink_ids(&committed_sink_ids(observed.committed.values()));
        let ids =
            topics::ids(cluster, offsets.keys().map(|tp| tp.topic.to_string()).collect_btree())?;
        let mut log = self.commits.borrow_mut();
        let sequence = log.new_epoch(&observed.committed);
        let offsets = offsets.into_iter().map(|(tp, (offset, checkpoint))| {
            let checkpoint = checkpoint.with(GENERATION, Some(generation));
            let checkpoint = log.stamp(checkpoint, sequence, ids.get(&*tp.topic));
            offset_with_metadata(&tp, offset, &checkpoint, mark.as_deref())
        });
        let offsets: Vec<TopicPartitionOffset> = offsets.collect();

        let committed = if self.config.is_exactly_once() {
            self.transact(&|writer| {
                write_output(writer, &ids)?;
                self.commit_transaction(writer, observed, &offsets)
            })
        } else {
            let written = write_output(writer, &ids)?;
            let committed = cluster.commit_idle(application, &offsets);
            if committed.is_err() && !written.is_empty() {
                // A member has joined since the check above, and these rows may follow its own.
                let sinks: Vec<_> =
                    written.into_iter().map(|topic| (topic, WHOLE_SINK, 0)).collect();
                self.append(writer, &ManifestEntry::proposal(&target.manifest, &sinks))?;
            }
            committed.map(|()| true)
        };

        if committed == Ok(true) {
            let record = log.new_record(&offsets, &ids, &log.audits(&observed.committed));
            log.append(writer, record)?;
        }
        // A group error means that a member has joined.
        committed.or_else(|e| if is_group_error(&e) { Ok(false) } else { Err(e) })
    }

    /// A replay emits a window whole or not at all, so it matches no state that has a part of it.
    fn check_emissions(&self, observed: &ObservedState, target: &TargetState) -> Result<()> {
        const CAUSE: &str = "it has stopped while it emitted a large window";
        let application = &self.config.application;
        let topics = observed.recorded.topics(application);
        let mut commits =
            observed.committed.values().filter(|o| topics.iter().any(|t| **t == *o.topic));
        if target.replayed().is_empty()
            || !commits.any(|o| checkpoint(o).get(Checkpoint::EMITTED).is_some())
        {
            return Ok(());
        } else if target.manifest.stores.len() == target.rebuilds.len() {
            return self.check_repeated_output(&target.plan, CAUSE);
        }
        let remedy = self.connection.cluster.front_end().start_over(
            "Run the previous topology until it has caught up, or change state.version",
        );
        let text = format!(
            "a part of the state of {application} cannot be rebuilt, because {CAUSE}. The state is \
             unchanged. {remedy}"
        );
        Err(Error::new(Code::STATE, text))
    }

    /// Commits the tables' rows together with the new generation, unless another process was first.
    fn commit_transaction(
        &self,
        writer: &mut RecordWriter,
        observed: &ObservedState,
        offsets: &[TopicPartitionOffset],
    ) -> Result<bool> {
        let application = &self.config.application;
        let group = GroupMetadata::new(application);
        // The coordinator accepts these offsets even if the group has members. A member that joins
        // after this call waits for them; one that joined before is found by the checks below.
        writer.send_offsets(offsets, &group)?;
        if !self.connection.cluster.members(application)?.is_empty()
            || self.is_overtaken(&observed.group)?
        {
            return Ok(false);
        }
        writer.start_commit(&[], &group)?;
        writer.poll_commit(true)?;
        if let Some(e) = writer.failure() {
            let text =
                format!("cannot commit the converted state of {application}: {e}. Start it again");
            return Err(Error::new(e.code, text));
        }
        let partitions: Vec<TopicPartition> =
            offsets.iter().map(TopicPartitionOffset::tp).collect();
        self.connection.cluster.await_stable_offsets(application, &partitions).map(|()| true)
    }

    fn is_overtaken(&self, before: &CommittedOffsets) -> Result<bool> {
        let now = self.connection.cluster.group_offsets(&self.config.application)?;
        Ok(now.iter().any(|o| {
            before.get(&o.tp()).is_none_or(|b| (b.offset, &b.metadata) != (o.offset, &o.metadata))
        }))
    }

    /// Copies the stores that migrate, one partition at a time.
    fn migrate(
        &self,
        writer: &mut RecordWriter,
        observed: &ObservedState,
        target: &TargetState,
        engine: &Engine,
        new: &EngineOptions,
    ) -> Result<BTreeMap<TopicPartition, Checkpoint>> {
        let old = self.options(&observed.recorded);
        let front_end = self.connection.cluster.front_end();
        let mut written = BTreeMap::new();
        for (store, migration) in &target.migrations {
            let (from, to) = (old.changelog_topic(migration.from()), new.changelog_topic(store));
            let partitions = partitions_of(&from, observed.topics.get(&from).copied().unwrap_or(0));
            for (tp, extent) in self.connection.log_extents(partitions)? {
                let Some(committed) = observed.committed.get(&tp) else { continue };
                let (mut entries, mut assembler) =
                    (engine.scratch_store(store), FragmentAssembler::default());
                let windowed = target.plan.nodes[store_node(&target.plan, store)]
                    .store
                    .as_ref()
                    .is_some_and(|s| s.retention_ms.is_some());
                if committed.offset > extent.end || extent.start > 0 && !windowed {
                    let lost = Error::new(Code::OFFSET_OUT_OF_RANGE, "it has lost records");
                    return Err(restore_error(
                        &old.application,
                        migration.from(),
                        &tp,
                        &lost,
                        &front_end,
                    ));
                }

                let range = extent.start..committed.offset;
                self.connection.read(OffsetRanges::from([(tp.clone(), range)]), |set| {
                    set.iter().filter_map(|r| Some((r.key?, r.value))).try_for_each(
                        |(key, value)| {
                            assembler.push(key, value, |value| entries.apply(key, value))
                        },
                    )
                })?;
                let failed =
                    |e| restore_error(&old.application, migration.from(), &tp, &e, &front_end);
                assembler.finish().map_err(failed)?;

                let mut write = |batch| {
                    migration.convert(batch, &front_end).map_err(failed)?.iter().try_for_each(
                        |(key, value)| writer.write_change(&to, tp.partition, key, Some(value)),
                    )
                };
                let (mut batch, mut bytes) = (BTreeMap::new(), 0);
                entries.scan_from(&[], &[], &mut |key, value| {
                    batch.insert(key.to_vec(), value.to_vec());
                    bytes += key.len() + value.len();
                    if bytes >= MIGRATION_BATCH_BYTES {
                        write(std::mem::take(&mut batch))?;
                        bytes = 0;
                    }
                    Ok(true)
                })?;
                write(batch)?;
                written
                    .insert(TopicPartition::new(to.as_str(), tp.partition), checkpoint(committed));
            }
        }
        Ok(written)
    }
}

/// Idle partitions may have closed windows that the replay leaves open. A recovered aggregate
/// keeps its stream time, so that it does not emit them again, unless a rebuilt store needs them.
fn keep_windows_closed(
    target: &TargetState,
    store: &str,
    new: Checkpoint,
    old: &Checkpoint,
) -> Checkpoint {
    let (plan, at) = (&target.plan, store_node(&target.plan, store));
    let others = target.rebuilds.keys().filter(|other| *other != store);
    let keeps_time = target.recovered.contains(store)
        && matches!(plan.nodes[at].kind, NodeKind::Plan(NodeOp::Aggregate(_)))
        && !plan.ancestors(others.map(|other| store_node(plan, other))).contains(&at)
        && old.get("grace") == new.get("grace");
    let time = old.get("time").filter(|_| keeps_time).max(new.get("time"));
    new.with("time", time)
}
