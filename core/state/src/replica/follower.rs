//! A partition follower's fetch offset, truncation and high watermark (the decisions of Kafka's
//! `ReplicaFetcherThread`).
//!
//! A fetch acknowledges everything below its offset. The follower truncates only where the leader
//! epochs diverge (KIP-101, KIP-279), and before it accepts a high watermark. Only truncation
//! lowers its high watermark.
//!
//! A follower whose log ends at the leader's log start empties it if it ends in uncommitted records
//! of an earlier epoch. The leader no longer has the epochs to compare them, and diverged batches
//! would leave wrong producer state and open transactions.

use super::{EpochEnd, LogMatch, ReplicaEnds};
use crate::bugs::{self, Bug};
use crate::image::PartitionRole;

/// The caller's next action after a fetch response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowerStep {
    /// Append the records, then call [`Follower::appended`].
    Append,
    /// Truncate the log at this offset and fetch again.
    Truncate(i64),
    /// The response is stale or does not apply to this log. Fetch again.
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
    /// Applies a metadata change within the same leader epoch.
    pub fn assign(&mut self, role: &PartitionRole) {
        debug_assert_eq!(role.leader_epoch, self.leader_epoch, "a new epoch needs a new log match");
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

    /// The limit for consumer reads (KIP-392). None (OFFSET_NOT_AVAILABLE) until the leader has
    /// matched this log, which an unclean election may have invalidated.
    pub fn readable(&self) -> Option<i64> {
        self.matched.then_some(self.watermark)
    }

    /// The next fetch offset, or None while records await a required sync.
    pub fn fetch_offset(&self, ends: ReplicaEnds) -> Option<i64> {
        let waits =
            ends.acknowledged(self.page_cache) < ends.appended && !bugs::on(Bug::FetchBeforeSync);
        if !waits && bugs::check_invariants() {
            let safe = ends.acknowledged(self.page_cache);
            debug_assert!(ends.appended <= safe, "a fetch acknowledges unsynced records: {ends:?}");
        }
        (!waits).then_some(ends.appended)
    }

    /// Handles a fetch response. `end_of` looks up an epoch's end in the local log.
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

    /// Applies the leader's high watermark after appending up to `end`.
    pub fn appended(&mut self, watermark: i64, end: i64) {
        self.watermark = self.watermark.max(watermark.min(end));
    }
}
