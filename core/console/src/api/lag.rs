//! Consumer lag, in records and as the age of the first unconsumed record.

use crate::offsets;
use crate::request::Request;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Code, Result};
use wellhead_client::bounded_read::{EarlyEof, RangeReader, partition_of};
use wellhead_client::{Consumer, TopicPartition, TopicPartitionOffset};

/// How long one request may read records for their timestamps.
const READ_BUDGET: Duration = Duration::from_secs(2);

type RecordId = (TopicPartition, i64);

/// The state of the partitions that some groups have offsets in.
pub struct Lags {
    ranges: BTreeMap<TopicPartition, Range<i64>>,
    /// The timestamp of the first record at or after an offset; None if there is none.
    timestamps: BTreeMap<RecordId, Option<i64>>,
    now_ms: i64,
}

#[derive(Serialize)]
pub struct PartitionLag<'a> {
    pub topic: &'a str,
    partition: i32,
    pub offset: Option<i64>,
    end: Option<i64>,
    pub lag: Option<i64>,
    pub lag_ms: Option<i64>,
    pub problem: Option<LagProblem>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LagProblem {
    /// The consumer's position depends on its `auto.offset.reset`, which brokers do not know.
    NoOffset,
    BeyondEnd,
    /// Records were deleted before the group consumed them. The lag counts the remaining ones.
    BeforeStart,
    Unavailable,
}

impl Lags {
    pub fn measure(request: &Request<'_>, committed: &[&TopicPartitionOffset]) -> Result<Lags> {
        let topics = committed.iter().map(|offset| &*offset.topic).collect();
        let ranges = offsets::ranges(request, &offsets::partitions_of(request, topics)?, false)?;
        let now_ms = SystemClock::default().wall_ms();
        let mut lags = Lags { ranges, timestamps: BTreeMap::new(), now_ms };
        let wanted: BTreeSet<RecordId> = (committed.iter())
            .filter_map(|c| Some((c.tp(), lags.unconsumed(c).filter(|r| !r.is_empty())?.start)))
            .collect();
        if !wanted.is_empty() {
            let idle = request.session.lag_consumer.lock().take();
            let own =
                [("isolation.level", "read_uncommitted"), ("fetch.message.max.bytes", "16384")];
            let consumer = idle.map_or_else(|| request.session.consumer(&own), Ok)?;
            lags.read_timestamps(request, &consumer, wanted)?;
            *request.session.lag_consumer.lock() = Some(consumer);
        }
        Ok(lags)
    }

    pub fn of<'a>(&self, committed: &'a TopicPartitionOffset) -> PartitionLag<'a> {
        let tp = committed.tp();
        let lag = self.unconsumed(committed).map(|range| {
            match self.timestamps.get(&(tp.clone(), range.start)) {
                // Only transaction markers remain, which no consumer receives.
                Some(None) => (0, Some(0)),
                _ if range.is_empty() => (0, Some(0)),
                found => {
                    let timestamp = found.copied().flatten().filter(|ms| *ms >= 0);
                    (range.end - range.start, timestamp.map(|ms| (self.now_ms - ms).max(0)))
                }
            }
        });
        PartitionLag {
            topic: &committed.topic,
            partition: committed.partition,
            offset: Some(committed.offset).filter(|offset| *offset >= 0),
            end: self.ranges.get(&tp).map(|range| range.end),
            lag: lag.map(|(records, _)| records),
            lag_ms: lag.and_then(|(_, ms)| ms),
            problem: self.problem(committed),
        }
    }

    fn problem(&self, committed: &TopicPartitionOffset) -> Option<LagProblem> {
        let Some(log) = self.ranges.get(&committed.tp()) else {
            return Some(LagProblem::Unavailable);
        };
        match committed.offset {
            ..0 => (!log.is_empty()).then_some(LagProblem::NoOffset),
            offset if offset > log.end => Some(LagProblem::BeyondEnd),
            offset => (offset < log.start).then_some(LagProblem::BeforeStart),
        }
    }

    fn unconsumed(&self, committed: &TopicPartitionOffset) -> Option<Range<i64>> {
        let is_known = matches!(self.problem(committed), None | Some(LagProblem::BeforeStart));
        let log = self.ranges.get(&committed.tp()).filter(|_| is_known)?;
        Some(committed.offset.max(log.start)..log.end)
    }

    /// Reads in rounds, because a consumer has only one position in each partition.
    fn read_timestamps(
        &mut self,
        request: &Request<'_>,
        consumer: &Consumer,
        mut wanted: BTreeSet<RecordId>,
    ) -> Result<()> {
        let mut reader = RangeReader::new(consumer.clone(), EarlyEof::Stop, Duration::MAX);
        let (started, mut round) = (Instant::now(), BTreeMap::new());
        while !wanted.is_empty() && started.elapsed() < READ_BUDGET {
            if round.is_empty() {
                round.extend(wanted.iter().cloned());
                reader
                    .assign(round.iter().map(|(tp, at)| (tp.clone(), *at..i64::MAX)).collect())?;
            }

            let mut found = Vec::new();
            match reader.poll(1) {
                Ok(sets) => found
                    .extend(sets.iter().map(|set| (partition_of(set), Some(set.timestamps()[0])))),
                Err(e) if e.code == Code::TOPIC_AUTHORIZATION_FAILED => {
                    request.warn("Time lag needs the Read permission on the topic".to_owned());
                    let Some(at) = e.location() else { continue };
                    found.push((TopicPartition::new(at.topic.clone(), at.partition), Some(-1)));
                }
                // The other partitions still get their time lag.
                Err(e) if e.location().is_some() => {}
                Err(e) => return Err(e),
            }
            if round.len() > reader.remaining().len() {
                let ended = round.keys().filter(|tp| reader.ended().contains_key(tp));
                found.extend(ended.map(|tp| (tp.clone(), None)));
            }

            for (tp, timestamp) in found {
                if let Some(id) = round.remove_entry(&tp) {
                    reader.finish(&tp)?;
                    wanted.remove(&id);
                    self.timestamps.insert(id, timestamp);
                }
            }
        }

        if !wanted.is_empty() {
            request.warn("The time lag of some partitions could not be read in time".to_owned());
        }
        consumer.unassign()
    }
}
