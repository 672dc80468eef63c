//! A simulated consumer group with the eager rebalance protocol.
//!
//! A rebalance starts when a member joins or leaves. All members revoke their partitions and
//! rejoin, and slow ones are evicted. Commits from an earlier generation are rejected.

use super::Id;
use crate::run::assignor::StandbyAssignor;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_client::assignor::{CustomAssignor, Member};
use wellhead_client::{TopicPartition, TopicPartitionOffset};

#[derive(Debug, Default)]
pub struct Group {
    generation: i32,
    /// Members to the partitions they have; None: they joined the round that is under way.
    members: BTreeMap<Id, Option<BTreeSet<TopicPartition>>>,
    rebalancing: bool,
    /// Of the members that keep standbys.
    pub assignors: BTreeMap<Id, Arc<StandbyAssignor>>,
    pub offsets: BTreeMap<TopicPartition, TopicPartitionOffset>,
}

/// The next action of a polling member.
#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    GoOn,
    /// Give up everything and join again. True: it is no member any more.
    Leave(bool),
    Wait,
    Take(BTreeSet<TopicPartition>),
}

impl Group {
    pub fn members(&self) -> usize {
        self.members.len()
    }
    /// -1 unless the member has an assignment.
    pub fn generation_of(&self, id: Id) -> i32 {
        if matches!(self.members.get(&id), Some(Some(_))) { self.generation } else { -1 }
    }
    /// Whether every member has its assignment.
    pub fn is_stable(&self) -> bool {
        !self.rebalancing
    }
    /// As when a subscribed topic gets more partitions.
    pub fn rebalance(&mut self) {
        self.rebalancing = true;
    }

    /// A static member takes its predecessor's assignment without a rebalance.
    pub fn replace(&mut self, old: Id, new: Id) {
        if let Some(has) = self.members.remove(&old) {
            self.members.insert(new, has);
        }
    }
    /// The member left, or its session timed out.
    pub fn remove(&mut self, id: Id) {
        if self.members.remove(&id).is_some() {
            self.rebalancing = true;
        }
    }
    /// A member's heartbeat. `owns`: it believes to have partitions. `topics`: what is to be
    /// shared, with the numbers of partitions. `silent`: nothing may be heard of that member for
    /// too long.
    pub fn heartbeat(
        &mut self,
        id: Id,
        owns: bool,
        topics: &BTreeMap<String, i32>,
        silent: impl Fn(Id) -> bool,
        rng: &mut Rng,
    ) -> Next {
        match self.members.get(&id) {
            None if owns => return Next::Leave(true),
            None => {
                self.members.insert(id, None);
                self.rebalancing = true;
            }
            Some(Some(_)) if self.rebalancing && owns => return Next::Leave(false),
            Some(Some(_)) if self.rebalancing => drop(self.members.insert(id, None)),
            Some(Some(_)) if owns => return Next::GoOn,
            Some(Some(has)) => return Next::Take(has.clone()),
            Some(None) => {}
        }
        let missing: Vec<Id> =
            self.members.iter().filter(|(_, has)| has.is_some()).map(|(id, _)| *id).collect();
        if !missing.is_empty() {
            // A member that does not join in time is evicted, even if it is alive.
            let one = missing[rng.below(missing.len() as u64) as usize];
            if rng.below(8) == 0 && silent(one) {
                self.members.remove(&one);
            }
            return Next::Wait;
        }
        self.assign(topics, rng);
        Next::Wait
    }
    /// A new generation: the same partition of every topic goes to the same member.
    fn assign(&mut self, topics: &BTreeMap<String, i32>, rng: &mut Rng) {
        self.generation += 1;
        self.rebalancing = false;
        let ids: Vec<Id> = self.members.keys().copied().collect();
        let first = rng.below(ids.len() as u64) as usize;
        if let Some(leader) = self.assignors.get(&ids[first]) {
            let data = |id| self.assignors.get(id).map_or_default(|a| a.subscription_data());
            let members: Vec<_> = ids.iter().map(|id| (Member::default(), data(id))).collect();
            for (id, (has, data)) in ids.iter().zip(leader.assign(&members, topics)) {
                self.assignors.get(id).inspect(|assignor| assignor.on_assignment(data));
                let has = has.into_iter().map(|(topic, p)| TopicPartition::new(topic, p));
                self.members.insert(*id, Some(has.collect()));
            }
            return;
        }
        for (i, id) in ids.iter().enumerate() {
            self.assignors.get(id).inspect(|assignor| assignor.on_assignment(Bytes::new()));
            let mine = |p: &i32| (*p as usize + first) % ids.len() == i;
            let has = topics.iter().flat_map(|(t, n)| {
                (0..*n).filter(mine).map(|p| TopicPartition::new(t.as_str(), p))
            });
            self.members.insert(*id, Some(has.collect()));
        }
    }
    pub fn commit(&mut self, id: Id, offsets: &[TopicPartitionOffset]) -> Result<()> {
        // The old generation may commit until the rebalance completes. A member of the new one has
        // revoked its previous partitions.
        match self.members.get(&id) {
            Some(Some(_)) => {
                offsets.iter().for_each(|o| drop(self.offsets.insert(o.tp(), o.clone())));
            }
            Some(None) => return Err(Error::code(Code::REBALANCE_IN_PROGRESS)),
            None => return Err(Error::code(Code::UNKNOWN_MEMBER_ID)),
        }
        Ok(())
    }
}
