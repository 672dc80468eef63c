//! A committed offset, as a group keeps it and the log stores it.

use std::sync::Arc;
use wellhead_base::TopicId;

/// An offset as it was committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetAndMetadata {
    pub offset: i64,
    /// Of the last consumed record; -1 where the client did not say.
    pub leader_epoch: i32,
    pub metadata: Arc<str>,
    /// Wall clock, milliseconds.
    pub commit_ms: i64,
    /// Set by clients of old versions that ask for their own retention.
    pub expire_ms: Option<i64>,
    /// The topic it belongs to; zero where it was not known.
    pub topic_id: TopicId,
}
