//! Which broker is asked for a partition: its leader, or a nearer replica that the leader named
//! (KIP-392). And whether a new leader's log still has what was read of the one before (KIP-320).
//! Pure.
//!
//! A position is proven once for each leader epoch, before anything is fetched from it. Where the
//! log was cut below it, reading goes on at the first offset that is another record than was read,
//! or as `auto.offset.reset` says where that is not to be decided without the program.

use super::State;
use crate::cluster::{MetadataCache, PartitionInfo};
use crate::config::{ConsumerConfig, Reset};
use crate::consumer::cursor::{Cursor, Near, Place, Start};
use crate::consumer::queue::Item;
use crate::types::{OFFSET_INVALID, TopicPartition};
use std::collections::BTreeSet;
use wellhead_base::{Code, Error};

/// A nearer replica that could not serve is left alone for so many pauses after an error.
const SHUNNED_PAUSES: i64 = 10;

/// A position whose records a new leader may not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Doubt {
    pub offset: i64,
    /// Of the record before it.
    pub epoch: i32,
    /// Of the leader that is to be asked.
    pub leader_epoch: i32,
}

impl Cursor {
    /// Whether an error holds it back. A leader that is news since then is asked at once.
    pub(super) fn waits(&self, leader: PartitionInfo, now_ms: i64) -> bool {
        self.retry_at_ms > now_ms && self.refused.is_none_or(|epoch| leader.leader_epoch <= epoch)
    }
    /// Who is asked for its records.
    pub(super) fn asks(&self, leader: PartitionInfo, cache: &MetadataCache, now_ms: i64) -> i32 {
        let near = self.near.filter(|n| {
            n.until_ms > now_ms && leader.leader >= 0 && cache.address(n.node).is_some()
        });
        near.map_or(leader.leader, |n| n.node)
    }
    /// What the leader must prove before it is asked for records from `offset` on.
    pub(super) fn doubt(&mut self, offset: i64, leader: PartitionInfo) -> Option<Doubt> {
        if leader.leader_epoch <= self.proven {
            return None;
        }
        let epoch = self.trail.epoch_before(offset);
        if epoch >= 0 && epoch < leader.leader_epoch {
            return Some(Doubt { offset, epoch, leader_epoch: leader.leader_epoch });
        }
        // Nothing is known of what stands before it, or the leader itself has written that.
        self.proven = leader.leader_epoch;
        None
    }
    fn shun(&mut self, cfg: &ConsumerConfig, now_ms: i64) {
        self.near = None;
        self.shuns_until_ms = now_ms + SHUNNED_PAUSES * cfg.fetch_error_backoff_ms;
    }
}

impl State {
    /// The brokers that are asked for something assigned.
    pub fn sources(&self, cache: &MetadataCache, now_ms: i64) -> BTreeSet<i32> {
        let asked = self.cursors.iter().filter_map(|(tp, c)| {
            Some(c.asks(cache.leader(&tp.topic, tp.partition)?, cache, now_ms))
        });
        asked.filter(|node| *node >= 0).collect()
    }

    /// What `node` must prove, as the leader that it is now.
    pub fn doubts(
        &mut self,
        node: i32,
        cache: &MetadataCache,
        now_ms: i64,
    ) -> Vec<(TopicPartition, Doubt)> {
        let doubt = |(tp, c): (&TopicPartition, &mut Cursor)| {
            let Place::At(offset) = c.place else { return None };
            if !c.flows() {
                return None;
            }
            let topic = cache.topics.get(&tp.topic)?;
            let leader = topic
                .partitions
                .get(usize::try_from(tp.partition).ok()?)
                .filter(|p| p.leader == node)?;
            // One that was made anew under its name is another log altogether.
            let same = c.topic_id.is_zero() || topic.id.is_zero() || topic.id == c.topic_id;
            if !same || c.waits(*leader, now_ms) {
                return None;
            }
            c.doubt(offset, *leader).map(|d| (tp.clone(), d))
        };
        self.cursors.iter_mut().filter_map(doubt).collect()
    }

    /// The leader could not be asked, or did not say.
    pub fn undecided(&mut self, tp: &TopicPartition, doubt: Doubt, retry_at_ms: i64) {
        if let Some(c) = self.cursors.get_mut(tp).filter(|c| c.place == Place::At(doubt.offset)) {
            (c.retry_at_ms, c.refused) = (retry_at_ms, Some(doubt.leader_epoch));
        }
    }
    /// The broker is too old to prove anything.
    pub fn believed(&mut self, tp: &TopicPartition, doubt: Doubt) {
        if let Some(c) = self.cursors.get_mut(tp).filter(|c| c.place == Place::At(doubt.offset)) {
            c.proven = c.proven.max(doubt.leader_epoch);
        }
    }

    /// The leader's word: the last epoch of its log up to the one of the doubt, and where that
    /// ends; -1 where it knows none. Gives whether the application is to be woken.
    pub fn decided(
        &mut self,
        tp: &TopicPartition,
        doubt: Doubt,
        (epoch, end): (i32, i64),
        cfg: &ConsumerConfig,
    ) -> bool {
        self.recall();
        let version = self.next_version();
        let Some(c) = self.cursors.get_mut(tp).filter(|c| {
            c.place == Place::At(doubt.offset) && c.trail.epoch_before(doubt.offset) == doubt.epoch
        }) else {
            return false;
        };
        let known = epoch >= 0 && end >= 0;
        if known && end >= doubt.offset {
            c.proven = c.proven.max(doubt.leader_epoch);
            return false;
        }
        let parts = known.then(|| c.trail.parts(epoch, end));
        if parts.is_some_and(|at| at >= c.next) {
            // Of what is gone the application has nothing: the leader has other records there.
            c.go_back(version);
            c.proven = doubt.leader_epoch;
            self.purge_orphans();
            return false;
        }
        let (read, mut trail) = (c.next, std::mem::take(&mut c.trail));
        c.version = version;
        (c.eof_at, c.eof_given, c.halt) = (-1, -1, None);
        let gone = parts.map_or_else(
            || format!("{tp}: the leader's log has nothing of what was read before offset {read}"),
            |at| {
                let (last, count) = (read - 1, read - at);
                format!(
                    "{tp}: the log was cut when its leader changed: of what was read, up to \
                     {count} records are gone, at the offsets {at} to {last}"
                )
            },
        );
        let mut told = None;
        match (parts, cfg.reset) {
            (_, Reset::Error) => {
                c.go_to(Place::Nowhere);
                c.halts(read, parts, Code::LOG_TRUNCATION, 0, 0);
                let past = parts.map_or_else(String::new, |at| {
                    format!("; a seek to {at} goes on where the logs part")
                });
                let e = Error::new(
                    Code::LOG_TRUNCATION,
                    format!("{gone}, and auto.offset.reset is error{past}"),
                );
                told = Some(e.at(tp.topic.clone(), tp.partition, parts.unwrap_or(OFFSET_INVALID)));
            }
            (Some(at), _) => {
                tracing::warn!("{gone}; reading goes on at {at}");
                trail.back_to(at);
                c.go_to(Place::At(at));
                (c.trail, c.proven) = (trail, doubt.leader_epoch);
                c.position = c.position.min(at);
                // Whoever takes over must not begin behind what is there.
                if let Some(stored) = c.stored.as_mut().filter(|s| s.0 > at) {
                    (stored.0, stored.1) = (at, c.trail.epoch_before(at));
                }
            }
            (None, reset) => {
                tracing::warn!("{gone}; reading goes on as auto.offset.reset says");
                c.go_to(Place::Find(if reset == Reset::Earliest {
                    Start::Earliest
                } else {
                    Start::Latest
                }));
                c.stored = None;
            }
        }
        self.held.remove(tp);
        self.purge_orphans();
        let wake = told.is_some();
        if let Some(e) = told {
            self.queue.push(Item::Error(e));
        }
        wake
    }

    /// The leader named a nearer replica.
    pub(super) fn moves_near(c: &mut Cursor, node: i32, cfg: &ConsumerConfig, now_ms: i64) {
        c.near = Some(Near { node, until_ms: now_ms.saturating_add(cfg.near_ms) });
    }
    /// What a nearer replica cannot serve is asked of the leader, who names none for a while. False
    /// when it was the leader that was asked.
    pub(super) fn leaves_near(
        c: &mut Cursor,
        node: i32,
        cfg: &ConsumerConfig,
        now_ms: i64,
    ) -> bool {
        let was_near = c.near.is_some_and(|n| n.node == node);
        if was_near {
            c.shun(cfg, now_ms);
        }
        was_near
    }
    /// This broker does not answer: what is read from it as the nearer one is asked of the leaders.
    /// Gives whether there was any.
    pub fn out_of_reach(&mut self, node: i32, cfg: &ConsumerConfig, now_ms: i64) -> bool {
        let mut any = false;
        for c in self.cursors.values_mut() {
            any |= Self::leaves_near(c, node, cfg, now_ms);
        }
        any
    }
    /// Whether a request for these is to hide where this reader is.
    pub fn hides<'a>(
        &self,
        mut partitions: impl Iterator<Item = &'a TopicPartition>,
        now_ms: i64,
    ) -> bool {
        partitions.any(|tp| self.cursors.get(tp).is_some_and(|c| c.shuns_until_ms > now_ms))
    }
}
