//! Records lent to a reader who takes them one by one: taking one is an atomic step on a counter
//! and needs no lock of the consumer.
//!
//! Invariant: each record is either taken by the reader or handed back to the consumer, whoever
//! comes first. The consumer ends the loan before it looks at a position or changes one, so that a
//! commit has exactly what was taken, and a record that was given to another member of the group is
//! never taken afterwards.

use super::records::RecordSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The loan is over. What is below it counts records: a set has fewer, as each takes some bytes of
/// less than 4 GiB.
const ENDED: u32 = 1 << 31;

/// How many records of a loan were taken.
#[derive(Debug, Default)]
pub(super) struct TakenCounter(AtomicU32);

impl TakenCounter {
    /// Ends the loan: the count stands from here on.
    pub fn end(&self) {
        self.0.fetch_or(ENDED, Ordering::AcqRel);
    }
    pub fn count(&self) -> usize {
        (self.0.load(Ordering::Relaxed) & !ENDED) as usize
    }
}

/// Records of one partition to be taken in order. They are the consumer's again when it is asked
/// for more, and when it gives up or moves the partition.
#[derive(Debug)]
pub struct Loan {
    records: Arc<RecordSet>,
    taken: Arc<TakenCounter>,
}

impl Loan {
    pub(super) fn new(records: RecordSet, taken: Arc<TakenCounter>) -> Self {
        Self { records: Arc::new(records), taken }
    }
    /// In `counter`: the loan is over, and nothing more may be taken.
    pub const ENDED: u32 = ENDED;

    /// Where it is counted how many were taken, for a reader beyond a border that cannot call
    /// `take` for each record: it goes from n to n + 1 by compare-and-swap, as long as `ENDED` is
    /// not set and there are more than n records.
    pub fn counter(&self) -> &AtomicU32 {
        &self.taken.0
    }
    /// All that was lent, also what may not be taken any more.
    pub fn records(&self) -> &Arc<RecordSet> {
        &self.records
    }
    /// Takes the next records, at most `max`: indexes into `records`. An empty range: none is left,
    /// or the loan is over.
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
