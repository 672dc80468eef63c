//! Failover from an unresponsive leader.
//!
//! A frozen or partitioned broker keeps its connections open, so requests would wait for
//! `request.timeout.ms`. The sender instead refreshes metadata from other brokers. Only if they
//! report a newer leader are the batches retried there, as after a lost connection. A merely slow
//! leader gets the full timeout.

use super::{Effect, PartitionResponse, Sender, Sink};
use crate::cluster::UNRESPONSIVE_AFTER;
use std::sync::Arc;
use wellhead_base::Code;

const UNRESPONSIVE_AFTER_US: i64 = UNRESPONSIVE_AFTER.as_micros() as i64;

impl Sink {
    /// When the next failover check is due. None if nothing is pending.
    fn unresponsive_at(&self) -> Option<i64> {
        let connecting = self.connecting.then_some(self.connecting_since_us);
        let oldest = self.requests.values().map(|r| r.sent_us).chain(connecting).min()?;
        Some(oldest.max(self.checked_us) + UNRESPONSIVE_AFTER_US)
    }
}

impl Sender {
    /// The earliest check over all pending requests and connection attempts.
    pub(super) fn next_failover_check(&self) -> Option<i64> {
        self.sinks.values().filter_map(Sink::unresponsive_at).min()
    }

    /// Refreshes metadata for unresponsive leaders, and fails over from those that were replaced.
    pub(super) fn check_failover(&mut self, now_us: i64, out: &mut Vec<Effect>) {
        let late = |sent_us: i64| sent_us + UNRESPONSIVE_AFTER_US <= now_us;
        for (node, sink) in &mut self.sinks {
            if sink.unresponsive_at().is_none_or(|at| now_us < at) {
                continue;
            }
            let connecting = sink.connecting;
            sink.checked_us = now_us;
            out.push(Effect::Unresponsive(*node));
            let open =
                sink.requests.values().filter(|r| late(r.sent_us)).flat_map(|r| &r.partitions);
            let waiting =
                self.active.iter().filter(|i| connecting && self.partitions[**i].leader == *node);
            let mut topics: Vec<&Arc<str>> =
                open.chain(waiting).map(|i| &self.partitions[*i].acc.topic).collect();
            topics.sort_unstable();
            topics.dedup();
            out.extend(topics.into_iter().cloned().map(Effect::Refresh));
        }
        let replaced = |i: &usize| {
            let p = &self.partitions[*i];
            let elsewhere = p.leader >= 0 && p.leader != p.in_flight_node;
            elsewhere
                && p.in_flight
                    .front()
                    .is_some_and(|f| late(f.sent_us) && f.leader_epoch < p.leader_epoch)
        };
        let given_up: Vec<usize> = self.active.iter().copied().filter(replaced).collect();
        for i in given_up {
            self.fail_over(now_us, i, out);
        }
    }

    /// Retries a partition's in-flight batches on its new leader.
    fn fail_over(&mut self, now_us: i64, i: usize, out: &mut Vec<Effect>) {
        let p = &self.partitions[i];
        tracing::info!(
            topic = %p.acc.topic, partition = p.acc.partition, silent = p.in_flight_node,
            leader = p.leader, batches = p.in_flight.len(),
            "the previous leader is unresponsive: retrying its batches on the new leader"
        );
        let open: Vec<u64> = p.in_flight.iter().filter(|f| !f.retry).map(|f| f.request).collect();
        for request in open {
            let message =
                Some("the broker did not respond, and the partition has a new leader".into());
            let response = PartitionResponse {
                code: Code::NETWORK_EXCEPTION,
                message,
                base_offset: -1,
                log_append_time_ms: -1,
            };
            self.on_response(now_us, i, request, response, out);
        }
        // The new leader is known, so skip the backoff.
        self.partitions[i].not_before_us = 0;
    }
}
