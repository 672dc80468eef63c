//! What a topic is to a restore point, by the names that coordinators and stream processors use.

use wellhead_state::image::{CATALOG_TOPIC, OFFSETS_TOPIC, SHARE_STATE_TOPIC};

use wellhead_base::ids::QUERY_PREFIX;
/// Of the state of Wellhead's and Kafka's streams applications.
const STATE_SUFFIXES: [&str; 3] = ["-changelog", "-streams-commits", "-streams-plan"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Anything else. A restore keeps its records beyond the point, up to the first transaction.
    Source,
    /// Offsets of groups and queues. They are cut first, so that they are not ahead of the records.
    Progress,
    /// What an application has derived from its input, and the stored queries themselves.
    State,
    /// Records between two steps of an application, which deletes them once they are processed.
    Repartition,
}

impl Role {
    pub fn of(topic: &str) -> Role {
        if [OFFSETS_TOPIC, SHARE_STATE_TOPIC].contains(&topic) {
            Role::Progress
        } else if topic.ends_with("-repartition") {
            Role::Repartition
        } else if topic == CATALOG_TOPIC
            || topic.starts_with(QUERY_PREFIX) && !topic.ends_with("-dead-letters")
            || STATE_SUFFIXES.iter().any(|suffix| topic.ends_with(suffix))
        {
            Role::State
        } else {
            Role::Source
        }
    }
}
