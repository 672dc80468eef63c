//! How a released plan carries what its types have no field for.
//!
//! Programs depend on the node ids of the statements that release 0.3 accepted, so the options of
//! those are a *tag* at the end of a node's name. Any other [`Extension`] is a filter that calls
//! [`MARKER`] with JSON text. A release that does not know an extension rejects the plan.
//!
//! A new operator is such a filter, so code that reads a released plan must not move or remove
//! filters. The Python and Go builders must write the filter themselves:
//!
//! ```text
//! {"filter": {"when": {"call": {"name": MARKER, "args": [{"lit": {"string": TEXT}}]}}}}
//! TEXT, as a JSON string: {"operator": {"version": 1, "op": {"my_operator": {"column": "v"}}}}
//! ```

use super::released::{Node, NodeOp, Plan};
use crate::expr::{Expr, Scalar};
use crate::{JoinRules, Rules};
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

/// The version of [`Extension::Operator`]. Raise it when the JSON of a private operator changes its
/// meaning, and convert the earlier versions in `convert`.
pub(super) const OPERATOR_VERSION: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Extension {
    /// The last node of a stored plan that has tags. See [`with_guard`].
    Standard,
    /// A marker whose reader has no option.
    Required,
    /// A marker with the `join_rules` of its reader.
    Join(JoinRules),
    /// A marker with the `history_ms` of its reader.
    HistoryMs(i64),
    /// An operator that is newer than the released enum. This filter stands in its place.
    Operator { version: u32, op: crate::NodeOp },
}

impl Extension {
    /// None: the operator is an ordinary one.
    pub fn of(op: &NodeOp) -> Option<serde_json::Result<Extension>> {
        let NodeOp::Filter { when: Expr::Call { name, args } } = op else { return None };
        match &args[..] {
            [Expr::Lit(Scalar::String(text))] if name == MARKER => Some(serde_json::from_str(text)),
            _ => None,
        }
    }

    pub fn to_filter(&self) -> NodeOp {
        let text = serde_json::to_string(self).expect("a plan is plain data");
        let args = vec![Expr::Lit(Scalar::String(text))];
        NodeOp::Filter { when: Expr::Call { name: MARKER.to_owned(), args } }
    }
}

/// The name that the program gave a node, and its tag.
pub(super) fn split_name(node: &Node) -> (Option<&str>, Option<&str>) {
    match node.name.as_deref().and_then(|name| name.split_once(TAG_SEPARATOR)) {
        Some(("", tag)) => (None, Some(tag)),
        Some((name, tag)) => (Some(name), Some(tag)),
        None => (node.name.as_deref(), None),
    }
}

/// Sets the fields for which a tag stands.
pub(super) fn apply_tag(tag: &str, node: &mut crate::Node) -> Result<(), String> {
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

pub(super) fn tagged_name(node: &crate::Node) -> Option<String> {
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

/// The plan as a cluster stores it. Release 0.3 would take a tag for the name of a store, so a last
/// marker makes it reject the plan.
pub(super) fn with_guard(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    if let Some(tagged) = plan.nodes.iter().rposition(|node| split_name(node).1.is_some()) {
        plan.push(Extension::Standard.to_filter(), vec![tagged]);
    }
    plan
}

pub(super) fn without_guard(mut plan: Plan) -> Plan {
    plan.nodes.pop_if(|last| matches!(Extension::of(&last.op), Some(Ok(Extension::Standard))));
    plan
}
