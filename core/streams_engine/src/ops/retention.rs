//! Retention of closed windows for interactive queries.
//!
//! Windows are evicted by age or by count. A restore applies the same age limit. Eviction by count
//! raises `since`, which is committed, so that a restore never loads part of a window.

use crate::limits::PAST_MS;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(crate) struct WindowRetention {
    max: usize,
    /// The number of retained results.
    pub count: usize,
    /// Earlier windows have been evicted. Each operator defines which window bound it compares.
    pub since: i64,
}
impl WindowRetention {
    pub fn new(max: usize) -> WindowRetention {
        WindowRetention { max, count: 0, since: i64::MIN }
    }
    /// How long a window of this size is retained after it closes.
    pub fn retention_ms(&self, size_ms: i64) -> i64 {
        if self.max == 0 { 0 } else { size_ms.max(PAST_MS) }
    }
    pub fn over_capacity(&self) -> bool {
        self.count > self.max
    }
    pub fn clear(&mut self) {
        (self.count, self.since) = (0, i64::MIN);
    }
}

/// A window of one group: the group, its start and its end.
type WindowKey = (u32, i64, i64);

/// The slots of closed session or sliding windows, whose bounds differ per group.
pub(crate) struct ClosedWindows {
    slots: BTreeMap<WindowKey, u32>,
    by_end: BTreeSet<(i64, u32)>,
    pub retention: WindowRetention,
}
impl ClosedWindows {
    pub fn new(max: usize) -> ClosedWindows {
        ClosedWindows {
            slots: BTreeMap::new(),
            by_end: BTreeSet::new(),
            retention: WindowRetention::new(max),
        }
    }
    pub fn insert(&mut self, window: WindowKey, slot: u32) {
        self.slots.insert(window, slot);
        self.by_end.insert((window.2, slot));
        self.retention.count += 1;
    }
    pub fn remove(&mut self, window: WindowKey, slot: u32) {
        self.slots.remove(&window);
        self.by_end.remove(&(window.2, slot));
        self.retention.count -= 1;
    }
    pub fn get(&self, window: WindowKey) -> Option<u32> {
        self.slots.get(&window).copied()
    }
    /// The end and the slot of the one that ended first.
    pub fn oldest(&self) -> Option<(i64, u32)> {
        self.by_end.first().copied()
    }
    /// The slots of a group's windows, earliest first.
    pub fn of_group(&self, group: u32) -> impl Iterator<Item = u32> + '_ {
        let all = (group, i64::MIN, i64::MIN)..=(group, i64::MAX, i64::MAX);
        self.slots.range(all).map(|(_, slot)| *slot)
    }
    pub fn bytes(&self) -> usize {
        self.slots.len() * 88
    }
    pub fn clear(&mut self) {
        self.slots.clear();
        self.by_end.clear();
        self.retention.clear();
    }
}
