//! Which plan a query gets while a node of release 0.3 may have to run it: during a rolling
//! upgrade, and after a rollback if its statement is unchanged.
//!
//! Other plans are not held back. A node of release 0.3 does not know the functions that
//! mark a newer plan, so there the query fails with that reason and keeps its state.

use super::node::Node;
use crate::protocol::NodeRequest;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_streams::Plan;
use wellhead_streams::expr::functions;
use wellhead_streams::plan::{JsonText, NodeOp, Source};
use wellhead_streams::sql::{self, Statement};

/// The operators and functions that this release runs. Release 0.3 does not know the request.
pub const PLAN_LEVEL: u32 = 1;
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A live node of release 0.3.
pub fn older_node(node: &Node) -> Option<i32> {
    node.host.live_nodes().into_iter().filter(|id| *id != node.host.node_id()).find(|id| {
        let level = node.call::<u32>(*id, &NodeRequest::PlanLevel, PROBE_TIMEOUT);
        level.is_err_and(|e| e.code == Code::INVALID_REQUEST)
    })
}

/// Makes a plan one that release 0.3 runs. Returns the warning for its author, if it has changed.
pub fn downgrade(plan: &mut Plan, older_node: i32) -> Result<Option<String>> {
    let released = plan.with_released_rules();
    if !is_released(&released) {
        return Err(Error::new(
            Code::UNSUPPORTED_VERSION,
            format!(
                "the query needs operators or functions that node {older_node} lacks, because it \
                 runs Wellhead 0.3: upgrade all nodes first"
            ),
        ));
    }
    let has_changed = released.nodes.len() < plan.nodes.len();
    *plan = released;
    Ok(has_changed.then(|| {
        format!(
            "Warning: node {older_node} runs Wellhead 0.3, so the query has that release's rules \
             for nulls and overflows. Edit it after the upgrade"
        )
    }))
}

/// Keeps a repeated statement on a plan that release 0.3 runs, if it has one. Returns the warning
/// for its author, if `plan` has changed.
pub fn keep_released(plan: &mut Plan, stored: Plan) -> Option<String> {
    if is_released(plan) || !is_released(&stored) {
        return None;
    }
    let released = plan.with_released_rules();
    let kept = if is_released(&released) {
        *plan = released;
        "rules for nulls and overflows"
    } else if sources(plan) == sources(&stored) {
        *plan = stored;
        "plan"
    } else {
        return None;
    };
    Some(format!(
        "Warning: the query keeps its {kept} from Wellhead 0.3, so that a rollback can run it. \
         Edit the statement to apply this release's rules"
    ))
}

/// Whether two CREATE ... AS differ only in layout, OR REPLACE and IF NOT EXISTS.
pub fn is_same_definition(a: &str, b: &str) -> bool {
    let normalize = |text| {
        let mut statement = match sql::parse_one(text).ok()? {
            Statement::Replace(inner) => *inner,
            other => other,
        };
        let Statement::CreateAs { if_not_exists, .. } = &mut statement else { return None };
        *if_not_exists = false;
        Some(statement.to_string())
    };
    normalize(a).is_some_and(|a| Some(a) == normalize(b))
}

fn sources(plan: &Plan) -> Vec<&Source> {
    let operators = plan.nodes.iter().map(|node| &node.op);
    operators.filter_map(|op| if let NodeOp::Source(s) = op { Some(s) } else { None }).collect()
}

fn is_released(plan: &Plan) -> bool {
    !plan.has_extensions() && !calls_new_function(plan)
}

/// Quotes inside JSON strings are escaped, so this text can only match a call.
fn calls_new_function(plan: &Plan) -> bool {
    let json = plan.to_json_text();
    let calls = json.split(r#"{"call":{"name":""#).skip(1);
    calls.filter_map(|rest| rest.split('"').next()).any(functions::is_internal)
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_streams::sql::Session;

    #[test]
    fn an_older_node_gets_released_rules_or_no_plan() {
        let downgraded = |query: &str| {
            let mut session = Session::new();
            session.run(&format!("CREATE STREAM s (k string, n int); {query}")).unwrap();
            let mut plan = session.plan().clone();
            downgrade(&mut plan, 2).map(|warning| (warning.is_some(), plan.has_extensions()))
        };
        assert_eq!(downgraded("SELECT k, sum(n) FROM s GROUP BY k").unwrap(), (true, false));
        for query in ["SELECT bit_or(n) FROM s", "SELECT CAST(k AS time) AS t FROM s"] {
            assert!(downgraded(query).unwrap_err().message().contains("node 2 lacks"), "{query}");
        }
    }
}
