//! The relations of a FROM clause.

use sqlparser::ast::{Ident, Select, SetExpr, TableAlias, TableFactor};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Tokenizer;
use wellhead_base::{Error, Result};
use wellhead_streams::sql::{Dialect, Position, table_position};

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
            Some(Relation { qualifier: a.name.clone(), known: None, place: table_position(t) })
        }
        _ => None,
    }
}
pub fn relations(
    s: &Select,
    known: &dyn Fn(&str) -> Option<RelationInfo>,
    ctes: &[String],
) -> Vec<Relation> {
    factors(s).filter_map(|t| relation(t, known, ctes)).collect()
}

pub fn factors(s: &Select) -> impl Iterator<Item = &TableFactor> {
    s.from
        .iter()
        .flat_map(|f| std::iter::once(&f.relation).chain(f.joins.iter().map(|j| &j.relation)))
}

pub fn factors_mut(s: &mut Select) -> impl Iterator<Item = &mut TableFactor> {
    s.from.iter_mut().flat_map(|f| {
        std::iter::once(&mut f.relation).chain(f.joins.iter_mut().map(|j| &mut j.relation))
    })
}

pub fn qualifier(table: &TableFactor) -> Option<Ident> {
    if let TableFactor::UNNEST { alias, .. } = table {
        return alias.as_ref().map(|alias| alias.name.clone());
    }
    Some(relation(table, &|_| None, &[])?.qualifier)
}

pub fn alias(mut name: Ident) -> TableAlias {
    // The name of a file is in apostrophes.
    name.quote_style = name.quote_style.map(|_| '"');
    TableAlias { explicit: true, name, columns: Vec::new(), at: None }
}

/// Gives each subquery an alias, so that its columns can be qualified.
pub fn name_subqueries(s: &mut Select) {
    for (nth, table) in factors_mut(s).enumerate() {
        if let TableFactor::Derived { alias: name @ None, .. } = table {
            *name = Some(alias(Ident::new(format!("subquery{nth}"))));
        }
    }
}

/// Replaces `table` with `(SELECT items FROM table rest)`, under the same name and position.
pub fn wrap<'t>(table: &'t mut TableFactor, items: &str, rest: &str) -> Result<&'t mut Select> {
    let invalid =
        |e: &dyn std::fmt::Display| Error::invalid_arg(format!("FROM cannot be planned: {e}"));
    let tokens = Tokenizer::new(&Dialect, &format!("SELECT {items} FROM input {rest}")).tokenize();
    let mut parser = Parser::new(&Dialect).with_tokens(tokens.map_err(|e| invalid(&e))?);
    let subquery = parser.parse_query().map_err(|e| invalid(&e))?;
    let (at, alias) = (table_position(table), qualifier(table).map(alias));
    let input = std::mem::replace(
        table,
        TableFactor::Derived { lateral: false, subquery, alias, sample: None },
    );
    let TableFactor::Derived { subquery, .. } = table else { unreachable!("it was just replaced") };
    let SetExpr::Select(select) = &mut *subquery.body else { unreachable!("the text is a SELECT") };
    select.select_token.0.span.start = (at.line, at.column).into();
    select.from[0].relation = input;
    Ok(select)
}
