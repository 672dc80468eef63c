//! A follower of one partition: from where it asks, where it cuts its log, what it may show.
//!
//! Invariants: it asks only from what it holds, so that its fetch is an acknowledgement; it cuts
//! where the epochs part and nowhere else (KIP-101, KIP-279), before it takes a watermark; its
//! watermark goes back only by such a cut.

use super::{EpochEnd, LogMatch, ReplicaEnds};
use crate::bugs::{self, Bug};
use crate::image::PartitionRole;

/// What the shell does with the leader's answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowerStep {
    /// Append the records, then call [`Follower::appended`].
    Append,
    /// Cut the log at this offset and ask again.
    Truncate(i64),
    /// The answer is of another leader epoch, or does not fit this log: ask again.
    Ignore,
    /// The leader lacks committed records from this offset on, though its election was clean.
    /// The log stays as it is.
    Refuse(i64),
}

#[derive(Debug)]
pub struct Follower {
    leader: i32,
    leader_epoch: i32,
    page_cache: bool,
    watermark: i64,
    /// This leader has found the log equal to its own.
    matched: bool,
    protected_from_epoch: Option<i32>,
}

impl Follower {
    pub fn new(role: &PartitionRole, watermark: i64) -> Self {
        Self {
            leader: role.leader,
            leader_epoch: role.leader_epoch,
            page_cache: role.page_cache,
            watermark,
            matched: false,
            protected_from_epoch: role.protected_from_epoch,
        }
    }
    /// Another state of the partition within the same leader epoch: its class may have changed.
    pub fn assign(&mut self, role: &PartitionRole) {
        self.page_cache = role.page_cache;
        self.protected_from_epoch = role.protected_from_epoch;
    }
    pub fn leader(&self) -> i32 {
        self.leader
    }
    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }
    pub fn watermark(&self) -> i64 {
        self.watermark
    }

    /// Up to where readers may be served here (KIP-392); None, which is OFFSET_NOT_AVAILABLE, until
    /// the leader has compared the logs: what was visible before an unclean election may have to
    /// go.
    pub fn readable(&self) -> Option<i64> {
        self.matched.then_some(self.watermark)
    }

    /// The offset to ask from; None while the last records are not synced under class `fsync`.
    pub fn fetch_offset(&self, ends: ReplicaEnds) -> Option<i64> {
        let waits =
            !self.page_cache && ends.durable < ends.appended && !bugs::on(Bug::FetchBeforeSync);
        (!waits).then_some(ends.appended)
    }

    /// The answer of the leader of `leader_epoch`. `end_of` asks this replica's own log where an
    /// epoch ended.
    pub fn on_fetch_response(
        &mut self,
        leader_epoch: i32,
        response: LogMatch,
        ends: ReplicaEnds,
        end_of: impl Fn(i32) -> EpochEnd,
    ) -> FollowerStep {
        if leader_epoch != self.leader_epoch {
            return FollowerStep::Ignore;
        }
        let LogMatch::Diverges(theirs) = response else {
            self.matched = true;
            return FollowerStep::Append;
        };
        let ours = end_of(theirs.epoch);
        let mut truncate_at = if ours.epoch < 0 { theirs.end } else { theirs.end.min(ours.end) };
        if bugs::on(Bug::CutAtWatermark) {
            truncate_at = truncate_at.min(self.watermark);
        }
        if !(0..ends.appended).contains(&truncate_at) {
            return FollowerStep::Ignore;
        }
        // The leader's end decides, not the cut: compaction can move this log's epoch boundaries.
        // Where the older epochs end before this log does, it has records of a protected one.
        let protected = |from: i32| from <= 0 || (0..ends.appended).contains(&end_of(from - 1).end);
        if theirs.end < self.watermark && self.protected_from_epoch.is_some_and(protected) {
            return FollowerStep::Refuse(theirs.end);
        }
        self.watermark = self.watermark.min(truncate_at);
        FollowerStep::Truncate(truncate_at)
    }

    /// The records of an answer are written up to `end`; the leader's watermark came with them.
    pub fn appended(&mut self, watermark: i64, end: i64) {
        self.watermark = self.watermark.max(watermark.min(end));
    }
}
