//! A data directory that several processes share. One of them, the owner, runs the broker, and the
//! others attach to it. See docs/internals/sharing.md.

mod attachment;
mod election;
mod handle;

pub use handle::{ExtendedSharedBroker, SharedBroker};
