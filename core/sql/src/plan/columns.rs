//! Column ids, and the table of their names and types.

use super::rewrite;
use crate::SqlType;
use crate::system::types::SystemType;
use std::fmt;
use wellhead_base::{Error, Result};
use wellhead_expr::expr::{Expr, col};
use wellhead_expr::{Field, Schema, Type};

/// Identifies a column within a statement. In an expression it is the column `#7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ColumnId(pub usize);

impl ColumnId {
    pub fn expr(self) -> Expr {
        col(self.to_string())
    }

    pub fn parse(name: &str) -> Option<ColumnId> {
        name.strip_prefix('#')?.parse().ok().map(ColumnId)
    }

    /// The column that an expression consists of.
    pub fn of(e: &Expr) -> Option<ColumnId> {
        if let Expr::Col(name) = e { ColumnId::parse(name) } else { None }
    }

    /// The distinct columns that an expression reads.
    pub fn all_in(e: &Expr) -> Vec<ColumnId> {
        e.columns().into_iter().filter_map(ColumnId::parse).collect()
    }
}

impl fmt::Display for ColumnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}

#[derive(Clone, Debug)]
pub struct Column {
    /// The name where it is defined, for results and messages. It need not be unique.
    pub name: String,
    pub ty: SqlType,
    /// See [`crate::typing::Typed::is_instant`].
    pub is_instant: bool,
    /// See [`crate::typing::Typed::system_type`].
    pub system_type: Option<SystemType>,
}

/// All columns of a statement, indexed by their ids.
#[derive(Clone, Debug, Default)]
pub struct Columns(Vec<Column>);

impl Columns {
    pub fn add(&mut self, name: &str, ty: SqlType) -> ColumnId {
        self.0.push(Column { name: name.to_owned(), ty, is_instant: false, system_type: None });
        ColumnId(self.0.len() - 1)
    }

    pub fn next_id(&self) -> ColumnId {
        ColumnId(self.0.len())
    }

    /// Replaces the ids in an error's expressions with names.
    pub fn name_in_error(&self, e: &Error) -> Error {
        let mut parts = e.message().split("\"#");
        let mut message = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let named = part.split_once('"').and_then(|(id, rest)| {
                Some([self.0.get(id.parse::<usize>().ok()?)?.name.as_str(), rest])
            });
            message.extend(named.unwrap_or(["\"#", part]));
        }
        e.reworded(message)
    }

    /// The physical type of an expression.
    pub fn type_of(&self, e: &Expr) -> Result<Type> {
        let field = |id: ColumnId| Field::new(id.to_string(), self[id].ty.physical());
        e.ty(&*Schema::new(ColumnId::all_in(e).into_iter().map(field).collect(), 0)?)
    }

    /// An expression with names in place of ids, for messages.
    pub fn named(&self, e: &Expr) -> Expr {
        let mut named = e.clone();
        rewrite(&mut named, &mut |part| ColumnId::of(part).map(|id| col(&self[id].name)));
        named
    }
}

impl std::ops::Index<ColumnId> for Columns {
    type Output = Column;
    fn index(&self, id: ColumnId) -> &Column {
        &self.0[id.0]
    }
}

impl std::ops::IndexMut<ColumnId> for Columns {
    fn index_mut(&mut self, id: ColumnId) -> &mut Column {
        &mut self.0[id.0]
    }
}
