//! Queries that expand their input far beyond the budget finish within it, or fail within it.

use super::memory::{is_isolated, peak_during};
use crate::build::Builder;
use crate::engine::EngineOptions;
use crate::ops::Functions;
use crate::state::spill::MemoryBudget;
use crate::{Code, Result, TestDriver};
use std::collections::BTreeMap;
use wellhead_expr::limits::LimitScope;

const BUDGET_BYTES: usize = 2 << 20;
const SOURCES: &str = "
    CREATE STREAM a (k string KEY, g string, n int);
    CREATE STREAM b (k string KEY, g string, n int);
    CREATE TABLE ta (k string PRIMARY KEY, g string, n int);
    CREATE TABLE tb (k string PRIMARY KEY, g string, n int);";
/// In a query, `WIDE` is a string of 20,000 bytes.
const WIDE: &str = "repeat(repeat(g, 100), 200)";

/// Topics, and how many rows each gets in one batch. Row n has the key n and the group 0.
type Input<'a> = &'a [(&'a str, i64)];

/// The output, or the last value per key of a table, and the peak memory.
fn run(query: &str, input: Input<'_>, has_budget: bool) -> (Result<Vec<String>>, usize) {
    let (builder, dir) = (Builder::new(), tempfile::tempdir().unwrap());
    builder.sql(&format!("{SOURCES} CREATE {}", query.replace("WIDE", WIDE))).expect(query);
    let budget = has_budget.then(|| MemoryBudget::new(BUDGET_BYTES, Some(dir.path().to_owned())));
    let (plan, options) =
        (builder.plan().unwrap(), EngineOptions { budget, ..EngineOptions::new("test") });
    let mut driver =
        TestDriver::open(&plan, Functions::default(), &BTreeMap::new(), options).unwrap();
    let (result, peak) = peak_during(|| {
        for (topic, count) in input {
            let rows = (0..*count).map(|n| (n.to_string(), format!(r#"{{"g":"0","n":{n}}}"#)));
            let rows: Vec<_> = rows.collect();
            let records = rows
                .iter()
                .zip(1_000_000..)
                .map(|((k, v), time)| (Some(k.as_bytes()), Some(v.as_bytes()), time));
            driver.pipe_batch(topic, 0, &records.collect::<Vec<_>>())?;
        }
        driver.advance_time(9_000_000)
    });
    let mut records: Vec<_> = driver.read_all("o").into_iter().map(|r| (r.key, r.value)).collect();
    if query.starts_with("TABLE") {
        records = records.into_iter().collect::<BTreeMap<_, _>>().into_iter().collect();
    }
    let values = records.into_iter().filter_map(|(_, value)| String::from_utf8(value?).ok());
    (result.map(|()| values.collect()), peak)
}

#[test]
fn large_intermediate_results_are_computed_in_steps() {
    if !is_isolated() {
        return;
    }

    let cases: &[(&str, Input<'_>)] = &[
        ("STREAM o AS SELECT octet_length(WIDE) + n AS x FROM a", &[("a", 200)]),
        ("TABLE o AS SELECT g, octet_length(max(WIDE)) + count(*) AS x FROM a GROUP BY g", &[("a", 200)]),
        // StarRocks #49511: a captured column was copied for all elements at once.
        ("STREAM o AS SELECT array_transform(_generate_series(1, 300), i -> i + octet_length(w)) AS x
          FROM (SELECT WIDE AS w FROM a)", &[("a", 2)]),
        // StarRocks #79222: UNNEST expanded a whole chunk in one allocation.
        ("STREAM o AS SELECT i + octet_length(w) AS x
          FROM (SELECT WIDE AS w FROM a), generate_series(1, 150) AS t(i)", &[("a", 2)]),
        ("STREAM o AS WITH s AS (SELECT WIDE AS w FROM a) SELECT window_start, octet_length(w) AS x
          FROM TABLE(HOP(TABLE s, DESCRIPTOR(_timestamp), INTERVAL '1' SECOND, INTERVAL '2' MINUTE))", &[("a", 2)]),
        // RisingWave #13776: all matches of one row were collected before any was emitted.
        ("STREAM o AS SELECT a.n + octet_length(w) AS x
          FROM a JOIN (SELECT g, WIDE AS w FROM b) r ON a.g = r.g", &[("a", 150), ("b", 2)]),
        ("TABLE o AS SELECT a.n + octet_length(w) AS x
          FROM a FULL JOIN (SELECT g, n, WIDE AS w FROM b) r ON a.g = r.g AND a.n < r.n", &[("a", 150), ("b", 2)]),
        ("STREAM o AS SELECT a.n + octet_length(w) AS x
          FROM a JOIN (SELECT k, WIDE AS w FROM tb) FOR SYSTEM_TIME AS OF PROCTIME() r
          ON a.g = r.k", &[("tb", 1), ("a", 200)]),
        ("TABLE o AS SELECT ta.k, ta.n + octet_length(w) AS x
          FROM ta JOIN (SELECT k, WIDE AS w FROM tb) r ON ta.g = r.k", &[("ta", 120), ("tb", 1)]),
        ("STREAM o AS SELECT a.n + octet_length(w) AS x
          FROM a LEFT JOIN (SELECT g, WIDE AS w FROM b) r WITHIN 1 HOUR ON a.g = r.g", &[("a", 300), ("b", 2)]),
        // One key of a windowed join exceeds the budget.
        ("STREAM o AS SELECT l.n + b.n + octet_length(w) AS x FROM (SELECT g, n, WIDE AS w FROM a) l
          FULL JOIN b WITHIN 1 HOUR ON l.g = b.g", &[("a", 150), ("b", 2)]),
        // The wide rows are repartitioned in order.
        ("STREAM o AS SELECT n, octet_length(lag(w) OVER (PARTITION BY g ORDER BY _timestamp)) AS x
          FROM (SELECT g, n, WIDE AS w FROM a)", &[("a", 200)]),
        ("STREAM o AS SELECT cardinality(collect(repeat(g, 300))
          OVER (PARTITION BY g ORDER BY _timestamp ROWS 60 PRECEDING)) AS x FROM a", &[("a", 150)]),
    ];

    let passes = |query, input| {
        let [(want, unlimited), (got, peak)] =
            [false, true].map(|budget| run(query, input, budget));
        let want = want.expect(query);
        assert!(!want.is_empty() && got.expect(query) == want, "{query}");
        assert!(peak <= BUDGET_BYTES && BUDGET_BYTES < unlimited, "{query}: {peak}, {unlimited}");
    };
    let fails =
        |(query, input): &&(_, _)| std::panic::catch_unwind(|| passes(*query, *input)).is_err();
    assert_eq!(cases.iter().filter(fails).count(), 0);
}

/// `_generate_series` returns the list whose elements are the rows of `generate_series`.
const ENDLESS: &str = "any_match(_generate_series(n, 9000), i ->
    any_match(_generate_series(i, 9000), j -> any_match(_generate_series(j, 9000), l -> l < 0)))";

#[test]
fn what_cannot_be_divided_fails_within_the_budget() {
    if !is_isolated() {
        return;
    }
    let cases: &[(&str, Input<'_>, &str)] = &[
        (
            "STREAM o AS SELECT replace(WIDE, g, WIDE) AS x FROM a",
            &[("a", 50)],
            "a string function needs",
        ),
        (
            &format!("STREAM o AS SELECT {ENDLESS} AS x FROM a"),
            &[("a", 1)],
            "processes more than 32 MiB",
        ),
        ("STREAM o AS SELECT translate(WIDE, WIDE, g) AS x FROM a", &[("a", 1)], "processes more"),
        (
            "STREAM o AS SELECT cardinality(collect(WIDE) OVER (ORDER BY _timestamp)) AS x FROM a",
            &[("a", 300)],
            "an OVER window needs",
        ),
        (
            "TABLE o AS SELECT g, max(WIDE) AS x FROM a
          WINDOW HOPPING (SIZE 500 SECONDS, ADVANCE BY 1 SECOND) GROUP BY g",
            &[("a", 1)],
            "aggregation needs",
        ),
    ];
    for (query, input, reason) in cases {
        let (result, peak) = run(query, input, true);
        let error = result.expect_err(query).to_string();
        assert!(error.contains(reason) && error.contains("Raise the budget"), "{query}: {error}");
        assert!(peak <= BUDGET_BYTES, "{query}: {peak}");
    }
}

#[test]
fn an_expression_is_cancelled_from_within() {
    let endless = crate::Expr::parse(&ENDLESS.replace("(n,", "(1,").replace("(_", "(")).unwrap();
    let row = crate::Chunk::new(crate::Schema::new(Vec::new(), 0).unwrap(), Vec::new(), vec![0]);
    let bound = crate::expr::Bound::new(&endless, &row.schema).unwrap();
    let _limits = LimitScope::enter(None, Some(std::sync::Arc::new(true.into())));
    assert_eq!(bound.eval(&row).unwrap_err().code, Code::TIMED_OUT);
}
