//! Recognizes the SELECT statements that a pull query may answer: those that look up a key.
//!
//! They have a grammar of their own, `SimpleSelect`, in which any word is a column. The node
//! refuses a word that is none, such as `current_date`, and the statement then runs as a scan.

use super::protocol::{Condition, FoundRows, Lookup};
use serde_json::Value;
use wellhead_expr::postgres::is_canonical_uuid;
use wellhead_sql::parse::SimpleSelect;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams::logical::SqlType;
use wellhead_streams::sql::names;
use wellhead_streams::{Expr, Scalar};

/// None unless the statement's only conditions are equalities with literals.
pub fn parse(statement: &str) -> Option<Lookup> {
    let SimpleSelect { columns, table, filter, limit } = SimpleSelect::parse(statement)?;
    let conditions = conditions(&filter?)?;
    Some(Lookup { table, columns, conditions, limit, fresh: false })
}

pub fn key_lookup(parsed: &Parsed) -> Option<Lookup> {
    let is_query = matches!(parsed.statement, Statement::OneOff { .. });
    is_query.then(|| parse(&parsed.text))?
}

/// Whether each value of a lookup has its column's type, so that a scan would find the same rows.
pub fn needs_no_conversion(lookup: &Lookup, found: &FoundRows) -> bool {
    lookup.conditions.iter().all(|Condition { column, value, .. }| {
        let at = names::find(column, found.fields.iter().map(|field| field.name.as_str()));
        match (at.and_then(|at| found.types.get(at)), value) {
            (Some(ty), Value::Number(n)) if ty.is_integer() => n.is_i64(),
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
        ("=", [left, right]) => {
            Some(vec![condition(left, right).or_else(|| condition(right, left))?])
        }
        _ => None,
    }
}

fn condition(column: &Expr, literal: &Expr) -> Option<Condition> {
    let (Expr::Col(column), Expr::Lit(literal)) = (column, literal) else { return None };
    let value = match literal {
        Scalar::Bool(value) => Value::from(*value),
        Scalar::Int(value) => Value::from(*value),
        Scalar::String(value) => Value::from(value.as_str()),
        _ => return None,
    };
    Some(Condition { column: column.clone(), value })
}
