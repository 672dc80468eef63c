//! A consumer of the simulated cluster: fetches of random size, rebalances and offset commits.

use super::{Id, World, counts};
use crate::run::assignor::StandbyAssignor;
use crate::run::port::{Consumer, PendingCommit, Waker};
use crate::run::sim::group::Next;
use crate::run::writer::COMMIT_HEADER;
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{
    Event, GroupMetadata, OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, RecordSet, TopicPartition,
    TopicPartitionOffset,
};
use wellhead_record::{BatchBuilder, BuilderOptions};

struct FetchPosition {
    incarnation: u32,
    next: i64,
    /// The high watermark at the last fetch.
    high: i64,
    reported_eof: i64,
    paused: bool,
}

#[derive(Default)]
struct ConsumerState {
    topics: BTreeSet<String>,
    positions: BTreeMap<TopicPartition, FetchPosition>,
    owns: bool,
    /// The application has not yet handled an assignment or revocation.
    asked: bool,
}

pub struct SimConsumer {
    world: Rc<World>,
    id: Id,
    pub read_committed: bool,
    at: RefCell<ConsumerState>,
}

impl SimConsumer {
    pub fn new(world: &Rc<World>, id: Id) -> SimConsumer {
        SimConsumer { world: world.clone(), id, read_committed: true, at: RefCell::default() }
    }
    /// The group's next rebalance event.
    fn rebalance_event(&self, at: &mut ConsumerState) -> Option<Event> {
        if self.world.below(20) == 0 {
            // The sessions of the dead end.
            self.world
                .dead
                .borrow()
                .iter()
                .for_each(|id| self.world.group_of(self.id).borrow_mut().remove(*id));
        }
        let counts =
            counts(&self.world).into_iter().filter(|(t, _)| at.topics.contains(t)).collect();
        let silent = |id| self.world.is_dead(id) || self.world.faults.get().evictions > 0;
        let next = self.world.group_of(self.id).borrow_mut().heartbeat(
            self.id,
            at.owns,
            &counts,
            silent,
            &mut self.world.rng.borrow_mut(),
        );
        at.asked = matches!(next, Next::Leave(_) | Next::Take(_));
        match next {
            Next::GoOn | Next::Wait => None,
            // The member learns of its eviction only from its next assignment.
            Next::Leave(true) if self.world.below(4) == 0 => {
                (at.owns, at.asked) = (false, false);
                None
            }
            Next::Leave(lost) => Some(Event::Revoke {
                partitions: at.positions.iter().map(|(tp, p)| tp.at(p.next)).collect(),
                lost,
            }),
            Next::Take(has) => {
                at.owns = true;
                Some(Event::Assign(has.iter().map(|tp| tp.at(OFFSET_INVALID)).collect()))
            }
        }
    }
    fn records(&self, at: &mut ConsumerState, max: usize) -> Vec<Event> {
        let topics = self.world.topics.borrow();
        let mut out = Vec::new();
        for (tp, place) in at.positions.iter_mut().filter(|(_, p)| !p.paused) {
            let log = &topics[tp];
            if std::mem::replace(&mut place.incarnation, log.incarnation) != log.incarnation {
                place.next = 0;
            }
            place.next = place.next.max(log.first);
            let end = log.visible_end(self.read_committed);
            let get = |offset| log.get(offset, self.read_committed);
            while place.next < end && get(place.next).is_none() {
                place.next += 1;
            }
            if place.next >= end {
                if place.reported_eof != place.next {
                    place.reported_eof = place.next;
                    out.push(Event::PartitionEof {
                        topic: tp.topic.clone(),
                        partition: tp.partition,
                        offset: place.next,
                    });
                }
                continue;
            }
            if self.world.below(3) == 0 {
                continue;
            }
            let n = 1 + self.world.below((end - place.next).min(max as i64) as u64) as i64;
            let mut batch = BatchBuilder::new(BuilderOptions {
                base_offset: place.next,
                ..BuilderOptions::default()
            });
            // A batch spans the gaps that markers and compaction leave.
            let base = place.next;
            for (offset, r) in (base..base + n).filter_map(|o| Some((o, get(o)?))) {
                let tag =
                    log.tags.get(&offset).map(|tag| (COMMIT_HEADER.as_bytes(), Some(&tag[..])));
                place.next = offset + 1;
                batch
                    .append_at(
                        (offset - base) as i32,
                        r.time,
                        r.key.as_deref(),
                        r.value.as_deref(),
                        tag.into_iter(),
                    )
                    .expect("a small record");
            }
            let batch = Bytes::from(batch.finish().expect("a small batch"));
            out.extend(
                RecordSet::from_batches(tp.topic.clone(), tp.partition, batch)
                    .expect("a whole batch")
                    .into_iter()
                    .map(Event::Records),
            );

            place.high = log.end();
        }
        out
    }
    fn pause(&self, partitions: &[TopicPartition], paused: bool) -> Result<()> {
        self.world.inject_faults(self.id)?;
        let mut at = self.at.borrow_mut();
        for tp in partitions {
            at.positions
                .get_mut(tp)
                .ok_or_else(|| Error::new(Code::STATE, format!("{tp} is not assigned")))?
                .paused = paused;
        }
        Ok(())
    }
}

impl Consumer for SimConsumer {
    fn subscribe(&self, topics: &[&str]) -> Result<()> {
        self.world.inject_faults(self.id)?;
        for other in self.world.others_with_identity_of(self.id) {
            self.world.group_of(self.id).borrow_mut().replace(other, self.id);
        }
        self.at.borrow_mut().topics = topics.iter().map(|t| (*t).to_owned()).collect();
        Ok(())
    }
    fn enforce_rebalance(&self) -> Result<()> {
        self.world.inject_faults(self.id)?;
        self.world.group_of(self.id).borrow_mut().rebalance();
        Ok(())
    }
    fn set_assignor(&self, assignor: Arc<StandbyAssignor>) {
        self.world.group_of(self.id).borrow_mut().assignors.insert(self.id, assignor);
    }
    fn waker(&self) -> Waker {
        Box::new(|| {})
    }
    fn assign(&self, places: &[TopicPartitionOffset]) -> Result<()> {
        self.world.inject_faults(self.id)?;
        let topics = self.world.topics.borrow();
        let place = |o: &TopicPartitionOffset| {
            let next = match o.offset {
                OFFSET_BEGINNING => topics[&o.tp()].first,
                OFFSET_END => topics[&o.tp()].end(),
                n => n,
            };
            (
                o.tp(),
                FetchPosition {
                    incarnation: topics[&o.tp()].incarnation,
                    next,
                    high: OFFSET_INVALID,
                    reported_eof: OFFSET_INVALID,
                    paused: false,
                },
            )
        };
        let mut at = self.at.borrow_mut();
        (at.positions, at.asked) = (places.iter().map(place).collect(), false);
        Ok(())
    }
    fn unassign(&self) -> Result<()> {
        self.world.inject_faults(self.id)?;
        let mut at = self.at.borrow_mut();
        at.positions.clear();
        (at.owns, at.asked) = (false, false);
        Ok(())
    }
    fn incremental_unassign(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.world.inject_faults(self.id)?;
        self.at.borrow_mut().positions.retain(|tp, _| !partitions.contains(tp));
        Ok(())
    }
    fn poll(&self, records_max: usize, wait: Duration) -> Result<Vec<Event>> {
        self.world.inject_faults(self.id)?;
        let mut at = self.at.borrow_mut();
        let group = !at.topics.is_empty();
        assert!(!at.asked, "process {} did not answer a rebalance", self.id);
        let mut out: Vec<Event> =
            if group { self.rebalance_event(&mut at).into_iter().collect() } else { Vec::new() };
        if !at.asked {
            out.extend(self.records(&mut at, records_max));
        }
        if out.is_empty() {
            // All processes share this clock, and their records would end an idle member's wait.
            let wait_ms = wait.as_millis() as i64;
            self.world.clock.advance(if group { wait_ms.min(20) } else { wait_ms });
        }
        Ok(out)
    }
    fn pause(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.pause(partitions, true)
    }
    fn resume(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.pause(partitions, false)
    }
    fn cached_watermarks(&self, partition: &TopicPartition) -> (i64, i64) {
        self.at.borrow().positions.get(partition).map_or((OFFSET_INVALID, OFFSET_INVALID), |p| {
            (self.world.topics.borrow()[partition].first, p.high)
        })
    }
    fn group_metadata(&self) -> Option<GroupMetadata> {
        let generation_id = self.world.group_of(self.id).borrow().generation_of(self.id);
        Some(GroupMetadata { generation_id, ..GroupMetadata::new("program") })
    }
    fn committed(&self, partitions: &[TopicPartition]) -> Result<Vec<TopicPartitionOffset>> {
        self.world.inject_faults(self.id)?;
        self.world.await_stable_offsets(partitions);
        let group = self.world.group_of(self.id).borrow();
        Ok(partitions
            .iter()
            .map(|tp| group.offsets.get(tp).cloned().unwrap_or_else(|| tp.at(OFFSET_INVALID)))
            .collect())
    }
    fn start_commit(&self, offsets: &[TopicPartitionOffset]) -> Result<PendingCommit> {
        self.world.inject_faults(self.id)?;
        if !self.at.borrow().owns {
            return Err(Code::UNKNOWN_MEMBER_ID.into());
        }
        self.world.group_of(self.id).borrow_mut().commit(self.id, offsets)?;
        for o in offsets {
            (o.tp(), o.offset).hash(&mut *self.world.trace.borrow_mut());
        }
        // It may die without having heard of it.
        self.world.inject_faults(self.id)?;
        Ok(PendingCommit::finished(offsets.to_vec()))
    }
    fn close(&self) -> Result<()> {
        self.world.inject_faults(self.id)?;
        if !self.at.borrow().topics.is_empty() {
            self.world.group_of(self.id).borrow_mut().remove(self.id);
        }
        Ok(())
    }
}
