//! Runs `object_store` over Wellhead's HTTP client, which refuses every host but its endpoint.

use super::buffers::BufferPool;
use super::responses::summarize;
use crate::blocking::Threads;
use crate::options::Options;
use crate::progress::Progress;
use bytes::Bytes;
use data_encoding::BASE64;
use http_body_util::BodyExt;
use md5::{Digest, Md5};
use object_store::ClientOptions;
use object_store::client::{
    self, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use std::sync::{Arc, Weak};
use std::time::Duration;
use ureq::http::header::{AUTHORIZATION, EXPECT};
use ureq::http::{HeaderValue, Method, Response};
use wellhead_base::{Code, Error, Result};
use wellhead_net::http::socket::{Observer, observe};
use wellhead_net::http::trust::http_client;
use wellhead_net::http::{HttpClient, HttpEndpoint};

/// A larger upload waits for the store's consent. Otherwise a store that rejects it closes the
/// connection during the upload, and its reason is lost.
const EAGER_UPLOAD_BYTES_MAX: usize = 1 << 20;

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
pub struct Transport {
    client: HttpClient,
    threads: Threads,
    buffers: BufferPool,
}

impl Transport {
    pub fn new(
        url: &str,
        ca_location: Option<&str>,
        timeout: Option<Duration>,
        threads: &Threads,
    ) -> Result<Transport> {
        let endpoint = HttpEndpoint::parse(url).map_err(Error::invalid_arg)?;
        let client = http_client(&endpoint, ca_location, timeout)?;
        Ok(Transport { client, threads: threads.clone(), buffers: BufferPool::default() })
    }

    /// `bytes_max` replaces the client's limit for the body of a successful response. Dropping the
    /// future aborts the request.
    pub async fn send(
        &self,
        mut request: HttpRequest,
        bytes_max: Option<u64>,
    ) -> Result<Response<Bytes>, HttpError> {
        let body = request.body_mut().collect().await?.to_bytes();
        let (client, buffers) = (self.client.clone(), self.buffers.clone());
        let (progress, caller) = (Progress::current(), Arc::new(()));
        let observer = CallObserver { progress: progress.clone(), caller: Arc::downgrade(&caller) };

        let send = move || {
            let is_upload = request.method() == Method::PUT
                && !request.headers().contains_key("x-amz-copy-source");
            let headers = request.headers_mut();
            // Object Lock requires a checksum, and this is the one that all stores know.
            if is_upload {
                headers.insert("content-md5", content_md5(&body, &progress));
            }
            if body.len() > EAGER_UPLOAD_BYTES_MAX {
                headers.insert(EXPECT, HeaderValue::from_static("100-continue"));
            }
            // Container credentials without a token file.
            if headers.get(AUTHORIZATION).is_some_and(HeaderValue::is_empty) {
                headers.remove(AUTHORIZATION);
            }

            let request = request.map(|_| &*body);
            let response = observe(observer, || match bytes_max {
                Some(bytes_max) => client.download(request, bytes_max, &|len| buffers.take(len)),
                None => client.execute(request),
            });
            Ok(response?.map(|body| buffers.share(body)))
        };

        let response = self.threads.run(send).await;
        response.map_err(|e| HttpError::new(HttpErrorKind::Interrupted, with_hint(e)))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<client::HttpClient> {
        Ok(client::HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = self.send(request, None).await?;
        let is_success = response.status().is_success();
        Ok(response.map(|body| if is_success { body.into() } else { summarize(&body).into() }))
    }
}

struct CallObserver {
    progress: Arc<Progress>,
    /// Lives as long as the future that waits for the response.
    caller: Weak<()>,
}

impl Observer for CallObserver {
    fn on_progress(&self, bytes: usize) {
        self.progress.add_bytes(bytes as u64);
    }

    fn is_abandoned(&self) -> bool {
        self.caller.strong_count() == 0
    }
}

/// Hashing counts as progress: on a busy node, a thread of low priority may need long for it.
fn content_md5(body: &[u8], progress: &Progress) -> HeaderValue {
    let mut md5 = Md5::new();
    for piece in body.chunks(1 << 20) {
        md5.update(piece);
        progress.keep_alive();
    }
    BASE64.encode(&md5.finalize()).parse().expect("Base64 is ASCII")
}

fn with_hint(error: Error) -> Error {
    if error.code != Code::SSL {
        return error;
    }
    let message = format!("{}; a connection trusts its ssl.ca.location", error.message());
    Error::new(error.code, message)
}
