//! The states of unfinished records, and an index of them by state and deadline.

use super::partition::WriteTicket;
use super::range_map::RangeIndex;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Unfinished {
    pub state: State,
    pub delivery_count: i16,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    /// The leader has not looked at these offsets. The last such range has no end.
    Unread,
    Available,
    Acquired {
        member: Arc<str>,
        until_mono_ms: i64,
    },
    BackingOff {
        until_mono_ms: i64,
    },
    Delayed {
        until_wall_ms: i64,
    },
    /// The dead letter is due once `write` is durable.
    Archiving {
        reason: Option<Arc<str>>,
        write: WriteTicket,
    },
}

impl Unfinished {
    pub const UNREAD: Self = Self { state: State::Unread, delivery_count: 0 };
    pub const DUE: Self = Self { state: State::Available, delivery_count: 0 };

    pub fn is_locked_by(&self, id: &str) -> bool {
        matches!(&self.state, State::Acquired { member, .. } if **member == *id)
    }

    pub fn is_unread(&self) -> bool {
        self.state == State::Unread
    }
}

#[derive(Default)]
pub(super) struct StateIndex {
    pub unread: Ranges,
    pub available: Ranges,
    pub acquired: Ranges,
    pub backing_off: Ranges,
    pub delayed: Ranges,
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

    pub fn deadline(&self) -> Option<i64> {
        self.ordered.first().map(|first| first.0)
    }

    pub fn first_due(&self, now_ms: i64) -> Option<Range<i64>> {
        self.ordered.first().filter(|first| first.0 <= now_ms).map(|first| first.1..first.2)
    }
}

impl StateIndex {
    fn of(&mut self, state: &State) -> (&mut Ranges, i64) {
        match *state {
            State::Unread => (&mut self.unread, 0),
            State::Available => (&mut self.available, 0),
            State::Acquired { until_mono_ms, .. } => (&mut self.acquired, until_mono_ms),
            State::BackingOff { until_mono_ms } => (&mut self.backing_off, until_mono_ms),
            State::Delayed { until_wall_ms } => (&mut self.delayed, until_wall_ms),
            State::Archiving { write, .. } => (&mut self.archiving, write.0),
        }
    }
}

impl RangeIndex<Unfinished> for StateIndex {
    fn added(&mut self, Range { start, end }: Range<i64>, value: &Unfinished) {
        let (ranges, deadline) = self.of(&value.state);
        ranges.ordered.insert((deadline, start, end));
        ranges.offsets += end - start;
        self.offsets += end - start;
    }

    fn removed(&mut self, Range { start, end }: Range<i64>, value: &Unfinished) {
        let (ranges, deadline) = self.of(&value.state);
        let indexed = ranges.ordered.remove(&(deadline, start, end));
        debug_assert!(indexed, "offsets {start}..{end} are missing from the index");
        ranges.offsets -= end - start;
        self.offsets -= end - start;
    }
}
