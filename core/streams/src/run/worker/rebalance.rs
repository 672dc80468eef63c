//! Rebalance handling: commits before a revocation, and restores state after an assignment.

use super::changelogs::ChangelogRepair;
use super::outage::end_outage;
use super::phase::Phase;
use super::{Worker, WorkerState, key_versions};
use crate::run::State;
use crate::run::client_config::PROTOCOL_TAG;
use crate::run::commit_log::version_of;
use crate::run::compat::empty_keys;
use crate::run::manifest::{CommittedOffsets, OUTDATED, committed_generation};
use crate::run::restore::StoreToRestore;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::engine::{RepartitionMode, TaskId};

impl Worker {
    pub(super) fn on_assignment(
        &mut self,
        r: &mut WorkerState,
        list: &[TopicPartitionOffset],
    ) -> Result<()> {
        // A restore that outlasts max.poll.interval.ms loses its partitions without a
        // revocation. Their work must not be committed in the new generation.
        if !r.active.assignment.is_empty() {
            self.release_tasks(r, true)?;
        }
        let group = r.active.consumer.group_metadata();
        self.outages.on_assigned(group.as_ref());
        r.transaction.set_membership(group);

        let partitions = list.iter().map(TopicPartitionOffset::tp).collect_btree();
        if partitions != *r.active.assignment.all_partitions() {
            r.active.topics.check_sources_exist(&self.cx)?;
        }
        if *r.active.assignment.phase() == Phase::Inheriting
            && partitions != *r.active.assignment.all_partitions()
        {
            r.active.assignment.enter(Phase::Joining);
            r.active.consumer.assign(&[])?;
            return r.active.consumer.enforce_rebalance();
        }
        self.assign(r, partitions)
    }

    pub(super) fn revoke(&mut self, r: &mut WorkerState, lost: bool) -> Result<()> {
        self.release_tasks(r, lost)?;
        r.active.consumer.unassign()?;
        if lost {
            // The process may have been away for longer than global tables keep tombstones.
            r.active.needs_restart |= r.globals.is_in_use();
            self.outages.remove_abandoned_member(&self.cx)?;
        }
        Ok(())
    }

    /// Commits and stops processing. `lost`: uncommitted work is discarded instead.
    pub(super) fn release_tasks(&mut self, r: &mut WorkerState, lost: bool) -> Result<()> {
        self.cx.status.set(State::Restoring);
        if !lost {
            self.process(r)?;
            self.commit_and_snapshot(r)?;
        }
        if lost || r.active.writer.failure().is_some() {
            self.check_may_recover(r)?;
        }
        self.abandon_transaction(r)?;
        // Memory matches the committed state, unless the commit failed.
        let is_committed = !lost && !r.active.dirty;
        r.revoke(&self.cx, is_committed);
        self.publish_ownership(r);
        Ok(())
    }

    pub(super) fn assign(
        &mut self,
        r: &mut WorkerState,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<()> {
        self.cx.status.set(State::Restoring);
        let started_ms = self.cx.clock.mono_ms();
        self.pacer.discard();
        r.active.assignment.assign(partitions);
        let tasks = r.active.assignment.tasks(&r.active.engine);
        r.active.close_tasks(|id| tasks.contains(&id));
        let mut stores =
            self.cx.stores_to_restore(&r.active.engine, r.active.topics.deployment(), &tasks);

        if let Some(committed) = self.locate_commit(r, &mut stores)?
            && let Some(is_trimmed) = self.restore(r, &tasks, &mut stores, &committed)?
        {
            r.restore.restore_ms = self.cx.clock.mono_ms() - started_ms;
            self.resume_inputs(r, &stores, &committed, is_trimmed)?;
            if !r.active.needs_restart {
                return self.start_tasks(r, &stores, committed);
            }
        }
        r.active.assignment.clear();
        r.active.needs_restart = true;
        Ok(())
    }

    /// Finds the commit from which the tasks continue. None if the deployment is outdated.
    fn locate_commit(
        &self,
        r: &mut WorkerState,
        stores: &mut [StoreToRestore],
    ) -> Result<Option<CommittedOffsets>> {
        r.commits.mark_current(&self.cx);
        let mut group = self.cx.connection().group_offsets(&self.cx.config.application)?;
        group.extend(Self::fetch_committed(r, stores)?);
        group.retain(|_, o| o.offset >= 0);
        let committed = self.cx.resolve_commit(&group, stores)?;
        stores.iter_mut().for_each(|store| store.locate(&r.active.engine, &committed));
        if r.active.topics_changed(&self.cx)?
            || committed_generation(&committed) > r.active.topics.deployment().generation
        {
            return Ok(None);
        }

        let writer = r.active.plan_writer.as_mut().unwrap_or(&mut r.active.writer);
        self.cx.commit_log.borrow_mut().record_missing(writer, &group, r.active.topics.ids())?;
        // Renews the offsets that have expired, and records those that something else committed.
        for tp in
            r.active.assignment.iter().cloned().chain(stores.iter().map(StoreToRestore::changelog))
        {
            r.active.dirty |=
                committed.contains_key(&tp) && group.get(&tp).and_then(version_of).is_none();
        }
        Ok(Some(committed))
    }

    /// Brings the stores to the commit. Returns whether a changelog was trimmed, or None if
    /// compaction may have passed the commit.
    fn restore(
        &mut self,
        r: &mut WorkerState,
        tasks: &BTreeSet<TaskId>,
        stores: &mut [StoreToRestore],
        committed: &CommittedOffsets,
    ) -> Result<Option<bool>> {
        let mut to_restore = r.commits.tasks_to_restore(&r.active, tasks, stores, committed);
        let tasks_kept = tasks.len() - to_restore.len();
        stores.iter_mut().for_each(|w| w.is_kept = !to_restore.contains(&w.task));
        let replayed =
            r.replicas.promote(&self.cx, &mut r.active, &mut to_restore, stores, committed)?;
        for id in &to_restore {
            r.active.engine.close(*id);
            r.active.engine.open(*id)?;
        }

        stores.iter_mut().for_each(|w| w.in_memory = !to_restore.contains(&w.task));
        let restored = self.cx.restorer(r.active.topics.ids()).run(&mut r.active.engine, stores)?;
        if !restored.compacted.is_empty() {
            self.cx.reject_compacted(restored.compacted);
            return Ok(None);
        }

        for (topic, partition, next) in &restored.ends {
            r.active.writer.track_changelog(topic, *partition, *next);
        }
        r.active.dirty |= !restored.repair.is_empty();
        r.repair = ChangelogRepair::new(restored.repair);
        r.restore.kept_tasks = tasks_kept;
        r.restore.restored_snapshot = restored.from_snapshot;
        r.restore.restored_changelog = restored.from_changelog + replayed;
        Ok(Some(restored.is_trimmed))
    }

    /// Positions the inputs at the commit. It asks for a restart if the state must be converted.
    fn resume_inputs(
        &mut self,
        r: &mut WorkerState,
        stores: &[StoreToRestore],
        committed: &CommittedOffsets,
        is_trimmed: bool,
    ) -> Result<()> {
        let (monitors, assigned) = (r.active.topics.monitors(), r.active.assignment.partitions());
        let suspect =
            empty_keys::find_restored(&self.cx.plan, &mut r.active.engine, monitors, assigned)?;
        if suspect.is_some() {
            r.active.refresh(&mut self.cx, suspect)?;
        }

        r.inputs.resume(&self.cx, &mut r.active, committed)?;
        key_versions::resume(&r.active, committed);
        Self::resume_emissions(r, stores, committed)?;

        let needs_conversion = r
            .tables
            .open_repartitioned(&self.cx, &r.active, &r.inputs, committed)?
            || is_trimmed
            || r.active.topics.deployment().manifest.sinks.values().any(|sink| sink == OUTDATED);
        r.active.needs_restart |=
            self.conversion.restarts(&self.cx, &r.active.assignment, needs_conversion)?;
        Ok(())
    }

    fn start_tasks(
        &self,
        r: &mut WorkerState,
        stores: &[StoreToRestore],
        committed: CommittedOffsets,
    ) -> Result<()> {
        r.event_time.start(&self.cx, &mut r.active, &committed, self.stored_writers.clone())?;
        r.drops.open(&self.cx, &mut r.active, &r.transaction)?;
        if r.audit.start(&self.cx, &mut r.active, &committed)? {
            r.active.assignment.enter(Phase::TakingOver { drains: false });
        } else if !r.active.assignment.is_empty() {
            r.active.assignment.enter(Phase::Processing);
        }
        self.choose_repartition_mode(r)?;
        if r.active.assignment.phase().is_taking_over() {
            r.active.consumer.pause(&r.active.assignment.iter().cloned().collect::<Vec<_>>())?;
        }
        r.tables.open(&self.cx, &mut r.active, &r.inputs, stores, &committed)?;
        r.commits.resume(committed);

        end_outage(&self.cx);
        r.replicas.accept_assignment(&self.cx, &r.active);
        self.publish_ownership(r);
        self.cx.status.set(State::Running);
        Ok(())
    }

    /// Fetches the stable offsets of the changelogs and of the inputs in one request.
    fn fetch_committed(r: &WorkerState, stores: &[StoreToRestore]) -> Result<CommittedOffsets> {
        let partitions: BTreeSet<TopicPartition> = r
            .active
            .assignment
            .iter()
            .cloned()
            .chain(stores.iter().map(StoreToRestore::changelog))
            .collect_btree();
        let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
        let committed: BTreeMap<TopicPartition, TopicPartitionOffset> = if partitions.is_empty() {
            BTreeMap::new()
        } else {
            r.active
                .consumer
                .committed(&partitions)?
                .into_iter()
                .map(|o| (o.tp(), o))
                .collect_btree()
        };
        if let Some(e) = committed.values().find_map(|o| o.error.clone()) {
            return Err(Error::new(
                e.code,
                format!("cannot fetch the committed offsets: {}", e.message()),
            ));
        }
        Ok(committed)
    }

    /// A member with all partitions repartitions in memory, once it has read what the topics hold.
    fn choose_repartition_mode(&self, r: &mut WorkerState) -> Result<()> {
        let alone = r.active.assignment.is_whole();
        if !alone && !r.active.assignment.is_empty() {
            self.check_members()?;
        }
        if r.active.assignment.repartition_topics().is_empty()
            || r.active.assignment.is_empty()
            || alone && r.inputs.unread(&self.cx, &r.active)?.is_empty()
        {
            r.active.engine.set_repartition_mode(RepartitionMode::Local);
            return Ok(());
        }

        r.active.engine.set_repartition_mode(RepartitionMode::Topics);
        r.active.engine.take_over(self.cx.clock.wall_ms());
        r.active.assignment.enter(Phase::TakingOver { drains: alone });
        Ok(())
    }

    /// Fails beside a member that cannot read this one's records. A stored query needs no check,
    /// because its node runs beside no such release.
    fn check_members(&self) -> Result<()> {
        if self.cx.cluster.supervision().is_some() {
            return Ok(());
        }
        let application = &self.cx.config.application;
        let client_ids = self.cx.cluster.members(application)?;
        let Some(older) = client_ids.iter().find(|id| !id.contains(PROTOCOL_TAG)) else {
            return Ok(());
        };
        let why = format!(
            "{application} cannot run beside its member {older}, which is of a release before 0.5 \
             or no streams application. Stop all of its processes, wait until `wellhead streams \
             list` shows no members, and then start them with this release"
        );
        Err(Error::new(Code::UNSUPPORTED_VERSION, why))
    }

    /// Commits the new epochs of the tasks, and then lets them read.
    pub(super) fn take_over(&mut self, r: &mut WorkerState) -> Result<()> {
        let Phase::TakingOver { drains } = *r.active.assignment.phase() else { return Ok(()) };
        r.active.dirty = true;
        if self.commit(r)?.is_none() {
            r.active.assignment.enter(if drains {
                Phase::Draining(BTreeMap::new())
            } else {
                Phase::Processing
            });
            r.active.consumer.resume(&r.active.assignment.repartitions())?;
            if !drains {
                r.active.consumer.resume(&r.active.assignment.sources())?;
            }
        }
        Ok(())
    }

    /// Switches to repartitioning in memory once the topics are read to their ends.
    pub(super) fn finish_draining(&mut self, r: &mut WorkerState) -> Result<()> {
        let Phase::Draining(ends) = r.active.assignment.phase() else { return Ok(()) };
        if r.active.engine.has_backlog()
            || ends.iter().any(|(tp, end)| r.inputs.positions()[tp] < *end)
            || self.commit(r)?.is_some()
        {
            return Ok(());
        }
        // Draining one topic may have fed the next.
        r.active.writer.flush()?;
        let ends = r.inputs.unread(&self.cx, &r.active)?;
        r.active.assignment.enter(if ends.is_empty() {
            Phase::Processing
        } else {
            Phase::Draining(ends)
        });
        if *r.active.assignment.phase() == Phase::Processing {
            r.active.engine.set_repartition_mode(RepartitionMode::Local);
            r.active.consumer.resume(&r.active.assignment.sources())?;
        }
        Ok(())
    }
}
