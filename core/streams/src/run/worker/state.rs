//! What a worker holds for one deployment: its engine, clients, positions and timers.

use super::commit::CommitState;
use super::dead_letters::DropState;
use super::global_tables::GlobalProgress;
use super::inputs::{InputState, InputTimes};
use super::phase::Phase;
use super::progress::ProgressState;
use super::{AuditState, CatchUpWaiter, ReplicaState, TransactionState};
use crate::run::deploy::Deployment;
use crate::run::placement::PlacementMonitor;
use crate::run::port::Consumer;
use crate::run::restore::StoreToRestore;
use crate::run::writer::RecordWriter;
use crate::run::{ExtendedMetrics, Metrics, topics};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;
use wellhead_client::{TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::engine::{Engine, TaskId};

pub struct WorkerState {
    pub(super) phase: Phase,
    /// The deployment is outdated: after this iteration, the member leaves its group and starts
    /// again. That can happen in any phase, which still decides what the final commit may do.
    pub needs_restart: bool,

    // The engine and the clients.
    pub engine: Engine,
    pub(super) consumer: Box<dyn Consumer>,
    pub(super) globals: Option<Box<dyn Consumer>>,
    pub(super) writer: RecordWriter,
    /// Writes the plan topic if `writer` is transactional.
    pub(super) plan_writer: Option<RecordWriter>,
    /// Follows the plan topic.
    pub(super) plan_reader: Option<Box<dyn Consumer>>,

    // The deployment and its topics.
    pub(super) deployment: Deployment,
    pub(super) monitors: BTreeMap<String, PlacementMonitor>,
    /// The topics that the tasks read and write, and their ids.
    pub(super) topics: BTreeSet<String>,
    pub(super) topic_ids: topics::TopicIds,
    /// See `sink_ownership`.
    pub(super) sink_ids: Option<String>,
    /// The input partitions of all processes.
    pub(super) all_partitions: BTreeSet<TopicPartition>,
    pub(super) repartition_topics: BTreeSet<String>,

    // The assignment. A revocation resets these.
    pub(super) assigned: BTreeSet<TopicPartition>,
    pub(super) input: InputState,
    pub(super) audit: AuditState,
    pub(super) progress: ProgressState,
    pub(super) repair: Vec<(TaskId, String, Vec<u8>)>,
    pub(super) windows_due_ms: i64,
    pub(super) dirty: bool,

    // What outlives an assignment.
    pub(super) commits: CommitState,
    pub(super) transaction: TransactionState,
    pub(super) times: InputTimes,
    pub(super) probe_failed: bool,
    /// The last poll returned events, so the next one does not block.
    pub(super) eager: bool,
    /// The next offsets of the global tables' partitions that were fetched since their load.
    pub(super) global_positions: BTreeMap<TopicPartition, i64>,
    pub(super) global_progress: GlobalProgress,
    pub(super) replicas: ReplicaState,
    pub(super) catch_up_waiters: Vec<CatchUpWaiter>,
    /// When a `catch_up` call last returned.
    pub(super) caught_up_ms: i64,
    pub(super) drops: DropState,
    pub(super) metrics: Metrics,
}

impl WorkerState {
    /// The offset of each input's first unprocessed record.
    pub(super) fn input_offsets(&self) -> Vec<TopicPartitionOffset> {
        let mine = self.input.positions.iter().filter(|(tp, _)| self.assigned.contains(tp));
        mine.map(|(tp, next)| {
            tp.at(self.engine.first_waiting(&tp.topic, tp.partition).unwrap_or(*next))
        })
        .collect()
    }
    /// The assigned partitions of repartition topics, or of sources.
    pub(super) fn inputs(&self, repartitions: bool) -> Vec<TopicPartition> {
        self.assigned
            .iter()
            .filter(|tp| self.repartition_topics.contains(&*tp.topic) == repartitions)
            .cloned()
            .collect()
    }

    #[cfg(test)]
    pub fn is_idle_member(&self) -> bool {
        self.phase == Phase::Idle
    }
    pub fn metrics(&mut self) -> ExtendedMetrics {
        let mut m = self.metrics.clone();
        m.counters = self.engine.counters();
        m.tasks = self.engine.tasks().count();
        m.watermarks = self.engine.watermarks();
        m.state_bytes = self.engine.state_bytes();

        let mut all = ExtendedMetrics {
            base: m,
            spilled_stores: self
                .deployment
                .options
                .budget
                .as_ref()
                .map_or(0, |b| b.spilled_stores()),
            standby_promotions: self.replicas.promotions,
            ..ExtendedMetrics::default()
        };
        if let Some(standbys) = &mut self.replicas.tasks {
            all.standby_tasks = standbys.engine.tasks().count();
            all.standby_lag = standbys.engine.tasks().map(|id| standbys.lag(id)).sum();
            all.standby_bytes = standbys.engine.state_bytes();
        }
        all
    }
    /// Leaves the group.
    pub fn close(&self) -> Result<()> {
        // The next owner would wait for an open transaction, so that is aborted first.
        self.writer.close();
        self.plan_writer.iter().for_each(RecordWriter::close);
        self.consumer.close()
    }
    /// Writes a whole store to a changelog that ends at `end`, without a transaction.
    pub(super) fn copy_store(
        &mut self,
        store: &StoreToRestore,
        to: &TopicPartition,
        end: i64,
    ) -> Result<()> {
        let writer = self.plan_writer.as_mut().unwrap_or(&mut self.writer);
        writer.track_changelog(&to.topic, to.partition, end);
        writer.write_store(&mut self.engine, store.task, &store.spec.name, &to.topic)?;
        if let Some(writer) = &mut self.plan_writer {
            writer.flush()?;
            self.writer.take_changelogs(writer);
        }
        self.dirty = true;
        Ok(())
    }
    pub(super) fn close_tasks(&mut self, stays: impl Fn(TaskId) -> bool) {
        let closing: Vec<TaskId> = self.engine.tasks().filter(|id| !stays(*id)).collect();
        for id in closing {
            self.engine.close(id);
        }
    }
}
