//! Starts the rebuilt stores of a replay from the rows of tables whose state is kept.
//!
//! Such a *seed* is cut out of the replay's plan: it receives nothing from its inputs, and its
//! readers receive only the rows that the caller has found in the kept state.

use super::task::{Task, TaskContext};
use super::{Engine, ExecutionPlan};
use crate::chunk::Chunk;
use crate::plan::NodeKind;
use std::collections::BTreeSet;
use wellhead_base::Result;

impl Engine {
    /// Call it once, before any input. `evolve::seeds` chooses them.
    pub fn set_seeds(&self, nodes: BTreeSet<usize>) {
        self.shared.seeds.get_or_init(|| nodes);
    }

    /// Visits the rows of a table in one task. False: they cannot be listed.
    pub fn scan_table(
        &mut self,
        node: usize,
        partition: i32,
        each: &mut dyn FnMut(&Chunk) -> Result<()>,
    ) -> Result<bool> {
        self.each_page(self.shared.task_of(node, partition), node, &mut |_, rows| each(rows))
    }

    /// Inserts rows of a seed. The next step processes those that are repartitioned.
    pub fn seed(&mut self, node: usize, partition: i32, rows: &Chunk) -> Result<()> {
        let id = self.shared.task_of(node, partition);
        if !rows.is_empty() {
            self.with_task(id, |task, env| task.seed(env, node, rows.clone()))?;
            self.tasks.request_flush(id);
        }
        Ok(())
    }
}

impl ExecutionPlan {
    pub(super) fn is_seed(&self, node: usize) -> bool {
        self.seeds.get().is_some_and(|seeds| seeds.contains(&node))
    }

    /// A materialized table takes its rows as input, because joins read its store.
    pub(super) fn is_muted(&self, node: usize) -> bool {
        self.is_seed(node) && self.plan.nodes[node].kind != NodeKind::Materialize
    }
}

impl Task {
    fn seed(&mut self, env: &mut TaskContext<'_>, node: usize, rows: Chunk) -> Result<()> {
        if env.shared.is_muted(node) {
            self.forward_to_readers(env, node, 0, rows)
        } else {
            self.pass(env, env.shared.plan.nodes[node].inputs[0].node, (node, 0), rows)
        }
    }
}
