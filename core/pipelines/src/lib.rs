//! Continuous queries and sinks that the cluster stores and runs. docs/internals/queries.md has the
//! design.
//!
//! | module | responsibility | I/O |
//! |---|---|---|
//! | `catalog` | the stored objects and their records | none |
//! | `scheduler` | placing queries on nodes | none |
//! | `coordinator` | the catalog leader's state machine | none |
//! | `supervisor` | one query's state machine on its node | none |
//! | `protocol` | requests and responses | none |
//! | `server` | the broker extension: statements, running queries, pull queries | yes |
//! | `client` | [`Client`] | through `Admin` |

mod catalog;
mod client;
mod coordinator;
mod protocol;
mod scheduler;
mod server;
#[cfg(test)]
mod simulation;
mod supervisor;
#[cfg(test)]
mod tests;

pub use catalog::PREFIX;
pub use client::{Client, StatementResult};
#[doc(hidden)]
pub use server::QueryServer;
pub use wellhead_streams::sql::stored::{ScriptStatement, parse_script};
