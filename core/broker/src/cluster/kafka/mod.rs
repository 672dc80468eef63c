//! Migration from Apache Kafka: running as a broker under its KRaft controllers, and taking over
//! the metadata from them.

pub(crate) mod observer;
pub(crate) mod prepare;
pub(crate) mod takeover;

pub use crate::security::kafka_nodes::{CONTROLLERS, KafkaNodes, PROPERTY};

/// The property that starts the takeover.
pub const TAKEOVER: &str = "wellhead.kafka.takeover";
