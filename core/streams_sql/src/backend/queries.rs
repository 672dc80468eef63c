//! Walks the tree of queries, and plans the inputs of each before the query itself.

use super::block::{Block, Input};
use super::relation::{checked, unique};
use super::{Context, NO_INPUT, Relation, output, sets, window};
use crate::expr::Expr;
use crate::plan::{Emit, NodeOp, Plan, ROW_ID};
use crate::{Catalog, Kind};
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::plan::{
    Body, BoundQuery, Distinct, FromItem, JoinKind, Query, Select, SetOperator, Source,
};
use wellhead_sql::rules::{self, SUBQUERY};

/// The maximum number of joins in a SELECT. Planning time is cubic in it.
const JOINS_MAX: usize = 64;
/// The maximum number of FROM items, including those that the rules add.
const INPUTS_MAX: usize = 500;

/// Adds the query's nodes to the plan. On error, the plan and the catalog are unchanged.
pub(super) fn plan_query(
    plan: &mut Plan,
    catalog: &mut Catalog,
    bound: &BoundQuery,
    cx: Context,
) -> Result<Relation> {
    let mut planned = on_copies(plan, catalog, bound, cx)?;
    if cx.target == Some(Kind::Table)
        && planned.2.is_key(ROW_ID)
        && let Some(keyed) = rules::with_result_key(bound)
    {
        planned = on_copies(plan, catalog, &keyed, cx).unwrap_or(planned);
    }

    let mut rows;
    (*plan, *catalog, rows) = planned;
    rows.listed = Some(rows.columns().into_iter().map(|(_, field)| field).collect());
    Ok(rows)
}

fn on_copies(
    plan: &Plan,
    catalog: &Catalog,
    written: &BoundQuery,
    cx: Context,
) -> Result<(Plan, Catalog, Relation)> {
    let (mut plan, mut catalog, mut bound) = (plan.clone(), catalog.clone(), written.clone());
    rules::continuous(&mut bound)?;
    let mut planner =
        QueryPlanner { plan: &mut plan, catalog: &mut catalog, bound: &bound, inputs: 0 };
    let rows = planner.query(&bound.query, cx)?;

    let sorts = !written.query.order_by.is_empty()
        && written.query.limit.is_none()
        && !matches!(&written.query.body, Body::Select(s) if matches!(s.distinct, Distinct::On(_)));
    if sorts && !rows.table && !cx.nested && cx.target.is_none() {
        return Err(written.query.limit_position.annotate(&Error::sql(
            SqlState::FeatureNotSupported,
            "ORDER BY is not supported in a continuous query whose result is a stream: add LIMIT \
             for a Top-N, or sort in a query without EMIT",
        )));
    }
    checked(&plan, rows.node)?;
    Ok((plan, catalog, rows))
}

struct QueryPlanner<'a> {
    plan: &'a mut Plan,
    catalog: &'a mut Catalog,
    bound: &'a BoundQuery,
    inputs: usize,
}

impl<'a> QueryPlanner<'a> {
    fn query(&mut self, q: &Query, mut cx: Context) -> Result<Relation> {
        let (emit, first_node) = (q.emit.map(Emit::from), self.plan.nodes.len());
        (cx.emit, cx.ttl_ms) = (emit.or(cx.emit), q.state_ttl_ms.map(|(ms, _)| ms).or(cx.ttl_ms));
        let rows = match &q.body {
            Body::Select(select) => self.select(select, cx)?,
            Body::Values(rows) => self.values(q, rows).map_err(|e| q.position.annotate(&e))?,
            Body::SetOperation(set) if set.operator == SetOperator::Union => {
                let cx = Context { nested: true, combined: true, ..cx };
                let branches = set.inputs.iter().map(|(input, _)| self.query(input, cx));
                let (branches, names) = (branches.collect::<Result<_>>()?, self.names(q));
                sets::union_all(self.plan, set, &names, branches)?
            }
            Body::SetOperation(_) => {
                return Err(q.position.annotate(&one_off_only("WITH RECURSIVE")));
            }
        };
        if emit == Some(Emit::Final) && !rows.windowed {
            return Err(Error::invalid_arg(
                "EMIT FINAL needs a window of a stream: without one no result is ever final",
            ));
        }
        let expires = |op: &NodeOp| {
            matches!(op, NodeOp::UnboundedJoin(_) | NodeOp::Rank(_) | NodeOp::Over(_))
        };
        if let Some((_, at)) = q.state_ttl_ms
            && !self.plan.nodes[first_node..].iter().any(|n| expires(&n.op))
        {
            return Err(at.annotate(&Error::sql(
                SqlState::FeatureNotSupported,
                "STATE TTL is not supported for this query: it applies to joins without time \
                 bounds, OVER and DISTINCT of a stream; bound an aggregate with a window",
            )));
        }
        Ok(rows)
    }

    fn select(&mut self, select: &Select, cx: Context) -> Result<Relation> {
        if let Some(join) = select.joins.get(JOINS_MAX) {
            return Err(join.right.position.annotate(&Error::sql(
                SqlState::StatementTooComplex,
                format!(
                    "a SELECT can have at most {JOINS_MAX} joins: compute a part with CREATE ... AS"
                ),
            )));
        }
        let has_window = select.group_by.as_ref().is_some_and(|group_by| group_by.window.is_some());
        let combined = cx.combined || !select.joins.is_empty() || select.group_by.is_some();
        let mut inputs: Vec<Input> = Vec::new();
        for (nth, item) in select.inputs().enumerate() {
            // A window cannot read updates.
            let emit =
                if has_window || item.window.is_some() { Some(Emit::Final) } else { cx.emit };
            let inner =
                Context { nested: true, combined: combined || item.window.is_some(), emit, ..cx };
            let joins_stream = matches!(inputs.first(), Some(Input::Rows(rows)) if !rows.table)
                && select.joins[nth - 1].kind == JoinKind::Inner
                && select.joins[nth - 1].nearest.is_none()
                && !cx.creates_table();
            let input = self.input(item, inner, joins_stream);
            inputs.push(input.map_err(|e| item.position.annotate(&e))?);
        }
        let mut block = Block { select, bound: self.bound, inputs, cx, grouped_window: None };
        window::table_functions(self.plan, &mut block)?;
        block.plan(self.plan)
    }

    fn input(&mut self, item: &FromItem, cx: Context, joins_stream: bool) -> Result<Input> {
        self.inputs += 1;
        if self.inputs > INPUTS_MAX {
            return Err(Error::sql(
                SqlState::StatementTooComplex,
                format!(
                    "with its subqueries and grouping sets as joins and unions, the query has more \
                 than {INPUTS_MAX} inputs: compute a part with CREATE ... AS SELECT"
                ),
            ));
        }

        let mut rows = match &item.source {
            Source::Scan(scan) if scan.as_of.is_some() && !cx.describes => {
                return Err(Error::sql(
                    SqlState::FeatureNotSupported,
                    "FOR SYSTEM_TIME AS OF a constant is not supported in a continuous query: use \
                     a SELECT without EMIT, or a temporal join, as in FROM orders o JOIN rates FOR \
                     SYSTEM_TIME AS OF o.time r ON ...",
                ));
            }
            Source::Scan(scan) => {
                let mut rows = self.catalog.relation(self.plan, &scan.name)?;
                // The source of a CSV result also has copies of its key.
                if rows.outputs.len() != item.columns.len() {
                    let name = |id: &_| Some(self.bound.columns[*id].name.clone());
                    rows.outputs = item.columns.iter().map(name).collect();
                }
                rows
            }
            Source::Query(q) => match &q.body {
                // This needs no state, and the result stays a stream.
                Body::Values(rows) if joins_stream && item.window.is_none() => {
                    return Ok(Input::constants(rows));
                }
                _ => self.query(q, cx)?,
            },
            Source::Definition { name, is_view, query } => self
                .query(query, cx)
                .map_err(|e| wellhead_sql::in_definition(name, *is_view, &e))?,
            Source::Unnest { lists, .. } => return Ok(Input::Lists(lists.clone())),
            Source::WorkTable(_) => return Err(one_off_only("WITH RECURSIVE")),
        };

        // A change of a subquery has to revise the results of earlier rows, which no lookup does.
        let is_subquery = item.qualifier.starts_with(SUBQUERY);
        rows.derived |= cx.bounded || is_subquery;
        let is_constant =
            matches!(&item.source, Source::Query(q) if matches!(q.body, Body::Values(_)));
        if cx.ttl_ms.is_some() && rows.table && (is_subquery || is_constant) {
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                "STATE TTL is not supported with VALUES or with a subquery whose value changes, \
                 because that value would expire: write TTL on each join",
            ));
        }
        Ok(Input::Rows(rows))
    }

    fn values(&mut self, q: &Query, rows: &[Vec<Expr>]) -> Result<Relation> {
        let placeholder = self.catalog.contains(NO_INPUT).then_some(NO_INPUT);
        let anchor = self.any_source(&self.bound.query).or(placeholder).ok_or_else(|| {
            Error::invalid_arg("expected FROM: a continuous query reads a stream or table")
        })?;
        let (anchor, names) = (self.catalog.relation(self.plan, anchor)?.node, self.names(q));
        let column = |i: usize| rows.iter().map(|row| row[i].clone()).collect();
        let columns = names.iter().cloned().zip((0..).map(column).take(names.len())).collect();
        let node = self.plan.push_values(anchor, columns);
        let rows = Relation::stream(node, output(self.plan, node)?.0);
        Ok(Relation { table: true, derived: true, ..rows }.with_columns(&names))
    }

    /// A partitioned stream or table that the query reads.
    fn any_source(&self, q: &'a Query) -> Option<&'a str> {
        match &q.body {
            Body::Values(_) => None,
            Body::SetOperation(set) => set.inputs.iter().find_map(|(q, _)| self.any_source(q)),
            Body::Select(select) => select.inputs().find_map(|item| match &item.source {
                Source::Query(query) | Source::Definition { query, .. } => self.any_source(query),
                Source::Scan(scan) => (self.catalog.find(&scan.name).ok()?.1 != Kind::GlobalTable)
                    .then_some(&*scan.name),
                _ => None,
            }),
        }
    }

    fn names(&self, q: &Query) -> Vec<String> {
        let mut names: Vec<String> = Vec::new();
        for id in &q.output {
            let name = self.bound.columns[*id].name.clone();
            names.push(unique(name, |n| names.iter().any(|other| other == n)));
        }
        names
    }
}

fn one_off_only(what: &str) -> Error {
    Error::sql(
        SqlState::FeatureNotSupported,
        format!(
            "{what} is not supported in a continuous query: use joins, or a SELECT that runs once"
        ),
    )
}
