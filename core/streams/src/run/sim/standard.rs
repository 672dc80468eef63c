//! SQL's null keys, empty aggregates and relational operators in failing processes.

use super::log::SimRecord;
use super::relational::compare_seed;
use super::statements::{Input, record};
use super::{
    Bug, Guarantee, INPUTS, PARTITIONS, PLANTED, SCENARIO, Scenario, SimApplication, World,
    each_seed,
};
use crate::Type;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use wellhead_client::TopicPartition;
use wellhead_record::partitioner::Partitioner;
use wellhead_streams_engine::engine::partition_of;
use wellhead_streams_engine::test_plans::{TestPlan, agg, e};
use wellhead_streams_plan::Plan;
use wellhead_streams_plan::*;

/// Odd seeds are exactly-once.
fn application(plan: &Plan, seed: u64) -> Rc<SimApplication> {
    let guarantee = [Guarantee::AtLeastOnce, Guarantee::ExactlyOnce][seed as usize % 2];
    let (world, plan) = (World::new(seed, SCENARIO.faults), plan.check().unwrap());
    SimApplication::new(Rc::new(world), Arc::new(plan), 0, Scenario { guarantee, ..SCENARIO }, None)
}

fn sums(kind: &str, by: &[&str]) -> Plan {
    let mut plan = Plan::default();
    let rows = plan.source("in", kind, &Type::String);
    let rows = plan.with(rows, &[("g", "nullif(g, 'k0')")]);
    let sums = plan.group(rows, by, None, &["sum"]);
    plan.sink(sums, None);
    plan
}

/// One record in each partition, with the values 1, 2, ... at increasing times.
fn spread(key: Option<&str>) -> Input {
    let row = |n: i64| SimRecord { key: key.map(Into::into), ..record("", 0, n, 1000 * n) };
    (0..PARTITIONS).map(|p| (TopicPartition::new("in", p), row(i64::from(p) + 1))).collect()
}

/// Processes the input, and returns the rows of `out` in key order.
fn run(application: &SimApplication, input: &Input) -> Vec<String> {
    application.append(input);
    application.churn();
    application.settle();
    let latest: BTreeMap<_, _> =
        application.committed("out").into_iter().map(|r| (r.key, r.value)).collect();
    latest.into_values().filter_map(|row| String::from_utf8(row?).ok()).collect()
}

#[test]
fn null_and_empty_keys_are_one_group_each_wherever_they_were_written() {
    each_seed(4, |seed| {
        let application = application(&sums("stream", &["k"]), seed);
        run(&application, &spread(None));
        let sum: i32 = (1..=PARTITIONS).sum();
        let expected = [r#""""#, "null"].map(|k| format!(r#"{{"k":{k},"sum":{sum}}}"#));
        assert_eq!(run(&application, &spread(Some(""))), expected);
    });
}

#[test]
fn a_table_has_one_row_for_an_empty_key_that_was_spread() {
    each_seed(4, |seed| {
        let application = application(&sums("table", &[]).with_released_rules(), seed);
        let (mut input, total) = (spread(Some("")), |sum: i32| [format!(r#"{{"sum":{sum}}}"#)]);
        if seed % 4 > 1 {
            // An earlier release has counted every copy.
            PLANTED.set(Some(Bug::BlankKeysAreNotPlaced));
            assert_eq!(
                run(&application, &std::mem::take(&mut input)),
                total((1..=PARTITIONS).sum())
            );
            application.stop_all();
            PLANTED.set(None);
        }
        assert_eq!(run(&application, &input), total(PARTITIONS));
    });
}

/// The updated keys are in the middle of their old partitions, which no sample has.
#[test]
fn a_table_has_one_row_per_key_after_its_topic_has_grown() {
    const KEYS: i64 = 2300;
    let row = |key: i64, partitions, v| {
        let key = key.to_string();
        let partition = partition_of(Partitioner::ConsistentRandom, key.as_bytes(), partitions);
        (TopicPartition::new("in", partition), record(&key, 0, v, 1000 * v))
    };
    let old = (0..KEYS).map(|key| row(key, PARTITIONS - 1, 1));
    let input = old.chain((KEYS / 2..KEYS / 2 + 20).map(|key| row(key, PARTITIONS, 2))).collect();
    let rows = run(&application(&sums("table", &[]), 1), &input);
    assert_eq!(rows, [format!(r#"{{"sum":{}}}"#, KEYS + 20)]);
}

#[test]
fn the_row_of_an_empty_aggregate_is_counted_once() {
    let mut plan = Plan::default();
    let anchor = plan.source("in", "stream", &Type::String);
    let values = plan.push_values(anchor, vec![("v".to_owned(), vec![e("3"), e("3")])]);
    let sums = plan.group(values, &["v"], None, &["sum"]);
    plan.sink(sums, None);
    each_seed(4, |seed| {
        let application = application(&plan, seed);
        for input in [Input::new(), spread(None)] {
            assert_eq!(run(&application, &input), [r#"{"v":3,"sum":6}"#]);
            application.stop_all();
        }
        assert!(seed % 2 == 0 || application.committed("out").len() == 1);
    });
}

#[test]
fn a_null_group_does_not_retract_rows_that_an_earlier_release_skipped() {
    let plan = sums("table", &["g"]);
    let row = |key, group, v| vec![(TopicPartition::new("in", 0), record(key, group, v, 1))];
    for (first, groups) in [(plan.with_released_rules(), 1), (plan.clone(), 2)] {
        let application = application(&first, 0);
        run(&application, &row("a", 0, 100));
        application.stop_all();
        application.plan.replace(Arc::new(plan.check().unwrap()));
        let rows = run(&application, &[row("b", 0, 1), row("c", 0, 1), row("a", 1, 5)].concat());
        assert_eq!(rows, [r#"{"g":null,"sum":2}"#, r#"{"g":"k1","sum":5}"#][2 - groups..]);
    }
}

#[test]
fn asof_and_mark_joins() {
    let as_of =
        Matches::AsOf { left: "v".to_owned(), right: "v".to_owned(), earlier: true, strict: true };
    for (matches, condition) in [(as_of, None), (Matches::Exists, Some("v < right_v"))] {
        let mut plan = Plan::default();
        let inputs = INPUTS.map(|topic| plan.source(topic, "table", &Type::String));
        let joined = plan.join_by_g(
            inputs,
            How::Left,
            condition,
            JoinRules { matches, ..JoinRules::default() },
        );
        plan.sink(joined, None);
        each_seed(1, |seed| compare_seed(&plan, seed));
    }
}

#[test]
fn frames_over_the_windows_of_a_table() {
    let mut plan = Plan::default();
    let [rows, _] = INPUTS.map(|topic| plan.source(topic, "table", &Type::String));
    let rows = plan.with(rows, &[("t", "CAST(v AS timestamp)")]);
    let windows = plan
        .push_table_windows(rows, "t", Window::Hopping { size_ms: 4, advance_ms: 2 }, &[])
        .unwrap();
    let mut frame = WindowFrame::between(FrameBound::Groups(-1), FrameBound::Groups(1));
    frame.exclude = FrameExclusion::Ties;
    let rank = Rank {
        by: vec![WINDOW_START.to_owned()],
        order: vec![OrderBy { expr: e("g"), descending: true, nulls_first: true }],
        columns: vec![("n".to_owned(), OverFunction::Framed { agg: agg("sum", "v"), frame })],
        ..Rank::default()
    };
    let ranked = plan.then(windows, NodeOp::Rank(rank));
    plan.sink(ranked, None);
    each_seed(1, |seed| compare_seed(&plan, seed));
}
