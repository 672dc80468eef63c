//! The SQL front end of continuous and one-off queries: parser, binder and relational plan.
//!
//! This crate does no I/O, and is not a stable API.
//!
//! Both engines start from its plan, so they agree on names, types and errors.
//! docs/internals/streams.md follows a statement through them.

pub mod aggregate;
mod bind;
mod catalog;
mod dialect;
mod parameters;
pub mod parse;
pub mod plan;
pub mod rules;
mod script;
mod stack;
pub mod syntax;
pub mod system;
pub mod typing;

pub use bind::{
    Describer, Mode, NamedTarget, RowScope, SYNONYMS, bind, bind_expression, column_name,
    in_definition, setting_changes,
};
pub use catalog::{Catalog, Relation, RelationKind};
pub use dialect::{Postgres, is_postgres};
pub use parameters::{Parameter, Parameters};
pub use parse::{parse_definition, parse_query};
pub use script::{BoundScript, Script};
pub use stack::{with_large_stack, with_large_stack_while};
pub use wellhead_expr::logical::SqlType;
pub use wellhead_expr::sql::Position;
