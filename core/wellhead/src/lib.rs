//! Wellhead from Rust: an embedded durable broker, and a producer, a consumer and an admin for it
//! or for any Kafka cluster.
//!
//! The clients are always there. `broker` and `streams` are features that are on by default; a
//! program that only talks to a cluster compiles a third without them:
//! `default-features = false`. `files` brings tables of CSV, JSON, Parquet and the like, `sql` the
//! engine of one-off SELECTs.
//!
//! Calls that wait block. Programs of futures take [`AsyncProducer`], [`AsyncConsumer`],
//! [`AsyncAdmin`] and `streams::run::AsyncApp`, and await any other such call, as the opening of a
//! broker, by [`aside`].

/// The version of Wellhead.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The first 12 digits of the git commit that this build was made from, or "unknown". The variable
/// `WELLHEAD_COMMIT` sets it where the sources have no git history.
pub const COMMIT: &str = env!("WELLHEAD_BUILD_COMMIT");
/// Both for people: `0.2.0 (3541cc91a7e0)`.
pub const VERSION_AND_COMMIT: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (", env!("WELLHEAD_BUILD_COMMIT"), ")");

pub use wellhead_base::{Code, Error, ErrorPlace, Properties, Result, TopicId};
/// Replica placement, for the command. It is not a stable interface.
#[cfg(feature = "broker")]
#[doc(hidden)]
pub use wellhead_broker::placement;
#[cfg(feature = "broker")]
pub use wellhead_broker::{Broker, care, raise_open_files_limit};
pub use wellhead_client::Token;
/// The clients for programs of futures, on any runtime.
pub use wellhead_client::aio::{
    AsyncAdmin, AsyncConsumer, AsyncProducer, Delivery, Received, Written,
};
pub use wellhead_client::producer::finish_forgotten;
pub use wellhead_client::{
    Admin, BrokerMetadata, Consumer, DeliveryReport, Done, Event, GroupMetadata, Loan, Mark,
    Metadata, OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, OFFSET_STORED, OFFSET_TAIL_BASE,
    Offset, PARTITION_ANY, PartitionMetadata, Persisted, Producer, ProducerRecord, Ready,
    RecordRef, RecordSet, TimestampType, TopicMetadata, TopicPartition, TopicPartitionOffset,
    offset_tail,
};
pub use wellhead_client::{admin, stats};
/// Files as people have them, read as columns.
#[cfg(feature = "files")]
pub use wellhead_files as files;
pub use wellhead_net::{aside, pid_check, runtime};
/// SELECT over what topics, tables and files hold now.
#[cfg(feature = "sql")]
pub mod query {
    pub use wellhead_query::{Answer, Engine};
}
/// Stream processing over any of them.
#[cfg(feature = "streams")]
pub use wellhead_streams as streams;
