//! The HTTP server. Connections run on the clients' runtime, and each API request on a thread of
//! its own, because the clients block.

use crate::options::{Access, Options};
use crate::output::{Body, Output};
use crate::polling::{PollResponse, PolledScans};
use crate::request::parse;
use crate::routes::Route;
use crate::session::Sessions;
use crate::slots::{Pool, Pools, Slot};
use crate::{failure, guard};
use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{Method, Request, Response, StatusCode, body::Incoming, server::conn::http1};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, timeout};
use wellhead_base::process::CloseOnFork;
use wellhead_base::{Code, Error, Result};
use wellhead_net::tls;

const CONNECTIONS_MAX: usize = 256;
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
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
    pools: Pools,
    polled: Arc<PolledScans>,
}

#[derive(Clone, Copy)]
enum Endpoint {
    Route(Route),
    Poll,
    Cancel,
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
        let (pools, polled) = (Pools::new(), Arc::default());
        let server = Arc::new(Server { sessions, pools, polled });
        runtime.spawn(expire_leases(Arc::downgrade(&server.polled)));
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
            self.server.polled.cancel_all();
            // A query may be running in the host's Python interpreter, which is about to exit.
            let _ = timeout(CLOSE_TIMEOUT, self.server.pools.wait_for_queries()).await;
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

async fn expire_leases(polled: Weak<PolledScans>) {
    while let Some(polled) = polled.upgrade() {
        polled.expire();
        tokio::time::sleep(LEASE_CHECK_INTERVAL).await;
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
    if let Err(why) = guard::check_host(request.headers(), &server.sessions.options) {
        return refuse(StatusCode::FORBIDDEN, why);
    }
    let path = request.uri().path();
    // A proxy may leave its prefix in the path.
    let file = FILES.iter().find(|file| path.ends_with(file.0));
    let endpoint = path.rsplit_once("/api/").and_then(|(_, name)| match name {
        "scan/poll" => Some(Endpoint::Poll),
        "scan/cancel" => Some(Endpoint::Cancel),
        _ => Route::find(name).map(Endpoint::Route),
    });
    match (request.method(), file, endpoint) {
        (&Method::GET | &Method::HEAD, Some((_, content_type, content)), _) => {
            response(StatusCode::OK, content_type, Body::whole(*content))
        }
        (&Method::POST, _, Some(endpoint)) => {
            if let Err(why) = guard::check_same_origin(request.headers()) {
                return refuse(StatusCode::FORBIDDEN, why);
            }
            call(server, endpoint, request).await.unwrap_or_else(|e| {
                response(failure::status(&e), JSON, Body::whole(failure::to_json(&e).to_string()))
            })
        }
        (_, None, None) => refuse(StatusCode::NOT_FOUND, "Not found."),
        _ => refuse(StatusCode::METHOD_NOT_ALLOWED, "Use GET for files and POST for the API."),
    }
}

async fn call(
    server: Arc<Server>,
    endpoint: Endpoint,
    request: Request<Incoming>,
) -> Result<Response<Body>> {
    let (head, body) = request.into_parts();
    let Ok(Ok(body)) = timeout(READ_TIMEOUT, Limited::new(body, BODY_BYTES_MAX).collect()).await
    else {
        let why = format!("the request is incomplete, or larger than {BODY_BYTES_MAX} bytes");
        return Err(Error::invalid_arg(why));
    };
    let header = |name| guard::text(&head.headers, HeaderName::from_static(name));
    let (token, body) = (header("x-wellhead-token"), body.to_bytes());
    match endpoint {
        Endpoint::Route(route) => {
            let is_polled = route.is_scan() && header("prefer") == "respond-async";
            run(server, route, token, body, is_polled).await
        }
        Endpoint::Poll => server.polled.poll(token, parse(&body)?).await.map(poll_response),
        Endpoint::Cancel => {
            server.polled.cancel(token, &parse(&body)?);
            Ok(response(StatusCode::OK, JSON, Body::whole("{}")))
        }
    }
}

async fn run(
    server: Arc<Server>,
    route: Route,
    token: &str,
    body: Bytes,
    is_polled: bool,
) -> Result<Response<Body>> {
    let pool = if route.is_scan() { Pool::Scans } else { Pool::Requests };
    let slot = Arc::new(wait_for_slot(&server, pool).await?);
    let leased_slot = is_polled.then(|| slot.clone());
    let (output, parts) = Output::channel(leased_slot.clone());
    let (polled, session_token) = (server.polled.clone(), token.to_owned());
    let thread =
        std::thread::Builder::new().name("wellhead-console".into()).stack_size(STACK_BYTES);
    let spawned = thread.spawn(move || {
        let outcome = route.run(&server.sessions, &session_token, &body, &output);
        output.finish(outcome);
        drop(slot);
    });
    spawned.map_err(|e| Error::new(Code::FAIL, format!("cannot start a thread: {e}")))?;
    match leased_slot {
        Some(slot) => polled.start(token, parts, slot).await.map(poll_response),
        None => Ok(response(StatusCode::OK, route.content_type(), Body::streamed(parts).await?)),
    }
}

async fn wait_for_slot(server: &Server, pool: Pool) -> Result<Slot> {
    let (started, mut queued) = (Instant::now(), std::pin::pin!(server.pools.acquire(pool)));
    while started.elapsed() < QUEUE_TIMEOUT {
        match timeout(LEASE_CHECK_INTERVAL, &mut queued).await {
            Ok(slot) => return Ok(slot),
            Err(_) => server.polled.reclaim(pool),
        }
    }
    let why = "the console is busy: stop a search or query, or try again later";
    Err(Error::new(Code::QUEUE_FULL, why))
}

fn poll_response(PollResponse { bytes, id }: PollResponse) -> Response<Body> {
    let status = if id.is_some() { StatusCode::ACCEPTED } else { StatusCode::OK };
    let mut response = response(status, "application/octet-stream", Body::whole(bytes));
    if let Some(id) = id {
        let id = HeaderValue::try_from(id).expect("an id is hexadecimal");
        response.headers_mut().insert("x-wellhead-scan", id);
    }
    response
}

fn response(status: StatusCode, content_type: &'static str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    guard::add_response_headers(response.headers_mut());
    response
}
