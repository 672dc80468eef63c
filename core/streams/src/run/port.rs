//! The worker's interface to a cluster, and its implementation with Wellhead's clients.
//!
//! Blocking calls have timeouts and observe shutdown. The worker has no other access to the
//! cluster, so `sim` can substitute one that injects crashes, stalls and rebalances at any call.

use super::assignor::StandbyAssignor;
use super::client_config::{ClientConfig, TRANSACTION_TIMEOUT};
use super::compat::legacy_group::LegacyGroup;
use super::dead_members;
use super::pacing::TransactionTimeout;
use super::shutdown::{BackgroundCall, COMMIT_GRACE, REQUEST_GRACE, ShutdownSignal, stopped};
use super::supervision::Supervision;
use super::transactional_id::{self, IdFile};
use super::transactions::{KafkaTransactions, Transactions};
use crate::topic_schema::{self, TopicSchema, Types};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::lock::Mutex;
use wellhead_base::props::purpose::Purpose;
use wellhead_base::{Code, Error, Result};
use wellhead_client as client;
use wellhead_client::admin::{
    AlterOp, ConfigChange, ConfigResource, MemberDescription, NewTopic, OffsetSpec, ResourceType,
};
use wellhead_client::{
    Admin, DeliveryReport, Event, GroupMetadata, ProducerRecord, TopicPartition,
    TopicPartitionOffset,
};
use wellhead_streams_engine::advice::FrontEnd;

/// The timeout of requests that the application cannot proceed without.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Short, so that the worker serves queries between retries.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether a consumer error fails the application. Corrupt batches are never skipped.
pub fn is_fatal(e: &Error) -> bool {
    e.fatal || e.code == Code::BAD_MSG
}

pub fn topic_configs(
    admin: &Admin,
    topic: &str,
    timeout: Duration,
) -> Result<Vec<(String, String)>> {
    let topic = ConfigResource { kind: ResourceType::Topic, name: topic.to_owned() };
    let found = admin.describe_configs(&[topic], timeout)?.pop();
    let entries = found.map(|(_, entries)| entries).transpose()?.into_iter().flatten();
    Ok(entries.filter_map(|e| Some((e.name, e.value?))).collect())
}

pub fn set_topic_config(
    admin: &Admin,
    topic: &str,
    name: &str,
    value: &str,
    timeout: Duration,
) -> Result<()> {
    let topic = ConfigResource { kind: ResourceType::Topic, name: topic.to_owned() };
    let change = ConfigChange { name: name.into(), op: AlterOp::Set, value: Some(value.into()) };
    let outcomes = admin.incremental_alter_configs(&[(topic, vec![change])], timeout, false)?;
    outcomes.into_iter().try_for_each(|(_, outcome)| outcome)
}

/// Topic metadata.
pub struct TopicInfo {
    pub name: String,
    /// Changes when the topic is recreated.
    pub id: String,
    pub partitions: i32,
}

/// Ends the wait of a poll, from any thread.
pub type Waker = Box<dyn Fn() + Send + Sync>;

pub type PendingCommit = BackgroundCall<Vec<TopicPartitionOffset>>;

pub type TransactionalProducer = (Box<dyn Producer>, Box<dyn Transactions>);

pub trait Cluster {
    /// A member of the application's group, with rebalance events and manual commits.
    fn group_consumer(&self, application: &str) -> Result<Box<dyn Consumer>>;
    /// A consumer without a group.
    fn standalone_consumer(&self) -> Result<Box<dyn Consumer>>;
    /// A consumer without a group, with the isolation level `read_uncommitted`.
    fn uncommitted_consumer(&self) -> Result<Box<dyn Consumer>>;
    fn producer(&self, partitioner: &str) -> Result<Box<dyn Producer>>;
    /// Initializes a producer with this process's transactional id, which fences the previous one.
    fn transactional_producer(
        &self,
        application: &str,
        partitioner: &str,
    ) -> Result<TransactionalProducer>;
    fn transaction_timeout(&self) -> &TransactionTimeout;
    /// How long a read of a range may go without progress, for example because its topic is gone.
    fn stall_timeout(&self) -> Duration {
        TIMEOUT
    }
    /// Set for a stored query.
    fn supervision(&self) -> Option<&Supervision> {
        None
    }
    /// Whose remedies the application's errors name.
    fn front_end(&self) -> FrontEnd {
        self.supervision().map_or_default(|node| FrontEnd::stored_query(&node.query))
    }
    /// Aborts the open transaction of the configured `transactional.id`, if there is one.
    fn fence_predecessor(&self);
    /// Removes the member that has this process's `group.instance.id`. Returns whether there was
    /// one. Call it only while this process is not in the group.
    fn remove_predecessor(&self, group: &str) -> Result<bool>;
    /// Removes a member by its id, unless membership is static.
    fn remove_member(&self, group: &str, member_id: &str) -> Result<()>;
    /// Removes the members whose process on this machine has died, unless membership is static.
    fn expire_dead_members(&self, group: &str);
    /// Finds the brokers, through which later clients connect.
    fn find_brokers(&self) -> Result<()> {
        self.topics(None).map(drop)
    }
    /// Those of the named topics that exist, or all topics.
    fn topics(&self, names: Option<Vec<String>>) -> Result<Vec<TopicInfo>>;
    /// Returns each topic's result, in request order.
    fn create_topics(&self, topics: &[NewTopic]) -> Result<Vec<(String, Result<()>)>>;
    fn delete_topic(&self, topic: &str) -> Result<()>;
    /// The names of all groups.
    fn groups(&self) -> Result<Vec<String>>;
    /// A group's committed offsets. Empty if the group does not exist. It does not wait for
    /// transactions, because in a large group one of them is always committing.
    fn group_offsets(&self, group: &str) -> Result<Vec<TopicPartitionOffset>>;
    /// Waits until no transaction has pending offsets for these partitions.
    fn await_stable_offsets(&self, group: &str, partitions: &[TopicPartition]) -> Result<()>;
    /// The client ids of a group's members.
    fn members(&self, group: &str) -> Result<Vec<String>>;
    /// Commits for a group that has no members.
    fn commit_idle(&self, group: &str, offsets: &[TopicPartitionOffset]) -> Result<()>;
    fn topic_configs(&self, topic: &str) -> Result<Vec<(String, String)>>;
    /// False if each of these offsets is known to have a record, an aborted one or a marker.
    fn may_have_gaps(&self, _tp: &TopicPartition, _offsets: Range<i64>) -> Result<bool> {
        Ok(true)
    }
    /// Whether a topic is known to have one replica, in a cluster of several brokers.
    fn lacks_replicas(&self, _topic: &str) -> bool {
        false
    }
    fn set_topic_config(&self, topic: &str, name: &str, value: &str) -> Result<()>;
    /// False only if the broker is known to run no stored queries.
    fn runs_stored_queries(&self) -> bool {
        true
    }
    /// Declares what a topic is for, and returns a warning if retention conflicts with that.
    fn declare_purpose(&self, _topic: &str, _purpose: Purpose) -> Option<String> {
        None
    }
    /// Stores a sink's schema, and returns notices about its changes.
    fn store_schema(&self, _topic: &str, _schema: TopicSchema) -> Result<Vec<String>> {
        Err(Error::code(Code::UNSUPPORTED_FEATURE))
    }
    /// The high watermarks, with a short timeout. A partition with an open transaction is neither
    /// caught up nor idle: its rows would be late once they are committed.
    fn probe(&self, partitions: &[TopicPartition]) -> Result<Vec<i64>>;
    /// The partition counts of the topics, with a very short timeout.
    fn partition_counts(&self, topics: &[&str]) -> Result<Vec<(String, i32)>>;
    /// Succeeds if the group does not exist, and fails while it has members.
    fn delete_group(&self, group: &str) -> Result<()>;
    /// Returns offsets in request order. `committed` selects the `read_committed` isolation level.
    fn list_offsets(
        &self,
        partitions: &[TopicPartition],
        which: OffsetSpec,
        committed: bool,
    ) -> Result<Vec<i64>>;
    /// Deletes the records before the given offsets; a partition's outcome is in its `error`.
    fn delete_records(&self, before: &[TopicPartitionOffset]) -> Result<Vec<TopicPartitionOffset>>;
}

/// The methods of `wellhead_client::Consumer` that the worker uses.
pub trait Consumer {
    fn subscribe(&self, topics: &[&str]) -> Result<()>;
    fn enforce_rebalance(&self) -> Result<()>;
    fn waker(&self) -> Waker;
    fn set_assignor(&self, assignor: Arc<StandbyAssignor>);
    fn assign(&self, places: &[TopicPartitionOffset]) -> Result<()>;
    fn unassign(&self) -> Result<()>;
    fn incremental_unassign(&self, partitions: &[TopicPartition]) -> Result<()>;
    fn poll(&self, records_max: usize, wait: Duration) -> Result<Vec<Event>>;
    fn poll_balanced(
        &self,
        records_max: usize,
        _partitions: usize,
        wait: Duration,
    ) -> Result<Vec<Event>> {
        self.poll(records_max, wait)
    }
    fn pause(&self, partitions: &[TopicPartition]) -> Result<()>;
    fn resume(&self, partitions: &[TopicPartition]) -> Result<()>;
    fn cached_watermarks(&self, partition: &TopicPartition) -> (i64, i64);
    fn group_metadata(&self) -> Option<GroupMetadata>;
    /// The stable offsets: it waits for transactions that are committing some.
    fn committed(&self, partitions: &[TopicPartition]) -> Result<Vec<TopicPartitionOffset>>;
    fn start_commit(&self, offsets: &[TopicPartitionOffset]) -> Result<PendingCommit>;
    /// Leaves the group.
    fn close(&self) -> Result<()>;
}

/// The methods of `wellhead_client::Producer` that the worker uses.
pub trait Producer {
    fn send_all(&self, records: &mut &[ProducerRecord<'_>]) -> Result<()>;
    fn poll_reports(&self, max: usize, wait: Duration) -> Vec<DeliveryReport>;
    fn reports_waiting(&self) -> usize;
    /// Returns the number of unacknowledged records.
    fn flush(&self, wait: Duration) -> usize;
    fn fatal_error(&self) -> Option<Error>;
    fn close(&self);
}

/// A real Kafka-protocol cluster.
pub struct KafkaCluster {
    clients: ClientConfig,
    admin: Admin,
    /// The addresses in the latest metadata.
    brokers: Mutex<Vec<String>>,
    timeout: Duration,
    shutdown: ShutdownSignal,
    transaction_timeout: TransactionTimeout,
    pub stall_timeout: Duration,
    pub supervision: Option<Arc<Supervision>>,
}

impl KafkaCluster {
    pub fn new(
        clients: ClientConfig,
        timeout: Duration,
        shutdown: ShutdownSignal,
    ) -> Result<KafkaCluster> {
        let admin = Admin::new(clients.admin().iter().cloned())?;
        Ok(KafkaCluster {
            transaction_timeout: clients.transaction_timeout(),
            stall_timeout: TIMEOUT,
            clients,
            admin,
            brokers: Mutex::default(),
            timeout,
            shutdown,
            supervision: None,
        })
    }
    fn guarded(&self, producer: client::Producer) -> Box<dyn Producer> {
        match &self.supervision {
            Some(supervision) => supervision.guard(Box::new(producer)),
            None => Box::new(producer),
        }
    }
    /// The configuration of a new client, which must connect while the bootstrap servers are down.
    fn new_client(&self) -> ClientConfig {
        self.clients.with_brokers(&self.brokers.lock())
    }
    fn learn_brokers(&self, brokers: &[client::BrokerMetadata]) {
        let address = |b: &client::BrokerMetadata| {
            if b.host.contains(':') {
                format!("[{}]:{}", b.host, b.port)
            } else {
                format!("{}:{}", b.host, b.port)
            }
        };
        // A node that is missing may be the first to return from an outage.
        if brokers.len() > 1 {
            *self.brokers.lock() = brokers.iter().map(address).collect();
        }
    }
    /// Like `standalone_consumer`, but the result is `Send`.
    pub fn new_standalone_consumer(&self) -> Result<Box<dyn Consumer + Send + Sync>> {
        Ok(self.interruptible(client::Consumer::new(self.new_client().reader())?))
    }
    /// Fences the producers that crashed with this `state.dir`, and records this process's id.
    pub fn adopt_state_dir(&self, state_dir: &Path, application: &str) -> Option<IdFile> {
        let dir = super::snapshot::application_dir(state_dir, application);
        let (ids, _files): (_, Vec<IdFile>) =
            IdFile::abandoned(&dir, application).into_iter().unzip();
        self.fence(ids);
        IdFile::create(&dir, self.clients.transactional_suffix.as_ref()?)
            .inspect_err(|e| tracing::warn!("cannot write to {}: {e}", dir.display()))
            .ok()
    }
    /// Aborts the transactions of dead processes. If that fails, they time out as usual.
    fn fence(&self, ids: Vec<String>) {
        if ids.is_empty() {
            return;
        }
        let fenced = self.admin_request(move |admin, timeout| {
            let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
            admin.fence_producers(&ids, timeout)?.into_iter().try_for_each(|(_, outcome)| outcome)
        });
        if let Err(e) = fenced {
            tracing::info!("cannot fence the producer of a dead process: {e}");
        }
    }
    /// Removes dead local members from the group. If that fails, their sessions time out as usual.
    fn remove_dead_members(&self, application: &str) -> Result<()> {
        let remove = || {
            let members = self.describe_members(application)?.into_iter();
            let dead: Vec<_> = members.filter(|m| dead_members::is_dead(&m.client_id)).collect();
            if dead.is_empty() {
                return Ok(());
            }
            self.fence(
                dead.iter()
                    .filter_map(|m| transactional_id::parse(application, &m.client_id))
                    .collect(),
            );
            self.remove_members(application, dead).map(drop)
        };
        match remove() {
            Err(e) if !self.shutdown.is_requested() => {
                tracing::info!("{application}: cannot check the group for dead members: {e}");
                Ok(())
            }
            outcome => outcome,
        }
    }
    fn describe_members(&self, group: &str) -> Result<Vec<MemberDescription>> {
        let group = group.to_owned();
        match self
            .admin_request(move |admin, timeout| admin.describe_groups(&[&group], timeout))?
            .pop()
        {
            Some((_, Ok(group))) => Ok(group.members),
            Some((_, Err(e))) if e.code != Code::GROUP_ID_NOT_FOUND => Err(e),
            _ => Ok(Vec::new()),
        }
    }
    /// Returns whether any member was removed.
    fn remove_members(&self, group: &str, members: Vec<MemberDescription>) -> Result<bool> {
        let group = group.to_owned();
        self.admin_request(move |admin, timeout| {
            let ids: Vec<&str> = members.iter().map(|m| m.member_id.as_str()).collect();
            Ok(admin.remove_members(&group, &ids, timeout)?.iter().any(|(_, done)| done.is_ok()))
        })
    }
    fn interruptible(&self, consumer: client::Consumer) -> Box<dyn Consumer + Send + Sync> {
        Box::new(InterruptibleConsumer {
            records_max: self.clients.poll_records_max,
            consumer,
            legacy_group: None,
            shutdown: self.shutdown.clone(),
        })
    }
    fn admin_request<T: Send + 'static>(
        &self,
        request: impl FnOnce(&Admin, Duration) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (admin, timeout) = (self.admin.clone(), self.timeout);
        self.shutdown
            .run_interruptible(REQUEST_GRACE, move || request(&admin, timeout))
            .unwrap_or_else(|| Err(stopped()))
    }
}

impl Cluster for KafkaCluster {
    fn group_consumer(&self, application: &str) -> Result<Box<dyn Consumer>> {
        // A fixed identity replaces its predecessor without a rebalance.
        if self.clients.fixed_transactional_id.is_none() {
            self.remove_dead_members(application)?;
        }
        let consumer = client::Consumer::new(self.new_client().member(application))?;
        consumer.set_rebalance_events(true);
        if self.supervision.is_some() {
            consumer.deliver_markers();
        }
        let legacy_group = self
            .clients
            .other_group(application)
            .map(|group| LegacyGroup::new(self.admin.clone(), group, application));
        Ok(Box::new(InterruptibleConsumer {
            records_max: self.clients.poll_records_max,
            consumer,
            legacy_group,
            shutdown: self.shutdown.clone(),
        }))
    }
    fn standalone_consumer(&self) -> Result<Box<dyn Consumer>> {
        Ok(self.new_standalone_consumer()?)
    }
    fn uncommitted_consumer(&self) -> Result<Box<dyn Consumer>> {
        let mut properties = self.new_client().reader();
        properties.push(("isolation.level".to_owned(), "read_uncommitted".to_owned()));
        Ok(self.interruptible(client::Consumer::new(properties)?))
    }
    fn transactional_producer(
        &self,
        application: &str,
        partitioner: &str,
    ) -> Result<TransactionalProducer> {
        let (transactional_id, mut properties) = self
            .new_client()
            .transactional_producer(application, partitioner)
            .expect("the application is exactly-once");
        properties.push((TRANSACTION_TIMEOUT.into(), self.transaction_timeout.ms().to_string()));
        let producer = client::Producer::new(properties)?;
        let (initializing, timeout) = (producer.clone(), self.timeout);
        self.shutdown
            .run_interruptible(REQUEST_GRACE, move || initializing.init_transactions(timeout))
            .ok_or_else(stopped)?
            .map_err(|e| {
                Error::new(
                    e.code,
                    format!("exactly_once_v2 cannot initialize {transactional_id}: {e}"),
                )
            })?;
        let transactions = KafkaTransactions {
            producer: producer.clone(),
            admin: self.admin.clone(),
            transactional_id,
            timeout,
            shutdown: self.shutdown.clone(),
            commit: None,
        };
        Ok((self.guarded(producer), Box::new(transactions)))
    }
    fn transaction_timeout(&self) -> &TransactionTimeout {
        &self.transaction_timeout
    }
    fn stall_timeout(&self) -> Duration {
        self.stall_timeout
    }
    fn supervision(&self) -> Option<&Supervision> {
        self.supervision.as_deref()
    }
    fn producer(&self, partitioner: &str) -> Result<Box<dyn Producer>> {
        Ok(self.guarded(client::Producer::new(self.new_client().producer(partitioner))?))
    }
    fn find_brokers(&self) -> Result<()> {
        let cluster = self.admin_request(|admin, timeout| admin.describe_cluster(timeout))?;
        self.learn_brokers(&cluster.brokers);
        Ok(())
    }
    fn topics(&self, names: Option<Vec<String>>) -> Result<Vec<TopicInfo>> {
        let (found, brokers) = self.admin_request(move |admin, timeout| {
            let Some(names) = &names else {
                return admin.metadata(None, timeout).map(|all| (all.topics, all.brokers));
            };
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            Ok((admin.describe_topics(&names, timeout)?, Vec::new()))
        })?;
        self.learn_brokers(&brokers);
        Ok(found
            .into_iter()
            .filter(|t| t.error.is_none())
            .map(|t| TopicInfo {
                name: t.name.to_string(),
                id: t.id.to_string(),
                partitions: t.partitions.len() as i32,
            })
            .collect())
    }
    fn create_topics(&self, topics: &[NewTopic]) -> Result<Vec<(String, Result<()>)>> {
        let topics = topics.to_vec();
        self.admin_request(move |admin, timeout| admin.create_topics(&topics, timeout, false))
    }
    fn may_have_gaps(&self, tp: &TopicPartition, offsets: Range<i64>) -> Result<bool> {
        /// Each scan has a timeout of its own.
        const SCAN_OFFSETS: i64 = 100_000;
        for start in offsets.clone().step_by(SCAN_OFFSETS as usize) {
            let (tp, part) = (tp.clone(), start..offsets.end.min(start + SCAN_OFFSETS));
            match self.admin_request(move |admin, timeout| admin.has_gaps(tp, part, timeout)) {
                Ok(false) => {}
                Err(e) if e.code == Code::OFFSET_OUT_OF_RANGE => return Ok(true),
                outcome => return outcome,
            }
        }
        Ok(false)
    }
    fn lacks_replicas(&self, topic: &str) -> bool {
        let topic = topic.to_owned();
        let found = self.admin_request(move |admin, timeout| admin.metadata(Some(&topic), timeout));
        found.is_ok_and(|found| {
            let mut partitions = found.topics.iter().flat_map(|topic| &topic.partitions);
            found.brokers.len() > 1 && partitions.any(|partition| partition.replicas.len() == 1)
        })
    }
    fn delete_topic(&self, topic: &str) -> Result<()> {
        let topic = topic.to_owned();
        let removed =
            self.admin_request(move |admin, timeout| admin.delete_topics(&[&topic], timeout))?;
        removed
            .into_iter()
            .try_for_each(|(_, outcome)| ignore_code(Code::UNKNOWN_TOPIC_OR_PART, outcome))
    }
    fn groups(&self) -> Result<Vec<String>> {
        let (found, errors) =
            self.admin_request(|admin, timeout| admin.list_groups(&[], &[], timeout))?;
        errors.into_iter().next().map_or(Ok(()), Err)?;
        Ok(found.into_iter().map(|g| g.group_id).collect())
    }
    fn group_offsets(&self, group: &str) -> Result<Vec<TopicPartitionOffset>> {
        let list = |group: String| {
            let mut found = self.admin_request(move |admin, timeout| {
                admin.list_group_offsets(&group, None, false, timeout)
            })?;
            found.retain(|o| o.offset >= 0);
            Ok::<_, Error>(found)
        };
        let found = list(group.to_owned())?;
        // See `LegacyGroup`.
        let Some(other) = self.clients.other_group(group).filter(|_| found.is_empty()) else {
            return Ok(found);
        };
        let (earlier, prefix) = (list(other.to_owned())?, format!("{group}-"));
        let ours =
            earlier.iter().any(|o| o.topic.starts_with(&prefix) && o.topic.ends_with("-changelog"));
        Ok(if ours { earlier } else { found })
    }
    fn await_stable_offsets(&self, group: &str, partitions: &[TopicPartition]) -> Result<()> {
        let (group, partitions) = (group.to_owned(), partitions.to_vec());
        self.admin_request(move |admin, timeout| {
            admin.list_group_offsets(&group, Some(&partitions), true, timeout).map(drop)
        })
    }
    fn members(&self, group: &str) -> Result<Vec<String>> {
        self.remove_dead_members(group)?;
        Ok(self.describe_members(group)?.into_iter().map(|m| m.client_id).collect())
    }
    fn expire_dead_members(&self, group: &str) {
        if self.clients.instance_id().is_none() {
            // It fails only during shutdown.
            let _ = self.remove_dead_members(group);
        }
    }
    fn remove_member(&self, group: &str, member_id: &str) -> Result<()> {
        if self.clients.instance_id().is_some() {
            return Ok(());
        }
        let (group, id) = (group.to_owned(), member_id.to_owned());
        self.admin_request(move |admin, timeout| {
            admin.remove_members(&group, &[&id], timeout).map(drop)
        })
    }
    fn fence_predecessor(&self) {
        self.fence(self.clients.fixed_transactional_id.iter().cloned().collect());
    }
    fn remove_predecessor(&self, group: &str) -> Result<bool> {
        let Some(id) = self.clients.instance_id() else { return Ok(false) };
        let mut members = self.describe_members(group)?;
        members.retain(|m| m.group_instance_id.as_deref() == Some(id));
        Ok(!members.is_empty() && self.remove_members(group, members)?)
    }
    fn commit_idle(&self, group: &str, offsets: &[TopicPartitionOffset]) -> Result<()> {
        let (group, offsets) = (group.to_owned(), offsets.to_vec());
        let done = self.admin_request(move |admin, timeout| {
            admin.alter_group_offsets(&group, &offsets, timeout)
        })?;
        done.into_iter().find_map(|o| o.error).map_or(Ok(()), Err)
    }
    fn topic_configs(&self, topic: &str) -> Result<Vec<(String, String)>> {
        let topic = topic.to_owned();
        self.admin_request(move |admin, timeout| topic_configs(admin, &topic, timeout))
    }
    fn set_topic_config(&self, topic: &str, name: &str, value: &str) -> Result<()> {
        let [topic, name, value] = [topic, name, value].map(str::to_owned);
        self.admin_request(move |admin, timeout| {
            set_topic_config(admin, &topic, &name, &value, timeout)
        })
    }
    fn runs_stored_queries(&self) -> bool {
        self.admin_request(|admin, timeout| admin.has_extension(timeout)).unwrap_or(true)
    }
    fn declare_purpose(&self, topic: &str, purpose: Purpose) -> Option<String> {
        let topic = topic.to_owned();
        self.admin_request(
            move |admin, timeout| Ok(admin.declare_purpose(&topic, purpose, timeout)),
        )
        .ok()?
    }
    fn store_schema(&self, topic: &str, schema: TopicSchema) -> Result<Vec<String>> {
        let topic = topic.to_owned();
        self.admin_request(move |admin, timeout| {
            topic_schema::store(admin, &topic, &schema, Types::Physical, timeout)
        })
    }
    fn probe(&self, partitions: &[TopicPartition]) -> Result<Vec<i64>> {
        let specs: Vec<_> = partitions.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
        let found = self.admin.list_offsets(&specs, false, PROBE_TIMEOUT)?;
        found.into_iter().map(|(_, end)| Ok(end?.offset)).collect()
    }
    fn partition_counts(&self, topics: &[&str]) -> Result<Vec<(String, i32)>> {
        let found = self.admin.describe_topics(topics, PROBE_TIMEOUT / 4)?;
        Ok(found.iter().map(|t| (t.name.to_string(), t.partitions.len() as i32)).collect())
    }
    fn delete_group(&self, group: &str) -> Result<()> {
        let group = group.to_owned();
        let removed =
            self.admin_request(move |admin, timeout| admin.delete_groups(&[&group], timeout))?;
        removed
            .into_iter()
            .try_for_each(|(_, outcome)| ignore_code(Code::GROUP_ID_NOT_FOUND, outcome))
    }
    fn list_offsets(
        &self,
        partitions: &[TopicPartition],
        which: OffsetSpec,
        committed: bool,
    ) -> Result<Vec<i64>> {
        let specs: Vec<_> = partitions.iter().map(|t| (t.clone(), which)).collect();
        self.admin_request(move |admin, timeout| admin.list_offsets(&specs, committed, timeout))?
            .into_iter()
            .map(|(_, r)| Ok(r?.offset))
            .collect()
    }
    fn delete_records(&self, before: &[TopicPartitionOffset]) -> Result<Vec<TopicPartitionOffset>> {
        let before = before.to_vec();
        self.admin_request(move |admin, timeout| admin.delete_records(&before, timeout))
    }
}

/// Treats the error code `missing` as success.
fn ignore_code(missing: Code, outcome: Result<()>) -> Result<()> {
    outcome.or_else(|e| if e.code == missing { Ok(()) } else { Err(e) })
}

/// A consumer whose blocking calls observe shutdown.
struct InterruptibleConsumer {
    records_max: usize,
    consumer: client::Consumer,
    legacy_group: Option<LegacyGroup>,
    shutdown: ShutdownSignal,
}

impl Consumer for InterruptibleConsumer {
    fn subscribe(&self, topics: &[&str]) -> Result<()> {
        self.consumer.subscribe(topics)
    }
    fn enforce_rebalance(&self) -> Result<()> {
        self.consumer.enforce_rebalance()
    }
    fn waker(&self) -> Waker {
        self.consumer.waker()
    }
    fn set_assignor(&self, assignor: Arc<StandbyAssignor>) {
        self.consumer.set_custom_assignor(assignor);
    }
    fn assign(&self, offsets: &[TopicPartitionOffset]) -> Result<()> {
        self.consumer.assign(offsets)
    }
    fn unassign(&self) -> Result<()> {
        self.consumer.unassign()
    }
    fn incremental_unassign(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.consumer.incremental_unassign(partitions)
    }
    fn poll(&self, records_max: usize, wait: Duration) -> Result<Vec<Event>> {
        self.consumer.poll(records_max.min(self.records_max), wait)
    }
    fn poll_balanced(
        &self,
        records_max: usize,
        partitions: usize,
        wait: Duration,
    ) -> Result<Vec<Event>> {
        self.consumer.poll_balanced(records_max.min(self.records_max), partitions, wait)
    }
    fn pause(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.consumer.pause(partitions)
    }
    fn resume(&self, partitions: &[TopicPartition]) -> Result<()> {
        self.consumer.resume(partitions)
    }
    fn cached_watermarks(&self, partition: &TopicPartition) -> (i64, i64) {
        self.consumer.cached_watermarks(partition)
    }
    fn group_metadata(&self) -> Option<GroupMetadata> {
        self.consumer.group_metadata()
    }
    fn committed(&self, partitions: &[TopicPartition]) -> Result<Vec<TopicPartitionOffset>> {
        let (consumer, earlier, partitions) =
            (self.consumer.clone(), self.legacy_group.clone(), partitions.to_vec());
        let request = move || {
            let found = consumer.committed(&partitions, TIMEOUT)?;
            match earlier.filter(|_| found.iter().all(|o| o.offset < 0)) {
                Some(e) => Ok(e.committed(&partitions, TIMEOUT)?.unwrap_or(found)),
                None => Ok(found),
            }
        };
        self.shutdown.run_interruptible(REQUEST_GRACE, request).unwrap_or_else(|| Err(stopped()))
    }
    fn start_commit(&self, offsets: &[TopicPartitionOffset]) -> Result<PendingCommit> {
        let (consumer, offsets) = (self.consumer.clone(), offsets.to_vec());
        BackgroundCall::spawn(move || consumer.commit(Some(&offsets), TIMEOUT))
    }
    fn close(&self) -> Result<()> {
        self.consumer.close(if self.shutdown.is_requested() {
            COMMIT_GRACE / 2
        } else {
            COMMIT_GRACE
        })
    }
}

impl Producer for client::Producer {
    fn send_all(&self, records: &mut &[ProducerRecord<'_>]) -> Result<()> {
        self.send_all(records)
    }
    fn poll_reports(&self, max: usize, wait: Duration) -> Vec<DeliveryReport> {
        self.poll_reports(max, wait)
    }
    fn reports_waiting(&self) -> usize {
        self.reports_waiting()
    }
    fn flush(&self, wait: Duration) -> usize {
        self.flush(wait)
    }
    fn fatal_error(&self) -> Option<Error> {
        self.fatal_error()
    }
    fn close(&self) {
        self.close(Duration::from_secs(1));
    }
}
