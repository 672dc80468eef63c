//! The producer's decisions: what goes to which broker when, what an answer means, what is sent
//! again. A plain machine: events and the time in, effects out; no clock, no sockets.
//!
//! Owns: per partition the batches that were sent or are to be sent again, their sequence numbers,
//! the producer id; per broker (the sink) the requests under way. Does not own: the records of
//! batches never sent (`accumulator`), connections (`driver`).
//!
//! Invariants:
//! - A partition's batches are sent in order. After one failed in a way that allows a retry nothing
//!   newer of the partition goes out until the answers to all its batches under way are in; then it
//!   is sent again from the failed one on, in the old order.
//! - With idempotence what is sent again goes one batch at a time: a broker remembers the last five
//!   batches of a producer, so that a batch whose answer was lost may have at most four younger
//!   ones behind it, or its duplicate would not be recognised.
//! - The first batch under a producer id goes to a partition alone. A broker that does not know the
//!   producer takes whatever sequence it sees first (since KIP-360), so a second batch would be
//!   taken in front of a first one that is refused and sent again: on a topic that was just made,
//!   the broker learns that it leads a partition while the batches come in.
//! - A batch keeps its sequence number through its retries. Only OUT_OF_ORDER_SEQUENCE_NUMBER at
//!   the head of the partition (the broker then has neither it nor anything after it) or
//!   UNKNOWN_PRODUCER_ID for a batch that no earlier attempt may have written lead to a new
//!   producer id and new numbers, beginning with 0, for this partition alone.
//! - A batch that is refused as too large is cut into smaller ones, which take its place and its
//!   sequence numbers (KIP-126); a record that is too large alone fails alone. A request that
//!   breaks its connection may have been larger than the broker reads: that limit is asked for, and
//!   then judged by here.
//! - A batch is reported exactly once. While it is in flight it is not expired: its outcome is
//!   open.
//! - Outcomes that a broker decided are reported in the partition's send order. A batch that
//!   expires or is purged in the queue is reported at once, as by librdkafka.
//! - One request holds at most one batch of a partition.
//!
//! Here is what goes out when; `answers` has what an answer means, `silence` what its absence does,
//! and `fail` the batches that end without one.

mod fail;
mod failover;
mod responses;

use super::accumulator::{Accumulator, BatchReadiness, ProducerBatch, SenderProgress, Sequence};
use super::{DeliveryReport, Persisted};
use crate::config::{Backoff, ProducerConfig};
use crate::types::TimestampType;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use wellhead_base::{Code, Error};

/// One produce request takes about as much; a single larger batch goes alone.
const REQUEST_BYTES: usize = 8 * 1024 * 1024;
/// What a produce request has beside its batches, at most: names of topics, numbers, the client's
/// name.
const REQUEST_OVERHEAD: usize = 4 * 1024;

/// A producer id from the cluster. `generation` counts them, so that a partition knows a newer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerIdentity {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub generation: u32,
}

/// What a broker answered for one partition.
#[derive(Clone, Debug)]
pub(crate) struct PartitionResponse {
    pub code: Code,
    pub message: Option<String>,
    pub base_offset: i64,
    pub log_append_time_ms: i64,
}

#[derive(Debug)]
pub(crate) enum Effect {
    /// Send these batches in one request; the outcome comes to `on_answers` or `on_broken`.
    Send {
        node: i32,
        request: u64,
        batches: Vec<(usize, Bytes)>,
    },
    Connect(i32),
    /// Ask this broker how large a request may be; the answer comes to `on_request_max`.
    DescribeRequestMax(i32),
    /// Ask for a producer id; the answer comes to `on_ids`.
    InitProducerId,
    /// The leader of this topic's partitions is in doubt.
    Refresh(Arc<str>),
    /// This broker leaves requests without an answer: others are to be asked first.
    Unresponsive(i32),
    Report {
        report: DeliveryReport,
        queued_bytes: usize,
    },
}

struct InFlight {
    request: u64,
    /// None once it was reported although unanswered (purged).
    batch: Option<ProducerBatch>,
    /// The answer came and asks for a retry.
    retry: bool,
    sent_us: i64,
    /// The leader's, when it was sent.
    leader_epoch: i32,
}

struct Partition {
    acc: Arc<Accumulator>,
    leader: i32,
    leader_epoch: i32,
    /// To be sent again, in order, before anything of the accumulator.
    retry: VecDeque<ProducerBatch>,
    in_flight: VecDeque<InFlight>,
    /// Where the batches in flight went.
    in_flight_node: i32,
    ids: Option<ProducerIdentity>,
    next_sequence: i32,
    /// The partition has a batch of `ids`, so that its broker refuses one that is not the next.
    known: bool,
    /// Wants a producer id newer than `ids`.
    renew: bool,
    not_before_us: i64,
    failures: u32,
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
    /// Something that was sent before is in flight again, or is to be.
    fn is_retrying(&self) -> bool {
        !self.retry.is_empty()
            || self.in_flight.iter().any(|f| f.batch.as_ref().is_some_and(|b| b.attempts > 1))
    }
    /// Tells the accumulator what of its records is here.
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
    /// It is not connected to before.
    not_before_us: i64,
    /// It reads no request before: a quota was exceeded.
    muted_until_us: i64,
    /// When its silence was last minded.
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

/// One that is under way: the partitions in it, and the bytes of their batches.
#[derive(Default)]
struct Request {
    partitions: Vec<usize>,
    bytes: usize,
    sent_us: i64,
}

/// The largest request that a broker reads (socket.request.max.bytes). It closes the connection
/// that brings a larger one, without a word.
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
    /// Those with anything queued or under way.
    active: BTreeSet<usize>,
    sinks: BTreeMap<i32, Sink>,
    ids: Option<ProducerIdentity>,
    ids_wanted: bool,
    next_request: u64,
    /// Where the last round ended, so that no partition is always last.
    cursor: usize,
    /// The last `poll` found nothing more to do: whether nothing lingered then, and when there is
    /// something by the clock alone. What may change that clears it, so that a record to a
    /// partition among thousands does not look at all of them.
    quiet: Option<(bool, Option<i64>)>,
    pub fatal: Option<Error>,
}

impl Sender {
    pub fn new(cfg: ProducerConfig, backoff: Backoff) -> Sender {
        Sender {
            idempotent: cfg.idempotent,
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

    /// Takes in a partition; its accumulator's `index` must be the number of those before it.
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
    /// Whether a producer id will be needed and was not asked for; then it counts as asked for.
    pub fn needs_producer_id(&mut self) -> bool {
        let wants = self.idempotent && self.ids.is_none() && !self.ids_wanted;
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
            // It may linger for longer than it may live; `poll` knows which comes first.
            BatchReadiness::At(at)
                if self.cfg.message_timeout_ms == 0
                    || linger < self.cfg.message_timeout_ms * 1000 =>
            {
                *next = Some(next.map_or(at, |n| n.min(at)));
            }
            BatchReadiness::At(_) | BatchReadiness::Now => self.quiet = None,
        }
    }
    /// The cluster has no producer ids: goes on without idempotence.
    pub fn disable_idempotence(&mut self) {
        (self.idempotent, self.quiet) = (false, None);
    }
    pub fn on_leader(&mut self, index: usize, leader: i32, epoch: i32) {
        self.quiet = None;
        let p = &mut self.partitions[index];
        if leader >= 0 && (leader != p.leader || epoch > p.leader_epoch) {
            // News about the leader ends the pause that its absence caused.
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
    /// The connection could not be made, or broke (its requests end with `on_broken` each).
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

    /// When the first record was sent of those that are queued or under way.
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

    /// Everything that is due. Also gives when to come again at the latest, in microseconds.
    /// `flushing`: nothing lingers.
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
        // Rounds: each gives every sink with room one request, until nothing is ready.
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
        if idempotent {
            let has = p.ids;
            let usable = match (has, self.ids) {
                (Some(_), _) if !p.renew => true,
                (Some(old), Some(new)) => new.generation > old.generation,
                (None, Some(_)) => true,
                (_, None) => false,
            };
            if !usable {
                if !self.ids_wanted {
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
                if p.renew || p.ids.is_none() {
                    // Nothing of the partition is in flight, so that its order begins anew with
                    // this batch.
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

    /// The broker wants to be left alone until then.
    pub fn on_muted(&mut self, node: i32, until_us: i64) {
        self.quiet = None;
        self.sinks.entry(node).or_default().muted_until_us = until_us;
    }
    /// Since when the newest batch of the partition that is under way existed, whether it was sent
    /// before, and how many records it has.
    pub fn newest(&self, index: usize) -> Option<(i64, bool, usize)> {
        self.partitions[index]
            .in_flight
            .back()
            .and_then(|f| f.batch.as_ref())
            .map(|b| (b.created_us, b.attempts > 1, b.records()))
    }
    /// How large a request this broker reads; None: it did not say.
    pub fn on_request_max(&mut self, node: i32, max: Option<usize>) {
        self.quiet = None;
        self.sinks.entry(node).or_default().request_max =
            max.map_or(RequestMax::Unknown, RequestMax::Known);
    }

    /// The partition's log was made anew: whatever sequence it sees first, it takes.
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
