//! The producer's state machine (Kafka's `Sender`): scheduling, retries and idempotence. It takes
//! events and the time, and returns effects. A sink is the state of one broker connection.
//!
//! `responses` handles results, `failover` unresponsive leaders, and `fail` expiry and purges.
//! `transaction` holds batches back for the transaction state machine.
//!
//! Invariants:
//! - A partition's batches are sent in order. After a retriable failure, nothing newer is sent
//!   until all its in-flight batches complete. Sending then resumes at the failed batch.
//! - Idempotent retries go one batch at a time. A broker remembers five batches per producer, so it
//!   detects a duplicate only if at most four newer batches follow.
//! - The first batch of a producer id goes to a partition alone. A broker accepts any sequence from
//!   an unknown producer (KIP-360), so a second batch could overtake a rejected first one. That
//!   happens on a new topic, when the broker becomes leader between the two.
//! - A batch keeps its sequence across retries. A partition gets a new producer id and restarts at
//!   0 only if the batch cannot be in the log: after OUT_OF_ORDER_SEQUENCE_NUMBER for its oldest
//!   batch, or UNKNOWN_PRODUCER_ID without an earlier ambiguous attempt. In a transaction the batch
//!   fails instead, and the abort brings a new epoch.
//! - A batch rejected as too large is split, keeping its sequence numbers (KIP-126). An oversize
//!   record fails alone. If a large request breaks the connection, the broker's request size limit
//!   is fetched and then enforced here.
//! - Each batch is reported exactly once, and never expires while in flight.
//! - Broker results are reported in each partition's send order. Expired and purged batches are
//!   reported at once, as in librdkafka.
//! - A request has at most one batch per partition.

mod fail;
mod failover;
mod responses;
mod transaction;

use super::accumulator::{Accumulator, BatchReadiness, ProducerBatch, SenderProgress, Sequence};
use super::{DeliveryReport, Persisted};
use crate::config::{Backoff, ProducerConfig};
use crate::types::TimestampType;
use bytes::Bytes;
pub(super) use fail::delivery_timeout;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use transaction::TransactionGate;
use wellhead_base::{Code, Error};

/// The target request size. A larger batch is sent alone.
const REQUEST_BYTES: usize = 8 * 1024 * 1024;
/// The allowance for a request's header, topic names and other fields.
const REQUEST_OVERHEAD: usize = 4 * 1024;

/// A producer id and epoch. `generation` increases with each new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerIdentity {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub generation: u32,
}

/// One partition of a Produce response.
#[derive(Clone, Debug)]
pub(crate) struct PartitionResponse {
    pub code: Code,
    pub message: Option<String>,
    pub base_offset: i64,
    pub log_append_time_ms: i64,
}

#[derive(Debug)]
pub(crate) enum Effect {
    /// Send one request, then call `on_responses` or `on_request_failed`.
    Send {
        node: i32,
        request: u64,
        batches: Vec<(usize, Bytes)>,
    },
    Connect(i32),
    /// Fetch the broker's request size limit, then call `on_request_max`.
    DescribeRequestMax(i32),
    /// Fetch a producer id, then call `on_producer_id`.
    InitProducerId,
    /// Refresh this topic's metadata.
    Refresh(Arc<str>),
    /// Prefer other brokers for metadata requests.
    Unresponsive(i32),
    Report {
        report: DeliveryReport,
        queued_bytes: usize,
    },
}

struct InFlight {
    request: u64,
    /// None after a purge has reported it.
    batch: Option<ProducerBatch>,
    /// The response was a retriable error.
    retry: bool,
    sent_us: i64,
    /// The leader epoch at send time.
    leader_epoch: i32,
}

struct Partition {
    acc: Arc<Accumulator>,
    leader: i32,
    leader_epoch: i32,
    /// Batches to retry, in order, before any new batch.
    retry: VecDeque<ProducerBatch>,
    in_flight: VecDeque<InFlight>,
    /// Where the batches in flight went.
    in_flight_node: i32,
    ids: Option<ProducerIdentity>,
    next_sequence: i32,
    /// The broker has accepted a batch of `ids`, so it now enforces the sequence.
    known: bool,
    /// Wants a producer id newer than `ids`.
    renew: bool,
    not_before_us: i64,
    failures: u32,
    /// A broker's last retriable error since the last acknowledgement.
    last_error: Option<Error>,
    next_position: u64,
    /// Reports that wait for an earlier batch, by position. They count against the queue's bound.
    held_reports: BTreeMap<u64, Effect>,
}

impl Partition {
    /// The next batch to send.
    fn next_batch(&mut self) -> Option<ProducerBatch> {
        self.retry.pop_front().or_else(|| {
            let mut batch = self.acc.queue.lock().take()?;
            batch.position = self.next_position;
            self.next_position += batch.records() as u64;
            Some(batch)
        })
    }
    /// Reports a batch that was sent, once all earlier ones are reported.
    fn report_in_order(
        &mut self,
        batch: ProducerBatch,
        now_us: i64,
        outcome: Result<&PartitionResponse, (Error, Persisted)>,
        out: &mut Vec<Effect>,
    ) {
        self.held_reports.insert(batch.position, report(&self.acc, batch, now_us, outcome));
        self.release_reports(out);
    }
    fn release_reports(&mut self, out: &mut Vec<Effect>) {
        let open = self.in_flight.iter().filter_map(|f| f.batch.as_ref()).chain(self.retry.front());
        let first_open = open.map(|batch| batch.position).min().unwrap_or(u64::MAX);
        while let Some(held) = self.held_reports.first_entry().filter(|e| *e.key() < first_open) {
            out.push(held.remove());
        }
    }
    fn stalled(&self) -> bool {
        self.in_flight.iter().any(|f| f.retry)
    }
    /// Whether a retry is queued or in flight.
    fn is_retrying(&self) -> bool {
        !self.retry.is_empty()
            || self.in_flight.iter().any(|f| f.batch.as_ref().is_some_and(|b| b.attempts > 1))
    }
    /// Updates the accumulator's statistics.
    fn publish_progress(&self) {
        let here = self.in_flight.iter().filter_map(|f| f.batch.as_ref()).chain(&self.retry);
        let progress = SenderProgress {
            records: here.map(ProducerBatch::records).sum(),
            next_sequence: self.next_sequence,
        };
        self.acc.queue.lock().sender_progress = progress;
    }
    fn idle(&self) -> bool {
        self.retry.is_empty() && self.in_flight.is_empty() && self.acc.queue.lock().is_empty()
    }
}

#[derive(Default)]
struct Sink {
    up: bool,
    connecting: bool,
    connecting_since_us: i64,
    /// The end of the reconnect backoff.
    not_before_us: i64,
    /// The end of quota throttling.
    muted_until_us: i64,
    /// The time of the last failover check.
    checked_us: i64,
    requests: HashMap<u64, Request>,
    request_max: RequestMax,
}
impl Sink {
    /// Bytes that the batches of one request may have together; a single larger batch goes alone.
    fn request_bytes(&self) -> usize {
        match self.request_max {
            RequestMax::Known(max) => REQUEST_BYTES.min(max.saturating_sub(REQUEST_OVERHEAD)),
            RequestMax::Unknown | RequestMax::Requested => REQUEST_BYTES,
        }
    }
}

/// An in-flight request.
#[derive(Default)]
struct Request {
    partitions: Vec<usize>,
    bytes: usize,
    sent_us: i64,
}

/// A broker's `socket.request.max.bytes`. Kafka closes the connection on a larger request, without
/// an error.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum RequestMax {
    #[default]
    Unknown,
    Requested,
    Known(usize),
}

pub(crate) struct Sender {
    cfg: ProducerConfig,
    backoff: Backoff,
    pub idempotent: bool,
    partitions: Vec<Partition>,
    /// Partitions with queued or in-flight batches.
    active: BTreeSet<usize>,
    sinks: BTreeMap<i32, Sink>,
    ids: Option<ProducerIdentity>,
    ids_wanted: bool,
    /// Set for a transactional producer, whose ids come from its coordinator.
    gate: Option<TransactionGate>,
    next_request: u64,
    /// Where the last round ended, so that no partition is always last.
    cursor: usize,
    /// Caches an idle `poll`: its `flushing` argument and next deadline. Relevant events clear it.
    /// This avoids scanning thousands of partitions per record.
    quiet: Option<(bool, Option<i64>)>,
    pub fatal: Option<Error>,
}

impl Sender {
    pub fn new(cfg: ProducerConfig, backoff: Backoff) -> Sender {
        Sender {
            idempotent: cfg.idempotent,
            gate: cfg.transaction.as_ref().map(|_| TransactionGate::default()),
            cfg,
            backoff,
            partitions: Vec::new(),
            active: BTreeSet::new(),
            sinks: BTreeMap::new(),
            ids: None,
            ids_wanted: false,
            next_request: 0,
            cursor: 0,
            quiet: None,
            fatal: None,
        }
    }

    /// Adds a partition. Its accumulator's `index` must be the next free one.
    pub fn add(&mut self, acc: Arc<Accumulator>) {
        assert_eq!(acc.index, self.partitions.len(), "accumulators are numbered as they are added");
        self.partitions.push(Partition {
            acc,
            leader: -1,
            leader_epoch: -1,
            retry: VecDeque::new(),
            in_flight: VecDeque::new(),
            in_flight_node: -1,
            ids: None,
            next_sequence: 0,
            known: false,
            renew: false,
            not_before_us: 0,
            failures: 0,
            last_error: None,
            next_position: 0,
            held_reports: BTreeMap::new(),
        });
    }
    pub fn len(&self) -> usize {
        self.partitions.len()
    }
    pub fn accumulator(&self, index: usize) -> &Arc<Accumulator> {
        &self.partitions[index].acc
    }
    /// Whether to request a producer id now. Returns true only once per request.
    pub fn needs_producer_id(&mut self) -> bool {
        let wants =
            self.idempotent && self.gate.is_none() && self.ids.is_none() && !self.ids_wanted;
        self.ids_wanted |= wants;
        wants
    }

    /// A batch was begun in the accumulator.
    pub fn on_wake(&mut self, now_us: i64, index: usize) {
        self.active.insert(index);
        let Some((flushing, next)) = &mut self.quiet else { return };
        let linger = if *flushing { 0 } else { self.cfg.linger_us };
        let ready = self.partitions[index].acc.queue.lock().ready(now_us, linger);
        match ready {
            BatchReadiness::Empty => {}
            // If the linger exceeds the delivery timeout, `poll` must compute the deadline.
            BatchReadiness::At(at)
                if self.cfg.message_timeout_ms == 0
                    || linger < self.cfg.message_timeout_ms * 1000 =>
            {
                *next = Some(next.map_or(at, |n| n.min(at)));
            }
            BatchReadiness::At(_) | BatchReadiness::Now => self.quiet = None,
        }
    }
    /// For brokers without InitProducerId.
    pub fn disable_idempotence(&mut self) {
        (self.idempotent, self.quiet) = (false, None);
    }
    pub fn on_leader(&mut self, index: usize, leader: i32, epoch: i32) {
        self.quiet = None;
        let p = &mut self.partitions[index];
        if leader >= 0 && (leader != p.leader || epoch > p.leader_epoch) {
            // A new leader ends the backoff.
            (p.not_before_us, p.failures) = (0, 0);
        }
        (p.leader, p.leader_epoch) = (leader, epoch);
        p.acc.has_leader.store(leader >= 0, Ordering::Relaxed);
    }
    pub fn on_up(&mut self, node: i32) {
        self.quiet = None;
        let s = self.sinks.entry(node).or_default();
        (s.up, s.connecting) = (true, false);
    }
    /// The connection failed. Each of its requests gets its own `on_request_failed`.
    pub fn on_down(&mut self, now_us: i64, node: i32, failed_to_connect: bool) -> Vec<Effect> {
        self.quiet = None;
        let s = self.sinks.entry(node).or_default();
        (s.up, s.connecting) = (false, false);
        if failed_to_connect {
            s.not_before_us = now_us + self.backoff.first_ms as i64 * 1000;
        }
        let mut topics: Vec<Arc<str>> = self
            .active
            .iter()
            .map(|&i| &self.partitions[i])
            .filter(|p| p.leader == node)
            .map(|p| p.acc.topic.clone())
            .collect();
        topics.dedup();
        topics.into_iter().map(Effect::Refresh).collect()
    }
    pub fn on_producer_id(&mut self, producer_id: i64, producer_epoch: i16) {
        self.quiet = None;
        let generation = self.ids.map_or(0, |i| i.generation + 1);
        self.ids = Some(ProducerIdentity { producer_id, producer_epoch, generation });
        self.ids_wanted = false;
    }

    /// The creation time of the oldest queued or in-flight batch.
    pub fn oldest_us(&self) -> Option<i64> {
        let oldest = |p: &Partition| {
            let sent = p
                .in_flight
                .iter()
                .filter_map(|f| f.batch.as_ref())
                .chain(&p.retry)
                .map(|b| b.created_us)
                .min();
            let queued = p.acc.queue.lock().oldest_us();
            sent.into_iter().chain(queued).min()
        };
        self.active.iter().filter_map(|&i| oldest(&self.partitions[i])).min()
    }

    /// Returns the due effects and the next deadline in microseconds. `flushing` ignores the
    /// linger.
    pub fn poll(&mut self, now_us: i64, flushing: bool) -> (Vec<Effect>, Option<i64>) {
        let mut out = Vec::new();
        let mut next: Option<i64> = None;
        if let Some(e) = self.fatal.clone() {
            self.fail_queued(now_us, &e, &mut out);
            return (out, None);
        }
        if let Some((was_flushing, next)) = self.quiet
            && was_flushing == flushing
            && next.is_none_or(|at| now_us < at)
        {
            return (out, next);
        }

        self.check_failover(now_us, &mut out);
        self.expire(now_us, &mut out, &mut next);
        let linger = if flushing { 0 } else { self.cfg.linger_us };

        // Each round sends one request to every sink with capacity, until nothing is ready.
        loop {
            let mut picked: BTreeMap<i32, (Vec<usize>, usize)> = BTreeMap::new();
            let order: Vec<usize> = self
                .active
                .range(self.cursor..)
                .chain(self.active.range(..self.cursor))
                .copied()
                .collect();
            for i in order {
                if let Some(size) = self.due(i, now_us, linger, &mut out, &mut next) {
                    let node = self.partitions[i].leader;
                    let bytes_max =
                        self.sinks.get(&node).map_or(REQUEST_BYTES, Sink::request_bytes);
                    let (list, bytes) = picked.entry(node).or_default();
                    if list.is_empty() || *bytes + size <= bytes_max {
                        *bytes += size;
                        list.push(i);
                    } else {
                        self.cursor = i;
                    }
                }
            }

            if picked.is_empty() {
                break;
            }
            for (node, (list, _)) in picked {
                self.send(now_us, node, &list, &mut out);
            }
        }

        next = next.into_iter().chain(self.next_failover_check()).min();
        self.active.retain(|&i| !self.partitions[i].idle());
        self.quiet = Some((flushing, next));
        (out, next)
    }

    /// Whether a batch of the partition may go out now, and its size.
    fn due(
        &mut self,
        i: usize,
        now_us: i64,
        linger: i64,
        out: &mut Vec<Effect>,
        next: &mut Option<i64>,
    ) -> Option<usize> {
        let idempotent = self.idempotent;
        let p = &mut self.partitions[i];
        let mut later = |at: i64| *next = Some(next.map_or(at, |n: i64| n.min(at)));

        let (ready, size) = match p.retry.front() {
            Some(b) => (BatchReadiness::Now, b.size()),
            None => {
                let q = p.acc.queue.lock();
                (q.ready(now_us, linger), q.front_size())
            }
        };
        match ready {
            BatchReadiness::Empty => return None,
            BatchReadiness::At(t) => {
                later(t);
                return None;
            }
            BatchReadiness::Now => {}
        }

        if p.stalled()
            || (!p.in_flight.is_empty()
                && (p.in_flight_node != p.leader
                    || p.renew
                    || (idempotent && (p.is_retrying() || !p.known))))
        {
            return None;
        }
        if p.not_before_us > now_us {
            later(p.not_before_us);
            return None;
        }
        if p.leader < 0 {
            return None;
        }
        if self.gate.as_mut().is_some_and(|gate| !gate.admit(i)) {
            return None;
        }

        if idempotent {
            let has = p.ids;
            let usable = match (has, self.ids) {
                (Some(_), _) if !p.renew => true,
                (Some(old), Some(new)) => new.generation > old.generation,
                (None, Some(_)) => true,
                (_, None) => false,
            };
            if !usable {
                if !self.ids_wanted && self.gate.is_none() {
                    self.ids_wanted = true;
                    out.push(Effect::InitProducerId);
                }
                return None;
            }
        }

        let sink = self.sinks.entry(p.leader).or_default();
        if !sink.up {
            if sink.not_before_us > now_us {
                later(sink.not_before_us);
            } else if !sink.connecting {
                (sink.connecting, sink.connecting_since_us) = (true, now_us);
                out.push(Effect::Connect(p.leader));
            }
            return None;
        }

        if sink.requests.len() >= self.cfg.in_flight_max {
            return None;
        }
        if sink.muted_until_us > now_us {
            later(sink.muted_until_us);
            return None;
        }
        Some(size)
    }

    fn send(&mut self, now_us: i64, node: i32, list: &[usize], out: &mut Vec<Effect>) {
        let request = self.next_request;
        let mut batches = Vec::with_capacity(list.len());
        let bytes_max = self.sinks.entry(node).or_default().request_bytes();
        let mut bytes_so_far = 0;

        for &i in list {
            // An open batch may have grown since it was measured: then the rest goes with the next
            // request.
            if bytes_so_far > bytes_max {
                break;
            }
            let p = &mut self.partitions[i];
            let Some(mut batch) = p.next_batch() else {
                continue;
            };

            let sequence = if self.idempotent {
                if let Some(gate) = &mut self.gate {
                    gate.wrote = true;
                    if p.ids != self.ids {
                        debug_assert!(batch.sequence.is_none(), "a batch outlived its transaction");
                        // A broker that knows the producer id requires sequence 0 of a new epoch,
                        // so in v2 the first batch of each transaction need not go alone.
                        let id = |ids: Option<ProducerIdentity>| ids.map(|i| i.producer_id);
                        p.known &= gate.v2 && id(p.ids) == id(self.ids);
                        (p.ids, p.renew, p.next_sequence) = (self.ids, false, 0);
                    }
                } else if p.renew || p.ids.is_none() {
                    // Nothing is in flight, so the sequence can restart with this batch.
                    p.ids = self.ids;
                    (p.renew, p.known, p.next_sequence) = (false, false, 0);
                    batch.sequence = None;
                    p.retry.iter_mut().for_each(|b| b.sequence = None);
                }

                let ids = p.ids.expect("due checked that there are ids");
                match batch.sequence {
                    Some(s) => Some(s),
                    None => {
                        let s = Sequence {
                            producer_id: ids.producer_id,
                            producer_epoch: ids.producer_epoch,
                            base: p.next_sequence,
                        };
                        p.next_sequence = s.after(batch.records()).base;
                        Some(s)
                    }
                }
            } else {
                None
            };

            match batch.encode(sequence) {
                Ok(bytes) => {
                    bytes_so_far += bytes.len();
                    batch.attempts += 1;
                    p.in_flight_node = node;
                    p.in_flight.push_back(InFlight {
                        request,
                        batch: Some(batch),
                        retry: false,
                        sent_us: now_us,
                        leader_epoch: p.leader_epoch,
                    });
                    p.publish_progress();
                    batches.push((i, bytes));
                }
                Err(e) => {
                    p.renew |= self.idempotent;
                    p.report_in_order(batch, now_us, Err((e, Persisted::No)), out);
                }
            }
        }

        if batches.is_empty() {
            return;
        }
        self.next_request += 1;
        let sink = self.sinks.entry(node).or_default();
        sink.requests.insert(
            request,
            Request {
                partitions: batches.iter().map(|b| b.0).collect(),
                bytes: bytes_so_far,
                sent_us: now_us,
            },
        );
        out.push(Effect::Send { node, request, batches });
    }

    /// The broker throttles this client until `until_us`.
    pub fn on_muted(&mut self, node: i32, until_us: i64) {
        self.quiet = None;
        self.sinks.entry(node).or_default().muted_until_us = until_us;
    }
    /// The newest in-flight batch's creation time, whether it is a retry, and its record count.
    pub fn newest(&self, index: usize) -> Option<(i64, bool, usize)> {
        self.partitions[index]
            .in_flight
            .back()
            .and_then(|f| f.batch.as_ref())
            .map(|b| (b.created_us, b.attempts > 1, b.records()))
    }
    /// Sets a broker's request size limit, or None if it is unavailable.
    pub fn on_request_max(&mut self, node: i32, max: Option<usize>) {
        self.quiet = None;
        self.sinks.entry(node).or_default().request_max =
            max.map_or(RequestMax::Unknown, RequestMax::Known);
    }

    /// The topic was recreated, so the broker accepts any first sequence.
    pub fn on_new_log(&mut self, index: usize) {
        self.quiet = None;
        self.partitions[index].known = false;
    }
}

fn report(
    acc: &Accumulator,
    batch: ProducerBatch,
    now_us: i64,
    outcome: Result<&PartitionResponse, (Error, Persisted)>,
) -> Effect {
    let (error, persisted, base_offset, append_time) = match outcome {
        Ok(a) => (None, Persisted::Yes, a.base_offset, a.log_append_time_ms),
        Err((e, p)) => (Some(e), p, -1, -1),
    };
    let mut timestamps = batch.timestamps;
    let timestamp_type = if append_time >= 0 {
        timestamps.fill(append_time);
        TimestampType::LogAppendTime
    } else {
        TimestampType::CreateTime
    };
    let report = DeliveryReport {
        topic: acc.topic.clone(),
        partition: acc.partition,
        base_offset,
        leader_epoch: -1,
        timestamp_type,
        timestamps,
        tokens: batch.tokens,
        error,
        persisted,
        latency: Duration::from_micros((now_us - batch.created_us).max(0) as u64),
    };
    Effect::Report { report, queued_bytes: batch.queued_bytes }
}

#[cfg(test)]
mod tests;
