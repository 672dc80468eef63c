//! A sink's input: the committed records of one topic, read without a consumer group.

use crate::relation::Relation;
use crate::rows::{RowDecoder, Rows};
use crate::transactions::{self, Boundary};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::Range;
use std::time::Duration;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Admin, Consumer, Event, RecordSet, TopicPartition, TopicPartitionOffset};

pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Short, so that an offline partition does not hold up the others.
const END_OFFSETS_TIMEOUT: Duration = Duration::from_millis(500);

pub trait Source {
    fn describe(&mut self) -> Result<Topic>;
    /// From the log start offset to the last stable offset.
    fn bounds(&mut self, partition: i32) -> Result<Range<i64>>;
    /// The last stable offset of each of the first `partitions`.
    fn end_offsets(&mut self, partitions: i32) -> Result<Vec<i64>>;
    /// The log's latest leader epoch up to `epoch`, and its end offset. None unless the leader has
    /// a later epoch.
    fn end_of_epoch(&mut self, partition: i32, epoch: i32) -> Result<Option<(i32, i64)>>;
    /// Reads these partitions from these offsets. The first `Rows` of each has one record.
    fn seek(&mut self, offsets: &BTreeMap<i32, i64>) -> Result<()>;
    fn poll(&mut self, records_max: usize, timeout_ms: i64) -> Result<Vec<Input>>;
    /// Looks for a transaction boundary at the end of the first `partitions`.
    fn find_boundary(&mut self, partitions: i32) -> Result<Boundary>;
    /// Withholds each partition's records from its offset on, until the next limit or seek.
    fn set_limit(&mut self, offsets: &[i64]) -> Result<()>;
    /// Whether compaction may have removed a tombstone that was written after `since_ms` from these
    /// offsets.
    fn may_lack_tombstones(
        &mut self,
        partition: i32,
        offsets: Range<i64>,
        since_ms: i64,
    ) -> Result<bool>;
    fn wall_ms(&self) -> i64;
    /// Signs that the declaration does not fit the records.
    fn warnings(&self) -> Vec<String>;
    /// Releases connections and prefetched records until the next call.
    fn disconnect(&mut self);
}

/// The node's view of the cluster. A sink's owner need not be allowed to describe the topic's
/// configs, or the transactions of its writers.
pub trait Inspector: Send {
    fn admin(&self) -> &Admin;
    /// Whether the topic still has every tombstone that was written in the last `age_ms`.
    fn keeps_tombstones(&mut self, age_ms: i64) -> Result<bool>;
}

pub struct Topic {
    pub id: String,
    pub partitions: i32,
}

pub enum Input {
    Rows(Rows),
    /// The position has passed transaction markers or aborted records.
    Position {
        partition: i32,
        offset: i64,
    },
    /// The position is no longer in the log. The partition is halted until the next seek.
    OutOfRange {
        partition: i32,
        diverged_at: Option<i64>,
    },
}

impl Input {
    pub fn partition(&self) -> i32 {
        match self {
            Input::Rows(Rows { partition, .. })
            | Input::Position { partition, .. }
            | Input::OutOfRange { partition, .. } => *partition,
        }
    }
}

pub struct TopicSource {
    topic: String,
    properties: Vec<(String, String)>,
    pub decoder: RowDecoder,
    consumer: Option<Consumer>,
    /// The partitions that have returned records since the last seek.
    started: BTreeSet<i32>,
    inspector: Box<dyn Inspector>,
    /// By partition. See [`Source::set_limit`].
    limit: Vec<i64>,
    /// The partitions that have reached their limit, and their events beyond it.
    paused: BTreeSet<i32>,
    withheld: Vec<Event>,
}

impl TopicSource {
    pub fn new(
        relation: &Relation,
        client: &[(String, String)],
        inspector: Box<dyn Inspector>,
        prefetch_bytes: usize,
    ) -> Result<TopicSource> {
        let prefetch_bytes = prefetch_bytes.clamp(1 << 20, 32 << 20);
        let overrides = [
            ("fetch.max.bytes", &*prefetch_bytes.to_string()),
            ("queued.max.messages.kbytes", &(prefetch_bytes >> 10).to_string()),
        ];
        Ok(TopicSource {
            topic: relation.schema.topic.clone(),
            properties: with_properties(client, &overrides),
            decoder: RowDecoder::new(relation)?,
            consumer: None,
            started: BTreeSet::new(),
            inspector,
            limit: Vec::new(),
            paused: BTreeSet::new(),
            withheld: Vec::new(),
        })
    }

    fn consumer(&mut self) -> Result<Consumer> {
        if let Some(consumer) = &self.consumer {
            return Ok(consumer.clone());
        }
        Ok(self.consumer.insert(committed_consumer(&self.properties)?).clone())
    }

    fn decode(&mut self, set: &RecordSet) -> Result<Rows> {
        let rows = self.decoder.decode_set(set)?;
        Ok(Rows { is_transactional: set.has_transactional(), ..rows })
    }

    fn partition(&self, partition: i32) -> TopicPartition {
        TopicPartition::new(self.topic.as_str(), partition)
    }

    /// Decodes the records below their partition's limit, and withholds the others.
    fn read(&mut self, set: &RecordSet, inputs: &mut Vec<Input>) -> Result<()> {
        let partition = set.partition;
        let limit = self.limit.get(partition as usize).copied().unwrap_or(i64::MAX);
        let end = set.offsets().partition_point(|offset| *offset < limit);
        let first = usize::from(end > 0 && self.started.insert(partition));
        for part in [0..first, first..end].into_iter().filter(|part| !part.is_empty()) {
            inputs.push(Input::Rows(self.decode(&set.slice(part))?));
        }
        if end < set.len() {
            self.withheld.push(Event::Records(set.slice(end..set.len())));
            if self.paused.insert(partition) {
                self.consumer()?.pause(&[self.partition(partition)])?;
                inputs.push(Input::Position { partition, offset: limit });
            }
        }
        Ok(())
    }

    fn read_error(&self, error: &Error) -> Error {
        Error::new(error.code, format!("cannot read topic {}: {}", self.topic, error.message()))
    }
}

impl Source for TopicSource {
    fn describe(&mut self) -> Result<Topic> {
        let metadata = self.consumer()?.metadata(Some(&self.topic), REQUEST_TIMEOUT);
        let topic = metadata.and_then(|mut metadata| {
            let topic = metadata.topics.pop().ok_or(Error::code(Code::UNKNOWN_TOPIC_OR_PART))?;
            topic.error.map_or(Ok(()), Err)?;
            self.decoder.partitions = topic.partitions.len() as u32;
            Ok(Topic { id: topic.id.to_string(), partitions: topic.partitions.len() as i32 })
        });
        topic.map_err(|e| self.read_error(&e))
    }

    fn bounds(&mut self, partition: i32) -> Result<Range<i64>> {
        let partition = self.partition(partition);
        let watermarks = self.consumer()?.query_watermarks(&partition, REQUEST_TIMEOUT);
        watermarks.map(|(low, high)| low..high).map_err(|e| self.read_error(&e))
    }

    fn end_offsets(&mut self, partitions: i32) -> Result<Vec<i64>> {
        const LATEST: i64 = -1;
        let latest = |partition| TopicPartitionOffset::new(&*self.topic, partition, LATEST);
        let request: Vec<_> = (0..partitions).map(latest).collect();
        let ends = self.consumer()?.offsets_for_times(&request, END_OFFSETS_TIMEOUT)?;
        Ok(ends.iter().map(|end| end.offset).collect())
    }

    fn end_of_epoch(&mut self, partition: i32, epoch: i32) -> Result<Option<(i32, i64)>> {
        let partition = self.partition(partition);
        let end = self.consumer()?.end_of_epoch(&partition, epoch, REQUEST_TIMEOUT);
        end.map_err(|e| self.read_error(&e))
    }

    fn seek(&mut self, offsets: &BTreeMap<i32, i64>) -> Result<()> {
        self.started.clear();
        self.withheld.clear();
        self.set_limit(&[])?;
        let consumer = self.consumer()?;
        let at = |(p, offset): (&i32, &i64)| TopicPartitionOffset::new(&*self.topic, *p, *offset);
        consumer.unassign()?;
        consumer.assign(&offsets.iter().map(at).collect::<Vec<_>>())
    }

    fn poll(&mut self, records_max: usize, timeout_ms: i64) -> Result<Vec<Input>> {
        let timeout = Duration::from_millis(timeout_ms as u64);
        let events = if self.paused.is_empty() && !self.withheld.is_empty() {
            take(&mut self.withheld)
        } else {
            self.consumer()?.poll(records_max, timeout)?
        };
        let mut inputs = Vec::new();
        for event in events {
            let input = match event {
                Event::Records(set) => {
                    self.read(&set, &mut inputs)?;
                    continue;
                }
                Event::PartitionEof { partition, .. } if self.paused.contains(&partition) => {
                    self.withheld.push(event);
                    continue;
                }
                Event::PartitionEof { partition, offset, .. } => {
                    Input::Position { partition, offset }
                }
                Event::Error(error) => match (error.code, error.location()) {
                    (Code::AUTO_OFFSET_RESET, Some(at)) => {
                        Input::OutOfRange { partition: at.partition, diverged_at: None }
                    }
                    // Without a known offset, the log has none of the records that were read.
                    (Code::LOG_TRUNCATION, Some(at)) => Input::OutOfRange {
                        partition: at.partition,
                        diverged_at: Some(at.offset.max(0)),
                    },
                    // The consumer reconnects. `describe` fails if no broker is left.
                    (_, None) if !error.fatal => continue,
                    _ => return Err(self.read_error(&error)),
                },
                _ => continue,
            };
            inputs.push(input);
        }
        Ok(inputs)
    }

    fn find_boundary(&mut self, partitions: i32) -> Result<Boundary> {
        let partitions: Vec<_> = (0..partitions).map(|p| self.partition(p)).collect();
        let found = transactions::find_boundary(self.inspector.admin(), &partitions);
        found.map_err(|e| self.read_error(&e))
    }

    fn set_limit(&mut self, offsets: &[i64]) -> Result<()> {
        self.limit = offsets.to_vec();
        let paused: Vec<_> = take(&mut self.paused).iter().map(|p| self.partition(*p)).collect();
        if paused.is_empty() { Ok(()) } else { self.consumer()?.resume(&paused) }
    }

    fn may_lack_tombstones(
        &mut self,
        partition: i32,
        mut offsets: Range<i64>,
        since_ms: i64,
    ) -> Result<bool> {
        let age_ms = self.wall_ms().saturating_sub(since_ms);
        if self.inspector.keeps_tombstones(age_ms).map_err(|e| self.read_error(&e))? {
            return Ok(false);
        }
        while !offsets.is_empty() {
            let (admin, partition) = (self.inspector.admin(), self.partition(partition));
            let page = admin.read_page(partition, offsets.clone(), REQUEST_TIMEOUT);
            let page = page.map_err(|e| self.read_error(&e))?;
            if !page.gaps.is_empty() {
                return Ok(true);
            } else if page.next_offset <= offsets.start {
                return Err(self.read_error(&Error::code(Code::TIMED_OUT)));
            }
            offsets.start = page.next_offset;
        }
        Ok(false)
    }

    fn wall_ms(&self) -> i64 {
        SystemClock::default().wall_ms()
    }

    fn warnings(&self) -> Vec<String> {
        self.decoder.check.all_warnings()
    }

    fn disconnect(&mut self) {
        (self.consumer, self.limit, self.paused, self.withheld) = Default::default();
    }
}

/// A consumer of committed records that never moves by itself.
pub fn committed_consumer(client: &[(String, String)]) -> Result<Consumer> {
    let overrides = [
        ("isolation.level", "read_committed"),
        ("auto.offset.reset", "error"),
        ("enable.auto.commit", "false"),
        ("enable.partition.eof", "true"),
        ("allow.auto.create.topics", "false"),
    ];
    Consumer::new(with_properties(client, &overrides))
}

pub fn with_properties(base: &[(String, String)], more: &[(&str, &str)]) -> Vec<(String, String)> {
    base.iter().cloned().chain(more.iter().map(|&(k, v)| (k.into(), v.into()))).collect()
}
