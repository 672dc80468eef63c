//! Filter pushdown: runs the filters that follow a source before its rows are queued. Discarded
//! rows then affect neither the watermark nor the order in which partitions are merged.
//! `timing` decides where this applies.

use super::ExecutionPlan;
use super::failed_row::OperatorCall;
use super::queued_rows::QueuedRows;
use super::task::Task;
use crate::chunk::Chunk;
use crate::erasure::{self, Route};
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
        let mut passed = Vec::new();
        self.run_pushed_down(shared, &shared.timing.nodes[source].pushed_down, rows, &mut passed)?;
        Ok(passed)
    }

    fn run_pushed_down(
        &mut self,
        shared: &ExecutionPlan,
        operators: &[usize],
        rows: Chunk,
        passed: &mut Vec<QueuedRows>,
    ) -> Result<()> {
        let [node, later @ ..] = operators else {
            passed.extend((!rows.is_empty()).then(|| shared.queue(rows)));
            return Ok(());
        };

        let (mut from, mut rows_max, mut unfinished) = (0, rows.len(), false);
        while from < rows.len() || unfinished {
            let mut cx = Cx {
                tables: &mut self.tables,
                globals: &HashMap::new(),
                out: Vec::new(),
                counters: &mut self.counters,
                told: &mut self.dropped_records,
                at: (&shared.plan, *node),
            };
            let operator = self.operators.get_mut(node).expect("it is in the source's task");
            let policy = shared.failure_policies[*node];
            let failures = policy.begin();

            if unfinished {
                shared.budget.as_ref().map_or(Ok(()), |budget| budget.check_queues("UNNEST"))?;
            } else {
                let offered = match shared.budget {
                    Some(_) => next_rows(&rows, from, rows_max, shared.thread_step_bytes()),
                    None => rows.slice(from, rows.len() - from),
                };
                let (offered, route) = erasure::first_run(&shared.plan, (*node, 0), offered);
                let mut used = offered.len();
                match route {
                    Route::Offer => {
                        used = operator.process_some(
                            0,
                            offered,
                            shared.thread_step_bytes(),
                            &mut cx,
                        )?;
                    }
                    Route::Bypass(markers) => cx.emit(markers),
                    Route::End => {}
                }
                (from, rows_max) = (from + used, 2 * used);
            }

            unfinished = operator.resume(&mut cx)?;
            let call = OperatorCall { node: *node, input: Some(&rows), output: &cx.out };
            policy.finish(failures, shared, call, cx.told)?;
            for (_, out) in cx.out {
                self.run_pushed_down(shared, later, out, passed)?;
            }
        }
        Ok(())
    }
}
