//! Attributes an exceeded limit, or a failure under `strict`, to the input record that caused it.
//!
//! Operators work on batches, and cannot undo a row. So the caller restarts from its last commit
//! with one record per slice, and a further restart can then exclude the record at its source.
//!
//! This is needed in a table, an UNNEST and an aggregate's argument. After 100 records beyond the
//! budget, the log and `SHOW QUERIES` warn that it is too small.

use super::event_time::timing::{op, waits};
use super::{Engine, ExecutionPlan};
use crate::dead_letters::{RecordPosition, with_exclusion_advice};
use crate::plan::NodeOp;
use std::sync::Arc;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, Result};

/// A record with the `StepCost::write_bytes` of its effects. The larger sorts last.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordCost {
    pub bytes: usize,
    pub record: RecordPosition,
}

#[derive(Clone)]
pub(super) struct StepDeadline {
    clock: Arc<dyn Clock>,
    started_ms: i64,
    timeout_ms: i64,
}

impl StepDeadline {
    pub fn check(&self) -> Result<()> {
        if self.clock.mono_ms() - self.started_ms <= self.timeout_ms {
            return Ok(());
        }
        let text = format!(
            "one step takes more than {} ms to compute. Use more selective keys, or raise the \
             nodes' transaction.max.timeout.ms",
            self.timeout_ms
        );
        Err(Error::new(Code::INVALID_TRANSACTION_TIMEOUT, text))
    }
}

impl Engine {
    /// Fails the current step once it has taken this long.
    pub fn time_out_step(&mut self, clock: Arc<dyn Clock>, timeout_ms: i64) {
        let started_ms = clock.mono_ms();
        self.outputs.deadline = Some(StepDeadline { clock, started_ms, timeout_ms });
    }

    /// The costliest record that was processed alone since the last call.
    pub fn take_largest_record(&mut self) -> Option<RecordCost> {
        self.slicer.take_largest_record()
    }

    /// Runs `process`, whose only input is `record`, if that is given.
    pub(super) fn blame(
        &mut self,
        record: Option<RecordPosition>,
        process: &mut dyn FnMut(&mut Engine) -> Result<()>,
    ) -> Result<()> {
        let (before, result, after) = (self.outputs.cost, process(self), self.outputs.cost);
        let bytes = after.write_bytes - before.write_bytes;
        if let Err(e) = result {
            return Err(self.explain(
                e,
                record,
                bytes.max(after.queued_bytes - before.queued_bytes),
            ));
        }
        let cost = record.map(|record| RecordCost { bytes, record });
        self.slicer.note_record(cost);
        Ok(())
    }

    /// `bytes` is the size of the record's effects until the error.
    fn explain(&self, e: Error, record: Option<RecordPosition>, bytes: usize) -> Error {
        if e.code == Code::BAD_MSG {
            return self.name_record(e, record);
        }
        // Stores latch their errors. A small record is not the cause of a full store or disk.
        let is_full = self.check_state().is_err();
        if e.exceeded_budget().is_none() && e.code != Code::INVALID_TRANSACTION_TIMEOUT
            || is_full && bytes <= self.shared.step_bytes
        {
            return e;
        }
        let node =
            self.outputs.failed_row_at.filter(|at| !is_full && self.shared.is_immediate(*at));
        let oversized = self.shared.rejections.policy.skipped.oversized.as_deref();
        match (record, node.zip(oversized)) {
            (Some(record), Some((node, oversized)))
                if !self.plan().has_strict_source(node)
                    && oversized.exclude(&record, e.message()) =>
            {
                e.reworded(format!("{record} becomes a dead letter: {}", e.message()))
            }
            (Some(record), _) => with_exclusion_advice(&e, &record, self.shared.front_end()),
            (None, Some((_, oversized))) if self.slicer.limit().is_some_and(|l| !l.is_minimal) => {
                oversized.request_restart();
                e
            }
            (None, _) => e,
        }
    }

    /// For the failure of a row that has no offset, such as a pair of a join.
    fn name_record(&self, e: Error, record: Option<RecordPosition>) -> Error {
        if e.location().is_some() || !self.plan().sources().any(|(_, source)| source.strict) {
            return e;
        }
        if let Some(record @ RecordPosition { topic, partition, offset }) = &record {
            let text = format!("while processing {topic}-{partition} at offset {offset}: {e}");
            return record.locate(self.shared.front_end().shortened(e.reworded(text)));
        }
        if let Some(oversized) = &self.shared.rejections.policy.skipped.oversized
            && self.slicer.limit().map_or(!oversized.has_restarted(), |limit| !limit.is_minimal)
        {
            oversized.request_restart();
        }
        e
    }
}

impl ExecutionPlan {
    /// Whether a node that exceeds the budget without a store's error does so for a single row.
    pub(super) fn fails_by_row(&self, at: usize) -> bool {
        use NodeOp::{Aggregate, Explode, Filter, Select, SelectKey, Unnest};
        matches!(
            op(&self.plan, at),
            Some(
                Aggregate(_)
                    | Explode { .. }
                    | Filter { .. }
                    | Select { .. }
                    | SelectKey { .. }
                    | Unnest(_)
            )
        )
    }

    /// Whether a node's rows are those of the current record, not of groups or buffered rows.
    pub(super) fn is_immediate(&self, at: usize) -> bool {
        self.timing.nodes[at].ancestors.range(..at).all(|&node| {
            waits(&self.plan, node) != Some(true)
                && !matches!(op(&self.plan, node), Some(NodeOp::Aggregate(_)))
        })
    }
}
