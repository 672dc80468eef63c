//! Compares a copy with its source, in memory that does not grow with their size. No I/O.
//!
//! The events from one source partition to one target partition are a *route*. A route keeps its
//! order, and a key determines it, so an unfinished copy has a prefix of each route. A count and a
//! running hash identify that prefix.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use wellhead_base::env::Rng;
use wellhead_client::partitioner::Partitioner;
use wellhead_record::ERASURE_HEADER;

/// Approximates a record's framing and a header's, so that small events fill a transaction too.
const OVERHEAD_BYTES: usize = 32;

#[derive(Clone, Default)]
pub struct Event {
    pub offset: i64,
    pub timestamp_ms: i64,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

impl Event {
    /// The broker writes such a record when a key is erased. No producer may.
    pub fn is_erasure_marker(&self) -> bool {
        self.value.is_none() && self.headers.iter().any(|(name, _)| name == ERASURE_HEADER)
    }

    pub fn bytes(&self) -> usize {
        let len = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers = self.headers.iter().map(|(name, v)| OVERHEAD_BYTES + name.len() + len(v));
        OVERHEAD_BYTES + len(&self.key) + len(&self.value) + headers.sum::<usize>()
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Route {
    pub source: i32,
    pub target: i32,
}

/// Where the keys are in both topics. A record without a key keeps its partition.
pub struct Placement {
    pub partitioner: Partitioner,
    pub source_partitions: u32,
    pub target_partitions: u32,
}

impl Placement {
    pub fn route_from(&self, source: i32, event: &Event) -> Route {
        Route { source, target: self.partition(event, self.target_partitions).unwrap_or(source) }
    }

    pub fn route_into(&self, target: i32, event: &Event) -> Route {
        Route { source: self.partition(event, self.source_partitions).unwrap_or(target), target }
    }

    fn partition(&self, event: &Event, count: u32) -> Option<i32> {
        self.partitioner.choose(Some(event.key.as_deref()?), count, &mut Rng::seeded(0))
    }
}

#[derive(Default)]
struct Tally {
    count: u64,
    hash: DefaultHasher,
}

impl PartialEq for Tally {
    fn eq(&self, other: &Self) -> bool {
        self.count == other.count && self.hash.finish() == other.hash.finish()
    }
}

/// The events of each route.
#[derive(Default, PartialEq)]
pub struct Ledger(HashMap<Route, Tally>);

impl Ledger {
    pub fn add(&mut self, route: Route, event: &Event) {
        let tally = self.0.entry(route).or_default();
        tally.count += 1;
        (event.timestamp_ms, &event.key, &event.value, &event.headers).hash(&mut tally.hash);
    }

    pub fn len(&self) -> u64 {
        self.0.values().map(|tally| tally.count).sum()
    }

    pub fn counts(&self) -> HashMap<Route, u64> {
        self.0.iter().map(|(route, tally)| (*route, tally.count)).collect()
    }
}

/// Builds the source's ledger, and checks that it passes through each route of the target's.
pub struct Comparison<'a> {
    target: &'a Ledger,
    source: Ledger,
    matched_routes: usize,
}

impl<'a> Comparison<'a> {
    pub fn new(target: &'a Ledger) -> Self {
        Self { target, source: Ledger::default(), matched_routes: 0 }
    }

    pub fn add(&mut self, route: Route, event: &Event) {
        self.source.add(route, event);
        self.matched_routes += usize::from(self.source.0.get(&route) == self.target.0.get(&route));
    }

    /// The source's ledger, or None if the target has anything but prefixes of its routes.
    pub fn finish(self) -> Option<Ledger> {
        (self.matched_routes == self.target.0.len()).then_some(self.source)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each event is its key and its value. The key `a` has its own route.
    fn is_prefix(target: &[&str], source: &[&str]) -> bool {
        let event = |text: &str| {
            let (key, value) = text.split_at(1);
            let route = Route { source: 0, target: i32::from(key == "a") };
            (route, Event { key: Some(key.into()), value: Some(value.into()), ..Event::default() })
        };
        let mut ledger = Ledger::default();
        for (route, event) in target.iter().map(|text| event(text)) {
            ledger.add(route, &event);
        }
        let mut comparison = Comparison::new(&ledger);
        for (route, event) in source.iter().map(|text| event(text)) {
            comparison.add(route, &event);
        }
        comparison.finish().is_some()
    }

    #[test]
    fn a_target_may_have_only_prefixes_of_the_routes() {
        let source = ["a1", "b1", "c1", "a2", "b2"];
        for target in [&[][..], &["b1"], &["a1", "a2"], &["b1", "c1", "a1"], &source] {
            assert!(is_prefix(target, &source), "{target:?}");
        }
        for target in [&["a2"][..], &["c1", "b1"], &["a1", "a1"], &["a1", "a2", "a3"], &["d1"]] {
            assert!(!is_prefix(target, &source), "{target:?}");
        }
    }

    #[test]
    fn a_copied_key_that_the_source_withholds_is_a_difference() {
        assert!(!is_prefix(&["b1", "c1"], &["c1", "c2"]));
        assert!(!is_prefix(&["a1", "b1"], &["b1"]));
    }

    #[test]
    fn only_a_null_value_with_the_header_is_an_erasure_marker() {
        let marker = Event { headers: vec![(ERASURE_HEADER.into(), None)], ..Event::default() };
        assert!(marker.is_erasure_marker());
        assert!(!Event { value: Some(Vec::new()), ..marker }.is_erasure_marker());
        assert!(!Event::default().is_erasure_marker());
    }
}
