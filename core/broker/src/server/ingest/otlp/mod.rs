//! OpenTelemetry's protocol over HTTP (OTLP/HTTP), in its Protobuf and JSON encodings.
//!
//! `flatten` makes one JSON record of each log record, data point or span. `columns` maps Protobuf
//! fields to columns, `row` writes them, and `message` reads the request in place. `json`
//! first transcodes a JSON request to Protobuf, by the tables of `json_names`.

mod columns;
mod flatten;
mod json;
mod json_names;
mod message;
mod row;

use super::error::{IngestError, Warnings};
pub(super) use flatten::{Limits, flatten};
use hyper::{HeaderMap, StatusCode};
use serde_json::json;
use wellhead_net::http::server::media_type;
use wellhead_registry::protobuf_wire::Writer;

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

/// The encoding of a request, and of its response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Encoding {
    #[default]
    Protobuf,
    Json,
}

impl Encoding {
    pub fn of(headers: &HeaderMap) -> Option<Encoding> {
        let sent = media_type(headers);
        [Encoding::Protobuf, Encoding::Json].into_iter().find(|known| known.media_type() == sent)
    }

    pub fn media_type(self) -> &'static str {
        match self {
            Encoding::Protobuf => "application/x-protobuf",
            Encoding::Json => "application/json",
        }
    }

    /// An `ExportLogsServiceResponse`, or that of another signal.
    pub fn success_body(self, signal: Signal, warnings: &Warnings) -> Vec<u8> {
        match (self, warnings.message()) {
            (Encoding::Protobuf, None) => Vec::new(),
            (Encoding::Protobuf, Some(message)) => {
                let (mut response, mut partial_success) = (Writer::default(), Writer::default());
                partial_success.number(1, warnings.rejected as i64);
                partial_success.text(2, &message);
                response.bytes(1, &partial_success.0);
                response.0
            }
            (Encoding::Json, None) => b"{}".to_vec(),
            (Encoding::Json, Some(message)) => {
                let count = match signal {
                    Signal::Logs => "rejectedLogRecords",
                    Signal::Metrics => "rejectedDataPoints",
                    Signal::Traces => "rejectedSpans",
                };
                let partial =
                    json!({ count: warnings.rejected.to_string(), "errorMessage": message });
                json!({ "partialSuccess": partial }).to_string().into_bytes()
            }
        }
    }

    /// A `google.rpc.Status`. OTLP does not use its code.
    pub fn error_body(self, error: &IngestError) -> Vec<u8> {
        if self == Encoding::Json {
            return json!({ "message": error.message }).to_string().into_bytes();
        }
        let mut status = Writer::default();
        status.text(2, &error.message);
        status.0
    }
}

/// Exporters retry only after 429, 502, 503 and 504.
pub(super) fn status(error: &IngestError) -> StatusCode {
    match error.status {
        StatusCode::REQUEST_TIMEOUT => StatusCode::SERVICE_UNAVAILABLE,
        status => status,
    }
}

/// For the fuzz target: the record values of a request, or None if it is invalid. A body that
/// starts with a brace is JSON.
pub fn otlp_rows(path: &str, body: &[u8], record_bytes: usize) -> Option<Vec<Vec<u8>>> {
    let (mut rows, limits) = (Vec::new(), Limits { record_bytes, request_bytes: 1 << 20 });
    let mut collect = |_: &[u8], value: &[u8]| {
        rows.push(value.to_vec());
        Ok(())
    };
    let encoding = if body.starts_with(b"{") { Encoding::Json } else { Encoding::Protobuf };
    flatten(Signal::of_path(path)?, encoding, body, limits, 1, &mut collect).ok()?;
    Some(rows)
}
