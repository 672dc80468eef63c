//! Which results depend on every record of a source, and which only on a table's current rows.

use super::{Checked, Kind, NodeKind, NodeOp};
use crate::expr::{Expr, Scalar, col};
use std::collections::BTreeSet;

/// An input of `to_table` before its projections and merges, with the new key in its columns.
struct Branch {
    node: usize,
    key: Vec<Expr>,
}

impl Checked {
    /// The nodes of which each change, and not just the last of a key, decides these nodes' rows.
    pub fn history_of(&self, mut nodes: BTreeSet<usize>) -> BTreeSet<usize> {
        let mut streams = Vec::new();
        // A node's inputs precede it.
        while let Some(at) = nodes.pop_last() {
            let node = &self.nodes[at];
            if node.shape == Kind::Stream && matches!(node.kind, NodeKind::Plan(_)) {
                streams.push(at);
            } else if let Some(branches) = self.disjoint_branches(at) {
                nodes.extend(branches.iter().map(|b| self.mirrored_table(b).unwrap_or(b.node)));
            } else {
                nodes.extend(node.inputs.iter().map(|edge| edge.node).filter(|input| *input < at));
            }
        }
        self.ancestors(streams)
    }

    /// The nodes that no other node reads.
    pub fn leaves(&self) -> BTreeSet<usize> {
        let mut leaves: BTreeSet<usize> = (0..self.nodes.len()).collect();
        for edge in self.nodes.iter().flat_map(|node| &node.inputs) {
            leaves.remove(&edge.node);
        }
        leaves
    }

    /// Whether all that a table reaches are tables of SQL, in which an idempotent update is void.
    pub fn feeds_only_sql_tables(&self, table: usize) -> bool {
        let mut reached = BTreeSet::from([table]);
        self.nodes.iter().enumerate().all(|(at, node)| {
            if !node.inputs.iter().any(|edge| reached.contains(&edge.node)) {
                return true;
            }
            reached.insert(at);
            let NodeKind::Plan(op) = &node.kind else { return true };
            node.shape == Kind::Table
                && !matches!(op, NodeOp::Foreach { .. })
                && self.plan.follows_sql(node.origin)
        })
    }

    /// The branches of a `to_table`, if a constant in its key tells them apart, as in UNION ALL.
    fn disjoint_branches(&self, at: usize) -> Option<Vec<Branch>> {
        let node = &self.nodes[at];
        let NodeKind::Plan(NodeOp::ToTable) = node.kind else { return None };
        let mut open = vec![Branch { node: node.inputs[0].node, key: self.key_of(at) }];
        let mut branches: Vec<Branch> = Vec::new();
        while let Some(branch) = open.pop() {
            if let Some(key) = self.key_in_input(&branch) {
                let inputs = self.nodes[branch.node].inputs.iter();
                open.extend(inputs.map(|edge| Branch { node: edge.node, key: key.clone() }));
            } else if branches.iter().all(|other| other.is_disjoint_from(&branch)) {
                branches.push(branch);
            } else {
                return None;
            }
        }
        Some(branches)
    }

    /// None unless the branch's node passes on each row, with a key of columns and constants.
    fn key_in_input(&self, branch: &Branch) -> Option<Vec<Expr>> {
        let node = &self.nodes[branch.node];
        let (NodeKind::Move { .. }
        | NodeKind::Plan(NodeOp::Select { .. } | NodeOp::SelectKey { .. } | NodeOp::Merge)) =
            node.kind
        else {
            return None;
        };
        let traced = branch.key.iter().map(|part| match part {
            Expr::Col(name) => Some(node.definition(name)),
            other => is_constant(other).then(|| other.clone()),
        });
        traced.collect()
    }

    /// The table whose changes the branch has, if their old and new keys correspond one to one.
    fn mirrored_table(&self, branch: &Branch) -> Option<usize> {
        let (node, key) = (&self.nodes[branch.node], self.key_of(branch.node));
        let is_mirror = matches!(node.kind, NodeKind::Plan(NodeOp::ToStream))
            && key.iter().all(|column| branch.key.contains(column))
            && branch.key.iter().all(|part| key.contains(part) || is_constant(part));
        is_mirror.then(|| node.inputs[0].node)
    }

    fn key_of(&self, at: usize) -> Vec<Expr> {
        self.nodes[at].schema.key_fields().iter().map(|field| col(&field.name)).collect()
    }
}

impl Branch {
    fn is_disjoint_from(&self, other: &Branch) -> bool {
        self.key.iter().zip(&other.key).any(|parts| match parts {
            (Expr::Lit(a @ (Scalar::Int(_) | Scalar::String(_))), Expr::Lit(b)) => a != b,
            _ => false,
        })
    }
}

fn is_constant(e: &Expr) -> bool {
    match e {
        Expr::Cast { expr, .. } => is_constant(expr),
        _ => matches!(e, Expr::Lit(_)),
    }
}
