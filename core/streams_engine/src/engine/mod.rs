//! The tasks of one process, as a deterministic state machine without I/O or clocks.
//!
//! The engine schedules operators, tracks watermarks and repartitions rows. `run` connects it to a
//! cluster, and `driver` to a test.
//!
//! A caller feeds records, calls `step` and takes the outputs. At a commit it drains the state
//! changes: every record before `first_waiting` is then reflected in the state and the outputs.
//! docs/guides/event-time.md explains the watermarks.

mod blame;
mod closing;
mod distribution;
mod emission;
mod empty_aggregates;
mod event_time;
mod failed_row;
mod failed_values;
mod feed;
mod fork_join;
mod inbox;
mod interactive_query;
mod io;
mod keying;
#[cfg(test)]
mod lateness_tests;
mod merged_tables;
mod outputs;
mod parallel;
#[cfg(test)]
mod parallel_tests;
mod pushdown;
mod queued_rows;
mod reconcile;
mod rejections;
mod repartition;
mod schedule;
mod slicing;
mod standby;
mod task;
mod task_id;
#[cfg(test)]
mod tests;

pub use crate::dead_letters::RejectionPolicy;
pub use blame::RecordCost;
pub use distribution::timing_dependence;
pub use event_time::timing::upstream_subtopologies;
pub use event_time::{
    Checkpoint, LookupTopics, NO_HOLD, ReadRecords, SinkWatermark, SourceDemand, Warnings,
    WriterProgress, joined_tables,
};
#[cfg(any(test, feature = "test-util"))]
pub use fork_join::SPAWNED;
pub use fork_join::STACK_BYTES;
#[doc(hidden)]
pub use fork_join::ThreadAllowance;
pub use io::{DecodedBatch, InputBatch, SourceReader};
pub use keying::{KeyEncoding, KeyGroup, key_groups};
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
use crate::plan::{self, Checked, Kind, NodeKind, NodeOp, StoreSpec};
use crate::state::sorted::SortedStore;
use crate::state::spill::MemoryBudget;
use crate::state::{Store, TableStore};
use event_time::timing::Timing;
use event_time::{HoldPlan, HybridClock, Lookup, NEVER, SourceState};
use failed_values::FailurePolicy;
use inbox::QueueId;
use queued_rows::QueuedRows;
use rejections::Rejections;
use repartition::Repartition;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use task::{ClockState, Task};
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
    /// Through topics without markers, while a member runs release 0.2 or earlier.
    Legacy,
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
    pub timing: Timing,
    holds: HoldPlan,
    lookups: Vec<Lookup>,
    merged_tables: Vec<merged_tables::MergedTable>,
    /// The partitions of each source topic.
    pub source_partitions: BTreeMap<String, i32>,
    pub timestamp_ahead_ms: Option<i64>,
    rejections: Arc<Rejections>,
    /// Per subtopology: it has processors, whose timers may be due without a row.
    pub has_timers: Vec<bool>,
    /// See `Engine::cancel_on`.
    pub cancelled: OnceLock<Arc<AtomicBool>>,
    pub replays: bool,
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
}

/// Receives a change of a task's store: the key, and the value or None for a tombstone.
pub type OnTaskChange<'a> = dyn FnMut(TaskId, &StoreSpec, &[u8], Option<&[u8]>) + 'a;

/// The tasks of one process, with their state and input queues.
pub struct Engine {
    shared: Arc<ExecutionPlan>,
    repartition_mode: RepartitionMode,
    threads: usize,
    thread_allowance: Option<Arc<ThreadAllowance>>,
    tasks: BTreeMap<TaskId, Task>,
    globals: HashMap<usize, TableStore>,
    global_readers: HashMap<usize, SourceReader>,
    /// See `table_to_load`.
    tables_to_load: BTreeSet<String>,
    /// Source and repartition topics.
    node_by_topic: HashMap<String, usize>,
    topic_by_node: HashMap<usize, String>,
    outputs: Outputs,
    /// Undecodable records with their task and source: see `release_side_outputs`.
    side_outputs: Vec<(TaskId, usize, Chunk)>,
    slicer: slicing::Slicer,
    /// Tasks with queued input, and tasks with a source partition that has unread records.
    queued: BTreeSet<TaskId>,
    lagging: BTreeSet<TaskId>,
    stamps: HybridClock,
    /// By node.
    sources: BTreeMap<usize, SourceState>,
    /// By group of sources: see `Hold::released`.
    released_times: Vec<i64>,
    /// By clock.
    clocks: Vec<ClockState>,
    /// By domain: the greatest watermark of any task, and the one that all tasks were given.
    max_watermarks: Vec<i64>,
    broadcast_watermarks: Vec<i64>,
    now_ms: i64,
    suspended: bool,
    may_have_peers: bool,
    has_earlier_peers: bool,
    /// See `Checkpoint::had_late_rows`.
    had_late_rows: bool,
    /// Rows were processed since `take_progress`.
    progressed: bool,
    /// Sources whose event time was reported to lie in the future.
    in_future: BTreeSet<usize>,
    /// Tasks that have processed rows since their last flush.
    needs_flush: BTreeSet<TaskId>,
    /// The aggregates without groups that may not have emitted a row yet.
    empty_aggregates: BTreeSet<usize>,
    /// Records dropped by global tables and by closed tasks.
    dropped_records: DroppedRecords,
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
        let partitions = plan.partitions(counts)?;
        let mut readers: Vec<[Vec<(usize, usize)>; 2]> = vec![Default::default(); plan.nodes.len()];
        for (at, n) in plan.nodes.iter().enumerate() {
            for (input, e) in n.inputs.iter().enumerate() {
                readers[e.node][e.port].push((at, input));
            }
        }
        joins_first(&plan, &mut readers);
        let before = needs_old_values(&plan, &readers);
        let mut node_by_topic = HashMap::new();
        let mut repartitions = BTreeMap::new();
        for group in key_groups(&plan) {
            for at in group.repartitions {
                let n = &plan.nodes[at];
                repartitions.insert(
                    at,
                    Repartition::new(n, &group.encoding, &options, partitions[n.subtopology])?,
                );
            }
        }
        let mut global_readers = HashMap::new();
        for (at, n) in plan.nodes.iter().enumerate() {
            match &n.kind {
                NodeKind::Plan(NodeOp::Source(s)) => {
                    node_by_topic.insert(s.topic.clone(), at);
                    if n.shape == Kind::Global {
                        let mut reader = SourceReader::new(s, &n.schema)?;
                        reader.policy = options.rejections.clone();
                        global_readers.insert(at, reader.with_dates(plan.date_columns(at)));
                    }
                }
                NodeKind::Move { topic, .. } => {
                    node_by_topic.insert(options.repartition_topic(topic), at);
                }
                _ => {}
            }
        }
        let (mut timing, nodes) = (Timing::new(&plan, &partitions), plan.nodes.len());
        let lookups = Lookup::all(&plan, options.budget.as_ref());
        timing.reads_origin |= lookups.iter().any(|lookup| lookup.uses_record_timestamps);
        let has_timers = |s: &plan::Subtopology| {
            s.nodes.iter().any(|n| {
                matches!(
                    plan.nodes[*n].kind,
                    NodeKind::Plan(
                        NodeOp::Process { .. } | NodeOp::ProcessingTime { column: None }
                    )
                )
            })
        };
        let timers = plan.subtopologies.iter().map(has_timers).collect();
        let closed_results_max = partitions
            .iter()
            .map(|n| options.closed_results_max.div_ceil((*n).max(1) as usize))
            .collect();
        // Each operator of a chain holds its output while the next one runs.
        let longest = plan.subtopologies.iter().map(|s| s.nodes.len()).fold(1, usize::max);
        let step_bytes =
            options.budget.as_ref().map_or(usize::MAX, |b| b.step_bytes() / longest.div_ceil(8));
        let mut shared = ExecutionPlan {
            failure_policies: (0..nodes).map(|at| FailurePolicy::of(&plan, at)).collect(),
            plan,
            functions,
            partitions,
            readers,
            needs_old_values: before,
            stores_without_null_group: options.stores_without_null_group,
            repartitions,
            holds: HoldPlan::new(&timing),
            lookups,
            merged_tables: Vec::new(),
            timing,
            source_partitions: counts.clone(),
            timestamp_ahead_ms: options.timestamp_ahead_ms,
            rejections: Rejections::new(options.rejections, options.replays),
            has_timers: timers,
            cancelled: OnceLock::new(),
            budget: options.budget.clone(),
            step_bytes,
            replays: options.replays,
            closed_results_max,
        };
        shared.merged_tables = merged_tables::MergedTable::all(&shared);
        Ok(Engine {
            sources: SourceState::all(&shared.plan),
            released_times: vec![NEVER; nodes],
            shared: Arc::new(shared),
            repartition_mode,
            threads: 1,
            thread_allowance: None,
            tasks: BTreeMap::new(),
            globals: HashMap::new(),
            global_readers,
            tables_to_load: BTreeSet::new(),
            topic_by_node: node_by_topic.iter().map(|(topic, at)| (*at, topic.clone())).collect(),
            node_by_topic,
            outputs: Outputs::new(options.budget),
            side_outputs: Vec::new(),
            slicer: slicing::Slicer::default(),
            queued: BTreeSet::new(),
            lagging: BTreeSet::new(),
            stamps: HybridClock::default(),
            clocks: vec![ClockState { latest: NEVER, active_ms: 0 }; nodes],
            max_watermarks: vec![NEVER; nodes],
            broadcast_watermarks: vec![NEVER; nodes],
            now_ms: 0,
            suspended: false,
            may_have_peers: false,
            has_earlier_peers: false,
            had_late_rows: false,
            progressed: false,
            in_future: BTreeSet::new(),
            needs_flush: BTreeSet::new(),
            empty_aggregates: BTreeSet::new(),
            dropped_records: DroppedRecords::default(),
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
        if !self.tasks.contains_key(&id) {
            let t = Task::new(id, &self.shared)?;
            self.tasks.insert(id, t);
            // Restored windows and timers may already be due.
            self.needs_flush.insert(id);
            self.expect_empty_rows(id);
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
        if let Some(t) = self.tasks.remove(&id) {
            self.update_run_queues(id);
            self.needs_flush.remove(&id);
            self.dropped_records.merge(&t.dropped_records);
        }
    }
    /// Discards queued rows but keeps the state. Call it directly after a commit: the rows are then
    /// fetched again from the committed offsets.
    pub fn reset_inputs(&mut self) {
        self.close_emitting_tasks();
        self.tasks.values_mut().for_each(|task| task.reset_inputs(&self.shared));
        self.shared.rejections.clear();
        self.side_outputs.clear();
        self.queued.clear();
        self.shared.lookups.iter().for_each(|lookup| lookup.lookahead.lock().clear());
        self.sources.values_mut().for_each(SourceState::reset);
        self.clear_key_versions();
        self.released_times.fill(NEVER);
        self.lagging.clear();
        self.max_watermarks.fill(NEVER);
        self.broadcast_watermarks.fill(NEVER);
    }

    pub fn has_task(&self, id: TaskId) -> bool {
        self.tasks.contains_key(&id)
    }
    pub fn tasks(&self) -> impl Iterator<Item = TaskId> + '_ {
        self.tasks.keys().copied()
    }
    /// The task that reads a partition of a source or repartition topic.
    pub fn task_of(&self, topic: &str, partition: i32) -> Option<TaskId> {
        let node = *self.node_by_topic.get(topic)?;
        let n = &self.shared.plan.nodes[node];
        (n.shape != Kind::Global).then_some(TaskId { subtopology: n.subtopology, partition })
    }
    fn node_of(&self, topic: &str) -> Result<usize> {
        self.node_by_topic.get(topic).copied().ok_or_else(|| {
            Error::new(Code::UNKNOWN_TOPIC_OR_PART, format!("the plan does not read {topic}"))
        })
    }
    fn task(&mut self, id: TaskId) -> Result<&mut Task> {
        self.tasks.get_mut(&id).ok_or_else(|| {
            Error::new(Code::STATE, format!("task {id} is not assigned to this process"))
        })
    }

    /// Sets whether a partition has unread records. The task's other inputs then wait for it, so
    /// that rows are processed in event-time order.
    pub fn set_has_unread(&mut self, topic: &str, partition: i32, more: bool) -> Result<()> {
        let node = self.node_of(topic)?;
        let id = TaskId { subtopology: self.shared.plan.nodes[node].subtopology, partition };
        if let Some(t) = self.tasks.get_mut(&id) {
            t.inbox.queue(QueueId::new(&self.shared.timing, node, partition)).has_unread = more;
            self.update_run_queues(id);
        }
        Ok(())
    }

    /// No row waits in any queue, and no result is overdue.
    pub fn is_idle(&self) -> bool {
        self.queued.is_empty() && !self.is_closing()
    }

    /// Lets other partitions run up to the time of these records, which are not processed. Returns
    /// false if none of them can be read.
    pub fn stop_before(
        &mut self,
        topic: &str,
        partition: i32,
        input: &InputBatch<'_>,
    ) -> Result<bool> {
        let (node, shared) = (self.node_of(topic)?, self.shared.clone());
        let task = self.task(shared.task_of(node, partition))?;
        let batch = task.decode(node, topic, input, None)?;
        let rows = task.accept_decoded(&shared, node, topic, batch);
        let passed = task.prefilter(&shared, node, rows.clone())?;
        let first = passed.first().map(QueuedRows::first_time).or(rows.times.first().copied());
        let queue = task.inbox.queue(QueueId::new(&shared.timing, node, partition));
        // Rows of the very same time may have been processed before these were written.
        queue.frontier = queue.frontier.max(first.map_or(NEVER, |time| time.saturating_add(1)));
        Ok(first.is_some())
    }

    /// Takes the records to produce, in order.
    pub fn take_outputs(&mut self) -> Vec<OutputBatch> {
        std::iter::from_fn(|| self.next_output()).collect()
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
        for (id, task) in &mut self.tasks {
            task.drain(&shared, &mut |spec, key, value| each(*id, spec, key, value));
        }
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
        let store = self.tasks.get_mut(&id).and_then(|task| task.store(&self.shared, name));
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
        self.queued.iter().flat_map(move |id| {
            let (inbox, mut rows) = (&self.tasks[id].inbox, BTreeMap::<usize, usize>::new());
            for (port, queue) in
                inbox.queues.iter().filter(|(port, _)| !inbox.awaited.contains(&port.node))
            {
                let chunks = queue.items.iter().filter_map(|item| item.rows.as_ref());
                *rows.entry(port.node).or_default() += chunks.map(QueuedRows::len).sum::<usize>();
            }
            let rows = rows.into_iter().filter(|(at, rows)| *rows > 0 && !self.is_read_ahead(*at));
            rows.filter_map(move |(node, rows)| {
                Some((self.topic_by_node.get(&node)?.as_str(), id.partition, rows))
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
        &mut self.dropped_records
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
        let node = self.node_of(topic)?;
        let id = TaskId { subtopology: self.shared.plan.nodes[node].subtopology, partition };
        let shared = self.shared.clone();
        let _limits = shared.apply_limits();
        self.task(id)?.restore_source(&shared, node, topic, input)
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
                self.globals.get(&at).unwrap_or(&TableStore::default()),
                &range,
            );
        }
        let mut parts = Vec::new();
        let tasks = self.tasks.range_mut(TaskId::all(n.subtopology));
        for (_, t) in tasks.filter(|(id, _)| selected(id.partition)) {
            parts.push(t.find(&shared, &self.globals, at, &range)?.ok_or_else(not_queryable)?);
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
        let mut all = self.dropped_records.clone();
        self.tasks.values().for_each(|t| all.merge(&t.dropped_records));
        all
    }
    /// The estimated memory usage of all state.
    pub fn state_bytes(&mut self) -> usize {
        let shared = self.shared.clone();
        self.tasks.values_mut().map(|t| t.state_bytes(&shared)).sum::<usize>()
            + self.globals.values().map(TableStore::bytes).sum::<usize>()
    }
}

/// Orders each table's readers so that table-table joins come first, the last join foremost.
///
/// Such a join reads the other table's current state, and must have seen all of its changes. If a
/// change went elsewhere first, it could reach the same join through its other input. One join may
/// feed another, hence the reverse order.
fn joins_first(plan: &Checked, readers: &mut [[Vec<(usize, usize)>; 2]]) {
    let looks_up = |reader: usize| {
        let n = &plan.nodes[reader];
        matches!(n.kind, NodeKind::Plan(NodeOp::Join(_)))
            && n.inputs.iter().all(|e| plan.nodes[e.node].shape == Kind::Table)
    };
    for (at, ports) in readers.iter_mut().enumerate() {
        if plan.nodes[at].shape == Kind::Table {
            // Stable: the others stay in their order.
            ports[0].sort_by_key(
                |(reader, _)| if looks_up(*reader) { (0, usize::MAX - reader) } else { (1, 0) },
            );
        }
    }
}

/// Per node, whether a reader needs the old value of each update. Table aggregates and filters do;
/// sinks, streams and materialized tables do not.
fn needs_old_values(plan: &Checked, readers: &[[Vec<(usize, usize)>; 2]]) -> Vec<bool> {
    let mut out = vec![false; plan.nodes.len()];
    // Nodes are in topological order, so the reverse order visits readers first.
    for at in (0..plan.nodes.len()).rev() {
        out[at] = plan.nodes[at].shape == Kind::Table
            && readers[at][0].iter().any(|(r, _)| match &plan.nodes[*r].kind {
                NodeKind::Plan(op) => match op {
                    NodeOp::Sink(_) | NodeOp::ToStream | NodeOp::Foreach { .. } => false,
                    NodeOp::Select { .. } => out[*r],
                    _ => true,
                },
                NodeKind::Materialize => false,
                NodeKind::Move { .. } => true,
                _ => true,
            });
    }
    out
}
