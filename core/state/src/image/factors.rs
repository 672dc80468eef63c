//! The replication factor of a topic whose creator has named none: `default.replication.factor`, or
//! else a replica on each of up to three nodes. `controller::growth` adds those of later nodes.
//!
//! A topic has a [`FactorMark`] only where its replica lists are ambiguous. One without a mark may
//! be from an earlier release, so it counts as having the default factor.

use super::{MetadataImage, Record, Topic};
use std::collections::BTreeMap;
use wellhead_base::TopicId;

/// With three replicas and two in sync, a partition survives a lost node, and stays writable.
pub const SAFE_REPLICAS: usize = 3;
pub const MIN_ISR: &str = "min.insync.replicas";
pub const SAFE_MIN_ISR: &str = "2";

/// What the controller's state says about a topic's replication factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FactorMark {
    /// A client has asked for fewer replicas than the default.
    Explicit,
    /// The topic has yet to reach the default factor.
    Growing,
}

impl FactorMark {
    fn name(self) -> &'static str {
        match self {
            Self::Explicit => "explicit",
            Self::Growing => "growing",
        }
    }
}

impl Record {
    /// Sets a topic's mark; `None` removes it.
    pub fn factor_mark(topic: TopicId, mark: Option<FactorMark>) -> Record {
        Record::controller_state(key(topic), mark.map(|mark| mark.name().to_owned()))
    }
}

impl MetadataImage {
    pub fn factor_mark(&self, topic: TopicId) -> Option<FactorMark> {
        let name = self.controller_state(&key(topic))?;
        [FactorMark::Explicit, FactorMark::Growing].into_iter().find(|mark| mark.name() == name)
    }

    /// The default factor, once there are enough nodes.
    pub fn wanted_factor(&self) -> usize {
        self.settings.default_replication_factor.map_or(SAFE_REPLICAS, |factor| factor as usize)
    }

    /// The default factor now. As in Kafka, a configured one is not lowered to fit the cluster.
    pub(super) fn default_factor(&self) -> i16 {
        let fitting = || self.placeable_nodes().len().clamp(1, SAFE_REPLICAS) as i16;
        self.settings.default_replication_factor.unwrap_or_else(fitting)
    }

    /// The mark of a topic that gets this factor. A single node's topics grow once another joins.
    pub fn new_mark(&self, factor: usize, is_explicit: bool) -> Option<FactorMark> {
        if is_explicit {
            (factor < self.wanted_factor().max(SAFE_REPLICAS)).then_some(FactorMark::Explicit)
        } else {
            (factor < self.wanted_factor() && self.nodes().len() > 1).then_some(FactorMark::Growing)
        }
    }

    /// Whether `min.insync.replicas` is unset, at every level, for a topic with these configs.
    pub fn lacks_min_isr(&self, configs: &BTreeMap<String, String>) -> bool {
        let is_dynamic = |node| self.broker_configs(node).is_some_and(|c| c.contains_key(MIN_ISR));
        !(configs.contains_key(MIN_ISR)
            || self.settings.is_min_isr_configured
            || self.agreed_default(MIN_ISR).is_some()
            || is_dynamic(None)
            || is_dynamic(Some(self.settings.node_id)))
    }
}

impl Topic {
    /// The fewest replicas of a partition, once its reassignment has completed.
    pub fn factor(&self) -> usize {
        self.partitions.iter().map(|p| p.replicas.len() - p.removing.len()).min().unwrap_or(0)
    }
}

/// Whether a key of the controller's state holds a mark.
pub(super) fn is_key(key: &str) -> bool {
    key.starts_with("topic/") && key.ends_with("/factor")
}

fn key(topic: TopicId) -> String {
    format!("topic/{topic}/factor")
}

#[cfg(test)]
mod tests {
    use super::super::codec::{MetadataEntry, decode, encode_records};
    use super::*;

    #[test]
    fn a_mark_is_stored_without_the_resource_name_that_kafka_refuses() {
        for mark in [Some(FactorMark::Explicit), None] {
            let record = Record::factor_mark(TopicId::default(), mark);
            let stored = encode_records(std::slice::from_ref(&record)).remove(0);
            assert!(!String::from_utf8_lossy(&stored).contains(MetadataImage::CONTROLLER_STATE));
            assert_eq!(decode(&stored).unwrap(), MetadataEntry::Record(record));
        }
    }
}
