//! How long closed windows are kept for those who ask.
//!
//! Owns: the span, the greatest number, and the point from which on everything is there. An
//! operator drops a window for its age, which whoever reads the changelog later does as well; or as
//! there are too many, and then it says so by `since`, so that a restart does not bring back half a
//! window.

use crate::limits::PAST_MS;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(crate) struct Past {
    max: usize,
    /// Results that are kept.
    pub count: usize,
    /// Windows before it are not there any more. What is compared with it is the operator's matter.
    pub since: i64,
}
impl Past {
    pub fn new(max: usize) -> Past {
        Past { max, count: 0, since: i64::MIN }
    }
    /// How long a window that lasts `lasts` stays behind its end, milliseconds.
    pub fn span(&self, lasts: i64) -> i64 {
        if self.max == 0 { 0 } else { lasts.max(PAST_MS) }
    }
    pub fn too_many(&self) -> bool {
        self.count > self.max
    }
    pub fn clear(&mut self) {
        (self.count, self.since) = (0, i64::MIN);
    }
}

/// A window of one group: the group, its start and its end.
type Window = (u32, i64, i64);

/// The slots of closed windows where each group has windows of its own: sessions, sliding windows.
pub(crate) struct Closed {
    slots: BTreeMap<Window, u32>,
    /// The same by their ends.
    ages: BTreeSet<(i64, u32)>,
    pub kept: Past,
}
impl Closed {
    pub fn new(max: usize) -> Closed {
        Closed { slots: BTreeMap::new(), ages: BTreeSet::new(), kept: Past::new(max) }
    }
    pub fn insert(&mut self, window: Window, slot: u32) {
        self.slots.insert(window, slot);
        self.ages.insert((window.2, slot));
        self.kept.count += 1;
    }
    pub fn remove(&mut self, window: Window, slot: u32) {
        self.slots.remove(&window);
        self.ages.remove(&(window.2, slot));
        self.kept.count -= 1;
    }
    pub fn get(&self, window: Window) -> Option<u32> {
        self.slots.get(&window).copied()
    }
    /// The end and the slot of the one that ended first.
    pub fn oldest(&self) -> Option<(i64, u32)> {
        self.ages.first().copied()
    }
    /// The starts and the slots of a group's windows, earliest first.
    pub fn of(&self, group: u32) -> impl Iterator<Item = (i64, u32)> + '_ {
        let all = (group, i64::MIN, i64::MIN)..=(group, i64::MAX, i64::MAX);
        self.slots.range(all).map(|((_, start, _), slot)| (*start, *slot))
    }
    pub fn bytes(&self) -> usize {
        self.slots.len() * 60
    }
    pub fn clear(&mut self) {
        self.slots.clear();
        self.ages.clear();
        self.kept.clear();
    }
}
