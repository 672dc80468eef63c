//! Builds a share-partition from its stored state.

use super::SharePartition;
use super::waiting::Backlog;
use crate::bugs::{self, Bug};
use crate::group::Now;
use crate::image::GroupSettings;
use crate::share::attempts::{Attempts, Run};
use crate::share::packed::append;
use crate::share::range_map::RangeMap;
use crate::share::state_batch::{DeliveryState, Holder, LockScope, StateBatch, StateRange};
use crate::share::stored::{ShareState, WriteTicket};
use crate::share::unfinished::{Lock, State, Unfinished};
use std::sync::Arc;

/// A member has at least this long to find a new leader and reclaim its locks.
const FAILOVER_GRACE_MS: i64 = 10_000;
/// This many ranges are unpacked at a time.
const STEP_RANGES: usize = 4_096;

impl SharePartition {
    /// `state` must have a start offset.
    pub fn new(now: Now, settings: Arc<GroupSettings>, state: ShareState) -> Self {
        debug_assert!(state.start_offset >= 0, "the offset reset was not applied");
        let mut this = Self {
            settings,
            state_epoch: state.state_epoch,
            leader_epoch: state.leader_epoch,
            // The previous machine may still have the next write in flight.
            sequence: state.sequence.saturating_add(2),
            scanned_offset: state.scanned_offset,
            partition_count: state.partition_count,
            totals: state.totals,
            records: RangeMap::default(),
            backlog: Backlog::default(),
            changes: RangeMap::default(),
            requested: WriteTicket::FIRST,
            started: WriteTicket::default(),
            durable: WriteTicket::default(),
        };

        let (mut position, end) =
            (state.start_offset, state.end_offset().max(state.scanned_offset));
        let batches = state.batches;
        let mut delivered = batches.iter().filter(|b| b.1 != StateBatch::default()).peekable();
        while delivered.peek().is_some() {
            let (mut gaps, mut backing_off) = (Vec::new(), Vec::new());
            for range in delivered.by_ref().take(STEP_RANGES) {
                append(&mut gaps, (position..range.0.start, StateBatch::default()));
                position = range.0.end;
                backing_off.extend(this.restore(now, range));
            }
            this.backlog.backing_off.insert(backing_off);
            if this.settings().delay_header.is_none() || bugs::on(Bug::DelayForgottenAtFailover) {
                this.backlog.available.insert(gaps);
            } else {
                this.backlog.unread.insert(gaps);
            }
        }

        if position < end {
            this.backlog.unread.insert(vec![(position..end, StateBatch::default())]);
        }
        this.records.set(end..i64::MAX, Unfinished::UNREAD);
        this.refill();
        this
    }

    /// Ends the restored locks of the members that crashed together with their embedded broker.
    pub fn expire_in_process_locks(&mut self, now: Now) {
        for (offsets, _, attempts) in self.locks(&|holder| holder.scope == LockScope::Process) {
            self.expire(now, offsets, attempts);
        }
    }

    /// Returns the range if it continues its back-off.
    fn restore(&mut self, now: Now, (offsets, batch): StateRange) -> Option<StateRange> {
        let StateBatch { state, mut attempts, reason, holder, due_ms } = batch;
        let left_ms = due_ms.saturating_sub(now.wall_ms);
        match (state, holder) {
            (DeliveryState::Acknowledged | DeliveryState::Archived, _) => {}
            (DeliveryState::Archiving, _) => {
                let state = State::Archiving { reason, write: self.durable };
                self.records.set(offsets, Unfinished { state, attempts });
            }
            (DeliveryState::Available, Some(holder)) => {
                let grace_ms = FAILOVER_GRACE_MS.max(self.settings().lock_duration_ms.into());
                let grace_ms = if due_ms == 0 { grace_ms } else { left_ms.clamp(0, grace_ms) };
                self.await_reclaim(now, offsets, holder, attempts, grace_ms);
            }
            _ if due_ms != 0 => {
                // The wall clock may have gone back.
                let due_ms = now.mono_ms + left_ms.clamp(0, *self.backoff_ms(attempts).end());
                return Some((offsets, StateBatch { attempts, ..StateBatch::due_at(due_ms) }));
            }
            // The last attempt ended with its leader, which is handled as an expired lock.
            _ if self.is_exhausted(attempts.interrupted()) => {
                if attempts.open.is_none() {
                    let (failures, open) = (attempts.failures - 1, Some(Run::Isolated));
                    attempts = Attempts { failures, open, ..attempts };
                }
                let (holder, until_mono_ms) = (Holder::default(), now.mono_ms);
                let state = State::Acquired(Lock { holder, until_mono_ms, awaits_reclaim: false });
                self.records.set(offsets, Unfinished { state, attempts });
            }
            _ => self.back_off(now, offsets, attempts),
        }
        None
    }
}
