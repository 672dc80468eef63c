//! Runs a plan against a cluster, on one thread that polls, processes, produces and commits. It
//! shares large batches with further threads (`engine::parallel`).
//!
//! A commit first flushes the outputs and changelog records, then commits the input offsets and the
//! changelog end offsets in one request. A restart restores each changelog up to its committed
//! offset. State therefore reflects each record exactly once, and outputs are at-least-once. With
//! `processing.guarantee=exactly_once_v2` each commit is a transaction, and outputs do not
//! repeat. See docs/guides/state.md.

pub mod admin;
mod aio;
mod assignor;
mod change_batch;
mod client_config;
mod commit_log;
mod commit_metadata;
mod compaction;
mod compat;
mod dead_letters;
mod dead_members;
mod deploy;
mod fragments;
mod handle;
#[doc(hidden)]
pub mod history;
mod input;
#[doc(hidden)]
pub mod instances;
mod key_comparison;
mod lookup;
mod manifest;
mod pacing;
mod placement;
#[cfg(test)]
mod planted;
mod port;
mod purposes;
mod query;
mod ranges;
mod record_filter;
mod restore;
#[doc(hidden)]
pub mod selection;
mod settings;
mod shutdown;
#[cfg(test)]
mod shutdown_tests;
#[cfg(test)]
mod sim;
mod sink_audit;
mod sink_ownership;
mod sink_schemas;
mod source_table;
mod standby;
mod supervision;
mod topics;
mod transactional_id;
mod transactions;
mod upstream;
mod worker;
mod writer;

pub use aio::AsyncApp;
#[doc(hidden)]
pub use compaction::CleanupPolicy;
pub use query::{Query, Until};
pub use topics::default_topic_config;
#[doc(hidden)]
pub use upstream::{StoredWriter, StoredWriters};
pub use wellhead_streams_engine::dropped::{self, DroppedRecords};
#[doc(hidden)]
pub use {dead_letters::DeadLetterCounts, wellhead_streams_engine::dead_letters::EXCLUSION_PREFIX};
#[doc(hidden)]
pub use {
    supervision::{Confirmation, Supervision},
    wellhead_streams_engine::engine::ThreadAllowance,
    wellhead_streams_engine::state::spill::MemoryPool,
    wellhead_streams_engine::state::spill::{DiskGuard, DiskWrite},
};

use crate::chunk::Chunk;
use client_config::ClientConfig;
use crossbeam_channel::{Receiver, Sender, bounded};
use handle::WorkerHandle;
use lookup::{PartialRows, Router, Scope};
use settings::Settings;
use shutdown::{ShutdownSignal, ShutdownTrigger, shutdown_channel};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{JoinHandle, ThreadId};
use std::time::{Duration, Instant};
use wellhead_base::env::SystemClock;
use wellhead_base::lock::{Condvar, Mutex};
use wellhead_base::{Code, Error, Result};
use wellhead_streams_engine::engine::STACK_BYTES;
use wellhead_streams_engine::evolve::table_sinks;
use wellhead_streams_engine::keys::Keys;
use wellhead_streams_engine::ops::{self, Counters, Functions};
use wellhead_streams_engine::state::snapshot;
use wellhead_streams_plan::{Checked, NodeOp, Plan, SourceKind};
use worker::Worker;

/// The configuration of an application. `client` holds librdkafka-style connection properties, such
/// as `bootstrap.servers`, and `processing.guarantee`, which makes the clients transactional.
#[derive(Clone, Debug)]
pub struct Config {
    /// `application.id`: the consumer group, and the prefix of internal topics.
    pub application: String,
    pub client: Vec<(String, String)>,
    /// The time between commits, which bounds the work and the outputs that a crash repeats.
    pub commit_interval_ms: i64,
    /// The directory for state snapshots. None: state is restored from changelogs only.
    pub state_dir: Option<PathBuf>,
    /// The time between snapshots. One is also written at shutdown.
    pub snapshot_interval_ms: i64,
    /// The time between purges of committed records from repartition topics, which have no other
    /// retention.
    pub purge_interval_ms: i64,
    /// The replication factor of internal topics; -1: the broker's default.
    pub replication: i32,
    /// Missing source topics are created instead of being an error.
    pub create_sources: bool,
    /// The maximum number of records per poll, which bounds in-flight memory.
    pub poll_records: usize,
    /// Configs for created topics (`topic.retention.ms`, ...). Those that internal topics require
    /// take precedence.
    pub topics: Vec<(String, String)>,
    /// The policy for a predecessor's rows in the sink topics.
    pub former: ExistingOutput,
    /// `state.rebuild`: what happens when a store has to be computed again.
    pub rebuild: Rebuild,
    /// `max.timestamp.ahead.ms`: a row that jumps further into the future becomes a dead letter.
    pub timestamp_ahead_ms: i64,
}

impl Config {
    pub fn new(application: impl Into<String>, bootstrap: impl Into<String>) -> Config {
        Config {
            application: application.into(),
            client: vec![("bootstrap.servers".to_owned(), bootstrap.into())],
            commit_interval_ms: settings::COMMIT_INTERVAL_MS,
            state_dir: None,
            snapshot_interval_ms: 60_000,
            purge_interval_ms: 30_000,
            replication: -1,
            create_sources: false,
            poll_records: 50_000,
            topics: Vec::new(),
            former: ExistingOutput::default(),
            rebuild: Rebuild::default(),
            timestamp_ahead_ms: 86_400_000,
        }
    }
    /// Parses the streams properties listed in docs/reference/streams.md, topic configs with the
    /// prefix `topic.`, and client properties. An unknown name is an error that suggests the
    /// closest one.
    pub fn from_pairs<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Config> {
        let mut c = Config::new("", "");
        c.client.clear();
        let mut commit_interval_ms = None;
        for (k, v) in pairs {
            let (k, v) = (k.as_ref(), v.as_ref());
            let number = || {
                v.parse::<i64>().ok().filter(|n| *n >= 0).ok_or_else(|| {
                    Error::invalid_arg(format!("{k}={v}: expected a non-negative integer"))
                })
            };
            match k {
                "application.id" => v.clone_into(&mut c.application),
                "commit.interval.ms" => commit_interval_ms = Some(number()?),
                "snapshot.interval.ms" => c.snapshot_interval_ms = number()?,
                "repartition.purge.interval.ms" => c.purge_interval_ms = number()?,
                "state.dir" => c.state_dir = (!v.is_empty()).then(|| PathBuf::from(v)),
                "replication.factor" => {
                    c.replication = v
                        .parse()
                        .map_err(|_| Error::invalid_arg(format!("{k}={v}: expected an integer")))?;
                }
                "create.sources" => {
                    c.create_sources = v.parse().map_err(|_| {
                        Error::invalid_arg(format!("{k}={v}: expected true or false"))
                    })?;
                }
                "max.timestamp.ahead.ms" => c.timestamp_ahead_ms = number()?,
                "state.rebuild" => {
                    c.rebuild = match v {
                        "auto" => Rebuild::Auto,
                        "partial" => Rebuild::Partial,
                        "never" => Rebuild::Never,
                        _ => {
                            return Err(Error::invalid_arg(format!(
                                "{k}={v}: use auto, partial or never"
                            )));
                        }
                    };
                }
                "poll.records" => c.poll_records = number()?.max(1) as usize,
                client_config::GUARANTEE => c.client.push((k.to_owned(), v.to_owned())),
                _ if settings::NAMES.contains(&k) => c.client.push((k.to_owned(), v.to_owned())),
                _ if k.starts_with("topic.") => c.topics.push(topics::setting(k, v)?),
                _ => {
                    client_config::check_property_name(k)?;
                    c.client.push((k.to_owned(), v.to_owned()));
                }
            }
        }

        Settings::parse(&c.client)?;
        if commit_interval_ms.is_some() {
            c.client.insert(0, (settings::COMMIT_PACING.to_owned(), "false".to_owned()));
        }
        let transactional_ms =
            client_config::is_exactly_once(&c.client)?.then_some(settings::TRANSACTION_MS);
        c.commit_interval_ms =
            commit_interval_ms.or(transactional_ms).unwrap_or(c.commit_interval_ms);
        if !wellhead_base::ids::topic_name_valid(&c.application) {
            return Err(Error::invalid_arg(format!(
                "application.id \"{}\" is invalid: use 1 to 249 of the characters a-z A-Z 0-9 \
                 . _ -",
                c.application
            )));
        }
        Ok(c)
    }

    fn is_exactly_once(&self) -> bool {
        client_config::is_exactly_once(&self.client) == Ok(true)
    }
}

/// The policy for rows that a predecessor wrote to the sink topics. A predecessor is an application
/// whose id has the same prefix up to the last dash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExistingOutput {
    /// Keep them and append.
    #[default]
    Joined,
    /// Fail to start, with TOPIC_ALREADY_EXISTS.
    Refused,
    /// Recreate the topic and delete the predecessor's state.
    Replaced,
}

/// The policy for a topology edit that requires a store to be recomputed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rebuild {
    /// Rebuild if the sources still hold every record that was processed. Otherwise refuse.
    #[default]
    Auto,
    /// Rebuild from the records that are left.
    Partial,
    /// Refuse to start.
    Never,
}

/// The lifecycle state of an application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// Creating topics and joining the group.
    Starting,
    /// Rebalancing, restoring state, or waiting for the cluster: see [`App::outage`].
    Restoring,
    Running,
    Stopped,
    /// Stopped by an error.
    Failed(Error),
}

/// The metrics of a running application.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub struct Metrics {
    #[serde(flatten)]
    pub counters: Counters,
    pub tasks: usize,
    pub commits: u64,
    /// The estimated memory usage of all state.
    pub state_bytes: usize,
    /// The duration of the last restore. `restored_*` count its entries.
    pub restore_ms: i64,
    /// Tasks that kept their in-memory state across the last rebalance.
    pub kept_tasks: usize,
    pub restored_snapshot: u64,
    pub restored_changelog: u64,
    /// The watermark of each window, join and processor in milliseconds, by store name. In JSON
    /// each is a field `watermark.NAME`.
    #[serde(flatten, serialize_with = "prefixed")]
    pub watermarks: BTreeMap<String, i64>,
}

/// [`Metrics`] with those of standby tasks and routed queries. Its JSON form is one flat object.
#[derive(Clone, Debug, Default, serde::Serialize)]
#[non_exhaustive]
pub struct ExtendedMetrics {
    #[serde(flatten)]
    pub base: Metrics,
    /// The stores, counted per task, that have spilled to disk. `state_bytes` counts memory only.
    pub spilled_stores: usize,
    pub standby_tasks: usize,
    /// The committed changelog offsets that the standby tasks are known to lack.
    pub standby_lag: u64,
    /// Their estimated memory usage, which is not part of `state_bytes`.
    pub standby_bytes: usize,
    /// The tasks that became active from a standby.
    pub standby_promotions: u64,
    /// The queries that other processes answered for this one.
    pub remote_queries: u64,
    /// The queries that needed a standby task.
    pub standby_queries: u64,
}

fn prefixed<S: serde::Serializer>(
    watermarks: &BTreeMap<String, i64>,
    to: S,
) -> Result<S::Ok, S::Error> {
    to.collect_map(watermarks.iter().map(|(store, time)| (format!("watermark.{store}"), time)))
}

pub(crate) enum WorkerRequest {
    Find(usize, Keys, Scope, Sender<Result<PartialRows>>),
    Metrics(Sender<ExtendedMetrics>),
    DroppedRecords(Sender<DroppedRecords>),
    Commit(Sender<Result<()>>),
    CatchUp(HeldResults, Sender<Result<()>>),
}

/// What a wait for an application does about final results that live partitions hold back.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum HeldResults {
    Ignore,
    /// Waits until the partitions are idle, or more input arrives.
    Await,
    /// Emits them once all input has been silent for this long. That can make later rows late.
    FlushAfter(Duration),
}

/// After this silence, a program's `catch_up` takes its input for complete.
const FLUSH_SILENCE: Duration = Duration::from_secs(1);

pub(crate) struct SharedStatus {
    state: Mutex<State>,
    changed: Condvar,
    shutdown: ShutdownSignal,
    /// The final report, available after the worker has stopped.
    dropped_records: Mutex<DroppedRecords>,
    dead_letter_counts: Mutex<DeadLetterCounts>,
    /// Interrupts the worker's poll.
    waker: Mutex<Option<port::Waker>>,
    /// The handle was dropped after a `stop`, so no caller waits for the final commit.
    abandoned: Arc<AtomicBool>,
    /// See [`App::activity`].
    activity: AtomicU64,
    /// See [`App::outage`].
    outage: Mutex<Option<Error>>,
    /// See [`App::awaited_writer`].
    awaited_writer: Mutex<Option<String>>,
    timing_warnings: Mutex<upstream::WarningLog>,
}
impl SharedStatus {
    fn new(shutdown: ShutdownSignal) -> Arc<SharedStatus> {
        Arc::new(SharedStatus {
            state: Mutex::new(State::Starting),
            changed: Condvar::new(),
            shutdown,
            dropped_records: Mutex::new(DroppedRecords::default()),
            dead_letter_counts: Mutex::default(),
            waker: Mutex::new(None),
            abandoned: Arc::default(),
            activity: AtomicU64::default(),
            outage: Mutex::new(None),
            awaited_writer: Mutex::new(None),
            timing_warnings: Mutex::default(),
        })
    }
    /// The state, for the error of a call that timed out.
    fn describe(&self, state: &State) -> String {
        match &*self.outage.lock() {
            Some(cause) => format!("it is waiting for the cluster: {cause}"),
            None => format!("{state:?}"),
        }
    }
    fn record_activity(&self) {
        self.activity.fetch_add(1, Ordering::Release);
    }
    fn wake_worker(&self) {
        if let Some(wake) = &*self.waker.lock() {
            wake();
        }
    }
    /// Waits until `done` returns a result for the current state.
    fn wait<T>(
        &self,
        timeout: Duration,
        timed_out: impl FnOnce(&State) -> String,
        done: impl Fn(&State) -> Option<Result<T>>,
    ) -> Result<T> {
        // A timeout that overflows the clock means no deadline.
        let deadline = Instant::now().checked_add(timeout);
        let mut s = self.state.lock();
        loop {
            if let Some(result) = done(&s) {
                return result;
            }
            match deadline {
                None => self.changed.wait(&mut s),
                Some(at) if self.changed.wait_until(&mut s, at).timed_out() => {
                    return done(&s)
                        .unwrap_or_else(|| Err(Error::new(Code::TIMED_OUT, timed_out(&s))));
                }
                Some(_) => {}
            }
        }
    }
    pub fn set(&self, s: State) {
        let mut at = self.state.lock();
        // Keep the first error, which is the cause.
        if !matches!(*at, State::Failed(_)) {
            *at = s;
        }
        self.record_activity();
        self.changed.notify_all();
    }
}

/// A running application, like `KafkaStreams`. `stop` waits for the final commit; dropping the
/// handle stops the application without waiting.
///
/// User functions must not call their own application, which would deadlock. Such calls fail at
/// once with STATE, except for `state`.
pub struct App {
    plan: Arc<Checked>,
    handle: WorkerHandle,
    router: Router,
    shutdown: ShutdownTrigger,
    status: Arc<SharedStatus>,
    worker: ThreadId,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl App {
    /// Validates the plan and the configuration, and starts the worker thread. Use `wait_running`
    /// to wait for the cluster.
    pub fn start(plan: &Plan, functions: Functions, config: Config) -> Result<App> {
        App::start_among(plan, functions, config, None, None)
    }
    /// Like `start`, for a stored query that also waits for writers that have not started yet.
    #[doc(hidden)]
    pub fn start_among(
        plan: &Plan,
        functions: Functions,
        mut config: Config,
        stored_writers: Option<StoredWriters>,
        supervision: Option<Arc<Supervision>>,
    ) -> Result<App> {
        config.state_dir = config.state_dir.map(wellhead_base::paths::resolve);
        let settings = Settings::parse(&config.client)?;
        let mut clients = ClientConfig::new(&config.client)?;
        clients.fit_transaction_timeout(config.commit_interval_ms)?;
        if settings.standby_replicas > 0 {
            clients.shorten_default_session();
        }
        clients.check(&config.application)?;

        let mut plan = plan.clone();
        if clients.starts_from_latest() {
            start_streams_from_latest(&mut plan);
        }
        let plan = Arc::new(plan.check()?);
        settings.dead_letters.check(&plan, &config)?;
        plan.log_warnings();
        for warning in clients.ignored(&config.application) {
            tracing::warn!("{}: {warning}", config.application);
        }

        // Callers block while the request queue is full.
        let (requests, inbox): (Sender<WorkerRequest>, Receiver<WorkerRequest>) = bounded(64);
        let ((trigger, shutdown), (exit_guard, terminated)) =
            (shutdown_channel(), shutdown_channel());
        let status = SharedStatus::new(shutdown.clone());
        let (thread_status, worker_status, checked) =
            (status.clone(), status.clone(), plan.clone());
        let handle = WorkerHandle { requests, status: status.clone(), terminated };
        let router = Router::new(plan.clone(), &config, &settings, &clients, handle.clone());
        let peers = router.peers.clone();

        let thread = std::thread::Builder::new()
            .name("wellhead-streams".to_owned())
            .stack_size(STACK_BYTES)
            .spawn(move || {
                let _exit_guard = exit_guard;
                let run = || {
                    let mut cluster = port::KafkaCluster::new(clients, port::TIMEOUT, shutdown)?;
                    cluster.supervision = supervision;
                    // After the first client, so that the shared I/O threads do not inherit it.
                    set_thread_nice(settings.thread_nice);
                    let _id_file = config
                        .state_dir
                        .as_ref()
                        .filter(|_| !settings.fixed_identity)
                        .and_then(|dir| cluster.adopt_state_dir(dir, &config.application));
                    let mut worker = Worker::new(
                        Box::new(cluster),
                        Arc::new(SystemClock::default()),
                        checked,
                        functions,
                        config,
                        inbox,
                        worker_status,
                    );
                    worker.peers = peers;
                    worker.stored_writers = stored_writers;
                    worker.run()
                };
                // A panic must set the state to `Failed`.
                thread_status.set(match ops::catch_panic(run) {
                    Ok(()) => State::Stopped,
                    Err(e) => State::Failed(e),
                });
            })
            .map_err(|e| {
                Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot spawn a thread: {e}"))
            })?;

        Ok(App {
            plan: plan.clone(),
            handle,
            router,
            shutdown: trigger,
            status,
            worker: thread.thread().id(),
            thread: Mutex::new(Some(thread)),
        })
    }
    pub fn plan(&self) -> &Checked {
        &self.plan
    }
    pub fn state(&self) -> State {
        self.status.state.lock().clone()
    }
    /// Why the application is waiting for its cluster, if it is. It retries without a time limit.
    pub fn outage(&self) -> Option<Error> {
        let is_waiting = self.state() == State::Restoring;
        self.status.outage.lock().clone().filter(|_| is_waiting)
    }
    /// Why results may depend on timing: a SQL lookup that a replay may not repeat, or a writer
    /// whose watermark cannot be followed. Each is also logged.
    pub fn timing_warnings(&self) -> Vec<String> {
        self.status.timing_warnings.lock().lines()
    }

    /// Whether stream rows have come before the table rows that they look up, since the start.
    #[doc(hidden)]
    pub fn has_missed_lookups(&self) -> bool {
        self.status.timing_warnings.lock().has_missed_lookups()
    }
    /// Which upstream query or application delays the results, if one is paused or stuck.
    pub fn awaited_writer(&self) -> Option<String> {
        self.status.awaited_writer.lock().clone().filter(|_| self.state() == State::Running)
    }
    /// Fails if called from one of the application's user functions. Call it before handing a
    /// request to another thread.
    pub fn check_not_in_callback(&self) -> Result<()> {
        if std::thread::current().id() == self.worker {
            return Err(Error::new(
                Code::STATE,
                "a function cannot call the application that is running it: join the table to \
                 the stream, or query from another thread",
            ));
        }
        Ok(())
    }
    /// Waits until the application is running. Fails if it has stopped or failed, or with
    /// TIMED_OUT.
    pub fn wait_running(&self, timeout: Duration) -> Result<()> {
        self.check_not_in_callback()?;
        self.status.wait(
            timeout,
            |s| format!("the application is not running yet: {}", self.status.describe(s)),
            |s| match s {
                State::Running => Some(Ok(())),
                State::Failed(e) => Some(Err(e.clone())),
                State::Stopped => Some(Err(Error::new(Code::STATE, "the application is stopped"))),
                State::Starting | State::Restoring => None,
            },
        )
    }
    /// Waits until the application stops. Returns its error if it failed, or TIMED_OUT.
    pub fn wait_ended(&self, timeout: Duration) -> Result<()> {
        self.check_not_in_callback()?;
        self.status.wait(
            timeout,
            |_| "the application is still running".to_owned(),
            |s| match s {
                State::Stopped => Some(Ok(())),
                State::Failed(e) => Some(Err(e.clone())),
                _ => None,
            },
        )
    }
    fn request<T>(
        &self,
        make: impl FnOnce(Sender<T>) -> WorkerRequest,
        timeout: Duration,
    ) -> Result<T> {
        self.check_not_in_callback()?;
        self.handle.request(make, timeout)
    }
    /// The rows of a table in all processes, sorted by key. See [`Self::find`].
    pub fn table(&self, node: usize, timeout: Duration) -> Result<Chunk> {
        self.find(node, Keys::all(), timeout)
    }
    /// An interactive query for a key, a range or a page of a table, sorted by key.
    ///
    /// It is routed to the processes that own the other partitions, and fails with TIMED_OUT while
    /// one is unavailable. With `query.scope=local`, that holds only for a lookup, whose `from` and
    /// `to` start with the same value; any other selection covers the tasks of this process.
    ///
    /// Each process reads a consistent snapshot between two batches, including uncommitted updates.
    /// Processing pauses meanwhile, so read large tables in pages.
    pub fn find(&self, node: usize, keys: Keys, timeout: Duration) -> Result<Chunk> {
        self.check_not_in_callback()?;
        self.router.find(node, &keys, timeout)
    }
    pub fn metrics(&self, timeout: Duration) -> Result<Metrics> {
        Ok(self.extended_metrics(timeout)?.base)
    }
    pub fn extended_metrics(&self, timeout: Duration) -> Result<ExtendedMetrics> {
        Ok(ExtendedMetrics {
            remote_queries: self.router.remote_queries.load(Ordering::Relaxed),
            standby_queries: self.router.standby_queries.load(Ordering::Relaxed),
            ..self.request(WorkerRequest::Metrics, timeout)?
        })
    }
    /// Counts and examples of the records that were unreadable, late or skipped in this process.
    /// Also available after the application has stopped.
    pub fn dropped_records(&self, timeout: Duration) -> Result<DroppedRecords> {
        match self.request(WorkerRequest::DroppedRecords, timeout) {
            Err(_) if matches!(self.state(), State::Stopped | State::Failed(_)) => {
                Ok(self.status.dropped_records.lock().clone())
            }
            other => other,
        }
    }
    /// Commits and waits for the result. Group errors (REBALANCE_IN_PROGRESS, UNKNOWN_MEMBER_ID,
    /// ILLEGAL_GENERATION, FENCED_INSTANCE_ID) are not fatal: the partitions' next owner resumes
    /// from the previous commit. Nor is a failed transaction, whose input is processed again.
    pub fn commit(&self, timeout: Duration) -> Result<()> {
        self.request(WorkerRequest::Commit, timeout)?
    }
    /// Waits until all records that the sources hold now are processed and committed. Later queries
    /// reflect them. It also waits for the transactions that are open in the sources.
    /// If all input is then silent for a second, it emits the final results that wait for
    /// partitions to become idle.
    pub fn catch_up(&self, timeout: Duration) -> Result<()> {
        self.catch_up_while(timeout, &mut || false)
    }
    /// Like `catch_up`, but each time that `timeout` passes, `keep_waiting` may grant another one.
    #[doc(hidden)]
    pub fn catch_up_while(
        &self,
        timeout: Duration,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<()> {
        let held = HeldResults::FlushAfter(FLUSH_SILENCE.min(timeout / 2));
        self.catch_up_with(held, timeout, keep_waiting)
    }
    /// Like `catch_up_while`, with a choice of what becomes of held results.
    #[doc(hidden)]
    pub fn catch_up_with(
        &self,
        held: HeldResults,
        timeout: Duration,
        keep_waiting: &mut dyn FnMut() -> bool,
    ) -> Result<()> {
        self.check_not_in_callback()?;
        self.handle.request_while(
            |to| WorkerRequest::CatchUp(held, to),
            timeout,
            keep_waiting,
        )??;
        self.router.catch_ups.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
    /// Commits, leaves the group and stops. Returns the application's error if it failed.
    ///
    /// A final commit that a rebalance rejects is not an error: the next owner resumes from the
    /// previous commit. One that makes no progress for a few seconds is. An application that never
    /// reached its cluster stops promptly.
    pub fn stop(&self, timeout: Duration) -> Result<()> {
        self.check_not_in_callback()?;
        self.shutdown.trigger();
        self.status.wake_worker();
        let end = self.wait_ended(timeout);
        if !matches!(self.state(), State::Starting | State::Restoring | State::Running)
            && let Some(t) = self.thread.lock().take()
        {
            let _ = t.join();
        }
        end
    }
    #[doc(hidden)]
    pub fn dead_letter_counts(&self) -> DeadLetterCounts {
        self.status.dead_letter_counts.lock().clone()
    }
    /// A counter that stands still while the application only waits for records.
    #[doc(hidden)]
    pub fn activity(&self) -> u64 {
        self.status.activity.load(Ordering::Acquire)
    }

    /// Discards the current batch of an application with a fixed `transactional.id`, after `stop`
    /// has timed out. A commit in progress continues.
    #[doc(hidden)]
    pub fn abandon(&self) {
        self.status.abandoned.store(self.status.shutdown.is_requested(), Ordering::Relaxed);
    }
}

impl Drop for App {
    fn drop(&mut self) {
        self.abandon();
        self.shutdown.trigger();
        self.status.wake_worker();
    }
}

fn set_thread_nice(nice: i32) {
    if nice > 0
        && let Err(e) = wellhead_sys::set_thread_nice(nice)
    {
        tracing::info!("cannot apply thread.nice={nice}: {e}");
    }
}

/// Applies `auto.offset.reset=latest` to all streams. Tables are always read from the start.
fn start_streams_from_latest(plan: &mut Plan) {
    for n in &mut plan.nodes {
        if let NodeOp::Source(s) = &mut n.op {
            s.from_latest |= s.kind == SourceKind::Stream;
        }
    }
}
