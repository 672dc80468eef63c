//! A pool of authenticated connections to other nodes, opened on demand.
//!
//! - There is one connection per node and [`Lane`]. Callers share a connection attempt, each with
//!   its own timeout, and cannot cancel it.
//! - No request is sent before mutual authentication has confirmed the expected node. Only
//!   configured Apache Kafka brokers (`security::kafka_nodes`) are exempt.
//! - `Refused` means that every address refused the connection, which callers take as proof that
//!   the process is dead. A timeout is `Lost`.

pub use super::error::LinkError;

use super::handshake::{self, AuthenticatedNode, CLIENT_ID, NodeCredentials};
use super::secret::{Secret, Token};
use super::secret_file;
use crate::local::LocalNode;
use crate::network::dial::{Dialer, TcpDialer};
use crate::security::kafka_nodes::KafkaNodes;
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::io::ErrorKind;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use wellhead_base::{Code, Error, Result};
use wellhead_net::task::Task;
use wellhead_net::{Address, Connection, NetError, Response};
use wellhead_quorum::Member;
use wellhead_state::image::Broker;
use wellhead_wire::headers::{
    decode_response, decode_response_header, encode_request, encode_request_header,
};
use wellhead_wire::{DecodeError, Reader, Request, Writer};

/// Per address, including the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// A connection that is silent this long is closed at the next request timeout, because TCP's
/// backoff would delay recovery from a network partition.
const SILENCE_MAX: Duration = Duration::from_secs(3);
const REACHABILITY_TIMEOUT: Duration = Duration::from_secs(3);
/// Long enough for the founder to start its quorum.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The API key of `api::internal_rpc`: "WH".
pub(crate) const INTERNAL_API_KEY: i16 = 0x5748;

/// The type of an internal RPC, sent as the request's version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i16)]
pub(crate) enum RpcKind {
    /// A Raft message.
    Voter = 0,
    /// The join protocol. The sender need not be a member.
    Join = 1,
    /// A forwarded schema registry request.
    Schemas = 2,
    /// A node's report on its replicas' logs, for the controller.
    ReplicaReport = 3,
    /// A group coordinator's request for the lag of committed offsets.
    ConsumerLag = 8,
    /// A call between the extensions of two nodes.
    Extension = 9,
    /// Narrows the connection to a user's rights.
    Impersonate = 10,
    /// The failure detector's ping to a voter. Without a body, it requests the wall-clock time.
    Ping = 16,
    /// A leader's request for the leader epoch that a replica follows.
    FollowedEpoch = 17,
    /// An authorized request of the Restore API for the controller, or a step of a restore point.
    Restore = 18,
}

/// A node's id and its addresses in order of preference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeAddress {
    pub node: i32,
    pub addresses: Vec<Address>,
}

impl NodeAddress {
    pub fn of_member(m: &Member) -> NodeAddress {
        let addresses =
            m.addresses.iter().map(|a| address(&a.host, a.port, encrypted(&a.listener)));
        NodeAddress { node: m.node_id, addresses: addresses.collect() }
    }
    pub fn of_broker(b: &Broker) -> NodeAddress {
        // Kafka's numbers of SSL and SASL_SSL.
        let addresses =
            b.endpoints.iter().map(|e| address(&e.host, e.port, matches!(e.protocol, 1 | 3)));
        NodeAddress { node: b.id, addresses: addresses.collect() }
    }
}

pub(crate) fn address(host: &str, port: u16, tls: bool) -> Address {
    let host = host.to_owned();
    if tls { Address::Tls { host, port } } else { Address::Tcp { host, port } }
}

/// The quorum stores no security protocol, so it is encoded in the listener name.
const TLS: &str = "SSL";
const OTHER: &str = "+PLAINTEXT";
pub(crate) fn encode_listener_name(listener: &str, tls: bool) -> String {
    match (tls, listener.ends_with(TLS)) {
        (true, false) => format!("{listener}+{TLS}"),
        (false, true) => format!("{listener}{OTHER}"),
        _ => listener.to_owned(),
    }
}
fn encrypted(listener: &str) -> bool {
    listener.ends_with(TLS)
}
pub(crate) fn decode_listener_name(listener: &str) -> &str {
    listener.split_once('+').map_or(listener, |(name, _)| name)
}

/// A class of requests with its own connection, to avoid head-of-line blocking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Lane {
    /// Registration, heartbeats, AlterPartition.
    Control,
    /// Client requests that are forwarded to the controller.
    Forwarding,
    /// Requests to the schema registry. Small reads wait for neither changes nor large requests.
    Schemas { changes: bool, large: bool },
    /// The failure detector's pings, which wait for nothing.
    Pings,
    /// Confirmations of leadership for linearizable reads.
    Reads,
    /// Short Raft messages.
    Votes,
    /// Entries of the quorum's log and snapshots, which may take long.
    Entries,
    /// Requests made for a scrape of the metrics.
    Metrics,
    /// WriteTxnMarkers, which must not queue behind the enrolments that wait for it.
    Markers,
    /// AddPartitionsToTxn. A verification does not wait for the syncs of enrolments.
    Enrolment { verify_only: bool },
    /// The share state APIs, by the coordinator's partition.
    ShareState(u8),
    /// DescribeShareGroupOffsets, from a group's coordinator to the partitions' leaders.
    ShareOffsets,
    /// Produce requests with the dead letters of share groups.
    DeadLetters,
    /// One fetcher of replicas.
    Replicas(u8),
    /// A connection that has at most one request in flight.
    Exclusive(u64),
    /// Records from HTTP ingest, by a hash of their topic.
    #[cfg(feature = "ingest")]
    Ingest(u8),
}

/// This node's connections to other nodes.
pub struct ConnectionPool {
    credentials: Mutex<NodeCredentials>,
    dial: Arc<dyn Dialer>,
    /// Brokers that skip the handshake.
    kafka: KafkaNodes,
    /// Under Apache Kafka's controllers, all nodes skip it.
    under_kafka: bool,
    /// For `inter.broker.listener.name`, and the listeners that other nodes registered.
    local: Weak<LocalNode>,
    slots: Mutex<HashMap<(i32, Lane), Slot>>,
    /// The exclusive lanes that are in use.
    leased: Mutex<BTreeSet<(i32, Lane)>>,
}

/// The use of an exclusive lane.
struct Lease<'a> {
    pool: &'a ConnectionPool,
    key: (i32, Lane),
    has_response: bool,
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        // A late response would delay the lane's next request.
        if !self.has_response {
            self.pool.slots.lock().remove(&self.key);
        }
        self.pool.leased.lock().remove(&self.key);
    }
}

type ConnectResult = Result<Arc<Link>, LinkError>;

/// A connection, or the attempt to make it.
struct Slot {
    addresses: Vec<Address>,
    link: PendingLink,
}

/// A connection attempt. Requests that wait for it are sent in their original order.
#[derive(Clone)]
struct PendingLink {
    result: watch::Receiver<Option<ConnectResult>>,
    send_order: Arc<tokio::sync::Mutex<()>>,
}

impl PendingLink {
    /// Waits for the caller's turn to send, and then for the connection.
    async fn acquire(
        &self,
        node: i32,
        until: Instant,
        time_limit: Duration,
    ) -> Result<(Arc<Link>, tokio::sync::MutexGuard<'_, ()>), LinkError> {
        let acquired = async {
            let turn = self.send_order.lock().await;
            let mut connected = self.result.clone();
            match connected.wait_for(Option::is_some).await.as_deref() {
                Ok(Some(connected)) => Ok((connected.clone()?, turn)),
                _ => Err(LinkError::Lost(format!("node {node}: this node is stopping"))),
            }
        };
        timeout_at(until, acquired).await.map_err(|_| {
            let ms = time_limit.as_millis();
            LinkError::Lost(format!("node {node} cannot be reached within {ms} ms"))
        })?
    }
}

impl Slot {
    /// Whether it is connected or still connecting.
    fn is_usable(&self, addresses: &[Address]) -> bool {
        match &*self.link.result.borrow() {
            Some(connected) => connected.as_ref().is_ok_and(|link| !link.connection.is_closed()),
            None => self.addresses == addresses && self.link.result.has_changed().is_ok(),
        }
    }
}

impl ConnectionPool {
    /// Loads the node's cluster secret. Blocks on the disk.
    pub fn new(local: &LocalNode) -> Result<ConnectionPool> {
        let dir = local.dirs.metadata().0.path();
        let credentials = NodeCredentials::load(local)?.ok_or_else(|| secret_file::missing(dir))?;
        Ok(ConnectionPool {
            kafka: local.config.kafka.clone(),
            ..ConnectionPool::with_dialer(credentials, local.dial.clone())
        })
    }

    /// For a broker under Apache Kafka's controllers. The secret is random, so no peer can
    /// authenticate with it.
    pub fn under_kafka(local: &LocalNode) -> Result<ConnectionPool> {
        let secret =
            Secret::new(handshake::nonce().map_err(|reason| Error::new(Code::FAIL, reason))?);
        let credentials = NodeCredentials {
            secret,
            alternate: None,
            cluster: local.dirs.cluster_id().to_owned(),
            node: local.node_id(),
            directory: local.directory_id,
        };
        Ok(ConnectionPool { under_kafka: true, ..ConnectionPool::of(credentials) })
    }

    /// For querying Apache Kafka's controllers before the cluster id is known.
    pub fn to_kafka() -> Result<ConnectionPool> {
        let secret =
            Secret::new(handshake::nonce().map_err(|reason| Error::new(Code::FAIL, reason))?);
        let credentials = NodeCredentials::guest(Token { secret, cluster: String::new() });
        Ok(ConnectionPool { under_kafka: true, ..ConnectionPool::of(credentials) })
    }

    /// Over TCP.
    pub fn of(credentials: NodeCredentials) -> ConnectionPool {
        ConnectionPool::with_dialer(credentials, Arc::new(TcpDialer))
    }
    pub fn with_dialer(credentials: NodeCredentials, dial: Arc<dyn Dialer>) -> ConnectionPool {
        ConnectionPool {
            credentials: Mutex::new(credentials),
            dial,
            kafka: KafkaNodes::default(),
            under_kafka: false,
            local: Weak::new(),
            slots: Mutex::default(),
            leased: Mutex::default(),
        }
    }

    /// Restricts connections to the inter-broker listener of `local`, if it has one.
    pub(super) fn routed_by(self, local: &Arc<LocalNode>) -> ConnectionPool {
        ConnectionPool { local: Arc::downgrade(local), ..self }
    }

    /// Links that prove the secret without claiming a node id, which the cluster may still
    /// associate with another directory. Good for [`Self::join`] and [`Self::probe`].
    pub(crate) fn as_guest(&self) -> ConnectionPool {
        ConnectionPool::with_dialer(
            NodeCredentials { node: -1, ..self.credentials() },
            self.dial.clone(),
        )
    }

    /// The authenticated identity of the process at `address`.
    pub(crate) async fn probe(&self, address: &Address) -> Result<AuthenticatedNode, LinkError> {
        let credentials = self.credentials();
        let link =
            connect(&*self.dial, &credentials, std::slice::from_ref(address), ExpectedPeer::Any);
        Ok(link.await?.peer.expect("only Kafka's brokers skip the handshake"))
    }

    pub fn credentials(&self) -> NodeCredentials {
        self.credentials.lock().clone()
    }

    /// New connections use these secrets.
    pub(crate) fn set_credentials(&self, credentials: NodeCredentials) {
        *self.credentials.lock() = credentials;
    }

    /// Later requests use new connections. Those in flight finish.
    pub(crate) fn reconnect(&self) {
        self.slots.lock().clear();
    }

    /// Requests on one lane are sent in the order in which they are first polled.
    pub async fn request<R: Request>(
        &self,
        to: &NodeAddress,
        lane: Lane,
        request: &R,
        version: i16,
        time_limit: Duration,
    ) -> Result<R::Response, LinkError> {
        let response = self.call(to, lane, |id| framed(request, version, id), time_limit).await?;
        decode_response(&response, version).map(|(_, m)| m).map_err(|e| unreadable(to, R::NAME, &e))
    }

    /// Returns the undecoded response and the offset of its body.
    pub async fn request_frame<R: Request>(
        &self,
        to: &NodeAddress,
        lane: Lane,
        request: &R,
        version: i16,
        time_limit: Duration,
    ) -> Result<(BytesMut, usize), LinkError> {
        let response = self.call(to, lane, |id| framed(request, version, id), time_limit).await?;
        let mut reader = Reader::new(&response);
        decode_response_header(&mut reader, R::API_KEY, version)
            .map_err(|e| unreadable(to, R::NAME, &e))?;
        let body = reader.position();
        Ok((response.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..])), body))
    }

    pub async fn send_raft(
        &self,
        to: &NodeAddress,
        lane: Lane,
        message: Bytes,
        time_limit: Duration,
    ) -> Result<Bytes, LinkError> {
        self.send_internal(RpcKind::Voter, to, lane, message, time_limit).await
    }

    pub(crate) async fn send_internal(
        &self,
        kind: RpcKind,
        to: &NodeAddress,
        lane: Lane,
        message: Bytes,
        time_limit: Duration,
    ) -> Result<Bytes, LinkError> {
        let response =
            self.call(to, lane, |id| Ok(internal_frame(kind, id, &message)), time_limit).await?;
        Ok(response.slice(4.min(response.len())..))
    }

    /// For requests that may take long. The caller bounds their concurrency.
    pub(crate) async fn send_exclusive(
        &self,
        kind: RpcKind,
        to: &NodeAddress,
        message: Bytes,
        time_limit: Duration,
    ) -> Result<Bytes, LinkError> {
        let mut keys = (0..u64::MAX).map(|n| (to.node, Lane::Exclusive(n)));
        let key = keys.find(|key| self.leased.lock().insert(*key)).expect("a lane is free");
        let lease = &mut Lease { pool: self, key, has_response: false };
        let response = self.send_internal(kind, to, key.1, message, time_limit).await;
        lease.has_response = response.is_ok();
        response
    }

    /// Opens a connection outside the pool that proves the secret, but claims no node id.
    pub(crate) async fn connect_as_guest(&self, to: NodeAddress) -> Result<Connection, LinkError> {
        let (guest, expected) = (self.as_guest().credentials(), ExpectedPeer::Node(to.node));
        let addresses = inter_broker_addresses(&self.local, to);
        Ok(connect(&*self.dial, &guest, &addresses, expected).await?.connection)
    }

    async fn call(
        &self,
        to: &NodeAddress,
        lane: Lane,
        frame: impl FnOnce(i32) -> Result<Bytes, LinkError>,
        time_limit: Duration,
    ) -> Result<Bytes, LinkError> {
        let until = Instant::now() + time_limit;
        let waiting = self.link(to, lane);
        let (link, turn) = waiting.acquire(to.node, until, time_limit).await?;
        let response = link.send(frame(link.next_id.fetch_add(1, Ordering::Relaxed))?);
        drop(turn);
        link.receive(response, until).await.map_err(|e| no_response(to.node, &e, time_limit))
    }

    /// Closes the connections to a node.
    pub fn forget(&self, node: i32) {
        self.slots.lock().retain(|(n, _), _| *n != node);
    }

    /// Starts connecting if necessary.
    fn link(&self, to: &NodeAddress, lane: Lane) -> PendingLink {
        let mut slots = self.slots.lock();
        if let Some(slot) = slots.get(&(to.node, lane)).filter(|s| s.is_usable(&to.addresses)) {
            return slot.link.clone();
        }
        let (sender, connected) = watch::channel(None);
        let link = PendingLink { result: connected, send_order: Arc::default() };
        slots.insert((to.node, lane), Slot { addresses: to.addresses.clone(), link: link.clone() });
        let (credentials, dial, to) = (self.credentials(), self.dial.clone(), to.clone());
        let expected = if self.under_kafka || self.kafka.contains(to.node) {
            ExpectedPeer::Kafka
        } else {
            ExpectedPeer::Node(to.node)
        };
        let local = self.local.clone();
        Task::spawn(async move {
            let addresses = inter_broker_addresses(&local, to);
            let connected = connect(&*dial, &credentials, &addresses, expected).await;
            sender.send_replace(Some(connected.map(Arc::new)));
        });
        link
    }

    /// For a token holder that is not a member yet.
    pub fn for_token(token: &Token) -> ConnectionPool {
        ConnectionPool::of(NodeCredentials::guest(token.clone()))
    }

    /// Whether any of the addresses accepts a TCP connection.
    pub async fn check_reachable(&self, addresses: &[Address]) -> Result<(), String> {
        let mut reason = "it has no address".to_owned();
        for a in addresses {
            // No handshake is needed.
            let plain = match a {
                Address::Tls { host, port } => Address::Tcp { host: host.clone(), port: *port },
                other => other.clone(),
            };
            match timeout(REACHABILITY_TIMEOUT, self.dial.dial(&plain, None)).await {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(e)) => reason = format!("{plain}: {e}"),
                Err(_) => reason = format!("{plain}: the connection timed out"),
            }
        }
        Err(reason)
    }

    /// Sends a join request to the first address that authenticates.
    pub async fn join(&self, addresses: &[Address], request: Bytes) -> Result<Bytes, LinkError> {
        let until = Instant::now() + JOIN_TIMEOUT;
        let late = || {
            LinkError::Lost(format!(
                "the cluster did not answer within {} s",
                JOIN_TIMEOUT.as_secs()
            ))
        };
        let link = timeout_at(
            until,
            connect(&*self.dial, &self.credentials(), addresses, ExpectedPeer::Any),
        )
        .await
        .map_err(|_| late())??;
        let frame =
            internal_frame(RpcKind::Join, link.next_id.fetch_add(1, Ordering::Relaxed), &request);
        let response = link.receive(link.send(frame), until).await.map_err(|e| match e {
            NetError::Timeout => late(),
            e => LinkError::Lost(format!("{}: {e}", link.connection.peer())),
        })?;
        Ok(response.slice(4.min(response.len())..))
    }
}

/// Drops the addresses of a node's client listeners: `localhost` or a load balancer would lead to
/// another node, or nowhere.
fn inter_broker_addresses(local: &Weak<LocalNode>, to: NodeAddress) -> Vec<Address> {
    let registered = local.upgrade().and_then(|local| {
        let name = local.config.inter_broker_listener.as_ref()?;
        let image = local.metadata.image();
        let broker = image.node(to.node)?;
        let index = broker.endpoints.iter().position(|e| e.listener == *name)?;
        Some((NodeAddress::of_broker(broker).addresses, index))
    });
    let mut addresses = to.addresses;
    if let Some((all, index)) = registered.filter(|(all, i)| addresses.contains(&all[*i])) {
        addresses.retain(|a| *a == all[index] || !all.contains(a));
    }
    addresses
}

fn framed<R: Request>(request: &R, version: i16, correlation_id: i32) -> Result<Bytes, LinkError> {
    encode_request(request, version, correlation_id, Some(CLIENT_ID))
        .map_err(|e| LinkError::Lost(format!("{} cannot be sent: {e}", R::NAME)))
}

fn unreadable(from: &NodeAddress, what: &str, e: &DecodeError) -> LinkError {
    LinkError::Authentication(format!("node {} sent a malformed {what} response: {e}", from.node))
}

pub(crate) fn internal_frame(kind: RpcKind, correlation_id: i32, message: &[u8]) -> Bytes {
    let mut w = Writer::with_capacity(32 + message.len());
    encode_request_header(&mut w, INTERNAL_API_KEY, kind as i16, correlation_id, Some(CLIENT_ID))
        .expect("the name is short");
    w.raw(message);
    w.into_bytes()
}

/// An authenticated connection.
#[derive(Debug)]
struct Link {
    connection: Connection,
    /// None for a broker of Apache Kafka.
    peer: Option<AuthenticatedNode>,
    next_id: AtomicI32,
    /// When the first request since the last response was sent.
    silent_since: Mutex<Option<Instant>>,
}

impl Link {
    fn send(&self, frame: Bytes) -> Response {
        self.silent_since.lock().get_or_insert_with(Instant::now);
        self.connection.call(vec![frame])
    }

    async fn receive(&self, response: Response, until: Instant) -> Result<Bytes, NetError> {
        let response = match timeout_at(until, response).await {
            Ok(response) => response,
            Err(_) => Err(NetError::Timeout),
        };
        let mut silent = self.silent_since.lock();
        match &response {
            Ok(_) => *silent = None,
            Err(NetError::Timeout)
                if silent.is_some_and(|since| since.elapsed() >= SILENCE_MAX) =>
            {
                self.connection.close();
            }
            Err(_) => {}
        }
        response
    }
}

fn no_response(node: i32, error: &NetError, time_limit: Duration) -> LinkError {
    LinkError::Lost(match error {
        NetError::Timeout => {
            format!("node {node} does not answer within {} ms", time_limit.as_millis())
        }
        e => format!("node {node}: {e}"),
    })
}

/// The peer that a connection must reach.
#[derive(Debug, Clone, Copy)]
enum ExpectedPeer {
    Node(i32),
    /// Any node of the cluster.
    Any,
    /// An Apache Kafka broker, which skips the handshake.
    Kafka,
}

/// Tries the addresses in order, and returns the most informative error.
async fn connect(
    dial: &dyn Dialer,
    credentials: &NodeCredentials,
    addresses: &[Address],
    expected: ExpectedPeer,
) -> Result<Link, LinkError> {
    let mut worst = None;
    for address in addresses {
        let e = match timeout(CONNECT_TIMEOUT, connect_to(dial, credentials, address, expected))
            .await
        {
            Ok(Ok(link)) => return Ok(link),
            Ok(Err(e)) => e,
            Err(_) => LinkError::Lost(format!(
                "{address}: no answer within {} ms",
                CONNECT_TIMEOUT.as_millis()
            )),
        };
        let weight = |e: &LinkError| match e {
            LinkError::Refused(_) => 0,
            LinkError::Lost(_) => 1,
            LinkError::Authentication(_) => 2,
        };
        if worst.as_ref().is_none_or(|w| weight(&e) > weight(w)) {
            worst = Some(e);
        }
    }
    Err(worst.unwrap_or_else(|| LinkError::Lost("no address of this node is known".into())))
}

async fn connect_to(
    dial: &dyn Dialer,
    credentials: &NodeCredentials,
    address: &Address,
    expected: ExpectedPeer,
) -> Result<Link, LinkError> {
    let tls = match address {
        Address::Tls { .. } => Some(credentials.tls().map_err(LinkError::Lost)?.client),
        _ => None,
    };
    let connection = dial.dial(address, tls).await.map_err(|e| match e {
        NetError::Io { kind: ErrorKind::ConnectionRefused, .. } | NetError::NoSuchBroker(_) => {
            LinkError::Refused(format!("{address}: {e}"))
        }
        e if e.code() == Code::SSL => LinkError::Authentication(format!("{address}: {e}")),
        e => LinkError::Lost(format!("{address}: {e}")),
    })?;

    let link = |connection, peer| Link {
        connection,
        peer,
        next_id: AtomicI32::new(handshake::IDS_USED + 1),
        silent_since: Mutex::default(),
    };
    if matches!(expected, ExpectedPeer::Kafka) {
        return Ok(link(connection, None));
    }

    let peer @ AuthenticatedNode { node, .. } =
        handshake::initiate(&connection, credentials).await?;
    if node < 0 && matches!(expected, ExpectedPeer::Node(_)) {
        return Err(LinkError::Lost(format!("{address}: an empty node is starting there")));
    }
    if let ExpectedPeer::Node(expected) = expected
        && expected != node
    {
        return Err(LinkError::Authentication(format!(
            "{address}: found node {node} instead of node {expected}: each node needs its own \
             address in advertised.listeners"
        )));
    }

    Ok(link(connection, Some(peer)))
}
