//! A file that holds disk space for the writes that end transactions and free a full disk.
//!
//! A write that fails for lack of space shrinks the file in doubling steps until it succeeds. The
//! file then takes back what is left, before the journal or another process uses it.
//!
//! With a reserve of 0, retention keeps its usual interval on a full disk.
//!
//! Each class of writes leaves a share of the reserve to the more urgent ones:
//!
//! | writes | leave |
//! |---|---|
//! | produced and replicated records | all of it |
//! | offset commits and other coordinator records | three quarters |
//! | transaction markers and the transaction log | half |
//! | metadata, such as a deletion or a new `retention.ms` | a quarter |
//! | checkpoints and producer snapshots, which replace older files; journal replay; the copy that frees a tiered partition's segment | nothing |

use crate::error::LogError;
use crate::files::BLOCK_BYTES;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_base::env::{Disk, DiskFile, OpenMode};
use wellhead_base::lock::Mutex;
use wellhead_sys::ext::MetadataExt;

const FILE: &str = "wellhead-reserve";
const GROWTH_BYTES_MAX: u64 = 1 << 20;

/// The priority of a write. Its value is the number of quarters of the reserve that it must leave,
/// so that no amount of offset commits can block a marker or a deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteClass {
    /// Checkpoints and other small files that replace older ones.
    Cleanup = 0,
    Metadata = 1,
    Transaction = 2,
    Coordinator = 3,
    Records = 4,
}

pub(crate) struct Reserve {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    pub target_bytes: u64,
    /// The writes that are being retried. The lock also covers the file's length, and is a leaf.
    borrowers: Mutex<usize>,
    is_complete: AtomicBool,
}

impl Reserve {
    /// Touches no file.
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: &Path, target_bytes: u64) -> Self {
        let (path, is_complete) = (dir.join(FILE), (target_bytes == 0).into());
        Self { disk, path, target_bytes, borrowers: Mutex::default(), is_complete }
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.target_bytes > 0
    }
    pub(crate) fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Acquire)
    }

    /// Grows the file as far as space allows.
    pub(crate) fn fill(&self) {
        let borrowers = self.borrowers.lock();
        if *borrowers == 0 && !self.is_complete() {
            match self.grow() {
                Ok(len) => self.is_complete.store(len == self.target_bytes, Ordering::Release),
                Err(e) => tracing::debug!("cannot write {}: {e}", self.path.display()),
            }
        }
    }

    /// Repeats a write that has failed with `error`, while its class may release more space.
    pub(crate) fn retry(
        &self,
        class: WriteClass,
        error: LogError,
        write: &mut dyn FnMut() -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        *self.borrowers.lock() += 1;
        let (mut result, mut bytes) = (Err(error), BLOCK_BYTES);
        while result.as_ref().is_err_and(LogError::is_full)
            && self.release(class, bytes).unwrap_or(false)
        {
            (result, bytes) = (write(), bytes * 2);
        }
        *self.borrowers.lock() -= 1;
        self.fill();
        result
    }

    /// Returns false if the class has used its share.
    fn release(&self, class: WriteClass, bytes: u64) -> io::Result<bool> {
        let _borrowers = self.borrowers.lock();
        let file = self.disk.open(&self.path, OpenMode::ReadWrite)?;
        let (len, floor) = (file.len()?, self.target_bytes * class as u64 / 4);
        if len > floor {
            self.is_complete.store(false, Ordering::Release);
            file.set_len(len.saturating_sub(bytes).max(floor))?;
        }
        Ok(len > floor)
    }

    fn grow(&self) -> io::Result<u64> {
        let file = self.disk.open(&self.path, OpenMode::Create)?;
        let (mut len, mut step) = (file.len()?.min(self.target_bytes), GROWTH_BYTES_MAX);
        // A copy of the directory may have made the file sparse.
        if preallocate(&*file, 0, len).is_none() && is_sparse(&*file) {
            len = 0;
        }
        while len < self.target_bytes && step >= BLOCK_BYTES {
            let bytes = step.min(self.target_bytes - len);
            let write = || file.write_all_at(&vec![0x5a; bytes as usize], len).is_ok();
            if preallocate(&*file, len, bytes).unwrap_or_else(write) {
                len += bytes;
            } else {
                step = bytes / 2 / BLOCK_BYTES * BLOCK_BYTES;
            }
        }
        file.set_len(len).map(|()| len)
    }
}

fn is_sparse(file: &dyn DiskFile) -> bool {
    let metadata = file.as_file().and_then(|file| file.metadata().ok());
    metadata.is_some_and(|m| m.blocks() * 512 < m.len())
}

/// Whether the disk had the space. None where it can only be taken by writing.
fn preallocate(file: &dyn DiskFile, offset: u64, bytes: u64) -> Option<bool> {
    match wellhead_sys::preallocate(file.as_file()?, offset, bytes) {
        Ok(()) => Some(true),
        Err(e) => crate::error::is_full(&e).then_some(false),
    }
}
