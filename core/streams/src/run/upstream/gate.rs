//! Keeps the records of a lookup's stream from the engine until the table is current: its writers
//! have passed a barrier, and it is read to its end.
//!
//! A hold cannot do this, because a lookup emits its result at once.

use super::barrier::Barrier;
use super::discovery::WriterGraph;
use crate::run::port::Consumer;
use crate::run::ranges::{Connection, partition_of};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Event, TopicPartition};
use wellhead_streams_engine::engine::{Engine, LookupTopics};

/// Beyond this size of the waiting records, each partition that adds to them is paused.
const WAITING_BYTES_MAX: usize = 4 << 20;
const RECORD_OVERHEAD_BYTES: usize = 64;

type Ends = BTreeMap<TopicPartition, i64>;

#[derive(Default)]
pub struct LookupGate {
    pub(super) topics: LookupTopics,
    /// Records before these offsets may pass.
    cleared: Ends,
    waiting: Vec<Event>,
    waiting_bytes: usize,
    /// The known end offsets of the partitions in `waiting`.
    stream_ends: Ends,
    pub(super) paused: BTreeSet<TopicPartition>,
    round: Option<Round>,
}

/// One wait, which covers all that the streams held at its start.
struct Round {
    stream_ends: Ends,
    barrier: Barrier,
    table_ends: Option<Ends>,
}

impl LookupGate {
    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns the event unless it has to wait.
    pub fn admit(&mut self, event: Event, consumer: &dyn Consumer) -> Result<Option<Event>> {
        match &event {
            Event::Records(set) if self.topics.streams.contains(&*set.topic) => {
                let (tp, next) = (partition_of(set), set.last_offset() + 1);
                if self.cleared.get(&tp) >= Some(&next) && !self.stream_ends.contains_key(&tp) {
                    return Ok(Some(event));
                }
                let bytes: usize = set.values().chain(set.keys()).flatten().map(<[u8]>::len).sum();
                self.waiting_bytes += bytes + set.len() * RECORD_OVERHEAD_BYTES;
                if self.waiting_bytes > WAITING_BYTES_MAX {
                    consumer.pause(std::slice::from_ref(&tp))?;
                    self.paused.insert(tp.clone());
                }
                let end = consumer.cached_watermarks(&tp).1.max(next);
                self.stream_ends.insert(tp, end);
            }
            Event::PartitionEof { topic, partition, .. }
                if self
                    .stream_ends
                    .contains_key(&TopicPartition::new(topic.clone(), *partition)) => {}
            _ => return Ok(Some(event)),
        }
        self.waiting.push(event);
        Ok(None)
    }

    /// Returns whether a round has ended. A bounded read waits for no writer or transaction.
    pub(super) fn poll(
        &mut self,
        connection: Connection<'_>,
        graph: &mut WriterGraph,
        engine: &Engine,
        is_bounded: bool,
    ) -> bool {
        let tables = &self.topics.tables;
        let round = self.round.get_or_insert_with(|| Round {
            stream_ends: self.stream_ends.clone(),
            barrier: Barrier::new(graph.upstream_of(&mut tables.iter())),
            table_ends: None,
        });
        if !is_bounded && !round.barrier.poll(connection, graph) {
            return false;
        }
        let mut positions = Ends::new();
        for topic in tables {
            let offsets = engine.next_offsets(topic).into_iter();
            positions
                .extend(offsets.map(|(p, next)| (TopicPartition::new(topic.as_str(), p), next)));
        }
        if round.table_ends.is_none() && !positions.is_empty() {
            let partitions: Vec<TopicPartition> = positions.keys().cloned().collect();
            let ends = if is_bounded {
                connection.cluster.list_offsets(&partitions, OffsetSpec::Latest, true)
            } else {
                connection.cluster.probe(&partitions)
            };
            let Ok(ends) = ends else { return false };
            round.table_ends = Some(partitions.into_iter().zip(ends).collect());
        }
        if round.table_ends.iter().flatten().any(|(tp, end)| positions.get(tp) < Some(end)) {
            return false;
        }
        self.cleared.append(&mut round.stream_ends);
        self.round = None;
        true
    }

    /// The events that may pass after a round. The partitions in `paused` are not resumed.
    pub(super) fn release(
        &mut self,
        consumer: &dyn Consumer,
        paused: &BTreeSet<TopicPartition>,
    ) -> Result<Vec<Event>> {
        let own = std::mem::take(&mut self.paused);
        if !own.is_empty() {
            consumer.resume(&own.difference(paused).cloned().collect::<Vec<_>>())?;
        }
        (self.stream_ends, self.waiting_bytes) = Default::default();
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        waiting.filter_map(|event| self.admit(event, consumer).transpose()).collect()
    }
}
