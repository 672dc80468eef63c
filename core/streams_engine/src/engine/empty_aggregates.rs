//! Emits the row that a SQL aggregate without groups has over no input.
//!
//! All of its input goes to partition 0, so that task emits the row and stores it like any group.
//! It waits until the backlog is processed, so that a count of existing rows does not begin at 0.

use super::event_time::NEVER;
use super::{Engine, TaskId};
use crate::plan::{NodeKind, NodeOp, Rules};
use wellhead_base::Result;

impl Engine {
    /// Registers the aggregates of a task that was opened or promoted.
    pub(super) fn expect_empty_rows(&mut self, id: TaskId) {
        let plan = &self.shared.plan;
        for &at in plan.subtopologies[id.subtopology].nodes.iter().filter(|_| id.partition == 0) {
            if matches!(plan.nodes[at].kind, NodeKind::Plan(NodeOp::Aggregate(_)))
                && plan.nodes[at].schema.key_len() == 0
                && plan.rules(at) == Rules::Standard
            {
                self.empty_aggregates.insert(at);
            }
        }
    }

    pub(crate) fn emit_empty_rows(&mut self) -> Result<()> {
        for at in self.empty_aggregates.clone() {
            let id = self.shared.task_of(at, 0);
            if self.has_task(id) && self.has_processed_backlog(at) {
                self.empty_aggregates.remove(&at);
                self.with_task(id, |task, env| {
                    task.with_operator(env, at, |op, cx| op.emit_if_empty(cx))
                })?;
                self.progressed = true;
                self.needs_flush.insert(id);
                self.flush()?;
            }
        }
        Ok(())
    }

    fn has_processed_backlog(&self, at: usize) -> bool {
        if !self.stamps.has_probed() {
            return self.lagging.is_empty();
        }
        let ancestors = &self.shared.timing.nodes[at].ancestors;
        self.tasks.values().all(|task| task.complete(|input| ancestors.contains(&input)) > NEVER)
    }
}
