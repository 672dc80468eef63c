//! Creates a missing topic with the settings of a system of record, and checks an existing one.

use super::routing::{Call, KeyIndex};
use crate::admin::{NewTopic, empty_topic, purposes, topics};
use crate::cluster::{RequestClass, Target};
use std::time::Duration;
use wellhead_base::props::purpose::Purpose;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::event_store::APPEND_IF_API_KEY;

/// How to open an event store. The topic's settings apply only if it is missing or has never had a
/// record.
#[derive(Clone, Debug)]
pub struct StoreOptions {
    create: bool,
    /// Its topic is that of a table, which keeps only the last record of a key.
    is_table: bool,
    partitions: i32,
    replication_factor: i32,
    configs: Vec<(String, String)>,
    pub(super) timeout: Duration,
}

impl Default for StoreOptions {
    fn default() -> Self {
        let timeout = Duration::from_secs(30);
        Self {
            create: true,
            is_table: false,
            partitions: -1,
            replication_factor: -1,
            configs: Vec::new(),
            timeout,
        }
    }
}

impl StoreOptions {
    /// For the existing topic of a table.
    #[doc(hidden)]
    pub fn of_table() -> Self {
        Self { create: false, is_table: true, ..Self::default() }
    }
    /// Whether to create a missing topic. The default is true.
    pub fn create(self, create: bool) -> Self {
        Self { create, ..self }
    }
    /// The partition count, which cannot change later. The default, -1, is the broker's.
    pub fn partitions(self, partitions: i32) -> Self {
        Self { partitions, ..self }
    }
    /// The default, -1, is 3, or the size of a smaller cluster.
    pub fn replication_factor(self, replication_factor: i32) -> Self {
        Self { replication_factor, ..self }
    }
    /// Adds a topic property, or overrides one of the store's defaults.
    pub fn config(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.configs.push((name.into(), value.into()));
        self
    }
    /// Limits opening and each later call, with their retries. The default is 30 seconds.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    fn new_topic(&self, name: &str, replication: i32, indexed: bool) -> NewTopic {
        let mut defaults = vec![
            ("cleanup.policy", "delete"),
            ("retention.ms", "-1"),
            ("retention.bytes", "-1"),
            ("unclean.leader.election.enable", "false"),
        ];
        if replication >= topics::SAFE_REPLICAS {
            defaults.push(("min.insync.replicas", "2"));
        }
        if indexed {
            defaults.push(("wellhead.key.index", "true"));
            defaults.push(("wellhead.key.partitioner", "consistent"));
        }
        defaults.retain(|(name, _)| self.configs.iter().all(|(given, _)| given != name));
        let mut configs = self.configs.clone();
        configs.extend(defaults.into_iter().map(|(name, value)| (name.into(), value.into())));
        let (name, partitions) = (name.to_owned(), self.partitions);
        NewTopic { name, partitions, replication, configs, assignment: Vec::new() }
    }
}

pub(super) async fn ensure_topic(mut call: Call, mut options: StoreOptions) -> Result<()> {
    while let Err(mut error) = call.layout().await {
        if error.code == Code::UNKNOWN_TOPIC_OR_PART && options.create {
            let Err(failure) = create(&call, &options).await else {
                (options.create, call.missing_topic_retries) = (false, u32::MAX);
                continue;
            };
            let reason = format!("cannot create topic {}: {failure}", call.router.topic);
            error = Error::new(failure.code, reason);
        }
        call.retry_after(error).await?;
    }

    if options.create {
        adopt_if_empty(&mut call, &options).await?;
    }

    let topic = &call.router.topic;
    if !options.is_table
        && let Some(warning) =
            purposes::declare(call.deadline.clone(), topic, Purpose::Events).await
    {
        tracing::warn!("{warning}");
    }
    if !options.configs.is_empty() {
        warn_of_unapplied_configs(&call, &options.configs).await;
    }
    Ok(())
}

/// A migration, a consumer or another tool may have created the topic before the store's first use.
async fn adopt_if_empty(call: &mut Call, options: &StoreOptions) -> Result<()> {
    let layout = call.layout().await?;
    let wanted = options.new_topic(&call.router.topic, -1, true);
    let is_wanted = |(name, value): &(String, String)| match name.as_str() {
        "wellhead.key.index" => value.eq_ignore_ascii_case("true"),
        "wellhead.key.partitioner" => value != "none",
        _ => true,
    };
    if layout.index != KeyIndex::Disabled || !wanted.configs.iter().all(is_wanted) {
        return Ok(());
    }

    let partitions = layout.topic.partitions.len() as i32;
    match empty_topic::complete(call.deadline.clone(), wanted, partitions).await {
        Ok(false) => {}
        Ok(true) => {
            while call.current_layout().await?.index == KeyIndex::Disabled {
                call.retry_after(Error::code(Code::KEY_INDEX_DISABLED)).await?;
            }
        }
        Err(error) => {
            // Another instance of the service may have been first.
            if call.current_layout().await?.index == KeyIndex::Disabled {
                let topic = &call.router.topic;
                tracing::warn!(
                    "the topic {topic} will refuse conditional appends, because it cannot get the \
                     settings of an event store: {error}"
                );
            }
        }
    }
    Ok(())
}

async fn warn_of_unapplied_configs(call: &Call, wanted: &[(String, String)]) {
    let topic = &call.router.topic;
    match purposes::differing_configs(call.deadline.clone(), topic, wanted).await {
        Ok(actual) if actual.is_empty() => {}
        Ok(actual) => tracing::warn!(
            "the topic {topic} keeps {}, because a store's topic settings apply only to a new \
             or empty topic. `wellhead topic alter` changes them",
            actual.join(", ")
        ),
        Err(e) => tracing::debug!("cannot compare the settings of topic {topic}: {e}"),
    }
}

async fn create(call: &Call, options: &StoreOptions) -> Result<()> {
    let connecting = call.router.cluster.connection(Target::Controller, RequestClass::Control);
    let indexed = call.deadline.bounded(connecting).await?.versions.supports(APPEND_IF_API_KEY);
    let new_topic = |replicas| options.new_topic(&call.router.topic, replicas, indexed);
    let created = if options.replication_factor == -1 {
        topics::create_replicated(&call.deadline, &new_topic).await
    } else {
        let topic = [new_topic(options.replication_factor)];
        topics::create(call.deadline.clone(), topic.into(), false).await?.remove(0).1
    };

    match created {
        Err(e) if e.code == Code::TOPIC_ALREADY_EXISTS => Ok(()),
        Ok(()) if !indexed => {
            let topic = &call.router.topic;
            tracing::warn!(
                "the broker has no key index, so the new topic {topic} will refuse conditional \
                 appends, also after an upgrade"
            );
            Ok(())
        }
        result => result,
    }
}
