//! What the worker pools of one process share: the running jobs, and the isolation of a suspect.
//!
//! A suspect runs alone: all pools of the process finish their running jobs first, and start no
//! others until it ends. If the running jobs need more than two seconds, the pool leaves the
//! suspect to an idle worker and continues. If it gets a suspect again just after those jobs have
//! ended, it drains however long that takes.

use crate::heartbeat::PartitionId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How long a suspect waits for the running jobs, before it goes back to the queue.
pub(super) const DRAIN_WAIT_MS: i64 = 2_000;
/// A suspect that arrives this soon after a deferral waits without a limit. No idle worker has
/// taken it meanwhile, and overlapping long jobs would otherwise starve it.
const STARVATION_WINDOW_MS: i64 = 10_000;

/// Identifies a job across its deliveries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct JobKey {
    pub offset: i64,
    pub partition: PartitionId,
    pub group: Arc<str>,
}

/// Whether the process declines suspects, so that a long job does not leave its other workers idle.
#[derive(Clone, Copy, Debug, Default)]
enum Deferral {
    #[default]
    None,
    /// Until the jobs up to this start number have ended.
    Behind(u64),
    EndedAt(i64),
}

#[derive(Debug, Default)]
pub(in crate::share) struct ProcessJobs {
    /// The start number of each running job. Handlers that have timed out do not count.
    running: BTreeMap<JobKey, u64>,
    starts: u64,
    /// A pool has reserved the process for a suspect, so no other job starts.
    pub reserved: bool,
    deferral: Deferral,
}

impl ProcessJobs {
    pub(super) fn start(&mut self, key: JobKey) {
        self.starts += 1;
        let earlier = self.running.insert(key, self.starts);
        debug_assert!(earlier.is_none(), "a job runs twice");
    }
    pub(super) fn end(&mut self, key: &JobKey) {
        self.running.remove(key);
    }
    pub(super) fn is_running(&self, key: &JobKey) -> bool {
        self.running.contains_key(key)
    }
    pub fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    /// Reserves the process for a suspect, and returns until when it may wait for the running jobs.
    pub fn reserve(&mut self, now_ms: i64) -> i64 {
        self.reserved = true;
        match (self.defers_suspects(now_ms), self.deferral) {
            (true, _) => now_ms,
            (_, Deferral::EndedAt(ms)) if now_ms - ms < STARVATION_WINDOW_MS => i64::MAX,
            _ => now_ms + DRAIN_WAIT_MS,
        }
    }
    pub fn defer_suspects(&mut self) {
        self.deferral = Deferral::Behind(self.starts);
    }
    pub fn defers_suspects(&mut self, now_ms: i64) -> bool {
        let Deferral::Behind(last) = self.deferral else { return false };
        let blocked = self.running.values().any(|start| *start <= last);
        if !blocked {
            self.deferral = Deferral::EndedAt(now_ms);
        }
        blocked
    }
}
