//! A running broker: startup and shutdown, background tasks, node admission and HTTP endpoints.

pub mod admin;
mod admission;
pub(crate) mod attached;
mod background;
pub mod broker;
mod earlier_loads;
mod guessed_retention;
mod hanging_transactions;
#[cfg(feature = "ingest")]
pub mod ingest;
mod key_indexer;
pub mod lifecycle;
mod maintenance;
mod registry;
mod replica_mover;
pub mod shared;
mod unread_input;
