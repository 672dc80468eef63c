//! Connections to other nodes: made when they are needed, proven by the cluster's secret, kept.
//!
//! Invariants:
//! - One connection for each node and lane. Whoever needs it while it is being made waits for the
//!   same attempt, within his own time; the attempt goes on when he leaves.
//! - Nothing but the handshake is sent before both sides have proven the secret, and the other one
//!   to be the node that is meant. Only brokers of Apache Kafka, which an operator has named
//!   (`security::kafka_nodes`), are believed without it.
//! - `Refused` is said only when every address of the node refused: others take it as proof that
//!   its process has ended. Silence is `Lost`.

pub use super::error::LinkError;

use super::hello::{self, CLIENT_ID, Me, Proven};
use super::secret::{Secret, Token};
use super::secret_file;
use crate::dial::{Dial, Sockets};
use crate::local::Local;
use crate::security::kafka_nodes::KafkaNodes;
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io::ErrorKind;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use wellhead_base::{Code, Error, Result};
use wellhead_net::{Address, Connection, NetError, Response};
use wellhead_quorum::Member;
use wellhead_state::image::Broker;
use wellhead_wire::headers::{
    decode_response, decode_response_header, encode_request, encode_request_header,
};
use wellhead_wire::{DecodeError, Reader, Request, Writer};

/// Until a connection to one address stands and is proven.
const CONNECT_WITHIN: Duration = Duration::from_secs(3);
/// A connection on which requests time out and nothing came for so long is given up: after a cut
/// TCP itself tries again ever more rarely.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// A node that wants to join listens, or does not.
const FOUND_WITHIN: Duration = Duration::from_secs(3);
/// The first node begins the cluster's quorum before it answers.
const JOIN_WITHIN: Duration = Duration::from_secs(30);

/// The key of what nodes say to each other and Kafka has no API for (`api::node`): "WH".
pub(crate) const KEY: i16 = 0x5748;

/// Which message it is, as the request's version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i16)]
pub(crate) enum Kind {
    /// A voter's, for `Quorum::receive`.
    Voter = 0,
    /// From who knows the secret and is no node yet, for `Node::join`.
    Join = 1,
    /// A request to the schema registry, for `Schemas::passed_on`.
    Schemas = 2,
    /// A node's report on its replicas' logs, for the controller.
    ReplicaReport = 3,
    /// A group coordinator's request for the lag of committed offsets.
    ConsumerLag = 8,
}

/// A node and where it can be reached, the best first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    pub node: i32,
    pub addresses: Vec<Address>,
}

impl Place {
    pub fn of_member(m: &Member) -> Place {
        let addresses =
            m.addresses.iter().map(|a| address(&a.host, a.port, encrypted(&a.listener)));
        Place { node: m.node_id, addresses: addresses.collect() }
    }
    pub fn of_broker(b: &Broker) -> Place {
        // Kafka's numbers of SSL and SASL_SSL.
        let addresses =
            b.endpoints.iter().map(|e| address(&e.host, e.port, matches!(e.protocol, 1 | 3)));
        Place { node: b.id, addresses: addresses.collect() }
    }
}

pub(crate) fn address(host: &str, port: u16, tls: bool) -> Address {
    let host = host.to_owned();
    if tls { Address::Tls { host, port } } else { Address::Tcp { host, port } }
}

/// The quorum's members have no place for a listener's protocol but its name.
const TLS: &str = "SSL";
const OTHER: &str = "+PLAINTEXT";
pub(crate) fn marked(listener: &str, tls: bool) -> String {
    match (tls, listener.ends_with(TLS)) {
        (true, false) => format!("{listener}+{TLS}"),
        (false, true) => format!("{listener}{OTHER}"),
        _ => listener.to_owned(),
    }
}
fn encrypted(listener: &str) -> bool {
    listener.ends_with(TLS)
}
/// The listener's own name.
pub(crate) fn unmarked(listener: &str) -> &str {
    listener.split_once('+').map_or(listener, |(name, _)| name)
}

/// What a request travels with. Answers come in the order of their requests, so that one that waits
/// long would hold up the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Lane {
    /// Registration, heartbeats, AlterPartition.
    Control,
    /// Requests of clients that are passed on to the controller.
    Passed,
    /// Requests to the schema registry. Small reads wait for neither changes nor large requests.
    Schemas { changes: bool, large: bool },
    /// The voters' messages.
    Votes,
    /// Entries of the quorum's log and snapshots, which may take long.
    Entries,
    /// Requests made for a scrape of the metrics.
    Metrics,
    /// One fetcher of replicas.
    Replicas(u8),
}

/// See the module.
pub struct Links {
    me: Mutex<Me>,
    dial: Arc<dyn Dial>,
    /// Who cannot prove anything.
    kafka: KafkaNodes,
    /// Under Apache Kafka's controllers nobody can.
    under_kafka: bool,
    /// For `inter.broker.listener.name`, and the listeners that other nodes registered.
    local: Weak<Local>,
    slots: Mutex<HashMap<(i32, Lane), Slot>>,
}

type Made = Result<Arc<Line>, LinkError>;

/// A connection, or the attempt to make it.
struct Slot {
    addresses: Vec<Address>,
    line: Waiting,
}

/// What comes of an attempt, and whose turn it is to send on it: requests go out in the order in
/// which they were asked for, also those that waited for the connection.
#[derive(Clone)]
struct Waiting {
    made: watch::Receiver<Option<Made>>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl Slot {
    /// Whether it may still come to something, or has.
    fn of_use(&self, addresses: &[Address]) -> bool {
        match &*self.line.made.borrow() {
            Some(made) => made.as_ref().is_ok_and(|line| !line.connection.is_closed()),
            None => self.addresses == addresses && self.line.made.has_changed().is_ok(),
        }
    }
}

impl Links {
    /// Of a node that has the cluster's secret. Blocks on the disk.
    pub fn new(local: &Local) -> Result<Links> {
        let dir = local.dirs.metadata().0.path();
        let me = Me::load(local)?.ok_or_else(|| secret_file::missing(dir))?;
        Ok(Links { kafka: local.config.kafka.clone(), ..Links::over(me, local.dial.clone()) })
    }

    /// Of a broker under Apache Kafka's controllers. Its secret is drawn anew, so that nobody can
    /// prove anything to it.
    pub fn under_kafka(local: &Local) -> Result<Links> {
        let secret = Secret::new(hello::nonce().map_err(|why| Error::new(Code::FAIL, why))?);
        let me = Me {
            secret,
            alternate: None,
            cluster: local.dirs.cluster_id().to_owned(),
            node: local.node_id(),
            directory: local.directory_id,
        };
        Ok(Links { under_kafka: true, ..Links::of(me) })
    }

    /// Of one that has no cluster yet, to ask Apache Kafka's controllers for it.
    pub fn to_kafka() -> Result<Links> {
        let secret = Secret::new(hello::nonce().map_err(|why| Error::new(Code::FAIL, why))?);
        let me = Me::guest(Token { secret, cluster: String::new() });
        Ok(Links { under_kafka: true, ..Links::of(me) })
    }

    /// `me` is how this node makes itself known to the others.
    pub fn of(me: Me) -> Links {
        Links::over(me, Arc::new(Sockets))
    }
    /// The same on another network.
    pub fn over(me: Me, dial: Arc<dyn Dial>) -> Links {
        Links {
            me: Mutex::new(me),
            dial,
            kafka: KafkaNodes::default(),
            under_kafka: false,
            local: Weak::new(),
            slots: Mutex::default(),
        }
    }

    /// Restricts connections to the inter-broker listener of `local`, if it has one.
    pub(super) fn routed_by(self, local: &Arc<Local>) -> Links {
        Links { local: Arc::downgrade(local), ..self }
    }

    /// Links that prove the secret without claiming a node id, which the cluster may still
    /// associate with another directory. Good for [`Self::join`] and [`Self::probe`].
    pub(crate) fn as_guest(&self) -> Links {
        Links::over(Me { node: -1, ..self.me() }, self.dial.clone())
    }

    /// The authenticated identity of the process at `address`.
    pub(crate) async fn probe(&self, address: &Address) -> Result<Proven, LinkError> {
        let me = self.me();
        let line = connect(&*self.dial, &me, std::slice::from_ref(address), Expected::Any);
        Ok(line.await?.peer.expect("only Kafka's brokers skip the handshake"))
    }

    /// This node, as the others know it.
    pub fn me(&self) -> Me {
        self.me.lock().clone()
    }

    /// New connections use these secrets.
    pub(crate) fn set_me(&self, me: Me) {
        *self.me.lock() = me;
    }

    /// Later requests use new connections. Those in flight finish.
    pub(crate) fn reconnect(&self) {
        self.slots.lock().clear();
    }

    /// One request and its answer. Several on one lane reach the other side in the order in which
    /// they were first polled.
    pub async fn ask<R: Request>(
        &self,
        to: &Place,
        lane: Lane,
        request: &R,
        version: i16,
        within: Duration,
    ) -> Result<R::Response, LinkError> {
        let answer = self.call(to, lane, |id| framed(request, version, id), within).await?;
        decode_response(&answer, version).map(|(_, m)| m).map_err(|e| unreadable(to, R::NAME, &e))
    }

    /// As `ask`; gives the answer as it came, and where its body begins in it.
    pub async fn ask_frame<R: Request>(
        &self,
        to: &Place,
        lane: Lane,
        request: &R,
        version: i16,
        within: Duration,
    ) -> Result<(BytesMut, usize), LinkError> {
        let answer = self.call(to, lane, |id| framed(request, version, id), within).await?;
        let mut reader = Reader::new(&answer);
        decode_response_header(&mut reader, R::API_KEY, version)
            .map_err(|e| unreadable(to, R::NAME, &e))?;
        let body = reader.position();
        Ok((answer.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..])), body))
    }

    /// A message of one voter to another; the other side gives it to `Quorum::receive`.
    pub async fn voter(
        &self,
        to: &Place,
        lane: Lane,
        message: Bytes,
        within: Duration,
    ) -> Result<Bytes, LinkError> {
        self.own(Kind::Voter, to, lane, message, within).await
    }

    /// A message that Kafka has no API for, and its answer.
    pub(crate) async fn own(
        &self,
        kind: Kind,
        to: &Place,
        lane: Lane,
        message: Bytes,
        within: Duration,
    ) -> Result<Bytes, LinkError> {
        let answer = self.call(to, lane, |id| Ok(our_frame(kind, id, &message)), within).await?;
        Ok(answer.slice(4.min(answer.len())..))
    }

    async fn call(
        &self,
        to: &Place,
        lane: Lane,
        frame: impl FnOnce(i32) -> Result<Bytes, LinkError>,
        within: Duration,
    ) -> Result<Bytes, LinkError> {
        let until = Instant::now() + within;
        let waiting = self.line(to, lane);
        let sent = async {
            let _turn = waiting.turn.lock().await;
            let mut made = waiting.made.clone();
            let line = match made.wait_for(Option::is_some).await.as_deref() {
                Ok(Some(made)) => made.clone()?,
                _ => {
                    return Err(LinkError::Lost(format!(
                        "node {}: this node is stopping",
                        to.node
                    )));
                }
            };
            let answer = line.send(frame(line.next_id.fetch_add(1, Ordering::Relaxed))?);
            Ok((line, answer))
        };
        let Ok(sent) = timeout_at(until, sent).await else {
            return Err(LinkError::Lost(format!(
                "node {} cannot be reached within {} ms",
                to.node,
                within.as_millis()
            )));
        };
        let (line, answer) = sent?;
        line.receive(answer, until).await.map_err(|e| match e {
            NetError::Timeout => LinkError::Lost(format!(
                "node {} does not answer within {} ms",
                to.node,
                within.as_millis()
            )),
            e => LinkError::Lost(format!("node {}: {e}", to.node)),
        })
    }

    /// Ends the connections to a node, say because it is no member any more.
    pub fn forget(&self, node: i32) {
        self.slots.lock().retain(|(n, _), _| *n != node);
    }

    /// The connection for this lane, or the attempt to make it, which begins if there is none.
    fn line(&self, to: &Place, lane: Lane) -> Waiting {
        let mut slots = self.slots.lock();
        if let Some(slot) = slots.get(&(to.node, lane)).filter(|s| s.of_use(&to.addresses)) {
            return slot.line.clone();
        }
        let (tell, made) = watch::channel(None);
        let line = Waiting { made, turn: Arc::default() };
        slots.insert((to.node, lane), Slot { addresses: to.addresses.clone(), line: line.clone() });
        let (me, dial, to) = (self.me(), self.dial.clone(), to.clone());
        let expected = if self.under_kafka || self.kafka.has(to.node) {
            Expected::Kafka
        } else {
            Expected::Node(to.node)
        };
        let local = self.local.clone();
        tokio::spawn(async move {
            let addresses = inter_broker_addresses(&local, to);
            let made = connect(&*dial, &me, &addresses, expected).await;
            tell.send_replace(Some(made.map(Arc::new)));
        });
        line
    }

    /// Of who has a token and is no node yet: good for [`Self::join`] alone.
    pub fn of_newcomer(token: &Token) -> Links {
        Links::of(Me::guest(token.clone()))
    }

    /// Whether somebody listens at one of these addresses.
    pub async fn find(&self, addresses: &[Address]) -> Result<(), String> {
        let mut why = "it names no address".to_owned();
        for a in addresses {
            // Whoever it is need not say so.
            let plain = match a {
                Address::Tls { host, port } => Address::Tcp { host: host.clone(), port: *port },
                other => other.clone(),
            };
            match timeout(FOUND_WITHIN, self.dial.dial(&plain, None)).await {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(e)) => why = format!("{plain}: {e}"),
                Err(_) => why = format!("{plain}: nobody answers"),
            }
        }
        Err(why)
    }

    /// Asks to be taken in: the request goes to the first of `addresses` that lets this one in, and
    /// there to `Node::join`.
    pub async fn join(&self, addresses: &[Address], request: Bytes) -> Result<Bytes, LinkError> {
        let until = Instant::now() + JOIN_WITHIN;
        let late = || {
            LinkError::Lost(format!(
                "the cluster did not answer within {} s",
                JOIN_WITHIN.as_secs()
            ))
        };
        let line = timeout_at(until, connect(&*self.dial, &self.me(), addresses, Expected::Any))
            .await
            .map_err(|_| late())??;
        let frame = our_frame(Kind::Join, line.next_id.fetch_add(1, Ordering::Relaxed), &request);
        let answer = line.receive(line.send(frame), until).await.map_err(|e| match e {
            NetError::Timeout => late(),
            e => LinkError::Lost(format!("{}: {e}", line.connection.peer())),
        })?;
        Ok(answer.slice(4.min(answer.len())..))
    }
}

/// Drops the addresses of a node's client listeners: `localhost` or a load balancer would lead to
/// another node, or nowhere.
fn inter_broker_addresses(local: &Weak<Local>, to: Place) -> Vec<Address> {
    let registered = local.upgrade().and_then(|local| {
        let name = local.config.inter_broker_listener.as_ref()?;
        let image = local.metadata.image();
        let broker = image.node(to.node)?;
        let index = broker.endpoints.iter().position(|e| e.listener == *name)?;
        Some((Place::of_broker(broker).addresses, index))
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

/// Its version is another than the handshake's, or somebody has a bug.
fn unreadable(from: &Place, what: &str, e: &DecodeError) -> LinkError {
    LinkError::Stranger(format!(
        "node {} answers {what} in a way that cannot be read: {e}",
        from.node
    ))
}

/// A request that Kafka has no API for.
fn our_frame(kind: Kind, correlation_id: i32, message: &[u8]) -> Bytes {
    let mut w = Writer::with_capacity(32 + message.len());
    encode_request_header(&mut w, KEY, kind as i16, correlation_id, Some(CLIENT_ID))
        .expect("the name is short");
    w.raw(message);
    w.into_bytes()
}

/// A proven connection.
#[derive(Debug)]
struct Line {
    connection: Connection,
    /// None for a broker of Apache Kafka.
    peer: Option<Proven>,
    next_id: AtomicI32,
    /// When the first request was sent that nothing came after.
    silent_since: Mutex<Option<Instant>>,
}

impl Line {
    fn send(&self, frame: Bytes) -> Response {
        self.silent_since.lock().get_or_insert_with(Instant::now);
        self.connection.call(vec![frame])
    }

    async fn receive(&self, answer: Response, until: Instant) -> Result<Bytes, NetError> {
        let answer = match timeout_at(until, answer).await {
            Ok(answer) => answer,
            Err(_) => Err(NetError::Timeout),
        };
        let mut silent = self.silent_since.lock();
        match &answer {
            Ok(_) => *silent = None,
            Err(NetError::Timeout)
                if silent.is_some_and(|since| since.elapsed() >= SILENCE_MAX) =>
            {
                self.connection.close();
            }
            Err(_) => {}
        }
        answer
    }
}

/// Who should be at the other side.
#[derive(Debug, Clone, Copy)]
enum Expected {
    Node(i32),
    /// Any node of the cluster.
    Any,
    /// A broker of Apache Kafka, which knows no handshake.
    Kafka,
}

/// Tries the addresses one after the other. The error is the most telling one.
async fn connect(
    dial: &dyn Dial,
    me: &Me,
    addresses: &[Address],
    expected: Expected,
) -> Result<Line, LinkError> {
    let mut worst = None;
    for address in addresses {
        let e = match timeout(CONNECT_WITHIN, connect_to(dial, me, address, expected)).await {
            Ok(Ok(line)) => return Ok(line),
            Ok(Err(e)) => e,
            Err(_) => LinkError::Lost(format!(
                "{address}: no answer within {} ms",
                CONNECT_WITHIN.as_millis()
            )),
        };
        let weight = |e: &LinkError| match e {
            LinkError::Refused(_) => 0,
            LinkError::Lost(_) => 1,
            LinkError::Stranger(_) => 2,
        };
        if worst.as_ref().is_none_or(|w| weight(&e) > weight(w)) {
            worst = Some(e);
        }
    }
    Err(worst.unwrap_or_else(|| LinkError::Lost("no address of this node is known".into())))
}

async fn connect_to(
    dial: &dyn Dial,
    me: &Me,
    address: &Address,
    expected: Expected,
) -> Result<Line, LinkError> {
    let tls = match address {
        Address::Tls { .. } => Some(me.tls().map_err(LinkError::Lost)?.client),
        _ => None,
    };
    let connection = dial.dial(address, tls).await.map_err(|e| match e {
        NetError::Io { kind: ErrorKind::ConnectionRefused, .. } | NetError::NoSuchBroker(_) => {
            LinkError::Refused(format!("{address}: {e}"))
        }
        NetError::Tls(why) => LinkError::Stranger(format!("{address}: {why}")),
        e => LinkError::Lost(format!("{address}: {e}")),
    })?;
    let line = |connection, peer| Line {
        connection,
        peer,
        next_id: AtomicI32::new(hello::IDS_USED + 1),
        silent_since: Mutex::default(),
    };
    if matches!(expected, Expected::Kafka) {
        return Ok(line(connection, None));
    }
    let peer @ Proven { node, .. } = hello::introduce(&connection, me).await?;
    if node < 0 && matches!(expected, Expected::Node(_)) {
        return Err(LinkError::Lost(format!("{address}: an empty node is starting there")));
    }
    if let Expected::Node(expected) = expected
        && expected != node
    {
        return Err(LinkError::Stranger(format!(
            "{address}: node {node} is there and not node {expected}: each node must have an \
             address of its own in advertised.listeners"
        )));
    }
    Ok(line(connection, Some(peer)))
}
