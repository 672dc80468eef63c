//! Runs the leader and follower state machines of `wellhead_state::replica` on a partition's log:
//! role changes, the high watermark, ISR proposals and truncation. `now_ms` is monotonic.

mod disk_full;
mod leader_hint;
mod preferred;
#[cfg(test)]
mod tests;

pub use crate::partition::replica_state::LeaderState;
pub(crate) use disk_full::FULL_DISK_OFFSET;
pub use leader_hint::LeaderHint;

use crate::partition::Partition;
use crate::partition::replica_state::{log_ends, replica_ends, set_high_watermark};
use std::sync::atomic::Ordering;
use wellhead_base::Code;
use wellhead_base::bugs::{self, Bug};
use wellhead_log::{AppendError, LogError, PartitionLog, ReadUpTo};
use wellhead_record::{BatchRef, Batches};
use wellhead_state::image::PartitionRole;
use wellhead_state::replica::{
    EpochEnd, FollowerStep, IsrProposal, LogMatch, Replica, ReplicaFetch,
};

/// A follower's next fetch. The offset acknowledges all earlier records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchPosition {
    pub leader: i32,
    pub leader_epoch: i32,
    pub offset: i64,
    /// The epoch of the last local record, or -1.
    pub last_epoch: i32,
    pub log_start: i64,
    /// The leader's high watermark, as far as this follower knows it.
    pub high_watermark: i64,
}

/// A leader's response for one partition. With OFFSET_OUT_OF_RANGE it has no records.
#[derive(Debug)]
pub struct LeaderResponse<'a> {
    pub leader_epoch: i32,
    pub diverges: Option<EpochEnd>,
    pub high_watermark: i64,
    pub log_start: i64,
    /// Whole batches, or none.
    pub records: &'a mut [u8],
}

impl Partition {
    /// Becomes leader or follower; stale roles are ignored. A replicated partition loads its log,
    /// which may be slow after an unclean shutdown.
    pub fn assign(&self, now_ms: i64, me: i32, role: PartitionRole) {
        if role.replicas == [me] && role.leader == me {
            return self.assign_sole_replica(&role);
        }

        // Loads before taking the state lock, which must be held only briefly.
        let _ = self.log.load();
        // A node without a replica does not follow.
        let role =
            if role.replicas.contains(&me) { role } else { PartitionRole { leader: -1, ..role } };
        let (epoch, leads, has_min_isr) =
            (role.leader_epoch, role.leader == me, role.isr.len() >= role.min_isr);

        let shared = &*self.replica_state;
        {
            let mut state = shared.state.lock();
            if role.partition_epoch < state.partition_epoch {
                return;
            }
            let before = shared.leader_state();
            if !leads || !before.is_leader() || before.leader_epoch() != epoch {
                // This comes first, so that waiters from the previous epoch do not mistake later
                // log changes for their own commits.
                shared.set_leader_state(LeaderState::new(epoch, false, false));
            }

            if !shared.replicated.swap(true, Ordering::AcqRel) {
                // The first replicated role since startup, or since it was the sole replica.
                let known = if state.partition_epoch >= 0 {
                    self.log.high_watermark()
                } else {
                    // A restored log has a start, but no checkpoint yet.
                    self.log.checkpointed_watermark().max(self.log.log_start_offset())
                };
                state.replica =
                    Replica::Idle { watermark: known.min(log_ends(&self.log).appended) };
                state.may_be_stale = log_ends(&self.log).appended > 0;
            }

            state.partition_epoch = role.partition_epoch;
            if role.leader >= 0
                && std::mem::replace(&mut state.last_leader, role.leader) != role.leader
            {
                state.may_be_stale |= log_ends(&self.log).appended > 0;
            }
            state.was_in_sync |= role.leader >= 0 && role.isr.contains(&me);

            // Fences the previous epoch's appends before reading the log end.
            let fenced = self.log.fence(epoch);
            let begins = state.replica.assign(now_ms, me, role, log_ends(&self.log));
            if let Err(e) =
                fenced.and_then(|()| if begins { self.log.begin_epoch(epoch) } else { Ok(()) })
            {
                self.log.report(&e);
            }
            set_high_watermark(&self.log, state.replica.watermark());
            shared.set_leader_state(LeaderState::new(epoch, leads, leads && has_min_isr));
            shared.assert_consistent(&state.replica);
        }

        shared.wake();
    }

    /// The log advances the high watermark itself.
    fn assign_sole_replica(&self, role: &PartitionRole) {
        {
            let mut state = self.replica_state.state.lock();
            if role.partition_epoch < state.partition_epoch {
                return;
            }
            state.partition_epoch = role.partition_epoch;
            state.replica = Replica::Idle { watermark: 0 };
            self.replica_state.replicated.store(false, Ordering::Release);
            self.replica_state.set_leader_state(LeaderState::sole_replica(role.leader_epoch));
        }
        self.log.set_unreplicated();
        self.replica_state.wake();
    }

    // Leader

    /// Updates a follower's position, which may advance the high watermark.
    pub fn on_follower_fetch(&self, now_ms: i64, fetch: &ReplicaFetch) -> Result<LogMatch, Code> {
        // Reads the log before taking the state lock, since appends hold the log for longer. The
        // results stay valid: only the current epoch grows.
        //
        // An unusable log, such as one being deleted, must return an error. Otherwise the follower
        // would truncate everything.
        let unusable = |e: LogError| e.code();
        if let Err(e) = self.log.ends() {
            if bugs::on(Bug::GoneLogAnswers) {
                return Ok(LogMatch::Diverges(EpochEnd { epoch: fetch.last_epoch, end: 0 }));
            }
            return Err(unusable(e));
        }

        let mut ours = epoch_end(&self.log, fetch.last_epoch).map_err(unusable)?;
        if ours.epoch < 0 {
            // That epoch was deleted, so it ended at or before the log start.
            ours = EpochEnd { epoch: fetch.last_epoch, end: self.log.log_start_offset() };
        }

        let mut state = self.replica_state.state.lock();
        self.replica_state.assert_consistent(&state.replica);
        state.note_follower_disk(now_ms, fetch);
        let Replica::Leader(leader) = &mut state.replica else {
            return Err(Code::NOT_LEADER_OR_FOLLOWER);
        };

        let before = leader.watermark();
        // The follower may know of an append before its hook has run. The ends are read under the
        // lock: older ones would undo a sync, and stall the high watermark until the next append.
        let written = self.log.ends().map_err(unusable)?;
        leader.on_log_advanced(replica_ends(written));
        leader.set_log_start(self.start_for_followers(self.log.log_start_offset()));
        let outcome = leader.fetch(now_ms, fetch, |_| ours)?;

        debug_assert!(leader.watermark() >= before, "a leader's high watermark moved back");
        debug_assert!(
            leader.watermark() <= before.max(written.appended),
            "the high watermark passed the leader's log end"
        );
        debug_assert!(
            leader.watermark() == before || self.leader_state().has_min_isr(),
            "the high watermark advanced below min.insync.replicas"
        );

        let moved = set_high_watermark(&self.log, leader.watermark());
        drop(state);
        if moved {
            self.replica_state.wake();
        }
        Ok(outcome)
    }
    /// Returns a proposal to shrink or expand the ISR, if one is due.
    pub fn propose_isr(&self, now_ms: i64, lag_ms: i64) -> Option<IsrProposal> {
        match &mut self.replica_state.state.lock().replica {
            Replica::Leader(leader) => leader.shrink_or_expand_isr(now_ms, lag_ms).inspect(|p| {
                let (role, isr) = (leader.role(), || p.isr.iter().map(|(id, _)| id));
                debug_assert!(isr().any(|id| *id == role.leader), "an ISR without its leader");
                debug_assert!(
                    isr().all(|id| role.replicas.contains(id)),
                    "a non-replica in the ISR"
                );
                debug_assert_eq!(p.leader_epoch, self.leader_epoch(), "a stale ISR proposal");
            }),
            _ => None,
        }
    }
    /// Takes the controller's response to the proposal for `partition_epoch`.
    pub fn on_isr_response(&self, now_ms: i64, partition_epoch: i32, outcome: Result<(), Code>) {
        if let Replica::Leader(leader) = &mut self.replica_state.state.lock().replica {
            leader.on_alter_partition_response(now_ms, partition_epoch, outcome);
        }
    }
    /// The high watermark, or OFFSET_NOT_AVAILABLE while it may be below the previous leader's
    /// (KIP-207).
    pub fn latest_offset(&self) -> Result<i64, Code> {
        if self.replica_state.replicated.load(Ordering::Acquire)
            && let Replica::Leader(leader) = &self.replica_state.state.lock().replica
        {
            leader.latest()?;
        }
        self.log.offsets().map(|o| o.high_watermark).map_err(|e| e.code())
    }

    /// The replicas that could succeed this leader of `epoch`.
    pub(crate) fn electable_followers(&self, epoch: i32) -> Result<Vec<i32>, Code> {
        match &self.replica_state.state.lock().replica {
            _ if !self.is_leader_in(epoch) => Err(Code::NOT_LEADER_OR_FOLLOWER),
            Replica::Leader(leader) => leader.electable_followers(),
            _ => Ok(Vec::new()),
        }
    }

    /// Followers delete what lies below the leader's start, so one that has lost records keeps its
    /// start to itself.
    pub(crate) fn start_for_followers(&self, start: i64) -> i64 {
        if start == 0 {
            return 0;
        }
        self.log.defect().and_then(|d| d.distrust_from).map_or(start, |lost| lost.min(start))
    }

    /// Whether every replica that could be elected has deleted the records below `offset`.
    pub(crate) fn deleted_everywhere(&self, offset: i64) -> Result<bool, Code> {
        match &mut self.replica_state.state.lock().replica {
            Replica::Leader(leader) => {
                leader.set_log_start(offset);
                Ok(leader.deleted_everywhere(offset))
            }
            _ => self.check_leader().map(|()| true),
        }
    }

    // Follower

    /// The epoch of the leader that this replica follows.
    pub(crate) fn followed_epoch(&self) -> Option<i32> {
        match &self.replica_state.state.lock().replica {
            Replica::Follower(follower) => Some(follower.leader_epoch()),
            _ => None,
        }
    }

    /// None if this is not a follower, or its log is not synced yet. `waiters` are woken after the
    /// sync.
    pub fn fetch_position(&self) -> Option<FetchPosition> {
        // Fails while a response is being applied, which wakes the waiters afterwards.
        let _guard = self.replica_state.follower_write.try_lock()?;
        let (leader, leader_epoch, offset, high_watermark) = {
            let state = self.replica_state.state.lock();
            self.replica_state.assert_consistent(&state.replica);
            let Replica::Follower(f) = &state.replica else { return None };
            (f.leader(), f.leader_epoch(), f.fetch_offset(log_ends(&self.log))?, f.watermark())
        };
        let offsets = self.log.offsets().ok()?;
        let last_epoch =
            if offset > offsets.log_start { self.log.epoch_of(offset - 1) } else { -1 };
        Some(FetchPosition {
            leader,
            leader_epoch,
            offset,
            last_epoch,
            log_start: offsets.log_start,
            high_watermark,
        })
    }

    /// Truncates, or appends and updates the high watermark. Responses from another leader epoch
    /// are ignored.
    pub fn on_leader_response(
        &self,
        wall_ms: i64,
        response: LeaderResponse<'_>,
    ) -> Result<(), AppendError> {
        let guard = self.replica_state.follower_write.lock();
        let result = self.apply_response(wall_ms, response);
        drop(guard);
        self.replica_state.waiters.wake();
        result
    }

    /// Whether the leader has compacted records that this replica never saw, after an absence in
    /// which tombstones or transaction markers could expire. Deleted keys and aborted records would
    /// live on here. Both are kept while a replica is out of sync, but a restored or repaired one
    /// has gone back in time, and a new one may have begun with a leader that had compacted less.
    fn missed_deletes(&self, wall_ms: i64, mut next: i64, records: &[u8]) -> bool {
        let config = self.log.config();
        let stale = || {
            let state = self.replica_state.state.lock();
            state.may_be_stale && !state.was_in_sync
        };
        let compacted = |batch: BatchRef<'_>| {
            let from = std::mem::replace(&mut next, batch.last_offset() + 1);
            i64::from(batch.record_count()) < next - from
        };
        if !config.cleanup.compact
            || !stale()
            || !Batches::new(records).map_while(Result::ok).any(compacted)
        {
            return false;
        }
        self.replica_state.state.lock().may_be_stale = false;
        // Markers count: in a backfill, only they have the time of writing.
        let newest = self.log.max_batch_timestamp().unwrap_or(0);
        wall_ms.saturating_sub(newest) >= config.delete_retention_ms
    }

    /// Whether this replica's own damage explains why the leader's log diverges at `offset`. It is
    /// then repaired. A read finds a segment that has lost its end, and so its later epochs.
    fn is_damaged_at(&self, offset: i64) -> bool {
        self.log.confirm_suspect_epoch(offset)
            || self.log.read(offset, 1, ReadUpTo::LogEnd, true).is_err()
                && self.log.defect().is_some()
    }

    fn apply_response(
        &self,
        wall_ms: i64,
        response: LeaderResponse<'_>,
    ) -> Result<(), AppendError> {
        debug_assert!(self.replica_state.follower_write.is_locked());
        let epoch = response.leader_epoch;
        let offsets = self.log.offsets()?;
        let (step, watermark) = match &mut self.replica_state.state.lock().replica {
            Replica::Follower(f) if self.log.defect().is_none() => {
                let outcome = response.diverges.map_or(LogMatch::Matches, LogMatch::Diverges);
                let ours = |of| epoch_end(&self.log, of).unwrap_or(EpochEnd { epoch: -1, end: -1 });
                let watermark = f.watermark();
                (f.on_fetch_response(epoch, outcome, log_ends(&self.log), ours), watermark)
            }
            _ => return Ok(()),
        };

        match step {
            FollowerStep::Ignore => return Ok(()),
            FollowerStep::Refuse(offset) if self.is_damaged_at(offset) => return Ok(()),
            FollowerStep::Refuse(offset) => return Err(truncation_refused(offset, watermark)),
            FollowerStep::Truncate(offset) => {
                self.log.truncate_as_follower(offset, epoch)?;
                if let Some(kept) = response.diverges.map(|d| d.end).filter(|end| *end < watermark)
                {
                    tracing::warn!(
                        "{}-{}: after an unclean election, {} committed record(s) from offset \
                         {kept} on are truncated",
                        self.log.topic(),
                        self.log.partition(),
                        watermark - kept
                    );
                }
                return Ok(());
            }
            FollowerStep::Append
                if self.missed_deletes(wall_ms, offsets.log_end, response.records) =>
            {
                self.log.distrust("it is older than delete.retention.ms and may lack tombstones");
                return Ok(());
            }
            FollowerStep::Append => {}
        }

        let empty = offsets.log_start == offsets.log_end;
        // The leader forgets the epochs below its start, and then matches any log that ends there.
        // An earlier leader's uncommitted batches may have taken the place of a transaction marker.
        let may_diverge = response.log_start == offsets.log_end
            && !empty
            && watermark < offsets.log_end
            && self.log.epoch_of(offsets.log_end - 1) < epoch;
        if response.log_start > offsets.log_end || may_diverge {
            self.log.truncate_fully_and_start_at(response.log_start, epoch)?;
        } else if empty && (0..offsets.log_start).contains(&response.high_watermark) {
            // After an unclean election, the leader's log may end before this one starts.
            self.log.truncate_fully_and_start_at(response.high_watermark, epoch)?;
        } else if !response.records.is_empty() {
            // The leader's log start offset may be inside its first batch.
            let first =
                BatchRef::parse(response.records).map_or(offsets.log_end, |b| b.base_offset());
            if empty && first < offsets.log_end {
                self.log.truncate_fully_and_start_at(first, epoch)?;
            }
            self.log.append_as_follower(response.records, epoch)?;
        }

        let end = log_ends(&self.log).appended;
        let mut state = self.replica_state.state.lock();
        if let Replica::Follower(f) = &mut state.replica
            && f.leader_epoch() == epoch
        {
            let before = f.watermark();
            f.appended(response.high_watermark, end);
            debug_assert!(
                (before..=before.max(end.min(response.high_watermark))).contains(&f.watermark()),
                "a follower's high watermark moved back, or passed its log end or the leader's"
            );
            set_high_watermark(&self.log, f.watermark());
            let start = response.log_start.min(f.watermark());
            state.pending_start = (start > self.log.log_start_offset()).then_some((epoch, start));
        }
        Ok(())
    }

    /// Whether [`Self::adopt_starts`] has work to do for this partition.
    pub(crate) fn has_pending_start(&self) -> bool {
        self.replica_state.state.lock().pending_start.is_some()
    }

    /// Raises the log starts of these followers to their leaders', durably. All callers pass the
    /// partitions in the same order, each once. Blocks on the disk.
    pub(crate) fn adopt_starts(partitions: &[&Self]) -> Vec<Result<(), LogError>> {
        let guards: Vec<_> =
            partitions.iter().map(|p| p.replica_state.follower_write.lock()).collect();
        let start = |p: &Self| {
            let pending = p.replica_state.state.lock().pending_start.take();
            pending.filter(|(epoch, _)| *epoch == p.leader_epoch()).map_or(0, |(_, start)| start)
        };
        let starts: Vec<_> = partitions.iter().map(|p| (&*p.log, start(p))).collect();
        let results = PartitionLog::raise_starts(&starts);
        drop(guards);
        partitions.iter().for_each(|p| p.replica_state.waiters.wake());
        results
    }
}

fn truncation_refused(offset: i64, watermark: i64) -> AppendError {
    let message = format!(
        "the leader lacks {} committed record(s) from offset {offset} on, so this replica keeps \
         its log and stays out of the ISR. Copy its folder to save them, then set \
         unclean.leader.election.enable=true on the topic until it has truncated",
        watermark - offset
    );
    AppendError { code: Code::FAIL, message, record_errors: Vec::new() }
}

fn epoch_end(log: &PartitionLog, epoch: i32) -> Result<EpochEnd, LogError> {
    if epoch < 0 {
        return Ok(EpochEnd { epoch: -1, end: -1 });
    }
    log.offset_for_leader_epoch(epoch).map(|e| EpochEnd { epoch: e.epoch, end: e.end_offset })
}
