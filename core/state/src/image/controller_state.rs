//! Replicated state of the controller for which Kafka has no record type.
//!
//! It is stored as ConfigRecords of a broker resource whose name is no broker id. Apache Kafka's
//! brokers and older nodes keep such records without acting on them, and clients cannot address
//! the resource. Keys that begin with `topic/ID/` are removed with that topic.
use super::{Image, Record, Resource};
use wellhead_base::TopicId;

const RESOURCE: &str = "wellhead";

impl Record {
    /// Sets a key of the controller's state; `None` removes it.
    pub fn controller_state(key: impl Into<String>, value: Option<String>) -> Record {
        Record::Config { resource: Resource::Broker(RESOURCE.to_owned()), name: key.into(), value }
    }

    /// The key, if this record changes the controller's state.
    pub fn controller_state_key(&self) -> Option<&str> {
        match self {
            Record::Config { resource: Resource::Broker(r), name, .. } if r == RESOURCE => {
                Some(name)
            }
            _ => None,
        }
    }
}

impl Image {
    /// A value of the controller's state.
    pub fn controller_state(&self, key: &str) -> Option<&str> {
        self.brokers.get(RESOURCE)?.get(key).map(String::as_str)
    }

    pub(super) fn remove_topic_state(&mut self, topic: TopicId) {
        let Some(state) = self.brokers.get_mut(RESOURCE) else { return };
        let prefix = format!("topic/{topic}/");
        state.retain(|key, _| !key.starts_with(&prefix));
        if state.is_empty() {
            self.brokers.remove(RESOURCE);
        }
    }
}
