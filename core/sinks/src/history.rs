//! What a sink has read of a partition, to detect a log that was truncated and has grown again.
//!
//! Leader epochs give the exact offset at which two logs diverge (KIP-320). But a single node keeps
//! its epoch through a power failure, and a copy of a data directory reuses epochs. Checksums of a
//! few records detect those cases, and bound the divergence from below. They miss a truncation if
//! the offset of the sink's last record now has none, as after compaction.
//!
//! A restore from tiered storage keeps a prefix of the log, and continues with a much later epoch.

use crate::rows::Rows;
use serde::{Deserialize, Serialize};
use wellhead_base::Result;

/// A restore from tiered storage raises the leader epoch by at least this much.
pub const RESTORE_EPOCH_SKIP: i32 = 10_000;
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
    /// The records of this and later leader epochs were written after a restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restored_epoch: Option<i32>,
}

impl History {
    pub fn leader_epoch(&self) -> Option<i32> {
        self.epochs.last().map(|(epoch, _)| *epoch)
    }

    /// The offset after the last record that was read.
    pub fn end_offset(&self) -> i64 {
        self.epochs.last().map_or(0, |(_, end)| *end)
    }

    /// Whether the records of this leader epoch follow any restore, so that lost records may have
    /// had their offsets.
    pub fn may_reuse_offsets(&self, leader_epoch: i32) -> bool {
        leader_epoch >= self.restored_epoch.unwrap_or(self.next_restored_epoch())
    }

    fn next_restored_epoch(&self) -> i32 {
        self.leader_epoch().unwrap_or(0).saturating_add(RESTORE_EPOCH_SKIP)
    }

    pub fn record(&mut self, rows: &Rows) {
        if self.restored_epoch.is_none() && self.may_reuse_offsets(rows.leader_epoch) {
            self.restored_epoch = Some(self.next_restored_epoch());
        }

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
        let mut earlier = (0, 0);
        for &(epoch, own_end) in self.epochs.iter().rev() {
            let Some((found, end)) = end_of_epoch(epoch)? else { return Ok(None) };
            // A replica that copied a compacted log may lack an epoch without having diverged.
            if end >= read_end && fetched_epoch.is_none_or(|fetched| fetched >= last_epoch) {
                return Ok(None);
            } else if found == epoch {
                return Ok(Some(end.min(own_end)).filter(|offset| *offset < read_end));
            }
            earlier = (found, end);
        }

        // The log has none of these epochs. Only a restored one is known to be a prefix.
        let (found, end) = earlier;
        let is_restored = end < read_end
            && end_of_epoch(found.saturating_add(RESTORE_EPOCH_SKIP - 1))? == Some(earlier);
        Ok(Some(if is_restored { end } else { 0 }))
    }

    /// Where a restored log continues, if there was a restore since the last record that was read.
    pub fn restored_end(
        &self,
        end_of_epoch: impl FnOnce(i32) -> Result<Option<(i32, i64)>>,
    ) -> Result<Option<i64>> {
        if self.epochs.is_empty() {
            return Ok(None);
        }
        let end = end_of_epoch(self.next_restored_epoch() - 1)?;
        Ok(end.map(|(_, end)| end.max(self.end_offset())))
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

    #[test]
    fn a_restore_to_a_forgotten_epoch_diverges_at_the_restored_end() {
        let history = History { epochs: vec![(20, 90), (21, 100)], ..History::default() };
        let diverges = |leader_epoch| {
            history.divergence(None, |epoch| Ok((epoch < leader_epoch).then_some((1, 50))))
        };
        assert_eq!(diverges(1 + RESTORE_EPOCH_SKIP), Ok(Some(50)));
        assert_eq!(diverges(22), Ok(Some(0)), "an unclean leader may have diverged earlier");
    }
}
