//! A full disk: producers hear of it at once, whoever asks whether the node is ready does too, and
//! it goes on by itself when there is room again.
//!
//! Owns: whether records are refused for want of room. A write that found none changes nothing, so
//! that the next one may be tried; a sync that fails is another matter ([`crate::commit`]).

use crate::append::AppendOrigin;
use crate::checkpoint::SPACE_PROBE;
use crate::error::{AppendError, LogError};
use crate::files::is_full;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use wellhead_base::Code;
use wellhead_base::env::{Clock, Disk, OpenMode};

/// With less than this the disk counts as full, once a write found it so.
const PROBE_BYTES: usize = 1 << 20;
/// How often it is looked at while it is full.
const PROBE_INTERVAL_MS: i64 = 1_000;

/// Whether the disk of a data directory has room.
pub(crate) struct DiskSpace {
    path: PathBuf,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    /// A write found the disk full, and nobody found room since.
    full: AtomicBool,
    /// When the disk is looked at again while it is full (monotonic milliseconds).
    due_ms: AtomicI64,
}

impl DiskSpace {
    pub(crate) fn new(path: PathBuf, disk: Arc<dyn Disk>, clock: Arc<dyn Clock>) -> Self {
        Self { path, disk, clock, full: AtomicBool::new(false), due_ms: i64::MIN.into() }
    }

    /// Whether records are refused. Looks at the disk, now and then, while they are.
    pub(crate) fn is_full(&self) -> bool {
        self.probe();
        self.full.load(Ordering::Acquire)
    }

    /// A write found no room.
    pub(crate) fn mark_full(&self, e: &LogError) {
        if !self.full.swap(true, Ordering::AcqRel) {
            tracing::error!(
                "an append failed: the disk is full, and records are refused until there is room: \
                 {e}"
            );
        }
    }

    /// While the disk counts as full: whether it still is.
    pub(crate) fn probe(&self) {
        if !self.full.load(Ordering::Relaxed) {
            return;
        }
        let now = self.clock.mono_ms();
        let due = self.due_ms.load(Ordering::Acquire);
        if now < due
            || self
                .due_ms
                .compare_exchange(due, now + PROBE_INTERVAL_MS, Ordering::AcqRel, Ordering::Acquire)
                .is_err()
        {
            return;
        }
        let path = self.path.join(format!("{SPACE_PROBE}.tmp"));
        let write_probe = || -> io::Result<()> {
            let f = self.disk.open(&path, OpenMode::Create)?;
            f.write_all_at(&vec![0x5a; PROBE_BYTES], 0)
        };
        let found = write_probe().is_ok();
        let _ = self.disk.remove_file(&path);
        if found {
            self.full.store(false, Ordering::Release);
            tracing::info!(
                "there is room again on the disk of {}: records are taken",
                self.path.display()
            );
        }
    }
}

/// What a write that failed means to whoever appends. Clients try a storage error again until they
/// give up, and then say "timed out"; a producer is to hear of a full disk at once. Kafka has no
/// code for it, and this one ends the tries and brings the message. Coordinators have Kafka's
/// answer.
pub(crate) fn append_error(e: LogError, origin: AppendOrigin) -> AppendError {
    match &e {
        LogError::Io { source, .. } if origin != AppendOrigin::Coordinator && is_full(source) => {
            AppendError::new(
                Code::POLICY_VIOLATION,
                format!("the broker's disk is full, and the record was not kept: {e}"),
            )
        }
        _ => e.into(),
    }
}
