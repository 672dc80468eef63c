//! Fetching from followers (KIP-392) and log truncation detection (KIP-320).
//!
//! A position is validated once per leader epoch, before fetching. If the log was truncated below
//! it, consuming resumes at the divergence point. `auto.offset.reset` applies if that point is
//! unknown or the policy is `error`.

use super::ConsumerState;
use crate::cluster::{MetadataCache, PartitionInfo};
use crate::config::{ConsumerConfig, OffsetReset};
use crate::consumer::cursor::{Cursor, FetchPosition, OffsetLookup, PreferredReplica};
use crate::consumer::queue::QueueItem;
use crate::types::{OFFSET_INVALID, TopicPartition};
use std::collections::BTreeSet;
use wellhead_base::{Code, Error};

/// A failed preferred replica is avoided for this many `fetch.error.backoff.ms` periods.
const HIDE_RACK_BACKOFFS: i64 = 10;

/// A position to validate with a new leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PositionValidation {
    pub offset: i64,
    /// The epoch of the record before `offset`.
    pub epoch: i32,
    /// The current leader's epoch.
    pub leader_epoch: i32,
}

impl Cursor {
    /// A newer leader epoch ends the backoff.
    pub(super) fn is_backing_off(&self, leader: PartitionInfo, now_ms: i64) -> bool {
        self.retry_at_ms > now_ms
            && self.rejected_epoch.is_none_or(|epoch| leader.leader_epoch <= epoch)
    }
    /// The preferred replica, or else the leader.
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
    /// The validation required before fetching at `offset`, if any.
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
        // The preceding record's epoch is unknown, or is this leader's.
        self.validated_epoch = leader.leader_epoch;
        None
    }
    fn drop_preferred_replica(&mut self, cfg: &ConsumerConfig, now_ms: i64) {
        self.preferred_replica = None;
        self.hide_rack_until_ms = now_ms + HIDE_RACK_BACKOFFS * cfg.fetch_error_backoff_ms;
    }
}

impl ConsumerState {
    /// The brokers that assigned partitions are fetched from.
    pub fn fetch_nodes(&self, cache: &MetadataCache, now_ms: i64) -> BTreeSet<i32> {
        let requested = self.cursors.iter().filter_map(|(tp, c)| {
            Some(c.fetch_node(cache.leader(&tp.topic, tp.partition)?, cache, now_ms))
        });
        requested.filter(|node| *node >= 0).collect()
    }

    /// The positions to validate with the leader `node`.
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
            // A recreated topic has an unrelated log.
            let same = c.topic_id.is_zero() || topic.id.is_zero() || topic.id == c.topic_id;
            if !same || c.is_backing_off(*leader, now_ms) {
                return None;
            }
            c.needed_validation(offset, *leader).map(|d| (tp.clone(), d))
        };
        self.cursors.iter_mut().filter_map(validation).collect()
    }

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
    /// For brokers too old to validate positions.
    pub fn skip_validation(&mut self, tp: &TopicPartition, validation: PositionValidation) {
        if let Some(c) = self
            .cursors
            .get_mut(tp)
            .filter(|c| c.fetch_position == FetchPosition::At(validation.offset))
        {
            c.validated_epoch = c.validated_epoch.max(validation.leader_epoch);
        }
    }

    /// Applies an OffsetForLeaderEpoch result: the leader's latest epoch up to the requested one
    /// and its end offset, or -1. Returns whether to wake the application.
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
            // Only undelivered records were truncated, so refetch silently.
            c.rewind(version);
            c.validated_epoch = validation.leader_epoch;
            self.purge_orphans();
            return false;
        }

        let (read, mut epochs) = (c.next, std::mem::take(&mut c.epochs));
        c.version = version;
        (c.eof_at, c.eof_delivered, c.halt) = (-1, -1, None);
        let gone = divergence.map_or_else(
            || {
                format!(
                    "{tp}: the leader's log has none of the records consumed before offset {read}"
                )
            },
            |at| {
                let (last, count) = (read - 1, read - at);
                format!(
                    "{tp}: the log was truncated by a leader change: up to {count} consumed \
                     records were lost, at offsets {at} to {last}"
                )
            },
        );

        let mut error = None;
        match (divergence, cfg.reset) {
            (_, OffsetReset::Error) => {
                c.reset_to(FetchPosition::Unset);
                c.record_halt(read, divergence, Code::LOG_TRUNCATION, 0, 0);
                let past = divergence.map_or_else(String::new, |at| {
                    format!("; seek to {at} to resume where the logs diverge")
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
                tracing::warn!("{gone}; resuming at {at}");
                epochs.truncate(at);
                c.reset_to(FetchPosition::At(at));
                (c.epochs, c.validated_epoch) = (epochs, validation.leader_epoch);
                c.position = c.position.min(at);
                // The next owner must not start past the divergence point.
                if let Some(stored) = c.stored.as_mut().filter(|s| s.0 > at) {
                    (stored.0, stored.1) = (at, c.epochs.epoch_before(at));
                }
            }

            (None, reset) => {
                tracing::warn!("{gone}; applying auto.offset.reset");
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
    /// Stops using `node` as the preferred replica for a while. Returns false if it was not that.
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
    /// Falls back to the leader wherever `node` is the preferred replica. Returns whether any
    /// partition changed.
    pub fn on_unreachable(&mut self, node: i32, cfg: &ConsumerConfig, now_ms: i64) -> bool {
        let mut any = false;
        for c in self.cursors.values_mut() {
            any |= Self::fall_back_to_leader(c, node, cfg, now_ms);
        }
        any
    }
    /// Whether a fetch for these partitions must omit `client.rack`.
    pub fn hides_rack<'a>(
        &self,
        mut partitions: impl Iterator<Item = &'a TopicPartition>,
        now_ms: i64,
    ) -> bool {
        partitions.any(|tp| self.cursors.get(tp).is_some_and(|c| c.hide_rack_until_ms > now_ms))
    }
}
