//! A webhook connection, and its requests with Standard Webhooks signatures.
//!
//! The URL's path is often a secret, and a response may echo it. So no error quotes either.

use super::backoff::Backoff;
use super::delivery::{BodyFormat, Endpoint, Response, WebhookTarget};
use super::offsets::OffsetsTopic;
use crate::io::Io;
use crate::policy::{BACKOFF_MAX_MS, BACKOFF_MIN_MS, Policy, WriteMode};
use crate::relation::Relation;
use crate::target::{Connection, Destination, Environment, Target};
use data_encoding::{BASE64, BASE64_NOPAD};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use ureq::http::header::{CONTENT_TYPE, RETRY_AFTER};
use ureq::http::{HeaderMap, HeaderName, HeaderValue, Request, Uri};
use wellhead_base::env::{Clock, Rng, SystemClock};
use wellhead_base::{Code, Error, Result};
use wellhead_bucket::options::Options;
use wellhead_expr::calendar::DAY_MS;
use wellhead_expr::expr::parse_duration;
use wellhead_net::http::trust::http_client;
use wellhead_net::http::{HttpClient, HttpEndpoint};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const BATCH_ROWS_MAX: usize = 10_000;
const RESERVED_HEADERS: [&str; 5] =
    ["content-length", "transfer-encoding", "webhook-id", "webhook-timestamp", "webhook-signature"];

#[derive(Clone)]
pub struct Webhook {
    endpoint: HttpEndpoint,
    uri: Uri,
    headers: HeaderMap,
    /// Several during a rotation.
    keys: Vec<Vec<u8>>,
    ca_location: Option<String>,
}

impl Webhook {
    pub fn parse(url: &str, options: &mut Options<'_>) -> Result<Webhook> {
        let has_no_user = |uri: &Uri| uri.authority().is_some_and(|a| !a.as_str().contains('@'));
        let uri = url.parse().ok().filter(has_no_user);
        let (endpoint, uri) = HttpEndpoint::parse(url).ok().zip(uri).ok_or_else(|| {
            Error::invalid_arg(
                "the url must be https://HOST/PATH; credentials belong in header.Authorization",
            )
        })?;
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        for (name, value) in options.with_prefix("header.") {
            let invalid = || Error::invalid_arg(format!("header.{name} is invalid or reserved"));
            let parsed = name.parse::<HeaderName>().ok();
            let parsed = parsed.filter(|name| !RESERVED_HEADERS.contains(&name.as_str()));
            headers.insert(parsed.ok_or_else(invalid)?, value.parse().map_err(|_| invalid())?);
        }
        let secrets = options.get("secret").into_iter().flat_map(|list| list.split(';'));
        let keys = secrets.map(parse_secret).collect::<Result<_>>()?;
        let ca_location = options.get("ssl.ca.location").map(str::to_owned);
        Ok(Webhook { endpoint, uri, headers, keys, ca_location })
    }

    fn request(&self, id: &str, now_s: i64, body: &[u8]) -> Result<Request<()>> {
        let mut request =
            Request::post(&self.uri).header("webhook-id", id).header("webhook-timestamp", now_s);
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        if !self.keys.is_empty() {
            let signatures: Vec<_> = self.keys.iter().map(|k| sign(k, id, now_s, body)).collect();
            request = request.header("webhook-signature", signatures.join(" "));
        }
        request.body(()).map_err(|e| Error::invalid_arg(format!("invalid webhook request: {e}")))
    }
}

impl Connection for Webhook {
    fn destination(
        &self,
        options: &mut Options<'_>,
        source: &Relation,
    ) -> Result<Arc<dyn Destination>> {
        let batch = options.parse("batch", &format!("from 1 to {BATCH_ROWS_MAX}"), |text| {
            text.parse().ok().filter(|rows| (1..=BATCH_ROWS_MAX).contains(rows))
        })?;
        let backoff_max_ms =
            options.parse("max_backoff", "a duration from '100 ms' to '1 day'", |text| {
                parse_duration(text).ok().filter(|ms| (BACKOFF_MIN_MS..=DAY_MS).contains(ms))
            })?;
        Ok(Arc::new(Subscription {
            webhook: self.clone(),
            topic: source.schema.topic.clone(),
            format: BodyFormat::new(&source.columns()?, batch.is_some())?,
            rows_max: batch.unwrap_or(1),
            backoff_max_ms: backoff_max_ms.unwrap_or(BACKOFF_MAX_MS),
        }))
    }
}

struct Subscription {
    webhook: Webhook,
    topic: String,
    format: BodyFormat,
    rows_max: usize,
    backoff_max_ms: i64,
}

impl Destination for Subscription {
    fn default_policy(&self) -> Policy {
        let mode = WriteMode::Send { rows_max: self.rows_max };
        Policy { mode, commit_interval_ms: 100, commit_bytes: usize::MAX, ..Policy::default() }
    }

    fn target(&self, io: Io, rng: Rng, _: &Policy, environment: &Environment) -> Box<dyn Target> {
        let sender = Sender { io, webhook: self.webhook.clone(), client: None };
        let offsets = OffsetsTopic::new(environment, &self.topic);
        let (format, backoff) = (self.format.clone(), Backoff::new(rng, self.backoff_max_ms));
        Box::new(WebhookTarget::new(Box::new(sender), Box::new(offsets), format, backoff))
    }
}

impl fmt::Display for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "webhook (from topic {})", self.topic)
    }
}

struct Sender {
    io: Io,
    webhook: Webhook,
    /// Dropped at any error, so that a renewed CA file is read.
    client: Option<HttpClient>,
}

impl Endpoint for Sender {
    fn post(&mut self, id: &str, body: Vec<u8>) -> Result<Response> {
        let Webhook { endpoint, ca_location, .. } = &self.webhook;
        let client = match self.client.take() {
            Some(client) => client,
            None => http_client(endpoint, ca_location.as_deref(), REQUEST_TIMEOUT)?,
        };
        let now_ms = SystemClock::default().wall_ms();
        let request = self.webhook.request(id, now_ms / 1000, &body)?;
        let send = move || client.execute(request.map(|()| &body[..])).map(|r| (client, r));
        let sent =
            self.io.run(2 * REQUEST_TIMEOUT, async { tokio::task::spawn_blocking(send).await });
        let (client, response) = sent?
            .map_err(|e| Error::new(Code::FAIL, e.to_string()))?
            .map_err(|e| Error::new(e.code, format!("the webhook failed: {}", e.message())))?;
        self.client = Some(client);
        let retry_after = response.headers().get(RETRY_AFTER).and_then(|v| v.to_str().ok());
        let retry_after_ms = retry_after.and_then(|text| parse_retry_after(text, now_ms));
        Ok(Response {
            status: response.status().as_u16(),
            retry_after_ms: retry_after_ms.unwrap_or(0),
        })
    }
}

fn parse_secret(text: &str) -> Result<Vec<u8>> {
    let encoded = text.trim().trim_start_matches("whsec_").trim_end_matches('=');
    BASE64_NOPAD.decode(encoded.as_bytes()).ok().filter(|key| !key.is_empty()).ok_or_else(|| {
        Error::invalid_arg("the secret must be whsec_ and Base64, as of `openssl rand -base64 32`")
    })
}

fn sign(key: &[u8], id: &str, now_s: i64, body: &[u8]) -> String {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
    let tag = mac.chain_update(format!("{id}.{now_s}.")).chain_update(body).finalize();
    format!("v1,{}", BASE64.encode(&tag.into_bytes()))
}

/// The delay of a `Retry-After` header, which has seconds or a date.
fn parse_retry_after(text: &str, now_ms: i64) -> Option<i64> {
    match text.parse::<i64>() {
        Ok(seconds) => Some(seconds.saturating_mul(1000)),
        Err(_) => {
            Some(chrono::DateTime::parse_from_rfc2822(text).ok()?.timestamp_millis() - now_ms)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        assert_eq!(parse_retry_after("7", 1_000), Some(7_000));
        assert_eq!(parse_retry_after("Thu, 01 Jan 1970 00:01:00 GMT", 1_000), Some(59_000));
        assert_eq!(parse_retry_after("soon", 1_000), None);
    }
}
