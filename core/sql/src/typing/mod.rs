//! Types SQL's calls, casts and literals, and lowers them to expressions over physical types.
//!
//! The engine's binder decides whatever SQL has no rule of its own for. Store names and lineage
//! derive from the lowered expression, so a rule rewrites one only if it would otherwise be refused
//! or give a wrong result.

mod aggregates;
mod arithmetic;
mod casts;
mod coercion;
mod dates;
mod decimals;
mod functions;
mod intervals;
mod literals;
mod physical;
pub mod postgres;
mod template;
#[cfg(test)]
mod tests;
mod typed;

pub use aggregates::{AggregateTyping, SUM_TYPE, aggregate, sum_as_int};
pub use arithmetic::DayCounts;
pub use casts::{cast, scanned, try_cast, typed_literal};
pub use coercion::{case, common_type, condition, join_keys, sort_key};
pub use functions::{call, is_function, lambda_parameters};
pub use intervals::interval;
pub use literals::{literal, number};
pub use typed::Typed;
