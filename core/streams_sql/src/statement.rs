//! What a parsed statement says without a catalog.

use crate::expr::Scalar;
use crate::options::OptionReader;
use crate::{Options, Position};
use wellhead_base::{Error, Result};
use wellhead_sql::parse::{parse_definition, parse_query, quoted};
use wellhead_sql::syntax::{Query, Statement, option};

/// The streams, tables, views and files that its query names, as they are written.
pub fn inputs(statement: &Statement) -> Vec<(String, Position)> {
    if let Statement::Create { with, .. } = statement.body() {
        let names = view_text(with).map_or_default(names_in);
        return names.into_iter().map(|name| (name, Position::default())).collect();
    }
    let relations = statement.query().into_iter().flat_map(|query| &query.relations);
    relations.map(|r| (r.name.clone(), r.position)).collect()
}

/// The option `history` of a valid declaration. That of a query is in its plan.
pub fn declared_history_ms(statement: &Statement) -> Option<i64> {
    let Statement::Create { kind, with, .. } = statement.body() else { return None };
    OptionReader::new(with, None).history_ms(*kind).ok()?
}

/// `SELECT * FROM name`.
pub(crate) fn select_all(name: &str) -> Result<Query> {
    let mut query = parse_query(&format!("SELECT * FROM {}", quoted(name)))?;
    query.annotations.is_generated = true;
    Ok(query)
}

/// The query of a CREATE VIEW.
pub(crate) fn view_text(with: &Options) -> Option<&str> {
    match &with[..] {
        [(name, Scalar::String(text))] if name == option::QUERY => Some(text),
        _ => None,
    }
}

pub(crate) fn names_in(text: &str) -> Vec<String> {
    parse_definition(text).into_iter().flat_map(|query| query.relations).map(|r| r.name).collect()
}

pub(crate) fn reject_limit(q: &Query) -> Result<()> {
    match q.annotations.row_limit {
        None => Ok(()),
        Some(_) => Err(Error::invalid_arg(
            "LIMIT is only supported on a connection: an application's query runs until it is \
             stopped. A stored result needs ORDER BY before its LIMIT, unless it is a materialized \
             view",
        )),
    }
}
