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

use super::boundary::SourceState;
use super::exchange_state::RepartitionSender;
use super::hold::{Hold, NEVER, NO_HOLD, OperatorHold};
use super::hold_plan::TimeInputs;
use super::timing::stream_join;
use crate::engine::emission::Emission;
use crate::engine::inbox::{InputQueue, QueueId};
use crate::engine::queued_rows::{QueuedRows, max_time};
use crate::engine::task::TaskContext;
use crate::engine::{Engine, ExecutionPlan, RepartitionMode, Task, TaskId};
use crate::plan::Kind;
use std::collections::VecDeque;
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
    pub(in crate::engine) fn held_time(&mut self, node: usize, time: i64) -> i64 {
        let Some(hold) = self.holds.get_mut(&node).filter(|hold| hold.time < time) else {
            return time;
        };
        hold.deferred = hold.deferred.max(Some(time));
        hold.time
    }

    /// Like `held_time`, for rows that an operator receives on one input.
    pub(in crate::engine) fn hold_rows(
        &mut self,
        shared: &ExecutionPlan,
        (node, input): (usize, usize),
        times: &[i64],
    ) {
        let Some(hold) = self.holds.get(&node).map(|hold| hold.time) else { return };
        let is_temporal_join = stream_join(&shared.plan, node) == Some(Kind::Table);
        if is_temporal_join {
            self.measure_join_disorder(shared, (node, input), times);
        }
        if hold != NO_HOLD && (input == 0 || !is_temporal_join) {
            self.held_time(node, max_time(times));
        }
    }

    /// Returns whether the operator has to advance.
    pub(in crate::engine) fn set_hold(&mut self, node: usize, time: i64) -> bool {
        let limit = self.emissions.get(&node).map_or(NO_HOLD, Emission::hold);
        let time = time.min(limit);
        let operator = self.operators.get_mut(&node).expect("it is in the task's subtopology");
        let hold = self.holds.get_mut(&node).expect("each timed operator has a hold");
        operator.set_hold(time);
        let before = std::mem::replace(&mut hold.time, time);
        hold.reached = operator.store().and_then(|store| store.time()).unwrap_or(NEVER).min(limit);
        hold.deferred.take_if(|deferred| *deferred <= hold.reached.min(time).min(before));
        hold.deferred.is_some_and(|d| d.min(time) > hold.reached || time > before && d > before)
    }

    pub(in crate::engine) fn advance_to_hold(
        &mut self,
        env: &mut TaskContext<'_>,
        node: usize,
    ) -> Result<()> {
        let OperatorHold { time, deferred, .. } = self.holds[&node];
        self.with_operator(env, node, |op, cx| {
            op.advance(deferred.unwrap_or(NEVER).min(time), cx)
        })?;
        self.holds.entry(node).and_modify(|hold| hold.deferred = deferred.filter(|d| *d > time));
        self.set_hold(node, time);
        Ok(())
    }

    /// The event time up to which a source partition is processed.
    pub(in crate::engine) fn processed_time(&self, shared: &ExecutionPlan, source: usize) -> i64 {
        let max_time = self.sources[&source].max_time;
        self.first_waiting_rows(shared, source).map_or(max_time, |r| max_time.min(r.first_time()))
    }

    /// Whether records that a source partition had at the start are unprocessed.
    fn is_in_backlog(&self, shared: &ExecutionPlan, source: usize) -> bool {
        let partition = &self.sources[&source];
        let waiting = self.first_waiting_rows(shared, source).and_then(QueuedRows::first_offset);
        partition.backlog_end.is_none_or(|end| waiting.unwrap_or(partition.next_offset) < end)
    }

    pub(in crate::engine) fn first_waiting_rows(
        &self,
        shared: &ExecutionPlan,
        source: usize,
    ) -> Option<&QueuedRows> {
        let queue = self.inbox.queues.get(&QueueId::new(&shared.timing, source, self.id.partition));
        let mut items = queue?.items.iter().chain(&self.sources.get(&source)?.deferred);
        items.find_map(|item| item.rows.as_ref())
    }
}

impl Engine {
    /// Other processes may take some of the tasks.
    pub fn expect_peers(&mut self) {
        self.may_have_peers = true;
    }

    /// Recomputes all holds, and advances the operators whose hold has risen. Returns whether
    /// there were any.
    pub(in crate::engine) fn update_holds(&mut self) -> Result<bool> {
        let (shared, mut has_advanced) = (self.shared.clone(), false);
        self.advance_sender_holds();
        self.update_skew_holds();
        // Holds fall first, because what one operator emits must not advance the next too far.
        self.lower_holds()?;
        if self.repartition_mode == RepartitionMode::Topics {
            self.update_senders(|sender, Hold { upstream, .. }| {
                sender.lowest_hold = Some(sender.lowest_hold.unwrap_or(NO_HOLD).min(upstream));
            });
        }
        if self.has_emissions() {
            self.continue_emissions()?;
            has_advanced = true;
        }
        for (&node, inputs) in &shared.holds.operators {
            has_advanced |= self.update_operator(node, inputs, !self.emits_from(node))?;
        }
        self.update_senders(|sender, hold| sender.hold = hold);
        Ok(has_advanced)
    }

    /// Gives each sender the present hold on its repartition.
    fn update_senders(&mut self, update: fn(&mut RepartitionSender, Hold)) {
        let shared = self.shared.clone();
        for (&node, inputs) in &shared.holds.repartitions {
            let hold = self.hold_of(node, inputs, None);
            let from = shared.tasks_of(shared.plan.nodes[node].inputs[0].node);
            for (_, task) in self.tasks.range_mut(from) {
                update(task.senders.entry(node).or_default(), hold);
            }
        }
    }

    pub(in crate::engine) fn lower_holds(&mut self) -> Result<()> {
        for (&node, inputs) in &self.shared.clone().holds.operators {
            self.update_operator(node, inputs, false)?;
        }
        Ok(())
    }

    /// Whether a hold on this operator may reach a timed operator in another process.
    pub(in crate::engine) fn holds_other_processes(&self, node: usize) -> bool {
        self.may_have_peers && self.shared.holds.group(node).is_some_and(|g| g.repartitions_buffers)
    }

    fn update_operator(&mut self, node: usize, inputs: &TimeInputs, rises: bool) -> Result<bool> {
        let common = (!inputs.repartitions.is_empty()).then(|| self.hold_of(node, inputs, None));
        let mut risen = Vec::new();
        // Earlier releases ignore holds, so rows that were held here would be late there.
        let is_ignored = self.has_earlier_peers && self.holds_other_processes(node);
        // One partition cannot trail itself.
        let waits_for_live = (common.is_some() || inputs.all_sources().count() > 1)
            && self.source_without_live_hold(node).is_none()
            && !is_ignored;
        for id in self.tasks_in(self.shared.plan.nodes[node].subtopology) {
            let mut hold = common.unwrap_or_else(|| self.hold_of(node, inputs, Some(id)));
            if !waits_for_live {
                hold.live = NO_HOLD;
            }
            let task = self.task(id)?;
            let time = if rises { hold.time() } else { hold.time().min(task.holds[&node].time) };
            if task.set_hold(node, time) && rises {
                risen.push((id, time));
            }
        }
        if risen.is_empty() {
            return Ok(false);
        }
        self.progressed = true;
        self.raise_holds(node, &risen).map(|()| true)
    }

    /// A source whose disorder exceeds a grace period, if buffered rows of its group cross
    /// processes. A live hold in another process would then decide which rows are late.
    pub(in crate::engine) fn source_without_live_hold(&self, node: usize) -> Option<usize> {
        let is_remote = self.repartition_mode != RepartitionMode::Local;
        let group =
            self.shared.holds.group(node).filter(|g| is_remote && g.repartitions_buffers)?;
        let grace_ms = group.lateness.iter().map(|lateness| lateness.grace).min()?;
        group.sources.iter().copied().find(|at| self.sources[at].disorder_ms > grace_ms)
    }

    /// Whether a sender of a repartition may still emit rows that are behind its watermark.
    pub(in crate::engine) fn has_held_sender(&self, task: &Task, repartition: usize) -> bool {
        let inputs = self.shared.holds.repartitions.get(&repartition);
        let mut holds = task.inbox.queues_of(repartition).map(|(_, queue)| queue.sender_hold());
        inputs.is_some_and(|inputs| !inputs.buffers.is_empty())
            && (holds.any(|hold| hold.upstream != NO_HOLD) || self.delays_results())
    }

    fn advance_sender_holds(&mut self) {
        for node in self.shared.holds.repartitions.keys() {
            let tasks = self.tasks.range_mut(self.shared.tasks_of(*node));
            for queue in tasks.flat_map(|(_, task)| task.inbox.queues.values_mut()) {
                let first_waiting = queue.items.iter().find_map(|item| item.position);
                queue.hold.advance(first_waiting.unwrap_or(i64::MAX));
            }
        }
    }

    /// The hold on a node by the inputs of one task, or of all tasks.
    pub(in crate::engine) fn hold_of(
        &self,
        node: usize,
        inputs: &TimeInputs,
        only: Option<TaskId>,
    ) -> Hold {
        let shared = &self.shared;
        let tasks = |of: usize| {
            self.tasks.range(only.map_or(shared.tasks_of(of), |id| id..=id)).map(|(_, task)| task)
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
            for task in tasks(source) {
                let Some(partition) = task.sources.get(&source) else { continue };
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
            let holds = tasks(*buffer).filter_map(|task| task.holds.get(buffer));
            hold.upstream = holds.fold(hold.upstream, |time, other| time.min(other.time));
        }
        for &repartition in &inputs.repartitions {
            let queues = tasks(repartition).flat_map(|task| task.inbox.queues_of(repartition));
            hold = queues.fold(hold, |all, (_, queue)| all.and(queue.sender_hold()));
        }
        hold
    }

    /// The lowest processed event time of the partitions that have unprocessed records.
    pub(in crate::engine) fn backlog_time(&self, sources: &[usize]) -> Option<i64> {
        let shared = &*self.shared;
        let times = sources.iter().flat_map(|&at| {
            let tasks = self.tasks.range(shared.tasks_of(at)).filter(move |(_, task)| {
                task.inbox.queues_of(at).any(|(_, queue)| queue.has_unread)
                    || task.first_waiting_rows(shared, at).is_some()
            });
            tasks.map(move |(_, task)| task.processed_time(shared, at))
        });
        times.min()
    }

    /// The lowest stream time of the operators that a source partition feeds and that are held.
    pub(in crate::engine) fn held_stream_time(&self, source: usize, task: TaskId) -> Option<i64> {
        let operators = self.shared.holds.operators.iter();
        let fed = operators.filter(|(_, inputs)| inputs.sources.contains(&source));
        let holds = fed.flat_map(|(node, inputs)| {
            let is_local = inputs.repartitions.is_empty();
            let tasks = if is_local { task..=task } else { self.shared.tasks_of(*node) };
            self.tasks.range(tasks).map(move |(_, task)| &task.holds[node])
        });
        holds.filter(|hold| hold.deferred.is_some()).map(|hold| hold.reached).min()
    }
}
