//! The interface between the server and its request handler: [`Service`], [`ServiceReply`] and
//! [`Peer`].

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

/// Handles the requests of a server.
pub trait Service: Send + Sync + 'static {
    /// One request without its length field. Must not block: it runs on a worker of the runtime.
    fn call(&self, peer: &Arc<Peer>, request: BytesMut) -> ServiceReply;
    /// Rejects a Produce request of `bytes` that exceeds `max`. Only its start is available.
    fn reject_oversize(
        &self,
        _peer: &Arc<Peer>,
        _head: &[u8],
        bytes: usize,
        max: usize,
    ) -> ServiceReply {
        ServiceReply::Close(too_large(bytes, max))
    }
    /// The listener's TLS configuration, if any. Called for each connection.
    fn tls(&self, _listener: usize) -> Option<tls::Server> {
        None
    }
    /// The TLS configuration for other nodes of the cluster, on any TLS listener.
    fn inter_node_tls(&self) -> Pin<Box<dyn Future<Output = Option<tls::Server>> + Send>> {
        Box::pin(std::future::ready(None))
    }
    /// Called before the first request of a connection is read.
    fn connected(&self, _peer: &Peer) {}
    /// Called when a connection has closed, to release the state for `peer.id`.
    fn disconnected(&self, _peer: &Peer) {}
    /// The current connection quotas, read for each connection. None uses the server's options.
    fn admission(&self) -> Option<Arc<super::ConnectionQuotas>> {
        None
    }
}

/// The reason for closing a connection with an oversize request.
pub(super) fn too_large(bytes: usize, max: usize) -> Cow<'static, str> {
    format!("a request of {bytes} bytes (from 8 to {max} are accepted: socket.request.max.bytes)")
        .into()
}

/// The result of handling a request.
pub enum ServiceReply {
    Now(Frame),
    /// Polled only after all earlier replies are ready. Do urgent work before returning the future.
    Later(Pin<Box<dyn Future<Output = ServiceReply> + Send>>),
    /// Like `Later`, but later requests of the connection wait for it, because it changes what they
    /// may do.
    Exclusive(Pin<Box<dyn Future<Output = ServiceReply> + Send>>),
    /// For a Produce request with acks=0.
    NoResponse,
    /// Sends the response, then closes the connection and logs the reason.
    Last(Frame, Cow<'static, str>),
    /// Closes the connection after the earlier responses, and logs the reason.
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
    /// The listener index passed to `listen_tcp_as`.
    pub listener: usize,
    /// When the connection was accepted, before any TLS handshake.
    pub accepted: std::time::Instant,
    /// The subject of the client certificate.
    pub subject: Option<String>,
    /// When that certificate expires, in seconds since the epoch.
    pub certificate_expires_s: Option<i64>,
    /// The peer presented the TLS key derived from the cluster secret (`tls::InterNodeTls`).
    pub has_cluster_key: bool,
    /// The id of the client's process, if that is attached to a shared directory.
    pub attached_process: Option<u64>,
    /// Anonymous until the client authenticates.
    principal: RwLock<Principal>,
    /// The listener requires authentication, and the client has not completed it.
    unauthenticated: AtomicBool,
    /// On the service's monotonic clock.
    session_expires_ms: AtomicI64,
    /// No request starts before this time, because a quota was exceeded.
    throttled_until_ms: AtomicI64,
    /// Why the service has closed the connection.
    close_reason: OnceLock<String>,
    closing: Notify,
    /// The client library from ApiVersions, if it is a recognized one.
    pub software: OnceLock<ClientSoftware>,
    /// The peer's node id, once it has authenticated as a cluster member.
    pub node: OnceLock<i32>,
    /// The directory id of a peer that has proved the cluster secret but is not a member yet.
    pub joining_directory: OnceLock<TopicId>,
    /// The challenge sent on this connection for inter-node authentication.
    pub nonce: OnceLock<[u8; 32]>,
    /// How the user first authenticated: a SASL mechanism, or `SSL`.
    pub mechanism: OnceLock<&'static str>,
    /// Set when a node narrows its connection to a user's rights, which cannot be undone.
    pub impersonation: OnceLock<Arc<Impersonation>>,
}

/// The terms on which a node's connection acts for a user.
#[derive(Debug)]
pub struct Impersonation {
    /// The address that ACLs are matched against.
    pub host: std::net::IpAddr,
    /// Topics, groups and transactional ids with this prefix need no ACL, unless it is empty.
    pub resource_prefix: String,
    /// The connection is valid only while the user has a password.
    pub needs_password: bool,
    /// The gateway through which the client reaches all nodes.
    pub gateway: u64,
}

/// Client libraries that get special handling.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientSoftware {
    Wellhead,
    /// Includes its language bindings.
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
            attached_process: None,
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
            mechanism: OnceLock::new(),
            impersonation: OnceLock::new(),
        }
    }
    pub fn principal(&self) -> Principal {
        self.principal.read().clone()
    }
    /// Marks the connection as authenticated.
    pub fn set_principal(&self, principal: Principal) {
        *self.principal.write() = principal;
        self.unauthenticated.store(false, Ordering::Release);
    }
    pub fn require_authentication(&self) {
        self.unauthenticated.store(true, Ordering::Release);
    }
    /// `ms` is on the monotonic clock.
    pub fn set_session_expiry(&self, ms: i64) {
        self.session_expires_ms.store(ms, Ordering::Release);
    }
    pub fn is_session_valid(&self, now_ms: impl FnOnce() -> i64) -> bool {
        let until = self.session_expires_ms.load(Ordering::Acquire);
        until == i64::MAX || now_ms() < until
    }
    /// Delays further requests until `ms` on the monotonic clock.
    pub fn throttle_until(&self, ms: i64) {
        self.throttled_until_ms.fetch_max(ms, Ordering::AcqRel);
    }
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
    /// The size limit of the next request. `others` is the limit for authenticated clients.
    pub(crate) fn bytes_max(&self, others: usize) -> usize {
        if self.is_unauthenticated() {
            others.min(UNAUTHENTICATED_REQUEST_BYTES_MAX)
        } else {
            others
        }
    }
    /// Whether the client is in this process, even if it connected over TCP.
    pub fn in_this_process(&self) -> bool {
        match &self.remote {
            Endpoint::Tcp(a) => connection::is_local_client(a),
            Endpoint::Embedded(_) => self.attached_process.is_none(),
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
