//! Processing time: rows are stamped with the wall clock, and their watermark follows it.

use super::hold::NEVER;
use crate::chunk::Chunk;
use crate::engine::task::{Task, TaskContext};
use crate::plan::{NodeKind, NodeOp};
use arrow_array::TimestampMillisecondArray;
use std::sync::Arc;
use wellhead_base::Result;

/// How often the watermark advances if it has to reach other processes, which takes a commit.
pub(crate) const REMOTE_TICK_MS: i64 = 100;

impl Task {
    /// Runs a `ProcessingTime` node.
    pub fn stamp(&mut self, env: &mut TaskContext<'_>, at: usize, mut rows: Chunk) -> Result<()> {
        let (schema, timing) = (&env.shared.plan.nodes[at].schema, &env.shared.timing.nodes[at]);
        let (now_ms, replays) = (env.now_ms, env.shared.replays);
        let times = rows.times.iter().map(|time| if replays { now_ms.min(*time) } else { now_ms });
        if !timing.restamps {
            let mut columns = rows.columns.clone();
            columns.push(Arc::new(TimestampMillisecondArray::from_iter_values(times)));
            return self.forward(env, at, 0, rows.replace(schema.clone(), columns));
        }
        // The clock may be set back, or be behind that of the task's previous owner.
        let mut latest = self.watermark(timing.domain);
        rows.times = times
            .map(|time| {
                latest = latest.max(time);
                latest
            })
            .collect();
        self.emit_timed(env, at, rows, NEVER, &[])
    }

    /// Closes the processing-time windows that have ended at `now_ms`.
    pub fn follow_wall_clock(&mut self, env: &mut TaskContext<'_>, now_ms: i64) -> Result<()> {
        let (plan, timing) = (&env.shared.plan, &env.shared.timing);
        for &at in &plan.subtopologies[self.id.subtopology].nodes {
            let node = &timing.nodes[at];
            if plan.nodes[at].kind == NodeKind::Plan(NodeOp::ProcessingTime { column: None })
                && timing.clocks.get(&node.clock).is_some_and(|clock| clock.waits)
            {
                self.advance_domain(env, node.domain, now_ms)?;
            }
        }
        Ok(())
    }
}
