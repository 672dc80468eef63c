//! Builds plans as SQL does, for the tests of operators and for the simulations.

use crate::expr::{Expr, col};
use crate::format::Format;
use crate::plan::{
    Agg, Aggregate, Emit, How, JoinRules, JsonText, NodeId, NodeOp, Plan, Sink, Source,
    UnboundedJoin, Window,
};
use crate::types::{Field, Type};
use serde_json::json;

pub fn e(text: &str) -> Expr {
    Expr::parse(text).unwrap()
}

pub fn agg(function: &str, argument: &str) -> Agg {
    Agg { function: function.to_owned(), arg: Some(e(argument)), param: None, reduce: None }
}

pub fn named(columns: &[(&str, &str)]) -> Vec<(String, Expr)> {
    columns.iter().map(|(name, text)| ((*name).to_owned(), e(text))).collect()
}

pub trait TestPlan {
    /// A topic with the key `k` and the value `g` of one type, and the int `v`.
    fn source(&mut self, topic: &str, kind: &str, ty: &Type) -> NodeId;
    fn then(&mut self, input: NodeId, op: NodeOp) -> NodeId;
    fn with(&mut self, input: NodeId, columns: &[(&str, &str)]) -> NodeId;
    fn group(
        &mut self,
        input: NodeId,
        by: &[&str],
        window: Option<Window>,
        functions: &[&str],
    ) -> NodeId;
    /// Joins by `g`, and adds the column `found`.
    fn join_by_g(
        &mut self,
        inputs: [NodeId; 2],
        how: How,
        condition: Option<&str>,
        rules: JoinRules,
    ) -> NodeId;
    /// Writes the topic `out`.
    fn sink(&mut self, input: NodeId, key_format: Option<Format>);
}

impl TestPlan for Plan {
    fn source(&mut self, topic: &str, kind: &str, ty: &Type) -> NodeId {
        let [k, g, v] = [("k", ty), ("g", ty), ("v", &Type::Int)]
            .map(|(name, ty)| Field::new(name, ty.clone()));
        let mut source = json!({"topic": topic, "kind": kind, "key": [k], "fields": [g, v]});
        if *ty == Type::Bytes {
            source["key_format"] = json!(Format::Raw);
        }
        self.push(NodeOp::Source(Source::from_json_text(&source.to_string()).unwrap()), Vec::new())
    }

    fn then(&mut self, input: NodeId, op: NodeOp) -> NodeId {
        self.push_standard(op, vec![input])
    }

    fn with(&mut self, input: NodeId, columns: &[(&str, &str)]) -> NodeId {
        self.then(input, NodeOp::Select { columns: named(columns), keep: true })
    }

    fn group(
        &mut self,
        input: NodeId,
        by: &[&str],
        window: Option<Window>,
        functions: &[&str],
    ) -> NodeId {
        let by = by.iter().map(|name| (*name).to_owned()).collect();
        let columns = functions.iter().map(|f| ((*f).to_owned(), agg(f, "v"))).collect();
        self.then(
            input,
            NodeOp::Aggregate(Aggregate { by, window, grace_ms: 0, columns, emit: Emit::Changes }),
        )
    }

    fn join_by_g(
        &mut self,
        inputs: [NodeId; 2],
        how: How,
        condition: Option<&str>,
        rules: JoinRules,
    ) -> NodeId {
        let inputs = inputs.map(|input| {
            self.then(input, NodeOp::SelectKey { columns: vec![("g".to_owned(), col("g"))] })
        });
        let join = UnboundedJoin { how, condition: condition.map(e), ..UnboundedJoin::default() };
        let joined = self.push_join(join, rules, inputs);
        self.with(joined, &[("found", "CAST(_has_right AS int)")])
    }

    fn sink(&mut self, input: NodeId, key_format: Option<Format>) {
        let sink = Sink {
            topic: "out".to_owned(),
            format: Format::Json,
            key_format,
            columns: None,
            key: None,
            partitions: None,
        };
        self.then(input, NodeOp::Sink(sink));
    }
}
