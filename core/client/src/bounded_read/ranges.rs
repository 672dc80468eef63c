//! Reads an offset range of each of several partitions, outside any group.
//!
//! - **Gaps.** Markers, aborted records and compaction leave offsets without records. So a range
//!   ends when the consumer's position has reached its end. Later records are not returned.
//! - **Open transactions.** The visible log may end before the range does: see [`EarlyEof`].
//! - **Lost ranges.** Records before the log start follow the consumer's `auto.offset.reset`. A
//!   partition that is corrupt or forbidden is an error, and is never skipped.
//! - **Stalls.** The consumer retries all other errors, also a missing topic, which a broker may
//!   not know yet. The read fails once it has waited for its stall timeout without progress. The
//!   time between two polls does not count.

use crate::consumer::{Consumer, Event, RecordSet};
use crate::types::{TopicPartition, TopicPartitionOffset};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Code, Error, Result};

/// Bounds how long a caller takes to notice a cancellation.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
const READ_POLL_RECORDS: usize = 10_000;

pub type OffsetRanges = BTreeMap<TopicPartition, Range<i64>>;

/// What a reader does if the visible log ends before the range, as it does at an open transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EarlyEof {
    /// It waits for the rest of the range.
    Wait,
    /// It ends the range there.
    Stop,
}

/// The calls that a reader makes. The consumer must have `enable.partition.eof`.
pub trait RangeConsumer {
    fn start(&self, offsets: &[TopicPartitionOffset]) -> Result<()>;
    fn stop(&self, partition: &TopicPartition) -> Result<()>;
    fn events(&self, records_max: usize, wait: Duration) -> Result<Vec<Event>>;
}

impl RangeConsumer for Consumer {
    fn start(&self, offsets: &[TopicPartitionOffset]) -> Result<()> {
        self.assign(offsets)
    }

    fn stop(&self, partition: &TopicPartition) -> Result<()> {
        self.incremental_unassign(std::slice::from_ref(partition))
    }

    fn events(&self, records_max: usize, wait: Duration) -> Result<Vec<Event>> {
        self.poll(records_max, wait)
    }
}

/// A consumer that is assigned exactly the partitions whose ranges have not ended.
pub struct RangeReader<C = Consumer> {
    consumer: C,
    clock: Arc<dyn Clock>,
    early_eof: EarlyEof,
    stall_timeout: Duration,
    stalled: Duration,
    remaining: OffsetRanges,
    /// The last positions of the other partitions.
    ended: BTreeMap<TopicPartition, i64>,
    failures: VecDeque<Error>,
    retried: Vec<Error>,
    /// The last retried error since there was progress.
    stall_cause: Option<Error>,
}

impl<C: RangeConsumer> RangeReader<C> {
    /// Only a read that its user can cancel may have `Duration::MAX` as its `stall_timeout`.
    pub fn new(consumer: C, early_eof: EarlyEof, stall_timeout: Duration) -> Self {
        RangeReader {
            consumer,
            clock: Arc::new(SystemClock::default()),
            early_eof,
            stall_timeout,
            stalled: Duration::ZERO,
            remaining: OffsetRanges::new(),
            ended: BTreeMap::new(),
            failures: VecDeque::new(),
            retried: Vec::new(),
            stall_cause: None,
        }
    }

    #[must_use]
    pub fn with_clock(self, clock: Arc<dyn Clock>) -> Self {
        RangeReader { clock, ..self }
    }

    /// Replaces the ranges to read.
    pub fn assign(&mut self, mut ranges: OffsetRanges) -> Result<()> {
        ranges.retain(|_, range| !range.is_empty());
        let starts: Vec<_> = ranges.iter().map(|(tp, range)| tp.at(range.start)).collect();
        (self.remaining, self.stalled, self.stall_cause) = (ranges, Duration::ZERO, None);
        self.ended.clear();
        self.failures.clear();
        self.consumer.start(&starts)
    }

    /// Reads these ranges to their ends.
    pub fn read(&mut self, ranges: OffsetRanges, each: &mut dyn FnMut(&RecordSet)) -> Result<()> {
        self.assign(ranges)?;
        while !self.is_finished() {
            self.poll(READ_POLL_RECORDS)?.iter().for_each(&mut *each);
        }
        Ok(())
    }

    /// Waits briefly, and returns the sets that have arrived, none of which is empty. After the
    /// error of one partition, the caller may `finish` that and continue with the others.
    pub fn poll(&mut self, records_max: usize) -> Result<Vec<RecordSet>> {
        let mut sets = Vec::new();
        self.retried.clear();
        if self.failures.is_empty() && !self.is_finished() {
            let started_ms = self.clock.mono_ms();
            let events = self.consumer.events(records_max, POLL_TIMEOUT)?;
            self.stalled += Duration::from_millis(self.clock.mono_ms().abs_diff(started_ms));
            for event in events {
                sets.extend(self.handle(event)?);
            }
        }

        if !sets.is_empty() {
            return Ok(sets);
        }
        self.failures.pop_front().or_else(|| self.stall_error()).map_or(Ok(sets), Err)
    }

    /// Skips the rest of a partition's range.
    pub fn finish(&mut self, tp: &TopicPartition) -> Result<()> {
        let Some((tp, rest)) = self.remaining.remove_entry(tp) else { return Ok(()) };
        self.consumer.stop(&tp)?;
        self.ended.insert(tp, rest.start);
        Ok(())
    }

    pub fn is_finished(&self) -> bool {
        self.remaining.is_empty()
    }

    /// The unread part of each range that has not ended.
    pub fn remaining(&self) -> &OffsetRanges {
        &self.remaining
    }

    /// The offset at which each of the other ranges has ended.
    pub fn ended(&self) -> &BTreeMap<TopicPartition, i64> {
        &self.ended
    }

    /// The errors of the last poll that the consumer retries, for the caller's log.
    pub fn retried_errors(&self) -> &[Error] {
        &self.retried
    }

    pub fn consumer(&self) -> &C {
        &self.consumer
    }

    /// Returns the event's records that lie within their range.
    fn handle(&mut self, event: Event) -> Result<Option<RecordSet>> {
        match event {
            Event::Records(set) if !set.is_empty() => {
                let tp = partition_of(&set);
                let Some(range) = self.remaining.get(&tp) else { return Ok(None) };
                let len = set.offsets().partition_point(|offset| *offset < range.end);
                self.advance(&tp, set.last_offset() + 1, false)?;
                return Ok((len > 0).then(|| set.slice(0..len)));
            }
            Event::PartitionEof { topic, partition, offset } => {
                let stops = self.early_eof == EarlyEof::Stop;
                self.advance(&TopicPartition::new(topic, partition), offset, stops)?;
            }
            Event::Error(e) if is_unreadable(&e) => self.failures.push_back(e),
            Event::Error(e) => {
                self.stall_cause = Some(e.clone());
                self.retried.push(e);
            }
            _ => {}
        }
        Ok(None)
    }

    fn advance(&mut self, tp: &TopicPartition, position: i64, stops: bool) -> Result<()> {
        let Some(range) = self.remaining.get_mut(tp) else { return Ok(()) };
        if stops || position != range.start {
            (self.stalled, self.stall_cause) = (Duration::ZERO, None);
        }
        range.start = position.min(range.end);
        if stops || range.is_empty() { self.finish(tp) } else { Ok(()) }
    }

    fn stall_error(&self) -> Option<Error> {
        if self.stalled <= self.stall_timeout {
            return None;
        }
        let (tp, rest) = self.remaining.first_key_value()?;
        let cause = self.stall_cause.as_ref().map_or(
            "check its leader, and `wellhead txn list` for an open transaction",
            Error::message,
        );
        let text = format!("reading {tp} timed out at offset {}: {cause}", rest.start);
        Some(Error::new(Code::TIMED_OUT, text))
    }
}

pub fn partition_of(set: &RecordSet) -> TopicPartition {
    TopicPartition::new(set.topic.clone(), set.partition)
}

/// Whether the consumer cannot pass this error by itself.
fn is_unreadable(e: &Error) -> bool {
    match e.code {
        Code::BAD_MSG | Code::TOPIC_AUTHORIZATION_FAILED => true,
        // The consumer reports a failed fetch once, and repeats it.
        Code::UNKNOWN => e.fatal,
        _ => e.fatal || (e.location().is_some() && !e.retriable()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use wellhead_base::env::ManualClock;
    use wellhead_record::{BatchBuilder, BuilderOptions};

    /// Returns one list of events per poll. Each poll takes its whole wait.
    struct Script {
        polls: RefCell<VecDeque<Vec<Event>>>,
        stopped: RefCell<Vec<i32>>,
        clock: Arc<ManualClock>,
    }

    impl RangeConsumer for Script {
        fn start(&self, _: &[TopicPartitionOffset]) -> Result<()> {
            Ok(())
        }

        fn stop(&self, tp: &TopicPartition) -> Result<()> {
            self.stopped.borrow_mut().push(tp.partition);
            Ok(())
        }

        fn events(&self, _: usize, wait: Duration) -> Result<Vec<Event>> {
            self.clock.advance(wait.as_millis() as i64);
            Ok(self.polls.borrow_mut().pop_front().unwrap_or_default())
        }
    }

    fn reader(early_eof: EarlyEof, polls: Vec<Vec<Event>>) -> RangeReader<Script> {
        let clock = Arc::new(ManualClock::default());
        let script = Script {
            polls: RefCell::new(polls.into()),
            stopped: RefCell::default(),
            clock: clock.clone(),
        };
        RangeReader::new(script, early_eof, 2 * POLL_TIMEOUT).with_clock(clock)
    }

    fn tp(partition: i32) -> TopicPartition {
        TopicPartition::new("t", partition)
    }

    fn records(partition: i32, offsets: Range<i64>) -> Event {
        let mut batch = BatchBuilder::new(BuilderOptions {
            base_offset: offsets.start,
            ..BuilderOptions::default()
        });
        for _ in offsets {
            let headers: [(&[u8], Option<&[u8]>); 0] = [];
            batch.append(0, None, None, headers.into_iter()).unwrap();
        }
        let sets = RecordSet::from_batches("t", partition, batch.finish().unwrap().into());
        Event::Records(sets.unwrap().remove(0))
    }

    fn eof(partition: i32, offset: i64) -> Event {
        Event::PartitionEof { topic: "t".into(), partition, offset }
    }

    /// Reads each partition from 0 to its end in `ends`.
    fn offsets(reader: &mut RangeReader<Script>, ends: &[i64]) -> Result<Vec<i64>> {
        let (ranges, mut all) = ((0..).zip(ends).map(|(p, end)| (tp(p), 0..*end)), Vec::new());
        reader.read(ranges.collect(), &mut |set| all.extend(set.offsets()))?;
        Ok(all)
    }

    #[test]
    fn a_range_ends_within_a_batch_in_a_gap_or_behind_a_marker() {
        let events = vec![records(0, 1..5), records(0, 5..6), records(1, 7..9), eof(2, 3)];
        let mut reader = reader(EarlyEof::Wait, vec![events]);
        assert_eq!(offsets(&mut reader, &[3, 3, 3, 0]), Ok(vec![1, 2]));
        assert_eq!(*reader.consumer().stopped.borrow(), [0, 1, 2]);
    }

    #[test]
    fn an_open_transaction_is_awaited_or_ends_the_range() {
        for (rule, read, end) in [(EarlyEof::Wait, vec![0, 2], 3), (EarlyEof::Stop, vec![0], 2)] {
            let polls = vec![vec![records(0, 0..1), eof(0, 2)], vec![], vec![records(0, 2..3)]];
            let mut reader = reader(rule, polls);
            assert_eq!(offsets(&mut reader, &[3]), Ok(read));
            assert_eq!(reader.ended()[&tp(0)], end);
        }
    }

    #[test]
    fn an_unreadable_partition_fails_without_losing_the_records_of_others() {
        for code in [Code::BAD_MSG, Code::TOPIC_AUTHORIZATION_FAILED, Code::AUTO_OFFSET_RESET] {
            let events = vec![Event::Error(Error::code(code).at("t", 0, 0)), records(1, 0..1)];
            let mut reader = reader(EarlyEof::Stop, vec![events]);
            reader.assign([(tp(0), 0..1), (tp(1), 0..1)].into()).unwrap();
            assert_eq!(reader.poll(9).unwrap().len(), 1);
            assert!(!reader.is_finished());
            assert_eq!(reader.poll(9).unwrap_err().code, code);
        }
    }

    #[test]
    fn a_read_outlasts_an_unknown_server_error() {
        let failed = Event::Error(Error::code(Code::UNKNOWN).at("t", 0, 0));
        let mut reader = reader(EarlyEof::Stop, vec![vec![failed], vec![records(0, 0..1)]]);
        assert_eq!(offsets(&mut reader, &[1]), Ok(vec![0]));
    }

    #[test]
    fn a_stall_names_its_position_and_its_cause() {
        let down = Event::Error(Error::new(Code::TRANSPORT, "no route"));
        let mut reader = reader(EarlyEof::Wait, vec![vec![records(0, 0..2)], vec![down]]);
        let stall = Error::new(Code::TIMED_OUT, "reading t [0] timed out at offset 2: no route");
        assert_eq!(offsets(&mut reader, &[3]), Err(stall));
    }

    #[test]
    fn neither_slow_progress_nor_a_slow_caller_is_a_stall() {
        let polls = (0..4).flat_map(|i| [vec![], vec![], vec![records(0, i..i + 1)]]);
        let mut reader = reader(EarlyEof::Wait, polls.collect());
        let clock = reader.consumer().clock.clone();
        assert_eq!(reader.read([(tp(0), 0..4)].into(), &mut |_| clock.advance(60_000)), Ok(()));
    }
}
