//! Continuous queries and sinks that the cluster stores and runs. docs/internals/queries.md has the
//! design.
//!
//! | module | responsibility | I/O |
//! |---|---|---|
//! | `catalog` | the stored objects and their records | none |
//! | `edit` | what a replacement does to a query and its dependents | none |
//! | `scheduler` | placing queries on nodes | none |
//! | `coordinator` | the catalog leader's state machine | none |
//! | `supervisor` | one query's state machine on its node | none |
//! | `protocol` | requests and responses | none |
//! | `server` | the broker extension: statements, running queries, pull queries | yes |

mod catalog;
mod coordinator;
mod edit;
mod protocol;
mod scheduler;
mod server;
#[cfg(test)]
mod simulation;
mod supervisor;
#[cfg(test)]
mod tests;

pub use catalog::PREFIX;
#[doc(hidden)]
pub use server::QueryServer;
pub use wellhead_session::stored::{Client, StatementResult};
pub use wellhead_streams::sql::stored::{ScriptStatement, parse_script};
