//! The C ABI, which Go and other languages link. Records cross it in batches.
//!
//! Each function validates its arguments (`boundary`), looks up its object (`handle`), calls the
//! `wellhead` crate and lays out the result (`batch`).
//!
//! Invariants:
//! - A handle is a number, never a pointer. Stale handles and handles of the wrong type are
//!   rejected.
//! - No panic unwinds out of a function.
//! - Events are queued behind a pollable file descriptor. The only callbacks are the user-defined
//!   functions of a streams application (`functions`).
//! - Apart from those, the caller's pointers are used only during the call.
//! - A returned pointer is valid until its batch is freed or its Arrow struct is released.
//!
//! ffi/README.md describes the data layouts.

pub mod admin;
pub mod batch;
pub mod borrow;
pub mod boundary;
pub mod broker;
pub mod c_strings;
pub mod connection;
mod connection_handle;
pub mod consumer;
pub mod credentials;
pub mod driver;
mod driver_handle;
pub mod event_store;
pub mod follower;
pub mod functions;
pub mod handle;
pub mod json;
pub mod lists;
pub mod log;
pub mod producer;
mod result_handle;
pub mod share;
pub mod stats;
pub mod streams;
pub mod transaction;
pub mod worker_pool;
