//! The read position of a source partition, relative to the end offsets that `progress` probes.

use super::hold::{NEVER, NO_HOLD};
use crate::engine::inbox::QueueItem;
use std::collections::VecDeque;

/// The most probes that a partition remembers.
const PROBES_MAX: usize = 64;

/// An end offset, with the last stamp at which it was probed.
struct EndOffsetProbe {
    end: i64,
    last: i64,
    /// The greatest event time that had been queued from any partition by then.
    frontier: i64,
    /// The stamp at which the first of its records was read.
    read_at: Option<i64>,
}

/// How many records a range of a table's partition had when it was first read. Offsets alone cannot
/// tell compaction from transaction markers.
#[derive(Clone, Copy, Default)]
pub struct ReadRecords {
    pub start: i64,
    pub end: i64,
    pub count: i64,
}

pub(super) struct SourceProgress {
    pub next_offset: i64,
    unreached: VecDeque<EndOffsetProbe>,
    pub fed_ms: Option<i64>,
    /// The end offset of the first probe. Later records are live.
    pub backlog_end: Option<i64>,
    /// Set while the partition is live: when a probe may find it idle.
    pub idle_at_ms: Option<i64>,
    /// The greatest event time of its own rows, without the skewed ones of `clock_skew`.
    pub max_time: i64,
    /// Its last row is skewed.
    pub ends_skewed: bool,
    /// In a replay: the commit has taken the rows beyond this time for skewed.
    pub skewed_after: i64,
    /// A replay stops event time where the replayed commit has held it.
    pub replay_hold: i64,
    /// Of a joined table.
    pub read: ReadRecords,
    /// See `lookups`.
    pub deferred: VecDeque<QueueItem>,
}

impl Default for SourceProgress {
    fn default() -> SourceProgress {
        SourceProgress {
            next_offset: 0,
            unreached: VecDeque::new(),
            fed_ms: None,
            backlog_end: None,
            idle_at_ms: None,
            max_time: NEVER,
            ends_skewed: false,
            skewed_after: i64::MAX,
            replay_hold: NO_HOLD,
            read: ReadRecords::default(),
            deferred: VecDeque::new(),
        }
    }
}

impl SourceProgress {
    /// Records the end offset that was listed at `stamp`.
    pub fn record_probe(&mut self, end: i64, stamp: i64, frontier: i64, now_ms: i64) {
        self.fed_ms.get_or_insert(now_ms);
        self.backlog_end.get_or_insert(end);
        self.unreached.retain(|probe| probe.end <= end);
        self.unreached.truncate(PROBES_MAX);
        match self.unreached.back_mut() {
            Some(probe) if probe.end == end => (probe.last, probe.frontier) = (stamp, frontier),
            _ => self.unreached.push_back(EndOffsetProbe {
                end,
                last: stamp,
                frontier,
                read_at: None,
            }),
        }
    }

    /// Removes the oldest probe if its end offset has been reached, and returns its last stamp and
    /// its frontier.
    pub fn pop_reached(&mut self) -> Option<(i64, i64)> {
        self.unreached.front().filter(|probe| probe.end <= self.next_offset)?;
        self.unreached.pop_front().map(|probe| (probe.last, probe.frontier))
    }

    /// Of a joined table: the first offset of its backlog that no record or position has passed.
    pub fn unread_backlog(&self) -> Option<i64> {
        Some(self.next_offset.max(self.read.end)).filter(|next| Some(*next) < self.backlog_end)
    }

    pub fn has_unread(&self) -> bool {
        !self.unreached.is_empty()
    }

    /// A stamp by which the record that is read at `now` had been written. The records of one probe
    /// share it, so a backlog waits for the other processes only once. The probe's own stamp would
    /// be too early: it precedes the listing, which can include records written in between.
    pub fn known_since(&mut self, offset: i64, now: i64) -> i64 {
        let probe = self.unreached.iter_mut().find(|probe| offset < probe.end);
        probe.map_or(now, |probe| *probe.read_at.get_or_insert(now))
    }
}
