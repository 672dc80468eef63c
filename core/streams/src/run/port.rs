//! What a program wants of a cluster: the doors through which its worker reads, writes and commits.
//!
//! Owns: which of our clients' calls a program makes, how long they may take, and that they hear
//! its end. The worker knows nothing else of the world, so that the simulation (`sim`) can put a
//! cluster in its place whose processes die, stall and lose their partitions at any call.

use super::client_config::ClientConfig;
use super::dead_members;
use super::shutdown::{COMMIT_GRACE, REQUEST_GRACE, ShutdownSignal, stopped};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client as client;
use wellhead_client::admin::{ConfigResource, NewTopic, OffsetSpec, ResourceType};
use wellhead_client::{
    Admin, DeliveryReport, Event, ProducerRecord, TopicPartition, TopicPartitionOffset,
};

/// How long anything may take that a program needs in order to go on.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// A probe is repeated, and the program answers queries in between.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether what a reader was told ends a program: records that cannot be read are not passed over.
pub fn is_fatal(e: &Error) -> bool {
    e.fatal || e.code == Code::BAD_MSG
}

/// A topic as a program sees it.
pub struct TopicInfo {
    pub name: String,
    /// Another one when the topic was deleted and made again.
    pub id: String,
    pub partitions: i32,
}

pub trait Cluster {
    /// A member of the application's group: partitions are given and taken by events. It commits
    /// when it is told to.
    fn group_consumer(&self, application: &str) -> Result<Box<dyn Consumer>>;
    /// A consumer without a group.
    fn standalone_consumer(&self) -> Result<Box<dyn Consumer>>;
    fn producer(&self, partitioner: &str) -> Result<Box<dyn Producer>>;
    fn topics(&self) -> Result<Vec<TopicInfo>>;
    /// Each topic's outcome, in their order.
    fn create_topics(&self, topics: &[NewTopic]) -> Result<Vec<(String, Result<()>)>>;
    fn delete_topic(&self, topic: &str) -> Result<()>;
    /// The names of all groups.
    fn groups(&self) -> Result<Vec<String>>;
    /// What a group committed; nothing where there is no such group.
    fn group_offsets(&self, group: &str) -> Result<Vec<TopicPartitionOffset>>;
    /// The client ids of a group's members.
    fn members(&self, group: &str) -> Result<Vec<String>>;
    /// Commits for a group that has no members.
    fn commit_idle(&self, group: &str, offsets: &[TopicPartitionOffset]) -> Result<()>;
    fn is_compacted(&self, topic: &str) -> Result<bool>;
    /// The last stable offsets, with a short timeout.
    fn probe(&self, partitions: &[TopicPartition]) -> Result<Vec<i64>>;
    /// Also where there is none. An error while it has members.
    fn delete_group(&self, group: &str) -> Result<()>;
    /// In the order asked for. `committed`: the end is before the first transaction that is open.
    fn list_offsets(
        &self,
        partitions: &[TopicPartition],
        which: OffsetSpec,
        committed: bool,
    ) -> Result<Vec<i64>>;
    /// Deletes the records before the given offsets; a partition's outcome is in its `error`.
    fn delete_records(&self, before: &[TopicPartitionOffset]) -> Result<Vec<TopicPartitionOffset>>;
}

/// The methods of `wellhead_client::Consumer` that a program calls.
pub trait Consumer {
    fn subscribe(&self, topics: &[&str]) -> Result<()>;
    fn assign(&self, places: &[TopicPartitionOffset]) -> Result<()>;
    fn unassign(&self) -> Result<()>;
    fn incremental_unassign(&self, partitions: &[TopicPartition]) -> Result<()>;
    fn poll(&self, records_max: usize, wait: Duration) -> Result<Vec<Event>>;
    fn pause(&self, partitions: &[TopicPartition]) -> Result<()>;
    fn resume(&self, partitions: &[TopicPartition]) -> Result<()>;
    fn cached_watermarks(&self, partition: &TopicPartition) -> (i64, i64);
    fn committed(&self, partitions: &[TopicPartition]) -> Result<Vec<TopicPartitionOffset>>;
    fn commit(&self, offsets: &[TopicPartitionOffset]) -> Result<Vec<TopicPartitionOffset>>;
    /// Leaves the group.
    fn close(&self) -> Result<()>;
}

/// The methods of `wellhead_client::Producer` that a program calls.
pub trait Producer {
    fn send(&self, record: &ProducerRecord<'_>) -> Result<()>;
    fn poll_reports(&self, max: usize, wait: Duration) -> Vec<DeliveryReport>;
    fn reports_waiting(&self) -> usize;
    /// How many records are still not acknowledged.
    fn flush(&self, wait: Duration) -> usize;
    fn fatal_error(&self) -> Option<Error>;
    fn close(&self);
}

/// A cluster that is reached over the network, by our own clients.
pub struct KafkaCluster {
    clients: ClientConfig,
    admin: Admin,
    timeout: Duration,
    shutdown: ShutdownSignal,
}

impl KafkaCluster {
    pub fn new(
        clients: ClientConfig,
        timeout: Duration,
        shutdown: ShutdownSignal,
    ) -> Result<KafkaCluster> {
        let admin = Admin::new(clients.admin().iter().cloned())?;
        Ok(KafkaCluster { clients, admin, timeout, shutdown })
    }
    /// As `reader`, for who goes with it from thread to thread.
    pub fn new_standalone_consumer(&self) -> Result<client::Consumer> {
        client::Consumer::new(self.clients.reader())
    }
    /// Takes members out of the group that will not come back, so that nobody waits for them. Where
    /// that does not go, the group finds out by itself.
    fn remove_dead_members(&self, application: &str) -> Result<()> {
        let group = application.to_owned();
        let removed = self.admin_request(move |admin, timeout| {
            let known = admin
                .describe_groups(&[&group], timeout)?
                .into_iter()
                .filter_map(|(_, g)| g.ok())
                .flat_map(|g| g.members);
            let removed: Vec<String> = known
                .filter(|m| dead_members::is_dead(&m.client_id))
                .map(|m| m.member_id)
                .collect();
            if removed.is_empty() {
                Ok(Vec::new())
            } else {
                admin.remove_members(
                    &group,
                    &removed.iter().map(String::as_str).collect::<Vec<_>>(),
                    timeout,
                )
            }
        });
        match removed {
            Err(e) if self.shutdown.is_requested() => Err(e),
            Err(e) => {
                tracing::info!(
                    "{application}: whether members of the group are gone is not known: {}",
                    e.message()
                );
                Ok(())
            }
            Ok(_) => Ok(()),
        }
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
        self.remove_dead_members(application)?;
        let consumer = client::Consumer::new(self.clients.member(application))?;
        consumer.set_rebalance_events(true);
        let legacy_group = self.clients.other_group(application).map(|group| LegacyGroup {
            admin: self.admin.clone(),
            group: group.to_owned(),
            topic_prefix: format!("{application}-"),
        });
        Ok(Box::new(InterruptibleConsumer {
            consumer,
            legacy_group,
            shutdown: self.shutdown.clone(),
        }))
    }
    fn standalone_consumer(&self) -> Result<Box<dyn Consumer>> {
        Ok(Box::new(InterruptibleConsumer {
            consumer: self.new_standalone_consumer()?,
            legacy_group: None,
            shutdown: self.shutdown.clone(),
        }))
    }
    fn producer(&self, partitioner: &str) -> Result<Box<dyn Producer>> {
        Ok(Box::new(client::Producer::new(self.clients.producer(partitioner))?))
    }
    fn topics(&self) -> Result<Vec<TopicInfo>> {
        let all = self
            .admin_request(|admin, timeout| admin.metadata(None, timeout))?
            .topics
            .into_iter()
            .filter(|t| t.error.is_none());
        Ok(all
            .map(|t| TopicInfo {
                name: t.name.to_string(),
                id: format!("{:?}", t.id),
                partitions: t.partitions.len() as i32,
            })
            .collect())
    }
    fn create_topics(&self, topics: &[NewTopic]) -> Result<Vec<(String, Result<()>)>> {
        let topics = topics.to_vec();
        self.admin_request(move |admin, timeout| admin.create_topics(&topics, timeout, false))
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
                admin.list_group_offsets(&group, None, true, timeout)
            })?;
            found.retain(|o| o.offset >= 0);
            Ok::<_, Error>(found)
        };
        let found = list(group.to_owned())?;
        // See `Earlier`.
        let Some(other) = self.clients.other_group(group).filter(|_| found.is_empty()) else {
            return Ok(found);
        };
        let (earlier, prefix) = (list(other.to_owned())?, format!("{group}-"));
        let ours =
            earlier.iter().any(|o| o.topic.starts_with(&prefix) && o.topic.ends_with("-changelog"));
        Ok(if ours { earlier } else { found })
    }
    fn members(&self, group: &str) -> Result<Vec<String>> {
        self.remove_dead_members(group)?;
        let group = group.to_owned();
        match self
            .admin_request(move |admin, timeout| admin.describe_groups(&[&group], timeout))?
            .pop()
        {
            Some((_, Ok(group))) => Ok(group.members.into_iter().map(|m| m.client_id).collect()),
            Some((_, Err(e))) if e.code != Code::GROUP_ID_NOT_FOUND => Err(e),
            _ => Ok(Vec::new()),
        }
    }
    fn commit_idle(&self, group: &str, offsets: &[TopicPartitionOffset]) -> Result<()> {
        let (group, offsets) = (group.to_owned(), offsets.to_vec());
        let done = self.admin_request(move |admin, timeout| {
            admin.alter_group_offsets(&group, &offsets, timeout)
        })?;
        done.into_iter().find_map(|o| o.error).map_or(Ok(()), Err)
    }
    fn is_compacted(&self, topic: &str) -> Result<bool> {
        let topic = ConfigResource { kind: ResourceType::Topic, name: topic.to_owned() };
        let found = self
            .admin_request(move |admin, timeout| admin.describe_configs(&[topic], timeout))?
            .pop();
        let mut entries = found.map(|(_, entries)| entries).transpose()?.into_iter().flatten();
        Ok(entries
            .any(|e| e.name == "cleanup.policy" && e.value.is_some_and(|v| v.contains("compact"))))
    }
    fn probe(&self, partitions: &[TopicPartition]) -> Result<Vec<i64>> {
        let specs: Vec<_> = partitions.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
        let found = self.admin.list_offsets(&specs, true, PROBE_TIMEOUT)?;
        found.into_iter().map(|(_, end)| Ok(end?.offset)).collect()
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

/// What was to be deleted may be gone already.
fn ignore_code(missing: Code, outcome: Result<()>) -> Result<()> {
    outcome.or_else(|e| if e.code == missing { Ok(()) } else { Err(e) })
}

/// A consumer whose long calls hear the program's end.
struct InterruptibleConsumer {
    consumer: client::Consumer,
    legacy_group: Option<LegacyGroup>,
    shutdown: ShutdownSignal,
}

/// Where an earlier release committed, when a configuration for several clients named a group: in
/// that one. State goes on from there.
#[derive(Clone)]
struct LegacyGroup {
    admin: Admin,
    group: String,
    /// How the names of the application's internal topics begin.
    topic_prefix: String,
}
impl LegacyGroup {
    /// What the group has for these partitions, if it was this program that committed it: others
    /// may share the group, but only the program commits places in its changelogs.
    fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<Option<Vec<TopicPartitionOffset>>> {
        let found = self.admin.list_group_offsets(&self.group, Some(partitions), true, TIMEOUT)?;
        let ours = |o: &TopicPartitionOffset| {
            o.offset >= 0
                && o.topic.starts_with(&self.topic_prefix)
                && o.topic.ends_with("-changelog")
        };
        if !found.iter().any(ours) {
            return Ok(None);
        }
        tracing::warn!(
            "{}: goes on where it was in the group {}",
            self.topic_prefix.trim_end_matches('-'),
            self.group
        );
        Ok(Some(found))
    }
}

impl Consumer for InterruptibleConsumer {
    fn subscribe(&self, topics: &[&str]) -> Result<()> {
        self.consumer.subscribe(topics)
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
        self.consumer.poll(records_max, wait)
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
    fn committed(&self, partitions: &[TopicPartition]) -> Result<Vec<TopicPartitionOffset>> {
        let (consumer, earlier, partitions) =
            (self.consumer.clone(), self.legacy_group.clone(), partitions.to_vec());
        let request = move || {
            let found = consumer.committed(&partitions, TIMEOUT)?;
            match earlier.filter(|_| found.iter().all(|o| o.offset < 0)) {
                Some(e) => Ok(e.committed(&partitions)?.unwrap_or(found)),
                None => Ok(found),
            }
        };
        self.shutdown.run_interruptible(REQUEST_GRACE, request).unwrap_or_else(|| Err(stopped()))
    }
    fn commit(&self, offsets: &[TopicPartitionOffset]) -> Result<Vec<TopicPartitionOffset>> {
        let (consumer, offsets) = (self.consumer.clone(), offsets.to_vec());
        let timed_out = || {
            Error::new(
                Code::TIMED_OUT,
                format!(
                    "the cluster did not answer within {} s of the program's end",
                    COMMIT_GRACE.as_secs()
                ),
            )
        };
        self.shutdown
            .run_interruptible(COMMIT_GRACE, move || consumer.commit(Some(&offsets), TIMEOUT))
            .unwrap_or_else(|| Err(timed_out()))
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
    fn send(&self, record: &ProducerRecord<'_>) -> Result<()> {
        self.send(record)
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
