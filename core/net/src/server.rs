//! The server's side of framed connections: listeners, draining at the end, and what its
//! connections share. `service` says what the frames are for, `limits` has the bounds, `places` who
//! may connect, `input` half-sent frames, `tcp` and `in_process` the connections. Does not own:
//! what a frame says or how it is answered (`Service`).
//!
//! Invariants:
//! - Requests of a connection are handed to the service in their order and answered in their order;
//!   up to `in_flight_max` may be under way at once. `Service::call` runs when a request arrives:
//!   what it does before it returns is ordered by arrival.
//! - A frame of a wrong size, a half frame that does not come, or a protocol error closes that
//!   connection only, with a log line.

mod connection_quotas;
mod in_process;
mod input;
mod limits;
mod service;
mod tcp;
mod transport;

pub use connection_quotas::ConnectionQuotas;
pub use limits::ServerOptions;
pub use service::{ClientSoftware, Endpoint, Peer, Service, ServiceReply};

use connection_quotas::AcceptRateLimiter;
use parking_lot::Mutex;
use std::borrow::Cow;
use std::collections::{HashMap, VecDeque};
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;
use wellhead_base::process::CloseOnFork;

/// What a connection is told: go on, finish what is under way, or end at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
enum Stage {
    Open,
    Draining,
    Ended,
}

/// The stage, and who waits for a later one. They are woken in the order in which they came, which
/// tokio's watch channel does not do: a simulated node stops in the same way each time.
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
            // From here on no change is missed.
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
    /// Permits of 1 KiB for half-received requests beyond their first READ_AHEAD_BYTES.
    budget: Arc<Semaphore>,
    /// Whose holder needs no budget for its present frame.
    overdraft: Arc<Semaphore>,
    /// Connections that wait for budget or the lane now.
    starving: AtomicUsize,
    disconnect_log: DisconnectLog,
}

impl Server {
    pub fn new(service: Arc<dyn Service>, options: ServerOptions, runtime: Handle) -> Server {
        // A request of the largest size need not fit the budget: the lane is for it.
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

    /// Binds `address` and accepts on it from now on; the address bound, with its port. Does not
    /// block.
    pub fn listen_tcp(&self, address: SocketAddr) -> io::Result<SocketAddr> {
        self.listen_tcp_as(0, address)
    }

    /// The same for one of several listeners, whose number its peers carry.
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

    /// Runs an accept loop, which owns what it listens on; `stop` waits until it has given that up.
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

    /// Stops accepting and reading, lets requests under way be answered for at most `grace`, then
    /// ends every connection. The ports and names that it listened on are free when it returns.
    pub async fn stop(&self, grace: Duration) {
        self.shared.stage.enter(Stage::Draining);
        // Accept loops wait for nothing else, so this is as long as it takes to wake them.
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

/// Keeps a flood of bad peers from becoming a flood of log lines: so many a second, then a count.
#[derive(Default)]
struct DisconnectLog {
    /// The second, the lines printed in it, the lines left out since the last one printed.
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
            tracing::warn!(left_out, "more connections were closed than are logged");
        }
        tracing::warn!(%peer, "connection closed: {reason}");
    }
}

/// Why a connection ended.
enum CloseReason {
    /// As clients end it, or we at shutdown.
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

/// Waits for the server to come to `stage`; also when it was dropped.
async fn reached(shared: &Shared, stage: Stage) {
    shared.stage.reached(stage).await;
}

/// Whether another request may be begun.
fn has_capacity(queue: &VecDeque<ServiceReply>, options: &ServerOptions) -> bool {
    queue.len() < options.in_flight_max && !matches!(queue.back(), Some(ServiceReply::Exclusive(_)))
}

/// The answer at the head once it is there; never, when there is none.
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
