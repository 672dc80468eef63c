//! Coordinators: state machines that are stored in an internal topic. `runtime` hosts them.

pub(crate) mod catalog;
pub mod group;
pub(crate) mod markers;
pub mod runtime;
pub mod schema_registry;
pub(crate) mod share;
pub mod transaction;
