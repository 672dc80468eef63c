//! Binds a query with its WITH clause, and VALUES.

use super::binder::Cte;
use super::{Binder, clauses};
use crate::plan::{
    Body, ColumnId, FromItem, JoinKind, Query, Select, SetOperation, SetOperator, Source,
};
use crate::syntax::{self, error, query_position, to_position};
use crate::typing::{Typed, postgres};
use crate::{Position, SqlType};
use sqlparser::ast::{self, SetExpr};
use std::rc::Rc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::call;
use wellhead_expr::sql::names;

impl Binder<'_> {
    pub fn query(&mut self, query: &ast::Query) -> Result<Query> {
        let (position, visible) = (query_position(query), self.ctes.len());
        self.check(clauses::query(query), position)?;
        let bound = self.declare(query.with.as_ref()).and_then(|()| self.ordered(query, position));
        self.ctes.truncate(visible);
        bound
    }

    pub fn subquery(&mut self, query: &ast::Query) -> Result<Query> {
        self.nested(&mut |binder| binder.query(query))
    }

    fn ordered(&mut self, query: &ast::Query, position: Position) -> Result<Query> {
        let order_by = query.order_by.as_ref();
        let is_plain = order_by.is_none() && query.limit_clause.is_none() && query.fetch.is_none();
        let mut bound = match &*query.body {
            SetExpr::Select(select) => self.select(select, order_by)?,
            body if is_plain => return self.body(body),
            body => {
                let rows = self.body(body)?;
                self.select_all(rows, order_by)?
            }
        };
        self.limit_rows(query, &mut bound).map_err(|e| position.annotate(&e))?;
        Ok(bound)
    }

    pub fn body(&mut self, body: &SetExpr) -> Result<Query> {
        match body {
            SetExpr::Select(select) => self.select(select, None),
            SetExpr::Query(query) => self.query(query),
            SetExpr::SetOperation { .. } => self.set_operations(body),
            SetExpr::Values(values) => self.values(values, syntax::body_position(body)),
            SetExpr::Table(_) => Err(Error::sql(
                SqlState::FeatureNotSupported,
                "TABLE is not supported: write SELECT * FROM name",
            )),
            SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_) => {
                Err(Error::sql(
                    SqlState::FeatureNotSupported,
                    "INSERT, UPDATE, DELETE or MERGE inside a query is not supported: a query \
                     only reads",
                ))
            }
        }
    }

    fn declare(&mut self, with: Option<&ast::With>) -> Result<()> {
        let Some(with) = with else { return Ok(()) };
        for (nth, cte) in with.cte_tables.iter().enumerate() {
            let name = &cte.alias.name;
            if with.cte_tables[..nth].iter().any(|other| other.alias.name.value == name.value) {
                let why = format!("two WITH queries are called {name}");
                return Err(
                    error(to_position(name.span.start), &why).with_state(SqlState::DuplicateAlias)
                );
            }
            // A change must not pass unnoticed because nothing reads its result.
            if let SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) = &*cte.query.body {
                self.body(&cte.query.body)
                    .map_err(|e| to_position(name.span.start).annotate(&e))?;
            }
            let is_own =
                |r: &syntax::RelationName| r.name.to_lowercase() == name.value.to_lowercase();
            let recursive = with.recursive
                && syntax::relations(&cte.query, &mut syntax::Annotations::default())
                    .iter()
                    .any(is_own);
            let (tree, blocks) = (Rc::new(cte.clone()), self.blocks.len());
            self.ctes.push(Cte { tree, recursive, blocks, work_table: None, is_used: false });
        }
        Ok(())
    }

    /// Binds a use of the WITH query with this name, in the scope of its definition.
    pub fn cte(&mut self, name: &str) -> Result<Option<(Source, Vec<ColumnId>)>> {
        let all = self.ctes.iter().map(|cte| cte.tree.alias.name.value.as_str());
        let Some(at) = names::matching(name, all).pop() else { return Ok(None) };
        let cte = self.ctes[at].clone();
        if let Some(columns) = &cte.work_table {
            if columns.is_empty() {
                return Err(Error::sql(
                    SqlState::InvalidRecursion,
                    format!("{name} can read itself only after its UNION"),
                ));
            }
            if std::mem::replace(&mut self.ctes[at].is_used, true) {
                let why = format!("{name} can read itself only once");
                return Err(Error::sql(SqlState::InvalidRecursion, why));
            }
            let copies = columns.iter().map(|id| self.copy_column(*id)).collect();
            return Ok(Some((Source::WorkTable(columns[0].0), copies)));
        }
        self.ctes[at].is_used = true;
        let volatile_calls = self.usage.volatile_calls;
        let (ctes, blocks) = (self.ctes.split_off(at), self.blocks.split_off(cte.blocks));
        let query = if cte.recursive {
            self.nested(&mut |binder| binder.recursive_union(&cte))
        } else {
            self.subquery(&cte.tree.query)
        };
        self.ctes.splice(at.., ctes);
        self.blocks.extend(blocks);
        if cte.is_used && self.usage.volatile_calls > volatile_calls {
            let why = format!(
                "the WITH query {name} would run again at each use, with other random values: \
                 derive them from hash() of a key, or store them with CREATE TABLE ... AS"
            );
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        let (source, columns) = self.derived(query?);
        self.rename(&columns, &cte.tree.alias)?;
        Ok(Some((source, columns)))
    }

    fn recursive_union(&mut self, cte: &Cte) -> Result<Query> {
        use ast::SetQuantifier::{All, Distinct, None as Plain};
        let (query, position) = (&cte.tree.query, query_position(&cte.tree.query));
        self.check(clauses::query(query), position)?;
        let (
            SetExpr::SetOperation {
                op: ast::SetOperator::Union,
                set_quantifier: quantifier @ (All | Distinct | Plain),
                left,
                right,
            },
            (None, None, None),
        ) = (&*query.body, (&query.order_by, &query.limit_clause, &query.fetch))
        else {
            let why = "a recursive query must be a UNION of its first rows and a step, without \
                       ORDER BY and LIMIT";
            let is_union =
                matches!(&*query.body, SetExpr::SetOperation { op: ast::SetOperator::Union, .. });
            let state =
                if is_union { SqlState::FeatureNotSupported } else { SqlState::InvalidRecursion };
            return Err(error(position, why).with_state(state));
        };
        let own = self.ctes.len();
        self.ctes.push(Cte { work_table: Some(Vec::new()), is_used: false, ..cte.clone() });
        self.declare(query.with.as_ref())?;
        let first = self.body(left)?;
        let output: Vec<_> = first.output.iter().map(|id| self.copy_column(*id)).collect();
        self.rename(&output, &cte.tree.alias)?;
        // A step may add decimal places.
        for id in &output {
            if self.has_own_scales() && matches!(self.columns[*id].ty, SqlType::Decimal { .. }) {
                self.columns[*id].ty = SqlType::Numeric;
            }
        }
        self.ctes[own].work_table = Some(output.clone());
        let step = self.body(right)?;
        if let Body::Select(select) = &step.body {
            check_step(select)?;
        }

        let mut inputs = Vec::new();
        for input in [first, step] {
            super::sets::check_width("UNION", output.len(), &input)?;
            let cast = |(from, to): (&ColumnId, &ColumnId)| {
                let (value, to) = (self.typed(*from), &self.columns[*to]);
                if to.ty.is_integer()
                    && value.ty.is_numeric()
                    && !value.ty.is_integer()
                    && self.postgres().is_some()
                {
                    let ty = postgres::type_name(&value.ty);
                    let why =
                        format!("the step would round {}: cast it to {ty} before UNION", to.name);
                    return Err(error(position, &why).with_state(SqlState::DatatypeMismatch));
                }
                let value = self.convert(value, &to.ty)?;

                // DataFusion would tell equal values by their scales.
                let is_compared = to.ty == SqlType::Numeric && *quantifier != All;
                Ok(if is_compared { call("_pg_trim_scale", [value]) } else { value })
            };
            let row = input.output.iter().zip(&output).map(cast).collect::<Result<_>>()?;
            inputs.push((input, row));
        }
        let (operator, all) = (SetOperator::RecursiveUnion(output[0].0), *quantifier == All);
        let position = self.text.keyword(&["RECURSIVE"], Position::default());
        Ok(Query::new(Body::SetOperation(SetOperation { operator, all, inputs }), output, position))
    }

    fn values(&mut self, values: &ast::Values, position: Position) -> Result<Query> {
        let width = values.rows.first().map_or(0, |row| row.content.len()).max(1);
        let mut columns: Vec<Vec<Typed>> = vec![Vec::new(); width];
        let block = self.in_block(&mut |binder| {
            for row in &values.rows {
                if row.content.len() != width {
                    let why = format!("expected {width} value(s) in each row of VALUES");
                    let position = to_position(row.opening_token.0.span.start);
                    return Err(position.annotate(&Error::sql(SqlState::SyntaxError, why)));
                }
                for (column, e) in columns.iter_mut().zip(&row.content) {
                    if let Some(above) = column.iter().find(|value| value.ty != SqlType::Null) {
                        binder.expect_parameter(e, above.ty.clone());
                    }
                    column.push(binder.expr(e)?);
                }
            }
            Ok(())
        })?;
        if !block.select.subqueries.is_empty() {
            values.rows.iter().try_for_each(|_| self.count_relation())?;
            return self.body(&as_union(values));
        }
        let (mut rows, mut output) = (vec![Vec::new(); values.rows.len()], Vec::new());
        for column in columns {
            let ty = self.common_type(&column).map_err(|e| position.annotate(&e))?;
            let is_instant = column.iter().any(|value| value.is_instant);
            for (row, value) in rows.iter_mut().zip(column) {
                row.push(self.convert(value, &ty)?);
            }
            output.push(self.add_column(&format!("column{}", output.len() + 1), ty, is_instant));
        }
        Ok(Query::new(Body::Values(rows), output, position))
    }
}

/// Refuses a step that has rows even if the last one added none, since the query would never end.
fn check_step(step: &Select) -> Result<()> {
    let is_own = |item: &FromItem| matches!(item.source, Source::WorkTable(_));
    let pads_own_rows = step.joins.iter().enumerate().any(|(at, join)| {
        matches!(join.kind, JoinKind::Left | JoinKind::Full) && is_own(&join.right)
            || matches!(join.kind, JoinKind::Right | JoinKind::Full)
                && step.inputs().take(at + 1).any(is_own)
    });
    let aggregates = step.group_by.as_ref().is_some_and(|groups| !groups.aggregates.is_empty());

    let why = if pads_own_rows {
        "the step of a recursive query cannot read its own rows on the optional side of a join"
    } else if aggregates && step.inputs().any(is_own) {
        "the step of a recursive query cannot aggregate its own rows: aggregate the whole result \
         instead"
    } else {
        return Ok(());
    };
    Err(error(step.position, why).with_state(SqlState::InvalidRecursion))
}

/// A SELECT for each row, which can have subqueries.
fn as_union(values: &ast::Values) -> SetExpr {
    let ast::Expr::Subquery(blank) = super::postgres_calls::parse("(SELECT 1)") else {
        unreachable!("it is a subquery")
    };
    let blank = blank.body.as_select().expect("it is a SELECT");
    let item = |(expr, number): (&ast::Expr, u32)| ast::SelectItem::ExprWithAlias {
        expr: expr.clone(),
        alias: ast::Ident::new(format!("column{number}")),
    };
    let selects = values.rows.iter().map(|row| {
        let projection = row.content.iter().zip(1..).map(item).collect();
        SetExpr::Select(Box::new(ast::Select { projection, ..blank.clone() }))
    });
    let union = selects.reduce(|left, right| SetExpr::SetOperation {
        left: Box::new(left),
        op: ast::SetOperator::Union,
        set_quantifier: ast::SetQuantifier::All,
        right: Box::new(right),
    });
    union.expect("a subquery is in a row")
}
