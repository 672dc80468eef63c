//! Exactly-once sinks: Parquet files and PostgreSQL tables.
//!
//! A sink keeps its offsets in its target, and commits them atomically with the rows by
//! compare-and-set. After any error it reloads them and reads the topic again from there, so it
//! never needs to know whether a failed write took effect.
//!
//! - `connections`, `sink`: the operator's and the statement's settings, read through `options`.
//! - `task`: the commit protocol, between a `source` of `rows` and a `target`.
//! - `history`: detects a truncated log.
//! - `parquet`, `postgres`: the targets.
//! - `runner`: the sink's thread and clock. `io` makes its requests interruptible.

// Each target uses only a part of the shared code.
#![cfg_attr(not(all(feature = "s3", feature = "postgres")), allow(unused))]

mod bugs;
mod connections;
mod history;
mod io;
mod options;
#[cfg(feature = "parquet")]
mod parquet;
#[cfg(feature = "postgres")]
mod postgres;
mod rows;
mod runner;
mod sink;
mod source;
mod target;
mod task;
#[cfg(any(feature = "s3", feature = "postgres"))]
mod trust;

pub use connections::{Connections, User};
pub use runner::RunningSink;
pub use sink::Sink;
pub use task::{State, Status};

#[cfg(all(test, feature = "parquet"))]
mod sim;
#[cfg(all(test, feature = "s3", feature = "postgres"))]
mod tests;
