//! Replicated state of the controller for which Kafka has no record type.
//!
//! It is stored as ConfigRecords of a broker resource whose name is no broker id. Apache Kafka's
//! brokers and older nodes keep such records without acting on them, and clients reach only
//! what `desired` exposes. Keys that begin with `topic/ID/` are removed with that topic.
use super::{MetadataImage, Record, Resource, factors};
use std::ops::Bound;
use std::sync::Arc;
use wellhead_base::TopicId;

const RESOURCE: &str = "wellhead";
/// The controller of Kafka 4 stops at a broker resource whose name is not a number. Any client can
/// cause a factor mark, so marks are stored under this name, and a node can still return to Kafka.
/// The other keys stay where earlier releases read them.
const NUMERIC_RESOURCE: &str = "-1";

impl Record {
    /// Sets a key of the controller's state; `None` removes it.
    pub fn controller_state(key: impl Into<String>, value: Option<String>) -> Record {
        Record::Config { resource: Resource::Broker(RESOURCE.to_owned()), name: key.into(), value }
    }

    /// Records that the leader of this epoch may lack committed records, which allows followers
    /// to truncate below their high watermark.
    pub fn unclean_election(topic: TopicId, partition: i32, leader_epoch: i32) -> Record {
        Record::controller_state(unclean_key(topic, partition), Some(leader_epoch.to_string()))
    }

    /// Whether this record changes controller state that no setting depends on.
    pub fn is_bookkeeping(&self) -> bool {
        matches!(self, Record::Config { resource: Resource::Broker(r), name, .. }
            if r == RESOURCE && !name.starts_with("default/"))
    }
}

impl MetadataImage {
    /// The name of the broker resource that holds the controller's state.
    pub const CONTROLLER_STATE: &str = RESOURCE;

    /// A value of the controller's state.
    pub fn controller_state(&self, key: &str) -> Option<&str> {
        self.brokers.get(RESOURCE)?.get(key).map(String::as_str)
    }

    /// The keys that start with `prefix`, without it, and their values.
    pub(super) fn controller_states<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let entries = self
            .brokers
            .get(RESOURCE)
            .into_iter()
            .flat_map(move |state| state.range::<str, _>(from));
        entries.map_while(move |(key, value)| Some((key.strip_prefix(prefix)?, value.as_str())))
    }

    /// The leader epoch that the partition's last unclean election began; -1 without one.
    pub fn unclean_epoch(&self, topic: TopicId, partition: i32) -> i32 {
        self.controller_state(&unclean_key(topic, partition))
            .and_then(|e| e.parse().ok())
            .unwrap_or(-1)
    }

    pub(super) fn remove_topic_state(&mut self, topic: TopicId) {
        let Some(state) = self.brokers.get_mut(RESOURCE) else { return };
        let prefix = format!("topic/{topic}/");
        while let Some((key, _)) = state.range(prefix.clone()..).next()
            && key.starts_with(&prefix)
        {
            let key = key.clone();
            Arc::make_mut(state).remove(&key);
        }
        if state.is_empty() {
            self.brokers.remove(RESOURCE);
        }
    }
}

/// The resource name under which a config is stored.
pub(super) fn stored_name<'a>(resource: &'a Resource, key: &str) -> &'a str {
    match resource {
        Resource::Broker(name) if name == RESOURCE && factors::is_key(key) => NUMERIC_RESOURCE,
        _ => resource.name(),
    }
}

/// Reverses [`stored_name`].
pub(super) fn resource_of(stored: Resource, key: &str) -> Resource {
    match stored {
        Resource::Broker(name) if name == NUMERIC_RESOURCE && factors::is_key(key) => {
            Resource::Broker(RESOURCE.to_owned())
        }
        other => other,
    }
}

fn unclean_key(topic: TopicId, partition: i32) -> String {
    format!("topic/{topic}/unclean-epoch/{partition}")
}
