//! Desired state that replica lists cannot express: decommissioning nodes, and the replication
//! factor of partitions with too few nodes. `controller::reconcile` acts on it.
//!
//! Both are keys of the controller's state. A partition has a key only while it lacks replicas.

use super::{AlterConfig, AlterOp, MetadataImage, Partition, Record, Topic, api_error};
use std::collections::BTreeMap;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, TopicId};

impl Partition {
    /// Whether a reassignment is in progress.
    pub fn reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// The replicas once the reassignment in progress, if any, has completed.
    pub fn target(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }
}

impl Record {
    /// Remembers how many replicas a partition is to get back; `None` forgets it.
    pub fn replication_factor(topic: TopicId, partition: i32, factor: Option<usize>) -> Record {
        Record::controller_state(factor_key(topic, partition), factor.map(|n| n.to_string()))
    }
}

impl MetadataImage {
    /// Whether this node is being decommissioned.
    pub fn decommissioning(&self, node: i32) -> bool {
        self.controller_state(&decommissioning_key(node)).is_some()
    }

    /// The registered nodes that are being decommissioned.
    pub fn decommissioning_nodes(&self) -> Vec<i32> {
        self.nodes().map(|b| b.id).filter(|id| self.decommissioning(*id)).collect()
    }

    /// The factor that a partition is to get back.
    pub fn remembered_factor(&self, topic: TopicId, partition: i32) -> Option<usize> {
        self.controller_state(&factor_key(topic, partition))?.parse().ok()
    }

    /// The same for a whole topic, by partition; empty for most topics.
    pub fn remembered_factors(&self, topic: &Topic) -> BTreeMap<i32, usize> {
        let Some(state) = self.brokers.get(Self::CONTROLLER_STATE) else { return BTreeMap::new() };
        let prefix = format!("topic/{}/", topic.id);
        let keys = state.range(prefix.clone()..);
        keys.map_while(|(key, value)| Some((key.strip_prefix(&prefix)?, value)))
            .filter_map(|(key, value)| {
                Some((key.strip_suffix("/replication.factor")?.parse().ok()?, value.parse().ok()?))
            })
            .collect_btree()
    }

    /// Apache Kafka's controllers would ignore the desired state.
    fn check_own_controllers(&self) -> Result<(), Error> {
        if self.feature_level() > 0 {
            return Ok(());
        }
        let why = "Decommissioning needs a cluster with Wellhead's controllers.";
        Err(api_error(Code::INVALID_REQUEST, why))
    }

    /// What DescribeConfigs shows of the controller's state. It includes the racks, which Metadata
    /// omits for nodes that are down.
    pub fn describe_desired_state(&self) -> Result<Vec<(String, String)>, Error> {
        self.check_own_controllers()?;
        let mut entries = Vec::new();
        for node in self.nodes() {
            entries.push((decommissioning_key(node.id), self.decommissioning(node.id).to_string()));
            entries.extend(node.rack.clone().map(|rack| (format!("node/{}/rack", node.id), rack)));
        }
        for topic in self.topics() {
            for (partition, factor) in self.remembered_factors(topic) {
                // The key outlives a completed refill by one step of the controller.
                let lacks = |p: &Partition| p.replicas.len() < factor + p.adding.len();
                if self.partition(&topic.name, partition).is_some_and(lacks) {
                    entries.push((factor_key(topic.id, partition), factor.to_string()));
                }
            }
        }
        Ok(entries)
    }

    /// The controller's state after an IncrementalAlterConfigs, which may only start and cancel
    /// decommissioning.
    pub(super) fn alter_desired_state(
        &self,
        changes: &[AlterConfig],
    ) -> Result<BTreeMap<String, String>, Error> {
        self.check_own_controllers()?;
        let mut state = self.brokers.get(Self::CONTROLLER_STATE).map_or_default(|s| (**s).clone());
        let invalid = || {
            api_error(Code::INVALID_CONFIG, "Only node/ID/decommissioning=true|false can be set.")
        };
        for change in changes {
            let id = change.name.split('/').nth(1).and_then(|id| id.parse().ok());
            let id = id.filter(|id| decommissioning_key(*id) == change.name).ok_or_else(invalid)?;
            if self.node(id).is_none() {
                let why = format!("Broker {id} is not registered.");
                return Err(api_error(Code::BROKER_ID_NOT_REGISTERED, why));
            }
            match (change.op, change.value.as_deref()) {
                (AlterOp::Set, Some("true")) => state.insert(change.name.clone(), "true".into()),
                (AlterOp::Set, Some("false")) | (AlterOp::Delete, _) => state.remove(&change.name),
                _ => return Err(invalid()),
            };
        }
        if self
            .nodes()
            .all(|b| b.is_apache_kafka() || state.contains_key(&decommissioning_key(b.id)))
        {
            let why = "No node would be left to keep the cluster's metadata. Add a node first.";
            return Err(api_error(Code::INVALID_REQUEST, why));
        }
        Ok(state)
    }
}

fn decommissioning_key(node: i32) -> String {
    format!("node/{node}/decommissioning")
}

fn factor_key(topic: TopicId, partition: i32) -> String {
    format!("topic/{topic}/{partition}/replication.factor")
}
