//! Reads or produces one record.

use super::decode::{Decoder, Format, Payload};
use super::search::is_transient;
use crate::request::Request;
use crate::session::{TIMEOUT, with};
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Event, PARTITION_ANY, Producer, ProducerRecord, TopicPartitionOffset};

const PAYLOAD_CHARS_MAX: usize = 2 << 20;
const HEADER_CHARS_MAX: usize = 16 << 10;
const HEADERS_MAX: usize = 1_000;

pub fn get(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Get {
        topic: String,
        partition: i32,
        offset: i64,
        #[serde(default)]
        format: Format,
    }
    let Get { topic, partition, offset, format } = request.args()?;
    request.check_readable(&topic)?;
    let consumer = request.session.consumer(&[("isolation.level", "read_uncommitted")])?;
    consumer.assign(&[TopicPartitionOffset::new(&*topic, partition, offset.max(0))])?;
    let started = Instant::now();
    let set = loop {
        request.check_active()?;
        match consumer.poll(1, Duration::from_millis(100))?.into_iter().next() {
            Some(Event::Records(set)) => break Some(set),
            Some(Event::PartitionEof { .. }) => break None,
            Some(Event::Error(e)) if !is_transient(&e) => return Err(e),
            _ if started.elapsed() > TIMEOUT => return Err(Code::TIMED_OUT.into()),
            _ => {}
        }
    };
    let Some(record) = set.as_ref().and_then(|set| set.get(0)).filter(|r| r.offset == offset)
    else {
        let why = format!("offset {offset} has no record: it may have been deleted or compacted");
        return Err(Error::new(Code::NOENT, why));
    };
    let decode = |part, bytes: Option<&[u8]>| -> Result<Value> {
        let mut decoder = Decoder::new(&request.session, format!("{topic}-{part}"), format)?;
        let payload = bytes.map(|bytes| json!(decoder.decode(bytes).display(PAYLOAD_CHARS_MAX)));
        decoder.problem.into_iter().for_each(|problem| request.warn(problem));
        Ok(payload.into())
    };
    if record.header_count() > HEADERS_MAX {
        request.warn(format!("Only the first {HEADERS_MAX} headers are shown"));
    }
    let headers = record.headers().take(HEADERS_MAX).map(|(name, value)| {
        json!([name, value.map(|v| json!(Payload::plain(v, format).display(HEADER_CHARS_MAX)))])
    });
    Ok(json!({
        "timestamp": record.timestamp,
        "key": decode("key", record.key)?,
        "value": decode("value", record.value)?,
        "headers": headers.collect::<Value>(),
    }))
}

/// Returns once all in-sync replicas have the record.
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
    request.topic(&topic)?;
    let mut own = vec![("acks", "all"), ("linger.ms", "0")];
    own.extend(partitioner.as_deref().map(|name| ("partitioner", name)));
    let producer = Producer::new(with(&request.session.properties, &own))?;
    let headers: Vec<_> = headers.iter().map(|(k, v)| (k.as_str(), Some(v.as_bytes()))).collect();
    producer.send(&ProducerRecord {
        partition: partition.unwrap_or(PARTITION_ANY),
        key: key.as_deref().map(str::as_bytes),
        value: value.as_deref().map(str::as_bytes),
        headers: &headers,
        ..ProducerRecord::to(&topic)
    })?;
    let _ = producer.flush(TIMEOUT);
    let report = producer.poll_reports(1, Duration::ZERO).pop();
    producer.close(Duration::ZERO);
    let why = "the record was not acknowledged in time, and may or may not have been written";
    let report = report.ok_or_else(|| Error::new(Code::TIMED_OUT, why))?;
    let written = json!({ "partition": report.partition, "offset": report.base_offset });
    report.error.map_or(Ok(written), Err)
}
