//! The socket server (Kafka's `SocketServer`): listeners, connections and graceful shutdown. A
//! [`Service`] handles the requests.
//!
//! Invariants:
//! - A connection's requests reach the service in order, and responses are sent in that order. Up
//!   to `in_flight_max` may be pending. The synchronous part of `Service::call` runs in arrival
//!   order.
//! - An invalid frame size, a stalled request or a protocol error closes only that connection, with
//!   a log line.

mod connection_quotas;
mod in_process;
mod input;
mod limits;
mod service;
mod tcp;
mod transport;
mod unix;

pub use connection_quotas::ConnectionQuotas;
pub use limits::ServerOptions;
pub use service::{ClientSoftware, Endpoint, Impersonation, Peer, Service, ServiceReply};

use connection_quotas::AcceptRateLimiter;
use parking_lot::Mutex;
use std::borrow::Cow;
use std::collections::{HashMap, VecDeque};
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;
use tokio::net::{TcpSocket, UnixListener};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;
use wellhead_base::process::CloseOnFork;

/// The server's lifecycle: serving, finishing in-flight requests, or closing at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
enum Stage {
    Open,
    Draining,
    Ended,
}

/// The current stage and its waiters. Unlike Tokio's watch channel, it wakes them in FIFO order,
/// which keeps simulated shutdowns deterministic.
struct Stages {
    now: Mutex<Stage>,
    changed: Notify,
}

impl Stages {
    fn enter(&self, stage: Stage) {
        *self.now.lock() = stage;
        self.changed.notify_waiters();
    }
    async fn reached(&self, stage: Stage) {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            // Register before checking, so that no notification is lost.
            changed.as_mut().enable();
            if *self.now.lock() >= stage {
                return;
            }
            changed.await;
        }
    }
}

/// Listeners and their connections. Dropping it ends them at once; `stop` lets them finish.
pub struct Server {
    shared: Arc<Shared>,
    runtime: Handle,
}

struct Shared {
    service: Arc<dyn Service>,
    options: ServerOptions,
    stage: Stages,
    /// Open connections.
    open: watch::Sender<usize>,
    /// Accept loops that still hold their port or name.
    listening: watch::Sender<usize>,
    per_ip: Mutex<HashMap<IpAddr, usize>>,
    accept_rate: Mutex<AcceptRateLimiter>,
    next_id: AtomicU64,
    /// Permits of 1 KiB for partial requests, beyond their first `READ_AHEAD_BYTES`.
    budget: Arc<Semaphore>,
    /// A single permit whose holder may exceed the budget for its current frame.
    overdraft: Arc<Semaphore>,
    /// The number of connections waiting for the budget or the overdraft.
    starving: AtomicUsize,
    disconnect_log: DisconnectLog,
}

impl Server {
    pub fn new(service: Arc<dyn Service>, options: ServerOptions, runtime: Handle) -> Server {
        // The largest request need not fit the budget: it can use the overdraft.
        let kib = (options.buffered_bytes_max / 1024).clamp(1, u32::MAX as usize >> 1);
        let shared = Shared {
            service,
            stage: Stages { now: Mutex::new(Stage::Open), changed: Notify::new() },
            open: watch::Sender::new(0),
            listening: watch::Sender::new(0),
            per_ip: Mutex::default(),
            accept_rate: Mutex::default(),
            next_id: AtomicU64::new(1),
            budget: Arc::new(Semaphore::new(kib)),
            overdraft: Arc::new(Semaphore::new(1)),
            starving: AtomicUsize::new(0),
            disconnect_log: DisconnectLog::default(),
            options,
        };
        Server { shared: Arc::new(shared), runtime }
    }

    /// Binds `address`, starts accepting and returns the bound address. Does not block.
    pub fn listen_tcp(&self, address: SocketAddr) -> io::Result<SocketAddr> {
        self.listen_tcp_as(0, address)
    }

    /// Like `listen_tcp`, and tags connections with the index `listener`.
    pub fn listen_tcp_as(&self, listener: usize, address: SocketAddr) -> io::Result<SocketAddr> {
        let _context = self.runtime.enter();
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_reuseaddr(true)?;
        if let Some(n) = self.shared.options.receive_buffer {
            socket.set_recv_buffer_size(n)?;
        }
        if let Some(n) = self.shared.options.send_buffer {
            socket.set_send_buffer_size(n)?;
        }
        socket.bind(address)?;
        let accepting = CloseOnFork::new(socket.listen(self.shared.options.backlog)?);
        let bound = accepting.io.local_addr()?;
        self.accept(tcp::accept_tcp(self.shared.clone(), accepting, listener));
        Ok(bound)
    }

    /// Serves the connections of an in-process name from now on.
    pub fn listen_in_process(&self, acceptor: crate::in_process::Acceptor) {
        self.accept(in_process::accept_in_process(self.shared.clone(), acceptor));
    }

    /// Serves this user's other processes as clients of `embedded:NAME`. Each gets `greeting`.
    pub fn listen_unix(&self, socket: &Path, name: &str, greeting: Vec<u8>) -> io::Result<()> {
        let _context = self.runtime.enter();
        let listener = CloseOnFork::new(UnixListener::bind(socket)?);
        self.accept(unix::accept_unix(self.shared.clone(), listener, name.into(), greeting.into()));
        Ok(())
    }

    /// Spawns an accept loop. `stop` waits until it has released its port or name.
    fn accept(&self, accepting: impl Future<Output = ()> + Send + 'static) {
        let shared = self.shared.clone();
        shared.listening.send_modify(|n| *n += 1);
        self.runtime.spawn(async move {
            accepting.await;
            shared.listening.send_modify(|n| *n -= 1);
        });
    }

    /// Connections open now, and when that changes.
    pub fn watch_connections(&self) -> watch::Receiver<usize> {
        self.shared.open.subscribe()
    }
    /// Connections open now.
    pub fn connections(&self) -> usize {
        *self.shared.open.borrow()
    }

    /// Stops accepting and reading, waits up to `grace` for in-flight requests, then closes all
    /// connections. All ports and names are free when it returns.
    pub async fn stop(&self, grace: Duration) {
        self.shared.stage.enter(Stage::Draining);
        // Accept loops exit as soon as they are woken.
        let _ = self.shared.listening.subscribe().wait_for(|n| *n == 0).await;
        let mut open = self.shared.open.subscribe();
        if tokio::time::timeout(grace, open.wait_for(|n| *n == 0)).await.is_err() {
            self.shared.stage.enter(Stage::Ended);
            let _ = tokio::time::timeout(Duration::from_secs(1), open.wait_for(|n| *n == 0)).await;
        }
    }
}

impl Shared {
    fn admission(&self) -> Arc<ConnectionQuotas> {
        self.service.admission().unwrap_or_else(|| self.options.admission.clone())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.shared.stage.enter(Stage::Ended);
    }
}

/// Logs closed connections with a rate limit, and counts the suppressed lines.
#[derive(Default)]
struct DisconnectLog {
    /// The start of the current second, the lines logged in it, and the suppressed count.
    state: Mutex<(Option<Instant>, u32, u64)>,
}

impl DisconnectLog {
    const PER_SECOND: u32 = 10;
    fn warn(&self, peer: &dyn std::fmt::Display, reason: &str) {
        let left_out = {
            let mut s = self.state.lock();
            let now = Instant::now();
            if s.0.is_none_or(|t| now.duration_since(t) >= Duration::from_secs(1)) {
                (s.0, s.1) = (Some(now), 0);
            }
            if s.1 >= Self::PER_SECOND {
                s.2 += 1;
                return;
            }
            s.1 += 1;
            std::mem::take(&mut s.2)
        };
        if left_out > 0 {
            tracing::warn!(left_out, "suppressed log lines about closed connections");
        }
        tracing::warn!(%peer, "connection closed: {reason}");
    }
}

/// Why a connection ended.
enum CloseReason {
    /// The client disconnected, or the server is shutting down.
    Normal,
    Error(Cow<'static, str>),
}
impl From<io::Error> for CloseReason {
    fn from(e: io::Error) -> CloseReason {
        use io::ErrorKind as K;
        match e.kind() {
            K::ConnectionReset | K::BrokenPipe | K::ConnectionAborted | K::NotConnected => {
                CloseReason::Normal
            }
            _ => CloseReason::Error(e.to_string().into()),
        }
    }
}

/// Waits until the server reaches `stage` or is dropped.
async fn reached(shared: &Shared, stage: Stage) {
    shared.stage.reached(stage).await;
}

/// Whether the connection may start another request.
fn has_capacity(queue: &VecDeque<ServiceReply>, options: &ServerOptions) -> bool {
    queue.len() < options.in_flight_max && !matches!(queue.back(), Some(ServiceReply::Exclusive(_)))
}

/// Resolves the first pending reply. Never completes if there is none.
async fn head_reply(head: Option<&mut ServiceReply>) -> ServiceReply {
    match head {
        Some(ServiceReply::Later(future) | ServiceReply::Exclusive(future)) => future.await,
        _ => std::future::pending().await,
    }
}

#[cfg(test)]
mod hostile_tests;
#[cfg(test)]
mod tests;
