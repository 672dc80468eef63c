//! Lowers the items of FROM: names, views, subqueries and unions, each as a query of its own.
//!
//! A view or WITH query is lowered once per use, so each use can have its own EMIT and rank limit.

use super::{Block, Context, Relation, sets, synonyms, window};
use crate::expr::{Expr, col};
use crate::plan::{Emit, How, NodeOp, Plan};
use crate::sql::extensions::{
    Input, OVER, TableRef, arguments, calls, check_relation_count, conjunction, conjuncts, rewrite,
};
use crate::sql::window_call::WindowCall;
use crate::sql::{From, Item, Query, names};
use wellhead_base::{Error, Result};

/// The maximum nesting of subqueries, views and WITH queries. Lowering them is recursive.
const DEPTH_MAX: usize = 32;
/// The maximum number of joins in a SELECT. Planning time is cubic in it.
const JOINS_MAX: usize = 64;

/// The catalog, as a query sees it.
pub(in crate::sql) trait Names {
    /// The query of a view, or the one that adds a declaration's computed columns.
    fn definition(&self, name: &str) -> Result<Option<Query>>;
    /// The rows of a stream or table, without computed columns. None for a view.
    fn stored(&mut self, plan: &mut Plan, name: &str) -> Result<Option<Relation>>;
}

pub(in crate::sql) fn query(
    plan: &mut Plan,
    names: &mut dyn Names,
    q: &Query,
    cx: Context,
) -> Result<Relation> {
    Lowering { plan, names, relations: 0 }.query(q, cx, &[])
}

struct Lowering<'a> {
    plan: &'a mut Plan,
    names: &'a mut dyn Names,
    relations: usize,
}

impl Lowering<'_> {
    /// `bounds` are conditions that the reader applies to single columns of the result.
    fn query(&mut self, q: &Query, mut cx: Context, bounds: &[Expr]) -> Result<Relation> {
        if cx.depth > DEPTH_MAX {
            return Err(Error::invalid_arg(format!(
                "subqueries, views and WITH queries are nested more than {DEPTH_MAX} deep: compute \
                 a part with CREATE ... AS SELECT"
            )));
        }
        if let Some(at) = q.places.joins.get(JOINS_MAX) {
            return Err(at.annotate(&Error::invalid_arg(format!(
                "a SELECT can have at most {JOINS_MAX} joins: compute a part with CREATE ... AS"
            ))));
        }
        let (ttl, first_node) = (q.extensions().state_ttl_ms, self.plan.nodes.len());
        (cx.emit, cx.ttl_ms) = (q.emit.or(cx.emit), ttl.map(|(ms, _)| ms).or(cx.ttl_ms));
        let mut q = q.clone();
        let aliases = q.items.iter().filter_map(|item| match item {
            Item::Expr { expr, name } if cx.validates && is_ranking(expr) => name.as_ref(),
            _ => None,
        });
        let bounds: Vec<Expr> =
            aliases.map(|name| col(name).le(i32::MAX)).chain(bounds.to_vec()).collect();
        let passed_on = limit_ranks(&mut q, &bounds)?;
        let mut inputs = Vec::new();
        for (nth, (from, table)) in q.tables().enumerate() {
            // A window cannot read updates.
            let emit = if q.window.is_some() || table.window.is_some() {
                Some(Emit::Final)
            } else {
                cx.emit
            };
            let only_filters = q.joins.is_empty() && table.window.is_none() && !q.is_aggregation();
            let creates_table = cx.creates_table && only_filters;
            let inner = Context { depth: cx.depth + 1, emit, creates_table, ..cx };
            let input = self.input(from, table, inner, &bounds_of(&q, nth, &passed_on)?);
            inputs.push(input.map_err(|e| q.places.name(&from.name).annotate(&e))?);
        }
        let mut block = Block { q, inputs, cx };
        synonyms::resolve(&mut block)?;
        window::table_functions(self.plan, &mut block)?;
        let rows = block.lower(self.plan)?;
        let expires = |op: &NodeOp| {
            matches!(op, NodeOp::UnboundedJoin(_) | NodeOp::Rank(_) | NodeOp::Over(_))
        };
        if let Some((_, at)) = ttl
            && !self.plan.nodes[first_node..].iter().any(|n| expires(&n.op))
        {
            return Err(at.annotate(&Error::invalid_arg(
                "STATE TTL is not supported for this query: it applies to joins without time \
                 bounds, OVER and DISTINCT of a stream; bound an aggregate with a window",
            )));
        }
        Ok(rows)
    }

    fn input(
        &mut self,
        from: &From,
        table: &TableRef,
        cx: Context,
        bounds: &[Expr],
    ) -> Result<Option<Relation>> {
        self.relations += 1;
        check_relation_count(self.relations)?;
        let bounds = if table.columns.is_empty() && table.window.is_none() { bounds } else { &[] };
        let mut rows = match &table.input {
            Input::Unnest { .. } => return Ok(None),
            Input::Named => self.named(&from.name, cx, bounds)?,
            Input::Subquery(q) => self.query(q, cx, bounds)?,
            Input::UnionAll(queries) => {
                let cx = Context { creates_table: false, ..cx };
                let branches =
                    queries.iter().map(|q| self.query(q, cx, &[])).collect::<Result<_>>()?;
                sets::union_all(self.plan, queries, branches)?
            }
        };
        if !table.columns.is_empty() {
            let (fields, names) = (rows.columns(), &table.columns);
            if fields.len() != names.len() {
                return Err(Error::invalid_arg(format!(
                    "expected {} column(s) here, but there are {}",
                    names.len(),
                    fields.len()
                )));
            }
            rows.columns = Some(
                names.iter().cloned().zip(fields.into_iter().map(|(_, field)| field)).collect(),
            );
        }
        Ok(Some(rows))
    }

    fn named(&mut self, name: &str, cx: Context, bounds: &[Expr]) -> Result<Relation> {
        let stored = self.names.stored(self.plan, name)?;
        let Some(q) = self.names.definition(name)? else {
            return Ok(stored.expect("only a view has no stored rows"));
        };
        let is_view = stored.is_none();
        let rows = match stored {
            None => self.query(&q, cx, bounds),
            Some(_) => Block { q, inputs: vec![stored], cx }.lower(self.plan),
        };
        rows.map_err(|e| {
            let (why, at) = e.message().split_once(" (line ").unwrap_or((e.message(), ""));
            let at = at
                .strip_suffix(')')
                .filter(|_| is_view)
                .map(|at| format!("; at line {at} of the query of {name}"));
            Error::new(e.code, format!("in {name}: {why}{}", at.unwrap_or_default()))
        })
    }
}

/// The conditions that compare one column of the `nth` FROM item with constants. They reject
/// nulls, so applying them early does not change an outer join.
fn bounds_of(q: &Query, nth: usize, passed_on: &[Expr]) -> Result<Vec<Expr>> {
    let (from, table) = q.tables().nth(nth).expect("it is an item of FROM");
    let mut all: Vec<Expr> =
        q.filter.iter().flat_map(conjuncts).chain(passed_on).cloned().collect();
    if let Some(join) = nth.checked_sub(1).map(|j| &q.joins[j]).filter(|j| j.how != How::Outer) {
        all.extend(
            join.on.iter().map(|(a, b)| a.clone().eq(b.clone())).chain(table.residual.clone()),
        );
    }
    let is_bound = |e: &&Expr| {
        let args =
            ["<", "<=", "=", ">", ">=", "between", "in"].iter().find_map(|f| arguments(e, f));
        let mut variables = args.into_iter().flatten().filter(|a| !matches!(a, Expr::Lit(_)));
        matches!((variables.next(), variables.next()), (Some(Expr::Col(_)), None))
    };
    let prefix = format!("{}.", from.qualifier());
    all.iter()
        .filter(is_bound)
        .map(|e| substitute(e, |c| col(c.strip_prefix(&prefix).unwrap_or(c))))
        .collect()
}

/// Turns the reader's `WHERE rn <= 3` into QUALIFY, which makes a ranking a Top-N. Returns the
/// bounds of columns that the query only copies from its input.
fn limit_ranks(q: &mut Query, bounds: &[Expr]) -> Result<Vec<Expr>> {
    let names = q.items.iter().map(|item| match item {
        Item::Expr { name: Some(name), .. } => name.as_str(),
        Item::Expr { expr: Expr::Col(c), .. } => c.rsplit('.').next().unwrap_or(c),
        _ => "",
    });
    let copies = !q.is_aggregation() && !q.results().any(|e| calls(e, OVER));
    let (mut limits, mut passed_on) = (Vec::new(), Vec::new());
    for bound in bounds {
        let name = bound.columns().pop_first().unwrap_or_default();
        match names::find(name, names.clone()).map(|i| &q.items[i]) {
            Some(Item::Expr { expr, .. }) if is_ranking(expr) => {
                limits.push(substitute(bound, |_| expr.clone())?);
            }
            Some(Item::Expr { expr: expr @ Expr::Col(_), .. }) if copies => {
                passed_on.push(substitute(bound, |_| expr.clone())?);
            }
            None if copies
                && !name.contains('.')
                && q.joins.is_empty()
                && q.items.iter().any(|i| matches!(i, Item::All(_))) =>
            {
                passed_on.push(bound.clone());
            }
            _ => {}
        }
    }
    let (written, at) = q.places.extensions.qualify.take().unzip();
    limits.extend(written);
    q.places.extensions.qualify = conjunction(limits).map(|e| (e, at.unwrap_or_default()));
    Ok(passed_on)
}

fn substitute(e: &Expr, column: impl Fn(&str) -> Expr) -> Result<Expr> {
    rewrite(e, &mut |e| Ok(if let Expr::Col(name) = e { Some(column(name)) } else { None }))
}

fn is_ranking(e: &Expr) -> bool {
    let ranks = |call: &WindowCall| matches!(&*call.function, "row_number" | "rank" | "dense_rank");
    arguments(e, OVER).is_some() && WindowCall::all_in(e).first().is_some_and(ranks)
}
