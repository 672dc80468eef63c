//! A blocking HTTP client for schema registries and identity providers, over `ureq`.
//!
//! This module sets the policy: limits, redirects, proxies and credentials in URLs.

#[cfg(feature = "tls")]
mod client;
#[cfg(feature = "http-server")]
pub mod server;
#[cfg(feature = "tls")]
pub mod socket;
#[cfg(test)]
mod tests;
#[cfg(feature = "tls")]
mod transport;
#[cfg(feature = "tls")]
pub mod trust;

#[cfg(feature = "tls")]
pub use client::HttpClient;

use crate::tls;
use percent_encoding::{
    AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode,
};
use std::net::IpAddr;
use std::time::Duration;
use ureq::http::{Request, Uri};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{ConnectProxyConnector, Connector, TcpConnector};
use ureq::{Agent, Proxy};
use wellhead_auth::basic;
use wellhead_base::{Code, Error};

/// The longest wait for a connection, and for the response headers.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest time for a whole request, so that a slow body cannot hold a thread.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(60);
const BODY_BYTES_MAX: u64 = 16 << 20;
const REDIRECTS_MAX: u32 = 5;

/// An HTTP or HTTPS endpoint.
#[derive(Clone)]
pub struct HttpEndpoint {
    /// Without credentials.
    uri: Uri,
    /// The `Authorization` header for the user name and password in the URL.
    authorization: Option<String>,
}
impl std::fmt::Debug for HttpEndpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.uri.fmt(f)
    }
}

/// An HTTP request. Pass the content type in `headers`.
#[derive(Debug, Default)]
pub struct HttpRequest<'a> {
    pub method: &'a str,
    /// Appended to the endpoint's path.
    pub path: &'a str,
    pub headers: &'a [(&'a str, &'a str)],
    pub body: &'a str,
}

pub struct HttpResponse {
    pub status: u16,
    pub body: Vec<u8>,
}

impl HttpEndpoint {
    /// The error never quotes the URL, which may contain a password.
    pub fn parse(url: &str) -> Result<HttpEndpoint, &'static str> {
        const FORM: &str = "write http://HOST:PORT or https://HOST";
        let (scheme, rest) = url.split_once("://").ok_or(FORM)?;
        let scheme = scheme.to_ascii_lowercase();
        // Split off here, since people leave characters in passwords that a URL may not have.
        let authority = &rest[..rest.find(['/', '?', '#']).unwrap_or(rest.len())];
        let credentials = authority.rsplit_once('@').map(|(credentials, _)| credentials);
        let rest = &rest[credentials.map_or(0, |c| c.len() + 1)..];
        if !["http", "https"].contains(&&*scheme) || rest.contains(['#', '\r', '\n']) {
            return Err(FORM);
        }
        let uri = format!("{scheme}://{}", utf8_percent_encode(rest, CONTROLS));
        let uri: Uri = uri.parse().map_err(|_| FORM)?;
        let authority = uri.authority().filter(|a| !a.host().is_empty()).ok_or(FORM)?;
        if authority.port().is_none() && authority.as_str() != authority.host() {
            return Err("its port is not a number up to 65535");
        }
        let header = |text| basic::write(&percent_decode_str(text).collect::<Vec<u8>>());
        Ok(HttpEndpoint { uri, authorization: credentials.map(header) })
    }

    /// Whether requests are sent unencrypted.
    pub fn is_plain(&self) -> bool {
        self.uri.scheme_str() == Some("http")
    }
    pub fn has_query(&self) -> bool {
        self.uri.query().is_some()
    }
    /// The host name or IP address, without brackets.
    pub fn host(&self) -> &str {
        bare_host(&self.uri)
    }
    pub fn port(&self) -> u16 {
        self.uri.port_u16().unwrap_or(if self.is_plain() { 80 } else { 443 })
    }

    /// Sends a request and waits for the response. Without `trusted`, the system's CAs apply.
    ///
    /// HTTPS requests to other hosts try the environment's proxy first and then go directly,
    /// because internal hosts are often missing from `NO_PROXY`.
    ///
    /// The error code is `SSL` if TLS failed on either attempt, and otherwise `TRANSPORT`.
    pub fn execute(
        &self,
        outgoing: &HttpRequest<'_>,
        trusted: Option<&tls::Client>,
    ) -> Result<HttpResponse, Error> {
        let host = self.host();
        let local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        let applies = |proxy: &Proxy| !self.is_plain() && !local && !proxy.is_no_proxy(&self.uri);
        let direct = || self.send(outgoing, trusted, None);
        match Proxy::try_from_env().filter(applies) {
            None => direct(),
            proxy => self.send(outgoing, trusted, proxy).or_else(|first| {
                direct().map_err(|second| {
                    let code = if first.code == Code::SSL { Code::SSL } else { second.code };
                    Error::new(code, format!("through the proxy: {first}; directly: {second}"))
                })
            }),
        }
    }

    /// Like [`Self::execute`], for callers that need only the error message.
    pub fn request(
        &self,
        outgoing: &HttpRequest<'_>,
        trusted: Option<&tls::Client>,
    ) -> Result<HttpResponse, String> {
        self.execute(outgoing, trusted).map_err(|e| e.to_string())
    }

    #[cfg_attr(not(feature = "tls"), allow(unused_variables))]
    fn send(
        &self,
        outgoing: &HttpRequest<'_>,
        trusted: Option<&tls::Client>,
        proxy: Option<Proxy>,
    ) -> Result<HttpResponse, Error> {
        let HttpRequest { method, path, headers, body } = *outgoing;
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .user_agent("wellhead")
            .proxy(proxy)
            // A redirect must not leave HTTPS, or turn a POST into a GET. It drops credentials.
            .https_only(!self.is_plain())
            .max_redirects(if method == "GET" { REDIRECTS_MAX } else { 0 })
            .timeout_connect(Some(STEP_TIMEOUT))
            .timeout_recv_response(Some(STEP_TIMEOUT))
            .timeout_global(Some(TOTAL_TIMEOUT))
            .build();
        let connector = ().chain(ConnectProxyConnector::default()).chain(TcpConnector::default());
        #[cfg(feature = "tls")]
        let connector = connector.chain(transport::TlsConnector(trusted.cloned()));
        let agent = Agent::with_parts(config, connector, DefaultResolver::default());

        let base = self.uri.to_string();
        let base = if path.is_empty() { &base } else { base.trim_end_matches('/') };
        let mut request = Request::builder().method(method).uri(format!("{base}{path}"));
        let explicit = headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("authorization"));
        let from_url = self.authorization.as_deref().filter(|_| !explicit);
        for (name, value) in headers.iter().copied().chain(from_url.map(|v| ("Authorization", v))) {
            request = request.header(name, value);
        }
        let request = request
            .header("Connection", "close")
            .body(body)
            .map_err(|e| Error::new(Code::TRANSPORT, e.to_string()))?;
        let response = match method {
            "POST" | "PUT" => agent.run(request),
            _ => agent.run(request.map(|_| ())),
        };
        let mut response = response.map_err(|e| self.to_error(e))?;
        let status = response.status();
        if let Some(target) = response.headers().get("location").filter(|_| status.is_redirection())
        {
            let target = redact_url(target.to_str().unwrap_or("another URL"));
            return Err(Error::new(
                Code::TRANSPORT,
                format!("the server redirects to {target}: configure that URL instead"),
            ));
        }
        let body = response.body_mut().with_config().limit(BODY_BYTES_MAX).read_to_vec();
        Ok(HttpResponse { status: status.as_u16(), body: body.map_err(|e| self.to_error(e))? })
    }

    fn to_error(&self, error: ureq::Error) -> Error {
        let code = match &error {
            #[cfg(feature = "tls")]
            ureq::Error::Io(e) if tls::is_tls_error(e) => Code::SSL,
            _ => Code::TRANSPORT,
        };
        Error::new(code, self.describe(error))
    }

    fn describe(&self, error: ureq::Error) -> String {
        use ureq::Error;
        match error {
            #[cfg(feature = "tls")]
            Error::Io(e) => tls::https_error(&e),
            Error::Protocol(e) if self.is_plain() => {
                format!("the response is not HTTP ({e}); if the server uses TLS, write https://")
            }
            Error::BodyExceedsLimit(limit) => {
                format!("the response exceeds the limit of {limit} bytes")
            }
            Error::RequireHttpsOnly(_) => "the server redirects from HTTPS to plain HTTP".into(),
            Error::TooManyRedirects => format!("more than {REDIRECTS_MAX} redirects"),
            Error::TlsRequired => "HTTPS needs the feature `tls` of the crate wellhead".into(),
            other => other.to_string(),
        }
    }
}

fn bare_host(uri: &Uri) -> &str {
    uri.host().unwrap_or_default().trim_matches(['[', ']'])
}

/// A URL for messages: without credentials and query, even if it is malformed.
pub fn redact_url(url: &str) -> String {
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + 3));
    let rest = rest.rsplit('@').next().unwrap_or_default();
    format!("{scheme}{}", rest.split('?').next().unwrap_or_default())
}

/// The path of a `file:` URL, in the forms that Java accepts.
pub fn file_path(url: &str) -> Option<std::path::PathBuf> {
    let path = url.strip_prefix("file:")?;
    Some(path.trim_prefix("//").into())
}

/// Percent-encodes a path segment or form value.
pub fn encoded(text: &str) -> String {
    /// All but what RFC 3986 calls unreserved.
    const ENCODED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ENCODED).to_string()
}
