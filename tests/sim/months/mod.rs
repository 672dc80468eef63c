//! Months in the life of a node or a cluster, with the default retention and expiry times.
//!
//! Each round writes, meets one of the [`incidents`], and lets hours or weeks pass. The wall clocks
//! leap over that time, since running its heartbeats would take too long. [`checks`] compares every
//! replica and coordinator with what was acknowledged.
//!
//! | check | requirement |
//! |---|---|
//! | M-KEEP | nothing expires early on any replica or coordinator, and no deleted key returns |
//! | M-EXPIRE | after the silence, records, offsets, producer ids and transactional ids are gone |
//! | M-NAME | a recreated topic is empty |
//! | M-SPACE | a producer's error names the full disk, and retention or a deletion frees it |
//! | M-LIVE | after each incident, requests succeed and every ISR is full |
//!
//! The other seeds run without the clock check and the disk reserve, because any additional
//! message, write or timer changes the regression seeds' course.

mod checks;
mod client;
mod incidents;

use crate::transactions::requests::{self, Session};
use crate::transactions::{COMPACTED, FSYNC, Protocol, Record};
use client::{OFFSETS, TRANSACTIONS};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_broker::Node;
use wellhead_log::sim::SimDisk;
use wellhead_net::in_process::ClientEnd;
use wellhead_record::BuilderOptions;

/// `Err` describes a violation.
type Checked<T = ()> = Result<T, String>;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
const WEEK_MS: i64 = 7 * DAY_MS;
const ROUNDS: usize = 6;
/// Covers a sample of the clocks and a run of each periodic task.
const HOUSEKEEPING_MS: i64 = 400;
const TIMEOUT_MS: i64 = 30_000;
/// The idempotent producer of the compacted topic.
const PRODUCER_ID: i64 = 1 << 40;

/// The nodes' properties. They shorten only the intervals of the periodic tasks.
pub fn properties() -> Vec<(String, String)> {
    let properties = [
        ("broker.heartbeat.interval.ms", 100),
        ("broker.session.timeout.ms", 900),
        ("replica.lag.time.max.ms", 1_000),
        ("replica.socket.timeout.ms", 1_000),
        ("log.retention.check.interval.ms", 150),
        ("log.cleaner.backoff.ms", 150),
        ("offsets.retention.check.interval.ms", 150),
        ("transaction.remove.expired.transaction.cleanup.interval.ms", 150),
        ("offsets.topic.num.partitions", 1),
        ("transaction.state.log.num.partitions", 1),
        ("num.recovery.threads.per.data.dir", 1),
        ("wellhead.journal.bytes", 131_072),
        ("wellhead.disk.reserve.bytes", 131_072),
    ];
    properties.map(|(name, value)| (name.to_owned(), value.to_string())).into()
}

/// The machines of a simulation, by slot.
pub trait Machines {
    fn count(&self) -> usize;
    /// Monotonic.
    fn now_ms(&self) -> i64;
    /// Runs all nodes for a few milliseconds.
    fn advance(&mut self) -> Checked;
    /// None while it is down.
    fn node(&self, slot: usize) -> Option<Arc<Node>>;
    fn connect(&self, slot: usize) -> Option<ClientEnd>;
    fn disk(&self, slot: usize) -> &SimDisk;
    fn set_clock_offset(&mut self, slot: usize, offset_ms: i64);
    /// The node stays down until [`Self::boot`].
    fn crash(&mut self, slot: usize, power_failure: bool);
    fn boot(&mut self, slot: usize) -> Checked;
    /// Cuts one node off from the others, but not from clients. None heals the network.
    fn isolate(&mut self, slot: Option<usize>);
    /// Counts and traces an event.
    fn note(&mut self, event: &'static str);
}

/// What a client has had acknowledged, and its date.
struct Dated<T> {
    value: T,
    date_ms: i64,
}

struct Months<'a> {
    machines: &'a mut dyn Machines,
    rng: Rng,
    /// The sum of all leaps. They are whole hours, and a run takes less than one.
    date_ms: i64,
    /// The slot with a wrong clock, and its error.
    skew: Option<(usize, i64)>,
    isolated: Option<usize>,
    /// The offsets in the topic with retention.
    events: Vec<Dated<i64>>,
    /// The last record of each key in the compacted topic.
    table: BTreeMap<u8, Dated<Record>>,
    next_sequence: i32,
    /// The committed offset of each group. Its transactional id has the same name and date.
    commits: BTreeMap<char, Dated<i64>>,
}

/// Runs on started nodes that have [`properties`].
pub fn run(seed: u64, machines: &mut dyn Machines) -> Checked {
    let mut months = Months {
        machines,
        rng: Rng::seeded(seed ^ 0x6d6f_6e74),
        date_ms: 0,
        skew: None,
        isolated: None,
        events: Vec::new(),
        table: BTreeMap::new(),
        next_sequence: 0,
        commits: BTreeMap::new(),
    };
    months.live().map_err(|e| format!("on day {}: {e}", months.date_ms / DAY_MS))
}

impl Months<'_> {
    fn live(&mut self) -> Checked {
        self.create_topic(FSYNC, 400)?;
        self.create_topic(COMPACTED, 200)?;
        for key_type in [0, 1] {
            self.request(FSYNC, &requests::find_coordinator(key_type), &|r| r.error_code)?;
        }
        for _ in 0..ROUNDS {
            self.write()?;
            self.incident()?;
            self.check_kept()?;
            self.pass_time()?;
            self.check_kept()?;
        }
        self.leap(90 * DAY_MS)?;
        self.check_expired()?;
        self.write()?;
        self.check_kept()
    }

    /// Updates the table, and commits a transaction with a record and an offset.
    fn write(&mut self) -> Checked {
        let date_ms = self.date_ms;
        for _ in 0..3 {
            let (key, tombstone) = (self.rng.below(4) as u8, self.rng.below(3) == 0);
            let mut value = Record { key, tombstone, ..Record::default() };
            let options = BuilderOptions {
                producer_id: PRODUCER_ID,
                producer_epoch: 0,
                base_sequence: self.next_sequence,
                ..BuilderOptions::default()
            };
            value.offset =
                self.produce(COMPACTED, &requests::produce(COMPACTED, options, &[value]))?;
            self.next_sequence += 1;
            self.table.insert(key, Dated { value, date_ms });
        }
        let id = self.pick(&['a', 'a', 'b']);
        let session = self.init(id, Protocol::V2)?;
        let value = self.produce(FSYNC, &session.produce(FSYNC, 0, &[Record::default()]))?;
        self.request(OFFSETS, &session.commit_offset(value), &|r| {
            r.topics[0].partitions[0].error_code
        })?;
        self.end(session, true)?;
        self.events.push(Dated { value, date_ms });
        self.commits.insert(id, Dated { value, date_ms });
        Ok(())
    }

    fn end(&mut self, session: Session, commit: bool) -> Checked {
        self.request(TRANSACTIONS, &session.end(commit), &|r| r.error_code).map(drop)
    }

    fn pass_time(&mut self) -> Checked {
        let hours = self.pick(&[5, 23, 25, 100, 167, 169, 750]);
        self.leap(hours * HOUR_MS)
    }

    fn leap(&mut self, ms: i64) -> Checked {
        self.date_ms += ms;
        self.set_skew(self.skew)
    }

    fn set_skew(&mut self, skew: Option<(usize, i64)>) -> Checked {
        self.skew = skew;
        for slot in 0..self.machines.count() {
            let error_ms = skew.filter(|skew| skew.0 == slot).map_or(0, |skew| skew.1);
            self.machines.set_clock_offset(slot, self.date_ms + error_ms);
        }
        let end_ms = self.machines.now_ms() + HOUSEKEEPING_MS;
        self.until("housekeeping", &mut |months| Ok(months.machines.now_ms() >= end_ms))
    }

    fn until(&mut self, what: &str, done: &mut dyn FnMut(&mut Self) -> Checked<bool>) -> Checked {
        let deadline_ms = self.machines.now_ms() + TIMEOUT_MS;
        while !done(self)? {
            if self.machines.now_ms() > deadline_ms {
                return Err(format!("M-LIVE still waiting for {what}"));
            }
            self.machines.advance()?;
        }
        Ok(())
    }

    /// The running nodes that are not isolated.
    fn nodes(&self) -> Vec<(usize, Arc<Node>)> {
        let slots = (0..self.machines.count()).filter(|slot| Some(*slot) != self.isolated);
        slots.filter_map(|slot| Some((slot, self.machines.node(slot)?))).collect()
    }

    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.rng.below(values.len() as u64) as usize]
    }
}
