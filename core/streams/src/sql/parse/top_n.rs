//! `ORDER BY ... LIMIT n` in a continuous query is a Top-N of all rows.

use super::super::names;
use crate::expr::text::Sql;
use sqlparser::ast::{
    Expr, LimitClause, OrderBy, OrderByKind, Query, SelectItem, SetExpr, WindowType,
};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};

/// Replaces both clauses with `QUALIFY row_number() OVER (ORDER BY ...) <= n`. They stay, and are
/// refused, where that would mean something else.
pub(super) fn limit_as_rank(query: &mut Query) {
    if let (Some(condition), SetExpr::Select(select)) = (rank_condition(query), &mut *query.body) {
        (select.qualify, query.order_by, query.limit_clause) = (Some(condition), None, None);
    }
}

fn rank_condition(query: &Query) -> Option<Expr> {
    let select = query.body.as_select().filter(|s| s.distinct.is_none() && s.qualify.is_none())?;
    let OrderBy { kind: OrderByKind::Expressions(keys), interpolate: None } =
        query.order_by.as_ref()?
    else {
        return None;
    };
    let LimitClause::LimitOffset { limit: Some(Expr::Value(n)), offset: None, limit_by } =
        query.limit_clause.as_ref()?
    else {
        return None;
    };
    let limit: u32 = n.to_string().parse().ok().filter(|_| limit_by.is_empty())?;
    let items = select.projection.iter().map(|item| match item {
        SelectItem::ExprWithAlias { expr, alias } => (alias.value.as_str(), Some(expr)),
        SelectItem::UnnamedExpr(expr) => ("", Some(expr)),
        _ => ("", None),
    });
    let (aliases, items): (Vec<&str>, Vec<Option<&Expr>>) = items.unzip();
    let mut keys = keys.clone();
    for key in &mut keys {
        let selected = match &key.expr {
            Expr::Identifier(name) => {
                names::find(&name.value, aliases.iter().copied()).and_then(|i| items[i])
            }
            Expr::Value(position) => {
                let items = items.iter().copied().collect::<Option<Vec<_>>>()?;
                Some(*names::ordinal(position.to_string().parse().ok()?, &items).ok()?)
            }
            _ => None,
        };
        if let Some(selected) = selected {
            key.expr = selected.clone();
        }
    }
    // Errors are reported at the limit.
    let tokens =
        Tokenizer::new(&Sql, &format!("row_number() OVER () <= {limit}")).tokenize().ok()?;
    let tokens =
        tokens.into_iter().map(|token: Token| TokenWithSpan { token, span: n.span }).collect();
    let mut condition = Parser::new(&Sql).with_tokens_with_locations(tokens).parse_expr().ok()?;
    if let Expr::BinaryOp { left, .. } = &mut condition
        && let Expr::Function(call) = &mut **left
        && let Some(WindowType::WindowSpec(window)) = &mut call.over
    {
        window.order_by = keys;
    }
    Some(condition)
}
