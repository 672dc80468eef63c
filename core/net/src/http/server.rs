//! The HTTP/1.1 server of the broker's endpoints and the console, built on `hyper`.
//!
//! To prevent DNS rebinding, a request reaches its handler only if its `Host` is an IP address or
//! `localhost`, or if the service accepts the name.

use crate::stream::{Accepted, StreamServer};
use crate::task::Task;
use crate::tls;
use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::header::{CONTENT_TYPE, HOST, HeaderMap, HeaderValue};
use hyper::{Request, StatusCode, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::timeout;
use wellhead_base::Error;

pub const TEXT: &str = "text/plain; charset=utf-8";

/// An error in its body aborts the connection, so that the response does not look complete.
pub type Response = hyper::Response<UnsyncBoxBody<Bytes, Error>>;
pub type ResponseFuture = Pin<Box<dyn Future<Output = Response> + Send>>;
/// The request's extensions contain an [`HttpPeer`].
pub type Handler = Box<dyn Fn(Request<Incoming>) -> ResponseFuture + Send + Sync>;
/// Returns the current certificate.
pub type TlsProvider = Box<dyn Fn() -> Option<tls::Server> + Send + Sync>;
/// The error is the text of a response with status 403.
pub type HostCheck = Box<dyn Fn(&NamedHost<'_>) -> Result<(), &'static str> + Send + Sync>;

/// A listener's handler and limits.
pub struct HttpService {
    /// For log messages.
    pub name: &'static str,
    /// At this limit, a new connection replaces an idle one or is refused.
    pub connections_max: usize,
    pub header_bytes_max: usize,
    /// Applies to the TLS handshake and to every request, so it also limits idle time.
    pub header_timeout: Duration,
    /// A connection is closed after this time even if it is active.
    pub connection_lifetime: Duration,
    /// None for plain HTTP.
    pub tls: Option<TlsProvider>,
    pub check_host: HostCheck,
    /// Added to every response. The names are in lower case.
    pub response_headers: &'static [(&'static str, &'static str)],
    pub handler: Handler,
}

/// The peer of an HTTP connection.
#[derive(Clone)]
pub struct HttpPeer {
    pub address: IpAddr,
    /// The subject of its client certificate.
    pub subject: Option<String>,
}

/// A `Host` that is neither an IP address nor `localhost`, so another site may control it.
pub struct NamedHost<'a> {
    /// Without the port. None if the header is missing.
    pub name: Option<&'a str>,
    pub on_loopback: bool,
    pub headers: &'a HeaderMap,
}

impl HttpService {
    /// A service with the default limits. Over loopback, it refuses names that can be public.
    pub fn new(name: &'static str, tls: Option<TlsProvider>, handler: Handler) -> HttpService {
        HttpService {
            name,
            connections_max: 512,
            header_bytes_max: 16 << 10,
            header_timeout: Duration::from_secs(120),
            connection_lifetime: Duration::from_hours(24),
            tls,
            check_host: Box::new(refuse_domains_on_loopback),
            response_headers: &[],
            handler,
        }
    }

    /// Aborting the returned task closes the port and all connections, and cancels their requests.
    pub fn start(self, runtime: &Handle, listener: TcpListener) -> io::Result<Task<()>> {
        let service = Arc::new(self);
        let server = StreamServer {
            name: service.name,
            connections_max: service.connections_max,
            refusal: service.tls.is_none().then_some(unavailable),
            serve: Box::new(move |accepted| {
                let service = service.clone();
                Box::pin(async move {
                    let served = timeout(service.connection_lifetime, service.serve(accepted));
                    if let Ok(Err(reason)) = served.await {
                        tracing::debug!("a connection for {} failed: {reason}", service.name);
                    }
                })
            }),
        };
        server.start(runtime, listener)
    }

    async fn serve(&self, accepted: Accepted) -> Result<(), String> {
        let Accepted { mut stream, remote, on_loopback, activity } = accepted;
        let mut peer = HttpPeer { address: remote.ip(), subject: None };
        if let Some(certificate) = &self.tls {
            let certificate = certificate().ok_or("there is no certificate")?;
            let handshake = timeout(self.header_timeout, tls::accept(&certificate, stream)).await;
            (stream, peer.subject) =
                handshake.unwrap_or_else(|_| Err("it timed out".to_owned())).map_err(|reason| {
                    format!("the TLS handshake with {remote} failed: {reason}")
                })?;
        }
        let service = service_fn(|mut request: Request<Incoming>| {
            request.extensions_mut().insert(peer.clone());
            let (busy, headers) = (activity.busy(), self.response_headers);
            let pending = match check_host(request.headers(), on_loopback, &self.check_host) {
                Ok(()) => (self.handler)(request),
                Err(why) => Box::pin(async move { response(StatusCode::FORBIDDEN, why, TEXT) }),
            };
            async move {
                let mut response = pending.await;
                for (name, value) in headers {
                    response.headers_mut().insert(*name, HeaderValue::from_static(value));
                }
                // The body owns the guard, so a streaming connection does not count as idle.
                let keep_busy = move |e: Error| {
                    let _ = &busy;
                    e
                };
                Ok::<_, !>(response.map(|body| body.map_err(keep_busy)))
            }
        });
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(self.header_timeout)
            .max_buf_size(self.header_bytes_max)
            .serve_connection(TokioIo::new(stream), service)
            .await
            .map_err(|e| e.to_string())
    }
}

pub fn response(
    status: StatusCode,
    body: impl Into<Bytes>,
    content_type: &'static str,
) -> Response {
    let body = Full::new(body.into()).map_err(|never| match never {});
    let mut response = Response::new(body.boxed_unsync());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// The content type in lower case, or "". Browsers ignore its parameters when they decide on a CORS
/// preflight, so `text/plain; json` must not count as JSON.
pub fn media_type(headers: &HeaderMap) -> String {
    let value = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or("");
    value.split(';').next().unwrap_or("").trim().to_ascii_lowercase()
}

fn unavailable(reason: &str) -> String {
    format!(
        "HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\nretry-after: 1\r\n\
         content-type: text/plain\r\ncontent-length: {}\r\n\r\n{reason}",
        reason.len()
    )
}

fn check_host(
    headers: &HeaderMap,
    on_loopback: bool,
    check: &HostCheck,
) -> Result<(), &'static str> {
    let name = headers.get(HOST).map(|host| {
        let host = host.to_str().unwrap_or("");
        let parts = host.rsplit_once(':');
        parts.filter(|(_, port)| port.bytes().all(|b| b.is_ascii_digit())).map_or(host, |p| p.0)
    });
    let is_fixed = |name: &str| {
        name.eq_ignore_ascii_case("localhost") || format!("{name}:0").parse::<SocketAddr>().is_ok()
    };
    if name.is_some_and(is_fixed) {
        Ok(())
    } else {
        check(&NamedHost { name, on_loopback, headers })
    }
}

/// A name without dots cannot be a public domain.
fn refuse_domains_on_loopback(host: &NamedHost<'_>) -> Result<(), &'static str> {
    let is_label = |name: &str| {
        !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
    };
    (!host.on_loopback || host.name.is_none_or(is_label))
        .then_some(())
        .ok_or("Invalid Host header for a loopback listener: use localhost or an IP address.\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::body::{Body, Frame};
    use std::io::{Read, Write};
    use std::net::TcpStream;
    use std::task::{Context, Poll};

    #[test]
    fn only_loopback_listeners_refuse_public_names() {
        let service = HttpService::new("test", None, Box::new(|_| unreachable!()));
        for (host, ours) in [
            ("localhost", true),
            ("LocalHost:9644", true),
            ("schema-registry:8081", true),
            ("127.0.0.1", true),
            ("127.0.0.1:9644", true),
            ("[::1]:9644", true),
            ("[::1]", true),
            ("evil.example", false),
            ("evil.example:9644", false),
            ("localhost.evil.example:1", false),
            ("evil.:1", false),
            ("", false),
        ] {
            let headers = HeaderMap::from_iter([(HOST, HeaderValue::from_static(host))]);
            assert_eq!(check_host(&headers, true, &service.check_host).is_ok(), ours, "{host}");
            assert_eq!(check_host(&headers, false, &service.check_host), Ok(()), "{host}");
        }
    }

    /// Sends one part and never ends.
    struct Endless(Option<Bytes>);

    impl Body for Endless {
        type Data = Bytes;
        type Error = Error;
        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
            self.0.take().map_or(Poll::Pending, |part| Poll::Ready(Some(Ok(Frame::data(part)))))
        }
    }

    /// Returns the connection and the head of the response.
    fn get(address: SocketAddr, path: &str) -> (TcpStream, String) {
        let (mut stream, mut head) = (TcpStream::connect(address).unwrap(), Vec::new());
        let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        while !head.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            stream.read_exact(&mut byte).unwrap();
            head.extend(byte);
        }
        (stream, String::from_utf8(head).unwrap())
    }

    #[test]
    fn a_new_connection_replaces_an_idle_one_but_not_a_streaming_one() {
        let handler = |request: Request<Incoming>| -> ResponseFuture {
            let mut response = response(StatusCode::OK, "whole", TEXT);
            if request.uri().path() == "/endless" {
                *response.body_mut() = Endless(Some("part".into())).boxed_unsync();
            }
            Box::pin(async { response })
        };
        let service = HttpService::new("test", None, Box::new(handler));
        let service = HttpService { connections_max: 1, ..service };
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let server = service.start(&crate::runtime().unwrap(), listener).unwrap();

        let (idle, head) = get(address, "/");
        assert!(head.contains("content-length: 5\r\n"), "{head}");
        let (streaming, head) = get(address, "/endless");
        assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        assert_eq!(io::read_to_string(idle).unwrap(), "whole");
        let (_, head) = get(address, "/");
        assert!(head.starts_with("HTTP/1.1 503"), "{head}");
        server.abort();
        assert_eq!(io::read_to_string(streaming).unwrap(), "4\r\npart\r\n");
    }
}
