//! The listener at which a process answers the queries of its peers.

use super::Scope;
use super::channel::{Channel, Identity, SILENCE_MAX};
use super::protocol::{REQUEST_BYTES_MAX, Request, Response};
use crate::run::handle::WorkerHandle;
use crate::run::{FLUSH_SILENCE, HeldResults, WorkerRequest};
use crossbeam_channel::{Sender, bounded};
use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use wellhead_net::stream::{Accepted, StreamServer};
use wellhead_net::task::Task;

/// A peer that is refused at this limit logs that, and answers from a standby.
const CONNECTIONS_MAX: usize = 256;
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(250);

/// Dropping it closes the port and all connections.
pub struct QueryServer(Task<()>);

pub struct Handler {
    pub worker: WorkerHandle,
    pub topology: u64,
    pub identity: Identity,
}

/// Carries encoded responses to their connection.
type Responses = mpsc::Sender<Vec<u8>>;

impl QueryServer {
    pub fn start(listener: TcpListener, handler: Handler) -> io::Result<QueryServer> {
        let handler = Arc::new(handler);
        let server = StreamServer {
            name: "query.listener",
            connections_max: CONNECTIONS_MAX,
            refusal: None,
            serve: Box::new(move |accepted| {
                let served = handler.clone().serve(accepted);
                Box::pin(async { drop(served.await) })
            }),
        };
        server.start(&wellhead_net::runtime().map_err(io::Error::other)?, listener).map(QueryServer)
    }
}

impl Drop for QueryServer {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Handler {
    async fn serve(self: Arc<Self>, accepted: Accepted) -> io::Result<()> {
        let mut channel = Channel::accept(accepted.stream, &self.identity).await?;
        // A peer takes the loss of a pooled connection for a failure of this process.
        let _busy = accepted.activity.busy();
        loop {
            let request = channel.receive(REQUEST_BYTES_MAX, IDLE_TIMEOUT).await?;
            let (request, handler) = (serde_json::from_slice(&request)?, self.clone());
            let (responses, mut outgoing) = mpsc::channel(1);
            // Waiting for the worker blocks, and encoding many rows takes long.
            Task::spawn_blocking(&Handle::current(), move || {
                let response = handler.respond(&responses, request);
                let _ = responses.blocking_send(response.unwrap_or(Response::Unavailable).encode());
            });
            while let Some(response) = outgoing.recv().await {
                channel.send(&response).await?;
            }
        }
    }

    fn respond(&self, responses: &Responses, request: Request) -> Option<Response> {
        let Request { topology, node, keys, partitions, catch_up } = request;
        if topology != self.topology {
            return None;
        }
        if catch_up {
            let held = HeldResults::FlushAfter(FLUSH_SILENCE);
            self.call(responses, |to| WorkerRequest::CatchUp(held, to))?.ok()?;
        }
        let scope = Scope::Active(partitions.clone());
        Some(match self.call(responses, |to| WorkerRequest::Find(node, keys, scope, to))? {
            Ok(found) => Response::Rows(&partitions - &found.missing, found.rows),
            Err(e) => Response::Failed(e),
        })
    }

    /// Waits for the worker, and sends keepalives meanwhile. None if either side has gone.
    fn call<T>(
        &self,
        responses: &Responses,
        make: impl FnOnce(Sender<T>) -> WorkerRequest,
    ) -> Option<T> {
        let (to, from) = bounded(1);
        self.worker.send(make(to), SILENCE_MAX / 2).ok()?;
        loop {
            match self.worker.receive(&from, KEEPALIVE_INTERVAL) {
                Err(e) if e.is_timeout() => {
                    responses.blocking_send(Response::Pending.encode()).ok()?;
                }
                reply => return reply.ok(),
            }
        }
    }
}
