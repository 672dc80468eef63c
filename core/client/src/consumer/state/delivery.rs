//! Delivers records to the application, as record sets or borrowed batches.
//!
//! The caller decodes a fetch without the lock. It is requeued or delivered only if its cursor's
//! version has not changed meanwhile.

use super::{ConsumerState, Done};
use crate::config::ConsumerConfig;
use crate::consumer::borrowed_batch::{BorrowedBatch, TakenCounter};
use crate::consumer::queue::{CompletedFetch, LeasedFetch, QueueItem};
use crate::consumer::records::{Corruption, RecordSet};
use crate::consumer::{Event, cursor::FetchPosition};
use crate::types::TopicPartition;
use std::sync::Arc;
use wellhead_base::limits::FETCH_DECOMPRESSED_BYTES;

/// The result of `Consumer::ready`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ready {
    /// Fewer records than requested are available, and no event.
    No,
    /// `next_event` will return an event.
    Event,
    /// The requested records are available, or no more can follow yet: the buffer is full, or an
    /// event is next.
    Records,
}

/// A `Ready` value, or a fetch to decode first.
pub(crate) enum Readiness {
    Known(Ready),
    /// The fetch and its queue index.
    NeedsDecoding(usize, CompletedFetch),
}

impl ConsumerState {
    /// Checks whether `records` records or an event are available.
    pub fn readiness(&mut self, records: usize, cfg: &ConsumerConfig) -> Readiness {
        self.end_leases();
        if !self.queue.events.is_empty()
            || matches!(self.queue.items.front(), Some(QueueItem::Error(_)))
        {
            return Readiness::Known(Ready::Event);
        }

        let backpressure = self.queue.errors > 0 || self.has_backpressure(cfg);
        if self.queue.items.is_empty() || self.queue.records < records && !backpressure {
            return Readiness::Known(Ready::No);
        }

        // The header counts suffice, but they include aborted records and those before the fetch
        // offset.
        let mut seen = self.queue.decoded;
        while seen.records < records && seen.decompressed_bytes < FETCH_DECOMPRESSED_BYTES {
            match self.queue.items.get(seen.items) {
                None => {
                    return Readiness::Known(if backpressure { Ready::Records } else { Ready::No });
                }
                Some(QueueItem::Error(_)) => break,
                Some(QueueItem::Eof { .. }) => seen.records += 1,
                Some(QueueItem::CompletedFetch(l)) if l.needs_decoding() => {
                    self.queue.decoded = seen;
                    match self.take_out(seen.items) {
                        Some(QueueItem::CompletedFetch(l)) => {
                            return Readiness::NeedsDecoding(seen.items, l);
                        }
                        _ => break,
                    }
                }
                // Its decoded part must be consumed first.
                Some(QueueItem::CompletedFetch(l))
                    if l.fetched.is_some() || l.corruption.is_some() =>
                {
                    break;
                }
                Some(QueueItem::CompletedFetch(l)) => {
                    seen.records += l.decoded_records();
                    seen.decompressed_bytes += l.decompressed_bytes;
                }
            }
            seen.items += 1;
        }

        Readiness::Known(Ready::Records)
    }

    /// Whether a full buffer has stopped fetching for any partition.
    fn has_backpressure(&self, cfg: &ConsumerConfig) -> bool {
        let full = self.resumes_below > 0 || self.queue.bytes >= cfg.queued_bytes_max;
        full || self.queue.records >= cfg.queued_records_min / 2
            && self
                .cursors
                .values()
                .any(|c| c.resumes_below > 0 || c.queued_records >= cfg.queued_records_min)
    }

    /// Requeues a decoded fetch.
    pub fn put_in(&mut self, at: usize, fetch: CompletedFetch) {
        let Some(c) = self.cursors.get_mut(&fetch.tp).filter(|c| c.version == fetch.version) else {
            return;
        };
        c.queued_records += fetch.records;
        c.queued_bytes += fetch.bytes;
        self.queue.put(at, QueueItem::CompletedFetch(fetch));
    }

    fn take_out(&mut self, at: usize) -> Option<QueueItem> {
        let item = self.queue.take(at)?;
        if let QueueItem::CompletedFetch(l) = &item
            && let Some(c) = self.cursors.get_mut(&l.tp).filter(|c| c.version == l.version)
        {
            c.queued_records = c.queued_records.saturating_sub(l.records);
            c.queued_bytes = c.queued_bytes.saturating_sub(l.bytes);
        }
        Some(item)
    }

    /// Ends the leases and dequeues the next item.
    pub fn pop(&mut self) -> Option<QueueItem> {
        self.end_leases();
        let item = self.take_out(0)?;
        if let QueueItem::Eof { tp, offset, .. } = &item
            && let Some(c) = self.cursors.get_mut(tp)
        {
            c.eof_delivered = *offset;
        }
        Some(item)
    }

    /// Dequeues the first item if it has records. Does not end leases.
    pub fn pop_fetch(&mut self) -> Option<CompletedFetch> {
        match self.queue.items.front()? {
            QueueItem::CompletedFetch(_) => self
                .take_out(0)
                .and_then(|i| if let QueueItem::CompletedFetch(l) = i { Some(l) } else { None }),
            _ => None,
        }
    }

    /// Dequeues all priority events.
    pub fn take_events(&mut self) -> Vec<Event> {
        let events = std::mem::take(&mut self.queue.events);
        events.into_iter().map(|e| self.on_event_delivered(e)).collect()
    }

    /// Dequeues one priority event. Does not end leases.
    pub fn next_priority_event(&mut self) -> Option<Event> {
        let event = self.queue.events.pop_front()?;
        Some(self.on_event_delivered(event))
    }

    /// Dequeues the next event, including an EOF or error with no records before it.
    pub fn next_event(&mut self) -> Option<Event> {
        if let Some(e) = self.next_priority_event() {
            return Some(e);
        }
        self.end_leases();
        match self.queue.items.front()? {
            QueueItem::CompletedFetch(_) => None,
            _ => self.pop().and_then(event_of),
        }
    }

    /// Delivers up to `max` decoded records, and requeues the rest.
    pub fn deliver(
        &mut self,
        mut fetch: CompletedFetch,
        max: usize,
        done: Done,
        cfg: &ConsumerConfig,
        now_ms: impl FnOnce() -> i64,
        out: &mut Vec<Event>,
    ) -> usize {
        if !self.is_deliverable(&fetch) {
            return 0;
        }
        let mut delivered = 0;
        while delivered < max {
            let Some(head) = fetch.take_front(max - delivered) else { break };
            delivered += head.len();
            self.record_delivered(&fetch.tp, &head, cfg.auto_store.then_some(done));
            out.push(Event::Records(head));
        }
        // Also without records: a trailing marker would otherwise show as consumer lag forever.
        let store = cfg.auto_store.then_some(done);
        self.put_back(fetch, store, Some((now_ms, cfg.fetch_error_backoff_ms)));
        delivered
    }

    /// Leases the first decoded set. None if there is none or the fetch is outdated.
    pub fn lease(&mut self, fetch: CompletedFetch, cfg: &ConsumerConfig) -> Option<BorrowedBatch> {
        self.end_leases();
        if !self.is_deliverable(&fetch) {
            return None;
        }
        let (first, set) = (Arc::new(TakenCounter::default()), fetch.sets.front()?.clone());
        self.release_backpressure(&fetch.tp);
        self.leases.push(LeasedFetch {
            fetch,
            first: first.clone(),
            more: Vec::new(),
            seen: 1,
            auto_store: cfg.auto_store,
        });
        Some(BorrowedBatch::new(set, first))
    }
    /// Leases up to `max` decoded records, in addition to the current leases.
    pub fn lease_more(
        &mut self,
        mut fetch: CompletedFetch,
        max: usize,
        cfg: &ConsumerConfig,
    ) -> Vec<BorrowedBatch> {
        let (mut batches, mut counters, mut n) = (Vec::new(), Vec::new(), 0);
        if !self.is_deliverable(&fetch) {
            return batches;
        }
        while n < max && batches.len() < fetch.sets.len() {
            let at = batches.len();
            if fetch.sets[at].len() > max - n {
                let head = fetch.sets[at].split_to(max - n);
                fetch.sets.insert(at, head);
            }
            n += fetch.sets[at].len();
            let counter = Arc::new(TakenCounter::default());
            batches.push(BorrowedBatch::new(fetch.sets[at].clone(), counter.clone()));
            counters.push(counter);
        }
        let mut counters = counters.into_iter();
        match counters.next() {
            None => self.put_in(0, fetch),
            Some(first) => {
                self.release_backpressure(&fetch.tp);
                self.leases.push(LeasedFetch {
                    fetch,
                    first,
                    more: counters.collect(),
                    seen: 1,
                    auto_store: cfg.auto_store,
                });
            }
        }
        batches
    }

    /// Ends all leases. Taken records count as delivered, and the rest is requeued.
    pub fn end_leases(&mut self) {
        if self.leases.len() < 2 {
            // The fast path for record-by-record readers.
            if let Some(leased) = self.leases.pop() {
                leased.end();
                let (fetch, store) = self.settle_lease(leased);
                self.put_back(fetch, store, None::<(fn() -> i64, i64)>);
            }
            return;
        }
        let leased = std::mem::take(&mut self.leases);
        // End all leases first, so that a later one cannot advance past a gap.
        for l in &leased {
            l.end();
        }
        let left: Vec<_> = leased.into_iter().map(|l| self.settle_lease(l)).collect();
        // In reverse, because each goes to the front.
        for (fetch, store) in left.into_iter().rev() {
            self.put_back(fetch, store, None::<(fn() -> i64, i64)>);
        }
    }
    /// Accounts for the records taken from an ended lease. Returns the rest, and whether to store
    /// the offset.
    fn settle_lease(&mut self, leased: LeasedFetch) -> (CompletedFetch, Option<Done>) {
        let LeasedFetch { mut fetch, first, more, auto_store, .. } = leased;
        let mut delivered = 0;
        if self.cursors.get(&fetch.tp).is_some_and(|c| c.version == fetch.version) {
            for counter in std::iter::once(first).chain(more) {
                let (n, whole) = (counter.count(), fetch.sets.front().map_or(0, RecordSet::len));
                if n > 0
                    && let Some(head) = fetch.take_front(n)
                {
                    delivered += head.len();
                    self.record_delivered(&fetch.tp, &head, auto_store.then_some(Done::Given));
                }
                if n < whole {
                    break;
                }
            }
        }
        (fetch, (auto_store && delivered > 0).then_some(Done::Given))
    }

    /// Whether borrowed records were taken since the last call.
    pub(super) fn leases_advanced(&mut self) -> bool {
        let mut moved = false;
        for l in &mut self.leases {
            let n = l.count();
            moved |= n > l.seen;
            l.seen = l.seen.max(n);
        }
        moved
    }

    /// Whether no records or events are pending.
    pub fn idle(&self) -> bool {
        self.queue.is_empty() && self.leases.is_empty()
    }

    fn is_deliverable(&self, fetch: &CompletedFetch) -> bool {
        self.cursors.get(&fetch.tp).is_some_and(|c| c.version == fetch.version && c.is_fetchable())
    }

    /// Advances the position past `records`.
    fn record_delivered(&mut self, tp: &TopicPartition, records: &RecordSet, done: Option<Done>) {
        self.delivered += records.len() as u64;
        let Some(c) = self.cursors.get_mut(tp) else { return };
        c.delivered += records.len() as u64;
        c.halt = c.halt.filter(|h| h.at > records.last_offset());
        c.position = records.last_offset() + 1;
        c.next = c.position;
        c.leader_epoch = records.leader_epoch;
        if let Some(done) = done {
            self.store_position(tp, done);
        }
    }

    /// Resumes fetching if the queue has drained enough.
    fn release_backpressure(&mut self, tp: &TopicPartition) {
        if self.queue.bytes < self.resumes_below {
            (self.resumes_below, self.capacity_freed) = (0, true);
        }
        if let Some(c) = self.cursors.get_mut(tp).filter(|c| c.queued_records < c.resumes_below) {
            (c.resumes_below, self.capacity_freed) = (0, true);
        }
    }

    /// Requeues the rest of a fetch at the front. If it is exhausted, `store` applies to its end
    /// offset.
    fn put_back(
        &mut self,
        mut fetch: CompletedFetch,
        store: Option<Done>,
        clock: Option<(impl FnOnce() -> i64, i64)>,
    ) {
        if self.cursors.get(&fetch.tp).is_none_or(|c| c.version != fetch.version) {
            return;
        }
        if fetch.is_exhausted() {
            if let Some(corruption) = fetch.corruption.take_if(|_| clock.is_some())
                && let Some((now_ms, backoff_ms)) = clock
            {
                return self.halt_on_corruption(&fetch, corruption, now_ms(), backoff_ms);
            }
            if fetch.corruption.is_none() {
                let Some(c) = self.cursors.get_mut(&fetch.tp) else { return };
                // Also skip offsets without records: compacted ones and transaction markers.
                if fetch.extent.offset_next >= c.position {
                    (c.position, c.leader_epoch) =
                        (fetch.extent.offset_next, fetch.extent.leader_epoch);
                }
                c.next = c.position;
                if let Some(done) = store {
                    self.store_position(&fetch.tp, done);
                }
                return self.release_backpressure(&fetch.tp);
            }
        }
        let tp = fetch.tp.clone();
        self.put_in(0, fetch);
        self.release_backpressure(&tp);
    }

    /// Discards the partition's later data, reports the corruption once, and refetches after a
    /// backoff.
    fn halt_on_corruption(
        &mut self,
        fetch: &CompletedFetch,
        corruption: Corruption,
        now_ms: i64,
        backoff_ms: i64,
    ) {
        let version = self.next_version();
        let is_new = self.cursors.get_mut(&fetch.tp).is_some_and(|c| {
            c.rewind(version);
            debug_assert!(
                matches!(c.fetch_position, FetchPosition::At(_)),
                "a fetched partition has a position"
            );
            c.record_halt(
                corruption.at,
                corruption.resume_offset,
                corruption.error.code,
                now_ms,
                backoff_ms,
            )
        });
        self.purge_orphans();
        if is_new {
            self.queue.put(
                0,
                QueueItem::Error(corruption.error.at(
                    fetch.tp.topic.clone(),
                    fetch.tp.partition,
                    corruption.at,
                )),
            );
        }
    }
}

/// Converts an EOF or an error to an event.
pub(crate) fn event_of(item: QueueItem) -> Option<Event> {
    match item {
        QueueItem::CompletedFetch(_) => None,
        QueueItem::Eof { tp, offset, .. } => {
            Some(Event::PartitionEof { topic: tp.topic, partition: tp.partition, offset })
        }
        QueueItem::Error(e) => Some(Event::Error(e)),
    }
}
