//! Walks an export request, and joins each item with its resource, scope and metric into one row.

use super::columns::{self, Columns, METRIC_KINDS};
use super::message::Message;
use super::row::{DEPTH_MAX, RowPart};
use super::{Encoding, Signal, json};
use crate::server::ingest::error::{IngestError, IngestResult, Warnings};
use data_encoding::HEXLOWER;
use std::borrow::Cow;
use wellhead_base::{Code, fnv};

/// The field numbers that nest the messages are the same for all signals.
const RESOURCE_GROUPS: u32 = 1;
const SCOPE_GROUPS: u32 = 2;
const ITEMS: u32 = 2;
const DATA_POINTS: u32 = 1;

#[derive(Clone, Copy)]
pub struct Limits {
    /// An item with a larger key and value is rejected.
    pub record_bytes: usize,
    /// Bounds all records together, since each repeats its resource.
    pub request_bytes: usize,
}

/// Takes a record's key and value.
type Append<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> IngestResult<()>;

pub(in crate::server::ingest) fn flatten(
    signal: Signal,
    encoding: Encoding,
    body: &[u8],
    limits: Limits,
    arrival_ms: i64,
    append: Append<'_>,
) -> IngestResult<Warnings> {
    let body = match encoding {
        Encoding::Protobuf => Cow::Borrowed(body),
        Encoding::Json => Cow::Owned(json::to_protobuf(signal, body).map_err(malformed)?),
    };
    let (warnings, total_bytes, spare, key, value) = Default::default();
    let mut flattener =
        Flattener { signal, limits, arrival_ms, append, warnings, total_bytes, spare, key, value };
    for group in Message::parse(&body).map_err(malformed)?.messages(RESOURCE_GROUPS) {
        flattener.resource_group(&group.map_err(malformed)?)?;
    }
    Ok(flattener.warnings)
}

struct Flattener<'a> {
    signal: Signal,
    limits: Limits,
    arrival_ms: i64,
    append: Append<'a>,
    warnings: Warnings,
    total_bytes: usize,
    /// Buffers that each item reuses.
    spare: Vec<u8>,
    key: String,
    value: Vec<u8>,
}

impl Flattener<'_> {
    fn resource_group(&mut self, group: &Message<'_>) -> IngestResult<()> {
        let resource = self.part(group, columns::RESOURCE_GROUP)?;
        for group in group.messages(SCOPE_GROUPS) {
            let group = group.map_err(malformed)?;
            let scope = self.part(&group, columns::SCOPE_GROUP)?;
            for item in group.messages(ITEMS) {
                let item = item.map_err(malformed)?;
                match self.signal {
                    Signal::Logs => {
                        let own = self.part(&item, columns::LOG_RECORD)?;
                        self.row(&resource.identity.to_be_bytes(), own, &[&resource, &scope])?;
                    }
                    Signal::Traces => {
                        let own = self.part(&item, columns::SPAN)?;
                        let trace_id = item.bytes(columns::SPAN_TRACE_ID).map_err(malformed)?;
                        self.row(trace_id, own, &[&resource, &scope])?;
                    }
                    Signal::Metrics => self.metric(&item, &resource, &scope)?,
                }
            }
        }
        Ok(())
    }

    fn metric(
        &mut self,
        metric: &Message<'_>,
        resource: &RowPart,
        scope: &RowPart,
    ) -> IngestResult<()> {
        let description = self.part(metric, columns::METRIC)?;
        let field = metric.one_of(&METRIC_KINDS.map(|kind| kind.field)).map_err(malformed)?;
        let Some(kind) = METRIC_KINDS.iter().find(|kind| Some(kind.field) == field) else {
            self.warnings.reject(&"a metric has no data of a known kind");
            return Ok(());
        };
        let data = metric.message(kind.field).map_err(malformed)?;
        let shared = [&description, &self.part(&data, kind.data)?, resource, scope];
        let identities = shared.map(|part| part.identity.to_be_bytes());
        for point in data.messages(DATA_POINTS) {
            let mut own = self.part(&point.map_err(malformed)?, kind.point)?;
            let series = fnv::hash(&[identities.as_flattened(), &own.identity.to_be_bytes()]);
            own.add_id(columns::SERIES, &series.to_be_bytes());
            self.row(&series.to_be_bytes(), own, &shared)?;
        }
        Ok(())
    }

    fn part(&mut self, message: &Message<'_>, columns: Columns) -> IngestResult<RowPart> {
        let buffer = std::mem::take(&mut self.spare);
        RowPart::new(message, columns, self.limits.record_bytes, self.arrival_ms, buffer)
            .map_err(malformed)
    }

    /// The record's key is `id` as hex.
    fn row(&mut self, id: &[u8], own: RowPart, shared: &[&RowPart]) -> IngestResult<()> {
        let parts = || std::iter::once(&own).chain(shared.iter().copied());
        let bytes = 2 * id.len() + 1 + parts().map(|part| part.json.len()).sum::<usize>();
        if parts().any(|part| part.is_too_deep) {
            self.warnings.reject(&format_args!("a value is nested more than {DEPTH_MAX} deep"));
        } else if bytes > self.limits.record_bytes {
            let topic = self.signal.topic();
            self.warnings.reject(&format_args!("the record exceeds max.message.bytes of {topic}"));
        } else {
            self.charge(bytes)?;
            self.warnings.repaired += u64::from(parts().any(|part| part.has_invalid_utf8));
            self.key.clear();
            HEXLOWER.encode_append(id, &mut self.key);
            self.value.clear();
            self.value.push(b'{');
            parts().for_each(|part| self.value.extend_from_slice(&part.json));
            self.value.pop();
            self.value.push(b'}');
            (self.append)(self.key.as_bytes(), &self.value)?;
        }
        self.spare = own.json;
        Ok(())
    }

    fn charge(&mut self, bytes: usize) -> IngestResult<()> {
        self.total_bytes += bytes;
        if self.total_bytes <= self.limits.request_bytes {
            return Ok(());
        }
        let reason = format!(
            "the request exceeds {} bytes as JSON records: send smaller batches, or raise \
             wellhead.ingest.max.bytes",
            self.limits.request_bytes
        );
        Err(IngestError::new(Code::MESSAGE_TOO_LARGE, reason))
    }
}

fn malformed(reason: impl std::fmt::Display) -> IngestError {
    IngestError::invalid(format!("the body is not an OTLP export request for this path: {reason}"))
}
