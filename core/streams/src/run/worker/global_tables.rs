//! Loads and follows global tables, which every process reads whole and outside the group.
//!
//! A start waits for the open transactions in global tables. A later one delays their updates, with
//! a warning after 10 to 20 seconds.

use super::POLL_TIMEOUT;
use super::context::Context;
use crate::run::input::feed_set;
use crate::run::port::Consumer;
use crate::run::ranges::{partition_of, partitions_of};
use crate::run::shutdown::stopped;
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_client::{Event, OFFSET_BEGINNING, TopicPartition};
use wellhead_streams_engine::engine::Engine;
use wellhead_streams_plan::Kind;

/// A partition that does not advance towards its end for this long is reported.
const STALL_MS: i64 = 10_000;

#[derive(Default)]
pub struct GlobalTables {
    /// None if the plan has no global table.
    consumer: Option<Box<dyn Consumer>>,
    /// The next offset of each partition.
    positions: BTreeMap<TopicPartition, i64>,
    /// The positions that were below the high watermark at the last check.
    behind: BTreeMap<TopicPartition, i64>,
    checked_ms: i64,
}

impl GlobalTables {
    pub fn is_in_use(&self) -> bool {
        self.consumer.is_some()
    }

    pub fn poll(&self, cx: &Context) -> Result<Vec<Event>> {
        let Some(consumer) = &self.consumer else { return Ok(Vec::new()) };
        consumer.poll(cx.config.poll_records, Duration::ZERO)
    }

    /// Loads global tables before any lookup. It waits for open transactions, because committed
    /// rows may lie behind them.
    pub fn load(
        &mut self,
        cx: &Context,
        engine: &mut Engine,
        counts: &BTreeMap<String, i32>,
    ) -> Result<()> {
        let globals = cx.plan.sources().filter(|(at, _)| cx.plan.nodes[*at].shape == Kind::Global);
        let partitions: Vec<TopicPartition> =
            globals.flat_map(|(_, s)| partitions_of(&s.topic, counts[&s.topic])).collect();
        if partitions.is_empty() {
            return Ok(());
        }
        let mut ends = cx.end_offsets(&partitions)?;
        self.positions.extend(partitions.iter().map(|tp| (tp.clone(), 0)));
        partitions.iter().for_each(|tp| engine.set_position(&tp.topic, tp.partition, 0));
        let consumer = cx.cluster.standalone_consumer()?;
        consumer
            .assign(&partitions.iter().map(|tp| tp.at(OFFSET_BEGINNING)).collect::<Vec<_>>())?;
        self.consumer = Some(consumer);
        while let Some(consumer) = &self.consumer
            && ends.iter().any(|(tp, end)| self.positions[tp] < *end)
        {
            if cx.status.shutdown.is_requested() {
                return Err(stopped());
            }
            let events = consumer.poll(cx.config.poll_records, POLL_TIMEOUT)?;
            for event in &events {
                // The topic may have been truncated or recreated meanwhile.
                if let Event::PartitionEof { topic, partition, offset } = event {
                    let tp = TopicPartition::new(topic.clone(), *partition);
                    if ends.get(&tp).is_some_and(|end| offset < end) {
                        let end = cx.end_offsets(std::slice::from_ref(&tp))?[&tp];
                        ends.entry(tp).and_modify(|known| *known = end.min(*known));
                    }
                }
            }
            self.feed(cx, engine, events)?;
        }
        Ok(())
    }

    pub fn feed(&mut self, cx: &Context, engine: &mut Engine, events: Vec<Event>) -> Result<()> {
        for event in events {
            let (tp, next) = match event {
                Event::Records(set) => {
                    feed_set(engine, &set, cx.clock.wall_ms())?;
                    (partition_of(&set), set.last_offset() + 1)
                }
                Event::PartitionEof { topic, partition, offset } => {
                    (TopicPartition::new(topic, partition), offset)
                }
                Event::Error(e) if cx.fails_on(&e) => return Err(e),
                Event::Error(e) => {
                    tracing::warn!("while reading global tables: {}", e.message());
                    continue;
                }
                _ => continue,
            };
            engine.set_position(&tp.topic, tp.partition, next);
            self.positions.insert(tp, next);
        }
        self.report_stalled_partitions(cx);
        Ok(())
    }

    fn report_stalled_partitions(&mut self, cx: &Context) {
        let Some(consumer) = &self.consumer else { return };
        let now = cx.clock.mono_ms();
        if now - self.checked_ms < STALL_MS {
            return;
        }
        let mut behind = self.positions.clone();
        behind.retain(|tp, next| *next < consumer.cached_watermarks(tp).1);
        for (tp, next) in behind.iter().filter(|(tp, next)| self.behind.get(tp) == Some(next)) {
            tracing::warn!(
                "{}: the global table {tp} lacks the rows from offset {next} on. If an open \
                 transaction holds them back, `wellhead txn list` shows it",
                cx.config.application
            );
        }
        (self.behind, self.checked_ms) = (behind, now);
    }
}
