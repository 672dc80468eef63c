//! Primitives for asynchronous tasks: blocking work and delayed operations.

pub(crate) mod append_order;
pub mod blocking;
pub(crate) mod join;
pub mod waiters;
