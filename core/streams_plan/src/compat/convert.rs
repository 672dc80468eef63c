//! Conversions between the released and the private plans. A new operator needs no change here.

use super::encoding::{Extension, OPERATOR_VERSION, apply_tag, split_name, tagged_name};
use super::released::{self, NodeKind as ReleasedKind, NodeOp as ReleasedOp};
use crate::{Checked, CheckedNode, JoinRules, Node, NodeId, NodeKind, NodeOp, Plan};

/// A match with an arm for each operator that both enums have.
macro_rules! convert_op {
    ($op:expr, $from:ident => $to:ident, $($other_arms:tt)*) => {
        match $op {
            $from::Source(definition) => $to::Source(definition),
            $from::DeadLetters => $to::DeadLetters,
            $from::Late => $to::Late,
            $from::Filter { when } => $to::Filter { when },
            $from::Select { columns, keep } => $to::Select { columns, keep },
            $from::SelectKey { columns } => $to::SelectKey { columns },
            $from::Explode { column } => $to::Explode { column },
            $from::Map { function, fields } => $to::Map { function, fields },
            $from::Process { function, fields } => $to::Process { function, fields },
            $from::Foreach { function } => $to::Foreach { function },
            $from::Merge => $to::Merge,
            $from::Aggregate(definition) => $to::Aggregate(definition),
            $from::ToTable => $to::ToTable,
            $from::ToStream => $to::ToStream,
            $from::Join(definition) => $to::Join(definition),
            $from::Repartition { partitions } => $to::Repartition { partitions },
            $from::Sink(definition) => $to::Sink(definition),
            $from::Rank(definition) => $to::Rank(definition),
            $from::Over(definition) => $to::Over(definition),
            $from::UnboundedJoin(definition) => $to::UnboundedJoin(definition),
            $from::Unnest(definition) => $to::Unnest(definition),
            $from::AssignWindows { window } => $to::AssignWindows { window },
            $from::ProcessingTime { column } => $to::ProcessingTime { column },
            $($other_arms)*
        }
    };
}

/// The same for the operators that the planner inserts.
macro_rules! convert_kind {
    ($kind:expr, $from:ident => $to:ident, $($other_arms:tt)*) => {
        match $kind {
            $from::Materialize => $to::Materialize,
            $from::Move { by, topic, key_format, partitions } => {
                $to::Move { by, topic, key_format, partitions }
            }
            $from::ForeignLeft { on } => $to::ForeignLeft { on },
            $from::ForeignRight { how } => $to::ForeignRight { how },
            $from::ForeignResolve { left, how } => $to::ForeignResolve { left, how },
            $($other_arms)*
        }
    };
}

impl Plan {
    pub fn to_released(&self) -> released::Plan {
        released::Plan { nodes: (0..self.nodes.len()).map(|id| encode_node(self, id)).collect() }
    }

    /// Changes a released plan through its private form.
    pub fn edit<T>(released: &mut released::Plan, change: impl FnOnce(&mut Plan) -> T) -> T {
        let mut plan = Plan::from(&*released);
        let result = change(&mut plan);
        *released = plan.to_released();
        result
    }
}

impl Checked {
    /// Validates a released plan and derives its physical plan.
    pub fn of(plan: &released::Plan) -> wellhead_base::Result<Checked> {
        Plan::from(plan).check()
    }
}

impl From<&released::Plan> for Plan {
    fn from(plan: &released::Plan) -> Plan {
        let decode = |node: &released::Node| {
            decode_node(plan, node).unwrap_or_else(|reason| {
                let op = NodeOp::Unsupported {
                    reason,
                    op: Box::new(same_op(&node.op)),
                    name: node.name.clone(),
                };
                let name = split_name(node).0.map(str::to_owned);
                Node { name, ..Node::new(op, node.inputs.clone()) }
            })
        };
        Plan { nodes: plan.nodes.iter().map(decode).collect() }
    }
}

fn decode_node(plan: &released::Plan, from: &released::Node) -> Result<Node, String> {
    let mut node = Node::new(decode_op(&from.op)?, from.inputs.clone());

    let (name, tag) = split_name(from);
    node.name = name.map(str::to_owned);
    if let Some(tag) = tag {
        apply_tag(tag, &mut node)?;
    }

    let input = from.inputs.first().and_then(|id| plan.nodes.get(*id));
    match input.and_then(|input| Extension::of(&input.op)) {
        Some(Ok(Extension::Join(rules))) => node.join_rules = rules,
        Some(Ok(Extension::HistoryMs(ms))) => node.history_ms = Some(ms),
        _ => {}
    }
    Ok(node)
}

fn encode_node(plan: &Plan, id: NodeId) -> released::Node {
    let node = &plan.nodes[id];
    let op = match &node.op {
        NodeOp::Unsupported { op, name, .. } => {
            let op = encode_op((**op).clone());
            return released::Node { op, inputs: node.inputs.clone(), name: name.clone() };
        }
        NodeOp::Marker => options_of_reader(plan, id).to_filter(),
        op => encode_op(op.clone()),
    };
    released::Node { op, inputs: node.inputs.clone(), name: tagged_name(node) }
}

fn options_of_reader(plan: &Plan, marker: NodeId) -> Extension {
    match plan.nodes.iter().find(|node| node.inputs.first() == Some(&marker)) {
        Some(Node { history_ms: Some(ms), .. }) => Extension::HistoryMs(*ms),
        Some(Node { join_rules, .. }) if *join_rules != JoinRules::default() => {
            Extension::Join(join_rules.clone())
        }
        _ => Extension::Required,
    }
}

fn decode_op(op: &ReleasedOp) -> Result<NodeOp, String> {
    match Extension::of(op) {
        None => Ok(same_op(op)),
        Some(Ok(Extension::Operator { version: OPERATOR_VERSION, op })) => Ok(op),
        Some(Ok(Extension::Operator { version, .. })) => {
            Err(format!("unknown operator version {version}"))
        }
        Some(Ok(_)) => Ok(NodeOp::Marker),
        Some(Err(e)) => Err(e.to_string()),
    }
}

/// Takes a filter for a filter, even if it carries an extension.
pub(super) fn same_op(op: &ReleasedOp) -> NodeOp {
    convert_op!(op.clone(), ReleasedOp => NodeOp,)
}

fn encode_op(op: NodeOp) -> ReleasedOp {
    convert_op!(op, NodeOp => ReleasedOp,
        op => Extension::Operator { version: OPERATOR_VERSION, op }.to_filter(),
    )
}

impl From<&released::Checked> for Checked {
    fn from(checked: &released::Checked) -> Self {
        Self {
            plan: Plan::from(&checked.plan),
            nodes: checked.nodes.iter().map(Into::into).collect(),
            subtopologies: checked.subtopologies.clone(),
            of_plan: checked.of_plan.clone(),
        }
    }
}

impl From<&released::CheckedNode> for CheckedNode {
    fn from(node: &released::CheckedNode) -> Self {
        let kind = convert_kind!(node.kind.clone(), ReleasedKind => NodeKind,
            ReleasedKind::Plan(op) => NodeKind::Plan(decode_op(&op).unwrap_or(same_op(&op))),
        );
        let released::CheckedNode { shape, located, window, subtopology, origin, .. } = *node;
        let (inputs, schema, store) =
            (node.inputs.clone(), node.schema.clone(), node.store.clone());
        Self { kind, inputs, schema, shape, located, window, subtopology, store, origin }
    }
}

impl From<&Checked> for released::Checked {
    fn from(checked: &Checked) -> Self {
        Self {
            plan: checked.plan.to_released(),
            nodes: checked.nodes.iter().map(Into::into).collect(),
            subtopologies: checked.subtopologies.clone(),
            of_plan: checked.of_plan.clone(),
        }
    }
}

impl From<&CheckedNode> for released::CheckedNode {
    fn from(node: &CheckedNode) -> Self {
        let kind = convert_kind!(node.kind.clone(), NodeKind => ReleasedKind,
            NodeKind::Plan(op) => ReleasedKind::Plan(encode_op(op)),
        );
        let CheckedNode { shape, located, window, subtopology, origin, .. } = *node;
        let (inputs, schema, store) =
            (node.inputs.clone(), node.schema.clone(), node.store.clone());
        Self { kind, inputs, schema, shape, located, window, subtopology, store, origin }
    }
}
