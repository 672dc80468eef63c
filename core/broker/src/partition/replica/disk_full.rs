//! Replicas with a full disk.
//!
//! Such a follower must stay out of the ISR, but needs its leader's log start to free space. So it
//! fetches from [`FULL_DISK_OFFSET`]. Any leader responds with OFFSET_OUT_OF_RANGE, and counts no
//! progress.
//!
//! If no committed record is left and its uncommitted ones have expired too, it empties its log.

use super::LeaderResponse;
use crate::partition::Partition;
use crate::partition::replica_state::{State, log_ends, set_high_watermark};
use wellhead_base::bugs::{self, Bug};
use wellhead_log::AppendError;
use wellhead_state::replica::{Replica, ReplicaFetch};

pub(crate) const FULL_DISK_OFFSET: i64 = i64::MAX;
/// A follower repeats that fetch every second.
const REPORT_LIFETIME_MS: i64 = 5_000;

impl State {
    pub(super) fn note_follower_disk(&mut self, now_ms: i64, fetch: &ReplicaFetch) {
        self.full_followers.retain(|(id, _)| *id != fetch.from);
        if fetch.offset == FULL_DISK_OFFSET
            && let Replica::Leader(leader) = &self.replica
            && leader.role().replicas.contains(&fetch.from)
        {
            self.full_followers.push((fetch.from, now_ms));
        }
    }
}

impl Partition {
    /// How many replicas have a full disk. A follower knows only its own.
    pub(crate) fn full_replicas(&self, now_ms: i64) -> usize {
        let own = usize::from(self.log.full());
        let followers = &mut self.replica_state.state.lock().full_followers;
        followers.retain(|(_, reported_ms)| now_ms - reported_ms < REPORT_LIFETIME_MS);
        own + followers.len()
    }

    /// Whether this node leads, and fewer than `min.insync.replicas` replicas have disk space.
    pub(crate) fn is_blocked_by_full_disks(&self, now_ms: i64) -> bool {
        let spare = match &self.replica_state.state.lock().replica {
            Replica::Leader(l) => l.role().replicas.len().saturating_sub(l.role().min_isr),
            _ => 0,
        };
        self.check_leader().is_ok() && self.full_replicas(now_ms) > spare
    }

    /// Takes the response to a fetch from [`FULL_DISK_OFFSET`]. The leader has not compared the
    /// logs, so no local record becomes committed.
    pub(crate) fn on_leader_offsets(
        &self,
        response: &LeaderResponse<'_>,
    ) -> Result<(), AppendError> {
        let _guard = self.replica_state.follower_write.lock();
        let (epoch, start) = (response.leader_epoch, response.log_start);
        let offsets = self.log.offsets()?;
        if self.leader_epoch() != epoch
            || self.log.defect().is_some()
            || bugs::on(Bug::FullFollowerKeepsRecords)
        {
            return Ok(());
        }
        // If every disk is full, an uncommitted tail would keep the last segment on all of them.
        let no_committed_record = start >= offsets.high_watermark.max(response.high_watermark);
        let is_obsolete = start >= offsets.log_end || no_committed_record && self.log.is_expired();
        // Retention deletes committed records, and keeps their producers' state.
        if is_obsolete && offsets.high_watermark < offsets.log_end {
            self.log.free_and_start_at(start, epoch)?;
        }
        let own_start = self.log.log_start_offset();
        let mut state = self.replica_state.state.lock();
        if let Replica::Follower(follower) = &mut state.replica
            && follower.leader_epoch() == epoch
        {
            follower.appended(own_start, log_ends(&self.log).appended);
            set_high_watermark(&self.log, follower.watermark());
            let start = start.min(follower.watermark());
            state.pending_start = (start > own_start).then_some((epoch, start));
        }
        Ok(())
    }
}
