//! An aggregate as a plan says it. Does not own: what it computes (`agg`).

use super::{NodeOp, Plan};
use crate::agg::{Modifiers, family};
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
