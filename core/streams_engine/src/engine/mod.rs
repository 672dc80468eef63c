//! The tasks of one process, as a deterministic state machine without I/O or clocks.
//!
//! The engine schedules operators, tracks watermarks and repartitions rows. `run` connects it to a
//! cluster, and `driver` to a test.
//!
//! A caller feeds records, calls `step` and takes the outputs. At a commit it drains the state
//! changes: every record before `first_waiting` is then reflected in the state and the outputs.
//!
//! [`Engine`] only coordinates its parts, each of which owns its state:
//!
//! | part | state |
//! |---|---|
//! | `ExecutionPlan` | what `planning` derives from the plan; all tasks share it |
//! | `TaskSet` | the tasks with their operators, stores and input queues; which of them have work |
//! | `EventTime` | watermarks, holds, idleness, and the progress of other processes |
//! | `GlobalTables` | the tables of which every process has all partitions |
//! | `Slicer`, `Threads` | how much one step may do, and on how many threads |
//! | `AtomicWrites` | the transactions and appends within which no step ends |
//! | `Outputs` | the records that wait for the producer |
//! | `SideOutputs`, `TablesToLoad`, `EmptyAggregates` | work that waits for a later step |
//!
//! A record passes `feed`, waits in an `inbox`, is chosen by `schedule`, runs through the operators
//! of its `task`, and leaves through `outputs`.

mod atomic_writes;
mod blame;
pub(crate) mod chunk_codec;
mod closing;
mod distribution;
pub mod drive;
mod emission;
mod empty_aggregates;
mod event_time;
mod failed_row;
mod failed_values;
mod feed;
mod fork_join;
mod global_tables;
mod inbox;
mod interactive_query;
mod io;
mod keying;
#[cfg(test)]
mod lateness_tests;
mod merged_tables;
mod net_changes;
mod outputs;
mod parallel;
#[cfg(test)]
mod parallel_tests;
mod planning;
mod pushdown;
mod queued_rows;
mod reconcile;
mod rejections;
pub(crate) mod repartition;
mod schedule;
mod seeding;
mod side_outputs;
mod slicing;
mod standby;
mod task;
mod task_id;
mod task_set;
#[cfg(test)]
mod tests;
mod time_api;

pub use crate::dead_letters::RejectionPolicy;
pub use blame::RecordCost;
#[cfg(feature = "test-util")]
pub use chunk_codec::reencode_chunk;
pub use distribution::timing_dependence;
pub use event_time::timing::upstream_subtopologies;
pub use event_time::{
    Checkpoint, LookupTopics, MISSED_LOOKUPS, NO_HOLD, ReadRecords, SinkWatermark, SourceDemand,
    Warnings, WriterProgress, joined_tables,
};
#[cfg(any(test, feature = "test-util"))]
pub use fork_join::SPAWNED;
pub use fork_join::STACK_BYTES;
#[doc(hidden)]
pub use fork_join::ThreadAllowance;
pub use io::{DecodedBatch, InputBatch, SourceReader};
pub use keying::{KeyEncoding, KeyGroup, key_groups};
pub use net_changes::net_change_topics;
pub use outputs::{OutputBatch, Outputs};
pub use rejections::{RebuildRejections, RowRejector};
pub use repartition::{MARKER, partition_of};
pub use slicing::StepLimit;
pub use task_id::TaskId;

use crate::advice::FrontEnd;
use crate::chunk::Chunk;
use crate::dropped::DroppedRecords;
use crate::keys::Keys;
use crate::limits::PAST_RESULTS_MAX;
use crate::ops::{Counters, Functions};
use crate::plan::{Checked, Kind, NodeKind, NodeOp, StoreSpec};
use crate::state::sorted::SortedStore;
use crate::state::spill::MemoryBudget;
use crate::state::{Store, TableStore};
use atomic_writes::AtomicWrites;
use empty_aggregates::EmptyAggregates;
use event_time::timing::Timing;
use event_time::{EventTime, HoldPlan, Lookup};
use failed_values::FailurePolicy;
use global_tables::GlobalTables;
use merged_tables::{MergedTable, TablesToLoad};
use parallel::Threads;
use queued_rows::QueuedRows;
use rejections::Rejections;
use repartition::Repartition;
use side_outputs::SideOutputs;
use slicing::Slicer;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use task::Task;
use task_set::TaskSet;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::limits::LimitScope;
use wellhead_record::partitioner::Partitioner;

/// How rows are repartitioned between subtopologies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepartitionMode {
    /// In memory, because this process has every task.
    Local,
    /// Through repartition topics.
    Topics,
}

#[derive(Clone, Debug)]
pub struct EngineOptions {
    /// The prefix of internal topic names.
    pub application: String,
    /// The default for sinks and repartitions.
    pub partitioner: Partitioner,
    /// By repartition name: the partitioner of the topics that it is copartitioned with.
    pub partitioners: BTreeMap<String, Partitioner>,
    /// By the name of a store or repartition: the generation in which its topic was replaced.
    pub generations: BTreeMap<String, i64>,
    /// By store: the changelogs that are not named after it.
    pub changelogs: BTreeMap<String, String>,
    /// See `StoreLayout::lacks_null_group`.
    pub stores_without_null_group: BTreeSet<String>,
    /// How far an event time may be ahead of the wall clock. None: the clock is simulated.
    pub timestamp_ahead_ms: Option<i64>,
    pub rejections: RejectionPolicy,
    /// How many closed-window results each table retains for queries. 0 disables retention.
    pub closed_results_max: usize,
    /// Engines with clones of these options share it.
    pub budget: Option<Arc<MemoryBudget>>,
    /// The input was processed before, so its event times stand in for processing time.
    pub replays: bool,
}
impl EngineOptions {
    pub fn new(application: impl Into<String>) -> EngineOptions {
        EngineOptions {
            application: application.into(),
            partitioner: Partitioner::ConsistentRandom,
            partitioners: BTreeMap::new(),
            generations: BTreeMap::new(),
            changelogs: BTreeMap::new(),
            stores_without_null_group: BTreeSet::new(),
            timestamp_ahead_ms: None,
            rejections: RejectionPolicy::default(),
            closed_results_max: PAST_RESULTS_MAX,
            budget: None,
            replays: false,
        }
    }
    pub fn repartition_topic(&self, name: &str) -> String {
        self.topic(name, "repartition")
    }
    pub fn changelog_topic(&self, store: &str) -> String {
        self.changelogs.get(store).cloned().unwrap_or_else(|| self.topic(store, "changelog"))
    }

    fn topic(&self, name: &str, kind: &str) -> String {
        match self.generations.get(name).filter(|generation| **generation > 0) {
            Some(generation) => format!("{}-{name}-g{generation}-{kind}", self.application),
            None => format!("{}-{name}-{kind}", self.application),
        }
    }
}

/// A short, stable name for a text.
pub fn short_name(text: &str) -> String {
    format!("{:08x}", wellhead_base::fnv::hash(&[text.as_bytes()]) as u32)
}

/// The plan and everything derived from it. It is immutable and shared by all tasks.
pub(crate) struct ExecutionPlan {
    pub plan: Arc<Checked>,
    pub functions: Functions,
    pub partitions: Vec<i32>,
    /// Readers of a node's output: `[node][port]` to (node, input).
    pub readers: Vec<[Vec<(usize, usize)>; 2]>,
    /// Per node: downstream operators need the old value of each update.
    pub needs_old_values: Vec<bool>,
    /// Per node.
    failure_policies: Vec<FailurePolicy>,
    pub stores_without_null_group: BTreeSet<String>,
    pub repartitions: BTreeMap<usize, Repartition>,
    /// Source and repartition topics.
    node_by_topic: HashMap<String, usize>,
    topic_by_node: HashMap<usize, String>,
    pub timing: Timing,
    holds: HoldPlan,
    lookups: Vec<Lookup>,
    merged_tables: Vec<MergedTable>,
    /// The partitions of each source topic.
    pub source_partitions: BTreeMap<String, i32>,
    pub timestamp_ahead_ms: Option<i64>,
    rejections: Arc<Rejections>,
    /// Per subtopology: it has processors, whose timers may be due without a row.
    pub has_timers: Vec<bool>,
    /// See `Engine::cancel_on`.
    pub cancelled: OnceLock<Arc<AtomicBool>>,
    pub replays: bool,
    /// See `Engine::set_seeds`.
    pub seeds: OnceLock<BTreeSet<usize>>,
    /// Per subtopology: how many results of closed windows a table keeps in one task.
    pub closed_results_max: Vec<usize>,
    pub budget: Option<Arc<MemoryBudget>>,
    /// How many bytes of rows an operator receives or emits at once.
    pub step_bytes: usize,
}

impl ExecutionPlan {
    /// Puts the expressions and operators that this thread runs under the budget.
    fn apply_limits(&self) -> LimitScope {
        let result_bytes = self.budget.as_ref().map(|budget| budget.result_bytes_max());
        LimitScope::enter(result_bytes, self.cancelled.get().cloned())
    }

    /// The part of `step_bytes` of each running thread.
    fn thread_step_bytes(&self) -> usize {
        self.budget.as_ref().map_or(self.step_bytes, |budget| budget.thread_share(self.step_bytes))
    }

    fn front_end(&self) -> &FrontEnd {
        &self.rejections.policy.skipped.front_end
    }

    fn queue(&self, rows: Chunk) -> QueuedRows {
        QueuedRows::new(rows, self.budget.as_ref())
    }

    fn new_store<S: Store + Default>(&self, name: &str) -> S {
        let mut store = S::default();
        if let Some(budget) = &self.budget {
            store.set_budget(budget, name);
        }
        store
    }

    fn task_of(&self, node: usize, partition: i32) -> TaskId {
        TaskId { subtopology: self.plan.nodes[node].subtopology, partition }
    }

    fn tasks_of(&self, node: usize) -> RangeInclusive<TaskId> {
        TaskId::all(self.plan.nodes[node].subtopology)
    }

    fn node_of(&self, topic: &str) -> Result<usize> {
        self.node_by_topic.get(topic).copied().ok_or_else(|| {
            Error::new(Code::UNKNOWN_TOPIC_OR_PART, format!("the plan does not read {topic}"))
        })
    }

    fn is_global(&self, node: usize) -> bool {
        self.plan.nodes[node].shape == Kind::Global
    }

    /// See `Engine::task_of`.
    fn reader_of(&self, topic: &str, partition: i32) -> Option<TaskId> {
        let node = *self.node_by_topic.get(topic)?;
        (!self.is_global(node)).then(|| self.task_of(node, partition))
    }
}

/// Receives a change of a task's store: the key, and the value or None for a tombstone.
pub type OnTaskChange<'a> = dyn FnMut(TaskId, &StoreSpec, &[u8], Option<&[u8]>) + 'a;

/// The tasks of one process, with their state and input queues.
pub struct Engine {
    shared: Arc<ExecutionPlan>,
    tasks: TaskSet,
    time: EventTime,
    globals: GlobalTables,
    slicer: Slicer,
    atomic_writes: AtomicWrites,
    threads: Threads,
    outputs: Outputs,
    side_outputs: SideOutputs,
    tables_to_load: TablesToLoad,
    empty_aggregates: EmptyAggregates,
}

impl Engine {
    /// An engine without tasks. `counts` has the number of partitions of every source topic.
    pub fn new(
        plan: Arc<Checked>,
        functions: Functions,
        options: EngineOptions,
        counts: &BTreeMap<String, i32>,
        repartition_mode: RepartitionMode,
    ) -> Result<Engine> {
        let shared = Arc::new(ExecutionPlan::new(plan, functions, options, counts)?);
        Ok(Engine {
            tasks: TaskSet::default(),
            time: EventTime::new(shared.clone(), repartition_mode),
            globals: GlobalTables::new(&shared)?,
            slicer: Slicer::default(),
            atomic_writes: AtomicWrites::default(),
            threads: Threads::ONE,
            outputs: Outputs::new(shared.budget.clone()),
            side_outputs: SideOutputs::default(),
            tables_to_load: TablesToLoad::default(),
            empty_aggregates: EmptyAggregates::default(),
            shared,
        })
    }

    /// Once `flag` is set, processing fails at the next operator or function call, and the engine
    /// is unusable.
    pub fn cancel_on(&self, flag: Arc<AtomicBool>) {
        self.shared.cancelled.get_or_init(|| flag);
    }

    pub fn plan(&self) -> &Checked {
        &self.shared.plan
    }
    /// How many partitions each subtopology has.
    pub fn partitions(&self) -> &[i32] {
        &self.shared.partitions
    }
    /// The plan with grace periods and retention extended by what upstream operators hold back.
    pub fn effective_plan(&self) -> &Checked {
        &self.shared.timing.plan
    }

    /// Creates a task with empty state. It must be restored before it is fed.
    pub fn open(&mut self, id: TaskId) -> Result<()> {
        if !self.has_task(id) {
            self.tasks.insert(Task::new(id, &self.shared)?);
            self.empty_aggregates.register(&self.shared.plan, id);
        }
        Ok(())
    }
    /// Opens every task.
    pub fn open_all(&mut self) -> Result<()> {
        for (subtopology, n) in self.shared.partitions.clone().into_iter().enumerate() {
            (0..n).try_for_each(|partition| self.open(TaskId { subtopology, partition }))?;
        }
        Ok(())
    }

    /// Drops a task with its state.
    pub fn close(&mut self, id: TaskId) {
        self.tasks.close(id);
    }
    /// Discards queued rows but keeps the state. Call it directly after a commit: the rows are then
    /// fetched again from the committed offsets.
    pub fn reset_inputs(&mut self) {
        self.tasks.reset_inputs(&self.shared);
        self.time.reset_inputs();
        self.forget_writes();
        self.shared.rejections.clear();
        self.side_outputs = SideOutputs::default();
        self.tables_to_load.clear(&self.shared);
    }

    pub fn has_task(&self, id: TaskId) -> bool {
        self.tasks.get(id).is_some()
    }
    pub fn tasks(&self) -> impl Iterator<Item = TaskId> + '_ {
        self.tasks.values().map(|task| task.id)
    }
    /// The task that reads a partition of a source or repartition topic.
    pub fn task_of(&self, topic: &str, partition: i32) -> Option<TaskId> {
        self.shared.reader_of(topic, partition)
    }

    /// No row waits in any queue, and no result is overdue.
    pub fn is_idle(&self) -> bool {
        self.tasks.queued().is_empty() && !self.is_closing()
    }

    /// Takes the records to produce, in order.
    pub fn take_outputs(&mut self) -> Vec<OutputBatch> {
        std::iter::from_fn(|| self.next_output()).collect()
    }
    /// Drops the records for these topics that later ones replace, unless they wait on disk.
    pub fn keep_net_changes(&mut self, topics: &BTreeSet<String>) {
        self.outputs.keep_last(topics);
    }
    /// Like `take_outputs`, one batch at a time. Together they may exceed the memory budget.
    pub fn next_output(&mut self) -> Option<OutputBatch> {
        self.outputs.pop()
    }
    /// Fails if spilling has failed. The outputs and drained changes may then be incomplete, so
    /// call it before they are committed.
    pub fn check_state(&self) -> Result<()> {
        self.shared.budget.as_ref().map_or(Ok(()), |budget| budget.check())
    }
    /// Reports every state change since the last call, for the changelogs.
    pub fn drain(&mut self, each: &mut OnTaskChange<'_>) {
        let shared = self.shared.clone();
        for (id, task) in self.tasks.range_mut(..) {
            task.drain(&shared, &mut |spec, key, value| each(*id, spec, key, value));
        }
        self.globals.drain();
    }
    /// A store without a changelog that shares the memory budget. Fill it with `apply`.
    pub fn scratch_store(&self, name: &str) -> SortedStore {
        self.shared.new_store(name)
    }
    /// The stores of a task.
    pub fn stores(&self, id: TaskId) -> Vec<StoreSpec> {
        self.shared.plan.subtopologies[id.subtopology]
            .nodes
            .iter()
            .filter_map(|n| self.shared.plan.nodes[*n].store.clone())
            .collect()
    }
    /// Looks up a store. Call it once per batch, not per entry. A restore calls `set_time` first.
    pub fn store(&mut self, id: TaskId, name: &str) -> Result<&mut dyn Store> {
        let store = self.tasks.get_mut(id).and_then(|task| task.store(&self.shared, name));
        store.ok_or_else(|| Error::new(Code::STATE, format!("task {id} has no store {name}")))
    }
    /// A store's stream time, for the commit.
    pub fn store_time(&mut self, id: TaskId, store: &str) -> Option<i64> {
        self.time_before_emission(id, store).or_else(|| self.store(id, store).ok()?.time())
    }
    /// Restores a store's stream time. `since` is from `store_retained_since`, or None if an
    /// earlier release committed.
    pub fn set_time(
        &mut self,
        id: TaskId,
        store: &str,
        time: i64,
        since: Option<i64>,
    ) -> Result<()> {
        let store = self.store(id, store)?;
        store.set_time(time);
        store.set_retained_since(since);
        Ok(())
    }
    /// The bound from which a store retains its closed windows, for the commit.
    pub fn store_retained_since(&mut self, id: TaskId, store: &str) -> Option<i64> {
        self.store(id, store).ok()?.retained_since()
    }
    /// The partitions whose rows wait for other partitions, and how many. They may be paused.
    pub fn waiting(&self) -> impl Iterator<Item = (&str, i32, usize)> {
        self.tasks.queued().iter().flat_map(move |id| {
            let (inbox, mut rows) = (&self.tasks[id].inbox, BTreeMap::<usize, usize>::new());
            for (port, queue) in
                inbox.queues.iter().filter(|(port, _)| !inbox.awaited.contains(&port.node))
            {
                let chunks = queue.items.iter().filter_map(|item| item.rows.as_ref());
                *rows.entry(port.node).or_default() += chunks.map(QueuedRows::len).sum::<usize>();
            }
            let rows =
                rows.into_iter().filter(|(at, rows)| *rows > 0 && !self.time.is_read_ahead(*at));
            rows.filter_map(move |(node, rows)| {
                Some((self.shared.topic_by_node.get(&node)?.as_str(), id.partition, rows))
            })
        })
    }

    /// The effective grace period of a store's operator, and how much of it is due to upstream
    /// operators that hold rows back.
    pub fn grace(&self, store: &str) -> Option<(i64, i64)> {
        let mut nodes = self.effective_plan().nodes.iter().zip(&self.shared.timing.nodes);
        let (node, timed) =
            nodes.find(|(n, _)| n.store.as_ref().is_some_and(|s| s.name == store))?;
        match &node.kind {
            NodeKind::Plan(NodeOp::Aggregate(a)) => Some((a.grace_ms, timed.input_lag)),
            NodeKind::Plan(NodeOp::Rank(r)) => Some((r.grace_ms, timed.input_lag)),
            NodeKind::Plan(NodeOp::Over(o)) => Some((o.grace_ms, timed.input_lag)),
            NodeKind::Plan(NodeOp::UnboundedJoin(j)) => Some((j.grace_ms, timed.input_lag)),
            NodeKind::Plan(NodeOp::Join(j)) => Some((j.grace_ms?, timed.input_lag)),
            _ => None,
        }
    }

    /// The watermark of each operator that has one, by its store's name: the lowest of its tasks.
    pub fn watermarks(&mut self) -> BTreeMap<String, i64> {
        let mut out = BTreeMap::new();
        for id in self.tasks().collect::<Vec<_>>() {
            for StoreSpec { name, .. } in self.stores(id) {
                let idle = self.tasks[&id].idle_watermark(&self.shared, &name);
                if let Some(time) = self.store_time(id, &name).max(idle) {
                    let time = time.saturating_sub(self.grace(&name).map_or(0, |(_, held)| held));
                    out.entry(name).and_modify(|low| *low = time.min(*low)).or_insert(time);
                }
            }
        }
        out
    }

    /// Counts rows that never reached the engine.
    pub fn dropped_records_mut(&mut self) -> &mut DroppedRecords {
        self.tasks.dropped_records_mut()
    }

    /// Visits every entry of a store.
    pub fn scan(
        &mut self,
        id: TaskId,
        store: &str,
        each: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<()> {
        self.store(id, store)?.scan(each);
        self.check_state()
    }
    /// Restores a table from its source topic, which serves as its changelog. Emits nothing.
    pub fn restore_source(
        &mut self,
        topic: &str,
        partition: i32,
        input: &InputBatch<'_>,
    ) -> Result<()> {
        let node = self.shared.node_of(topic)?;
        let id = TaskId { subtopology: self.shared.plan.nodes[node].subtopology, partition };
        let shared = self.shared.clone();
        let _limits = shared.apply_limits();
        self.tasks.assigned(id)?.restore_source(&shared, node, topic, input)
    }

    /// The rows of a table in all local tasks, sorted by key. `node` is a node of the unchecked
    /// plan.
    pub fn view(&mut self, node: usize) -> Result<Chunk> {
        self.find(node, &Keys::all())
    }
    /// Like `view`, for the selected keys.
    pub fn find(&mut self, node: usize, keys: &Keys) -> Result<Chunk> {
        self.find_in(node, keys, |_| true)
    }
    /// Like `find`, in the selected partitions.
    pub fn find_in(
        &mut self,
        node: usize,
        keys: &Keys,
        selected: impl Fn(i32) -> bool,
    ) -> Result<Chunk> {
        let at = *self
            .shared
            .plan
            .of_plan
            .get(node)
            .ok_or_else(|| Error::invalid_arg(format!("the plan has no node {node}")))?;
        let shared = self.shared.clone();
        let n = &shared.plan.nodes[at];
        let not_queryable =
            || Error::invalid_arg(format!("node {node} ({}) is not a queryable table", n.schema));
        if n.shape == Kind::Stream {
            return Err(not_queryable());
        }
        let range = keys.bind(&n.schema)?;
        if n.shape == Kind::Global {
            return interactive_query::query_table(
                &n.schema,
                self.globals.tables().get(&at).unwrap_or(&TableStore::default()),
                &range,
            );
        }
        let mut parts = Vec::new();
        let tasks = self.tasks.range_mut(TaskId::all(n.subtopology));
        for (_, t) in tasks.filter(|(id, _)| selected(id.partition)) {
            parts.push(
                t.find(&shared, self.globals.tables(), at, &range)?.ok_or_else(not_queryable)?,
            );
        }
        let all = Chunk::concat(&parts)?.unwrap_or_else(|| Chunk::empty(&n.schema));
        // Each part is already sorted and limited.
        if parts.iter().filter(|p| !p.is_empty()).count() < 2 { Ok(all) } else { range.cut(&all) }
    }
    /// Sums over this process's tasks.
    pub fn counters(&self) -> Counters {
        self.tasks.values().fold(Counters::default(), |a, t| a + t.counters)
    }
    /// The records dropped since the engine was created, including those of closed tasks.
    pub fn dropped_records(&self) -> DroppedRecords {
        self.tasks.dropped_records()
    }
    /// The estimated memory usage of all state.
    pub fn state_bytes(&mut self) -> usize {
        let shared = self.shared.clone();
        self.tasks.values_mut().map(|t| t.state_bytes(&shared)).sum::<usize>()
            + self.globals.tables().values().map(TableStore::bytes).sum::<usize>()
    }
}
