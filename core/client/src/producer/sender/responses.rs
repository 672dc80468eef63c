//! Handles Produce responses: a batch is acknowledged, split, retried, resequenced or failed.

use super::{Effect, InFlight, Partition, PartitionResponse, Request, RequestMax, Sender};
use crate::producer::Persisted;
use crate::producer::accumulator::ProducerBatch;
use std::collections::HashMap;
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error};

/// A smaller request is assumed not to exceed the broker's size limit.
const SUSPECT_BYTES: usize = 64 * 1024;
/// How many new producer ids a batch may try before it fails.
const RENEWALS_MAX: u32 = 3;

impl Sender {
    /// Applies a response. A missing partition counts as a network error.
    pub fn on_responses(
        &mut self,
        now_us: i64,
        node: i32,
        request: u64,
        mut answers: HashMap<usize, PartitionResponse>,
    ) -> Vec<Effect> {
        let mut out = Vec::new();
        for i in self.end_request(node, request).partitions {
            let response = answers.remove(&i).unwrap_or(PartitionResponse {
                code: Code::NETWORK_EXCEPTION,
                message: Some("the partition is missing from the broker's response".into()),
                base_offset: -1,
                log_append_time_ms: -1,
            });
            self.on_response(now_us, i, request, response, &mut out);
        }
        out
    }
    /// The request got no response, and may or may not have been processed.
    pub fn on_request_failed(
        &mut self,
        now_us: i64,
        node: i32,
        request: u64,
        error: &Error,
    ) -> Vec<Effect> {
        let mut out = Vec::new();
        // The request was sent, so any failure is ambiguous.
        let code = if is_ambiguous(error.code) { error.code } else { Code::TRANSPORT };

        let ended = self.end_request(node, request);
        let request_max = &mut self.sinks.entry(node).or_default().request_max;
        if *request_max == RequestMax::Unknown
            && ended.bytes >= SUSPECT_BYTES
            && code != Code::TIMED_OUT
        {
            *request_max = RequestMax::Requested;
            out.push(Effect::DescribeRequestMax(node));
        }

        let too_large = match *request_max {
            RequestMax::Known(max) if ended.bytes > max => Some(max),
            _ => None,
        };
        for i in ended.partitions {
            let response = |code, message| PartitionResponse {
                code,
                message: Some(message),
                base_offset: -1,
                log_append_time_ms: -1,
            };

            let f = self.partitions[i].in_flight.iter_mut().find(|f| f.request == request);
            let response = match (too_large, f.and_then(|f| f.batch.as_mut())) {
                (Some(max), Some(batch)) if batch.size() > max => {
                    // The broker cannot have read any attempt.
                    batch.ambiguous = false;
                    let reason =
                        format!("the request exceeds the broker's socket.request.max.bytes={max}");
                    response(Code::MSG_SIZE_TOO_LARGE, reason)
                }
                _ => response(code, error.message().to_owned()),
            };
            self.on_response(now_us, i, request, response, &mut out);
        }
        out
    }
    fn end_request(&mut self, node: i32, request: u64) -> Request {
        self.quiet = None;
        self.sinks.get_mut(&node).and_then(|s| s.requests.remove(&request)).unwrap_or_default()
    }

    pub(super) fn on_response(
        &mut self,
        now_us: i64,
        i: usize,
        request: u64,
        response: PartitionResponse,
        out: &mut Vec<Effect>,
    ) {
        let idempotent = self.idempotent;
        let p = &mut self.partitions[i];
        let Some(at) = p.in_flight.iter().position(|f| f.request == request) else { return };
        let earlier_open = at > 0;
        let code = response.code;
        let Some(batch) = &mut p.in_flight[at].batch else {
            p.in_flight.remove(at);
            self.settle(i);
            return;
        };

        let bytes = batch.size();
        // Split a batch that was rejected as too large.
        let parts = match limit_of_size(code) {
            Some(_) if batch.records() > 1 => {
                let bytes_max = p.acc.queue.lock().bytes_max();
                batch.split(self.cfg.codec, self.cfg.level, bytes_max).ok()
            }
            _ => None,
        };

        let sequence_lost = idempotent
            && matches!(
                code,
                Code::OUT_OF_ORDER_SEQUENCE_NUMBER
                    | Code::UNKNOWN_PRODUCER_ID
                    | Code::INVALID_PRODUCER_EPOCH
            );

        if code.is_ok() || (idempotent && code == Code::DUPLICATE_SEQUENCE_NUMBER) {
            let batch = p.take_in_flight(at);
            (p.failures, p.last_error) = (0, None);
            self.gate.iter_mut().for_each(|gate| gate.acknowledged = true);
            p.known = true;
            p.report_in_order(batch, now_us, Ok(&response), out);
        } else if let Some((parts, bytes_max)) = parts {
            p.acc.queue.lock().bound(bytes_max);
            p.replace_in_flight(at, parts);
        } else if code == Code::INVALID_PRODUCER_ID_MAPPING
            && let Some(gate) = &mut self.gate
        {
            (gate.id_expired, p.in_flight[at].retry) = (true, true);
        } else if sequence_lost && earlier_open {
            // An earlier batch must be retried first.
            p.in_flight[at].retry = true;
        } else if sequence_lost
            && self.gate.is_none()
            && !batch.part_of_ambiguous
            && (code == Code::OUT_OF_ORDER_SEQUENCE_NUMBER || !batch.ambiguous)
            && batch.renewals < RENEWALS_MAX
        {
            tracing::debug!(
                topic = %p.acc.topic,
                partition = p.acc.partition,
                %code,
                "restarting the sequence with a new producer id"
            );
            batch.renewals += 1;
            batch.ambiguous = false;
            p.in_flight[at].retry = true;
            p.renew = true;
        } else if (code.retriable() || is_ambiguous(code))
            && !sequence_lost
            && batch.attempts <= self.cfg.retries
        {
            batch.ambiguous |= is_ambiguous(code);
            if !code.is_local() {
                p.last_error = Some(delivery_error(&response, &p.acc.topic, bytes));
            }

            // Back off only once per group of in-flight batches, and not if a newer leader is
            // known.
            let already_handled = p.in_flight.iter().any(|f| f.retry)
                || p.in_flight[at].leader_epoch < p.leader_epoch;
            p.in_flight[at].retry = true;
            if !already_handled {
                p.failures += 1;
                p.not_before_us = now_us + self.backoff.after(p.failures) as i64 * 1000;
                out.push(Effect::Refresh(p.acc.topic.clone()));
            }
        } else {
            let batch = p.take_in_flight(at);
            let error = delivery_error(&response, &p.acc.topic, bytes);
            let persisted =
                if is_ambiguous(code) { Persisted::Possibly } else { batch.persisted() };
            if self.cfg.gapless && idempotent {
                let reason = format!(
                    "{}: a record failed and its successors would leave a gap",
                    error.message()
                );
                self.fatal = Some(Error::fatal(Code::GAPLESS_GUARANTEE, reason));
            }
            p.report_in_order(batch, now_us, Err((error, persisted)), out);
        }

        self.settle(i);
    }

    /// Once all in-flight batches of a stalled partition have completed, requeues the retries in
    /// order.
    fn settle(&mut self, i: usize) {
        let p = &mut self.partitions[i];
        if p.stalled() && p.in_flight.iter().all(|f| f.retry || f.batch.is_none()) {
            let again: Vec<ProducerBatch> = p.in_flight.drain(..).filter_map(|f| f.batch).collect();
            for b in again.into_iter().rev() {
                p.retry.push_front(b);
            }
        }
        p.publish_progress();
        self.active.insert(i);
    }
}

impl Partition {
    fn take_in_flight(&mut self, at: usize) -> ProducerBatch {
        self.in_flight
            .remove(at)
            .and_then(|f| f.batch)
            .expect("the caller found this batch in flight")
    }
    /// Replaces a split batch with its parts, marked for retry.
    fn replace_in_flight(&mut self, at: usize, parts: Vec<ProducerBatch>) {
        let InFlight { request, sent_us, leader_epoch, .. } = self.in_flight[at];
        self.in_flight.remove(at);
        for (k, part) in parts.into_iter().enumerate() {
            self.in_flight.insert(
                at + k,
                InFlight { request, batch: Some(part), retry: true, sent_us, leader_epoch },
            );
        }
    }
}

/// The error for a rejected batch.
fn delivery_error(response: &PartitionResponse, topic: &str, bytes: usize) -> Error {
    let code = response.code;
    let message = response.message.as_deref().filter(|m| !m.is_empty());
    let text = match (limit_of_size(code), message) {
        (Some(_), Some(message)) => format!("is too large for {topic}: {message}"),
        (Some(limit), None) => format!("is larger than {limit} of {topic} allows"),
        (None, Some(message)) => return Error::new(code, message),
        (None, None) => return Error::code(code),
    };
    let cause = Cause::RecordTooLarge { bytes: u32::try_from(bytes).unwrap_or(u32::MAX) };
    Error::new(code, format!("a record of {bytes} bytes {text}")).with_cause(cause)
}

/// The topic property that the batch exceeded. Its records may fit individually.
fn limit_of_size(code: Code) -> Option<&'static str> {
    match code {
        Code::MSG_SIZE_TOO_LARGE => Some("max.message.bytes"),
        Code::RECORD_LIST_TOO_LARGE => Some("segment.bytes"),
        _ => None,
    }
}

/// Whether the batch may have been written despite this error.
fn is_ambiguous(code: Code) -> bool {
    matches!(
        code,
        Code::TRANSPORT
            | Code::TIMED_OUT
            | Code::REQUEST_TIMED_OUT
            | Code::NOT_ENOUGH_REPLICAS_AFTER_APPEND
            | Code::NETWORK_EXCEPTION
            | Code::BAD_MSG
    )
}
