//! Lowers a continuous query to plan nodes, in the order FROM, JOIN, WHERE, GROUP BY, HAVING, OVER,
//! SELECT, DISTINCT, PARTITION BY.

mod aggregate;
mod from;
mod join;
mod join_strategy;
mod over;
mod scope;
mod select;
mod sets;
mod source;
mod synonyms;
mod unnest;
mod window;

pub(super) use from::{Names, query};
pub use synonyms::SYNONYMS;

use super::Query;
use super::extensions::{Input, OVER, PROCTIME, calls};
use crate::expr::{Expr, col};
use crate::plan::properties::{is_final, time_attribute};
use crate::plan::{self, Emit, Node, NodeId, NodeOp, Plan, TimeAttribute};
use crate::types::Schema;
use scope::{Demand, Scope, unique};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// Expressions with their names.
type Items = Vec<(String, Expr)>;

/// Extracts a node and its ancestors as a separate plan, and returns the node's new id. This keeps
/// the cost of checking one query independent of the others.
fn upstream(plan: &Plan, node: NodeId) -> (Plan, NodeId) {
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
fn checked(plan: &Plan, node: NodeId) -> Result<(plan::Checked, usize)> {
    let (plan, node) = upstream(plan, node);
    let checked = plan.check()?;
    let at = checked.of_plan[node];
    Ok((checked, at))
}
/// The output of a plan's node: its columns, and whether it is a table.
pub(super) fn output(plan: &Plan, node: NodeId) -> Result<(Arc<Schema>, bool)> {
    let (checked, at) = checked(plan, node)?;
    let n = &checked.nodes[at];
    Ok((n.schema.clone(), n.shape != plan::Kind::Stream))
}

/// A stream or table that a query reads or produces.
#[derive(Clone)]
pub(super) struct Relation {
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
            schema,
            table: false,
            global: false,
            time: None,
            grace_ms: 0,
            columns: None,
            derived: false,
            windowed: false,
            window_times: Vec::new(),
        }
    }

    /// Appends an operator.
    pub fn push(&mut self, plan: &mut Plan, op: NodeOp) -> Result<()> {
        self.node = plan.push(op, vec![self.node]);
        (self.schema, self.table) = output(plan, self.node)?;
        Ok(())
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
        self.node = plan.push(NodeOp::Select { columns: copies, keep: false }, vec![self.node]);
        self.node = plan.push(NodeOp::SelectKey { columns: restored(key) }, vec![self.node]);
        self.push(plan, NodeOp::Select { columns: restored(values), keep: false })
    }

    /// Follows the time fields through a projection.
    fn rename_times(&mut self, plan: &Plan, fields: &[(String, Expr)]) -> Result<()> {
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
    fn time_fields(&self, plan: &Plan, time: TimeAttribute) -> Result<Vec<String>> {
        let (checked, at) = checked(plan, self.node)?;
        let declared = self.time.as_deref().filter(|_| time == TimeAttribute::Event);
        let fields = self.schema.fields().iter().map(|f| f.name.as_str()).chain(["_timestamp"]);
        let holds = |f: &&str| {
            declared == Some(f) || time_attribute(&checked.nodes, at, &col(*f)) == Some(time)
        };
        Ok(fields.filter(holds).map(str::to_owned).collect())
    }

    fn is_key(&self, field: &str) -> bool {
        self.schema.index(field).is_some_and(|i| i < self.schema.key_len())
    }

    fn is_append_only(&self, plan: &Plan) -> bool {
        !self.table
            || checked(plan, self.node).is_ok_and(|(checked, at)| is_final(&checked.nodes, at))
    }

    /// Final window results are never retracted, so an operator that needs a stream can read them.
    fn stream_if_finalized(&mut self, plan: &mut Plan) -> Result<()> {
        if self.table && self.is_append_only(plan) {
            self.push(plan, NodeOp::ToStream)?;
        }
        Ok(())
    }
}

/// What a SELECT inherits from the statement and the queries around it.
#[derive(Clone, Copy, Default)]
pub(super) struct Context {
    /// The number of queries around it.
    pub depth: usize,
    pub emit: Option<Emit>,
    pub ttl_ms: Option<i64>,
    /// The grace period of windows that specify none.
    pub grace_ms: Option<i64>,
    /// The statement is a CREATE TABLE.
    pub creates_table: bool,
    /// A view is only being checked. Its readers may limit its ranks.
    pub validates: bool,
}

/// One SELECT, with the relations of its FROM clause.
struct Block {
    q: Query,
    /// None for an UNNEST.
    inputs: Vec<Option<Relation>>,
    cx: Context,
}

impl Block {
    fn lower(&self, plan: &mut Plan) -> Result<Relation> {
        let (nodes, demands) = (plan.nodes.len(), RefCell::new(BTreeSet::new()));
        let nested = self.cx.depth > 0;
        if nested || !self.q.is_basic() || self.reads_query() {
            demands.borrow_mut().insert(Demand::StandardNames);
        }
        // Each repetition adds a demand, of which there is at most one per column and step.
        loop {
            let known = demands.borrow().len();
            let scope = Scope {
                columns: Vec::new(),
                places: &self.q.places,
                demands: &demands,
                nested,
                proctime: None,
            };
            let lowered = self.attempt(plan, scope);
            if demands.borrow().len() == known {
                return lowered;
            }
            plan.nodes.truncate(nodes);
        }
    }

    fn attempt(&self, plan: &mut Plan, mut scope: Scope<'_>) -> Result<Relation> {
        let (q, cx) = (&self.q, self.cx);
        let mut at = self.joined(plan, &mut scope)?;
        self.read_clock(plan, &mut at, &mut scope)?;
        if let Some(when) = &q.filter {
            let when = scope.resolve(when)?;
            at.push(plan, NodeOp::Filter { when }).map_err(|e| q.places.filter.annotate(&e))?;
        }
        let mut items = select::expand(q, &scope, &at.schema)?;
        let qualify = q.extensions().qualify.as_ref();
        let mut qualify =
            qualify.map(|(e, _)| scope.resolve_with_aliases(e, &items)).transpose()?;
        if q.is_aggregation() {
            at = aggregate::aggregate(plan, self, at, &scope, &mut items, &mut qualify)?;
        }
        let clause = q.extensions().qualify.as_ref().map(|(_, at)| *at).unwrap_or_default();
        if q.results().any(|e| calls(e, OVER)) {
            let position = select::position_of_call(q, OVER).unwrap_or(clause);
            at = over::lower(plan, at, &mut items, qualify, cx)
                .map_err(|e| position.annotate(&e))?;
            at.derived = true;
        } else if qualify.is_some() {
            return Err(clause.annotate(&Error::invalid_arg("QUALIFY needs a function with OVER")));
        }
        if q.emit == Some(Emit::Final) && !at.windowed {
            return Err(Error::invalid_arg(
                "EMIT FINAL needs a window: without one no result is ever final",
            ));
        }
        unnest::in_select_list(plan, q, &mut at, &mut items)?;
        select::project(plan, self, at, &scope, items)
    }

    /// Whether an input is a subquery, a view or the like.
    fn reads_query(&self) -> bool {
        self.inputs.iter().flatten().any(|input| input.columns.is_some())
    }

    /// The rows of FROM and its joins.
    fn joined(&self, plan: &mut Plan, scope: &mut Scope<'_>) -> Result<Relation> {
        let q = &self.q;
        let first = self.inputs[0].clone().expect("FROM does not begin with UNNEST");
        if first.global {
            return Err(Error::invalid_arg(format!(
                "{} is a global table: it can only be the right side of a join",
                q.from.name
            )));
        }
        let mut at = source::enter(plan, q.from.qualifier(), first, scope)?;
        for (nth, (join, (_, table))) in q.joins.iter().zip(q.tables().skip(1)).enumerate() {
            let clause = join_strategy::JoinClause { block: self, nth, join, table };
            at = match (&table.input, self.inputs[nth + 1].clone()) {
                (_, Some(right)) => join::join(plan, clause, at, right, scope),
                (Input::Unnest { lists, ordinality }, _) => {
                    unnest::in_from(plan, clause, (lists, *ordinality), at, scope)
                }
                _ => unreachable!("only UNNEST has no relation"),
            }
            .map_err(|e| q.places.joins.get(nth).copied().unwrap_or_default().annotate(&e))?;
        }
        Ok(at)
    }

    /// Adds a field with the wall clock, if the query calls PROCTIME() or now().
    fn read_clock(&self, plan: &mut Plan, at: &mut Relation, scope: &mut Scope<'_>) -> Result<()> {
        let q = &self.q;
        let keys = q.extensions().partition_by.iter().flat_map(|(keys, _)| keys);
        if !q.results().chain(&q.filter).chain(&q.group_by).chain(keys).any(|e| calls(e, PROCTIME))
        {
            return Ok(());
        }
        at.stream_if_finalized(plan)?;
        if at.table {
            let why = "the current time is not supported over a table, because an update could not \
                       retract the earlier row: read it in a query of a stream";
            let position = select::position_of_call(q, PROCTIME).unwrap_or(q.places.filter);
            return Err(position.annotate(&Error::invalid_arg(why)));
        }
        scope.proctime = Some(unique("_proctime".to_owned(), |n| at.schema.index(n).is_some()));
        at.push(plan, NodeOp::ProcessingTime { column: scope.proctime.clone() })
    }
}
