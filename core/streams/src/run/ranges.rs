//! Reads bounded offset ranges of several partitions, outside the consumer group.

use super::port::{Cluster, Consumer, TIMEOUT, is_fatal};
use super::shutdown::{ShutdownSignal, stopped};
use super::transactions::is_permanent;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Event, RecordSet, TopicPartition, TopicPartitionOffset};

pub type OffsetRanges = BTreeMap<TopicPartition, Range<i64>>;

pub fn partitions_of(topic: &str, count: i32) -> impl Iterator<Item = TopicPartition> + use<> {
    let topic: Arc<str> = topic.into();
    (0..count).map(move |partition| TopicPartition::new(topic.clone(), partition))
}

pub fn partition_of(set: &RecordSet) -> TopicPartition {
    TopicPartition::new(set.topic.clone(), set.partition)
}

/// A cluster, with the clock and the shutdown signal that bound its waits.
#[derive(Clone, Copy)]
pub struct Connection<'a> {
    pub cluster: &'a dyn Cluster,
    pub clock: &'a Arc<dyn Clock>,
    pub shutdown: &'a ShutdownSignal,
}

impl<'a> Connection<'a> {
    /// From the log start offset to the last stable offset.
    pub fn extents(
        self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<OffsetRanges> {
        self.list_extents(partitions, true)
    }

    /// From the log start offset to the high watermark. Reading it waits for open transactions.
    pub fn log_extents(
        self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<OffsetRanges> {
        self.list_extents(partitions, false)
    }

    pub fn list_extents(
        self,
        partitions: impl IntoIterator<Item = TopicPartition>,
        stable: bool,
    ) -> Result<OffsetRanges> {
        let partitions: Vec<TopicPartition> = partitions.into_iter().collect();
        if partitions.is_empty() {
            return Ok(OffsetRanges::new());
        }
        let starts = self.cluster.list_offsets(&partitions, OffsetSpec::Earliest, true)?;
        let ends = self.cluster.list_offsets(&partitions, OffsetSpec::Latest, stable)?;
        Ok(partitions
            .into_iter()
            .zip(starts.into_iter().zip(ends).map(|(s, e)| s..e))
            .collect_btree())
    }

    pub fn group_offsets(
        self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, TopicPartitionOffset>> {
        Ok(self.cluster.group_offsets(group)?.into_iter().map(|o| (o.tp(), o)).collect_btree())
    }

    pub fn open(self, ranges: OffsetRanges) -> Result<RangeReader<'a>> {
        let consumer = self.cluster.standalone_consumer()?;
        let mut reader = RangeReader { connection: self, consumer, remaining: OffsetRanges::new() };
        reader.restart(ranges).map(|()| reader)
    }

    pub fn read(
        self,
        ranges: OffsetRanges,
        mut each: impl FnMut(&RecordSet) -> Result<()>,
    ) -> Result<()> {
        if ranges.values().all(Range::is_empty) {
            return Ok(());
        }
        let mut reader = self.open(ranges)?;
        while let Some(sets) = reader.poll()? {
            sets.iter().try_for_each(&mut each)?;
        }
        Ok(())
    }
}

pub struct RangeReader<'a> {
    connection: Connection<'a>,
    pub consumer: Box<dyn Consumer>,
    /// The partitions that are not read to their ends.
    pub remaining: OffsetRanges,
}

impl RangeReader<'_> {
    pub fn restart(&mut self, ranges: OffsetRanges) -> Result<()> {
        self.remaining = ranges;
        self.remaining.retain(|_, range| !range.is_empty());
        let starts = self.remaining.iter().map(|(tp, range)| tp.at(range.start));
        self.consumer.assign(&starts.collect::<Vec<_>>())
    }

    /// Waits for records or for the end of a range. None after the last.
    pub fn poll(&mut self) -> Result<Option<Vec<RecordSet>>> {
        let Some(first) = self.remaining.keys().next().cloned() else {
            return self.consumer.close().map(|()| None);
        };
        let Connection { clock, shutdown, .. } = self.connection;
        let (started_ms, open, mut sets) = (clock.mono_ms(), self.remaining.len(), Vec::new());
        while sets.is_empty() && self.remaining.len() == open {
            if shutdown.is_requested() {
                return Err(stopped());
            }
            if clock.mono_ms() - started_ms > TIMEOUT.as_millis() as i64 {
                return Err(Error::new(Code::TIMED_OUT, format!("reading {first} timed out")));
            }
            for event in self.consumer.poll(50_000, Duration::from_millis(100))? {
                match event {
                    Event::Records(set) => {
                        let Some(range) = self.remaining.get(&partition_of(&set)) else { continue };
                        let len = set.offsets().partition_point(|offset| *offset < range.end);
                        if set.last_offset() + 1 >= range.end {
                            self.finish(partition_of(&set))?;
                        }
                        sets.extend((len > 0).then(|| set.slice(0..len)));
                    }
                    Event::PartitionEof { topic, partition, offset } => {
                        let tp = TopicPartition::new(topic, partition);
                        if self.remaining.get(&tp).is_some_and(|range| offset >= range.end) {
                            self.finish(tp)?;
                        }
                    }
                    Event::Error(e) if is_fatal(&e) || is_permanent(&e) => return Err(e),
                    Event::Error(e) => tracing::warn!("while reading {first}: {}", e.message()),
                    _ => {}
                }
            }
        }
        Ok(Some(sets))
    }

    pub fn finish(&mut self, tp: TopicPartition) -> Result<()> {
        self.remaining.remove(&tp).map_or(Ok(()), |_| self.consumer.incremental_unassign(&[tp]))
    }
}
