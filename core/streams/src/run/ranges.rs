//! Reads bounded offset ranges of several partitions, outside the consumer group.

use super::port::{Cluster, Consumer};
use super::shutdown::{ShutdownSignal, stopped};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_base::btree::CollectBTree;
use wellhead_base::env::Clock;
use wellhead_client::admin::OffsetSpec;
use wellhead_client::bounded_read::{EarlyEof, RangeConsumer, RangeReader};
use wellhead_client::{Event, RecordSet, TopicPartition, TopicPartitionOffset};

pub use wellhead_client::bounded_read::{OffsetRanges, partition_of};

pub fn partitions_of(topic: &str, count: i32) -> impl Iterator<Item = TopicPartition> + use<> {
    let topic: Arc<str> = topic.into();
    (0..count).map(move |partition| TopicPartition::new(topic.clone(), partition))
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

    pub fn open(self, ranges: OffsetRanges) -> Result<InterruptibleReader<'a>> {
        let mut reader = self.reader(self.cluster.standalone_consumer()?);
        reader.assign(ranges)?;
        Ok(InterruptibleReader { shutdown: self.shutdown, ranges: reader })
    }

    /// A reader that continues during shutdown.
    pub fn reader(self, consumer: Box<dyn Consumer>) -> RangeReader<Box<dyn Consumer>> {
        let timeout = self.cluster.stall_timeout();
        RangeReader::new(consumer, EarlyEof::Wait, timeout).with_clock(self.clock.clone())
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

/// A `RangeReader` that observes shutdown, and logs the errors that it outlasts.
pub struct InterruptibleReader<'a> {
    shutdown: &'a ShutdownSignal,
    pub ranges: RangeReader<Box<dyn Consumer>>,
}

impl InterruptibleReader<'_> {
    /// Waits for records or for the end of a range. None after the last.
    pub fn poll(&mut self) -> Result<Option<Vec<RecordSet>>> {
        let Some(first) = self.ranges.remaining().keys().next().cloned() else {
            return self.ranges.consumer().close().map(|()| None);
        };
        let (open, mut sets) = (self.ranges.remaining().len(), Vec::new());
        while sets.is_empty() && self.ranges.remaining().len() == open {
            if self.shutdown.is_requested() {
                return Err(stopped());
            }
            sets = self.ranges.poll(50_000)?;
            for e in self.ranges.retried_errors() {
                tracing::warn!("while reading {first}: {}", e.message());
            }
        }
        Ok(Some(sets))
    }
}

impl RangeConsumer for Box<dyn Consumer> {
    fn start(&self, offsets: &[TopicPartitionOffset]) -> Result<()> {
        self.assign(offsets)
    }

    fn stop(&self, partition: &TopicPartition) -> Result<()> {
        self.incremental_unassign(std::slice::from_ref(partition))
    }

    fn events(&self, records_max: usize, wait: Duration) -> Result<Vec<Event>> {
        self.poll(records_max, wait)
    }
}
