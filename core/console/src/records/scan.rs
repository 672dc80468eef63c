//! Reads ranges of a topic's offsets, through the key index where it can.

use crate::offsets::{self, Position};
use crate::request::Request;
use crate::session::TIMEOUT;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Consumer, Event, RecordSet, TopicPartition};
use wellhead_streams::run::selection::KeyLookup;

const POLL_RECORDS: usize = 4_096;
const POLL_TIMEOUT: Duration = Duration::from_millis(125);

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
    consumer: Consumer,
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
        let indexed_keys = keys.filter(|_| !scope.uncommitted && !scope.live);
        Ok(Scanner { request, scope, consumer, indexed_keys })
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

    fn read(&self, mut windows: Ranges, sink: &mut dyn ScanSink) -> Result<()> {
        let Scope { topic, live, .. } = self.scope;
        let starts = windows.iter().map(|(p, window)| self.scope.tp(*p).at(window.start));
        self.consumer.assign(&starts.collect::<Vec<_>>())?;
        let mut progressed = Instant::now();
        while !windows.is_empty() {
            self.request.check_active()?;
            let mut passed = 0;
            for event in self.consumer.poll(POLL_RECORDS, POLL_TIMEOUT)? {
                let (partition, position, records) = match event {
                    Event::Records(set) => (set.partition, set.last_offset() + 1, Some(set)),
                    // The last offsets may be transaction markers, or compacted.
                    Event::PartitionEof { partition, .. } if !live => (partition, i64::MAX, None),
                    Event::Error(e) if !is_transient(&e) => return Err(e),
                    _ => continue,
                };
                let Some(window) = windows.get_mut(&partition) else { continue };
                if let Some(set) = records {
                    let inside = set.offsets().partition_point(|offset| *offset < window.end);
                    if inside > 0 {
                        sink.records(&set.slice(0..inside))?;
                    }
                }
                let position = position.clamp(window.start, window.end);
                passed += position - std::mem::replace(&mut window.start, position);
                if window.is_empty() || sink.is_satisfied(partition) {
                    windows.remove(&partition);
                    self.consumer.incremental_unassign(&[self.scope.tp(partition)])?;
                }
                progressed = Instant::now();
            }
            if !live && progressed.elapsed() > 3 * TIMEOUT {
                let why = format!("{} partition(s) of {topic} do not respond", windows.len());
                return Err(Error::new(Code::TIMED_OUT, why));
            }
            sink.progress(passed)?;
        }
        Ok(())
    }
}

/// Whether the consumer recovers from this error by itself.
pub fn is_transient(e: &Error) -> bool {
    matches!(e.code, Code::TRANSPORT | Code::ALL_BROKERS_DOWN | Code::RESOLVE | Code::TIMED_OUT)
}
