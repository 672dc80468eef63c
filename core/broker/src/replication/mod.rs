//! What replicas of several brokers say to each other: fetchers, one for each leader and class, and
//! the ISRs that leaders ask the controller for. Owns: tasks, sessions, how often. Does not own:
//! what a replica does with an answer (`replicas`), connections (`contact::links`).
//!
//! The way of a record: the leader appends it, which ends the wait of the follower's Fetch; leader
//! and follower sync at the same time; the follower's next Fetch asks from behind it, and that is
//! the acknowledgement.

mod asking;
mod fetcher;
mod flight;
mod isr;
mod sources;

use crate::config::{Config, rules};
use crate::contact::Contact;
use crate::contact::links::{Lane, LinkError, Place};
use crate::local::Local;
use crate::partitions::Partition;
use crate::security::kafka_nodes::KafkaNodes;
use crate::throttle::{self, Side};
use flight::Answering;
use isr::Leads;
use parking_lot::Mutex;
use sources::{Class, Source, Sources};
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
    local: Weak<Local>,
    running: Mutex<Option<Running>>,
}

struct Running {
    sources: Arc<Sources>,
    leads: Arc<Leads>,
    proposing: JoinHandle<()>,
}

impl Replication {
    pub fn new(local: Weak<Local>) -> Replication {
        Replication { local, running: Mutex::new(None) }
    }

    /// Begins with the partitions that this node has by now.
    pub fn start(&self, contact: &Arc<Contact>) {
        let Some(local) = self.local.upgrade() else { return };
        let rim = Arc::new(Rim::of(&local, contact));
        let leads = Arc::new(Leads::default());
        let running = Running {
            sources: Arc::new(Sources::new(rim.clone(), local.runtime.clone())),
            proposing: local.runtime.spawn(isr::run(rim, leads.clone())),
            leads,
        };
        let held: Vec<Key> = {
            let image = local.metadata.image();
            let of_topic = |t: &Arc<wellhead_state::image::Topic>| {
                let here = t
                    .partitions
                    .iter()
                    .enumerate()
                    .filter(|(_, p)| p.replicas.contains(&contact.me));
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
        let Some(local) = self.local.upgrade() else { return };
        let running = self.running.lock();
        let Some(running) = &*running else { return };
        let parts: Vec<(Key, Part)> = {
            let image = local.metadata.image();
            let mut page_cache = (TopicId::ZERO, false);
            partitions
                .iter()
                .map(|key| (*key, Part::of(&image, &local.config, *key, &mut page_cache)))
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
        config: &Config,
        (topic, partition): Key,
        page_cache: &mut (TopicId, bool),
    ) -> Part {
        let me = config.node_id;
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
            *page_cache = (topic.id, rules(config, image, topic).page_cache);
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

const STOPPING: &str = "this node is stopping";

/// What the tasks reach of the node and of the others.
struct Rim {
    local: Weak<Local>,
    contact: Weak<Contact>,
    clock: Arc<dyn Clock>,
    limits: Limits,
    kafka: KafkaNodes,
    /// Under Apache Kafka's controllers every leader is taken for one of its brokers.
    under_kafka: bool,
}

impl Rim {
    fn of(local: &Arc<Local>, contact: &Arc<Contact>) -> Rim {
        Rim {
            local: Arc::downgrade(local),
            contact: Arc::downgrade(contact),
            clock: local.clock.clone(),
            limits: Limits::of(&local.config),
            kafka: local.config.kafka.clone(),
            under_kafka: contact.quorum.kafkas(),
        }
    }

    fn open(&self, (topic, partition): Key) -> Result<Arc<Partition>, Code> {
        let local = self.local.upgrade().ok_or(Code::UNKNOWN_TOPIC_OR_PART)?;
        local.partition_by_id(topic, partition)
    }

    fn fetch(&self, source: Source, mut request: FetchRequest, within: Duration) -> Answering {
        let place = self
            .local
            .upgrade()
            .and_then(|local| local.metadata.image().node(source.leader).map(Place::of_broker));
        let contact = self.contact.upgrade();
        Box::pin(async move {
            let contact = contact.ok_or_else(|| LinkError::Lost(STOPPING.into()))?;
            let place = place.ok_or_else(|| {
                LinkError::Lost(format!("broker {} is not registered", source.leader))
            })?;
            request.replica_state =
                ReplicaState { replica_id: contact.me, replica_epoch: contact.epoch() };
            let lane = Lane::Replicas(source.class as u8);
            contact.links.ask_frame(&place, lane, &request, FETCH, within).await
        })
    }

    async fn alter(
        &self,
        mut request: AlterPartitionRequest,
    ) -> Result<AlterPartitionResponse, Error> {
        let contact = self.contact.upgrade().ok_or_else(|| Error::new(Code::FAIL, STOPPING))?;
        (request.broker_id, request.broker_epoch) = (contact.me, contact.epoch());
        contact.ask_controller(&request, ALTER_PARTITION, CONTROLLER_ANSWERS).await
    }

    /// Whether this leader is a broker of Apache Kafka.
    fn kafkas(&self, leader: i32) -> bool {
        self.under_kafka || self.kafka.has(leader)
    }

    /// Where the leader's log of a partition begins. Ours say it with their answers, also with
    /// OFFSET_OUT_OF_RANGE.
    async fn beginning(&self, source: Source, (topic, partition): Key) -> Result<i64, LinkError> {
        let asked = self.local.upgrade().and_then(|local| {
            let image = local.metadata.image();
            Some((
                image.topic_by_id(topic)?.name.to_string(),
                Place::of_broker(image.node(source.leader)?),
            ))
        });
        let gone = || LinkError::Lost("the topic or its leader is gone".into());
        let ((name, place), contact) = asked.zip(self.contact.upgrade()).ok_or_else(gone)?;
        beginning(&contact, &place, source, name, partition).await
    }

    /// How long nothing more may be fetched of this one, after so many bytes came of it.
    fn throttle(&self, key: Key, bytes: usize) -> Option<Duration> {
        let local = self.local.upgrade()?;
        let (throttles, me) = (&local.config.throttles, local.node_id());
        if !throttles.limits(Side::Follower)
            || !throttle::counts(&local.metadata.image(), Side::Follower, key, me, me)
        {
            return None;
        }
        throttles.spend(Side::Follower, bytes);
        throttles.room(Side::Follower, local.clock.mono_ms()).err()
    }
}

async fn beginning(
    contact: &Contact,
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
        ListOffsetsRequest { replica_id: contact.me, topics, ..ListOffsetsRequest::default() };
    let answer = contact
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
