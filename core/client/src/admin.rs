//! The admin client (Kafka's `AdminClient`). Every call blocks up to its timeout. Each item has its
//! own result; the outer error means that the whole call failed.
//!
//! Transient errors are retried with exponential backoff: an unreachable broker, or a controller,
//! leader or coordinator that has moved or is loading. Items still pending at the timeout fail with
//! `TIMED_OUT` and the last cause. A request whose response was lost is also retried, so creating a
//! topic may report `TOPIC_ALREADY_EXISTS` because of its own first attempt.

mod batch_scan;
pub(crate) mod call;
mod compat;
mod configs;
mod describe_groups;
pub(crate) mod empty_topic;
pub(crate) mod extension;
mod features;
mod group_configs;
mod groups;
mod log_dirs;
mod log_pages;
mod members;
pub(crate) mod purposes;
mod queue_topics;
mod queues;
mod quotas;
mod range_digests;
mod reassignments;
mod redrive;
mod restore;
mod scaling;
mod security;
mod share_offsets;
mod topic_schemas;
pub(crate) mod topics;
mod transactions;

use crate::cluster::Cluster;
use crate::config::Config;
use crate::security::Token;
use crate::stats::{Stats, Throttled};
use crate::types::{BrokerMetadata, Metadata, TopicMetadata, TopicPartition, TopicPartitionOffset};
use call::AdminCall;
pub use describe_groups::{GroupDetails, GroupType, MemberDetails};
pub use log_dirs::LogDirDescription;
#[doc(hidden)]
pub use log_pages::LogPage;
pub use queues::{DELIVER_AT_HEADER, NewQueue, QueueDescription};
pub use quotas::Quota;
#[doc(hidden)]
pub use range_digests::RangeDigest;
pub use reassignments::PartitionReassignment;
pub use redrive::{RedriveOptions, RedriveReport};
pub use scaling::WantedState;
pub use security::{Acl, AclFilter, DeletedAcls, ScramChange, ScramCredential};
pub use share_offsets::SharePartitionOffset;
use std::collections::HashSet;
use std::fmt::{self, Display};
use std::future::Future;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
pub use transactions::{ProducerState, TransactionDescription, TransactionListing};
use wellhead_base::{Code, Error, Result};
use wellhead_net::task::{AnyFuture, AnyValue};

/// A topic to create.
#[derive(Clone, Debug, Default)]
pub struct NewTopic {
    pub name: String,
    /// -1: the broker's default.
    pub partitions: i32,
    /// -1: the broker's default.
    pub replication: i32,
    /// Replica ids per partition; empty: the broker chooses. When given, `partitions` and
    /// `replication` are ignored.
    pub assignment: Vec<Vec<i32>>,
    pub configs: Vec<(String, String)>,
}

/// The type of a config resource, with Kafka's ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(i8)]
pub enum ResourceType {
    Unknown = 0,
    Topic = 2,
    Group = 32,
    Broker = 4,
    BrokerLogger = 8,
    ClientMetrics = 16,
}
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ConfigResource {
    pub kind: ResourceType,
    pub name: String,
}
impl Display for ConfigResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.kind, self.name)
    }
}
#[derive(Clone, Debug)]
pub struct ConfigEntry {
    pub name: String,
    /// None when sensitive.
    pub value: Option<String>,
    pub read_only: bool,
    pub is_default: bool,
    pub sensitive: bool,
    /// Kafka's number: 1 topic, 2 dynamic broker, 4 static broker, 5 default, ...
    pub source: i8,
    pub synonyms: Vec<ConfigSynonym>,
    /// Kafka's config type id; 0 if unknown.
    pub kind: i8,
    pub documentation: Option<String>,
}
#[derive(Clone, Debug)]
pub struct ConfigSynonym {
    pub name: String,
    pub value: Option<String>,
    pub source: i8,
}
/// An IncrementalAlterConfigs operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum AlterOp {
    Set = 0,
    Delete = 1,
    Append = 2,
    Subtract = 3,
}
#[derive(Clone, Debug)]
pub struct ConfigChange {
    pub name: String,
    pub op: AlterOp,
    pub value: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct ClusterDescription {
    pub cluster_id: String,
    pub controller_id: i32,
    pub brokers: Vec<BrokerMetadata>,
    /// One bit per ACL operation; `i32::MIN` if unknown.
    pub authorized_operations: i32,
}
#[derive(Clone, Debug)]
pub struct GroupListing {
    pub group_id: String,
    /// `consumer` for consumers; "" for a group that only holds offsets.
    pub protocol_type: String,
    /// Kafka's state name, such as `Stable` or `Empty`; empty if unknown.
    pub state: String,
    /// `classic`, `consumer`, `share` or `streams`; empty if unknown.
    pub group_type: String,
}
#[derive(Clone, Debug)]
pub struct GroupDescription {
    pub group_id: String,
    /// As Kafka names it; `Dead` for a group that does not exist.
    pub state: String,
    pub protocol_type: String,
    /// The assignor's name.
    pub protocol: String,
    pub members: Vec<MemberDescription>,
    pub coordinator: BrokerMetadata,
    pub authorized_operations: i32,
}
#[derive(Clone, Debug)]
pub struct MemberDescription {
    pub member_id: String,
    pub group_instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    /// Empty if the group does not use the consumer protocol.
    pub assignment: Vec<TopicPartition>,
}
/// Which offset `list_offsets` asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    Earliest,
    Latest,
    MaxTimestamp,
    EarliestLocal,
    LatestTiered,
    /// The first offset at or after this time, in milliseconds since the Unix epoch.
    Timestamp(i64),
}
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedOffset {
    /// -1 if no record is at or after the timestamp.
    pub offset: i64,
    /// The record's timestamp in milliseconds; -1 unless the lookup was by timestamp.
    pub timestamp: i64,
    pub leader_epoch: i32,
}

/// A config's name and value; None: the default.
pub type ConfigValue = (String, Option<String>);

/// Results by name, in request order.
pub type Outcomes<T> = Vec<(String, Result<T>)>;

/// How long after its timeout a call is cancelled, if it has not returned by itself.
const GRACE: Duration = Duration::from_millis(500);

/// Manages topics, configs, groups, transactions, ACLs and quotas. Clones share one client.
#[derive(Clone)]
pub struct Admin {
    inner: Arc<Inner>,
}

struct Inner {
    cluster: Arc<Cluster>,
    client_id: Arc<str>,
    /// For the producer and consumer of a redrive.
    properties: Vec<(&'static str, String)>,
    /// The cluster's connections end with this client.
    owned: bool,
    closed: watch::Sender<bool>,
}

impl Admin {
    /// Creates a client from librdkafka-style properties, without connecting. Producer and consumer
    /// properties are ignored.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Admin> {
        let config = Config::read(pairs)?;
        let cluster = Cluster::new(config.cluster()?)?;
        let client_id = cluster.cfg.client_id.as_str().into();
        Ok(Self {
            inner: Arc::new(Inner {
                cluster,
                client_id,
                properties: config.pairs().map(|(name, value)| (name, value.to_owned())).collect(),
                owned: true,
                closed: watch::channel(false).0,
            }),
        })
    }
    /// Starts connecting, and calls `listener` when a broker is unreachable (`TRANSPORT`,
    /// `RESOLVE`) or all are (`ALL_BROKERS_DOWN`). The listener runs on the client's runtime and
    /// must not block.
    pub fn watch_connection_errors(&self, listener: impl Fn(Error) + Send + Sync + 'static) {
        self.inner.cluster.on_connection_error(listener);
        self.inner.cluster.probe();
    }
    /// Returns the client's statistics and resets their windows. Does not block.
    pub fn stats(&self) -> Stats {
        self.inner.cluster.stats(Stats::default())
    }
    /// Returns the quota throttling events since the last call. Does not block.
    pub fn take_throttled(&self) -> Vec<Throttled> {
        self.inner.cluster.take_throttled()
    }
    /// Over the connections of another client; closing the one does not close the other.
    #[cfg(test)]
    pub(crate) fn with_cluster(cluster: Arc<Cluster>, client_id: impl Into<Arc<str>>) -> Admin {
        Self {
            inner: Arc::new(Inner {
                cluster,
                client_id: client_id.into(),
                properties: Vec::new(),
                owned: false,
                closed: watch::channel(false).0,
            }),
        }
    }

    /// Creates topics, and waits until their partitions have leaders, so that they are writable. A
    /// created topic counts as a success even if that wait times out. `validate_only` checks the
    /// request without creating anything.
    pub fn create_topics(
        &self,
        topics: &[NewTopic],
        timeout: Duration,
        validate_only: bool,
    ) -> Result<Outcomes<()>> {
        reject_duplicates("topic", topics.iter().map(|t| &t.name))?;
        let topics = topics.to_vec();
        self.run("creating topics", timeout, |call| {
            topics::create(call, topics.into(), validate_only)
        })
    }
    pub fn delete_topics(&self, topics: &[&str], timeout: Duration) -> Result<Outcomes<()>> {
        reject_duplicates("topic", topics)?;
        let topics = owned(topics);
        self.run("deleting topics", timeout, |call| topics::delete(call, topics))
    }
    /// `(topic, new total, replica ids of each new partition or
    /// empty)`. Waits for the new partitions as `create_topics` does.
    pub fn create_partitions(
        &self,
        topics: &[(&str, i32, Vec<Vec<i32>>)],
        timeout: Duration,
        validate_only: bool,
    ) -> Result<Outcomes<()>> {
        reject_duplicates("topic", topics.iter().map(|t| t.0))?;
        let topics: Arc<[_]> = topics
            .iter()
            .map(|(name, total, replicas)| ((*name).to_owned(), *total, replicas.clone()))
            .collect();
        self.run("creating partitions", timeout, move |call| {
            topics::add_partitions(call, topics, validate_only)
        })
    }
    /// Deletes the records before each offset, or all with `OFFSET_END`. Returns the new log start
    /// offsets.
    pub fn delete_records(
        &self,
        before: &[TopicPartitionOffset],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        reject_duplicates("partition", before.iter().map(TopicPartitionOffset::tp))?;
        let before: Arc<[_]> = before.into();
        self.run("deleting records", timeout, |call| topics::delete_records(call, before))
    }
    /// Fetches metadata for one topic or all. Never creates a topic.
    pub fn metadata(&self, topic: Option<&str>, timeout: Duration) -> Result<Metadata> {
        self.fetch_metadata(topic, timeout, false)
    }
    /// Like [`Self::metadata`], but may auto-create the topic, as librdkafka does, unless
    /// `allow.auto.create.topics` is false.
    pub fn list_topics(&self, topic: Option<&str>, timeout: Duration) -> Result<Metadata> {
        let response =
            self.fetch_metadata(topic, timeout, self.inner.cluster.cfg.auto_create_topics);
        response.map_err(|e| self.inner.cluster.map_unreachable(e))
    }
    fn fetch_metadata(
        &self,
        topic: Option<&str>,
        timeout: Duration,
        create: bool,
    ) -> Result<Metadata> {
        let topic = topic.map(str::to_owned);
        self.run("metadata", timeout, move |call| async move {
            let one: Option<[&str; 1]> = topic.as_deref().map(|t| [t]);
            call.cluster.metadata(one.as_ref().map(|t| &t[..]), create, call.remaining()).await
        })
    }
    /// Describes topics in request order. A missing topic has its `error` set.
    pub fn describe_topics(
        &self,
        topics: &[&str],
        timeout: Duration,
    ) -> Result<Vec<TopicMetadata>> {
        let topics = owned(topics);
        self.run("describing topics", timeout, |call| topics::describe(call, topics))
    }
    /// The authorized operations on each topic: one bit per ACL operation, or `i32::MIN` if
    /// unknown.
    pub fn topic_operations(
        &self,
        topics: &[&str],
        timeout: Duration,
    ) -> Result<Vec<(String, i32)>> {
        let topics = owned(topics);
        self.run("describing authorized operations", timeout, |call| {
            topics::operations(call, topics)
        })
    }
    pub fn describe_cluster(&self, timeout: Duration) -> Result<ClusterDescription> {
        self.run("describing the cluster", timeout, configs::describe_cluster)
    }
    /// Describes all configs of each resource. Broker configs are read from that broker.
    pub fn describe_configs(
        &self,
        resources: &[ConfigResource],
        timeout: Duration,
    ) -> Result<Vec<(ConfigResource, Result<Vec<ConfigEntry>>)>> {
        reject_duplicates("resource", resources)?;
        let resources = resources.into();
        self.run("describing configs", timeout, |call| configs::describe(call, resources, None))
    }

    /// Like [`Self::describe_configs`], for one config and without its documentation.
    #[doc(hidden)]
    pub fn describe_config(
        &self,
        resources: &[ConfigResource],
        name: &'static str,
        timeout: Duration,
    ) -> Result<Vec<(ConfigResource, Result<Vec<ConfigEntry>>)>> {
        reject_duplicates("resource", resources)?;
        let (resources, only) = (resources.into(), Some(vec![name]));
        self.run("describing configs", timeout, |call| configs::describe(call, resources, only))
    }
    /// Replaces all configs of each resource.
    pub fn alter_configs(
        &self,
        changes: &[(ConfigResource, Vec<ConfigValue>)],
        timeout: Duration,
        validate_only: bool,
    ) -> Result<Vec<(ConfigResource, Result<()>)>> {
        reject_duplicates("resource", changes.iter().map(|c| &c.0))?;
        let (resources, values) = changes.iter().cloned().unzip();
        self.run("altering configs", timeout, move |call| {
            configs::alter(call, resources, values, validate_only)
        })
    }
    pub fn incremental_alter_configs(
        &self,
        changes: &[(ConfigResource, Vec<ConfigChange>)],
        timeout: Duration,
        validate_only: bool,
    ) -> Result<Vec<(ConfigResource, Result<()>)>> {
        reject_duplicates("resource", changes.iter().map(|c| &c.0))?;
        let (resources, changes) = changes.iter().cloned().unzip();
        self.run("altering configs", timeout, move |call| {
            configs::alter_incrementally(call, resources, changes, validate_only)
        })
    }
    /// Lists the groups of all brokers, sorted by id. Non-empty `states` (such as `Stable`) and
    /// `types` (such as `classic`) filter them. The second list has the errors of brokers that
    /// failed.
    pub fn list_groups(
        &self,
        states: &[&str],
        types: &[&str],
        timeout: Duration,
    ) -> Result<(Vec<GroupListing>, Vec<Error>)> {
        let (states, types) = (owned(states), owned(types));
        self.run("listing groups", timeout, |call| groups::list(call, states, types))
    }
    pub fn delete_groups(&self, groups: &[&str], timeout: Duration) -> Result<Outcomes<()>> {
        reject_duplicates("group", groups)?;
        let groups = owned(groups);
        self.run("deleting groups", timeout, |call| groups::delete(call, groups))
    }
    /// Fetches a group's committed offsets, for all partitions if `partitions` is None. A partition
    /// without one has `OFFSET_INVALID`. `require_stable` waits for pending transactional commits.
    pub fn list_group_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
        require_stable: bool,
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        reject_duplicates("partition", partitions.unwrap_or_default())?;
        let (group, partitions) = (group.to_owned(), partitions.map(<[_]>::to_vec));
        self.run("listing a group's offsets", timeout, move |call| {
            groups::offsets(call, group, partitions, require_stable)
        })
    }
    /// Commits offsets for an empty group. Check each partition's `error`.
    pub fn alter_group_offsets(
        &self,
        group: &str,
        offsets: &[TopicPartitionOffset],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        reject_duplicates("partition", offsets.iter().map(TopicPartitionOffset::tp))?;
        if let Some(o) = offsets.iter().find(|o| o.offset < 0) {
            return Err(Error::invalid_arg(format!(
                "{}: an offset to commit must be 0 or more, not {}",
                o.tp(),
                o.offset
            )));
        }
        let group = group.to_owned();
        let offsets = offsets.into();
        self.run("committing a group's offsets", timeout, |call| {
            groups::commit(call, group, offsets)
        })
    }
    /// Deletes a group's committed offsets. Check each partition's `error`.
    pub fn delete_group_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        reject_duplicates("partition", partitions)?;
        let group = group.to_owned();
        let partitions = partitions.into();
        self.run("deleting a group's offsets", timeout, |call| {
            groups::delete_offsets(call, group, partitions)
        })
    }
    /// Looks up offsets, in request order. With `read_committed`, `Latest` is the last stable
    /// offset.
    pub fn list_offsets(
        &self,
        specs: &[(TopicPartition, OffsetSpec)],
        read_committed: bool,
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<ListedOffset>)>> {
        reject_duplicates("partition", specs.iter().map(|s| &s.0))?;
        if let Some((tp, _)) =
            specs.iter().find(|s| matches!(s.1, OffsetSpec::Timestamp(t) if t < 0))
        {
            return Err(Error::invalid_arg(format!("{tp}: a timestamp must be 0 or more")));
        }
        let specs = specs.into();
        self.run("listing offsets", timeout, move |call| {
            topics::list_offsets(call, specs, read_committed)
        })
    }
    pub fn client_id(&self) -> &str {
        &self.inner.client_id
    }
    /// Sets the SASL PLAIN or SCRAM credentials for future connections.
    pub fn set_credentials(&self, user: &str, password: &str) {
        self.inner.cluster.set_credentials(user, password);
    }
    /// Sets the OAUTHBEARER token for future connections. Fails with `STATE` for other mechanisms.
    pub fn set_token(&self, token: Token) -> Result<()> {
        self.inner.cluster.set_token(token)
    }
    /// Cancels pending calls with `DESTROY`. Later calls return `STATE`.
    pub fn close(&self) {
        if !self.inner.closed.send_replace(true) && self.inner.owned {
            self.inner.cluster.close();
        }
    }

    pub(crate) fn cluster(&self) -> &Arc<Cluster> {
        &self.inner.cluster
    }
    pub(crate) fn config(&self) -> Result<Config> {
        Config::read(self.inner.properties.iter().cloned())
    }

    /// Runs a call on the runtime and blocks until it completes.
    fn run<T, F>(
        &self,
        what: &'static str,
        timeout: Duration,
        work: impl FnOnce(AdminCall) -> F,
    ) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let work = work(AdminCall::new(self.inner.cluster.clone(), what, timeout));
        self.run_any(what, timeout, AnyFuture::new(work))?.downcast()
    }

    /// Not generic, so that it is compiled once.
    fn run_any(&self, what: &str, timeout: Duration, work: AnyFuture<'static>) -> Result<AnyValue> {
        let mut closed = self.inner.closed.subscribe();
        if *closed.borrow_and_update() {
            return Err(Error::new(Code::STATE, "the admin client is closed"));
        }
        // Fail at once, with the code that librdkafka returns after its timeout.
        if self.inner.cluster.cfg.bootstrap.is_empty() {
            return Err(Error::new(
                Code::TIMED_OUT,
                format!("{what}: {}", crate::cluster::NO_BOOTSTRAP),
            ));
        }
        self.inner.cluster.block_on(timeout.saturating_add(GRACE), async move {
            tokio::select! {
                done = work => Ok(done),
                _ = closed.wait_for(|c| *c) => {
                    Err(Error::new(Code::DESTROY, "the admin client was closed during the call"))
                }
            }
        })
    }
}

/// Results are keyed by name, so names must be unique.
fn reject_duplicates<T: Eq + Hash + Display>(
    what: &str,
    names: impl IntoIterator<Item = T>,
) -> Result<()> {
    let mut seen = HashSet::new();
    for n in names {
        if seen.contains(&n) {
            return Err(Error::invalid_arg(format!("{what} {n} is listed twice")));
        }
        seen.insert(n);
    }
    Ok(())
}
fn owned(names: &[&str]) -> Arc<[String]> {
    names.iter().map(|n| (*n).to_owned()).collect()
}

#[cfg(test)]
mod tests;
