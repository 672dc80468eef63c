//! Apache Kafka's own brokers as members of this cluster. Owns: this node as a broker under their
//! controllers, and how it takes over from them. Does not own: which connections may speak for them
//! (`security::kafka_nodes`), the rules that hold for every broker (`state::controller`), what
//! replicas say to each other (`replication`).

pub(crate) mod observer;
pub(crate) mod prepare;
pub(crate) mod takeover;

pub use crate::security::kafka_nodes::{CONTROLLERS, KafkaNodes, PROPERTY};

/// The property by which this node ends being a broker under Apache Kafka's controllers.
pub const TAKEOVER: &str = "wellhead.kafka.takeover";
