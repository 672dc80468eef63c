//! The HTTP service. Connections run on the clients' runtime, and each API request on a thread of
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
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Method, Request, StatusCode, body::Incoming};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout};
use wellhead_base::{Code, Error, Result};
use wellhead_net::http::server::{HttpService, Response, TEXT, response};
use wellhead_net::task::Task;

const CONNECTIONS_MAX: usize = 256;
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
const SESSION_CHECK_INTERVAL: Duration = Duration::from_secs(30);
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
const HEADER_BYTES_MAX: usize = 64 << 10;
const BODY_BYTES_MAX: usize = 2 << 20;
/// Applies to handshakes, headers, bodies and idle connections.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The SQL parser recurses. Only the pages that it touches take memory.
const STACK_BYTES: usize = 64 << 20;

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
    acceptor: Task<()>,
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
        let listener = match listen.parse::<u16>() {
            Ok(port) => TcpListener::bind((Ipv4Addr::LOCALHOST, port)),
            Err(_) => TcpListener::bind(&listen),
        };
        let listener = listener.map_err(failed)?;
        let mut address = listener.local_addr().map_err(failed)?;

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

        let tls = options.tls.take();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let sessions = Sessions::new(options)?;
        // A fragment reaches no proxy's log.
        let fragment = sessions.link_token().map(|token| format!("#/?token={token}"));
        let url = format!("{scheme}://{address}/{}", fragment.unwrap_or_default());
        let (pools, polled) = (Pools::new(), Arc::default());
        let server = Arc::new(Server { sessions, pools, polled });
        runtime.spawn(expire_leases(Arc::downgrade(&server.polled)));
        runtime.spawn(expire_sessions(Arc::downgrade(&server)));

        let (checker, responder) = (server.clone(), server.clone());
        let service = HttpService {
            name: "the console",
            connections_max: CONNECTIONS_MAX,
            header_bytes_max: HEADER_BYTES_MAX,
            header_timeout: READ_TIMEOUT,
            // Downloads and live results have no time limit.
            connection_lifetime: Duration::MAX,
            tls,
            check_host: Box::new(move |host| guard::check_host(host, &checker.sessions.options)),
            response_headers: &guard::RESPONSE_HEADERS,
            handler: Box::new(move |request| Box::pin(respond(responder.clone(), request))),
        };

        let acceptor = service.start(&runtime, listener).map_err(failed)?;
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

async fn expire_sessions(server: Weak<Server>) {
    while let Some(server) = server.upgrade() {
        // Closing a session's clients blocks.
        Task::spawn_blocking(&Handle::current(), move || server.sessions.expire());
        tokio::time::sleep(SESSION_CHECK_INTERVAL).await;
    }
}

async fn expire_leases(polled: Weak<PolledScans>) {
    while let Some(polled) = polled.upgrade() {
        polled.expire();
        tokio::time::sleep(LEASE_CHECK_INTERVAL).await;
    }
}

async fn respond(server: Arc<Server>, request: Request<Incoming>) -> Response {
    let refuse = |status, why: &'static str| response(status, why, TEXT);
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
            response(StatusCode::OK, *content, content_type)
        }
        (&Method::POST, _, Some(endpoint)) => {
            if let Err(why) = guard::check_same_origin(request.headers()) {
                return refuse(StatusCode::FORBIDDEN, why);
            }
            call(server, endpoint, request).await.unwrap_or_else(|e| {
                response(failure::status(&e), failure::to_json(&e).to_string(), JSON)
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
) -> Result<Response> {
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
            Ok(response(StatusCode::OK, "{}", JSON))
        }
    }
}

async fn run(
    server: Arc<Server>,
    route: Route,
    token: &str,
    body: Bytes,
    is_polled: bool,
) -> Result<Response> {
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
        None => {
            let body = Body::streamed(parts).await?.boxed_unsync();
            Ok(response(StatusCode::OK, "", route.content_type()).map(|_| body))
        }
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

fn poll_response(PollResponse { bytes, id }: PollResponse) -> Response {
    let status = if id.is_some() { StatusCode::ACCEPTED } else { StatusCode::OK };
    let mut response = response(status, bytes, "application/octet-stream");
    if let Some(id) = id {
        let id = HeaderValue::try_from(id).expect("an id is hexadecimal");
        response.headers_mut().insert("x-wellhead-scan", id);
    }
    response
}
