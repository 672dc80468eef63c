//! The admin HTTP listener: `/metrics` (OpenMetrics, for Prometheus), `/healthz`, `/readyz` and
//! `/restartz`. It is read-only and exposes no secrets.
//!
//! The metrics name topics and groups, so a secured node requires Describe on the cluster for them,
//! as Kafka does for listing all groups and log directories. Health checks need no credentials, and
//! name no topic there.

mod access;
mod cluster;
mod key_index;
pub(crate) mod lag;
mod openmetrics;
mod share;
mod snapshot;
mod tier;

use crate::config::Listener;
use crate::network::http;
use crate::node::Node;
use bytes::Bytes;
use hyper::header::{ALLOW, HeaderValue};
use hyper::{Method, Request, StatusCode, body::Incoming};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use wellhead_base::Result;
use wellhead_net::http::server::{HttpService, Response, ResponseFuture, response};
use wellhead_net::task::Task;

/// At this limit, a new connection replaces an idle one or is rejected.
const CONNECTIONS_MAX: usize = 32;
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECTION_LIFETIME: Duration = Duration::from_secs(300);

/// Serves the listener's first address. Aborting the task also closes its connections.
/// Requests wait for `is_open`, which says that the node's other listeners are bound.
pub fn listen(
    node: &Arc<Node>,
    listener: &Listener,
    connections: watch::Receiver<usize>,
    is_open: watch::Receiver<bool>,
) -> Result<(SocketAddr, Task<()>)> {
    let handler_node = node.clone();
    let response = move |request: Request<Incoming>| -> ResponseFuture {
        let (node, connections) = (handler_node.clone(), *connections.borrow());
        let mut is_open = is_open.clone();
        Box::pin(async move {
            if is_open.wait_for(|is_open| *is_open).await.is_err() {
                return plain(StatusCode::SERVICE_UNAVAILABLE, "The node failed to start.\n");
            }
            handle(&node, &request, connections).await
        })
    };
    let service = HttpService {
        connections_max: CONNECTIONS_MAX,
        header_timeout: HEADER_TIMEOUT,
        connection_lifetime: CONNECTION_LIFETIME,
        ..HttpService::new("/metrics", node.certificate_of(listener), Box::new(response))
    };
    http::listen(&node.runtime, listener, service)
}

async fn handle(node: &Arc<Node>, request: &Request<Incoming>, connections: usize) -> Response {
    if request.method() != Method::GET && request.method() != Method::HEAD {
        let mut response =
            plain(StatusCode::METHOD_NOT_ALLOWED, "Only GET and HEAD are supported.\n");
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    match request.uri().path() {
        "/metrics" => {
            if let Some(refusal) = access::refusal(node, request).await {
                return refusal;
            }
            let by_topic =
                request.uri().query().is_some_and(|q| q.split('&').any(|p| p == "by=topic"));
            let page = snapshot::gather(node, connections, by_topic).await;
            match openmetrics::write(page) {
                Ok(text) => response(
                    StatusCode::OK,
                    text,
                    "application/openmetrics-text; version=1.0.0; charset=utf-8",
                ),
                Err(_) => {
                    plain(StatusCode::INTERNAL_SERVER_ERROR, "The metrics could not be encoded.\n")
                }
            }
        }
        "/healthz" => probe_response(health(node)),
        "/readyz" => probe_response(health(node).and_then(|()| ready(node))),
        "/restartz" => probe_response(
            health(node).and_then(|()| ready(node)).and_then(|()| cluster::restart_safety(node)),
        ),
        "/" => plain(
            StatusCode::OK,
            "Wellhead. /metrics (?by=topic omits partitions), /healthz, /readyz, /restartz\n",
        ),
        _ => plain(
            StatusCode::NOT_FOUND,
            "Not found. Try /metrics, /healthz, /readyz or /restartz.\n",
        ),
    }
}

/// Liveness: fails if records cannot be written. A restart may help.
fn health(node: &Node) -> Result<(), String> {
    node.dirs.offline().map_or(Ok(()), |e| Err(format!("the data directory is offline: {e}")))
}

/// Readiness: whether clients can be routed to this node.
fn ready(node: &Node) -> Result<(), String> {
    if node.stopping() {
        return Err("the node is stopping".into());
    }
    if node.cluster().is_some_and(|c| !c.was_unfenced()) {
        return Err("the node has not joined its cluster yet".into());
    }
    if node.cluster().is_some_and(|c| !c.unreachable_followers().is_empty()) {
        return Err("the node is isolated from its cluster".into());
    }
    if let Some(full) = node.dirs.full() {
        return Err(full);
    }
    if node.recovering() {
        return Err(
            "log recovery after an unclean shutdown is in progress; requested partitions are \
             recovered first"
                .into(),
        );
    }
    Ok(())
}

fn probe_response(state: Result<(), String>) -> Response {
    match state {
        Ok(()) => plain(StatusCode::OK, "ok\n"),
        Err(reason) => plain(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}

fn plain(status: StatusCode, text: impl Into<Bytes>) -> Response {
    response(status, text, "text/plain; charset=utf-8")
}
