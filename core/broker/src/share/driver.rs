//! The task of one share-partition. It loads the state, fires timers, and has at most one state
//! write and one batch of dead letters in flight.
//!
//! All changes during a write share the next one. An acknowledgement frees its locks at once, and
//! is confirmed when it is durable. If writes fail for `share.coordinator.write.timeout.ms`,
//! acknowledgements get `REQUEST_TIMED_OUT` and delivery pauses.

use super::leader::ShareLeader;
use super::warnings::Warning;
use super::{dead_letters, load};
use crate::coordinator::share::ShareCoordinator;
use crate::task::waiters::Wait;
use futures_core::future::BoxFuture;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use wellhead_base::{Code, Error};
use wellhead_state::share::{SharePartition, ShareState, StateRequest};

/// The longest sleep. It bounds the reaction to a new wall-clock time, config or log start offset.
const TICK_MS: i64 = 1_000;
/// An idle leader learns of a reset of its offsets within this time.
const VERIFY_INTERVAL_MS: i64 = 30_000;
/// A share-partition without requests for this long is unloaded, unless it is a queue's.
const UNLOAD_AFTER_MS: i64 = 300_000;
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

pub(super) async fn run(coordinator: Arc<ShareCoordinator>, leader: Arc<ShareLeader>) {
    let driver = Driver { coordinator: &coordinator, leader: &leader };
    driver.run().await;
}

/// Closes the leader when it is dropped.
struct Driver<'a> {
    coordinator: &'a ShareCoordinator,
    leader: &'a ShareLeader,
}

impl Driver<'_> {
    async fn run(&self) {
        let (leader, membership) = (self.leader, &self.coordinator.membership);
        let local = &membership.local;
        let mut wait = Wait::new();
        wait.on(&leader.driver);
        wait.on(&leader.partition.waiters);
        let mut storing: Option<BoxFuture<'_, bool>> = Some(Box::pin(self.load()));
        let mut archiving: Option<BoxFuture<'_, ()>> = None;
        let mut written_ms = local.clock.mono_ms();
        while self.is_needed() {
            leader.state.lock().archive.is_waiting = false;
            let sleep_ms = leader.update(local, |machine, _, now| {
                if now.mono_ms >= written_ms + VERIFY_INTERVAL_MS {
                    machine.request_write();
                }
                if let Some(update) = machine.poll_write() {
                    storing = Some(Box::pin(self.write(update)));
                    written_ms = now.mono_ms;
                }
                if archiving.is_none() && machine.dead_letters().next().is_some() {
                    archiving = Some(Box::pin(dead_letters::write_due(membership, leader)));
                }
                let wake_at =
                    machine.next_deadline(now).unwrap_or(i64::MAX).min(now.mono_ms + TICK_MS);
                leader.wake_at.store(wake_at, Relaxed);
                wake_at - now.mono_ms
            });
            let pause = Duration::from_millis(sleep_ms.unwrap_or(TICK_MS).max(0) as u64);
            tokio::select! {
                biased;
                is_current = completion(&mut storing) => if !is_current { return },
                () = completion(&mut archiving) => {}
                _ = wait.woken(Instant::now() + pause) => {}
            }
        }
    }

    fn is_needed(&self) -> bool {
        let (leader, local) = (self.leader, &self.coordinator.membership.local);
        // A deletion removes the partition, and a repair replaces it.
        let current = local.partitions.get(leader.key.topic, leader.key.partition);
        let is_unused = local.clock.mono_ms() - leader.used_ms.load(Relaxed) > UNLOAD_AFTER_MS
            && !local.metadata.image().is_queue_topic(&leader.key.group, leader.key.topic)
            && leader.state.lock().machine.as_ref().is_none_or(SharePartition::is_idle);
        leader.is_open()
            && current.is_some_and(|p| Arc::ptr_eq(&p, &leader.partition))
            && !is_unused
    }

    async fn load(&self) -> bool {
        loop {
            match load::load(self.coordinator, self.leader).await {
                Ok(machine) => {
                    self.leader.state.lock().machine = Some(machine);
                    return true;
                }
                Err(error) => self.back_off(error).await,
            }
        }
    }

    /// Retries until the update is durable. Returns false if this leader is fenced or failed.
    async fn write(&self, update: ShareState) -> bool {
        if !self.sync_log(update.end_offset()).await {
            return false;
        }
        let request = StateRequest::Write(update);
        while let Err(code) = self.coordinator.call(&self.leader.key, &request).await {
            if matches!(code, Code::FENCED_LEADER_EPOCH | Code::FENCED_STATE_EPOCH) {
                return false;
            }
            self.back_off(code.into()).await;
        }
        let mut state = self.leader.state.lock();
        state.warnings.clear(Warning::StateUnavailable);
        state.machine.iter_mut().for_each(SharePartition::on_write_durable);
        drop(state);
        self.leader.progress.wake();
        true
    }

    /// The state must not outlive the records of a `page-cache` topic. After a power failure, new
    /// records would reuse their offsets and count as finished.
    async fn sync_log(&self, end_offset: i64) -> bool {
        let log = self.leader.partition.log.clone();
        if log.ends().is_ok_and(|ends| ends.durable >= end_offset) {
            return true;
        }
        // A log that cannot sync is offline, and reports that to the next fetch.
        let synced = self.coordinator.membership.local.spawn_blocking(move || log.flush());
        matches!(synced.await, Ok(Ok(())))
    }

    async fn back_off(&self, error: Error) {
        if !self.coordinator.membership.local.stopping() {
            let message =
                format!("Delivery is paused until __share_group_state is available: {error}.");
            self.leader.warn(Warning::StateUnavailable, message);
        }
        sleep(RETRY_BACKOFF).await;
    }
}

impl Drop for Driver<'_> {
    fn drop(&mut self) {
        self.leader.close();
    }
}

/// Waits for the future in `slot` and removes it. An empty slot never completes.
async fn completion<T>(slot: &mut Option<BoxFuture<'_, T>>) -> T {
    let Some(future) = slot else { return std::future::pending().await };
    let output = future.await;
    *slot = None;
    output
}
