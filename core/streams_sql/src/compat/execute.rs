//! The released entry points that take a public [`Statement`]. They convert it first.

use super::statement::{TYPES, declared_types};
use super::{Column, Statement};
use crate::logical_types::type_of;
use crate::plan::{Plan, released};
use crate::types::Field;
use crate::{Catalog, Position, QueryResult, Session};
use std::collections::BTreeSet;
use wellhead_base::Result;
use wellhead_sql::{syntax, with_large_stack};

impl Catalog {
    /// Applies a statement to the plan. On error, the plan and the catalog are unchanged.
    pub fn execute(&mut self, plan: &mut released::Plan, s: &Statement) -> Result<QueryResult> {
        let statement = s.to_syntax()?;
        Plan::edit(plan, |plan| self.execute_logged(plan, &statement))
    }

    /// The declared names that a statement reads, including views and what those read.
    #[doc(hidden)]
    pub fn reads(&self, statement: &Statement) -> BTreeSet<String> {
        statement.to_syntax().map_or_default(|s| crate::reads(self, &s))
    }
}

impl Session {
    pub fn execute(&mut self, s: &Statement) -> Result<QueryResult> {
        self.catalog.execute(&mut self.plan, s)
    }
}

impl Statement {
    /// The streams, tables, views and files that its query names, as they are written.
    #[doc(hidden)]
    pub fn inputs(&self) -> Vec<(String, Position)> {
        self.to_syntax().map_or_default(|s| crate::inputs(&s))
    }

    /// The option `history` of a valid declaration. That of a query is in its plan.
    #[doc(hidden)]
    pub fn declared_history_ms(&self) -> Option<i64> {
        crate::declared_history_ms(&self.to_syntax().ok()?)
    }

    pub(super) fn to_syntax(&self) -> Result<syntax::Statement> {
        use syntax::Statement as S;
        Ok(match *self {
            Statement::Create { kind, ref name, if_not_exists, ref columns, ref with } => {
                let types = declared_types(with);
                let logical = |c: &Column| {
                    let ty = type_of(&types, &Field::new(&c.name, c.ty.clone()));
                    syntax::Column::new(c.name.clone(), ty, c.key)
                };
                let columns = columns.iter().map(logical).collect();
                let with = with.iter().filter(|(option, _)| option != TYPES).cloned().collect();
                S::Create { kind, name: name.clone(), if_not_exists, columns, with }
            }
            Statement::CreateAs { kind, ref name, if_not_exists, ref with, ref query } => {
                let (name, with, query) = (name.clone(), with.clone(), query.to_syntax()?);
                S::CreateAs { kind, name, if_not_exists, with, query }
            }
            Statement::Replace(ref inner) => S::Replace(Box::new(inner.to_syntax()?)),
            Statement::Drop { kind, ref name, if_exists, delete_topic } => {
                S::Drop { kind, name: name.clone(), if_exists, delete_topic }
            }

            Statement::Insert { ref into, ref query } => {
                S::Insert { into: into.clone(), query: query.to_syntax()? }
            }
            Statement::Values { ref into, ref columns, ref rows } => {
                S::Values { into: into.clone(), columns: columns.clone(), rows: rows.clone() }
            }
            Statement::Terminate(ref name) => S::Terminate(name.clone()),

            Statement::Select(ref query) => S::Select(query.to_syntax()?),
            Statement::Ask(ref q) => {
                S::OneOff { query: with_large_stack(|| Ok(q.into()))?, describes: q.describes }
            }
            Statement::Explain(ref query) => S::Explain(query.to_syntax()?),
            Statement::Show(what) => S::Show(what),
            Statement::Describe(ref name) => S::Describe(name.clone()),
        })
    }
}
