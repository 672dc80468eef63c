//! Interactive queries across the processes of an application.
//!
//! `router` asks the local tasks, then the owners of the other partitions, and last a local standby
//! of each partition whose owner does not answer. `peers` finds the owners through a topic, and
//! `server` answers them over the TLS connections of `channel`.

mod channel;
mod peers;
mod protocol;
mod router;
mod server;

pub use peers::{Peers, endpoints_topic};
pub use router::Router;

use crate::chunk::Chunk;
use std::collections::BTreeSet;

/// The tasks from which a worker answers a query.
pub enum Scope {
    /// All active tasks.
    Local,
    /// The active tasks of these partitions.
    Active(BTreeSet<i32>),
    /// Standby tasks of all these partitions, which are created if necessary.
    Standby { partitions: BTreeSet<i32>, waited_ms: i64 },
}

/// What the group has assigned to a worker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ownership {
    Joining,
    Idle,
    Tasks,
}

/// One worker's share of a query's result.
pub struct PartialRows {
    pub rows: Chunk,
    /// The requested partitions that `rows` does not cover.
    pub missing: BTreeSet<i32>,
    /// Those of them for which the worker has a standby that has caught up.
    pub replicated: BTreeSet<i32>,
    pub ownership: Ownership,
}

impl PartialRows {
    pub fn complete(rows: Chunk) -> PartialRows {
        let (missing, replicated) = Default::default();
        PartialRows { rows, missing, replicated, ownership: Ownership::Tasks }
    }
}
