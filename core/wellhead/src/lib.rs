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
/// Continuous queries and sinks that the cluster stores and runs.
#[cfg(feature = "pipelines")]
pub use wellhead_pipelines as pipelines;
/// One-off SELECT queries over topics, tables and files.
#[cfg(feature = "sql")]
pub mod query {
    pub use wellhead_datafusion::{Engine, QueryResult};
    pub use wellhead_query::cache::ScanCache;
}
/// SQL on a cluster's topics, with the names and results of `wellhead sql`.
#[cfg(feature = "streams")]
pub mod sql {
    pub use crate::connection::{Connection, Subscription};
    use std::time::Duration;
    use wellhead_session::{Namespace, SessionOptions};
    pub use wellhead_session::{Output, Parameter, Parameters, RowSink};

    /// It never changes the cluster, and its declarations end with it.
    pub struct Session(wellhead_session::Session);

    impl Session {
        /// Runs a script, and returns the result of its last statement. Dates and times are text.
        pub fn query(&mut self, script: &str, parameters: &Parameters) -> crate::Result<Output> {
            self.0.query(script, parameters)
        }

        /// Like [`Session::query`], but streams the result.
        pub fn execute(
            &mut self,
            script: &str,
            parameters: &Parameters,
            sink: &mut dyn RowSink,
        ) -> crate::Result<()> {
            self.0.execute(script, parameters, sink)
        }
    }

    /// Opens a session with the properties of a client and of a schema registry. Without the
    /// feature `sql`, it refuses the one-off queries that need DataFusion.
    pub fn connect(properties: &[(String, String)], timeout: Duration) -> crate::Result<Session> {
        #[cfg(feature = "sql")]
        wellhead_datafusion::session::register();
        let names = Namespace::new(properties, timeout)?;
        Ok(Session(wellhead_session::Session::new(names, SessionOptions::default())))
    }
}
/// Stream processing, on Wellhead or any Kafka cluster.
#[cfg(feature = "streams")]
pub use wellhead_streams as streams;

// Names of earlier releases.
