//! `schedule.json`: when a directory's periodic work last ran. The file exists only if the
//! directory knows its settings, since work with guessed settings must not run early.
//!
//! It is not synced. Lost content only restarts the intervals. All functions block on the disk.

use crate::local::LocalNode;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::PathBuf;
use wellhead_base::env::OpenMode;

const FILE: &str = "schedule.json";
const BYTES_MAX: u64 = 1 << 20;
/// The timers that were used least recently are dropped.
const TIMERS_MAX: usize = 40;

/// The interval of one kind of work under one set of limits. A reader thus cannot take the turn of
/// a program with a shorter retention, and a changed limit first waits for a whole interval.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Timer {
    work: String,
    limits: String,
    /// Wall-clock time.
    pub since_ms: i64,
    /// An owner has found the work due, and has not done it yet.
    pub is_overdue: bool,
}

pub(crate) struct Schedule(Vec<Timer>);

impl Schedule {
    /// Keeps the timers of an existing schedule.
    pub fn create(local: &LocalNode) {
        log_failure(local.metadata.disk().open(&path(local), OpenMode::Create).map(drop));
    }

    pub fn remove(local: &LocalNode) {
        let disk = local.metadata.disk();
        let removed = disk.remove_file(&path(local));
        log_failure(removed.and_then(|()| disk.sync_dir(local.dirs.metadata().0.path())));
    }

    pub fn read(local: &LocalNode) -> Option<Self> {
        let file = local.metadata.disk().open(&path(local), OpenMode::Read).ok()?;
        let mut bytes = vec![0; file.len().ok()?.min(BYTES_MAX) as usize];
        file.read_exact_at(&mut bytes, 0).ok()?;
        Some(Self(serde_json::from_slice(&bytes).unwrap_or_default()))
    }

    /// Does nothing if the schedule was removed.
    pub fn write(&self, local: &LocalNode) {
        let file = local.metadata.disk().open(&path(local), OpenMode::ReadWrite);
        log_failure(file.and_then(|file| {
            let bytes = serde_json::to_vec(&self.0)?;
            file.write_all_at(&bytes, 0)?;
            file.set_len(bytes.len() as u64)
        }));
    }

    /// The timer for this node's limits. A new one starts now.
    pub fn timer(&mut self, local: &LocalNode, work: &str) -> &mut Timer {
        let (limits, now_ms) = (local.config.deletion_limits(), local.clock.wall_ms());
        let mut timer = match self.0.iter().position(|t| t.work == work && t.limits == limits) {
            Some(index) => self.0.remove(index),
            None => Timer { work: work.to_owned(), limits, since_ms: now_ms, is_overdue: false },
        };
        // The clock may have been set back.
        timer.since_ms = timer.since_ms.min(now_ms);

        self.0.insert(0, timer);
        self.0.truncate(TIMERS_MAX);
        &mut self.0[0]
    }
}

fn path(local: &LocalNode) -> PathBuf {
    local.dirs.metadata().0.path().join(FILE)
}

fn log_failure(result: io::Result<()>) {
    if let Some(e) = result.err().filter(|e| e.kind() != io::ErrorKind::NotFound) {
        tracing::warn!("cannot update the data directory's {FILE}: {e}");
    }
}
