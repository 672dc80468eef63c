//! Tracks the CRC-verified byte ranges of a segment.
//!
//! Appends are verified when written. Data from an earlier run is verified once, on its first read,
//! so that bit rot does not reach consumers that skip CRC checks.
//!
//! A fetch of a corrupt batch fails. Retention, compaction and timestamp lookups skip it.

use crate::batch::{CrcScan, ScanError};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use wellhead_base::env::DiskFile;

#[derive(Debug)]
pub(crate) struct VerifiedRanges {
    /// The length of the prefix that may need verification.
    preexisting_bytes: AtomicU64,
    /// The verified ranges, sorted and disjoint.
    checked: Mutex<Vec<Range<u64>>>,
}

impl VerifiedRanges {
    /// More ranges than this are forgotten, smallest first, and checked again.
    const RANGES_MAX: usize = 64;

    pub(crate) fn new(found: u64) -> Self {
        Self { preexisting_bytes: found.into(), checked: Mutex::default() }
    }

    /// Records a truncation at a batch boundary.
    pub(crate) fn truncate(&self, size: u64) {
        let mut checked = self.checked.lock();
        checked.retain(|r| r.start < size);
        if let Some(last) = checked.last_mut() {
            last.end = last.end.min(size);
        }
        self.preexisting_bytes.fetch_min(size, Ordering::Relaxed);
    }

    /// Verifies the batch-aligned `range`, and returns the end of its valid prefix.
    pub(crate) fn check(&self, file: &dyn DiskFile, range: Range<u64>) -> Result<u64, ScanError> {
        let end = range.end.min(self.preexisting_bytes.load(Ordering::Relaxed));
        let mut at = range.start;
        while at < end {
            let (known, next) = {
                let checked = self.checked.lock();
                let i = checked.partition_point(|r| r.end <= at);
                let next = checked.get(i).cloned();
                (
                    next.as_ref().filter(|r| r.start <= at).map(|r| r.end),
                    next.map_or(end, |r| r.start.min(end)),
                )
            };
            if let Some(end) = known {
                at = end;
                continue;
            }
            let from = at;
            let mut scan = CrcScan::new(file, at, next);
            let bad = loop {
                match scan.next(0) {
                    Ok(Some((pos, h))) => at = pos + h.len,
                    Ok(None) => break false,
                    Err(ScanError::Corrupt(_)) => break true,
                    Err(e) => return Err(e),
                }
            };
            self.insert(from..at);
            if bad {
                return Ok(at);
            }
        }
        Ok(range.end)
    }

    fn insert(&self, new: Range<u64>) {
        if new.is_empty() {
            return;
        }
        let mut checked = self.checked.lock();
        let first = checked.partition_point(|r| r.end < new.start);
        let behind = checked.partition_point(|r| r.start <= new.end);
        let joined =
            checked[first..behind].iter().fold(new, |a, b| a.start.min(b.start)..a.end.max(b.end));
        checked.splice(first..behind, [joined]);
        if checked.len() > Self::RANGES_MAX
            && let Some(i) = (0..checked.len()).min_by_key(|&i| checked[i].end - checked[i].start)
        {
            checked.remove(i);
        }
        if checked[0].start == 0 && checked[0].end >= self.preexisting_bytes.load(Ordering::Relaxed)
        {
            self.preexisting_bytes.store(0, Ordering::Relaxed);
            checked.clear();
        }
    }
}
