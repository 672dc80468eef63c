//! A plan as JSON, which the bindings build and a cluster stores.
//!
//! Invariant: a plan that Wellhead has written is read and written again without a change. Nodes
//! keep their ids, and the engine hashes this text.

mod encoding;
#[cfg(test)]
mod tests;

pub(crate) use encoding::StoredPlan;

use crate::{Checked, Kind, NodeId, NodeOp, Plan, Source};
use wellhead_base::{Error, Result};

/// Conversions to and from JSON text, without validation. serde's generic functions would compile
/// the code for a whole plan again in each crate that stores one.
pub trait JsonText: Sized {
    fn from_json_text(text: &str) -> serde_json::Result<Self>;
    fn to_json_text(&self) -> String;
}

macro_rules! json_text {
    ($($name:ty),*) => {$(
        impl JsonText for $name {
            fn from_json_text(text: &str) -> serde_json::Result<Self> {
                serde_json::from_str(text)
            }
            fn to_json_text(&self) -> String {
                serde_json::to_string(self).expect("a plan is plain data")
            }
        }
    )*};
}

json_text!(Source, NodeOp, serde_json::Value);

impl JsonText for Plan {
    fn from_json_text(text: &str) -> serde_json::Result<Plan> {
        serde_json::from_str(text).map(|plan: StoredPlan| plan.without_guard().into())
    }
    fn to_json_text(&self) -> String {
        let plan = StoredPlan::from(self.clone()).with_guard();
        serde_json::to_string(&plan).expect("a plan is plain data")
    }
}

impl Plan {
    /// Reads the plan of a program's builder.
    pub fn from_json(text: &str) -> Result<Plan> {
        let mut plan = Self::read(text)?;
        if plan.nodes.iter().any(|n| matches!(n.op, NodeOp::Join(_))) {
            plan.require_join_windows(text)?;
        }
        plan.list_sink_columns();
        plan.check_join_options()?;
        Ok(plan)
    }

    /// Checks a previously deployed plan for [`Checked::diff`]. It accepts options that only
    /// earlier releases allowed, so the result must not be run.
    pub fn check_earlier(text: &str) -> Result<Checked> {
        Self::read(text)?.checked(false)
    }

    fn read(text: &str) -> Result<Plan> {
        Self::from_json_text(text)
            .map_err(|e| Error::invalid_arg(format!("the plan cannot be read: {e}")))
    }

    /// Rejects a stream-stream join without a window: the default of 0 ms would match almost
    /// nothing. An explicit 0 is accepted.
    fn require_join_windows(&self, text: &str) -> Result<()> {
        let json: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
        let unspecified = |id: usize| {
            let join = &json["nodes"][id]["op"]["join"];
            join.is_object() && join.get("before_ms").is_none() && join.get("after_ms").is_none()
        };
        let unspecified: Vec<NodeId> =
            (0..self.nodes.len()).filter(|id| unspecified(*id)).collect();
        // Only a valid plan shows which inputs are streams. `check` reports all other errors.
        let Some(checked) = (!unspecified.is_empty()).then(|| self.check().ok()).flatten() else {
            return Ok(());
        };
        let stream = |n: &NodeId| checked.nodes[checked.of_plan[*n]].shape == Kind::Stream;
        match unspecified.iter().find(|id| self.nodes[**id].inputs.iter().all(stream)) {
            Some(id) => {
                let why = "a stream-stream join needs a time window (within, or before and after)";
                Err(Error::invalid_arg(why).in_plan_node(
                    self.nodes[*id].name.as_deref(),
                    *id,
                    "join",
                ))
            }
            None => Ok(()),
        }
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a plan is plain data")
    }
}
