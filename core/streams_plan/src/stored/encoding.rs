//! How a plan's JSON carries what release 0.3 had no field for.
//!
//! Programs depend on the node ids of the statements that release 0.3 accepted, so the options of
//! those are a *tag* at the end of a node's name. Any other [`Extension`] is a filter that calls
//! [`MARKER`] with JSON text. A release that does not know an extension rejects the plan.
//!
//! A new operator is such a filter. The Python and Go builders must write it themselves:
//!
//! ```text
//! {"filter": {"when": {"call": {"name": MARKER, "args": [{"lit": {"string": TEXT}}]}}}}
//! TEXT, as a JSON string: {"operator": {"version": 1, "op": {"my_operator": {"column": "v"}}}}
//! ```

use crate::expr::{Expr, Scalar};
use crate::{JoinRules, Node, NodeId, NodeOp, Plan, Rules};
use serde::{Deserialize, Serialize};

const MARKER: &str = "requires_wellhead_0_4";
/// Separates a node's name from its tag. go/streams/builder.go has it too.
const TAG_SEPARATOR: &str = "#sql:";
/// The tag of [`Rules::Standard`].
const STANDARD_TAG: &str = "standard";
/// Like `STANDARD_TAG`, for a lookup FOR SYSTEM_TIME AS OF PROCTIME().
const PROCTIME_TAG: &str = "proctime";
/// Begins the tag of a source, and is followed by the indexes of its DATE columns.
const DATES_TAG: &str = "dates=";

/// The version of [`Extension::Operator`]. Raise it when the JSON of such an operator changes its
/// meaning, and convert the earlier versions in `decode_op`.
const OPERATOR_VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
#[serde(rename = "Plan")]
pub(crate) struct StoredPlan {
    nodes: Vec<StoredNode>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "Node")]
struct StoredNode {
    op: NodeOp,
    #[serde(default)]
    inputs: Vec<NodeId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Extension {
    /// The last node of a stored plan that has tags. See [`StoredPlan::with_guard`].
    Standard,
    /// A marker whose reader has no option.
    Required,
    /// A marker with the `join_rules` of its reader.
    Join(JoinRules),
    /// A marker with the `history_ms` of its reader.
    HistoryMs(i64),
    /// An operator that is newer than release 0.3. This filter stands in its place.
    Operator { version: u32, op: NodeOp },
}

impl Extension {
    /// None: the operator is an ordinary one.
    fn of(op: &NodeOp) -> Option<serde_json::Result<Extension>> {
        let NodeOp::Filter { when: Expr::Call { name, args } } = op else { return None };
        match &args[..] {
            [Expr::Lit(Scalar::String(text))] if name == MARKER => Some(serde_json::from_str(text)),
            _ => None,
        }
    }

    fn to_filter(&self) -> NodeOp {
        let text = serde_json::to_string(self).expect("a plan is plain data");
        let args = vec![Expr::Lit(Scalar::String(text))];
        NodeOp::Filter { when: Expr::Call { name: MARKER.to_owned(), args } }
    }
}

/// The name that the program gave a node, and its tag.
fn split_name(node: &StoredNode) -> (Option<&str>, Option<&str>) {
    match node.name.as_deref().and_then(|name| name.split_once(TAG_SEPARATOR)) {
        Some(("", tag)) => (None, Some(tag)),
        Some((name, tag)) => (Some(name), Some(tag)),
        None => (node.name.as_deref(), None),
    }
}

/// Sets the fields for which a tag stands.
fn apply_tag(tag: &str, node: &mut Node) -> Result<(), String> {
    if let Some(list) = tag.strip_prefix(DATES_TAG) {
        node.date_columns = list.split(',').filter_map(|index| index.parse().ok()).collect();
    } else if matches!(tag, STANDARD_TAG | PROCTIME_TAG) {
        node.rules = Rules::Standard;
        node.is_proctime = tag == PROCTIME_TAG;
    } else {
        return Err(format!("unknown tag {tag}"));
    }
    Ok(())
}

fn tagged_name(node: &Node) -> Option<String> {
    let tag = if !node.date_columns.is_empty() {
        let indexes: Vec<_> = node.date_columns.iter().map(usize::to_string).collect();
        format!("{DATES_TAG}{}", indexes.join(","))
    } else if node.is_proctime {
        PROCTIME_TAG.to_owned()
    } else if node.rules == Rules::Standard {
        STANDARD_TAG.to_owned()
    } else {
        return node.name.clone();
    };
    Some(format!("{}{TAG_SEPARATOR}{tag}", node.name.as_deref().unwrap_or_default()))
}

impl StoredPlan {
    /// The plan as a cluster stores it. Release 0.3 would take a tag for the name of a store, so a
    /// last marker makes it reject the plan.
    pub(super) fn with_guard(mut self) -> StoredPlan {
        if let Some(tagged) = self.nodes.iter().rposition(|node| split_name(node).1.is_some()) {
            let op = Extension::Standard.to_filter();
            self.nodes.push(StoredNode { op, inputs: vec![tagged], name: None });
        }
        self
    }

    pub(super) fn without_guard(mut self) -> StoredPlan {
        self.nodes.pop_if(|last| matches!(Extension::of(&last.op), Some(Ok(Extension::Standard))));
        self
    }
}

impl From<StoredPlan> for Plan {
    fn from(plan: StoredPlan) -> Plan {
        let decode = |node: &StoredNode| {
            decode_node(&plan, node).unwrap_or_else(|reason| {
                let (op, written) = (Box::new(node.op.clone()), node.name.clone());
                let op = NodeOp::Unsupported { reason, op, name: written };
                let name = split_name(node).0.map(str::to_owned);
                Node { name, ..Node::new(op, node.inputs.clone()) }
            })
        };
        Plan { nodes: plan.nodes.iter().map(decode).collect() }
    }
}

impl From<Plan> for StoredPlan {
    fn from(plan: Plan) -> StoredPlan {
        StoredPlan { nodes: (0..plan.nodes.len()).map(|id| encode_node(&plan, id)).collect() }
    }
}

fn decode_node(plan: &StoredPlan, from: &StoredNode) -> Result<Node, String> {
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

fn encode_node(plan: &Plan, id: NodeId) -> StoredNode {
    let node = &plan.nodes[id];
    let op = match &node.op {
        NodeOp::Unsupported { op, name, .. } => {
            let op = (**op).clone();
            return StoredNode { op, inputs: node.inputs.clone(), name: name.clone() };
        }
        NodeOp::Marker => options_of_reader(plan, id).to_filter(),
        op @ NodeOp::ClockFilter(_) => {
            Extension::Operator { version: OPERATOR_VERSION, op: op.clone() }.to_filter()
        }
        op => op.clone(),
    };
    StoredNode { op, inputs: node.inputs.clone(), name: tagged_name(node) }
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

fn decode_op(op: &NodeOp) -> Result<NodeOp, String> {
    match Extension::of(op) {
        None => Ok(op.clone()),
        Some(Ok(Extension::Operator { version: OPERATOR_VERSION, op })) => Ok(op),
        Some(Ok(Extension::Operator { version, .. })) => {
            Err(format!("unknown operator version {version}"))
        }
        Some(Ok(_)) => Ok(NodeOp::Marker),
        Some(Err(e)) => Err(e.to_string()),
    }
}
