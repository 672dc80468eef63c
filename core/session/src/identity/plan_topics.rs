//! The topics that a query's plan reads and writes.

use std::collections::BTreeSet;
use wellhead_streams::plan::{NodeOp, Plan};

pub fn sources(plan: &Plan) -> BTreeSet<String> {
    plan.nodes
        .iter()
        .filter_map(|n| if let NodeOp::Source(s) = &n.op { Some(s.topic.clone()) } else { None })
        .collect()
}

pub fn sink(plan: &Plan) -> String {
    let sink = plan
        .nodes
        .iter()
        .rev()
        .find_map(|n| if let NodeOp::Sink(s) = &n.op { Some(s.topic.clone()) } else { None });
    sink.expect("a query that runs writes to a topic")
}
