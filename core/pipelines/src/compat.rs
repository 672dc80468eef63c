//! Reads the records of release 0.3, and decides which plan a query gets while a node of that
//! release may have to run it: until the upgrade is finalized, and if its statement is unchanged.
//!
//! A single node holds back no other plan. Release 0.3 does not know the functions that mark a
//! newer one, so after a rollback the query fails with that reason and keeps its state.

use crate::catalog::{Object, Relation};
use wellhead_base::{Code, Error, Result};
use wellhead_streams::Plan;
use wellhead_streams::expr::functions;
use wellhead_streams::plan::{JsonText, NodeOp, Source};
use wellhead_streams::sql::Catalog;

/// Makes a plan one that release 0.3 runs. Returns the warning for its author, if it has changed.
pub fn downgrade(plan: &mut Plan) -> Result<Option<String>> {
    let released = plan.with_released_rules();
    if !is_released(&released) {
        return Err(Error::new(
            Code::UNSUPPORTED_VERSION,
            "the query's operators or functions need wellhead.version 4: upgrade all nodes, then \
             run `wellhead cluster finalize`",
        ));
    }
    let has_changed = plan.has_extensions();
    *plan = released;
    Ok(has_changed.then(|| {
        "Warning: the upgrade is not finalized, so the query has the rules of Wellhead 0.3 for \
         nulls and overflows. Edit it after `wellhead cluster finalize`"
            .to_owned()
    }))
}

/// Keeps a repeated statement on a plan that release 0.3 runs, if it has one. Returns the warning
/// for its author, if `plan` has changed. `is_current`: no view that it reads was edited.
pub fn keep_released(plan: &mut Plan, stored: Plan, is_current: bool) -> Option<String> {
    if is_released(plan) || !is_released(&stored) {
        return None;
    }
    let released = plan.with_released_rules();
    let kept = if is_released(&released) {
        *plan = released;
        "rules for nulls and overflows"
    } else if is_current && sources(plan) == sources(&stored) {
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

pub fn sources(plan: &Plan) -> Vec<&Source> {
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

impl Object {
    /// Release 0.3.0 stored a DATE column as a timestamp, and 0.4.0 a `timestamptz`.
    pub(crate) fn with_dates(mut self) -> Object {
        if let (Some(Relation { topic: Some(_), definition, .. }), None) =
            (&mut self.relation, &self.job)
            && let text = self.statement.to_ascii_lowercase()
            && ["date", "tz", "zone"].iter().any(|word| text.contains(word))
            && let Some(typed) = Catalog::restore_types(definition, &self.statement)
        {
            *definition = typed;
        }
        self
    }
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
            downgrade(&mut plan).map(|warning| (warning.is_some(), plan.has_extensions()))
        };
        assert_eq!(downgraded("SELECT k, sum(n) FROM s GROUP BY k").unwrap(), (true, false));
        for query in ["SELECT bit_or(n) FROM s", "SELECT CAST(k AS time) AS t FROM s"] {
            assert!(downgraded(query).unwrap_err().message().contains("finalize"), "{query}");
        }
    }
}
