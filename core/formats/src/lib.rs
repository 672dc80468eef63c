//! Record formats (JSON, Avro, Protobuf, CSV, Kafka Connect, Debezium) as Arrow columns, and the
//! schema registry client.
//!
//! Only [`registry`] and `topic_schema` do I/O. Applications use this crate through
//! `wellhead::streams`. Hidden items are not a stable API.

mod avro_schema;
pub mod format;
pub mod registry;
#[doc(hidden)]
pub mod topic_schema;

pub use format::Format;
