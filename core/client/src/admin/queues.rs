//! The setup of a job queue: a topic, a share group and a dead-letter topic.

use super::call::outcome;
use super::configs::SOURCE_TOPIC;
use super::group_configs::{
    Configs, DEAD_LETTER_TOPIC, QUEUE_TOPICS, SOURCE_GROUP, dead_letter_topic_of,
    default_dead_letter_topic, is_denial,
};
use super::{Admin, AlterOp, ConfigChange, ConfigEntry, GroupType, ResourceType};
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead_base::props::purpose::Purpose;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::DescribeConfigsRequest;
use wellhead_wire::messages::describe_configs_request::DescribeConfigsResource;

/// The header that holds a job's due time, in queues made by [`Admin::create_queue`].
pub const DELIVER_AT_HEADER: &str = "deliver-at";

const OFFSET_RESET: &str = "share.auto.offset.reset";
const DELAY_HEADER: &str = "wellhead.share.delay.header";

const QUEUE_DEFAULTS: [(&str, &str); 5] = [
    (OFFSET_RESET, "earliest"),
    ("share.isolation.level", "read_committed"),
    ("errors.deadletterqueue.copy.record.enable", "true"),
    ("wellhead.share.retry.backoff.ms", "1000"),
    (DELAY_HEADER, DELIVER_AT_HEADER),
];

/// The argument of [`Admin::create_queue`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NewQueue {
    pub topic: String,
    /// The workers' share group.
    pub group: String,
    /// An existing topic grows to this number. -1: the current number, or the broker's default.
    pub partitions: i32,
    /// Group configs, which replace both the defaults and the current values.
    pub configs: Vec<(String, String)>,
}

impl NewQueue {
    /// A queue whose topic and group are both called `name`.
    pub fn new(name: &str) -> Self {
        Self { topic: name.into(), group: name.into(), partitions: -1, configs: Vec::new() }
    }
}

/// The result of [`Admin::describe_queue`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct QueueDescription {
    pub dead_letter_topic: Option<String>,
    /// The header that holds a job's due time.
    pub delay_header: Option<String>,
    /// The age at which retention deletes even an unfinished job. None if there is no such limit,
    /// or if the client may not read the topic's configs.
    pub job_expiry: Option<Duration>,
}

impl Admin {
    /// Creates a job queue's missing topics and configures its share group. It is idempotent.
    /// In a cluster, new topics get a replica on each of up to three brokers.
    ///
    /// Unless the group has other values, it starts at the earliest record, reads only committed
    /// records, retries after a backoff of one second, honours [`DELIVER_AT_HEADER`], and copies
    /// dead letters to `dlq.TOPIC`. Defaults that the broker lacks are omitted. `timeout` applies
    /// to each step.
    ///
    /// For a queue that already has the requested configs, the ACL Read or Write on its topic is
    /// enough.
    pub fn create_queue(&self, queue: &NewQueue, timeout: Duration) -> Result<()> {
        let current = self.queue_configs(&queue.group, timeout).map_err(|e| {
            if !is_denial(&e) {
                return e;
            }
            let (denial, topic) = (e.message(), &queue.topic);
            let reason =
                format!("{denial}, or for an existing queue Read or Write on topic {topic}");
            Error::new(e.code, reason)
        })?;
        if current.entry(OFFSET_RESET).is_none() {
            let reason = "the cluster has no share groups: they need Wellhead 0.3 or Kafka 4.2";
            return Err(Error::new(Code::UNSUPPORTED_FEATURE, reason));
        }
        QueueSetup { admin: self, queue, current, timeout }.run()
    }

    /// How the share group `group` treats the jobs of `topic`.
    pub fn describe_queue(
        &self,
        group: &str,
        topic: &str,
        timeout: Duration,
    ) -> Result<QueueDescription> {
        let of_group = self.queue_configs(group, timeout)?;
        let of_topic = self.topic_configs(topic, timeout)?;
        let is_retained = of_group.queue_topics().contains(&topic)
            && of_topic.entry("retention.ms").is_some_and(|c| c.source != SOURCE_TOPIC);
        let expires = !is_retained && of_topic.value("cleanup.policy").contains("delete");
        let retention = of_topic.value("retention.ms").parse().map(Duration::from_millis);
        Ok(QueueDescription {
            dead_letter_topic: of_group.dead_letter_topic(topic),
            delay_header: Some(of_group.value(DELAY_HEADER).to_owned()).filter(|h| !h.is_empty()),
            job_expiry: retention.ok().filter(|_| expires),
        })
    }
}

struct QueueSetup<'a> {
    admin: &'a Admin,
    queue: &'a NewQueue,
    /// The group's configs before the setup.
    current: Configs,
    timeout: Duration,
}

impl QueueSetup<'_> {
    fn run(&self) -> Result<()> {
        let Self { admin, queue, timeout, .. } = *self;
        if !self.exists() {
            self.check_group_id()?;
        }
        let changes = self.accepted_changes()?;
        let is_new = admin.ensure_topic(&queue.topic, queue.partitions, &[], timeout)?;
        if !is_new && queue.partitions > 0 {
            admin.grow_topic(&queue.topic, queue.partitions, timeout)?;
        }
        if !is_new
            && let Some(warning) = admin.declare_purpose(&queue.topic, Purpose::Queue, timeout)
        {
            tracing::warn!("{warning}");
        }
        self.prepare_dead_letters(&changes)?;
        if changes.is_empty() {
            return Ok(());
        }
        let adds_topic = changes.iter().any(|c| c.op == AlterOp::Append);
        if adds_topic {
            self.warn_of_other_queues(&changes);
        }
        admin.alter_group(&queue.group, changes, false, timeout)?;
        self.await_propagation(adds_topic)?;
        if adds_topic { self.start() } else { Ok(()) }
    }

    /// The queues of a group share its configs.
    fn warn_of_other_queues(&self, changes: &[ConfigChange]) {
        let NewQueue { topic, group, configs: requested, .. } = self.queue;
        let is_changed = |name: &&str| changes.iter().any(|change| change.name == *name);
        let changed: Vec<_> =
            requested.iter().map(|(name, _)| &**name).filter(is_changed).collect();
        let others = self.current.queue_topics();
        if !changed.is_empty() && !others.is_empty() {
            tracing::warn!(
                "the queue {topic} changes {} of its group {group}, and so of the queue {} too: \
                 give each queue its own group",
                changed.join(", "),
                others.join(", ")
            );
        }
    }

    fn exists(&self) -> bool {
        !self.current.queue_topics().is_empty() || self.missing_defaults().is_empty()
    }

    fn check_group_id(&self) -> Result<()> {
        let id = &self.queue.group;
        match self.admin.describe_group_details(&[id], self.timeout)?.remove(0).1 {
            Ok(g) if g.group_type != GroupType::Share && g.description.state != "Dead" => {
                let reason = format!(
                    "{id} is a {} group, not a share group: delete it, or give the queue \
                     another group",
                    g.group_type.name()
                );
                Err(Error::new(Code::INCONSISTENT_GROUP_PROTOCOL, reason))
            }
            Err(e) if !is_denial(&e) => Err(e),
            _ => Ok(()),
        }
    }

    fn missing_defaults(&self) -> BTreeMap<&str, String> {
        let mut configs = BTreeMap::from(QUEUE_DEFAULTS.map(|(name, v)| (name, v.to_owned())));
        configs.insert(DEAD_LETTER_TOPIC, default_dead_letter_topic(&self.queue.topic));
        configs.retain(|name, _| self.current.entry(name).is_some_and(|c| !c.is_group_override()));
        configs
    }

    /// The changes of group configs. They are validated first, so that a refusal alters no topic.
    fn accepted_changes(&self) -> Result<Vec<ConfigChange>> {
        let (NewQueue { group, topic, configs: requested, .. }, current) =
            (self.queue, &self.current);
        let validate = |changes: Vec<ConfigChange>| {
            if !changes.is_empty() {
                self.admin.alter_group(group, changes.clone(), true, self.timeout)?;
            }
            Ok(changes)
        };
        let changes = self.config_changes();
        let mut unlisted = None;
        if let Some(listing) = self.topic_listing() {
            match validate([changes.clone(), vec![listing]].concat()) {
                // The ACLs or the controller may be those of release 0.3, which lists no topics.
                Err(e) if is_denial(&e) || e.code == Code::INVALID_CONFIG => {
                    unlisted = Some(e);
                }
                result => return result,
            }
        }
        let is_as_requested = requested.iter().all(|(name, value)| current.value(name) == value);
        let changes = match validate(changes) {
            Err(e) if is_denial(&e) && self.exists() && is_as_requested => Vec::new(),
            changes => changes?,
        };
        if let Some(e) = unlisted {
            tracing::warn!(
                "cannot add {topic} to {QUEUE_TOPICS} of group {group}, so retention may delete \
                 unfinished jobs: {}",
                e.message()
            );
        }
        Ok(changes)
    }

    fn config_changes(&self) -> Vec<ConfigChange> {
        let (mut configs, current) = (self.missing_defaults(), &self.current);
        configs.extend(self.queue.configs.iter().map(|(name, value)| (&**name, value.clone())));
        configs.retain(|name, new| {
            current.value(name) != new
                || !current.entry(name).is_some_and(ConfigEntry::is_group_override)
        });
        let set = |(name, value): (&str, _)| ConfigChange {
            name: name.to_owned(),
            op: AlterOp::Set,
            value: Some(value),
        };
        configs.into_iter().map(set).collect()
    }

    /// Appends the topic to the group's list, with the one that the broker has inferred so far.
    fn topic_listing(&self) -> Option<ConfigChange> {
        let mut topics = self.current.queue_topics();
        if self.current.entry(QUEUE_TOPICS).is_none()
            || topics.contains(&&*self.queue.topic)
            || self.queue.configs.iter().any(|(name, _)| name == QUEUE_TOPICS)
        {
            return None;
        }
        topics.push(&self.queue.topic);
        let value = Some(topics.join(","));
        Some(ConfigChange { name: QUEUE_TOPICS.to_owned(), op: AlterOp::Append, value })
    }

    /// A new dead-letter topic must be usable. The current one is repaired if the client may.
    fn prepare_dead_letters(&self, changes: &[ConfigChange]) -> Result<()> {
        let (source, timeout) = (&self.queue.topic, self.timeout);
        let next = |name: &str| {
            let changed = changes.iter().find(|c| c.name == name).and_then(|c| c.value.as_deref());
            changed.unwrap_or(self.current.value(name)).trim()
        };
        let topics: Vec<_> = next(QUEUE_TOPICS).split(',').collect();
        let Some(name) = dead_letter_topic_of(source, next(DEAD_LETTER_TOPIC), &topics) else {
            return Ok(());
        };
        if !self.exists() || self.current.dead_letter_topic(source).as_ref() != Some(&name) {
            return self.admin.ensure_dead_letter_topic(&name, source, timeout);
        }
        if !self.admin.partition_count(&name, timeout)?.is_err_and(|e| is_denial(&e))
            && let Err(e) = self.admin.ensure_dead_letter_topic(&name, source, timeout)
        {
            tracing::warn!("failed jobs of {source} may stop its queue: {}", e.message());
        }
        Ok(())
    }

    /// Waits until all reachable brokers have the configs. A leader with stale metadata would start
    /// the group at the log's end, and skip the first jobs.
    fn await_propagation(&self, adds_topic: bool) -> Result<()> {
        let keys = [Some(OFFSET_RESET), adds_topic.then_some(QUEUE_TOPICS)];
        let topic = self.queue.topic.clone();
        let resources = vec![DescribeConfigsResource {
            resource_type: ResourceType::Group as i8,
            resource_name: self.queue.group.clone(),
            configuration_keys: Some(keys.into_iter().flatten().map(str::to_owned).collect()),
        }];
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        self.admin.run("propagating group configs", self.timeout, |mut call| async move {
            loop {
                let (responses, _unreachable) = call.broadcast(request.clone(), |_| 0).await?;
                let mut applied = true;
                for result in responses.into_iter().flat_map(|(_, r)| r.results) {
                    outcome(result.error_code, result.error_message)?;
                    for c in result.configs {
                        let lists_topic = c.value.is_some_and(|v| v.split(',').any(|t| t == topic));
                        applied &= c.config_source == SOURCE_GROUP
                            && (c.name != QUEUE_TOPICS || lists_topic);
                    }
                }
                if applied {
                    return Ok(());
                }
                call.back_off(Error::new(Code::TIMED_OUT, "a broker's metadata is stale")).await?;
            }
        })
    }

    /// A description makes the leaders store the start offsets before the first job is added.
    fn start(&self) -> Result<()> {
        let partitions = match self.admin.list_share_group_offsets(&self.queue.group, self.timeout)
        {
            Err(e) if is_denial(&e) => return Ok(()),
            partitions => partitions?,
        };
        let first = partitions.into_iter().find(|p| *p.partition.topic == *self.queue.topic);
        for warning in first.into_iter().flat_map(|p| p.warnings) {
            tracing::warn!("queue {}: {warning}", self.queue.group);
        }
        Ok(())
    }
}
