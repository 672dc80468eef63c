//! Each encoding becomes a field, and comes back unchanged.

use crate::{Matches, NodeOp, Plan, Rules};
use serde_json::{Value, json};

/// A table, followed by a chain of these operators with their names.
fn chain(nodes: &[(Value, Option<&str>)]) -> Plan {
    let field = |name| crate::types::Field::new(name, crate::types::Type::Timestamp);
    let source =
        json!({"topic": "t", "kind": "table", "key": [field("k")], "fields": [field("v")]});
    let mut all = vec![json!({"op": {"source": source}, "name": "#sql:dates=0,1"})];
    for (input, (op, name)) in nodes.iter().enumerate() {
        all.push(json!({"op": op, "inputs": [input], "name": name}));
    }

    let written = json!({"nodes": all}).to_string();
    let plan = Plan::from_json(&written).unwrap();
    if plan.nodes[1].op != NodeOp::ToStream {
        let stored: super::StoredPlan = serde_json::from_str(&written).unwrap();
        assert_eq!(plan.to_json(), serde_json::to_string(&stored).unwrap());
    }
    plan
}

fn marker(text: &str) -> (Value, Option<&'static str>) {
    let when = crate::expr::call("requires_wellhead_0_4", [crate::expr::lit(text)]);
    (json!({"filter": {"when": when}}), None)
}

#[test]
fn tags_become_fields() {
    let named = |name| (json!("to_table"), Some(name));
    let plan = chain(&[named("a#sql:standard"), named("#sql:proctime"), named("b")]);
    let fields: Vec<_> =
        plan.nodes[1..].iter().map(|n| (n.name.as_deref(), n.rules, n.is_proctime)).collect();

    assert_eq!(plan.nodes[0].date_columns, [0, 1]);
    assert_eq!(
        fields,
        [
            (Some("a"), Rules::Standard, false),
            (None, Rules::Standard, true),
            (Some("b"), Rules::KafkaStreams, false)
        ]
    );
}

#[test]
fn markers_become_fields_of_their_readers() {
    let plan = chain(&[
        marker(r#""required""#),
        marker(r#"{"join":{"null_safe":[1],"matches":"exists"}}"#),
        (json!({"unbounded_join": crate::UnboundedJoin::default()}), None),
        marker(r#"{"history_ms":5}"#),
        (json!({"sink": {"topic": "out"}}), None),
    ]);

    assert_eq!(plan.nodes[1].op, NodeOp::Marker);
    assert_eq!(plan.nodes[3].join_rules.matches, Matches::Exists);
    assert_eq!(plan.rules(3), Rules::Standard);
    assert_eq!(plan.history_ms("out"), Some(5));
}

#[test]
fn a_versioned_operator_takes_the_place_of_its_filter() {
    let plan = chain(&[marker(r#"{"operator":{"version":1,"op":"to_stream"}}"#)]);
    assert_eq!(plan.nodes[1].op, NodeOp::ToStream);
}

#[test]
fn nodes_of_a_later_version_are_kept_and_rejected() {
    for (node, cause) in [
        (marker(r#"{"operator":{"version":2,"op":"to_stream"}}"#), "unknown operator version 2"),
        (marker(r#"{"operator":{"version":1,"op":"pivot"}}"#), "unknown variant `pivot`"),
        (marker(r#""other""#), "unknown variant `other`"),
        ((json!("to_stream"), Some("#sql:other")), "unknown tag other"),
    ] {
        let error = chain(&[node]).check().unwrap_err();
        assert!(
            error.message().contains(&format!("later version of Wellhead: {cause}")),
            "{error}"
        );
    }
}
