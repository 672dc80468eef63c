//! Accessors for the nodes of sqlparser's tree, and their positions.

use crate::Position;
use crate::plan::SortKey;
use sqlparser::ast::{self, Expr as E, FunctionArg, FunctionArgExpr, SetExpr, TableFactor};
use sqlparser::tokenizer::Location;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::Expr;

/// An expression without its parentheses.
pub fn unnested(mut e: &E) -> &E {
    while let E::Nested(inner) = e {
        e = inner;
    }
    e
}

/// The operands of a condition's top-level ANDs.
pub fn conjuncts(e: &E) -> Vec<&E> {
    let (mut open, mut found) = (vec![e], Vec::new());
    while let Some(e) = open.pop() {
        match unnested(e) {
            E::BinaryOp { left, op: ast::BinaryOperator::And, right } => {
                open.extend([&**right, left]);
            }
            other => found.push(other),
        }
    }
    found
}

/// The parts of `a` or `a.b.c`.
pub fn name_parts(e: &E) -> Option<Vec<&str>> {
    match e {
        E::Identifier(name) => Some(vec![&name.value]),
        E::CompoundIdentifier(parts) => Some(parts.iter().map(|p| p.value.as_str()).collect()),
        _ => None,
    }
}

pub fn dotted(name: &ast::ObjectName) -> String {
    let parts = name.0.iter().filter_map(|part| Some(part.as_ident()?.value.as_str()));
    parts.collect::<Vec<_>>().join(".")
}

/// An integer literal without a sign or parentheses.
pub fn integer(e: &E) -> Option<i64> {
    let E::Value(v) = e else { return None };
    if let ast::Value::Number(n, _) = &v.value { n.replace('_', "").parse().ok() } else { None }
}

/// A call's arguments, which must be plain expressions.
pub fn arguments_of(f: &ast::Function) -> Result<Vec<&E>> {
    match &f.args {
        ast::FunctionArguments::List(list) => plain_arguments(&f.name, &list.args),
        _ => Ok(Vec::new()),
    }
}

pub(crate) fn plain_arguments<'e>(
    name: &ast::ObjectName,
    args: &'e [FunctionArg],
) -> Result<Vec<&'e E>> {
    let plain = |arg: &'e FunctionArg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) => Ok(e),
        FunctionArg::Unnamed(_) => {
            Err(Error::invalid_arg(format!("* is not a valid argument of {name}")))
        }
        _ => Err(Error::invalid_arg(format!("a named argument is not a valid argument of {name}"))),
    };
    args.iter().map(plain).collect()
}

/// Null sorts as the greatest value.
pub(crate) fn sort_key(expr: Expr, options: &ast::OrderByOptions) -> SortKey {
    let descending = options.sort == Some(ast::OrderBySort::Desc);
    SortKey { expr, descending, nulls_first: options.nulls_first.unwrap_or(descending) }
}

pub(crate) fn to_position(at: Location) -> Position {
    Position { line: at.line, column: at.column }
}

pub(crate) fn name_position(name: &ast::ObjectName) -> Position {
    let first = name.0.first().and_then(|part| part.as_ident());
    first.map_or_default(|name| to_position(name.span.start))
}

pub(crate) fn query_position(query: &ast::Query) -> Position {
    let with = query.with.as_ref().map(|with| to_position(with.with_token.0.span.start));
    with.unwrap_or_else(|| body_position(&query.body))
}

pub(crate) fn body_position(mut body: &SetExpr) -> Position {
    while let SetExpr::SetOperation { left, .. } = body {
        body = left;
    }
    let token = match body {
        SetExpr::Query(inner) => return query_position(inner),
        SetExpr::Select(select) => Some(&select.select_token),
        SetExpr::Values(values) => values.rows.first().map(|row| &row.opening_token),
        _ => None,
    };
    let at = token.map(|token| to_position(token.0.span.start)).filter(|at| at.line > 0);
    // `FROM name` alone has no SELECT.
    at.or_else(|| Some(table_position(&body.as_select()?.from.first()?.relation)))
        .unwrap_or_default()
}

/// The position of the first word of a name or subquery in FROM.
pub fn table_position(table: &TableFactor) -> Position {
    match table {
        TableFactor::Table { name, .. } | TableFactor::Function { name, .. } => name_position(name),
        TableFactor::Derived { subquery, .. } => query_position(subquery),
        TableFactor::NestedJoin { table_with_joins, .. } => {
            table_position(&table_with_joins.relation)
        }
        _ => Position::default(),
    }
}

pub(crate) fn error(at: Position, message: &str) -> Error {
    at.annotate(&Error::invalid_arg(message))
}

pub(crate) fn not_a_file(file: &str, wanted: &str) -> String {
    format!(
        "a file is read by a SELECT without EMIT, and the name of {wanted} is required here: \
         `wellhead load {file}` loads it into a topic, and with --dry-run shows its columns"
    )
}
