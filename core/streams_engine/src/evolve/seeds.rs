//! Finds the tables whose kept state has all that the rebuilt stores below them need.
//!
//! A rebuild starts from the current rows of these *seeds*, and so reads none of their input again.

use super::table_sinks::{evicts_rows, table_sinks};
use crate::plan::{Checked, Kind, NodeKind, NodeOp};
use std::collections::BTreeSet;

/// `rebuilt` has the nodes of the rebuilt stores.
pub fn seeds(plan: &Checked, rebuilt: &BTreeSet<usize>) -> BTreeSet<usize> {
    let is_below_rebuilt = |at: &usize| !plan.ancestors([*at]).is_disjoint(rebuilt);
    // The rebuild also computes the tables below those stores, which may have other inputs.
    let mut reached = rebuilt.clone();
    reached.extend(table_sinks(plan).map(|(at, _)| at).filter(is_below_rebuilt));
    let history = plan.history_of(reached.clone());

    let mut seeds = BTreeSet::new();
    for (at, node) in plan.nodes.iter().enumerate().rev() {
        if !reached.contains(&at) {
            continue;
        }
        if !is_below_rebuilt(&at)
            && !history.contains(&at)
            && has_all_rows(plan, at)
            && plan.ancestors([at]).into_iter().any(|above| has_computed_store(plan, above))
        {
            seeds.insert(at);
        } else {
            reached.extend(node.inputs.iter().map(|edge| edge.node));
        }
    }
    seeds
}

/// The plan in which the seeds have no inputs. Its ancestors are what a rebuild depends on.
pub fn cut_at(plan: &Checked, seeds: &BTreeSet<usize>) -> Checked {
    let mut cut = plan.clone();
    seeds.iter().for_each(|at| cut.nodes[*at].inputs.clear());
    cut
}

/// Whether all rows of a table can be listed from the state.
pub(super) fn has_all_rows(plan: &Checked, table: usize) -> bool {
    is_queryable(plan, table) && !evicts_rows(plan, table) && !plan.reads_record_metadata(table)
}

/// A store that only mirrors a source table is filled from its topic.
pub(super) fn has_computed_store(plan: &Checked, at: usize) -> bool {
    let node = &plan.nodes[at];
    node.store.is_some() && !matches!(plan.plan.nodes[node.origin].op, NodeOp::Source(_))
}

/// See `Task::find`.
fn is_queryable(plan: &Checked, at: usize) -> bool {
    let node = &plan.nodes[at];
    node.shape == Kind::Table
        && match &node.kind {
            NodeKind::Materialize
            | NodeKind::ForeignResolve { .. }
            | NodeKind::Plan(NodeOp::Aggregate(_) | NodeOp::Rank(_) | NodeOp::UnboundedJoin(_)) => {
                true
            }
            NodeKind::Plan(NodeOp::SelectKey { .. }) if node.located.is_none() => false,
            NodeKind::Plan(
                NodeOp::Select { .. }
                | NodeOp::SelectKey { .. }
                | NodeOp::Filter { .. }
                | NodeOp::Unnest(_)
                | NodeOp::Join(_),
            ) => is_queryable(plan, node.inputs[0].node),
            _ => false,
        }
}
