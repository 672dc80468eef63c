//! Producer, consumer and admin clients for any Kafka cluster, over TCP or in process.
//!
//! Batching, retries, group membership and positions are synchronous state machines, fed by thin
//! async drivers. The public calls block; [`aio`] has async versions.

pub mod admin;
pub mod aio;
pub mod assignor;
#[doc(hidden)]
pub mod bounded_read;
#[doc(hidden)]
pub mod cloud_event;
mod cluster;
mod config;
pub mod consumer;
pub mod event_store;
#[cfg(test)]
mod failover_tests;
mod heartbeat;
pub mod offset;
mod offset_requests;
pub mod producer;
pub mod registry_auth;
mod security;
pub mod share;
pub mod stats;
mod topic_ids;
pub mod types;

pub use admin::Admin;
pub use config::{check_properties, reset_property_warnings, resolve_paths};
pub use consumer::{
    BorrowedBatch, Consumer, Done, Event, GroupMetadata, Ready, RecordRef, RecordSet,
};
pub use event_store::EventStore;
pub use offset::Offset;
pub use producer::{DeliveryReport, Mark, Persisted, Producer, ProducerRecord};
pub use security::Token;
pub use share::{
    AcknowledgeResult, AcknowledgeType, Job, JobId, JobOutcome, PoolEvent, ShareBatch,
    ShareConsumer, ShareEvent, ShareRecord, WorkerPool,
};
pub use types::{
    BrokerMetadata, Metadata, OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, OFFSET_STORED,
    OFFSET_TAIL_BASE, PARTITION_ANY, PartitionMetadata, TimestampType, TopicMetadata,
    TopicPartition, TopicPartitionOffset, offset_tail,
};
pub use wellhead_base::{Code, Error, Result};
pub use wellhead_record::partitioner;
