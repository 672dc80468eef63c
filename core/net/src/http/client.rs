//! An HTTP client for signed binary requests, such as S3's.

use super::socket::SocketConnector;
use super::{BODY_BYTES_MAX, HttpEndpoint, STEP_TIMEOUT, transport};
use crate::tls;
use std::io::{self, ErrorKind, Read};
use std::time::Duration;
use ureq::Agent;
use ureq::http::{Method, Request, Response};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::Connector;
use wellhead_base::{Code, Error};

/// The longest wait for the response headers.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// As many as a bucket has requests in flight, so that none of them has to connect again.
const IDLE_CONNECTIONS_MAX: usize = 64;
/// The most memory that a Content-Length reserves before the body arrives.
const RESERVED_BYTES_MAX: u64 = 128 << 20;

/// A connection pool for one endpoint. It uses no proxy and follows no redirect.
#[derive(Clone, Debug)]
pub struct HttpClient {
    endpoint: HttpEndpoint,
    agent: Agent,
}

impl HttpClient {
    /// `timeout` bounds each whole request. Without it, a request that has connected runs until its
    /// [`super::socket::Observer`] abandons it. Without `trusted`, the system's CAs apply.
    pub fn new(
        endpoint: HttpEndpoint,
        trusted: Option<tls::Client>,
        timeout: impl Into<Option<Duration>>,
    ) -> Self {
        let timeout = timeout.into();
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .user_agent("wellhead")
            .proxy(None)
            .max_redirects(0)
            .max_idle_connections(IDLE_CONNECTIONS_MAX)
            .max_idle_connections_per_host(IDLE_CONNECTIONS_MAX)
            .timeout_connect(timeout.and(Some(STEP_TIMEOUT)))
            .timeout_recv_response(timeout.and(Some(RESPONSE_TIMEOUT)))
            .timeout_global(timeout)
            .build();
        let connector = SocketConnector.chain(transport::TlsConnector(trusted));
        let agent = Agent::with_parts(config, connector, DefaultResolver::default());
        HttpClient { endpoint, agent }
    }

    /// Sends a request and reads the whole response. Refuses a URL outside the endpoint's origin.
    pub fn execute(&self, request: Request<&[u8]>) -> Result<Response<Vec<u8>>, Error> {
        self.download(request, BODY_BYTES_MAX, &|len| vec![0; len])
    }

    /// Like [`Self::execute`], with another limit for the body of a successful response.
    /// `buffer` returns the memory for a body of the announced length.
    pub fn download(
        &self,
        request: Request<&[u8]>,
        bytes_max: u64,
        buffer: &dyn Fn(usize) -> Vec<u8>,
    ) -> Result<Response<Vec<u8>>, Error> {
        let origin = |e: &HttpEndpoint| (e.is_plain(), e.host().to_ascii_lowercase(), e.port());
        let target = HttpEndpoint { uri: request.uri().clone(), authorization: None };
        if origin(&target) != origin(&self.endpoint) {
            let (host, port) = (target.host(), target.port());
            let message = format!("{host}:{port} is not the configured endpoint");
            return Err(Error::new(Code::TRANSPORT, message));
        }
        let response = if [Method::POST, Method::PUT].contains(request.method()) {
            self.agent.run(request)
        } else {
            self.agent.run(request.map(|_| ()))
        };
        let (head, mut body) = response.map_err(|e| self.endpoint.to_error(e))?.into_parts();
        let limit = if head.status.is_success() { bytes_max } else { BODY_BYTES_MAX };
        let expected = body.content_length().unwrap_or(0).min(limit).min(RESERVED_BYTES_MAX);
        let mut content = buffer(expected as usize);
        let read = overwrite(&mut content, &mut body.with_config().limit(limit).reader());
        read.map_err(|e| self.endpoint.to_error(e.into()))?;
        Ok(Response::from_parts(head, content))
    }
}

/// Replaces the contents with a body of any length, without clearing the memory first.
fn overwrite(content: &mut Vec<u8>, body: &mut dyn Read) -> io::Result<()> {
    let mut filled = 0;
    while filled < content.len() {
        match body.read(&mut content[filled..]) {
            Ok(0) => content.truncate(filled),
            Ok(bytes) => filled += bytes,
            Err(e) if e.kind() == ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    body.read_to_end(content).map(drop)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_body_replaces_a_buffer_of_any_length() {
        for len in [0, 2, 4, 9] {
            let mut content = vec![7; len];
            let mut body = std::io::Read::chain(&b"bo"[..], &b"dy"[..]);
            super::overwrite(&mut content, &mut body).unwrap();
            assert_eq!(content, b"body");
        }
    }
}
