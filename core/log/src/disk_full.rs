//! Disk-full handling: appends fail immediately, the readiness check fails, and both recover when
//! space is freed.
//!
//! A write that fails for lack of space is rolled back and can be retried. A failed sync cannot
//! ([`crate::commit`]).

use crate::append::AppendOrigin;
use crate::checkpoint::SPACE_PROBE;
use crate::error::{AppendError, LogError};
use crate::reserve::{Reserve, WriteClass};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use wellhead_base::Code;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::{Clock, Disk, OpenMode};

/// The free space needed to leave the disk-full state.
const PROBE_BYTES: usize = 1 << 20;
/// The interval between probes while the disk is full.
const PROBE_INTERVAL_MS: i64 = 1_000;

/// Tracks whether a data directory's disk is full.
pub(crate) struct DiskSpace {
    path: PathBuf,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    /// Set by a failed write and cleared by a successful probe.
    full: AtomicBool,
    /// The monotonic time of the next probe.
    due_ms: AtomicI64,
    pub reserve: Reserve,
}

impl DiskSpace {
    pub(crate) fn new(
        path: PathBuf,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        reserve_bytes: u64,
    ) -> Self {
        let reserve = Reserve::new(disk.clone(), &path, reserve_bytes);
        Self { path, disk, clock, full: AtomicBool::new(false), due_ms: i64::MIN.into(), reserve }
    }

    /// Runs a write that deleting data depends on. It must be repeatable.
    pub(crate) fn for_cleanup(
        &self,
        write: &mut dyn FnMut() -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        write().or_else(|e| self.retry(WriteClass::Cleanup, e, write))
    }

    /// The most that [`Self::for_cleanup`] can write while the disk is full.
    pub(crate) fn usable_bytes_max(&self) -> u64 {
        self.reserve.target_bytes + PROBE_BYTES as u64
    }

    /// Repeats a write from the reserve, if it has failed for lack of space.
    #[cold]
    pub(crate) fn retry(
        &self,
        class: WriteClass,
        error: LogError,
        write: &mut dyn FnMut() -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        if !error.is_full() || !self.reserve.is_enabled() {
            return Err(error);
        }
        self.mark_full(&error);
        self.reserve.retry(class, error, write)
    }

    /// Keeps records out of the space that the reserve has released.
    pub(crate) fn admit(&self, topic: &str, origin: AppendOrigin) -> Result<(), LogError> {
        if !self.reserve.is_complete()
            && write_class(topic, origin) == WriteClass::Records
            && self.is_full()
        {
            return Err(LogError::io("writing to", &self.path, io::ErrorKind::StorageFull.into()));
        }
        Ok(())
    }

    /// Whether the disk is full. Runs a probe if one is due.
    pub(crate) fn is_full(&self) -> bool {
        self.probe();
        self.was_full()
    }

    /// Whether the disk was full at the last write or probe.
    pub(crate) fn was_full(&self) -> bool {
        self.full.load(Ordering::Acquire)
    }

    /// Records a write that failed for lack of space.
    pub(crate) fn mark_full(&self, e: &LogError) {
        if !self.full.swap(true, Ordering::AcqRel) {
            tracing::error!(
                "a write failed: the disk is full, and writes are rejected until space is \
                 freed: {e}"
            );
        }
    }

    /// Probes for free space if the disk is full and a probe is due.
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
        self.reserve.fill();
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
                "the disk of {} has free space again; accepting writes",
                self.path.display()
            );
        }
    }
}

pub(crate) fn write_class(topic: &str, origin: AppendOrigin) -> WriteClass {
    match origin {
        _ if origin.is_client() => WriteClass::Records,
        _ if matches!(topic, "__cluster_metadata" | "__cluster_quorum") => WriteClass::Metadata,
        AppendOrigin::Replication => WriteClass::Records,
        AppendOrigin::Marker { .. } if bugs::on(Bug::TransactionPinsFullDisk) => {
            WriteClass::Records
        }
        AppendOrigin::Marker { .. } => WriteClass::Transaction,
        _ if topic == "__transaction_state" => WriteClass::Transaction,
        _ => WriteClass::Coordinator,
    }
}

/// Converts a failed write to an append error. Clients retry KAFKA_STORAGE_ERROR until they time
/// out, and Kafka has no code for a full disk. POLICY_VIOLATION stops the retries and delivers the
/// message. Coordinators get Kafka's usual code.
pub(crate) fn append_error(e: LogError, origin: AppendOrigin) -> AppendError {
    let coordinator = !origin.is_client() && origin != AppendOrigin::Replication;
    if coordinator || !e.is_full() {
        return e.into();
    }
    let message = format!("the broker's disk is full, and the record was not stored: {e}");
    AppendError::new(Code::POLICY_VIOLATION, message)
}
