//! Reads the commit topics of other applications. A topic that is unavailable, deleted or forbidden
//! is left out, because it must not stop the reader.

use crate::run::commit_log::CommitRecord;
use crate::run::fragments::FragmentAssembler;
use crate::run::ranges::Connection;
use crate::run::topics::COMMITS_SUFFIX;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use wellhead_base::{Code, Result};
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Event, RecordSet, TopicPartition};

/// How long a read may make no progress.
const STALL_MS: i64 = 5_000;

pub fn log_of(application: &str) -> TopicPartition {
    TopicPartition::new(format!("{application}{COMMITS_SUFFIX}"), 0)
}

pub fn application_of(topic: &str) -> &str {
    topic.trim_suffix(COMMITS_SUFFIX)
}

/// The last stable offsets, by application.
pub fn ends(connection: Connection<'_>, applications: &[String]) -> BTreeMap<String, i64> {
    let list = |applications: &[String]| {
        let logs: Vec<_> = applications.iter().map(|application| log_of(application)).collect();
        // Unlike the listing, the probe has a short timeout.
        connection.cluster.probe(&logs).ok()?;
        let ends = connection.cluster.list_offsets(&logs, OffsetSpec::Latest, true).ok()?;
        Some(applications.iter().cloned().zip(ends).collect::<BTreeMap<_, _>>())
    };
    let one_by_one = || applications.chunks(1).filter_map(list).flatten().collect();
    if applications.is_empty() {
        BTreeMap::new()
    } else {
        list(applications).unwrap_or_else(one_by_one)
    }
}

/// Collects the values of one commit topic. Parsing waits, because most are deleted again.
#[derive(Default)]
pub struct RecordBuffer {
    /// Whether the reader may read the topic, if a fetch has shown that.
    pub is_allowed: Option<bool>,
    assembler: FragmentAssembler,
    /// By key: the offset, the timestamp and the value.
    values: BTreeMap<Vec<u8>, (i64, i64, Vec<u8>)>,
}

impl RecordBuffer {
    pub fn push(&mut self, set: &RecordSet, offsets: &Range<i64>) -> Result<()> {
        self.is_allowed = Some(true);
        for (record, &time_ms) in set.iter().zip(set.timestamps()) {
            let Some(key) = record.key.filter(|_| offsets.contains(&record.offset)) else {
                continue;
            };
            self.assembler.push(key, record.value, |value| {
                match value.map(|value| (record.offset, time_ms, value.to_vec())) {
                    Some(entry) => self.values.insert(key.to_vec(), entry),
                    None => self.values.remove(key),
                };
                Ok(())
            })?;
        }
        Ok(())
    }

    /// The records in the order of their offsets, with their timestamps.
    pub fn take(&mut self) -> Vec<(CommitRecord, i64)> {
        let mut values: Vec<_> = std::mem::take(&mut self.values).into_values().collect();
        values.sort_unstable_by_key(|(offset, ..)| *offset);
        values
            .iter()
            .filter_map(|(_, ms, value)| Some((CommitRecord::parse(value)?, *ms)))
            .collect()
    }
}

/// Reads a range of each application's commit topic. A forbidden topic counts as empty.
pub fn read(
    connection: Connection<'_>,
    mut ranges: BTreeMap<String, Range<i64>>,
) -> Result<BTreeMap<String, RecordBuffer>> {
    let mut buffers: BTreeMap<_, _> =
        ranges.keys().map(|application| (application.clone(), RecordBuffer::default())).collect();
    ranges.retain(|_, range| !range.is_empty());
    if ranges.is_empty() {
        return Ok(buffers);
    }

    let (consumer, clock) = (connection.cluster.standalone_consumer()?, connection.clock);
    let starts = ranges.iter().map(|(application, range)| log_of(application).at(range.start));
    consumer.assign(&starts.collect::<Vec<_>>())?;
    let mut deadline_ms = clock.mono_ms() + STALL_MS;
    while !ranges.is_empty() && clock.mono_ms() < deadline_ms && !connection.shutdown.is_requested()
    {
        for event in consumer.poll(10_000, Duration::from_millis(20))? {
            let (application, next) = match &event {
                Event::Records(set) => (application_of(&set.topic), set.last_offset() + 1),
                Event::PartitionEof { topic, offset, .. } => (application_of(topic), *offset),
                Event::Error(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED => {
                    if let Some(application) = e.location().map(|at| application_of(&at.topic))
                        && let Some(buffer) = buffers.get_mut(application)
                    {
                        buffer.is_allowed = Some(false);
                        ranges.remove(application);
                    }
                    continue;
                }
                _ => continue,
            };
            let Some(range) = ranges.get(application) else { continue };
            if let (Event::Records(set), Some(buffer)) = (&event, buffers.get_mut(application)) {
                buffer.push(set, range)?;
            }
            deadline_ms = clock.mono_ms() + STALL_MS;
            if next >= range.end {
                ranges.remove(application);
            }
        }
    }

    buffers.retain(|application, _| !ranges.contains_key(application));
    consumer.close().map(|()| buffers)
}
