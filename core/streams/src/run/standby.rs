//! Standby tasks (Kafka Streams' `StandbyTask`): copies of other members' state, in an engine that
//! processes no input.
//!
//! A task moves from one of the group's commits to a later one. Changelog records are fetched ahead
//! but applied only below their committed offset, because the owner's next commit may never happen.

use super::compaction::CleanupPolicy;
use super::fragments::FragmentAssembler;
use super::input::with_input_batch;
use super::manifest::CommittedOffsets;
use super::port::{Consumer, is_fatal};
use super::ranges::partition_of;
use super::restore::{StateRestorer, StoreToRestore, replay};
use super::transactions::is_permanent;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Event, RecordSet, TopicPartition};
use wellhead_streams_engine::engine::{Engine, TaskId};

/// A changelog partition is paused once this much of it waits for a commit.
const PREFETCH_BYTES_MAX: usize = 1 << 20;
/// Bounds how long one poll delays the active tasks and queries.
const POLL_RECORDS_MAX: usize = 10_000;

pub struct StandbyTasks {
    pub engine: Engine,
    consumer: Box<dyn Consumer>,
    tasks: BTreeMap<TaskId, StandbyTask>,
    changelogs: BTreeMap<TopicPartition, Changelog>,
    /// A planted bug, which the simulation must find.
    #[cfg(test)]
    pub reads_past_commit: bool,
}

#[derive(Default)]
struct StandbyTask {
    changelogs: Vec<TopicPartition>,
    /// When the commit that the task is moving to was fetched. None: it is at a commit.
    target_ms: Option<i64>,
    /// The same for the last commit that it reached.
    reached_ms: Option<i64>,
    /// By the wall clock, which also runs while the machine is suspended: when the target was
    /// fetched, and a time before which the task has missed no tombstone.
    target_wall_ms: i64,
    current_wall_ms: i64,
}

struct Changelog {
    /// With the position of the task's target commit.
    store: StoreToRestore,
    policy: CleanupPolicy,
    /// The next offset to fetch.
    fetched: i64,
    unapplied: VecDeque<RecordSet>,
    assembler: FragmentAssembler,
    paused: bool,
    applied_records: u64,
}

impl StandbyTasks {
    pub fn new(engine: Engine, consumer: Box<dyn Consumer>) -> StandbyTasks {
        StandbyTasks {
            engine,
            consumer,
            tasks: BTreeMap::new(),
            changelogs: BTreeMap::new(),
            #[cfg(test)]
            reads_past_commit: false,
        }
    }

    /// Opens tasks with their located stores, from snapshots where possible.
    pub fn open(
        &mut self,
        restorer: &StateRestorer<'_>,
        tasks: &[TaskId],
        stores: Vec<StoreToRestore>,
        fetched_ms: i64,
    ) -> Result<()> {
        for id in tasks {
            self.engine.open(*id)?;
            let (task, now) =
                (self.tasks.entry(*id).or_default(), restorer.connection.clock.wall_ms());
            (task.target_ms, task.target_wall_ms, task.current_wall_ms) =
                (Some(fetched_ms), now, now);
        }
        if stores.is_empty() {
            return Ok(());
        }

        let partitions: Vec<_> = stores.iter().map(StoreToRestore::changelog).collect();
        let starts =
            restorer.connection.cluster.list_offsets(&partitions, OffsetSpec::Earliest, false)?;
        for (store, start) in stores.into_iter().zip(starts) {
            store.restore_time(&mut self.engine)?;
            let committed = store.committed.unwrap_or(0);
            let start = start.max(store.first_offset);
            let snapshot = restorer.state_dir.map(|dir| {
                restorer.load_snapshot(&mut self.engine, &store, dir, start, committed, &mut 0)
            });
            self.tasks.entry(store.task).or_default().changelogs.push(store.changelog());
            let changelog = Changelog {
                policy: restorer.connection.cleanup_policy(&store.topic)?,
                store,
                fetched: snapshot.transpose()?.flatten().unwrap_or(start),
                unapplied: VecDeque::new(),
                assembler: FragmentAssembler::default(),
                paused: false,
                applied_records: 0,
            };
            self.changelogs.insert(changelog.store.changelog(), changelog);
        }

        let positions: Vec<_> = self.changelogs.iter().map(|(tp, c)| tp.at(c.fetched)).collect();
        self.consumer.assign(&positions)?;
        // A pause outlives its assignment.
        self.changelogs.values_mut().for_each(|c| c.paused = false);
        self.consumer.resume(&self.changelogs.keys().cloned().collect::<Vec<_>>())
    }

    pub fn retain(&mut self, keep: impl Fn(TaskId) -> bool) -> Result<()> {
        let mut closed = Vec::new();
        self.tasks.retain(|id, task| {
            if !keep(*id) {
                self.engine.close(*id);
                closed.append(&mut task.changelogs);
            }
            keep(*id)
        });
        self.changelogs.retain(|_, changelog| keep(changelog.store.task));
        if closed.is_empty() { Ok(()) } else { self.consumer.incremental_unassign(&closed) }
    }

    /// Closes the tasks that cannot reach `committed` from where they are: tombstones that they
    /// have not fetched may have expired, or a source table has a new copy in its changelog.
    pub fn close_outdated(&mut self, committed: &CommittedOffsets, wall_ms: i64) -> Result<()> {
        let mut outdated = Vec::new();
        for Changelog { store, policy, .. } in self.changelogs.values() {
            let (task, mut target) = (&self.tasks[&store.task], store.clone());
            target.locate(&self.engine, committed);
            let is_behind = task.target_ms.is_some() || target.committed > store.committed;
            if (&target.topic, target.first_offset) != (&store.topic, store.first_offset)
                || is_behind && !policy.keeps_tombstones(wall_ms - task.current_wall_ms)
            {
                outdated.push(store.task);
            }
        }
        self.retain(|id| !outdated.contains(&id))
    }

    /// Makes `committed` a task's target. Returns whether that is a new commit.
    pub fn set_target(
        &mut self,
        id: TaskId,
        committed: &CommittedOffsets,
        fetched_ms: i64,
        wall_ms: i64,
    ) -> Result<bool> {
        let (task, mut changed) = (self.tasks.get_mut(&id).expect("the task is open"), false);
        for tp in &task.changelogs {
            let store = &mut self.changelogs.get_mut(tp).expect("the task is open").store;
            let previous = (store.committed, store.time, store.since);
            store.locate(&self.engine, committed);
            if store.committed < previous.0 {
                return Err(rewound(tp));
            }
            changed |= previous != (store.committed, store.time, store.since);
        }
        if changed || task.target_ms.is_some() {
            (task.target_ms, task.target_wall_ms) = (Some(fetched_ms), wall_ms);
        } else {
            (task.reached_ms, task.current_wall_ms) = (Some(fetched_ms), wall_ms);
        }
        Ok(changed)
    }

    /// Fetches and applies changelog records. Returns how many it applied.
    pub fn poll(&mut self, wait: Duration) -> Result<u64> {
        let events = self.consumer.poll(POLL_RECORDS_MAX, wait)?;
        if events.is_empty() && !self.is_behind() {
            return Ok(0);
        }
        events.into_iter().try_for_each(|event| self.receive(event))?;
        let mut applied = 0;
        for (tp, changelog) in &mut self.changelogs {
            let end = changelog.store.committed.unwrap_or(0);
            #[cfg(test)]
            let end = if self.reads_past_commit { i64::MAX } else { end };
            let records = changelog.apply(&mut self.engine, end)?;
            changelog.applied_records += records;
            applied += records;
            let bytes = changelog.unapplied.iter().map(|set| set.key_bytes() + set.value_bytes());
            let full = bytes.sum::<usize>() >= PREFETCH_BYTES_MAX;
            match (std::mem::replace(&mut changelog.paused, full), full) {
                (false, true) => self.consumer.pause(std::slice::from_ref(tp))?,
                (true, false) => self.consumer.resume(std::slice::from_ref(tp))?,
                _ => {}
            }
        }
        for (id, task) in self.tasks.iter_mut().filter(|(_, task)| task.target_ms.is_some()) {
            let changelogs = task.changelogs.iter().map(|tp| &self.changelogs[tp]);
            if changelogs.clone().all(|changelog| changelog.lag() == 0) {
                for changelog in changelogs {
                    changelog.assembler.finish()?;
                    changelog.store.restore_time(&mut self.engine)?;
                }
                self.engine.expire_standby(*id)?;
                task.reached_ms = task.target_ms.take();
                task.current_wall_ms = task.target_wall_ms;
            }
        }
        Ok(applied)
    }

    fn receive(&mut self, event: Event) -> Result<()> {
        match event {
            Event::Records(set) => {
                let tp = partition_of(&set);
                let Some(changelog) = self.changelogs.get_mut(&tp) else { return Ok(()) };
                if set.first_offset() < changelog.fetched {
                    return Err(rewound(&tp));
                }
                changelog.fetched = set.last_offset() + 1;
                changelog.unapplied.push_back(set);
            }
            Event::PartitionEof { topic, partition, offset } => {
                if let Some(c) = self.changelogs.get_mut(&TopicPartition::new(topic, partition)) {
                    c.fetched = c.fetched.max(offset);
                }
            }
            Event::Error(e) if is_fatal(&e) || is_permanent(&e) => return Err(e),
            Event::Error(e) => tracing::warn!("while updating standby tasks: {}", e.message()),
            _ => {}
        }
        Ok(())
    }

    /// The changelog records that these tasks have applied since they were opened.
    pub fn applied_records(&self, ids: &BTreeSet<TaskId>) -> u64 {
        let changelogs = self.changelogs.values().filter(|c| ids.contains(&c.store.task));
        changelogs.map(|changelog| changelog.applied_records).sum()
    }

    /// Whether any task is between two commits.
    pub fn is_behind(&self) -> bool {
        self.tasks.values().any(|task| task.target_ms.is_some())
    }

    /// Whether a task has exactly the state of a commit.
    pub fn is_at_commit(&self, id: TaskId) -> bool {
        self.tasks.get(&id).is_some_and(|task| task.target_ms.is_none())
    }

    /// Whether a task has everything that was committed before a moment.
    pub fn has_reached(&self, id: TaskId, moment_ms: i64) -> bool {
        self.tasks.get(&id).is_some_and(|task| task.reached_ms >= Some(moment_ms))
    }

    /// The offsets that a task has yet to fetch for its target.
    pub fn lag(&self, id: TaskId) -> u64 {
        self.tasks[&id].changelogs.iter().map(|tp| self.changelogs[tp].lag()).sum()
    }
}

impl Changelog {
    fn lag(&self) -> u64 {
        (self.store.committed.unwrap_or(0) - self.fetched).max(0) as u64
    }

    /// Applies the fetched records below `end`, and returns their number.
    fn apply(&mut self, engine: &mut Engine, end: i64) -> Result<u64> {
        let (StoreToRestore { task, spec, topic, .. }, mut applied) = (&self.store, 0);
        while let Some(set) = self.unapplied.front_mut().filter(|set| set.first_offset() < end) {
            let len = set.offsets().partition_point(|offset| *offset < end);
            if spec.source.is_some() {
                with_input_batch(set, len, |input| {
                    engine.restore_source(topic, task.partition, input)
                })?;
            } else {
                replay(&set.slice(0..len), &mut self.assembler, engine.store(*task, &spec.name)?)?;
            }
            applied += len as u64;
            if len < set.len() {
                *set = set.slice(len..set.len());
            } else {
                self.unapplied.pop_front();
            }
        }
        Ok(applied)
    }
}

fn rewound(changelog: &TopicPartition) -> Error {
    let text = format!("{changelog} was truncated, or its committed offset was reset");
    Error::new(Code::OFFSET_OUT_OF_RANGE, text)
}
