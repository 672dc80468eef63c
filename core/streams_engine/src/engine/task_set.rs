//! The open tasks of a process, and the run queues by which the scheduler finds those with work.
//!
//! Invariant: a task with a queued item is in `queued`. Code that changes a task's queues calls
//! `update_run_queues`, so that a step does not have to visit idle tasks.

use super::ExecutionPlan;
use super::inbox::{QueueId, QueueItem};
use super::task::Task;
use super::task_id::TaskId;
use crate::dropped::DroppedRecords;
use std::collections::btree_map::{Range, RangeMut, Values, ValuesMut};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Index, RangeBounds};
use wellhead_base::{Code, Error, Result};

#[derive(Default)]
pub(super) struct TaskSet {
    tasks: BTreeMap<TaskId, Task>,
    queued: BTreeSet<TaskId>,
    lagging: BTreeSet<TaskId>,
    unflushed: BTreeSet<TaskId>,
    /// See `Engine::suspend`.
    is_suspended: bool,
    /// Rows were processed since `take_progress`.
    has_progressed: bool,
    /// Those that no open task has dropped.
    dropped_records: DroppedRecords,
}

impl TaskSet {
    pub fn insert(&mut self, task: Task) {
        // Restored windows and timers may already be due.
        self.request_flush(task.id);
        self.tasks.insert(task.id, task);
    }

    pub fn remove(&mut self, id: TaskId) -> Option<Task> {
        let task = self.tasks.remove(&id)?;
        self.update_run_queues(id);
        self.unflushed.remove(&id);
        Some(task)
    }

    /// Drops a task, but keeps its report of dropped records.
    pub fn close(&mut self, id: TaskId) {
        if let Some(task) = self.remove(id) {
            self.dropped_records.merge(&task.dropped_records);
        }
    }

    /// Discards queued rows. A task with an emission is ahead of its commit, so it is closed.
    pub fn reset_inputs(&mut self, shared: &ExecutionPlan) {
        let emitting = self.values().filter(|task| !task.emissions.is_empty());
        for id in emitting.map(|task| task.id).collect::<Vec<_>>() {
            self.close(id);
        }

        self.values_mut().for_each(|task| task.reset_inputs(shared));
        self.queued.clear();
        self.lagging.clear();
    }

    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    pub fn get(&self, id: TaskId) -> Option<&Task> {
        self.tasks.get(&id)
    }

    pub fn get_mut(&mut self, id: TaskId) -> Option<&mut Task> {
        self.tasks.get_mut(&id)
    }

    /// Like `get_mut`, but a missing task is an error.
    pub fn assigned(&mut self, id: TaskId) -> Result<&mut Task> {
        self.get_mut(id).ok_or_else(|| {
            Error::new(Code::STATE, format!("task {id} is not assigned to this process"))
        })
    }

    pub fn values(&self) -> Values<'_, TaskId, Task> {
        self.tasks.values()
    }

    pub fn values_mut(&mut self) -> ValuesMut<'_, TaskId, Task> {
        self.tasks.values_mut()
    }

    pub fn range(&self, ids: impl RangeBounds<TaskId>) -> Range<'_, TaskId, Task> {
        self.tasks.range(ids)
    }

    pub fn range_mut(&mut self, ids: impl RangeBounds<TaskId>) -> RangeMut<'_, TaskId, Task> {
        self.tasks.range_mut(ids)
    }

    pub fn ids_in(&self, subtopology: usize) -> Vec<TaskId> {
        self.range(TaskId::all(subtopology)).map(|(id, _)| *id).collect()
    }

    /// The tasks with queued input.
    pub fn queued(&self) -> &BTreeSet<TaskId> {
        &self.queued
    }

    /// The tasks with a source partition that has unread records.
    pub fn lagging(&self) -> &BTreeSet<TaskId> {
        &self.lagging
    }

    /// Queues rows that were repartitioned in memory.
    pub fn push_volatile(&mut self, id: TaskId, queue: QueueId, item: QueueItem) -> Result<()> {
        self.assigned(id)?.inbox.queue(queue).push(QueueItem { volatile: true, ..item });
        self.queued.insert(id);
        Ok(())
    }

    pub fn update_run_queues(&mut self, id: TaskId) {
        let inbox = self.tasks.get(&id).map(|task| &task.inbox);
        for (set, is_member) in [
            (&mut self.queued, inbox.is_some_and(|inbox| inbox.first_key().is_some())),
            (&mut self.lagging, inbox.is_some_and(|inbox| inbox.horizon().is_some())),
        ] {
            if is_member {
                set.insert(id);
            } else {
                set.remove(&id);
            }
        }
    }

    pub fn suspend(&mut self, is_suspended: bool) {
        self.is_suspended = is_suspended;
    }

    pub fn is_suspended(&self) -> bool {
        self.is_suspended
    }

    pub fn request_flush(&mut self, id: TaskId) {
        self.unflushed.insert(id);
    }

    /// The tasks that have processed rows since their last flush.
    pub fn unflushed(&self) -> &BTreeSet<TaskId> {
        &self.unflushed
    }

    pub fn take_unflushed(&mut self, subtopology: usize) -> Vec<TaskId> {
        let ids = self.unflushed.range(TaskId::all(subtopology)).copied().collect();
        self.unflushed.retain(|id| id.subtopology != subtopology);
        ids
    }

    pub fn note_progress(&mut self) {
        self.has_progressed = true;
    }

    pub fn take_progress(&mut self) -> bool {
        std::mem::take(&mut self.has_progressed)
    }

    pub fn has_emissions(&self) -> bool {
        self.emits_from(0)
    }

    /// Whether this node or a later one has an emission.
    pub fn emits_from(&self, node: usize) -> bool {
        self.tasks.values().any(|task| task.emissions.keys().any(|at| *at >= node))
    }

    pub fn dropped_records(&self) -> DroppedRecords {
        let mut all = self.dropped_records.clone();
        self.values().for_each(|task| all.merge(&task.dropped_records));
        all
    }

    /// For the records that reach no task.
    pub fn dropped_records_mut(&mut self) -> &mut DroppedRecords {
        &mut self.dropped_records
    }

    pub fn reset_drops(&mut self, to: DroppedRecords) {
        self.values_mut().for_each(|task| task.dropped_records = DroppedRecords::default());
        self.dropped_records = to;
    }
}

impl Index<&TaskId> for TaskSet {
    type Output = Task;

    fn index(&self, id: &TaskId) -> &Task {
        &self.tasks[id]
    }
}
