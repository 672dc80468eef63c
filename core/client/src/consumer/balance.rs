//! Divides a poll among partitions, for an application that processes them in parallel.
//!
//! A partition refills its prefetch queue in a burst. In arrival order, a poll of a consumer that
//! lags would therefore often return a single partition.

use super::queue::{FetchBuffer, QueueItem};
use std::collections::BTreeMap;

/// How many queued items are searched for a partition that is below its quota.
const LOOKAHEAD_ITEMS: usize = 256;

/// The record quotas of one poll. Equal partition numbers of different topics share one.
pub(super) struct PollQuotas {
    share: usize,
    quota: usize,
    delivered: BTreeMap<i32, usize>,
}

impl PollQuotas {
    pub fn new(share: usize) -> PollQuotas {
        PollQuotas { share, quota: share, delivered: BTreeMap::new() }
    }

    /// Moves the first item whose partition is below its quota to the front. If there is none, all
    /// quotas grow. The items of a partition keep their order, and none passes an error.
    pub fn select(&mut self, queue: &mut FetchBuffer) {
        let mut partitions =
            queue.items.iter().take(LOOKAHEAD_ITEMS).map_while(|item| match item {
                QueueItem::CompletedFetch(fetch) => Some(fetch.tp.partition),
                QueueItem::Eof { tp, .. } => Some(tp.partition),
                QueueItem::Error(_) => None,
            });
        match partitions.position(|partition| self.remaining(partition) > 0) {
            Some(at) => queue.take(at).into_iter().for_each(|item| queue.put(0, item)),
            None => self.quota = self.quota.saturating_add(self.share),
        }
    }

    pub fn remaining(&self, partition: i32) -> usize {
        self.quota - self.delivered.get(&partition).unwrap_or(&0)
    }

    pub fn charge(&mut self, partition: i32, records: usize) {
        *self.delivered.entry(partition).or_default() += records;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::TopicPartition;
    use wellhead_base::{Code, Error};

    /// The delivery order of items with one record each. Partition -1 stands for an error.
    fn order(partitions: &[i32]) -> Vec<i64> {
        let (mut queue, mut quotas) = (FetchBuffer::default(), PollQuotas::new(2));
        for (offset, &partition) in (0..).zip(partitions) {
            queue.push(match partition {
                -1 => QueueItem::Error(Error::code(Code::FAIL)),
                _ => QueueItem::Eof { tp: TopicPartition::new("t", partition), version: 0, offset },
            });
        }
        let next = || {
            quotas.select(&mut queue);
            let QueueItem::Eof { tp, offset, .. } = queue.take(0)? else { return Some(-1) };
            quotas.charge(tp.partition, 1);
            Some(offset)
        };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn partitions_take_turns_and_keep_their_order() {
        assert_eq!(order(&[0, 0, 0, 0, 0, 1, 1, 1]), [0, 1, 5, 6, 2, 3, 7, 4]);
        assert_eq!(order(&[0, 0, 0, -1, 1]), [0, 1, 2, -1, 4]);
    }
}
