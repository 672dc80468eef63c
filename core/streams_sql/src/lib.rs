//! Continuous SQL. A [`Catalog`] compiles the statements of `wellhead_sql::syntax` into a plan.
//!
//! | module | responsibility |
//! |---|---|
//! | `catalog`, `session` | names, and executing a statement |
//! | `backend` | the operators of a bound query |
//! | `statement`, `options`, `values` | a statement's inputs, its WITH options and its rows |
//! | `one_off`, `memory` | the input and the budget of a batch engine |
//! | `build` | the Rust builder |

#[cfg(test)]
mod application_tests;
mod backend;
pub mod build;
mod catalog;
#[cfg(test)]
mod classic_tests;
#[cfg(test)]
mod clock_tests;
#[cfg(test)]
mod column_tests;
#[cfg(test)]
mod debezium_tests;
#[cfg(test)]
mod function_tests;
mod logical_types;
#[doc(hidden)]
pub mod memory;
#[cfg(test)]
mod nested_tests;
mod one_off;
mod options;
#[cfg(test)]
mod plan_tests;
#[cfg(test)]
mod registry_tests;
#[cfg(test)]
mod semantics_tests;
mod session;
#[cfg(test)]
mod session_tests;
mod statement;
#[cfg(test)]
mod statement_tests;
#[cfg(test)]
mod syntax_tests;
mod values;
#[cfg(test)]
mod writers_tests;

pub use backend::OptimizerVersion;
pub use catalog::{
    Catalog, Entry, Executed, QueryResult, execute, execute_after, execute_optimized, reads,
};
pub use one_off::{OneOffQuery, WINDOWS, one_off_query};
pub(crate) use session::run;
pub use session::{Session, run_json};
pub use statement::{declared_history_ms, inputs};
pub use values::EncodedRecord;
pub use wellhead_expr::sql::Position;
#[doc(hidden)]
pub use wellhead_expr::sql::names;
pub use wellhead_sql::parse::is_complete;
pub use wellhead_sql::syntax::{Kind, Options, Show};
#[doc(hidden)]
pub use {
    catalog::{BoundedPlan, Definition},
    wellhead_sql::SYNONYMS,
    wellhead_sql::parse::offset,
    wellhead_sql::syntax::table_position,
};

use crate::format::Format;
use crate::types::{Schema, Type};
#[cfg(test)]
use wellhead_expr::{chunk::Chunk, types::Field};
use wellhead_expr::{expr, types};
use wellhead_formats::{format, registry};
use wellhead_streams_plan as plan;

#[cfg(test)]
fn parse_one(text: &str) -> wellhead_base::Result<wellhead_sql::syntax::Statement> {
    let script = wellhead_sql::parse::parse_script(text, wellhead_sql::parse::Grammar::Application);
    let [parsed] = <[_; 1]>::try_from(script?).expect("it is one statement");
    Ok(parsed.statement)
}
