//! Watermarks across topics: a reader follows the commit records of the applications that write its
//! sources.
//!
//! Each commit record of an application with sinks is a *claim*: records from these end offsets on
//! have no timestamp below this watermark. The watermark is the progress of the writer's unread and
//! live partitions and of its own writers, less what its operators buffer. The protocol needs
//! nothing that Apache Kafka lacks.
//!
//! - A writer's watermark is the lowest of its processes. It counts once their committed positions
//!   have passed the rows that were in their repartition topics.
//! - A claim takes effect when the reader has processed its end offsets.
//! - Claims are deleted with their writer. So a reader that has known more writers than it finds
//!   holds its watermark through each backlog and rebuild.
//! - A reader that takes its event time from another column shifts claims by the smallest recent
//!   difference between that column and the record timestamp.
//! - A reader passes an idle writer by a `barrier`. A flag would be stale after a pause.
//!
//! A reader looks for writers at each assignment, at a topic's first record after a silence, and
//! periodically while it has input or waits.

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
pub type StoredWriters = Arc<dyn Fn() -> Arc<[StoredWriter]> + Send + Sync>;
