//! The replication of internal topics, which grow as nodes join: a cluster that began as one node
//! must not lose its groups or its schemas with that node.
//! `controller::growth` raises their `min.insync.replicas`.

use crate::config::Config;
use wellhead_state::controller::reconcile::ReconcilePolicy;
use wellhead_state::image::{MetadataImage, is_internal};

/// Replicas of an internal topic, once there are so many brokers.
const INTERNAL_REPLICAS: usize = 3;

/// The settings by which this node converges the cluster while it is the controller.
pub(super) fn policy(config: &Config, image: &MetadataImage) -> ReconcilePolicy {
    ReconcilePolicy {
        // Kafka does not call the registry's topic internal, since its registry is a client.
        is_internal: |name| is_internal(name) || name == wellhead_registry::TOPIC,
        internal_factor: usize::try_from(offsets_factor(config, image)).unwrap_or(0),
        transactions_factor: transactions_factor(config).map(|factor| factor as usize),
        share_state_factor: share_state_factor(config).map(|factor| factor as usize),
        return_leaders: config.text("auto.leader.rebalance.enable") == "true",
    }
}

/// Replicas of the offsets topic: the configured number, else one per broker, up to three.
pub(crate) fn offsets_factor(config: &Config, image: &MetadataImage) -> i16 {
    const PROPERTY: &str = "offsets.topic.replication.factor";
    if image.is_standalone() || config.given(PROPERTY).is_some() {
        return config.int(PROPERTY) as i16;
    }
    let brokers = image.nodes().filter(|b| !b.stopping && !image.decommissioning(b.id));
    brokers.count().clamp(1, INTERNAL_REPLICAS) as i16
}

/// Replicas of the transaction topic, if they are configured. Otherwise as [`offsets_factor`].
pub(super) fn transactions_factor(config: &Config) -> Option<i16> {
    const PROPERTY: &str = "transaction.state.log.replication.factor";
    config.given(PROPERTY).map(|_| config.int(PROPERTY) as i16)
}

/// The same for the share state topic.
pub(super) fn share_state_factor(config: &Config) -> Option<i16> {
    const PROPERTY: &str = "share.coordinator.state.topic.replication.factor";
    config.given(PROPERTY).map(|_| config.int(PROPERTY) as i16)
}
