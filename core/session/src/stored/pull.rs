//! Recognizes the SELECT statements that are pull queries.
//!
//! They have a released grammar of their own, `SimpleSelect`, in which any word is a column. The
//! syntax tree would make a literal or a call of some, such as `current_date`.

use super::protocol::{Condition, FoundRows, Lookup};
use serde_json::Value;
use wellhead_expr::postgres::is_canonical_uuid;
use wellhead_sql::parse::SimpleSelect;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams::logical::SqlType;
use wellhead_streams::sql::names;
use wellhead_streams::{Expr, Scalar};

/// Each comparison, and the same with its operands swapped.
const COMPARISONS: [(&str, &str); 5] =
    [("=", "="), ("<", ">"), ("<=", ">="), (">", "<"), (">=", "<=")];

pub fn parse(statement: &str) -> Option<Lookup> {
    let SimpleSelect { columns, table, filter, limit } = SimpleSelect::parse(statement)?;
    let conditions = filter.as_ref().map_or(Some(Vec::new()), conditions)?;
    // A comparison with null holds for no row.
    let limit = if conditions.iter().any(|c| c.value.is_null()) { Some(0) } else { limit };
    Some(Lookup { table, columns, conditions, limit, ..Lookup::default() })
}

/// A one-off query that may be a pull query by equalities.
pub fn key_lookup(parsed: &Parsed) -> Option<Lookup> {
    let is_query = matches!(parsed.statement, Statement::OneOff { .. });
    let lookup = is_query.then(|| parse(&parsed.text))??;
    let is_equality = |condition: &Condition| condition.operator == "=";
    (!lookup.conditions.is_empty() && lookup.conditions.iter().all(is_equality)).then_some(lookup)
}

/// Whether each value of a lookup has its column's type, so that it means the same in any dialect.
pub fn needs_no_conversion(lookup: &Lookup, found: &FoundRows) -> bool {
    lookup.conditions.iter().all(|Condition { column, value, .. }| {
        let at = names::find(column, found.fields.iter().map(|field| field.name.as_str()));
        match (at.and_then(|at| found.types.get(at)), value) {
            (Some(SqlType::Int), Value::Number(n)) => n.is_i64(),
            (Some(SqlType::Date), Value::String(text)) => text.len() == "2024-01-31".len(),
            (Some(SqlType::PgUuid), Value::String(text)) => is_canonical_uuid(text),
            (Some(SqlType::String), Value::String(_)) | (Some(SqlType::Bool), Value::Bool(_)) => {
                true
            }
            _ => false,
        }
    })
}

fn conditions(filter: &Expr) -> Option<Vec<Condition>> {
    let Expr::Call { name, args } = filter else { return None };
    match (name.as_str(), args.as_slice()) {
        ("and", all) => Some(all.iter().map(conditions).collect::<Option<Vec<_>>>()?.concat()),
        ("between", [column, low, high]) => {
            Some(vec![condition(column, ">=", low)?, condition(column, "<=", high)?])
        }
        (name, [left, right]) => {
            let (operator, swapped) = COMPARISONS.into_iter().find(|(op, _)| *op == name)?;
            let found = condition(left, operator, right);
            Some(vec![found.or_else(|| condition(right, swapped, left))?])
        }
        _ => None,
    }
}

fn condition(column: &Expr, operator: &str, literal: &Expr) -> Option<Condition> {
    let (Expr::Col(column), Expr::Lit(literal)) = (column, literal) else { return None };
    let value = match literal {
        Scalar::Null => Value::Null,
        Scalar::Bool(value) => Value::from(*value),
        Scalar::Int(value) | Scalar::Timestamp(value) => Value::from(*value),
        Scalar::Float(value) if value.is_finite() => Value::from(*value),
        Scalar::Decimal(value) => Value::from(value.to_string()),
        Scalar::String(value) => Value::from(value.as_str()),
        _ => return None,
    };
    Some(Condition { column: column.clone(), operator: operator.to_owned(), value })
}
