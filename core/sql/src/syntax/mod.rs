//! The syntax tree: our statements, around sqlparser's tree of a query.

mod change;
mod nodes;
mod query;
mod relations;
mod session;
mod statement;
mod unbound;

pub use crate::parse::window_table::WindowTableCall;
pub use change::{Action, Change, ColumnRules, Constraints, NewRows, OnConflict, Update, Value};
pub use nodes::{arguments_of, conjuncts, dotted, integer, name_parts, table_position, unnested};
pub(crate) use nodes::{
    body_position, error, name_position, not_a_file, plain_arguments, query_position, sort_key,
    to_position,
};
pub use query::{Annotations, Part, Query, WindowClause};
pub use relations::{JoinClauses, READERS, RelationName, TableVersion};
pub(crate) use relations::{relations, unfolded_aliases};
pub use session::{Command, CopyFormat, CopyOptions};
pub use statement::{
    Column, CreatePipeline, CreateQuery, CreateSink, Kind, Options, Parsed, RecoveryAction, Show,
    Statement, option, positioned,
};
pub use unbound::{UnboundNames, is_reversed};
