//! The worker thread's loop: poll, process, produce, commit (Kafka Streams' `StreamThread`).
//!
//! The worker's state is divided into parts with private fields. A part's methods get the
//! `Context`, the `ActiveTasks`, and any other part that they need. No part knows the `Worker`, so
//! none can process or commit: only the worker's own methods decide the order of those.

// The worker's methods.
mod catch_up;
mod commit;
mod dead_letters;
mod open_windows;
mod poll_timeout;
mod queries;
mod rebalance;
mod recovery;
mod startup;
mod steps;

// What the parts share, and their list.
mod active_tasks;
mod context;
mod state;

// The parts.
mod assignment;
mod audit;
mod backlog;
mod changelogs;
mod committed;
mod conversion;
mod deployed_topics;
mod drops;
mod exactly_once;
mod global_tables;
mod growth;
mod inputs;
mod key_versions;
mod outage;
mod phase;
mod probe;
mod progress;
mod replicas;
mod requests;
mod siblings;
mod source_tables;
mod waiters;
mod whole_input;

pub use state::WorkerState;

use super::input::decode_ahead;
use super::lookup::Peers;
use super::pacing::Pacer;
use super::port::Cluster;
use super::transactions::is_group_error;
use super::{Config, SharedStatus, State, StoredWriters, WorkerRequest};
use context::Context;
use conversion::ConversionWait;
use crossbeam_channel::Receiver;
use outage::Outages;
use requests::Requests;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use waiters::CatchUpWaiters;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, Result};
use wellhead_client::consumer::Released;
use wellhead_client::{Event, TopicPartition};
use wellhead_streams_engine::engine::DecodedBatch;
use wellhead_streams_engine::ops::{self, Functions};
use wellhead_streams_plan::Checked;

/// Bounds the delay of timers while no records arrive. Requests interrupt the poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(20);
/// How often startup checks whether the members of an earlier generation have left.
const MEMBERS_POLL: Duration = Duration::from_millis(200);
/// The pause before a start after an outage.
const RESTART_BACKOFF: Duration = Duration::from_millis(500);
/// How many damaged spill files a worker replaces before it fails.
const DAMAGED_FILES_MAX: u32 = 3;

pub struct Worker {
    pub cx: Context,
    outages: Outages,
    conversion: ConversionWait,
    pacer: Pacer,
    requests: Requests,
    pub damaged_files: u32,
    /// None if the process does not serve the queries of others.
    pub peers: Option<Arc<Peers>>,
    /// Of a stored query.
    pub stored_writers: Option<StoredWriters>,
}

impl Worker {
    pub fn new(
        cluster: Box<dyn Cluster>,
        clock: Arc<dyn Clock>,
        plan: Arc<Checked>,
        functions: Functions,
        config: Config,
        inbox: Receiver<WorkerRequest>,
        status: Arc<SharedStatus>,
    ) -> Worker {
        let mut pacer = Pacer::new(config.is_exactly_once(), config.commit_interval_ms);
        pacer.delays_commits = config.paces_commits();
        if cluster.supervision().is_some_and(|node| node.has_minimal_steps.load(Relaxed)) {
            pacer.minimize();
        }
        Worker {
            cx: Context::new(cluster, clock, plan, functions, config, status),
            outages: Outages::default(),
            conversion: ConversionWait::default(),
            pacer,
            requests: Requests::new(inbox),
            damaged_files: 0,
            peers: None,
            stored_writers: None,
        }
    }

    pub fn run(mut self) -> Result<()> {
        match self.run_deployments() {
            Err(e) if self.ended_early(&e) => Ok(()),
            end => end,
        }
    }

    fn run_deployments(&mut self) -> Result<()> {
        let mut waiters = CatchUpWaiters::default();
        loop {
            let mut r = match self.initialize() {
                Ok(Some(r)) => r,
                Err(e) if !self.outlasts(&e, None) => return Err(e),
                waiting => {
                    std::thread::sleep(waiting.map_or(RESTART_BACKOFF, |_| MEMBERS_POLL));
                    continue;
                }
            };
            r.catch_ups.inherit(waiters);
            r.drops.inherit(&self.cx, &mut r.active);

            let end = ops::catch_panic(|| {
                while !self.run_once(&mut r)? {}
                Ok(())
            });
            r.drops.close(&self.cx, &r.active);
            // A member that fails or panics leaves its group too, so that others take over at once.
            match end.and(r.close()) {
                Ok(()) => {}
                Err(e) if self.outlasts(&e, Some(&mut r)) => {
                    std::thread::sleep(RESTART_BACKOFF);
                    r.active.needs_restart = true;
                }
                Err(e) => return Err(e),
            }
            if !r.active.needs_restart || self.cx.status.shutdown.is_requested() {
                return Ok(());
            }

            r.drops.hand_over(&self.cx);
            self.cx.status.set(State::Restoring);
            self.conversion.on_restart();
            waiters = r.catch_ups;
        }
    }

    /// Whether the error only means that shutdown interrupted startup or a restore.
    pub fn ended_early(&self, e: &Error) -> bool {
        self.cx.status.shutdown.is_requested() && e.code == Code::DESTROY
    }

    #[cfg(test)]
    pub fn timing_warnings(&self) -> Vec<String> {
        self.cx.status.timing_warnings.lock().lines()
    }

    /// One iteration: polls, processes, commits if due, and serves requests. Returns true after the
    /// final commit.
    pub fn run_once(&mut self, r: &mut WorkerState) -> Result<bool> {
        let result =
            self.iterate(r).and_then(|ended| r.active.engine.check_state().map(|()| ended));
        let Err(e) = &result else { return result };
        let damaged = self.cx.options.budget.as_ref().is_some_and(|budget| budget.is_damaged());
        // With a fixed identity, a restart could fence a successor.
        if !damaged || self.cx.settings.fixed_identity || self.damaged_files == DAMAGED_FILES_MAX {
            return result;
        }
        tracing::warn!(
            "{}: {}; restoring the committed state",
            self.cx.config.application,
            e.message()
        );
        self.damaged_files += 1;
        r.active.needs_restart = true;
        Ok(true)
    }

    fn iterate(&mut self, r: &mut WorkerState) -> Result<bool> {
        let global_events = self.poll(r)?;
        self.recover(r)?;
        r.active.watch_plan(&mut self.cx)?;
        self.take_over(r)?;
        r.globals.feed(&self.cx, &mut r.active.engine, global_events)?;
        self.follow_writers(r)?;
        self.replay_dead_letters(r)?;
        r.drops.report_to_node(&self.cx, &r.active);

        self.process(r)?;
        self.finish_draining(r)?;
        self.audit_if_due(r)?;
        self.renew_open_windows(r)?;
        r.backlog.report(&self.cx, &mut r.active);
        self.complete_catch_ups(r)?;
        self.commit_if_due(r)?;
        self.observe_transaction(r)?;

        r.replicas.update(&self.cx, &mut r.active);
        self.serve_requests(r)?;
        if self.cx.status.shutdown.is_requested() || r.active.needs_restart {
            return self.commit_finally(r).map(|()| true);
        }
        Ok(false)
    }

    /// Handles the events of the group's consumer. Returns those of the global tables.
    fn poll(&mut self, r: &mut WorkerState) -> Result<Vec<Event>> {
        let wait = if r.active.eager { Duration::ZERO } else { self.poll_timeout(r) };
        let records = r
            .active
            .engine
            .feed_records_max(self.pacer.is_minimal())
            .min(self.cx.config.poll_records);
        let events = r.active.consumer.poll_balanced(records, r.active.engine.threads(), wait)?;
        r.active.eager = !events.is_empty();
        if r.active.eager || wait <= POLL_TIMEOUT {
            self.cx.status.record_activity();
        }
        let Released { events, writes } = self.whole_writes(r, events);
        let global_events = r.globals.poll(&self.cx)?;
        r.inputs.verify_topics(&self.cx, &mut r.active, &events, &global_events)?;
        if r.active.writer.failure().is_none() {
            r.inputs.verify_placement(&mut self.cx, &mut r.active, &events)?;
        }

        let mut rebalanced = false;
        for (decoded, e) in decode_ahead(&mut r.active.engine, &events).into_iter().zip(events) {
            let rebalances = matches!(e, Event::Assign(_) | Event::Revoke { .. });
            // What was fetched before a rebalance or a recovery is fetched again.
            let stale = (rebalanced || r.active.writer.failure().is_some())
                && matches!(e, Event::Records(_) | Event::PartitionEof { .. });
            if !r.active.needs_restart
                && !stale
                && let Some(e) = r.event_time.admit(&self.cx, &mut r.active, e)?
            {
                self.handle_event(r, e, decoded)?;
            }
            rebalanced |= rebalances;
        }
        if !rebalanced {
            whole_input::keep_together(&mut r.active, &writes);
        } else if let Some(node) = self.cx.cluster.supervision() {
            node.rebalances.fetch_add(1, Relaxed);
        }
        Ok(global_events)
    }

    /// Holds back the records of unfinished writes. It discards all while they are fetched again.
    fn whole_writes(&self, r: &mut WorkerState, mut events: Vec<Event>) -> Released {
        let rebalances = |e: &Event| matches!(e, Event::Assign(_) | Event::Revoke { .. });
        if self.cx.cluster.supervision().is_none() || r.active.writer.failure().is_some() {
            return Released { events, writes: Vec::new() };
        } else if events.iter().any(rebalances) {
            events.retain(|e| !matches!(e, Event::Records(_) | Event::PartitionEof { .. }));
            return Released { events, writes: Vec::new() };
        }
        r.inputs.pass_whole(&self.cx, events, r.event_time.paused())
    }

    fn follow_writers(&mut self, r: &mut WorkerState) -> Result<()> {
        for event in r.event_time.follow_writers(&self.cx, &mut r.active, &r.inputs)? {
            if !r.active.needs_restart {
                self.handle_event(r, event, None)?;
            }
        }
        Ok(())
    }

    fn handle_event(
        &mut self,
        r: &mut WorkerState,
        e: Event,
        decoded: Option<Result<DecodedBatch>>,
    ) -> Result<()> {
        match e {
            Event::Records(set) => {
                if r.inputs.feed(&self.cx, &mut r.active, &set, decoded)? {
                    key_versions::load(&self.cx, &mut r.active, r.commits.last())?;
                }
            }
            Event::Assign(list) => self.on_assignment(r, &list)?,
            Event::Revoke { lost, .. } => self.revoke(r, lost)?,
            Event::Error(e) if self.cx.fails_on(&e) => return Err(e),
            Event::Error(e) => {
                if e.code == Code::UNKNOWN_TOPIC_OR_PART {
                    r.active.topics.check_sources_exist(&self.cx)?;
                }
                tracing::warn!("{}: {}", self.cx.config.application, e.message());
            }
            Event::PartitionEof { topic, partition, offset } => {
                let tp = TopicPartition::new(topic, partition);
                r.inputs.reach_end(&self.cx, &mut r.active, &tp, offset)?;
                r.tables.reach_end(&self.cx, &tp);
            }
            Event::Committed { .. } => {}
        }
        Ok(())
    }

    fn serve_requests(&mut self, r: &mut WorkerState) -> Result<()> {
        self.requests.receive();
        while let Some(request) = self.requests.pop(&*self.cx.clock) {
            match request {
                WorkerRequest::Find(node, keys, scope, reply) => {
                    let _ = reply.send(self.find(r, node, &keys, scope));
                }
                WorkerRequest::Metrics(reply) => {
                    let _ = reply.send(r.metrics());
                }
                WorkerRequest::DroppedRecords(reply) => {
                    let _ = reply.send(r.active.engine.dropped_records());
                }
                WorkerRequest::Commit(reply) => {
                    let done = self.commit(r);
                    let _ =
                        reply.send(done.clone().and_then(|refused| refused.map_or(Ok(()), Err)));
                    done?;
                }
                WorkerRequest::CatchUp(held, reply) => r.catch_ups.push(held, reply),
            }
        }
        Ok(())
    }

    fn commit_finally(&mut self, r: &mut WorkerState) -> Result<()> {
        self.release_before_stop(r)?;
        self.finish_emissions(r)?;
        self.commit_and_snapshot(r)?;
        if r.active.needs_restart && r.active.writer.failure().is_some() {
            self.check_may_recover(r)?;
        }
        if let Some(e) =
            r.active.writer.failure().filter(|e| !r.active.needs_restart && !is_group_error(e))
        {
            return Err(e.clone());
        }
        Ok(())
    }
}
