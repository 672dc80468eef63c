//! Null keys in windows, joins and topics, and what SQL's rules must leave unchanged.

use crate::format::NULL_KEY;
use crate::ops::Functions;
use crate::plan::Plan;
use crate::plan::{Agg, Aggregate, Emit, How, Join, NodeOp, Window};
use crate::test_plans::{TestPlan, agg, named};
use crate::{Format, TestDriver, Type};
use serde_json::{Value, json};

fn driver(plan: &Plan) -> TestDriver {
    TestDriver::new(plan, Functions::default()).unwrap()
}

fn pipe(driver: &mut TestDriver, topic: &str, row: &Value) {
    driver.pipe(topic, Some(b"1"), Some(row.to_string().as_bytes()), 100).unwrap();
}

fn output(driver: &mut TestDriver, column: &str) -> Vec<Value> {
    let rows = driver.read_all("out").into_iter().filter_map(|record| record.value);
    rows.map(|row| serde_json::from_slice::<Value>(&row).unwrap()[column].clone()).collect()
}

fn grouped(
    by: &[&str],
    window: Option<Window>,
    functions: &[&str],
    ty: &Type,
    key_format: Option<Format>,
) -> Plan {
    let mut plan = Plan::default();
    let rows = plan.source("a", "stream", ty);
    let groups = plan.group(rows, by, window, functions);
    plan.sink(groups, key_format);
    plan
}

#[test]
fn the_null_group_begins_in_the_state_of_the_released_plan() {
    for window in [
        None,
        Some(Window::Tumbling { size_ms: 9 }),
        Some(Window::Sliding { size_ms: 9 }),
        Some(Window::Session { gap_ms: 9 }),
    ] {
        let plan = grouped(&["g"], window, &["sum"], &Type::Int, None);
        let released = plan.with_released_rules();
        assert_ne!(plan, released);
        assert_eq!(plan.check().unwrap().describe(), released.check().unwrap().describe());
        let mut driver = driver(&released);
        for expected in [vec![1], vec![2, 10], vec![3, 20]] {
            pipe(&mut driver, "a", &json!({"g": 1, "v": 1}));
            pipe(&mut driver, "a", &json!({"v": 10}));
            assert_eq!(output(&mut driver, "sum"), expected, "{window:?}");
            driver.restart(&plan, Functions::default()).unwrap();
        }
    }
}

#[test]
fn an_unknown_extension_is_rejected() {
    let text =
        grouped(&["g"], None, &["sum"], &Type::Int, None).to_json().replace("standard", "other");
    let error = Plan::from_json(&text).unwrap().check().unwrap_err();
    assert!(error.message().contains("needs a later version"), "{error}");
}

#[test]
fn aggregates_of_no_rows_are_null_or_zero() {
    for function in [
        "count",
        "count_distinct",
        "approx_count_distinct",
        "sum",
        "min",
        "mean",
        "first",
        "collect",
        "collect_set",
        "median",
        "stddev",
        "sum_distinct",
        "histogram",
    ] {
        let mut driver = driver(&grouped(&[], None, &[function], &Type::Int, None));
        assert_eq!(
            output(&mut driver, function),
            [json!(function.contains("count").then_some(0))],
            "{function}"
        );
    }
}

#[test]
fn the_null_key_passes_through_a_topic_in_every_format() {
    let avro =
        |schema: Value| Format::Avro { schema: schema.to_string(), framed: false, schema_id: None };
    let record = |ty| json!({"type": "record", "name": "K", "fields": [{"name": "g", "type": ty}]});
    // syntax = "proto3"; message K { string g = 1; }
    let descriptors =
        b"\n\x1b\n\x01k\x22\x0e\n\x01K\x12\x09\n\x01g\x18\x01\x20\x01\x28\x09\x62\x06proto3";
    let protobuf = Format::Protobuf { descriptors: descriptors.into(), message: "K".into() };
    let framed = Format::FramedProtobuf {
        descriptors: descriptors.into(),
        message: "K".into(),
        schema_id: Some(1),
    };

    for (format, ty, other, null_key) in [
        (Format::Text, Type::String, json!(""), NULL_KEY),
        (Format::Raw, Type::Bytes, json!(""), NULL_KEY),
        (Format::Int32, Type::Int, json!(0), NULL_KEY),
        (Format::Int64, Type::Int, json!(0), NULL_KEY),
        (Format::Double, Type::Float, json!(0), NULL_KEY),
        (Format::Csv { delimiter: ',' }, Type::String, json!(""), NULL_KEY),
        (Format::Json, Type::String, json!(""), br#"{"g":null}"#),
        (avro(json!("string")), Type::String, json!(""), NULL_KEY),
        (avro(record(json!("string"))), Type::String, json!(""), NULL_KEY),
        (avro(record(json!(["null", "string"]))), Type::String, json!(""), &[0]),
        (protobuf, Type::String, json!(""), NULL_KEY),
        (framed, Type::String, json!(""), NULL_KEY),
    ] {
        let mut writer = driver(&grouped(&["g"], None, &["sum"], &ty, Some(format.clone())));
        for g in [Value::Null, other, Value::Null] {
            writer
                .pipe("a", None, Some(json!({"g": g, "v": 1}).to_string().as_bytes()), 1)
                .unwrap();
        }

        let mut plan = Plan::default();
        let table = plan.source("t", "table", &ty);
        let NodeOp::Source(source) = &mut plan.nodes[table].op else { unreachable!() };
        (source.key_format, source.key[0]) = (format.clone(), source.fields.remove(0));
        plan.sink(table, None);
        let records = writer.read_all("out");
        assert_eq!(records[0].key.as_deref(), Some(null_key), "{format:?}");

        for (plan, rows, skipped) in [(plan.with_released_rules(), 1, 3), (plan, 2, 1)] {
            let mut reader = driver(&plan);
            for record in &records {
                reader.pipe("t", record.key.as_deref(), record.value.as_deref(), 1).unwrap();
            }
            reader.pipe("t", None, None, 1).unwrap();
            assert_eq!(
                (reader.table(table).unwrap().len(), reader.counters().skipped),
                (rows, skipped),
                "{format:?}"
            );
            reader.pipe("t", Some(null_key), None, 1).unwrap();
            assert_eq!(reader.table(table).unwrap().len(), 1);
        }
    }
}

#[test]
fn a_key_with_any_null_matches_only_under_the_released_rules() {
    for (tables, grace_ms) in [(0, None), (1, None), (1, Some(5)), (2, None)] {
        let mut plan = Plan::default();
        let inputs = [("a", tables > 1), ("b", tables > 0)].map(|(topic, is_table)| {
            let rows = plan.source(topic, "stream", &Type::Int);
            let rows =
                plan.then(rows, NodeOp::SelectKey { columns: named(&[("k", "k"), ("g", "g")]) });
            if is_table { plan.then(rows, NodeOp::ToTable) } else { rows }
        });
        let join = Join {
            how: How::Left,
            on: None,
            before_ms: 0,
            after_ms: 0,
            grace_ms,
            prefix: "r_".to_owned(),
        };
        let joined = plan.push_standard(NodeOp::Join(join), inputs.into());
        plan.sink(joined, None);
        for (plan, expected) in [(plan.with_released_rules(), json!(7)), (plan, Value::Null)] {
            let mut driver = driver(&plan);
            ["b", "a"].into_iter().for_each(|topic| pipe(&mut driver, topic, &json!({"v": 7})));
            driver.advance_time(1000).unwrap();
            assert_eq!(output(&mut driver, "r_v"), [expected], "{tables} tables");
        }
    }
}

#[test]
fn distinct_pairs_include_those_with_nulls() {
    let mut plan = Plan::default();
    let rows = plan.source("a", "stream", &Type::Int);
    let pairs = plan.with(rows, &[("v", "named_struct('a', g, 'b', v)")]);
    let count = plan.group(pairs, &[], None, &["count_distinct"]);
    plan.sink(count, None);
    let mut driver = driver(&plan);
    for row in [json!({"g": 1}), json!({"v": 1}), json!({"g": 1}), json!({})] {
        pipe(&mut driver, "a", &row);
    }
    assert_eq!(output(&mut driver, "count_distinct"), [1, 2, 2, 3]);
}

#[test]
fn approx_quantile_is_exact_for_a_hundred_values() {
    let mut plan = Plan::default();
    let rows = plan.source("a", "stream", &Type::Int);
    let columns = vec![("q".to_owned(), Agg { param: Some(0.5), ..agg("approx_quantile", "v") })];
    let aggregate =
        Aggregate { by: Vec::new(), window: None, grace_ms: 0, columns, emit: Emit::Changes };
    let median = plan.then(rows, NodeOp::Aggregate(aggregate));
    plan.sink(median, None);
    let mut driver = driver(&plan);
    for n in 0..110 {
        pipe(&mut driver, "a", &json!({"v": 9 - n}));
        let error =
            (output(&mut driver, "q")[0].as_f64().unwrap() - (9.0 - f64::from(n) / 2.0)).abs();
        assert!(if n < 100 { error == 0.0 } else { error > 0.0 && error < 0.5 }, "{n}: {error}");
        driver.restart(&plan, Functions::default()).unwrap();
    }
}

#[test]
fn failed_values_are_reported_or_fail_a_strict_source() {
    for (value, function, message) in [
        ("v", "sum", "overflow in 1 value: an aggregate that exceeds int"),
        ("v % g", "max", "division by zero in 2 values"),
        ("_single_row(v)", "single_value", "a scalar subquery with more than one row"),
    ] {
        let mut plan = Plan::default();
        let source = plan.source("a", "stream", &Type::Int);
        let rows = plan.with(source, &[("v", value)]);
        plan.group(rows, &[], None, &[function]);
        let row = json!({"g": 0, "v": i64::MAX}).to_string();
        let report = |plan: &Plan| {
            let mut driver = driver(plan);
            driver
                .pipe_batch("a", 0, &[(None, Some(row.as_bytes()), 1); 2])
                .map(|()| driver.dropped_records().to_string())
        };
        assert!(report(&plan).unwrap().contains(message), "{:?}", report(&plan));
        let NodeOp::Source(source) = &mut plan.nodes[source].op else { unreachable!() };
        source.strict = true;
        assert_eq!(report(&plan).unwrap_err().code, crate::Code::BAD_MSG);
        assert_eq!(report(&plan.with_released_rules()).unwrap(), "");
    }
}

#[test]
fn a_full_join_in_sql_keeps_null_keys_apart() {
    for (items, condition, expected) in [
        ("sum(coalesce(a.v, b.v))", "", [3, 6]),
        ("coalesce(a.v + b.v, 0)", "AND a.k IS NOT NULL", [0, 0]),
        ("coalesce(a.v + b.v, 0)", "", [0, 0]),
    ] {
        let mut session = wellhead_streams_sql::Session::new();
        let text = format!(
            "CREATE TABLE a (k string KEY, v int); CREATE TABLE b (k string KEY, v int);
             CREATE TABLE out AS SELECT {items} AS n FROM a FULL JOIN b ON a.k = b.k {condition}"
        );
        session.run(&text).unwrap();
        let mut driver = with_null_keys(session.plan());
        assert_eq!(output(&mut driver, "n"), expected, "{text}");
        assert_eq!(driver.counters().skipped, 0, "{text}");
    }
}

/// A stored classic query can have this operator.
#[test]
fn a_full_join_by_key_reports_that_it_merges_null_keys() {
    let mut session = wellhead_streams_sql::Session::new();
    session.run("CREATE TABLE a (k text KEY, v int); CREATE TABLE b (k text KEY, v int)").unwrap();
    let inputs = ["a", "b"].map(|name| session.node(name).unwrap().0);
    let join = Join {
        how: How::Outer,
        on: None,
        before_ms: 0,
        after_ms: 0,
        grace_ms: None,
        prefix: "b_".to_owned(),
    };
    let mut plan = session.plan().clone();
    let joined = plan.push_standard(NodeOp::Join(join), inputs.into());
    plan.sink(joined, None);

    let mut driver = with_null_keys(&plan);
    assert_eq!(output(&mut driver, "v"), [3, 3]);
    assert_eq!(driver.counters().skipped, 1);
}

fn with_null_keys(plan: &Plan) -> TestDriver {
    let mut driver = driver(plan);
    for topic in ["a", "b"] {
        driver.pipe(topic, Some(NULL_KEY), Some(br#"{"v":3}"#), 1).unwrap();
    }
    driver
}
