//! Materialized views that compare their rows with `now()`.

use crate::plan::Plan;
use crate::{Catalog, OptimizerVersion, execute, execute_optimized};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_base::env::Rng;
use wellhead_sql::parse::{Grammar, parse_script};
use wellhead_streams_engine::driver::TestDriver;
use wellhead_streams_engine::ops::Functions;

const SOURCES: &str = "CREATE STREAM s (n int, at timestamptz(3));
    CREATE TABLE t (id string KEY, n int, at timestamptz(3))";
const HOUR: i64 = 3_600_000;

/// Whether a row's time passes at the current one.
type Model = fn(Option<i64>, i64) -> bool;

const CONDITIONS: [(&str, Model); 9] = [
    ("at > now() - interval '3 hours'", |at, now| at.is_some_and(|at| at > now - 3 * HOUR)),
    ("now() >= at", |at, now| at.is_some_and(|at| at <= now)),
    ("NOT at >= now()", |at, now| at.is_some_and(|at| at < now)),
    ("at IS NULL OR at >= now()", |at, now| at.is_none_or(|at| at >= now)),
    ("now() - at < interval '2 hours'", |at, now| at.is_some_and(|at| now - at < 2 * HOUR)),
    ("at - now() <= interval '1 hour'", |at, now| at.is_some_and(|at| at - now <= HOUR)),
    ("at BETWEEN now() - interval '2 hours' AND now()", |at, now| {
        at.is_some_and(|at| (now - 2 * HOUR..=now).contains(&at))
    }),
    ("at::date = current_date", |at, now| at.is_some_and(|at| at / HOUR / 24 == now / HOUR / 24)),
    // This bound returns to its earlier values.
    ("extract(hour FROM at) > extract(hour FROM now())", |at, now| {
        at.is_some_and(|at| at / HOUR % 24 > now / HOUR % 24)
    }),
];

fn view(query: &str) -> Result<(Plan, Vec<String>)> {
    let mut catalog = Catalog::new();
    for source in parse_script(SOURCES, Grammar::Cluster)? {
        execute(&mut catalog, &source.statement)?;
    }
    catalog.allow_clock_filters();
    let create = parse_script(&format!("CREATE MATERIALIZED VIEW v AS {query}"), Grammar::Cluster)?;
    let executed = execute_optimized(&mut catalog, &create[0].statement, OptimizerVersion::NEWEST)?;
    Ok((executed.plan, executed.warnings))
}

fn explain(query: &str) -> String {
    let (plan, _) = view(query).unwrap();
    plan.check().unwrap().explain()
}

/// Compares a view's column `n` with the model after each record, tick and restart.
fn check(items: &str, source: &str, (condition, passes): (&str, Model), seed: u64) {
    let query = format!("SELECT {items} FROM {source} WHERE {condition}");
    let (plan, warnings) = view(&query).unwrap();
    assert_eq!(warnings, [""; 0], "{query}");
    let partitions = [(source.to_owned(), 2)].into();
    let mut driver = TestDriver::with_partitions(&plan, Functions::default(), &partitions).unwrap();
    let (mut rng, mut now) = (Rng::seeded(seed), 480_000 * HOUR);
    driver.advance_wall(now).unwrap();

    let (mut input, mut output) = (BTreeMap::new(), BTreeMap::new());
    for step in 0..80 {
        let key = if source == "t" { rng.below(6) } else { step }.to_string();
        let at = (rng.below(8) > 0).then(|| now + (rng.below(11) as i64 - 5) * HOUR);
        let n = rng.below(3) as i64;
        match rng.below(10) {
            0 => driver.restart(&plan, Functions::default()).unwrap(),
            1..4 => {
                now += n * HOUR;
                driver.advance_wall(n * HOUR).unwrap();
            }
            4 if source == "t" => {
                driver.pipe(source, Some(key.as_bytes()), None, now).unwrap();
                input.remove(&key);
            }
            _ => {
                let row = json!({"n": n, "at": at}).to_string();
                driver.pipe(source, Some(key.as_bytes()), Some(row.as_bytes()), now).unwrap();
                input.insert(key, (n, at));
            }
        }

        output.extend(driver.read_all("v").into_iter().map(|record| (record.key, record.value)));
        let rows = output.values().flatten().map(|row| serde_json::from_slice::<Value>(row));
        let mut found: Vec<i64> = rows.filter_map(|row| row.unwrap()["n"].as_i64()).collect();
        let mut wanted: Vec<i64> =
            input.values().filter(|(_, at)| passes(*at, now)).map(|(n, _)| *n).collect();
        if items != "n" {
            wanted = wanted.into_iter().reduce(|a, b| a + b).into_iter().collect();
        }
        found.sort_unstable();
        wanted.sort_unstable();
        assert_eq!(found, wanted, "{query}, step {step}");
    }
}

#[test]
fn a_view_equals_its_query_as_time_passes() {
    for (condition, seed) in CONDITIONS.into_iter().zip(1..) {
        for (items, source) in [("n", "s"), ("n", "t"), ("sum(n) AS n", "s"), ("sum(n) AS n", "t")]
        {
            check(items, source, condition, seed);
        }
    }
}

#[test]
fn only_a_bound_that_rises_bounds_the_state() {
    for (nth, (condition, _)) in CONDITIONS.into_iter().enumerate() {
        let text = explain(&format!("SELECT n FROM s WHERE {condition}"));
        assert_eq!(text.contains("unbounded"), nth == CONDITIONS.len() - 1, "{text}");
    }
}

#[test]
fn a_join_stores_only_the_rows_that_pass() {
    let recent = "s.at > now() - interval '1 hour'";
    for from in [
        format!("s JOIN t USING (n) WHERE {recent}"),
        format!("t JOIN s USING (n) WHERE {recent}"),
        format!("t LEFT JOIN s ON s.n = t.n AND {recent}"),
        format!("t WHERE NOT EXISTS (SELECT 1 FROM s WHERE s.n = t.n AND {recent})"),
    ] {
        let text = explain(&format!("SELECT count(*) FROM {from}"));
        let node = |word: &str| {
            let line = text.lines().find(|line| line.contains(word)).unwrap();
            line.split_whitespace().next().unwrap().parse::<usize>().unwrap()
        };
        assert!(node(" clock_filter ") < node("_join"), "{text}");
    }
}

#[test]
fn any_other_use_of_the_clock_is_refused() {
    for query in [
        "SELECT n, now() FROM s",
        "SELECT max(now()) FROM s",
        "SELECT count(*) FILTER (WHERE at > now()) FROM s",
        "SELECT n FROM s WHERE at <> now()",
        "SELECT n FROM s WHERE at > now() OR at < now() - interval '1 day'",
        "SELECT count(*) FROM s WHERE at > now() GROUP BY TUMBLE('1 minute')",
    ] {
        let error = view(query).unwrap_err();
        assert!(error.message().contains("can use the clock only to compare"), "{query}: {error}");
    }
}
