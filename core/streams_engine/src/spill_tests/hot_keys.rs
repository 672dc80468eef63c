//! The versions of a temporal join's key, and the ties of an OVER window, beyond the budget.

use super::equivalence::{Changelogs, budget, commit, restore};
use super::memory::{is_isolated, peak_during};
use crate::TestDriver;
use crate::build::Builder;
use crate::engine::EngineOptions;
use crate::ops::Functions;
use crate::ops::join::versions::SEGMENT_ENTRY;
use crate::plan::Plan;
use crate::state::spill::MemoryBudget;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::env::Rng;

const JOIN: &str = "SELECT a.k, a.n, t.n AS m FROM a LEFT JOIN t GRACE '1s' ON a.k = t.k";

/// A key, a number and an event time. A negative number deletes the key.
type Row = (u64, i64, i64);

fn plan(number_type: &str, select: &str) -> Plan {
    let builder = Builder::new();
    let script = format!(
        "CREATE STREAM a (k string KEY, n int, pad string);
         CREATE TABLE t (k string PRIMARY KEY, n {number_type}, pad string);
         CREATE STREAM out AS {select}"
    );
    builder.sql(&script).unwrap();
    builder.plan().unwrap()
}

fn driver(select: &str, budget: Option<&Arc<MemoryBudget>>) -> TestDriver {
    let options = EngineOptions { budget: budget.cloned(), ..EngineOptions::new("test") };
    TestDriver::open(&plan("int", select), Functions::default(), &BTreeMap::new(), options).unwrap()
}

fn pipe(driver: &mut TestDriver, topic: &str, rows: &[Row], pad_bytes: usize) -> Vec<String> {
    let pad = "x".repeat(pad_bytes);
    let encode = |&(key, n, time): &Row| {
        (key.to_string(), (n >= 0).then(|| format!(r#"{{"n":{n},"pad":"{pad}"}}"#)), time)
    };
    let rows: Vec<_> = rows.iter().map(encode).collect();
    let records = rows.iter().map(|(key, value, time)| {
        (Some(key.as_bytes()), value.as_deref().map(str::as_bytes), *time)
    });
    driver.pipe_batch(topic, 0, &records.collect::<Vec<_>>()).unwrap();
    output(driver)
}

fn output(driver: &mut TestDriver) -> Vec<String> {
    let values = driver.read_all("out").into_iter().filter_map(|record| record.value);
    values.map(|value| String::from_utf8(value).unwrap()).collect()
}

fn segments(logs: &Changelogs) -> usize {
    let is_join = |store: &str| store.contains("join");
    let keys = logs.iter().filter(|((_, store), _)| is_join(store)).flat_map(|(_, log)| log.keys());
    keys.filter(|key| key[0] == SEGMENT_ENTRY).count()
}

#[test]
fn segments_of_versions_change_no_result_and_expire() {
    for seed in wellhead_base::testing::seeds(0..2) {
        let ((budget, _dir), mut rng) =
            (budget([100, 30_000][seed as usize % 2]), Rng::seeded(seed));
        let mut drivers = [None, Some(&budget)].map(|budget| driver(JOIN, budget));
        let (mut logs, mut now, mut segments_max) = (Changelogs::new(), 5000, 0);
        for step in 0..30 {
            let (topic, count) = if step % 3 == 2 { ("a", 20) } else { ("t", 60) };
            let mut row = |n: i64| {
                now += rng.below(3) as i64;
                let behind = if rng.below(4) == 0 { rng.below(1500) as i64 } else { 0 };
                let is_deleted = topic == "t" && rng.below(10) == 0;
                (rng.below(2), if is_deleted { -1 } else { step * 100 + n }, now - behind)
            };
            let rows: Vec<Row> = (0..count).map(&mut row).collect();
            let [want, got] = drivers.each_mut().map(|driver| pipe(driver, topic, &rows, 0));
            assert_eq!(got, want, "seed {seed}, step {step}");
            commit(&mut drivers[1], &mut logs);
            segments_max = segments_max.max(segments(&logs));
            match rng.below(5) {
                0 => restore(&mut drivers[1], &logs),
                1 => restore(&mut drivers[1], &Changelogs::new()),
                // A process without a budget takes the segments over.
                2 => restore(&mut drivers[0], &logs),
                _ => {}
            }
        }
        let [want, got] = drivers.each_mut().map(|driver| {
            driver.advance_time(now + 2000).unwrap();
            output(driver)
        });
        commit(&mut drivers[1], &mut logs);
        assert!(got == want && !got.is_empty(), "seed {seed}");
        assert!(segments_max > 20 && segments(&logs) == 0, "seed {seed}: {segments_max}");
    }
}

#[test]
fn an_edit_migrates_the_segments() {
    let (budget, _dir) = budget(100);
    let mut driver = driver(JOIN, Some(&budget));
    pipe(&mut driver, "t", &(0..100).map(|n| (0, n, 5000 + n)).collect::<Vec<_>>(), 0);
    driver.restart(&plan("float", JOIN), Functions::default()).unwrap();
    let rows = pipe(&mut driver, "a", &[(0, 1, 5007), (0, 2, 5093), (0, 3, 9000)], 0);
    assert_eq!(rows, [r#"{"k":"0","n":1,"m":7.0}"#, r#"{"k":"0","n":2,"m":93.0}"#]);
}

#[test]
fn a_table_may_change_for_long_while_the_stream_is_silent() {
    if !is_isolated() {
        return;
    }
    let (budget, _dir) = budget(1 << 20);
    let mut driver = driver(&JOIN.replace(" FROM", ", length(t.pad) AS l FROM"), Some(&budget));
    let (rows, peak) = peak_during(|| {
        for first in (0..6000).step_by(40) {
            let versions: Vec<Row> = (first..first + 40).map(|n| (n as u64 % 2, n, n)).collect();
            pipe(&mut driver, "t", &versions, 500);
            driver.engine().drain(&mut |_, _, _, _| {});
        }
        pipe(&mut driver, "a", &[(0, 1, 11), (1, 2, 3000), (0, 3, 5999), (0, 4, 9000)], 0)
    });
    let row = |(k, n, m)| format!(r#"{{"k":"{k}","n":{n},"m":{m},"l":500}}"#);
    assert_eq!(rows, [(0, 1, 10), (1, 2, 2999), (0, 3, 5998)].map(row));
    assert!(peak < 1 << 20, "{peak}");
}

#[test]
fn the_ties_of_many_partitions_may_exceed_the_budget() {
    for order in ["_timestamp", "_timestamp, n % 2"] {
        let select = format!(
            "SELECT n, sum(n) OVER (PARTITION BY k ORDER BY {order}) AS s, length(pad) AS l FROM a"
        );
        let (budget, _dir) = budget(1 << 20);
        let [want, got] = [None, Some(&budget)].map(|budget| {
            let mut driver = driver(&select, budget);
            for first in (0..1200).step_by(40) {
                let rows: Vec<Row> = (first..first + 40).map(|n| (n as u64 % 99, n, 7)).collect();
                pipe(&mut driver, "a", &rows, 1000);
            }
            let mut rows = pipe(&mut driver, "a", &[(0, 0, 9000)], 0);
            rows.sort();
            rows
        });
        // The first partition has 0, 99, ..., 1188, and every other one of them is even.
        let sum = if order == "_timestamp" { 7722 } else { 4158 };
        assert!(got == want && got.len() == 1200, "{order}");
        assert_eq!(got[0], format!(r#"{{"k":"0","n":0,"s":{sum},"l":1000}}"#));
    }
}
