//! Reads the records from which a topic's schema is inferred. It joins no group, so it needs only
//! the Read permission on the topic.

use crate::topics::Topics;
use wellhead_base::Result;
use wellhead_client::admin::OffsetSpec;
use wellhead_client::bounded_read::{EarlyEof, OffsetRanges, RangeReader};
use wellhead_client::{Consumer, RecordSet, TopicMetadata, TopicPartition};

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
/// Counted for each record, so that empty ones use the budget too.
const RECORD_OVERHEAD_BYTES: usize = 8;

/// Observes the oldest `budget_bytes` of a topic, and then about a quarter as many of its newest
/// records. Returns whether those were all.
pub fn observe(
    topics: &Topics,
    topic: &TopicMetadata,
    budget_bytes: usize,
    observe: &mut dyn FnMut(&RecordSet),
) -> Result<bool> {
    let mut unread = committed_ranges(topics, topic)?;
    if unread.is_empty() {
        return Ok(true);
    }
    let given = topics.properties.iter().filter(|(name, _)| name != "group.id").cloned();
    let own = CONSUMER_OVERRIDES.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let consumer = Consumer::new(given.chain(own))?;
    let ranges = RangeReader::new(consumer, EarlyEof::Stop, topics.timeout);
    let mut reader = Reader { ranges, budget_bytes, observe };
    let records = reader.read(&mut unread)?;
    let tail = records.div_ceil(4 * unread.len().max(1)) as i64;
    let has_gap = unread.values().any(|range| range.end - range.start > tail);
    unread.values_mut().for_each(|range| range.start = range.start.max(range.end - tail));
    reader.read(&mut unread)?;
    Ok(!has_gap && unread.is_empty())
}

fn committed_ranges(topics: &Topics, topic: &TopicMetadata) -> Result<OffsetRanges> {
    let partitions =
        || topic.partitions.iter().map(|p| TopicPartition::new(topic.name.clone(), p.id));
    let list = |which| -> Result<Vec<i64>> {
        let specs: Vec<_> = partitions().map(|tp| (tp, which)).collect();
        let found = topics.admin.list_offsets(&specs, true, topics.timeout)?;
        found.into_iter().map(|(_, found)| Ok(found?.offset)).collect()
    };
    let ranges = list(OffsetSpec::Earliest)?.into_iter().zip(list(OffsetSpec::Latest)?);
    Ok(partitions()
        .zip(ranges.map(|(start, end)| start..end))
        .filter(|(_, r)| !r.is_empty())
        .collect())
}

struct Reader<'a> {
    ranges: RangeReader,
    budget_bytes: usize,
    observe: &'a mut dyn FnMut(&RecordSet),
}

impl Reader<'_> {
    /// Advances the ranges until they end or the budget is used. Returns the number of records.
    fn read(&mut self, unread: &mut OffsetRanges) -> Result<usize> {
        self.ranges.assign(std::mem::take(unread))?;
        let (mut records, mut bytes) = (0, 0);
        while !self.ranges.is_finished() && bytes < self.budget_bytes {
            for set in self.ranges.poll(POLL_RECORDS)? {
                (self.observe)(&set);
                let payloads = set.keys().chain(set.values()).flatten();
                bytes += payloads.map(<[u8]>::len).sum::<usize>();
                bytes += set.len() * RECORD_OVERHEAD_BYTES;
                records += set.len();
            }
        }
        unread.clone_from(self.ranges.remaining());
        Ok(records)
    }
}
