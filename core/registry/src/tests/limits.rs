//! Large schemas cost in proportion to their size, and a rejection names the limit.

use super::*;
use crate::budget::Budget;

/// The status of a registration within the small budget, or the limit that it exceeds.
fn small(r: &Registry, schema: impl ToString, more: &str) -> Result<u16, String> {
    let body = body(&schema.to_string(), more);
    let request = Request { method: "POST", target: "/subjects/s/versions", body: body.as_bytes() };
    r.state.decide_within(request, "", &Budget::small()).map(|d| d.response.status)
}

fn event(i: usize, fields: Value) -> Value {
    json!({"type": "record", "name": format!("E{i}"), "fields": fields})
}

#[test]
fn long_unions_are_compared_within_the_small_budget() {
    let avro: fn(usize) -> Value =
        |n| (0..n).rev().map(|i| event(i, json!([{"name": "a", "type": "int"}]))).collect();
    let constants = |n| {
        let branches: Value = (0..n).rev().map(|i| json!({"const": i, "title": "t"})).collect();
        json!({"oneOf": branches})
    };
    let changed = |n| {
        let branch = |i| json!({"properties": {"a": {"const": i}}, "maxProperties": n});
        json!({"anyOf": (0..n).map(branch).collect::<Value>()})
    };
    for (schema, kind) in [(avro, ""), (constants, JSON), (changed, JSON)] {
        let mut r = Registry::default();
        accepted(r.post("s", schema(400), kind));
        assert_eq!(small(&r, schema(401), kind), Ok(200));
        assert_eq!(small(&r, schema(399), kind), Ok(409));
    }
}

#[test]
fn a_long_chain_of_types_names_the_depth_limit() {
    let chain = |n: usize, title: &str| {
        let link = |i: usize| json!({"properties": {"a": {"$ref": format!("#/x/{}", i + 1)}}});
        let links: Value = (0..n).map(link).chain([json!({})]).collect();
        json!({"$ref": "#/x/0", "title": title, "x": links})
    };
    let mut r = Registry::default();
    for (subject, n) in [("a", 290), ("b", 1000)] {
        accepted(r.post(subject, chain(n, "old"), JSON));
    }
    accepted(r.post("a", chain(290, "new"), JSON));
    for _not_cached_as_passed in 0..2 {
        rejected(r.post("b", chain(1000, "new"), JSON), 422, "more than 300 levels");
    }
    let forward = |n: usize| {
        (0..n)
            .map(|i| event(i, json!([{"name": "a", "type": format!("E{}", (i + 1) % n)}])))
            .collect::<Value>()
    };
    rejected(r.post("c", forward(1000), ""), 422, "more than 300 nested types");
    rejected(r.post("c", forward(100), ""), 422, "more than 127 levels");
}

#[test]
fn avro_references_chain_up_to_their_limit() {
    let mut r = Registry::default();
    accepted(r.post("E0", event(0, json!([])), ""));
    for i in 1..=101 {
        let previous = &*format!("E{}", i - 1);
        let schema = event(i, json!([{"name": "a", "type": ["null", previous]}]));
        accepted(r.post(&format!("E{i}"), schema, &references(&[(previous, previous, 1)])));
    }
    rejected(
        r.post("s", "[]", &references(&[("E101", "E101", 1)])),
        422,
        "100 references in a chain",
    );
}

#[test]
fn small_schemas_that_expand_exhaust_the_budget() {
    let r = Registry::default();
    let doubling = (1..60).map(|i| {
        let field = |name| json!({"name": name, "type": format!("E{}", i - 1), "default": {}});
        event(i, json!([field("a"), field("b")]))
    });
    let doubling: Value = [event(0, json!([]))].into_iter().chain(doubling).collect();
    assert_eq!(small(&r, doubling, ""), Err("more than 1000000 steps of work".into()));
    let long = "a".repeat(20_000);
    let aliases: Vec<_> = (0..1000).map(|i| format!("M{i}")).collect();
    let avro =
        json!({"type": "fixed", "name": "F", "size": 1, "namespace": long, "aliases": aliases});
    let proto = format!("package {long}; message {} {{}}", aliases.join(" {} message "));
    let nested: Value = aliases.iter().map(|id| json!({"$id": id})).collect();
    let json = json!({"$id": format!("x:/{long}/"), "items": nested});
    for (schema, kind) in [(avro.to_string(), ""), (proto, PROTOBUF), (json.to_string(), JSON)] {
        assert_eq!(small(&r, schema, kind), Err("more than 8 MiB of memory".into()), "{kind}");
    }
}

/// The broker's second decision holds the write lock.
#[test]
fn a_passed_comparison_is_not_repeated() {
    let mut r = Registry::default();
    r.migrate("s", 1, "JSON", json!({"title": "a".repeat(1_000_000), "type": "null"})).unwrap();
    assert!(small(&r, "{}", JSON).is_err());
    assert_eq!(r.ask("POST", "/subjects/s", &body("{}", JSON)).0, 404);
    assert!(small(&r, "{}", JSON).is_err());
    accepted(r.ask("POST", "/compatibility/subjects/s/versions", &body("{}", JSON)));
    assert_eq!(small(&r, "{}", JSON), Ok(200));
    r.ask("PUT", "/config", r#"{"compatibility":"FULL"}"#);
    assert_eq!(r.post("s", "{}", JSON).0, 409);
}
