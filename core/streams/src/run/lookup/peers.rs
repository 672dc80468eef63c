//! Discovery of the process that owns a partition, and connections to it.
//!
//! A compacted topic maps each partition number to its owner's address and credentials, so the
//! topic's ACLs decide who may query. The first query for a remote key creates the topic. Until
//! then no process opens a port. An entry is only a hint: a response names the partitions that it
//! covers.
//!
//! An entry has a random token and the fingerprint of the owner's key, whose private half never
//! leaves the process. The caller checks the fingerprint, and the owner the token.

use super::channel::{Channel, Credentials, Identity, SILENCE_MAX};
use super::protocol::{PENDING, RESPONSE_BYTES_MAX};
use super::server::{Handler, IDLE_TIMEOUT, QueryServer};
use crate::run::client_config::ClientConfig;
use crate::run::handle::WorkerHandle;
use crate::run::port::is_fatal;
use crate::run::settings::QueryListener;
use crate::run::transactions::is_permanent;
use crate::run::{Config, topics};
use crossbeam_channel::Sender;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, TcpListener, ToSocketAddrs, UdpSocket};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};
use tokio::time::timeout;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::NewTopic;
use wellhead_client::{
    Admin, BrokerMetadata, Consumer, Event, OFFSET_BEGINNING, Producer, ProducerRecord, RecordRef,
    TopicPartitionOffset,
};
use wellhead_net::task::Task;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often an owner checks whether the topic exists, and corrects the entries of its partitions.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay after a failure doubles from `CHECK_INTERVAL` up to this.
const BACKOFF_MAX: Duration = Duration::from_secs(60);
const IDLE_CONNECTIONS_MAX: usize = 16;

pub fn endpoints_topic(application: &str) -> String {
    format!("{application}-streams-endpoints")
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Endpoint {
    host: String,
    port: u16,
    #[serde(flatten)]
    credentials: Credentials,
}

/// The directory of an application's processes. A thread maintains it once it is needed.
pub struct Peers {
    pub topology: u64,
    clients: ClientConfig,
    topic: NewTopic,
    listener: QueryListener,
    worker: WorkerHandle,
    thread: Once,
    /// A local query has needed another process.
    wanted: AtomicBool,
    owned: Mutex<BTreeSet<i32>>,
    owners: Mutex<BTreeMap<i32, Arc<Peer>>>,
}

impl Peers {
    pub fn new(
        topology: u64,
        config: &Config,
        clients: ClientConfig,
        listener: QueryListener,
        worker: WorkerHandle,
    ) -> Peers {
        let mut topic = topics::plan_topic(config);
        topic.name = endpoints_topic(&config.application);
        topic.configs.retain(|(name, _)| name != "cleanup.policy");
        topic.configs.push(("cleanup.policy".to_owned(), "compact".to_owned()));
        let (wanted, owned, owners) = Default::default();
        Peers {
            topology,
            clients,
            topic,
            listener,
            worker,
            thread: Once::new(),
            wanted,
            owned,
            owners,
        }
    }

    /// Sets the partitions for which other processes may ask this one.
    pub fn set_owned(self: &Arc<Self>, partitions: BTreeSet<i32>) {
        if !partitions.is_empty() {
            self.start();
        }
        *self.owned.lock() = partitions;
    }

    /// Groups partitions by their owners. It omits those whose owner is unknown.
    pub fn owners_of(
        self: &Arc<Self>,
        partitions: &BTreeSet<i32>,
    ) -> Vec<(Arc<Peer>, BTreeSet<i32>)> {
        self.wanted.store(true, Ordering::Relaxed);
        self.start();
        let mut groups = BTreeMap::new();
        for (partition, peer) in self.owners.lock().iter().filter(|(p, _)| partitions.contains(p)) {
            let new = || (peer.clone(), BTreeSet::new());
            groups.entry(Arc::as_ptr(peer)).or_insert_with(new).1.insert(*partition);
        }
        groups.into_values().collect()
    }

    fn start(self: &Arc<Self>) {
        self.thread.call_once(|| {
            let (peers, thread) = (self.clone(), std::thread::Builder::new());
            if let Err(e) = thread.name("wellhead-peers".to_owned()).spawn(move || peers.run()) {
                tracing::warn!("queries cannot reach other processes: cannot spawn a thread: {e}");
            }
        });
    }

    fn run(&self) {
        let (mut backoff, mut warned) = (CHECK_INTERVAL, false);
        loop {
            let mut exists = false;
            let outcome = self.await_topic().and_then(|broker| {
                exists = true;
                broker.map_or(Ok(()), |broker| self.follow_topic(&broker))
            });
            let Err(e) = outcome else { return };
            let matters = exists || self.wanted.load(Ordering::Relaxed);
            if matters && !std::mem::replace(&mut warned, true) {
                tracing::warn!(
                    "cannot route queries through {}, so processes copy each other's state to \
                     answer them: {e}. Routing needs a port, and CREATE, READ and WRITE on that \
                     topic; query.listener=none turns it off",
                    self.topic.name
                );
            }
            if self.worker.wait_terminated(backoff) {
                return;
            }
            backoff = BACKOFF_MAX.min(2 * backoff);
        }
    }

    /// Returns a broker once the topic exists, or None if the application stops first.
    fn await_topic(&self) -> Result<Option<BrokerMetadata>> {
        let admin = Admin::new(self.clients.admin().iter().cloned())?;
        loop {
            let mut metadata = admin.metadata(Some(&self.topic.name), REQUEST_TIMEOUT)?;
            match metadata.topics.pop().and_then(|topic| topic.error) {
                None => return Ok(Some(metadata.originating_broker)),
                Some(e) if is_permanent(&e) => return Err(e),
                Some(_) if self.wanted.load(Ordering::Relaxed) => {
                    let topic = std::slice::from_ref(&self.topic);
                    return match admin.create_topics(topic, REQUEST_TIMEOUT, false)?.pop() {
                        Some((_, Err(e))) if e.code != Code::TOPIC_ALREADY_EXISTS => Err(e),
                        _ => Ok(Some(metadata.originating_broker)),
                    };
                }
                Some(_) if self.worker.wait_terminated(CHECK_INTERVAL) => return Ok(None),
                Some(_) => {}
            }
        }
    }

    /// Reads the topic, publishes this process's entries and accepts connections, until it stops.
    fn follow_topic(&self, broker: &BrokerMetadata) -> Result<()> {
        let (_server, endpoint) = self
            .listen(broker)
            .map_err(|e| Error::new(Code::TRANSPORT, format!("cannot open query.listener: {e}")))?;
        let entry = serde_json::to_vec(&endpoint).expect("an endpoint is plain data");
        let topic = self.topic.name.as_str();
        let consumer = Consumer::new(self.clients.reader())?;
        consumer.assign(&[TopicPartitionOffset::new(topic, 0, OFFSET_BEGINNING)])?;
        let producer = Producer::new(self.clients.producer("consistent"))?;
        let (mut in_flight, mut due) = (0, Instant::now());
        while !self.worker.wait_terminated(Duration::ZERO) {
            for event in consumer.poll(usize::MAX, Duration::ZERO)? {
                match event {
                    Event::Records(set) => set.iter().filter_map(parse).for_each(|e| self.learn(e)),
                    Event::Error(e) if is_fatal(&e) || is_permanent(&e) => return Err(e),
                    _ => {}
                }
            }
            for report in producer.poll_reports(usize::MAX, Duration::ZERO) {
                in_flight -= report.tokens.len();
                report.error.map_or(Ok(()), Err)?;
            }
            // A previous owner's entry may arrive after ours, so writing once is not enough.
            if in_flight == 0 && Instant::now() >= due {
                let mut outdated = self.owned.lock().clone();
                outdated
                    .retain(|p| self.owners.lock().get(p).is_none_or(|o| o.endpoint != endpoint));
                for key in outdated.iter().map(i32::to_string) {
                    let record = ProducerRecord::to(topic).partition(0).key(key.as_bytes());
                    producer.send(&record.value(&entry))?;
                    (in_flight, due) = (in_flight + 1, Instant::now() + CHECK_INTERVAL);
                }
            }
            self.worker.wait_terminated(POLL_INTERVAL);
        }
        Ok(())
    }

    fn learn(&self, (partition, endpoint): (i32, Endpoint)) {
        let mut owners = self.owners.lock();
        let known = owners.values().find(|peer| peer.endpoint == endpoint).cloned();
        let (catch_ups, idle, down) = Default::default();
        owners.insert(
            partition,
            known.unwrap_or_else(|| Arc::new(Peer { endpoint, catch_ups, idle, down })),
        );
    }

    fn listen(&self, broker: &BrokerMetadata) -> io::Result<(QueryServer, Endpoint)> {
        let (host, port) = match &self.listener {
            QueryListener::Address(host, port) => (host.clone(), *port),
            _ => (interface_towards(broker).unwrap_or(Ipv4Addr::LOCALHOST.into()).to_string(), 0),
        };
        let listener = match TcpListener::bind((host.as_str(), port)) {
            // The configured address is that of a NAT or of a container's host.
            Err(e) if e.kind() == ErrorKind::AddrNotAvailable && port != 0 => {
                TcpListener::bind((Ipv4Addr::UNSPECIFIED, port))?
            }
            bound => bound?,
        };
        let (port, identity) = (listener.local_addr()?.port(), Identity::generate()?);
        let endpoint = Endpoint { host, port, credentials: identity.credentials.clone() };
        let handler = Handler { worker: self.worker.clone(), topology: self.topology, identity };
        Ok((QueryServer::start(listener, handler)?, endpoint))
    }
}

fn parse(record: RecordRef<'_>) -> Option<(i32, Endpoint)> {
    serde_json::from_slice(record.key?).ok().zip(serde_json::from_slice(record.value?).ok())
}

/// The local address of the route to a broker. Connecting a UDP socket sends nothing.
fn interface_towards(broker: &BrokerMetadata) -> Option<IpAddr> {
    let port = u16::try_from(broker.port).ok().filter(|port| *port > 0)?;
    (broker.host.as_str(), port).to_socket_addrs().ok()?.find_map(|address| {
        let socket =
            UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
        socket.connect(address).and_then(|()| socket.local_addr()).ok().map(|local| local.ip())
    })
}

/// Another process, with a pool of connections.
pub struct Peer {
    endpoint: Endpoint,
    /// The number of local `catch_up` calls that it has followed.
    pub catch_ups: AtomicU64,
    idle: Mutex<Vec<(Instant, Channel)>>,
    /// When it last failed, and the delay before the next attempt.
    down: Mutex<Option<(Instant, Duration)>>,
}

impl Peer {
    pub fn is_down(&self) -> bool {
        self.down.lock().is_some_and(|(since, backoff)| since.elapsed() < backoff)
    }

    /// Sends a request in the background, and passes on each response until the receiver is
    /// dropped. A failure marks the peer as down.
    pub fn ask(
        self: &Arc<Self>,
        request: Vec<u8>,
        time_limit: Duration,
        responses: Sender<(Arc<Peer>, Vec<u8>)>,
    ) -> Result<()> {
        let peer = self.clone();
        Task::spawn_on(&wellhead_net::runtime()?, async move {
            if let Err(e) = peer.exchange(&request, time_limit, &responses).await {
                peer.mark_down(&e);
            }
        });
        Ok(())
    }

    async fn exchange(
        self: &Arc<Self>,
        request: &[u8],
        time_limit: Duration,
        responses: &Sender<(Arc<Peer>, Vec<u8>)>,
    ) -> io::Result<()> {
        let started = Instant::now();
        let wait = || SILENCE_MAX.min(time_limit.saturating_sub(started.elapsed()));
        let pooled = self.idle.lock().pop().filter(|(since, _)| since.elapsed() < IDLE_TIMEOUT / 2);
        let Endpoint { host, port, credentials } = &self.endpoint;
        let mut channel = match pooled {
            Some((_, channel)) => channel,
            None => timeout(wait(), Channel::connect(host, *port, credentials)).await??,
        };
        channel.send(request).await?;
        let mut response = channel.receive(RESPONSE_BYTES_MAX, wait()).await?;
        while response == [PENDING] {
            if responses.send((self.clone(), response)).is_err() {
                return Ok(());
            }
            response = channel.receive(RESPONSE_BYTES_MAX, wait()).await?;
        }
        self.release(channel);
        let _ = responses.send((self.clone(), response));
        Ok(())
    }

    /// Takes back a connection whose request was answered.
    fn release(&self, channel: Channel) {
        *self.down.lock() = None;
        let mut idle = self.idle.lock();
        if idle.len() < IDLE_CONNECTIONS_MAX {
            idle.push((Instant::now(), channel));
        }
    }

    pub fn mark_down(&self, cause: &io::Error) {
        if self.is_down() {
            return;
        }
        let Endpoint { host, port, .. } = &self.endpoint;
        tracing::info!("the process at {host}:{port} does not answer queries: {cause}");
        self.idle.lock().clear();
        let mut down = self.down.lock();
        let backoff = down.map_or(CHECK_INTERVAL, |(_, backoff)| BACKOFF_MAX.min(2 * backoff));
        *down = Some((Instant::now(), backoff));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_entry_is_compatible_with_release_0_5() {
        let tls = json!({ "fingerprint": vec![5; 32], "token": vec![6; 32] });
        let released = json!({ "host": "a", "port": 1, "tls": tls, "secret": vec![7; 32] });
        let endpoint: Endpoint = serde_json::from_value(released.clone()).unwrap();
        assert_eq!(serde_json::to_value(endpoint).unwrap(), released);
    }
}
