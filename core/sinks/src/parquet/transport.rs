//! Runs `object_store` over Wellhead's HTTP client, which refuses every host but its endpoint.

use crate::options::Options;
use crate::trust::http_client;
use data_encoding::BASE64;
use http_body_util::BodyExt;
use md5::{Digest, Md5};
use object_store::ClientOptions;
use object_store::client::{
    self, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use std::time::Duration;
use ureq::http::header::AUTHORIZATION;
use ureq::http::{Method, StatusCode};
use wellhead_base::{Code, Error, Result};
use wellhead_net::http::{HttpClient, HttpEndpoint};

/// A required option with a URL, without its trailing slash.
pub fn require_url<'a>(options: &mut Options<'a>, name: &'static str) -> Result<&'a str> {
    let url = options.require(name)?;
    let is_plain = url.bytes().all(|b| b.is_ascii_graphic() && !b"@?".contains(&b));
    if is_plain && HttpEndpoint::parse(url).is_ok() {
        return Ok(url.trim_end_matches('/'));
    }
    Err(Error::invalid_arg(format!("the {name} must be https://HOST or http://HOST")))
}

#[derive(Clone, Debug)]
pub struct Transport(HttpClient);

impl Transport {
    pub fn new(url: &str, ca_location: Option<&str>, timeout: Duration) -> Result<Transport> {
        let endpoint = HttpEndpoint::parse(url).map_err(Error::invalid_arg)?;
        http_client(&endpoint, ca_location, timeout).map(Transport)
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<client::HttpClient> {
        Ok(client::HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let body = request.body_mut().collect().await?.to_bytes();
        // Object Lock requires a checksum, and this is the one that all stores know.
        if request.method() == Method::PUT && !request.headers().contains_key("x-amz-copy-source") {
            let digest = BASE64.encode(&Md5::digest(&body)).parse().expect("Base64 is ASCII");
            request.headers_mut().insert("content-md5", digest);
        }
        // Container credentials without a token file.
        if request.headers().get(AUTHORIZATION).is_some_and(|token| token.is_empty()) {
            request.headers_mut().remove(AUTHORIZATION);
        }
        let client = self.0.clone();
        let mut response =
            tokio::task::spawn_blocking(move || client.execute(request.map(|_| &*body)))
                .await
                .map_err(|e| HttpError::new(HttpErrorKind::Unknown, e))?
                .map_err(|e| HttpError::new(HttpErrorKind::Interrupted, with_hint(e)))?;
        // In S3, 409 means "retry", but `object_store` takes it for an existing object.
        if response.status() == StatusCode::CONFLICT {
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        }
        let is_success = response.status().is_success();
        Ok(response.map(|body| if is_success { body.into() } else { summarize(&body).into() }))
    }
}

fn with_hint(error: Error) -> Error {
    if error.code != Code::SSL {
        return error;
    }
    let message = format!("{}; a sink trusts its connection's ssl.ca.location", error.message());
    Error::new(error.code, message)
}

/// The code and message of an error response, which the sink's owner sees. The other elements can
/// echo the request, including the operator's session token.
fn summarize(body: &[u8]) -> String {
    const CHARS_MAX: usize = 300;
    let xml = String::from_utf8_lossy(body);
    let element = |tag| xml.split_once(tag)?.1.split('<').next();
    let parts: Vec<&str> = ["<Code>", "<Message>"].into_iter().filter_map(element).collect();
    parts.join(": ").chars().take(CHARS_MAX).collect()
}
