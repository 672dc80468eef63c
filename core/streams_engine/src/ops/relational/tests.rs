//! When rows are emitted, when state ends, and edits. python/tests/test_window_functions.py
//! compares the results with DuckDB.

use crate::build::{Builder, Source, Stream, asc, collect, count, desc, session, sum, tumbling};
use crate::engine::EngineOptions;
use crate::ops::{BATCH_ROWS, Functions};
use crate::plan::Plan;
use crate::plan::{Emit, How, RankFunction};
use crate::state::spill::MemoryBudget;
use crate::{Code, Format, Keys, Result, TestDriver, Type};
use std::collections::BTreeMap;
use std::time::Duration;

const TEN_MS: Duration = Duration::from_millis(10);
const NOTHING: [&str; 0] = [];

/// The streams `a` and `b` have CSV values of `g` and `v`.
fn plan(topology: impl FnOnce(&Stream, &Stream)) -> Result<Plan> {
    let builder = Builder::new();
    let columns = [("g", Type::String), ("v", Type::Int)];
    let [a, b] = ["a", "b"].map(|topic| builder.stream(Source::csv(topic, &columns)));
    topology(&a, &b);
    builder.plan()
}

fn out() -> crate::build::To {
    crate::build::To::topic("out").format(Format::Csv { delimiter: ',' })
}

fn keyed(stream: &Stream, by: &str) -> Stream {
    stream.select_key([(by, by)])
}

struct Run {
    plan: Plan,
    driver: TestDriver,
}

impl Run {
    fn new(topology: impl FnOnce(&Stream, &Stream)) -> Run {
        let plan = plan(topology).unwrap();
        Run { driver: TestDriver::new(&plan, Functions::default()).unwrap(), plan }
    }

    /// Restarts, pipes a row, and returns the output.
    fn pipe(&mut self, topic: &str, row: &str, time: i64) -> Vec<String> {
        self.driver.restart(&self.plan, Functions::default()).unwrap();
        self.driver.pipe(topic, None, Some(row.as_bytes()), time).unwrap();
        self.output()
    }

    fn output(&mut self) -> Vec<String> {
        let values = self.driver.read_all("out").into_iter().map(|record| record.value);
        values.map(|v| v.map_or("deleted".into(), |v| String::from_utf8(v).unwrap())).collect()
    }

    /// The entries of the last store.
    fn entries(&mut self) -> usize {
        let store = self.plan.check().unwrap().nodes.into_iter().rev().find_map(|node| node.store);
        self.driver.changelog(&store.unwrap().name).unwrap().len()
    }

    /// How many rows a query finds in the table that the sink reads.
    fn find(&mut self, keys: &Keys) -> usize {
        self.driver.find(self.plan.nodes.last().unwrap().inputs[0], keys).unwrap().len()
    }
}

#[test]
fn a_stream_stores_only_its_top_rows_and_emits_only_changed_positions() {
    let mut run = Run::new(|a, _| a.rank(&["g"], [desc("v")]).column("n").top(2).to(out()));
    assert_eq!(run.pipe("a", "x,5", 1), ["x,1,5"]);
    assert_eq!(run.pipe("a", "x,9", 2), ["x,1,9", "x,2,5"]);
    assert_eq!(run.pipe("a", "x,1", 3), NOTHING);
    assert_eq!(run.pipe("a", "x,7", 4), ["x,2,7"]);
    assert_eq!(run.pipe("a", "y,1", 5), ["y,1,1"]);
    assert_eq!((run.entries(), run.find(&Keys::all()), run.find(&Keys::of(["x"]))), (3, 3, 2));
}

/// MonetDB #7990 and Doris #64172 lose rows that tie at the limit.
#[test]
fn all_ties_at_the_limit_are_kept_and_then_deleted() {
    let mut run =
        Run::new(|a, _| a.rank(&[], [asc("v")]).function(RankFunction::Rank).top(1).to(out()));
    let ties = BATCH_ROWS + 1;
    let rows: Vec<_> = (0..ties).map(|n| (None, Some(&b"x,5"[..]), n as i64 / 4)).collect();
    run.driver.pipe_batch("a", 0, &rows).unwrap();
    assert_eq!(run.output().len(), ties);
    assert_eq!(run.pipe("a", "x,4", 1).iter().filter(|row| *row == "deleted").count(), ties - 1);
    assert_eq!(run.entries(), 1);
}

/// RisingWave #13461: the winner of a tie changed from run to run.
#[test]
fn arrival_breaks_ties_only_in_time_order() {
    for (order, same) in [("v", true), ("_timestamp", false)] {
        let winners = [["x,1", "y,1"], ["y,1", "x,1"]].map(|rows| {
            let mut run = Run::new(|a, _| a.rank(&[], [desc(order)]).top(1).to(out()));
            rows.map(|row| run.pipe("a", row, 1)).concat().pop().unwrap()
        });
        assert!(if same { winners[0] == winners[1] } else { winners == ["y,1", "x,1"] });
    }
}

#[test]
fn a_window_is_ranked_as_soon_as_its_aggregate_closes() {
    let mut run = Run::new(|a, _| {
        let groups = a.group_by(&["g"]).window(tumbling(TEN_MS)).grace(TEN_MS).emit(Emit::Final);
        let top = groups.agg(&[sum("n", "v")]).rank(&["window_start"], [desc("n")]).top(1);
        top.to(out().columns(&["g", "n"]));
    });
    for (row, time) in [("x,2", 1), ("y,1", 2), ("z,1", 19), ("y,2", 3)] {
        assert_eq!(run.pipe("a", row, time), NOTHING);
    }
    assert_eq!(run.pipe("a", "z,1", 20), ["y,3"]);
    assert_eq!(run.find(&Keys::of([0])), 1);
}

#[test]
fn over_sorts_rows_within_the_grace_period() {
    let mut run = Run::new(|a, _| {
        let rows = a.over(&["g"]).grace(TEN_MS).lag("previous", "v", 1).agg(&[]);
        rows.late().to("late");
        rows.to(out());
    });
    assert_eq!([run.pipe("a", "x,2", 105), run.pipe("a", "x,1", 100)].concat(), NOTHING);
    assert_eq!(run.pipe("a", "z,0", 115), ["x,1,", "x,2,1"]);
    assert_eq!(run.pipe("a", "y,3", 104), ["y,3,"]);
    assert_eq!(run.pipe("a", "x,3", 104), NOTHING);
    assert_eq!((run.driver.counters().late, run.driver.read_all("late").len()), (1, 1));
}

#[test]
fn a_duplicate_is_new_again_after_the_ttl() {
    let mut run = Run::new(|a, _| a.deduplicate(&["g"], Some(TEN_MS)).to(out()));
    let kept = [100, 95, 110, 111, 121].map(|time| run.pipe("a", "x,1", time).len());
    assert_eq!(kept, [1, 0, 0, 1, 0]);
    assert_eq!((run.pipe("a", "y,1", 111).len(), run.driver.counters().late), (1, 0));
    assert_eq!((run.pipe("a", "z,1", 110).len(), run.driver.counters().late), (0, 1));
}

/// SPARK-26154: a matched row was emitted as unmatched after its partner had expired. RisingWave
/// #8084: null keys of both sides had the same identity.
#[test]
fn an_outer_join_retracts_for_a_match_and_not_for_expiry() {
    let mut run = Run::new(|a, b| {
        keyed(a, "v").outer_join_unbounded(&keyed(b, "v"), How::Outer, Some(TEN_MS)).to(out());
    });
    assert_eq!(run.pipe("a", "l,1", 100), ["1,l,"]);
    assert_eq!(run.pipe("b", "r,1", 110), ["deleted", "1,l,r"]);
    assert_eq!(run.pipe("b", "s,1", 111), ["1,,s"]);
    assert_eq!([run.pipe("a", "n,", 111), run.pipe("b", "n,", 111)].concat(), [",n,", ",,n"]);
    assert_eq!((run.find(&Keys::all()), run.find(&Keys::of([1]))), (4, 2));
    [125, 200].into_iter().for_each(|time| run.driver.advance_time(time).unwrap());
    assert_eq!((run.output().len(), run.entries()), (0, 0));
}

#[test]
fn state_ends_exactly_if_explain_says_so() {
    type Topology = fn(&Stream, &Stream);
    let topologies: [(bool, Topology); 7] = [
        (false, |a, _| a.deduplicate(&["v"], None).to(out())),
        (false, |a, b| keyed(a, "v").join_unbounded(&keyed(b, "v"), None).to(out())),
        (true, |a, _| a.rank(&["v"], []).ttl(TEN_MS).top(2).to(out())),
        (true, |a, _| a.over(&["v"]).ttl(TEN_MS).lag("l", "g", 2).agg(&[]).to(out())),
        (true, |a, _| a.over(&["v"]).range(TEN_MS).agg(&[count("n")]).to(out())),
        (true, |a, _| {
            let counts = a.group_by(&["v"]).window(tumbling(TEN_MS)).agg(&[count("n")]);
            counts.rank(&["window_end"], [desc("n")]).top(2).to(out());
        }),
        (true, |a, b| {
            let [a, b] = [a, b].map(|s| keyed(&s.assign_windows(tumbling(TEN_MS)), "window_end"));
            a.join_unbounded(&b, None).to(out());
        }),
    ];
    for (bounded, topology) in topologies {
        let mut run = Run::new(topology);
        (0..20).for_each(|n| drop(run.pipe("a", &format!("x,{}", n % 7), n)));
        run.driver.advance_time(2 * crate::limits::PAST_MS).unwrap();
        let explained = run.plan.check().unwrap().explain();
        assert_eq!(!explained.contains(": unbounded"), bounded, "{explained}");
        // A counter may remain.
        assert_eq!(run.entries() <= 1, bounded, "{explained}");
    }
}

#[test]
fn results_larger_than_a_batch_are_complete() {
    let n = BATCH_ROWS as i64 + 200;
    let mut run = Run::new(|a, _| {
        let list = format!("generate_series(v, v + {} - 1)", n / 2);
        let rows = a.with([("v", &*list)]).explode("v").assign_windows(tumbling(TEN_MS));
        let ranked = rows.rank(&["window_end", "v"], []).emit_final().top(1);
        ranked.group_by(&[]).agg(&[sum("total", "v")]).to(out());
    });
    let second = format!("x,{}", n / 2 + 1);
    let rows = [&b"x,1"[..], second.as_bytes()].map(|row| (None, Some(row), 1));
    run.driver.pipe_batch("a", 0, &rows).unwrap();
    run.driver.advance_time(10).unwrap();
    assert_eq!(run.output(), [(n * (n + 1) / 2).to_string()]);

    let mut run = Run::new(|a, b| {
        let pairs = a.join_unbounded(b, None).over(&[]).grace(20 * TEN_MS).row_number("n");
        pairs.agg(&[]).to(out().columns(&["n"]));
    });
    let rows: Vec<_> = (0..95).chain([1000]).map(|time| (None, Some(&b"x,1"[..]), time)).collect();
    run.driver.pipe_batch("b", 0, &rows[..95]).unwrap();
    run.driver.pipe_batch("a", 0, &rows).unwrap();
    assert_eq!(run.output().len(), 95 * 95);
    run.driver.advance_time(2000).unwrap();
    assert_eq!(run.output().pop(), Some((96 * 95).to_string()));
}

#[test]
fn every_row_of_a_long_batch_may_become_the_top_row() {
    let mut run = Run::new(|a, _| a.rank(&[], [desc("v")]).top(1).to(out()));
    let expected: Vec<String> = (0..5000).map(|n| format!("x,{n}")).collect();
    let rows: Vec<_> = expected.iter().map(|row| (None, Some(row.as_bytes()), 1)).collect();
    run.driver.pipe_batch("a", 0, &rows).unwrap();
    assert_eq!(run.output(), expected);
}

#[test]
fn the_first_row_per_key_is_a_table_if_the_statement_asks_for_one() {
    let builder = Builder::new();
    builder.sql("CREATE STREAM a (g string, v int)").unwrap();
    let first = "SELECT g, v FROM (
        SELECT *, row_number() OVER (PARTITION BY g ORDER BY _timestamp) AS n FROM a) WHERE n = 1";
    assert!(builder.sql(first).unwrap().stream().is_ok());
    assert!(builder.sql(&format!("CREATE TABLE t AS {first}")).unwrap().table().is_ok());
}

#[test]
fn lists_of_a_growing_frame_fail_beyond_the_memory_budget() {
    let plan = plan(|a, _| drop(a.over(&[]).agg(&[collect("all", "g")]))).unwrap();
    let budget = Some(MemoryBudget::new(1 << 20, None));
    let options = EngineOptions { budget, ..EngineOptions::new("test") };
    let mut driver =
        TestDriver::open(&plan, Functions::default(), &BTreeMap::new(), options).unwrap();
    let row = format!("{},1", "x".repeat(1000));
    let rows = [(None, Some(row.as_bytes()), 1); 60];
    driver.pipe_batch("a", 0, &rows[..10]).unwrap();
    let error = driver.pipe_batch("a", 0, &rows).unwrap_err();
    assert_eq!(error.code, Code::CRIT_SYS_RESOURCE);
    assert!(error.message().contains("an OVER window needs more"), "{error}");
}

#[test]
fn processing_time_ignores_event_time() {
    let mut run = Run::new(|a, _| {
        let groups = a.processing_time().group_by(&["g"]).window(tumbling(TEN_MS));
        groups.emit(Emit::Final).agg(&[count("n")]).to(out().columns(&["n"]));
    });
    assert_eq!([run.pipe("a", "x,1", 9000), run.pipe("a", "x,1", 1)].concat(), NOTHING);
    run.driver.advance_wall(9).unwrap();
    assert_eq!(run.output(), NOTHING);
    run.driver.advance_wall(1).unwrap();
    assert_eq!(run.output(), ["2"]);
}

#[test]
fn stored_rows_migrate_and_other_edits_need_a_rebuild() {
    let top = |columns: &'static [(&str, &str)], n| {
        move |a: &Stream, _: &Stream| {
            a.select(columns.to_vec()).rank(&[], [desc("v")]).top(n).to(out());
        }
    };
    let mut run = Run::new(top(&[("g", "g"), ("w", "v + 1"), ("v", "v")], 2));
    run.pipe("a", "x,5", 1);
    run.plan = plan(top(&[("v", "v"), ("name", "g")], 2)).unwrap();
    assert_eq!(run.pipe("a", "y,6", 2), ["6,y", "5,x"]);
    let rebuilds = |run: &mut Run, plan: Result<Plan>| {
        let error = run.driver.restart(&plan.unwrap(), Functions::default()).unwrap_err();
        assert!(error.message().contains("must be rebuilt"), "{error}");
    };
    rebuilds(&mut run, plan(top(&[("v", "v")], 3)));

    let over = |n| move |a: &Stream, _: &Stream| a.over(&[]).rows(n).agg(&[count("n")]).to(out());
    let mut run = Run::new(over(1));
    run.pipe("a", "x,5", 1);
    rebuilds(&mut run, plan(over(2)));
}

#[test]
fn invalid_options_are_refused() {
    let refused = |reason: &str, topology: fn(&Stream)| {
        let error = plan(|a, _| topology(a)).unwrap_err();
        assert!(error.message().contains(reason), "{error}");
    };
    refused("at least 1", |a| drop(a.rank(&[], []).top(0)));
    refused("needs a window", |a| drop(a.rank(&[], []).emit_final().top(1)));
    refused("state TTL", |a| drop(a.deduplicate(&[], Some(Duration::MAX))));
    refused("_offset is not available", |a| drop(a.over(&[]).agg(&[sum("n", "_offset")])));
    refused("need an aggregation", |a| drop(a.assign_windows(session(TEN_MS))));
}
