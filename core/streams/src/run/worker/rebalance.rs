//! What a rebalance asks for: partitions go after a commit, and come with the state that belongs to
//! what was committed.

use super::{Running, Worker};
use crate::engine::{Engine, Moves, TaskId};
use crate::run::State;
use crate::run::restore::{Restore, Wanted};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{OFFSET_BEGINNING, OFFSET_END, TopicPartition, TopicPartitionOffset};

impl Worker {
    pub(super) fn revoke(&mut self, r: &mut Running, lost: bool) -> Result<()> {
        self.status.set(State::Restoring);
        if !lost {
            self.process(r)?;
            self.commit(r)?;
            self.snapshots(r)?;
        }
        // What is committed is what is in memory, unless the commit did not go through.
        r.kept = (!lost && !r.dirty).then(|| {
            let ends =
                r.writer.ends().map(|(t, p, next)| (TopicPartition::new(t.clone(), p), next));
            r.input_offsets().into_iter().map(|o| (o.tp(), o.offset)).chain(ends).collect()
        });
        if r.kept.is_some() {
            r.engine.park();
        } else {
            r.close_tasks(|_| false);
        }
        r.assigned.clear();
        (r.onlooks, r.onlooker) = (false, None);
        r.positions.clear();
        r.draining = None;
        r.held.clear();
        r.repair.clear();
        r.dirty = false;
        r.writer.forget();
        r.consumer.unassign()
    }

    pub(super) fn assign(&mut self, r: &mut Running, list: &[TopicPartitionOffset]) -> Result<()> {
        self.status.set(State::Restoring);
        let begun = self.clock.mono_ms();
        r.assigned = list.iter().map(TopicPartitionOffset::tp).collect();
        (r.onlooks, r.onlooker) = (r.assigned.is_empty(), None);
        let tasks = Self::assigned_tasks(r);
        r.close_tasks(|id| tasks.contains(&id));
        let mut wanted = self.wanted(&r.engine, &tasks);
        let committed = Self::committed(r, &mut wanted, r.assigned.iter().cloned())?;
        let kept = r.kept.take();
        // A task goes on where all that it reads and keeps was committed by this process last.
        let now = |tp: &TopicPartition| committed.get(tp).map(|o| o.offset).filter(|o| *o >= 0);
        let same =
            |tp: &TopicPartition| kept.as_ref().is_some_and(|k| k.get(tp).copied() == now(tp));
        let mut anew: BTreeSet<TaskId> =
            tasks.iter().filter(|id| kept.is_none() || !r.engine.has(**id)).copied().collect();
        anew.extend(wanted.iter().filter(|w| !same(&w.changelog())).map(|w| w.task));
        anew.extend(
            r.assigned
                .iter()
                .filter(|tp| !same(tp))
                .filter_map(|t| r.engine.task_of(&t.topic, t.partition)),
        );
        for id in &anew {
            r.engine.close(*id);
            r.engine.open(*id)?;
        }
        let tasks_kept = tasks.len() - anew.len();
        wanted.iter_mut().for_each(|w| w.kept = !anew.contains(&w.task));
        let restored = self.restore(&r.topic_ids).run(&mut r.engine, &wanted)?;
        for (topic, partition, next) in &restored.ends {
            r.writer.begin(topic, *partition, *next);
        }
        r.dirty |= !restored.repair.is_empty();
        r.repair = restored.repair;
        r.metrics.restore_ms = self.clock.mono_ms() - begun;
        r.metrics.kept_tasks = tasks_kept;
        r.metrics.restored_snapshot = restored.from_snapshot;
        r.metrics.restored_changelog = restored.from_changelog;
        self.go_on(r, &committed)?;
        self.choose_moves(r)?;
        self.status.set(State::Running);
        Ok(())
    }

    /// The tasks of the partitions that are assigned.
    fn assigned_tasks(r: &Running) -> BTreeSet<TaskId> {
        let mut tasks: BTreeSet<TaskId> =
            r.assigned.iter().filter_map(|t| r.engine.task_of(&t.topic, t.partition)).collect();
        // Tasks of a subtopology that no topic of its own feeds yet belong to whoever has
        // everything.
        if r.assigned == r.all {
            for (subtopology, n) in r.engine.partitions().iter().enumerate() {
                tasks.extend((0..*n).map(|partition| TaskId { subtopology, partition }));
            }
        }
        tasks
    }

    /// Reads each assigned partition from what was committed, or from where its source begins.
    fn go_on(
        &self,
        r: &mut Running,
        committed: &BTreeMap<TopicPartition, TopicPartitionOffset>,
    ) -> Result<()> {
        let latest: BTreeSet<&str> = self
            .plan
            .sources()
            .filter(|(_, s)| s.from_latest)
            .map(|(_, s)| s.topic.as_str())
            .collect();
        let mut places = Vec::new();
        for tp in &r.assigned {
            let at = committed.get(tp).map(|o| o.offset).filter(|o| *o >= 0);
            places.push(tp.at(at.unwrap_or(if latest.contains(&*tp.topic) {
                OFFSET_END
            } else {
                OFFSET_BEGINNING
            })));
            if let Some(at) = at {
                r.positions.insert(tp.clone(), at);
            }
        }
        r.engine.set_moves(Moves::Topics);
        self.expect_backlogs(r, &places)?;
        r.consumer.assign(&places)?;
        // A pause belongs to the partition and outlives its assignment.
        r.consumer.resume(&r.assigned.iter().cloned().collect::<Vec<_>>())?;
        Ok(())
    }

    /// Who has all partitions moves rows in memory, once the topics of moves are read to the end.
    fn choose_moves(&self, r: &mut Running) -> Result<()> {
        let complete = r.assigned == r.all;
        r.draining = None;
        if complete && !r.move_topics.is_empty() {
            // Rows that are still in the topics come before those that move in memory.
            let moves: Vec<TopicPartition> =
                r.assigned.iter().filter(|t| r.move_topics.contains(&*t.topic)).cloned().collect();
            let sources: Vec<TopicPartition> =
                r.assigned.iter().filter(|t| !r.move_topics.contains(&*t.topic)).cloned().collect();
            let mut ends = self.ends(&moves)?;
            ends.retain(|tp, end| r.positions.get(tp).copied().unwrap_or(0) < *end);
            if ends.is_empty() {
                r.engine.set_moves(Moves::Local);
            } else {
                r.consumer.pause(&sources)?;
                r.draining = Some(ends);
            }
        } else if complete {
            r.engine.set_moves(Moves::Local);
        }
        Ok(())
    }

    /// The stores of tasks.
    pub(super) fn wanted<'a>(
        &self,
        engine: &Engine,
        tasks: impl IntoIterator<Item = &'a TaskId>,
    ) -> Vec<Wanted> {
        let mut wanted = Vec::new();
        for id in tasks {
            for spec in engine.stores(*id) {
                let topic: Arc<str> = match &spec.source {
                    Some(s) => s.as_str().into(),
                    None => self.options.changelog_topic(&spec.name).into(),
                };
                wanted.push(Wanted {
                    task: *id,
                    spec,
                    topic,
                    committed: None,
                    time: None,
                    since: None,
                    kept: false,
                });
            }
        }
        wanted
    }
    /// What the group has committed of the stores' changelogs and of other partitions, in one
    /// request.
    pub(super) fn committed(
        r: &Running,
        wanted: &mut [Wanted],
        others: impl Iterator<Item = TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, TopicPartitionOffset>> {
        let ask: BTreeSet<TopicPartition> =
            others.chain(wanted.iter().map(Wanted::changelog)).collect();
        let ask: Vec<TopicPartition> = ask.into_iter().collect();
        let committed: BTreeMap<TopicPartition, TopicPartitionOffset> = if ask.is_empty() {
            BTreeMap::new()
        } else {
            r.consumer.committed(&ask)?.into_iter().map(|o| (o.tp(), o)).collect()
        };
        if let Some(e) = committed.values().find_map(|o| o.error.clone()) {
            return Err(Error::new(
                e.code,
                format!("what was committed cannot be read: {}", e.message()),
            ));
        }
        for w in wanted {
            if let Some(o) = committed.get(&w.changelog()).filter(|o| o.offset >= 0) {
                w.committed = Some(o.offset);
                let said = |word: &str| {
                    o.metadata
                        .as_deref()?
                        .split(' ')
                        .find_map(|part| part.strip_prefix(word)?.parse().ok())
                };
                (w.time, w.since) = (said("time="), said("since="));
            }
        }
        Ok(committed)
    }
    pub(super) fn restore<'a>(&'a self, topic_ids: &'a BTreeMap<String, String>) -> Restore<'a> {
        Restore {
            cluster: &*self.cluster,
            clock: &*self.clock,
            application: &self.config.application,
            state_dir: self.config.state_dir.as_deref(),
            topic_ids,
            mends: true,
            ending: &self.status.ending,
        }
    }

    /// Partitions that have something to be read are waited for from the beginning, before their
    /// first records are here.
    fn expect_backlogs(&self, r: &mut Running, places: &[TopicPartitionOffset]) -> Result<()> {
        if places.is_empty() {
            return Ok(());
        }
        let tps: Vec<TopicPartition> = places.iter().map(TopicPartitionOffset::tp).collect();
        let starts = self.cluster.offsets(&tps, OffsetSpec::Earliest, true)?;
        let ends = self.cluster.offsets(&tps, OffsetSpec::Latest, true)?;
        for ((place, start), end) in places.iter().zip(starts).zip(ends) {
            let at = if place.offset >= 0 { place.offset.max(start) } else { start };
            r.engine.expect_more(
                &place.topic,
                place.partition,
                place.offset != OFFSET_END && at < end,
            )?;
        }
        r.fed_ms = self.clock.mono_ms();
        Ok(())
    }

    /// Goes over to moves in memory once the topics are read to their ends.
    pub(super) fn drained(&self, r: &mut Running) -> Result<()> {
        let Some(ends) = &mut r.draining else { return Ok(()) };
        ends.retain(|tp, end| r.positions.get(tp).copied().unwrap_or(0) < *end);
        if ends.is_empty() && r.engine.is_idle() {
            // A chain of moves feeds the next topic while the first is drained: look again before
            // it counts as empty.
            r.writer.settle()?;
            let moves: Vec<TopicPartition> =
                r.assigned.iter().filter(|t| r.move_topics.contains(&*t.topic)).cloned().collect();
            let mut more = self.ends(&moves)?;
            more.retain(|tp, end| r.positions.get(tp).copied().unwrap_or(0) < *end);
            if !more.is_empty() {
                r.draining = Some(more);
                return Ok(());
            }
            r.draining = None;
            r.engine.set_moves(Moves::Local);
            let sources: Vec<TopicPartition> =
                r.assigned.iter().filter(|t| !r.move_topics.contains(&*t.topic)).cloned().collect();
            r.consumer.resume(&sources)?;
        }
        Ok(())
    }
}
