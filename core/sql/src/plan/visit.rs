//! Traversals of plans.

use super::{
    AggregateCall, Body, FromItem, Query, Select, Source, SubqueryKind, WindowCall, WindowFunction,
};
use wellhead_base::Result;
use wellhead_expr::expr::Expr;

impl Query {
    /// The queries directly inside it.
    pub fn children_mut(&mut self) -> Vec<&mut Query> {
        match &mut self.body {
            Body::Select(select) => {
                let items = select.from.iter_mut();
                let items = items.chain(select.joins.iter_mut().map(|join| &mut join.right));
                let inputs = items.filter_map(|item| match &mut item.source {
                    Source::Query(query) | Source::Definition { query, .. } => Some(&mut **query),
                    _ => None,
                });
                inputs.chain(select.subqueries.iter_mut().map(|s| &mut s.query)).collect()
            }
            Body::SetOperation(set) => set.inputs.iter_mut().map(|(query, _)| query).collect(),
            Body::Values(_) => Vec::new(),
        }
    }

    /// Visits its items of FROM, and those of all queries inside it.
    pub fn visit_inputs(
        &mut self,
        visit: &mut dyn FnMut(&mut FromItem) -> Result<()>,
    ) -> Result<()> {
        if let Body::Select(select) = &mut self.body {
            let joined = select.joins.iter_mut().map(|join| &mut join.right);
            select.from.iter_mut().chain(joined).try_for_each(&mut *visit)?;
        }
        self.children_mut().into_iter().try_for_each(|child| child.visit_inputs(visit))
    }

    /// Visits its expressions, and those of all queries inside it.
    pub fn visit_expressions(&mut self, visit: &mut dyn FnMut(&mut Expr)) {
        let mut own = match &mut self.body {
            Body::Select(select) => select.expressions_mut(),
            Body::SetOperation(set) => set.inputs.iter_mut().flat_map(|(_, row)| row).collect(),
            Body::Values(rows) => rows.iter_mut().flatten().collect(),
        };
        own.extend(self.order_by.iter_mut().map(|key| &mut key.expr));
        own.into_iter().for_each(&mut *visit);
        self.children_mut().into_iter().for_each(|child| child.visit_expressions(visit));
    }
}

impl Select {
    /// The items of FROM, in order.
    pub fn inputs(&self) -> impl Iterator<Item = &FromItem> {
        self.from.iter().chain(self.joins.iter().map(|join| &join.right))
    }

    /// Its own expressions, without those of the queries inside it.
    pub fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        let mut all: Vec<_> = self.from.iter_mut().flat_map(FromItem::expressions_mut).collect();
        for join in &mut self.joins {
            all.extend(join.right.expressions_mut());
            all.extend(join.on.iter_mut().chain(&mut join.nearest).chain(&mut join.as_of));
        }
        let conditions = [&mut self.filter, &mut self.having, &mut self.qualify];
        all.extend(conditions.into_iter().flatten().map(|condition| &mut condition.expr));
        if let Some(group_by) = &mut self.group_by {
            all.extend(group_by.keys.iter_mut().map(|key| &mut key.expr));
            all.extend(group_by.window.iter_mut().flat_map(|window| &mut window.time));
            all.extend(group_by.aggregates.iter_mut().flat_map(|a| a.call.expressions_mut()));
        }
        all.extend(self.windows.iter_mut().flat_map(WindowCall::expressions_mut));
        all.extend(self.unnests.iter_mut().map(|unnest| &mut unnest.list));
        all.extend(self.items.iter_mut().map(|item| &mut item.expr));
        all.extend(self.partition_by.iter_mut().flat_map(|(keys, _)| keys));
        for subquery in &mut self.subqueries {
            if let SubqueryKind::Any(comparisons) = &mut subquery.kind {
                all.extend(comparisons);
            }
        }
        all
    }
}

impl FromItem {
    fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        match &mut self.source {
            Source::Scan(scan) => scan.as_of.iter_mut().collect(),
            Source::Unnest { lists, .. } => lists.iter_mut().collect(),
            _ => Vec::new(),
        }
    }
}

impl AggregateCall {
    pub fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        let keys = self.order_by.iter_mut().map(|key| &mut key.expr);
        self.args.iter_mut().chain(keys).chain(&mut self.filter).collect()
    }
}

impl WindowCall {
    pub fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        let mut all = match &mut self.function {
            WindowFunction::Lag { value, default, .. } => {
                std::iter::once(value).chain(default).collect()
            }
            WindowFunction::NthValue { value, .. } => vec![value],
            WindowFunction::Aggregate(call) => call.expressions_mut(),
            _ => Vec::new(),
        };
        all.extend(&mut self.partition_by);
        all.extend(self.order_by.iter_mut().map(|key| &mut key.expr));
        all
    }
}
