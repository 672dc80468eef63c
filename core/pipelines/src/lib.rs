//! Continuous queries and sinks that the cluster stores and runs.
//!
//! This is an extension of the broker, which gives it an API key, calls between nodes, the
//! protected topic `__wellhead_catalog`, and clients that act as a principal. A cluster without
//! that topic runs none of this.
//!
//! Fencing, not placement, makes a query exactly-once. An instance has one `transactional.id` and
//! one `group.instance.id`, so each start aborts its predecessor's transaction. A sink is fenced by
//! its offsets in the target.
//!
//! | module | responsibility | I/O |
//! |---|---|---|
//! | `catalog` | the stored objects and their records | none |
//! | `edit` | what a replacement does to a query and its dependents | none |
//! | `compat` | the records of earlier releases | none |
//! | `scheduler` | placing queries on nodes | none |
//! | `coordinator` | the catalog leader's state machine | none |
//! | `supervisor` | one query's state machine on its node | none |
//! | `protocol` | requests and responses | none |
//! | `server` | the broker extension: statements, running queries, pull queries | yes |

mod catalog;
mod compat;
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
