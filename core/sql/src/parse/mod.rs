//! Parses a script into statements. Tokens and expressions are in `wellhead_expr::expr::text`.

mod create;
mod cursor;
mod query;
mod statement;
mod stored;
mod streaming;
pub(crate) mod window_table;

pub use cursor::{is_clause_keyword, offset, quoted};
pub use query::parse_query;
pub use statement::{Grammar, is_complete, parse_script};
pub use stored::SimpleSelect;
