//! Resolves the names in a query, finds their positions, and corrects their case.

use crate::walk::{AstVisitor, ExprVisitor, walk};
use sqlparser::ast::{Expr, Ident, Query, Statement, TableFactor};
use std::ops::ControlFlow;
use wellhead_base::Error;
use wellhead_streams::plan::Source;
use wellhead_streams::sql::{Catalog, OneOffQuery, Position, names};

/// Resolves a name in the catalog: an exact match, otherwise a unique case-insensitive one.
pub fn named(catalog: &Catalog, name: &str) -> Option<(String, Source)> {
    let (entry, _, _) = catalog.find(catalog.name_of(name)?).ok()?;
    Some((entry.name.clone(), entry.source.clone()?))
}
/// The only one of `names` that is equal but for case.
pub fn match_ignoring_case<'a>(name: &str, names: impl Iterator<Item = &'a str>) -> Option<String> {
    let mut others: Vec<&str> = names.filter(|n| *n != name).collect();
    others.sort_unstable();
    others.dedup();
    names::find(name, others.iter().copied()).map(|at| others[at].to_owned())
}

/// The names in FROM that are no subquery's, each once, and where they stand.
pub fn relations_of(tree: &Statement) -> Vec<(String, Position)> {
    struct Names(Vec<String>, Vec<(String, Position)>);
    impl AstVisitor for Names {
        fn pre_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
            self.0.extend(
                q.with.iter().flat_map(|w| w.cte_tables.iter().map(|c| c.alias.name.value.clone())),
            );
            ControlFlow::Continue(())
        }
        fn pre_visit_table_factor(&mut self, t: &mut TableFactor) -> ControlFlow<Error> {
            if let TableFactor::Table { name, args: None, .. } = t
                && let [part] = name.0.as_slice()
                && let Some(i) = part.as_ident()
                && !self.0.contains(&i.value)
                && !self.1.iter().any(|(n, _)| *n == i.value)
            {
                self.1.push((
                    i.value.clone(),
                    Position { line: i.span.start.line, column: i.span.start.column },
                ));
            }
            ControlFlow::Continue(())
        }
    }
    let mut names = Names(Vec::new(), Vec::new());
    let _ = walk(&mut tree.clone(), &mut names);
    names.1
}

/// Renames an unquoted identifier, and returns whether it was found.
pub fn rename(tree: &mut Statement, name: &str, to: &str) -> bool {
    let mut found = false;
    let mut one = |i: &mut Ident| {
        if i.value == name && i.quote_style.is_none() {
            *i = Ident { value: to.to_owned(), quote_style: None, span: i.span };
            found = true;
        }
    };
    let each = |e: &mut Expr| match e {
        Expr::Identifier(i) => one(i),
        Expr::CompoundIdentifier(parts) => parts.iter_mut().for_each(&mut one),
        _ => {}
    };
    let _ = walk(tree, &mut ExprVisitor(each));
    found
}

/// The position of a column or function name in a query.
pub fn position_of(q: &OneOffQuery, name: &str) -> Position {
    let mut at = None;
    let one = |e: &mut Expr| {
        let part = match e {
            Expr::Identifier(i) => Some(&*i).filter(|i| i.value == name),
            Expr::CompoundIdentifier(parts) => parts.iter().find(|i| i.value == name),
            Expr::Function(f) => f
                .name
                .0
                .iter()
                .filter_map(|p| p.as_ident())
                .find(|i| i.value.eq_ignore_ascii_case(name)),
            _ => None,
        };
        if let Some(i) = part.filter(|i| i.span.start.line > 0) {
            at.get_or_insert(Position { line: i.span.start.line, column: i.span.start.column });
        }
    };
    let _ = walk(&mut (*q.tree).clone(), &mut ExprVisitor(one));
    at.unwrap_or(q.place)
}
