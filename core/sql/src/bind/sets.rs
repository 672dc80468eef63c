//! Binds UNION, INTERSECT and EXCEPT.

use super::Binder;
use crate::plan::{Body, ColumnId, Distinct, Query, SetOperation, SetOperator};
use crate::syntax::{body_position, error};
use crate::typing::{self, Typed, postgres};
use crate::{Position, SqlType};
use sqlparser::ast::{self, SetExpr, SetQuantifier as Q};
use wellhead_base::{Result, SqlState};
use wellhead_expr::expr::Scalar;
use wellhead_expr::sql::names;

#[derive(Clone, Copy, PartialEq)]
struct Step {
    operator: SetOperator,
    all: bool,
    by_name: bool,
}

impl Binder<'_> {
    /// Flattens a chain of UNION. The last one without ALL deduplicates everything before it.
    pub fn set_operations(&mut self, mut body: &SetExpr) -> Result<Query> {
        let position = body_position(body);
        let mut rest: Vec<(Step, &SetExpr)> = Vec::new();
        while let SetExpr::SetOperation { left, op, set_quantifier, right } = body {
            let operator = match op {
                ast::SetOperator::Union => SetOperator::Union,
                ast::SetOperator::Intersect => SetOperator::Intersect,
                ast::SetOperator::Except | ast::SetOperator::Minus => SetOperator::Except,
            };
            let by_name = matches!(set_quantifier, Q::ByName | Q::AllByName | Q::DistinctByName);
            let distinct = Step { operator, all: false, by_name };
            let absorbed = operator == SetOperator::Union
                && rest.last().is_some_and(|(next, _)| *next == distinct);
            let all = matches!(set_quantifier, Q::All | Q::AllByName) && !absorbed;
            rest.push((Step { all, ..distinct }, right));
            body = left;
        }
        let (mut inputs, mut levels) = (vec![self.set_input(body)?], 0);
        while let Some((step, right)) = rest.pop() {
            inputs.push(self.set_input(right)?);
            if step.operator != SetOperator::Union || rest.last().is_none_or(|r| r.0 != step) {
                levels += 1;
                self.check_depth(levels).and_then(|()| self.count_relation())?;
                inputs = vec![self.combine(step, inputs, position)?];
            }
        }
        Ok(inputs.remove(0))
    }

    fn set_input(&mut self, body: &SetExpr) -> Result<Query> {
        let has_no_columns = body.as_select().is_some_and(|select| {
            select.projection.is_empty() && select.flavor == ast::SelectFlavor::Standard
        });
        if has_no_columns && self.postgres().is_some() {
            let why = "this query needs a column: write SELECT * or SELECT 1";
            return Err(error(body_position(body), why).with_state(SqlState::FeatureNotSupported));
        }
        self.nested(&mut |binder| binder.body(body))
    }

    fn combine(&mut self, step: Step, queries: Vec<Query>, position: Position) -> Result<Query> {
        let keyword = format!("{:?}", step.operator).to_uppercase();
        let mut rows = vec![Vec::new(); queries.len()];
        let mut output = Vec::new();
        // UNION leaves it to DISTINCT to find equal values with different texts.
        let mut needs_keys = false;
        for (name, ids) in self.aligned(step, &keyword, &queries)? {
            let null = || typing::literal(Scalar::Null);
            let values: Vec<_> =
                ids.iter().map(|id| id.map_or_else(null, |c| self.typed(c))).collect();
            // As in PostgreSQL, a literal can take the type of the other inputs.
            let literals: Vec<_> = queries.iter().zip(&values).map(literal_of).collect();
            let has_json = self.postgres().is_some() && values.iter().any(|v| v.ty.is_json());
            let ty = self.common_type(if has_json { &literals } else { &values });
            let ty = ty.or_else(|_| self.common_type(&literals));
            let ty = ty.map_err(|_| {
                let typed = || values.iter().zip(&queries).filter(|(v, _)| v.ty != SqlType::Null);
                let first = typed().next().map_or(&values[0], |(value, _)| value);
                let differs = |v: &Typed| self.common_type(&[first.clone(), v.clone()]).is_err();
                let (other, at) = typed().find(|(v, _)| differs(v)).unwrap_or((first, &queries[0]));
                let why = format!(
                    "the column {name} of a {keyword} is both {} and {}: add a CAST",
                    first.ty.widened(),
                    other.ty.widened()
                );
                error(first_item(at), &why).with_state(SqlState::DatatypeMismatch)
            })?;
            let is_instant = values.iter().any(|value| value.is_instant);
            let system_type = values.iter().find_map(|value| value.system_type);
            for ((row, value), query) in rows.iter_mut().zip(values).zip(&queries) {
                let constant = literal_of((query, &value));
                let column =
                    self.convert(if value.ty == SqlType::Null { null() } else { value }, &ty);
                let column = column.or_else(|_| self.convert(constant, &ty))?;
                let column = Typed::new(column, ty.clone());
                if step.operator == SetOperator::Union {
                    needs_keys |= !step.all
                        && self.groups_by_value()
                        && postgres::canonical(&column).is_some();
                    row.push(column.expr);
                } else {
                    row.push(self.canonical(column).expr);
                }
            }
            let id = self.add_column(&name, ty, is_instant);
            self.columns[id].system_type = system_type;
            output.push(id);
        }
        let inputs = queries.into_iter().zip(rows).collect();
        let set = SetOperation { operator: step.operator, all: step.all || needs_keys, inputs };
        let query = Query::new(Body::SetOperation(set), output, position);
        if !needs_keys {
            return Ok(query);
        }

        let mut query = self.select_all(query, None)?;
        if let Body::Select(select) = &mut query.body {
            select.distinct = Distinct::Rows;
            self.distinguish_by_value(select);
        }
        Ok(query)
    }

    /// Each column of the result, with the column of each input that has it.
    fn aligned(
        &mut self,
        step: Step,
        keyword: &str,
        queries: &[Query],
    ) -> Result<Vec<(String, Vec<Option<ColumnId>>)>> {
        let mut columns: Vec<(String, Vec<Option<ColumnId>>)> = Vec::new();
        for (input, query) in queries.iter().enumerate() {
            if !step.by_name {
                check_width(keyword, queries[0].output.len(), query)?;
            }
            for (nth, id) in query.output.iter().enumerate() {
                let name = self.columns[*id].name.clone();
                let at = if step.by_name {
                    let found = names::find(&name, columns.iter().map(|(n, _)| n.as_str()));
                    found.filter(|at| columns[*at].1[input].is_none()).unwrap_or(columns.len())
                } else {
                    nth
                };
                if at == columns.len() {
                    self.count_nodes(queries.len())?;
                    columns.push((name, vec![None; queries.len()]));
                }
                columns[at].1[input] = Some(*id);
            }
        }
        Ok(columns)
    }
}

pub(super) fn check_width(keyword: &str, width: usize, query: &Query) -> Result<()> {
    let own = query.output.len();
    if own == width {
        return Ok(());
    }
    let why = format!("the queries of a {keyword} have {width} and {own} columns");
    Err(error(first_item(query), &why).with_state(SqlState::SyntaxError))
}

fn first_item(query: &Query) -> Position {
    if let Body::Select(select) = &query.body { select.items[0].position } else { query.position }
}

/// The constant that a query selects as this column, or else the column.
fn literal_of((query, column): (&Query, &Typed)) -> Typed {
    let Body::Select(select) = &query.body else { return column.clone() };
    match select.items.iter().find(|item| item.id.expr() == column.expr).map(|item| &item.expr) {
        Some(literal) if literal.columns().is_empty() => {
            Typed::new(literal.clone(), column.ty.clone())
        }
        _ => column.clone(),
    }
}
