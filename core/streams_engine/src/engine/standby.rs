//! Operations on standby tasks, whose state comes from changelogs and not from input.

use super::{Engine, TaskId};
use crate::ops::Cx;
use wellhead_base::Result;

impl Engine {
    /// Call it when all of a task's stores have the entries and the stream time of one commit.
    /// Windows close and expire without a changelog record, so this repeats those steps. Their
    /// output is discarded, because the active task has emitted it.
    pub fn expire_standby(&mut self, id: TaskId) -> Result<()> {
        let (plan, task) = (&*self.shared.plan, self.tasks.get_mut(id).expect("the task is open"));
        for (at, operator) in &mut task.operators {
            let expires = plan.nodes[*at].store.as_ref().is_some_and(|s| s.retention_ms.is_some());
            let Some(time) = operator.store().and_then(|s| s.time()).filter(|_| expires) else {
                continue;
            };
            let (mut counters, mut dropped) = Default::default();
            let mut cx = Cx {
                tables: &mut task.tables,
                globals: self.globals.tables(),
                out: Vec::new(),
                counters: &mut counters,
                told: &mut dropped,
                at: (plan, *at),
            };
            operator.advance_standby(time, &mut cx)?;
        }
        task.drain(&self.shared, &mut |_, _, _| {});
        Ok(())
    }

    /// Moves a task with its state out of an engine that has the same plan.
    pub fn adopt(&mut self, from: &mut Engine, id: TaskId) {
        self.close(id);
        self.tasks.insert(from.tasks.remove(id).expect("the task is open"));
        self.empty_aggregates.register(&self.shared.plan, id);
    }

    /// Runs `act` with the global tables of another engine.
    pub fn with_globals_of<T>(
        &mut self,
        other: &mut Engine,
        act: impl FnOnce(&mut Engine) -> T,
    ) -> T {
        self.globals.swap_tables(&mut other.globals);
        let result = act(self);
        self.globals.swap_tables(&mut other.globals);
        result
    }
}
