//! Aligns the inputs of lookup joins where their timestamps alone do not.
//!
//! A table is *read ahead* of its stream: the caller fetches it first, and the join can see the
//! rows that are still queued (`ops::Lookahead`). If applications write the stream, the table's
//! rows are also *deferred* until those have caught up, so that no row meets a later version.
//!
//! The unprocessed backlog of a table that SQL looks up is held in memory, or on disk beyond
//! `state.max.bytes`.

use super::EventTime;
use super::hold::NEVER;
use super::hold_plan::time_ancestors;
use super::timing::{is_repartition, op, stream_join, waits};
use crate::chunk::Chunk;
use crate::engine::inbox::QueueId;
use crate::engine::task_set::TaskSet;
use crate::engine::{InputBatch, RepartitionMode};
use crate::ops::{Lookahead, LookupInputs, SharedLookahead};
use crate::plan::{Checked, Kind, NodeKind, NodeOp, Rules};
use crate::state::spill::MemoryBudget;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::Result;

/// A stream-table join without a grace period.
pub(crate) struct Lookup {
    pub join: usize,
    /// The sources and repartitions of the stream.
    streams: Vec<usize>,
    /// The table sources of the other side that feed no lookup's stream.
    pub tables: Vec<usize>,
    /// If the table is a source as it is: the node whose rows are applied to its store.
    pub table_input: Option<usize>,
    pub is_sql: bool,
    /// The table's changes pass a repartition, so another process may read their records.
    pub repartitions_table: bool,
    /// The stream has a time column and the table has none, so record timestamps order them.
    pub uses_record_timestamps: bool,
    pub lookahead: SharedLookahead,
}

impl Lookup {
    pub fn all(plan: &Checked, budget: Option<&Arc<MemoryBudget>>) -> Vec<Lookup> {
        let joins = (0..plan.nodes.len()).filter(|at| {
            stream_join(plan, *at).is_some_and(|right| right != Kind::Stream)
                && waits(plan, *at).is_none()
        });
        let mut lookups: Vec<Lookup> = joins.map(|join| Lookup::new(plan, join, budget)).collect();
        let streams: Vec<usize> = lookups.iter().flat_map(|l| l.streams.clone()).collect();
        for lookup in &mut lookups {
            lookup.tables.retain(|table| !streams.contains(table));
            lookup.table_input.take_if(|_| lookup.tables.is_empty());
        }
        lookups
    }

    fn new(plan: &Checked, join: usize, budget: Option<&Arc<MemoryBudget>>) -> Lookup {
        let input = |at: usize| plan.nodes[at].inputs[0].node;
        let source = |at| if let Some(NodeOp::Source(s)) = op(plan, at) { Some(s) } else { None };
        let right = plan.nodes[join].inputs[1].node;
        let mut streams = Vec::from_iter(time_ancestors(plan, vec![input(join)]));
        streams.retain(|at| source(*at).is_some() || is_repartition(plan, *at));
        let mut tables = Vec::from_iter(plan.ancestors([right]));
        tables.retain(|at| source(*at).is_some() && plan.nodes[*at].shape != Kind::Stream);
        let table = &plan.nodes[right];
        let table_input = (table.kind == NodeKind::Materialize && table.shape == Kind::Table)
            .then(|| input(right))
            .filter(|at| {
                source(if is_repartition(plan, *at) { input(*at) } else { *at }).is_some()
            });
        let has_time = |at: &usize| source(*at).is_some_and(|source| source.time.is_some());
        let is_sql = plan.rules(join) == Rules::Standard;
        Lookup {
            uses_record_timestamps: is_sql
                && table_input.is_some()
                && streams.iter().any(has_time)
                && !tables.iter().any(has_time),
            lookahead: Arc::new(Mutex::new(Lookahead::new(&table.schema, budget))),
            join,
            streams,
            tables,
            table_input,
            is_sql,
            repartitions_table: plan.ancestors([right]).iter().any(|at| is_repartition(plan, *at)),
        }
    }

    /// Whether the version that a row meets depends on what only the reading process knows: the
    /// table's queued rows, or the timestamps of the stream's records.
    pub fn needs_one_process(&self, plan: &Checked) -> bool {
        let repartitions_stream = self.streams.iter().any(|at| is_repartition(plan, *at));
        self.repartitions_table || self.uses_record_timestamps && repartitions_stream
    }

    pub fn reads(&self, source: usize) -> bool {
        self.streams.contains(&source) || self.tables.contains(&source)
    }

    /// Whether the source's rows go to the lookahead.
    pub fn previews(&self, source: usize) -> bool {
        self.table_input.is_some() && self.tables == [source]
    }
}

/// The topics of the lookups whose tables are read ahead.
#[derive(Default)]
pub struct LookupTopics {
    pub streams: BTreeSet<String>,
    pub tables: BTreeSet<String>,
}

impl EventTime {
    /// The builder APIs keep Kafka Streams' merge by timestamp, unless an input is derived.
    fn aligned_lookups(&self) -> impl Iterator<Item = &Lookup> {
        self.shared.lookups.iter().filter(|lookup| {
            lookup.is_sql && lookup.table_input.is_some() || self.has_derived_input(lookup)
        })
    }

    fn has_derived_input(&self, lookup: &Lookup) -> bool {
        self.sources.iter().any(|(at, source)| source.is_derived() && lookup.reads(*at))
    }

    /// The lookups that see a table's queued rows. Rows that leave the process cannot be seen.
    fn previewing(&self, table: usize) -> impl Iterator<Item = &Lookup> {
        let is_local = self.repartition_mode == RepartitionMode::Local;
        self.aligned_lookups()
            .filter(move |l| l.previews(table) && (is_local || l.table_input == Some(table)))
    }

    pub fn lookup_topics(&self) -> LookupTopics {
        let mut topics = LookupTopics::default();
        for lookup in self.aligned_lookups().filter(|lookup| !lookup.tables.is_empty()) {
            topics
                .streams
                .extend(lookup.streams.iter().map(|at| self.shared.topic_by_node[at].clone()));
            topics
                .tables
                .extend(lookup.tables.iter().map(|at| self.shared.topic_by_node[at].clone()));
        }
        topics
    }

    /// Such a source must not be paused, because its stream waits for it.
    pub fn is_read_ahead(&self, source: usize) -> bool {
        !self.shared.replays && self.aligned_lookups().any(|l| l.tables.contains(&source))
    }

    pub fn preview_rows(&self, source: usize, rows: &Chunk) -> Result<()> {
        self.previewing(source).try_for_each(|lookup| {
            let mut lookahead = lookup.lookahead.lock();
            lookahead.inputs = self.lookup_inputs(lookup);
            lookahead.insert(rows)
        })
    }

    fn lookup_inputs(&self, lookup: &Lookup) -> LookupInputs {
        LookupInputs {
            is_derived: self.has_derived_input(lookup),
            has_gaps: lookup.tables.iter().any(|table| self.sources[table].writers.coalesces),
            has_two_clocks: lookup.uses_record_timestamps,
        }
    }

    /// Call it before the rows are queued.
    pub(super) fn note_stream_records(
        &self,
        tasks: &TaskSet,
        source: usize,
        rows: &Chunk,
        of: &InputBatch<'_>,
    ) {
        for lookup in self.shared.lookups.iter().filter(|l| l.streams.contains(&source)) {
            let mut lookahead = lookup.lookahead.lock();
            lookahead.inputs = self.lookup_inputs(lookup);
            let audit = &mut lookahead.audit;
            audit.stream_time = audit.stream_time.max(self.sources[&source].max_time);
            if let Some(origin) = rows.origin.as_ref().filter(|_| lookup.uses_record_timestamps) {
                let first_waiting = self.first_waiting(tasks, &origin.topic, origin.partition);
                lookahead.note_stream_records(origin, (of.offsets, of.times), first_waiting);
            }
        }
    }

    /// The rows of a table that were read after this stamp are deferred.
    pub(super) fn undeferred_stamp(&self, table: usize) -> i64 {
        let streams = self.previewing(table).flat_map(|lookup| &lookup.streams);
        let sources = streams.filter_map(|at| self.sources.get(at));
        sources.map(|source| source.writers.complete).fold(i64::MAX, i64::min)
    }

    /// The stamp of the last table row that waits for the writers of a stream.
    pub(super) fn last_deferred_stamp(&self, tasks: &TaskSet, stream: usize) -> i64 {
        let lookups = self.shared.lookups.iter().filter(|l| l.streams.contains(&stream));
        let partitions = lookups.flat_map(|lookup| &lookup.tables).flat_map(|table| {
            tasks.range(self.shared.tasks_of(*table)).filter_map(|(_, t)| t.time.sources.get(table))
        });
        partitions.filter_map(|p| p.deferred.back()).map(|item| item.read_at).fold(NEVER, i64::max)
    }

    pub fn queue_deferred_rows(&mut self, tasks: &mut TaskSet) {
        let shared = self.shared.clone();
        for &table in shared.lookups.iter().flat_map(|lookup| &lookup.tables) {
            let (stamp, mut queued) = (self.undeferred_stamp(table), Vec::new());
            for (id, task) in tasks.range_mut(shared.tasks_of(table)) {
                let Some(partition) = task.time.sources.get_mut(&table) else { continue };
                let due = partition.deferred.iter().take_while(|i| i.read_at <= stamp).count();
                let queue = task.inbox.queue(QueueId::new(&shared.timing, table, id.partition));
                partition.deferred.drain(..due).for_each(|item| queue.push(item));
                queued.extend((due > 0).then_some(*id));
            }
            queued.into_iter().for_each(|id| tasks.update_run_queues(id));
        }
    }
}
