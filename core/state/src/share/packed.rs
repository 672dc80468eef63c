//! An interval map of [`StateBatch`] values that takes a few bytes per range.
//!
//! Ranges are delta-encoded in pages, which are indexed by offset and by earliest due time. An
//! operation decodes only the pages that it changes.

use super::packed_format::{Decoder, Encoder};
use super::state_batch::{StateBatch, StateRange};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

const PAGE_RANGES_MAX: usize = 128;
/// A smaller page joins its predecessor.
const PAGE_RANGES_MIN: usize = PAGE_RANGES_MAX / 4;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PackedRanges {
    /// By the exclusive end of their last range.
    pages: BTreeMap<i64, Page>,
    /// Each page's earliest due time and end.
    by_due: BTreeSet<(i64, i64)>,
    offsets: i64,
    bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Page {
    start: i64,
    due_ms: i64,
    offsets: i64,
    encoded: Arc<[u8]>,
}

/// Whether a stored value stays when the second one is merged over it.
pub(super) type Precedence = fn(&StateBatch, &StateBatch) -> bool;

impl PackedRanges {
    pub(super) fn offsets(&self) -> i64 {
        self.offsets
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn start(&self) -> Option<i64> {
        self.pages.first_key_value().map(|(_, page)| page.start)
    }

    pub(super) fn end(&self) -> Option<i64> {
        self.pages.last_key_value().map(|(end, _)| *end)
    }

    pub(super) fn deadline(&self) -> Option<i64> {
        self.by_due.first().map(|first| first.0)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = StateRange> {
        self.pages.values().flat_map(Page::ranges)
    }

    /// The ranges that overlap `offsets`, clipped to it.
    pub(super) fn within(&self, offsets: Range<i64>) -> impl Iterator<Item = Range<i64>> {
        let ranges = self.pages_in(offsets.clone()).flat_map(|(_, page)| page.ranges());
        ranges.map(move |(range, _)| clip(&range, &offsets)).filter(|range| !range.is_empty())
    }

    pub(super) fn insert(&mut self, ranges: Vec<StateRange>) {
        self.merge(&mut ranges.into_iter(), |_, _| false);
    }

    /// Sets the ranges, except where the stored value `stays`. Ascending order is fastest.
    pub(super) fn merge(
        &mut self,
        ranges: &mut dyn Iterator<Item = StateRange>,
        stays: Precedence,
    ) {
        let mut next = ranges.next();
        while let Some(mut position) = next.as_ref().map(|(offsets, _)| offsets.start) {
            let mut later = self.pages.range(position + 1..);
            let page = later.next().map(|(end, _)| *end).or(self.end());
            let limit = later.next().map_or(i64::MAX, |(_, page)| page.start);
            let mut stored = page.map_or_else(VecDeque::new, |end| self.unpack(end).into());
            let mut merged = Vec::new();
            while merged.len() < 16 * PAGE_RANGES_MAX
                && let Some((offsets, value)) =
                    next.take_if(|(offsets, _)| (position..limit).contains(&offsets.start))
            {
                position = offsets.end.min(limit);
                overlay(&mut stored, &mut merged, offsets.start..position, &value, stays);
                next = if limit < offsets.end {
                    Some((limit..offsets.end, value))
                } else {
                    ranges.next()
                };
            }
            stored.into_iter().for_each(|range| append(&mut merged, range));
            self.pack(merged);
        }
    }

    /// Removes and returns the matching ranges within `offsets`.
    pub(super) fn take(
        &mut self,
        mut offsets: Range<i64>,
        matches: &dyn Fn(&StateBatch) -> bool,
    ) -> Vec<StateRange> {
        let mut taken = Vec::new();
        while let Some(end) = self.first_page_in(offsets.clone()) {
            let mut kept = Vec::new();
            for (range, value) in self.unpack(end) {
                let overlap = clip(&range, &offsets);
                if overlap.is_empty() || !matches(&value) {
                    kept.push((range, value));
                    continue;
                }
                append(&mut kept, (range.start..overlap.start, value.clone()));
                append(&mut kept, (overlap.end..range.end, value.clone()));
                taken.push((overlap, value));
            }
            self.pack(kept);
            offsets.start = end;
        }
        taken
    }

    /// Takes the due ranges of the page with the earliest due time.
    pub(super) fn take_due(&mut self, now_ms: i64) -> Option<Vec<StateRange>> {
        let &(_, end) = self.by_due.first().filter(|first| first.0 <= now_ms)?;
        Some(self.take(self.pages[&end].start..end, &|value| value.due_ms <= now_ms))
    }

    /// Takes the first page's ranges, up to `distance` from its start.
    pub(super) fn take_first(&mut self, distance: i64) -> Option<Vec<StateRange>> {
        let (&end, &Page { start, .. }) = self.pages.first_key_value()?;
        Some(self.take(start..end.min(start.saturating_add(distance)), &|_| true))
    }

    pub(super) fn clear(&mut self, mut offsets: Range<i64>) {
        while let Some(end) = self.first_page_in(offsets.clone()) {
            self.take(offsets.start..end.min(offsets.end), &|_| true);
            offsets.start = end;
        }
    }

    fn pages_in(&self, offsets: Range<i64>) -> impl Iterator<Item = (&i64, &Page)> {
        let later = self.pages.range(offsets.start.saturating_add(1)..);
        later.take_while(move |(_, page)| page.start.max(offsets.start) < offsets.end)
    }

    fn first_page_in(&self, offsets: Range<i64>) -> Option<i64> {
        self.pages_in(offsets).next().map(|(end, _)| *end)
    }

    /// Removes a page, and returns its ranges.
    fn unpack(&mut self, end: i64) -> Vec<StateRange> {
        let page = self.pages.remove(&end).expect("the caller found this page");
        self.by_due.remove(&(page.due_ms, end));
        self.offsets -= page.offsets;
        self.bytes -= page.encoded.len();
        page.ranges().collect()
    }

    /// Adds ascending ranges whose span overlaps no page.
    fn pack(&mut self, mut ranges: Vec<StateRange>) {
        let Some((first, _)) = ranges.first() else { return };
        if ranges.len() < PAGE_RANGES_MIN
            && let Some((&previous, _)) = self.pages.range(..=first.start).next_back()
        {
            let small = std::mem::replace(&mut ranges, self.unpack(previous));
            small.into_iter().for_each(|range| append(&mut ranges, range));
        }
        let page_count = ranges.len().div_ceil(PAGE_RANGES_MAX);
        for ranges in ranges.chunks(ranges.len().div_ceil(page_count)) {
            let (mut encoder, mut due_ms, mut offsets) = (Encoder::default(), i64::MAX, 0);
            for range in ranges {
                encoder.push(range);
                due_ms = due_ms.min(range.1.due_ms);
                offsets += range.0.end - range.0.start;
            }
            let (start, end) = (ranges[0].0.start, ranges[ranges.len() - 1].0.end);
            let page = Page { start, due_ms, offsets, encoded: encoder.as_slice().into() };
            self.by_due.insert((due_ms, end));
            self.offsets += offsets;
            self.bytes += page.encoded.len();
            self.pages.insert(end, page);
        }
    }
}

impl Page {
    fn ranges(&self) -> impl Iterator<Item = StateRange> {
        Decoder::new(&self.encoded).map(|range| range.expect("`pack` encoded this page"))
    }
}

/// Moves everything before the end of `offsets` from `stored` to `merged`, with `value` over it.
fn overlay(
    stored: &mut VecDeque<StateRange>,
    merged: &mut Vec<StateRange>,
    mut offsets: Range<i64>,
    value: &StateBatch,
    stays: Precedence,
) {
    while let Some((range, old)) = stored.pop_front_if(|(range, _)| range.start < offsets.end) {
        if range.end > offsets.end {
            stored.push_front((offsets.end..range.end, old.clone()));
        }
        if stays(&old, value) {
            append(merged, (offsets.start..range.start, value.clone()));
            offsets.start = range.end.clamp(offsets.start, offsets.end);
        }
        append(merged, (range.start..range.end.min(offsets.start), old));
    }
    append(merged, (offsets, value.clone()));
}

/// Ignores an empty range, and joins adjacent ones with equal values.
pub(super) fn append(ranges: &mut Vec<StateRange>, (offsets, value): StateRange) {
    match ranges.last_mut() {
        _ if offsets.is_empty() => {}
        Some(last) if last.0.end == offsets.start && last.1 == value => last.0.end = offsets.end,
        _ => ranges.push((offsets, value)),
    }
}

fn clip(range: &Range<i64>, to: &Range<i64>) -> Range<i64> {
    range.start.max(to.start)..range.end.min(to.end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::env::Rng;

    fn due_times(ranges: impl IntoIterator<Item = StateRange>) -> Vec<(i64, i64)> {
        ranges.into_iter().flat_map(|(range, v)| range.map(move |o| (o, v.due_ms))).collect()
    }

    #[test]
    fn random_operations_match_a_map_of_single_offsets() {
        let (mut packed, mut model) = (PackedRanges::default(), BTreeMap::new());
        let (mut rng, mut pages_max) = (Rng::seeded(1), 0);
        let mut below = |bound| rng.below(bound) as i64;
        for _ in 0..150 {
            let mut ranges = Vec::new();
            for _ in 0..below(120) {
                let (start, len) = (below(1_500), if below(200) == 0 { 600 } else { 1 + below(3) });
                ranges.push((start..start + len, StateBatch::due_at(below(9))));
            }
            ranges.sort_by_key(|range| range.0.start / 10);
            for (offset, due_ms) in due_times(ranges.clone()) {
                let old = model.entry(offset).or_insert(due_ms);
                *old = if *old == due_ms + 1 { *old } else { due_ms };
            }
            packed.merge(&mut ranges.into_iter(), |old, new| old.due_ms == new.due_ms + 1);

            let (start, now_ms) = (below(1_500), below(8) - 6);
            let cleared = start..start + below(200);
            let within = packed.within(cleared.clone()).flatten();
            assert!(within.eq(model.range(cleared.clone()).map(|entry| *entry.0)));
            packed.clear(cleared.clone());
            model.retain(|offset, _| !cleared.contains(offset));
            for (offset, due_ms) in due_times(packed.take_due(now_ms).unwrap_or_default()) {
                assert!(model.remove(&offset) == Some(due_ms) && due_ms <= now_ms);
            }
            assert_eq!(due_times(packed.iter()), Vec::from_iter(model.clone()));
            assert_eq!(packed.offsets(), model.len() as i64);
            assert_eq!(packed.deadline(), model.values().min().copied());
            pages_max = pages_max.max(packed.pages.len());
        }
        assert!((4..20).contains(&pages_max), "{pages_max}");
    }
}
