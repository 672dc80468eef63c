//! A plan as the engine runs it: nodes with their columns, stores and subtopologies. Data, which
//! `check` makes.

use super::{How, NodeId, NodeOp, Plan, Window};
use crate::expr::Expr;
use crate::format::Format;
use crate::types::Schema;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// What flows out of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Stream,
    Table,
    Global,
}

/// The output of a node that an input reads: 0 is the rows, 1 what was put aside (dead letters,
/// late rows).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Edge {
    pub node: usize,
    pub port: usize,
}

/// What a node of the checked plan is: one of the plan, or one that the checker put in.
#[derive(Clone, Debug, PartialEq)]
pub enum NodeKind {
    Plan(NodeOp),
    /// Keeps the latest row per key, so that it can be looked up, and says for each change what was
    /// before.
    Materialize,
    /// Rows go to the partition of their key's first `by` columns, by a topic or within the
    /// process. The node's output begins the next subtopology.
    Move {
        by: usize,
        topic: String,
        key_format: Format,
        partitions: Option<i32>,
    },
    /// Foreign-key join, on the left table's side: tells the right side which foreign key each left
    /// key wants. Port 0 goes to `ForeignRight`.
    ForeignLeft {
        on: Vec<Expr>,
    },
    /// On the right side: keeps who wants which key; input 0 are wants, input 1 the right table.
    ForeignRight {
        how: How,
    },
    /// Back on the left side: drops answers that were overtaken, gives the join's changes. `left`
    /// is the node of `ForeignLeft`.
    ForeignResolve {
        left: usize,
        how: How,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreSpec {
    /// Unique in the plan; the changelog topic is `<application>-<name>-changelog`.
    pub name: String,
    /// The source topic that is the changelog itself (table sources).
    pub source: Option<String>,
    /// How long its entries are of use, milliseconds of stream time (windows); None: for ever.
    pub retention_ms: Option<i64>,
}

#[derive(Clone, Debug)]
pub struct CheckedNode {
    pub kind: NodeKind,
    pub inputs: Vec<Edge>,
    pub schema: Arc<Schema>,
    pub shape: Kind,
    /// Rows are where the hash of that many leading key columns says; None: anywhere.
    pub located: Option<usize>,
    /// The key's window columns are the last two.
    pub window: Option<Window>,
    pub subtopology: usize,
    pub store: Option<StoreSpec>,
    /// The plan's node that it stands for or was put in for.
    pub origin: NodeId,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// Nodes in an order in which inputs come first.
    pub nodes: Vec<usize>,
    /// Source topics, without global ones.
    pub sources: BTreeSet<String>,
    /// Topics of `Move` nodes that begin here.
    pub moves: BTreeSet<String>,
    /// Topics whose partition counts must be equal, since they are joined.
    pub copartitioned: BTreeSet<String>,
}

#[derive(Clone, Debug)]
pub struct Checked {
    pub plan: Plan,
    pub nodes: Vec<CheckedNode>,
    pub subtopologies: Vec<Subtopology>,
    /// The checked node that gives the output of a plan's node.
    pub of_plan: Vec<usize>,
}

/// Names of the columns that a window adds to the key.
pub const WINDOW_START: &str = "window_start";
pub const WINDOW_END: &str = "window_end";

impl Checked {
    /// How many partitions each subtopology has, given those of the source topics.
    pub fn partitions(&self, counts: &BTreeMap<String, i32>) -> Result<Vec<i32>> {
        let mut out = vec![0; self.subtopologies.len()];
        for (i, s) in self.subtopologies.iter().enumerate() {
            let mut seen: Option<(&str, i32)> = None;
            for topic in &s.sources {
                let n = *counts
                    .get(topic)
                    .ok_or_else(|| Error::invalid_arg(format!("the topic {topic} is not there")))?;
                if s.copartitioned.contains(topic) {
                    if let Some((other, m)) = seen.filter(|(_, m)| *m != n) {
                        return Err(Error::invalid_arg(format!(
                            "{other} has {m} partitions and {topic} has {n}: topics that are \
                             joined need the same number (repartition one of them)"
                        )));
                    }
                    seen = Some((topic, n));
                }
                out[i] = out[i].max(n);
            }
        }
        // What only moves feed takes the most of what feeds it; a chain of moves needs a pass for
        // each link.
        for _ in 0..self.subtopologies.len() {
            for n in &self.nodes {
                if let NodeKind::Move { partitions, .. } = &n.kind
                    && self.subtopologies[n.subtopology].sources.is_empty()
                {
                    let from = out[self.nodes[n.inputs[0].node].subtopology];
                    out[n.subtopology] = out[n.subtopology].max(partitions.unwrap_or(from));
                }
            }
        }
        Ok(out)
    }
    /// These nodes, and all whose rows reach them.
    pub(crate) fn ancestors(&self, of: impl IntoIterator<Item = usize>) -> BTreeSet<usize> {
        let mut out: BTreeSet<usize> = of.into_iter().collect();
        for (at, node) in self.nodes.iter().enumerate().rev() {
            if out.contains(&at) {
                out.extend(node.inputs.iter().map(|edge| edge.node));
            }
        }
        out
    }

    /// All topics that the plan reads.
    pub fn sources(&self) -> impl Iterator<Item = (usize, &super::Source)> {
        self.nodes.iter().enumerate().filter_map(|(i, n)| match &n.kind {
            NodeKind::Plan(NodeOp::Source(s)) => Some((i, s)),
            _ => None,
        })
    }
}
