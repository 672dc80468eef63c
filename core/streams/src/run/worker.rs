//! The worker thread's loop: poll, process, produce, commit (Kafka Streams' `StreamThread`).

mod audit;
mod backlog;
mod catch_up;
mod commit;
mod dead_letters;
mod exactly_once;
mod global_tables;
mod growth;
mod idle_member;
mod inputs;
mod key_versions;
mod open_windows;
mod outage;
mod phase;
mod poll_timeout;
mod progress;
mod queries;
mod rebalance;
mod replicas;
mod siblings;
mod source_tables;
mod startup;
mod state;
mod steps;

pub use state::WorkerState;

use super::commit_log::CommitLog;
use super::dead_letters::DeadLetterQueue;
use super::deploy::Deployer;
use super::input::decode_ahead;
use super::lookup::Peers;
use super::manifest::MisplacedRecord;
use super::pacing::Pacer;
use super::placement::without_self_joins;
use super::port::{Cluster, is_fatal};
use super::ranges::Connection;
use super::settings::Settings;
use super::transactions::{is_group_error, is_permanent};
use super::{Config, SharedStatus, State, StoredWriters, WorkerRequest, topics};
use catch_up::CatchUpWaiter;
use crossbeam_channel::Receiver;
use outage::OutageState;
use phase::Phase;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_base::compat::Case;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Event, TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::engine::{DecodedBatch, EngineOptions};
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
    cluster: Rc<dyn Cluster>,
    dead_letters: Rc<DeadLetterQueue>,
    /// The plan as written. `plan` also has the repartitions that the deployment adds.
    declared_plan: Checked,
    plan: Arc<Checked>,
    functions: Functions,
    config: Config,
    options: EngineOptions,
    settings: Settings,
    inbox: Receiver<WorkerRequest>,
    status: Arc<SharedStatus>,
    clock: Arc<dyn Clock>,
    /// Misplaced records, and the committed offsets that compaction may have passed.
    suspects: Vec<MisplacedRecord>,
    commits: RefCell<CommitLog>,
    /// Changelog positions that compaction may have passed. A table then uses its source.
    unusable: Vec<TopicPartitionOffset>,
    outage: OutageState,
    pacer: Pacer,
    /// Since when the start waits for other members to leave.
    waiting_since: Option<i64>,
    /// An earlier deployment of this process became outdated.
    restarted: bool,
    /// See `restarts_to_convert`.
    has_left_to_convert: bool,
    /// Requests that were taken from `inbox` and are not served yet.
    deferred: VecDeque<WorkerRequest>,
    /// When the last interactive query arrived.
    queried_ms: Option<i64>,
    pub damaged_files: u32,
    /// None if the process does not serve the queries of others.
    pub peers: Option<Arc<Peers>>,
    /// Of a stored query.
    pub stored_writers: Option<StoredWriters>,
    /// Planted bugs, which the simulation must find.
    #[cfg(test)]
    pub snapshot_before_commit: bool,
    #[cfg(test)]
    pub standby_reads_past_commit: bool,
}

impl Worker {
    pub fn new(
        cluster: Box<dyn Cluster>,
        clock: Arc<dyn Clock>,
        plan: Arc<Checked>,
        functions: Functions,
        mut config: Config,
        inbox: Receiver<WorkerRequest>,
        status: Arc<SharedStatus>,
    ) -> Worker {
        let options = EngineOptions::new(config.application.clone());
        let (declared_plan, suspects, waiting_since) =
            (without_self_joins(&plan), Vec::new(), None);
        let mut settings =
            Settings::parse(&config.client).expect("`App::start` has validated them");
        if let Some(bytes) = settings.state_max_bytes {
            // Even an empty record takes a value in every column.
            let columns =
                plan.sources().map(|(at, _)| plan.nodes[at].schema.len()).fold(1, usize::max);
            config.poll_records = config.poll_records.min((bytes / 16 / (8 * columns)).max(64));
        }
        let (cluster, shutdown) = (Rc::<dyn Cluster>::from(cluster), status.shutdown.clone());
        let skipped = Arc::make_mut(&mut settings.dead_letters.skipped);
        skipped.is_strict = cluster.supervision().is_none()
            && settings.dead_letters.topic.is_none()
            && Case::UnwritableRows.is_restored();
        skipped.front_end = cluster.front_end();
        skipped.oversized = match cluster.supervision() {
            Some(node) => Some(node.oversized.clone()),
            None => (!settings.fixed_identity && !skipped.is_strict).then(Arc::default),
        };
        let mut pacer = Pacer::new(config.is_exactly_once(), config.commit_interval_ms);
        if cluster.supervision().is_some_and(|node| node.has_minimal_steps.load(Relaxed)) {
            pacer.minimize();
        }
        Worker {
            pacer,
            dead_letters: DeadLetterQueue::new(
                cluster.clone(),
                clock.clone(),
                shutdown,
                &declared_plan,
                &config,
                &settings,
            ),
            commits: RefCell::new(CommitLog::new(&config.application)),
            outage: OutageState::default(),
            unusable: Vec::new(),
            cluster,
            declared_plan,
            settings,
            plan,
            functions,
            config,
            options,
            inbox,
            status,
            clock,
            suspects,
            waiting_since,
            restarted: false,
            has_left_to_convert: false,
            deferred: VecDeque::new(),
            queried_ms: None,
            damaged_files: 0,
            peers: None,
            stored_writers: None,
            #[cfg(test)]
            snapshot_before_commit: false,
            #[cfg(test)]
            standby_reads_past_commit: false,
        }
    }

    pub fn run(mut self) -> Result<()> {
        match self.run_deployments() {
            Err(e) if self.ended_early(&e) => Ok(()),
            end => end,
        }
    }

    fn run_deployments(&mut self) -> Result<()> {
        let mut waiters: Vec<CatchUpWaiter> = Vec::new();
        loop {
            let mut r = match self.initialize() {
                Ok(Some(r)) => r,
                Err(e) if !self.outlasts(&e, None) => return Err(e),
                waiting => {
                    std::thread::sleep(waiting.map_or(RESTART_BACKOFF, |_| MEMBERS_POLL));
                    continue;
                }
            };
            waiters.iter_mut().for_each(CatchUpWaiter::restart);
            r.catch_up_waiters = waiters;
            r.drops.logged = self.status.dropped_records.lock().clone();
            r.engine.dropped_records_mut().merge(&r.drops.logged);
            r.drops.committed = r.engine.dropped_records();
            let end = ops::catch_panic(|| {
                while !self.run_once(&mut r)? {}
                Ok(())
            });
            self.log_dropped_records(&mut r, true);
            *self.status.dropped_records.lock() = std::mem::take(&mut r.drops.logged);
            // A member that fails or panics leaves its group too, so that others take over at once.
            match end.and(r.close()) {
                Ok(()) => {}
                Err(e) if self.outlasts(&e, Some(&mut r)) => {
                    std::thread::sleep(RESTART_BACKOFF);
                    r.needs_restart = true;
                }
                Err(e) => return Err(e),
            }
            if !r.needs_restart || self.status.shutdown.is_requested() {
                return Ok(());
            }
            self.dead_letters.dropped.take();
            *self.status.dropped_records.lock() = r.drops.committed;
            self.status.set(State::Restoring);
            (waiters, self.restarted) = (r.catch_up_waiters, true);
        }
    }

    fn connection(&self) -> Connection<'_> {
        Connection { cluster: &*self.cluster, clock: &self.clock, shutdown: &self.status.shutdown }
    }

    fn deployer(&self) -> Deployer<'_> {
        let Worker { declared_plan, functions, config, suspects, .. } = self;
        Deployer {
            connection: self.connection(),
            program: declared_plan,
            functions,
            config,
            suspects,
            commits: &self.commits,
            dead_letters: &self.dead_letters,
            is_operator_error: &self.outage.is_operator_error,
        }
    }

    /// Whether the error only means that shutdown interrupted startup or a restore.
    pub fn ended_early(&self, e: &Error) -> bool {
        self.status.shutdown.is_requested() && e.code == Code::DESTROY
    }

    /// The partitions' high watermarks. Committed records may lie beyond the last stable offset.
    fn end_offsets(&self, partitions: &[TopicPartition]) -> Result<BTreeMap<TopicPartition, i64>> {
        Ok(partitions
            .iter()
            .cloned()
            .zip(self.cluster.list_offsets(partitions, OffsetSpec::Latest, false)?)
            .collect_btree())
    }

    /// One iteration: polls, processes, commits if due, and serves requests. Returns true after the
    /// final commit.
    pub fn run_once(&mut self, r: &mut WorkerState) -> Result<bool> {
        let result = self.iterate(r).and_then(|ended| r.engine.check_state().map(|()| ended));
        let Err(e) = &result else { return result };
        let damaged = self.options.budget.as_ref().is_some_and(|budget| budget.is_damaged());
        // With a fixed identity, a restart could fence a successor.
        if !damaged || self.settings.fixed_identity || self.damaged_files == DAMAGED_FILES_MAX {
            return result;
        }
        tracing::warn!(
            "{}: {}; restoring the committed state",
            self.config.application,
            e.message()
        );
        self.damaged_files += 1;
        r.needs_restart = true;
        Ok(true)
    }

    fn iterate(&mut self, r: &mut WorkerState) -> Result<bool> {
        let wait = if r.eager { Duration::ZERO } else { self.poll_timeout(r) };
        let records =
            r.engine.feed_records_max(self.pacer.is_minimal()).min(self.config.poll_records);
        let events = r.consumer.poll_balanced(records, r.engine.threads(), wait)?;
        r.eager = !events.is_empty();
        if r.eager || wait <= POLL_TIMEOUT {
            self.status.record_activity();
        }
        let global_events = match &r.globals {
            Some(globals) => globals.poll(self.config.poll_records, Duration::ZERO)?,
            None => Vec::new(),
        };
        self.verify_topics(r, &events, &global_events)?;
        let mut rebalanced = false;
        for (decoded, e) in decode_ahead(&mut r.engine, &events).into_iter().zip(events) {
            let rebalances = matches!(e, Event::Assign(_) | Event::Revoke { .. });
            // What was fetched before a rebalance or a recovery is fetched again.
            let stale = (rebalanced || r.writer.failure().is_some())
                && matches!(e, Event::Records(_) | Event::PartitionEof { .. });
            if !r.needs_restart
                && !stale
                && let Some(e) = self.admit(r, e)?
            {
                self.handle_event(r, e, decoded)?;
            }
            rebalanced |= rebalances;
        }
        if let Some(node) = self.cluster.supervision().filter(|_| rebalanced) {
            node.rebalances.fetch_add(1, Relaxed);
        }
        self.recover(r)?;
        self.watch_plan(r)?;
        self.take_over(r)?;
        self.feed_global_tables(r, global_events)?;
        self.follow_writers(r)?;
        self.replay_dead_letters(r)?;
        self.report_to_node(r);
        self.process(r)?;
        self.finish_draining(r)?;
        self.audit_if_due(r)?;
        self.renew_open_windows(r)?;
        self.report_backlog(r);
        self.complete_catch_ups(r)?;
        self.commit_if_due(r)?;
        self.observe_transaction(r)?;
        self.update_standbys(r);
        // Only those that wait now, so that a stream of queries cannot starve processing.
        self.deferred.extend(self.inbox.try_iter().take(self.inbox.len()));
        while let Some(request) = self.deferred.pop_front() {
            match request {
                WorkerRequest::Find(node, keys, scope, reply) => {
                    self.queried_ms = Some(self.clock.mono_ms());
                    let _ = reply.send(self.find(r, node, &keys, scope));
                }
                WorkerRequest::Metrics(reply) => {
                    let _ = reply.send(r.metrics());
                }
                WorkerRequest::DroppedRecords(reply) => {
                    let _ = reply.send(r.engine.dropped_records());
                }
                WorkerRequest::Commit(reply) => {
                    let done = self.commit(r);
                    let _ =
                        reply.send(done.clone().and_then(|refused| refused.map_or(Ok(()), Err)));
                    done?;
                }
                WorkerRequest::CatchUp(held, reply) => {
                    r.catch_up_waiters.push(CatchUpWaiter::new(held, reply));
                }
            }
        }
        if self.status.shutdown.is_requested() || r.needs_restart {
            self.release_before_stop(r)?;
            self.finish_emissions(r)?;
            self.commit_and_snapshot(r)?;
            if r.needs_restart && r.writer.failure().is_some() {
                self.check_may_recover(r)?;
            }
            if let Some(e) = r.writer.failure().filter(|e| !r.needs_restart && !is_group_error(e)) {
                return Err(e.clone());
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// Whether a consumer error fails the application. With a fixed identity, a supervisor restarts
    /// it and reports the error, so it does not wait for a missing ACL.
    fn fails_on(&self, e: &Error) -> bool {
        is_fatal(e) || self.settings.fixed_identity && is_permanent(e)
    }

    /// With a fixed identity, a deleted source fails the application too.
    fn check_sources_exist(&self, r: &WorkerState) -> Result<()> {
        if !self.settings.fixed_identity {
            return Ok(());
        }
        let existing = topics::existing_among(&*self.cluster, r.deployment.counts.keys())?;
        let missing = r.deployment.counts.keys().find(|topic| !existing.contains_key(*topic));
        missing.map_or(Ok(()), |topic| {
            let text = format!("the source topic {topic} was deleted, or access to it is denied");
            Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, text))
        })
    }

    fn handle_event(
        &mut self,
        r: &mut WorkerState,
        e: Event,
        decoded: Option<Result<DecodedBatch>>,
    ) -> Result<()> {
        match e {
            Event::Records(set) => self.feed(r, &set, decoded)?,
            Event::Assign(list) => {
                // A restore that outlasts max.poll.interval.ms loses its partitions without a
                // revocation. Their work must not be committed in the new generation.
                if !r.assigned.is_empty() {
                    self.release_tasks(r, true)?;
                }
                r.transaction.group = r.consumer.group_metadata();
                self.outage.member_id = r.transaction.group.as_ref().map(|g| g.member_id.clone());
                let partitions = list.iter().map(TopicPartitionOffset::tp).collect_btree();
                if partitions != r.all_partitions {
                    self.check_sources_exist(r)?;
                }
                if r.phase == Phase::Inheriting && partitions != r.all_partitions {
                    r.phase = Phase::Joining;
                    r.consumer.assign(&[])?;
                    return r.consumer.enforce_rebalance();
                }
                self.assign(r, partitions)?;
            }
            Event::Revoke { lost, .. } => self.revoke(r, lost)?,
            Event::Error(e) if self.fails_on(&e) => return Err(e),
            Event::Error(e) => {
                if e.code == Code::UNKNOWN_TOPIC_OR_PART {
                    self.check_sources_exist(r)?;
                }
                tracing::warn!("{}: {}", self.config.application, e.message());
            }
            Event::PartitionEof { topic, partition, offset } => {
                self.reach_end(r, &TopicPartition::new(topic, partition), offset)?;
            }
            Event::Committed { .. } => {}
        }
        Ok(())
    }

    /// Logs the first dropped record of each kind, and the totals at the end. Records that the
    /// topology handles through a side output are not logged.
    fn log_dropped_records(&self, r: &mut WorkerState, ends: bool) {
        let dropped = r.engine.dropped_records();
        for e in dropped.lost().filter(|e| {
            if ends { !r.drops.logged.entries().contains(e) } else { !r.drops.logged.has(e) }
        }) {
            let application = &self.config.application;
            tracing::warn!(target: "wellhead_streams::run::worker::dropped", "{application}: {e}");
        }
        r.drops.logged = dropped;
    }
}
