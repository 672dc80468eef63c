//! OpenTelemetry's protocol over HTTP (OTLP/HTTP), in its Protobuf encoding.
//!
//! `flatten` makes one JSON record of each log record, data point or span. `columns` maps Protobuf
//! fields to columns, `row` writes them, and `message` reads the request in place.

mod columns;
mod flatten;
mod message;
mod row;

use super::error::{IngestError, Warnings};
pub(super) use flatten::{Limits, flatten};
use hyper::StatusCode;
use serde_json::json;
use wellhead_registry::protobuf_wire::Writer;

pub(super) const MEDIA_TYPE: &str = "application/x-protobuf";

/// A kind of telemetry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Signal {
    Logs,
    Metrics,
    Traces,
}

impl Signal {
    pub fn of_path(path: &str) -> Option<Signal> {
        match path {
            "/v1/logs" => Some(Signal::Logs),
            "/v1/metrics" => Some(Signal::Metrics),
            "/v1/traces" => Some(Signal::Traces),
            _ => None,
        }
    }

    pub fn topic(self) -> &'static str {
        match self {
            Signal::Logs => "otel_logs",
            Signal::Metrics => "otel_metrics",
            Signal::Traces => "otel_spans",
        }
    }

    /// The topic's stored schema, as `wellhead_formats::topic_schema` reads it.
    pub fn schema(self) -> String {
        let column = |(name, ty)| json!({ "name": name, "type": ty });
        let schema = json!({
            "is_table": false,
            "key": [],
            "key_format": "text",
            "value": columns::of(self).into_iter().map(column).collect::<Vec<_>>(),
            "format": "json",
            "time": "time",
            "index": [],
        });
        json!({ "v1": schema }).to_string()
    }
}

/// An `ExportLogsServiceResponse`. Those of the other signals have the same fields.
pub(super) fn success_body(warnings: &Warnings) -> Vec<u8> {
    let (mut response, mut partial_success) = (Writer::default(), Writer::default());
    if let Some(message) = warnings.message() {
        partial_success.number(1, warnings.rejected as i64);
        partial_success.text(2, &message);
    }
    response.message_unless_empty(1, &partial_success);
    response.0
}

/// Exporters retry only after 429, 502, 503 and 504.
pub(super) fn status(error: &IngestError) -> StatusCode {
    match error.status {
        StatusCode::REQUEST_TIMEOUT => StatusCode::SERVICE_UNAVAILABLE,
        status => status,
    }
}

/// A `google.rpc.Status`. OTLP does not use its code.
pub(super) fn error_body(error: &IngestError) -> Vec<u8> {
    let mut status = Writer::default();
    status.text(2, &error.message);
    status.0
}

/// For the fuzz target: the record values of a request, or None if it is invalid.
pub fn otlp_rows(path: &str, body: &[u8], record_bytes: usize) -> Option<Vec<Vec<u8>>> {
    let (mut rows, limits) = (Vec::new(), Limits { record_bytes, request_bytes: 1 << 20 });
    let mut collect = |_: &[u8], value: &[u8]| {
        rows.push(value.to_vec());
        Ok(())
    };
    flatten(Signal::of_path(path)?, body, limits, 1, &mut collect).ok()?;
    Some(rows)
}
