//! SQL applications must give the same results in three failing processes as in one healthy
//! process, with any input partitioner and after an edit.

use super::cluster::{Faults, World};
use super::log::SimRecord;
use super::{
    ALL, Bug, Guarantee, NONE, PARTITIONS, PLANTED, SCENARIO, Scenario, SimApplication, UPSTREAM,
    each_seed,
};
use crate::build::Builder;
use crate::run::Rebuild;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_client::TopicPartition;
use wellhead_record::partitioner::Partitioner::{self, Consistent, Murmur2};
use wellhead_streams_engine::engine::partition_of;
use wellhead_streams_plan::Checked;
use wellhead_streams_plan::NodeOp;

const STREAMS: &str = "CREATE STREAM a (k string KEY, g string, v int) WITH (topic = 'in');
    CREATE STREAM b (k string KEY, g string, v int) WITH (topic = 'other');";
const TOTALS: &str = "CREATE TABLE out AS SELECT g, sum(v) AS n FROM a GROUP BY g";
const PHASES: usize = 3;
const ROWS: usize = 60;

/// With this comment, a lookup has the plan of a stored classic query, which did not ask for
/// processing time. Only such a lookup warns that its result may depend on timing.
pub(super) const IMPLICIT: &str = "/* implicit */";

pub(super) type Input = Vec<(TopicPartition, SimRecord)>;

pub(super) fn checked(sql: &str) -> Arc<Checked> {
    let builder = Builder::new();
    builder.sql(sql).expect("valid SQL");
    let mut plan = builder.plan().expect("a valid plan");
    if sql.contains(IMPLICIT) {
        plan.nodes.iter_mut().for_each(|node| node.is_proctime = false);
    }
    Arc::new(plan.check().expect("a valid plan"))
}

/// The guarantee changes every four seeds, beginning with at-least-once. Every eighth seed spills.
pub(super) fn program(
    seed: u64,
    sql: &str,
    processes: usize,
    faults: Faults,
) -> Rc<SimApplication> {
    let guarantee = [Guarantee::AtLeastOnce, Guarantee::ExactlyOnce][seed as usize / 4 % 2];
    let state_max_bytes = (seed % 8 == 7).then_some(2000);
    let kind = Scenario { processes, faults, guarantee, state_max_bytes, ..SCENARIO };
    SimApplication::new(Rc::new(World::new(seed, faults)), checked(sql), 0, kind, None)
}

pub(super) fn record(key: &str, group: u64, value: i64, time: i64) -> SimRecord {
    let value = format!(r#"{{"g":"k{group}","v":{value}}}"#);
    SimRecord { key: Some(key.into()), value: Some(value.into()), time }
}

/// One phase of both topics. Without a partitioner a topic's keys lie anywhere.
pub(super) fn backlog(
    rng: &mut Rng,
    phase: usize,
    placed: [Option<Partitioner>; 2],
    disorder: bool,
) -> Input {
    let (mut input, mut begun) = (Input::new(), BTreeSet::new());
    for row in phase * ROWS..(phase + 1) * ROWS {
        for (topic, partitioner) in super::INPUTS.into_iter().zip(placed) {
            let key = format!("k{}", rng.below(9));
            let anywhere = rng.below(PARTITIONS as u64) as i32;
            let partition =
                partitioner.map_or(anywhere, |p| partition_of(p, key.as_bytes(), PARTITIONS));
            let tp = TopicPartition::new(topic, partition);
            let behind = disorder && !begun.insert(tp.clone()) && rng.below(5) == 0;
            let time = 10_000 + row as i64 * 100 - if behind { rng.below(2500) as i64 } else { 0 };
            input.push((tp, record(&key, rng.below(9), 1, time)));
        }
    }
    input
}

impl SimApplication {
    pub(super) fn append(&self, input: &Input) {
        for (tp, rec) in input {
            self.world.append(tp, rec.clone());
        }
        self.world.clock.advance(1);
    }

    pub(super) fn churn(&self) {
        self.world.faults.set(self.kind.faults);
        (self.alive()..self.kind.processes).for_each(|_| self.start());
        (0..self.world.below(150)).for_each(|_| self.step());
    }

    /// The distinct values of `out`. A crash may repeat one, but never change it.
    fn output(&self) -> BTreeSet<String> {
        self.committed("out").into_iter().filter_map(|r| String::from_utf8(r.value?).ok()).collect()
    }

    /// Stops the processes after they have caught up. Returns the first value column of `out`.
    fn finish(&self) -> BTreeMap<String, i64> {
        self.settle();
        let plan = self.plan.borrow().clone();
        let sink =
            plan.plan.nodes.iter().find(|n| matches!(n.op, NodeOp::Sink(_))).expect("a sink");
        let counts = self.counts_in(sink.inputs[0]);
        self.stop_all();
        counts
    }
}

fn total(output: &BTreeSet<String>) -> i64 {
    let n = |text: &String| serde_json::from_str::<serde_json::Value>(text).unwrap()["n"].as_i64();
    output.iter().filter_map(n).sum()
}

/// `expected` computes the sum of the column `n` for input that is in order.
fn compare(sql: &str, placed: [Option<Partitioner>; 2], expected: impl Fn(&Input) -> i64) {
    let run = |seed: u64| {
        let (mut rng, disorder) = (Rng::seeded(seed), seed % 2 == 1);
        let phases: Vec<Input> =
            (0..PHASES).map(|p| backlog(&mut rng, p, placed, disorder)).collect();
        let [alone, several] = [(1, NONE), (3, ALL)].map(|(processes, faults)| {
            let program = program(seed, sql, processes, faults);
            for phase in &phases {
                program.append(phase);
                (1..processes).take(1).for_each(|_| program.churn());
            }
            // One row of one partition closes the windows of all.
            let partition = partition_of(placed[0].unwrap_or(Consistent), b"end", PARTITIONS);
            program.append(&vec![(
                TopicPartition::new("in", partition),
                record("end", 99, 0, 1_000_000),
            )]);
            program.settle();
            program.world.clock.advance(10_000);
            program.settle();
            if program.kind.guarantee == Guarantee::ExactlyOnce {
                assert_eq!(program.committed("out").len(), program.output().len(), "duplicates");
            }
            program.output()
        });
        let (missing, extra) = (&alone - &several, &several - &alone);
        assert!(alone == several, "{sql}\nmissing {missing:?}\nextra {extra:?}");
        let all = expected(&phases.concat());
        assert!(
            total(&alone) == all || disorder && total(&alone) > 0,
            "{} of {all}",
            total(&alone)
        );
    };
    each_seed(6, run);
    // An evicted member finds that its repartitioned rows were purged.
    run(25);
}

fn rows_of<'a>(input: &'a Input, topic: &'a str) -> impl Iterator<Item = &'a SimRecord> {
    input.iter().filter(move |(tp, _)| *tp.topic == *topic).map(|(_, rec)| rec)
}

fn group_of(rec: &SimRecord) -> Vec<u8> {
    rec.value.as_ref().unwrap()[6..8].to_vec()
}

/// How many rows of a topic have the key, within 300 ms of the time.
fn partners(input: &Input, topic: &str, key: Option<Vec<u8>>, time: i64) -> i64 {
    rows_of(input, topic).filter(|r| r.key == key && (r.time - time).abs() <= 300).count() as i64
}

pub(super) const BY_KEY: [Option<Partitioner>; 2] = [Some(Consistent); 2];

#[test]
fn windows_close_in_every_partition_and_lose_no_row() {
    for by in ["g, TUMBLE('1s')", "k, TUMBLE('1s')", "g, SESSION('300ms') GRACE '200ms'"] {
        let sql = format!(
            "{STREAMS} CREATE TABLE out AS SELECT count(*) AS n FROM a WHERE v > 0
             GROUP BY {by} EMIT FINAL"
        );
        compare(&sql, BY_KEY, |_| (PHASES * ROWS) as i64);
    }
}

/// Each partition's discarded rows are ahead of its other rows by a different amount.
#[test]
fn discarded_rows_do_not_reorder_the_partitions_of_a_backlog() {
    let sql = format!(
        "{STREAMS} CREATE TABLE out AS SELECT count(*) AS n FROM a WHERE v > 0
         GROUP BY g, TUMBLE('100ms')"
    );
    each_seed(8, |seed| {
        let (processes, faults) = [(1, NONE), (3, ALL)][seed as usize % 2];
        let program = program(seed, &sql, processes, faults);
        let rows = backlog(&mut Rng::seeded(seed), 0, BY_KEY, false).into_iter();
        let input = rows.flat_map(|(tp, row)| {
            let ahead = record("", 0, 0, row.time + 2000 * i64::from(tp.partition));
            [(tp.clone(), SimRecord { key: row.key.clone(), ..ahead }), (tp, row)]
        });
        program.append(&input.collect());
        program.churn();
        program.settle();
        assert_eq!(total(&program.output()), ROWS as i64);
    });
}

/// Other processes list their end offsets before the write, but after the slow probe began.
#[test]
fn rows_that_arrive_during_a_probe_are_not_late() {
    let sql = format!(
        "{STREAMS} CREATE TABLE out AS SELECT count(*) AS n FROM a WHERE v > 0
         GROUP BY g, TUMBLE('200ms') EMIT FINAL"
    );
    each_seed(8, |seed| {
        let faults = [NONE, ALL][seed as usize % 2];
        let (mut rng, program) = (Rng::seeded(seed), program(seed, &sql, 3, faults));
        let world = &program.world;
        let input: Input = (0..PHASES).flat_map(|p| backlog(&mut rng, p, BY_KEY, false)).collect();
        for rows in input.chunks(12) {
            (program.alive()..3).for_each(|_| program.start());
            world.during_probe.replace(rows.to_vec());
            for _ in 0..world.below(60) {
                program.turn();
                world.clock.advance(world.below(20) as i64);
            }
            program.append(&world.during_probe.take());
        }
        let end = TopicPartition::new("in", partition_of(Consistent, b"end", PARTITIONS));
        program.append(&vec![(end, record("end", 99, 0, 1_000_000))]);
        program.settle();
        world.clock.advance(10_000);
        program.settle();
        assert_eq!(total(&program.output()), (PHASES * ROWS) as i64);
    });
}

#[test]
fn a_window_waits_for_the_unmatched_rows_of_a_left_join() {
    for (column, placed) in [("k", BY_KEY), ("g", [Some(Consistent), Some(Murmur2)])] {
        let sql = format!(
            "{STREAMS} CREATE TABLE out AS SELECT count(*) AS n
             FROM a LEFT JOIN b WITHIN '300ms' ON a.{column} = b.k
             GROUP BY a.v, TUMBLE('500ms') EMIT FINAL"
        );
        let key = |r: &SimRecord| if column == "k" { r.key.clone() } else { Some(group_of(r)) };
        compare(&sql, placed, |input| {
            rows_of(input, "in").map(|r| partners(input, "other", key(r), r.time).max(1)).sum()
        });
    }
}

#[test]
fn a_stream_meets_itself_under_another_key() {
    let sql = format!(
        "{STREAMS} CREATE TABLE out AS SELECT count(*) AS n
         FROM a x JOIN a y WITHIN '300ms' ON x.g = y.k GROUP BY TUMBLE('1s') EMIT FINAL"
    );
    compare(&sql, BY_KEY, |input| {
        rows_of(input, "in").map(|r| partners(input, "in", Some(group_of(r)), r.time)).sum()
    });
}

#[test]
fn lookup_sees_the_table_as_of_its_time_for_any_writer() {
    let sql = STREAMS.replace("STREAM b", "TABLE b")
        + "CREATE TABLE out AS SELECT count(*) AS n
           FROM a JOIN b FOR SYSTEM_TIME AS OF PROCTIME() ON a.g = b.k
           GROUP BY b.g, TUMBLE('1s') EMIT FINAL";
    for table in [Some(Murmur2), None] {
        compare(&sql, [None, table], |input| {
            let found = |r: &&SimRecord| {
                rows_of(input, "other").any(|t| t.key == Some(group_of(r)) && t.time <= r.time)
            };
            rows_of(input, "in").filter(found).count() as i64
        });
    }
}

fn counts_by(input: &Input, key: impl Fn(&SimRecord) -> Vec<u8>) -> BTreeMap<String, i64> {
    let mut out = BTreeMap::new();
    rows_of(input, "in")
        .for_each(|r| *out.entry(String::from_utf8(key(r)).unwrap()).or_insert(0) += 1);
    out
}

#[test]
fn totals_survive_edits_whenever_processes_die() {
    each_seed(12, |seed| {
        let (mut rng, mut input) = (Rng::seeded(seed), Input::new());
        let program = program(seed, &format!("{STREAMS}{TOTALS}"), 3, ALL);
        for (phase, columns) in
            ["sum(v) AS n", "count(*) AS c, sum(v) AS n", "count(*) AS d"].iter().enumerate()
        {
            program.stop_all();
            program
                .plan
                .replace(checked(&format!("{STREAMS}{}", TOTALS.replace("sum(v) AS n", columns))));
            let rows = backlog(&mut rng, phase, BY_KEY, false);
            program.append(&rows);
            input.extend(rows);
            program.churn();
        }
        assert_eq!(program.finish(), counts_by(&input, group_of));
    });
}

/// The group rebalances only a second after the topic has grown.
#[test]
fn no_row_of_a_new_partition_is_late_or_misplaced() {
    let counted = |seed: u64| {
        let by = ["k", "g"][seed as usize % 2];
        let select = format!("SELECT {by}, count(*) AS n FROM a GROUP BY {by}, TUMBLE('1s')");
        let sql = format!("{STREAMS} CREATE STREAM out AS {select} EMIT FINAL");
        let program = program(seed, &sql, [1, 3][seed as usize / 2 % 2], NONE);
        let row = |n: i64, partitions| {
            let key = format!("k{}", n % 20);
            let partition = partition_of(Murmur2, key.as_bytes(), partitions);
            (TopicPartition::new("in", partition), record(&key, n as u64 % 7, 1, n * 100))
        };
        program.churn();
        program.append(&(0..100).map(|n| row(n, PARTITIONS)).collect());
        program.settle();
        program.world.add_topic("in", 2 * PARTITIONS - 1);
        program.append(&(100..200).chain([9000]).map(|n| row(n, 2 * PARTITIONS - 1)).collect());
        for _ in 0..200 {
            program.turn();
            program.world.clock.advance(5);
        }
        program.world.group.borrow_mut().rebalance();
        program.settle();
        program.world.clock.advance(10_000);
        program.settle();
        let values = program.committed("out").into_iter().filter_map(|record| record.value);
        let counts = values.map(|value| total(&[String::from_utf8(value).unwrap()].into()));
        counts.sum::<i64>()
    };
    each_seed(8, |seed| assert_eq!(counted(seed), 200));
    PLANTED.set(Some(Bug::GrowthIsUnnoticed));
    assert!(counted(1) < 200);
    PLANTED.set(None);
}

#[test]
fn a_source_may_grow_and_change_its_partitioner_while_the_program_runs() {
    // In seed 23, the few processed keys that have not expired fit both partitioners.
    each_seed(24, |seed| {
        let sql =
            format!("{STREAMS} CREATE TABLE out AS SELECT k, count(*) AS n FROM a GROUP BY k");
        let (mut rng, program) = (Rng::seeded(seed), program(seed, &sql, 3, ALL));
        let mut input = backlog(&mut rng, 0, [Some(Murmur2); 2], false);
        program.append(&input);
        program.churn();
        program.settle();
        program.world.expire("in");
        let mut later = backlog(&mut rng, 1, BY_KEY, false);
        if seed % 2 == 0 {
            program.world.add_topic("in", PARTITIONS + 2);
            program.world.group.borrow_mut().rebalance();
            later.retain(|(tp, _)| *tp.topic == *"in");
            for (tp, rec) in &mut later {
                tp.partition = partition_of(Murmur2, rec.key.as_ref().unwrap(), PARTITIONS + 2);
            }
        }
        program.append(&later);
        program.churn();
        input.extend(later);
        assert_eq!(program.finish(), counts_by(&input, |r| r.key.clone().unwrap()));
    });
}

/// An application that has processed one backlog and stopped.
fn stopped() -> (Rc<SimApplication>, BTreeMap<String, i64>) {
    let program = program(1, &format!("{STREAMS}{TOTALS}"), 1, NONE);
    program.append(&backlog(&mut Rng::seeded(1), 0, BY_KEY, false));
    let totals = program.finish();
    assert_eq!(totals.values().sum::<i64>(), ROWS as i64);
    (program, totals)
}

#[test]
fn without_history_an_edit_migrates_or_is_refused() {
    let (program, totals) = stopped();
    program.world.expire("in");
    let edit = |to: &str| {
        program.plan.replace(checked(&format!("{STREAMS}{}", TOTALS.replace("AS n", to))))
    };
    edit("AS n, max(v) AS top");
    let error = program.process().worker.initialize().err().expect("a refusal").to_string();
    for part in
        ["the store aggregate-", "no longer has", "state.rebuild=partial", "streams reset program"]
    {
        assert!(error.contains(part), "{error}");
    }
    edit("AS renamed");
    assert_eq!(program.finish(), totals);
    edit("AS n, max(v) AS top");
    program.config.borrow_mut().rebuild = Rebuild::Partial;
    assert_eq!(program.finish(), BTreeMap::new());
}

#[test]
fn a_rebuild_emits_no_partial_total() {
    let (program, totals) = stopped();
    let before = program.output();
    program
        .plan
        .replace(checked(&format!("{STREAMS}{}", TOTALS.replace("AS n", "AS n, max(v) AS top"))));
    program.finish();
    let whole = totals.iter().map(|(g, n)| format!(r#"{{"g":"{g}","n":{n},"top":1}}"#));
    assert_eq!(&program.output() - &before, whole.collect());
}

#[test]
fn state_follows_offsets_that_were_reset_or_deleted() {
    for reset in ["in", "", "deleted"] {
        let (program, totals) = stopped();
        program.world.group.borrow_mut().offsets.retain(|tp, offset| {
            if tp.topic.starts_with(reset) {
                *offset = tp.at(0);
            }
            reset != "deleted"
        });
        assert_eq!(program.finish(), totals, "{reset:?}");
    }
}

#[test]
fn a_partition_with_an_open_transaction_holds_the_watermark() {
    for (by, processes) in [("k", 1), ("g", 1), ("g", 3)] {
        let sql = format!(
            "{STREAMS} CREATE TABLE out AS SELECT count(*) AS n FROM a WHERE v > 0
             GROUP BY {by}, TUMBLE('1s') EMIT FINAL"
        );
        let program = program(1, &sql, processes, NONE);
        let world = &program.world;
        (0..processes).for_each(|_| program.start());
        program.settle();
        let end = TopicPartition::new("in", partition_of(Consistent, b"end", PARTITIONS));
        world.begin(UPSTREAM, false);
        for (tp, record) in backlog(&mut Rng::seeded(1), 0, BY_KEY, false) {
            world.append_as(&tp, record, (tp != end).then_some(UPSTREAM)).unwrap();
        }
        world.append(&end, record("end", 99, 0, 1_000_000));
        for _ in 0..200 {
            program.turn();
            world.clock.advance(100);
        }
        world.decide(UPSTREAM, true);
        program.settle();
        world.clock.advance(10_000);
        program.settle();
        assert_eq!(total(&program.output()), ROWS as i64, "by {by} in {processes} processes");
    }
}

#[test]
fn exactly_once_rejects_a_rebuild_that_would_repeat_a_stream() {
    let sql = format!(
        "{STREAMS} CREATE STREAM copied AS SELECT v FROM a;
         CREATE TABLE out AS SELECT count(*) AS n FROM a GROUP BY g, TUMBLE('1s')"
    );
    let edited = sql.replace("AS n", "AS n, max(v) AS top");
    let program = program(4, &sql, 1, NONE);
    let run = |sql: &str| {
        program.plan.replace(checked(sql));
        program.settle();
        program.stop_all();
    };
    let input = backlog(&mut Rng::seeded(1), 0, BY_KEY, false);
    let slowest = input[0].0.clone();
    let (behind, ahead) = input.into_iter().partition(|(tp, _)| *tp == slowest);
    program.append(&ahead);
    run(&sql);
    program.append(&behind);
    program.plan.replace(checked(&edited));
    let error = program.process().worker.initialize().err().expect("a rejection");
    assert!(error.message().contains("would repeat output"), "{error}");
    run(&sql);
    run(&edited);
    assert_eq!(program.committed("copied").len(), ROWS);
}

#[test]
fn a_producer_that_was_offline_fills_later_windows_behind_a_repartition() {
    let sql = format!(
        "{STREAMS} CREATE TABLE out AS SELECT count(*) AS n FROM a WHERE v > 0
        GROUP BY g, TUMBLE('1s') EMIT FINAL"
    );
    let row = |partition, v, second: i64| {
        (TopicPartition::new("in", partition), record("k", 0, v, second * 1000))
    };
    for processes in [1, 3] {
        let program = program(1, &sql, processes, NONE);
        (0..processes).for_each(|_| program.start());
        let buffered = (2..10).map(|second| row(0, 1, second)).collect();
        for input in [vec![row(0, 1, 1), row(1, 0, 50)], buffered, vec![row(1, 0, 70)]] {
            program.append(&input);
            program.settle();
            program.world.clock.advance(10_000);
            program.settle();
        }
        assert_eq!(total(&program.output()), 9, "{processes} processes");
    }
}
