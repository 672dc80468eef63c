//! Joins: which operator a join is. One file per kind: `lookup` (stream with table or global
//! table), `graced` (stream with table, waiting), `tables`, `streams` (within a window), `foreign`
//! (by a foreign key). What they share is in `sides`.

mod foreign_key;
mod lookup;
mod sides;
mod streams;
mod tables;
mod temporal;

pub use foreign_key::{ResponseResolver, SubscriptionReceiver, SubscriptionSender};

use super::Operator;
use crate::plan::{Checked, CheckedNode, Join, Kind};
use wellhead_base::Result;

/// The operator of a join that is one node.
pub fn build(node: &CheckedNode, plan: &Checked, j: &Join) -> Result<Box<dyn Operator>> {
    let (left, right) = (&plan.nodes[node.inputs[0].node], &plan.nodes[node.inputs[1].node]);
    Ok(match (left.shape, right.shape) {
        (_, Kind::Global) => Box::new(lookup::LookupJoin::new(node, left, right, j, true)?),
        (Kind::Stream, Kind::Table) if j.grace_ms.is_none() => {
            Box::new(lookup::LookupJoin::new(node, left, right, j, false)?)
        }
        (Kind::Stream, Kind::Table) => Box::new(temporal::TemporalJoin::new(node, left, right, j)),
        (Kind::Table, _) => Box::new(tables::TableTableJoin::new(node, left, right, j.how)),
        _ => Box::new(streams::StreamStreamJoin::new(node, left, right, j)),
    })
}
