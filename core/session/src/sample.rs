//! Reads the records from which a topic's schema is inferred. It joins no group, so it needs only
//! the Read permission on the topic.

use crate::topics::Topics;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Consumer, Event, TopicMetadata, TopicPartition};
use wellhead_streams::topic_schema::Inference;

const CONSUMER_OVERRIDES: [(&str, &str); 7] = [
    ("enable.auto.commit", "false"),
    ("auto.offset.reset", "earliest"),
    ("enable.partition.eof", "true"),
    ("isolation.level", "read_committed"),
    ("allow.auto.create.topics", "false"),
    ("queued.max.messages.kbytes", "8192"),
    // A waiting fetch delays the next assignment.
    ("fetch.wait.max.ms", "10"),
];
const POLL_RECORDS: usize = 4096;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Counted for each record, so that empty ones use the budget too.
const RECORD_OVERHEAD_BYTES: usize = 8;

/// The unread offsets of each partition that has some.
type Ranges = BTreeMap<i32, Range<i64>>;

/// Observes the oldest `budget_bytes` of a topic, and then about a quarter as many of its newest
/// records. Returns whether those were all.
pub fn observe(
    topics: &Topics,
    topic: &TopicMetadata,
    budget_bytes: usize,
    inference: &mut Inference,
) -> Result<bool> {
    let mut unread = committed_ranges(topics, topic)?;
    if unread.is_empty() {
        return Ok(true);
    }
    let given = topics.properties.iter().filter(|(name, _)| name != "group.id").cloned();
    let own = CONSUMER_OVERRIDES.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let consumer = Consumer::new(given.chain(own))?;
    let mut reader = Reader { consumer, topic, budget_bytes, timeout: topics.timeout, inference };
    let records = reader.read(&mut unread)?;
    let tail = records.div_ceil(4 * unread.len().max(1)) as i64;
    let has_gap = unread.values().any(|range| range.end - range.start > tail);
    unread.values_mut().for_each(|range| range.start = range.start.max(range.end - tail));
    reader.read(&mut unread)?;
    Ok(!has_gap && unread.is_empty())
}

fn committed_ranges(topics: &Topics, topic: &TopicMetadata) -> Result<Ranges> {
    let ids = || topic.partitions.iter().map(|partition| partition.id);
    let list = |which| -> Result<Vec<i64>> {
        let specs: Vec<_> =
            ids().map(|id| (TopicPartition::new(topic.name.clone(), id), which)).collect();
        let found = topics.admin.list_offsets(&specs, true, topics.timeout)?;
        found.into_iter().map(|(_, found)| Ok(found?.offset)).collect()
    };
    let ranges = list(OffsetSpec::Earliest)?.into_iter().zip(list(OffsetSpec::Latest)?);
    Ok(ids().zip(ranges.map(|(start, end)| start..end)).filter(|(_, r)| !r.is_empty()).collect())
}

struct Reader<'a> {
    consumer: Consumer,
    topic: &'a TopicMetadata,
    budget_bytes: usize,
    timeout: Duration,
    inference: &'a mut Inference,
}

impl Reader<'_> {
    /// Advances the ranges until they end or the budget is used. Returns the number of records.
    fn read(&mut self, unread: &mut Ranges) -> Result<usize> {
        let name = &self.topic.name;
        let starts =
            unread.iter().map(|(id, r)| TopicPartition::new(name.clone(), *id).at(r.start));
        self.consumer.assign(&starts.collect::<Vec<_>>())?;
        let (mut records, mut bytes, mut last_progress) = (0, 0, Instant::now());
        while !unread.is_empty() && bytes < self.budget_bytes {
            for event in self.consumer.poll(POLL_RECORDS, POLL_INTERVAL)? {
                match event {
                    Event::Records(set) => {
                        let Some(range) = unread.get_mut(&set.partition) else { continue };
                        range.start = set.last_offset() + 1;
                        self.inference.observe(&set);
                        let payloads = set.keys().chain(set.values()).flatten();
                        bytes += payloads.map(<[u8]>::len).sum::<usize>();
                        bytes += set.len() * RECORD_OVERHEAD_BYTES;
                        records += set.len();
                        last_progress = Instant::now();
                    }
                    Event::PartitionEof { partition, .. } => drop(unread.remove(&partition)),
                    Event::Error(e) if is_permanent(&e) => return Err(e),
                    _ => {}
                }
            }
            unread.retain(|_, range| !range.is_empty());
            if !unread.is_empty() && last_progress.elapsed() > self.timeout {
                let why = format!("the topic {name} was not read within {:?}", self.timeout);
                return Err(Error::new(Code::TIMED_OUT, why));
            }
        }
        Ok(records)
    }
}

fn is_permanent(error: &Error) -> bool {
    error.fatal || matches!(error.code, Code::BAD_MSG | Code::TOPIC_AUTHORIZATION_FAILED)
}
