//! Tests of aggregates in whole topologies: their SQL names and their changelog entries.

use crate::build::Builder;
use crate::driver::{InputRecord, TestDriver};
use crate::ops::Functions;
use crate::plan::Plan;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::Range;
use wellhead_base::Result;

type Entry = (Vec<u8>, Option<Vec<u8>>);

fn plan(kind: &str, call: &str, window: &str) -> Result<Plan> {
    let b = Builder::new();
    b.sql(&format!(
        "CREATE {kind} s (k string KEY, g int, who string, v int);
         CREATE TABLE out AS SELECT g, {call} AS x FROM s GROUP BY g{window}"
    ))?;
    b.plan()
}

fn start(plan: &Plan) -> TestDriver {
    TestDriver::new(plan, Functions::default()).unwrap()
}

/// Pipes rows (key, value, time) as one batch, and returns the last result.
fn pipe(d: &mut TestDriver, rows: impl Iterator<Item = (i64, Value, i64)>) -> Value {
    let rows: Vec<_> = rows.map(|(k, v, time)| (k.to_string(), v.to_string(), time)).collect();
    let records: Vec<InputRecord<'_>> =
        rows.iter().map(|(k, v, time)| (Some(k.as_bytes()), Some(v.as_bytes()), *time)).collect();
    d.pipe_batch("s", 0, &records).unwrap();
    let last = d.read_all("out").into_iter().rev().find_map(|r| r.value).unwrap();
    serde_json::from_slice::<Value>(&last).unwrap()["x"].take()
}

/// In a table, rows from 1500 on replace earlier ones.
fn numbers(d: &mut TestDriver, group: i64, range: Range<i64>) -> Value {
    pipe(d, range.map(|i| (i % 1500, json!({"g": group, "who": format!("w{i}"), "v": i}), i)))
}

fn commit(d: &mut TestDriver) -> Vec<Entry> {
    let mut log = Vec::new();
    d.engine().drain(&mut |_, _, k, v| log.push((k.to_vec(), v.map(<[u8]>::to_vec))));
    log
}

fn store_name(plan: &Plan) -> String {
    crate::evolve::describe(&plan.check().unwrap()).remove(0).name
}

fn restored(plan: &Plan, log: impl IntoIterator<Item = Entry>) -> TestDriver {
    let (mut d, store) = (start(plan), store_name(plan));
    let engine = d.engine();
    let task = engine.tasks().find(|t| engine.stores(*t).iter().any(|s| s.name == store)).unwrap();
    let target = engine.store(task, &store).unwrap();
    log.into_iter().for_each(|(k, v)| target.apply(&k, v.as_deref()).unwrap());
    d
}

fn compacted(log: &[Entry]) -> Vec<Entry> {
    let latest: BTreeMap<_, _> = log.iter().cloned().collect();
    latest.into_iter().filter(|(_, value)| value.is_some()).collect()
}

#[test]
fn names_and_modifiers_follow_sql() {
    let rows = [
        (None, Some(1), 2),
        (Some("ann"), Some(5), 5),
        (Some("cy"), None, 3),
        (Some("bob"), Some(9), 4),
        (None, Some(2), 6),
    ];

    for (call, expected) in [
        ("count(*) FILTER (WHERE v > 1)", json!(3)),
        ("count(DISTINCT v % 2) FILTER (WHERE v > 2)", json!(1)),
        ("sum(v) FILTER (WHERE v > 9)", json!(null)),
        ("first_value(who ORDER BY v) FILTER (WHERE v > 1)", json!(null)),
        ("last_value(who) FILTER (WHERE v > 2)", json!("ann")),
        ("array_agg(who ORDER BY v) FILTER (WHERE v > 1)", json!([null, "ann", "bob"])),
        ("array_agg(v) FILTER (WHERE v > 9)", json!(null)),
        ("arg_max(who, v) FILTER (WHERE v < 9)", json!("ann")),
        ("sum(DISTINCT v % 4)", json!(3)),
        ("avg(DISTINCT v % 4)", json!(1.5)),
        ("float_avg(DISTINCT v % 4)", json!(1.5)),
        ("collect_set(v % 4)", json!([1, null, 2])),
        ("array_agg(DISTINCT v % 4 ORDER BY v % 4)", json!([1, 2, null])),
        ("string_agg(DISTINCT who, '-' ORDER BY who DESC)", json!("cy-bob-ann")),
        ("topk(v % 4, 3)", json!([2, 1, 1])),
        ("topkdistinct(v % 4, 3)", json!([2, 1])),
        ("histogram(v % 4)", json!({"1":3,"2":1})),
        ("transform(topk(v, 2), x -> x - min(v))", json!([8, 4])),
        ("earliest_by_offset(who)", json!("ann")),
        ("latest_by_offset(who)", json!("bob")),
        ("any_value(who)", json!("cy")),
        ("last_value(who)", json!(null)),
        ("last_value(who) IGNORE NULLS", json!("ann")),
        ("first_value(who ORDER BY v DESC)", json!("cy")),
        ("first_value(who ORDER BY v DESC NULLS LAST)", json!("bob")),
        ("first_value(who ORDER BY v) IGNORE NULLS", json!("ann")),
        ("last_value(v ORDER BY who, v DESC)", json!(1)),
        ("arg_max(who, v)", json!("bob")),
        ("min_by(who, v)", json!("ann")),
        ("array_agg(v) IGNORE NULLS", json!([1, 5, 9, 2])),
        ("array_agg(v ORDER BY v DESC LIMIT 3)", json!([null, 9, 5])),
        ("string_agg(who, '-' ORDER BY who DESC LIMIT 2)", json!("cy-bob")),
        ("listagg(who) WITHIN GROUP (ORDER BY who)", json!("ann,bob,cy")),
        ("quantile_cont(v, 0.5)", json!(3.5)),
        ("percentile_cont(0.25) WITHIN GROUP (ORDER BY v)", json!(1.75)),
        ("quantile_disc(v, 0.5)", json!(2)),
    ] {
        for (kind, window) in [("TABLE", ""), ("STREAM", ""), ("STREAM", ", SESSION('1s')")] {
            let plan = plan(kind, call, window).unwrap();
            let (mut d, mut last) = (start(&plan), Value::Null);
            for (who, v, time) in rows {
                d.restart(&plan, Functions::default()).unwrap();
                last =
                    pipe(&mut d, [(time, json!({"g": 0, "who": who, "v": v}), time)].into_iter());
            }
            assert_eq!(last, expected, "{call} over a {kind}{window}");
        }
    }
}

#[test]
fn a_distinct_value_leaves_with_its_last_row() {
    let call = "STRUCT(s := collect_set(v), h := histogram(v), n := sum(DISTINCT v))";
    let mut d = start(&plan("TABLE", call, "").unwrap());
    let mut put = |key, v: i64| pipe(&mut d, [(key, json!({"g": 0, "v": v}), 0)].into_iter());
    put(1, 7);
    assert_eq!(put(2, 7), json!({"s": [7], "h": {"7": 2}, "n": 7}));
    assert_eq!(put(1, 3), json!({"s": [7, 3], "h": {"3": 1, "7": 1}, "n": 10}));
    assert_eq!(put(2, 3), json!({"s": [3], "h": {"3": 2}, "n": 3}));
}

#[test]
fn unsupported_modifiers_are_refused_by_name() {
    for (call, clause) in [
        ("sum(v LIMIT 2)", "LIMIT"),
        ("array_agg(v LIMIT 2)", "LIMIT without ORDER BY"),
        ("array_agg(v ORDER BY v LIMIT -1)", "LIMIT"),
        ("latest_by_offset(v ORDER BY v)", "ORDER BY"),
        ("max(v) RESPECT NULLS", "RESPECT NULLS"),
        ("percentile_disc(0.5) WITHIN GROUP (ORDER BY v DESC)", "ascending"),
    ] {
        let e = plan("STREAM", call, "").unwrap_err();
        assert!(e.message().contains(clause), "{call}: {e}");
    }
}

#[test]
fn variants_keep_the_names_of_earlier_releases() {
    for (variant, released) in [
        ("latest_by_offset(v)", "last(v)"),
        ("last_value(v) IGNORE NULLS", "last(v)"),
        ("last_value(v ORDER BY _timestamp)", "last(v)"),
        ("approx_distinct(v)", "count(DISTINCT v)"),
        ("approx_quantile(v, 0.5)", "quantile(v, 0.5)"),
    ] {
        let [variant, released] = [variant, released].map(|call| plan("STREAM", call, "").unwrap());
        assert_eq!(store_name(&variant), store_name(&released));
    }
}

/// The approximate functions write what the exact names wrote in releases 1 and 2.
#[test]
fn sketches_of_earlier_releases_continue() {
    let upgraded = |old: &str, new: &str| {
        let mut d = start(&plan("STREAM", old, "").unwrap());
        numbers(&mut d, 0, 0..200);
        numbers(&mut d, 1, 0..900);
        restored(&plan("STREAM", new, "").unwrap(), commit(&mut d))
    };
    let mut d = upgraded("approx_distinct(v)", "count(DISTINCT v)");
    assert_eq!(numbers(&mut d, 0, 100..1000), 1000, "a list of hashes is exact");
    assert_eq!(numbers(&mut d, 1, 800..1000), 988, "registers stay an estimate");
    assert_eq!(numbers(&mut d, 2, 0..1000), 1000);
    let mut d = upgraded("approx_quantile(v, 0.5)", "quantile(v, 0.5)");
    assert!((numbers(&mut d, 1, 900..1000).as_f64().unwrap() - 499.5).abs() < 5.0);
    assert_eq!(numbers(&mut d, 2, 0..1000), 499.5);
}

#[test]
fn a_busy_key_logs_its_changes_and_is_restored_in_any_order() {
    for (kind, call, window) in [
        ("STREAM", "median(v)", ""),
        ("STREAM", "quantile(v, 0.9)", ", TUMBLE('1h')"),
        ("STREAM", "count(DISTINCT who)", ", SESSION('1s')"),
        ("STREAM", "string_agg(who ORDER BY v DESC)", ""),
        ("TABLE", "collect(v)", ""),
        ("TABLE", "last(v)", ""),
        ("TABLE", "collect_set(v)", ""),
    ] {
        let plan = plan(kind, call, window).unwrap();
        let (mut d, mut log) = (start(&plan), Vec::new());
        numbers(&mut d, 0, 0..1000);
        for from in (1000..2000).step_by(20) {
            numbers(&mut d, 0, from..from + 20);
            log.extend(commit(&mut d));
        }
        let bytes = |log: &[Entry]| log.iter().flat_map(|e| &e.1).map(Vec::len).sum::<usize>();
        let live = compacted(&log);
        assert!(bytes(&log) < 6 * bytes(&live), "{call}: 50 commits wrote {}", bytes(&log));
        let mut scanned = d.changelog(&store_name(&plan)).unwrap();
        scanned.sort();
        assert!(scanned.into_iter().map(|(k, v)| (k, Some(v))).eq(live.clone()), "{call}");

        // An unfinished commit replaces the journal, and a repair writes its keys again.
        let mut crashed = restored(&plan, log.clone());
        numbers(&mut crashed, 0, 2100..2110);
        let unfinished = commit(&mut crashed);
        let committed: BTreeMap<_, _> = live.iter().cloned().collect();
        let repair = unfinished
            .iter()
            .map(|(k, _)| (k.clone(), committed.get(k).cloned().flatten()))
            .collect();
        let repaired = [log, unfinished, repair].concat();

        let next = |d: &mut TestDriver| pipe(d, [(-1, json!({"g": 0, "v": 7}), 1990)].into_iter());
        let expected = next(&mut d);
        for log in [repaired, live.iter().rev().cloned().collect(), live] {
            assert_eq!(next(&mut restored(&plan, log)), expected, "{call}");
        }
    }
}

#[test]
fn a_lost_segment_is_an_error_that_names_the_store() {
    let plan = plan("STREAM", "median(v)", "").unwrap();
    let mut d = start(&plan);
    numbers(&mut d, 0, 0..1000);
    let mut d = restored(&plan, commit(&mut d).into_iter().take(1));
    let e = d.pipe("s", Some(b"k"), Some(br#"{"g":0,"v":1}"#), 1).unwrap_err();
    assert!(e.message().contains(&store_name(&plan)), "{e}");
}

#[test]
fn a_repair_removes_rows_from_sliding_windows() {
    let plan = plan("STREAM", "collect(v)", ", SLIDE('1s')").unwrap();
    let mut d = start(&plan);
    numbers(&mut d, 0, 2000..2003);
    let committed = commit(&mut d);
    numbers(&mut d, 0, 2003..2006);
    numbers(&mut d, 1, 2006..2007);
    let unfinished = commit(&mut d);
    let repair = unfinished.iter().map(|(key, _)| (key.clone(), None)).collect();
    let node = plan.nodes.iter().position(|n| n.op.word() == "aggregate").unwrap();
    let observe = |log: Vec<Entry>| {
        let mut d = restored(&plan, log);
        let before = d.table(node).unwrap().columns;
        numbers(&mut d, 0, 2010..2011);
        (before, d.table(node).unwrap().columns)
    };
    assert_eq!(observe([committed.clone(), unfinished, repair].concat()), observe(committed));
}
