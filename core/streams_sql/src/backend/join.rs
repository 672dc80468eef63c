//! Plans JOIN: re-keys the sides, joins them, and binds both sides' columns to the result.

use super::join_strategy::{JoinClause, JoinPlanner, Side, Strategy, key_of};
use super::relation::{unchanged, unique};
use super::scope::{Binding, Column, Scope, Step, try_rewrite, without_coalesce};
use super::source::{self, ORIGIN_COLUMNS};
use super::{Relation, clock, output};
use crate::expr::{Expr, call, col};
use crate::plan::{HAS_SIDE, How, Join, JoinRules, Matches, NodeId, NodeOp, Plan, UnboundedJoin};
use crate::types::Schema;
use wellhead_base::Result;
use wellhead_sql::plan::{ColumnId, JoinKind, conjunction};

pub(super) fn join(
    plan: &mut Plan,
    clause: JoinClause<'_>,
    left: Relation,
    right: Relation,
    scope: &mut Scope<'_>,
) -> Result<Relation> {
    let JoinClause { nth, join, .. } = clause;
    let (name, how) = (&join.right.qualifier, clause.how());
    let left = Side { rows: left, columns: scope.all() };
    let rows = source::enter(plan, &join.right, right, scope)?;
    let right = Side { rows, columns: left.columns.end..scope.columns.len() };
    let mut planner = JoinPlanner { clause, left, right, keys: Vec::new(), residual: Vec::new() };
    let (strategy, grace_ms) = (planner.choose(plan, scope)?, planner.grace_ms());
    let null_safe = (0..planner.keys.len()).filter(|i| planner.keys[*i].null_safe).collect();
    let rules = JoinRules { null_safe, matches: planner.matches(plan, scope)? };
    planner.prune(plan, strategy, &rules.matches, scope)?;
    let JoinPlanner { mut left, mut right, keys, residual, .. } = planner;
    let (mut lookup, rights): (Vec<Expr>, Vec<Expr>) =
        keys.into_iter().map(|k| (k.left, k.right)).unzip();
    if left.rows.table && how == How::Outer {
        lookup = lookup.iter().map(|e| without_coalesce(e).clone()).collect();
    }
    let keeps_key = matches!(strategy, Strategy::Lookup { .. })
        && (right.rows.global || (left.rows.table && key_of(&left.rows.schema) != lookup));
    if !keeps_key {
        left.rekey(plan, &lookup, &rights, nth, scope)?;
        lookup = key_of(&left.rows.schema);
    }
    right.rekey(plan, &rights, &rights, nth, scope)?;
    let (on, prefix) = (keeps_key.then(|| lookup.clone()), format!("{name}_"));
    let op = match strategy {
        Strategy::Lookup { grace_ms } => {
            NodeOp::Join(Join { how, on, before_ms: 0, after_ms: 0, grace_ms, prefix })
        }
        Strategy::Interval { before_ms, after_ms } => {
            NodeOp::Join(Join { how, on, before_ms, after_ms, grace_ms: Some(grace_ms), prefix })
        }
        Strategy::Unbounded { ttl_ms } => {
            NodeOp::UnboundedJoin(UnboundedJoin { how, condition: None, ttl_ms, grace_ms, prefix })
        }
    };
    let inputs = [left.rows.node, right.rows.node];
    let node = match op {
        NodeOp::UnboundedJoin(op) => plan.push_join(op, rules, inputs),
        op if join.as_of.is_some() && strategy == (Strategy::Lookup { grace_ms: None }) => {
            plan.push_proctime(op, inputs.into())
        }
        op => plan.push_standard(op, inputs.into()),
    };
    let mut at = result(plan, node, strategy, [&left, &right], scope)?;

    let schema = at.schema.clone();
    let mut joined = Joined {
        scope,
        left: &left,
        right: &right,
        lookup: &lookup,
        schema: &schema,
        how,
        nth,
        has_right: col(HAS_SIDE[1]),
        computed: vec![],
    };
    let mut filter = conjunction(residual).map(|e| joined.resolve(&e)).transpose()?;
    let mut values = unchanged(schema.value_fields());
    if let NodeOp::UnboundedJoin(op) = &mut plan.nodes[at.node].op {
        // The condition of an inner join may as well follow it.
        op.condition = filter.take_if(|e| how != How::Inner || !clock::is_followed(e));
        output(plan, at.node)?;
    } else if let Some(condition) = filter.take_if(|_| how == How::Left) {
        // A lookup has at most one match. If that fails the condition, the row is unmatched.
        joined.has_right = call("coalesce", [col(HAS_SIDE[1]).and(condition), false.into()]);
        for (_, value) in &mut values[left.rows.schema.value_fields().len()..] {
            *value = if_present(&joined.has_right, value);
        }
    }
    if matches!(join.kind, JoinKind::Right | JoinKind::Semi | JoinKind::Anti) {
        let matched = unique(format!("_matched{nth}"), |n| schema.index(n).is_some());
        filter =
            Some(if join.kind == JoinKind::Anti { col(&matched).not() } else { col(&matched) });
        values.push((matched, joined.has_right.clone()));
    }
    values.extend(joined.bind());
    if values != unchanged(schema.value_fields()) {
        at.push(plan, NodeOp::Select { columns: values, keep: false })?;
    }
    if let Some(when) = filter {
        clock::filter(plan, &mut at, when)?;
    }
    Ok(at)
}

impl JoinPlanner<'_> {
    /// Drops the fields that the join need not store or repartition.
    fn prune(
        &mut self,
        plan: &mut Plan,
        strategy: Strategy,
        matches: &Matches,
        scope: &mut Scope<'_>,
    ) -> Result<()> {
        scope.live.extend(self.residual.iter().flat_map(ColumnId::all_in));
        let mut read: (Vec<_>, Vec<_>) =
            self.keys.iter().map(|k| (k.left.clone(), k.right.clone())).unzip();
        if let Matches::AsOf { left, right, .. } = matches {
            read.extend([(col(left), col(right))]);
        }
        scope.prune(plan, &mut self.left.rows, &self.left.columns, &read.0)?;
        if matches!(strategy, Strategy::Lookup { .. }) {
            // A projection of the table would be a second store.
            return Ok(());
        }
        scope.prune(plan, &mut self.right.rows, &self.right.columns, &read.1)
    }
}

/// Notes which times and metadata the operator's rows keep.
fn result(
    plan: &mut Plan,
    node: NodeId,
    strategy: Strategy,
    [left, right]: [&Side; 2],
    scope: &mut Scope<'_>,
) -> Result<Relation> {
    let (l, r) = (&left.rows, &right.rows);
    let (schema, table) = output(plan, node)?;
    if !source::has_origin(plan, node)? {
        for name in ORIGIN_COLUMNS {
            for column in scope.held_by(name, &left.columns) {
                if scope.columns[column].metadata {
                    scope.columns[column].binding = Binding::Dropped(Step::Source);
                }
            }
        }
    }

    // A joined row has the later of the two times. At least 1 ms, since a side may be missing.
    let lags_ms = match strategy {
        Strategy::Lookup { .. } => [Some(0), None],
        Strategy::Interval { before_ms, after_ms } => {
            [Some(after_ms.max(1)), Some(before_ms.max(1))]
        }
        Strategy::Unbounded { .. } => [Some(i64::MAX); 2],
    };
    for (side, added) in [left, right].into_iter().zip(lags_ms) {
        for column in &mut scope.columns[side.columns.clone()] {
            column.time_lag_ms = column.time_lag_ms.zip(added).map(|(a, b)| a.saturating_add(b));
        }
    }

    let lookup = matches!(strategy, Strategy::Lookup { .. });
    Ok(Relation {
        table,
        time: l.time.clone().filter(|_| lookup),
        grace_ms: l.grace_ms.max(r.grace_ms),
        derived: l.derived || r.derived || !lookup,
        windowed: l.windowed || r.windowed,
        ..Relation::stream(node, schema)
    })
}

impl Side {
    /// Makes `by` the key. A column keeps its name, and an expression takes the right one's.
    fn rekey(
        &mut self,
        plan: &mut Plan,
        by: &[Expr],
        rights: &[Expr],
        nth: usize,
        scope: &mut Scope<'_>,
    ) -> Result<()> {
        let Relation { node, schema, .. } = &mut self.rows;
        if key_of(schema) == by {
            return Ok(());
        }
        let mut key: Vec<(String, Expr)> = Vec::new();
        for (i, e) in by.iter().enumerate() {
            let name = match (e, &rights[i]) {
                (Expr::Col(name), _) | (_, Expr::Col(name)) => name.clone(),
                _ => format!("on{i}"),
            };
            key.push((unique(name, |n| key.iter().any(|(k, _)| k == n)), e.clone()));
        }
        let mut copies = Vec::new();
        for (i, field) in schema.fields().iter().enumerate() {
            let replacement = key.iter().find(|(name, _)| *name == field.name);
            if replacement.map_or(i < schema.key_len(), |(_, e)| *e != col(&field.name)) {
                for column in scope.held_by(&field.name, &self.columns) {
                    let copy = scope.drop_or_keep(column, Step::Rekey(nth), schema);
                    copies.extend(copy.map(|copy| (copy, col(&field.name))));
                }
            }
        }
        if !copies.is_empty() {
            *node = plan.push_standard(NodeOp::Select { columns: copies, keep: true }, vec![*node]);
        }
        *node = plan.push_standard(NodeOp::SelectKey { columns: key }, vec![*node]);
        *schema = output(plan, *node)?.0;
        Ok(())
    }
}

/// Binds the scope's columns to a join's result: the left fields, then the right value fields.
struct Joined<'j, 'a> {
    scope: &'j mut Scope<'a>,
    left: &'j Side,
    right: &'j Side,
    /// The value of the right key.
    lookup: &'j [Expr],
    /// Whether a row has a right side.
    has_right: Expr,
    schema: &'j Schema,
    how: How,
    nth: usize,
    computed: Vec<(String, Expr)>,
}

impl Joined<'_, '_> {
    /// The value of a right field in a row that has a right side.
    fn right_value(&self, field: &str) -> Expr {
        let right = &self.right.rows.schema;
        let at = right.index(field).expect("a bound column has a field");
        self.lookup.get(at).cloned().unwrap_or_else(|| {
            col(&self.schema.fields()[self.schema.len() + at - right.len()].name)
        })
    }

    /// Resolves a condition over a pair of rows with equal keys.
    fn resolve(&self, e: &Expr) -> Result<Expr> {
        try_rewrite(e, &mut |e| {
            let Some(column) = self.scope.column_of(e) else { return Ok(None) };
            Ok(Some(match self.scope.read(column)? {
                Expr::Col(field) if self.right.columns.contains(&column) => {
                    self.right_value(&field)
                }
                value => value,
            }))
        })
    }

    /// Returns the fields to compute after the join.
    fn bind(mut self) -> Vec<(String, Expr)> {
        let (left, right) = (&self.left.rows.schema, self.right);
        for index in right.columns.clone() {
            let column = &mut self.scope.columns[index];
            let collides = left.index(&column.name).is_some();
            if collides {
                column.label = format!("{}_{}", column.stream, column.name);
            }
            let Binding::Field(field) = column.binding.clone() else { continue };
            match self.right_value(&field) {
                Expr::Col(value) if !right.rows.is_key(&field) => {
                    self.scope.columns[index].binding = Binding::Field(value);
                }
                value => self.right_key(index, &value),
            }
        }
        if self.how == How::Outer {
            for field in left.key_fields() {
                for column in self.scope.held_by(&field.name, &self.left.columns) {
                    self.compute(column, if_present(&col(HAS_SIDE[0]), &col(&field.name)));
                }
            }
        }
        self.computed
    }

    fn right_key(&mut self, right: usize, value: &Expr) {
        let Expr::Col(field) = value else {
            return self.compute(right, if_present(&self.has_right, value));
        };
        let equal = self.scope.held_by(field, &self.left.columns);
        let columns = &mut self.scope.columns;
        let name = columns[right].name.clone();
        let namesakes: Vec<_> =
            equal.iter().copied().filter(|c| columns[*c].name == name).collect();
        let shared = !namesakes.is_empty();
        match namesakes.iter().chain(&equal).next().copied() {
            // The key is the value of a left expression, under the right column's name.
            None => columns[right].label = name,
            Some(left) if self.how == How::Outer => {
                columns.push(Column {
                    binding: Binding::Field(field.clone()),
                    merges: Some([left, right]),
                    ..Column::new(None, "", if shared { &name } else { "" })
                });
            }
            Some(left) if self.how == How::Inner && shared => {
                let label = columns[left].label.clone();
                columns[right].label = label;
            }
            Some(_) => {}
        }
        if self.how == How::Inner {
            columns[right].binding = Binding::Field(field.clone());
        } else {
            self.compute(right, if_present(&self.has_right, value));
        }
    }

    fn compute(&mut self, column: usize, value: Expr) {
        let field = self.scope.drop_or_keep(column, Step::Join(self.nth), self.schema);
        self.computed.extend(field.map(|field| (field, value)));
    }
}

fn if_present(side: &Expr, value: &Expr) -> Expr {
    Expr::Case { when: vec![(side.clone(), value.clone())], otherwise: None }
}
