//! A task's state as a sender and as a receiver in the `exchange` protocol.

use super::hold::{Hold, NO_HOLD};
use crate::engine::inbox::QueueItem;
use crate::engine::queued_rows::QueuedRows;
use crate::engine::repartition::{CommitId, RepartitionHeader};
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
    /// The lowest `Hold::upstream` since the last commit.
    pub lowest_hold: Option<i64>,
    /// That of the last commit's rows, if it is below the holds of the markers around them. The
    /// rows that it has delayed would otherwise be late at their receivers.
    pub dip: Option<i64>,
    /// Watermark, stamp and size of the chunks that may still wait at their receivers.
    pub ahead: VecDeque<(i64, i64, usize)>,
}

impl RepartitionSender {
    pub fn next_commit(&self) -> CommitId {
        CommitId { sequence: self.commit.sequence.saturating_add(1), ..self.commit }
    }

    /// Assigns the rows that were written to the commit of this marker. It also covers those of an
    /// earlier commit whose marker is still due.
    pub fn prepare(&mut self, marker: RepartitionHeader) {
        if let Some(last) = self.marker {
            debug_assert!(marker.watermark >= last.watermark, "a sender's watermark never falls");
            debug_assert!(marker.commit >= last.commit, "a sender's commits are ordered");
        }

        let written = self.marker.filter(|_| !self.marker_due);
        let announced =
            written.map_or(NO_HOLD, |last| last.hold.upstream).min(marker.hold.upstream);
        let unsent = self.marker.filter(|_| self.marker_due);
        let lowest = [
            self.lowest_hold.take().filter(|_| self.uncommitted_rows > 0),
            unsent.map(|unsent| self.dip.unwrap_or(unsent.hold.upstream)),
        ];
        self.dip = lowest.into_iter().flatten().min().filter(|time| *time < announced);
        (self.commit, self.marker) = (marker.commit, Some(marker));
        (self.marker_due, self.uncommitted_rows) = (true, 0);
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
