//! Reads that end at given offsets. [`RangeReader`] performs them.
//!
//! A `read_committed` scan ends at the last stable offset (LSO), so an open transaction hides all
//! later records, including committed ones. [`await_open_transactions`] precedes a scan that claims
//! to be complete.

mod ranges;

pub use ranges::{EarlyEof, OffsetRanges, RangeConsumer, RangeReader, partition_of};

use crate::types::TopicPartition;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};

/// Covers the markers of a transaction that has just committed, and short transactions.
const WAIT: Duration = Duration::from_millis(500);
const STRICT_WAIT: Duration = Duration::from_secs(5);

/// Waits briefly until the LSOs reach the current high watermarks. Otherwise returns a warning, or
/// fails if `strict`. `end_offsets(read_committed)` lists the partitions' ends in order.
pub fn await_open_transactions(
    partitions: &[TopicPartition],
    end_offsets: &dyn Fn(bool) -> Result<Vec<i64>>,
    strict: bool,
    timeout: Duration,
) -> Result<Option<String>> {
    let high = end_offsets(false)?;
    let (wait, mut waited) = (timeout.min(if strict { STRICT_WAIT } else { WAIT }), Duration::ZERO);
    loop {
        let mut ends = partitions.iter().zip(end_offsets(true)?).zip(&high);
        let Some(((tp, stable), _)) = ends.find(|((_, stable), high)| stable < *high) else {
            return Ok(None);
        };
        if waited >= wait {
            let message = format!(
                "the result may be incomplete: the records of {tp} from offset {stable} are behind \
                 an open transaction. `wellhead txn list --topic {}` shows it",
                tp.topic
            );
            return if strict {
                Err(Error::new(Code::TIMED_OUT, message))
            } else {
                Ok(Some(message))
            };
        }
        let backoff = (Duration::from_millis(2) + waited / 2).min(wait.saturating_sub(waited));
        std::thread::sleep(backoff);
        waited += backoff;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn only_transactions_that_were_open_at_the_start_are_awaited() {
        // Another transaction is always open.
        let stable = Cell::new(0);
        let ends = |committed| {
            stable.set(stable.get() + 1);
            Ok(vec![stable.get() + if committed { 0 } else { 3 }])
        };
        let result = await_open_transactions(&[TopicPartition::new("t", 0)], &ends, true, WAIT);
        assert_eq!((result, stable.get()), (Ok(None), 4));
    }
}
