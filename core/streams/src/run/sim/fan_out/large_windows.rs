//! Results that are due at one time, and fit neither one transaction nor the disk budget.

use super::*;
use crate::build::Source;
use crate::types::Type;
use arrow_array::{ArrayRef, RecordBatch, StringArray};
use wellhead_base::Result;
use wellhead_base::env::Clock as _;
use wellhead_streams_engine::ops::{Clock, Processor, State};

const GROUPS: i64 = 150;
const DAILY: &str =
    "TABLE out AS SELECT v, count(*) AS n, PAD FROM a GROUP BY v, TUMBLE('1 day') EMIT FINAL";
const NEXT_WEEK_MS: i64 = 7 * 86_400_000;

/// Queries that emit a row for each row of `a` at the same time, and whether they need a budget for
/// batches as small as a transaction here.
const QUERIES: [(&str, bool); 10] = [
    (DAILY, false),
    (
        "TABLE out AS SELECT k, sum(v) AS s, PAD FROM a GROUP BY k, HOP('2h', '1h') EMIT FINAL",
        false,
    ),
    (
        "TABLE out AS SELECT w, sum(n) AS n, PAD FROM
           (SELECT v + 1 AS w, window_start, count(*) AS n FROM a
            GROUP BY v, TUMBLE('1 day'))
         GROUP BY w, TUMBLE(window_start, '2 days') EMIT FINAL",
        false,
    ),
    (
        "TABLE out AS SELECT v, g, window_start, window_end
         FROM TABLE(TUMBLE(TABLE a, DESCRIPTOR(_timestamp), INTERVAL '1' DAY))
         QUALIFY row_number() OVER (PARTITION BY v, window_start, window_end ORDER BY k) = 1
         EMIT FINAL",
        true,
    ),
    (
        "STREAM out AS SELECT v, g, lag(v) OVER (PARTITION BY v ORDER BY _timestamp, k) AS p
         FROM a",
        true,
    ),
    (
        "STREAM out AS SELECT v, g, sum(v) OVER (PARTITION BY v ORDER BY _timestamp) AS s FROM a",
        true,
    ),
    (
        "TABLE out AS SELECT v, count(*) AS n, PAD FROM a GROUP BY v, SESSION('1h') EMIT FINAL",
        false,
    ),
    ("TABLE out AS SELECT k, count(*) AS n, PAD FROM a GROUP BY k, SLIDE('1s') EMIT FINAL", false),
    // The rows are in the last millisecond of a segment, which expires at their deadline.
    (
        "STREAM out AS SELECT a.v, PAD FROM a LEFT JOIN b ON a.k = b.k
           AND b._timestamp BETWEEN a._timestamp AND a._timestamp + INTERVAL '4004' MILLISECOND",
        false,
    ),
    ("STREAM out AS SELECT a.v, PAD FROM a LEFT JOIN t GRACE '1h' ON a.k = t.k", false),
];

impl SimApplication {
    fn close_windows(&self) {
        self.append_values("in", GROUPS..GROUPS + 1, NEXT_WEEK_MS);
    }

    /// Kills a process after it has committed a part of the results.
    fn crash_while_emitting(&self) {
        let (before, mut process) = (self.committed("out").len(), self.process());
        assert!((0..5000).any(|_| {
            process.turn().unwrap();
            self.world.clock.advance(20);
            self.committed("out").len() > before
        }));
        assert!(self.committed("out").len() < GROUPS as usize);
        process.running.unwrap().close().unwrap();
    }

    #[track_caller]
    fn assert_all_results(&self) {
        for _ in 0..2 {
            self.churn();
            self.world.clock.advance(10_000);
        }
        // After a restart, partitions are live again for a while.
        for _ in 0..2 {
            self.settle();
            self.world.clock.advance(10_000);
        }
        self.settle();
        self.assert_distinct_rows(GROUPS as usize);
    }
}

fn with_open_window(query: &str, seed: u64, faults: Faults) -> Rc<SimApplication> {
    let application = throttled(query, seed, faults, TIMEOUT_MS);
    let g = "x".repeat(if query.contains(" g,") { PADDING_BYTES as usize } else { 1 });
    for v in 0..GROUPS {
        let (key, value) = (format!("k{v}"), format!(r#"{{"g":"{g}","v":{v}}}"#));
        let record = SimRecord { key: Some(key.into()), value: Some(value.into()), time: 1000 };
        application.write("in", record);
    }
    application.settle();
    application.stop_all();
    application
}

#[test]
fn one_deadline_is_emitted_once_in_parts_despite_crashes() {
    each_seed(10, |seed| {
        let (query, needs_budget) = QUERIES[seed as usize % QUERIES.len()];
        // Each query gets odd and even seeds in turn, which decide about the budget.
        let variant = seed + seed / QUERIES.len() as u64;
        let application = with_open_window(query, variant | u64::from(needs_budget), ALL);
        application.close_windows();
        if seed < 10 {
            application.crash_while_emitting();
        }
        if application.kind.state_max_bytes.is_some() {
            application.set_property("state.max.bytes", "20000");
        }
        application.assert_all_results();
    });
}

#[test]
fn a_window_in_a_backlog_needs_no_disk_and_has_the_same_late_rows() {
    let application = with_open_window(&DAILY.replace("PAD", "repeat('x', 9000) AS pad"), 1, NONE);
    application.world.write_rate.set(None);
    application.set_property("state.disk.max.bytes", "1");
    let times = [[1000; 6], [NEXT_WEEK_MS, NEXT_WEEK_MS, 1000, NEXT_WEEK_MS, 1000, 1000]];
    times.concat().into_iter().for_each(|time| application.append_values("in", 0..1, time));
    application.assert_all_results();
    assert!(application.sink_rows().values().any(|row| row.contains(r#""n":7,"#)));
}

#[test]
fn an_edit_of_a_partly_emitted_window_loses_no_row() {
    let application = with_open_window(DAILY, 0, NONE);
    application.close_windows();
    application.crash_while_emitting();
    application.world.write_rate.set(None);
    application.plan.replace(plan(&DAILY.replace("PAD", "sum(v) AS s, PAD")));
    for _ in 0..3 {
        application.settle();
        application.world.clock.advance(10_000);
    }
    let rows = application.sink_rows();
    assert_eq!(rows.values().filter(|row| row.contains(r#""s":"#)).count(), GROUPS as usize);
}

/// Emits a wide row for each early key at one time.
struct Alarm(Clock, i64);

impl Processor for Alarm {
    fn process(&mut self, _: &RecordBatch, state: &mut State<'_>) -> Result<Option<RecordBatch>> {
        if state.event_time() < Some(NEXT_WEEK_MS) {
            (0..state.len()).for_each(|row| state.set_timer(row, self.0, self.1));
        }
        Ok(None)
    }

    fn timers(
        &mut self,
        due: &RecordBatch,
        _: Clock,
        _: &mut State<'_>,
    ) -> Result<Option<RecordBatch>> {
        let pads = vec!["x".repeat(PADDING_BYTES as usize); due.num_rows()];
        Ok(RecordBatch::try_from_iter([("pad", Arc::new(StringArray::from(pads)) as ArrayRef)])
            .ok())
    }
}

#[test]
fn due_timers_fire_once_in_parts_despite_crashes() {
    each_seed(2, |seed| {
        let (application, builder) =
            (throttled(DAILY, 2 * seed + 1, ALL, TIMEOUT_MS), Builder::new());
        let rows = builder.stream(Source::json("in", &[("v", Type::Int)]).key("k", Type::String));
        rows.process("alarm", &[("pad", Type::String)]).to("out");
        application.edit(&builder);
        application.set_property("state.max.bytes", "40000");
        let in_an_hour = application.world.clock.wall_ms() + 3_600_000;
        let (clock, time) = [(Clock::Event, 2000), (Clock::Wall, in_an_hour)][seed as usize % 2];
        let alarm = Arc::new(move || Box::new(Alarm(clock, time)) as Box<dyn Processor>);
        application.functions.borrow_mut().process.insert("alarm".into(), alarm);
        application.append_values("in", 0..GROUPS, 1000);
        application.settle();
        application.stop_all();
        application.world.clock.advance(3_600_000);
        application.close_windows();
        application.crash_while_emitting();
        application.assert_all_results();
    });
}
