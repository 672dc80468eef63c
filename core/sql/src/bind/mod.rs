//! The binder: resolves the names and types of a query, and builds its plan.
//!
//! It has the meaning of both continuous and one-off queries. What an engine cannot run is refused
//! later, by its back end.
//!
//! The binder does not simplify, because the names of stores, changelogs and groups derive from how
//! a query was written. Views and WITH queries are bound again at each use. `Mode` selects the
//! size limits, and the column names of a stored classic view.

mod binder;
mod calls;
mod clauses;
mod describe;
mod equal_values;
mod expression;
mod from;
mod group_by;
mod join;
mod naming;
mod order_by;
mod over;
mod parameters;
mod postgres;
mod postgres_calls;
mod query;
mod row;
mod scope;
mod select;
mod sets;
mod standalone;
mod subquery;
mod sugar;
mod system;
mod system_functions;
mod system_time;
#[cfg(test)]
mod tests;
mod unnest;
mod whole_row;
mod zones;

pub use binder::{Mode, bind, in_definition};
pub use describe::{Describer, NamedTarget};
pub use postgres::column_name;
pub use row::RowScope;
pub use standalone::bind_expression;
#[cfg(test)]
pub(crate) use standalone::bind_in;
pub(crate) use system_functions::is_system_word;
pub use system_functions::setting_changes;
pub(crate) use zones::has_time_zone;

use binder::Binder;
pub use scope::SYNONYMS;
