//! Wellhead for Rust: an embedded durable broker, and producer, consumer and admin clients for it
//! or any Kafka cluster.
//!
//! The clients are always included. The features `broker`, `serde`, `streams` and `tls` are on by
//! default; `default-features = false` compiles about a third as much. `files` reads CSV, JSON,
//! Parquet and other formats, and `sql` runs one-off SELECT queries. With `pipelines`, the broker
//! stores and runs continuous queries.
//!
//! Calls block by default. Async applications use [`AsyncProducer`], [`AsyncConsumer`],
//! [`AsyncAdmin`] and `streams::run::AsyncApp`, and wrap other blocking calls, such as opening a
//! broker, in [`spawn_blocking`].
//!
#![cfg_attr(feature = "broker", doc = include_str!("examples.md"))]

#[cfg(feature = "streams")]
mod connection;

/// The version of Wellhead.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The first 12 digits of the git commit that this build was made from, or "unknown". The variable
/// `WELLHEAD_COMMIT` sets it where the sources have no git history.
pub const COMMIT: &str = env!("WELLHEAD_BUILD_COMMIT");
/// The version and commit for display: `0.2.0 (3541cc91a7e0)`.
pub const VERSION_AND_COMMIT: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (", env!("WELLHEAD_BUILD_COMMIT"), ")");

pub use wellhead_base::{Code, Error, ErrorLocation, Properties, Result, TopicId};
/// Replica placement, for the command. It is not a stable interface.
#[cfg(feature = "broker")]
#[doc(hidden)]
pub use wellhead_broker::placement;
#[cfg(all(feature = "broker", not(feature = "pipelines")))]
pub use wellhead_broker::{Broker, SharedBroker};
#[cfg(feature = "broker")]
pub use wellhead_broker::{raise_open_files_limit, repair};
/// A running broker, which also runs [stored queries](pipelines). Dropping it closes it.
#[cfg(feature = "pipelines")]
pub type Broker = wellhead_broker::ExtendedBroker<pipelines::QueryServer>;
/// The broker of a directory that several processes share. Dropping the handle closes it.
#[cfg(feature = "pipelines")]
pub type SharedBroker = wellhead_broker::ExtendedSharedBroker<pipelines::QueryServer>;
pub use wellhead_client::Token;
/// An async client API, for any runtime.
pub use wellhead_client::aio::{
    AsyncAdmin, AsyncConsumer, AsyncEventStore, AsyncFollower, AsyncPages, AsyncProducer,
    AsyncShareConsumer, Delivery, Received, Written,
};
pub use wellhead_client::producer::flush_dropped_producers;
#[doc(hidden)]
pub use wellhead_client::reset_property_warnings;
#[doc(hidden)]
pub use wellhead_client::resolve_paths;
pub use wellhead_client::share::{
    AcknowledgeResult, AcknowledgeType, Job, JobId, JobOutcome, PoolEvent, ShareBatch,
    ShareConsumer, ShareEvent, ShareRecord, WorkerPool,
};
pub use wellhead_client::{
    Admin, BorrowedBatch, BrokerMetadata, Consumer, DeliveryReport, Done, Event, GroupMetadata,
    Mark, Metadata, OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, OFFSET_STORED, OFFSET_TAIL_BASE,
    Offset, PARTITION_ANY, PartitionMetadata, Persisted, Producer, ProducerRecord, Ready,
    RecordRef, RecordSet, TimestampType, TopicMetadata, TopicPartition, TopicPartitionOffset,
    offset_tail,
};
pub use wellhead_client::{EventStore, admin, event_store, stats};
/// Reads CSV, JSON, Parquet and other files as columns.
#[cfg(feature = "files")]
pub use wellhead_files as files;
pub use wellhead_net::{pid_check, runtime, spawn_blocking};
/// The server of stored queries, for the command and the bindings.
#[cfg(feature = "pipelines")]
#[doc(hidden)]
pub use wellhead_pipelines as pipelines;
/// SQL on a data directory or a cluster.
#[cfg(feature = "streams")]
pub mod sql {
    pub use crate::connection::{Connection, Subscription};
    #[doc(hidden)]
    pub use wellhead_session::Connection as SessionConnection;
    pub use wellhead_session::{Notice, NoticeKind, Output, Parameter, Parameters, Prepared};
}
/// Stream processing, on Wellhead or any Kafka cluster.
#[cfg(feature = "streams")]
pub use wellhead_streams as streams;
