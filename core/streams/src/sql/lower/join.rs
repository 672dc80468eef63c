//! Lowers JOIN: re-keys the sides, joins them, and binds both sides' columns to the result.

use super::scope::{Binding, Column, Scope, Step, unique, without_coalesce};
use super::source::{self, ORIGIN_COLUMNS};
use super::{Relation, output};
use crate::expr::{Expr, col};
use crate::plan::{HAS_SIDE, How, Join, NodeOp, Plan};
use crate::sql;
use crate::types::Schema;
use std::ops::Range;
use wellhead_base::{Error, Result};

/// An input of a join, and its columns in the scope.
struct Side {
    rows: Relation,
    columns: Range<usize>,
}

/// Lowers the query's join number `nth`.
pub(super) fn join(
    plan: &mut Plan,
    (nth, j): (usize, &sql::Join),
    left: Relation,
    right: Relation,
    scope: &mut Scope<'_>,
) -> Result<Relation> {
    let name = j.with.qualifier();
    if j.on.is_empty() {
        return Err(Error::invalid_arg(format!("the join with {name} needs ON")));
    }
    let mut left = Side { rows: left, columns: scope.all() };
    let rows = source::enter(plan, name, right, scope)?;
    let mut right = Side { rows, columns: left.columns.end..scope.columns.len() };
    let pairs = j.on.iter().map(|pair| orient(pair, &left, &right, name, scope));
    let (mut lookup, mut rights): (Vec<Expr>, Vec<Expr>) = pairs.collect::<Result<_>>()?;
    check_sides(j, &left.rows, &right.rows)?;
    if right.rows.table {
        lookup = by_table_key(name, &right.rows.schema, &lookup, &rights)?;
        rights = key_of(&right.rows.schema);
    }
    if left.rows.table && j.how == How::Outer {
        lookup = lookup.iter().map(|e| without_coalesce(e).clone()).collect();
    }
    let keeps_key = right.rows.global || (left.rows.table && key_of(&left.rows.schema) != lookup);
    if !keeps_key {
        left.rekey(plan, &lookup, &rights, nth, scope)?;
        lookup = key_of(&left.rows.schema);
    }
    right.rekey(plan, &rights, &rights, nth, scope)?;
    let (before_ms, after_ms) = j.within.unwrap_or((0, 0));
    let grace_ms = left.rows.grace_ms.max(right.rows.grace_ms);
    let op = Join {
        how: j.how,
        on: keeps_key.then(|| lookup.clone()),
        before_ms,
        after_ms,
        grace_ms: j.grace_ms.or((!right.rows.table).then_some(grace_ms)),
        prefix: format!("{name}_"),
    };
    let mut node = plan.push(NodeOp::Join(op), vec![left.rows.node, right.rows.node]);
    let (mut schema, table) = output(plan, node)?;
    if !source::has_origin(plan, node)? {
        for name in ORIGIN_COLUMNS {
            for column in scope.held_by(name, &left.columns) {
                if scope.columns[column].metadata {
                    scope.columns[column].binding = Binding::Dropped(Step::Source);
                }
            }
        }
    }
    let joined = Joined { scope, left: &left, schema: &schema, how: j.how, nth, computed: vec![] };
    let computed = joined.bind(&right, &lookup);
    if !computed.is_empty() {
        let values = schema.value_fields().iter().map(|f| (f.name.clone(), col(&f.name)));
        let columns = values.chain(computed).collect();
        node = plan.push(NodeOp::Select { columns, keep: false }, vec![node]);
        schema = output(plan, node)?.0;
    }
    let time = left.rows.time.filter(|_| right.rows.table);
    Ok(Relation { node, schema, table, global: false, time, grace_ms })
}

/// Resolves an equality of ON into its left and its right operand.
fn orient(
    (a, b): &(Expr, Expr),
    left: &Side,
    right: &Side,
    name: &str,
    scope: &Scope<'_>,
) -> Result<(Expr, Expr)> {
    let reads =
        |e: &Expr, side: &Side| e.columns().iter().all(|c| scope.find(c, &side.columns).is_ok());
    let (l, r) = match (reads(a, left) && reads(b, right), reads(b, left) && reads(a, right)) {
        (true, swapped) if !swapped || b.columns().is_empty() => (a, b),
        (false, true) => (b, a),
        _ => {
            // Report an unknown or ambiguous column first.
            for c in a.columns().union(&b.columns()) {
                scope.find(c, &scope.all())?;
            }
            return Err(Error::invalid_arg(format!(
                "ON {a} = {b}: one side must refer to {name}, and the other to the streams \
                 before it"
            )));
        }
    };
    Ok((scope.resolve_among(l, &left.columns)?, scope.resolve_among(r, &right.columns)?))
}

/// Checks the combination of inputs: a stream comes first, and exactly stream-stream joins have
/// WITHIN.
fn check_sides(j: &sql::Join, left: &Relation, right: &Relation) -> Result<()> {
    let name = j.with.qualifier();
    if (left.table || right.table) && j.within.is_some() {
        return Err(Error::invalid_arg(format!(
            "WITHIN is for two streams, and one side of the join with {name} is a table"
        )));
    }
    if left.table && !right.table {
        return Err(Error::invalid_arg(format!(
            "a table cannot be joined with the stream {name}: put the stream first"
        )));
    }
    if !right.table && j.within.is_none() {
        return Err(Error::invalid_arg(format!(
            "a stream-stream join needs WITHIN: JOIN {name} WITHIN '10 seconds' ON ..."
        )));
    }
    if left.table && right.global {
        return Err(Error::invalid_arg(format!(
            "only a stream can be joined with the global table {name}: declare it as a TABLE"
        )));
    }
    if j.how == How::Outer && right.table && !left.table {
        return Err(Error::invalid_arg(format!(
            "a stream-table join must be JOIN or LEFT JOIN; {name} is a table"
        )));
    }
    Ok(())
}

fn key_of(s: &Schema) -> Vec<Expr> {
    s.key_fields().iter().map(|f| col(&f.name)).collect()
}

/// The left operands of ON in the order of the table's key, which ON has to name exactly.
fn by_table_key(name: &str, table: &Schema, lefts: &[Expr], rights: &[Expr]) -> Result<Vec<Expr>> {
    let operand = |k: &Expr| {
        rights.iter().position(|r| r == k).map(|i| lefts[i].clone()).ok_or_else(|| {
            Error::invalid_arg(format!(
                "{name} is a table and must be joined by its whole key: {k} is missing in ON"
            ))
        })
    };
    let lookup = key_of(table).iter().map(operand).collect::<Result<Vec<_>>>()?;
    if lefts.len() != lookup.len() {
        return Err(Error::invalid_arg(format!(
            "{name} is a table and must be joined by its key alone: {table}"
        )));
    }
    Ok(lookup)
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
            *node = plan.push(NodeOp::Select { columns: copies, keep: true }, vec![*node]);
        }
        *node = plan.push(NodeOp::SelectKey { columns: key }, vec![*node]);
        *schema = output(plan, *node)?.0;
        Ok(())
    }
}

/// Binds the scope's columns to a join's result: the left fields, then the right value fields.
struct Joined<'j, 'a> {
    scope: &'j mut Scope<'a>,
    left: &'j Side,
    schema: &'j Schema,
    how: How,
    nth: usize,
    computed: Vec<(String, Expr)>,
}

impl Joined<'_, '_> {
    /// `lookup` is the value of the right key. Returns the fields to compute after the join.
    fn bind(mut self, right: &Side, lookup: &[Expr]) -> Vec<(String, Expr)> {
        let left = &self.left.rows.schema;
        for index in right.columns.clone() {
            let column = &mut self.scope.columns[index];
            let collides = left.index(&column.name).is_some();
            if collides {
                column.label = format!("{}_{}", column.stream, column.name);
            }
            // A key that the join replaced does not make the left column ambiguous.
            let replaced = column.binding != Binding::Field(column.name.clone());
            column.secondary |= collides && replaced;
            let Binding::Field(field) = &mut column.binding else { continue };
            let at = right.rows.schema.index(field).expect("a bound column has a field");
            match at.checked_sub(lookup.len()) {
                Some(value) => field.clone_from(&self.schema.fields()[left.len() + value].name),
                None => self.right_key(index, &lookup[at]),
            }
        }
        if self.how == How::Outer {
            for field in left.key_fields() {
                for column in self.scope.held_by(&field.name, &self.left.columns) {
                    self.compute(column, if_present(HAS_SIDE[0], &col(&field.name)));
                }
            }
        }
        self.computed
    }

    fn right_key(&mut self, right: usize, value: &Expr) {
        let Expr::Col(field) = value else {
            self.scope.columns[right].secondary = true;
            self.scope.columns[right].unlisted = !self.scope.separate_keys();
            return self.compute(right, if_present(HAS_SIDE[1], value));
        };
        let (equal, separate) =
            (self.scope.held_by(field, &self.left.columns), self.scope.separate_keys());
        let columns = &mut self.scope.columns;
        let name = columns[right].name.clone();
        let namesakes: Vec<_> =
            equal.iter().copied().filter(|c| columns[*c].name == name).collect();
        let shared = !namesakes.is_empty();
        columns[right].secondary = shared;
        match namesakes.iter().chain(&equal).next().copied() {
            // The key is the value of a left expression, under the right column's name.
            None => columns[right].label = name,
            Some(left) if self.how == How::Outer => {
                let merged = columns.len();
                columns.push(Column {
                    binding: Binding::Field(field.clone()),
                    merges: Some([left, right]),
                    ..Column::new("", if shared { &name } else { "" })
                });
                for column in namesakes.into_iter().chain(shared.then_some(right)) {
                    (columns[column].secondary, columns[column].listed_as) = (true, Some(merged));
                }
            }
            Some(left) => {
                columns[right].listed_as = (shared || !separate).then_some(left);
                if self.how == How::Inner && (shared || !separate) {
                    let label = columns[left].label.clone();
                    columns[right].label = label;
                }
            }
        }
        if self.how == How::Inner {
            columns[right].binding = Binding::Field(field.clone());
        } else {
            self.compute(right, if_present(HAS_SIDE[1], value));
        }
    }

    fn compute(&mut self, column: usize, value: Expr) {
        let field = self.scope.drop_or_keep(column, Step::Join(self.nth), self.schema);
        self.computed.extend(field.map(|field| (field, value)));
    }
}

fn if_present(side: &str, value: &Expr) -> Expr {
    Expr::Case { when: vec![(col(side), value.clone())], otherwise: None }
}
