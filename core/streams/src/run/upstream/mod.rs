//! Watermarks across topics: a reader follows the commit records of the applications that write its
//! sources. docs/internals/watermarks.md describes the protocol.

mod barrier;
mod discovery;
mod follower;
mod gate;
mod log_reader;
mod warnings;
mod writer;

pub(super) use follower::Upstream;
pub(super) use warnings::WarningLog;

use std::collections::BTreeSet;
use std::sync::Arc;

/// A stored query, as a possible writer of another's sources.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredWriter {
    pub application: String,
    pub name: String,
    pub reads: BTreeSet<String>,
    pub writes: BTreeSet<String>,
    pub is_paused: bool,
}

/// Lists a cluster's stored queries.
#[doc(hidden)]
pub type StoredWriters = Arc<dyn Fn() -> Vec<StoredWriter> + Send + Sync>;
