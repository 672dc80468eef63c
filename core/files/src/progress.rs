//! The read position in a file, for progress bars.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes read and the total, both before decompression.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    read: Arc<AtomicU64>,
    total: Option<u64>,
}
impl Progress {
    pub(crate) fn of(total: Option<u64>) -> Progress {
        Progress { total, ..Progress::default() }
    }
    pub fn read(&self) -> u64 {
        self.read.load(Ordering::Relaxed)
    }
    /// `None` for Arrow batches.
    pub fn total(&self) -> Option<u64> {
        self.total
    }
    pub(crate) fn add(&self, bytes: u64) {
        self.read.fetch_add(bytes, Ordering::Relaxed);
    }
    /// Excludes the bytes read while opening the file.
    pub(crate) fn begin(&self) {
        self.read.store(0, Ordering::Relaxed);
    }
    /// Sets progress in proportion to the rows read.
    pub(crate) fn share(&self, rows: u64, of: u64) {
        let total = self.total.unwrap_or_default();
        self.read.store(
            (u128::from(total) * u128::from(rows) / u128::from(of)) as u64,
            Ordering::Relaxed,
        );
    }
    pub(crate) fn end(&self) {
        if let Some(total) = self.total {
            self.read.store(total, Ordering::Relaxed);
        }
    }
}

/// Adds what is read to a progress.
pub struct CountingReader<R> {
    pub from: R,
    pub progress: Progress,
}
impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let n = self.from.read(out)?;
        self.progress.add(n as u64);
        Ok(n)
    }
}
