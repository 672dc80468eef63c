//! The statements that write rows, and the rules of a table's columns.

use super::{Annotations, Query};
use crate::typing::postgres::Target;
use sqlparser::ast;
use std::ops::ControlFlow;
use std::sync::Arc;

/// An expression, or with None the keyword DEFAULT.
pub type Value = Option<ast::Expr>;

/// INSERT, UPDATE, DELETE or CREATE TABLE ... AS. A connection runs it, once.
#[derive(Clone, Debug)]
pub struct Change {
    pub table: String,
    /// The name by which its expressions qualify the table's columns.
    pub alias: String,
    pub action: Arc<Action>,
    pub returning: Arc<[ast::SelectItem]>,
    pub text: Annotations,
}

impl Change {
    /// One of its queries, with the values of its placeholders.
    pub fn with_values(&self, query: &Query) -> Query {
        let mut query = query.clone();
        query.annotations.parameters = self.text.parameters.clone();
        query
    }

    /// Whether it is an INSERT ... VALUES that treats the rows of all sets of values alike.
    pub fn inserts_alike(&self) -> bool {
        matches!(&*self.action, Action::Insert { rows: NewRows::Values(_), on_conflict, .. }
            if !on_conflict.as_ref().is_some_and(OnConflict::has_placeholders))
    }
}

#[derive(Clone, Debug)]
pub enum Action {
    Insert {
        columns: Option<Vec<String>>,
        rows: NewRows,
        on_conflict: Option<OnConflict>,
    },
    /// Without assignments, it is DELETE.
    Update(Box<Update>),
    Create {
        if_not_exists: bool,
        rows: Query,
    },
}

#[derive(Clone, Debug)]
pub enum NewRows {
    Values(Vec<Vec<Value>>),
    Query(Box<Query>),
}

#[derive(Clone, Debug)]
pub struct OnConflict {
    /// Empty for any conflict.
    pub columns: Vec<String>,
    /// Empty for DO NOTHING.
    pub assignments: Vec<(String, Value)>,
    pub filter: Option<ast::Expr>,
}

impl OnConflict {
    fn has_placeholders(&self) -> bool {
        let find = |e: &ast::Expr| match e {
            ast::Expr::Value(v) if matches!(v.value, ast::Value::Placeholder(_)) => {
                ControlFlow::Break(())
            }
            _ => ControlFlow::Continue(()),
        };
        let values = self.assignments.iter().map(|(_, value)| value);
        values.chain([&self.filter]).flatten().any(|e| ast::visit_expressions(e, find).is_break())
    }
}

#[derive(Clone, Debug)]
pub struct Update {
    pub assignments: Vec<(String, Value)>,
    /// WHERE, unless it may read the other tables of FROM or USING.
    pub filter: Option<ast::Expr>,
    /// The table's columns of the rows that match, and then the value of each assignment.
    pub rows: Query,
    /// The same without the values.
    pub old_rows: Query,
    pub reads_others: bool,
}

/// What the column list of CREATE says about the rows that a statement writes.
#[derive(Clone, Debug, Default)]
pub struct Constraints {
    pub text: Annotations,
    pub columns: Vec<ColumnRules>,
    /// Each with its text.
    pub checks: Vec<(String, ast::Expr)>,
}

impl Constraints {
    /// Whether a row must be checked or completed before it is written.
    pub fn has_rules(&self) -> bool {
        let has_rule = |column: &ColumnRules| {
            column.is_required || column.default.is_some() || column.target.is_restrictive()
        };
        !self.checks.is_empty() || self.columns.iter().any(has_rule)
    }
}

#[derive(Clone, Debug)]
pub struct ColumnRules {
    pub name: String,
    pub target: Target,
    pub default: Value,
    pub is_required: bool,
}
