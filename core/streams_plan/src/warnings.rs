//! Warnings about a valid plan: options without effect, and functions whose meaning differs between
//! releases. Stored plans may have them, so only a builder's join options are errors.

use super::{Aggregate, Checked, Join, Kind, Node, NodeOp, Plan, Rules, SourceKind};
use crate::expr::Expr;
use wellhead_base::{Error, Result};

const LOG_BASE: &str = "log(x) is the logarithm to base 10, and was the natural logarithm in \
                        Wellhead 0.1.0. Write log10(x) or ln(x)";

impl Plan {
    /// Rejects an option that a builder has given to a join on which it has no effect.
    pub(crate) fn check_join_options(&self) -> Result<()> {
        let is_built = |id: &usize| {
            matches!(self.nodes[*id].op, NodeOp::Join(_)) && self.rules(*id) != Rules::Standard
        };
        let joins: Vec<usize> = (0..self.nodes.len()).filter(is_built).collect();
        // Only a valid plan shows which inputs are streams. `check` reports all other errors.
        let Some(Ok(checked)) = (!joins.is_empty()).then(|| self.check()) else { return Ok(()) };
        for id in joins {
            let node = &self.nodes[id];
            if let Some(text) = checked.unused_options(node).first() {
                let e = Error::invalid_arg(format!("{text}. Remove the option"));
                return Err(e.in_plan_node(node.name.as_deref(), id, "join"));
            }
        }
        Ok(())
    }
}

impl Checked {
    /// One message per finding, each with its node. They are logged when the plan starts to run.
    pub fn warnings(&self) -> Vec<String> {
        let mut all = Vec::new();
        for (id, node) in self.plan.nodes.iter().enumerate() {
            let mut found = self.unused_options(node);
            if expressions(&node.op).into_iter().any(calls_log_without_base) {
                found.push(LOG_BASE.to_owned());
            }
            let (name, op) = (node.name.as_deref().unwrap_or("-"), node.op.word());
            all.extend(found.iter().map(|text| format!("{name} (node {id}, {op}): {text}")));
        }
        all
    }

    pub fn log_warnings(&self) {
        for warning in self.warnings() {
            tracing::warn!(target: "wellhead_streams::plan::warnings", "{warning}");
        }
    }

    fn unused_options(&self, node: &Node) -> Vec<String> {
        let shape = |input: usize| self.nodes[self.of_plan[node.inputs[input]]].shape;
        match &node.op {
            NodeOp::Source(s)
                if s.kind == SourceKind::Global && (s.from_latest || s.idle_after_ms.is_some()) =>
            {
                let text = "from_latest and idle_after have no effect on a global table, which is \
                            read whole and has no event time";
                vec![text.to_owned()]
            }
            NodeOp::Repartition { partitions: Some(n) } if *n < 0 => {
                vec![format!("{n} partitions are ignored: the input's partition count is kept")]
            }
            NodeOp::Join(join) => of_join(join, (shape(0), shape(1))),
            NodeOp::Aggregate(aggregate) => of_aggregate(aggregate),
            _ => Vec::new(),
        }
    }
}

fn of_join(join: &Join, sides: (Kind, Kind)) -> Vec<String> {
    let mut found = Vec::new();
    if sides != (Kind::Stream, Kind::Stream) && (join.before_ms, join.after_ms) != (0, 0) {
        found.push("within, before and after have no effect: they are for two streams".to_owned());
    }
    let waits = matches!(sides, (Kind::Stream, Kind::Stream | Kind::Table));
    if !waits && join.grace_ms.is_some_and(|ms| ms > 0) {
        let text = "grace has no effect: it is for two streams, or a stream and a table that is \
                    not global";
        found.push(text.to_owned());
    }
    found
}

fn of_aggregate(aggregate: &Aggregate) -> Vec<String> {
    let mut found = Vec::new();
    if aggregate.window.is_none() && aggregate.grace_ms > 0 {
        found.push("grace has no effect without a window: no row is ever late".to_owned());
    }
    for (name, column) in &aggregate.columns {
        let function = column.function.as_str();
        if !crate::agg::is_percentile(function) && column.state_param().is_some() {
            found.push(format!("\"{name}\": {function}() ignores the parameter of quantile()"));
        }
        if !matches!(function, "reduce" | "string_agg") && column.reduce.is_some() {
            found.push(format!("\"{name}\": {function}() ignores the expression of reduce()"));
        }
    }
    found
}

fn expressions(op: &NodeOp) -> Vec<&Expr> {
    match op {
        NodeOp::Filter { when } => vec![when],
        NodeOp::Select { columns, .. } | NodeOp::SelectKey { columns } => {
            columns.iter().map(|(_, e)| e).collect()
        }
        NodeOp::Aggregate(a) => {
            a.columns.iter().flat_map(|(_, c)| c.arg.iter().chain(&c.reduce)).collect()
        }
        NodeOp::Join(join) => join.on.iter().flatten().collect(),
        _ => Vec::new(),
    }
}

fn calls_log_without_base(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |e| {
        found |= matches!(e, Expr::Call { name, args }
            if name.eq_ignore_ascii_case("log") && args.len() == 1);
    });
    found
}

#[cfg(test)]
mod tests {
    use crate::Plan;
    use serde_json::{Value, json};

    fn warnings(second: Value, op: Value, inputs: &[usize]) -> Vec<String> {
        Plan::from_json(&plan(second, op, inputs)).unwrap().check().unwrap().warnings()
    }

    /// A stream (node 0), a second source (node 1) and `op` over `inputs`.
    fn plan(second: Value, op: Value, inputs: &[usize]) -> String {
        let source = |topic: &str, more: Value| {
            let mut s = json!({
                "topic": topic,
                "key": [{"name": "k", "type": "string"}],
                "fields": [{"name": "n", "type": "int"}],
            });
            s.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            json!({"op": {"source": s}, "inputs": []})
        };
        let last = json!({"op": op, "inputs": inputs});
        json!({"nodes": [source("a", json!({})), source("b", second), last]}).to_string()
    }

    fn one(found: &[String], part: &str) {
        assert!(found.len() == 1 && found[0].contains(part), "{part}: {found:?}");
    }

    #[test]
    fn a_join_option_without_effect_is_refused_unless_the_plan_was_deployed() {
        for (kind, mut options, refusal) in [
            ("global", json!({"grace_ms": 5}), Some("grace has no effect")),
            ("table", json!({"before_ms": 5}), Some("within, before and after")),
            ("table", json!({"grace_ms": 5}), None),
            ("stream", json!({"before_ms": 5, "grace_ms": 5}), None),
        ] {
            options["how"] = json!("inner");
            let text = plan(json!({"kind": kind}), json!({"join": options}), &[0, 1]);
            let errors = Plan::from_json(&text).err().map(|e| e.message().to_owned());
            match refusal {
                Some(part) => one(errors.as_slice(), part),
                None => assert_eq!(errors, None),
            }
            Plan::check_earlier(&text).unwrap();
        }
    }

    #[test]
    fn options_without_effect_are_warnings() {
        let aggregate = |grace_ms: i64, column: Value| {
            let op = json!({"by": ["k"], "grace_ms": grace_ms, "columns": [["c", column]]});
            warnings(json!({}), json!({"aggregate": op}), &[0])
        };
        one(&aggregate(5, json!({"function": "count"})), "without a window");
        one(&aggregate(0, json!({"function": "count", "param": 0.5})), "quantile()");
        one(&aggregate(0, json!({"function": "count", "reduce": {"col": "n"}})), "reduce()");

        let global = json!({"kind": "global", "from_latest": true});
        one(&warnings(global, json!({"join": {"how": "inner"}}), &[0, 1]), "read whole");
        let repartition = json!({"repartition": {"partitions": -1}});
        one(&warnings(json!({}), repartition, &[0]), "-1 partitions");
    }

    #[test]
    fn log_without_a_base_names_both_meanings() {
        let select = |name: &str, args: Value| {
            let call = json!({"call": {"name": name, "args": args}});
            let nested = json!({"call": {"name": "abs", "args": [call]}});
            let op = json!({"select": {"columns": [["l", nested]], "keep": false}});
            warnings(json!({}), op, &[0])
        };
        let n = json!({"col": "n"});
        one(&select("log", json!([n])), "log10(x) or ln(x)");
        assert_eq!(select("log", json!([n, n])), [""; 0]);
        assert_eq!(select("log10", json!([n])), [""; 0]);
    }
}
