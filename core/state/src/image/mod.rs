//! The cluster metadata state machine (Kafka's `MetadataImage`): brokers, topics, partitions,
//! dynamic configs, users, ACLs, quotas and producer ids.
//!
//! A command returns a [`Decision`] and leaves the image unchanged. Only [`MetadataImage::replay`]
//! modifies it. The broker appends and replays each decision before it runs the next command.
//!
//! Invariants: a topic's partitions are numbered consecutively from 0, and there is at least one;
//! topic names and ids map one to one; no two names differ only in `.` and `_`; `next_producer_id`
//! never decreases.

mod access;
mod archives;
mod assignment;
mod brokers;
mod catalog;
mod codec;
mod configs;
mod controller_state;
mod defaults;
mod desired;
mod election;
mod factors;
mod features;
mod group_configs;
mod group_protocols;
mod group_settings;
mod key_index;
mod names;
mod purposes;
mod queues;
mod quotas;
mod replay;
mod restored;
mod standalone;
mod tokens;
mod topic_schemas;
mod topics;
mod upgrade;

#[cfg(test)]
mod access_tests;
#[cfg(test)]
mod group_tests;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use wellhead_auth::acl::{Acl, Acls};
use wellhead_auth::scram::{Credential, Mechanism};
use wellhead_base::ids::topic_name_valid;
use wellhead_base::{Code, Error, TopicId};

pub use access::{AlterUser, NewPassword, OWNER};
pub use archives::{DeletedArchive, TopicArchive};
pub use brokers::{Broker, Endpoint, FeatureRange};
pub use catalog::{CATALOG_TOPIC, catalog_protected};
pub use codec::{CodecError, MetadataEntry, decode, encode_records};
pub use configs::{AlterConfig, AlterOp, AlterResource, NewConfigs, Resource, ResourceResult};
pub use defaults::{REPLICATION_SETTINGS, declared_defaults};
pub use election::{DataLoss, Election, PartitionRole, PartitionTarget, ReplicationRules};
pub use factors::{FactorMark, MIN_ISR, SAFE_MIN_ISR, SAFE_REPLICAS};
pub use features::{Feature, FeatureUpdate, UpgradeType, levels, levels_under_kafka};
pub use group_configs::{DEAD_LETTER_OPT_IN, GroupDefaults};
pub use group_protocols::GroupProtocol;
pub use group_settings::{
    ConsumerSettings, GroupSettings, SessionSettings, ShareOffsetReset, ShareSettings,
    StreamsSettings,
};
pub use names::RESERVED_FOLDERS;
pub use queues::{QUEUE_TOPICS, dead_letter_topic_names};
pub use quotas::{AlterQuota, QuotaEntity, Rate};
pub use replay::{ImageLoader, UnsupportedMetadata};
pub use restored::RestoredLog;
pub use tokens::{NewToken, Token, TokenLifetimes, TokenRequest};
pub use topics::{
    CreateTopics, CreatedTopic, DeleteTopic, DeletedTopic, GrowTopic, GrownTopic, NewTopic,
    TopicCreated,
};
pub use upgrade::{BASE_LEVEL, WELLHEAD_VERSION};

/// The metadata log's topic. It is not in the image and cannot be created or deleted.
pub const METADATA_TOPIC: &str = "__cluster_metadata";
/// Where committed offsets and groups live.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// Where transactions live.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// Holds the delivery state of share groups.
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";
/// The feature without whose record Kafka does not read a metadata log, and its level for Kafka
/// 4.3, whose records are written here (`MetadataVersion.IBP_4_3_IV0`).
pub const METADATA_VERSION: (&str, i16) = ("metadata.version", 30);
/// Producer ids are handed out in blocks of this many (Kafka:
/// `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
pub const PRODUCER_ID_BLOCK: i64 = 1000;

/// The protocol's strings hold 32,767 bytes; a message for a person needs far less.
const MESSAGE_LEN_MAX: usize = 4_000;

/// Whether responses call this topic internal.
pub fn is_internal(topic: &str) -> bool {
    matches!(topic, OFFSETS_TOPIC | TRANSACTIONS_TOPIC | SHARE_STATE_TOPIC | CATALOG_TOPIC)
}

/// A command's result: append `records` as one batch, and once they are durable replay them and
/// send `response`. Nothing is appended when `records` is empty.
#[derive(Debug, Clone, PartialEq)]
#[must_use]
pub struct Decision<R> {
    pub records: Vec<Record>,
    pub response: R,
}

impl<R> Decision<R> {
    /// The same records with another response.
    pub fn map<T>(self, f: impl FnOnce(R) -> T) -> Decision<T> {
        Decision { records: self.records, response: f(self.response) }
    }
}

/// One change of the image, as the metadata log keeps it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    Topic {
        name: String,
        id: TopicId,
    },
    Partition {
        topic: TopicId,
        partition: i32,
        state: Partition,
    },
    PartitionChange(PartitionChange),
    /// Registers a broker incarnation.
    Broker(Broker),
    /// None, an empty list and `stopping: false` mean no change.
    BrokerChange {
        id: i32,
        epoch: i64,
        fenced: Option<bool>,
        stopping: bool,
        directories: Vec<TopicId>,
    },
    RemoveBroker {
        id: i32,
        epoch: i64,
    },
    /// Clears the ELR of one topic, or of all. Written by Kafka's controllers.
    ClearEligible {
        topic: Option<String>,
    },
    /// Finalizes a feature level; 0 removes it. Kafka needs these records to open the directory.
    Feature {
        name: String,
        level: i16,
    },
    RemoveTopic {
        id: TopicId,
    },
    /// `value: None` removes the config.
    Config {
        resource: Resource,
        name: String,
        value: Option<String>,
    },
    Acl {
        id: TopicId,
        acl: Acl,
    },
    RemoveAcl {
        id: TopicId,
    },
    /// A SCRAM credential.
    User {
        name: String,
        mechanism: Mechanism,
        credential: Credential,
    },
    RemoveUser {
        name: String,
        mechanism: Mechanism,
    },
    /// A delegation token, new or changed.
    Token {
        id: String,
        token: Token,
    },
    RemoveToken {
        id: String,
    },
    /// `value: None` removes it.
    Quota {
        entity: QuotaEntity,
        key: String,
        value: Option<Rate>,
    },
    /// Ids below `next` are allocated.
    ProducerIds {
        broker: i32,
        broker_epoch: i64,
        next: i64,
    },
}

/// A partition update in which None means no change. Any `leader`, even the current one or -1,
/// starts a new leader epoch. A standalone node writes this only to assign a directory.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PartitionChange {
    pub topic: TopicId,
    pub partition: i32,
    pub replicas: Option<Vec<i32>>,
    pub adding: Option<Vec<i32>>,
    pub removing: Option<Vec<i32>>,
    pub isr: Option<Vec<i32>>,
    pub eligible: Option<Vec<i32>>,
    pub last_known: Option<Vec<i32>>,
    pub leader: Option<i32>,
    pub recovering: Option<bool>,
    /// As [`Partition::directories`], of the replicas after the change.
    pub directories: Option<Vec<TopicId>>,
}

/// Why a record does not fit the image: the log was damaged or written by something newer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplayError(pub String);
impl std::fmt::Display for ReplayError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}
impl std::error::Error for ReplayError {}

/// A partition's replicas, leader and ISR. On a standalone node the lists after `directories` are
/// empty.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Partition {
    /// Broker ids; shared between the partitions that are placed alike.
    pub replicas: Arc<[i32]>,
    pub isr: Arc<[i32]>,
    pub leader: i32,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    /// Each replica's directory id, or zero if unassigned. Empty if all are unassigned.
    pub directories: Arc<[TopicId]>,
    /// The ELR: replicas outside the ISR that have all acknowledged records (KIP-966).
    pub eligible: Vec<i32>,
    /// The last leader of an offline partition.
    pub last_known: Vec<i32>,
    /// The replicas that a reassignment adds and removes.
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
    /// The leader has not yet recovered from an unclean election (KIP-704).
    pub recovering: bool,
}

/// Returns the canonical form of [`Partition::directories`].
fn normalize_directories(directories: Vec<TopicId>, replicas: usize) -> Arc<[TopicId]> {
    let any = directories.len() == replicas && directories.iter().any(|d| !d.is_zero());
    if any { directories.into() } else { Arc::default() }
}

impl Partition {
    /// The directory id of this broker's replica, or zero if unassigned.
    pub fn directory_of(&self, broker: i32) -> TopicId {
        if self.directories.is_empty() {
            return TopicId::ZERO;
        }
        self.replicas
            .iter()
            .position(|b| *b == broker)
            .and_then(|at| self.directories.get(at))
            .copied()
            .unwrap_or(TopicId::ZERO)
    }
    /// Whether this broker's replica may hold records that were acknowledged and that others lack.
    pub fn counts_on(&self, broker: i32) -> bool {
        self.leader == broker
            || [&*self.isr, &self.eligible, &self.last_known].iter().any(|l| l.contains(&broker))
    }

    /// Applies a change record.
    pub fn change(&mut self, change: &PartitionChange) {
        let shared = |new: &Option<Vec<i32>>, now: &mut Arc<[i32]>| {
            if let Some(new) = new {
                *now = new.as_slice().into();
            }
        };
        if let Some(new) = &change.replicas {
            // Remaining replicas keep their directories.
            self.directories = normalize_directories(
                new.iter().map(|b| self.directory_of(*b)).collect(),
                new.len(),
            );
        }
        shared(&change.replicas, &mut self.replicas);
        shared(&change.isr, &mut self.isr);
        for (new, now) in [
            (&change.adding, &mut self.adding),
            (&change.removing, &mut self.removing),
            (&change.eligible, &mut self.eligible),
            (&change.last_known, &mut self.last_known),
        ] {
            if let Some(new) = new {
                now.clone_from(new);
            }
        }
        if let Some(directories) = &change.directories {
            self.directories = normalize_directories(directories.clone(), self.replicas.len());
        }
        self.recovering = change.recovering.unwrap_or(self.recovering);
        if let Some(leader) = change.leader {
            self.leader = leader;
            self.leader_epoch = self.leader_epoch.saturating_add(1);
        }
        self.partition_epoch = self.partition_epoch.saturating_add(1);
    }
}

/// A topic, cheap to hand out: the image keeps it behind an `Arc`, and a change makes a new one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    pub name: Arc<str>,
    pub id: TopicId,
    pub partitions: Vec<Partition>,
    /// The topic's overrides, by canonical name, without defaults.
    pub configs: BTreeMap<String, String>,
}

impl Topic {
    /// A config that no setting overrides. A lost decision would break a transaction's atomicity,
    /// a lost acknowledgement would deliver its record again, and a lost event would let a second
    /// append with the same version succeed.
    pub fn fixed_config(&self, name: &str) -> Option<&'static str> {
        let is_state = matches!(&*self.name, TRANSACTIONS_TOPIC | SHARE_STATE_TOPIC);
        (name == "wellhead.durability"
            && (is_state || key_index::partitioner(&self.configs).is_some()))
        .then_some("fsync")
    }
}

/// The local node's settings that commands depend on.
#[derive(Debug, Clone)]
pub struct ImageSettings {
    pub cluster_id: String,
    pub node_id: i32,
    /// `num.partitions`: for a topic created with -1 partitions.
    pub default_partitions: i32,
    /// `default.replication.factor`, if it is set: for a topic created with replication factor -1.
    pub default_replication_factor: Option<i16>,
    /// Whether the node's properties have `min.insync.replicas`.
    pub is_min_isr_configured: bool,
    pub groups: GroupDefaults,
}

/// The cluster's metadata. Clones share their topics, so publishing a copy to readers is cheap.
#[derive(Debug, Clone)]
pub struct MetadataImage {
    settings: Arc<ImageSettings>,
    topics: BTreeMap<Arc<str>, Arc<Topic>>,
    by_id: HashMap<TopicId, Arc<str>>,
    /// Names with `.` read as `_`, for those that have either.
    collisions: HashMap<String, Arc<str>>,
    /// Dynamic broker configs; key "" is the cluster-wide default, else a broker id in decimal.
    /// Shared between clones, since the controller's state includes the topic schemas.
    brokers: BTreeMap<String, Arc<BTreeMap<String, String>>>,
    /// Those of `settings`, with the dynamic broker configs applied.
    group_defaults: Arc<GroupDefaults>,
    /// Dynamic group configs, shared between clones.
    groups: Arc<BTreeMap<Arc<str>, Arc<group_configs::ConfiguredGroup>>>,
    nodes: BTreeMap<i32, Arc<Broker>>,
    next_producer_id: i64,
    features: BTreeMap<String, i16>,
    partition_count: usize,
    replica_counts: assignment::ReplicaCounts,
    /// Shared between clones.
    acls: Arc<Acls>,
    users: BTreeMap<String, BTreeMap<Mechanism, Credential>>,
    /// Delegation tokens by id.
    tokens: BTreeMap<String, Token>,
    quotas: BTreeMap<QuotaEntity, BTreeMap<String, Rate>>,
}

impl MetadataImage {
    /// An empty cluster.
    pub fn new(settings: ImageSettings) -> Self {
        Self {
            group_defaults: Arc::new(settings.groups.clone()),
            settings: Arc::new(settings),
            topics: BTreeMap::new(),
            by_id: HashMap::new(),
            collisions: HashMap::new(),
            brokers: BTreeMap::new(),
            groups: Arc::default(),
            nodes: BTreeMap::new(),
            next_producer_id: 0,
            features: BTreeMap::new(),
            partition_count: 0,
            replica_counts: assignment::ReplicaCounts::default(),
            acls: Arc::default(),
            users: BTreeMap::new(),
            tokens: BTreeMap::new(),
            quotas: BTreeMap::new(),
        }
    }
    pub fn settings(&self) -> &ImageSettings {
        &self.settings
    }
    pub fn cluster_id(&self) -> &str {
        &self.settings.cluster_id
    }
    /// All topics in the order of their names.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = &Arc<Topic>> {
        self.topics.values()
    }
    /// The topics whose name is at least `first`, in order (DescribeTopicPartitions' cursor).
    pub fn topics_from(&self, first: &str) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics
            .range::<str, _>((std::ops::Bound::Included(first), std::ops::Bound::Unbounded))
            .map(|(_, t)| t)
    }
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id).and_then(|name| self.topics.get(name))
    }
    pub fn partition(&self, name: &str, partition: i32) -> Option<&Partition> {
        self.topics.get(name)?.partitions.get(usize::try_from(partition).ok()?)
    }
    /// Partitions of all topics together.
    pub fn partition_count(&self) -> usize {
        self.partition_count
    }
    /// The dynamic configs of a broker (`Some(id)`) or the cluster-wide ones (`None`).
    pub fn broker_configs(&self, broker: Option<i32>) -> Option<&BTreeMap<String, String>> {
        self.brokers.get(&broker.map_or_else(String::new, |id| id.to_string())).map(Arc::as_ref)
    }
    pub fn next_producer_id(&self) -> i64 {
        self.next_producer_id
    }
    /// The record that a metadata log begins with, where it has none yet.
    pub fn first_record(&self) -> Option<Record> {
        let (name, level) = METADATA_VERSION;
        (!self.features.contains_key(name))
            .then(|| Record::Feature { name: name.to_owned(), level })
    }

    /// Takes the next block of producer ids: the response is the first one and how many.
    pub fn allocate_producer_ids(&self) -> Decision<Result<(i64, i64), Error>> {
        self.producer_ids_for(self.settings.node_id, -1)
    }

    pub(crate) fn producer_ids_for(
        &self,
        broker: i32,
        broker_epoch: i64,
    ) -> Decision<Result<(i64, i64), Error>> {
        let first = self.next_producer_id;
        match first.checked_add(PRODUCER_ID_BLOCK) {
            Some(next) => Decision {
                records: vec![Record::ProducerIds { broker, broker_epoch, next }],
                response: Ok((first, PRODUCER_ID_BLOCK)),
            },
            None => Decision {
                records: Vec::new(),
                response: Err(api_error(Code::UNKNOWN_SERVER_ERROR, "Exhausted all producerIds")),
            },
        }
    }

    /// Applies one record, during both recovery and normal operation.
    pub fn replay(&mut self, record: &Record) -> Result<(), ReplayError> {
        match record {
            Record::Topic { name, id } => self.replay_topic(name, *id)?,
            Record::Partition { topic, partition, state } => {
                self.replay_partition(*topic, *partition, state)?;
            }
            Record::PartitionChange(change) => self.change(change)?,
            Record::Broker(_) | Record::BrokerChange { .. } | Record::RemoveBroker { .. } => {
                self.replay_broker(record)?;
            }
            Record::ClearEligible { topic } => self.replay_clear_eligible(topic.as_deref()),
            Record::Feature { name, level: 0 } => drop(self.features.remove(name)),
            Record::Feature { name, level } => drop(self.features.insert(name.clone(), *level)),
            Record::RemoveTopic { id } => self.replay_remove_topic(*id)?,
            Record::Config { resource: Resource::Topic(topic), name, value } => {
                let id =
                    self.topics.get(topic.as_str()).map(|t| t.id).ok_or_else(|| {
                        ReplayError(format!("config of the unknown topic {topic}"))
                    })?;
                set_or_remove(&mut self.topic_mut(id)?.configs, name, value.as_deref());
            }
            Record::Config { resource: Resource::Broker(broker), name, value } => {
                let configs = Arc::make_mut(self.brokers.entry(broker.clone()).or_default());
                set_or_remove(configs, name, value.as_deref());
                if configs.is_empty() {
                    self.brokers.remove(broker);
                }
                self.refresh_group_defaults(name);
            }
            Record::Config { resource: Resource::Group(group), name, value } => {
                self.replay_group_config(group, name, value.as_deref());
            }

            Record::Acl { .. }
            | Record::RemoveAcl { .. }
            | Record::User { .. }
            | Record::RemoveUser { .. } => self.replay_access(record)?,
            Record::Token { .. } | Record::RemoveToken { .. } => self.replay_token(record)?,
            Record::Quota { entity, key, value } => self.replay_quota(entity, key, *value),
            Record::ProducerIds { next, .. } => {
                if *next < self.next_producer_id {
                    return Err(ReplayError(format!(
                        "next producer id went back from {} to {next}",
                        self.next_producer_id
                    )));
                }
                self.next_producer_id = *next;
            }
        }
        Ok(())
    }

    fn replay_topic(&mut self, name: &str, id: TopicId) -> Result<(), ReplayError> {
        if !topic_name_valid(name) {
            return Err(ReplayError(format!("invalid topic name {name:?}")));
        }
        if self.topics.contains_key(name) || self.by_id.contains_key(&id) {
            return Err(ReplayError(format!("topic {name} ({id}) already exists")));
        }

        let name: Arc<str> = name.into();
        if names::has_collision_chars(&name) {
            self.collisions.insert(names::unify(&name), name.clone());
        }
        self.by_id.insert(id, name.clone());
        self.topics.insert(
            name.clone(),
            Arc::new(Topic { name, id, partitions: Vec::new(), configs: BTreeMap::new() }),
        );
        Ok(())
    }

    fn replay_partition(
        &mut self,
        topic: TopicId,
        partition: i32,
        state: &Partition,
    ) -> Result<(), ReplayError> {
        let shared = self.shared_replicas(state);
        let topic = self.topic_mut(topic)?;
        let at = usize::try_from(partition)
            .map_err(|_| ReplayError(format!("partition {partition} of topic {}", topic.name)))?;

        match at.cmp(&topic.partitions.len()) {
            std::cmp::Ordering::Less => {
                let old = std::mem::replace(&mut topic.partitions[at], shared);
                self.replica_counts.add(&old.replicas, -1);
            }
            std::cmp::Ordering::Equal => {
                topic.partitions.push(shared);
                self.partition_count += 1;
            }
            std::cmp::Ordering::Greater => {
                return Err(ReplayError(format!(
                    "partition {partition} of topic {} leaves a gap",
                    topic.name
                )));
            }
        }
        self.replica_counts.add(&state.replicas, 1);
        Ok(())
    }

    /// Empties the ELR of one topic's partitions, or of all.
    fn replay_clear_eligible(&mut self, topic: Option<&str>) {
        for t in self.topics.values_mut().filter(|t| topic.is_none_or(|name| *name == *t.name)) {
            if t.partitions.iter().any(|p| !p.eligible.is_empty() || !p.last_known.is_empty()) {
                for p in &mut Arc::make_mut(t).partitions {
                    p.eligible.clear();
                    p.last_known.clear();
                }
            }
        }
    }

    fn replay_remove_topic(&mut self, id: TopicId) -> Result<(), ReplayError> {
        let name = self
            .by_id
            .remove(&id)
            .ok_or_else(|| ReplayError(format!("no topic {id} to remove")))?;
        self.remove_topic_state(id);
        if let Some(topic) = self.topics.remove(&name) {
            self.partition_count -= topic.partitions.len();
            topic.partitions.iter().for_each(|p| self.replica_counts.add(&p.replicas, -1));
        }
        if names::has_collision_chars(&name) {
            self.collisions.remove(&names::unify(&name));
        }
        Ok(())
    }

    /// The image as records: replayed into an empty image they give this one.
    pub fn snapshot(&self) -> Vec<Record> {
        let mut out =
            Vec::with_capacity(self.features.len() + self.topics.len() + self.partition_count + 1);
        out.extend(
            self.features
                .iter()
                .map(|(name, level)| Record::Feature { name: name.clone(), level: *level }),
        );
        out.extend(self.nodes.values().map(|b| Record::Broker((**b).clone())));

        for topic in self.topics.values() {
            out.push(Record::Topic { name: topic.name.to_string(), id: topic.id });
            for (i, state) in topic.partitions.iter().enumerate() {
                out.push(Record::Partition {
                    topic: topic.id,
                    partition: i as i32,
                    state: state.clone(),
                });
            }
            out.extend(topic.configs.iter().map(|(name, value)| Record::Config {
                resource: Resource::Topic(topic.name.to_string()),
                name: name.clone(),
                value: Some(value.clone()),
            }));
        }

        let brokers = self.brokers.iter().map(|(id, c)| (Resource::Broker(id.clone()), &**c));
        let groups = self.configured_groups().map(|(id, c)| (Resource::Group(id.into()), c));
        for (resource, configs) in brokers.chain(groups) {
            out.extend(configs.iter().map(|(name, value)| Record::Config {
                resource: resource.clone(),
                name: name.clone(),
                value: Some(value.clone()),
            }));
        }

        out.extend(self.access_records().chain(self.token_records()).chain(self.quota_records()));
        if self.next_producer_id > 0 {
            out.push(Record::ProducerIds {
                broker: self.settings.node_id,
                broker_epoch: -1,
                next: self.next_producer_id,
            });
        }
        out
    }

    /// An image from a snapshot's records.
    pub fn restore(settings: ImageSettings, records: &[Record]) -> Result<Self, ReplayError> {
        let mut image = Self::new(settings);
        records.iter().try_for_each(|r| image.replay(r))?;
        Ok(image)
    }

    /// Makes this node the leader of every partition, with a new epoch where it was not; Kafka
    /// removes the leadership of a stopped broker. Fails if a partition has other replicas.
    pub fn lead_all(&mut self) -> Result<(), String> {
        let me = self.settings.node_id;
        for topic in self.topics.values_mut() {
            if let Some((i, p)) =
                topic.partitions.iter().enumerate().find(|(_, p)| *p.replicas != [me])
            {
                return Err(format!(
                    "partition {i} of topic {} has its replicas on the nodes {:?}",
                    topic.name, p.replicas
                ));
            }
            let plain = |p: &Partition| {
                let lists = [&p.eligible, &p.last_known, &p.adding, &p.removing];
                !p.recovering && lists.iter().all(|l| l.is_empty())
            };
            if topic.partitions.iter().all(|p| p.leader == me && plain(p)) {
                continue;
            }
            for p in &mut Arc::make_mut(topic).partitions {
                // A standalone node holds no elections.
                (p.eligible, p.last_known, p.adding, p.removing) = Default::default();
                p.recovering = false;
                if p.leader != me {
                    p.leader = me;
                    p.leader_epoch += 1;
                    p.partition_epoch += 1;
                    p.isr = p.replicas.clone();
                }
            }
        }
        Ok(())
    }

    fn change(&mut self, change: &PartitionChange) -> Result<(), ReplayError> {
        let topic = self.topic_mut(change.topic)?;
        let name = topic.name.clone();
        let state =
            usize::try_from(change.partition).ok().and_then(|at| topic.partitions.get_mut(at));
        let missing = || {
            ReplayError(format!(
                "a change of partition {} of topic {name}, which does not exist",
                change.partition
            ))
        };
        let state = state.ok_or_else(missing)?;
        let reassigned = change.replicas.as_ref().map(|new| (state.replicas.clone(), new));
        state.change(change);
        let (unclean, epoch) = (change.recovering == Some(true), state.leader_epoch);
        if let Some((old, new)) = reassigned {
            self.replica_counts.add(&old, -1);
            self.replica_counts.add(new, 1);
        }
        if unclean && self.feature_level() > 0 {
            self.replay(&Record::unclean_election(change.topic, change.partition, epoch))?;
        }
        Ok(())
    }

    fn topic_mut(&mut self, id: TopicId) -> Result<&mut Topic, ReplayError> {
        let name = self.by_id.get(&id).ok_or_else(|| ReplayError(format!("unknown topic {id}")))?;
        self.topics
            .get_mut(name)
            .map(Arc::make_mut)
            .ok_or_else(|| ReplayError(format!("unknown topic {name}")))
    }

    /// `state` with the replica lists of the topic's first partition where they are equal:
    /// thousands of partitions of one node then share one list.
    fn shared_replicas(&self, state: &Partition) -> Partition {
        let mut state = state.clone();
        if let Some(first) = self.topics.values().next().and_then(|t| t.partitions.first()) {
            if first.replicas == state.replicas {
                state.replicas = first.replicas.clone();
            }
            if first.isr == state.isr {
                state.isr = first.isr.clone();
            }
            if first.directories == state.directories {
                state.directories = first.directories.clone();
            }
        }
        state
    }
}

/// Builds an error, truncating a message that quotes long client input so that it fits a response.
pub(crate) fn api_error(code: Code, message: impl Into<String>) -> Error {
    let mut message = message.into();
    if message.len() > MESSAGE_LEN_MAX {
        message.truncate(crate::clip(&message, MESSAGE_LEN_MAX).len());
        message.push_str("...");
    }
    Error::new(code, message)
}

fn set_or_remove(configs: &mut BTreeMap<String, String>, name: &str, value: Option<&str>) {
    match value {
        Some(v) => configs.insert(name.to_owned(), v.to_owned()),
        None => configs.remove(name),
    };
}

impl PartialEq for MetadataImage {
    /// Equal in what was replayed; the settings are the node's own.
    fn eq(&self, other: &Self) -> bool {
        self.topics == other.topics
            && self.brokers == other.brokers
            && self.configured_groups().eq(other.configured_groups())
            && self.nodes == other.nodes
            && self.next_producer_id == other.next_producer_id
            && self.features == other.features
            && self.acls == other.acls
            && self.users == other.users
            && self.tokens == other.tokens
            && self.quotas == other.quotas
    }
}
