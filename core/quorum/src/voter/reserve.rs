//! Reserves disk space for metadata, so that a full disk does not stop the node.
//!
//! A reserve file shrinks whenever a write needs space. Once it is empty, writes wait for free
//! space and the quorum continues without this voter.

use crate::blocking::Blocking;
use parking_lot::Mutex;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use wellhead_base::env::{Disk, OpenMode};
use wellhead_log::{AppendError, LogDir, LogError};

const FILE: &str = "cluster-quorum.reserve";
const RESERVE: u64 = 1 << 20;
const CHUNK_BYTES: u64 = 1 << 16;
/// The retry interval once the reserve is exhausted.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct DiskReserve {
    disk: Arc<dyn Disk>,
    dir: LogDir,
    path: PathBuf,
    /// Bytes of the file.
    left: Mutex<u64>,
    wanted: u64,
    waits: AtomicBool,
    closed: AtomicBool,
}

/// Whether a write failed for lack of space.
fn is_full(e: &io::Error) -> bool {
    let kind = |e: &io::Error| {
        matches!(e.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    };
    let inner = e.get_ref();
    let of_log = inner
        .and_then(|e| e.downcast_ref::<LogError>())
        .is_some_and(|e| matches!(e, LogError::Io { source, .. } if kind(source)));
    kind(e)
        || of_log
        || inner.and_then(|e| e.downcast_ref::<AppendError>()).is_some_and(AppendError::is_full)
}

impl DiskReserve {
    /// Blocks on the disk. Simulations have no reserve file.
    pub fn open(disk: Arc<dyn Disk>, dir: &LogDir, blocking: Blocking) -> Arc<Self> {
        let reserve = Self {
            path: dir.path().join(FILE),
            disk,
            dir: dir.clone(),
            left: Mutex::new(0),
            wanted: if blocking == Blocking::Threads { RESERVE } else { 0 },
            waits: AtomicBool::new(false),
            closed: AtomicBool::new(false),
        };
        reserve.fill();
        Arc::new(reserve)
    }

    /// Refills the reserve as far as space allows. Blocks on the disk.
    pub fn fill(&self) {
        let mut left = self.left.lock();
        if *left >= self.wanted || self.dir.full().is_some() || self.dir.offline().is_some() {
            return;
        }
        let filled = (|| -> io::Result<u64> {
            let file = self.disk.open(&self.path, OpenMode::Create)?;
            let piece = vec![0x5a; CHUNK_BYTES as usize];
            let mut at = file.len()?.min(self.wanted) / CHUNK_BYTES * CHUNK_BYTES;
            while at < self.wanted && file.write_all_at(&piece, at).is_ok() {
                at += CHUNK_BYTES;
            }
            file.set_len(at)?;
            Ok(at)
        })();
        match filled {
            Ok(bytes) => *left = bytes,
            Err(e) => tracing::debug!("cannot reserve disk space for the cluster metadata: {e}"),
        }
    }

    /// Frees one chunk. Returns false if the reserve is empty.
    fn release_chunk(&self) -> bool {
        let mut left = self.left.lock();
        let less = left.saturating_sub(CHUNK_BYTES);
        let cut = || self.disk.open(&self.path, OpenMode::ReadWrite)?.set_len(less);
        *left > 0 && cut().is_ok_and(|()| std::mem::replace(&mut *left, less) > less)
    }

    /// If `e` means a full disk, frees a chunk or waits, and returns true.
    pub async fn should_retry(&self, e: &io::Error) -> bool {
        if !is_full(e) || self.closed.load(Ordering::Acquire) {
            return false;
        }
        if !self.release_chunk() {
            if !self.waits.swap(true, Ordering::AcqRel) {
                tracing::error!(
                    "metadata writes on this node are blocked until disk space is freed: {e}"
                );
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        true
    }
    /// Records a successful write.
    pub fn on_write(&self) {
        if self.waits.load(Ordering::Relaxed) && self.waits.swap(false, Ordering::AcqRel) {
            tracing::info!("disk space is available again; metadata writes resume");
        }
    }

    /// Stops all retries.
    pub fn close(&self) {
        self.closed.store(true, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::env::SystemClock;
    use wellhead_log::{LogDirOptions, real_disk};

    #[tokio::test]
    async fn room_is_given_back_piece_by_piece_and_kept_again() {
        let dir = tempfile::tempdir().unwrap();
        let log = LogDir::open(
            dir.path(),
            real_disk(),
            Arc::new(SystemClock::default()),
            LogDirOptions::default(),
        )
        .unwrap();
        let reserve = DiskReserve::open(real_disk(), &log, Blocking::Threads);
        let size = || std::fs::metadata(dir.path().join(FILE)).unwrap().len();
        assert_eq!(size(), RESERVE);
        let full = io::Error::from(io::ErrorKind::StorageFull);
        for given in 1..=RESERVE / CHUNK_BYTES {
            assert!(reserve.should_retry(&full).await);
            assert_eq!(size(), RESERVE - given * CHUNK_BYTES);
        }
        assert!(
            !reserve.release_chunk()
                && !reserve.should_retry(&io::Error::other("something else")).await
        );
        reserve.fill();
        assert_eq!(size(), RESERVE);
        reserve.close();
        assert!(!reserve.should_retry(&full).await, "it is closing");
        log.close().unwrap();
    }
}
