//! CloudEvents in structured mode among the records of a JSON source.
//!
//! Such a record is read as in binary mode: the columns are the fields of its `data`, and the
//! attributes are headers. So a topic may mix both modes. A source that declares the envelope
//! itself reads the envelope, and looks in `data` only for its other columns.

use super::{Format, SourceSchema, json};
use std::borrow::Cow;
use std::collections::BTreeMap;
use wellhead_client::RecordSet;
use wellhead_client::cloud_event::{Envelope, OwnedHeader};
use wellhead_expr::headers::{Header, Headers};

/// A column with one of these names shows that a source declares the envelope.
const ENVELOPE_MEMBERS: [&str; 3] = ["specversion", "data", "data_base64"];
const OPTIONAL_ATTRIBUTES: [&str; 4] = ["datacontenttype", "dataschema", "subject", "time"];

/// Finds the structured events of one source.
#[derive(Clone, Debug)]
pub struct CloudEventReader {
    /// The top-level name of each value column. None if the format is not JSON.
    columns: Option<Vec<String>>,
}

/// The value and headers with which each structured event of a batch is read, by row.
#[derive(Default)]
pub struct CloudEvents(BTreeMap<usize, (Vec<u8>, Vec<OwnedHeader>)>);

impl CloudEventReader {
    pub fn new(source: impl Into<SourceSchema>) -> CloudEventReader {
        let source = source.into();
        let top_level = |name: &str| name.split('.').next().unwrap_or(name).to_owned();
        let names = source.fields.iter().map(|field| top_level(&field.name));
        let is_json = *source.format.without_time_units() == Format::Json;
        CloudEventReader { columns: is_json.then(|| names.collect()) }
    }

    pub fn read(&self, values: &[Option<&[u8]>], headers: Option<&Headers>) -> CloudEvents {
        let Some((columns, headers)) = self.columns.as_ref().zip(headers) else {
            return CloudEvents::default();
        };
        let event = |row| Some((row, open(columns, values[row]?, || headers.get(row))?));
        CloudEvents((0..values.len()).filter_map(event).collect())
    }

    pub fn read_set(&self, set: &RecordSet) -> CloudEvents {
        let Some(columns) = self.columns.as_ref().filter(|_| set.has_headers()) else {
            return CloudEvents::default();
        };
        let events = set.iter().enumerate().filter_map(|(row, record)| {
            Some((row, open(columns, record.value?, || record.headers())?))
        });
        CloudEvents(events.collect())
    }
}

impl CloudEvents {
    /// The values to decode, given those of all records.
    pub fn values<'a>(&'a self, stored: &'a [Option<&'a [u8]>]) -> Cow<'a, [Option<&'a [u8]>]> {
        let mut values = Cow::Borrowed(stored);
        for (row, (value, _)) in &self.0 {
            values.to_mut()[*row] = Some(value);
        }
        values
    }

    /// The values to decode of the set in which these events were found.
    pub fn values_of<'a>(&'a self, set: &'a RecordSet) -> Vec<Option<&'a [u8]>> {
        let mut values: Vec<_> = set.values().collect();
        self.0.iter().for_each(|(row, (value, _))| values[*row] = Some(value));
        values
    }

    /// The headers that queries see, given those of all records.
    pub fn headers(&self, stored: Option<Headers>) -> Option<Headers> {
        let Some(all) = stored.as_ref().filter(|_| !self.0.is_empty()) else { return stored };
        Headers::of((0..all.len()).map(|row| -> Vec<Header<'_>> {
            match self.0.get(&row) {
                Some((_, headers)) => headers.iter().map(|(n, v)| (&**n, v.as_deref())).collect(),
                None => all.get(row).collect(),
            }
        }))
    }
}

fn open<'h, H: Iterator<Item = Header<'h>>>(
    columns: &[String],
    value: &[u8],
    headers: impl Fn() -> H,
) -> Option<(Vec<u8>, Vec<OwnedHeader>)> {
    let envelope = Envelope::of(Some(value), headers())?;
    let is_attribute = |name: &str| envelope.has(name) || OPTIONAL_ATTRIBUTES.contains(&name);
    let declares_envelope = columns.iter().any(|name| ENVELOPE_MEMBERS.contains(&&**name))
        || columns.iter().all(|name| is_attribute(name));
    if !declares_envelope {
        // Invalid base64 makes the record unreadable.
        let data = envelope.data().unwrap_or_default();
        return Some((data.into_owned(), envelope.binary_headers(headers())));
    }

    let mut merged = vec![b'{'];
    let data = envelope.data().filter(|data| data.starts_with(b"{") && json::check(data).is_ok());
    let copy = |name: &str, member: &[u8]| {
        if !is_attribute(name) && columns.iter().any(|column| column == name) {
            let name = serde_json::Value::from(name).to_string();
            merged.extend([name.as_bytes(), b":", member, b","].concat());
        }
        Ok(())
    };
    json::children(data.as_deref().unwrap_or(b"{}"), copy).ok()?;
    merged.extend_from_slice(&value.trim_ascii_start()[1..]);
    Some((merged, envelope.with_attributes(headers())))
}
