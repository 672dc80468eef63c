//! A data directory that several processes share. One of them, the owner, runs the broker, and the
//! others attach to it.
//!
//! Offsets, producer state, groups and group commit all need a single writer, so the other
//! processes are ordinary clients. A takeover is then a restart, and relies only on log recovery
//! and idempotent retries. Clients keep their address, and their connection attempts wait during an
//! election.

mod attachment;
mod election;
mod handle;

pub use handle::{ExtendedSharedBroker, SharedBroker};
