//! Rebalance handling: commits before a revocation, and restores state after an assignment.

use super::inputs::InputState;
use super::phase::Phase;
use super::progress::ProgressState;
use super::{AuditState, Worker, WorkerState};
use crate::run::State;
use crate::run::client_config::{HOLD_PROTOCOL_TAG, MARKER_PROTOCOL_TAG};
use crate::run::commit_log::{HISTORY_LOST, RECREATED, recover_positions, version_of};
use crate::run::deploy::Deployment;
use crate::run::manifest::{
    CommittedOffsets, FIRST_OFFSET, GENERATION, OUTDATED, checkpoint, committed_generation,
};
use crate::run::restore::{StateRestorer, StoreToRestore};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Error, Result};
use wellhead_client::{TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::engine::{Engine, RepartitionMode, TaskId};

impl Worker {
    pub(super) fn revoke(&mut self, r: &mut WorkerState, lost: bool) -> Result<()> {
        self.release_tasks(r, lost)?;
        r.consumer.unassign()?;
        if lost {
            // The process may have been away for longer than global tables keep tombstones.
            r.needs_restart |= r.globals.is_some();
            self.remove_abandoned_member()?;
        }
        Ok(())
    }

    /// Commits and stops processing. `lost`: uncommitted work is discarded instead.
    pub(super) fn release_tasks(&mut self, r: &mut WorkerState, lost: bool) -> Result<()> {
        self.status.set(State::Restoring);
        if !lost {
            self.process(r)?;
            self.commit_and_snapshot(r)?;
        }
        if lost || r.writer.failure().is_some() {
            self.check_may_recover(r)?;
        }
        self.abandon_transaction(r)?;
        // Memory matches the committed state, unless the commit failed.
        r.commits.at_revoke =
            Some(std::mem::take(&mut r.commits.last)).filter(|_| !lost && !r.dirty);
        self.roll_back_drops(r, r.commits.at_revoke.is_some());
        r.engine.reset_inputs();
        if r.commits.at_revoke.is_none() {
            r.close_tasks(|_| false);
        }
        r.assigned.clear();
        if r.phase != Phase::Inheriting {
            r.phase = Phase::Joining;
        }
        r.input = InputState::default();
        r.windows_due_ms = 0;
        r.audit = AuditState::default();
        r.progress = ProgressState::default();
        r.catch_up_waiters.iter_mut().for_each(super::CatchUpWaiter::restart);
        r.repair.clear();
        r.dirty = false;
        r.writer.untrack_changelogs();
        self.publish_ownership(r);
        Ok(())
    }

    pub(super) fn assign(
        &mut self,
        r: &mut WorkerState,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<()> {
        self.status.set(State::Restoring);
        let started_ms = self.clock.mono_ms();
        self.pacer.discard();
        r.assigned = partitions;
        r.phase = if r.assigned.is_empty() { Phase::Idle } else { Phase::Joining };
        let tasks = Self::assigned_tasks(r);
        r.close_tasks(|id| tasks.contains(&id));
        let mut stores = self.stores_to_restore(&r.engine, &r.deployment, &tasks);
        r.commits.current_ms = self.clock.wall_ms();
        let mut group = self.connection().group_offsets(&self.config.application)?;
        group.extend(Self::fetch_committed(r, &stores)?);
        group.retain(|_, o| o.offset >= 0);
        let committed = self.resolve_commit(&group, &stores)?;
        stores.iter_mut().for_each(|store| store.locate(&r.engine, &committed));
        if self.topics_changed(r)? || committed_generation(&committed) > r.deployment.generation {
            r.assigned.clear();
            r.needs_restart = true;
            return Ok(());
        }
        let writer = r.plan_writer.as_mut().unwrap_or(&mut r.writer);
        self.commits.borrow_mut().record_missing(writer, &group, &r.topic_ids)?;
        // Renews the offsets that have expired, and records those that something else committed.
        for tp in r.assigned.iter().cloned().chain(stores.iter().map(StoreToRestore::changelog)) {
            r.dirty |= committed.contains_key(&tp) && group.get(&tp).and_then(version_of).is_none();
        }
        let kept = r.commits.at_revoke.take();
        // A task keeps its state if this process made the last commit for all its inputs and
        // stores.
        let position = |of: &CommittedOffsets, tp: &TopicPartition| {
            of.get(tp).filter(|o| o.offset >= 0).map(|o| (o.offset, checkpoint(o)))
        };
        let same = |tp: &TopicPartition| {
            kept.as_ref().is_some_and(|kept| position(kept, tp) == position(&committed, tp))
        };
        let mut to_restore: BTreeSet<TaskId> = tasks
            .iter()
            .filter(|id| kept.is_none() || !r.engine.has_task(**id))
            .copied()
            .collect_btree();
        to_restore.extend(stores.iter().filter(|w| !same(&w.changelog())).map(|w| w.task));
        to_restore.extend(
            r.assigned
                .iter()
                .filter(|tp| !same(tp))
                .filter_map(|t| r.engine.task_of(&t.topic, t.partition)),
        );
        let tasks_kept = tasks.len() - to_restore.len();
        stores.iter_mut().for_each(|w| w.is_kept = !to_restore.contains(&w.task));
        let replayed = self.promote_standbys(r, &mut to_restore, &stores, &committed)?;
        for id in &to_restore {
            r.engine.close(*id);
            r.engine.open(*id)?;
        }

        stores.iter_mut().for_each(|w| w.in_memory = !to_restore.contains(&w.task));
        let restored = self.restorer(&r.topic_ids).run(&mut r.engine, &stores)?;
        if !restored.compacted.is_empty() {
            self.suspects.extend(
                restored.compacted.iter().map(|o| (o.topic.to_string(), o.partition, o.offset)),
            );
            self.unusable.extend(restored.compacted);
            r.assigned.clear();
            r.needs_restart = true;
            return Ok(());
        }
        for (topic, partition, next) in &restored.ends {
            r.writer.track_changelog(topic, *partition, *next);
        }
        r.dirty |= !restored.repair.is_empty();
        r.repair = restored.repair;
        r.metrics.restore_ms = self.clock.mono_ms() - started_ms;
        r.metrics.kept_tasks = tasks_kept;
        r.metrics.restored_snapshot = restored.from_snapshot;
        r.metrics.restored_changelog = restored.from_changelog + replayed;
        self.check_restored_empty_keys(r)?;
        self.resume(r, &committed)?;
        Self::resume_key_versions(r, &committed);
        Self::resume_emissions(r, &stores, &committed)?;
        let needs_conversion = self.open_repartitioned_tables(r, &committed)?
            || restored.is_trimmed
            || r.deployment.manifest.sinks.values().any(|sink| sink == OUTDATED);
        r.needs_restart |= self.restarts_to_convert(r, needs_conversion)?;
        if r.needs_restart {
            r.assigned.clear();
            return Ok(());
        }
        self.start_progress(r, &committed)?;
        self.open_dead_letters(r)?;
        if self.start_audit(r, &committed)? {
            r.phase = Phase::TakingOver { drains: false };
        } else if !r.assigned.is_empty() {
            r.phase = Phase::Processing;
        }
        self.choose_repartition_mode(r)?;
        if r.phase.is_taking_over() {
            r.consumer.pause(&r.assigned.iter().cloned().collect::<Vec<_>>())?;
        }
        self.open_source_tables(r, &stores, &committed)?;
        r.commits.last = committed;
        self.end_outage();
        self.accept_standby_assignment(r);
        self.publish_ownership(r);
        self.status.set(State::Running);
        Ok(())
    }

    /// A conversion needs an empty group, so the only member leaves it. It tries that once.
    fn restarts_to_convert(&mut self, r: &WorkerState, is_needed: bool) -> Result<bool> {
        self.has_left_to_convert &= is_needed;
        let restarts = is_needed
            && !self.has_left_to_convert
            && !self.settings.fixed_identity
            && r.assigned == r.all_partitions
            && self.cluster.members(&self.config.application)?.len() == 1;
        self.has_left_to_convert |= restarts;
        Ok(restarts)
    }

    /// The group's offsets, with those that have expired. `stores` are not located yet.
    pub(super) fn resolve_commit(
        &self,
        group: &CommittedOffsets,
        stores: &[StoreToRestore],
    ) -> Result<CommittedOffsets> {
        let mut committed = self.commits.borrow_mut().resolve(self.connection(), group)?;
        for tp in stores.iter().filter(|s| s.table.is_some()).map(StoreToRestore::changelog) {
            if committed.get(&tp).is_some_and(|o| self.unusable.contains(&tp.at(o.offset))) {
                committed.remove(&tp);
            }
        }
        let own = stores.iter().filter(|s| s.table.is_none() && s.spec.source.is_none());
        recover_positions(
            self.connection(),
            &mut committed,
            own.map(StoreToRestore::changelog).collect(),
        )?;
        Ok(committed)
    }

    /// The tasks of the partitions that are assigned.
    fn assigned_tasks(r: &WorkerState) -> BTreeSet<TaskId> {
        let mut tasks: BTreeSet<TaskId> = r
            .assigned
            .iter()
            .filter_map(|t| r.engine.task_of(&t.topic, t.partition))
            .collect_btree();
        // Tasks without an input topic of their own belong to the member that has all partitions.
        if r.assigned == r.all_partitions {
            for (subtopology, n) in r.engine.partitions().iter().enumerate() {
                tasks.extend((0..*n).map(|partition| TaskId { subtopology, partition }));
            }
        }
        tasks
    }

    /// Reads each assigned partition from what was committed, or from where its source begins.
    fn resume(&self, r: &mut WorkerState, committed: &CommittedOffsets) -> Result<()> {
        let (now, extents) =
            (self.clock.wall_ms(), self.connection().log_extents(r.assigned.iter().cloned())?);
        let from_latest = |tp: &&TopicPartition| {
            self.plan.sources().any(|(_, s)| s.from_latest && s.topic == *tp.topic)
        };
        let stable = self.connection().extents(r.assigned.iter().filter(from_latest).cloned())?;
        for (tp, extent) in &extents {
            let latest = stable.contains_key(tp);
            let mut first = stable.get(tp).map_or(extent.start, |stable| stable.end);
            r.input.positions.insert(tp.clone(), first);
            match committed.get(tp).filter(|o| o.offset >= 0) {
                Some(o) if o.offset > extent.end => {
                    self.report_rewind(tp, o.offset, extent.start)?;
                    r.input.positions.insert(tp.clone(), extent.start);
                    r.dirty = true;
                }
                // The group evicted this member during its restore, and the next owner has purged
                // these rows. Skipping them would produce wrong output.
                Some(o)
                    if o.offset < extent.start
                        && r.repartition_topics.contains(&*tp.topic)
                        && r.consumer.committed(&[o.tp()])?.iter().any(|c| c.offset > o.offset) =>
                {
                    r.needs_restart = true;
                    return Ok(());
                }
                Some(o) => {
                    let checkpoint = checkpoint(o);
                    if let Some(old) = checkpoint.get(RECREATED) {
                        self.report_rewind(tp, old, o.offset)?;
                        r.dirty = true;
                    }
                    r.input.lost_histories.extend(checkpoint.get(HISTORY_LOST).map(|_| tp.clone()));
                    first = checkpoint.get(FIRST_OFFSET).unwrap_or(-i64::from(latest));
                    r.dirty |= checkpoint.get(GENERATION) != r.deployment.generation;
                    r.engine.resume(&tp.topic, tp.partition, o.offset, &checkpoint);
                    r.engine.observe(&checkpoint, now);
                    r.input.positions.insert(tp.clone(), o.offset);
                    self.skip_deleted(r, tp, o.offset..extent.start)?;
                }
                // The next owner must not begin at a later end.
                None => r.dirty |= latest,
            }
            if first != 0 || latest {
                r.input.first_offsets.insert(tp.clone(), first);
            }
            r.engine.set_position(&tp.topic, tp.partition, r.input.positions[tp]);
        }
        r.engine
            .probed(now, extents.iter().map(|(tp, extent)| (&*tp.topic, tp.partition, extent.end)));
        r.times.fed_ms = self.clock.mono_ms();
        r.consumer.assign(
            &r.input.positions.iter().map(|(tp, offset)| tp.at(*offset)).collect::<Vec<_>>(),
        )?;
        // A pause belongs to the partition and outlives its assignment.
        r.consumer.resume(&r.assigned.iter().cloned().collect::<Vec<_>>())
    }

    /// The assigned partitions of repartition topics that have unread records, with their ends.
    fn unread(&self, r: &WorkerState) -> Result<BTreeMap<TopicPartition, i64>> {
        let mut ends = self.end_offsets(&r.inputs(true))?;
        ends.retain(|tp, end| r.input.positions[tp] < *end);
        Ok(ends)
    }

    /// A member with all partitions repartitions in memory, once it has read what the topics hold.
    fn choose_repartition_mode(&self, r: &mut WorkerState) -> Result<()> {
        let alone = r.assigned == r.all_partitions;
        r.engine.set_has_earlier_peers(false);
        if r.repartition_topics.is_empty()
            || r.assigned.is_empty()
            || alone && self.unread(r)?.is_empty()
        {
            r.engine.set_repartition_mode(RepartitionMode::Local);
            return Ok(());
        }
        let members =
            if alone { Vec::new() } else { self.cluster.members(&self.config.application)? };
        r.engine.set_has_earlier_peers(members.iter().any(|id| !id.contains(HOLD_PROTOCOL_TAG)));
        if members.iter().any(|id| !id.contains(MARKER_PROTOCOL_TAG)) {
            tracing::warn!(
                "{}: a member runs an earlier release, so watermarks do not cross processes yet",
                self.config.application
            );
            r.engine.set_repartition_mode(RepartitionMode::Legacy);
            return Ok(());
        }
        r.engine.set_repartition_mode(RepartitionMode::Topics);
        r.engine.take_over(self.clock.wall_ms());
        r.phase = Phase::TakingOver { drains: alone };
        Ok(())
    }

    /// Commits the new epochs of the tasks, and then lets them read.
    pub(super) fn take_over(&mut self, r: &mut WorkerState) -> Result<()> {
        let Phase::TakingOver { drains } = r.phase else { return Ok(()) };
        r.dirty = true;
        if self.commit(r)?.is_none() {
            r.phase = if drains { Phase::Draining(BTreeMap::new()) } else { Phase::Processing };
            r.consumer.resume(&r.inputs(true))?;
            if !drains {
                r.consumer.resume(&r.inputs(false))?;
            }
        }
        Ok(())
    }

    pub(super) fn stores_to_restore<'a>(
        &self,
        engine: &Engine,
        deployment: &Deployment,
        tasks: impl IntoIterator<Item = &'a TaskId>,
    ) -> Vec<StoreToRestore> {
        StoreToRestore::all(
            engine,
            &self.options,
            &deployment.tables,
            &mut tasks.into_iter().copied(),
        )
    }
    /// Fetches the stable offsets of the changelogs and of the inputs in one request.
    fn fetch_committed(r: &WorkerState, stores: &[StoreToRestore]) -> Result<CommittedOffsets> {
        let partitions: BTreeSet<TopicPartition> = r
            .assigned
            .iter()
            .cloned()
            .chain(stores.iter().map(StoreToRestore::changelog))
            .collect_btree();
        let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
        let committed: BTreeMap<TopicPartition, TopicPartitionOffset> = if partitions.is_empty() {
            BTreeMap::new()
        } else {
            r.consumer.committed(&partitions)?.into_iter().map(|o| (o.tp(), o)).collect_btree()
        };
        if let Some(e) = committed.values().find_map(|o| o.error.clone()) {
            return Err(Error::new(
                e.code,
                format!("cannot fetch the committed offsets: {}", e.message()),
            ));
        }
        Ok(committed)
    }
    pub(super) fn restorer<'a>(
        &'a self,
        topic_ids: &'a BTreeMap<String, String>,
    ) -> StateRestorer<'a> {
        StateRestorer {
            connection: self.connection(),
            application: &self.config.application,
            state_dir: self.config.state_dir.as_deref(),
            topic_ids,
        }
    }

    /// Switches to repartitioning in memory once the topics are read to their ends.
    pub(super) fn finish_draining(&mut self, r: &mut WorkerState) -> Result<()> {
        let Phase::Draining(ends) = &r.phase else { return Ok(()) };
        if r.engine.has_backlog()
            || ends.iter().any(|(tp, end)| r.input.positions[tp] < *end)
            || self.commit(r)?.is_some()
        {
            return Ok(());
        }
        // Draining one topic may have fed the next.
        r.writer.flush()?;
        let ends = self.unread(r)?;
        r.phase = if ends.is_empty() { Phase::Processing } else { Phase::Draining(ends) };
        if r.phase == Phase::Processing {
            r.engine.set_repartition_mode(RepartitionMode::Local);
            r.consumer.resume(&r.inputs(false))?;
        }
        Ok(())
    }
}
