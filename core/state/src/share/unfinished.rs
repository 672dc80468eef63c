//! The states of unfinished records, and an index of them by state and deadline.

use super::attempts::Attempts;
use super::range_map::RangeIndex;
use super::state_batch::Holder;
use super::stored::WriteTicket;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Unfinished {
    pub state: State,
    pub attempts: Attempts,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    /// The leader has not looked at these offsets. The last such range has no end.
    Unread,
    Available,
    Acquired(Lock),
    /// The dead letter is due once `write` is durable.
    Archiving {
        reason: Option<Arc<str>>,
        write: WriteTicket,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Lock {
    pub holder: Holder,
    pub until_mono_ms: i64,
    /// The holder has not renewed the lock since a disconnect or a load.
    pub awaits_reclaim: bool,
}

impl Unfinished {
    pub const UNREAD: Self = Self { state: State::Unread, attempts: Attempts::NONE };

    /// Whether the next delivery must run alone.
    pub fn is_suspect(&self) -> bool {
        self.attempts.interrupted().suspect
    }

    pub fn is_unread(&self) -> bool {
        self.state == State::Unread
    }
}

#[derive(Default)]
pub(super) struct StateIndex {
    pub unread: Ranges,
    /// Without `suspects`.
    pub available: Ranges,
    pub suspects: Ranges,
    pub acquired: Ranges,
    pub archiving: Ranges,
    /// In all states.
    pub offsets: i64,
}

/// The ranges in one state.
#[derive(Default)]
pub(super) struct Ranges {
    /// Deadline, start and end.
    ordered: BTreeSet<(i64, i64, i64)>,
    pub offsets: i64,
}

impl Ranges {
    pub fn len(&self) -> usize {
        self.ordered.len()
    }

    /// By deadline, and then by offset.
    pub fn iter(&self) -> impl Iterator<Item = Range<i64>> {
        self.ordered.iter().map(|(_, start, end)| *start..*end)
    }

    pub fn start(&self) -> Option<i64> {
        self.ordered.first().map(|first| first.1)
    }

    /// Only for a state without deadlines.
    pub fn overlaps(&self, offsets: &Range<i64>) -> bool {
        let last = self.ordered.range(..(0, offsets.end, 0)).next_back();
        last.is_some_and(|last| last.2 > offsets.start)
    }

    pub fn deadline(&self) -> Option<i64> {
        self.ordered.first().map(|first| first.0)
    }

    pub fn first_due(&self, now_ms: i64) -> Option<Range<i64>> {
        self.ordered.first().filter(|first| first.0 <= now_ms).map(|first| first.1..first.2)
    }
}

impl StateIndex {
    fn of(&mut self, record: &Unfinished) -> (&mut Ranges, i64) {
        match record.state {
            State::Unread => (&mut self.unread, 0),
            State::Available if record.is_suspect() => (&mut self.suspects, 0),
            State::Available => (&mut self.available, 0),
            State::Acquired(Lock { until_mono_ms, .. }) => (&mut self.acquired, until_mono_ms),
            State::Archiving { write, .. } => (&mut self.archiving, write.0),
        }
    }
}

impl RangeIndex<Unfinished> for StateIndex {
    fn added(&mut self, Range { start, end }: Range<i64>, value: &Unfinished) {
        let (ranges, deadline) = self.of(value);
        ranges.ordered.insert((deadline, start, end));
        ranges.offsets += end - start;
        self.offsets += end - start;
    }

    fn removed(&mut self, Range { start, end }: Range<i64>, value: &Unfinished) {
        let (ranges, deadline) = self.of(value);
        let indexed = ranges.ordered.remove(&(deadline, start, end));
        debug_assert!(indexed, "offsets {start}..{end} are missing from the index");
        ranges.offsets -= end - start;
        self.offsets -= end - start;
    }
}
