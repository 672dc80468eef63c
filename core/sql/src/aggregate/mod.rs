//! Aggregate functions: their names, the clauses of a call, and their result types.

mod call;
mod names;
mod types;

pub use names::{
    COVARIANCE, FUNCTIONS, arg_extreme, arity, family, is_known, is_percentile, resolve_name,
    skips_nulls,
};
pub use types::result_type;
