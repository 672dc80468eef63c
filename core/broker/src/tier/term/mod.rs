//! This node's work on one tiered partition during one leader epoch: when it uploads, expires and
//! deletes locally. Steps run one at a time, and only if something is due, so an idle partition
//! makes no request.
//!
//! While a replica's disk is full, the leader uploads without waiting for the interval. So it does
//! after an erasure, and then asks for the restore point that frees the erased records' objects.
//!
//! Compacted and internal topics are only backed up: their replicas keep all records, and the
//! leader keeps a tombstone until it is uploaded. It uploads the whole log again, in one commit,
//! when the archive has twice its size or the log was compacted beyond the archive.

mod audit;
mod cut;

use super::Tier;
use super::backlog::Backlog;
use super::failure_log::FailureLog;
use super::role::Role;
use super::settings::{RetentionRequest, TopicSettings};
use super::status::UploadBacklog;
use crate::local::LocalNode;
use crate::partition::Partition;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::{LogError, PartitionLog, ReadUpTo, RetentionBounds, RetentionScope};
use wellhead_net::task::Task;
use wellhead_state::image::{Topic, TopicArchive};
use wellhead_tier::{Archive, Arrivals, Manifest, Pins, Retention, Store, Writer};

const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(15);
/// How often a lasting error is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(300);
/// A new leader that works has uploaded its predecessor's records by then.
const TAKEOVER_MS: i64 = 10_000;

pub(super) struct Term {
    pub partition: Arc<Partition>,
    pub leader_epoch: i32,
    pub archive_id: TopicId,
    pub archive: Arc<Archive>,
    writer: tokio::sync::Mutex<Writer>,
    arrivals: Arc<Mutex<Arrivals>>,
    pins: Arc<Mutex<Pins>>,
    store: Arc<Store>,
    failure_log: Arc<FailureLog>,
    has_work: Arc<Notify>,
    is_fence_confirmed: Arc<AtomicBool>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    task: Option<Task<()>>,
    has_ended: bool,
    /// The last step has found the archive to be ours.
    is_claimed: bool,
    /// The log is a prefix of the archive.
    wants_catch_up: bool,
    is_rewriting: bool,
    /// While uploads were paused, compaction may have expired tombstones that the archive lacks.
    may_lack_tombstones: bool,
    /// The log's end when the term began. How long those records have waited is unknown.
    inherited_end: Option<i64>,
    /// The first of them that is not uploaded, and its timestamp on the monotonic clock.
    inherited_since: Option<(i64, Option<i64>)>,
    backlog: Backlog,
    retention: Option<RetentionRequest>,
    wants_sweep: bool,
    has_sweep_failed: bool,
    audit: audit::Audit,
    points: cut::Points,
    /// The topic as the last step saw it.
    described: Option<Arc<Topic>>,
    failure: Option<Failure>,
}

struct Failure {
    error: Error,
    backoff: Duration,
    retry_at: Instant,
    logged_at: Option<Instant>,
}

impl Term {
    pub fn begin(
        tier: &Tier,
        partition: &Arc<Partition>,
        leader_epoch: i32,
        archive_id: TopicId,
    ) -> Arc<Term> {
        let (waiters, led) = (partition.waiters.clone(), partition.clone());
        let on_change = Arc::new(move || waiters.wake());
        let archive =
            Archive::new(tier.store.clone(), archive_id, partition.log.partition(), on_change);
        let mut writer = Writer::new(
            archive.clone(),
            partition.log.clone(),
            leader_epoch,
            Arc::new(move || led.is_leader_in(leader_epoch)),
            tier.local.clock.clone(),
            Rng::seeded(tier.local.rng.lock().next_u64()),
        );
        let key = (partition.log.topic_id(), partition.log.partition());
        let loaded = tier.catch_ups.loaded.lock().remove(&key);
        let mut audit = audit::Audit::new(tier.known_start(archive_id, key.1));
        if let Some(loaded) =
            loaded.filter(|l| (l.archive, l.leader_epoch) == (archive_id, leader_epoch))
        {
            let manifest = Arc::unwrap_or_clone(loaded.manifest);
            match loaded.audited_ms {
                Some(audited_ms) => {
                    writer.resume(manifest);
                    audit.resume(audited_ms, tier.local.clock.mono_ms());
                }
                None => writer.preload(manifest),
            }
        }
        *writer.pins.lock() = Pins::inherited();

        Arc::new(Term {
            arrivals: writer.arrivals.clone(),
            pins: writer.pins.clone(),
            partition: partition.clone(),
            leader_epoch,
            archive_id,
            archive,
            writer: writer.into(),
            store: tier.store.clone(),
            failure_log: tier.failure_log.clone(),
            has_work: tier.has_work.clone(),
            is_fence_confirmed: tier.fence.is_confirmed.clone(),
            state: Mutex::new(State { audit, ..State::default() }),
        })
    }

    pub fn is_of(
        &self,
        partition: &Arc<Partition>,
        leader_epoch: i32,
        archive_id: TopicId,
    ) -> bool {
        Arc::ptr_eq(&self.partition, partition)
            && (self.leader_epoch, self.archive_id) == (leader_epoch, archive_id)
    }

    pub fn is_leader(&self) -> bool {
        self.partition.is_leader_in(self.leader_epoch)
    }

    pub fn end(&self) {
        let mut state = self.state.lock();
        state.has_ended = true;
        state.task.take().inspect(|task| task.abort());
    }

    /// Why the last step failed.
    pub fn error(&self) -> Option<Error> {
        self.state.lock().failure.as_ref().map(|failure| failure.error.clone())
    }

    pub fn take_catch_up_request(&self) -> bool {
        std::mem::take(&mut self.state.lock().wants_catch_up)
    }

    pub fn is_uploaded(&self) -> bool {
        self.next_upload() >= self.partition.log.last_stable_offset()
            || Role::of(self.partition.log.topic()) == Role::Repartition
    }

    /// Whether the archive is ours, and has no records.
    pub fn is_drained(&self) -> bool {
        self.state.lock().is_claimed && self.archive.manifest().is_some_and(|m| m.is_empty())
    }

    /// The offset below which no upload will read the log again.
    pub fn settled_end(&self) -> i64 {
        let state = self.state.lock();
        let manifest = self.archive.manifest().filter(|_| state.is_claimed && !state.is_rewriting);
        manifest.map_or(0, |manifest| manifest.end)
    }

    /// Compaction is about to run without regard to [`Self::settled_end`].
    pub fn release_tombstones(&self) {
        self.state.lock().may_lack_tombstones = true;
    }

    pub fn request_retention(&self, request: RetentionRequest) {
        self.state.lock().retention = Some(request);
    }

    /// Whether a step is running, or one for a requested retention is about to.
    pub fn is_busy(&self, local: &LocalNode) -> bool {
        let is_writable = self.settings(local).is_some();
        let state = self.state.lock();
        let is_running = state.task.as_ref().is_some_and(|task| !task.is_finished());
        let is_requested = state.retention.is_some() || state.points.has_expiry();
        is_writable && state.failure.is_none() && (is_running || is_requested)
    }

    /// None unless this node may write to the archive.
    fn settings(&self, local: &LocalNode) -> Option<TopicSettings> {
        self.read_settings(local)
            .filter(|s| !s.is_read_only && self.is_fence_confirmed.load(Relaxed))
    }

    fn read_settings(&self, local: &LocalNode) -> Option<TopicSettings> {
        let log = &self.partition.log;
        TopicSettings::of(local, log.topic_id(), log.partition())
            .filter(|settings| settings.has_manifest && settings.archive.id == self.archive_id)
    }

    /// The first offset that is still to be uploaded, as far as it is known.
    fn next_upload(&self) -> i64 {
        let start = self.partition.log.log_start_offset();
        self.archive.manifest().map_or(start, |manifest| manifest.end.max(start))
    }

    pub fn backlog(&self, now_ms: i64) -> UploadBacklog {
        let first_offset = self.next_upload();
        let mut state = self.state.lock();
        let seen_ms = state.backlog.since(first_offset);
        let inherited = state.inherited_since.filter(|(offset, _)| *offset == first_offset);
        let since_ms = seen_ms.into_iter().chain(inherited.and_then(|(_, ms)| ms)).min();
        UploadBacklog { first_offset, age_ms: since_ms.map_or(0, |ms| now_ms.saturating_sub(ms)) }
    }

    /// Otherwise each restart or failover would reset the age, and silence its alert. Only the
    /// timestamp tells how long a record has waited for earlier leaders. It is not used during a
    /// healthy takeover, since a backfill writes old ones.
    fn date_inherited(&self, local: &LocalNode, next: i64, now_ms: i64) {
        let is_wanted = {
            let state = &mut *self.state.lock();
            let is_late = state.backlog.since(next).is_some_and(|ms| now_ms - ms >= TAKEOVER_MS);
            state.inherited_end.is_some_and(|end| next < end)
                && state.inherited_since.is_none_or(|(offset, _)| offset != next)
                && (is_late || state.failure.is_some())
        };
        if is_wanted {
            // State and results have the event times of their input.
            let log = &self.partition.log;
            let is_derived =
                Role::of(log.topic()) == Role::State || log.config().retains_from_arrival;
            let timestamp = log.time_at(next).ok().flatten().filter(|ms| *ms >= 0 && !is_derived);
            let age_ms = timestamp.map(|ms| local.clock.wall_ms().saturating_sub(ms).max(0));
            self.state.lock().inherited_since = Some((next, age_ms.map(|age_ms| now_ms - age_ms)));
        }
    }

    /// Starts a step if one is due. A node that may not write only loads the manifest.
    pub fn schedule(
        self: &Arc<Self>,
        local: &Arc<LocalNode>,
        topic: &Arc<Topic>,
        archive: TopicArchive,
    ) {
        let (log, now_ms) = (&self.partition.log, local.clock.mono_ms());
        let (end, next) = (log.high_watermark(), self.next_upload());
        self.date_inherited(local, next, now_ms);

        // A new leader's high watermark may be behind its predecessor's.
        let log_end = log.log_end_offset();
        self.arrivals.lock().observe(log_end, local.clock.wall_ms(), next);
        let may_write = self.is_fence_confirmed.load(Relaxed);
        let is_cut_due = self.is_cut_due();
        let (has_chores, has_backlog) = {
            let state = &mut *self.state.lock();
            state.inherited_end.get_or_insert(log_end);
            state.backlog.observe(end, now_ms);
            if log.partition() >= archive.partitions
                || state.task.as_ref().is_some_and(|task| !task.is_finished())
                || state.failure.as_ref().is_some_and(|failure| failure.retry_at > Instant::now())
            {
                return;
            }
            let has_chores = self.archive.needs_load()
                || state.failure.is_some()
                || may_write
                    && (state.retention.is_some()
                        || state.wants_sweep
                        || is_cut_due
                        || state.points.has_chores()
                        || state.audit.has_suspects()
                        || state.described.as_ref().is_none_or(|seen| !Arc::ptr_eq(seen, topic)));
            state.is_claimed &= may_write;
            (has_chores, may_write && (next < end || !state.is_claimed))
        };
        if !has_chores && !has_backlog {
            return;
        }

        let Some(mut settings) = self.read_settings(local) else { return };
        settings.is_read_only |= !may_write;
        let is_unclaimed = !self.state.lock().is_claimed;
        if has_chores
            || !settings.is_read_only && (is_unclaimed || self.is_upload_due(&settings, now_ms))
        {
            let mut state = self.state.lock();
            if !state.has_ended {
                state.described = Some(topic.clone());
                let step = self.clone().run_step(local.clone(), settings);
                state.task = Some(Task::spawn_on(&local.runtime, step));
            }
        }
    }

    fn is_upload_due(&self, settings: &TopicSettings, now_ms: i64) -> bool {
        let (log, next) = (&self.partition.log, self.next_upload());
        if settings.is_copy_disabled
            || settings.uploads_only_for_points()
            || next >= log.last_stable_offset()
        {
            return false;
        }
        let has_waited = {
            let mut state = self.state.lock();
            state.inherited_end.is_some_and(|end| next < end)
                || state
                    .backlog
                    .since(next)
                    .is_some_and(|since| now_ms - since >= settings.interval_ms)
        };
        let chunk_bytes = settings.writer.chunk_bytes as usize;
        has_waited
            || log.may_have_erasures_from(next)
            || log.read(next, chunk_bytes, ReadUpTo::LastStable, true).is_ok_and(|slice| slice.more)
    }

    async fn run_step(self: Arc<Self>, local: Arc<LocalNode>, settings: TopicSettings) {
        let before = (self.next_upload(), self.partition.log.log_start_offset());
        let result = self.step(&local, &settings).await;
        self.record(result);
        self.partition.waiters.wake();
        self.state.lock().task = None;
        // After progress, more may be due at once.
        if before != (self.next_upload(), self.partition.log.log_start_offset()) {
            self.has_work.notify_one();
        }
    }

    async fn step(&self, local: &LocalNode, settings: &TopicSettings) -> Result<()> {
        let mut writer = self.writer.lock().await;
        if settings.is_read_only {
            self.state.lock().is_claimed = false;
            return if self.archive.needs_load() {
                self.archive.load().await.map(drop)
            } else {
                Ok(())
            };
        }
        let (retention, wants_sweep) = {
            let state = &mut *self.state.lock();
            (state.retention.take(), std::mem::take(&mut state.wants_sweep))
        };
        if let Err(error) = self.claim(&mut writer, settings).await {
            if !self.recreate(local, &mut writer, settings).await? {
                return Err(error);
            }
            self.claim(&mut writer, settings).await?;
        }
        // The other partitions take the new description along with their next chunk.
        if self.partition.log.partition() == 0 {
            writer.describe(&settings.writer).await?;
        }

        let needs_space = retention.is_some_and(|request| request.needs_space)
            && self.next_upload() < self.partition.log.last_stable_offset();
        let uploads = self.is_upload_due(settings, local.clock.mono_ms())
            || self.is_cut_due()
            || !settings.is_copy_disabled
                && !settings.uploads_only_for_points()
                && (needs_space || writer.rewrites(&settings.writer));
        if uploads {
            self.upload(&mut writer, settings).await?;
        }
        if let Some(request) = retention.or_else(|| self.state.lock().points.due_expiry()) {
            self.retain(local, &mut writer, settings, request).await?;
        }

        // A sweep that keeps failing must not slow down the uploads.
        if retention.is_some() || wants_sweep || uploads && !self.state.lock().has_sweep_failed {
            let swept = self.sweep(local, &mut writer, settings, uploads).await;
            self.state.lock().has_sweep_failed = swept.is_err() || writer.loss().is_some();
            swept?;
        }
        self.repair(&mut writer, settings).await?;
        if self.state.lock().points.take_release() {
            // The next restore point repeats a failed deletion, and the store reports it.
            let _ = writer.collect_garbage().await;
        }
        Ok(())
    }

    async fn claim(&self, writer: &mut Writer, settings: &TopicSettings) -> Result<()> {
        let mut claimed = writer.claim(&settings.writer).await.map(drop);
        let checks = !settings.is_copy_disabled && self.state.lock().may_lack_tombstones;
        if let Some(manifest) = self.archive.manifest().filter(|_| checks && claimed.is_ok()) {
            claimed = writer.check_compaction(&manifest, &settings.writer).await;
        }
        let mut state = self.state.lock();
        state.wants_catch_up = !settings.is_copy_disabled
            && claimed.as_ref().is_err_and(|error| error.code == Code::LEADER_NOT_AVAILABLE);
        state.may_lack_tombstones &= !checks || claimed.is_err();
        (state.is_claimed, state.is_rewriting) =
            (claimed.is_ok(), writer.rewrites(&settings.writer));
        claimed
    }

    async fn upload(&self, writer: &mut Writer, settings: &TopicSettings) -> Result<()> {
        let rewrite = self.state.lock().is_rewriting;
        self.note_upload();
        writer.upload(&settings.writer, rewrite).await?;
        let state = &mut *self.state.lock();
        state.is_rewriting = writer.rewrites(&settings.writer);
        state.points.is_wanted |= writer.take_erased();
        Ok(())
    }

    /// Applies `retention.*` to the archive, and then `local.retention.*` to the log.
    async fn retain(
        &self,
        local: &LocalNode,
        writer: &mut Writer,
        settings: &TopicSettings,
        request: RetentionRequest,
    ) -> Result<()> {
        let (log, mut expired) = (&self.partition.log, Ok(()));
        if let Some(retention) = self.retention_after_point(local, settings, request) {
            // A lost page must not fill the disk.
            expired = writer.expire(&settings.writer, &retention).await;
        }

        let (partition, limits) = (self.partition.clone(), settings.clone());
        let wanted = move || limits.local_retention_end(&partition, &request).map_err(log_error);
        let wanted = self.store.blocking(wanted).await?;
        let unverified = self.manifest_number();
        let verified = if bugs::on(Bug::DeletesBeforeUpload) {
            wanted
        } else {
            writer.verify(&settings.writer, wanted).await?
        };

        let archived = writer.claim(&settings.writer).await?;
        self.want_point_after_repair(unverified);
        let end = verified.max(archived.start);
        if end > log.log_start_offset() && self.is_leader() {
            let partition = self.partition.clone();
            self.store.blocking(move || delete_locally(&partition, end).map_err(log_error)).await?;
            if end < wanted.min(archived.end) {
                self.state.lock().retention.get_or_insert(request);
            }
        }

        // A backup follows the log's start, once no upload is pending.
        let is_complete = settings.is_copy_disabled || archived.end >= log.high_watermark();
        if settings.archive.keeps_local && is_complete {
            writer.raise_start(&settings.writer, log.log_start_offset()).await?;
        }
        expired
    }

    /// None unless the archive has a retention of its own.
    fn retention(&self, settings: &TopicSettings, request: RetentionRequest) -> Option<Retention> {
        let config = self.partition.log.config();
        let by_time = request.now_ms.filter(|_| config.retention_ms >= 0);
        (config.cleanup.delete && !settings.archive.keeps_local).then(|| Retention {
            before_ms: by_time.map(|now_ms| now_ms.saturating_sub(config.retention_ms)),
            bytes: u64::try_from(config.retention_bytes).ok(),
            bounds: request.bounds,
        })
    }

    pub async fn raise_start(&self, settings: &TopicSettings, offset: i64) -> Result<()> {
        self.writer.lock().await.raise_start(&settings.writer, offset).await?;
        let state = &mut *self.state.lock();
        // The newest point's readers may not have passed these records.
        (state.wants_sweep, state.points.is_wanted) = (true, true);
        Ok(())
    }

    /// Uploads all stable records. Returns whether that succeeded.
    pub async fn finish(&self, local: &LocalNode) -> bool {
        let Some(settings) = self.settings(local) else { return false };
        let mut writer = self.writer.lock().await;
        let end = self.partition.log.last_stable_offset();
        let uploads = !settings.is_copy_disabled && !settings.uploads_only_for_points();
        while uploads && self.next_upload() < end {
            if self.claim(&mut writer, &settings).await.is_err() {
                return false;
            }
            let before = self.next_upload();
            if self.upload(&mut writer, &settings).await.is_err() || self.next_upload() <= before {
                return self.next_upload() >= end;
            }
        }
        true
    }

    /// Uploads all that a restore needs of a topic that is about to be deleted.
    pub async fn flush(&self, local: &LocalNode) -> bool {
        let Some(settings) = self.read_settings(local) else { return false };
        if settings.is_read_only || settings.is_copy_disabled {
            return true;
        }
        self.error().is_none()
            && self.finish(local).await
            && (self.partition.log.partition() > 0
                || self.writer.lock().await.describe(&settings.writer).await.is_ok())
    }

    /// Deletes what the last restore point has released.
    pub async fn collect_garbage(&self) {
        // The next run's sweep repeats a failed deletion.
        let _ = self.writer.lock().await.collect_garbage().await;
    }

    /// The current manifest and the time of the last audit, unless work remains.
    pub fn settled(&self) -> Option<(Arc<Manifest>, i64)> {
        let manifest = self.writer.try_lock().ok()?.settled()?;
        let state = self.state.lock();
        let is_settled =
            state.failure.is_none() && !state.wants_sweep && !state.may_lack_tombstones;
        is_settled
            .then(|| (manifest.clone(), state.audit.audited_ms.unwrap_or(manifest.committed_ms)))
    }

    fn record(&self, result: Result<()>) {
        let (log, now, mut state) = (&self.partition.log, Instant::now(), self.state.lock());
        let (topic, partition) = (log.topic(), log.partition());
        let error = match result {
            Err(_) if state.wants_catch_up => return self.has_work.notify_one(),
            Err(error) if self.is_leader() && error.code != Code::NOT_LEADER_OR_FOLLOWER => error,
            Err(_) => return,
            Ok(()) => {
                if state.failure.take().is_some_and(|failure| failure.logged_at.is_some()) {
                    tracing::warn!("{topic}-{partition}: tiered storage works again");
                }
                return;
            }
        };
        let last = state.failure.take();
        let backoff = last.as_ref().map_or(BACKOFF_MIN, |last| (last.backoff * 2).min(BACKOFF_MAX));
        let mut logged_at = last.and_then(|last| last.logged_at);
        if logged_at.is_none_or(|at| now - at >= LOG_INTERVAL) && self.failure_log.admits() {
            logged_at = Some(now);
            tracing::error!(
                "{topic}-{partition}: tiered storage fails and is retried, while the disk keeps \
                 the records: {}",
                error.message()
            );
        }
        state.failure = Some(Failure { error, backoff, retry_at: now + backoff, logged_at });
    }
}

/// Raises the log's start and deletes the segments below it, like a follower. Blocks on the disk.
pub(super) fn delete_locally(partition: &Partition, end: i64) -> Result<(), LogError> {
    PartitionLog::raise_starts(&[(&partition.log, end)]).remove(0)?;
    partition.followers.wake();
    let bounds = RetentionBounds::NONE;
    let scope = RetentionScope { now_ms: None, is_leader: false, needs_space: false, bounds };
    partition.log.retain_replica(scope).map(drop)
}

fn log_error(error: LogError) -> Error {
    Error::new(error.code(), error.to_string())
}
