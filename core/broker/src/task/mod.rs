//! Primitives for asynchronous tasks: blocking work and delayed operations.

pub mod blocking;
pub mod waiters;
