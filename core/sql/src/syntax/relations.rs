//! The names of the streams, tables, views and files that a query reads.

use super::Annotations;
use super::{dotted, plain_arguments, table_position, to_position, unnested};
use crate::Position;
use crate::plan::TableOptions;
use sqlparser::ast::{self, TableFactor, Visit, Visitor};
use std::ops::ControlFlow;
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// The file-reading functions of other dialects.
#[rustfmt::skip]
pub const READERS: [&str; 8] = [
    "read_csv", "read_csv_auto", "read_parquet", "parquet_scan", "read_json", "read_json_auto",
    "read_ndjson", "read_ndjson_auto",
];

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RelationName {
    pub name: String,
    /// Qualifies its columns unless it has an alias: the last part of a dotted name.
    pub qualifier: String,
    pub options: TableOptions,
    pub position: Position,
}

impl RelationName {
    /// None for a subquery or a table function.
    pub fn of(table: &TableFactor) -> Result<Option<RelationName>> {
        let TableFactor::Table { name: written, args, with_hints, .. } = table else {
            return Ok(None);
        };
        let mut name = dotted(written);
        let last = written.0.last().and_then(|part| part.as_ident()).map(|part| &part.value);
        let mut qualifier = last.filter(|last| !is_extension(last)).unwrap_or(&name).clone();
        if let Some(args) = args {
            let reader = name.to_ascii_lowercase();
            if !READERS.contains(&reader.as_str()) {
                return Ok(None);
            }
            let args = plain_arguments(written, &args.args).ok().filter(|args| args.len() == 1);
            name = args.and_then(|args| string(args[0])).ok_or_else(|| {
                Error::invalid_arg(format!(
                    "{reader} takes only the file name, and detects the format: SELECT ... FROM \
                     'name.csv'"
                ))
            })?;
            qualifier.clone_from(&name);
        }
        let options = with_hints.iter().map(option).collect::<Result<_>>()?;
        Ok(Some(RelationName { name, qualifier, options, position: table_position(table) }))
    }
}

fn is_extension(word: &str) -> bool {
    let all = ["csv", "tsv", "json", "jsonl", "ndjson", "parquet", "avro", "gz"];
    all.iter().any(|extension| word.eq_ignore_ascii_case(extension))
}

fn string(e: &ast::Expr) -> Option<String> {
    if let ast::Expr::Value(v) = unnested(e) { v.value.clone().into_string() } else { None }
}

fn option(hint: &ast::Expr) -> Result<(String, String)> {
    let ast::Expr::BinaryOp { left, op: ast::BinaryOperator::Eq, right } = hint else {
        return Err(Error::invalid_arg(format!(
            "WITH after a file name takes name = 'value', such as dates = 'dmy', and not {hint}"
        )));
    };
    let value = string(right).unwrap_or_else(|| unnested(right).to_string());
    Ok((left.to_string().trim_matches('"').to_owned(), value))
}

/// Every name for which the binder may ask the catalog, each once with its options.
/// Marks the versions that follow a name, and notes the aliases that are not in lower case.
pub(crate) fn relations(query: &ast::Query, text: &mut Annotations) -> Vec<RelationName> {
    let Annotations { joins, versions, unfolded, .. } = text;
    let mut collector = Collector { versions, ..Collector::default() };
    let _ = query.visit(&mut collector);
    for e in joins.iter().flat_map(|join| join.as_of.iter().chain(&join.match_condition)) {
        let _ = (**e).visit(&mut collector);
    }
    *unfolded = collector.unfolded;
    collector.found
}

/// The position of an unquoted name that has a capital letter.
pub(crate) fn unfolded(name: &ast::Ident) -> Option<Position> {
    let is_unfolded =
        name.quote_style.is_none() && name.value.bytes().any(|b| b.is_ascii_uppercase());
    is_unfolded.then(|| to_position(name.span.start))
}

pub(crate) fn unfolded_aliases(items: &[ast::SelectItem]) -> impl Iterator<Item = Position> {
    items.iter().filter_map(|item| match item {
        ast::SelectItem::ExprWithAlias { alias, .. } => unfolded(alias),
        _ => None,
    })
}

#[derive(Default)]
struct Collector<'a> {
    versions: &'a mut [TableVersion],
    /// The WITH clause of each enclosing query.
    scopes: Vec<WithScope>,
    found: Vec<RelationName>,
    unfolded: Vec<Position>,
}

impl Collector<'_> {
    fn add_columns_of(&mut self, alias: &ast::TableAlias) {
        self.unfolded.extend(alias.columns.iter().filter_map(|column| unfolded(&column.name)));
    }
}

struct WithScope {
    names: Vec<String>,
    /// The queries of a WITH clause are visited first, and each then comes into scope.
    visible: usize,
}

impl Visitor for Collector<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &ast::Query) -> ControlFlow<()> {
        let ctes = query.with.iter().flat_map(|with| &with.cte_tables);
        ctes.clone().for_each(|cte| self.add_columns_of(&cte.alias));
        let names = ctes.map(|cte| cte.alias.name.value.to_lowercase()).collect();
        let visible = usize::from(query.with.as_ref().is_some_and(|with| with.recursive));
        self.scopes.push(WithScope { names, visible });
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &ast::Query) -> ControlFlow<()> {
        self.scopes.pop();
        self.scopes.last_mut().into_iter().for_each(|scope| scope.visible += 1);
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &ast::Select) -> ControlFlow<()> {
        self.unfolded.extend(unfolded_aliases(&select.projection));
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::Function { alias: Some(alias), .. }
        | TableFactor::UNNEST { alias: Some(alias), .. } = table
        {
            self.add_columns_of(alias);
        }
        if let Some(version) = self.versions.iter_mut().find(|version| version.follows(table)) {
            version.follows_table = true;
        }
        if let Ok(Some(new)) = RelationName::of(table) {
            let mut ctes = self.scopes.iter().flat_map(|s| s.names.iter().take(s.visible));
            let is_same = |old: &RelationName| old.name == new.name && old.options == new.options;
            let lower = new.name.to_lowercase();
            if !ctes.any(|name| *name == lower) && !self.found.iter().any(is_same) {
                self.found.push(new);
            }
        }
        ControlFlow::Continue(())
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct JoinClauses {
    /// The position of the first word of the right side.
    pub position: Position,
    pub within: Option<(i64, i64)>,
    pub grace_ms: Option<i64>,
    pub ttl_ms: Option<i64>,
    /// The time of FOR SYSTEM_TIME AS OF.
    pub as_of: Option<Arc<ast::Expr>>,
    /// ASOF JOIN, whose inequality is in ON or in MATCH_CONDITION.
    pub is_asof: bool,
    pub match_condition: Option<Arc<ast::Expr>>,
}

/// A clause FOR SYSTEM_TIME AS OF.
#[derive(Clone, Debug, PartialEq)]
pub struct TableVersion {
    pub(crate) time: Arc<ast::Expr>,
    pub(crate) position: Position,
    /// The position of the token before it.
    pub(crate) previous: Position,
    /// It is between JOIN and ON.
    pub(crate) is_joined: bool,
    /// It is the first one of a name in FROM.
    pub(crate) follows_table: bool,
}

impl TableVersion {
    /// Whether it follows this table's name or alias.
    pub(crate) fn follows(&self, table: &TableFactor) -> bool {
        let TableFactor::Table { name, alias, args: None, .. } = table else { return false };
        let parts = name.0.iter().filter_map(|part| part.as_ident());
        let mut words = parts.chain(alias.iter().map(|alias| &alias.name));
        words.any(|word| to_position(word.span.start) == self.previous)
    }
}
