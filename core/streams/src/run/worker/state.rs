//! What a worker holds for one deployment: its engine, clients, positions and timers.

use super::dead_letters::DropState;
use super::global_tables::GlobalProgress;
use super::progress::ProgressState;
use super::source_tables::TableProgress;
use super::{AuditState, CatchUpWaiter, ReplicaState, TransactionState};
use crate::engine::{Engine, TaskId};
use crate::run::deploy::Deployment;
use crate::run::manifest::CommittedOffsets;
use crate::run::placement::PlacementMonitor;
use crate::run::port::Consumer;
use crate::run::restore::StoreToRestore;
use crate::run::writer::RecordWriter;
use crate::run::{DroppedRecords, ExtendedMetrics, Metrics, topics};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;
use wellhead_client::{TopicPartition, TopicPartitionOffset};

pub struct WorkerState {
    pub engine: Engine,
    pub(super) consumer: Box<dyn Consumer>,
    pub(super) globals: Option<Box<dyn Consumer>>,
    /// The next offsets of the global tables' partitions that were fetched since their load.
    pub(super) global_positions: BTreeMap<TopicPartition, i64>,
    pub(super) global_progress: GlobalProgress,
    pub(super) writer: RecordWriter,
    /// Writes the plan topic if `writer` is transactional.
    pub(super) plan_writer: Option<RecordWriter>,
    pub(super) transaction: TransactionState,
    /// The topics that the tasks read and write, and their ids.
    pub(super) topics: BTreeSet<String>,
    pub(super) topic_ids: topics::TopicIds,
    /// The inputs that were fetched after the ids were checked, and when that last happened.
    pub(super) verified: BTreeSet<TopicPartition>,
    pub(super) verified_ms: i64,
    /// By source partition.
    pub(super) tables: BTreeMap<TopicPartition, TableProgress>,
    pub(super) audit: AuditState,
    pub(super) progress: ProgressState,
    pub(super) windows_due_ms: i64,
    /// The wall clock when `last_commit` was known to be the latest.
    pub(super) current_ms: i64,
    pub(super) assigned: BTreeSet<TopicPartition>,
    /// The input partitions of all processes.
    pub(super) all_partitions: BTreeSet<TopicPartition>,
    pub(super) repartition_topics: BTreeSet<String>,
    /// The next offset of each partition to be fed.
    pub(super) positions: BTreeMap<TopicPartition, i64>,
    /// Repartition topics must be read to these offsets before switching to in-memory repartitions.
    pub(super) draining: Option<BTreeMap<TopicPartition, i64>>,
    pub(super) repair: Vec<(TaskId, String, Vec<u8>)>,
    /// The successful commit at the last revocation, if any. A task that is reassigned here keeps
    /// its in-memory state unless another member has committed for it.
    pub(super) commit_at_revoke: Option<CommittedOffsets>,
    /// The last commit that succeeded.
    pub(super) last_commit: CommittedOffsets,
    pub(super) committed_ms: i64,
    pub(super) snapshot_ms: i64,
    pub(super) purged_ms: i64,
    /// When records last came.
    pub(super) fed_ms: i64,
    /// Partitions that are paused, since too many of their rows wait for others.
    pub(super) paused: BTreeSet<TopicPartition>,
    /// The offsets up to which repartition topics were purged.
    pub(super) purged: BTreeMap<TopicPartition, i64>,
    pub(super) dirty: bool,
    /// The last poll returned events, so the next one does not block.
    pub(super) eager: bool,
    pub(super) metrics: Metrics,
    pub(super) catch_up_waiters: Vec<CatchUpWaiter>,
    /// See `sink_ownership`.
    pub(super) sink_ids: Option<String>,
    pub(super) deployment: Deployment,
    pub(super) monitors: BTreeMap<String, PlacementMonitor>,
    /// Follows the plan topic.
    pub(super) plan_reader: Option<Box<dyn Consumer>>,
    /// The deployment is outdated: the member leaves its group and starts again.
    pub needs_restart: bool,
    /// The tasks' new epochs are not committed yet, so nothing may be processed.
    pub(super) taking_over: bool,
    /// Where each source partition was first read; -1 if that is not known.
    pub(super) first_offsets: BTreeMap<TopicPartition, i64>,
    /// The inputs whose commits have `HISTORY_LOST`.
    pub(super) lost_histories: BTreeSet<TopicPartition>,
    pub(super) started_ms: i64,
    pub(super) idle_ms: i64,
    pub(super) probed_ms: i64,
    pub(super) probe_failed: bool,
    /// The next assignment may be that of a predecessor with other topics or fewer partitions,
    /// because replacing a static member causes no rebalance.
    pub(super) inherits_assignment: bool,
    /// When a `catch_up` call last returned.
    pub(super) caught_up_ms: i64,
    /// The group assigned no partitions to this member.
    pub(super) is_idle_member: bool,
    pub(super) replicas: ReplicaState,
    /// When the group's committed offsets were last fetched.
    pub(super) offsets_fetched_ms: i64,
    pub(super) drops: DropState,
    /// The dropped records that have been logged.
    pub(super) logged_drops: DroppedRecords,
}

impl WorkerState {
    /// The offset of each input's first unprocessed record.
    pub(super) fn input_offsets(&self) -> Vec<TopicPartitionOffset> {
        let mine = self.positions.iter().filter(|(tp, _)| self.assigned.contains(tp));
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
        self.is_idle_member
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
