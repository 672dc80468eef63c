//! The methods of the released plan types.

use super::convert::same_op;
use super::encoding::split_name;
use super::json::JsonText;
use super::released::{Checked, Node, NodeKind, NodeOp, Plan};
use crate::{Diff, Kind, NodeId, Source, TimeAttribute};
use std::collections::BTreeMap;
use wellhead_base::{Error, Result};

impl Plan {
    /// Reads the plan of a program's builder.
    pub fn from_json(text: &str) -> Result<Plan> {
        let mut plan = Self::read(text)?;
        if plan.nodes.iter().any(|n| matches!(n.op, NodeOp::Join(_))) {
            plan.require_join_windows(text)?;
        }
        let mut private = crate::Plan::from(&plan);
        private.list_sink_columns();
        private.check_join_options()?;
        for (node, listed) in plan.nodes.iter_mut().zip(private.nodes) {
            if let (NodeOp::Sink(sink), crate::NodeOp::Sink(listed)) = (&mut node.op, listed.op) {
                *sink = listed;
            }
        }
        Ok(plan)
    }

    /// Checks a previously deployed plan for [`Checked::diff`]. It accepts options that only
    /// earlier releases allowed, so the result must not be run.
    pub fn check_earlier(text: &str) -> Result<Checked> {
        Ok(Checked::from(&crate::Plan::from(&Self::read(text)?).checked(false)?))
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
            Some(id) => Err(Error::invalid_arg(format!(
                "{} (node {id}, join): a stream-stream join needs a time window (within, or \
                 before and after)",
                split_name(&self.nodes[*id]).0.unwrap_or("-")
            ))
            .naming_plan_node(true)),
            None => Ok(()),
        }
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a plan is plain data")
    }

    /// Appends a node and returns its id.
    pub fn push(&mut self, op: NodeOp, inputs: Vec<NodeId>) -> NodeId {
        self.nodes.push(Node { op, inputs, name: None });
        self.nodes.len() - 1
    }

    /// Like `push`, for a node of a SQL statement.
    #[doc(hidden)]
    pub fn push_standard(&mut self, op: NodeOp, inputs: Vec<NodeId>) -> NodeId {
        crate::Plan::edit(self, |plan| plan.push_standard(same_op(&op), inputs))
    }

    /// Validates the plan and derives its physical plan.
    pub fn check(&self) -> Result<Checked> {
        Ok(Checked::from(&crate::Checked::of(self)?))
    }

    /// The time that a column of a node holds. None for any other column, or an invalid plan.
    pub fn time_attribute(&self, node: NodeId, column: &str) -> Option<TimeAttribute> {
        crate::Plan::from(self).time_attribute(node, column)
    }

    /// The plan with the rules of release 0.3, where its statements have a meaning with them.
    #[doc(hidden)]
    pub fn with_released_rules(&self) -> Plan {
        let mut plan = self.clone();
        plan.nodes.iter_mut().for_each(|node| node.name = split_name(node).0.map(str::to_owned));
        plan
    }
}

impl NodeOp {
    /// The operator's name. Store names are derived from it.
    pub fn word(&self) -> &'static str {
        same_op(self).word()
    }
}

impl Checked {
    /// Describes the subtopologies with their nodes, inputs, schemas and stores.
    pub fn describe(&self) -> String {
        crate::Checked::from(self).describe()
    }

    /// Like [`Self::describe`], followed by what bounds the size of each store.
    pub fn explain(&self) -> String {
        crate::Checked::from(self).explain()
    }

    /// Every store and internal topic, with the columns that it holds.
    pub fn names(&self) -> BTreeMap<String, String> {
        crate::Checked::from(self).names()
    }

    /// Compares this plan's stores and internal topics with those of `old`.
    pub fn diff(&self, old: &Checked) -> Diff {
        crate::Checked::from(self).diff(&old.into())
    }

    /// How many partitions each subtopology has, given those of the source topics.
    pub fn partitions(&self, counts: &BTreeMap<String, i32>) -> Result<Vec<i32>> {
        crate::Checked::from(self).partitions(counts)
    }

    /// One message per finding, each with its node. They are logged when the plan starts to run.
    pub fn warnings(&self) -> Vec<String> {
        crate::Checked::from(self).warnings()
    }

    /// All topics that the plan reads.
    pub fn sources(&self) -> impl Iterator<Item = (usize, &Source)> {
        self.nodes.iter().enumerate().filter_map(|(i, n)| match &n.kind {
            NodeKind::Plan(NodeOp::Source(s)) => Some((i, s)),
            _ => None,
        })
    }
}
