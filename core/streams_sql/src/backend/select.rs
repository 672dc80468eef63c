//! Plans one SELECT, in the order FROM, JOIN, WHERE, GROUP BY, HAVING, OVER, the select list,
//! DISTINCT, PARTITION BY.

use super::block::{Block, Input, Results};
use super::join_strategy::JoinClause;
use super::relation::unique;
use super::scope::Scope;
use super::window_functions;
use super::{Items, Relation, aggregate, clock, join, over, project, source, unnest};
use crate::plan::{NodeOp, Plan};
use std::cell::RefCell;
use std::collections::BTreeSet;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::plan::{ColumnId, Join, Located, Naming, Select, conjunction, conjuncts};

impl Block<'_> {
    pub fn plan(&self, plan: &mut Plan) -> Result<Relation> {
        let (nodes, demands) = (plan.nodes.len(), RefCell::new(BTreeSet::new()));
        // Each repetition adds a demand, of which there is at most one per column and step.
        loop {
            let known = demands.borrow().len();
            let planned = self.attempt(plan, Scope::new(&self.bound.columns, &demands));
            if demands.borrow().len() == known {
                return planned;
            }
            plan.nodes.truncate(nodes);
        }
    }

    fn attempt(&self, plan: &mut Plan, mut scope: Scope<'_>) -> Result<Relation> {
        let (select, mut filter) = (self.select, self.select.filter.clone());
        let mut at = self.joined(plan, &mut scope, &mut filter)?;
        self.read_clock(plan, &mut at, &mut scope)?;
        if let Some(Located { expr, position }) = &filter {
            let when = scope.resolve(expr)?;
            if clock::is_followed(&when) {
                scope.live = self.live_columns(select.joins.len(), None);
                scope.prune(plan, &mut at, &scope.all(), std::slice::from_ref(&when))?;
            }
            clock::filter(plan, &mut at, when).map_err(|e| position.annotate(&e))?;
        }
        aggregate::define(self, &mut scope)?;
        let windows = window_functions::define(select, &mut scope)?;
        let unnests = unnest::define(select, &mut scope)?;
        let items = select_list(select, &scope)?;
        let qualify = select.qualify.as_ref().map(|e| scope.resolve(&e.expr)).transpose()?;
        let mut results = Results { items, qualify, windows, unnests };
        if let Some(group_by) = &select.group_by {
            at = aggregate::aggregate(plan, self, group_by, at, &mut scope, &mut results)?;
        }
        if let Some(first) = select.windows.first() {
            at = over::plan(plan, at, &mut results, self.cx)
                .map_err(|e| first.position.annotate(&e))?;
        }
        if let Some(when) = results.qualify.take() {
            at.push(plan, NodeOp::Filter { when })?;
        }
        unnest::in_select_list(plan, self, &mut at, &mut results)?;
        at = project::project(plan, self, at, &scope, results.items)?;
        let columns = at.columns();
        at.outputs = (0..select.items.len()).map(|i| Some(columns[i].1.clone())).collect();
        Ok(at)
    }

    /// The rows of FROM and its joins. Removes the conjuncts of `filter` that it applies.
    fn joined(
        &self,
        plan: &mut Plan,
        scope: &mut Scope<'_>,
        filter: &mut Option<Located>,
    ) -> Result<Relation> {
        let (Some(first), Input::Rows(rows)) = (&self.select.from, &self.inputs[0]) else {
            unreachable!("the rules give every block a first input");
        };
        if rows.global {
            return Err(first.position.annotate(&Error::invalid_arg(format!(
                "{} is a global table: it can only be the right side of a join",
                first.qualifier
            ))));
        }
        scope.live = self.live_columns(0, filter.as_ref());
        let mut at = source::enter(plan, first, rows.clone(), scope)?;
        for (nth, join) in self.select.joins.iter().enumerate() {
            if !self.pads_left_side(nth)
                && let Some(Located { expr, position }) = filter.take()
            {
                let mut rest: Vec<_> = conjuncts(&expr).into_iter().cloned().collect();
                // A lookup or an interval join needs a stream, which a clock filter does not emit.
                let needs_stream = self.select.joins[nth..].iter().any(is_timed);
                let later: Vec<_> =
                    rest.extract_if(.., |e| needs_stream && clock::is_followed(e)).collect();
                scope.filter(plan, &mut at, &scope.all(), &mut rest)?;
                *filter =
                    conjunction([rest, later].concat()).map(|expr| Located { expr, position });
            }
            scope.live = self.live_columns(nth + 1, filter.as_ref());
            let clause = JoinClause { block: self, nth, join, filter: filter.as_ref() };
            at = match &self.inputs[nth + 1] {
                Input::Rows(right) => join::join(plan, clause, at, right.clone(), scope),
                Input::Lists(lists) => unnest::in_from(plan, clause, lists, at, scope),
            }
            .map_err(|e| join.right.position.annotate(&e))?;
        }
        Ok(at)
    }

    /// The columns that are read after some joins.
    fn live_columns(&self, joins: usize, filter: Option<&Located>) -> Vec<ColumnId> {
        let mut rest = Select { filter: filter.cloned(), ..self.select.clone() };
        rest.joins.drain(..joins);
        let read = rest.expressions_mut().into_iter().flat_map(|e| ColumnId::all_in(e));
        read.chain(self.grouped_window.map(|window| window.time)).collect()
    }

    /// Adds a field with the wall clock, if the query calls PROCTIME() or now().
    fn read_clock(&self, plan: &mut Plan, at: &mut Relation, scope: &mut Scope<'_>) -> Result<()> {
        let mut rest = Select { joins: Vec::new(), ..self.select.clone() };
        rest.group_by.iter_mut().for_each(|group_by| group_by.window = None);
        if !rest.expressions_mut().into_iter().any(|e| clock::is_sampled(e)) {
            return Ok(());
        }
        at.stream_if_finalized(plan)?;
        if at.table {
            let why = "the current time is not supported over a table, because an update could not \
                       retract the earlier row: read it in a query of a stream";
            let item = rest.items.iter().find(|item| clock::is_sampled(&item.expr));
            let position = item.map(|item| item.position).or(rest.filter.map(|e| e.position));
            return Err(position
                .unwrap_or(rest.position)
                .annotate(&Error::sql(SqlState::FeatureNotSupported, why)));
        }
        scope.proctime = Some(at.unused("_proctime"));
        at.push(plan, NodeOp::ProcessingTime { column: scope.proctime.clone() })
    }
}

/// The value of each item, under a unique name.
fn select_list(select: &Select, scope: &Scope<'_>) -> Result<Items> {
    // Record the demands of all items at once, since each round plans the joins again.
    for item in select.items.iter().filter(|item| !matches!(item.naming, Naming::Wildcard(_))) {
        let _ = scope.resolve(&item.expr);
    }

    let mut items = Items::new();
    for item in &select.items {
        let is_taken = |name: &str| items.iter().any(|(other, _)| other == name);
        let name = unique(scope.declared[item.id].name.clone(), is_taken);
        items.push((name, scope.resolve(&item.expr)?));
    }
    Ok(items)
}

fn is_timed(join: &Join) -> bool {
    join.as_of.is_some() || join.within.is_some() || join.grace_ms.is_some()
}
