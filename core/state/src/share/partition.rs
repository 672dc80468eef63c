//! Delivers one partition to one share group, for one leader epoch (Kafka's `SharePartition`).
//!
//! Only unfinished records have an entry, so the start offset is that of the first entry. A change
//! takes effect at once and is never rolled back: the driver retries its write until it is durable,
//! or drops the whole machine.

use super::acknowledgement::{AcknowledgeType, Acknowledgement, Acknowledgements};
use super::range_map::RangeMap;
use super::stored::{DeliveryState, ShareState, StateBatch, Totals};
use super::unfinished::{State, StateIndex, Unfinished};
use crate::bugs::{self, Bug};
use crate::group::Now;
use crate::image::{GroupSettings, ShareSettings};
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::share_fetch_response::AcquiredRecords;

/// With this many ranges delayed or backing off, the leader stops reading ahead.
pub const WAITING_RANGES_MAX: usize = 50_000;
/// How far one batch may exceed the limits of records and locks.
const BATCH_RECORDS_MAX: i64 = 20_000;
/// Kafka's values of the header `__dlq.errors.message`.
const REJECTED: &str = "Offset rejected by client.";
const LIMIT_EXCEEDED: &str = "Offset delivery count exceeded the threshold.";

pub struct SharePartition {
    settings: Arc<GroupSettings>,
    state_epoch: i32,
    leader_epoch: i32,
    totals: Totals,
    records: RangeMap<Unfinished, StateIndex>,
    /// For the next write.
    changes: RangeMap<StateBatch>,
    /// The last write that was requested, started and completed. At most one is in flight.
    requested: WriteTicket,
    started: WriteTicket,
    durable: WriteTicket,
}

/// The sequence number of a state write. The default is always durable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteTicket(pub(super) i64);

impl WriteTicket {
    /// The write that follows a load.
    pub const FIRST: Self = Self(1);
}

/// One ShareFetch's progress through its partitions.
#[derive(Debug, Default)]
pub struct Acquisition {
    pub member: Arc<str>,
    pub records_left: i64,
    /// `record_limit` mode (KIP-1206). Otherwise the last batch is acquired whole.
    pub strict: bool,
    /// A range in `acquired` ends at the first batch boundary after this many records.
    pub batch_size: i64,
    /// Stores the delivery counts, so that an attempt counts even if it crashes the leader.
    pub store_counts: bool,
    /// The write with the current partition's counts.
    pub write: Option<WriteTicket>,
    /// From any partition.
    pub has_records: bool,
    /// From the current partition.
    pub acquired: Vec<AcquiredRecords>,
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
    /// `state` must have a start offset. Back-off times are not stored, so they start again.
    pub fn new(now: Now, settings: Arc<GroupSettings>, state: ShareState) -> Self {
        debug_assert!(state.start_offset >= 0, "the offset reset was not applied");
        let mut this = Self {
            settings,
            state_epoch: state.state_epoch,
            leader_epoch: state.leader_epoch,
            totals: state.totals,
            records: RangeMap::default(),
            changes: RangeMap::default(),
            requested: WriteTicket::FIRST,
            started: WriteTicket::default(),
            durable: WriteTicket::default(),
        };
        this.records.set(state.start_offset..i64::MAX, Unfinished::UNREAD);
        if bugs::on(Bug::DelayForgottenAtFailover) {
            this.records.set(state.start_offset..state.end_offset(), Unfinished::DUE);
        }
        for (offsets, StateBatch { state, delivery_count, reason }) in state.batches {
            let state = match state {
                DeliveryState::Available if delivery_count == 0 => State::Unread,
                // The last attempt ended with its leader, which is handled as an expired lock.
                DeliveryState::Available
                    if delivery_count >= this.settings().delivery_count_limit =>
                {
                    State::Acquired { member: "".into(), until_mono_ms: now.mono_ms }
                }
                DeliveryState::Available => this.after_failure(now, delivery_count),
                DeliveryState::Archiving => State::Archiving { reason, write: this.durable },
                DeliveryState::Acknowledged | DeliveryState::Archived => {
                    this.records.clear(offsets);
                    continue;
                }
            };
            this.records.set(offsets, Unfinished { state, delivery_count });
        }
        this
    }

    pub fn settings(&self) -> &ShareSettings {
        &self.settings.share
    }

    /// Applies the current settings, fires the due timers, and counts deleted records as lost.
    /// Locked records stay, because their consumer may still accept them.
    pub fn advance(&mut self, now: Now, settings: &Arc<GroupSettings>, log_start: i64) {
        if !Arc::ptr_eq(settings, &self.settings) {
            let header_changed = settings.share.delay_header != self.settings().delay_header;
            self.settings = settings.clone();
            while header_changed && let Some(offsets) = self.index().delayed.first_due(i64::MAX) {
                self.records.set(offsets, Unfinished::UNREAD);
            }
        }
        while let Some(offsets) = self.index().acquired.first_due(now.mono_ms) {
            self.release(now, offsets.clone(), self.at(offsets).delivery_count, None);
        }
        while let Some(offsets) = self.index().backing_off.first_due(now.mono_ms) {
            let delivery_count = self.at(offsets.clone()).delivery_count;
            self.records.set(offsets, Unfinished { state: State::Available, delivery_count });
        }
        while let Some(offsets) = self.index().delayed.first_due(now.wall_ms) {
            self.records.set(offsets, Unfinished::DUE);
        }
        self.totals.lost = self.totals.lost.saturating_add(self.skip(0..log_start));
    }

    /// The monotonic time of the next timer.
    pub fn next_deadline(&self, now: Now) -> Option<i64> {
        let StateIndex { acquired, backing_off, delayed, .. } = self.index();
        let due = delayed.deadline().map(|at| at.saturating_add(now.mono_ms - now.wall_ms));
        [acquired.deadline(), backing_off.deadline(), due].into_iter().flatten().min()
    }

    // Acquiring

    /// The lowest offset that a fetch could acquire. It may be at the end of the log.
    pub fn next_fetch_offset(&self) -> Option<i64> {
        let available = self.index().available.iter().next().map(|offsets| offsets.start);
        available.into_iter().chain(self.next_unread()).min().filter(|_| self.free_locks() > 0)
    }

    /// Where to look for delayed records without acquiring any.
    pub fn next_scan_offset(&self) -> Option<i64> {
        let has_room = self.records.len() < 2 * WAITING_RANGES_MAX;
        self.next_unread().filter(|_| has_room && self.settings().delay_header.is_some())
    }

    pub fn is_waiting_limit_reached(&self) -> bool {
        self.index().delayed.len() + self.index().backing_off.len() >= WAITING_RANGES_MAX
    }

    /// Finishes offsets that have nothing to deliver: markers, aborted batches and gaps. Returns
    /// their number.
    pub fn skip(&mut self, mut offsets: Range<i64>) -> i64 {
        let is_idle =
            |r: &Unfinished| !matches!(r.state, State::Acquired { .. } | State::Archiving { .. });
        let mut skipped = 0;
        while let Some((range, record)) = self.records.next_in(&mut offsets, is_idle) {
            skipped += range.end - range.start;
            self.finish(range, DeliveryState::Archived, record.delivery_count);
        }
        skipped
    }

    /// The header to read from a batch before it can be acquired, for [`Self::schedule`].
    pub fn unread_delay_header(&self, batch: Range<i64>) -> Option<&str> {
        let header = self.settings().delay_header.as_deref()?;
        let is_unread = self.records.within(batch).any(|(_, record)| record.is_unread());
        (is_unread && !self.is_waiting_limit_reached()).then_some(header)
    }

    /// `due_times` has the offset and due time of the batch's delayed records, in offset order.
    pub fn schedule(&mut self, now: Now, mut batch: Range<i64>, due_times: &[(i64, i64)]) {
        let mut due_times = due_times.iter().filter(|(_, due)| *due > now.wall_ms).peekable();
        while let Some((mut unread, _)) = self.records.next_in(&mut batch, Unfinished::is_unread) {
            while let Some(&(offset, until_wall_ms)) = due_times.next_if(|d| d.0 < unread.end) {
                if self.is_waiting_limit_reached() {
                    return;
                }
                if offset >= unread.start {
                    self.records.set(unread.start..offset, Unfinished::DUE);
                    unread.start = offset + 1;
                    let state = State::Delayed { until_wall_ms };
                    self.records.set(offset..unread.start, Unfinished { state, delivery_count: 0 });
                }
            }
            self.records.set(unread, Unfinished::DUE);
        }
    }

    /// Locks available records of one committed batch, and returns whether there were any. The
    /// fetch continues at [`Self::next_fetch_offset`] while it has `records_left`.
    ///
    /// A record's last attempt is delivered alone. Otherwise a record that crashes its consumer
    /// would use up the attempts of all records that are fetched with it.
    pub fn acquire(&mut self, now: Now, fetch: &mut Acquisition, mut batch: Range<i64>) -> bool {
        let settings = self.settings();
        let until_mono_ms = now.mono_ms + i64::from(settings.lock_duration_ms);
        let alone_from = settings.delivery_count_limit.max(3);
        let no_delays = settings.delay_header.is_none();
        let is_ready = |r: &Unfinished| r.state == State::Available || no_delays && r.is_unread();
        let mut room = fetch.records_left.min(self.free_locks());
        if room > 0 && !fetch.strict {
            room = BATCH_RECORDS_MAX;
        }
        let mut acquired = false;
        while let Some((mut offsets, record)) = self.records.next_in(&mut batch, is_ready) {
            let delivery_count = record.delivery_count.saturating_add(1);
            if delivery_count >= alone_from {
                (room, fetch.records_left) = (room.min((!fetch.has_records).into()), 0);
            }
            if room <= 0 {
                break;
            }
            offsets.end = offsets.end.min(offsets.start + room);
            room -= offsets.end - offsets.start;
            fetch.add(offsets.clone(), delivery_count);
            if fetch.store_counts {
                self.store(offsets.clone(), DeliveryState::Available, delivery_count, None);
                fetch.write = Some(self.requested);
            }
            let state = State::Acquired { member: fetch.member.clone(), until_mono_ms };
            self.records.set(offsets, Unfinished { state, delivery_count });
            acquired = true;
        }
        acquired
    }

    // Acknowledging

    /// Applies all acknowledgements or none. The response must wait for the returned write.
    pub fn acknowledge(
        &mut self,
        now: Now,
        member: &str,
        acknowledgements: Acknowledgements,
    ) -> Result<WriteTicket> {
        acknowledgements.0.iter().try_for_each(|a| self.check_locks(member, a))?;
        let only_renews = acknowledgements.0.iter().all(|a| a.kind == AcknowledgeType::Renew);
        for Acknowledgement { mut offsets, kind, reason } in acknowledgements.0 {
            while let Some((range, Unfinished { delivery_count, .. })) =
                self.records.next_in(&mut offsets, |record| holds_lock(member, record))
            {
                match kind {
                    AcknowledgeType::Gap => {
                        self.finish(range, DeliveryState::Archived, delivery_count);
                    }
                    AcknowledgeType::Accept => {
                        self.finish(range, DeliveryState::Acknowledged, delivery_count);
                    }
                    AcknowledgeType::Release => {
                        self.release(now, range, delivery_count, reason.clone());
                    }
                    AcknowledgeType::Reject => {
                        let reason = reason.clone().unwrap_or_else(|| REJECTED.into());
                        self.archive(range, delivery_count, reason);
                    }
                    AcknowledgeType::Renew => {
                        let until_mono_ms =
                            now.mono_ms + i64::from(self.settings().lock_duration_ms);
                        let state = State::Acquired { member: member.into(), until_mono_ms };
                        self.records.set(range, Unfinished { state, delivery_count });
                    }
                }
            }
        }
        if bugs::on(Bug::ShareAckBeforeDurable) {
            return Ok(self.started);
        }
        Ok(if only_renews { WriteTicket::default() } else { self.requested })
    }

    /// Releases the locks of a member whose session has ended.
    pub fn release_member(&mut self, now: Now, member: &str) -> WriteTicket {
        let locks = self.index().acquired.iter();
        let held: Vec<_> =
            locks.filter(|lock| self.at(lock.clone()).is_locked_by(member)).collect();
        let mut write = WriteTicket::default();
        for offsets in held {
            self.release(now, offsets.clone(), self.at(offsets).delivery_count, None);
            write = self.requested;
        }
        write
    }

    // Dead letters

    /// The offset, delivery count and reason of each record whose dead letter is due.
    pub fn dead_letters(&self) -> impl Iterator<Item = (i64, i16, Option<Arc<str>>)> {
        let due =
            self.index().archiving.iter().map_while(|offsets| match self.at(offsets.clone()) {
                Unfinished { state: State::Archiving { reason, write }, delivery_count }
                    if self.is_durable(*write) =>
                {
                    Some(offsets.map(|offset| (offset, *delivery_count, reason.clone())))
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
        self.finish(offsets, DeliveryState::Archived, record.delivery_count);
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
        let batches = changes.within(start_offset..i64::MAX);
        Some(ShareState {
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset,
            complete_count: self.complete_count().try_into().unwrap_or(i32::MAX),
            totals: self.totals,
            batches: batches.map(|(offsets, batch)| (offsets, batch.clone())).collect(),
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
        let StateIndex { acquired, backing_off, archiving, .. } = self.index();
        self.is_durable(self.requested) && acquired.len() + backing_off.len() + archiving.len() == 0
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
            waiting: index.delayed.offsets + index.backing_off.offsets,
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
        let first = self.records.iter().find(|(_, record)| {
            !(matches!(record.state, State::Delayed { .. })
                && bugs::on(Bug::StartPassesWaitingRecord))
        });
        first.map_or(i64::MAX, |(offsets, _)| offsets.start)
    }

    fn complete_count(&self) -> i64 {
        i64::MAX - self.index().offsets - self.start_offset()
    }

    fn next_unread(&self) -> Option<i64> {
        let first = self.index().unread.iter().next()?;
        (!self.is_waiting_limit_reached()).then_some(first.start)
    }

    /// Pending dead letters count as locks, which bounds them while their topic is unavailable.
    fn free_locks(&self) -> i64 {
        let used = self.index().acquired.offsets + self.index().archiving.offsets;
        self.settings().record_locks_max as i64 - used
    }

    fn check_locks(&self, member: &str, acknowledgement: &Acknowledgement) -> Result<()> {
        let Acknowledgement { offsets, kind, .. } = acknowledgement;
        if *kind == AcknowledgeType::Renew && !self.settings().renew_enabled {
            let message = "The group's share.renew.acknowledge.enable is false.";
            return Err(Error::new(Code::INVALID_RECORD_STATE, message));
        }
        let mut next = offsets.start;
        for (range, record) in self.records.within(offsets.clone()) {
            if range.start != next || !holds_lock(member, record) {
                break;
            }
            next = range.end;
        }
        // Clients also report gaps that the leader has already skipped.
        if next == offsets.end || *kind == AcknowledgeType::Gap {
            return Ok(());
        }
        let message = format!(
            "This member does not hold the lock of offset {next}. The lock may have expired \
             (share.record.lock.duration.ms is {}), or the leader may have changed.",
            self.settings().lock_duration_ms
        );
        Err(Error::new(Code::INVALID_RECORD_STATE, message))
    }

    fn release(
        &mut self,
        now: Now,
        offsets: Range<i64>,
        delivery_count: i16,
        reason: Option<Arc<str>>,
    ) {
        if delivery_count >= self.settings().delivery_count_limit {
            let reason = reason.unwrap_or_else(|| LIMIT_EXCEEDED.into());
            return self.archive(offsets, delivery_count, reason);
        }
        let state = self.after_failure(now, delivery_count);
        self.records.set(offsets.clone(), Unfinished { state, delivery_count });
        self.store(offsets, DeliveryState::Available, delivery_count, None);
    }

    fn after_failure(&self, now: Now, delivery_count: i16) -> State {
        let ShareSettings { retry_backoff_ms, retry_backoff_max_ms, .. } = *self.settings();
        let doubled_ms = retry_backoff_ms.saturating_mul(1 << (delivery_count - 1).clamp(0, 32));
        match doubled_ms.min(retry_backoff_max_ms) {
            0 => State::Available,
            backoff_ms => State::BackingOff { until_mono_ms: now.mono_ms + backoff_ms },
        }
    }

    fn archive(&mut self, offsets: Range<i64>, delivery_count: i16, reason: Arc<str>) {
        if self.settings().dead_letter_topic.is_none() {
            self.totals.discarded =
                self.totals.discarded.saturating_add(offsets.end - offsets.start);
            return self.finish(offsets, DeliveryState::Archived, delivery_count);
        }
        let too_early = bugs::on(Bug::ArchivedBeforeDeadLetter);
        let stored = if too_early { DeliveryState::Archived } else { DeliveryState::Archiving };
        self.store(offsets.clone(), stored, delivery_count, Some(reason.clone()));
        let state = State::Archiving { reason: Some(reason), write: self.requested };
        self.records.set(offsets, Unfinished { state, delivery_count });
    }

    fn finish(&mut self, offsets: Range<i64>, state: DeliveryState, delivery_count: i16) {
        self.records.clear(offsets.clone());
        self.store(offsets, state, delivery_count, None);
    }

    fn store(
        &mut self,
        offsets: Range<i64>,
        state: DeliveryState,
        delivery_count: i16,
        reason: Option<Arc<str>>,
    ) {
        self.changes.set(offsets, StateBatch { state, delivery_count, reason });
        self.request_write();
    }
}

fn holds_lock(member: &str, record: &Unfinished) -> bool {
    record.is_locked_by(member)
        || bugs::on(Bug::ExpiredLockAcknowledged) && matches!(record.state, State::Acquired { .. })
}

impl Acquisition {
    fn add(&mut self, offsets: Range<i64>, delivery_count: i16) {
        self.records_left -= offsets.end - offsets.start;
        self.has_records = true;
        let (first_offset, last_offset) = (offsets.start, offsets.end - 1);
        match self.acquired.last_mut() {
            Some(previous)
                if previous.last_offset + 1 == first_offset
                    && previous.delivery_count == delivery_count
                    && (self.batch_size <= 0
                        || first_offset - previous.first_offset < self.batch_size) =>
            {
                previous.last_offset = last_offset;
            }
            _ => self.acquired.push(AcquiredRecords {
                first_offset,
                last_offset,
                delivery_count,
                ..Default::default()
            }),
        }
    }
}
