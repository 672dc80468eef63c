//! The headers and query parameters of an ingest request.

use super::error::{IngestError, IngestResult};
use crate::network::http::media_type;
use hyper::header::{CONTENT_ENCODING, ORIGIN};
use hyper::{HeaderMap, Method, Request, StatusCode};
use percent_encoding::percent_decode_str;
use wellhead_record::crc32c;
use wellhead_record::partitioner::Partitioner;

/// A browser sends none of these to another origin without a CORS preflight.
const MEDIA_TYPES: [&str; 4] =
    ["application/x-ndjson", "application/ndjson", "application/jsonl", "application/json"];

#[derive(Debug, Clone, Default)]
pub(super) struct Params {
    pub gzip: bool,
    /// The top-level field that becomes the record key.
    pub key: Option<String>,
    pub partition: Option<i32>,
    pub partitioner: Option<Partitioner>,
    /// The producer id and the first sequence number.
    pub producer: Option<(i64, i32)>,
}

impl Params {
    pub fn read<B>(request: &Request<B>, cluster_id: &str) -> IngestResult<Params> {
        let mut params = Params { gzip: is_gzip(request.headers())?, ..Params::default() };
        let (mut producer, mut sequence) = (None, None);
        for pair in request.uri().query().unwrap_or("").split('&').filter(|p| !p.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value =
                percent_decode_str(&value.replace('+', " ")).decode_utf8_lossy().into_owned();
            let bad = |expected| IngestError::invalid(format!("{pair}: expected {expected}"));
            let repeated = match name {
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
                _ => return Err(bad("key, partition, partitioner, producer or sequence")),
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
        Ok(params)
    }
}

/// The checksum rejects made-up ids, whose records could pass for another producer's duplicates.
pub(super) fn producer_token(id: i64, cluster_id: &str) -> String {
    format!("{id}-{:08x}", crc32c(format!("{cluster_id}/{id}").as_bytes()))
}

/// Accepts only a POST of JSON that no web page has sent. This listener serves no pages, so every
/// origin is foreign, even one whose name resolves to it.
pub(super) fn check_request<B>(request: &Request<B>) -> IngestResult<()> {
    let (status, reason) = if request.headers().contains_key(ORIGIN) {
        (StatusCode::FORBIDDEN, "web pages may not post here: send the records from a server")
    } else if request.method() != Method::POST {
        (StatusCode::METHOD_NOT_ALLOWED, "use POST /topics/NAME")
    } else if !MEDIA_TYPES.contains(&&*media_type(request.headers())) {
        (StatusCode::UNSUPPORTED_MEDIA_TYPE, "send Content-Type: application/x-ndjson")
    } else {
        return Ok(());
    };
    Err(IngestError::invalid(reason).with_status(status))
}

fn is_gzip(headers: &HeaderMap) -> IngestResult<bool> {
    match headers
        .get(CONTENT_ENCODING)
        .map(|value| value.as_bytes().to_ascii_lowercase())
        .as_deref()
    {
        None | Some(b"" | b"identity") => Ok(false),
        Some(b"gzip" | b"x-gzip") => Ok(true),
        Some(_) => Err(IngestError::invalid("the only supported Content-Encoding is gzip")
            .with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE)),
    }
}
