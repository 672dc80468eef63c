//! Reads what earlier releases have stored, and runs beside their processes.
//!
//! An application whose processes and data all come from this release passes these checks without
//! effect, unless it was built without TLS.

pub mod empty_keys;
mod expired_offsets;
pub mod legacy_group;
pub mod members;
pub mod query_cipher;
mod unrecorded_plan;
