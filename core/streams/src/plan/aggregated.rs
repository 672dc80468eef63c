//! An aggregate as a plan says it. Does not own: what it computes (`agg`).

use crate::expr::Expr;
use serde::{Deserialize, Serialize};

/// One aggregated column, as a plan says it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Agg {
    /// One of [`crate::agg::FUNCTIONS`].
    pub function: String,
    #[serde(default)]
    pub arg: Option<Expr>,
    /// Of quantile: 0 to 1.
    #[serde(default)]
    pub param: Option<f64>,
    /// Of reduce: an expression over `acc` and `value`; the first value is the first `acc`. Of
    /// string_agg: the constant between texts.
    #[serde(default)]
    pub reduce: Option<Expr>,
}
