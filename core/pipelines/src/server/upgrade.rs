//! Which plan a new query gets during a rolling upgrade, when any node may have to run it.
//!
//! This check is advisory. A node of release 0.3 that joins later does not know the functions that
//! mark a newer plan, so there the query fails with that reason and keeps its state.

use super::node::Node;
use crate::protocol::NodeRequest;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_streams::Plan;
use wellhead_streams::expr::functions;
use wellhead_streams::plan::JsonText;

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
    if released.has_extensions() || calls_new_function(&released) {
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
             for nulls and overflows. Replace it after the upgrade"
        )
    }))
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
