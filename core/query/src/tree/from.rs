//! The relations of a FROM clause.

use sqlparser::ast::{Ident, Select, TableFactor};
use wellhead_streams::sql::Position;

/// A stream or table that a name stands for.
#[derive(Clone, Debug, Default)]
pub struct RelationInfo {
    /// It has a row for each key.
    pub table: bool,
    pub key: Vec<String>,
}

/// A relation in FROM, with the name that qualifies its columns.
pub struct Relation {
    pub qualifier: Ident,
    pub known: Option<RelationInfo>,
    pub place: Position,
}

pub fn relation(
    t: &TableFactor,
    known: &dyn Fn(&str) -> Option<RelationInfo>,
    ctes: &[String],
) -> Option<Relation> {
    match t {
        TableFactor::Table { name, alias, args: None, .. } => {
            let last = name.0.last()?.as_ident()?.clone();
            let at = last.span.start;
            let known = if name.0.len() == 1 && !ctes.contains(&last.value) {
                known(&last.value)
            } else {
                None
            };
            let qualifier = alias.as_ref().map_or(last, |a| a.name.clone());
            Some(Relation {
                qualifier,
                known,
                place: Position { line: at.line, column: at.column },
            })
        }
        TableFactor::Derived { alias: Some(a), .. } => {
            Some(Relation { qualifier: a.name.clone(), known: None, place: Position::default() })
        }
        _ => None,
    }
}
pub fn relations(
    s: &Select,
    known: &dyn Fn(&str) -> Option<RelationInfo>,
    ctes: &[String],
) -> Vec<Relation> {
    let factors = s
        .from
        .iter()
        .flat_map(|f| std::iter::once(&f.relation).chain(f.joins.iter().map(|j| &j.relation)));
    factors.filter_map(|t| relation(t, known, ctes)).collect()
}
