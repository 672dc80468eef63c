//! Which stored query an INSERT ... SELECT without a name continues.
//!
//! Its identity is its target and sources. Several INSERTs may share those, so one counts as edited
//! only if a script that creates one of these relations no longer has its text.
//!
//! Only the same owner's queries match. Several edited INSERTs are paired in order, or refused if
//! their numbers differ. Among over 128 KiB of INSERTs, none counts as edited.

use crate::parse_script;
use crate::tokens::tokenize;
use sqlparser::ast::{self, VisitMut, VisitorMut};
use sqlparser::tokenizer::Token;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ops::ControlFlow;
use wellhead_base::{Error, Result};
use wellhead_sql::syntax::{Query, Statement};
use wellhead_sql::{clause_of, with_large_stack};
use wellhead_streams_sql::inputs;

/// An INSERT that the cluster runs.
#[derive(Clone, Copy)]
pub struct StoredInsert<'a> {
    pub name: &'a str,
    pub owner: &'a str,
    pub statement: &'a str,
}

pub struct Insert {
    /// The target and the sources, in lowercase.
    route: (String, BTreeSet<String>),
    /// Without regard to layout.
    text: String,
    is_named: bool,
}

impl Insert {
    pub fn of(statement: &Statement) -> Option<Insert> {
        let Statement::Insert { into, .. } = statement.body() else { return None };
        let sources = inputs(statement).iter().map(|(name, _)| name.to_lowercase()).collect();
        let route = (into.to_lowercase(), sources);
        let is_named = matches!(statement, Statement::NamedInsert(..));
        Some(Insert { route, text: canonical(statement)?, is_named })
    }

    pub fn parse(text: &str) -> Option<Insert> {
        Insert::of(&parse_script(text).ok()?.pop()?.statement)
    }

    pub fn is_named(&self) -> bool {
        self.is_named
    }

    /// The unnamed queries of this owner and route that the script lacks, oldest first.
    pub fn orphans<'a>(
        &self,
        catalog: &[StoredInsert<'a>],
        owner: &str,
        script: &[String],
    ) -> Vec<&'a str> {
        let script = self.siblings_in(script);
        let orphans = self.stored_siblings(catalog).into_iter().filter(|(object, stored)| {
            object.owner == owner
                && !stored.is_named
                && script.iter().all(|insert| insert.text != stored.text)
        });
        let mut orphans: Vec<&str> = orphans.map(|(object, _)| object.name).collect();
        orphans.sort_by_key(|name| (name.len(), *name));
        orphans
    }

    /// The query of which this is an edit. `script` is `Execute::inserts`.
    pub fn predecessor<'a>(
        &self,
        catalog: &[StoredInsert<'a>],
        owner: &str,
        script: &[String],
    ) -> Result<Option<&'a str>> {
        let (stored, mut new) = (self.stored_siblings(catalog), self.siblings_in(script));
        new.retain(|new| !new.is_named && stored.iter().all(|(_, old)| old.text != new.text));
        let orphans = self.orphans(catalog, owner, script);
        match new.iter().position(|insert| insert.text == self.text) {
            Some(at) if orphans.len() == new.len() => Ok(Some(orphans[at])),
            Some(_) if !orphans.is_empty() => Err(Error::invalid_arg(format!(
                "the script has {} new INSERT(s) with this target and sources, and lacks {}. Write \
                 an edited one as CREATE OR REPLACE QUERY name AS INSERT ..., before those that \
                 are new, and TERMINATE those that you have removed",
                new.len(),
                orphans.join(", ")
            ))),
            _ => Ok(None),
        }
    }

    fn siblings_in(&self, script: &[String]) -> Vec<Insert> {
        script.iter().filter_map(|s| Insert::parse(s)).filter(|i| i.route == self.route).collect()
    }

    fn stored_siblings<'a>(&self, catalog: &[StoredInsert<'a>]) -> Vec<(StoredInsert<'a>, Insert)> {
        let parsed = catalog.iter().filter_map(|o| Some((*o, Insert::parse(o.statement)?)));
        parsed.filter(|(_, insert)| insert.route == self.route).collect()
    }
}

/// Whether two definitions differ only in layout, OR REPLACE and IF NOT EXISTS.
pub fn is_same_definition(a: &str, b: &str) -> bool {
    let normalize = |text| canonical(&parse_script(text).ok()?.pop()?.statement);
    normalize(a).is_some_and(|a| Some(a) == normalize(b))
}

/// A text that equal definitions share. It is compared in memory, and never stored.
fn canonical(statement: &Statement) -> Option<String> {
    Some(match statement.body() {
        Statement::Create { kind, name, columns, with, .. } => {
            format!("{kind} {name:?} {columns:?} {with:?}")
        }
        Statement::CreateAs { kind, name, with, query, .. } => {
            format!("{kind} {name:?} {with:?} AS {}", canonical_query(query)?)
        }
        Statement::Insert { into, query } => format!("INSERT {into:?} {}", canonical_query(query)?),
        Statement::CreateSink(sink) => format!("SINK {:?} {:?}", sink.from, sink.with),
        Statement::CreatePipeline(pipeline) => {
            let members = pipeline.statements.iter().map(|member| canonical(&member.statement));
            format!("PIPELINE {:?} {:?}", pipeline.with, members.collect::<Option<Vec<_>>>()?)
        }
        _ => return None,
    })
}

/// The tree keeps the case of names, which may become those of columns. Only the tokens have the
/// streaming clauses.
fn canonical_query(query: &Query) -> Option<String> {
    let word = |token: Token| match token {
        Token::Word(word) => word.value.to_lowercase(),
        other => format!("{other:?}"),
    };
    let words: Vec<_> = tokenize(&query.text).into_iter().map(|t| word(t.token)).collect();
    let tree = with_large_stack(|| {
        let mut tree = (*query.tree).clone();
        let ControlFlow::Continue(()) = tree.visit(&mut LowercaseFunctions);
        Ok(tree.to_string())
    });
    Some(format!("{} {words:?}{}", tree.ok()?, clause_of(query.annotations.postgres.as_ref())))
}

struct LowercaseFunctions;

impl VisitorMut for LowercaseFunctions {
    type Break = Infallible;

    fn pre_visit_expr(&mut self, e: &mut ast::Expr) -> ControlFlow<Infallible> {
        if let ast::Expr::Function(call) = e {
            call.name = vec![ast::Ident::new(call.name.to_string().to_lowercase())].into();
        }
        ControlFlow::Continue(())
    }
}
