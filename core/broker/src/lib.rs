//! The shell of a node: it owns the node's partitions, metadata and coordinators and answers
//! Kafka's APIs. Decisions are made in `state` and `log`; this crate brings the time, the threads
//! and the sockets.
//!
//! From the top down: `api` answers requests; `broker` opens a node and listens; `admin` and
//! `registry` answer HTTP; `open`, `background`, `login` and `admission` work on the whole node.
//! `node` keeps what follows and says how it fits together: `schemas`, `coordinator`, `commands`,
//! `cluster`, `shards`, `replication`, `contact`, and `local`, of which the rest are parts. A
//! module names none above it (`tests/tidy.rs`).

mod admin;
mod admission;
pub mod api;
mod authentication;
mod background;
mod blocking;
mod broker;
pub mod care;
mod changes;
pub mod cluster;
mod commands;
pub mod config;
pub mod coordinator;
mod dial;
pub mod fetch_session;
mod http;
pub mod identity;
mod inter_broker;
pub mod lifecycle;
pub mod listeners;
mod local;
pub mod log_dirs;
pub mod metadata;
mod new_connections;
pub mod node;
pub mod partitions;
mod preflight;
mod registry;
pub mod replica;
mod replica_state;
mod replication;
pub mod request_metrics;
mod schema_registry;
mod security;
mod shards;
mod throttle;
mod waiters;
mod warnings;

pub use authentication::owner::Access as OwnerAccess;
pub use blocking::Blocking;
pub use broker::Broker;
pub use cluster::certificate::Certificate;
pub use identity::DATA_FORMAT;
pub use lifecycle::Env;
pub use node::Node;
pub use wellhead_log::raise_open_files_limit;
pub use wellhead_state::placement;
