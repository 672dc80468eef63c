//! The leader epochs of fetched records, for detecting log truncation (KIP-320).
//!
//! Epochs and offsets both increase, and no entry is past the fetch position.

/// A shorter history only makes the divergence offset less precise.
const EPOCHS_MAX: usize = 16;

/// Leader epochs, each with its first known offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EpochHistory(Vec<(i32, i64)>);

impl EpochHistory {
    /// `epoch` is that of the record before `offset`, or -1 if unknown.
    pub fn from_position(offset: i64, epoch: i32) -> Self {
        if offset > 0 && epoch >= 0 { Self(vec![(epoch, offset - 1)]) } else { Self::default() }
    }

    /// Records that `epoch` starts at `from`. Old brokers send -1.
    pub fn record(&mut self, epoch: i32, from: i64) {
        if epoch < 0 || self.0.last().is_some_and(|(newest, _)| *newest >= epoch) {
            return;
        }
        if self.0.len() == EPOCHS_MAX {
            self.0.remove(0);
        }
        self.0.push((epoch, from));
    }

    /// The epoch of the record before `offset`; -1 where it is not known.
    pub fn epoch_before(&self, offset: i64) -> i32 {
        self.0.iter().rev().find(|(_, from)| *from < offset).map_or(-1, |(epoch, _)| *epoch)
    }

    /// The first offset at which fetched records differ from a leader whose `epoch` ends at `end`.
    pub fn divergence_offset(&self, epoch: i32, end: i64) -> i64 {
        self.0.iter().find(|(read, _)| *read > epoch).map_or(end, |(_, from)| end.min(*from))
    }

    /// Removes the entries at or after `offset`.
    pub fn truncate(&mut self, offset: i64) {
        self.0.retain(|(_, from)| *from < offset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_diverge_at_the_first_epoch_unknown_to_the_leader() {
        let mut t = EpochHistory::default();
        for (epoch, from) in [(-1, 0), (1, 3), (1, 5), (2, 10), (4, 30)] {
            t.record(epoch, from);
        }
        assert_eq!(
            [0, 3, 4, 10, 11, 30, 31, 99].map(|at| t.epoch_before(at)),
            [-1, -1, 1, 1, 2, 2, 4, 4]
        );
        // The leader's word: the last epoch that it has of those up to the one asked for, and its
        // end.
        assert_eq!(
            [(4, 35), (3, 40), (2, 20), (1, 15), (1, 8), (0, 2)]
                .map(|(e, end)| t.divergence_offset(e, end)),
            [35, 30, 20, 10, 8, 2]
        );
        t.truncate(10);
        assert_eq!((t.epoch_before(50), t.divergence_offset(0, 7)), (1, 3));
        t.record(3, 10);
        assert_eq!(t.epoch_before(11), 3);
    }

    #[test]
    fn a_noted_position_knows_the_record_before_it_and_old_epochs_are_forgotten() {
        assert_eq!(
            [(5, 2), (5, -1), (0, 2)]
                .map(|(at, e)| EpochHistory::from_position(at, e).epoch_before(5)),
            [2, -1, -1]
        );
        let mut t = EpochHistory::default();
        (0..100).for_each(|epoch| t.record(epoch, i64::from(epoch) * 10));
        assert_eq!((t.0.len(), t.epoch_before(1_000), t.epoch_before(1)), (EPOCHS_MAX, 99, -1));
    }
}
