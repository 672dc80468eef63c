//! A task's state as a sender and as a receiver in the `exchange` protocol.

use super::holds::Hold;
use super::inbox::QueueItem;
use super::queued_rows::QueuedRows;
use super::repartition::{CommitId, RepartitionHeader};
use std::collections::VecDeque;

/// One task's side of a repartition that it writes.
#[derive(Default)]
pub(super) struct RepartitionSender {
    /// The last commit that was attempted.
    pub commit: CommitId,
    /// The rows that it has written since then.
    pub uncommitted_rows: usize,
    /// The marker of that commit, and whether it is still to be written.
    pub marker: Option<RepartitionHeader>,
    pub marker_due: bool,
    /// The hold for its next marker.
    pub hold: Hold,
    /// Watermark, stamp and size of the chunks that may still wait at their receivers.
    pub ahead: VecDeque<(i64, i64, usize)>,
}

impl RepartitionSender {
    pub fn next_commit(&self) -> CommitId {
        CommitId { sequence: self.commit.sequence.saturating_add(1), ..self.commit }
    }
}

/// Rows of one sender that have no marker yet.
#[derive(Default)]
pub(super) struct UncommittedRows {
    pub epoch: i64,
    pub items: Vec<(CommitId, QueueItem)>,
}

/// Rows on their way to one partition of a repartition.
pub(super) struct OutboundRows {
    pub node: usize,
    pub partition: i32,
    pub rows: QueuedRows,
    /// The sender's watermark before them.
    pub watermark: i64,
    pub resumes: bool,
}
