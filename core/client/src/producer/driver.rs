//! The producer's I/O task. It passes events to the `Sender` state machine and executes its
//! effects. `topics` tracks metadata, and `produce` and `transaction` encode requests.

mod produce;
mod topics;
mod transaction;

use super::DeliveryReport;
use super::sender::{Effect, PartitionResponse, Sender};
use super::shared::ProducerCore;
use super::transaction::{Session, TransactionManager};
use crate::cluster::{BoxFuture, BrokerConnection, RequestClass, Target};
use crate::consumer::transactional;
use crate::types::OFFSET_INVALID;
use bytes::Bytes;
use produce::ProduceOutcome;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::JoinSet;
use topics::TrackedTopic;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::describe_configs_request::DescribeConfigsResource;
use wellhead_wire::messages::{DescribeConfigsRequest, InitProducerIdRequest};

/// The broker property that limits request size.
const REQUEST_MAX: &str = "socket.request.max.bytes";
/// The config resource type of a broker.
const BROKER_RESOURCE: i8 = 4;
/// How many 1 ms polls a stopping driver waits for concurrent `send` calls.
const LATE_RECORD_POLLS: usize = 1000;

/// The result of a spawned task.
enum Completion {
    Connected(i32, Result<Arc<BrokerConnection>>),
    ReauthDue(i32),
    Response { node: i32, request: u64, outcome: Result<ProduceOutcome> },
    ProducerId(Result<(i64, i16)>),
    RequestMax(i32, Option<usize>),
    Transaction(Result<Option<Session>>),
    Metadata(Vec<Arc<str>>, Result<()>),
}

type InFlightRequests = VecDeque<(u64, Option<Result<ProduceOutcome>>)>;

pub(crate) struct Driver {
    core: Arc<ProducerCore>,
    sender: Sender,
    tasks: JoinSet<Completion>,
    connections: HashMap<i32, Arc<BrokerConnection>>,
    /// Each node's requests in send order, with early results. Tasks finish in any order, but
    /// reports must be ordered.
    in_flight: HashMap<i32, InFlightRequests>,
    topics: HashMap<Arc<str>, TrackedTopic>,
    /// Topics whose records wait for metadata.
    unknown: BTreeSet<Arc<str>>,
    /// Topics that need a metadata refresh.
    stale: BTreeSet<Arc<str>>,
    metadata_in_flight: bool,
    metadata_not_before_us: i64,
    metadata_failures: u32,
    refresh_at_us: Option<i64>,
    reports: Vec<(DeliveryReport, usize)>,
}

impl Driver {
    pub fn new(core: Arc<ProducerCore>) -> Driver {
        let sender = Sender::new(core.cfg.clone(), core.cluster.retry_backoff());
        Driver {
            sender,
            tasks: JoinSet::new(),
            connections: HashMap::new(),
            in_flight: HashMap::new(),
            topics: HashMap::new(),
            unknown: BTreeSet::new(),
            stale: BTreeSet::new(),
            metadata_in_flight: false,
            metadata_not_before_us: 0,
            metadata_failures: 0,
            refresh_at_us: None,
            reports: Vec::new(),
            core,
        }
    }

    fn now_us(&self) -> i64 {
        self.core.cluster.clock.mono_us()
    }

    pub async fn run(mut self) {
        loop {
            let now = self.now_us();
            self.drain_mailbox(now);
            if self.core.closing.load(Ordering::Acquire) {
                break;
            }

            let metadata_due = self.poll_metadata(now);
            let flushing = self.core.flushing.load(Ordering::Acquire) > 0;
            let committing = self.apply_transaction_state(now);
            let (effects, due) = self.sender.poll(now, flushing || committing);
            let acted = self.perform(now, effects);
            self.publish_reports();
            let transaction_due = self.poll_transaction(now);
            if flushing {
                // Records sent at or after `now` may not be visible yet.
                self.core.reports.settled_before(self.oldest_us().unwrap_or(now).min(now));
            }
            if acted {
                continue; // an immediate completion (acks=0) may allow more sends
            }

            let next = [metadata_due, due, transaction_due].into_iter().flatten().min();
            let core = self.core.clone();
            let pause = next.map_or(Duration::from_secs(3600), |at| {
                Duration::from_micros((at - now).max(0) as u64)
            });
            tokio::select! {
                () = core.notify.notified() => {}
                Some(done) = self.tasks.join_next() => if let Ok(d) = done {
                    self.on_done(d);
                    while let Some(Ok(d)) = self.tasks.try_join_next() {
                        self.on_done(d);
                    }
                },
                () = tokio::time::sleep(pause) => {}
            }
        }

        // Fail all queued records. Wait for threads that are still appending, because every
        // accepted record must get a report.
        let gone = |code| Error::new(code, "the producer was closed");
        self.core.reports.close();
        if let Some(transaction) = &self.core.transaction {
            transaction.with(|m| m.on_fatal(gone(Code::STATE)));
        }

        for _ in 0..LATE_RECORD_POLLS {
            let now = self.now_us();
            self.drain_mailbox(now);
            self.purge(now, true, true, &gone(Code::PURGE_QUEUE), &gone(Code::PURGE_INFLIGHT));
            self.publish_reports();
            if self.core.reports.outstanding() == 0 {
                break;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }

        self.core.reports.end();
        self.core.cluster.close();
    }

    fn drain_mailbox(&mut self, now: i64) {
        let mail = std::mem::take(&mut *self.core.mailbox.lock());
        for topic in mail.new_topics {
            if self.sender.needs_producer_id() {
                self.init_producer_id(0);
            }
            self.track(topic, now);
        }
        for i in mail.woken {
            self.sender.on_wake(now, i);
        }
        for (queued, in_flight) in mail.purges {
            self.purge(
                now,
                queued,
                in_flight,
                &Error::code(Code::PURGE_QUEUE),
                &Error::code(Code::PURGE_INFLIGHT),
            );
        }
        if mail.purges_unsent {
            let (mut out, why) = (Vec::new(), Error::code(Code::PURGE_QUEUE));
            self.sender.fail_unsent(now, &why, &mut out);
            self.fail_waiting(now, &why);
            self.keep_reports(out);
        }
    }

    fn purge(
        &mut self,
        now: i64,
        queued: bool,
        in_flight: bool,
        why_queued: &Error,
        why_in_flight: &Error,
    ) {
        let mut out = Vec::new();
        if in_flight {
            self.sender.fail_in_flight(now, why_in_flight, &mut out);
        }
        if queued {
            self.sender.fail_queued(now, why_queued, &mut out);
            self.fail_waiting(now, why_queued);
        }
        self.keep_reports(out);
    }

    fn keep_reports(&mut self, effects: Vec<Effect>) {
        for e in effects {
            if let Effect::Report { report, queued_bytes } = e {
                self.reports.push((report, queued_bytes));
            }
        }
    }

    fn publish_reports(&mut self) {
        // The transaction must know of a failure before the application or `drained` does.
        self.with_transaction(|driver, manager| {
            if let Some(e) = &driver.sender.fatal {
                manager.on_fatal(e.clone());
            }
            for (r, _) in &driver.reports {
                if let Some(e) = r.error.clone() {
                    let e = e.at(r.topic.clone(), r.partition, OFFSET_INVALID);
                    manager.on_record_failed(driver.now_us(), &e);
                }
            }
        });
        if let Some(e) = &self.sender.fatal {
            self.core.fatal.lock().get_or_insert_with(|| e.clone());
        }
        self.core.reports.push(std::mem::take(&mut self.reports));
    }

    // --- transactions ---

    /// Runs `f` if the producer is transactional, and publishes a resulting fatal error.
    fn with_transaction<T>(
        &mut self,
        f: impl FnOnce(&mut Self, &mut TransactionManager) -> T,
    ) -> Option<T> {
        let core = self.core.transaction.is_some().then(|| self.core.clone())?;
        core.transaction.as_ref()?.with(|manager| {
            let result = f(self, manager);
            if let Some(e) = manager.fatal_error()
                && !core.closing.load(Ordering::Acquire)
            {
                core.fatal.lock().get_or_insert_with(|| e.clone());
            }
            Some(result)
        })
    }

    /// Purges the records of a failed or aborted transaction. Returns whether to ignore the linger.
    fn apply_transaction_state(&mut self, now: i64) -> bool {
        let (purge_reason, flush) =
            self.with_transaction(|_, m| (m.purge_reason(), m.needs_flush())).unwrap_or_default();
        if let Some(reason) = purge_reason {
            self.purge(now, true, false, &reason, &reason);
        }
        flush
    }

    /// Sends the transaction's next request. Returns the time of its next retry.
    fn poll_transaction(&mut self, now: i64) -> Option<i64> {
        let (request, retry_at) = self.with_transaction(|driver, manager| {
            // Read under the lock, so after a commit has stopped further sends.
            let drained = driver.core.reports.outstanding() == 0;
            (manager.poll(now, &mut driver.sender, drained), manager.retry_at_us(now))
        })?;
        if let Some((session, request)) = request {
            let (cluster, cfg) = (self.core.cluster.clone(), self.core.cfg.transaction.clone()?);
            self.spawn_control(async move {
                Completion::Transaction(transaction::send(&cluster, &cfg, session, &request).await)
            });
        }
        retry_at
    }

    fn on_transaction_response(&mut self, now: i64, result: Result<Option<Session>>) {
        match &result {
            Ok(Some(s)) => self.core.metrics.set_producer_id(s.producer_id, s.epoch, now),
            Ok(None) => {}
            Err(e) => {
                tracing::debug!(error = %e, "a transaction request failed");
                if let Some(at) = e.location()
                    && e.code == Code::UNKNOWN_TOPIC_OR_PART
                    && self.topics.contains_key(&at.topic)
                {
                    self.stale.insert(at.topic.clone());
                }
            }
        }
        self.with_transaction(|driver, m| {
            m.on_response(now, &mut driver.sender, result);
            for sent in m.take_committed_offsets() {
                transactional::on_committed(&driver.core.cluster, &sent.group, &sent.offsets);
            }
        });
    }

    // --- effects ---

    /// Executes effects. Returns whether the sender must be polled again before sleeping.
    fn perform(&mut self, now: i64, effects: Vec<Effect>) -> bool {
        let mut acted = false;
        for e in effects {
            match e {
                Effect::Report { report, queued_bytes } => {
                    self.reports.push((report, queued_bytes));
                }
                Effect::Connect(node) => {
                    let cluster = self.core.cluster.clone();
                    self.spawn_control(async move {
                        Completion::Connected(
                            node,
                            cluster.connection(Target::Node(node), RequestClass::Produce).await,
                        )
                    });
                }
                Effect::InitProducerId => self.init_producer_id(0),
                Effect::DescribeRequestMax(node) => self.describe_request_max(node),
                Effect::Refresh(topic) => drop(self.stale.insert(topic)),
                Effect::Unresponsive(node) => {
                    self.core.cluster.mark_unresponsive(node);
                    acted = true; // topics need a refresh
                }
                Effect::Send { node, request, batches } => {
                    acted |= self.send(now, node, request, batches);
                }
            }
        }
        acted
    }

    fn init_producer_id(&mut self, after_ms: u64) {
        let cluster = self.core.cluster.clone();
        self.spawn_control(async move {
            if after_ms > 0 {
                tokio::time::sleep(Duration::from_millis(after_ms)).await;
            }
            let request = |_| InitProducerIdRequest {
                transactional_id: None,
                transaction_timeout_ms: i32::MAX,
                producer_id: -1,
                producer_epoch: -1,
                ..Default::default()
            };
            let r = cluster.call_any(cluster.cfg.request_timeout, request).await;
            Completion::ProducerId(r.and_then(|(_, r)| {
                if r.error_code == 0 {
                    Ok((r.producer_id, r.producer_epoch))
                } else {
                    Err(Error::code(Code(r.error_code)))
                }
            }))
        });
    }

    fn describe_request_max(&mut self, node: i32) {
        let cluster = self.core.cluster.clone();
        self.spawn_control(async move {
            let resource = DescribeConfigsResource {
                resource_type: BROKER_RESOURCE,
                resource_name: node.to_string(),
                configuration_keys: Some(vec![REQUEST_MAX.into()]),
            };
            let request =
                DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
            let response = cluster
                .call(
                    Target::Node(node),
                    RequestClass::Control,
                    cluster.cfg.request_timeout,
                    &request,
                )
                .await;
            let rows = response
                .map(|r| r.results.into_iter().flat_map(|r| r.configs))
                .into_iter()
                .flatten();
            let max = rows.filter(|c| c.name == REQUEST_MAX).find_map(|c| c.value?.parse().ok());
            Completion::RequestMax(node, max)
        });
    }

    fn send(&mut self, now: i64, node: i32, request: u64, batches: Vec<(usize, Bytes)>) -> bool {
        let Some(connection) = self.connections.get(&node).cloned() else {
            let effects =
                self.sender.on_request_failed(now, node, request, &Error::code(Code::TRANSPORT));
            self.perform(now, effects);
            return true;
        };

        let timeout_ms = match self.core.cfg.message_timeout_ms {
            0 => self.core.cfg.request_timeout_ms,
            m => self.core.cfg.request_timeout_ms.min(m.clamp(1, i64::from(i32::MAX)) as i32),
        };
        for (i, bytes) in &batches {
            if let Some((since_us, again, records)) = self.sender.newest(*i) {
                connection.counters.left_queue(now - since_us, again);
                self.core.metrics.sent(&self.sender.accumulator(*i).topic, bytes.len(), records);
            }
        }

        let (version, parts, indexes) =
            match produce::encode(&self.core, &self.sender, &connection, timeout_ms, batches) {
                Ok(x) => x,
                Err(e) => {
                    self.sender.fatal.get_or_insert(e.clone());
                    let effects = self.sender.on_request_failed(now, node, request, &e);
                    self.perform(now, effects);
                    return true;
                }
            };

        if self.core.cfg.acks == 0 {
            let effects = match connection.send_one_way(parts) {
                Ok(()) => {
                    let ok = |i| {
                        (
                            i,
                            PartitionResponse {
                                code: Code::NO_ERROR,
                                message: None,
                                base_offset: -1,
                                log_append_time_ms: -1,
                            },
                        )
                    };
                    self.sender.on_responses(
                        now,
                        node,
                        request,
                        indexes.into_values().map(ok).collect(),
                    )
                }
                Err(e) => {
                    self.sink_down(now, node, false);
                    self.sender.on_request_failed(now, node, request, &e.into())
                }
            };
            self.perform(now, effects);
            return true;
        }

        // Queue synchronously, so that requests keep the order of the effects.
        let response = connection.call(parts);
        self.in_flight.entry(node).or_default().push_back((request, None));
        let wait = Duration::from_millis(timeout_ms as u64 + 500);
        self.tasks.spawn(async move {
            let outcome = match connection.await_response(wait, response).await {
                Ok(bytes) => produce::decode(&connection, &bytes, version, indexes),
                Err(e) => Err(e),
            };
            Completion::Response { node, request, outcome }
        });
        false
    }

    /// For all tasks but Produce requests. Boxed, so that Tokio's task harness is compiled once.
    fn spawn_control(&mut self, task: impl Future<Output = Completion> + Send + 'static) {
        self.tasks.spawn::<BoxFuture<'static, Completion>>(Box::pin(task));
    }

    // --- completions ---

    fn sink_down(&mut self, now: i64, node: i32, failed_to_connect: bool) {
        self.connections.remove(&node);
        let effects = self.sender.on_down(now, node, failed_to_connect);
        self.perform(now, effects);
    }

    fn on_done(&mut self, done: Completion) {
        let now = self.now_us();
        match done {
            Completion::Connected(node, Ok(connection)) => {
                if let Some(after) = connection.reauth_due() {
                    self.spawn_control(async move {
                        tokio::time::sleep(after).await;
                        Completion::ReauthDue(node)
                    });
                }
                self.connections.insert(node, connection);
                self.sender.on_up(node);
            }
            // The next send gets the connection from the pool again, which re-authenticates it.
            Completion::ReauthDue(node) => {
                if self
                    .connections
                    .get(&node)
                    .and_then(|l| l.reauth_due())
                    .is_some_and(|left| left.is_zero())
                {
                    self.sink_down(now, node, false);
                }
            }
            Completion::Connected(node, Err(e)) => {
                tracing::debug!(node, error = %e, "no connection");
                self.sink_down(now, node, true);
            }

            Completion::Response { node, request, outcome } => {
                let queue = self.in_flight.entry(node).or_default();
                if let Some(at) = queue.iter().position(|r| r.0 == request) {
                    queue[at].1 = Some(outcome);
                }
                while let Some((request, outcome)) = self.next_outcome(node) {
                    self.on_response(now, node, request, outcome);
                }
            }

            Completion::ProducerId(Ok((id, epoch))) => {
                self.core.metrics.set_producer_id(id, epoch, now);
                self.sender.on_producer_id(id, epoch);
            }
            Completion::ProducerId(Err(e)) if e.code == Code::UNSUPPORTED_FEATURE => {
                tracing::warn!(
                    "the broker does not support producer ids: continuing without idempotence"
                );
                self.sender.disable_idempotence();
            }
            Completion::ProducerId(Err(e)) if e.retriable() || e.code == Code::RESOLVE => {
                tracing::debug!(error = %e, "cannot get a producer id; retrying");
                let pause = self.core.cluster.retry_backoff().first_ms;
                self.init_producer_id(pause);
            }
            // Without bootstrap.servers, records wait and time out, as during an outage.
            Completion::ProducerId(Err(_)) if self.core.cluster.cfg.bootstrap.is_empty() => {}
            Completion::ProducerId(Err(e)) => {
                let fatal =
                    Error::fatal(e.code, format!("cannot get a producer id: {}", e.message()));
                self.sender.fatal.get_or_insert(fatal);
            }

            Completion::Transaction(result) => self.on_transaction_response(now, result),
            Completion::RequestMax(node, max) => self.sender.on_request_max(node, max),
            Completion::Metadata(requested, outcome) => self.on_metadata(now, &requested, outcome),
        }
    }

    /// The outcome of the node's oldest request, once it is there.
    fn next_outcome(&mut self, node: i32) -> Option<(u64, Result<ProduceOutcome>)> {
        let queue = self.in_flight.get_mut(&node)?;
        let outcome = queue.front_mut()?.1.take()?;
        queue.pop_front().map(|(request, _)| (request, outcome))
    }

    fn on_response(&mut self, now: i64, node: i32, request: u64, outcome: Result<ProduceOutcome>) {
        let effects = match outcome {
            Ok(o) => {
                let muted = self.connections.get(&node).map_or(Duration::ZERO, |l| l.muted());
                if !muted.is_zero() {
                    self.sender.on_muted(node, now + muted.as_micros() as i64);
                }
                let effects = self.sender.on_responses(now, node, request, o.responses);
                // Apply leader hints after the responses, so that they cancel the retry backoff.
                for (i, leader, epoch) in o.leaders {
                    let acc = self.sender.accumulator(i).clone();
                    if self.core.cluster.update_leader(&acc.topic, acc.partition, leader, epoch) {
                        self.apply_metadata(&acc.topic, now);
                    }
                }
                effects
            }
            Err(e) => {
                tracing::debug!(node, error = %e, "a produce request failed");
                if self.connections.get(&node).is_some_and(|l| l.conn.is_closed()) {
                    self.sink_down(now, node, false);
                }
                self.sender.on_request_failed(now, node, request, &e)
            }
        };
        self.perform(now, effects);
    }
}
