//! The Kafka broker. It adds time, threads and sockets to the state machines of `wellhead_state`
//! and the storage of `wellhead_log`.
//!
//! A module imports only those below it in this table; `tests/tidy.rs` checks that.
//!
//! | module | responsibility |
//! |---|---|
//! | `api` | request handlers, one per Kafka API |
//! | `server` | startup, shutdown, background tasks, HTTP endpoints |
//! | `extension` | the interface for stored queries |
//! | `authentication` | SASL, mTLS and HTTP credentials |
//! | `node` | the state that handlers share |
//! | `share` | record delivery to share groups |
//! | `coordinator` | the coordinator runtime, consumer groups, transactions, the schema registry |
//! | `repair` | offline repair and disaster recovery |
//! | `tier` | tiered storage |
//! | `cluster` | the controller, heartbeats, failover, joining |
//! | `replication` | replica fetchers, ISR changes |
//! | `inter_broker` | authenticated connections between nodes |
//! | `local` | a node's configuration, directories, metadata and partitions |
//! | `storage` | log directories |
//! | `config` | static and dynamic configuration |
//! | `security` | ACLs, TLS, quotas, the audit log |
//! | `metadata` | the metadata log and its image |
//! | `partition` | leader and follower state, the high watermark, fetch sessions |
//! | `network` | listeners, outgoing connections, HTTP |
//! | `clock` | the wall clock, checked against the quorum's |
//! | `task` | blocking work, delayed operations |

pub mod api;
mod authentication;
mod clock;
pub mod cluster;
pub mod config;
mod coordinator;
pub mod extension;
mod inter_broker;
mod local;
mod metadata;
mod network;
pub mod node;
mod partition;
mod processes;
pub mod repair;
mod replication;
mod security;
mod server;
mod share;
mod storage;
mod task;
mod tier;

pub use authentication::owner::Access as OwnerAccess;
pub use cluster::certificate::Certificate;
pub use node::Node;
pub use server::broker::{Broker, ExtendedBroker};
#[cfg(feature = "ingest")]
#[doc(hidden)]
pub use server::ingest::otlp_rows;
pub use server::lifecycle::Env;
pub use server::shared::{ExtendedSharedBroker, SharedBroker};
pub use storage::identity::DATA_FORMAT;
pub use task::blocking::Blocking;
#[doc(hidden)]
pub use tier::{TierEnv, restore::protocol as restore};
pub use wellhead_log::raise_open_files_limit;
#[doc(hidden)]
pub use wellhead_state::image::WELLHEAD_VERSION;
pub use wellhead_state::placement;
