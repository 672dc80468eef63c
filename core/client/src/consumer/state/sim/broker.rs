//! A model of the group coordinator and the log. It tracks which records were processed.

use super::{Dice, partitions};
use crate::cluster::{MetadataCache, PartitionInfo, TopicInfo};
use crate::topic_ids::TopicIds;
use crate::types::{TopicPartition, TopicPartitionOffset};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::{Code, TopicId};

/// The session timeout.
const SESSION_MS: i64 = 1_000;

#[derive(Debug, Default)]
pub struct GroupMember {
    topics: Vec<&'static str>,
    pub joined: bool,
    owns: BTreeSet<TopicPartition>,
    pub gets: BTreeSet<TopicPartition>,
    heard_ms: i64,
}

pub struct Broker {
    pub now_ms: i64,
    pub cooperative: bool,
    pub generation: i32,
    /// Every member has its share.
    pub settled: bool,
    group_members: BTreeMap<usize, GroupMember>,
    pub committed: BTreeMap<TopicPartition, i64>,
    /// For each record whether a program is done with it.
    log: BTreeMap<TopicPartition, Vec<bool>>,
    pub cache: MetadataCache,
    /// The event trace, if enabled.
    pub story: Option<Vec<String>>,
}

impl Broker {
    pub fn new(cooperative: bool) -> Self {
        let mut cache = MetadataCache::default();
        for (name, n) in [("t", 2), ("u", 1)] {
            let partitions = (0..n).map(|_| PartitionInfo { leader: 1, leader_epoch: 0 }).collect();
            let topic = TopicInfo {
                name: name.into(),
                id: TopicId([n; 16]),
                error: Code::NO_ERROR,
                partitions,
                updated_ms: 0,
            };
            cache.topics.insert(name.into(), Arc::new(topic));
        }
        Self {
            now_ms: 0,
            cooperative,
            generation: 0,
            settled: false,
            group_members: BTreeMap::new(),
            committed: BTreeMap::new(),
            log: partitions().into_iter().map(|tp| (tp, vec![false; 5])).collect(),
            cache,
            story: None,
        }
    }
    pub fn note(&mut self, what: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            story.push(what());
        }
    }

    /// Time goes on, records are written, and members without heartbeats expire.
    pub fn passes(&mut self, dice: &mut Dice, calm: bool) {
        self.now_ms += 10;
        if !calm && dice.one_in(8) {
            let tp = dice.below(3);
            self.log.values_mut().nth(tp).expect("three").extend([false, false]);
        }
        let dead: Vec<usize> = self
            .group_members
            .iter()
            .filter(|(_, s)| self.now_ms - s.heard_ms > SESSION_MS)
            .map(|(id, _)| *id)
            .collect();
        for id in dead {
            self.leave(id);
        }
    }

    /// Replaces a topic with one that has other records and no committed offsets.
    pub fn recreate(&mut self, name: &str) {
        self.note(|| format!("{name} is recreated"));
        let topic = self.cache.topics.get_mut(name).and_then(Arc::get_mut).expect("a topic");
        topic.id.0[0] += 1;
        self.committed.retain(|tp, _| *tp.topic != *name);
        for (_, log) in self.log.iter_mut().filter(|(tp, _)| *tp.topic == *name) {
            *log = vec![false; 5];
        }
    }
    pub fn is_deleted(&self, tp: &TopicPartition, id: TopicId) -> bool {
        !id.is_zero() && id != self.cache.topics[&tp.topic].id
    }
    /// The timestamp of a topic's records, which tells them from those of its predecessors.
    pub fn record_time(&self, tp: &TopicPartition) -> i64 {
        self.cache.topics[&tp.topic].id.0[0].into()
    }

    pub fn end(&self, tp: &TopicPartition) -> i64 {
        self.log[tp].len() as i64
    }
    pub fn all_done(&self) -> bool {
        self.log.values().all(|l| l.iter().all(|d| *d))
    }
    pub fn missing(&self) -> Vec<(TopicPartition, usize)> {
        self.log
            .iter()
            .filter_map(|(tp, l)| l.iter().position(|d| !d).map(|at| (tp.clone(), at)))
            .collect()
    }
    /// A program is done with the records up to `end`, from `first` on.
    pub fn is_done(&mut self, tp: &TopicPartition, first: i64, end: i64) {
        self.log.get_mut(tp).expect("a partition")[first as usize..end as usize].fill(true);
    }

    pub fn heartbeat(&mut self, id: usize) -> Option<&GroupMember> {
        let now = self.now_ms;
        self.group_members.get_mut(&id).map(|s| {
            s.heard_ms = now;
            &*s
        })
    }
    pub fn join(&mut self, id: usize, topics: Vec<&'static str>, owns: BTreeSet<TopicPartition>) {
        self.unsettle();
        self.group_members.insert(
            id,
            GroupMember {
                topics,
                joined: true,
                owns,
                gets: BTreeSet::new(),
                heard_ms: self.now_ms,
            },
        );
        self.settle();
    }
    pub fn leave(&mut self, id: usize) {
        if self.group_members.remove(&id).is_some() {
            self.unsettle();
            self.settle();
        }
    }
    fn unsettle(&mut self) {
        if std::mem::take(&mut self.settled) {
            for s in self.group_members.values_mut() {
                s.joined = false;
            }
        }
    }
    fn settle(&mut self) {
        if self.group_members.is_empty() || !self.group_members.values().all(|s| s.joined) {
            return;
        }
        self.generation += 1;
        self.settled = true;
        let mut shares: BTreeMap<usize, BTreeSet<TopicPartition>> = BTreeMap::new();
        for (i, tp) in partitions().into_iter().enumerate() {
            let wanted: Vec<usize> = self
                .group_members
                .iter()
                .filter(|(_, s)| s.topics.contains(&&*tp.topic))
                .map(|(id, _)| *id)
                .collect();
            if wanted.is_empty() {
                continue;
            }
            let to = wanted[i % wanted.len()];
            // The owner must revoke it before another gets it.
            if !self.cooperative
                || self.group_members.iter().all(|(id, s)| *id == to || !s.owns.contains(&tp))
            {
                shares.entry(to).or_default().insert(tp);
            }
        }
        for (id, membership) in &mut self.group_members {
            membership.gets = shares.remove(id).unwrap_or_default();
        }
    }

    /// Whether the commit is taken. It is wrong if nobody has done what it passes, or if another
    /// member reads there.
    pub fn commit(
        &mut self,
        id: usize,
        generation: i32,
        offsets: &mut [TopicPartitionOffset],
        ids: &TopicIds,
    ) -> Result<bool, String> {
        if generation != self.generation || !self.group_members.contains_key(&id) {
            return Ok(false);
        }
        for o in offsets {
            let (tp, end) = (o.tp(), o.offset);
            if self.is_deleted(&tp, ids[&tp]) {
                o.error = Some(Code::UNKNOWN_TOPIC_ID.into());
                continue;
            }
            if self.settled
                && self.group_members.iter().any(|(other, s)| *other != id && s.gets.contains(&tp))
            {
                return Err(format!("{id} commits {end} of {tp}, which another member reads"));
            }
            let from = self.committed.get(&tp).copied().unwrap_or(0);
            if let Some(at) = (from..end).find(|at| self.log[&tp].get(*at as usize) != Some(&true))
            {
                return Err(format!("{end} of {tp} is committed, and nobody is done with {at}"));
            }
            self.committed.insert(tp, end);
        }
        Ok(true)
    }
}
