//! A member without a partition: others do the work, and it answers all the same.
//!
//! Owns: a second engine into which the changelogs are read, up to what the group has committed. It
//! never takes a turn, so nothing comes of it. Reading begins with the first question and goes on
//! with the next one that needs it: who asks nothing has no copy. Does not own: what a member with
//! partitions answers, which is what they hold.

use super::{POLL, Running, Worker};
use crate::chunk::Chunk;
use crate::engine::{Engine, Moves, TaskId};
use crate::keys::Keys;
use crate::plan::Kind;
use crate::run::port::ends;
use crate::run::restore::{Restore, Wanted};
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Event, TopicPartition};

/// How often the group is asked how far it has come, at most (milliseconds).
const LOOK_MS: i64 = 100;

pub struct Onlooker {
    engine: Engine,
    /// What was committed of each changelog, and of each source that is one, when it was read.
    read: BTreeMap<TopicPartition, i64>,
    looked_ms: i64,
}

impl Worker {
    /// What a table holds: the tasks' of this process, or without a partition everybody's.
    pub fn find(&self, r: &mut Running, node: usize, keys: &Keys) -> Result<Chunk> {
        let of_tasks =
            self.plan.of_plan.get(node).is_some_and(|at| self.plan.nodes[*at].shape == Kind::Table);
        if !r.onlooks || !of_tasks {
            let rows = r.engine.find(node, keys)?;
            let partial = of_tasks && !r.assigned.is_empty() && r.assigned != r.all;
            if partial
                && rows.is_empty()
                && !std::mem::replace(&mut r.warned_of_partial_table, true)
            {
                tracing::warn!(
                    "{}: a query found no row, but this process holds only some of the table's \
                     partitions. Ask each process, or read the table's sink topic",
                    self.config.application
                );
            }
            return Ok(rows);
        }
        let mut o = match r.onlooker.take() {
            Some(o) => o,
            None => {
                let (plan, functions, options) =
                    (self.plan.clone(), self.functions.clone(), self.options.clone());
                let engine =
                    Engine::new(plan, functions, options, &r.deployment.counts, Moves::Topics)?;
                Onlooker { engine, read: BTreeMap::new(), looked_ms: i64::MIN }
            }
        };
        if self.clock.mono_ms().saturating_sub(o.looked_ms) >= LOOK_MS {
            self.look(r, &mut o)?;
        }
        let found = o.engine.find(node, keys);
        r.onlooker = Some(o);
        found
    }

    /// Reads again what changed since the last look: a task's state is what its changelogs say at
    /// one commit.
    fn look(&self, r: &Running, o: &mut Onlooker) -> Result<()> {
        let all = o.engine.partitions().iter().enumerate();
        let tasks: Vec<TaskId> = all
            .flat_map(|(subtopology, n)| {
                (0..*n).map(move |partition| TaskId { subtopology, partition })
            })
            .collect();
        let mut wanted = self.wanted(&o.engine, &tasks);
        let committed = Self::committed(r, &mut wanted, std::iter::empty())?;
        let is = |w: &Wanted| committed.get(&w.changelog()).map_or(-1, |c| c.offset);
        let same = |id: &TaskId| {
            wanted
                .iter()
                .filter(|w| w.task == *id)
                .all(|w| o.read.get(&w.changelog()) == Some(&is(w)))
        };
        let mut changed: Vec<TaskId> = tasks.iter().filter(|id| !same(id)).copied().collect();
        changed.sort_unstable();
        o.read = wanted.iter().map(|w| (w.changelog(), is(w))).collect();
        for id in &changed {
            o.engine.close(*id);
        }
        tasks.iter().try_for_each(|id| o.engine.open(*id))?;
        wanted.retain(|w| changed.binary_search(&w.task).is_ok());
        let restore = Restore { state_dir: None, mends: false, ..self.restore(&r.topic_ids) };
        let read = restore.run(&mut o.engine, &wanted);
        if read.is_err() {
            o.read.clear();
        }
        o.looked_ms = self.clock.mono_ms();
        read.map(drop)
    }

    /// Answers those who wait for what there was when they asked: the group has committed it.
    pub(super) fn others_caught_up(&mut self, r: &mut Running) -> Result<()> {
        let now = self.clock.mono_ms();
        if now - r.asked_ms < LOOK_MS {
            return Ok(());
        }
        r.asked_ms = now;
        let all: Vec<TopicPartition> = r.all.iter().cloned().collect();
        if r.behind.iter().any(|b| b.ends.is_none()) {
            let found = self.ends(&all)?;
            r.behind
                .iter_mut()
                .filter(|b| b.ends.is_none())
                .for_each(|b| b.ends = Some(found.clone()));
        }
        let starts = self.cluster.offsets(&all, OffsetSpec::Earliest, true)?;
        let mut reached: BTreeMap<TopicPartition, i64> = all.iter().cloned().zip(starts).collect();
        for o in r.consumer.committed(&all)? {
            reached.entry(o.tp()).and_modify(|at| *at = o.offset.max(*at));
        }
        let mut waits = Vec::new();
        for b in std::mem::take(&mut r.behind) {
            let left = b
                .ends
                .iter()
                .flatten()
                .filter(|(tp, end)| reached.get(tp).is_some_and(|at| at < end));
            let left: Vec<(TopicPartition, i64, i64)> =
                left.map(|(tp, end)| (tp.clone(), reached[tp], *end)).collect();
            if self.holds_records(&left)? {
                waits.push(b);
            } else {
                r.onlooker.iter_mut().for_each(|o| o.looked_ms = i64::MIN);
                let _ = b.to.send(Ok(()));
            }
        }
        r.behind = waits;
        Ok(())
    }
    /// Whether there is a record in one of these: partition, from, to. Behind the last one may be
    /// the marks of a transaction, which nobody commits.
    fn holds_records(&self, ranges: &[(TopicPartition, i64, i64)]) -> Result<bool> {
        if ranges.is_empty() {
            return Ok(false);
        }
        let mut left: BTreeMap<TopicPartition, i64> =
            ranges.iter().map(|(tp, _, to)| (tp.clone(), *to)).collect();
        let reader = self.cluster.reader()?;
        reader.assign(&ranges.iter().map(|(tp, from, _)| tp.at(*from)).collect::<Vec<_>>())?;
        let begun = self.clock.mono_ms();
        while !left.is_empty() {
            // Who has not heard of an end yet asks again.
            if self.clock.mono_ms() - begun > 1000 || self.status.ending.asked() {
                return Ok(true);
            }
            for e in reader.poll(1, POLL)? {
                match e {
                    Event::Records(set) => {
                        let tp = TopicPartition::new(set.topic.clone(), set.partition);
                        if left.get(&tp).is_some_and(|to| set.first_offset() < *to) {
                            return Ok(true);
                        }
                        left.remove(&tp);
                    }
                    Event::PartitionEof { topic, partition, .. } => {
                        left.remove(&TopicPartition::new(topic, partition));
                    }
                    Event::Error(e) if ends(&e) => return Err(e),
                    _ => {}
                }
            }
        }
        Ok(false)
    }
}
