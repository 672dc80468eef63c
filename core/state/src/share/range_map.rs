//! An interval map over offsets. Adjacent ranges with equal values are merged.

use std::collections::BTreeMap;
use std::ops::Range;

/// A secondary index, which sees every range enter and leave the map.
pub(super) trait RangeIndex<V>: Default {
    fn added(&mut self, _offsets: Range<i64>, _value: &V) {}
    fn removed(&mut self, _offsets: Range<i64>, _value: &V) {}
}

impl<V> RangeIndex<V> for () {}

pub(super) struct RangeMap<V, I = ()> {
    /// Each range's start and value, by its exclusive end.
    ranges: BTreeMap<i64, (i64, V)>,
    pub index: I,
}

impl<V, I: Default> Default for RangeMap<V, I> {
    fn default() -> Self {
        Self { ranges: BTreeMap::new(), index: I::default() }
    }
}

impl<V: Clone + PartialEq, I: RangeIndex<V>> RangeMap<V, I> {
    pub fn iter(&self) -> impl Iterator<Item = (Range<i64>, &V)> {
        self.ranges.iter().map(|(end, (start, value))| (*start..*end, value))
    }

    /// The entries that overlap `offsets`, clipped to it.
    pub fn within(&self, offsets: Range<i64>) -> impl Iterator<Item = (Range<i64>, &V)> {
        let clip = move |start: i64, end: i64| start.max(offsets.start)..end.min(offsets.end);
        self.ranges
            .range(offsets.start.saturating_add(1)..)
            .map(move |(end, (start, value))| (clip(*start, *end), value))
            .take_while(|(range, _)| !range.is_empty())
    }

    /// Takes the first matching entry, and all before it, off the front of `cursor`. Unlike an
    /// iterator, this lets the caller change the map between entries.
    pub fn next_in(
        &self,
        cursor: &mut Range<i64>,
        matches: impl Fn(&V) -> bool,
    ) -> Option<(Range<i64>, V)> {
        let (range, value) = self.within(cursor.clone()).find(|(_, value)| matches(value))?;
        cursor.start = range.end;
        Some((range, value.clone()))
    }

    pub fn set(&mut self, mut offsets: Range<i64>, value: V) {
        if offsets.is_empty() {
            return;
        }
        self.clear(offsets.clone());
        if self.ranges.get(&offsets.start).is_some_and(|(_, previous)| *previous == value) {
            offsets.start = self.remove(offsets.start).0;
        }
        if let Some((&end, (start, next))) = self.ranges.range(offsets.end..).next()
            && *start == offsets.end
            && *next == value
        {
            self.remove(end);
            offsets.end = end;
        }
        self.insert(offsets, value);
    }

    pub fn clear(&mut self, mut offsets: Range<i64>) {
        while !offsets.is_empty()
            && let Some((&end, &(start, _))) = self.ranges.range(offsets.start + 1..).next()
            && start < offsets.end
        {
            let (_, value) = self.remove(end);
            if start < offsets.start {
                self.insert(start..offsets.start, value.clone());
            }
            if offsets.end < end {
                self.insert(offsets.end..end, value);
            }
            offsets.start = end;
        }
    }

    fn insert(&mut self, offsets: Range<i64>, value: V) {
        self.index.added(offsets.clone(), &value);
        self.ranges.insert(offsets.end, (offsets.start, value));
    }

    fn remove(&mut self, end: i64) -> (i64, V) {
        let (start, value) = self.ranges.remove(&end).expect("the caller found this range");
        self.index.removed(start..end, &value);
        (start, value)
    }
}
