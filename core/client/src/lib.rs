//! Producer, consumer and admin of any Kafka cluster, over TCP or in process. Decisions (batching
//! and retries, group membership, positions, assignment) are plain state machines; a thin
//! asynchronous driver feeds them. The public calls block; `aio` has them for futures.

pub mod admin;
pub mod aio;
pub mod assignor;
mod cluster;
mod config;
pub mod consumer;
#[cfg(test)]
mod failover_tests;
pub mod offset;
mod offset_requests;
pub mod producer;
pub mod registry_auth;
mod security;
pub mod stats;
pub mod types;

pub use admin::Admin;
pub use config::check_properties;
pub use consumer::{Consumer, Done, Event, GroupMetadata, Loan, Ready, RecordRef, RecordSet};
pub use offset::Offset;
pub use producer::{DeliveryReport, Mark, Persisted, Producer, ProducerRecord};
pub use security::Token;
pub use types::{
    BrokerMetadata, Metadata, OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, OFFSET_STORED,
    OFFSET_TAIL_BASE, PARTITION_ANY, PartitionMetadata, TimestampType, TopicMetadata,
    TopicPartition, TopicPartitionOffset, offset_tail,
};
pub use wellhead_base::{Code, Error, Result};
pub use wellhead_record::partitioner;
