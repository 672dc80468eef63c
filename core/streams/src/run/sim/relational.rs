//! Rankings, OVER windows and unbounded joins must give the same results in three failing processes
//! as in one healthy process, and as in a single task that gets one record at a time.

use super::log::SimRecord;
use super::statements::{BY_KEY, Input, backlog, record};
use super::{Guarantee, INPUTS, NONE, SCENARIO, Scenario, SimApplication, World, each_seed};
use crate::build::{Builder, Source, Stream, asc, count, desc, hop, max, sum, tumbling};
use crate::{TestDriver, Type};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::Rng;
use wellhead_client::TopicPartition;
use wellhead_record::partitioner::Partitioner::Consistent;
use wellhead_streams_engine::engine::partition_of;
use wellhead_streams_engine::ops::Functions;
use wellhead_streams_plan::Plan;
use wellhead_streams_plan::{Emit, How, RankFunction};

const SECOND: Duration = Duration::from_secs(1);
const GRACE: Duration = Duration::from_millis(300);

fn plan(topology: impl Fn(&Stream, &Stream)) -> Plan {
    let builder = Builder::new();
    let [a, b] = INPUTS.map(|topic| {
        let source = Source::json(topic, &[("g", Type::String), ("v", Type::Int)]);
        builder.stream(source.key("k", Type::String)).filter("v > 0")
    });
    topology(&a, &b);
    builder.plan().unwrap()
}

/// Two backlogs, then a row that closes all windows. Odd seeds have late rows.
fn phases(seed: u64) -> Vec<Input> {
    let mut rng = Rng::seeded(seed);
    let mut phases: Vec<Input> =
        (0..2).map(|n| backlog(&mut rng, n, BY_KEY, seed % 2 == 1)).collect();
    for (_, row) in phases.iter_mut().flatten() {
        row.value = record("", rng.below(5), rng.below(8) as i64, 0).value;
    }
    let partition = partition_of(Consistent, b"end", super::PARTITIONS);
    phases.push(vec![(TopicPartition::new("in", partition), record("end", 0, 0, 1_000_000))]);
    phases
}

fn appends(plan: &Plan) -> bool {
    let nodes = plan.check().unwrap().nodes;
    wellhead_streams_plan::properties::is_append_only(&nodes, nodes.len() - 1)
}

fn simulate(plan: &Plan, seed: u64, scenario: Scenario) -> Vec<SimRecord> {
    let world = Rc::new(World::new(seed, scenario.faults));
    let program = SimApplication::new(world, Arc::new(plan.check().unwrap()), 0, scenario, None);
    for phase in phases(seed) {
        program.append(&phase);
        if scenario.processes > 1 {
            program.churn();
        }
    }
    program.settle();
    program.world.clock.advance(10_000);
    program.settle();
    program.committed("out")
}

fn one_at_a_time(plan: &Plan, seed: u64) -> Vec<SimRecord> {
    let mut driver = TestDriver::new(plan, Functions::default()).unwrap();
    for (tp, row) in phases(seed).concat() {
        driver.pipe(&tp.topic, row.key.as_deref(), row.value.as_deref(), row.time).unwrap();
    }
    driver.advance_time(1_000_000).unwrap();
    assert_eq!(driver.counters().late, 0);
    let records = driver.read_all("out").into_iter();
    records.map(|r| SimRecord { key: r.key, value: r.value, time: r.timestamp }).collect()
}

fn compare(topology: impl Fn(&Stream, &Stream)) {
    let plan = plan(topology);
    each_seed(1, |seed| compare_seed(&plan, seed));
}

pub(super) fn compare_seed(plan: &Plan, seed: u64) {
    for guarantee in [Guarantee::AtLeastOnce, Guarantee::ExactlyOnce] {
        compare_guarantee(plan, seed, guarantee);
    }
}

fn compare_guarantee(plan: &Plan, seed: u64, guarantee: Guarantee) {
    let (checked, appends) = (plan.check().unwrap(), appends(plan));
    let rows = |mut records: Vec<SimRecord>| {
        if !appends {
            let latest: BTreeMap<_, _> = records.into_iter().map(|r| (r.key.clone(), r)).collect();
            records = latest.into_values().collect();
        }
        let values = records.into_iter().filter_map(|r| String::from_utf8(r.value?).ok());
        let mut rows: Vec<String> = values.collect();
        rows.sort();
        if appends && guarantee == Guarantee::AtLeastOnce {
            rows.dedup();
        }
        rows
    };
    let scenario = Scenario { guarantee, ..SCENARIO };
    let got = rows(simulate(plan, seed, scenario));
    // Which rows are late depends on their partitions.
    let want = rows(match seed % 2 {
        0 => one_at_a_time(plan, seed),
        _ => simulate(plan, seed, Scenario { processes: 1, faults: NONE, ..scenario }),
    });
    let difference = got.iter().zip(&want).find(|(got, want)| got != want);
    assert!(got == want && want.len() > 2, "{difference:?}\n{}", checked.describe());
}

#[test]
fn top_n_of_a_stream_and_of_a_table() {
    compare(|a, _| a.rank(&["g"], [desc("v")]).column("n").top(3).to("out"));
    compare(|a, _| {
        let totals = a.group_by(&["k", "g"]).agg(&[sum("total", "v")]);
        totals.rank(&["g"], [asc("total")]).function(RankFunction::Rank).top(2).to("out");
    });
}

#[test]
fn window_top_n() {
    for (window, emit) in
        [(tumbling(SECOND), Emit::Final), (hop(2 * SECOND, SECOND), Emit::Changes)]
    {
        compare(|a, _| {
            let groups = a.group_by(&["g"]).window(window).grace(GRACE).emit(emit);
            let totals = groups.agg(&[sum("total", "v")]);
            totals.rank(&["window_start"], [desc("total")]).column("n").top(2).to("out");
        });
    }
    compare(|a, _| {
        let rows = a.assign_windows(tumbling(SECOND));
        rows.rank(&["window_end"], [desc("v")]).grace(GRACE).emit_final().top(2).to("out");
    });
}

#[test]
fn deduplication() {
    let first = plan(|a, _| a.deduplicate(&["g"], Some(SECOND)).to("out"));
    // In seed 9, the merge order of out-of-order rows depended on the batches.
    each_seed(1, |seed| compare_seed(&first, seed + 9));
    compare(|a, _| a.rank(&["g"], [desc("_timestamp")]).top(1).to("out"));
}

#[test]
fn over_windows() {
    compare(|a, _| {
        let window = a.over(&["g"]).rows(2).grace(GRACE).row_number("n").lag("previous", "v", 1);
        window.agg(&[max("top", "v")]).to("out");
    });
    compare(|a, _| {
        let recent = a.over(&["g"]).range(SECOND).grace(GRACE).agg(&[sum("recent", "v")]);
        let groups = recent.group_by(&["v"]).window(tumbling(SECOND)).emit(Emit::Final);
        groups.agg(&[sum("n", "recent")]).to("out");
    });
}

#[test]
fn unbounded_joins() {
    compare(|a, b| a.select_key([("g", "g")]).join_unbounded(b, Some(SECOND)).to("out"));
    for ttl in [None, Some(SECOND)] {
        compare(|a, b| {
            let [a, b] = [a, b].map(|side| side.select_key([("x", "k || g")]));
            a.outer_join_unbounded(&b, How::Outer, ttl).to("out");
        });
    }
}

#[test]
fn window_join() {
    compare(|a, b| {
        let [a, b] = [(a, "g"), (b, "k")].map(|(side, by)| {
            let groups = side.group_by(&[by]).window(tumbling(SECOND)).emit(Emit::Final);
            groups.agg(&[count("n")]).to_stream().select_key([("w", "window_end"), ("x", by)])
        });
        a.join_unbounded(&b, None).to("out");
    });
}

#[test]
fn processing_time_windows_close_without_input_and_count_each_row_once() {
    let plan = plan(|a, _| {
        let groups = a.processing_time().group_by(&["g"]).window(tumbling(GRACE));
        groups.emit(Emit::Final).agg(&[sum("v", "v")]).to("out");
    });
    let v = |r: &SimRecord| {
        serde_json::from_slice::<serde_json::Value>(r.value.as_ref()?).ok()?["v"].as_i64()
    };
    each_seed(1, |seed| {
        let output =
            simulate(&plan, seed, Scenario { guarantee: Guarantee::ExactlyOnce, ..SCENARIO });
        let input = phases(seed).concat().into_iter().filter(|(tp, _)| *tp.topic == *"in");
        let total: i64 = input.filter_map(|(_, row)| v(&row)).sum();
        assert_eq!(output.iter().filter_map(v).sum::<i64>(), total);
    });
}
