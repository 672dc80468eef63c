//! A partition leader: tracks follower progress, advances the high watermark, and decides when to
//! shrink or expand the ISR (Kafka's `Partition`).
//!
//! The high watermark never decreases. It advances only while the ISR has `min.insync.replicas`
//! members, and only as far as all current and proposed members have acknowledged. So every
//! electable replica has all committed records, even if an AlterPartition request is delayed or its
//! response is lost.
//!
//! A proposed replica counts as in sync until the partition epoch changes, so a leader whose
//! proposal is rejected or lost proposes again, if only the current ISR.

use super::{EpochEnd, ReplicaEnds};
use crate::bugs::{self, Bug};
use crate::image::PartitionRole;
use std::collections::BTreeMap;
use wellhead_base::Code;

/// The AlterPartition retry interval, and the backoff for ISR expansion after a rejection.
const RETRY_MS: i64 = 1_000;

/// The fields of a follower's fetch that the leader tracks.
#[derive(Debug, Clone, Copy)]
pub struct ReplicaFetch {
    pub from: i32,
    /// -1 if the follower does not send it.
    pub broker_epoch: i64,
    pub leader_epoch: i32,
    /// The follower has all records below this offset.
    pub offset: i64,
    /// The epoch of the last record before `offset`; -1 where there is none.
    pub last_epoch: i32,
    /// Where its log starts.
    pub log_start: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogMatch {
    /// The logs are equal up to the offset: records follow from there.
    Matches,
    /// The logs diverge after this epoch's end, and the follower must truncate.
    Diverges(EpochEnd),
}

/// An ISR change to request with AlterPartition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IsrProposal {
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    /// The members with their broker epochs.
    pub isr: Vec<(i32, i64)>,
}

#[derive(Debug, Clone, Copy)]
struct FollowerProgress {
    broker_epoch: i64,
    /// -1 before the first fetch.
    end: i64,
    log_start: i64,
    /// When the follower last had the whole log.
    caught_up_ms: i64,
    /// The time of the last fetch and the log end then. A follower that reaches that end by its
    /// next fetch counts as caught up at that time.
    fetch_ms: i64,
    fetch_end: i64,
}

#[derive(Debug)]
pub struct Leader {
    me: i32,
    role: PartitionRole,
    /// The log's end when the leader epoch began.
    epoch_start_offset: i64,
    ends: ReplicaEnds,
    watermark: i64,
    followers: BTreeMap<i32, FollowerProgress>,
    /// All replicas proposed in this partition epoch. The controller may already have accepted
    /// them.
    proposed: Vec<i32>,
    proposed_at_ms: Option<i64>,
    /// After a rejection, propose the current ISR to invalidate delayed copies of the request.
    retract: bool,
    backoff_until_ms: i64,
    /// A follower joins the ISR only when it has deleted the records below this offset, too.
    log_start: i64,
}

impl Leader {
    /// `watermark` is what this replica knew as a follower.
    pub fn new(
        now_ms: i64,
        me: i32,
        role: PartitionRole,
        ends: ReplicaEnds,
        watermark: i64,
    ) -> Self {
        let watermark = watermark.min(ends.acknowledged(role.page_cache));
        let mut leader = Self {
            me,
            role: PartitionRole::default(),
            epoch_start_offset: ends.appended,
            ends,
            watermark,
            followers: BTreeMap::new(),
            proposed: Vec::new(),
            proposed_at_ms: None,
            retract: false,
            backoff_until_ms: 0,
            log_start: -1,
        };
        leader.assign(now_ms, role);
        leader
    }

    pub fn epoch(&self) -> i32 {
        self.role.leader_epoch
    }
    pub fn watermark(&self) -> i64 {
        self.watermark
    }
    pub fn role(&self) -> &PartitionRole {
        &self.role
    }

    /// Applies a metadata change within the same leader epoch.
    pub fn assign(&mut self, now_ms: i64, role: PartitionRole) {
        if role.partition_epoch != self.role.partition_epoch {
            self.proposed.clear();
            self.proposed_at_ms = None;
            self.retract = false;
        }
        self.followers.retain(|b, _| role.replicas.contains(b));
        for b in role.replicas.iter().filter(|b| **b != self.me) {
            let new = FollowerProgress {
                broker_epoch: -1,
                end: -1,
                log_start: -1,
                caught_up_ms: now_ms,
                fetch_ms: now_ms,
                fetch_end: i64::MAX,
            };
            self.followers.entry(*b).or_insert(new);
        }
        self.role = role;
        self.advance_watermark();
    }

    /// The log has grown or was synced.
    pub fn on_log_advanced(&mut self, ends: ReplicaEnds) {
        self.ends = ends;
        self.advance_watermark();
    }

    /// The log starts at this offset now.
    pub fn set_log_start(&mut self, offset: i64) {
        self.log_start = self.log_start.max(offset);
    }

    /// Whether no replica that could be elected still has records below `offset` (KIP-107). Below
    /// `min.insync.replicas` there are eligible replicas outside the ISR.
    pub fn deleted_everywhere(&self, offset: i64) -> bool {
        let mut electable = self.role.isr.iter().chain(&self.proposed);
        self.writable().is_ok()
            && electable.all(|b| self.followers.get(b).is_none_or(|f| f.log_start >= offset))
    }

    /// The followers that a clean election could choose. Below `min.insync.replicas`, the leader
    /// does not know them all.
    pub fn electable_followers(&self) -> Result<Vec<i32>, Code> {
        self.writable()?;
        let electable = |id: &i32| self.role.isr.contains(id) || self.proposed.contains(id);
        Ok(self.followers.keys().copied().filter(electable).collect())
    }

    /// Fails if the ISR is too small for an acks=all append.
    pub fn writable(&self) -> Result<(), Code> {
        if self.role.isr.len() >= self.role.min_isr {
            Ok(())
        } else {
            Err(Code::NOT_ENOUGH_REPLICAS)
        }
    }

    /// Whether the records below `end` are committed. A leader that is deposed first responds with
    /// NOT_LEADER_OR_FOLLOWER.
    pub fn acknowledged(&self, end: i64) -> bool {
        self.watermark >= end
    }

    /// The end of what readers may see, for ListOffsets. Before the watermark has reached the
    /// epoch's beginning it may be lower than what an earlier leader has shown (KIP-207).
    pub fn latest(&self) -> Result<i64, Code> {
        if self.watermark >= self.epoch_start_offset {
            Ok(self.watermark)
        } else {
            Err(Code::OFFSET_NOT_AVAILABLE)
        }
    }

    /// The most advanced in-sync replica in `among` that can serve a consumer at `offset`
    /// (KIP-392).
    pub fn preferred_read_replica(&self, among: &[i32], offset: i64) -> Option<i32> {
        let in_sync = among.iter().filter(|b| self.role.isr.contains(b));
        let follower = in_sync.filter_map(|b| self.followers.get(b).map(|follower| (*b, follower)));
        let can = follower.filter(|(_, follower)| {
            follower.end >= offset && (0..=offset).contains(&follower.log_start)
        });
        can.min_by_key(|(b, follower)| (std::cmp::Reverse(follower.end), *b)).map(|(b, _)| b)
    }

    /// Handles a follower's fetch. `end_of` looks up an epoch's end in the local log.
    pub fn fetch(
        &mut self,
        now_ms: i64,
        fetch: &ReplicaFetch,
        end_of: impl Fn(i32) -> EpochEnd,
    ) -> Result<LogMatch, Code> {
        match fetch.leader_epoch.cmp(&self.role.leader_epoch) {
            std::cmp::Ordering::Less => return Err(Code::FENCED_LEADER_EPOCH),
            std::cmp::Ordering::Greater => return Err(Code::UNKNOWN_LEADER_EPOCH),
            std::cmp::Ordering::Equal => {}
        }
        let follower = self.followers.get_mut(&fetch.from).ok_or(Code::NOT_LEADER_OR_FOLLOWER)?;
        if fetch.broker_epoch != -1 && fetch.broker_epoch < follower.broker_epoch {
            return Err(Code::STALE_BROKER_EPOCH);
        }
        if fetch.last_epoch >= 0 && !bugs::on(Bug::DivergenceIgnored) {
            let ours = end_of(fetch.last_epoch);
            if ours.epoch != fetch.last_epoch || ours.end < fetch.offset {
                return Ok(LogMatch::Diverges(ours));
            }
        }
        if fetch.offset > self.ends.appended {
            return Err(Code::OFFSET_OUT_OF_RANGE);
        }
        if fetch.offset >= self.ends.appended {
            follower.caught_up_ms = now_ms;
        } else if fetch.offset >= follower.fetch_end {
            follower.caught_up_ms = follower.caught_up_ms.max(follower.fetch_ms);
        }
        (follower.fetch_ms, follower.fetch_end) = (now_ms, self.ends.appended);
        (follower.broker_epoch, follower.end, follower.log_start) =
            (fetch.broker_epoch, fetch.offset, fetch.log_start);
        self.advance_watermark();
        Ok(LogMatch::Matches)
    }

    fn advance_watermark(&mut self) {
        if self.role.isr.len() < self.role.min_isr && !bugs::on(Bug::WatermarkBelowMinIsr) {
            return;
        }
        let proposed = self.proposed.iter().filter(|_| !bugs::on(Bug::ProposedForgotten));
        let mut ends: Vec<i64> = Vec::with_capacity(self.role.replicas.len());
        for b in self.role.isr.iter().chain(proposed).filter(|b| **b != self.me) {
            ends.push(self.followers.get(b).map_or(-1, |f| f.end));
        }
        if bugs::on(Bug::WatermarkWithoutFollower) {
            ends.pop();
        }
        let own = self.ends.acknowledged(self.role.page_cache);
        let all = ends.into_iter().min().unwrap_or(own).min(own);
        if all > self.watermark && bugs::check_invariants() {
            self.assert_replicated(all);
        }
        self.watermark = self.watermark.max(all);
    }

    /// Every replica that the controller could elect has the records below `offset`.
    fn assert_replicated(&self, offset: i64) {
        debug_assert!(self.writable().is_ok(), "commit below min.insync.replicas: {self:?}");
        let own = self.ends.acknowledged(self.role.page_cache);
        debug_assert!(offset <= own, "commit before the leader's own sync: {self:?}");
        for (id, follower) in &self.followers {
            let electable = self.role.isr.contains(id) || self.proposed.contains(id);
            debug_assert!(!electable || follower.end >= offset, "commit without {id}: {self:?}");
        }
    }

    /// Proposes to shrink the ISR by followers that lag more than `lag_ms`
    /// (`replica.lag.time.max.ms`), and to expand it by those that have caught up. Call it
    /// periodically and after fetches.
    pub fn shrink_or_expand_isr(&mut self, now_ms: i64, lag_ms: i64) -> Option<IsrProposal> {
        if self.proposed_at_ms.is_some_and(|since| now_ms - since < RETRY_MS) {
            return None;
        }

        let available =
            |b: i32| self.role.available.iter().find(|(id, _)| *id == b).map(|(_, epoch)| *epoch);
        // Joining and staying use the same lag test, so that a new member is not removed at once.
        let keeps_up = |follower: &FollowerProgress| now_ms - follower.caught_up_ms <= lag_ms;
        let joins = |b: i32, follower: &FollowerProgress| {
            let begun = follower.end >= self.epoch_start_offset || bugs::on(Bug::JoinsBeforeEpoch);
            let current_epoch = available(b)
                .is_some_and(|epoch| follower.broker_epoch == -1 || follower.broker_epoch == epoch);
            now_ms >= self.backoff_until_ms
                && !self.retract
                && current_epoch
                && begun
                && follower.end >= self.watermark
                && (follower.log_start >= self.log_start
                    || self.role.protected_from_epoch.is_none())
                && keeps_up(follower)
        };

        let wanted = |b: &i32| match self.followers.get(b) {
            None => *b == self.me,
            Some(follower) if self.role.isr.contains(b) => keeps_up(follower),
            Some(follower) => joins(*b, follower),
        };
        let isr: Vec<i32> = self.role.replicas.iter().copied().filter(wanted).collect();
        let same =
            isr.len() == self.role.isr.len() && isr.iter().all(|b| self.role.isr.contains(b));
        // A proposal whose outcome is unknown holds back the high watermark until it is replaced.
        if same && self.proposed.is_empty() && !self.role.recovering {
            return None;
        }

        let epoch = |b: i32| match self.followers.get(&b) {
            // Before a member's first fetch, use its registered epoch.
            Some(follower) if follower.broker_epoch >= 0 => follower.broker_epoch,
            _ => available(b).unwrap_or(-1),
        };
        if bugs::check_invariants() {
            let required = self.watermark.max(self.epoch_start_offset);
            for (id, follower) in &self.followers {
                let added = isr.contains(id) && !self.role.isr.contains(id);
                debug_assert!(!added || follower.end >= required, "{id} joins too early: {self:?}");
            }
        }

        let members = isr.iter().map(|b| (*b, epoch(*b))).collect();
        self.proposed.extend(isr.iter().filter(|b| !self.role.isr.contains(b)));
        self.proposed_at_ms = Some(now_ms);
        Some(IsrProposal {
            leader_epoch: self.role.leader_epoch,
            partition_epoch: self.role.partition_epoch,
            isr: members,
        })
    }

    /// Handles the controller's response. An accepted ISR takes effect through the metadata log.
    pub fn on_alter_partition_response(
        &mut self,
        now_ms: i64,
        partition_epoch: i32,
        response: Result<(), Code>,
    ) {
        let Err(code) = response else { return };
        if partition_epoch != self.role.partition_epoch {
            return;
        }
        self.proposed_at_ms = None;
        if code == Code::INELIGIBLE_REPLICA || code == Code::INVALID_REQUEST {
            self.retract = !self.proposed.is_empty();
            self.backoff_until_ms = now_ms + RETRY_MS;
            // With nothing to retract, wait for newer metadata.
            self.proposed_at_ms = (!self.retract).then_some(now_ms);
        }
    }
}
