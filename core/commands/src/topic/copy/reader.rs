//! Reads a fixed extent of a topic, one partition after the other.

use super::ledger::Event;
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::topic::bounds;
use std::ops::Range;
use std::time::{Duration, Instant};
use wellhead::{Admin, Consumer, TopicMetadata, TopicPartition};

const POLL_RECORDS: usize = 4096;
const POLL_WAIT: Duration = Duration::from_millis(100);

/// The offsets of each partition.
#[derive(Debug)]
pub struct Extent(Vec<(TopicPartition, Range<i64>)>);

impl Extent {
    /// The part that follows an earlier extent of the topic.
    pub fn after(mut self, earlier: &Extent) -> Extent {
        for ((_, offsets), (_, seen)) in self.0.iter_mut().zip(&earlier.0) {
            offsets.start = offsets.start.max(seen.end);
        }
        self
    }
}

pub struct Reader<'a> {
    cluster: &'a Cluster,
    admin: &'a Admin,
    consumer: Consumer,
}

type Visit<'a> = &'a mut dyn FnMut(i32, &Event) -> CommandResult;

impl<'a> Reader<'a> {
    pub fn new(cluster: &'a Cluster, admin: &'a Admin, isolation_level: &str) -> Result<Self> {
        // These come last, because -X must not change what is copied.
        let fixed = [
            ("isolation.level", isolation_level),
            ("auto.offset.reset", "error"),
            ("enable.partition.eof", "true"),
            ("check.crcs", "true"),
        ];
        let mut properties = cluster.properties(&[("fetch.wait.max.ms", "10")]);
        properties.extend(fixed.map(|(name, value)| (name.to_owned(), value.to_owned())));
        Ok(Self { cluster, admin, consumer: Consumer::new(properties)? })
    }

    /// Up to the high watermarks, so that an open transaction hides no committed event.
    pub fn extent(&self, topic: &TopicMetadata) -> Result<Extent> {
        let ids = 0..topic.partitions.len() as i32;
        let partitions: Vec<_> =
            ids.map(|id| TopicPartition::new(topic.name.clone(), id)).collect();
        let offsets = bounds(self.cluster, self.admin, &partitions)?.into_iter();
        Ok(Extent(partitions.into_iter().zip(offsets.map(|(first, next)| first..next)).collect()))
    }

    /// Passes each record to `visit`, with its partition. Waits for open transactions.
    pub fn read(&self, extent: &Extent, visit: Visit<'_>) -> CommandResult {
        for (tp, offsets) in extent.0.iter().filter(|(_, offsets)| !offsets.is_empty()) {
            self.consumer.assign(&[tp.at(offsets.start)])?;
            self.read_assigned(tp, offsets.clone(), visit)?;
            self.consumer.unassign()?;
        }
        Ok(())
    }

    fn read_assigned(
        &self,
        tp: &TopicPartition,
        mut offsets: Range<i64>,
        visit: Visit<'_>,
    ) -> CommandResult {
        let failure = |offset: i64, why: &str| {
            Failure::new(format!("Cannot read {tp} at offset {offset}: {why}"))
                .hint("Run the command again to continue.")
        };
        let mut advanced = Instant::now();
        while !offsets.is_empty() {
            let before = offsets.start;
            for polled in self.consumer.poll(POLL_RECORDS, POLL_WAIT)? {
                match polled {
                    wellhead::Event::Records(set) => {
                        for record in set.iter().filter(|record| record.offset < offsets.end) {
                            visit(tp.partition, &owned(&record))?;
                        }
                        offsets.start = set.last_offset() + 1;
                    }
                    wellhead::Event::PartitionEof { topic, partition, offset }
                        if topic == tp.topic && partition == tp.partition =>
                    {
                        offsets.start = offset;
                    }
                    wellhead::Event::Error(e) if !is_transient(&e) => {
                        return Err(failure(offsets.start, e.message()));
                    }
                    _ => {}
                }
            }
            if offsets.start > before {
                advanced = Instant::now();
            } else if advanced.elapsed() > self.cluster.timeout {
                return Err(failure(before, "it is unavailable, or has an open transaction"));
            }
        }
        Ok(())
    }
}

fn is_transient(error: &wellhead::Error) -> bool {
    use wellhead::Code;
    error.retriable() || matches!(error.code, Code::TRANSPORT | Code::ALL_BROKERS_DOWN)
}

fn owned(record: &wellhead::RecordRef<'_>) -> Event {
    Event {
        offset: record.offset,
        timestamp_ms: record.timestamp,
        key: record.key.map(Vec::from),
        value: record.value.map(Vec::from),
        headers: record.headers().map(|(name, v)| (name.to_owned(), v.map(Vec::from))).collect(),
    }
}
