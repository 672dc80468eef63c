//! A plan against a broker: one thread that polls, processes, writes and commits. The only part of
//! the room that waits or looks at a clock.
//!
//! The commit is the one barrier: outputs and changes of state are written and acknowledged, then
//! the offsets of the inputs and of the changelogs are committed together, in one request of the
//! group. A restart reads each changelog up to its committed offset and goes on at the committed
//! input: state counts no record twice and none never; outputs since the last commit may be written
//! again. docs/reference/streams.md tells why.

pub mod admin;
mod aio;
mod client_config;
mod dead_members;
mod deploy;
mod fragments;
mod input;
mod manifest;
mod placement;
mod port;
mod query;
mod ranges;
mod restore;
mod shutdown;
#[cfg(test)]
mod shutdown_tests;
#[cfg(test)]
mod sim;
mod sink_ownership;
mod snapshot;
mod topics;
mod worker;
mod writer;

pub use crate::told::{self, Told};
pub use aio::AsyncApp;
pub use query::{Query, Until};
pub use topics::settings_of;

use crate::chunk::Chunk;
use crate::keys::Keys;
use crate::ops::{self, Counters, Functions};
use crate::plan::{Checked, NodeOp, Plan, SourceKind};
use client_config::ClientConfig;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use shutdown::{ShutdownSignal, ShutdownTrigger, shutdown_channel};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{JoinHandle, ThreadId};
use std::time::{Duration, Instant};
use wellhead_base::env::SystemClock;
use wellhead_base::lock::{Condvar, Mutex};
use wellhead_base::{Code, Error, Result};
use worker::Worker;

/// How a program runs. `client` are librdkafka's property names for the connection
/// (`bootstrap.servers`, security, ...).
#[derive(Clone, Debug)]
pub struct Config {
    /// `application.id`: the group, and the start of every internal topic's name.
    pub application: String,
    pub client: Vec<(String, String)>,
    /// Milliseconds between commits; what a crash repeats at most, and how long results of
    /// `emit changes` may be seen again.
    pub commit_interval_ms: i64,
    /// Where snapshots of state lie; None: state comes back from its changelog alone.
    pub state_dir: Option<PathBuf>,
    /// Milliseconds between snapshots of a store. One is written when the program stops, too.
    pub snapshot_interval_ms: i64,
    /// Milliseconds between deletions of moved rows that are committed, from the repartition
    /// topics; nothing else removes them.
    pub purge_interval_ms: i64,
    /// Replicas of internal topics; -1: the broker's default.
    pub replication: i32,
    /// Missing source topics are created instead of being an error.
    pub create_sources: bool,
    /// The most records one poll takes; bounds the memory of what is under way.
    pub poll_records: usize,
    /// Settings of the topics that the program makes (`topic.retention.ms`, ...). What an internal
    /// topic needs counts more.
    pub topics: Vec<(String, String)>,
    /// Whether the rows in the program's sinks are to be its own.
    pub former: Former,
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
            commit_interval_ms: 1000,
            state_dir: None,
            snapshot_interval_ms: 60_000,
            purge_interval_ms: 30_000,
            replication: -1,
            create_sources: false,
            poll_records: 50_000,
            topics: Vec::new(),
            former: Former::default(),
            rebuild: Rebuild::default(),
            timestamp_ahead_ms: 86_400_000,
        }
    }
    /// Reads properties: those of this struct by Kafka Streams' names (`application.id`,
    /// `commit.interval.ms`, `state.dir`, `replication.factor`, `repartition.purge.interval.ms`)
    /// and ours (`snapshot.interval.ms`, `create.sources`); those of the topics that it makes
    /// (`topic.` and the topic's own property); all others are the client's. A name that neither
    /// has is an error, which names the nearest one.
    pub fn from_pairs<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Config> {
        let mut c = Config::new("", "");
        c.client.clear();
        for (k, v) in pairs {
            let (k, v) = (k.as_ref(), v.as_ref());
            let number = || {
                v.parse::<i64>().ok().filter(|n| *n >= 0).ok_or_else(|| {
                    Error::invalid_arg(format!("{k}={v}: a number of 0 or more is needed"))
                })
            };
            match k {
                "application.id" => v.clone_into(&mut c.application),
                "commit.interval.ms" => c.commit_interval_ms = number()?,
                "snapshot.interval.ms" => c.snapshot_interval_ms = number()?,
                "repartition.purge.interval.ms" => c.purge_interval_ms = number()?,
                "state.dir" => c.state_dir = (!v.is_empty()).then(|| PathBuf::from(v)),
                "replication.factor" => {
                    c.replication = v
                        .parse()
                        .map_err(|_| Error::invalid_arg(format!("{k}={v}: a number is needed")))?;
                }
                "create.sources" => {
                    c.create_sources = v.parse().map_err(|_| {
                        Error::invalid_arg(format!("{k}={v}: true or false is needed"))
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
                "processing.guarantee" if v == "at_least_once" => {}
                "processing.guarantee" => {
                    return Err(Error::new(
                        Code::NOT_IMPLEMENTED,
                        "processing.guarantee is at_least_once: exactly-once needs transactions, \
                         which the broker does not have yet",
                    ));
                }
                _ if k.starts_with("topic.") => c.topics.push(topics::setting(k, v)?),
                _ => {
                    client_config::check_property_name(k)?;
                    c.client.push((k.to_owned(), v.to_owned()));
                }
            }
        }
        if !wellhead_base::ids::topic_name_valid(&c.application) {
            return Err(Error::invalid_arg(format!(
                "application.id \"{}\": 1 to 249 of a-z A-Z 0-9 . _ - are needed",
                c.application
            )));
        }
        Ok(c)
    }
}

/// What becomes of rows that an earlier program of the same kind (one whose name begins alike) put
/// into topics that this one writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Former {
    /// They stay, and this one's come behind them.
    #[default]
    Joined,
    /// The program does not begin (TOPIC_ALREADY_EXISTS).
    Refused,
    /// They go with their topic, which is made anew, and with the state of that program.
    Replaced,
}

/// What happens when an edit of the program needs a store's history.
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

/// What a program is doing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// It makes topics and joins its group.
    Starting,
    /// State comes back.
    Restoring,
    Running,
    Stopped,
    /// It stopped by an error.
    Failed(Error),
}

/// Figures of a running program.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub struct Metrics {
    #[serde(flatten)]
    pub counters: Counters,
    pub tasks: usize,
    pub commits: u64,
    /// About how much memory state takes, bytes.
    pub state_bytes: usize,
    /// How long the last restore took, milliseconds, and how many entries came back (from
    /// snapshots; from changelogs).
    pub restore_ms: i64,
    /// Tasks that went on with the state they had at the last rebalance.
    pub kept_tasks: usize,
    pub restored_snapshot: u64,
    pub restored_changelog: u64,
    /// The watermark of each window, join and processor, in milliseconds, by its store's name.
    /// As JSON each is a member `watermark.NAME`.
    #[serde(flatten, serialize_with = "prefixed")]
    pub watermarks: BTreeMap<String, i64>,
}

fn prefixed<S: serde::Serializer>(
    watermarks: &BTreeMap<String, i64>,
    to: S,
) -> Result<S::Ok, S::Error> {
    to.collect_map(watermarks.iter().map(|(store, time)| (format!("watermark.{store}"), time)))
}

pub(crate) enum WorkerRequest {
    Find(usize, Keys, Sender<Result<Chunk>>),
    Metrics(Sender<Metrics>),
    DroppedRecords(Sender<Told>),
    Commit(Sender<Result<()>>),
    CatchUp(Sender<Result<()>>),
}

pub(crate) struct SharedStatus {
    state: Mutex<State>,
    changed: Condvar,
    /// Whether the program is to commit and end.
    shutdown: ShutdownSignal,
    /// What was in no answer when it ended.
    dropped_records: Mutex<Told>,
}
impl SharedStatus {
    fn new(shutdown: ShutdownSignal) -> Arc<SharedStatus> {
        Arc::new(SharedStatus {
            state: Mutex::new(State::Starting),
            changed: Condvar::new(),
            shutdown,
            dropped_records: Mutex::new(Told::default()),
        })
    }
    /// Waits until `done` says something of the state, which is then the answer. The error of a
    /// state is no end of the wait.
    fn wait<T>(
        &self,
        timeout: Duration,
        timed_out: impl FnOnce(&State) -> String,
        done: impl Fn(&State) -> Option<Result<T>>,
    ) -> Result<T> {
        // A time that no clock reaches is for ever.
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
        // The first error is the one that tells why.
        if !matches!(*at, State::Failed(_)) {
            *at = s;
        }
        self.changed.notify_all();
    }
}

/// A running program. Dropping it stops it without waiting; `stop` commits first.
///
/// A function of the program cannot call it: the program would wait for the function, and the
/// function for the program. Each such call is refused at once (STATE), but for `state`.
pub struct App {
    plan: Arc<Checked>,
    requests: Sender<WorkerRequest>,
    shutdown: ShutdownTrigger,
    /// Whether its thread is gone, so that nobody answers.
    terminated: ShutdownSignal,
    status: Arc<SharedStatus>,
    worker: ThreadId,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl App {
    /// Checks the plan and the properties, and starts the program's thread. Does not wait for the
    /// broker: `wait_running` does.
    pub fn start(plan: &Plan, functions: Functions, config: Config) -> Result<App> {
        let clients = ClientConfig::new(&config.client)?;
        clients.check(&config.application)?;
        let mut plan = plan.clone();
        if clients.starts_from_latest() {
            start_streams_from_latest(&mut plan);
        }
        let plan = Arc::new(plan.check()?);
        plan.log_warnings();
        for warning in clients.ignored(&config.application) {
            tracing::warn!("{}: {warning}", config.application);
        }
        // At most so many questions wait; whoever asks then waits for room.
        let (requests, inbox): (Sender<WorkerRequest>, Receiver<WorkerRequest>) = bounded(64);
        let ((trigger, shutdown), (exit_guard, terminated)) =
            (shutdown_channel(), shutdown_channel());
        let status = SharedStatus::new(shutdown.clone());
        let (thread_status, worker_status, checked) =
            (status.clone(), status.clone(), plan.clone());
        let thread = std::thread::Builder::new()
            .name("wellhead-streams".to_owned())
            .spawn(move || {
                let _exit_guard = exit_guard;
                let run = || {
                    let cluster = port::KafkaCluster::new(clients, port::TIMEOUT, shutdown)?;
                    Worker::new(
                        Box::new(cluster),
                        Arc::new(SystemClock::default()),
                        checked,
                        functions,
                        config,
                        inbox,
                        worker_status,
                    )
                    .run()
                };
                // A panic must not leave the program looking alive.
                thread_status.set(match ops::catch_panic(run) {
                    Ok(()) => State::Stopped,
                    Err(e) => State::Failed(e),
                });
            })
            .map_err(|e| Error::new(Code::CRIT_SYS_RESOURCE, format!("a thread: {e}")))?;
        Ok(App {
            plan,
            requests,
            shutdown: trigger,
            terminated,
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
    /// An error on the program's own thread, so in one of its functions. For callers that go on to
    /// another thread.
    pub fn outside(&self) -> Result<()> {
        if std::thread::current().id() == self.worker {
            return Err(Error::new(
                Code::STATE,
                "a function of the program cannot call the program that is running it: join the \
                 table to the stream, or ask from another thread",
            ));
        }
        Ok(())
    }
    /// Waits until the program runs; an error when it failed or stopped, or when `timeout` is over
    /// (TIMED_OUT).
    pub fn wait_running(&self, timeout: Duration) -> Result<()> {
        self.outside()?;
        self.status.wait(
            timeout,
            |s| format!("the program does not run yet: {s:?}"),
            |s| match s {
                State::Running => Some(Ok(())),
                State::Failed(e) => Some(Err(e.clone())),
                State::Stopped => Some(Err(Error::new(Code::STATE, "the program is stopped"))),
                State::Starting | State::Restoring => None,
            },
        )
    }
    /// Waits until the program ends; its error where it failed. TIMED_OUT while it goes on.
    pub fn wait_ended(&self, timeout: Duration) -> Result<()> {
        self.outside()?;
        self.status.wait(
            timeout,
            |_| "the program goes on".to_owned(),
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
        self.outside()?;
        let (to, from) = bounded(1);
        let ended = || {
            // Its thread says how it ended a moment after it let go of the questions.
            let _ = self.wait_ended(Duration::from_secs(1));
            match self.state() {
                State::Failed(e) => e,
                _ => Error::new(Code::STATE, "the program is stopped"),
            }
        };
        let timed_out = || {
            Error::new(
                Code::TIMED_OUT,
                format!("the program did not answer in time: {:?}", self.state()),
            )
        };
        self.requests
            .send_timeout(make(to), timeout)
            .map_err(|e| if e.is_timeout() { timed_out() } else { ended() })?;
        self.terminated
            .recv_timeout(&from, timeout)
            .map_err(|e| if e == RecvTimeoutError::Timeout { timed_out() } else { ended() })
    }
    /// What a table of the plan holds in this process, as one chunk sorted by key. Blocks until the
    /// program is between two batches.
    pub fn table(&self, node: usize, timeout: Duration) -> Result<Chunk> {
        self.find(node, Keys::all(), timeout)
    }
    /// Some rows of a table, sorted by key: one key, a range, or a page after the last key of the
    /// page before. What is read is what the program has processed so far, committed or not, of one
    /// moment between two batches; a page is of its own moment. The program does nothing else while
    /// the rows are put together, so large tables are better read in pages than whole.
    pub fn find(&self, node: usize, keys: Keys, timeout: Duration) -> Result<Chunk> {
        self.request(|to| WorkerRequest::Find(node, keys, to), timeout)?
    }
    pub fn metrics(&self, timeout: Duration) -> Result<Metrics> {
        self.request(WorkerRequest::Metrics, timeout)
    }
    /// What is in no answer, and why: rows that could not be read, were late or were skipped in
    /// this process since the program began. A program that has ended tells it too.
    pub fn told(&self, timeout: Duration) -> Result<Told> {
        match self.request(WorkerRequest::DroppedRecords, timeout) {
            Err(_) if matches!(self.state(), State::Stopped | State::Failed(_)) => {
                Ok(self.status.dropped_records.lock().clone())
            }
            other => other,
        }
    }
    /// Commits now, and waits for it. An error that tells of the group (REBALANCE_IN_PROGRESS,
    /// UNKNOWN_MEMBER_ID, ILLEGAL_GENERATION, FENCED_INSTANCE_ID) does not end the program: what
    /// was not committed is done again from the commit before, here or elsewhere.
    pub fn commit(&self, timeout: Duration) -> Result<()> {
        self.request(WorkerRequest::Commit, timeout)?
    }
    /// Waits until everything that the program's topics hold now has been processed, written and
    /// committed. An answer of a table is then at least as new as the moment of the call.
    pub fn catch_up(&self, timeout: Duration) -> Result<()> {
        self.request(WorkerRequest::CatchUp, timeout)?
    }
    /// Commits, leaves the group and ends. The error by which the program failed, if it did; a last
    /// commit that the group refuses is none, and whoever goes on does what came after the one
    /// before it again. One that never ran, as its cluster is away, ends at once; a last commit
    /// that the cluster does not take is given up a few seconds later, and is an error.
    pub fn stop(&self, timeout: Duration) -> Result<()> {
        self.outside()?;
        self.shutdown.trigger();
        let end = self.wait_ended(timeout);
        if !matches!(self.state(), State::Starting | State::Restoring | State::Running)
            && let Some(t) = self.thread.lock().take()
        {
            let _ = t.join();
        }
        end
    }
}

/// As `auto.offset.reset` says for all streams. Tables are what their topics hold.
fn start_streams_from_latest(plan: &mut Plan) {
    for n in &mut plan.nodes {
        if let NodeOp::Source(s) = &mut n.op {
            s.from_latest |= s.kind == SourceKind::Stream;
        }
    }
}
