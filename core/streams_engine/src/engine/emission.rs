//! Emits the results that are due at one time, such as a large window's, over several commits.
//!
//! The operator's call is suspended between two batches. Meanwhile no input is processed, and the
//! operator's hold stays below the deadline, which also holds everything downstream. The commit of
//! its store has the number of emitted results, so the next owner continues before any input.
//!
//! A slice of input that would close such a window is held first. Sessions, sliding windows and
//! buffered rows fall due all the time, so they are held only if the slice makes more than four of
//! them due per row.

use super::event_time::timing::{op, waits};
use super::task::{CHANGE_BYTES, TaskContext};
use super::{Engine, ExecutionPlan, Task, TaskId};
use crate::chunk::Chunk;
use crate::ops::slice_results;
use crate::plan::{Emit, NodeOp};
use std::collections::VecDeque;
use wellhead_base::Result;

/// How an operator continues an emission after a restore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EmissionKind {
    /// A window keeps its groups, and emits them in key order. Its store commits the time
    /// before the deadline, so it closes again, and the emitted results are discarded.
    Window,
    /// Each batch removes its rows from the store's buffer.
    Buffer,
    /// Likewise for a join, whose store stays at the time before the deadline.
    Join,
    /// Likewise for a processor's timers, which need no hold.
    Timers,
}

pub(super) struct Emission {
    kind: EmissionKind,
    /// None for timers.
    deadline: Option<i64>,
    call: CallState,
    /// Output of the operator, by port.
    pending: VecDeque<(usize, Chunk)>,
    /// How many results of a window were forwarded, and how many of those it has yet to repeat.
    emitted: usize,
    repeats: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CallState {
    Unstarted,
    Suspended,
    Finished,
}

impl Emission {
    fn new(kind: EmissionKind, deadline: Option<i64>, emitted: usize) -> Emission {
        let (call, pending) = (CallState::Unstarted, VecDeque::new());
        Emission { kind, deadline, call, pending, emitted, repeats: emitted }
    }

    pub fn of_suspended_timers() -> Emission {
        Emission { call: CallState::Suspended, ..Emission::new(EmissionKind::Timers, None, 0) }
    }

    /// The highest hold of the operator.
    pub fn hold(&self) -> i64 {
        self.deadline.map_or(i64::MAX, |deadline| deadline.saturating_sub(1))
    }

    /// The output to forward before the next commit.
    fn take_slice(&mut self) -> Vec<(usize, Chunk)> {
        if self.kind != EmissionKind::Window {
            return self.pending.drain(..).collect();
        }
        let Some((port, rows)) = self.pending.pop_front() else { return Vec::new() };
        let from = self.repeats.min(rows.len());
        let to = rows.len().min(from + slice_results());
        self.repeats -= from;
        self.emitted += to - from;
        if to < rows.len() {
            self.pending.push_front((port, rows.slice(to, rows.len() - to)));
        }
        Vec::from_iter((from < to).then(|| (port, rows.slice(from, to - from))))
    }
}

impl ExecutionPlan {
    /// None if the node's calls cannot be suspended.
    pub(super) fn emission_kind(&self, node: usize) -> Option<EmissionKind> {
        match op(&self.plan, node)? {
            NodeOp::Aggregate(aggregate) if aggregate.emit == Emit::Final => {
                // A window that is not retained loses its last changes when it closes.
                let is_retained = self.closed_results_max[self.plan.nodes[node].subtopology] > 0;
                (is_retained && aggregate.window.is_some()).then_some(EmissionKind::Window)
            }
            NodeOp::Join(_) if waits(&self.plan, node) == Some(true) => Some(EmissionKind::Join),
            NodeOp::Rank(_) | NodeOp::Over(_) => Some(EmissionKind::Buffer),
            NodeOp::Process { .. } => {
                // The timers of one task would make the suspended ones of another late.
                let mut later = self.holds.operators.range(node + 1..);
                let is_timed =
                    later.any(|(at, _)| self.timing.nodes[*at].ancestors.contains(&node));
                (!is_timed).then_some(EmissionKind::Timers)
            }
            _ => None,
        }
    }
}

impl Task {
    /// Completes an emission, because the operator is about to get another call.
    pub(super) fn finish_emission(&mut self, env: &mut TaskContext<'_>, node: usize) -> Result<()> {
        while let Some(emission) = self.emissions.get(&node) {
            if emission.kind == EmissionKind::Timers {
                // A processor looks for its due timers in every call.
                self.emissions.remove(&node);
            } else {
                self.emit_slice(env, node)?;
            }
        }
        Ok(())
    }

    fn emit_slice(&mut self, env: &mut TaskContext<'_>, node: usize) -> Result<()> {
        let mut emission = self.emissions.remove(&node).expect("the node has an emission");
        if emission.pending.is_empty() {
            let Emission { call, deadline, .. } = emission;
            let (output, unfinished) =
                self.invoke(env, node, None, |op, cx| match (call, deadline) {
                    (CallState::Unstarted, Some(time)) => op.advance(time, cx),
                    (CallState::Unstarted, None) => op.round(cx),
                    _ => Ok(()),
                })?;
            emission.pending = output.into();
            emission.call = if unfinished { CallState::Suspended } else { CallState::Finished };
        }
        if emission.kind != EmissionKind::Window {
            // The tombstones count even if a filter discards the rows.
            env.outputs.cost.write_bytes += slice_results() * CHANGE_BYTES;
        }
        self.forward_output(env, node, emission.take_slice())?;
        if emission.call == CallState::Suspended || !emission.pending.is_empty() {
            self.emissions.insert(node, emission);
        }
        Ok(())
    }
}

impl Engine {
    /// Timers do not count, because they may fall due without end.
    pub fn has_window_emissions(&self) -> bool {
        self.tasks.values().flat_map(|task| task.emissions.values()).any(|e| e.deadline.is_some())
    }

    /// The operator's stream time must be just before the deadline.
    pub(super) fn begin_emission(&mut self, id: TaskId, node: usize, deadline: i64) -> Result<()> {
        let kind = self.shared.emission_kind(node).expect("its calls can be suspended");
        if kind == EmissionKind::Buffer {
            // A commit may precede the first slice, and the store's time then is the deadline.
            let store = self.tasks.assigned(id)?.operators.get_mut(&node).and_then(|op| op.store());
            store.expect("a buffer is a store").set_time(deadline);
        }
        self.tasks.assigned(id)?.emissions.insert(node, Emission::new(kind, Some(deadline), 0));
        Ok(())
    }

    /// Continues as far as the step allows. Later operators come first, so that they get no rows
    /// while they are suspended.
    pub(super) fn continue_emissions(&mut self) -> Result<()> {
        let last = |task: &Task| Some((*task.emissions.last_key_value()?.0, task.id));
        while let Some((node, id)) = self.tasks.values().filter_map(last).max()
            && (self.slicer.note_closing(node) || self.used_share() < 1.0)
        {
            self.with_task(id, |task, env| task.emit_slice(env, node))?;
            self.tasks.request_flush(id);
            self.tasks.note_progress();
            self.process_repartitioned()?;
        }
        Ok(())
    }

    /// For the commit of a store. None unless its operator has an emission.
    pub fn emitted_results(&self, id: TaskId, store: &str) -> Option<i64> {
        self.emission_of(id, store).map(|emission| emission.emitted as i64)
    }

    /// The stream time to commit for a window that is partly emitted.
    pub(super) fn time_before_emission(&self, id: TaskId, store: &str) -> Option<i64> {
        self.emission_of(id, store).filter(|e| e.kind == EmissionKind::Window).map(Emission::hold)
    }

    /// Call it after the restore of a store whose commit has `emitted_results`.
    pub fn resume_emission(&mut self, id: TaskId, store: &str, emitted: i64) -> Result<()> {
        let node = self.node_of_store(store);
        let Some((node, kind)) = node.and_then(|at| Some((at, self.shared.emission_kind(at)?)))
        else {
            return Ok(());
        };
        let deadline = self.store_time(id, store).and_then(|time| match kind {
            EmissionKind::Window | EmissionKind::Join => time.checked_add(1),
            EmissionKind::Buffer => Some(time),
            EmissionKind::Timers => None,
        });
        let emission = Emission::new(kind, deadline, emitted.max(0) as usize);
        self.tasks.assigned(id)?.emissions.insert(node, emission);
        self.time.lower_holds(&mut self.tasks);
        Ok(())
    }

    fn emission_of(&self, id: TaskId, store: &str) -> Option<&Emission> {
        self.tasks.get(id)?.emissions.get(&self.node_of_store(store)?)
    }

    fn node_of_store(&self, store: &str) -> Option<usize> {
        self.plan().nodes.iter().position(|n| n.store.as_ref().is_some_and(|s| s.name == store))
    }
}
