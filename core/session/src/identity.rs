//! Which stored query an INSERT ... SELECT without a name continues.
//!
//! Its identity is its target and sources. Several INSERTs may share those, so one counts as edited
//! only if a script that creates one of these relations no longer has its text.
//!
//! Only the same owner's queries match. Several edited INSERTs are paired in order, or refused if
//! their numbers differ. Among over 128 KiB of INSERTs, none counts as edited.

use crate::parse_script;
use std::collections::BTreeSet;
use wellhead_base::{Error, Result};
use wellhead_sql::syntax::Statement;
use wellhead_streams_sql::{inputs, recorded};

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
        Some(Insert { route, text: recorded::text(statement), is_named })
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
    let normalize = |text| {
        let mut statement = parse_script(text).ok()?.pop()?.statement.body().clone();
        match &mut statement {
            Statement::CreateSink(sink) => return Some(format!("{} {:?}", sink.from, sink.with)),
            Statement::CreatePipeline(pipeline) => {
                let texts = pipeline.statements.iter().map(|s| recorded::text(&s.statement));
                let texts = texts.collect::<Vec<_>>().join(";");
                return Some(format!("{:?} {texts}", pipeline.with));
            }
            Statement::Create { if_not_exists, .. } | Statement::CreateAs { if_not_exists, .. } => {
                *if_not_exists = false;
            }
            Statement::Insert { .. } => {}
            _ => return None,
        }
        Some(recorded::text(&statement))
    };
    normalize(a).is_some_and(|a| Some(a) == normalize(b))
}
