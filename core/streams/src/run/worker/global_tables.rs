//! Loads global tables, which every process reads whole and outside the group.

use super::{POLL_TIMEOUT, Worker, WorkerState};
use crate::plan::Kind;
use crate::run::input::with_input_batch;
use crate::run::shutdown::stopped;
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_base::btree::CollectBTree;
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Event, OFFSET_BEGINNING, TopicPartition};

impl Worker {
    /// Loads global tables completely before any lookup.
    pub(super) fn load_global_tables(
        &self,
        r: &mut WorkerState,
        counts: &BTreeMap<String, i32>,
    ) -> Result<()> {
        let mut tps: Vec<TopicPartition> = Vec::new();
        for (at, s) in self.plan.sources() {
            if self.plan.nodes[at].shape == Kind::Global {
                tps.extend((0..counts[&s.topic]).map(|p| TopicPartition::new(s.topic.as_str(), p)));
            }
        }
        if tps.is_empty() {
            return Ok(());
        }
        let stable = self.cluster.list_offsets(&tps, OffsetSpec::Latest, true)?;
        let mut left: BTreeMap<TopicPartition, i64> =
            tps.iter().cloned().zip(stable).collect_btree();
        left.retain(|_, end| *end > 0);
        let consumer = self.cluster.standalone_consumer()?;
        consumer.assign(&tps.iter().map(|t| t.at(OFFSET_BEGINNING)).collect::<Vec<_>>())?;
        while !left.is_empty() {
            for e in consumer.poll(self.config.poll_records, POLL_TIMEOUT)? {
                match e {
                    Event::Records(set) => {
                        let now = self.clock.wall_ms();
                        with_input_batch(&set, set.len(), |i| {
                            r.engine.feed(&set.topic, set.partition, i, now)
                        })?;
                        let tp = TopicPartition::new(set.topic.clone(), set.partition);
                        if left.get(&tp).is_some_and(|end| set.last_offset() + 1 >= *end) {
                            left.remove(&tp);
                        }
                    }
                    Event::PartitionEof { topic, partition, .. } => {
                        left.remove(&TopicPartition::new(topic, partition));
                    }
                    Event::Error(e) if self.fails_on(&e) => return Err(e),
                    Event::Error(e) => {
                        tracing::warn!("while loading global tables: {}", e.message());
                    }
                    _ => {}
                }
            }
            if self.status.shutdown.is_requested() {
                return Err(stopped());
            }
        }
        r.globals = Some(consumer);
        Ok(())
    }
}
