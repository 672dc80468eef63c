//! The headers and query parameters of an ingest request.

use super::compression::ContentEncoding;
use super::error::{IngestError, IngestResult};
use super::otlp::{self, Signal};
use hyper::header::{CONTENT_TYPE, HeaderMap, ORIGIN};
use hyper::{Method, Request, StatusCode};
use percent_encoding::{percent_decode, percent_decode_str};
use wellhead_net::http::server::media_type;
use wellhead_record::crc32c;
use wellhead_record::partitioner::Partitioner;

pub(super) const ROUTES: &str =
    "use POST /topics/NAME, /producers, /v1/logs, /v1/metrics or /v1/traces";
const JSON_LINES: [&str; 3] = ["application/x-ndjson", "application/ndjson", "application/jsonl"];
const CLOUD_EVENT: &str = "application/cloudevents+json";
const CLOUD_EVENT_BATCH: &str = "application/cloudevents-batch+json";

#[derive(Debug, Clone, Default)]
pub(super) struct Params {
    pub encoding: ContentEncoding,
    /// None unless the request is OTLP.
    pub signal: Option<Signal>,
    pub otlp_encoding: otlp::Encoding,
    pub is_json_lines: bool,
    /// An invalid record is counted, instead of failing the request.
    pub skips_invalid: bool,
    /// The top-level field that becomes the record key.
    pub key: Option<String>,
    pub partition: Option<i32>,
    pub partitioner: Option<Partitioner>,
    /// The producer id and the first sequence number.
    pub producer: Option<(i64, i32)>,
    /// The headers of every record, which make it a CloudEvent.
    pub headers: Vec<(String, Vec<u8>)>,
    /// The body is the data of one CloudEvent in binary mode.
    pub is_one_event: bool,
}

impl Params {
    pub fn read<B>(request: &Request<B>, cluster_id: &str) -> IngestResult<Params> {
        let mut params = Params {
            encoding: ContentEncoding::of(request.headers())?,
            signal: Signal::of_path(request.uri().path()),
            otlp_encoding: otlp::Encoding::of(request.headers()).unwrap_or_default(),
            is_json_lines: JSON_LINES.contains(&&*media_type(request.headers())),
            ..Params::default()
        };

        if params.signal.is_none() {
            params.read_cloud_event(request.headers());
        }

        let (mut producer, mut sequence) = (None, None);
        for pair in request.uri().query().unwrap_or("").split('&').filter(|p| !p.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value =
                percent_decode_str(&value.replace('+', " ")).decode_utf8_lossy().into_owned();
            let bad = |expected| IngestError::invalid(format!("{pair}: expected {expected}"));
            let repeated = match name {
                _ if params.signal.is_some() => return Err(bad("no parameters for OTLP")),
                "on_error" if value == "skip" => std::mem::replace(&mut params.skips_invalid, true),
                "key" => params.key.replace(value).is_some(),
                "partition" => {
                    let index = value.parse().map_err(|_| bad("a partition number"))?;
                    params.partition.replace(index).is_some()
                }
                "partitioner" => {
                    let known = Partitioner::parse(&value)
                        .ok_or_else(|| bad("a producer's partitioner, such as murmur2_random"))?;
                    params.partitioner.replace(known).is_some()
                }
                "producer" => {
                    let id = value.split_once('-').and_then(|(id, _)| id.parse().ok());
                    let id = id.filter(|id| producer_token(*id, cluster_id) == value);
                    producer
                        .replace(id.ok_or_else(|| bad("a value from POST /producers"))?)
                        .is_some()
                }
                "sequence" => {
                    let count: u64 = value.parse().map_err(|_| bad("a number of records"))?;
                    sequence.replace(count as i32 & i32::MAX).is_some()
                }
                _ => {
                    return Err(bad(
                        "key, on_error=skip, partition, partitioner, producer or sequence",
                    ));
                }
            };
            if repeated {
                return Err(bad("this parameter only once"));
            }
        }

        params.producer = producer.zip(sequence).filter(|_| params.partition.is_some());
        if params.producer.is_none() && (producer.is_some() || sequence.is_some()) {
            return Err(IngestError::invalid(
                "an idempotent request needs all of producer, sequence and partition",
            ));
        }
        if params.producer.is_some() && params.skips_invalid {
            return Err(IngestError::invalid("an idempotent request is atomic: remove on_error"));
        }
        Ok(params)
    }

    /// Translates CloudEvents' HTTP binding to its Kafka binding.
    fn read_cloud_event(&mut self, headers: &HeaderMap) {
        if [CLOUD_EVENT, CLOUD_EVENT_BATCH].contains(&&*media_type(headers)) {
            self.headers.push((CONTENT_TYPE.to_string(), CLOUD_EVENT.into()));
            return;
        }
        for (name, value) in headers {
            if let Some(attribute) = name.as_str().strip_prefix("ce-") {
                let text = percent_decode(&unquote(value.as_bytes())).collect();
                self.headers.push((format!("ce_{attribute}"), text));
            }
        }
        self.is_one_event = !self.headers.is_empty();
        if let Some(content_type) = headers.get(CONTENT_TYPE).filter(|_| self.is_one_event) {
            self.headers.push((CONTENT_TYPE.to_string(), content_type.as_bytes().to_vec()));
        }
    }
}

/// The content of a quoted string (RFC 9110, section 5.6.4), or else the value itself.
fn unquote(value: &[u8]) -> Vec<u8> {
    let [b'"', quoted @ .., b'"'] = value else { return value.to_vec() };
    let mut bytes = quoted.iter().copied();
    std::iter::from_fn(|| {
        bytes.next().and_then(|b| if b == b'\\' { bytes.next() } else { Some(b) })
    })
    .collect()
}

/// The checksum rejects made-up ids, whose records could pass for another producer's duplicates.
pub(super) fn producer_token(id: i64, cluster_id: &str) -> String {
    format!("{id}-{:08x}", crc32c(format!("{cluster_id}/{id}").as_bytes()))
}

/// Accepts only a POST that no web page has sent. This listener serves no pages, so every origin is
/// foreign, even one whose name resolves to it. A browser sends none of the accepted media types to
/// another origin without a CORS preflight.
pub(super) fn check_request<B>(request: &Request<B>) -> IngestResult<()> {
    let media_type = media_type(request.headers());
    let is_otlp = Signal::of_path(request.uri().path()).is_some();
    let (status, reason) = if request.headers().contains_key(ORIGIN) {
        (StatusCode::FORBIDDEN, "web pages may not post here: send the records from a server")
    } else if request.method() != Method::POST {
        (StatusCode::METHOD_NOT_ALLOWED, ROUTES)
    } else if is_otlp && otlp::Encoding::of(request.headers()).is_none() {
        let reason = "send OTLP as application/x-protobuf or application/json: set \
                      OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf";
        (StatusCode::UNSUPPORTED_MEDIA_TYPE, reason)
    } else if !is_otlp && !is_json(&media_type) {
        let reason = "send Content-Type: application/x-ndjson or application/json. OTLP goes to \
                      /v1/logs, /v1/metrics or /v1/traces";
        (StatusCode::UNSUPPORTED_MEDIA_TYPE, reason)
    } else {
        return Ok(());
    };
    Err(IngestError::invalid(reason).with_status(status))
}

fn is_json(media_type: &str) -> bool {
    let subtype = media_type.strip_prefix("application/").unwrap_or_default();
    let is_token = subtype.bytes().all(|b| b.is_ascii_alphanumeric() || b".+-".contains(&b));
    subtype == "json" || is_token && subtype.ends_with("+json") || JSON_LINES.contains(&media_type)
}
