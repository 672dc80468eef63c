//! Parses a script into statements. Tokens and expressions are in `wellhead_expr::expr::text`.

mod change;
mod constraints;
mod create;
mod cursor;
mod file_copy;
mod folding;
mod identity;
mod mentions;
mod pipeline;
mod query;
mod refusals;
mod session;
mod settings;
mod statement;
mod stored;
mod streaming;
pub(crate) mod window_table;

pub use constraints::{
    parse_constraints, with_column, with_earlier_scalars, with_fixed_scale, with_millis,
};
pub(crate) use cursor::{is_any, is_word};
pub use cursor::{is_clause_keyword, name, offset, quoted};
pub use folding::folded_definition;
pub use identity::is_same_definition;
pub use mentions::Mentions;
pub use query::{parse_definition, parse_query};
pub use session::command_tag;
pub(crate) use settings::parse_connection_script;
pub use statement::{Grammar, is_complete, parse_script, parse_stored};
