//! Interprets a store's responses. `object_store` would take a missing bucket for a missing object,
//! a 409 for an existing one, and any web page for an empty listing.

use super::transport::Transport;
use object_store::ClientOptions;
use object_store::client::{
    self, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use std::fmt;
use std::time::Duration;
use ureq::http::header::IF_NONE_MATCH;
use ureq::http::{Method, StatusCode};
use wellhead_base::{Code, Error};

/// S3's largest object from one upload.
const OBJECT_BYTES_MAX: u64 = 5 << 30;
/// Delays the retry of a 429. Cloudflare R2 allows one write per name and second, and the check for
/// conditional writes makes two.
const RATE_LIMIT_BACKOFF: Duration = Duration::from_secs(1);

/// A transport that returns every unsuccessful response as a [`Rejection`].
#[derive(Clone, Debug)]
pub struct CheckedTransport(pub Transport);

impl HttpConnector for CheckedTransport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<client::HttpClient> {
        Ok(client::HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for CheckedTransport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let method = request.method().clone();
        let is_conditional = request.headers().contains_key(IF_NONE_MATCH);
        let is_listing = request.uri().query().is_some_and(|query| query.contains("list-type="));
        let is_download = method == Method::GET && !is_listing;
        let response = self.0.send(request, is_download.then_some(OBJECT_BYTES_MAX)).await?;
        let status = response.status();
        if status == StatusCode::TOO_MANY_REQUESTS {
            tokio::time::sleep(RATE_LIMIT_BACKOFF).await;
        }

        if !status.is_success() {
            let summary = summarize(response.body());
            let rejection = Rejection { method, is_conditional, status, summary };
            // `object_store` retries the first kind, and never the second.
            let kind = if rejection.is_transient() {
                HttpErrorKind::Request
            } else {
                HttpErrorKind::Unknown
            };
            return Err(HttpError::new(kind, rejection));
        }
        if is_listing && !is_complete_listing(response.body()) {
            let message = "the response is not a ListObjectsV2 result: check the endpoint";
            return Err(HttpError::new(HttpErrorKind::Decode, Error::new(Code::BAD_MSG, message)));
        }
        Ok(response.map(Into::into))
    }
}

/// An unsuccessful response.
#[derive(Debug)]
pub struct Rejection {
    method: Method,
    is_conditional: bool,
    status: StatusCode,
    summary: String,
}

impl Rejection {
    /// Whether the object is missing from a bucket that exists. A read requires S3's error code,
    /// because a misconfigured proxy also answers 404.
    pub fn is_missing(&self) -> bool {
        self.status == StatusCode::NOT_FOUND
            && (self.code() == "NoSuchKey" || self.code().is_empty() && self.method != Method::GET)
    }

    pub fn is_existing(&self) -> bool {
        [StatusCode::PRECONDITION_FAILED, StatusCode::NOT_MODIFIED].contains(&self.status)
    }

    pub fn is_beyond_end(&self) -> bool {
        self.status == StatusCode::RANGE_NOT_SATISFIABLE
    }

    pub fn to_error(&self) -> Error {
        let (code, advice) = match (self.status.as_u16(), self.code()) {
            (_, "RequestTimeTooSkewed") => (Code::AUTHENTICATION, "; correct this node's clock"),
            (_, "InvalidObjectState") => {
                (Code::FS, "; restore the object, and let no lifecycle rule archive objects")
            }
            (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken") => {
                (Code::AUTHENTICATION, "; check the connection's credentials and their permissions")
            }
            (_, "NoSuchBucket") => {
                (Code::FS, "; create the bucket, or correct the connection's url")
            }
            (501, _) if self.is_conditional => (
                Code::UNSUPPORTED_FEATURE,
                "; the store must support conditional writes (If-None-Match)",
            ),
            (300..=399, _) | (_, "AuthorizationHeaderMalformed") => {
                (Code::FS, "; check the connection's endpoint and region")
            }
            _ => (Code::FS, ""),
        };
        Error::new(code, format!("{self}{advice}"))
    }

    /// In S3, 409 means that a concurrent write has interfered, and a stalled upload gets 400.
    fn is_transient(&self) -> bool {
        matches!(self.status.as_u16(), 408 | 409 | 429 | 500 | 502..)
            || self.code() == "RequestTimeout"
    }

    fn code(&self) -> &str {
        self.summary.split(':').next().unwrap_or_default()
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the store answered {}", self.status)?;
        if self.summary.is_empty() { Ok(()) } else { write!(f, " ({})", self.summary) }
    }
}

impl std::error::Error for Rejection {}

/// The code and message of an error response, which a sink's owner sees. The other elements can
/// echo the request, including the operator's session token.
pub fn summarize(body: &[u8]) -> String {
    const CHARS_MAX: usize = 300;
    let xml = String::from_utf8_lossy(body);
    let element = |tag| xml.split_once(tag)?.1.split('<').next();
    let parts: Vec<&str> = ["<Code>", "<Message>"].into_iter().filter_map(element).collect();
    parts.join(": ").chars().take(CHARS_MAX).collect()
}

/// A store that knows only the first version of the API truncates a page without a token.
fn is_complete_listing(body: &[u8]) -> bool {
    let xml = String::from_utf8_lossy(body);
    xml.contains("<ListBucket")
        && (!xml.contains("<IsTruncated>true") || xml.contains("<NextContinuationToken>"))
}
