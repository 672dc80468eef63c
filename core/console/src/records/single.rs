//! Reads, produces or resends one record.

use super::decode::{Formats, Payload};
use super::scan::is_transient;
use super::visibility::VisibilityReader;
use crate::api::topics::check_not_managed;
use crate::request::Request;
use crate::session::{TIMEOUT, with};
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use wellhead_base::{Code, Error, Result};
use wellhead_client::{
    Event, PARTITION_ANY, Producer, ProducerRecord, RecordRef, RecordSet, TopicPartition,
};

const PAYLOAD_CHARS_MAX: usize = 2 << 20;
const HEADER_CHARS_MAX: usize = 16 << 10;
const HEADERS_MAX: usize = 1_000;

#[derive(Deserialize)]
struct RecordId {
    topic: String,
    partition: i32,
    offset: i64,
}

impl RecordId {
    fn tp(&self) -> TopicPartition {
        TopicPartition::new(&*self.topic, self.partition)
    }

    /// The first record at or after the offset.
    fn fetch(&self, request: &Request<'_>) -> Result<RecordSet> {
        request.check_readable(&self.topic)?;
        let consumer = request.session.consumer(&[("isolation.level", "read_uncommitted")])?;
        consumer.assign(&[self.tp().at(self.offset.max(0))])?;
        let started = Instant::now();
        loop {
            request.check_active()?;
            match consumer.poll(1, Duration::from_millis(100))?.into_iter().next() {
                Some(Event::Records(set)) => return Ok(set),
                Some(Event::PartitionEof { .. }) => return Err(self.missing()),
                Some(Event::Error(e)) if !is_transient(&e) => return Err(e),
                _ if started.elapsed() > TIMEOUT => return Err(Code::TIMED_OUT.into()),
                _ => {}
            }
        }
    }

    fn find<'a>(&self, fetched: &'a RecordSet) -> Result<RecordRef<'a>> {
        fetched.get(0).filter(|record| record.offset == self.offset).ok_or_else(|| self.missing())
    }

    fn missing(&self) -> Error {
        let offset = self.offset;
        let why = format!("offset {offset} has no record: it may have been deleted or compacted");
        Error::new(Code::NOENT, why)
    }
}

pub fn get(request: &Request<'_>) -> Result<Value> {
    let (id, formats): (RecordId, Formats) = (request.args()?, request.args()?);
    let fetched = id.fetch(request)?;
    let record = id.find(&fetched)?;
    let (mut keys, mut values) = formats.decoders(&request.session, &id.topic)?;
    let key = keys.display(record.key, PAYLOAD_CHARS_MAX);
    let value = values.display(record.value, PAYLOAD_CHARS_MAX);
    keys.problem.into_iter().chain(values.problem).for_each(|problem| request.warn(problem));
    if record.header_count() > HEADERS_MAX {
        request.warn(format!("Only the first {HEADERS_MAX} headers are shown"));
    }
    let headers = record.headers().take(HEADERS_MAX).map(|(name, value)| {
        let value = value.map(|bytes| Payload::plain(bytes, formats.format));
        json!([name, value.as_ref().map(|value| value.display(HEADER_CHARS_MAX))])
    });
    Ok(json!({
        "timestamp": record.timestamp,
        "key": key,
        "value": value,
        "visibility": VisibilityReader::new(request, id.tp()).of(id.offset),
        "headers": headers.collect::<Value>(),
    }))
}

pub fn produce(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Produce {
        topic: String,
        partition: Option<i32>,
        partitioner: Option<String>,
        key: Option<String>,
        value: Option<String>,
        #[serde(default)]
        headers: Vec<(String, String)>,
    }
    let Produce { topic, partition, partitioner, key, value, headers } = request.args()?;
    let headers: Vec<_> = headers.iter().map(|(k, v)| (k.as_str(), Some(v.as_bytes()))).collect();
    let record = ProducerRecord {
        partition: partition.unwrap_or(PARTITION_ANY),
        key: key.as_deref().map(str::as_bytes),
        value: value.as_deref().map(str::as_bytes),
        headers: &headers,
        ..ProducerRecord::to(&topic)
    };
    send(request, &record, partitioner.as_deref())
}

/// Appends a copy of a record's key, value and headers, which never pass through the browser.
pub fn resend(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Resend {
        /// Of the record that the user saw. The topic may have been recreated since.
        timestamp: Option<i64>,
        to: Option<String>,
        partitioner: Option<String>,
    }
    let (id, Resend { timestamp, to, partitioner }): (RecordId, _) =
        (request.args()?, request.args()?);
    let target = to.as_ref().unwrap_or(&id.topic);
    check_not_managed(target)?;
    let fetched = id.fetch(request)?;
    let record = id.find(&fetched)?;
    if timestamp.is_some_and(|seen| seen != record.timestamp) {
        return Err(Error::new(Code::STATE, "this offset now has another record: open it again"));
    }
    let headers: Vec<_> = record.headers().collect();
    if headers.iter().any(|(name, _)| *name == "\u{fffd}") {
        return Err(Error::invalid_arg("a header's name is not UTF-8, so a copy would differ"));
    }
    let copy = ProducerRecord {
        partition: if *target == id.topic { id.partition } else { PARTITION_ANY },
        key: record.key,
        value: record.value,
        headers: &headers,
        ..ProducerRecord::to(target)
    };
    send(request, &copy, partitioner.as_deref())
}

/// Returns once all in-sync replicas have the record.
fn send(
    request: &Request<'_>,
    record: &ProducerRecord<'_>,
    partitioner: Option<&str>,
) -> Result<Value> {
    request.topic(record.topic)?;
    // Only the topic's size limit applies.
    let mut own = vec![("acks", "all"), ("linger.ms", "0"), ("message.max.bytes", "1000000000")];
    own.extend(partitioner.map(|name| ("partitioner", name)));
    let producer = Producer::new(with(&request.session.properties, &own))?;
    producer.send(record)?;
    let _ = producer.flush(TIMEOUT);
    let report = producer.poll_reports(1, Duration::ZERO).pop();
    producer.close(Duration::ZERO);
    let why = "the record was not acknowledged in time, and may or may not have been written";
    let report = report.ok_or_else(|| Error::new(Code::TIMED_OUT, why))?;
    let written = json!({ "partition": report.partition, "offset": report.base_offset });
    report.error.map_or(Ok(written), Err)
}
