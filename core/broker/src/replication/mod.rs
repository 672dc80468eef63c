//! What replicas of several brokers say to each other: fetchers, one for each leader and class, and
//! the ISRs that leaders ask the controller for. Owns: tasks, sessions, how often. Does not own:
//! what a replica does with an answer (`replicas`), connections (`cluster::links`).
//!
//! The way of a record: the leader appends it, which ends the wait of the follower's Fetch; leader
//! and follower sync at the same time; the follower's next Fetch asks from behind it, and that is
//! the acknowledgement.
//!
//! The cluster keeps it and says what to follow, and it needs the cluster's links, epoch and
//! controller in turn.

mod asking;
mod fetcher;
mod flight;
mod isr;
mod sources;

use crate::cluster::Cluster;
use crate::cluster::links::{Lane, LinkError, Place};
use crate::config::Config;
use crate::node::Node;
use crate::partitions::Partition;
use crate::throttle::{self, Side};
use flight::Answering;
use isr::Leads;
use parking_lot::Mutex;
use sources::{Class, Source, Sources};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::task::JoinHandle;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, TopicId};
use wellhead_state::image::Image;
use wellhead_wire::messages::fetch_request::ReplicaState;
use wellhead_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wellhead_wire::messages::{
    AlterPartitionRequest, AlterPartitionResponse, FetchRequest, ListOffsetsRequest,
};

/// A partition: its topic's id and its number.
type Key = (TopicId, i32);

/// The version of Fetch that replicas speak: topics by id, the follower's broker epoch, where logs
/// part.
const FETCH: i16 = 17;
/// The version of AlterPartition that names the broker epochs of the ISR.
const ALTER_PARTITION: i16 = 3;
/// The version of ListOffsets that Apache Kafka's brokers are asked in.
const LIST_OFFSETS: i16 = 7;
/// Asks ListOffsets where a log begins.
const EARLIEST: i64 = -2;
/// How long the controller may take.
const CONTROLLER_ANSWERS: Duration = Duration::from_secs(5);

/// Replicas of this node, while it is a member of a cluster.
pub struct Replication {
    node: Weak<Node>,
    running: Mutex<Option<Running>>,
}

struct Running {
    sources: Arc<Sources>,
    leads: Arc<Leads>,
    proposing: JoinHandle<()>,
}

impl Replication {
    pub fn new(node: Weak<Node>) -> Replication {
        Replication { node, running: Mutex::new(None) }
    }

    /// Begins with the partitions that this node has by now.
    pub fn start(&self, cluster: &Arc<Cluster>) {
        let Some(node) = self.node.upgrade() else { return };
        let rim = Arc::new(Rim::of(&node, cluster));
        let leads = Arc::new(Leads::default());
        let running = Running {
            sources: Arc::new(Sources::new(rim.clone(), node.runtime.clone())),
            proposing: node.runtime.spawn(isr::run(rim, leads.clone())),
            leads,
        };
        let held: Vec<Key> = {
            let image = node.metadata.image();
            let of_topic = |t: &Arc<wellhead_state::image::Topic>| {
                let here = t
                    .partitions
                    .iter()
                    .enumerate()
                    .filter(|(_, p)| p.replicas.contains(&cluster.me));
                here.map(|(i, _)| (t.id, i as i32)).collect::<Vec<_>>()
            };
            image.topics().flat_map(of_topic).collect()
        };
        if let Some(before) = self.running.lock().replace(running) {
            before.end();
        }
        self.changed(&held);
    }

    /// Their roles changed, or they are gone. To be called when the image and [`Partition::assign`]
    /// have it.
    pub fn changed(&self, partitions: &[(TopicId, i32)]) {
        let Some(node) = self.node.upgrade() else { return };
        let running = self.running.lock();
        let Some(running) = &*running else { return };
        let parts: Vec<(Key, Part)> = {
            let image = node.metadata.image();
            let mut page_cache = (TopicId::ZERO, false);
            partitions
                .iter()
                .map(|key| (*key, Part::of(&image, node.node_id(), *key, &mut page_cache)))
                .collect()
        };
        for (key, part) in parts {
            running
                .sources
                .place(key, if let Part::Follows(source) = part { Some(source) } else { None });
            running
                .leads
                .set(key, if let Part::Leads { short } = part { Some(short) } else { None });
        }
        running.leads.look();
    }

    /// Ends the tasks. What one of them is doing with a log ends with its step.
    pub fn stop(&self) {
        if let Some(running) = self.running.lock().take() {
            running.end();
        }
    }
}

impl Drop for Replication {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Running {
    fn end(self) {
        self.sources.stop();
        self.proposing.abort();
    }
}

/// What this node does for a partition.
enum Part {
    Follows(Source),
    /// `short`: its ISR is not all that it could be.
    Leads {
        short: bool,
    },
    Nothing,
}

impl Part {
    /// `page_cache` is the class of the topic that was looked at last.
    fn of(
        image: &Image,
        me: i32,
        (topic, partition): Key,
        page_cache: &mut (TopicId, bool),
    ) -> Part {
        let Some(topic) = image.topic_by_id(topic) else { return Part::Nothing };
        let Some(p) = usize::try_from(partition).ok().and_then(|i| topic.partitions.get(i)) else {
            return Part::Nothing;
        };
        if !p.replicas.contains(&me) || p.leader < 0 || p.replicas.len() < 2 {
            return Part::Nothing;
        }
        if p.leader == me {
            return Part::Leads { short: p.isr.len() < p.replicas.len() || p.recovering };
        }
        if page_cache.0 != topic.id {
            *page_cache = (topic.id, image.rules(topic).page_cache);
        }
        Part::Follows(Source {
            leader: p.leader,
            class: if page_cache.1 { Class::PageCache } else { Class::Fsync },
        })
    }
}

/// What a fetch may take, and how long a leader has.
#[derive(Debug, Clone, Copy)]
struct Limits {
    wait_ms: i32,
    bytes_min: i32,
    /// Of one partition, and of all.
    bytes_max: i32,
    response_bytes_max: i32,
    /// Beyond the time that a request may wait.
    answers: Duration,
    /// Who has not caught up for so long leaves the ISR.
    lag_ms: i64,
}

impl Limits {
    fn of(config: &Config) -> Limits {
        let int = |name: &str| i32::try_from(config.int(name)).unwrap_or(i32::MAX);
        Limits {
            wait_ms: int("replica.fetch.wait.max.ms").min(int("replica.lag.time.max.ms")).max(0),
            bytes_min: int("replica.fetch.min.bytes").max(1),
            bytes_max: int("replica.fetch.max.bytes").max(1),
            response_bytes_max: int("replica.fetch.response.max.bytes").max(1),
            answers: config.millis("replica.socket.timeout.ms"),
            lag_ms: config.int("replica.lag.time.max.ms").max(1),
        }
    }
}

type Beginning = Pin<Box<dyn Future<Output = Result<i64, LinkError>> + Send>>;
type Altering = Pin<Box<dyn Future<Output = wellhead_base::Result<AlterPartitionResponse>> + Send>>;

/// What the tasks reach of the node and of the others.
struct Rim {
    clock: Arc<dyn Clock>,
    limits: Limits,
    open: Box<dyn Fn(Key) -> Result<Arc<Partition>, Code> + Send + Sync>,
    fetch: Box<dyn Fn(Source, FetchRequest, Duration) -> Answering + Send + Sync>,
    alter: Box<dyn Fn(AlterPartitionRequest) -> Altering + Send + Sync>,
    /// Whether this leader is a broker of Apache Kafka.
    kafkas: Box<dyn Fn(i32) -> bool + Send + Sync>,
    /// Where the leader's log of a partition begins. Ours say it with their answers, also with
    /// OFFSET_OUT_OF_RANGE.
    beginning: Box<dyn Fn(Source, Key) -> Beginning + Send + Sync>,
    /// How long nothing more may be fetched of this one, after so many bytes came of it.
    throttle: Box<dyn Fn(Key, usize) -> Option<Duration> + Send + Sync>,
}

impl Rim {
    fn of(node: &Arc<Node>, cluster: &Arc<Cluster>) -> Rim {
        let (opening, placing, throttling) =
            (Arc::downgrade(node), Arc::downgrade(node), Arc::downgrade(node));
        let (fetching, altering) = (Arc::downgrade(cluster), Arc::downgrade(cluster));
        const STOPPING: &str = "this node is stopping";
        Rim {
            clock: node.clock.clone(),
            limits: Limits::of(&node.config),
            open: Box::new(move |(topic, partition)| {
                let node = opening.upgrade().ok_or(Code::UNKNOWN_TOPIC_OR_PART)?;
                node.partition_by_id(topic, partition)
            }),
            fetch: Box::new(move |source, mut request, within| {
                let place = placing.upgrade().and_then(|node| {
                    node.metadata.image().node(source.leader).map(Place::of_broker)
                });
                let cluster = fetching.upgrade();
                Box::pin(async move {
                    let cluster = cluster.ok_or_else(|| LinkError::Lost(STOPPING.into()))?;
                    let place = place.ok_or_else(|| {
                        LinkError::Lost(format!("broker {} is not registered", source.leader))
                    })?;
                    request.replica_state =
                        ReplicaState { replica_id: cluster.me, replica_epoch: cluster.epoch() };
                    cluster
                        .links
                        .ask_frame(
                            &place,
                            Lane::Replicas(source.class as u8),
                            &request,
                            FETCH,
                            within,
                        )
                        .await
                })
            }),
            kafkas: Box::new({
                let (kafka, all) = (node.config.kafka.clone(), cluster.quorum.kafkas());
                move |leader| all || kafka.has(leader)
            }),
            beginning: Box::new({
                let (node, cluster) = (Arc::downgrade(node), Arc::downgrade(cluster));
                move |source, (topic, partition)| {
                    let asked = node.upgrade().and_then(|node| {
                        let image = node.metadata.image();
                        Some((
                            image.topic_by_id(topic)?.name.to_string(),
                            Place::of_broker(image.node(source.leader)?),
                        ))
                    });
                    let cluster = cluster.upgrade();
                    Box::pin(async move {
                        let gone = || LinkError::Lost("the topic or its leader is gone".into());
                        let ((name, place), cluster) = asked.zip(cluster).ok_or_else(gone)?;
                        beginning(&cluster, &place, source, name, partition).await
                    })
                }
            }),
            alter: Box::new(move |mut request| {
                let cluster = altering.upgrade();
                Box::pin(async move {
                    let cluster = cluster.ok_or_else(|| Error::new(Code::FAIL, STOPPING))?;
                    (request.broker_id, request.broker_epoch) = (cluster.me, cluster.epoch());
                    cluster.ask_controller(&request, ALTER_PARTITION, CONTROLLER_ANSWERS).await
                })
            }),
            throttle: Box::new(move |key, bytes| {
                let node = throttling.upgrade()?;
                let (throttles, me) = (&node.config.throttles, node.node_id());
                if !throttles.limits(Side::Follower)
                    || !throttle::counts(&node.metadata.image(), Side::Follower, key, me, me)
                {
                    return None;
                }
                throttles.spend(Side::Follower, bytes);
                throttles.room(Side::Follower, node.clock.mono_ms()).err()
            }),
        }
    }
}

async fn beginning(
    cluster: &Cluster,
    place: &Place,
    source: Source,
    name: String,
    partition_index: i32,
) -> Result<i64, LinkError> {
    let partition = ListOffsetsPartition {
        partition_index,
        timestamp: EARLIEST,
        ..ListOffsetsPartition::default()
    };
    let topics = vec![ListOffsetsTopic { name, partitions: vec![partition] }];
    let request =
        ListOffsetsRequest { replica_id: cluster.me, topics, ..ListOffsetsRequest::default() };
    let answer = cluster
        .links
        .ask(place, Lane::Replicas(source.class as u8), &request, LIST_OFFSETS, CONTROLLER_ANSWERS)
        .await?;
    match answer.topics.first().and_then(|t| t.partitions.first()) {
        Some(p) if p.error_code == 0 && p.offset >= 0 => Ok(p.offset),
        Some(p) => Err(LinkError::Lost(format!(
            "broker {} does not say where its log begins: {}",
            place.node,
            Code(p.error_code)
        ))),
        None => {
            Err(LinkError::Lost(format!("broker {} does not say where its log begins", place.node)))
        }
    }
}
