//! Binds subqueries in expressions, and comparisons with ANY and ALL.

use super::Binder;
use super::calls::{lambda, parameter};
use super::expression::{comparison, row};
use super::from::wrong_width;
use super::scope::Clause;
use super::unnest::list_of;
use crate::SqlType;
use crate::plan::{Query, Subquery, SubqueryKind};
use crate::syntax::{query_position, unnested};
use crate::typing::Typed;
use crate::typing::postgres::arrays::SHORT_LIST_MAX;
use sqlparser::ast::{self, BinaryOperator as B, Expr as E};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Scalar, lit};

impl Binder<'_> {
    pub fn subquery_expression(&mut self, e: &E) -> Result<Typed> {
        let (value, negated) = match e {
            E::Subquery(query) => {
                let is_unreached = self.unreached.contains(&query_position(query));
                let query = self.rows(query, Some(1))?;
                let column = self.typed(query.output[0]);
                let expr = if is_unreached || self.has_no_rows(&query) {
                    lit(Scalar::Null).cast(column.ty.physical())
                } else {
                    self.add_subquery(e, SubqueryKind::Scalar, query, column.ty.clone()).expr
                };
                (Typed { expr, ..column }, false)
            }
            E::Exists { subquery, negated } => {
                let query = self.rows(subquery, None)?;
                (self.add_subquery(e, SubqueryKind::Exists, query, SqlType::Bool), *negated)
            }
            E::InSubquery { expr, subquery, negated } => {
                (self.any_row(e, expr, "=", subquery)?, *negated)
            }
            E::AnyOp { left, compare_op, right, .. } | E::AllOp { left, compare_op, right }
                if let Some((operator, is_negated)) = pattern_operator(compare_op)
                    && !matches!(unnested(right), E::Subquery(_)) =>
            {
                let is_all = matches!(e, E::AllOp { .. });
                (self.any_element(left, (operator, is_negated != is_all), right)?, is_all)
            }
            E::AnyOp { left, compare_op, right, .. } | E::AllOp { left, compare_op, right } => {
                let is_all = matches!(e, E::AllOp { .. });
                let operator = comparison(compare_op).ok_or_else(|| {
                    Error::sql(
                        SqlState::FeatureNotSupported,
                        format!("{compare_op} is not supported with ANY and ALL"),
                    )
                })?;
                let operator = if is_all { opposite(operator) } else { operator };
                match unnested(right) {
                    E::Subquery(query) => (self.any_row(e, left, operator, query)?, is_all),
                    list => (self.any_element(left, (operator, false), list)?, is_all),
                }
            }
            _ => return self.desugared(e),
        };
        self.negate_if(negated, value)
    }

    fn rows(&mut self, query: &ast::Query, width: Option<usize>) -> Result<Query> {
        if self.block().clause == Clause::Constant {
            return Err(Error::sql(
                SqlState::FeatureNotSupported,
                "a value must be a constant, and not a subquery",
            ));
        }
        self.count_relation()?;
        let query = self.subquery(query)?;
        match width {
            Some(width) if width != query.output.len() => {
                Err(wrong_width(width, query.output.len()))
            }
            _ => Ok(query),
        }
    }

    fn any_row(&mut self, e: &E, left: &E, operator: &str, query: &ast::Query) -> Result<Typed> {
        let operands = self.exprs(&row(left))?;
        if operands.len() > 1 && operator != "=" {
            let why = "several columns can only be compared with a subquery by IN or NOT IN";
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        let (query, mut comparisons) = (self.rows(query, Some(operands.len()))?, Vec::new());
        for (operand, id) in operands.into_iter().zip(&query.output) {
            comparisons.push(self.call(operator, vec![operand, self.typed(*id)])?.expr);
        }
        Ok(self.add_subquery(e, SubqueryKind::Any(comparisons), query, SqlType::Bool))
    }

    /// Whether the operator holds for any element, or with `negated` fails for any.
    pub fn any_element(
        &mut self,
        left: &E,
        (operator, negated): (&str, bool),
        list: &E,
    ) -> Result<Typed> {
        const ELEMENT: &str = "_element";
        if operator == "="
            && let Some(found) = self.in_parameter(left, list)?
        {
            return Ok(found);
        }

        let (operand, mut list) = (self.expr(left)?, self.expr(list)?);
        let is_empty =
            crate::plan::arguments(&list.expr, "make_array").is_some_and(<[_]>::is_empty);
        let is_untyped = is_empty || matches!(list.ty, SqlType::String | SqlType::Null);
        if let Some(pg) = self.postgres().filter(|_| is_untyped) {
            list = pg.convert(list, &SqlType::List(Box::new(operand.ty.clone())))?;
        }
        // IN searches a hash set. A short list keeps the plan that stored queries have.
        if operator == "="
            && let Some(pg) = self.postgres()
        {
            if let Some(found) = pg.is_in_long_list(&operand, &list)? {
                return Ok(found);
            }
            let is_long = |values: &Vec<Typed>| values.len() > self.limit(SHORT_LIST_MAX, 16);
            if let Some(mut values) = pg.elements(&list)?.filter(is_long) {
                values.insert(0, operand);
                return self.call("in", values);
            }
        }

        let (list, ty) = list_of(list).map_err(|_| {
            Error::sql(SqlState::WrongObjectType, "ANY and ALL take a subquery or a list")
        })?;
        let body = self.call(operator, vec![operand, parameter(ELEMENT, ty.clone()).value])?;
        let body = self.negate_if(negated, body)?;
        let list = Typed::new(list, SqlType::List(Box::new(ty)));
        self.call("any_match", vec![list, lambda(&[ELEMENT.to_owned()], body)])
    }

    fn add_subquery(&mut self, e: &E, kind: SubqueryKind, query: Query, ty: SqlType) -> Typed {
        let (id, position) = (self.columns.add("subquery", ty), self.position(e));
        self.block().select.subqueries.push(Subquery { id, kind, query, position });
        self.typed(id)
    }
}

/// The function that matches a regular expression, and whether the operator negates it.
fn pattern_operator(operator: &B) -> Option<(&'static str, bool)> {
    Some(match operator {
        B::PGRegexMatch => ("~", false),
        B::PGRegexNotMatch => ("~", true),
        B::PGRegexIMatch => ("~*", false),
        B::PGRegexNotIMatch => ("~*", true),
        _ => return None,
    })
}

fn opposite(operator: &str) -> &'static str {
    match operator {
        "=" => "!=",
        "!=" => "=",
        "<" => ">=",
        "<=" => ">",
        ">" => "<=",
        _ => "<",
    }
}
