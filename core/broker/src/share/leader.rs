//! A loaded share-partition: its state machine, its log, and the fetches that wait for it.
//!
//! Each event wakes at most one waiting fetch, the oldest. That fetch's acquisition is the next
//! event, so fetches are woken one after another for as long as records and locks are left.

use super::archive::ArchiveWindow;
use super::reader::{self, ShareFetch};
use super::retention::outlasts_retention;
use super::warnings::{Warning, Warnings};
use crate::local::LocalNode;
use crate::partition::Partition;
use crate::task::waiters::{Wait, Waiters};
use crate::tier::Tier;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result};
use wellhead_log::ReadError;
use wellhead_state::group::Now;
use wellhead_state::share::{
    Acknowledged, Acknowledgements, Holder, LockScope, SharePartition, SharePartitionKey,
    ShareStats, SuspectMode, WriteTicket,
};

/// Lasts for one leader epoch and one state epoch.
pub(crate) struct ShareLeader {
    pub key: SharePartitionKey,
    pub partition: Arc<Partition>,
    pub(super) tier: Arc<Tier>,
    pub(super) epoch: i32,
    /// Woken when a write is durable, and when the leader closes.
    pub progress: Arc<Waiters>,
    pub(super) driver: Arc<Waiters>,
    /// The monotonic times of the driver's next run, and of the last request.
    pub(super) wake_at: AtomicI64,
    pub(super) used_ms: AtomicI64,
    closed: AtomicBool,
    pub(super) state: Mutex<LeaderState>,
}

#[derive(Default)]
pub(super) struct LeaderState {
    /// None while loading.
    pub machine: Option<SharePartition>,
    pub warnings: Warnings,
    pub archive: ArchiveWindow,
    /// By fetch id.
    fetches: BTreeMap<u64, (Arc<Waiters>, SuspectMode)>,
    /// The current event does not start its write.
    defers_write: bool,
}

pub(crate) struct ShareReport {
    pub stats: ShareStats,
    pub warnings: Vec<String>,
}

impl ShareLeader {
    pub(super) fn new(
        key: SharePartitionKey,
        partition: Arc<Partition>,
        tier: Arc<Tier>,
        now_ms: i64,
    ) -> Self {
        Self {
            key,
            epoch: partition.leader_epoch(),
            partition,
            tier,
            progress: Arc::default(),
            driver: Arc::default(),
            wake_at: i64::MIN.into(),
            used_ms: now_ms.into(),
            closed: false.into(),
            state: Mutex::default(),
        }
    }

    pub fn is_open(&self) -> bool {
        !self.closed.load(Ordering::Acquire) && self.partition.is_leader_in(self.epoch)
    }

    pub fn has_waiting_fetches(&self) -> bool {
        !self.state.lock().fetches.is_empty()
    }

    /// Acquires records once `attached` is durable, and unless state writes are failing.
    /// Returns true if the fetch was queued, and must call [`Self::dequeue`] when it ends.
    pub fn fetch(
        &self,
        local: &LocalNode,
        attached: WriteTicket,
        fetch: &mut ShareFetch,
        wait: &mut Wait,
    ) -> Result<bool, ReadError> {
        self.with_state(local, |LeaderState { machine, warnings, archive, fetches, .. }, now| {
            self.used_ms.store(now.mono_ms, Ordering::Relaxed);
            fetches.remove(&fetch.id);
            let usable = self.is_open() && !warnings.has(Warning::StateUnavailable);
            let Some(machine) = machine.as_mut().filter(|m| usable && m.is_durable(attached))
            else {
                wait.on(&self.progress);
                if !self.is_open() {
                    fetch.waiters.wake();
                }
                return Ok(false);
            };
            reader::read(self, machine, archive, warnings, now, Some(fetch))?;
            if fetch.acquisition.has_records {
                return Ok(false);
            }
            fetches.insert(fetch.id, (fetch.waiters.clone(), fetch.acquisition.suspects));
            Ok(true)
        })
    }

    /// A fetch that was woken passes its turn on, since it may have been served elsewhere.
    pub fn dequeue(&self, fetch_id: u64) {
        let mut state = self.state.lock();
        if state.fetches.remove(&fetch_id).is_none() {
            self.wake_next_fetch(&mut state);
        }
    }

    /// The size of the log after the next offset to fetch, up to `enough`.
    pub fn available_bytes(&self, enough: usize) -> usize {
        let next = |m: &SharePartition| {
            Some((m.next_fetch_offset(SuspectMode::Run)?, reader::isolation(m)))
        };
        let Some((offset, up_to)) = self.state.lock().machine.as_ref().and_then(next) else {
            return 0;
        };
        let slice = self.partition.log.read(offset, enough, up_to, false);
        slice.ok().filter(|slice| !slice.more).map_or(enough, |slice| slice.len() as usize)
    }

    /// In the queue protocol, the caller must call [`Self::start_write`]. The locks that it
    /// acquires before then share the write. None while the machine is loading.
    pub fn acknowledge(
        &self,
        local: &LocalNode,
        holder: &Holder,
        acknowledgements: Acknowledgements,
    ) -> Option<Result<Acknowledged>> {
        self.with_state(local, |state, now| {
            let machine = state.machine.as_mut()?;
            state.defers_write = holder.scope != LockScope::Session;
            Some(machine.acknowledge(now, holder, acknowledgements))
        })
    }

    pub fn start_write(&self) {
        if self.state.lock().machine.as_ref().is_some_and(SharePartition::has_write) {
            self.driver.wake();
        }
    }

    pub fn is_loaded(&self) -> bool {
        self.state.lock().machine.is_some()
    }

    /// After an error, the write may still take effect.
    pub async fn wait_durable(&self, write: WriteTicket, deadline: Instant) -> Result<()> {
        let mut wait = Wait::new();
        wait.on(&self.progress);
        while !self.state.lock().machine.as_ref().is_some_and(|m| m.is_durable(write)) {
            if self.closed.load(Ordering::Acquire) {
                return Err(Code::NOT_LEADER_OR_FOLLOWER.into());
            }
            if !wait.woken(deadline).await {
                let message = "The share coordinator has not stored the acknowledgement in time. \
                               The records may be delivered again.";
                return Err(Error::new(Code::REQUEST_TIMED_OUT, message));
            }
        }
        Ok(())
    }

    pub fn stats(&self) -> Option<ShareStats> {
        Some(self.state.lock().machine.as_ref()?.stats(self.partition.log.high_watermark()))
    }

    /// Also looks for delayed records, so that they count as waiting while nobody fetches.
    pub(super) fn report(&self, local: &LocalNode) -> Option<ShareReport> {
        let scanned =
            self.with_state(local, |LeaderState { machine, warnings, archive, .. }, now| {
                Some(reader::read(self, machine.as_mut()?, archive, warnings, now, None))
            })?;
        let mut warnings = self.state.lock().warnings.messages();
        warnings.extend(scanned.err().map(|e| format!("The log cannot be read: {e}.")));
        Some(ShareReport { stats: self.stats()?, warnings })
    }

    pub(super) fn request_write(&self, local: &LocalNode) -> WriteTicket {
        self.used_ms.store(local.clock.mono_ms(), Ordering::Relaxed);
        self.update(local, |machine, _, _| machine.request_write()).unwrap_or(WriteTicket::FIRST)
    }

    /// Applies an event to the machine. None while that is loading.
    pub(super) fn update<T>(
        &self,
        local: &LocalNode,
        event: impl FnOnce(&mut SharePartition, &mut Warnings, Now) -> T,
    ) -> Option<T> {
        self.with_state(local, |s, now| Some(event(s.machine.as_mut()?, &mut s.warnings, now)))
    }

    pub(super) fn warn(&self, kind: Warning, message: String) {
        self.state.lock().warnings.set(kind, message);
    }

    pub(super) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        let state = &mut *self.state.lock();
        self.log_warnings(state, i64::MAX / 2);
        std::mem::take(&mut state.fetches).values().for_each(|(fetch, _)| fetch.wake());
        self.progress.wake();
    }

    fn with_state<T>(
        &self,
        local: &LocalNode,
        event: impl FnOnce(&mut LeaderState, Now) -> T,
    ) -> T {
        let settings = local.metadata.image().group_settings(&self.key.group).clone();
        let state = &mut *self.state.lock();
        let now = now(local);
        let before = state.machine.as_ref().map_or_default(SharePartition::totals);
        if let Some(machine) = &mut state.machine {
            // No record counts as deleted while the archive's start is unknown.
            let start =
                self.tier.start_offset(&self.partition, self.partition.log.log_start_offset());
            machine.advance(now, &settings, start.unwrap_or(0));
        }
        let result = event(state, now);
        if let LeaderState { machine: Some(machine), warnings, defers_write, .. } = state {
            let deadline = machine.next_deadline(now).unwrap_or(i64::MAX);
            let starts_write = !std::mem::take(defers_write) && machine.has_write();
            if starts_write || deadline < self.wake_at.load(Ordering::Relaxed) {
                self.driver.wake();
            }
            warnings.review(machine, before);
            if warnings.has(Warning::DelayBeyondRetention) && outlasts_retention(local, &self.key) {
                warnings.retract(Warning::DelayBeyondRetention);
            }
        }
        self.log_warnings(state, now.mono_ms);
        self.wake_next_fetch(state);
        result
    }

    fn wake_next_fetch(&self, state: &mut LeaderState) {
        let LeaderState { machine: Some(machine), archive, fetches, .. } = state else { return };
        let has_records = |suspects| {
            let end = || reader::end_offset(&self.partition.log, machine.settings());
            machine.next_fetch_offset(suspects).is_some_and(|offset| offset < end())
        };
        if !fetches.is_empty()
            && !archive.is_waiting
            && has_records(SuspectMode::Run)
            && let Some((&id, (oldest, _))) = fetches.iter().find(|(_, f)| has_records(f.1))
        {
            oldest.wake();
            fetches.remove(&id);
        }
    }

    fn log_warnings(&self, state: &mut LeaderState, now_ms: i64) {
        let (SharePartitionKey { group, partition, .. }, topic) =
            (&self.key, self.partition.log.topic());
        state.warnings.log_due(now_ms, |message| {
            tracing::warn!("share group {group:?}, {topic}-{partition}: {message}");
        });
    }
}

pub(super) fn now(local: &LocalNode) -> Now {
    Now { mono_ms: local.clock.mono_ms(), wall_ms: local.clock.wall_ms() }
}
