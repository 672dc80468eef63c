//! Delivers one partition to one share group, for one leader epoch (Kafka's `SharePartition`).
//!
//! Only unfinished records have an entry, so the start offset is that of the first entry. A change
//! takes effect at once and is never rolled back: the driver retries its write until it is durable,
//! or drops the whole machine.
//!
//! It tracks ranges of offsets, and concurrent acknowledgements share one write and one fsync.

pub(super) mod acknowledge;
pub(super) mod acquire;
pub(super) mod locks;
pub(super) mod restore;
pub(super) mod waiting;

use super::attempts::Attempts;
use super::packed::PackedRanges;
use super::range_map::RangeMap;
use super::state_batch::{DeliveryState, StateBatch};
use super::stored::{ShareState, Totals, WriteTicket};
use super::unfinished::{State, StateIndex, Unfinished};
use crate::bugs::{self, Bug};
use crate::group::Now;
use crate::image::{GroupSettings, ShareSettings};
use std::ops::Range;
use std::sync::Arc;
use waiting::Backlog;

/// Kafka's value of the header `__dlq.errors.message`.
const LIMIT_EXCEEDED: &str = "Offset delivery count exceeded the threshold.";

pub struct SharePartition {
    settings: Arc<GroupSettings>,
    state_epoch: i32,
    leader_epoch: i32,
    sequence: i64,
    scanned_offset: i64,
    partition_count: i32,
    totals: Totals,
    /// Each unfinished record is either here or in `backlog`.
    records: RangeMap<Unfinished, StateIndex>,
    backlog: Backlog,
    /// For the next write.
    changes: RangeMap<StateBatch>,
    /// The last write that was requested, started and completed. At most one is in flight.
    requested: WriteTicket,
    started: WriteTicket,
    durable: WriteTicket,
}

/// Counts of offsets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShareStats {
    pub start_offset: i64,
    /// All that are unfinished.
    pub lag: i64,
    pub in_flight: i64,
    /// Delayed or backing off.
    pub waiting: i64,
    pub dead_letter_pending: i64,
    pub totals: Totals,
}

impl SharePartition {
    pub fn settings(&self) -> &ShareSettings {
        &self.settings.share
    }

    /// Applies the current settings, fires the due timers, and counts deleted records as lost.
    /// Locked records stay, because their consumer may still accept them.
    pub fn advance(&mut self, now: Now, settings: &Arc<GroupSettings>, log_start: i64) {
        if !Arc::ptr_eq(settings, &self.settings) {
            if settings.share.delay_header != self.settings().delay_header {
                self.forget_delays();
            }
            self.settings = settings.clone();
        }
        self.refill();
        while let Some(offsets) = self.index().acquired.first_due(now.mono_ms) {
            self.expire(now, offsets.clone(), self.at(offsets).attempts);
        }
        self.wake_due(now);
        let lost = self.skip(self.start_offset()..log_start);
        self.totals.lost = self.totals.lost.saturating_add(lost);
    }

    /// The monotonic time of the next timer.
    pub fn next_deadline(&self, now: Now) -> Option<i64> {
        let Backlog { backing_off, delayed, .. } = &self.backlog;
        let due = delayed.deadline().map(|at| at.saturating_add(now.mono_ms - now.wall_ms));
        [self.index().acquired.deadline(), backing_off.deadline(), due].into_iter().flatten().min()
    }

    /// Finishes offsets that have nothing to deliver: markers, aborted batches and gaps. Returns
    /// their number.
    pub fn skip(&mut self, mut offsets: Range<i64>) -> i64 {
        let is_busy =
            |r: &Unfinished| matches!(r.state, State::Acquired(_) | State::Archiving { .. });
        let mut skipped = 0;
        while !offsets.is_empty() {
            let busy = self.records.next_in(&mut offsets.clone(), is_busy);
            let busy = busy.map_or(offsets.end..offsets.end, |(range, _)| range);
            let (idle, before) = (offsets.start..busy.start, self.unfinished_count());
            self.records.clear(idle.clone());
            self.backlog.clear(&idle);
            if self.unfinished_count() < before {
                skipped += before - self.unfinished_count();
                self.store(idle, StateBatch::finished());
            }
            offsets.start = busy.end;
        }
        skipped
    }

    // Dead letters

    /// The offset, delivery count and reason of each record whose dead letter is due.
    pub fn dead_letters(&self) -> impl Iterator<Item = (i64, i16, Option<Arc<str>>)> {
        let due =
            self.index().archiving.iter().map_while(|offsets| match self.at(offsets.clone()) {
                Unfinished { state: State::Archiving { reason, write }, attempts }
                    if self.is_durable(*write) =>
                {
                    Some(offsets.map(|offset| (offset, attempts.delivery_count(), reason.clone())))
                }
                _ => None,
            });
        due.flatten()
    }

    /// Finishes one of [`Self::dead_letters`]. It was not `written` if the group no longer has a
    /// dead-letter topic.
    pub fn on_archived(&mut self, offset: i64, written: bool) {
        let offsets = offset..offset + 1;
        let record = self.at(offsets.clone());
        debug_assert!(matches!(record.state, State::Archiving { .. }), "{offset} is {record:?}");
        self.finish(offsets);
        let total =
            if written { &mut self.totals.dead_lettered } else { &mut self.totals.discarded };
        *total = total.saturating_add(1);
    }

    // State writes

    /// Requests a write even without changes. Its success shows that this machine is not fenced.
    pub fn request_write(&mut self) -> WriteTicket {
        self.requested = WriteTicket(self.started.0 + 1);
        self.requested
    }

    pub fn has_write(&self) -> bool {
        self.started == self.durable && self.requested > self.started
    }

    /// All changes since the previous write, once that is durable.
    pub fn poll_write(&mut self) -> Option<ShareState> {
        if !self.has_write() {
            return None;
        }
        self.started = self.requested;
        let (start_offset, changes) = (self.start_offset(), std::mem::take(&mut self.changes));
        let mut batches = PackedRanges::default();
        let changed = changes.within(start_offset..i64::MAX);
        batches.insert(changed.map(|(offsets, batch)| (offsets, batch.clone())).collect());
        // The coordinator stores nothing for a write without any change.
        self.sequence = self.sequence.saturating_add((batches.offsets() > 0).into());
        Some(ShareState {
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset,
            complete_count: self.complete_count().try_into().unwrap_or(i32::MAX),
            totals: self.totals,
            sequence: self.sequence,
            scanned_offset: self.scanned_offset,
            partition_count: self.partition_count,
            batches,
        })
    }

    pub fn on_write_durable(&mut self) {
        self.durable = self.started;
    }

    pub fn is_durable(&self, write: WriteTicket) -> bool {
        write <= self.durable
    }

    /// Whether dropping the machine would lose nothing.
    pub fn is_idle(&self) -> bool {
        let StateIndex { acquired, archiving, .. } = self.index();
        self.is_durable(self.requested) && acquired.len() + archiving.len() == 0
    }

    pub fn totals(&self) -> Totals {
        self.totals
    }

    pub fn stats(&self, end_offset: i64) -> ShareStats {
        let (index, start_offset) = (self.index(), self.start_offset());
        ShareStats {
            start_offset,
            lag: (end_offset - start_offset - self.complete_count()).max(0),
            in_flight: index.acquired.offsets,
            waiting: self.backlog.delayed.offsets() + self.backlog.backing_off.offsets(),
            dead_letter_pending: index.archiving.offsets,
            totals: self.totals,
        }
    }

    fn index(&self) -> &StateIndex {
        &self.records.index
    }

    fn at(&self, offsets: Range<i64>) -> &Unfinished {
        self.records.within(offsets).next().expect("the offsets come from the index").1
    }

    fn start_offset(&self) -> i64 {
        let first = self.records.iter().next().map_or(i64::MAX, |(offsets, _)| offsets.start);
        if bugs::on(Bug::StartPassesWaitingRecord) {
            return first;
        }
        self.backlog.parts().into_iter().filter_map(PackedRanges::start).fold(first, i64::min)
    }

    /// Includes all offsets after the end of the log.
    fn unfinished_count(&self) -> i64 {
        let packed: i64 = self.backlog.parts().into_iter().map(PackedRanges::offsets).sum();
        self.index().offsets + packed
    }

    fn complete_count(&self) -> i64 {
        i64::MAX - self.unfinished_count() - self.start_offset()
    }

    fn is_exhausted(&self, attempts: Attempts) -> bool {
        attempts.failures >= self.settings().delivery_count_limit
    }

    /// Ends a delivery that has failed, or that is still open in `attempts`.
    fn retry(
        &mut self,
        now: Now,
        offsets: Range<i64>,
        attempts: Attempts,
        reason: Option<Arc<str>>,
    ) {
        if self.is_exhausted(attempts.interrupted()) {
            self.archive(offsets, attempts, reason.unwrap_or_else(|| LIMIT_EXCEEDED.into()));
        } else {
            self.back_off(now, offsets, attempts);
        }
    }

    fn archive(&mut self, offsets: Range<i64>, attempts: Attempts, reason: Arc<str>) {
        if self.settings().dead_letter_topic.is_none() {
            self.totals.discarded =
                self.totals.discarded.saturating_add(offsets.end - offsets.start);
            return self.finish(offsets);
        }
        let too_early = bugs::on(Bug::ArchivedBeforeDeadLetter);
        let state = if too_early { DeliveryState::Archived } else { DeliveryState::Archiving };
        let attempts = Attempts { failures: attempts.delivery_count(), ..Attempts::NONE };
        let reason = Some(reason);
        let stored = StateBatch { state, attempts, reason: reason.clone(), ..Default::default() };
        self.store(offsets.clone(), stored);
        let state = State::Archiving { reason, write: self.requested };
        self.records.set(offsets, Unfinished { state, attempts });
    }

    fn finish(&mut self, offsets: Range<i64>) {
        self.records.clear(offsets.clone());
        self.store(offsets, StateBatch::finished());
    }

    fn store(&mut self, offsets: Range<i64>, batch: StateBatch) {
        self.changes.set(offsets, batch);
        self.request_write();
    }

    /// The number of unpacked ranges, and the size of the packed ones.
    #[cfg(test)]
    pub(super) fn footprint(&self) -> (usize, usize) {
        (self.records.iter().count(), self.backlog.bytes())
    }
}
