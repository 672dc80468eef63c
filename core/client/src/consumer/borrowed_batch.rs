//! Batches leased to a reader, which takes records with an atomic counter instead of the consumer's
//! lock.
//!
//! Each record is either taken by the reader or returned to the consumer. The consumer ends the
//! lease before it reads or changes a position. So a commit covers exactly the taken records, and
//! no record is taken after its partition is revoked.

use super::records::RecordSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Marks an ended lease. The lower bits suffice for the count: a buffer is below 4 GiB, and a
/// record takes several bytes.
const ENDED: u32 = 1 << 31;

/// The number of records taken from a borrowed batch.
#[derive(Debug, Default)]
pub(super) struct TakenCounter(AtomicU32);

impl TakenCounter {
    /// Ends the lease and freezes the count.
    pub fn end(&self) {
        self.0.fetch_or(ENDED, Ordering::AcqRel);
    }
    pub fn count(&self) -> usize {
        (self.0.load(Ordering::Relaxed) & !ENDED) as usize
    }
}

/// Records of one partition, borrowed from a consumer and taken in order. The lease ends at the
/// next poll, seek or revocation, and untaken records return to the consumer.
#[derive(Debug)]
pub struct BorrowedBatch {
    records: Arc<RecordSet>,
    taken: Arc<TakenCounter>,
}

impl BorrowedBatch {
    pub(super) fn new(records: RecordSet, taken: Arc<TakenCounter>) -> Self {
        Self { records: Arc::new(records), taken }
    }
    /// The bit of [`Self::counter`] that is set when the lease has ended.
    pub const ENDED: u32 = ENDED;

    /// The count of taken records, for FFI readers that cannot call `take` per record. Advance it
    /// from n to n + 1 by compare-and-swap, while `ENDED` is clear and n is below the record count.
    pub fn counter(&self) -> &AtomicU32 {
        &self.taken.0
    }
    /// All records of the batch, including those that can no longer be taken.
    pub fn records(&self) -> &Arc<RecordSet> {
        &self.records
    }
    /// Takes up to `max` records and returns their indexes in [`Self::records`]. The range is empty
    /// if none remain or the lease has ended.
    #[inline]
    pub fn take(&self, max: usize) -> Range<usize> {
        let mut taken = self.taken.0.load(Ordering::Relaxed);
        loop {
            if taken & ENDED != 0 {
                return 0..0;
            }
            let from = taken as usize;
            let to = from.saturating_add(max).min(self.records.len());
            if from == to {
                return from..to;
            }
            match self.taken.0.compare_exchange_weak(
                taken,
                to as u32,
                Ordering::AcqRel,
                Ordering::Relaxed,
            ) {
                Ok(_) => return from..to,
                Err(now) => taken = now,
            }
        }
    }
}
