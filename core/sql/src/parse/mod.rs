//! Parses a script into statements. Tokens and expressions are in `wellhead_expr::expr::text`.

mod change;
mod constraints;
mod create;
mod cursor;
mod pipeline;
mod query;
mod settings;
mod statement;
mod stored;
mod streaming;
pub(crate) mod window_table;

pub use constraints::{parse_constraints, with_column, with_fixed_scale, with_millis};
pub(crate) use cursor::is_word;
pub use cursor::{is_clause_keyword, name, offset, quoted};
pub use query::{parse_definition, parse_query};
pub use settings::parse_connection_script;
pub use statement::{Grammar, is_complete, parse_script, parse_stored};
pub use stored::SimpleSelect;
