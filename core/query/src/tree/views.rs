//! Resolves what a one-off query needs the catalog for: views, computed columns and ksqlDB's
//! pseudo-columns. The result is text again, so that an external engine can run it.

use super::from::{factors, qualifier};
use super::lookup::relations_of;
use super::subqueries::member_name;
use crate::walk::{AstVisitor, walk};
use sqlparser::ast::{Expr, Ident, Select, SelectItem, TableFactor};
use sqlparser::tokenizer::{Location, Token, Tokenizer};
use std::ops::ControlFlow;
use wellhead_base::{Error, Result};
use wellhead_streams::sql::{
    Catalog, Dialect, OneOffQuery, SYNONYMS, Statement, offset, parse_script,
};

/// The maximum number of uses of views in a query, including those in views.
const VIEWS_MAX: usize = 200;

/// The query with each view replaced by its definition. None if there is nothing to replace.
pub fn expand_views(q: &OneOffQuery, catalog: &Catalog) -> Result<Option<OneOffQuery>> {
    let defined =
        relations_of(&q.tree).iter().any(|(name, _)| catalog.definition_of(name).is_some());
    if !defined && SYNONYMS.iter().all(|(name, _)| q.mentions(name) == 0) {
        return Ok(None);
    }
    // A definition moves the rest of its line, so clauses are refused first.
    super::check_clauses(q, &mut q.tree.clone(), &|_| false, &|_| false)?;
    let text = expand(&q.text, catalog, false, &mut 0).map_err(|e| q.place.annotate(&e))?;
    let pad = |with: &str, to: u64| with.repeat(to.saturating_sub(1) as usize);
    parse(&(pad("\n", q.place.line) + &pad(" ", q.place.column) + &text)).map(Some)
}

fn expand(text: &str, catalog: &Catalog, is_view: bool, views: &mut usize) -> Result<String> {
    let mut q = parse(text)?;
    let mut found = Names::default();
    let relations: Vec<String> = relations_of(&q.tree).into_iter().map(|(name, _)| name).collect();
    let _ = walk(&mut q.tree, &mut found);
    let mut edits: Vec<(Location, Location, String)> = Vec::new();
    for (name, has_alias) in found
        .tables
        .iter()
        .filter(|(name, _)| name.span.start.line > 0 && relations.contains(&name.value))
    {
        let Some(definition) = catalog.definition_of(&name.value) else { continue };
        *views += 1;
        if *views > VIEWS_MAX {
            return Err(Error::invalid_arg(format!(
                "a query can use views at most {VIEWS_MAX} times"
            )));
        }
        let mut query = one_line(definition.text);
        if definition.is_view {
            query = expand(&query, catalog, true, views)?;
        }
        let alias = if *has_alias { String::new() } else { format!(" AS {name}") };
        edits.push((name.span.start, name.span.end, format!("({query}){alias}")));
    }
    let mut named: Vec<&Ident> = found.members.iter().filter(|_| is_view).collect();
    for (theirs, ours) in SYNONYMS {
        let same = |name: &Ident| name.value.eq_ignore_ascii_case(theirs);
        // A file may have any column.
        let may_have = |name: &String| {
            catalog
                .column_names(name)
                .is_none_or(|all| all.iter().any(|c| c.eq_ignore_ascii_case(theirs)))
        };
        if q.mentions(theirs) == 0
            || found.aliases.iter().any(same)
            || relations.iter().any(may_have)
        {
            continue;
        }
        edits.extend(
            found
                .columns
                .iter()
                .filter(|c| same(c))
                .map(|c| (c.span.start, c.span.end, ours.to_owned())),
        );
        named.extend(found.selected.iter().filter(|c| same(c)));
    }
    edits.extend(named.iter().map(|name| (name.span.end, name.span.end, format!(" AS {name}"))));
    edits.sort();
    edits.dedup();
    let mut expanded = text.to_owned();
    for (start, end, new) in edits.iter().rev() {
        expanded.replace_range(offset(text, *start)..offset(text, *end), new);
    }
    Ok(expanded)
}

/// A definition without line breaks and comments, and without its final STATE TTL or EMIT.
fn one_line(text: &str) -> String {
    let tokens = Tokenizer::new(&Dialect, text).with_unescape(false).tokenize().unwrap_or_default();
    let spelt =
        |t: &Token| if let Token::Whitespace(_) = t { " ".to_owned() } else { t.to_string() };
    let mut words: Vec<String> = tokens.iter().map(spelt).collect();
    words.dedup_by(|a, b| a == " " && b == " ");
    let is_duration = |word: &String| {
        word.starts_with(|c: char| c == '\'' || c.is_ascii_digit())
            || word.eq_ignore_ascii_case("INTERVAL")
    };
    let end = words.windows(3).enumerate().position(|(i, pair)| {
        match pair.concat().to_ascii_uppercase().as_str() {
            "EMIT CHANGES" | "EMIT FINAL" | "EMIT EVERY" => true,
            "STATE TTL" => words[i + 3..].iter().take(2).any(is_duration),
            _ => false,
        }
    });
    words[..end.unwrap_or(words.len())].concat()
}

fn parse(text: &str) -> Result<OneOffQuery> {
    match parse_script(text)?.pop() {
        Some((Statement::Ask(q), _)) => Ok(q),
        _ => Err(Error::invalid_arg(format!("{text} is not a one-off query"))),
    }
}

/// The names in a query.
#[derive(Default)]
struct Names {
    /// Each with whether it has an alias.
    tables: Vec<(Ident, bool)>,
    columns: Vec<Ident>,
    aliases: Vec<Ident>,
    qualifiers: Vec<Ident>,
    /// The columns and the struct members that are selected without an alias.
    selected: Vec<Ident>,
    members: Vec<Ident>,
}

impl Names {
    fn column(&self, e: &Expr) -> Option<Ident> {
        let is_qualifier = |name: &Ident| self.qualifiers.iter().any(|q| q.value == name.value);
        match e {
            Expr::Identifier(name) => Some(name.clone()),
            Expr::CompoundIdentifier(parts) if parts.len() == 2 && is_qualifier(&parts[0]) => {
                parts.last().cloned()
            }
            _ => None,
        }
    }
}

impl AstVisitor for Names {
    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        if let TableFactor::Table { name, alias, args: None, .. } = table
            && let [part] = &name.0[..]
        {
            self.tables.extend(part.as_ident().map(|name| (name.clone(), alias.is_some())));
        }
        ControlFlow::Continue(())
    }
    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        self.qualifiers.extend(factors(select).filter_map(qualifier));
        for (i, item) in select.projection.iter().enumerate() {
            self.members.extend(member_name(select, i));
            match item {
                SelectItem::UnnamedExpr(e) => self.selected.extend(self.column(e)),
                SelectItem::ExprWithAlias { alias, .. } => self.aliases.push(alias.clone()),
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }
    fn pre_visit_expr(&mut self, e: &mut Expr) -> ControlFlow<Error> {
        self.columns.extend(self.column(e));
        ControlFlow::Continue(())
    }
}
