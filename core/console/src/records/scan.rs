//! Reads ranges of a topic's offsets, through the key index where it can.

use crate::offsets::{self, Position};
use crate::request::Request;
use crate::session::TIMEOUT;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_client::bounded_read::{EarlyEof, OffsetRanges, RangeReader};
use wellhead_client::{RecordSet, TopicPartition};
use wellhead_streams::run::selection::KeyLookup;

const POLL_RECORDS: usize = 4_096;

/// Offset ranges by partition.
pub type Ranges = BTreeMap<i32, Range<i64>>;

/// The part of a topic that a search covers.
#[derive(Deserialize)]
pub struct Scope {
    pub topic: String,
    /// `Latest` reads backwards.
    from: Position,
    partition: Option<i32>,
    /// What the previous page left unread.
    cursor: Option<Ranges>,
    #[serde(default)]
    pub live: bool,
    #[serde(default)]
    pub uncommitted: bool,
}

impl Scope {
    pub fn is_newest_first(&self) -> bool {
        self.live || self.from == Position::Latest
    }

    pub fn tp(&self, partition: i32) -> TopicPartition {
        TopicPartition::new(&*self.topic, partition)
    }

    /// The offsets to search.
    pub fn ranges(&self, request: &Request<'_>) -> Result<Ranges> {
        let mut topic = request.topic(&self.topic)?;
        topic.partitions.retain(|p| self.partition.is_none_or(|wanted| wanted == p.id));
        if topic.partitions.is_empty() {
            return Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, "the topic has no such partition"));
        }
        let logs =
            offsets::ranges(request, &offsets::online(request, &[topic]), !self.uncommitted)?;
        let from = if self.is_newest_first() { Position::Earliest } else { self.from };
        let ranges = from.resolve(request, &logs)?.into_iter().filter_map(|(tp, start)| {
            let end = logs[&tp].end;
            let Some(cursor) = &self.cursor else { return Some((tp.partition, start..end)) };
            let rest = cursor.get(&tp.partition)?;
            let start = rest.start.clamp(start, end);
            Some((tp.partition, start..rest.end.clamp(start, end)))
        });
        Ok(ranges.collect())
    }
}

pub trait ScanSink {
    fn records(&mut self, set: &RecordSet) -> Result<()>;

    /// Whether the rest of the partition's window can be skipped.
    fn is_satisfied(&self, _partition: i32) -> bool {
        false
    }

    /// Called after every poll, with the number of offsets that it passed.
    fn progress(&mut self, _offsets: i64) -> Result<()> {
        Ok(())
    }
}

pub struct Scanner<'a> {
    request: &'a Request<'a>,
    scope: &'a Scope,
    reader: RangeReader,
    /// The record keys to look up, until a partition turns out to have no key index.
    indexed_keys: Option<Vec<Vec<u8>>>,
}

impl<'a> Scanner<'a> {
    /// With `keys`, it may skip the records of other keys.
    pub fn new(
        request: &'a Request<'a>,
        scope: &'a Scope,
        keys: Option<Vec<Vec<u8>>>,
    ) -> Result<Self> {
        request.check_readable(&scope.topic)?;
        let isolation = if scope.uncommitted { "read_uncommitted" } else { "read_committed" };
        let mut properties = vec![("isolation.level", isolation)];
        properties.extend(scope.live.then_some(("fetch.wait.max.ms", "500")));
        let consumer = request.session.consumer(&properties)?;
        let reader = if scope.live {
            RangeReader::new(consumer, EarlyEof::Wait, Duration::MAX)
        } else {
            RangeReader::new(consumer, EarlyEof::Stop, 3 * TIMEOUT)
        };
        let indexed_keys = keys.filter(|_| !scope.uncommitted && !scope.live);
        Ok(Scanner { request, scope, reader, indexed_keys })
    }

    pub fn scan(&mut self, mut windows: Ranges, sink: &mut dyn ScanSink) -> Result<()> {
        self.look_up(&mut windows, sink)?;
        windows.retain(|_, window| !window.is_empty());
        self.read(windows, sink)
    }

    /// Removes from the windows what the key index answers.
    fn look_up(&mut self, windows: &mut Ranges, sink: &mut dyn ScanSink) -> Result<()> {
        for (partition, window) in windows {
            let Some(keys) = self.indexed_keys.clone() else { break };
            let (mut lookup, start) =
                (KeyLookup::new(self.scope.tp(*partition), keys), window.start);
            while let Some(sets) = lookup.next(self.request.admin(), window, TIMEOUT) {
                self.request.check_active()?;
                sets.iter().try_for_each(|set| sink.records(set))?;
            }
            sink.progress(window.start - start)?;
            self.indexed_keys.take_if(|_| !window.is_empty());
        }
        Ok(())
    }

    fn read(&mut self, windows: Ranges, sink: &mut dyn ScanSink) -> Result<()> {
        let Scanner { request, scope, reader, .. } = self;
        let mut windows: OffsetRanges =
            windows.into_iter().map(|(p, window)| (scope.tp(p), window)).collect();
        reader.assign(windows.clone())?;
        while !reader.is_finished() {
            request.check_active()?;
            let mut satisfied = Vec::new();
            for set in reader.poll(POLL_RECORDS)? {
                if !satisfied.contains(&set.partition) {
                    sink.records(&set)?;
                    satisfied.extend(sink.is_satisfied(set.partition).then_some(set.partition));
                }
            }
            // A user whose credentials were revoked must not wait for the retries.
            if let Some(e) = reader.retried_errors().iter().find(|e| !is_transient(e)) {
                return Err(e.clone());
            }

            let mut passed = 0;
            windows.retain(|tp, window| {
                let position = reader
                    .remaining()
                    .get(tp)
                    .map_or(window.end, |rest| rest.start.max(window.start));
                passed += position - std::mem::replace(&mut window.start, position);
                !window.is_empty() && !satisfied.contains(&tp.partition)
            });
            satisfied.into_iter().try_for_each(|p| reader.finish(&scope.tp(p)))?;
            sink.progress(passed)?;
        }
        Ok(())
    }
}

/// Whether the consumer recovers from this error by itself.
pub fn is_transient(e: &Error) -> bool {
    matches!(e.code, Code::TRANSPORT | Code::ALL_BROKERS_DOWN | Code::RESOLVE | Code::TIMED_OUT)
}
