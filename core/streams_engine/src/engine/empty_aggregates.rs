//! Emits the row that a SQL aggregate without groups has over no input.
//!
//! All of its input goes to partition 0, so that task emits the row and stores it like any group.
//! It waits until the backlog is processed, so that a count of existing rows does not begin at 0.

use super::{Engine, TaskId};
use crate::plan::{Checked, NodeKind, NodeOp, Rules};
use std::collections::BTreeSet;
use wellhead_base::Result;

/// The aggregates without groups that may not have emitted a row yet.
#[derive(Default)]
pub(super) struct EmptyAggregates {
    nodes: BTreeSet<usize>,
}

impl EmptyAggregates {
    /// Registers the aggregates of a task that was opened or promoted.
    pub fn register(&mut self, plan: &Checked, id: TaskId) {
        for &at in plan.subtopologies[id.subtopology].nodes.iter().filter(|_| id.partition == 0) {
            if matches!(plan.nodes[at].kind, NodeKind::Plan(NodeOp::Aggregate(_)))
                && plan.nodes[at].schema.key_len() == 0
                && plan.rules(at) == Rules::Standard
            {
                self.nodes.insert(at);
            }
        }
    }
}

impl Engine {
    pub(crate) fn emit_empty_rows(&mut self) -> Result<()> {
        for at in self.empty_aggregates.nodes.clone() {
            let id = self.shared.task_of(at, 0);
            if self.has_task(id) && self.time.has_processed_backlog(&self.tasks, at) {
                self.empty_aggregates.nodes.remove(&at);
                self.with_task(id, |task, env| {
                    task.with_operator(env, at, |op, cx| op.emit_if_empty(cx))
                })?;
                self.tasks.note_progress();
                self.tasks.request_flush(id);
                self.flush()?;
            }
        }
        Ok(())
    }
}
