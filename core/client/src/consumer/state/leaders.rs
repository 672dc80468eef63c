//! Which broker is asked for a partition: its leader, or a nearer replica that the leader named
//! (KIP-392). And whether a new leader's log still has what was read of the one before (KIP-320).
//! Pure.
//!
//! A position is proven once for each leader epoch, before anything is fetched from it. Where the
//! log was cut below it, reading goes on at the first offset that is another record than was read,
//! or as `auto.offset.reset` says where that is not to be decided without the program.

use super::ConsumerState;
use crate::cluster::{MetadataCache, PartitionInfo};
use crate::config::{ConsumerConfig, OffsetReset};
use crate::consumer::cursor::{Cursor, FetchPosition, OffsetLookup, PreferredReplica};
use crate::consumer::queue::QueueItem;
use crate::types::{OFFSET_INVALID, TopicPartition};
use std::collections::BTreeSet;
use wellhead_base::{Code, Error};

/// A nearer replica that could not serve is left alone for so many pauses after an error.
const HIDE_RACK_BACKOFFS: i64 = 10;

/// A position whose records a new leader may not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PositionValidation {
    pub offset: i64,
    /// Of the record before it.
    pub epoch: i32,
    /// Of the leader that is to be asked.
    pub leader_epoch: i32,
}

impl Cursor {
    /// Whether an error holds it back. A leader that is news since then is asked at once.
    pub(super) fn is_backing_off(&self, leader: PartitionInfo, now_ms: i64) -> bool {
        self.retry_at_ms > now_ms
            && self.rejected_epoch.is_none_or(|epoch| leader.leader_epoch <= epoch)
    }
    /// Who is asked for its records.
    pub(super) fn fetch_node(
        &self,
        leader: PartitionInfo,
        cache: &MetadataCache,
        now_ms: i64,
    ) -> i32 {
        let near = self.preferred_replica.filter(|n| {
            n.until_ms > now_ms && leader.leader >= 0 && cache.address(n.node).is_some()
        });
        near.map_or(leader.leader, |n| n.node)
    }
    /// What the leader must prove before it is asked for records from `offset` on.
    pub(super) fn needed_validation(
        &mut self,
        offset: i64,
        leader: PartitionInfo,
    ) -> Option<PositionValidation> {
        if leader.leader_epoch <= self.validated_epoch {
            return None;
        }
        let epoch = self.epochs.epoch_before(offset);
        if epoch >= 0 && epoch < leader.leader_epoch {
            return Some(PositionValidation { offset, epoch, leader_epoch: leader.leader_epoch });
        }
        // Nothing is known of what stands before it, or the leader itself has written that.
        self.validated_epoch = leader.leader_epoch;
        None
    }
    fn drop_preferred_replica(&mut self, cfg: &ConsumerConfig, now_ms: i64) {
        self.preferred_replica = None;
        self.hide_rack_until_ms = now_ms + HIDE_RACK_BACKOFFS * cfg.fetch_error_backoff_ms;
    }
}

impl ConsumerState {
    /// The brokers that are asked for something assigned.
    pub fn fetch_nodes(&self, cache: &MetadataCache, now_ms: i64) -> BTreeSet<i32> {
        let requested = self.cursors.iter().filter_map(|(tp, c)| {
            Some(c.fetch_node(cache.leader(&tp.topic, tp.partition)?, cache, now_ms))
        });
        requested.filter(|node| *node >= 0).collect()
    }

    /// What `node` must prove, as the leader that it is now.
    pub fn pending_validations(
        &mut self,
        node: i32,
        cache: &MetadataCache,
        now_ms: i64,
    ) -> Vec<(TopicPartition, PositionValidation)> {
        let validation = |(tp, c): (&TopicPartition, &mut Cursor)| {
            let FetchPosition::At(offset) = c.fetch_position else { return None };
            if !c.is_fetchable() {
                return None;
            }
            let topic = cache.topics.get(&tp.topic)?;
            let leader = topic
                .partitions
                .get(usize::try_from(tp.partition).ok()?)
                .filter(|p| p.leader == node)?;
            // One that was made anew under its name is another log altogether.
            let same = c.topic_id.is_zero() || topic.id.is_zero() || topic.id == c.topic_id;
            if !same || c.is_backing_off(*leader, now_ms) {
                return None;
            }
            c.needed_validation(offset, *leader).map(|d| (tp.clone(), d))
        };
        self.cursors.iter_mut().filter_map(validation).collect()
    }

    /// The leader could not be asked, or did not say.
    pub fn retry_validation(
        &mut self,
        tp: &TopicPartition,
        validation: PositionValidation,
        retry_at_ms: i64,
    ) {
        if let Some(c) = self
            .cursors
            .get_mut(tp)
            .filter(|c| c.fetch_position == FetchPosition::At(validation.offset))
        {
            (c.retry_at_ms, c.rejected_epoch) = (retry_at_ms, Some(validation.leader_epoch));
        }
    }
    /// The broker is too old to prove anything.
    pub fn skip_validation(&mut self, tp: &TopicPartition, validation: PositionValidation) {
        if let Some(c) = self
            .cursors
            .get_mut(tp)
            .filter(|c| c.fetch_position == FetchPosition::At(validation.offset))
        {
            c.validated_epoch = c.validated_epoch.max(validation.leader_epoch);
        }
    }

    /// The leader's word: the last epoch of its log up to the one of the doubt, and where that
    /// ends; -1 where it knows none. Gives whether the application is to be woken.
    pub fn complete_validation(
        &mut self,
        tp: &TopicPartition,
        validation: PositionValidation,
        (epoch, end): (i32, i64),
        cfg: &ConsumerConfig,
    ) -> bool {
        self.end_leases();
        let version = self.next_version();
        let Some(c) = self.cursors.get_mut(tp).filter(|c| {
            c.fetch_position == FetchPosition::At(validation.offset)
                && c.epochs.epoch_before(validation.offset) == validation.epoch
        }) else {
            return false;
        };
        let known = epoch >= 0 && end >= 0;
        if known && end >= validation.offset {
            c.validated_epoch = c.validated_epoch.max(validation.leader_epoch);
            return false;
        }
        let divergence = known.then(|| c.epochs.divergence_offset(epoch, end));
        if divergence.is_some_and(|at| at >= c.next) {
            // Of what is gone the application has nothing: the leader has other records there.
            c.rewind(version);
            c.validated_epoch = validation.leader_epoch;
            self.purge_orphans();
            return false;
        }
        let (read, mut epochs) = (c.next, std::mem::take(&mut c.epochs));
        c.version = version;
        (c.eof_at, c.eof_delivered, c.halt) = (-1, -1, None);
        let gone = divergence.map_or_else(
            || format!("{tp}: the leader's log has nothing of what was read before offset {read}"),
            |at| {
                let (last, count) = (read - 1, read - at);
                format!(
                    "{tp}: the log was cut when its leader changed: of what was read, up to \
                     {count} records are gone, at the offsets {at} to {last}"
                )
            },
        );
        let mut error = None;
        match (divergence, cfg.reset) {
            (_, OffsetReset::Error) => {
                c.reset_to(FetchPosition::Unset);
                c.record_halt(read, divergence, Code::LOG_TRUNCATION, 0, 0);
                let past = divergence.map_or_else(String::new, |at| {
                    format!("; a seek to {at} goes on where the logs part")
                });
                let e = Error::new(
                    Code::LOG_TRUNCATION,
                    format!("{gone}, and auto.offset.reset is error{past}"),
                );
                error = Some(e.at(
                    tp.topic.clone(),
                    tp.partition,
                    divergence.unwrap_or(OFFSET_INVALID),
                ));
            }
            (Some(at), _) => {
                tracing::warn!("{gone}; reading goes on at {at}");
                epochs.truncate(at);
                c.reset_to(FetchPosition::At(at));
                (c.epochs, c.validated_epoch) = (epochs, validation.leader_epoch);
                c.position = c.position.min(at);
                // Whoever takes over must not begin behind what is there.
                if let Some(stored) = c.stored.as_mut().filter(|s| s.0 > at) {
                    (stored.0, stored.1) = (at, c.epochs.epoch_before(at));
                }
            }
            (None, reset) => {
                tracing::warn!("{gone}; reading goes on as auto.offset.reset says");
                c.reset_to(FetchPosition::Lookup(if reset == OffsetReset::Earliest {
                    OffsetLookup::Earliest
                } else {
                    OffsetLookup::Latest
                }));
                c.stored = None;
            }
        }
        self.processing.remove(tp);
        self.purge_orphans();
        let wake = error.is_some();
        if let Some(e) = error {
            self.queue.push(QueueItem::Error(e));
        }
        wake
    }

    /// The leader named a nearer replica.
    pub(super) fn use_preferred_replica(
        c: &mut Cursor,
        node: i32,
        cfg: &ConsumerConfig,
        now_ms: i64,
    ) {
        c.preferred_replica = Some(PreferredReplica {
            node,
            until_ms: now_ms.saturating_add(cfg.preferred_replica_ttl_ms),
        });
    }
    /// What a nearer replica cannot serve is asked of the leader, who names none for a while. False
    /// when it was the leader that was asked.
    pub(super) fn fall_back_to_leader(
        c: &mut Cursor,
        node: i32,
        cfg: &ConsumerConfig,
        now_ms: i64,
    ) -> bool {
        let was_near = c.preferred_replica.is_some_and(|n| n.node == node);
        if was_near {
            c.drop_preferred_replica(cfg, now_ms);
        }
        was_near
    }
    /// This broker does not answer: what is read from it as the nearer one is asked of the leaders.
    /// Gives whether there was any.
    pub fn on_unreachable(&mut self, node: i32, cfg: &ConsumerConfig, now_ms: i64) -> bool {
        let mut any = false;
        for c in self.cursors.values_mut() {
            any |= Self::fall_back_to_leader(c, node, cfg, now_ms);
        }
        any
    }
    /// Whether a request for these is to hide where this reader is.
    pub fn hides_rack<'a>(
        &self,
        mut partitions: impl Iterator<Item = &'a TopicPartition>,
        now_ms: i64,
    ) -> bool {
        partitions.any(|tp| self.cursors.get(tp).is_some_and(|c| c.hide_rack_until_ms > now_ms))
    }
}
