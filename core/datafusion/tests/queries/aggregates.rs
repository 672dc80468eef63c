//! Aggregates mean the same in a one-off query as in a continuous one (`agg/sql_tests.rs`).

use crate::common::Session;

#[test]
fn names_and_modifiers_follow_sql() {
    let mut s = Session::open();
    s.is(
        "CREATE STREAM s (g int, who string, v int, at timestamp)
             WITH (partitions = 1, timestamp = 'at')",
        &[],
    );
    s.insert("s", &["0,,1,2", "0,ann,5,5", "0,cy,,3", "0,bob,9,4", "0,,2,6"]);

    let mut wrong = Vec::new();
    for (call, expected) in [
        ("earliest_by_offset(who)", r#""ann""#),
        ("latest_by_offset(who)", r#""bob""#),
        ("any_value(who)", r#""cy""#),
        ("last_value(who)", "null"),
        ("last_value(who) IGNORE NULLS", r#""ann""#),
        ("first_value(who ORDER BY v DESC)", r#""cy""#),
        ("first_value(who ORDER BY v) IGNORE NULLS", r#""ann""#),
        ("last_value(v ORDER BY who, v DESC)", "1"),
        ("arg_max(who, v)", r#""bob""#),
        ("arg_max(who, v) FILTER (WHERE who = 'cy')", "null"),
        ("array_agg(v ORDER BY v) IGNORE NULLS", "[1,2,5,9]"),
        ("array_agg(v ORDER BY v DESC LIMIT 3)", "[null,9,5]"),
        ("string_agg(who, '-' ORDER BY who DESC LIMIT 2)", r#""cy-bob""#),
        ("listagg(who) WITHIN GROUP (ORDER BY who)", r#""ann,bob,cy""#),
        ("approx_distinct(who)", "3"),
        ("count(*) FILTER (WHERE v > 1)", "3"),
        ("count(DISTINCT v % 2) FILTER (WHERE v > 2)", "1"),
        ("sum(v) FILTER (WHERE v > 9)", "null"),
        ("first_value(who ORDER BY v) FILTER (WHERE v > 1)", "null"),
        ("last_value(who) FILTER (WHERE v > 2)", r#""ann""#),
        ("array_agg(who ORDER BY v) FILTER (WHERE v > 1)", r#"[null,"ann","bob"]"#),
        ("array_agg(v) FILTER (WHERE v > 9)", "null"),
        ("arg_max(who, v) FILTER (WHERE v < 9)", r#""ann""#),
        ("sum(DISTINCT v % 4)", "3"),
        ("avg(DISTINCT v % 4)", "1.5000000000000000"),
        ("collect_set(v % 4)", "[1,null,2]"),
        ("array_agg(DISTINCT v % 4 ORDER BY v % 4)", "[1,2,null]"),
        ("string_agg(DISTINCT who, '-' ORDER BY who DESC)", r#""cy-bob-ann""#),
        ("topk(v % 4, 3)", "[2,1,1]"),
        ("topkdistinct(v % 4, 3)", "[2,1]"),
        ("histogram(v % 4)", r#"{"1":3,"2":1}"#),
        ("transform(topk(v, 2), x -> x - min(v))", "[8,4]"),
        ("median(v)", "3.5"),
        ("quantile_cont(v, 0.5)", "3.5"),
        ("percentile_cont(0.25) WITHIN GROUP (ORDER BY v)", "1.75"),
        ("quantile_disc(v, 0.5)", "2"),
        ("quantile_disc(v, 0)", "1"),
        ("quantile(v, 0.0078125)", "1.0234375"),
        ("quantile(CAST(v AS decimal(5,0)), 0.5)", "3.5"),
        ("quantile(DISTINCT v % 2, 0.5)", "0.5"),
        ("percentile_cont(0.75) WITHIN GROUP (ORDER BY v DESC)", "1.75"),
        ("percentile_disc(1) WITHIN GROUP (ORDER BY v)", "9"),
    ] {
        for groups in ["", " GROUP BY g"] {
            let found = s.run(&format!("SELECT {call} AS x FROM s{groups}"));
            if found != Ok(vec![format!(r#"{{"x":{expected}}}"#)]) {
                wrong.push(format!("{call}{groups}: {found:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");

    let moving = "quantile(v, 0.5) OVER (ORDER BY at ROWS 1 PRECEDING)";
    s.is(&format!("SELECT {moving} AS x FROM s ORDER BY at DESC LIMIT 1"), &[r#"{"x":3.5}"#]);
    assert!(s.run("SELECT quantile(v, 2) FROM s").unwrap_err().contains("0 to 1"));
    assert!(s.run("SELECT sum(v LIMIT 2) FROM s").unwrap_err().contains("LIMIT"));
}
