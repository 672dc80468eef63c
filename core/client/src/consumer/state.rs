//! The consumer's state machine (Kafka's `SubscriptionState`), without I/O. The tasks pass in time
//! and responses; the language bindings keep no state of their own.
//!
//! This file has the assignment and positions. `leaders` selects brokers, `fetched` applies
//! responses, `delivery` returns records, `commits` tracks offsets, `history` ties them to topic
//! ids, and `rebalance` assigns and revokes.
//!
//! Invariants:
//! - A partition's queued records start at its cursor's `next`, without gaps. A seek, pause or new
//!   assignment changes the cursor's `version`, which discards older data.
//! - The stored offset follows delivered records, never queued ones. `Done` can defer it until a
//!   batch is processed, so that a failure loses nothing.
//! - With auto-commit, a stored offset is committed however the partition is released; `unassigned`
//!   keeps it until then.
//! - A pause outlasts the assignment.
//! - A position is tied to a topic id. A new id restarts the partition from the beginning.
//! - The queue holds at most `queued.max.messages.kbytes` plus one fetch. A full queue stops
//!   fetching (backpressure).

mod commits;
mod delivery;
mod faults;
mod fetched;
mod history;
mod leaders;
mod rebalance;

pub use commits::Done;
pub use delivery::Ready;
pub(crate) use delivery::{Readiness, event_of};
pub(crate) use fetched::PartitionResponse;
pub(crate) use leaders::PositionValidation;
pub(crate) use rebalance::RevocationStep;

use faults::Fault;
use wellhead_base::btree::CollectBTree;

use super::Event;
use super::cursor::{Cursor, FetchPosition, OffsetLookup, check_offset, position_of};
use super::epoch_history::EpochHistory;
use super::queue::{FetchBuffer, LeasedFetch, QueueItem};
use super::session::FetchTarget;
use super::subscription::Subscription;
use crate::cluster::MetadataCache;
use crate::config::ConsumerConfig;
use crate::stats::PartitionStats;
use crate::types::{OFFSET_INVALID, TopicPartition, TopicPartitionOffset};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

#[derive(Debug, Default)]
pub(crate) struct ConsumerState {
    pub cursors: BTreeMap<TopicPartition, Cursor>,
    pub queue: FetchBuffer,
    leases: Vec<LeasedFetch>,
    history: history::CursorHistory,
    /// Transactions commit this consumer's offsets.
    pub transactional: bool,
    /// Recreated topics need offset lookups, whose task must be woken.
    pub lookups_added: bool,
    /// Includes unassigned partitions.
    paused: BTreeSet<TopicPartition>,
    /// `group.id` is set.
    pub grouped: bool,
    /// enable.auto.commit, in a group.
    pub auto_commit: bool,
    /// Rebalances revoke all partitions.
    eager: bool,
    /// Offsets of records that are delivered but not yet processed.
    processing: BTreeMap<TopicPartition, commits::ProcessingOffset>,
    /// Uncommitted offsets of partitions that the application has unassigned.
    unassigned: BTreeMap<TopicPartition, commits::UnassignedOffset>,
    /// Commits complete in the order in which they began.
    commits_begun: u64,
    commits_ended: u64,
    /// How often an assignment was lost.
    losses: u64,
    /// Like `Cursor::resumes_below`, in bytes over all partitions.
    resumes_below: usize,
    /// Backpressure has ended, and the fetchers must be woken.
    pub capacity_freed: bool,
    /// Total records delivered and bytes fetched.
    pub delivered: u64,
    pub received: u64,
    versions: u64,
    pub subscription: Subscription,
    revocation: Option<rebalance::Revocation>,
    /// The partitions of an `Assign` event that the application has not applied yet.
    offered: BTreeSet<TopicPartition>,
    /// Offered partitions that were reassigned before the application applied them. A late `assign`
    /// ignores them until the next rebalance event.
    withdrawn: BTreeSet<TopicPartition>,
    /// Partitions that were revoked before the application acknowledged it.
    revoked: BTreeSet<TopicPartition>,
    fence: rebalance::TransactionFence,
    /// A rebalance waits for the application to assign or unassign.
    pub rebalance_pending: bool,
    pub rebalance_events: bool,
    pub delivers_markers: bool,
    pub assignment_lost: bool,
    /// The member was removed from the group, and has had no assignment since.
    pub expelled: bool,
    /// The group assigned a topic id that is not in the metadata yet.
    pub awaits_topic_ids: bool,
    pub last_poll_ms: i64,
    /// `max.poll.interval.ms` was exceeded. The next poll clears it.
    pub poll_timed_out: bool,
    /// Threads inside `poll`.
    pub polling: usize,
    pub fatal: Option<Error>,
    pub closed: bool,
    #[cfg(test)]
    fault: Option<Fault>,
}

impl ConsumerState {
    pub fn new(cfg: &ConsumerConfig, now_ms: i64) -> Self {
        let grouped = cfg.group_id.is_some();
        Self {
            last_poll_ms: now_ms,
            grouped,
            auto_commit: grouped && cfg.auto_commit,
            eager: cfg.consumer_protocol.is_none()
                && !cfg.assignors.iter().all(|a| a.cooperative()),
            subscription: Subscription::new(cfg.blacklist.clone()),
            ..Self::default()
        }
    }

    fn next_version(&mut self) -> u64 {
        self.versions += 1;
        self.versions
    }

    /// Replaces the assignment. A partition without an offset starts at its pending or committed
    /// group offset. Without a group, a retained partition keeps its position.
    pub fn assign(&mut self, partitions: &[TopicPartitionOffset]) {
        self.end_leases();
        let mut old = std::mem::take(&mut self.cursors);
        // A revocation continues regardless of this call, unless the application has unsubscribed.
        let grouped = !self.subscription.topics.is_empty();
        let leaving: BTreeSet<TopicPartition> = old
            .iter()
            .filter(|(_, c)| c.revoking && grouped)
            .map(|(tp, _)| tp.clone())
            .collect_btree();
        let kept: Vec<_> = partitions
            .iter()
            .map(|p| {
                let restart = self.grouped && !self.has(Fault::AssignmentKeepsPlace)
                    || p.offset != OFFSET_INVALID;
                if restart { None } else { old.remove(&p.tp()) }
            })
            .collect();
        for (tp, cursor) in old {
            self.retire_cursor(tp, cursor);
        }
        for (p, kept) in partitions.iter().zip(kept) {
            if self.withdrawn.contains(&p.tp()) {
                continue;
            }
            let mut cursor = kept.unwrap_or_else(|| self.new_cursor(p));
            // Assigning a halted partition again reports its error again.
            cursor.halt = None;
            cursor.revoking = leaving.contains(&p.tp());
            self.cursors.insert(p.tp(), cursor);
        }
        self.purge_orphans();
    }
    pub fn add(&mut self, partitions: &[TopicPartitionOffset]) -> Result<()> {
        if let Some(p) = partitions.iter().find(|p| self.cursors.contains_key(&p.tp())) {
            return Err(Error::new(Code::CONFLICT, format!("{} is assigned already", p.tp())));
        }
        for p in partitions.iter().filter(|p| !self.withdrawn.contains(&p.tp())).collect::<Vec<_>>()
        {
            let cursor = self.new_cursor(p);
            self.cursors.insert(p.tp(), cursor);
        }
        Ok(())
    }
    /// Rejects unassigned partitions, unless they were revoked before the application could react.
    pub fn check_assigned(&self, partitions: &[TopicPartition]) -> Result<()> {
        match partitions.iter().find(|p| !self.cursors.contains_key(p) && !self.revoked.contains(p))
        {
            Some(p) => Err(Error::invalid_arg(format!("{p} is not assigned"))),
            None => Ok(()),
        }
    }
    /// Unassigns partitions. Those being revoked stay until their offsets are committed.
    pub fn unassign(&mut self, partitions: &[TopicPartition]) {
        self.end_leases();
        for p in partitions {
            if self.cursors.get(p).is_some_and(|c| !c.revoking)
                && let Some(c) = self.cursors.remove(p)
            {
                self.retire_cursor(p.clone(), c);
            }
        }
        self.purge_orphans();
    }

    fn new_cursor(&mut self, p: &TopicPartitionOffset) -> Cursor {
        let tp = p.tp();
        let mut cursor = Cursor::new(self.next_version(), position_of(p.offset));
        cursor.assigned_offset = p.offset;
        cursor.epochs = EpochHistory::from_position(p.offset, p.leader_epoch);
        cursor.paused = self.paused.contains(&tp) && !self.has(Fault::PauseForgotten);
        // The subscription may have changed since the group offered the partition.
        cursor.unsubscribed = self.offered.contains(&tp) && !self.subscription.matches(&tp.topic);
        if cursor.fetch_position == FetchPosition::Lookup(OffsetLookup::Committed)
            && let Some(commits::UnassignedOffset { stored, .. }) = self.unassigned.remove(&tp)
        {
            cursor.topic_id = self.topic_id_of(&tp, stored.0);
            cursor.reset_to(FetchPosition::At(stored.0));
            cursor.epochs = EpochHistory::from_position(stored.0, stored.1);
            cursor.stored = Some(stored);
        }
        cursor
    }

    /// Replaces the subscription. Prefetched records of removed topics are discarded, or of all
    /// topics under the eager protocol. Those partitions are revoked even if they are subscribed
    /// again first, so consuming resumes at the group's offsets.
    pub fn subscribe(&mut self, topics: &[&str]) -> Result<()> {
        // A manual assignment stays until the group assigns partitions.
        let grouped =
            !self.subscription.topics.is_empty() || self.cursors.values().any(|c| c.unsubscribed);
        self.subscription.set(topics)?;
        self.on_graceful_end();
        if grouped && !self.has(Fault::FormerTopics) {
            let all = self.assignment();
            let subscribed = self.subscribed_among(all.iter());
            let eager = self.eager;
            self.update_fetchable(&all, |tp, c| {
                c.unsubscribed |= eager || !subscribed.contains(&tp.topic);
            });
            // Remove unsubscribed topics from undelivered `Assign` events.
            for e in &mut self.queue.events {
                if let Event::Assign(offers) = e {
                    offers.retain(|o| self.subscription.matches(&o.topic));
                }
            }
        }
        Ok(())
    }

    /// The partitions to revoke before the next join.
    pub fn unsubscribed(&self) -> Vec<TopicPartition> {
        self.cursors.iter().filter(|(_, c)| c.unsubscribed).map(|(tp, _)| tp.clone()).collect()
    }

    /// The topics of `partitions` that match the subscription.
    fn subscribed_among<'a>(
        &self,
        partitions: impl Iterator<Item = &'a TopicPartition>,
    ) -> BTreeSet<Arc<str>> {
        let topics: BTreeSet<&Arc<str>> = partitions.map(|tp| &tp.topic).collect_btree();
        topics.into_iter().filter(|t| self.subscription.matches(t)).cloned().collect_btree()
    }

    /// Applies `change` to each cursor, and rewinds those that stop being fetchable.
    fn update_fetchable(
        &mut self,
        partitions: &[TopicPartition],
        change: impl Fn(&TopicPartition, &mut Cursor),
    ) {
        self.end_leases();
        let (mut waited, skips) = (false, self.has(Fault::PauseSkips));
        for tp in partitions {
            let Some(c) = self.cursors.get_mut(tp) else { continue };
            let was_fetchable = c.is_fetchable();
            change(tp, c);
            if was_fetchable && !c.is_fetchable() {
                self.versions += 1;
                if skips {
                    c.next = if let FetchPosition::At(offset) = c.fetch_position {
                        offset
                    } else {
                        c.next
                    };
                }
                // Skip the queue scan when possible, so that pausing thousands one by one is not
                // quadratic.
                waited |= c.queued_bytes > 0 || c.eof_at != c.eof_delivered;
                c.rewind(self.versions);
            }
        }
        if waited {
            self.purge_orphans();
        }
    }

    /// Drops queued items of unassigned partitions and outdated cursor versions.
    fn purge_orphans(&mut self) {
        let cursors = &self.cursors;
        self.queue.retain(|item| match item {
            QueueItem::CompletedFetch(l) => {
                cursors.get(&l.tp).is_some_and(|c| c.version == l.version)
            }
            QueueItem::Eof { tp, version, .. } => {
                cursors.get(tp).is_some_and(|c| c.version == *version)
            }
            QueueItem::Error(_) => true,
        });
        for c in self.cursors.values_mut() {
            (c.queued_records, c.queued_bytes) = (0, 0);
        }
        for item in &self.queue.items {
            if let QueueItem::CompletedFetch(l) = item
                && let Some(c) = self.cursors.get_mut(&l.tp)
            {
                c.queued_records += l.records;
                c.queued_bytes += l.bytes;
            }
        }
        for c in self.cursors.values_mut().filter(|c| c.queued_records < c.resumes_below) {
            c.resumes_below = 0;
        }
        if self.queue.bytes < self.resumes_below {
            self.resumes_below = 0;
        }
        self.capacity_freed = true;
    }

    fn cursor(&mut self, tp: &TopicPartition) -> Result<&mut Cursor> {
        self.cursors
            .get_mut(tp)
            .ok_or_else(|| Error::new(Code::STATE, format!("{tp} is not assigned")))
    }

    pub fn seek(&mut self, tp: &TopicPartition, offset: i64) -> Result<()> {
        check_offset(offset)?;
        self.end_leases();
        let version = self.next_version();
        let c = self.cursor(tp)?;
        c.version = version;
        c.reset_to(position_of(offset));
        c.position = c.next;
        (c.eof_at, c.eof_delivered, c.halt) = (-1, -1, None);
        let waits = c.queued_bytes > 0;
        // A seek abandons the records being processed.
        self.processing.remove(tp);
        if waits
            || self.queue.items.iter().any(|i| matches!(i, QueueItem::Eof { tp: t, .. } if t == tp))
        {
            self.purge_orphans();
        }
        Ok(())
    }

    /// Stops delivery until `resume`, across assignments. Queued records are fetched again later.
    pub fn pause(&mut self, partitions: &[TopicPartition]) {
        self.paused.extend(partitions.iter().cloned());
        self.update_fetchable(partitions, |_, c| c.paused = true);
    }
    pub fn resume(&mut self, partitions: &[TopicPartition]) {
        for tp in partitions {
            self.paused.remove(tp);
        }
        self.update_fetchable(partitions, |_, c| c.paused = false);
    }
    /// Assigned and paused.
    pub fn paused(&self) -> Vec<TopicPartition> {
        self.cursors.iter().filter(|(_, c)| c.paused).map(|(tp, _)| tp.clone()).collect()
    }

    /// The offset lookups that are due.
    pub fn lookups(&self, now_ms: i64) -> Vec<(TopicPartition, u64, OffsetLookup)> {
        let due = self.cursors.iter().filter(|(_, c)| c.retry_at_ms <= now_ms && !c.revoking);
        due.filter_map(|(tp, c)| {
            if let FetchPosition::Lookup(s) = c.fetch_position {
                Some((tp.clone(), c.version, s))
            } else {
                None
            }
        })
        .collect()
    }
    /// Applies a lookup's result, which may be another lookup. `committed` is the committed offset
    /// with its leader epoch.
    pub fn lookup_succeeded(
        &mut self,
        tp: &TopicPartition,
        version: u64,
        position: FetchPosition,
        committed: Option<(i64, i32)>,
    ) {
        if let Some(c) = self.cursors.get_mut(tp).filter(|c| c.version == version) {
            c.reset_to(position);
            if let Some((offset, epoch)) = committed {
                (c.committed, c.rewind_offset) = (offset, offset);
                c.epochs = EpochHistory::from_position(offset, epoch);
            }
        }
    }
    /// Schedules a retry. A permanent error is queued once; returns whether it was.
    pub fn lookup_failed(
        &mut self,
        tp: &TopicPartition,
        version: u64,
        e: Error,
        now_ms: i64,
        backoff_ms: i64,
    ) -> bool {
        let Some(c) = self.cursors.get_mut(tp).filter(|c| c.version == version) else {
            return false;
        };
        if e.retriable() || e.code == Code::UNKNOWN_PARTITION {
            c.retry_at_ms = now_ms + backoff_ms;
            return false;
        }
        let is_new = c.record_halt(OFFSET_INVALID, None, e.code, now_ms, backoff_ms);
        if is_new {
            self.queue.push(QueueItem::Error(e.at(tp.topic.clone(), tp.partition, OFFSET_INVALID)));
        }
        is_new
    }

    /// Whether a partition is waiting because the cache has its deleted predecessor.
    pub fn has_stale_topic_id(&self, cache: &MetadataCache) -> bool {
        self.cursors
            .iter()
            .any(|(tp, c)| cache.topics.get(&tp.topic).is_some_and(|t| c.is_former_topic_id(t.id)))
    }

    /// The partitions to fetch from `node`.
    pub fn fetch_targets(
        &mut self,
        node: i32,
        cache: &MetadataCache,
        cfg: &ConsumerConfig,
        now_ms: i64,
    ) -> BTreeMap<TopicPartition, FetchTarget> {
        if self.queue.bytes >= cfg.queued_bytes_max || self.closed {
            self.resumes_below = (cfg.queued_bytes_max / 2).max(1);
            return BTreeMap::new();
        }

        let mut out = BTreeMap::new();
        let mut recreated = Vec::new();
        for (tp, c) in &mut self.cursors {
            let Some(topic) = cache.topics.get(&tp.topic) else { continue };
            if c.is_stale_topic_id(topic.id, now_ms) {
                continue;
            }
            if topic.id != c.topic_id && !topic.id.is_zero() {
                if c.topic_id.is_zero() {
                    c.topic_id = topic.id;
                } else {
                    recreated.push((tp.clone(), topic.id));
                    continue;
                }
            }

            let FetchPosition::At(offset) = c.fetch_position else { continue };
            let Some(p) = usize::try_from(tp.partition).ok().and_then(|i| topic.partitions.get(i))
            else {
                continue;
            };
            if !c.is_fetchable() || c.is_backing_off(*p, now_ms) {
                continue;
            }
            if c.queued_records >= cfg.queued_records_min {
                c.resumes_below = (cfg.queued_records_min / 2).max(1);
                continue;
            }
            if c.fetch_node(*p, cache, now_ms) != node || c.needed_validation(offset, *p).is_some()
            {
                continue;
            }

            out.insert(
                tp.clone(),
                FetchTarget {
                    topic_id: topic.id,
                    offset,
                    leader_epoch: p.leader_epoch,
                    bytes_max: cfg.partition_bytes,
                },
            );
        }

        if !recreated.is_empty() {
            self.on_recreated(recreated);
        }
        out
    }

    /// The halted partitions, each with the offset to resume at, or `OFFSET_INVALID`.
    pub fn halted(&self) -> Vec<TopicPartitionOffset> {
        let behind = |c: &Cursor| match c.halt {
            Some(h) => Some(h.resume_offset.unwrap_or(OFFSET_INVALID)),
            None => (c.fetch_position == FetchPosition::Unset).then_some(OFFSET_INVALID),
        };
        self.cursors.iter().filter_map(|(tp, c)| behind(c).map(|offset| tp.at(offset))).collect()
    }

    /// The earliest expiry of a backoff or a preferred replica.
    pub fn next_retry(&self, now_ms: i64) -> Option<i64> {
        let near = |c: &Cursor| c.preferred_replica.map_or(0, |n| n.until_ms);
        self.cursors.values().flat_map(|c| [c.retry_at_ms, near(c)]).filter(|&t| t > now_ms).min()
    }

    /// Whether the application has not polled for `max_ms`. Taking borrowed records counts as
    /// polling.
    pub fn overdue(&mut self, now_ms: i64, max_ms: i64) -> bool {
        if self.leases_advanced() {
            self.last_poll_ms = now_ms;
        }
        self.poll_timed_out = self.polling == 0 && now_ms - self.last_poll_ms > max_ms;
        self.poll_timed_out
    }

    /// The minimum time until `overdue` can be true.
    pub fn until_overdue(&self, now_ms: i64, max_ms: i64) -> Duration {
        let left = if self.polling > 0 { max_ms } else { self.last_poll_ms + max_ms - now_ms };
        Duration::from_millis(left.max(0) as u64 + 1)
    }

    /// Statistics of the assigned partitions. The caller fills in the leaders.
    pub fn stats(&mut self) -> Vec<PartitionStats> {
        self.end_leases();
        let row = |(tp, c): (&TopicPartition, &Cursor)| PartitionStats {
            waiting_records: c.queued_records as u64,
            waiting_bytes: c.queued_bytes as u64,
            records: c.delivered,
            record_bytes: c.received,
            position: c.position,
            stored: c.stored.as_ref().map_or(OFFSET_INVALID, |s| s.0),
            committed: c.committed,
            low: c.low,
            high: c.high,
            last_stable: c.last_stable,
            next: if let FetchPosition::At(offset) = c.fetch_position {
                offset
            } else {
                OFFSET_INVALID
            },
            stored_epoch: c.stored.as_ref().map_or(-1, |s| s.1),
            fetching: match c.fetch_position {
                _ if !c.is_fetchable() => "stopped",
                FetchPosition::At(_) => "active",
                FetchPosition::Lookup(_) => "offset-query",
                FetchPosition::Unset => "none",
            },
            ..PartitionStats::new(tp.topic.clone(), tp.partition, -1)
        };
        self.cursors.iter().map(row).collect()
    }

    /// One past the last delivered record; `OFFSET_INVALID` if there is none or the partition is
    /// unassigned.
    pub fn position(&mut self, tp: &TopicPartition) -> i64 {
        self.end_leases();
        self.cursors.get(tp).map_or(OFFSET_INVALID, |c| c.position)
    }
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.cursors.keys().cloned().collect()
    }
    /// The assignment with its original start offsets.
    pub fn assigned(&self) -> Vec<TopicPartitionOffset> {
        self.cursors.iter().map(|(tp, c)| tp.at(c.assigned_offset)).collect()
    }
}

#[cfg(test)]
mod sim;
#[cfg(test)]
mod tests;
