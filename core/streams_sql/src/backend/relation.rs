//! A node of the plan as a query sees it: its fields, and which of them are times.

use super::Items;
use crate::expr::{Expr, col};
use crate::plan::properties::{is_final, time_attribute};
use crate::plan::{self, Node, NodeId, NodeOp, Plan, TimeAttribute};
use crate::types::{Field, Schema};
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::Result;

/// A stream or table that a query reads or produces.
#[derive(Clone)]
pub struct Relation {
    pub node: NodeId,
    pub schema: Arc<Schema>,
    pub table: bool,
    pub global: bool,
    /// The event time column.
    pub time: Option<String>,
    pub grace_ms: i64,
    /// The name and field of each column of a query's result. The key has further fields if the
    /// query does not select them. None: each field is a column.
    pub columns: Option<Vec<(String, String)>>,
    /// The field of each column of the bound query. None if a window's bound hides the column.
    pub outputs: Vec<Option<String>>,
    /// The fields that `*` lists of a statement's result. None: all of them.
    pub listed: Option<Vec<String>>,
    /// The statement computes it with an aggregate, a ranking or a join without time bounds.
    pub derived: bool,
    /// Its rows belong to windows.
    pub windowed: bool,
    /// The fields that lie in the same tumbling window as the event time, with the window's size.
    pub window_times: Vec<(String, i64)>,
}

impl Relation {
    pub fn stream(node: NodeId, schema: Arc<Schema>) -> Relation {
        Relation {
            node,
            outputs: schema.fields().iter().map(|f| Some(f.name.clone())).collect(),
            schema,
            table: false,
            global: false,
            time: None,
            grace_ms: 0,
            columns: None,
            listed: None,
            derived: false,
            windowed: false,
            window_times: Vec::new(),
        }
    }

    /// Makes these fields the columns of a query's result.
    pub(super) fn with_columns(self, fields: &[String]) -> Relation {
        let columns = Some(fields.iter().map(|field| (field.clone(), field.clone())).collect());
        Relation { columns, outputs: fields.iter().cloned().map(Some).collect(), ..self }
    }

    /// Appends an operator.
    pub fn push(&mut self, plan: &mut Plan, op: NodeOp) -> Result<()> {
        self.node = plan.push_standard(op, vec![self.node]);
        (self.schema, self.table) = output(plan, self.node)?;
        Ok(())
    }

    /// Adds a value field, whose name begins with `name`, and returns it.
    pub(super) fn add_field(&mut self, plan: &mut Plan, name: &str, value: Expr) -> Result<String> {
        let field = self.unused(name);
        self.push(plan, NodeOp::Select { columns: vec![(field.clone(), value)], keep: true })?;
        Ok(field)
    }

    pub(super) fn unused(&self, name: &str) -> String {
        unique(name.to_owned(), |n| self.schema.index(n).is_some())
    }

    /// The name and field of each column.
    pub fn columns(&self) -> Vec<(String, String)> {
        let all =
            || self.schema.fields().iter().map(|f| (f.name.clone(), f.name.clone())).collect();
        self.columns.clone().unwrap_or_else(all)
    }

    /// Replaces both the key and the values, whose names may be those of the current fields.
    pub fn reshape(
        &mut self,
        plan: &mut Plan,
        key: &[(String, Expr)],
        values: &[(String, Expr)],
    ) -> Result<()> {
        let schema = self.schema.clone();
        let temporary = |name: &str| unique(format!("_new_{name}"), |n| schema.index(n).is_some());
        let restored = |items: &[(String, Expr)]| {
            items.iter().map(|(n, _)| (n.clone(), col(temporary(n)))).collect()
        };
        let all = [key, values].concat();
        self.rename_times(plan, &all)?;
        let copies = all.into_iter().map(|(name, e)| (temporary(&name), e)).collect();
        self.node =
            plan.push_standard(NodeOp::Select { columns: copies, keep: false }, vec![self.node]);
        self.node =
            plan.push_standard(NodeOp::SelectKey { columns: restored(key) }, vec![self.node]);
        self.push(plan, NodeOp::Select { columns: restored(values), keep: false })
    }

    /// Follows the time fields through a projection.
    pub(super) fn rename_times(&mut self, plan: &Plan, fields: &[(String, Expr)]) -> Result<()> {
        let times = self.time_fields(plan, TimeAttribute::Event)?;
        let copies = fields.iter().filter_map(|(name, e)| {
            if let Expr::Col(field) = e { Some((name, field)) } else { None }
        });
        self.time =
            copies.clone().find(|(_, field)| times.contains(field)).map(|(name, _)| name.clone());
        let size_of = |field| self.window_times.iter().find(|(f, _)| f == field).map(|(_, ms)| *ms);
        self.window_times =
            copies.filter_map(|(name, field)| Some((name.clone(), size_of(field)?))).collect();
        Ok(())
    }

    /// The fields that hold the event time, or the processing time.
    pub(super) fn time_fields(&self, plan: &Plan, time: TimeAttribute) -> Result<Vec<String>> {
        let (checked, at) = checked(plan, self.node)?;
        let declared = self.time.as_deref().filter(|_| time == TimeAttribute::Event);
        let fields = self.schema.fields().iter().map(|f| f.name.as_str()).chain(["_timestamp"]);
        let holds = |f: &&str| {
            declared == Some(f) || time_attribute(&checked.nodes, at, &col(*f)) == Some(time)
        };
        Ok(fields.filter(holds).map(str::to_owned).collect())
    }

    pub fn is_key(&self, field: &str) -> bool {
        self.schema.index(field).is_some_and(|i| i < self.schema.key_len())
    }

    pub(super) fn is_append_only(&self, plan: &Plan) -> bool {
        !self.table
            || checked(plan, self.node).is_ok_and(|(checked, at)| is_final(&checked.nodes, at))
    }

    /// Final window results are never retracted, so an operator that needs a stream can read them.
    pub(super) fn stream_if_finalized(&mut self, plan: &mut Plan) -> Result<()> {
        if self.table && self.is_append_only(plan) {
            self.push(plan, NodeOp::ToStream)?;
        }
        Ok(())
    }
}

/// Extracts a node and its ancestors as a separate plan, and returns the node's new id. This keeps
/// the cost of checking one query independent of the others.
pub fn upstream(plan: &Plan, node: NodeId) -> (Plan, NodeId) {
    let (mut wanted, mut open) = (BTreeSet::new(), vec![node]);
    while let Some(n) = open.pop() {
        if wanted.insert(n) {
            open.extend(&plan.nodes[n].inputs);
        }
    }
    let position = |n: &NodeId| wanted.range(..n).count();
    let nodes = wanted.iter().map(|n| {
        let n = &plan.nodes[*n];
        Node { inputs: n.inputs.iter().map(position).collect(), ..n.clone() }
    });
    (Plan { nodes: nodes.collect() }, position(&node))
}
/// The physical plan of a node and its ancestors, and the node's index in it.
pub(super) fn checked(plan: &Plan, node: NodeId) -> Result<(plan::Checked, usize)> {
    let (plan, node) = upstream(plan, node);
    let checked = plan.check()?;
    let at = checked.of_plan[node];
    Ok((checked, at))
}
/// The output of a plan's node: its columns, and whether it is a table.
pub fn output(plan: &Plan, node: NodeId) -> Result<(Arc<Schema>, bool)> {
    let (checked, at) = checked(plan, node)?;
    let n = &checked.nodes[at];
    Ok((n.schema.clone(), n.shape != plan::Kind::Stream))
}

pub(super) fn unchanged(fields: &[Field]) -> Items {
    fields.iter().map(|f| (f.name.clone(), col(&f.name))).collect()
}

/// Appends underscores to a generated field name until it is free.
pub(super) fn unique(mut name: String, taken: impl Fn(&str) -> bool) -> String {
    while taken(&name) {
        name.push('_');
    }
    name
}
