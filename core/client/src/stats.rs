//! Client statistics: broker traffic and latency, queue sizes, offsets and consumer lag.
//! [`Stats::json`] formats them as librdkafka does.
//!
//! Counters are cumulative. Each [`Window`] covers the time since the previous snapshot.

mod json;
mod window;

use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use wellhead_base::Error;
use wellhead_net::Address;
pub use window::Window;

/// A client's number within the process, and its client-wide statistics.
#[derive(Clone, Debug)]
pub(crate) struct ClientInstance {
    number: u32,
    since: Instant,
    /// When each topic first appeared in a snapshot.
    topics: Arc<Mutex<HashMap<Arc<str>, Instant>>>,
    quotas: Arc<Mutex<VecDeque<(Address, i32)>>>,
    /// The rebalance count, and the time of the last one.
    rebalances: Arc<Mutex<(u64, Option<Instant>)>>,
}
/// The maximum number of queued throttling events. The oldest are dropped.
const QUOTAS_MAX: usize = 100;
impl ClientInstance {
    /// All client types share one sequence of numbers.
    pub fn new() -> ClientInstance {
        static LAST: AtomicU32 = AtomicU32::new(0);
        ClientInstance {
            number: LAST.fetch_add(1, Ordering::Relaxed) + 1,
            since: Instant::now(),
            topics: Arc::default(),
            quotas: Arc::default(),
            rebalances: Arc::default(),
        }
    }
    pub fn rebalanced(&self) {
        let mut r = self.rebalances.lock();
        *r = (r.0 + 1, Some(Instant::now()));
    }
    /// `generation` is negative outside a generation.
    pub fn group(&self, generation: i32, assigned: usize) -> GroupStats {
        let (rebalances, last) = *self.rebalances.lock();
        let (state, join_state) = match (generation, last) {
            (0.., _) => ("up", "steady"),
            (_, Some(_)) => ("up", "wait-join"),
            (_, None) => ("init", "init"),
        };
        GroupStats {
            state,
            state_age: last.unwrap_or(self.since).elapsed(),
            join_state,
            rebalance_age: last.map(|t| t.elapsed()),
            rebalances,
            rebalance_reason: String::new(),
            assigned,
        }
    }
    /// Queues a throttling event. 0 means that throttling has ended.
    pub fn throttled(&self, broker: &Address, ms: i32) {
        let mut quotas = self.quotas.lock();
        if quotas.len() == QUOTAS_MAX {
            quotas.pop_front();
        }
        quotas.push_back((broker.clone(), ms));
    }
    /// Drains the throttling events.
    pub fn take_quotas(&self) -> VecDeque<(Address, i32)> {
        std::mem::take(&mut *self.quotas.lock())
    }
    /// Adds the client's number and age to `stats`, and the topics with their ages.
    pub fn annotate(&self, stats: &mut Stats, mut topics: HashMap<Arc<str>, TopicStats>) {
        let mut since = self.topics.lock();
        since.retain(|name, _| topics.contains_key(name));
        for t in topics.values_mut() {
            t.age = since.entry(t.topic.clone()).or_insert_with(Instant::now).elapsed();
        }
        stats.topics = topics.into_values().collect();
        (stats.number, stats.age) = (self.number, self.since.elapsed());
    }
}

/// Request round-trip times in microseconds, including the wait of long-polling fetches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoundTrips {
    pub count: u64,
    pub sum_us: u64,
    pub min_us: u64,
    pub max_us: u64,
}

/// One broker's counters.
#[derive(Debug)]
pub(crate) struct BrokerCounters {
    since: Instant,
    tx: AtomicU64,
    tx_bytes: AtomicU64,
    tx_errors: AtomicU64,
    rx: AtomicU64,
    rx_bytes: AtomicU64,
    rx_errors: AtomicU64,
    retries: AtomicU64,
    timeouts: AtomicU64,
    in_flight: AtomicI64,
    /// Microseconds after `since`; 0: never.
    tx_last: AtomicU64,
    rx_last: AtomicU64,
    connects: AtomicU64,
    disconnects: AtomicU64,
    throttle_last_ms: AtomicI32,
    windows: Mutex<Windows>,
}

/// In microseconds, but for throttling, which is in milliseconds.
#[derive(Debug, Default)]
struct Windows {
    round_trips: Window,
    throttled: Window,
    queued: Window,
    /// By API key.
    requests: HashMap<i16, u64>,
    /// The connection state at the last snapshot, and since when it has held.
    state: Option<(bool, Instant)>,
}

/// A quota throttling event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Throttled {
    /// host:port.
    pub broker: String,
    /// The node id; -1 if unknown.
    pub node: i32,
    /// The throttle time; 0 when throttling has ended.
    pub ms: i32,
}

impl Default for BrokerCounters {
    fn default() -> Self {
        let zero = AtomicU64::default;
        Self {
            since: Instant::now(),
            tx: zero(),
            tx_bytes: zero(),
            tx_errors: zero(),
            rx: zero(),
            rx_bytes: zero(),
            rx_errors: zero(),
            retries: zero(),
            timeouts: zero(),
            in_flight: AtomicI64::default(),
            tx_last: zero(),
            rx_last: zero(),
            connects: zero(),
            disconnects: zero(),
            throttle_last_ms: AtomicI32::default(),
            windows: Mutex::default(),
        }
    }
}

/// Tracks a request until it completes or is dropped.
pub(crate) struct InFlightRequest {
    counters: Arc<BrokerCounters>,
    since: Instant,
    answered: bool,
}
impl InFlightRequest {
    pub fn answered(mut self, bytes: usize) {
        self.answered = true;
        let (c, after) = (&self.counters, self.since.elapsed());
        c.rx.fetch_add(1, Ordering::Relaxed);
        c.rx_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        c.rx_last.store(c.micros(self.since + after), Ordering::Relaxed);
        c.windows.lock().round_trips.add(after.as_micros() as u64);
    }
    /// The connection ended first.
    pub fn failed(mut self) {
        self.answered = true;
        self.counters.tx_errors.fetch_add(1, Ordering::Relaxed);
    }
}
impl Drop for InFlightRequest {
    fn drop(&mut self) {
        // A request dropped without a result counts as a timeout.
        self.counters.timeouts.fetch_add(u64::from(!self.answered), Ordering::Relaxed);
        self.counters.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

impl BrokerCounters {
    fn micros(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.since).as_micros() as u64
    }
    /// A request begins with its API key.
    pub fn sent(&self, first: &[u8], bytes: usize) -> Instant {
        let now = Instant::now();
        self.tx.fetch_add(1, Ordering::Relaxed);
        self.tx_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.tx_last.store(self.micros(now).max(1), Ordering::Relaxed);
        let key = first.first_chunk().map_or(-1, |k| i16::from_be_bytes(*k));
        *self.windows.lock().requests.entry(key).or_default() += 1;
        now
    }
    pub fn track(self: &Arc<Self>, since: Instant) -> InFlightRequest {
        self.in_flight.fetch_add(1, Ordering::Relaxed);
        InFlightRequest { counters: self.clone(), since, answered: false }
    }
    pub fn connected(&self) {
        self.connects.fetch_add(1, Ordering::Relaxed);
    }
    pub fn disconnected(&self) {
        self.disconnects.fetch_add(1, Ordering::Relaxed);
    }
    pub fn decode_failed(&self) {
        self.rx_errors.fetch_add(1, Ordering::Relaxed);
    }
    /// Records a batch's queue time, or a retry if `again` is set.
    pub fn left_queue(&self, after_us: i64, again: bool) {
        if again {
            self.retries.fetch_add(1, Ordering::Relaxed);
        } else {
            self.windows.lock().queued.add(after_us.max(0) as u64);
        }
    }
    /// Records a throttle time. Returns true if throttling is active or has just ended.
    pub fn throttled(&self, ms: i32) -> bool {
        let ms = ms.max(0);
        // The common case takes no lock.
        if ms == 0 && self.throttle_last_ms.load(Ordering::Relaxed) == 0 {
            return false;
        }
        if ms > 0 {
            self.windows.lock().throttled.add(ms as u64);
        }
        self.throttle_last_ms.swap(ms, Ordering::Relaxed) > 0 || ms > 0
    }
    /// Returns the broker's statistics and resets the windows.
    pub fn snapshot(&self, address: String, node: i32, connected: bool) -> BrokerStats {
        let now = Instant::now();
        let mut w = self.windows.lock();
        let changed = w
            .state
            .filter(|s| s.0 == connected)
            .map_or(if w.state.is_some() { now } else { self.since }, |s| s.1);
        w.state = Some((connected, changed));

        let (responses, throttled, queued) = (
            std::mem::take(&mut w.round_trips),
            std::mem::take(&mut w.throttled),
            std::mem::take(&mut w.queued),
        );
        let mut requests: Vec<_> = w.requests.iter().map(|(k, n)| (*k, *n)).collect();
        drop(w);
        requests.sort_unstable();

        let get = |n: &AtomicU64| n.load(Ordering::Relaxed);
        let idle = |last: u64| {
            (last > 0).then(|| Duration::from_micros(self.micros(now).saturating_sub(last)))
        };
        BrokerStats {
            address,
            node,
            connected,
            tx: get(&self.tx),
            tx_bytes: get(&self.tx_bytes),
            rx: get(&self.rx),
            rx_bytes: get(&self.rx_bytes),
            round_trips: RoundTrips {
                count: responses.count,
                sum_us: responses.sum,
                min_us: responses.min,
                max_us: responses.max,
            },
            state_age: now - changed,
            tx_errors: get(&self.tx_errors),
            rx_errors: get(&self.rx_errors),
            retries: get(&self.retries),
            timeouts: get(&self.timeouts),
            under_way: self.in_flight.load(Ordering::Relaxed).max(0) as u64,
            tx_idle: idle(get(&self.tx_last)),
            rx_idle: idle(get(&self.rx_last)),
            connects: get(&self.connects),
            disconnects: get(&self.disconnects),
            answers: responses,
            throttled,
            queued,
            requests,
        }
    }
}

#[derive(Clone, Debug)]
pub struct BrokerStats {
    pub address: String,
    /// The node id; -1 if unknown.
    pub node: i32,
    pub connected: bool,
    /// Requests sent.
    pub tx: u64,
    pub tx_bytes: u64,
    /// Responses received.
    pub rx: u64,
    pub rx_bytes: u64,
    /// Since the previous snapshot.
    pub round_trips: RoundTrips,
    /// The time since `connected` changed.
    pub state_age: Duration,
    /// Requests that failed with their connection.
    pub tx_errors: u64,
    /// Malformed responses.
    pub rx_errors: u64,
    /// Retried batches.
    pub retries: u64,
    /// Requests that timed out or were abandoned.
    pub timeouts: u64,
    /// Requests in flight.
    pub under_way: u64,
    /// The time since the last request; None before the first.
    pub tx_idle: Option<Duration>,
    pub rx_idle: Option<Duration>,
    pub connects: u64,
    pub disconnects: u64,
    /// The round trips, in microseconds.
    pub answers: Window,
    /// Throttle times, in milliseconds.
    pub throttled: Window,
    /// The time from a batch's first record to its first send, in microseconds.
    pub queued: Window,
    /// Requests by their API's key.
    pub requests: Vec<(i16, u64)>,
}

/// Statistics of one partition. Fields that do not apply to the client type are 0 or
/// `OFFSET_INVALID`.
#[derive(Clone, Debug)]
pub struct PartitionStats {
    pub topic: Arc<str>,
    pub partition: i32,
    /// -1 where not known.
    pub leader: i32,
    /// Prefetched records (consumer) or unsent records (producer).
    pub waiting_records: u64,
    pub waiting_bytes: u64,
    /// Records acknowledged (producer) or delivered (consumer).
    pub records: u64,
    /// Bytes acknowledged (producer), or fetched before decompression (consumer).
    pub record_bytes: u64,
    /// A producer's records in flight or awaiting a retry.
    pub under_way: u64,
    /// An idempotent producer's next sequence number.
    pub next_sequence: i32,
    /// One past the last delivered record.
    pub position: i64,
    pub stored: i64,
    pub committed: i64,
    pub low: i64,
    pub high: i64,
    /// The next fetch offset.
    pub next: i64,
    /// The last stable offset.
    pub last_stable: i64,
    pub leader_epoch: i32,
    pub stored_epoch: i32,
    pub committed_epoch: i32,
    /// As librdkafka names it: `active`, `stopped`, `offset-query` ...
    pub fetching: &'static str,
}

impl PartitionStats {
    pub(crate) fn new(topic: Arc<str>, partition: i32, leader: i32) -> Self {
        let none = crate::OFFSET_INVALID;
        Self {
            topic,
            partition,
            leader,
            waiting_records: 0,
            waiting_bytes: 0,
            records: 0,
            record_bytes: 0,
            under_way: 0,
            next_sequence: 0,
            position: none,
            stored: none,
            committed: none,
            low: none,
            high: none,
            next: none,
            last_stable: none,
            leader_epoch: -1,
            stored_epoch: -1,
            committed_epoch: -1,
            fetching: "active",
        }
    }
}

/// Statistics of one topic.
#[derive(Clone, Debug, Default)]
pub struct TopicStats {
    pub topic: Arc<str>,
    /// The time since the topic first appeared in a snapshot.
    pub age: Duration,
    pub metadata_age: Duration,
    /// The encoded sizes of batches sent since the previous snapshot.
    pub batch_bytes: Window,
    pub batch_records: Window,
    /// A producer's records that wait for the topic's metadata.
    pub waiting_records: u64,
    pub waiting_bytes: u64,
}

/// Statistics of a consumer's group membership.
#[derive(Clone, Debug, Default)]
pub struct GroupStats {
    /// As librdkafka names it: `init`, `up` ...
    pub state: &'static str,
    pub state_age: Duration,
    /// As librdkafka names it: `init`, `wait-join`, `wait-sync`, `steady` ...
    pub join_state: &'static str,
    /// None before the first.
    pub rebalance_age: Option<Duration>,
    pub rebalances: u64,
    pub rebalance_reason: String,
    pub assigned: usize,
}

/// A transactional producer's state.
pub(crate) struct TransactionStats {
    pub state: &'static str,
    pub state_age: Duration,
    pub open: bool,
}

/// An idempotent producer's id.
#[derive(Clone, Copy, Debug)]
pub struct ProducerIdStats {
    /// -1 while there is none.
    pub id: i64,
    pub epoch: i16,
    /// The time since the id was assigned.
    pub age: Duration,
    /// The number of ids assigned so far.
    pub count: u32,
}

#[derive(Clone, Debug, Default)]
pub struct Stats {
    pub brokers: Vec<BrokerStats>,
    pub partitions: Vec<PartitionStats>,
    /// Queued and in-flight records (producer), or prefetched records (consumer).
    pub waiting_records: u64,
    pub waiting_bytes: u64,
    /// Records acknowledged (producer) or delivered (consumer), including those of former
    /// partitions.
    pub records: u64,
    /// Bytes acknowledged (producer), or fetched before decompression (consumer).
    pub record_bytes: u64,
    pub topics_known: usize,
    /// client.id, or its default.
    pub client_id: String,
    /// The client's number within the process, from 1.
    pub number: u32,
    /// The time since the client was created.
    pub age: Duration,
    pub clock: Duration,
    /// Reports or events that wait to be polled.
    pub events_waiting: usize,
    /// The queue limit; 0: none.
    pub records_max: u64,
    pub bytes_max: u64,
    /// Whether consumer lag is measured against the last stable offset.
    pub read_committed: bool,
    pub topics: Vec<TopicStats>,
    pub group: Option<GroupStats>,
    pub producer_id: Option<ProducerIdStats>,
    pub fatal: Option<Error>,
}

impl Stats {
    /// A name that is unique within the process: `client.id#kind-number`.
    pub fn name(&self, kind: &str) -> String {
        format!("{}#{kind}-{}", self.client_id, self.number)
    }
}

#[cfg(test)]
mod tests;
