//! A dead letter and its JSON form.

use super::{RecordPosition, SkipList, content_name, digest};
use crate::chunk::Chunk;
use crate::dropped::DroppedRecords;
use crate::format::{Format, from_base64};
use crate::types::Field;
use arrow_array::ArrayRef;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use wellhead_base::{Code, Error, Result};
use wellhead_client::ProducerRecord;

/// Begins a placeholder: see [`DeadLetter::to_placeholder`].
const PLACEHOLDER: &[u8; 16] = b"\xffwellhead-error\x01";
/// A reason may quote a value of any size.
const REASON_CHARS_MAX: usize = 600;
const KEY_EXCERPT_BYTES: usize = 60;

/// Bytes are in base64. docs/guides/dead-letters.md describes the fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeadLetter {
    key: Option<String>,
    pub reason: String,
    value: Option<String>,
    topic: Option<String>,
    partition: Option<i32>,
    offset: Option<i64>,
    pub timestamp: i64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    headers: Vec<(String, Option<String>)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sink: Option<String>,
    /// The columns as JSON text, if they did not become a record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
}

impl DeadLetter {
    pub fn of_record(record: &ProducerRecord<'_>, reason: &str) -> DeadLetter {
        let text = |bytes: Option<&[u8]>| bytes.map(|bytes| STANDARD.encode(bytes));
        DeadLetter {
            key: text(record.key),
            reason: reason.chars().take(REASON_CHARS_MAX).collect(),
            value: text(record.value),
            timestamp: record.timestamp_ms,
            headers: record.headers.iter().map(|(k, v)| ((*k).to_owned(), text(*v))).collect(),
            ..DeadLetter::default()
        }
    }

    /// `row` has one row, and `key` is its record key, if that could be encoded.
    pub fn of_row(row: &Chunk, key: Option<&[u8]>, reason: &str) -> Result<DeadLetter> {
        let (mut json, mut ends) = (Vec::new(), Vec::new());
        Format::Json.encoder(row.schema.fields())?.encode(&row.columns, &mut json, &mut ends)?;
        let headers = &row.headers.iter().flat_map(|all| all.get(0)).collect::<Vec<_>>();
        let record =
            ProducerRecord { key, headers, timestamp_ms: row.times[0], ..ProducerRecord::to("") };
        let row = Some(String::from_utf8_lossy(&json).into_owned());
        Ok(DeadLetter { row, ..DeadLetter::of_record(&record, reason) })
    }

    /// Sets the input record.
    pub fn at(self, position: Option<RecordPosition>) -> DeadLetter {
        let Some(RecordPosition { topic, partition, offset }) = position else { return self };
        let topic = Some(topic.to_string());
        DeadLetter { topic, partition: Some(partition), offset: Some(offset), ..self }
    }

    pub fn position(&self) -> Option<RecordPosition> {
        let topic = self.topic.as_deref()?.into();
        Some(RecordPosition { topic, partition: self.partition?, offset: self.offset? })
    }

    /// Fails unless the row is skipped. One without an input record is named by its key, and unless
    /// it belongs to a table by its time.
    pub fn check_skipped(&self, skipped: &SkipList, is_table: bool) -> Result<()> {
        let key = self.key.as_deref().and_then(|key| from_base64(key).ok()).unwrap_or_default();
        let mut name = content_name(self.sink.as_deref().unwrap_or("row"), &key);
        if !is_table {
            name = format!("{name}/{}", self.timestamp);
        }
        let position = self.position().filter(|_| !skipped.contains(&name));
        let Some(at) = position else { return skipped.check(&name, format_args!("{self}")) };
        skipped.check(&at.to_string(), format_args!("{self}")).map_err(|e| at.locate(e))
    }

    /// Equal for the letters of one input record with one cause, also if they are truncated.
    pub fn fingerprint(&self) -> Option<String> {
        let parts = (self.position()?, self.timestamp, &self.sink, &self.reason);
        Some(digest(format!("{parts:?}").as_bytes()))
    }

    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a dead letter is plain data")
    }

    /// Without the fields of unbounded size.
    pub fn truncated(&self) -> DeadLetter {
        DeadLetter {
            key: self.key.clone().filter(|key| key.len() <= 4 * KEY_EXCERPT_BYTES),
            reason: self.reason.clone(),
            timestamp: self.timestamp,
            sink: self.sink.clone(),
            truncated: true,
            ..DeadLetter::default().at(self.position())
        }
    }

    /// The value that stands for a row that a sink cannot encode. It keeps its place among the
    /// versions of its key until it reaches the writer, and is never produced.
    pub fn to_placeholder(&self) -> Vec<u8> {
        [PLACEHOLDER, &self.to_json()[..]].concat()
    }

    #[inline]
    pub fn is_placeholder(value: Option<&[u8]>) -> bool {
        value.is_some_and(|value| value.starts_with(PLACEHOLDER))
    }

    pub fn from_placeholder(value: Option<&[u8]>) -> Option<DeadLetter> {
        serde_json::from_slice(value?.strip_prefix(PLACEHOLDER)?).ok()
    }

    /// Calls `with` with the rejected record.
    pub fn with_record(
        &self,
        with: &mut dyn FnMut(ProducerRecord<'_>) -> Result<()>,
    ) -> Result<()> {
        let bytes = |text: &Option<String>| {
            let decoded = text.as_deref().map(from_base64).transpose();
            decoded.map_err(|e| Error::new(Code::BAD_MSG, format!("a corrupt dead letter: {e}")))
        };
        let values = self.headers.iter().map(|(_, v)| bytes(v)).collect::<Result<Vec<_>>>()?;
        let names = self.headers.iter().map(|(name, _)| name.as_str());
        with(ProducerRecord {
            key: bytes(&self.key)?.as_deref(),
            value: bytes(&self.value)?.as_deref(),
            headers: &names.zip(values.iter().map(Option::as_deref)).collect::<Vec<_>>(),
            timestamp_ms: self.timestamp.max(1),
            ..ProducerRecord::to(self.sink.as_deref().unwrap_or_default())
        })
    }
}

/// Names the record and the cause.
impl std::fmt::Display for DeadLetter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.position(), self.key.as_deref().map(from_base64)) {
            (Some(at), _) => write!(f, "{}-{} at offset {}", at.topic, at.partition, at.offset)?,
            (_, Some(Ok(key))) => {
                let excerpt = String::from_utf8_lossy(&key[..key.len().min(KEY_EXCERPT_BYTES)]);
                write!(f, "the row with the key {excerpt:?}")?;
            }
            _ => write!(f, "the row with the timestamp {}", self.timestamp)?,
        }
        if let Some(sink) = &self.sink {
            write!(f, " cannot be written to {sink}")?;
        }
        write!(f, ": {}", self.reason)
    }
}

/// The key of the first row as JSON, shortened for an error message.
pub fn key_excerpt(fields: &[Field], columns: &[ArrayRef]) -> Result<String> {
    let (mut json, mut ends) = (Vec::new(), Vec::new());
    Format::Json.encoder(fields)?.encode(columns, &mut json, &mut ends)?;
    let key = ends.first().map_or(&b"{}"[..], |end| &json[..(*end).min(3 * KEY_EXCERPT_BYTES)]);
    Ok(String::from_utf8_lossy(key).into_owned())
}

/// Adds the letter of a row that a sink does not accept to a report.
pub fn count_unwritable(report: &mut DroppedRecords, letter: &DeadLetter) {
    report.add_unwritable(letter.sink.as_deref().unwrap_or_default(), letter);
}
