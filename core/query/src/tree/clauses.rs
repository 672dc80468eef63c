//! Applies the front end's clause rules to every node of a one-off query. DataFusion would ignore
//! several of these clauses.

use crate::nodes::called;
use crate::walk::{AstVisitor, walk};
use sqlparser::ast::{Expr, Query, Select, Statement, TableFactor};
use std::ops::ControlFlow;
use wellhead_base::{Error, Result};
use wellhead_streams::sql::OneOffQuery;
use wellhead_streams::sql::clauses::{Checked, Engine::OneOff, scalar_function, topic_options};

/// `is_scalar` names the scalar functions that the engine has beside ours, and `is_topic` the
/// declared streams and tables, whose names may look like those of files.
pub fn check_clauses(
    q: &OneOffQuery,
    tree: &mut Statement,
    is_scalar: &dyn Fn(&str) -> bool,
    is_topic: &dyn Fn(&str) -> bool,
) -> Result<()> {
    walk(tree, &mut Check { q, is_scalar, is_topic }).break_value().map_or(Ok(()), Err)
}

struct Check<'a> {
    q: &'a OneOffQuery,
    is_scalar: &'a dyn Fn(&str) -> bool,
    is_topic: &'a dyn Fn(&str) -> bool,
}

impl Check<'_> {
    fn report(&self, checked: Checked) -> ControlFlow<Error> {
        checked.map_or_else(|r| ControlFlow::Break(self.q.refuse(&r)), ControlFlow::Continue)
    }
}

impl AstVisitor for Check<'_> {
    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        self.report(OneOff.query(query))
    }
    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        self.report(OneOff.select(select))
    }
    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        if let TableFactor::Table { name, with_hints, .. } = table
            && name.0.iter().filter_map(|part| part.as_ident()).any(|i| (self.is_topic)(&i.value))
        {
            self.report(topic_options(!with_hints.is_empty()))?;
        }
        self.report(OneOff.table(table))
    }
    fn pre_visit_expr(&mut self, e: &mut Expr) -> ControlFlow<Error> {
        let Expr::Function(f) = e else { return ControlFlow::Continue(()) };
        if called(f).is_some_and(|name| (self.is_scalar)(&name)) {
            self.report(scalar_function(f))?;
        }
        self.report(OneOff.function(f))
    }
}
