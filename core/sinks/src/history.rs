//! What a sink has read of a partition, to detect a log that was truncated and has grown again.
//!
//! Leader epochs give the exact offset at which two logs diverge (KIP-320). But a single node keeps
//! its epoch through a power failure, and a cluster that is restored from a backup reuses epochs.
//! Checksums of a few records detect those cases, and bound the divergence from below.
//!
//! A truncation is missed if the offset of the sink's last record now has none, as after
//! compaction.

use crate::rows::Rows;
use serde::{Deserialize, Serialize};
use wellhead_base::Result;

const EPOCHS_MAX: usize = 16;
/// A gap between samples is at most this multiple of its distance from the last record, or one
/// fetch. So their number is logarithmic: under 30 for a billion records.
const SAMPLE_GAP_FACTOR: i64 = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Each leader epoch, and the offset after the last record that was read of it.
    epochs: Vec<(i32, i64)>,
    /// The offsets and checksums of earlier records.
    samples: Vec<(i64, u32)>,
    /// The same for the last record before the position, if known. Each seek reads it again.
    pub last: Option<(i64, u32)>,
}

impl History {
    pub fn leader_epoch(&self) -> Option<i32> {
        self.epochs.last().map(|(epoch, _)| *epoch)
    }

    pub fn record(&mut self, rows: &Rows) {
        self.epochs.retain(|(epoch, _)| *epoch < rows.leader_epoch);
        self.epochs.push((rows.leader_epoch, rows.span.end));
        self.epochs.drain(..self.epochs.len().saturating_sub(EPOCHS_MAX));
        self.samples.extend(self.last.replace(rows.last_record()));
        for i in (2..self.samples.len()).rev() {
            let (before, after) = (self.samples[i - 2].0, self.samples[i].0);
            if (after - before) / SAMPLE_GAP_FACTOR < rows.span.end - after {
                self.samples.remove(i - 1);
            }
        }
    }

    /// The offset from which the leader's epochs differ from those of the records that were read.
    /// `fetched_epoch` is that of the records which the leader returns now.
    pub fn divergence(
        &self,
        fetched_epoch: Option<i32>,
        mut end_of_epoch: impl FnMut(i32) -> Result<Option<(i32, i64)>>,
    ) -> Result<Option<i64>> {
        let Some(&(last_epoch, read_end)) = self.epochs.last() else { return Ok(None) };
        for &(epoch, own_end) in self.epochs.iter().rev() {
            let Some((found, end)) = end_of_epoch(epoch)? else { return Ok(None) };
            // A replica that copied a compacted log may lack an epoch without having diverged.
            if end >= read_end && fetched_epoch.is_none_or(|fetched| fetched >= last_epoch) {
                return Ok(None);
            } else if found == epoch {
                return Ok(Some(end.min(own_end)).filter(|offset| *offset < read_end));
            }
        }
        Ok(Some(0))
    }

    /// Forgets the records from `offset` on.
    pub fn truncate(&mut self, offset: i64) {
        self.samples.extend(self.last.take());
        self.samples.retain(|(sampled, _)| *sampled < offset);
        if let Some(index) = self.epochs.iter().position(|(_, end)| *end >= offset) {
            self.epochs[index].1 = offset;
            self.epochs.truncate(index + 1);
        }
    }

    /// Falls back to the latest sample, after the log has lost the last record. Returns the offset
    /// that follows it.
    pub fn step_back(&mut self) -> i64 {
        let sample = self.samples.pop();
        let offset = sample.map_or(0, |(offset, _)| offset + 1);
        self.truncate(offset);
        self.last = sample;
        offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_epoch_that_the_leader_lacks_was_truncated_or_compacted() {
        let history = History { epochs: vec![(1, 10), (2, 20)], ..History::default() };
        let diverges = |fetched, end| history.divergence(Some(fetched), |_| Ok(Some((1, end))));
        assert_eq!(diverges(3, 5), Ok(Some(5)));
        assert_eq!(diverges(3, 15), Ok(Some(10)));
        assert_eq!(diverges(1, 25), Ok(Some(10)));
        assert_eq!(diverges(3, 25), Ok(None));
    }
}
