//! Tests of topology edits: after a restart, the output matches that of an application that always
//! had the edit, or the edit is rejected with the store's name.

use super::*;
use crate::advice::FrontEnd;
use crate::build::{Builder, Source, Stream, count, within};
use crate::ops::Functions;
use crate::plan::{How, Plan};
use crate::{TestDriver, Type};
use std::ops::Range;
use std::time::Duration;

fn sql(kind: &str, ty: &str, query: &str) -> Plan {
    let b = Builder::new();
    let text = format!(
        "CREATE {kind} a (k string KEY, g string, v {ty}, w string); CREATE TABLE out AS {query}"
    );
    b.sql(&text).unwrap();
    b.plan().unwrap()
}

/// Returns what these rows make the topology write.
fn feed(d: &mut TestDriver, topics: &[&str], rows: Range<i64>, keys: i64) -> Vec<String> {
    for i in rows {
        let v = if i % 7 == 3 { "null".to_owned() } else { (i * 37 % 1013 - 50).to_string() };
        let value = format!(r#"{{"g":"{}","v":{v},"w":"w{i}"}}"#, i % 3);
        let key = (i % keys).to_string();
        let record = (Some(key.as_bytes()), Some(value.as_bytes()), i * 100);
        let headers = [("trace", Some(key.as_bytes()))];
        let headers = &headers[..usize::from(i % 4 < 2)];
        d.pipe_with_headers(topics[i as usize % topics.len()], 0, &[record], &[headers]).unwrap();
    }
    let text = |r: crate::driver::Record| String::from_utf8(r.value.unwrap_or_default()).unwrap();
    d.read_all("out").into_iter().map(text).collect()
}

fn assert_migrates(old: &Plan, new: &Plan, topics: &[&str]) {
    let run = |first: &Plan| {
        let mut d = TestDriver::new(first, Functions::default()).unwrap();
        feed(&mut d, topics, 0..25, 5);
        d.restart(new, Functions::default()).unwrap();
        feed(&mut d, topics, 25..45, 5)
    };
    let expected = run(new);
    assert!(!expected.is_empty());
    assert_eq!(run(old), expected);
}

fn changes(old: &Plan, new: &Plan) -> Vec<(String, StoreChange)> {
    let json = serde_json::to_string(&describe(&old.check().unwrap())).unwrap();
    compare(&serde_json::from_str::<Vec<StoreLayout>>(&json).unwrap(), &new.check().unwrap())
}

#[test]
fn aggregates_are_reordered_renamed_dropped_and_widened() {
    let calls = [
        "mean(v)",
        "median(v)",
        "count(*)",
        "count(v)",
        "sum(v)",
        "min(v)",
        "max(v)",
        "first(v)",
        "latest_by_offset(v)",
        "collect(v)",
        "count(DISTINCT v)",
        "quantile(v, 0.3)",
        "quantile_disc(v, 0.3)",
        "approx_quantile(v, 0.3)",
        "stddev(v)",
        "first(w ORDER BY w DESC)",
    ];

    for (kind, window) in [
        ("TABLE", ""),
        ("STREAM", ""),
        ("STREAM", ", HOP('2s', '2s')"),
        ("STREAM", ", SESSION('1s')"),
        ("STREAM", ", SLIDE('1s')"),
    ] {
        for (from, to, skip) in
            [("int", "float", 0), ("int", "decimal(22,2)", 2), ("decimal(8,1)", "decimal(12,3)", 0)]
        {
            let query = |items: &str| format!("SELECT g, {items} FROM a GROUP BY g{window}");
            let old = query(&format!(
                "max(w), {}",
                calls
                    .iter()
                    .enumerate()
                    .map(|(i, c)| format!("{c} AS old{i}"))
                    .collect::<Vec<_>>()
                    .join(", ")
            ));
            let new: Vec<_> = calls[skip..]
                .iter()
                .rev()
                .enumerate()
                .map(|(i, c)| format!("{c} AS new{i}"))
                .collect();

            assert_migrates(
                &sql(kind, from, &old),
                &sql(kind, to, &query(&new.join(", "))),
                &["a"],
            );
        }
    }
}

#[test]
fn aggregates_of_json_migrate() {
    for kind in ["STREAM", "TABLE"] {
        let plan = |items| sql(kind, "json", &format!("SELECT g, {items} FROM a GROUP BY g"));
        assert_migrates(&plan("min(v), sum(v), max(v)"), &plan("max(v), sum(v)"), &["a"]);
    }
}

#[test]
fn columns_of_a_join_are_the_same_with_and_without_the_right_key() {
    let plan = |items: &str| {
        let b = Builder::new();
        b.sql(&format!(
            "CREATE STREAM a (k string KEY, g string);
             CREATE TABLE b (k string KEY, v int, w string);
             CREATE TABLE out AS SELECT g, {items} FROM a
             LEFT JOIN b FOR SYSTEM_TIME AS OF PROCTIME() ON a.k = b.k GROUP BY g"
        ))
        .unwrap();
        b.plan().unwrap()
    };
    assert_migrates(&plan("count(b.k), sum(v), max(w)"), &plan("sum(v), max(w)"), &["a", "b"]);
}

#[test]
fn journals_follow_their_aggregate() {
    let query = |items| format!("SELECT k, {items} FROM a GROUP BY k");
    let old = sql("STREAM", "int", &query("median(v), count(DISTINCT v), quantile_disc(v, 0.9)"));
    let new = sql("STREAM", "float", &query("quantile_disc(v, 0.9), count(DISTINCT v)"));
    let run = |first: &Plan| {
        let mut d = TestDriver::new(first, Functions::default()).unwrap();
        feed(&mut d, &["a"], 0..700, 1);
        d.engine().drain(&mut |_, _, _, _| {});
        feed(&mut d, &["a"], 700..750, 1);
        d.restart(&new, Functions::default()).unwrap();
        feed(&mut d, &["a"], 1700..1780, 1)
    };
    assert_eq!(run(&old), run(&new));
}

#[test]
fn rows_of_tables_and_joins_migrate() {
    const SECOND: Duration = Duration::from_secs(1);
    let programs: [fn(&Stream, &Stream); 5] = [
        |a, b| a.join_stream(b, How::Outer, within(SECOND)).to("out"),
        |a, b| a.join_stream(b, How::Left, within(SECOND / 4)).to("out"),
        |a, b| a.join_table_after(&b.to_table(), How::Left, SECOND).to("out"),
        |a, b| a.to_table().join(&b.to_table(), How::Outer).to("out"),
        |a, b| {
            let joined = a.to_table().join_on(&b.to_table(), How::Left, ["g"]);
            joined.group_by(&["right_g"]).agg(&[crate::build::sum("n", "v")]).to("out");
        },
    ];
    let (g, w) = (("g", Type::String), ("w", Type::String));
    let old = [w.clone(), g.clone(), ("v", Type::Int)];
    for program in programs {
        let plan = |left: &[(&str, Type)], right: &[(&str, Type)]| {
            let b = Builder::new();
            let stream =
                |topic, columns| b.stream(Source::json(topic, columns).key("k", Type::String));
            program(&stream("a", left), &stream("b", right));
            b.plan().unwrap()
        };
        let new = plan(&[("v", Type::Float), g.clone()], &[g.clone(), w.clone()]);
        assert_migrates(&plan(&old, &old), &new, &["a", "b"]);
    }
}

#[test]
fn edits_that_need_history_are_refused_with_the_store_and_the_reason() {
    let total = "SELECT g, sum(v) AS t FROM a GROUP BY g";
    for (kind, ty, query, reason) in [
        (
            "STREAM",
            "float",
            "SELECT g, sum(v) AS t, count(*) AS n FROM a GROUP BY g",
            "\"n\" is new",
        ),
        ("STREAM", "float", "SELECT g, sum(v * 2) AS t FROM a GROUP BY g", "computed differently"),
        ("STREAM", "int", total, "from float to int"),
        ("STREAM", "float", "SELECT w AS x, sum(v) AS t FROM a GROUP BY w", "its key changed"),
        ("STREAM", "float", &format!("{total}, TUMBLE('1s')"), "tumbling windows of 1000 ms"),
        (
            "STREAM",
            "float",
            "SELECT g, sum(v) AS u FROM a WHERE v > 0 GROUP BY g",
            "filters or functions differ",
        ),
        ("TABLE", "float", "SELECT g, sum(v) AS t FROM a WHERE v > 0 GROUP BY g", "its input"),
    ] {
        let mut d = TestDriver::new(&sql(kind, "float", total), Functions::default()).unwrap();
        feed(&mut d, &["a"], 0..3, 5);
        let e = d.restart(&sql(kind, ty, query), Functions::default()).unwrap_err();
        assert!(e.message().contains("store aggregate-") && e.message().contains(reason), "{e}");
    }
}

#[test]
fn a_renamed_key_migrates_unless_its_name_is_hashed() {
    let plan =
        |key, by| sql("STREAM", "int", &format!("SELECT {key}, count(*) FROM a GROUP BY {by}"));
    assert_migrates(&plan("g", "g"), &plan("g AS x", "g"), &["a"]);
    let renamed = changes(&plan("g, w", "g, w"), &plan("g AS x, w", "g, w"));
    assert!(matches!(&renamed[0].1, StoreChange::Rebuild(why) if why.contains("other partitions")));
}

#[test]
fn branches_keep_their_own_state_when_their_names_shift() {
    let plan = |filters: &[&str]| {
        let b = Builder::new();
        let a = b.stream(Source::json("a", &[("v", Type::Int)]).key("k", Type::String));
        for filter in filters {
            a.filter(*filter).group_by(&["k"]).agg(&[count("n")]).to("out");
        }
        b.plan().unwrap()
    };
    assert_migrates(&plan(&["v < 0", "v > 0"]), &plan(&["v > 0"]), &["a"]);
    assert_eq!(changes(&plan(&["v > 0"]), &plan(&["v > 1"]))[0].1, StoreChange::Unchanged);
    let added = changes(&plan(&["v > 0"]), &plan(&["v < 0", "v > 0"]));
    assert!(matches!(added[..], [(_, StoreChange::Rebuild(_)), (_, StoreChange::Migrate(_))]));
}

#[test]
fn a_rebuild_reaches_the_stores_downstream() {
    let plan = |more| {
        let next = "CREATE TABLE next AS SELECT n, count(*) AS keys FROM out GROUP BY n";
        sql("STREAM", "int", &format!("SELECT k, count(*) AS n{more} FROM a GROUP BY k; {next}"))
    };
    let found = changes(&plan(""), &plan(", sum(v)"));
    assert!(
        matches!(&found[1].1, StoreChange::Rebuild(why) if why.contains(&found[0].0)),
        "{found:?}"
    );
}

#[test]
fn a_damaged_entry_names_its_store() {
    let plan = |ty| sql("STREAM", ty, "SELECT k, max(v) FROM a GROUP BY k");
    let (name, StoreChange::Migrate(migration)) = changes(&plan("int"), &plan("float")).remove(0)
    else {
        panic!("a wider type migrates")
    };
    for len in (0..25).chain(26..40) {
        let e = migration
            .convert([(vec![0; 12], vec![1; len])].into(), &FrontEnd::default())
            .unwrap_err();
        assert!(e.message().contains(&name), "{e}");
    }
}

/// Applications have recorded this text. If it changes, they rebuild their state.
#[test]
fn the_recorded_form_is_stable() {
    let query = "SELECT g, last(divide(v, 2)) AS x FROM a WHERE v > 0 GROUP BY g, TUMBLE('1s')";
    let plan = sql("STREAM", "int", query).check().unwrap();
    let layout = &describe(&plan)[0];
    let recorded = serde_json::json!({
        "name": layout.name, "encoding": 3,
        "kind": {"aggregate": {"window": {"tumbling": {"size_ms": 1000}}}},
        "input": "a", "steps": ["filter >(a.v, 0)"], "placement": "hash()", "time": "_timestamp",
        "key": [{"name": "g", "type": "string", "origin": "a.g"}],
        "aggregates": [{
            "name": "x", "function": "last", "origin": "last(/(a.v::int, 2), _timestamp)",
            "argument": "float",
        }],
    });
    assert_eq!(serde_json::to_value(layout).unwrap(), recorded);
    assert_eq!(compare(&legacy_layouts(&plan), &plan)[0].1, StoreChange::Unchanged);
}
