//! Decides which aggregates write a version per input row, for exact reads as of a time.

use super::{Checked, Kind, NodeKind, NodeOp};
use crate::agg::has_unbounded_state;

/// The event time of the one input row that a version adds, in decimal milliseconds.
pub const INPUT_TIME_HEADER: &str = "wh.input.time";

impl Checked {
    /// Whether a node aggregates a stream, and each of its results reaches a sink with `history`.
    /// Unbounded aggregates are excluded, because a result per row would have quadratic cost.
    pub fn is_versioned_aggregate(&self, at: usize) -> bool {
        let NodeKind::Plan(NodeOp::Aggregate(aggregate)) = &self.nodes[at].kind else {
            return false;
        };
        let is_stateless =
            |n: &usize| self.nodes[*n].shape == Kind::Stream && self.nodes[*n].store.is_none();
        aggregate.window.is_none()
            && self.only_feeds_history(at)
            && !aggregate.columns.iter().any(|(_, a)| has_unbounded_state(&a.function, false))
            && self.ancestors([at]).range(..at).all(is_stateless)
    }

    /// Any other operator could drop a version, or copy its header to a row that merges several.
    fn only_feeds_history(&self, mut at: usize) -> bool {
        loop {
            let mut readers = (at..self.nodes.len())
                .filter(|n| self.nodes[*n].inputs.iter().any(|edge| edge.node == at));
            let (Some(reader), None) = (readers.next(), readers.next()) else { return false };
            match &self.nodes[reader].kind {
                NodeKind::Plan(NodeOp::Select { .. }) => at = reader,
                NodeKind::Plan(NodeOp::Sink(sink)) => {
                    return self.plan.history_ms(&sink.topic).is_some_and(|ms| ms > 0);
                }
                _ => return false,
            }
        }
    }
}
