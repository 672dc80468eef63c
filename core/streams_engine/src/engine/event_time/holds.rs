//! Watermark holds, as in Apache Beam: upper bounds on the stream time of operators.
//!
//! The merge in `inbox` orders the rows that are in the log. A hold covers those that are not there
//! yet, or that an upstream application has written out of order. Rows are processed at once, but
//! no window closes and no state expires beyond the hold.
//!
//! Sorting the rows instead would delay every result, and a committed offset would no longer say
//! which rows are processed.
//!
//! A hold is `min(upstream, max(live, released))`. `released` rises when a program flushes its
//! final results. A row that is late within its own partition raises it too, so that the row is
//! late just as it would be in a backlog.
//!
//! Repartition markers carry holds between processes. If a hold has fallen and risen again within
//! one commit, an additional marker has its lowest value, so that the delayed rows are not late.

use super::EventTime;
use super::exchange_state::RepartitionSender;
use super::hold::{Hold, NEVER, NO_HOLD, OperatorHold};
use super::hold_plan::TimeInputs;
use super::source_state::SourceState;
use super::timing::stream_join;
use crate::engine::emission::Emission;
use crate::engine::inbox::{InputQueue, QueueId};
use crate::engine::queued_rows::{QueuedRows, max_time};
use crate::engine::task::{Task, TaskContext};
use crate::engine::task_set::TaskSet;
use crate::engine::{ExecutionPlan, RepartitionMode, TaskId};
use crate::plan::Kind;
use wellhead_base::Result;

impl InputQueue {
    /// Rows from the topic may still wait when the process has begun to repartition in memory.
    fn sender_hold(&self) -> Hold {
        let uses_topic = self.remote || self.items.iter().any(|item| item.position.is_some());
        if uses_topic { self.hold.get() } else { Hold::default() }
    }
}

impl Task {
    /// Limits a stream time to the operator's hold, and remembers the rest for later.
    pub(super) fn held_time(&mut self, node: usize, time: i64) -> i64 {
        let Some(hold) = self.time.holds.get_mut(&node).filter(|hold| hold.time < time) else {
            return time;
        };
        hold.deferred = hold.deferred.max(Some(time));
        hold.time
    }

    /// Like `held_time`, for rows that an operator receives on one input.
    pub fn hold_rows(
        &mut self,
        shared: &ExecutionPlan,
        (node, input): (usize, usize),
        times: &[i64],
    ) {
        let Some(hold) = self.time.holds.get(&node).map(|hold| hold.time) else { return };
        let is_temporal_join = stream_join(&shared.plan, node) == Some(Kind::Table);
        if is_temporal_join {
            self.measure_join_disorder(shared, (node, input), times);
        }
        if hold != NO_HOLD && (input == 0 || !is_temporal_join) {
            self.held_time(node, max_time(times));
        }
    }

    /// Returns whether the operator has to advance.
    pub fn set_hold(&mut self, node: usize, time: i64) -> bool {
        let limit = self.emissions.get(&node).map_or(NO_HOLD, Emission::hold);
        let time = time.min(limit);
        let operator = self.operators.get_mut(&node).expect("it is in the task's subtopology");
        let hold = self.time.holds.get_mut(&node).expect("each timed operator has a hold");
        operator.set_hold(time);
        let before = std::mem::replace(&mut hold.time, time);
        hold.reached = operator.store().and_then(|store| store.time()).unwrap_or(NEVER).min(limit);
        hold.deferred.take_if(|deferred| *deferred <= hold.reached.min(time).min(before));
        hold.deferred.is_some_and(|d| d.min(time) > hold.reached || time > before && d > before)
    }

    pub fn advance_to_hold(&mut self, env: &mut TaskContext<'_>, node: usize) -> Result<()> {
        let OperatorHold { time, deferred, .. } = self.time.holds[&node];
        self.with_operator(env, node, |op, cx| {
            op.advance(deferred.unwrap_or(NEVER).min(time), cx)
        })?;
        self.time
            .holds
            .entry(node)
            .and_modify(|hold| hold.deferred = deferred.filter(|d| *d > time));
        self.set_hold(node, time);
        Ok(())
    }

    /// The event time up to which a source partition is processed.
    pub(super) fn processed_time(&self, shared: &ExecutionPlan, source: usize) -> i64 {
        let max_time = self.time.sources[&source].max_time;
        self.first_waiting_rows(shared, source).map_or(max_time, |r| max_time.min(r.first_time()))
    }

    /// Whether records that a source partition had at the start are unprocessed.
    fn is_in_backlog(&self, shared: &ExecutionPlan, source: usize) -> bool {
        let partition = &self.time.sources[&source];
        let waiting = self.first_waiting_rows(shared, source).and_then(QueuedRows::first_offset);
        partition.backlog_end.is_none_or(|end| waiting.unwrap_or(partition.next_offset) < end)
    }

    pub(super) fn first_waiting_rows(
        &self,
        shared: &ExecutionPlan,
        source: usize,
    ) -> Option<&QueuedRows> {
        let queue = self.inbox.queues.get(&QueueId::new(&shared.timing, source, self.id.partition));
        let mut items = queue?.items.iter().chain(&self.time.sources.get(&source)?.deferred);
        items.find_map(|item| item.rows.as_ref())
    }
}

impl EventTime {
    /// Other processes may take some of the tasks.
    pub fn expect_peers(&mut self) {
        self.may_have_peers = true;
    }

    /// Lowers the holds that have fallen. `update_hold` then raises each operator's in
    /// topological order, so that what one operator emits cannot advance the next too far.
    pub fn begin_hold_update(&mut self, tasks: &mut TaskSet) {
        self.advance_sender_holds(tasks);
        self.update_skew_holds(tasks);
        self.lower_holds(tasks);
        if self.repartition_mode == RepartitionMode::Topics {
            self.update_senders(tasks, |sender, Hold { upstream, .. }| {
                sender.lowest_hold = Some(sender.lowest_hold.unwrap_or(NO_HOLD).min(upstream));
            });
        }
    }

    /// Puts the new holds into the next markers.
    pub fn finish_hold_update(&self, tasks: &mut TaskSet) {
        self.update_senders(tasks, |sender, hold| sender.hold = hold);
    }

    /// Gives each sender the present hold on its repartition.
    fn update_senders(&self, tasks: &mut TaskSet, update: fn(&mut RepartitionSender, Hold)) {
        let shared = &self.shared;
        for (&node, inputs) in &shared.holds.repartitions {
            let hold = self.hold_of(tasks, node, inputs, None);
            let from = shared.tasks_of(shared.plan.nodes[node].inputs[0].node);
            for (_, task) in tasks.range_mut(from) {
                update(task.time.senders.entry(node).or_default(), hold);
            }
        }
    }

    pub fn lower_holds(&self, tasks: &mut TaskSet) {
        for &node in self.shared.holds.operators.keys() {
            self.update_hold(tasks, node, false);
        }
    }

    /// Whether a hold on this operator may reach a timed operator in another process.
    pub fn holds_other_processes(&self, node: usize) -> bool {
        self.may_have_peers && self.shared.holds.group(node).is_some_and(|g| g.repartitions_buffers)
    }

    /// Sets an operator's holds, which only fall unless `rises`. Returns the tasks in which it has
    /// to advance, each with its hold.
    pub fn update_hold(&self, tasks: &mut TaskSet, node: usize, rises: bool) -> Vec<(TaskId, i64)> {
        let inputs = &self.shared.holds.operators[&node];
        let common =
            (!inputs.repartitions.is_empty()).then(|| self.hold_of(tasks, node, inputs, None));
        let mut risen = Vec::new();
        // One partition cannot trail itself.
        let waits_for_live = (common.is_some() || inputs.all_sources().count() > 1)
            && self.source_without_live_hold(node).is_none();
        for id in tasks.ids_in(self.shared.plan.nodes[node].subtopology) {
            let mut hold = common.unwrap_or_else(|| self.hold_of(tasks, node, inputs, Some(id)));
            if !waits_for_live {
                hold.live = NO_HOLD;
            }
            let task = tasks.get_mut(id).expect("the task is open");
            let time =
                if rises { hold.time() } else { hold.time().min(task.time.holds[&node].time) };
            if task.set_hold(node, time) && rises {
                risen.push((id, time));
            }
        }
        risen
    }

    /// A source whose disorder exceeds a grace period, if buffered rows of its group cross
    /// processes. A live hold in another process would then decide which rows are late.
    pub(super) fn source_without_live_hold(&self, node: usize) -> Option<usize> {
        let is_remote = self.repartition_mode != RepartitionMode::Local;
        let group =
            self.shared.holds.group(node).filter(|g| is_remote && g.repartitions_buffers)?;
        let grace_ms = group.lateness.iter().map(|lateness| lateness.grace).min()?;
        group.sources.iter().copied().find(|at| self.sources[at].disorder_ms > grace_ms)
    }

    /// Whether a sender of a repartition may still emit rows that are behind its watermark.
    pub(super) fn has_held_sender(&self, tasks: &TaskSet, task: &Task, repartition: usize) -> bool {
        let inputs = self.shared.holds.repartitions.get(&repartition);
        let mut holds = task.inbox.queues_of(repartition).map(|(_, queue)| queue.sender_hold());
        inputs.is_some_and(|inputs| !inputs.buffers.is_empty())
            && (holds.any(|hold| hold.upstream != NO_HOLD) || self.delays_results(tasks))
    }

    fn advance_sender_holds(&self, tasks: &mut TaskSet) {
        for node in self.shared.holds.repartitions.keys() {
            let selected = tasks.range_mut(self.shared.tasks_of(*node));
            for queue in selected.flat_map(|(_, task)| task.inbox.queues.values_mut()) {
                let first_waiting = queue.items.iter().find_map(|item| item.position);
                queue.hold.advance(first_waiting.unwrap_or(i64::MAX));
            }
        }
    }

    /// The hold on a node by the inputs of one task, or of all tasks.
    pub(super) fn hold_of(
        &self,
        tasks: &TaskSet,
        node: usize,
        inputs: &TimeInputs,
        only: Option<TaskId>,
    ) -> Hold {
        let shared = &self.shared;
        let tasks_of = |of: usize| {
            tasks.range(only.map_or(shared.tasks_of(of), |id| id..=id)).map(|(_, task)| task)
        };
        let released = self.released_times[shared.holds.group_of[node]];
        let mut hold = Hold { released, ..Hold::default() };

        for source in inputs.all_sources() {
            // At equal times, a table changes before a stream looks it up.
            let margin = i64::from(inputs.table_sources.contains(&source));
            let SourceState { writers, writers_max, .. } = self.sources[&source];
            let watermark = writers.watermark;
            if watermark != NO_HOLD {
                hold.upstream = hold.upstream.min(watermark.saturating_sub(margin));
            }
            for task in tasks_of(source) {
                let Some(partition) = task.time.sources.get(&source) else { continue };
                hold.upstream = hold.upstream.min(partition.replay_hold);
                if writers.count < writers_max && task.is_in_backlog(shared, source) {
                    hold.upstream = NEVER;
                }
                if partition.idle_at_ms.is_some() {
                    hold.live =
                        hold.live.min(task.processed_time(shared, source).saturating_sub(margin));
                }
            }
        }

        for source in &inputs.sources {
            hold.upstream = hold.upstream.min(self.sources[source].skew_hold);
        }
        for buffer in &inputs.buffers {
            let holds = tasks_of(*buffer).filter_map(|task| task.time.holds.get(buffer));
            hold.upstream = holds.fold(hold.upstream, |time, other| time.min(other.time));
        }
        for &repartition in &inputs.repartitions {
            let queues = tasks_of(repartition).flat_map(|task| task.inbox.queues_of(repartition));
            hold = queues.fold(hold, |all, (_, queue)| all.and(queue.sender_hold()));
        }
        hold
    }

    /// The lowest processed event time of the partitions that have unprocessed records.
    pub(super) fn backlog_time(&self, tasks: &TaskSet, sources: &[usize]) -> Option<i64> {
        let shared = &*self.shared;
        let times = sources.iter().flat_map(|&at| {
            let selected = tasks.range(shared.tasks_of(at)).filter(move |(_, task)| {
                task.inbox.queues_of(at).any(|(_, queue)| queue.has_unread)
                    || task.first_waiting_rows(shared, at).is_some()
            });
            selected.map(move |(_, task)| task.processed_time(shared, at))
        });
        times.min()
    }

    /// The lowest stream time of the operators that a source partition feeds and that are held.
    pub(super) fn held_stream_time(
        &self,
        tasks: &TaskSet,
        source: usize,
        task: TaskId,
    ) -> Option<i64> {
        let operators = self.shared.holds.operators.iter();
        let fed = operators.filter(|(_, inputs)| inputs.sources.contains(&source));
        let holds = fed.flat_map(|(node, inputs)| {
            let is_local = inputs.repartitions.is_empty();
            let selected = if is_local { task..=task } else { self.shared.tasks_of(*node) };
            tasks.range(selected).map(move |(_, task)| &task.time.holds[node])
        });
        holds.filter(|hold| hold.deferred.is_some()).map(|hold| hold.reached).min()
    }
}
