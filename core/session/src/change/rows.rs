//! Computes the rows that a statement writes: values, defaults, assignments and RETURNING.

use super::columns::Columns;
use super::table::Table;
use crate::connection::in_row;
use crate::sink::Output;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, Float64Array, Int64Array, StringArray, new_empty_array};
use arrow_select::concat::concat;
use sqlparser::ast::{self, SelectItem};
use std::sync::Arc;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::chunk::{Chunk, kernel};
use wellhead_expr::expr::{Expr, PROCTIME, Scalar};
use wellhead_expr::logical::SqlType;
use wellhead_expr::{Field, Schema, Type};
use wellhead_sql::plan::{arguments, rewrite};
use wellhead_sql::syntax::{Annotations, Change, OnConflict, Value};
use wellhead_sql::typing::{self, Typed};
use wellhead_sql::{Parameters, Postgres, RowScope, column_name, with_large_stack};

/// An expression of this depth binds on any thread's stack.
const SHALLOW_DEPTH: usize = 4;

/// The index of a column, and its new value.
type Assignment = (usize, Expr);

pub struct Evaluator<'a> {
    pub table: &'a Table,
    change: &'a Change,
    pg: Postgres,
    now_ms: i64,
}

impl<'a> Evaluator<'a> {
    pub fn new(table: &'a Table, change: &'a Change) -> Evaluator<'a> {
        let pg = change.text.postgres.clone().unwrap_or_default();
        Evaluator { table, change, pg, now_ms: SystemClock::default().wall_ms() }
    }

    /// The table's own columns.
    pub fn scope(&self) -> RowScope {
        RowScope::default().with(&self.change.alias, &self.table.columns)
    }

    fn bind(&self, scope: &RowScope, e: &ast::Expr, text: &Annotations) -> Result<Typed> {
        let bind = || scope.bind(e, text);
        let value = if is_shallow(e, SHALLOW_DEPTH) { bind() } else { with_large_stack(bind) }?;
        Ok(Typed { expr: self.at_this_time(value.expr), ..value })
    }

    fn at_this_time(&self, mut e: Expr) -> Expr {
        let now = Expr::Lit(Scalar::Timestamp(self.now_ms));
        rewrite(&mut e, &mut |part| arguments(part, PROCTIME).map(|_| now.clone()));
        e
    }

    pub fn bind_condition(&self, scope: &RowScope, e: &ast::Expr) -> Result<Expr> {
        Ok(typing::condition(self.bind(scope, e, &self.change.text)?)?.expr)
    }

    /// Converts a value for a column. None is its default.
    fn for_column(&self, value: Option<Typed>, column: usize) -> Result<Expr> {
        let (rules, ty) = (self.table.rules(column), &self.table.columns[column].1);
        let value = match (value, self.table.defaults[column].clone()) {
            (Some(value), _) => value,
            (None, Some(default)) => Typed { expr: self.at_this_time(default.expr), ..default },
            (None, None) => typing::literal(Scalar::Null),
        };
        let declared = match rules {
            Some(rules) => self.pg.assign(value, &rules.target),
            None => Ok(value),
        };
        Ok(declared
            .and_then(|value| self.pg.store(value, ty))
            .map_err(|e| self.in_column(column, &e))?
            .expr)
    }

    fn in_column(&self, column: usize, e: &Error) -> Error {
        e.reworded(format!("column {}: {}", self.table.columns[column].0, e.message()))
    }

    fn compute(&self, input: &Columns, (column, e): &Assignment) -> Result<ArrayRef> {
        let values = input.evaluate(e).map_err(|e| self.in_column(*column, &e))?;

        // PostgreSQL's clients would end the text there.
        let has_nul = |text: &str| text.contains('\0');
        if self.table.columns[*column].1 == SqlType::String
            && values
                .as_string_opt::<i32>()
                .is_some_and(|texts| texts.iter().flatten().any(has_nul))
        {
            let why = "a text cannot have the character NUL: remove it, or use bytea";
            return Err(
                self.in_column(*column, &Error::sql(SqlState::CharacterNotInRepertoire, why))
            );
        }
        Ok(values)
    }

    /// The columns that `count` values go to.
    fn targets(&self, names: Option<&[String]>, count: usize) -> Result<Vec<usize>> {
        let all = match names {
            Some(names) => {
                names.iter().map(|name| self.table.index(name)).collect::<Result<Vec<_>>>()?
            }
            None => (0..self.table.columns.len().min(count)).collect(),
        };
        if let Some(at) = (0..all.len()).find(|at| all[..*at].contains(&all[*at])) {
            return Err(self
                .in_column(all[at], &Error::sql(SqlState::DuplicateColumn, "it is named twice")));
        }
        if all.len() != count {
            return Err(Error::sql(
                SqlState::SyntaxError,
                format!("INSERT has {} column(s), and {count} value(s)", all.len()),
            ));
        }
        Ok(all)
    }

    /// Fills each column with `given`, or else with its default.
    fn complete(
        &self,
        len: usize,
        given: &dyn Fn(usize) -> Option<Result<ArrayRef>>,
    ) -> Result<Columns> {
        let default =
            |column| self.compute(&Columns::blank(len), &(column, self.for_column(None, column)?));
        let arrays = (0..self.table.columns.len())
            .map(|column| given(column).unwrap_or_else(|| default(column)));
        Ok(Columns::new(self.table.columns.clone(), arrays.collect::<Result<_>>()?, len))
    }

    pub fn of_query(&self, names: Option<&[String]>, found: &Columns) -> Result<Columns> {
        let targets = self.targets(names, found.names.len())?;
        self.complete(found.len(), &|column| {
            let value = found.column(targets.iter().position(|target| *target == column)?);
            Some(
                self.for_column(Some(value), column)
                    .and_then(|e| self.compute(found, &(column, e))),
            )
        })
    }

    /// The columns of a file whose inferred type would change their values on the way into the
    /// table, each with the type that keeps them.
    pub fn file_types(
        &self,
        names: Option<&[String]>,
        inferred: &Columns,
    ) -> Result<Vec<(String, Type)>> {
        use SqlType::{Bool, Date, Decimal, Float, Int, Numeric, Timestamp};

        let targets = self.targets(names, inferred.names.len())?;
        let exact = |((name, own), column): ((String, SqlType), usize)| {
            let ty = match (own, &self.table.columns[column].1) {
                (Bool | Int | Float | Date | Timestamp, SqlType::String) => Type::String,
                (Float, Decimal { .. } | Numeric) => Type::Numeric,
                (Float, ty) if ty.is_integer() => Type::Int,
                _ => return None,
            };
            Some((name, ty))
        };
        Ok(inferred.names.iter().cloned().zip(targets).filter_map(exact).collect())
    }

    /// The rows for each set of values.
    pub fn of_values(
        &self,
        names: Option<&[String]>,
        rows: &[Vec<Value>],
        sets: &[Parameters],
    ) -> Result<Columns> {
        if rows.iter().any(|row| row.len() != rows[0].len()) {
            return Err(Error::sql(
                SqlState::SyntaxError,
                "the rows of VALUES must have the same length",
            ));
        }
        let targets = self.targets(names, rows[0].len())?;
        self.complete(sets.len() * rows.len(), &|column| {
            let at = targets.iter().position(|target| *target == column)?;
            let cells = rows.iter().map(|row| row[at].as_ref());
            Some(self.bind_cells(cells, sets).and_then(|cells| self.of_cells(column, &cells)))
        })
    }

    /// None is the column's default.
    fn bind_cells<'e>(
        &self,
        cells: impl Iterator<Item = Option<&'e ast::Expr>> + Clone,
        sets: &[Parameters],
    ) -> Result<Vec<Option<Typed>>> {
        let scope = RowScope::default();
        let mut text = self.change.text.clone();
        let mut bound = Vec::new();
        for (values, number) in sets.iter().zip(1..) {
            text.parameters.clone_from(values);
            for cell in cells.clone() {
                let value = cell.map(|e| self.bind(&scope, e, &text)).transpose();
                bound.push(value.map_err(|e| if sets.len() > 1 { in_row(number, &e) } else { e })?);
            }
        }
        Ok(bound)
    }

    /// Converts each run of constants of one type together, which is much faster.
    fn of_cells(&self, column: usize, cells: &[Option<Typed>]) -> Result<ArrayRef> {
        let one = Columns::blank(1);
        let mut parts = vec![new_empty_array(&self.table.columns[column].1.physical().arrow())];
        for run in cells.chunk_by(|a, b| a.as_ref().map(|a| &a.ty) == b.as_ref().map(|b| &b.ty)) {
            let (input, value) = match &run[0] {
                Some(first) if run.len() > 1 && first.ty != SqlType::Null => {
                    let values = run.iter().flatten().map(|value| {
                        plain_literal(&value.expr)
                            .map_or_else(|| self.compute(&one, &(column, value.expr.clone())), Ok)
                    });
                    let values = concatenated(&values.collect::<Result<Vec<_>>>()?)?;
                    let input = Columns::new(
                        vec![(String::new(), first.ty.clone())],
                        vec![values],
                        run.len(),
                    );
                    let value = input.column(0);
                    (input, Some(value))
                }
                first => (Columns::blank(run.len()), first.clone()),
            };
            parts.push(self.compute(&input, &(column, self.for_column(value, column)?))?);
        }
        concatenated(&parts)
    }

    /// A row that has only its key. None unless `value_of` gives each part in the column's type.
    pub fn of_key<'e>(&self, value_of: &dyn Fn(usize) -> Option<&'e Expr>) -> Option<Columns> {
        let mut arrays = Vec::new();
        for (column, (_, ty)) in self.table.columns.iter().enumerate() {
            let (is_key, null) =
                (self.table.key().contains(&column), Expr::Lit(Scalar::Null).cast(ty.physical()));
            let value =
                Columns::blank(1).evaluate(if is_key { value_of(column)? } else { &null }).ok()?;
            let fits = *value.data_type() == ty.physical().arrow() && value.is_valid(0) == is_key;
            arrays.push(fits.then_some(value)?);
        }
        Some(Columns::new(self.table.columns.clone(), arrays, 1))
    }

    /// The table's columns, with which the result of a query begins.
    pub fn stored_part(&self, found: &Columns) -> Result<Columns> {
        let column = |(name, ty): &(String, SqlType)| {
            let at = found.names.iter().position(|(other, _)| other == name).expect("* lists it");
            found.evaluate(&self.pg.store(found.column(at), ty)?.expr)
        };
        let arrays = self.table.columns.iter().map(column).collect::<Result<_>>()?;
        Ok(Columns::new(self.table.columns.clone(), arrays, found.len()))
    }

    pub fn bind_assignments(
        &self,
        scope: &RowScope,
        written: &[(String, Value)],
    ) -> Result<Vec<Assignment>> {
        let bind = |(name, value): &(String, Value)| {
            let value =
                value.as_ref().map(|e| self.bind(scope, e, &self.change.text)).transpose()?;
            let column = self.table.index(name)?;
            Ok((column, self.for_column(value, column)?))
        };
        written.iter().map(bind).collect()
    }

    /// The assignments whose values are the last columns of a query's result.
    pub fn selected(
        &self,
        found: &Columns,
        written: &[(String, Value)],
    ) -> Result<Vec<Assignment>> {
        let bind = |((name, value), at): (&(String, Value), usize)| {
            let column = self.table.index(name)?;
            Ok((column, self.for_column(value.as_ref().map(|_| found.column(at)), column)?))
        };
        written.iter().zip(found.names.len() - written.len()..).map(bind).collect()
    }

    /// `input` has what the assignments read of each row.
    pub fn assign(
        &self,
        old: &Columns,
        input: &Columns,
        assignments: &[Assignment],
    ) -> Result<Columns> {
        let mut new = old.clone();
        for assignment in assignments {
            new.arrays[assignment.0] = self.compute(input, assignment)?;
        }
        Ok(new)
    }

    /// The rows that DO UPDATE makes of the stored ones and the proposed ones.
    pub fn on_conflict(
        &self,
        clause: &OnConflict,
        old: &Columns,
        excluded: &Columns,
    ) -> Result<Columns> {
        let (scope, mut both) =
            (self.scope().with("excluded", &self.table.columns), old.beside(excluded));
        if let Some(condition) = &clause.filter {
            both = both.filter(&self.bind_condition(&scope, condition)?)?;
        }
        let old =
            Columns::new(old.names.clone(), both.arrays[..old.arrays.len()].to_vec(), both.len());
        self.assign(&old, &both, &self.bind_assignments(&scope, &clause.assignments)?)
    }

    /// Fails if a row breaks NOT NULL or CHECK, or lacks a part of its key.
    pub fn check(&self, rows: &Columns) -> Result<()> {
        let (table, name) = (self.table, &self.table.name);
        for (column, values) in rows.arrays.iter().enumerate() {
            let is_required =
                table.key().contains(&column) || table.rules(column).is_some_and(|r| r.is_required);
            if is_required && values.logical_null_count() > 0 {
                let column = &table.columns[column].0;
                let why = format!("the column {column} of {name} cannot be null");
                let mut e = table.violation(SqlState::NotNullViolation, why);
                e.sql_details_mut().column = Some(column.clone());
                return Err(e);
            }
        }

        for (text, holds) in &table.checks {
            if rows.filter(&self.at_this_time(holds.clone()).not())?.len() > 0 {
                let why = format!("a row of {name} would break {text}");
                return Err(table.violation(SqlState::CheckViolation, why));
            }
        }
        Ok(())
    }

    pub fn returning(&self, rows: &Columns, items: &[SelectItem]) -> Result<Output> {
        let (scope, mut values) = (self.scope(), Vec::new());
        for item in items {
            let (name, e) =
                match item {
                    SelectItem::UnnamedExpr(e) => (column_name(e), e),
                    SelectItem::ExprWithAlias { expr, alias } => (alias.value.clone(), expr),
                    SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..)
                        if is_whole_row(&item.to_string(), &self.change.alias) =>
                    {
                        values.extend(rows.names.iter().zip(0..).map(|((name, _), at)| {
                            (name.clone(), typing::scanned(rows.column(at)))
                        }));
                        continue;
                    }
                    _ => {
                        return Err(Error::sql(
                            SqlState::FeatureNotSupported,
                            format!("RETURNING {item} is not supported: list the columns"),
                        ));
                    }
                };
            values.push((name, self.bind(&scope, e, &self.change.text)?));
        }
        if values.is_empty() {
            return Ok(Output::default());
        }

        let fields = values.iter().map(|(name, value)| Field::new(name, value.ty.physical()));
        let arrays =
            values.iter().map(|(_, value)| rows.evaluate(&value.expr)).collect::<Result<_>>()?;
        let chunk = Chunk::new(Schema::new(fields.collect(), 0)?, arrays, vec![0; rows.len()]);
        let types = values.into_iter().map(|(_, value)| value.ty).collect();
        Ok(Output { chunks: vec![chunk], types, ..Output::default() })
    }
}

/// The commonest values need no evaluation.
fn plain_literal(e: &Expr) -> Option<ArrayRef> {
    Some(match e {
        Expr::Lit(Scalar::Int(n)) => Arc::new(Int64Array::from(vec![*n])),
        Expr::Lit(Scalar::Float(x)) => Arc::new(Float64Array::from(vec![*x])),
        Expr::Lit(Scalar::String(text)) => Arc::new(StringArray::from(vec![text.as_str()])),
        _ => return None,
    })
}

fn concatenated(parts: &[ArrayRef]) -> Result<ArrayRef> {
    concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>()).map_err(kernel)
}

/// Whether it is made of a few operators, names and literals, as parameters are.
fn is_shallow(e: &ast::Expr, depth: usize) -> bool {
    use ast::Expr as E;
    let part = |e| depth > 0 && is_shallow(e, depth - 1);
    match e {
        E::Value(_) | E::TypedString(_) | E::Identifier(_) | E::CompoundIdentifier(_) => true,
        E::Nested(inner) | E::UnaryOp { expr: inner, .. } | E::Cast { expr: inner, .. } => {
            part(inner)
        }
        E::Interval(interval) => part(&interval.value),
        E::BinaryOp { left, right, .. } => part(left) && part(right),
        _ => false,
    }
}

/// Whether an item of RETURNING is `*` or `alias.*`.
fn is_whole_row(item: &str, alias: &str) -> bool {
    let table = item.strip_suffix(".*").map(|table| table.trim_matches('"'));
    item == "*" || table.is_some_and(|table| table.eq_ignore_ascii_case(alias))
}
