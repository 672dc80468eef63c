//! Rows that must not be dropped: behind discarded rows, in the future, or after a silence.

use super::{Engine, EngineOptions, InputBatch, RepartitionMode};
use crate::build::Builder;
use crate::ops::Functions;
use std::collections::BTreeMap;
use std::sync::Arc;

const DAY: i64 = 86_400_000;

/// An engine over the two partitions of the stream `a`.
struct Fixture {
    engine: Engine,
    offsets: [i64; 2],
}

impl Fixture {
    fn new(statements: &str) -> Fixture {
        let builder = Builder::new();
        builder.sql(&format!("CREATE STREAM a (k string KEY, v int); {statements}")).unwrap();
        let plan = Arc::new(builder.plan().unwrap().check().unwrap());
        let options = EngineOptions { timestamp_ahead_ms: Some(DAY), ..EngineOptions::new("t") };
        let (counts, mode) = (BTreeMap::from([("a".to_owned(), 2)]), RepartitionMode::Local);
        let mut engine = Engine::new(plan, Functions::default(), options, &counts, mode).unwrap();
        engine.open_all().unwrap();
        Fixture { engine, offsets: [0; 2] }
    }

    fn probe(&mut self, ends: [i64; 2]) {
        self.engine.probed(0, (0..).zip(ends).map(|(partition, end)| ("a", partition, end)));
    }

    fn feed(&mut self, partition: i32, v: i64, time: i64) {
        let (value, offset) = (format!(r#"{{"v":{v}}}"#), &mut self.offsets[partition as usize]);
        let input = InputBatch {
            keys: &[Some(&[b'0' + partition as u8])],
            values: &[Some(value.as_bytes())],
            times: &[time],
            offsets: &[*offset],
            headers: None,
        };
        *offset += 1;
        self.engine.feed("a", partition, &input, 0).unwrap();
        self.engine.set_position("a", partition, *offset);
        self.engine.step(false, None).unwrap();
    }

    /// The number of new records in `out`.
    fn results(&mut self) -> usize {
        let outputs = self.engine.take_outputs();
        outputs.iter().filter(|batch| &*batch.topic == "out").map(|batch| batch.times.len()).sum()
    }
}

const COUNT: &str = "CREATE TABLE out AS SELECT count(*) AS n FROM";

#[test]
fn discarded_rows_make_no_row_late() {
    for rest in [
        "a WHERE v > 0 GROUP BY v, TUMBLE('1s')",
        "a WHERE v > 0 GROUP BY v, SESSION('100ms')",
        "(SELECT v * 2 AS w FROM a) WHERE w > 0 GROUP BY w, TUMBLE('1s')",
        "a WHERE v > 0 GROUP BY v, TUMBLE('1s');
         CREATE TABLE other AS SELECT count(*) AS n FROM a GROUP BY k, TUMBLE('1h') EMIT FINAL",
        "a CROSS JOIN UNNEST(CASE WHEN v > 0 THEN ARRAY[v] END) AS t (w) GROUP BY w, TUMBLE('1s')",
    ] {
        let mut f = Fixture::new(&format!("{COUNT} {rest}"));
        for second in 0..20 {
            f.feed(second % 2, 0, i64::from(second + 600) * 1000);
            f.feed(second % 2, 1, i64::from(second) * 1000);
        }
        assert_eq!((f.results(), f.engine.counters().late), (20, 0), "{rest}");
        f.feed(0, 1, 0);
        assert_eq!(f.engine.counters().late, 1, "{rest}");
    }
}

#[test]
fn a_busy_partition_of_discarded_rows_does_not_starve_the_others() {
    let mut f = Fixture::new(&format!("{COUNT} a WHERE v > 0 GROUP BY v, TUMBLE('1s')"));
    f.probe([1, 1]);
    f.feed(1, 1, 5000);
    for (end, results) in [(2, 0), (3, 1)] {
        f.probe([end, 1]);
        f.feed(0, 0, 5000);
        assert_eq!(f.results(), results);
    }
}

#[test]
fn a_future_row_is_dropped_only_if_it_would_make_current_rows_late() {
    for (window, dead) in [
        ("TUMBLE('1d') GRACE '365d'", 1),
        ("TUMBLE('1d') GRACE '10d'", 2),
        ("TUMBLE('30d')", 2),
        ("SESSION('1h') GRACE '365d'", 1),
        ("TUMBLE('1d')", 3),
        (
            "TUMBLE('1d') GRACE '365d'; CREATE TABLE other AS SELECT count(*) AS n FROM a
          GROUP BY k, TUMBLE('1h')",
            3,
        ),
    ] {
        let mut f = Fixture::new(&format!("{COUNT} a GROUP BY k, {window}"));
        for days in [0, 7, 300, 600, 0] {
            f.feed(0, 1, days * DAY);
        }
        assert_eq!((f.engine.counters().dead, f.engine.counters().late), (dead, 0), "{window}");
    }
}

#[test]
fn an_idle_partition_closes_only_the_windows_that_it_has() {
    let windows = ["TUMBLE('1s')", "TUMBLE('1s') GRACE '3s'", "SESSION('300ms')", "SLIDE('300ms')"];
    for window in windows.iter().flat_map(|w| [format!("k, {w}"), format!("v, {w}")]) {
        let mut f = Fixture::new(&format!("{COUNT} a WHERE v > 0 GROUP BY {window} EMIT FINAL"));
        f.feed(0, 1, 1100);
        for (time, results) in [(50_000, 1), (60_000, 0)] {
            f.feed(1, 0, time);
            f.engine.tick(7000).unwrap();
            assert_eq!(f.results(), results, "{window}");
            assert_eq!(f.engine.watermarks().into_values().collect::<Vec<_>>(), [time]);
        }
        // Its producer is back. The first row belongs to the result that was emitted.
        (1..10).for_each(|second| f.feed(0, 1, second * 1000));
        f.feed(1, 0, 70_000);
        f.engine.tick(14_000).unwrap();
        assert_eq!((f.results(), f.engine.counters().late), (8, 1), "{window}");
    }
}

#[test]
fn rows_discarded_behind_unnest_do_not_reorder_a_backlog() {
    let rest = "a CROSS JOIN UNNEST(ARRAY[v, 0]) AS t (w) WHERE w > 0 GROUP BY w, TUMBLE('1s')";
    let mut f = Fixture::new(&format!("{COUNT} {rest}"));
    f.probe([20, 20]);
    for second in 0..20 {
        f.feed(second % 2, 0, 600_000 * i64::from(second % 2 + 1));
        f.feed(second % 2, 1, i64::from(second) * 1000);
    }
    assert_eq!((f.results(), f.engine.counters().late), (20, 0));
}
