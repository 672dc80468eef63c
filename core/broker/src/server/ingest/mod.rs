//! HTTP ingest of JSON and OTLP. The receiving node authenticates, authorizes and throttles a
//! request, validates all its records, and only then produces them, with its own credentials.

mod batcher;
mod compression;
mod error;
mod json;
mod memory;
mod otlp;
mod params;
mod parsers;
mod topics;
mod writer;

use crate::authentication::{AuthError, http_request};
use crate::config::Listener;
use crate::network::http;
use crate::node::{Node, StaleMetadata};
use crate::security::authorizer::RequestAuthorizer;
use crate::security::quotas::{Quota, QuotaType};
use batcher::{Batcher, Batches, TopicLayout};
use bytes::Bytes;
use error::{IngestError, IngestResult, Warnings};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::header::{ALLOW, HeaderValue, RETRY_AFTER};
use hyper::{Request, StatusCode};
use memory::{Buffer, Reservation};
use otlp::Signal;
pub use otlp::otlp_rows;
use params::Params;
use parsers::Parsers;
use serde_json::{Value, json};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use wellhead_auth::acl::Operation;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Result};
use wellhead_net::http::server::{HttpPeer, HttpService, Response, response};
use wellhead_net::task::Task;
use wellhead_net::{Endpoint, Peer};
use wellhead_state::image::Topic;
use writer::Writer;

const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the body of a rejected request is read and discarded.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// A JSON array may have this multiple of `wellhead.ingest.max.bytes`: Vector sends up to 10 MB.
const ARRAY_SIZE_FACTOR: usize = 2;
const WARNING_INTERVAL_MS: i64 = 10_000;
const THROTTLE_MAX: Duration = Duration::from_secs(5);
/// The client id that quotas match.
const CLIENT_ID: &str = "http-ingest";

/// Serves the listener until the task is aborted.
pub fn listen(node: &Arc<Node>, listener: &Listener) -> Result<(SocketAddr, Task<()>)> {
    let body_bytes_max = node.config.int("wellhead.ingest.max.bytes") as usize;
    let buffer = Buffer::new(body_bytes_max);
    let ingest = Arc::new(Ingest {
        node: node.clone(),
        requires_auth: listener.protocol.sasl,
        body_bytes_max,
        parsers: Parsers::start(buffer.parsers)?,
        buffer,
        writer: Writer::default(),
        next_warning_ms: AtomicI64::new(i64::MIN),
    });
    let service = HttpService::new(
        "HTTP ingest",
        node.certificate_of(listener),
        Box::new(move |request| Box::pin(ingest.clone().respond(request))),
    );
    http::listen(&node.runtime, listener, service)
}

/// One listener's state.
struct Ingest {
    node: Arc<Node>,
    requires_auth: bool,
    body_bytes_max: usize,
    buffer: Arc<Buffer>,
    parsers: Parsers,
    writer: Writer,
    next_warning_ms: AtomicI64,
}

/// An authenticated client.
struct Client {
    authorizer: RequestAuthorizer,
    byte_quota: Option<Quota>,
    time_quota: Option<Quota>,
}

impl Ingest {
    async fn respond(self: Arc<Self>, mut request: Request<Incoming>) -> Response {
        let otlp_encoding = Signal::of_path(request.uri().path())
            .map(|_| otlp::Encoding::of(request.headers()).unwrap_or_default());
        let (status, body) = match (self.handle(&mut request).await, otlp_encoding) {
            (Ok(body), _) => (StatusCode::OK, body),
            (Err(error), Some(encoding)) => (otlp::status(&error), encoding.error_body(&error)),
            (Err(error), None) => (error.status, json_body(&error.to_json())),
        };
        // Closing a socket with unread bytes resets it, and the client would miss the response.
        let drain = async { while let Some(Ok(_)) = request.body_mut().frame().await {} };
        let _ = timeout(DRAIN_TIMEOUT, drain).await;
        *self.node.meters.ingest_responses.lock().entry(status.as_str().into()).or_default() += 1;
        let media_type = otlp_encoding.map_or("application/json", otlp::Encoding::media_type);
        let mut response = response(status, body, media_type);
        let headers = response.headers_mut();
        match status {
            StatusCode::UNAUTHORIZED => http_request::challenge(&self.node, "ingest", headers),
            StatusCode::METHOD_NOT_ALLOWED => {
                headers.insert(ALLOW, HeaderValue::from_static("POST"));
            }
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
                headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
            }
            _ => {}
        }
        response
    }

    async fn handle(&self, request: &mut Request<Incoming>) -> IngestResult<Vec<u8>> {
        params::check_request(request)?;
        let (node, client) = (&self.node, self.authenticate(request).await?);
        throttle(client.time_quota.as_ref(), 0).await?;
        let params = Params::read(request, node.dirs.cluster_id())?;
        let path = request.uri().path().to_owned();
        if let Some(topic) = path.strip_prefix("/topics/").or(params.signal.map(Signal::topic)) {
            return self.produce(&client, topic, &params, request.body_mut()).await;
        }
        if path != "/producers" {
            return Err(IngestError::invalid(params::ROUTES).with_status(StatusCode::NOT_FOUND));
        }
        if !client.authorizer.permits_any_topic(Operation::Write) {
            return Err(IngestError::denied("Write on a topic"));
        }
        let id = node.transactions.next_producer_id().await?;
        Ok(json_body(&json!({ "producer": params::producer_token(id, node.dirs.cluster_id()) })))
    }

    async fn authenticate(&self, request: &Request<Incoming>) -> IngestResult<Client> {
        let node = &self.node;
        let authenticated = http_request::authenticate(node, request, self.requires_auth).await;
        let (principal, authorizer) = authenticated.map_err(|error| match error {
            AuthError::Stale => IngestError::unavailable(StaleMetadata::MESSAGE),
            AuthError::Rejected { message, .. } => {
                IngestError::new(Code::SASL_AUTHENTICATION_FAILED, message)
            }
        })?;
        let host = request.extensions().get::<HttpPeer>().map(|client| client.address);
        let endpoint = Endpoint::Tcp((host.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), 0).into());
        let peer = Peer::new(0, endpoint.clone(), endpoint, 0);
        peer.set_principal(principal);
        while let Some(pause) = node.probation_delay(&peer) {
            sleep(pause).await;
        }
        if node.stopping() || !node.is_current(&node.metadata.image()) {
            return Err(IngestError::unavailable(
                "this node is starting or stopping; retry on any node",
            ));
        }
        let quota = |kind| node.quota(&peer, CLIENT_ID, kind);
        Ok(Client {
            authorizer,
            byte_quota: quota(QuotaType::Produce),
            time_quota: quota(QuotaType::Request),
        })
    }

    async fn produce(
        &self,
        client: &Client,
        name: &str,
        params: &Params,
        body: &mut Incoming,
    ) -> IngestResult<Vec<u8>> {
        let existing = topics::writable(&self.node, &client.authorizer, name)?;
        let (body, mut memory) =
            timeout(BODY_TIMEOUT, self.read_body(body, self.read_limit(params))).await.map_err(
                |_| {
                    let reason =
                        format!("the body did not arrive within {} s", BODY_TIMEOUT.as_secs());
                    IngestError::new(Code::REQUEST_TIMED_OUT, reason)
                        .with_status(StatusCode::REQUEST_TIMEOUT)
                },
            )??;

        let topic = if let Some(topic) = existing {
            topic
        } else {
            // A bad request must not create the topic.
            (_, _, memory) = self.encode(client, None, params, body.clone(), memory).await?;
            memory.shrink_to(body.len());
            topics::create(&self.node, name).await?
        };

        let (batches, warnings, mut memory) =
            self.encode(client, Some(&topic), params, body, memory).await?;
        let bytes = batches.values().flatten().map(|batch| batch.bytes.len()).sum();
        memory.shrink_to(bytes);
        throttle(client.byte_quota.as_ref(), bytes).await?;
        if let Some(signal) = params.signal {
            topics::store_schema(&self.node, signal).await;
        }

        let offsets = self.writer.write(&self.node, &topic, batches, params.producer).await?;
        let records: i32 = offsets.iter().map(|range| range.records).sum();
        self.report(name, records as u64, &warnings);
        if let Some(signal) = params.signal {
            return Ok(params.otlp_encoding.success_body(signal, &warnings));
        }

        let mut response = json!({ "records": records, "offsets": offsets });
        if let Some(message) = warnings.message() {
            response["rejected"] = warnings.rejected.into();
            response["warning"] = message.into();
        }
        Ok(json_body(&response))
    }

    /// Counts and logs a request's outcome, since most senders ignore the body of a 200 response.
    fn report(&self, topic: &str, records: u64, warnings: &Warnings) {
        let Warnings { repaired, rejected, .. } = *warnings;
        let counts =
            [("written", records - repaired), ("repaired", repaired), ("rejected", rejected)];
        for (outcome, count) in counts {
            *self.node.meters.ingest_records.lock().entry(outcome).or_default() += count;
        }
        let now_ms = self.node.clock.mono_ms();
        if let Some(message) = warnings.message()
            && now_ms >= self.next_warning_ms.load(Relaxed)
        {
            self.next_warning_ms.store(now_ms + WARNING_INTERVAL_MS, Relaxed);
            tracing::warn!("HTTP ingest into {topic}: {message}");
        }
    }

    fn read_limit(&self, params: &Params) -> usize {
        let may_be_array = !params.is_json_lines && params.signal.is_none();
        self.body_bytes_max * if may_be_array { ARRAY_SIZE_FACTOR } else { 1 }
    }

    /// Reserves memory as bytes arrive, so that a stalled client holds only what it has sent.
    async fn read_body(
        &self,
        body: &mut Incoming,
        bytes_max: usize,
    ) -> IngestResult<(Bytes, Reservation)> {
        let (mut bytes, mut memory) = (Vec::new(), self.buffer.reservation());
        while body.size_hint().lower().saturating_add(bytes.len() as u64) <= bytes_max as u64 {
            let Some(frame) = body.frame().await else {
                return Ok((bytes.into_boxed_slice().into(), memory));
            };
            let frame = frame.map_err(|e| IngestError::invalid(format!("incomplete body: {e}")))?;
            if let Some(data) = frame.data_ref() {
                memory.grow(data.len())?;
                bytes.extend_from_slice(data);
            }
        }
        Err(IngestError::body_too_large(bytes_max))
    }

    /// Without a topic, it applies the defaults of a new one. `memory` grows by the batches.
    async fn encode(
        &self,
        client: &Client,
        topic: Option<&Topic>,
        params: &Params,
        body: Bytes,
        mut memory: Reservation,
    ) -> IngestResult<(Batches, Warnings, Reservation)> {
        let node = &self.node;
        let config = crate::config::log_config(&node.config, &node.metadata.image(), topic);
        let layout = TopicLayout {
            partitions: topic.map_or_else(
                || node.config.int("num.partitions") as u32,
                |t| t.partitions.len() as u32,
            ),
            batch_bytes_max: config.max_message_bytes.min(config.segment_bytes) as usize,
            compacted: config.cleanup.compact,
            key_placement: config.key_placement,
        };

        let (params, quota, bytes_max) =
            (params.clone(), client.time_quota.clone(), self.body_bytes_max);
        let (read_limit, flattened_bytes_max) =
            (self.read_limit(&params), self.buffer.flattened_bytes_max);
        let (clock, rng) = (node.clock.clone(), Rng::seeded(node.rng.lock().next_u64()));

        let encoded = self.parsers.run(move || {
            let start_us = clock.mono_us();
            let batches = params.encoding.decode(body, read_limit).and_then(|body| {
                if body.len() > bytes_max && !body.trim_ascii_start().starts_with(b"[") {
                    return Err(IngestError::body_too_large(bytes_max));
                }
                let now_ms = clock.wall_ms();
                let batcher = Batcher::new(&params, layout, now_ms, rng, &mut memory)?;
                to_batches(&body, &params, batcher, flattened_bytes_max, now_ms)
            });
            if let Some(quota) = quota {
                quota.charge((clock.mono_us() - start_us) as f64);
            }
            batches.map(|(batches, warnings)| (batches, warnings, memory))
        });
        encoded.await
    }
}

fn to_batches(
    body: &[u8],
    params: &Params,
    mut batcher: Batcher<'_>,
    flattened_bytes_max: usize,
    now_ms: i64,
) -> IngestResult<(Batches, Warnings)> {
    let warnings = if let Some(signal) = params.signal {
        let limits = otlp::Limits {
            record_bytes: batcher.record_bytes_max(),
            request_bytes: flattened_bytes_max,
        };
        let mut append = |key: &[u8], value: &[u8]| batcher.append(Some(key), value);
        otlp::flatten(signal, params.otlp_encoding, body, limits, now_ms, &mut append)?
    } else {
        json::split(body, params, &mut batcher)?
    };
    Ok((batcher.finish()?, warnings))
}

fn json_body(value: &Value) -> Vec<u8> {
    format!("{value}\n").into_bytes()
}

/// Charges the quota, and waits until earlier requests are paid for.
async fn throttle(quota: Option<&Quota>, amount: usize) -> IngestResult<()> {
    let Some(quota) = quota else { return Ok(()) };
    let reason = "the user's quota is exhausted, and nothing was written; retry later";
    let wait = quota.reserve(amount as f64, THROTTLE_MAX);
    sleep(wait.ok_or_else(|| IngestError::new(Code::THROTTLING_QUOTA_EXCEEDED, reason))?).await;
    Ok(())
}
