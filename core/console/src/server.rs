//! The HTTP server. Connections run on the clients' runtime, and each API request on a thread of
//! its own, because the clients block.

use crate::options::{Access, Options};
use crate::output::{Body, Output};
use crate::routes::Route;
use crate::session::Sessions;
use crate::{failure, guard};
use http_body_util::{BodyExt, Limited};
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{Method, Request, Response, StatusCode, body::Incoming, server::conn::http1};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;
use wellhead_base::process::CloseOnFork;
use wellhead_base::{Code, Error, Result};
use wellhead_net::tls;

const CONNECTIONS_MAX: usize = 256;
const REQUESTS_MAX: usize = 32;
/// Searches, queries and downloads have their own limit, so they cannot starve the other views.
const SCANS_MAX: usize = 8;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
const BUFFER_BYTES_MAX: usize = 64 << 10;
const BODY_BYTES_MAX: usize = 2 << 20;
/// Applies to handshakes, headers, bodies and idle connections.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The SQL parser recurses. Only the pages that it touches take memory.
const STACK_BYTES: usize = 64 << 20;

const TEXT: &str = "text/plain; charset=utf-8";
const JSON: &str = "application/json";
const FILES: [(&str, &str, &str); 5] = [
    ("/", "text/html; charset=utf-8", include_str!("../ui/dist/index.html")),
    ("/app.js", "text/javascript; charset=utf-8", include_str!("../ui/dist/app.js")),
    ("/app.css", "text/css; charset=utf-8", include_str!("../ui/dist/app.css")),
    ("/icon.svg", "image/svg+xml", include_str!("../ui/dist/icon.svg")),
    ("/licenses.txt", TEXT, include_str!("../ui/dist/licenses.txt")),
];

/// A running console. Dropping it closes it, which blocks.
pub struct Console {
    url: String,
    server: Arc<Server>,
    runtime: Handle,
    acceptor: JoinHandle<()>,
}

struct Server {
    sessions: Sessions,
    requests: Arc<Semaphore>,
    scans: Arc<Semaphore>,
}

impl Console {
    /// Starts listening. The cluster need not be reachable yet.
    pub fn start(mut options: Options) -> Result<Console> {
        let listen = options.listen.clone();
        let failed = |e: std::io::Error| {
            Error::new(Code::FAIL, format!("the console cannot listen on {listen}: {e}"))
        };
        let runtime = wellhead_net::runtime()?;
        let (listener, mut address) = bind(&runtime, &listen).map_err(failed)?;
        let is_local = address.ip().is_loopback();
        if options.access == Access::Anonymous && !(is_local && options.hosts.is_empty()) {
            options.access = Access::Token;
        }
        if !is_local && options.tls.is_none() {
            tracing::warn!("the console at {address} is not encrypted: put it behind a TLS proxy");
        }
        options.hosts.extend(listen.rsplit_once(':').map(|(host, _)| host.to_owned()));
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let scheme = if options.tls.is_some() { "https" } else { "http" };
        let sessions = Sessions::new(options)?;
        // A fragment reaches no proxy's log.
        let fragment = sessions.link_token().map(|token| format!("#/?token={token}"));
        let url = format!("{scheme}://{address}/{}", fragment.unwrap_or_default());
        let [requests, scans] = [REQUESTS_MAX, SCANS_MAX].map(|n| Arc::new(Semaphore::new(n)));
        let server = Arc::new(Server { sessions, requests, scans });
        let acceptor = runtime.spawn(accept(server.clone(), CloseOnFork::new(listener)));
        Ok(Console { url, server, runtime, acceptor })
    }

    /// The address to open in a browser, including the token if one is needed.
    pub fn url(&self) -> &str {
        &self.url
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        self.acceptor.abort();
        self.runtime.block_on(async {
            let _ = (&mut self.acceptor).await;
            // A query may be running in the host's Python interpreter, which is about to exit.
            let _ = timeout(CLOSE_TIMEOUT, self.server.scans.acquire_many(SCANS_MAX as u32)).await;
        });
    }
}

fn bind(runtime: &Handle, listen: &str) -> std::io::Result<(TcpListener, SocketAddr)> {
    let listener = match listen.parse::<u16>() {
        Ok(port) => std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)),
        Err(_) => std::net::TcpListener::bind(listen),
    }?;
    listener.set_nonblocking(true)?;
    let (address, _context) = (listener.local_addr()?, runtime.enter());
    Ok((TcpListener::from_std(listener)?, address))
}

/// Aborting this task closes all connections, which cancels their requests.
async fn accept(server: Arc<Server>, listener: CloseOnFork<TcpListener>) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        if connections.len() >= CONNECTIONS_MAX {
            connections.join_next().await;
        }
        match timeout(READ_TIMEOUT, listener.io.accept()).await {
            Ok(Ok((stream, _))) => drop(connections.spawn(connection(server.clone(), stream))),
            Ok(Err(e)) => {
                tracing::warn!("the console cannot accept a connection: {e}");
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            Err(_) => {
                let server = server.clone();
                tokio::task::spawn_blocking(move || server.sessions.expire());
            }
        }
    }
}

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

async fn connection(server: Arc<Server>, stream: TcpStream) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let socket: Box<dyn Socket> = match &server.sessions.options.tls {
        Some(certificate) => {
            let accepted =
                timeout(READ_TIMEOUT, tls::accept(&certificate()?, stream)).await.ok()?;
            Box::new(accepted.inspect_err(|e| tracing::debug!("TLS handshake failed: {e}")).ok()?.0)
        }
        None => Box::new(stream),
    };
    let service = hyper::service::service_fn(|request| {
        let server = server.clone();
        async move { Ok::<_, Infallible>(respond(server, request).await) }
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(READ_TIMEOUT).max_buf_size(BUFFER_BYTES_MAX);
    http.serve_connection(TokioIo::new(socket), service).await.ok()
}

async fn respond(server: Arc<Server>, request: Request<Incoming>) -> Response<Body> {
    let refuse = |status, why: &'static str| response(status, TEXT, Body::whole(why));
    if let Err(why) = guard::check_host(request.headers(), &server.sessions.options.hosts) {
        return refuse(StatusCode::FORBIDDEN, why);
    }
    let path = request.uri().path();
    match (request.method(), FILES.iter().find(|file| file.0 == path), Route::find(path)) {
        (&Method::GET | &Method::HEAD, Some((_, content_type, content)), _) => {
            response(StatusCode::OK, content_type, Body::whole(*content))
        }
        (&Method::POST, _, Some(route)) => {
            if let Err(why) = guard::check_same_origin(request.headers()) {
                return refuse(StatusCode::FORBIDDEN, why);
            }
            match call(server, route, request).await {
                Ok(body) => response(StatusCode::OK, route.content_type(), body),
                Err(e) => response(
                    failure::status(&e),
                    JSON,
                    Body::whole(failure::to_json(&e).to_string()),
                ),
            }
        }
        (_, None, None) => refuse(StatusCode::NOT_FOUND, "Not found."),
        _ => refuse(StatusCode::METHOD_NOT_ALLOWED, "Use GET for files and POST for the API."),
    }
}

async fn call(server: Arc<Server>, route: Route, request: Request<Incoming>) -> Result<Body> {
    let (head, body) = request.into_parts();
    let Ok(Ok(body)) = timeout(READ_TIMEOUT, Limited::new(body, BODY_BYTES_MAX).collect()).await
    else {
        let why = format!("the request is incomplete, or larger than {BODY_BYTES_MAX} bytes");
        return Err(Error::invalid_arg(why));
    };
    let slots = if route.is_scan() { &server.scans } else { &server.requests };
    let Ok(Ok(slot)) = timeout(QUEUE_TIMEOUT, slots.clone().acquire_owned()).await else {
        let why = "the console is busy: stop a search or query, or try again later";
        return Err(Error::new(Code::QUEUE_FULL, why));
    };
    let (output, receiver) = Output::channel();
    let thread =
        std::thread::Builder::new().name("wellhead-console".into()).stack_size(STACK_BYTES);
    let spawned = thread.spawn(move || {
        let token = guard::text(&head.headers, HeaderName::from_static("x-wellhead-token"));
        let outcome = route.run(&server.sessions, token, &body.to_bytes(), &output);
        output.finish(outcome);
        drop(slot);
    });
    spawned.map_err(|e| Error::new(Code::FAIL, format!("cannot start a thread: {e}")))?;
    Body::streamed(receiver).await
}

fn response(status: StatusCode, content_type: &'static str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    guard::add_response_headers(response.headers_mut());
    response
}
