//! What a server's frames are for: who reads and answers them (`Service`), how (`Answer`), and who
//! asks (`Peer`).

use crate::{Frame, connection, tls};
use bytes::BytesMut;
use parking_lot::RwLock;
use std::borrow::Cow;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;
use wellhead_auth::{Principal, host};
use wellhead_base::TopicId;
use wellhead_base::limits::UNAUTHENTICATED_REQUEST_BYTES_MAX;

/// What reads and answers the frames.
pub trait Service: Send + Sync + 'static {
    /// One request without its length field. Must not block: it runs on a worker of the runtime.
    fn call(&self, peer: &Arc<Peer>, request: BytesMut) -> ServiceReply;
    /// The beginning of a produce request of so many bytes, more than the `max` that are read.
    fn reject_oversize(
        &self,
        _peer: &Arc<Peer>,
        _head: &[u8],
        bytes: usize,
        max: usize,
    ) -> ServiceReply {
        ServiceReply::Close(too_large(bytes, max))
    }
    /// How this listener is encrypted, if it is; asked for each connection.
    fn tls(&self, _listener: usize) -> Option<tls::Server> {
        None
    }
    /// The same for nodes of the cluster, on any listener that is encrypted.
    fn inter_node_tls(&self) -> Pin<Box<dyn Future<Output = Option<tls::Server>> + Send>> {
        Box::pin(std::future::ready(None))
    }
    /// Somebody has connected, and nothing of his was read yet.
    fn connected(&self, _peer: &Peer) {}
    /// The connection ended; what was remembered for `peer.id` may go.
    fn disconnected(&self, _peer: &Peer) {}
    /// Who may connect now, asked for each connection; None: as the options say.
    fn admission(&self) -> Option<Arc<super::ConnectionQuotas>> {
        None
    }
}

/// Why a connection with such a request is closed.
pub(super) fn too_large(bytes: usize, max: usize) -> Cow<'static, str> {
    format!("a request of {bytes} bytes (from 8 to {max} are accepted: socket.request.max.bytes)")
        .into()
}

/// How a request is answered.
pub enum ServiceReply {
    Now(Frame),
    /// Polled once the answers before it are there. What must happen at once belongs before the
    /// future is returned.
    Later(Pin<Box<dyn Future<Output = ServiceReply> + Send>>),
    /// As `Later`, and no request behind it on the connection is begun before it is answered: it
    /// changes what they may ask for.
    Exclusive(Pin<Box<dyn Future<Output = ServiceReply> + Send>>),
    /// No answer is sent (a produce request with acks=0).
    NoResponse,
    /// Answered, and then the connection is closed; the log line says why.
    Last(Frame, Cow<'static, str>),
    /// The connection is closed after the answers before it; the log line says why.
    Close(Cow<'static, str>),
}

/// One side of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Endpoint {
    Tcp(SocketAddr),
    /// The name that an embedded broker registered.
    Embedded(Arc<str>),
}

/// A connection, as handlers see it.
#[derive(Debug)]
pub struct Peer {
    /// Unique within the server.
    pub id: u64,
    /// The client's side.
    pub remote: Endpoint,
    /// The side that the client connected to.
    pub local: Endpoint,
    /// The number of the listener, as `listen_tcp_as` was told.
    pub listener: usize,
    /// When the connection was accepted, before any TLS handshake.
    pub accepted: std::time::Instant,
    /// The subject of the certificate that the client has shown.
    pub subject: Option<String>,
    /// When that certificate expires, in seconds since the epoch.
    pub certificate_expires_s: Option<i64>,
    /// It has shown the key that follows from the cluster's secret (`tls::Nodes`).
    pub has_cluster_key: bool,
    /// Who it is, as far as that is known.
    principal: RwLock<Principal>,
    /// It has yet to say who it is.
    unauthenticated: AtomicBool,
    /// Until when it is known, by the clock of who said so.
    session_expires_ms: AtomicI64,
    /// It took too much: no request is begun before.
    throttled_until_ms: AtomicI64,
    /// Why the service has closed the connection.
    close_reason: OnceLock<String>,
    closing: Notify,
    /// What the client says that it is, if that is one of these.
    pub software: OnceLock<ClientSoftware>,
    /// The node of the same cluster at the other side, once it has proven to be one.
    pub node: OnceLock<i32>,
    /// The directory of somebody who has proven to know the cluster's secret and is no node yet.
    pub joining_directory: OnceLock<TopicId>,
    /// What this connection was given to prove anything with.
    pub nonce: OnceLock<[u8; 32]>,
}

/// Clients that are answered in a way of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientSoftware {
    Wellhead,
    /// Or something over it.
    Librdkafka,
}

impl Peer {
    pub fn new(id: u64, remote: Endpoint, local: Endpoint, listener: usize) -> Peer {
        let (principal, unauthenticated) =
            (RwLock::new(Principal::anonymous()), AtomicBool::new(false));
        Peer {
            id,
            remote,
            local,
            listener,
            accepted: std::time::Instant::now(),
            subject: None,
            certificate_expires_s: None,
            has_cluster_key: false,
            principal,
            unauthenticated,
            session_expires_ms: AtomicI64::new(i64::MAX),
            throttled_until_ms: AtomicI64::new(0),
            close_reason: OnceLock::new(),
            closing: Notify::new(),
            software: OnceLock::new(),
            node: OnceLock::new(),
            joining_directory: OnceLock::new(),
            nonce: OnceLock::new(),
        }
    }
    pub fn principal(&self) -> Principal {
        self.principal.read().clone()
    }
    /// It is this one from now on.
    pub fn set_principal(&self, principal: Principal) {
        *self.principal.write() = principal;
        self.unauthenticated.store(false, Ordering::Release);
    }
    /// It has to say who it is before it may ask for anything.
    pub fn require_authentication(&self) {
        self.unauthenticated.store(true, Ordering::Release);
    }
    /// What is known of it counts until then, in monotonic milliseconds.
    pub fn set_session_expiry(&self, ms: i64) {
        self.session_expires_ms.store(ms, Ordering::Release);
    }
    pub fn is_session_valid(&self, now_ms: impl FnOnce() -> i64) -> bool {
        let until = self.session_expires_ms.load(Ordering::Acquire);
        until == i64::MAX || now_ms() < until
    }
    /// Holds back its next requests, in monotonic milliseconds.
    pub fn throttle_until(&self, ms: i64) {
        self.throttled_until_ms.fetch_max(ms, Ordering::AcqRel);
    }
    /// For how long it is held back.
    pub fn remaining_throttle(&self, now_ms: impl FnOnce() -> i64) -> Option<std::time::Duration> {
        let until = self.throttled_until_ms.load(Ordering::Acquire);
        let left = if until > 0 { until - now_ms() } else { 0 };
        u64::try_from(left).ok().filter(|ms| *ms > 0).map(std::time::Duration::from_millis)
    }
    /// Closes a TCP connection, and drops the responses that are still pending.
    pub fn close(&self, reason: String) {
        if self.close_reason.set(reason).is_ok() {
            self.closing.notify_one();
        }
    }
    pub fn close_reason(&self) -> Option<&str> {
        self.close_reason.get().map(String::as_str)
    }
    /// Waits for [`Self::close`], and returns its reason.
    pub(super) async fn closed(&self) -> String {
        self.closing.notified().await;
        self.close_reason().unwrap_or_default().to_owned()
    }
    pub fn is_unauthenticated(&self) -> bool {
        self.unauthenticated.load(Ordering::Acquire)
    }
    /// Bytes of its next request, where others may have so many.
    pub(crate) fn bytes_max(&self, others: usize) -> usize {
        if self.is_unauthenticated() {
            others.min(UNAUTHENTICATED_REQUEST_BYTES_MAX)
        } else {
            others
        }
    }
    /// Whether the client is in this process, also where it came by TCP.
    pub fn in_this_process(&self) -> bool {
        match &self.remote {
            Endpoint::Tcp(a) => connection::is_local_client(a),
            Endpoint::Embedded(_) => true,
        }
    }
    /// The client's address in Kafka's spelling, or `embedded`.
    pub fn host(&self) -> String {
        match &self.remote {
            Endpoint::Tcp(a) => host::text(a.ip()),
            Endpoint::Embedded(_) => "embedded".to_owned(),
        }
    }
}

impl std::fmt::Display for Peer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.remote {
            Endpoint::Tcp(a) => write!(f, "{a}"),
            Endpoint::Embedded(n) => write!(f, "embedded:{n}"),
        }
    }
}
