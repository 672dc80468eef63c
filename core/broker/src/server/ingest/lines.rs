//! Validates JSON lines, and encodes them as record batches. A record's value is its line, without
//! the surrounding whitespace.

use super::error::{IngestError, IngestResult};
use super::params::Params;
use bytes::Bytes;
use serde::Deserializer;
use serde::de::{IgnoredAny, MapAccess, Visitor};
use std::collections::BTreeMap;
use std::fmt;
use std::io::Read;
use wellhead_base::Code;
use wellhead_base::env::Rng;
use wellhead_record::partitioner::Partitioner;
use wellhead_record::{
    BatchBuilder, BatchError, BuilderOptions, HEADER_LEN, NO_HEADERS, record_size_max,
};

/// What the encoding needs to know of the topic.
#[derive(Clone, Copy)]
pub(super) struct TopicLayout {
    pub partitions: u32,
    pub batch_bytes_max: usize,
    pub compacted: bool,
}

/// A batch without a producer id.
pub(super) struct Batch {
    pub bytes: Vec<u8>,
    pub records: i32,
}

/// Each partition's batches, in the order of the lines.
pub(super) type Batches = BTreeMap<i32, Vec<Batch>>;

/// Reads all members of a gzip stream.
pub(super) fn decompress(body: &[u8], bytes_max: usize) -> IngestResult<Bytes> {
    let mut text = Vec::new();
    let read = flate2::bufread::MultiGzDecoder::new(body)
        .take(bytes_max as u64 + 1)
        .read_to_end(&mut text);
    read.map_err(|e| IngestError::invalid(format!("the body is not valid gzip: {e}")))?;
    if text.len() > bytes_max { Err(body_too_large(bytes_max)) } else { Ok(text.into()) }
}

pub(super) fn body_too_large(bytes_max: usize) -> IngestError {
    let reason =
        format!("the body exceeds wellhead.ingest.max.bytes ({bytes_max}): send fewer lines");
    IngestError::new(Code::MESSAGE_TOO_LARGE, reason)
}

/// Lines without a key stay in order, in one partition.
pub(super) fn encode(
    text: &[u8],
    params: &Params,
    topic: TopicLayout,
    now_ms: i64,
    rng: &mut Rng,
) -> IngestResult<Batches> {
    check_params(params, topic)?;
    let sticky = rng.below(topic.partitions.into()) as i32;
    let partitioner = params.partitioner.unwrap_or(Partitioner::Consistent);
    let (mut open, mut batches) = (BTreeMap::new(), Batches::new());
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    for (number, line) in (1..).zip(text.split(|byte| *byte == b'\n')) {
        let value = line.trim_ascii();
        if value.is_empty() {
            continue;
        }
        let key = parse_line(line, params.key.as_deref())
            .map_err(|reason| IngestError::new(Code::INVALID_RECORD, reason).at_line(number))?;
        let key = key.as_deref().map(str::as_bytes);
        let too_large = |what: &str| {
            let reason =
                format!("{what} exceeds the topic's max.message.bytes ({})", topic.batch_bytes_max);
            Err(IngestError::new(Code::MESSAGE_TOO_LARGE, reason).at_line(number))
        };
        let size = record_size_max(key.map_or(0, <[u8]>::len), value.len(), 0, 0);
        if HEADER_LEN + size > topic.batch_bytes_max {
            return too_large("the record");
        }
        let by_key = || partitioner.choose(Some(key?), topic.partitions, rng);
        let partition = params.partition.or_else(by_key).unwrap_or(sticky);
        let builder =
            open.entry(partition).or_insert_with(|| BatchBuilder::new(BuilderOptions::default()));
        if builder.size_estimate() + size > topic.batch_bytes_max {
            if params.producer.is_some() {
                return too_large("an idempotent request is one batch, and this one");
            }
            batches.entry(partition).or_default().push(finish(builder)?);
        }
        builder.append(now_ms, key, Some(value), NO_HEADERS)?;
    }
    for (partition, builder) in &mut open {
        batches.entry(*partition).or_default().push(finish(builder)?);
    }
    Ok(batches)
}

fn check_params(params: &Params, topic: TopicLayout) -> IngestResult<()> {
    if let Some(index) = params.partition.filter(|p| !(0..topic.partitions as i32).contains(p)) {
        let reason = format!("there is no partition {index}: the topic has {}", topic.partitions);
        return Err(IngestError::new(Code::UNKNOWN_TOPIC_OR_PARTITION, reason));
    }
    if topic.compacted && params.key.is_none() {
        return Err(IngestError::invalid("a compacted topic needs keys: add ?key=FIELD"));
    }
    Ok(())
}

fn finish(builder: &mut BatchBuilder) -> IngestResult<Batch> {
    Ok(Batch { records: builder.count() as i32, bytes: builder.finish()? })
}

impl From<BatchError> for IngestError {
    fn from(error: BatchError) -> IngestError {
        IngestError::new(Code::INVALID_RECORD, error.to_string())
    }
}

/// Checks that the line is one JSON object, and returns its key.
fn parse_line(line: &[u8], field: Option<&str>) -> Result<Option<String>, String> {
    let line = str::from_utf8(line)
        .map_err(|e| format!("invalid UTF-8 at column {}", e.valid_up_to() + 1))?;
    if !line.trim_start().starts_with('{') {
        return Err("expected one JSON object per line".into());
    }
    let mut parser = serde_json::Deserializer::from_str(line);
    let key = parser.deserialize_map(KeyFinder(field)).and_then(|key| parser.end().map(|()| key));
    match (key.map_err(|e| e.to_string().replace("at line 1 column", "at column"))?, field) {
        (None, Some(field)) => Err(format!("the key field {field:?} is missing")),
        (key, _) => Ok(key),
    }
}

/// Skips all fields of an object but the named one.
struct KeyFinder<'a>(Option<&'a str>);

#[derive(serde::Deserialize)]
struct FieldName<'a>(#[serde(borrow)] std::borrow::Cow<'a, str>);

impl<'de> Visitor<'de> for KeyFinder<'_> {
    type Value = Option<String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let mut key = None;
        while let Some(FieldName(name)) = fields.next_key()? {
            if Some(&*name) == self.0 {
                key = Some(fields.next_value_seed(KeyText)?);
            } else {
                fields.next_value::<IgnoredAny>()?;
            }
        }
        Ok(key)
    }
}

/// Reads a key. Rounding could merge distinct keys that are other numbers.
struct KeyText;

impl<'de> serde::de::DeserializeSeed<'de> for KeyText {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, value: D) -> Result<String, D::Error> {
        value.deserialize_any(self)
    }
}

impl Visitor<'_> for KeyText {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string or a 64-bit integer as the key")
    }
    fn visit_str<E>(self, key: &str) -> Result<String, E> {
        Ok(key.to_owned())
    }
    fn visit_i64<E>(self, key: i64) -> Result<String, E> {
        Ok(key.to_string())
    }
    fn visit_u64<E>(self, key: u64) -> Result<String, E> {
        Ok(key.to_string())
    }
}
