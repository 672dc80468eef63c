//! Filter pushdown: runs the filters that follow a source before its rows are queued. Discarded
//! rows then affect neither the watermark nor the order in which partitions are merged.
//! `timing` decides where this applies.

use super::ExecutionPlan;
use super::queued_rows::QueuedRows;
use super::task::Task;
use crate::chunk::Chunk;
use crate::ops::Cx;
use crate::state::spill::next_rows;
use std::collections::HashMap;
use wellhead_base::Result;

impl Task {
    /// The rows of a source that pass its pushed-down operators, in order.
    pub(super) fn prefilter(
        &mut self,
        shared: &ExecutionPlan,
        source: usize,
        rows: Chunk,
    ) -> Result<Vec<QueuedRows>> {
        let operators = &shared.timing.nodes[source].pushed_down;
        let (mut passed, mut pending) = (Vec::new(), vec![(0, rows, usize::MAX)]);
        while let Some((step, rows, rows_max)) = pending.pop().filter(|next| !next.1.is_empty()) {
            let Some(&node) = operators.get(step) else {
                passed.push(shared.queue(rows));
                continue;
            };
            let mut cx = Cx {
                tables: &mut self.tables,
                globals: &HashMap::new(),
                out: Vec::new(),
                counters: &mut self.counters,
                told: &mut self.dropped_records,
                at: (&shared.plan, node),
            };
            let offered = match shared.budget {
                Some(_) => next_rows(&rows, 0, rows_max.min(rows.len()), shared.step_bytes),
                None => rows.clone(),
            };
            let operator = self.operators.get_mut(&node).expect("it is in the source's task");
            let policy = shared.failure_policies[node];
            let failures = policy.begin();
            let used = operator.process_some(0, offered, shared.step_bytes, &mut cx)?;
            policy.finish(failures, cx.told)?;
            if used < rows.len() {
                pending.push((step, rows.slice(used, rows.len() - used), 2 * used));
            }
            pending.extend(cx.out.into_iter().rev().map(|(_, out)| (step + 1, out, usize::MAX)));
        }
        Ok(passed)
    }
}
