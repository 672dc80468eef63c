//! Sinks: Parquet files and PostgreSQL tables exactly once, and webhooks at least once.
//!
//! A sink keeps its offsets in its target, and commits them atomically with the rows by
//! compare-and-set. After any error it reloads them and reads the topic again from there, so it
//! never needs to know whether a failed write took effect. A webhook's offsets are in a topic.
//!
//! - `connections`, `sink`: the operator's and the statement's settings. They give a `relation` to
//!   read and a `policy`.
//! - `task`: the commit protocol, between a `source` of `rows` and a `target`.
//! - `history`: detects a truncated log, and `placement` a key that changes its partition.
//! - `transactions`: finds offsets that lie inside no transaction of the topic.
//! - `dead_letters`: the offsets to replay.
//! - `change_filter`: the rows of a table that a webhook already has.
//! - `parquet`, `postgres`, `webhook`: the targets.
//! - `runner`: the sink's thread and clock. `io` makes its requests interruptible.

// Each target uses only a part of the shared code.
#![cfg_attr(not(all(feature = "s3", feature = "postgres", feature = "webhook")), allow(unused))]

mod bugs;
mod change_filter;
mod connections;
mod dead_letters;
mod history;
mod io;
#[cfg(feature = "parquet")]
mod parquet;
mod placement;
mod policy;
#[cfg(feature = "postgres")]
mod postgres;
mod relation;
mod rows;
mod runner;
mod sink;
mod source;
mod target;
mod task;
mod transactions;
#[cfg(feature = "webhook")]
mod webhook;

pub use connections::{Connections, User};
pub use relation::{Relation, RelationDetails, TopicOffsets};
pub use runner::RunningSink;
pub use sink::Sink;
pub use source::Inspector;
pub use target::Environment;
pub use task::{State, Status};

#[cfg(all(test, feature = "parquet", feature = "webhook"))]
mod sim;
#[cfg(all(test, feature = "s3", feature = "postgres", feature = "webhook"))]
mod tests;
