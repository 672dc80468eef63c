//! Handing records out: whole, or as loans that are taken record by record. Pure but for the
//! opening of batches, which the driver does without the lock.
//!
//! Invariant: what is taken out to be opened is put back, or given, only as long as its partition's
//! version stands.

use super::{Done, State};
use crate::config::ConsumerConfig;
use crate::consumer::loan::{Loan, Taken};
use crate::consumer::queue::{Item, Lent, Load};
use crate::consumer::records::{Damage, RecordSet};
use crate::consumer::{Event, cursor::Place};
use crate::types::TopicPartition;
use std::sync::Arc;
use wellhead_base::limits::FETCH_DECOMPRESSED_BYTES;

/// What waits for the application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ready {
    /// Fewer records than were asked for, and nothing else.
    No,
    /// `next_event` has something.
    Event,
    /// As many records as were asked for, or as many as come before something else: memory is full,
    /// or an event is behind them.
    Records,
}

/// As `Ready`, or what must be looked into before.
pub(crate) enum Look {
    Told(Ready),
    /// The load at this place of the queue.
    Open(usize, Load),
}

impl State {
    /// Whether `records` are there, or something wants the application before.
    pub fn look(&mut self, records: usize, cfg: &ConsumerConfig) -> Look {
        self.recall();
        if !self.queue.events.is_empty() || matches!(self.queue.items.front(), Some(Item::Error(_)))
        {
            return Look::Told(Ready::Event);
        }
        let held_back = self.queue.errors > 0 || self.holds_back(cfg);
        if self.queue.items.is_empty() || self.queue.records < records && !held_back {
            return Look::Told(Ready::No);
        }
        // Enough by what the batches say of themselves. Some of it may be aborted, or before what
        // was asked for.
        let mut seen = self.queue.seen;
        while seen.records < records && seen.opened < FETCH_DECOMPRESSED_BYTES {
            match self.queue.items.get(seen.items) {
                None => return Look::Told(if held_back { Ready::Records } else { Ready::No }),
                Some(Item::Error(_)) => break,
                Some(Item::Eof { .. }) => seen.records += 1,
                Some(Item::Load(l)) if l.is_shut() => {
                    self.queue.seen = seen;
                    match self.take_out(seen.items) {
                        Some(Item::Load(l)) => return Look::Open(seen.items, l),
                        _ => break,
                    }
                }
                // The rest of it comes behind what is open.
                Some(Item::Load(l)) if l.fetched.is_some() || l.damage.is_some() => break,
                Some(Item::Load(l)) => {
                    seen.records += l.open_records();
                    seen.opened += l.opened;
                }
            }
            seen.items += 1;
        }
        Look::Told(Ready::Records)
    }

    /// Whether nothing more is fetched of some partition before records are taken.
    fn holds_back(&self, cfg: &ConsumerConfig) -> bool {
        let full = self.resumes_below > 0 || self.queue.bytes >= cfg.queued_bytes_max;
        full || self.queue.records >= cfg.queued_records_min / 2
            && self
                .cursors
                .values()
                .any(|c| c.resumes_below > 0 || c.queued_records >= cfg.queued_records_min)
    }

    /// Puts a load back that was opened.
    pub fn put_in(&mut self, at: usize, load: Load) {
        let Some(c) = self.cursors.get_mut(&load.tp).filter(|c| c.version == load.version) else {
            return;
        };
        c.queued_records += load.records;
        c.queued_bytes += load.bytes;
        self.queue.put(at, Item::Load(load));
    }

    fn take_out(&mut self, at: usize) -> Option<Item> {
        let item = self.queue.take(at)?;
        if let Item::Load(l) = &item
            && let Some(c) = self.cursors.get_mut(&l.tp).filter(|c| c.version == l.version)
        {
            c.queued_records = c.queued_records.saturating_sub(l.records);
            c.queued_bytes = c.queued_bytes.saturating_sub(l.bytes);
        }
        Some(item)
    }

    /// The next thing that is no event, taken off the queue.
    pub fn pop(&mut self) -> Option<Item> {
        self.recall();
        let item = self.take_out(0)?;
        if let Item::Eof { tp, offset, .. } = &item
            && let Some(c) = self.cursors.get_mut(tp)
        {
            c.eof_given = *offset;
        }
        Some(item)
    }

    /// What is first, taken off, where that is records. Loans go on.
    pub fn pop_load(&mut self) -> Option<Load> {
        match self.queue.items.front()? {
            Item::Load(_) => {
                self.take_out(0).and_then(|i| if let Item::Load(l) = i { Some(l) } else { None })
            }
            _ => None,
        }
    }

    /// All events that come before records, taken off.
    pub fn take_events(&mut self) -> Vec<Event> {
        let events = std::mem::take(&mut self.queue.events);
        events.into_iter().map(|e| self.told(e)).collect()
    }

    /// The next of the events that come before all records, taken off. Loans go on.
    pub fn next_urgent(&mut self) -> Option<Event> {
        let event = self.queue.events.pop_front()?;
        Some(self.told(event))
    }

    /// The next event, taken off; the end of a partition is one when no record is before it.
    pub fn next_event(&mut self) -> Option<Event> {
        if let Some(e) = self.next_urgent() {
            return Some(e);
        }
        self.recall();
        match self.queue.items.front()? {
            Item::Load(_) => None,
            _ => self.pop().and_then(event_of),
        }
    }

    /// Gives up to `max` records of a load that was read, and puts the rest back.
    pub fn give(
        &mut self,
        mut load: Load,
        max: usize,
        done: Done,
        cfg: &ConsumerConfig,
        now_ms: impl FnOnce() -> i64,
        out: &mut Vec<Event>,
    ) -> usize {
        if !self.gives(&load) {
            return 0;
        }
        let mut given = 0;
        while given < max {
            let Some(head) = load.cut(max - given) else { break };
            given += head.len();
            self.gave(&load.tp, &head, cfg.auto_store.then_some(done));
            out.push(Event::Records(head));
        }
        let store = (cfg.auto_store && given > 0).then_some(done);
        self.put_back(load, store, Some((now_ms, cfg.fetch_error_backoff_ms)));
        given
    }

    /// Lends the first set of a load that was read, whole. None where there is none, or nothing of
    /// this partition is given out any more.
    pub fn lend(&mut self, load: Load, cfg: &ConsumerConfig) -> Option<Loan> {
        self.recall();
        if !self.gives(&load) {
            return None;
        }
        let (first, set) = (Arc::new(Taken::default()), load.sets.front()?.clone());
        self.look_for_room(&load.tp);
        self.lent.push(Lent {
            load,
            first: first.clone(),
            more: Vec::new(),
            seen: 1,
            auto_store: cfg.auto_store,
        });
        Some(Loan::new(set, first))
    }
    /// Lends sets of a load that was read beside what is lent already: at most `max` records.
    pub fn lend_more(&mut self, mut load: Load, max: usize, cfg: &ConsumerConfig) -> Vec<Loan> {
        let (mut loans, mut counters, mut n) = (Vec::new(), Vec::new(), 0);
        if !self.gives(&load) {
            return loans;
        }
        while n < max && loans.len() < load.sets.len() {
            let at = loans.len();
            if load.sets[at].len() > max - n {
                let head = load.sets[at].split_to(max - n);
                load.sets.insert(at, head);
            }
            n += load.sets[at].len();
            let counter = Arc::new(Taken::default());
            loans.push(Loan::new(load.sets[at].clone(), counter.clone()));
            counters.push(counter);
        }
        let mut counters = counters.into_iter();
        match counters.next() {
            None => self.put_in(0, load),
            Some(first) => {
                self.look_for_room(&load.tp);
                self.lent.push(Lent {
                    load,
                    first,
                    more: counters.collect(),
                    seen: 1,
                    auto_store: cfg.auto_store,
                });
            }
        }
        loans
    }

    /// Ends the loans: what was taken of them is given, the rest is queued.
    pub fn recall(&mut self) {
        if self.lent.len() < 2 {
            // Who reads record by record has one at a time.
            if let Some(lent) = self.lent.pop() {
                lent.end();
                let (load, store) = self.settle_loan(lent);
                self.put_back(load, store, None::<(fn() -> i64, i64)>);
            }
            return;
        }
        let lent = std::mem::take(&mut self.lent);
        // All are ended first, that none goes on behind a gap.
        for l in &lent {
            l.end();
        }
        let left: Vec<_> = lent.into_iter().map(|l| self.settle_loan(l)).collect();
        // Each is put before the others, so the last one first.
        for (load, store) in left.into_iter().rev() {
            self.put_back(load, store, None::<(fn() -> i64, i64)>);
        }
    }
    /// Notes what was taken of a loan that has ended. Gives what is left, and whether it counts as
    /// done.
    fn settle_loan(&mut self, lent: Lent) -> (Load, Option<Done>) {
        let Lent { mut load, first, more, auto_store, .. } = lent;
        let mut given = 0;
        if self.cursors.get(&load.tp).is_some_and(|c| c.version == load.version) {
            for counter in std::iter::once(first).chain(more) {
                let (n, whole) = (counter.count(), load.sets.front().map_or(0, RecordSet::len));
                if n > 0
                    && let Some(head) = load.cut(n)
                {
                    given += head.len();
                    self.gave(&load.tp, &head, auto_store.then_some(Done::Given));
                }
                if n < whole {
                    break;
                }
            }
        }
        (load, (auto_store && given > 0).then_some(Done::Given))
    }

    /// Whether records of a loan were taken since this was asked last.
    pub(super) fn loans_moved(&mut self) -> bool {
        let mut moved = false;
        for l in &mut self.lent {
            let n = l.count();
            moved |= n > l.seen;
            l.seen = l.seen.max(n);
        }
        moved
    }

    /// Whether nothing waits for the application.
    pub fn idle(&self) -> bool {
        self.queue.is_empty() && self.lent.is_empty()
    }

    /// Whether records of this load may be given out.
    fn gives(&self, load: &Load) -> bool {
        self.cursors.get(&load.tp).is_some_and(|c| c.version == load.version && c.flows())
    }

    /// Notes that the application has these records.
    fn gave(&mut self, tp: &TopicPartition, records: &RecordSet, done: Option<Done>) {
        self.given += records.len() as u64;
        let Some(c) = self.cursors.get_mut(tp) else { return };
        c.given += records.len() as u64;
        c.halt = c.halt.filter(|h| h.at > records.last_offset());
        c.position = records.last_offset() + 1;
        c.next = c.position;
        c.leader_epoch = records.leader_epoch;
        if let Some(done) = done {
            self.store_position(tp, done);
        }
    }

    /// Notes whether what was held back may go on, after something of this partition left the
    /// queue.
    fn look_for_room(&mut self, tp: &TopicPartition) {
        if self.queue.bytes < self.resumes_below {
            (self.resumes_below, self.room) = (0, true);
        }
        if let Some(c) = self.cursors.get_mut(tp).filter(|c| c.queued_records < c.resumes_below) {
            (c.resumes_below, self.room) = (0, true);
        }
    }

    /// Queues what is left of a load, before all others. `store`: the offset behind the last record
    /// that was given of it is done with.
    fn put_back(
        &mut self,
        mut load: Load,
        store: Option<Done>,
        clock: Option<(impl FnOnce() -> i64, i64)>,
    ) {
        if self.cursors.get(&load.tp).is_none_or(|c| c.version != load.version) {
            return;
        }
        if load.used_up() {
            if let Some(damage) = load.damage.take_if(|_| clock.is_some())
                && let Some((now_ms, backoff_ms)) = clock
            {
                return self.damaged(&load, damage, now_ms(), backoff_ms);
            }
            if load.damage.is_none() {
                let Some(c) = self.cursors.get_mut(&load.tp) else { return };
                // Offsets without a record for the application (compacted, markers of transactions)
                // are behind it, too.
                if load.extent.offset_next >= c.position {
                    (c.position, c.leader_epoch) =
                        (load.extent.offset_next, load.extent.leader_epoch);
                }
                c.next = c.position;
                if let Some(done) = store {
                    self.store_position(&load.tp, done);
                }
                return self.look_for_room(&load.tp);
            }
        }
        let tp = load.tp.clone();
        self.put_in(0, load);
        self.look_for_room(&tp);
    }

    /// What follows this load's records is damaged: nothing of it is given, it is told once, and
    /// asked for again after a pause.
    fn damaged(&mut self, load: &Load, damage: Damage, now_ms: i64, backoff_ms: i64) {
        let version = self.next_version();
        let news = self.cursors.get_mut(&load.tp).is_some_and(|c| {
            c.go_back(version);
            debug_assert!(matches!(c.place, Place::At(_)), "it gave records of a place");
            c.halts(damage.at, damage.behind, damage.error.code, now_ms, backoff_ms)
        });
        self.purge_orphans();
        if news {
            self.queue.put(
                0,
                Item::Error(damage.error.at(load.tp.topic.clone(), load.tp.partition, damage.at)),
            );
        }
    }
}

/// What the application gets of a thing that is no record.
pub(crate) fn event_of(item: Item) -> Option<Event> {
    match item {
        Item::Load(_) => None,
        Item::Eof { tp, offset, .. } => {
            Some(Event::PartitionEof { topic: tp.topic, partition: tp.partition, offset })
        }
        Item::Error(e) => Some(Event::Error(e)),
    }
}
