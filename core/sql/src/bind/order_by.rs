//! Binds ORDER BY, and LIMIT with its other spellings.

use super::Binder;
use super::scope::{self, Clause};
use crate::plan::{ColumnId, Distinct, Item, Naming, Query, SortKey, rewrite};
use crate::syntax::{error, integer, sort_key};
use crate::typing::Typed;
use crate::{Position, SqlType};
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use sqlparser::ast::{self, LimitClause, OrderByKind};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Schema;
use wellhead_expr::expr::{Bound, lit};

impl Binder<'_> {
    pub fn order_by(&mut self, order: Option<&ast::OrderBy>) -> Result<Vec<SortKey>> {
        let all = match order.map(|order| &order.kind) {
            None => return Ok(Vec::new()),
            Some(OrderByKind::All(options)) => options,
            Some(OrderByKind::Expressions(keys)) => match &keys[..] {
                [key] if self.is_all(&key.expr) => &key.options,
                _ => {
                    let bind = |key: &ast::OrderByExpr| {
                        Ok(sort_key(self.sort_item(&key.expr)?.expr(), &key.options))
                    };
                    return keys.iter().map(bind).collect();
                }
            },
        };
        let items = self.block().select.items.iter().filter(|item| item.naming != Naming::Hidden);
        Ok(items.map(|item| sort_key(item.id.expr(), all)).collect())
    }

    fn is_all(&mut self, e: &ast::Expr) -> bool {
        self.block().clause = Clause::OrderBy;
        matches!(e, ast::Expr::Identifier(word) if word.to_string().eq_ignore_ascii_case("ALL"))
            && self.whole_column(e).is_none()
    }

    /// The item that has the value of a key of ORDER BY or DISTINCT ON. It is added if necessary.
    pub fn sort_item(&mut self, e: &ast::Expr) -> Result<ColumnId> {
        let value = self.sort_value(e).map_err(|x| self.position(e).annotate(&x))?;
        let Typed { expr, ty, .. } = self.sort_key(value);
        let select = &self.block().select;
        if let Some(item) = select.items.iter().find(|item| item.expr == expr) {
            return Ok(item.id);
        }
        // A function of the selected values does not change which rows are distinct.
        let mut rest = expr.clone();
        rewrite(&mut rest, &mut |e| select.items.iter().any(|i| i.expr == *e).then(|| lit(0)));
        let is_allowed = select.distinct != Distinct::Rows || rest.columns().is_empty();
        let (name, position) = (format!("_order{}", select.items.len()), self.position(e));
        if !is_allowed {
            return Err(error(position, &format!("with DISTINCT, ORDER BY {e} must be selected"))
                .with_state(SqlState::InvalidColumnReference));
        }
        let id = self.columns.add(&name, ty);
        self.block().select.items.push(Item { id, expr, naming: Naming::Hidden, position });
        Ok(id)
    }

    /// A name alone is a column of the result. In an expression it is an input, if possible.
    fn sort_value(&mut self, e: &ast::Expr) -> Result<Typed> {
        let block = self.blocks.last_mut().expect("a SELECT has a block");
        block.clause = Clause::OrderBy;
        if let Some(n) = integer(e) {
            let at = usize::try_from(n).unwrap_or(0).wrapping_sub(1);
            // A position beyond the written list is one of the columns that a window adds.
            let added = block.select.items.get(at).filter(|item| item.naming != Naming::Hidden);
            let added = added.map(|i| Typed::new(i.expr.clone(), self.columns[i.id].ty.clone()));
            return block.aliases.get(at).map(|b| b.value.clone()).or(added).ok_or_else(|| {
                Error::sql(
                    SqlState::InvalidColumnReference,
                    format!(
                        "ORDER BY {n} is not a position in the select list, which has {} column(s)",
                        block.aliases.len()
                    ),
                )
            });
        }
        if let ast::Expr::Identifier(name) = e
            && let [at] = scope::matching(&block.aliases, &name.value)[..]
        {
            return Ok(block.aliases[at].value.clone());
        }
        let (value, block) = (self.expr(e)?, self.block());
        if !block.aggregates() || block.grouped().apply(&mut value.expr.clone(), true).is_ok() {
            return Ok(value);
        }
        block.clause = Clause::OrderByOutput;
        self.expr(e)
    }

    pub fn top(&mut self, top: &ast::Top, query: &mut Query) -> Result<()> {
        query.limit_position = self.text.keyword(&["TOP"], query.position);
        query.limit = match &top.quantity {
            _ if top.with_ties || top.percent => return Err(no_ties(query.limit_position)),
            Some(ast::TopQuantity::Constant(n)) => Some(*n),
            Some(ast::TopQuantity::Expr(e)) => self.row_count("TOP", e)?,
            None => None,
        };
        Ok(())
    }

    pub fn limit_rows(&mut self, written: &ast::Query, query: &mut Query) -> Result<()> {
        let (limit, offset) = match &written.limit_clause {
            None if written.fetch.is_none() => {
                if written.order_by.is_some() && query.limit.is_none() {
                    query.limit_position = self.text.keyword(&["ORDER"], query.position);
                }
                return Ok(());
            }
            None => (None, None),
            Some(LimitClause::OffsetCommaLimit { offset, limit }) => (Some(limit), Some(offset)),
            Some(LimitClause::LimitOffset { limit, offset, .. }) => {
                (limit.as_ref(), offset.as_ref().map(|offset| &offset.value))
            }
        };
        query.limit_position = self.text.keyword(&["LIMIT", "OFFSET", "FETCH"], query.position);
        let mut limits = vec![query.limit];
        limits.extend(limit.map(|e| self.row_count("LIMIT", e)).transpose()?);
        if let Some(fetch) = &written.fetch {
            if fetch.with_ties || fetch.percent {
                return Err(no_ties(query.limit_position));
            }
            limits
                .push(fetch.quantity.as_ref().map_or(Ok(Some(1)), |e| self.row_count("FETCH", e))?);
        }
        let mut limits = limits.into_iter().flatten();
        query.limit = limits.next();
        if limits.next().is_some() {
            let why = "a query can have only one LIMIT, FETCH or TOP";
            return Err(error(query.limit_position, why).with_state(SqlState::SyntaxError));
        }
        query.offset = offset.map_or(Ok(None), |e| self.row_count("OFFSET", e))?.unwrap_or(0);
        Ok(())
    }

    /// None for NULL.
    fn row_count(&mut self, clause: &str, e: &ast::Expr) -> Result<Option<u64>> {
        self.expect_parameter(e, SqlType::Int);
        let mut count = None;
        let mut state = SqlState::FeatureNotSupported;
        let bound = self.in_block(&mut |binder| {
            binder.block().clause = Clause::Constant;
            let value = binder.expr(e)?;
            let number = constant_int(&value).and_then(|n| u64::try_from(n).ok());
            state = match clause {
                _ if !value.ty.is_integer() => SqlState::DatatypeMismatch,
                "OFFSET" => SqlState::InvalidRowCountInResultOffsetClause,
                _ => SqlState::InvalidRowCountInLimitClause,
            };
            let is_null = value.ty == SqlType::Null
                || binder.parameters.is_some()
                || binder.postgres().is_some() && is_constant_null(&value);
            count = (number.is_some() || is_null).then_some(number);
            Ok(())
        });
        count.ok_or_else(|| match (bound, e) {
            (Err(placeholder), ast::Expr::Value(_)) => placeholder,
            _ => {
                error(self.position(e), &format!("{clause} takes a whole number")).with_state(state)
            }
        })
    }
}

fn no_ties(at: Position) -> Error {
    let why = "WITH TIES and PERCENT are not supported: use QUALIFY rank() OVER (...) <= n";
    error(at, why).with_state(SqlState::FeatureNotSupported)
}

/// The value of a constant integer, or the milliseconds of a constant duration.
pub(super) fn constant_int(value: &Typed) -> Option<i64> {
    without_columns(value)?.constant()?.as_primitive_opt::<Int64Type>()?.iter().next()?
}

pub(super) fn constant_float(value: &Typed) -> Option<f64> {
    without_columns(value)?.constant()?.as_primitive_opt::<Float64Type>()?.iter().next()?
}

fn is_constant_null(value: &Typed) -> bool {
    without_columns(value).is_some_and(|bound| bound.constant().is_some_and(|c| c.is_null(0)))
}

fn without_columns(value: &Typed) -> Option<Bound> {
    Bound::new(&value.expr, &*Schema::new(Vec::new(), 0).ok()?).ok()
}
