//! Reads what earlier releases have stored.
//!
//! An application whose data all comes from this release passes these checks without
//! effect.

pub mod empty_keys;
mod expired_offsets;
pub mod legacy_group;
mod spellings;
mod unrecorded_plan;
