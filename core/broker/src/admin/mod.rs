//! What an operator's tools ask over HTTP: `/metrics` in the OpenMetrics text format that
//! Prometheus reads, `/healthz`, `/readyz`, `/restartz`.
//!
//! Owns: the paths. Does not own: connections (`http`), what the page says (`page`, `text`).
//!
//! Nothing can be changed through it, and nothing secret is on its pages; names of topics and
//! groups are.

mod cluster;
pub(crate) mod lag;
mod page;
mod text;

use crate::config::Listener;
use crate::http::{self, Door, with_type};
use crate::node::Node;
use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{ALLOW, HeaderValue};
use hyper::{Method, Request, Response, StatusCode, body::Incoming};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use wellhead_base::Result;

/// Connections at once; a further one replaces an idle one, or is refused.
const CONNECTIONS_MAX: usize = 32;
/// A request's head must come within this, and a connection ends after `CONNECTION` whatever it
/// does.
const HEAD: Duration = Duration::from_secs(10);
const CONNECTION: Duration = Duration::from_secs(300);

/// Binds the listener's first address and answers on it until the task is aborted, its connections
/// with it.
pub fn listen(
    node: &Arc<Node>,
    listener: &Listener,
    connections: watch::Receiver<usize>,
) -> Result<(SocketAddr, JoinHandle<()>)> {
    let of = node.clone();
    let answer = move |request: Request<Incoming>| -> http::Answering {
        let (node, connections) = (of.clone(), *connections.borrow());
        Box::pin(async move { answer(&node, &request, connections).await })
    };
    let tls = node.certificate_of(listener);
    let door = Door {
        what: "/metrics",
        connections_max: CONNECTIONS_MAX,
        head: HEAD,
        connection: CONNECTION,
        tls,
        answer: Box::new(answer),
    };
    http::listen(&node.runtime, listener, door)
}

async fn answer(
    node: &Arc<Node>,
    request: &Request<Incoming>,
    connections: usize,
) -> Response<Full<Bytes>> {
    if request.method() != Method::GET && request.method() != Method::HEAD {
        let mut response = plain(StatusCode::METHOD_NOT_ALLOWED, "Only GET is answered here.\n");
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    match request.uri().path() {
        "/metrics" => {
            let by_topic =
                request.uri().query().is_some_and(|q| q.split('&').any(|p| p == "by=topic"));
            let page = page::gather(node, connections, by_topic).await;
            match text::write(page) {
                Ok(text) => with_type(
                    StatusCode::OK,
                    text,
                    "application/openmetrics-text; version=1.0.0; charset=utf-8",
                ),
                Err(_) => {
                    plain(StatusCode::INTERNAL_SERVER_ERROR, "The page could not be written.\n")
                }
            }
        }
        "/healthz" => state(health(node)),
        "/readyz" => state(health(node).and_then(|()| ready(node))),
        "/restartz" => state(
            health(node).and_then(|()| ready(node)).and_then(|()| cluster::restart_safety(node)),
        ),
        "/" => plain(
            StatusCode::OK,
            "Wellhead. /metrics (?by=topic omits partitions), /healthz, /readyz, /restartz\n",
        ),
        _ => plain(StatusCode::NOT_FOUND, "There are /metrics, /healthz, /readyz and /restartz.\n"),
    }
}

/// Records can be written: an error says why not. Restarting the process may help.
fn health(node: &Node) -> Result<(), String> {
    node.dirs.offline().map_or(Ok(()), |e| Err(format!("the data directory is offline: {e}")))
}

/// Clients can be sent here.
fn ready(node: &Node) -> Result<(), String> {
    if node.stopping() {
        return Err("the node is stopping".into());
    }
    if node.cluster().is_some_and(|c| !c.takes_part()) {
        return Err("the node does not take part in its cluster yet".into());
    }
    if node.cluster().is_some_and(|c| !c.gives_way_to().is_empty()) {
        return Err("the node is cut off from its cluster".into());
    }
    if let Some(full) = node.dirs.full() {
        return Err(full);
    }
    if node.recovering() {
        return Err("partitions are still being recovered after an unclean stop; those that are \
                    asked for come first"
            .into());
    }
    Ok(())
}

fn state(state: Result<(), String>) -> Response<Full<Bytes>> {
    match state {
        Ok(()) => plain(StatusCode::OK, "ok\n"),
        Err(why) => plain(StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}

fn plain(status: StatusCode, text: impl Into<Bytes>) -> Response<Full<Bytes>> {
    with_type(status, text, "text/plain; charset=utf-8")
}
