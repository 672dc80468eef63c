//! Loads and follows global tables, which every process reads whole and outside the group.
//!
//! A start waits for the open transactions in global tables. A later one delays their updates, with
//! a warning after 10 to 20 seconds.

use super::{POLL_TIMEOUT, Worker, WorkerState};
use crate::run::input::feed_set;
use crate::run::ranges::{partition_of, partitions_of};
use crate::run::shutdown::stopped;
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_client::{Event, OFFSET_BEGINNING, TopicPartition};
use wellhead_streams_plan::Kind;

/// A partition that does not advance towards its end for this long is reported.
const STALL_MS: i64 = 10_000;

#[derive(Default)]
pub struct GlobalProgress {
    /// The next offset of each partition.
    positions: BTreeMap<TopicPartition, i64>,
    /// The positions that were below the high watermark at the last check.
    behind: BTreeMap<TopicPartition, i64>,
    checked_ms: i64,
}

impl Worker {
    /// Loads global tables before any lookup. It waits for open transactions, because committed
    /// rows may lie behind them.
    pub(super) fn load_global_tables(
        &self,
        r: &mut WorkerState,
        counts: &BTreeMap<String, i32>,
    ) -> Result<()> {
        let globals =
            self.plan.sources().filter(|(at, _)| self.plan.nodes[*at].shape == Kind::Global);
        let partitions: Vec<TopicPartition> =
            globals.flat_map(|(_, s)| partitions_of(&s.topic, counts[&s.topic])).collect();
        if partitions.is_empty() {
            return Ok(());
        }
        let mut ends = self.end_offsets(&partitions)?;
        r.global_progress.positions.extend(partitions.iter().map(|tp| (tp.clone(), 0)));
        partitions.iter().for_each(|tp| r.engine.set_position(&tp.topic, tp.partition, 0));
        let consumer = self.cluster.standalone_consumer()?;
        consumer
            .assign(&partitions.iter().map(|tp| tp.at(OFFSET_BEGINNING)).collect::<Vec<_>>())?;
        r.globals = Some(consumer);
        while let Some(consumer) = &r.globals
            && ends.iter().any(|(tp, end)| r.global_progress.positions[tp] < *end)
        {
            if self.status.shutdown.is_requested() {
                return Err(stopped());
            }
            let events = consumer.poll(self.config.poll_records, POLL_TIMEOUT)?;
            for event in &events {
                // The topic may have been truncated or recreated meanwhile.
                if let Event::PartitionEof { topic, partition, offset } = event {
                    let tp = TopicPartition::new(topic.clone(), *partition);
                    if ends.get(&tp).is_some_and(|end| offset < end) {
                        let end = self.end_offsets(std::slice::from_ref(&tp))?[&tp];
                        ends.entry(tp).and_modify(|known| *known = end.min(*known));
                    }
                }
            }
            self.feed_global_tables(r, events)?;
        }
        Ok(())
    }

    pub(super) fn feed_global_tables(&self, r: &mut WorkerState, events: Vec<Event>) -> Result<()> {
        for event in events {
            let (tp, next) = match event {
                Event::Records(set) => {
                    feed_set(&mut r.engine, &set, self.clock.wall_ms())?;
                    (partition_of(&set), set.last_offset() + 1)
                }
                Event::PartitionEof { topic, partition, offset } => {
                    (TopicPartition::new(topic, partition), offset)
                }
                Event::Error(e) if self.fails_on(&e) => return Err(e),
                Event::Error(e) => {
                    tracing::warn!("while reading global tables: {}", e.message());
                    continue;
                }
                _ => continue,
            };
            r.engine.set_position(&tp.topic, tp.partition, next);
            r.global_progress.positions.insert(tp, next);
        }
        self.report_stalled_partitions(r);
        Ok(())
    }

    fn report_stalled_partitions(&self, r: &mut WorkerState) {
        let Some(consumer) = &r.globals else { return };
        let (progress, now) = (&mut r.global_progress, self.clock.mono_ms());
        if now - progress.checked_ms < STALL_MS {
            return;
        }
        let mut behind = progress.positions.clone();
        behind.retain(|tp, next| *next < consumer.cached_watermarks(tp).1);
        for (tp, next) in behind.iter().filter(|(tp, next)| progress.behind.get(tp) == Some(next)) {
            tracing::warn!(
                "{}: the global table {tp} lacks the rows from offset {next} on. If an open \
                 transaction holds them back, `wellhead txn list` shows it",
                self.config.application
            );
        }
        (progress.behind, progress.checked_ms) = (behind, now);
    }
}
