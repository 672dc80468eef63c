//! Join operators: `lookup` (stream-table and global), `temporal` (stream-table with a grace
//! period, over `versions`), `tables`, `streams` (windowed) and `foreign_key`. `sides` has the
//! shared code.

mod audit;
mod foreign_key;
mod lookahead;
mod lookup;
mod misses;
mod sides;
mod streams;
mod tables;
mod temporal;
pub(crate) mod versions;

pub(crate) use audit::AuditSummary;
pub use foreign_key::{ResponseResolver, SubscriptionReceiver, SubscriptionSender};
pub(crate) use lookahead::{Lookahead, LookupInputs, SharedLookahead};

use super::Operator;
use crate::plan::{Checked, CheckedNode, Join, Kind, Rules};
use wellhead_base::Result;

/// Builds any join but a foreign-key join, which has several nodes.
pub fn build(
    node: &CheckedNode,
    plan: &Checked,
    j: &Join,
    rules: Rules,
) -> Result<Box<dyn Operator>> {
    let (left, right) = (&plan.nodes[node.inputs[0].node], &plan.nodes[node.inputs[1].node]);
    Ok(match (left.shape, right.shape) {
        (_, Kind::Global) => Box::new(lookup::LookupJoin::new(node, left, right, j, true, rules)?),
        (Kind::Stream, Kind::Table) if j.grace_ms.is_none() => {
            Box::new(lookup::LookupJoin::new(node, left, right, j, false, rules)?)
        }
        (Kind::Stream, Kind::Table) => {
            Box::new(temporal::TemporalJoin::new(node, left, right, j, rules))
        }
        (Kind::Table, _) => Box::new(tables::TableTableJoin::new(node, left, right, j.how, rules)),
        _ => Box::new(streams::StreamStreamJoin::new(node, left, right, j, rules)),
    })
}
