//! Tiered storage on a node: it runs `wellhead_tier` for the partitions that the node leads.
//!
//! A log's start is that of its disk. Only [`Tier::history`] knows the earlier start of clients.
//!
//! Followers adopt the leader's log start and never use the bucket. A new replica therefore does
//! not know the producers that wrote only below that start, which is why a replicated segment stays
//! for `wellhead.tier.local.min.ms`.
//!
//! - Once a replica leads, produce requests and fetches of local records never wait for the bucket.
//!   A fetch that needs a download waits like one at the log's end.
//! - An unloaded manifest or a missing or damaged object gives `KAFKA_STORAGE_ERROR`, which clients
//!   retry, and never `OFFSET_OUT_OF_RANGE`, which makes them skip. A follower sends a consumer
//!   below its start back to the leader.

mod backlog;
mod catch_up;
mod controller;
mod failure_log;
mod fence;
mod known_starts;
mod origin;
mod point;
pub(crate) mod restore;
mod role;
mod saved;
mod settings;
mod status;
mod term;

use crate::cluster::Membership;
use crate::config::{Config, memory};
use crate::coordinator::transaction::TransactionCoordinator;
use crate::local::LocalNode;
use crate::partition::Partition;
use crate::task::waiters::Wait;
use bytes::Bytes;
pub(crate) use fence::read_only;
use futures_util::future::join_all;
use parking_lot::Mutex;
pub(crate) use point::NodeRequest;
pub(crate) use settings::RetentionRequest;
use settings::{CONNECTION, TopicSettings, is_read_only};
pub(crate) use status::TopicStatus;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use term::Term;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use wellhead_base::bugs::{self, Bug};
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_bucket::{BoxFuture, Bucket};
use wellhead_net::task::{Task, block_on};
use wellhead_state::image::{Topic, TopicArchive};
use wellhead_tier::{Limits, Reader, Store};

/// False in a build that can have no bucket, which then compiles neither points nor restores. The
/// simulation of clusters brings its own bucket.
const MAY_HAVE_BUCKET: bool = wellhead_bucket::HAS_STORES || cfg!(feature = "cluster");
/// How often a node looks for work, with and without a connection.
const TICK: Duration = Duration::from_millis(500);
const IDLE_TICK: Duration = Duration::from_secs(60);
/// How long a shutdown waits for the last uploads.
const FINISH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long it then waits for a restore point.
const LAST_POINT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the purge of a repartition topic waits for a pending restore point.
const PURGE_WAIT: Duration = Duration::from_secs(1);

/// A bucket in place of `wellhead.tier.connection`, for simulations.
#[derive(Clone)]
pub struct TierEnv {
    pub bucket: Arc<dyn Bucket>,
    pub limits: Limits,
}

impl TierEnv {
    /// None without a connection.
    pub(crate) fn of(config: &Config) -> Result<Option<TierEnv>> {
        let Some(name) = config.given(CONNECTION) else { return Ok(None) };
        let bucket = wellhead_bucket::open(&config.connections, name)
            .map_err(|e| Error::new(e.code, format!("{CONNECTION}: {}", e.message())))?;
        Ok(Some(TierEnv { bucket, limits: Limits::default() }))
    }
}

/// Where a partition has the records below its log's start.
pub(crate) enum History {
    /// There are none.
    Local,
    Archived(Reader),
    /// There may be some. Clients retry this error.
    Unknown(Code),
}

pub(crate) struct Tier {
    local: Arc<LocalNode>,
    membership: Arc<Membership>,
    transactions: Arc<TransactionCoordinator>,
    pub store: Arc<Store>,
    has_connection: bool,
    terms: Mutex<BTreeMap<(TopicId, i32), Arc<Term>>>,
    has_work: Arc<Notify>,
    has_finish_failed: AtomicBool,
    known_starts: known_starts::KnownStarts,
    failure_log: Arc<failure_log::FailureLog>,
    controller: controller::State,
    restore: restore::State,
    fence: fence::State,
    catch_ups: catch_up::State,
    points: point::State,
    saved: saved::State,
}

impl Tier {
    pub fn new(
        membership: &Arc<Membership>,
        transactions: Arc<TransactionCoordinator>,
        env: Option<TierEnv>,
    ) -> Arc<Tier> {
        let (local, has_connection) = (membership.local.clone(), env.is_some());
        let TierEnv { bucket, limits } = env.unwrap_or_else(|| TierEnv {
            bucket: Arc::new(NoConnection),
            limits: Limits::default(),
        });
        let (blocking, runtime) = (local.blocking, local.runtime.clone());
        let memory_bytes = if has_connection { memory::limit_bytes() } else { usize::MAX };
        let store = Store::new(
            bucket,
            local.metadata.image().cluster_id(),
            memory::tier_cache_bytes(&local.config, memory_bytes),
            limits,
            Box::new(move |work| drop(blocking.spawn(&runtime, work))),
        );
        let image = local.metadata.shared_image();
        let store = Arc::new(store.with_folder(move || image.read().archive_folder().to_owned()));
        let (terms, has_work, controller, restore) = Default::default();
        let membership = membership.clone();
        let tier = Arc::new(Tier {
            fence: fence::State::default(),
            catch_ups: catch_up::State::default(),
            points: point::State::default(),
            saved: saved::State::default(),
            transactions,
            has_finish_failed: AtomicBool::new(false),
            failure_log: Arc::default(),
            known_starts: known_starts::KnownStarts::read(&local),
            local,
            membership,
            store,
            has_connection,
            terms,
            has_work,
            controller,
            restore,
        });
        if has_connection {
            tier.hold_at_start();
        }
        tier
    }

    /// Precedes [`Self::start`] on a real disk. A single node blocks until it has compared its logs
    /// with their archives, so that its first clients need no retry.
    pub fn open(self: &Arc<Self>, dir: &Path) {
        if !self.has_connection {
            return;
        }
        // A directory that was copied before it had archives shares nothing with its original.
        let was_copied = self.local.upgrade.get().is_some_and(|upgrade| upgrade.was_copied)
            && self.local.metadata.image().has_archives();
        *self.fence.origin.lock() = origin::OriginFile::read(dir, was_copied);
        if !self.membership.is_member() {
            self.read_saved_archives();
            let (runtime, tier) = (&self.local.runtime, self.clone());
            let task = || Task::spawn_on(runtime, self.clone().run_catch_ups());
            self.catch_ups.early_task.lock().get_or_insert_with(task);
            let _ = block_on(runtime, async move { tier.wait_for_catch_ups().await });
        }
    }

    /// The tasks end when they are aborted.
    pub fn start(self: &Arc<Self>) -> Vec<Task<()>> {
        let runtime = &self.local.runtime;
        let mut tasks = vec![
            Task::spawn_on(runtime, self.clone().run_terms()),
            Task::spawn_on(runtime, self.clone().run_controller()),
            Task::spawn_on(runtime, self.clone().run_downloads()),
        ];
        if MAY_HAVE_BUCKET && self.has_connection {
            tasks.push(Task::spawn_on(runtime, self.clone().run_purges()));
            tasks.push(Task::spawn_on(runtime, self.clone().run_points()));
            let early = self.catch_ups.early_task.lock().take();
            tasks.push(
                early.unwrap_or_else(|| Task::spawn_on(runtime, self.clone().run_catch_ups())),
            );
        }
        tasks
    }

    fn tick(&self) -> Duration {
        if self.has_connection { TICK } else { IDLE_TICK }
    }

    async fn run_terms(self: Arc<Self>) {
        loop {
            for (term, topic, archive) in self.refresh_terms() {
                if term.take_catch_up_request() {
                    self.hold(&term.partition);
                } else {
                    term.schedule(&self.local, &topic, archive);
                }
            }
            self.abort_silent_attempt();
            let _ = timeout(self.tick(), self.has_work.notified()).await;
        }
    }

    /// Begins a term for each tiered partition that this node leads, and ends all others.
    fn refresh_terms(&self) -> Vec<(Arc<Term>, Arc<Topic>, TopicArchive)> {
        let (mut topics, mut led) = (Vec::new(), Vec::new());
        {
            let image = self.local.metadata.image();
            let archives = image.archives().filter(|_| self.local.is_current(&image));
            topics.extend(archives.filter_map(|(id, a)| Some((image.topic_by_id(id)?.clone(), a))));
        }
        for (topic, archive) in topics {
            for (index, state) in topic.partitions.iter().enumerate() {
                if state.leader == self.local.node_id()
                    && let Ok(partition) = self.local.partition_by_id(topic.id, index as i32)
                    && let Some(term) = self.term(&partition, archive)
                {
                    led.push((term, topic.clone(), archive));
                }
            }
        }
        let image = self.local.metadata.image();
        self.terms.lock().retain(|(topic, _), term| {
            let continues = term.is_leader()
                && image.topic_by_id(*topic).is_some()
                && image.archive(*topic).is_some_and(|a| a.id == term.archive_id);
            if !continues {
                term.end();
            }
            continues
        });
        led
    }

    /// None unless this node leads the partition.
    fn term(&self, partition: &Arc<Partition>, archive: TopicArchive) -> Option<Arc<Term>> {
        let state = Some(partition.leader_state()).filter(|state| state.is_leader())?;
        let (key, mut terms) =
            ((partition.log.topic_id(), partition.log.partition()), self.terms.lock());
        if let Some(term) = terms.get(&key) {
            if term.is_of(partition, state.leader_epoch(), archive.id) {
                return Some(term.clone());
            }
            term.end();
        }
        let term = Term::begin(self, partition, state.leader_epoch(), archive.id);
        terms.insert(key, term.clone());
        self.has_work.notify_one();
        Some(term)
    }

    /// The caller must not hold the image, here and in the methods below.
    fn archive_of(&self, partition: &Partition) -> Option<TopicArchive> {
        self.local.metadata.image().archive(partition.log.topic_id())
    }

    fn settings(&self, partition: &Partition) -> Option<TopicSettings> {
        TopicSettings::of(&self.local, partition.log.topic_id(), partition.log.partition())
    }

    /// What precedes `local_start`, which the caller has read from the log before. Does no I/O.
    /// The partition's waiters are woken when the result changes.
    pub fn history(&self, partition: &Arc<Partition>, local_start: i64) -> History {
        let archive = if local_start > 0 { self.archive_of(partition) } else { None };
        let Some(archive) = archive.filter(|a| !a.keeps_local) else { return History::Local };
        // A follower may adopt its leader's start before its metadata shows the first manifest.
        let Some(term) = self.term(partition, archive) else {
            return History::Unknown(Code::NOT_LEADER_OR_FOLLOWER);
        };
        if partition.log.partition() >= archive.partitions {
            return History::Local;
        }
        match term.archive.reader(local_start) {
            Some(reader) if reader.manifest.is_empty() || reader.manifest.start >= local_start => {
                History::Local
            }
            Some(reader) => History::Archived(reader.continued_by(partition.log.clone())),
            None if bugs::on(Bug::MissingChunkOutOfRange) => History::Local,
            None if self.is_known_local(&term, partition.log.partition(), local_start) => {
                History::Local
            }
            None => History::Unknown(Code::KAFKA_STORAGE_ERROR),
        }
    }

    /// [`Self::history`] at the log's current start. It waits for a new leader's first attempt to
    /// load the manifest.
    pub async fn reader(
        &self,
        partition: &Arc<Partition>,
        deadline: Instant,
    ) -> Result<Option<Reader>, Code> {
        let mut wait = Wait::new();
        wait.on(&partition.waiters);
        loop {
            let code = match self
                .history(partition, partition.log.offsets().map_err(|e| e.code())?.log_start)
            {
                History::Local => return Ok(None),
                History::Archived(reader) => return Ok(Some(reader)),
                History::Unknown(code) => code,
            };
            let term = self.archive_of(partition).and_then(|archive| self.term(partition, archive));
            if term.is_none_or(|term| term.error().is_some()) || !wait.woken(deadline).await {
                return Err(code);
            }
        }
    }

    /// The setting that keeps the leader from changing the partition's archive, if there is one.
    pub fn paused_by(&self, partition: &Partition) -> Option<&'static str> {
        let settings = self.settings(partition)?;
        let is_disabled = settings.is_copy_disabled.then_some("remote.log.copy.disable");
        settings.is_read_only.then_some("wellhead.tier.read.only").or(is_disabled)
    }

    /// Whether the leader's last use of the bucket has failed.
    pub fn has_failed(&self, partition: &Arc<Partition>) -> bool {
        let term = self.archive_of(partition).and_then(|archive| self.term(partition, archive));
        term.is_some_and(|term| term.error().is_some())
    }

    /// The first offset that clients can read, if it is known.
    pub fn start_offset(&self, partition: &Arc<Partition>, local_start: i64) -> Result<i64, Code> {
        match self.history(partition, local_start) {
            History::Local => Ok(local_start),
            History::Archived(reader) => Ok(reader.manifest.start),
            History::Unknown(code) => Err(code),
        }
    }

    /// The offsets in the bucket. None for a partition that has no manifest.
    pub fn uploaded(&self, partition: &Arc<Partition>) -> Result<Option<Range<i64>>, Code> {
        let archive =
            self.archive_of(partition).filter(|a| partition.log.partition() < a.partitions);
        let Some(archive) = archive else { return Ok(None) };
        let term = self.term(partition, archive).ok_or(Code::NOT_LEADER_OR_FOLLOWER)?;
        let manifest = term.archive.manifest().ok_or(Code::KAFKA_STORAGE_ERROR)?;
        Ok(Some(manifest.start..term.reported_end(&manifest)))
    }

    /// Takes over the retention of a tiered partition, which needs the bucket. Returns false if the
    /// log should apply its limits itself.
    pub fn request_retention(&self, partition: &Arc<Partition>, request: RetentionRequest) -> bool {
        let Some(settings) = self.settings(partition) else { return false };
        let Some(term) = self.term(partition, settings.archive) else {
            if bugs::on(Bug::TieredFollowerDeletes) {
                let end = settings.local_retention_end(partition, &request).unwrap_or(0);
                let _ = term::delete_locally(partition, end);
            }
            return true;
        };
        if settings.is_copy_disabled && term.is_drained() {
            return false;
        }
        term.request_retention(request);
        self.has_work.notify_one();
        true
    }

    /// The offset from which compaction must keep tombstones, because the archive lacks them.
    pub fn tombstones_needed_from(&self, partition: &Arc<Partition>) -> i64 {
        let Some(settings) = self.settings(partition) else { return i64::MAX };
        let Some(term) = self.term(partition, settings.archive) else { return i64::MAX };
        if settings.is_copy_disabled || settings.is_read_only {
            term.release_tombstones();
            return i64::MAX;
        }
        term.settled_end()
    }

    /// The offset from which compaction must leave the log alone, for a pending restore point.
    pub fn compaction_limit(&self, partition: &Partition) -> i64 {
        self.point_hold(partition).unwrap_or(i64::MAX)
    }

    fn point_hold(&self, partition: &Partition) -> Option<i64> {
        let key = (partition.log.topic_id(), partition.log.partition());
        let term = self.terms.lock().get(&key).cloned();
        term?.point_hold()
    }

    /// Deletes the archive's records below `offset`. Returns false if there is no archive.
    pub async fn delete_records(&self, partition: &Arc<Partition>, offset: i64) -> Result<bool> {
        let settings = self.settings(partition).filter(|s| s.has_manifest);
        if settings.as_ref().is_some_and(TopicSettings::uploads_only_for_points) {
            // The archive follows the log's start later, so a purge needs no request.
            return self.wait_for_cut(partition).await.map(|()| true);
        }
        let Some(settings) = settings.filter(|_| !bugs::on(Bug::TierStartNotRaised)) else {
            return Ok(false);
        };
        if settings.is_read_only || !self.confirm_fence().await? {
            return Err(if is_read_only(&self.local, &self.local.metadata.image()) {
                Error::new(Code::POLICY_VIOLATION, "wellhead.tier.read.only is set")
            } else {
                Error::new(Code::KAFKA_STORAGE_ERROR, "this node may not write to the bucket yet")
            });
        }
        let term = self.term(partition, settings.archive).ok_or(Code::NOT_LEADER_OR_FOLLOWER)?;
        term.raise_start(&settings, offset).await.map(|()| true)
    }

    /// Waits briefly until no pending restore point needs the log's records.
    pub async fn wait_for_cut(&self, partition: &Partition) -> Result<()> {
        let deadline = Instant::now() + PURGE_WAIT;
        while self.point_hold(partition).is_some() {
            if Instant::now() >= deadline {
                let reason = "a restore point needs them, and is not uploaded yet";
                return Err(Error::new(Code::REQUEST_TIMED_OUT, reason));
            }
            tokio::time::sleep(PURGE_WAIT / 100).await;
        }
        Ok(())
    }

    /// Uploads what remains before a shutdown, and a restore point. After one failure, it does not
    /// wait again.
    pub async fn finish(self: &Arc<Self>) {
        if !self.has_connection
            || self.has_finish_failed.load(Ordering::Relaxed)
            || is_read_only(&self.local, &self.local.metadata.image())
        {
            return;
        }
        if timeout(FINISH_TIMEOUT, self.finish_uploads()).await != Ok(true) {
            self.has_finish_failed.store(true, Ordering::Relaxed);
            tracing::warn!("some records are not in the bucket yet; the next start uploads them");
            return;
        }

        // A member has asked for its point before it has handed over its partitions.
        let is_member = self.membership.is_member();
        if !self.fence.is_confirmed() || is_member && self.local.stopping() {
            return;
        }
        let is_last = is_member || self.local.stopping();
        let limit = if is_last { LAST_POINT_TIMEOUT } else { LAST_POINT_TIMEOUT / 2 };
        if let Err(error) = self.request_point(limit).await
            && is_last
        {
            tracing::warn!("a restore would use an earlier restore point: {}", error.message());
        }

        let clean_up = async {
            let terms = self.refresh_terms();
            join_all(terms.iter().map(|(term, ..)| term.collect_garbage())).await;
            if !is_member && self.local.stopping() {
                // This fences the snapshots that were taken while the node ran.
                let _ = self.update_fence(fence::FenceAction::Advance).await;
            }
        };
        let _ = timeout(LAST_POINT_TIMEOUT, clean_up).await;
    }

    async fn finish_uploads(&self) -> bool {
        self.control(true).await;
        let terms = self.refresh_terms();
        if !self.fence.is_confirmed() {
            return terms.iter().all(|(term, ..)| term.is_uploaded())
                || is_read_only(&self.local, &self.local.metadata.image());
        }
        let uploads = join_all(terms.iter().map(|(term, ..)| term.finish(&self.local)));
        uploads.await.iter().all(|ok| *ok)
    }

    /// Leaves what this run knows of the archives to the next. Blocks on the disk.
    pub fn store_archives(&self) {
        self.store_starts();
        self.save_archives();
    }

    /// Ends all terms, after the tasks have been aborted.
    pub fn stop(&self) {
        self.end_terms();
        if let Some(file) = self.fence.origin.lock().as_mut() {
            self.local.blocking.in_place(|| file.close());
        }
    }

    fn end_terms(&self) {
        std::mem::take(&mut *self.terms.lock()).values().for_each(|term| term.end());
    }
}

/// The bucket of a node that lacks `wellhead.tier.connection`.
struct NoConnection;

fn no_connection<'a, T: 'a>() -> BoxFuture<'a, Result<T>> {
    Box::pin(async {
        Err(Error::invalid_arg(format!("this node needs the cluster's {CONNECTION}")))
    })
}

impl Bucket for NoConnection {
    fn create<'a>(&'a self, _: &'a str, _: Bytes) -> BoxFuture<'a, Result<bool>> {
        no_connection()
    }
    fn get<'a>(
        &'a self,
        _: &'a str,
        _: Option<Range<u64>>,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        no_connection()
    }
    fn list<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        no_connection()
    }
    fn delete<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<()>> {
        no_connection()
    }
}
