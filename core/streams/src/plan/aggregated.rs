//! Aggregate calls in a plan. `agg` computes them.

use super::{NodeOp, Plan};
use crate::agg::{Modifiers, family};
use crate::expr::Expr;
use serde::{Deserialize, Serialize};

/// A call of an aggregate function.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Agg {
    /// One of [`crate::agg::FUNCTIONS`].
    pub function: String,
    #[serde(default)]
    pub arg: Option<Expr>,
    /// The fraction of a quantile, from 0 to 1.
    #[serde(default)]
    pub param: Option<f64>,
    /// For `reduce`, an expression over `acc` and `value`; the first value initializes `acc`. For
    /// `string_agg`, the separator.
    #[serde(default)]
    pub reduce: Option<Expr>,
}

impl Agg {
    /// The form from which names are derived. Releases 1 and 2 did not distinguish a function's
    /// variants, or IGNORE NULLS, and the state of their programs must be found again.
    pub(super) fn for_naming(&self) -> Agg {
        let arg = self.arg.as_ref().map(Modifiers::split).map(|(value, modifiers)| {
            Modifiers { ignore_nulls: false, ..modifiers }.wrap(value.clone())
        });
        Agg { function: family(&self.function).to_owned(), arg, ..self.clone() }
    }
}

impl Plan {
    /// The JSON from which an application's name is derived. It is stable across releases.
    #[doc(hidden)]
    pub fn json_for_naming(&self) -> String {
        let mut plan = self.clone();
        for node in &mut plan.nodes {
            if let NodeOp::Aggregate(aggregate) = &mut node.op {
                aggregate.columns.iter_mut().for_each(|(_, a)| *a = a.for_naming());
            }
        }
        plan.to_json()
    }
}
