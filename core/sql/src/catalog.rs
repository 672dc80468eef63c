//! What the binder needs to know about relations, and about the engine's own functions.

use crate::SqlType;
use crate::plan::TableOptions;
use wellhead_base::Result;
use wellhead_expr::expr::{Scalar, Signature, functions};

pub trait Catalog {
    /// Resolves a name in FROM. The parts of a dotted name are joined with dots.
    fn relation(&self, name: &str, options: &TableOptions) -> Result<Relation>;

    fn user_function(&self, _name: &str) -> Option<Signature> {
        None
    }

    /// Whether the engine has a function or operator of this lowercase name. Table functions are
    /// only asked for their type.
    fn foreign_kind(&self, _name: &str) -> Option<FunctionKind> {
        None
    }

    /// The result type of such a call. Each argument has its value if it is a literal.
    fn foreign_type(
        &self,
        _kind: FunctionKind,
        name: &str,
        _args: &[(SqlType, Option<Scalar>)],
    ) -> Result<SqlType> {
        functions::find(name).map(|_| SqlType::Null)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FunctionKind {
    Scalar,
    Aggregate,
    Table,
}

#[derive(Clone, Debug)]
pub struct Relation {
    /// As the catalog spells it.
    pub name: String,
    pub kind: RelationKind,
    /// The stored columns, key first. A view has none.
    pub columns: Vec<(String, SqlType)>,
    pub key_len: usize,
    /// The columns that are a `timestamptz`.
    pub instants: Vec<String>,
    /// The columns that `*` lists, in that order. None: all of them.
    pub listed: Option<Vec<String>>,
    /// The query of a view, or the one that adds computed columns to the stored ones.
    pub definition: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationKind {
    Stream,
    Table,
    View,
    /// A file or data frame, which has no record metadata.
    External,
}
