//! The task scheduler.
//!
//! Rows that are repartitioned in memory have no offset to commit, so none may be left waiting.
//! With `RepartitionMode::Local` the sources therefore stop at a common *horizon*: the lowest
//! frontier of the partitions that have unread records. Everything before it is merged and
//! processed at once.

use super::event_time::REMOTE_TICK_MS;
use super::event_time::hold::NEVER;
use super::event_time::timing::Component;
use super::inbox::{DequeueMode, ProcessingBound, QueueId, UNBOUNDED};
use super::task::TaskContext;
use super::{Engine, RepartitionMode, Task, TaskId};
use crate::plan::NodeOp;
use crate::search_steps::record;
use std::collections::BTreeMap;
use wellhead_base::Result;

impl Engine {
    /// Processes the rows that were fed, emits the results that changed, and fires the wall-clock
    /// timers that are due at `now_ms`. With `force`, rows do not wait for other partitions.
    pub fn step(&mut self, force: bool, now_ms: Option<i64>) -> Result<()> {
        self.time.set_wall_clock(now_ms.unwrap_or(self.time.now_ms()));
        self.time.queue_deferred_rows(&mut self.tasks);
        self.update_holds()?;
        self.run(force)?;
        self.flush()?;
        if self.update_holds()? {
            self.flush()?;
        }
        self.emit_empty_rows()?;
        now_ms.map_or(Ok(()), |now| self.fire_timers(now))
    }

    /// Lets rows wait while the end offsets of their sibling partitions are unknown.
    pub fn suspend(&mut self, suspended: bool) {
        self.tasks.suspend(suspended);
    }

    /// Processes every row that need not wait, up to the step's limit.
    pub fn run(&mut self, force: bool) -> Result<()> {
        self.run_in_slices(force)?;
        self.finish_writes()?;
        if self.side_outputs.release(&self.shared, &mut self.tasks) {
            self.run(force)
        } else {
            Ok(())
        }
    }

    pub(super) fn run_queued(&mut self, force: bool) -> Result<()> {
        let shared = self.shared.clone();
        for component in &shared.timing.components {
            while self.pass(component, force)? {
                self.tasks.note_progress();
            }
        }
        debug_assert!(
            self.tasks.queued().iter().all(|id| !self.tasks[id].inbox.has_volatile_rows()),
            "rows without an offset are processed before a commit can follow"
        );
        Ok(())
    }

    /// Processes the rows that were repartitioned in memory, and no others.
    pub(super) fn process_repartitioned(&mut self) -> Result<()> {
        let mut progressed = true;
        while std::mem::take(&mut progressed) {
            for id in self.tasks.queued().clone() {
                if self.with_task(id, |task, env| task.run(env, DequeueMode::Volatile))? {
                    self.tasks.request_flush(id);
                    progressed = true;
                }
                self.tasks.update_run_queues(id);
            }
        }
        Ok(())
    }

    /// Whether anything was processed since the last call.
    pub fn take_progress(&mut self) -> bool {
        self.tasks.take_progress()
    }

    /// Runs each task that has input once, upstream first. Returns whether any made progress.
    fn pass(&mut self, component: &Component, force: bool) -> Result<bool> {
        let paced = component.paced && self.time.repartition_mode() != RepartitionMode::Topics;
        let horizon = if paced { self.horizon(component, force) } else { UNBOUNDED };
        let mut progressed = false;
        for &subtopology in &component.subtopologies {
            let ordered = self.shared.timing.ordered[subtopology];
            let ids: Vec<TaskId> =
                self.tasks.queued().range(TaskId::all(subtopology)).copied().collect();

            let mut modes = BTreeMap::new();
            for &id in &ids {
                let waits = self.time.repartition_mode() == RepartitionMode::Topics
                    && self.time.is_throttled(&mut self.tasks, id)
                    || self.tasks.is_suspended() && self.shared.timing.probed[subtopology];
                let bound = match (waits, ordered) {
                    (true, _) => (NEVER, QueueId::FIRST),
                    (_, true) => horizon,
                    _ => UNBOUNDED,
                };
                let mode =
                    if force { DequeueMode::Forced(bound) } else { DequeueMode::InOrder(bound) };
                modes.insert(id, mode);
            }

            self.with_tasks(
                &ids,
                |task| task.inbox.runnable_rows(modes[&task.id]),
                |task, env| task.run(env, modes[&task.id]),
                |engine, id, processed| {
                    if processed {
                        engine.tasks.request_flush(id);
                        progressed = true;
                    }
                    engine.tasks.update_run_queues(id);
                },
            )?;

            if paced
                && self.time.repartition_mode() == RepartitionMode::Local
                && !self.tasks.is_suspended()
            {
                progressed |= self.propagate_watermarks(subtopology, horizon.0)?;
            }
        }
        Ok(progressed)
    }

    fn horizon(&self, component: &Component, force: bool) -> ProcessingBound {
        let mut horizon = UNBOUNDED;
        for &s in component.subtopologies.iter().filter(|s| self.shared.timing.ordered[**s]) {
            for id in self.tasks.lagging().range(TaskId::all(s)).filter(|_| !force) {
                horizon = horizon.min(self.tasks[id].inbox.horizon().unwrap_or(UNBOUNDED));
            }
            // Rows that return to their own subtopology must arrive before later ones start.
            for id in self.tasks.queued().range(TaskId::all(s)).take_while(|_| component.cyclic) {
                let first = self.tasks[id].inbox.first_key().unwrap_or(i64::MAX);
                horizon = horizon.min((first, QueueId::LAST));
            }
        }
        horizon
    }

    /// Brings upstream watermarks to the tasks that got no rows. Returns whether any advanced.
    fn propagate_watermarks(&mut self, subtopology: usize, horizon: i64) -> Result<bool> {
        let (shared, mut advanced) = (self.shared.clone(), false);
        for &domain in shared.timing.domains.keys() {
            if shared.plan.nodes[domain].subtopology == subtopology
                && let Some(time) = self.time.next_broadcast(domain, horizon)
            {
                advanced = true;
                for id in self.tasks.ids_in(subtopology) {
                    self.with_task(id, |task, env| task.advance_without_rows(env, domain, time))?;
                    self.tasks.request_flush(id);
                }
            }
        }
        Ok(advanced)
    }

    /// Emits the results that changed since the last flush. Call it when there is no more input.
    pub fn flush(&mut self) -> Result<()> {
        let choose = |engine: &mut Engine, s: usize| {
            let ids = engine.tasks.take_unflushed(s);
            // A processor may have set a timer that is due already. A clock filter advances here.
            if engine.shared.has_timers[s] { engine.tasks.ids_in(s) } else { ids }
        };
        let flush = |task: &mut Task, env: &mut TaskContext<'_>| {
            task.for_each_operator(env, |op, cx| op.round(cx))
        };
        self.upstream_first(choose, flush)?;
        // Results may have returned to a task that was already flushed.
        let mut rounds = 0..self.shared.repartitions.len();
        while self.tasks.unflushed().iter().any(|id| !self.shared.has_timers[id.subtopology])
            && rounds.next().is_some()
        {
            self.upstream_first(choose, flush)?;
        }
        Ok(())
    }

    /// Whether `step` may have work without any input.
    pub fn has_wall_clock_timers(&self) -> bool {
        self.shared.has_timers.contains(&true)
    }

    fn fire_timers(&mut self, now_ms: i64) -> Result<()> {
        let tick_ms = if self.time.repartition_mode() == RepartitionMode::Topics {
            REMOTE_TICK_MS
        } else {
            1
        };
        self.upstream_first(
            |engine, s| {
                if engine.shared.has_timers[s] { engine.tasks.ids_in(s) } else { Vec::new() }
            },
            |task, env| {
                task.follow_wall_clock(env, now_ms - now_ms % tick_ms)?;
                task.for_each_operator(env, |op, cx| op.wall(now_ms, cx))
            },
        )
    }

    /// Applies the wall clock, for a caller whose partitions have no unread records.
    pub fn tick(&mut self, now_ms: i64) -> Result<()> {
        self.time.set_wall_clock(now_ms);
        self.fire_timers(now_ms)?;
        let idle = self.has_idle_partitions(now_ms);
        self.advance_idle(now_ms)?;
        let follows_clock =
            self.plan().plan.nodes.iter().any(|n| matches!(n.op, NodeOp::ClockFilter(_)));
        if idle || follows_clock { self.flush() } else { Ok(()) }
    }

    /// Raises the watermark of idle partitions to that of the others. With `idle_after` it then
    /// follows the wall clock while all of them are silent.
    pub fn advance_idle(&mut self, now_ms: i64) -> Result<()> {
        self.time.advance_idle_times(&self.tasks, now_ms);
        self.update_holds()?;
        for (id, advance) in self.time.take_idle_advances(&self.tasks, now_ms) {
            self.with_task(id, |task, env| task.advance_while_idle(env, advance))?;
            self.tasks.update_run_queues(id);
        }
        self.run(false)
    }

    /// Raises the event time of every operator to `time`: windows before it close.
    pub fn advance(&mut self, time: i64) -> Result<()> {
        self.upstream_first(
            |engine, s| engine.tasks.ids_in(s),
            |task, env| task.for_each_operator(env, |op, cx| op.advance(time, cx)),
        )
    }

    /// Acts on the chosen tasks of each subtopology. What they emit is merged as a whole.
    fn upstream_first(
        &mut self,
        choose: impl Fn(&mut Engine, usize) -> Vec<TaskId>,
        act: impl Fn(&mut Task, &mut TaskContext<'_>) -> Result<()> + Sync,
    ) -> Result<()> {
        let shared = self.shared.clone();
        for subtopology in shared.timing.components.iter().flat_map(|c| &c.subtopologies) {
            let ids = choose(self, *subtopology);
            self.with_tasks(&ids, Task::pending_results, &act, |_, _, ()| {})?;
            if !ids.is_empty()
                && self.time.repartition_mode() == RepartitionMode::Local
                && !shared.repartitions.is_empty()
            {
                self.run(false)?;
            }
        }
        Ok(())
    }

    /// Acts on an open task, and delivers the rows that it repartitions.
    pub(super) fn with_task<T>(
        &mut self,
        id: TaskId,
        act: impl FnOnce(&mut Task, &mut TaskContext<'_>) -> Result<T>,
    ) -> Result<T> {
        record();
        let _limits = self.shared.apply_limits();
        let mut env = TaskContext {
            shared: &self.shared,
            globals: self.globals.tables(),
            outputs: &mut self.outputs,
            now_ms: self.time.now_ms(),
            maxima: self.time.maxima_mut(),
        };
        let result = act(self.tasks.get_mut(id).expect("the task is open"), &mut env)?;
        self.check_state()?;
        self.time.deliver(&mut self.tasks, &mut self.outputs, id)?;
        Ok(result)
    }
}
