//! Standby replicas, and the takeover of a fixed identity.

use super::cluster::{Faults, World};
use super::log::SimRecord;
use super::{
    ALL, Guarantee, Id, NONE, PARTITIONS, Process, Rows, SCENARIO, Scenario, SimApplication,
    counts_of, each_seed, plan, run,
};
use crate::build::Builder;
use crate::run::ExtendedMetrics;
use std::panic::catch_unwind;
use std::rc::Rc;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_base::env::Rng;
use wellhead_client::TopicPartition;
use wellhead_record::partitioner::Partitioner;
use wellhead_streams_engine::engine::partition_of;

const STANDBYS: Scenario = Scenario { standbys: 1, ..SCENARIO };

fn counting(seed: u64, scenario: Scenario) -> Rc<SimApplication> {
    let (plan, table) = plan(scenario.rows);
    let (world, plan) = (Rc::new(World::new(seed, NONE)), Arc::new(plan.check().unwrap()));
    SimApplication::new(world, plan, table, Scenario { faults: NONE, ..scenario }, None)
}

impl SimApplication {
    fn all_metrics(&self) -> Vec<ExtendedMetrics> {
        let mut processes = self.processes.borrow_mut();
        processes.values_mut().flatten().map(|p| p.running.as_mut().unwrap().metrics()).collect()
    }

    fn take_oldest(&self) -> (Id, Process) {
        let (id, process) = self.processes.borrow_mut().pop_first().unwrap();
        (id, process.unwrap())
    }

    fn kill_oldest(&self) {
        let (id, _process) = self.take_oldest();
        self.world.dead.borrow_mut().insert(id);
        self.world.group.borrow_mut().remove(id);
    }
}

#[test]
fn counts_are_exact_with_standbys_despite_crashes() {
    each_seed(12, |seed| {
        let n = seed as usize;
        let rows = [Rows::Stay, Rows::Move, Rows::Merge][n % 3];
        let guarantee = [Guarantee::AtLeastOnce, Guarantee::ExactlyOnce][n % 2];
        run(
            seed,
            Scenario {
                rows,
                guarantee,
                processes: 2 + n / 4 % 3,
                standbys: 1 + n / 6 % 2,
                ..SCENARIO
            },
        );
    });
}

#[test]
fn the_simulation_finds_a_standby_that_reads_past_the_commit() {
    let correct = Scenario { faults: Faults { crashes: 60, ..ALL }, ..STANDBYS };
    let planted = Scenario { standby_reads_past_commit: true, ..correct };
    let fails = |seed: &u64| catch_unwind(|| run(*seed, planted)).is_err();
    run((0..400).find(fails).expect("a seed finds the bug"), correct);
}

/// Standbys must survive the rebalance that promotes them (KAFKA-8179, apache/kafka#14149).
#[test]
fn neither_scaling_out_nor_a_failover_restores_anything() {
    let program = counting(1, Scenario { rows: Rows::Move, ..STANDBYS });
    for change in [
        SimApplication::start as fn(&_),
        SimApplication::start,
        SimApplication::kill_oldest,
        SimApplication::kill_oldest,
    ] {
        program.produce(100);
        program.settle();
        change(&program);
        program.settle();
        let all = program.all_metrics();
        assert!(all.iter().all(|m| m.base.tasks > 0 && m.base.restored_changelog == 0), "{all:?}");
        let standbys: usize = all.iter().map(|m| m.standby_tasks).sum();
        assert_eq!(standbys, if all.len() > 1 { PARTITIONS as usize } else { 0 });
        assert_eq!(program.counts_in(program.table), *program.want.borrow());
    }
}

#[test]
fn a_standby_does_not_serve_an_unfinished_commit() {
    let program = counting(1, Scenario { processes: 4, ..SCENARIO });
    program.produce(100);
    (0..4).for_each(|_| program.start());
    program.settle();
    let topics: Vec<TopicPartition> = program.world.topics.borrow().keys().cloned().collect();
    for tp in topics.iter().filter(|tp| tp.topic.ends_with("-changelog")) {
        let entry = program.world.topics.borrow()[tp].committed().next().cloned().unwrap();
        program.world.append(tp, SimRecord { value: None, ..entry });
    }
    let mut processes = program.processes.borrow_mut();
    let is_idle = |p: &&mut Process| p.running.as_ref().unwrap().is_idle_member();
    let idle = processes.values_mut().flatten().find(is_idle).unwrap();
    for _ in 0..10 {
        let rows = idle.standby_rows(&program.world, program.table, (0..PARTITIONS).collect());
        assert_eq!(counts_of(&rows), *program.want.borrow());
        idle.turn().unwrap();
    }
}

/// The sorted output of a query, with or without a failover to a standby after every few commits.
fn output_of(seed: u64, query: &str, failovers: bool) -> Vec<String> {
    let builder = Builder::new();
    let kind = if query.contains("JOIN t") { "TABLE t" } else { "STREAM b" };
    let sql = format!(
        "CREATE STREAM a (k string KEY, v int) WITH (topic = 'in');
         CREATE {kind} (k string KEY, v int) WITH (topic = 'other'); CREATE {query}"
    );
    builder.sql(&sql).expect("valid SQL");
    let plan = Arc::new(builder.plan().unwrap().check().unwrap());
    let scenario = Scenario { guarantee: Guarantee::ExactlyOnce, faults: NONE, ..STANDBYS };
    let program = SimApplication::new(Rc::new(World::new(seed, NONE)), plan, 0, scenario, None);
    (0..=usize::from(failovers)).for_each(|_| program.start());

    let mut rng = Rng::seeded(seed);
    for phase in 0..7 {
        for row in phase * 40..(phase + 1) * 40 {
            let key = format!("k{}", rng.below(9)).into_bytes();
            let partition = partition_of(Partitioner::Consistent, &key, PARTITIONS);
            let value = format!(r#"{{"v":{}}}"#, rng.below(1000) * 1000 + row as u64);
            let record =
                SimRecord { key: Some(key), value: Some(value.into()), time: 10_000 + row * 35 };
            program
                .world
                .append(&TopicPartition::new(super::INPUTS[row as usize % 2], partition), record);
        }
        if failovers && phase % 3 == 2 {
            (0..program.world.below(20)).for_each(|_| assert!(program.turn()));
            program.kill_oldest();
            program.start();
        }
        program.settle();
    }

    program.world.clock.advance(10_000);
    program.settle();
    let all = program.all_metrics();
    assert!(all.iter().all(|m| (m.standby_promotions > 0) == failovers), "{all:?}");
    let text =
        |r: SimRecord| [r.key, r.value].into_iter().flatten().flatten().map(char::from).collect();
    let mut output: Vec<String> = program.committed("out").into_iter().map(text).collect();
    output.sort();
    output
}

/// A standby has windows as open that the active task has since closed and emitted.
#[test]
fn a_promoted_standby_neither_repeats_nor_loses_results() {
    let windowed =
        |by| format!("TABLE out AS SELECT sum(v) AS n FROM a GROUP BY k, {by} EMIT FINAL");
    let joined = |to| format!("STREAM out AS SELECT a.v AS v, r.v AS w FROM a LEFT JOIN {to}");
    let queries = [
        windowed("TUMBLE('1s')"),
        windowed("SESSION('500ms')"),
        windowed("SLIDE('700ms')"),
        joined("b r WITHIN '300ms' ON a.k = r.k"),
        joined("t FOR SYSTEM_TIME AS OF PROCTIME() r ON a.k = r.k"),
        "STREAM out AS SELECT sum(v) OVER (PARTITION BY k ORDER BY _timestamp) AS n FROM a".into(),
        joined("t r GRACE '500ms' ON a.k = r.k"),
    ];
    each_seed(queries.len() as u64, |seed| {
        let query = &queries[seed as usize % queries.len()];
        let expected = output_of(seed, query, false);
        assert!(expected.len() > 10, "{query}");
        assert_eq!(output_of(seed, query, true), expected, "{query}");
    });
}

/// Starts successors while their predecessors still run. `fenced`: false plants the bug that a
/// predecessor recovers as a process with a generated id does.
fn replace_instances(seed: u64, fenced: bool) {
    let rows = [Rows::Stay, Rows::Move][seed as usize % 2];
    let program = counting(seed, Scenario { rows, guarantee: Guarantee::ExactlyOnce, ..SCENARIO });
    if fenced {
        program.config.borrow_mut().client.push(("transactional.id".into(), "query".into()));
    }
    program.world.identities.borrow_mut().extend((0..4).map(|id| (id, 0)));
    program.settle();
    for _ in 0..3 {
        program.produce(40);
        (0..program.world.below(12)).for_each(|_| assert!(program.turn()));
        let (_, mut old) = program.take_oldest();
        program.start();
        program.turn();
        program.produce(40);
        let error = (0..200).find_map(|_| {
            (0..program.world.below(3)).for_each(|_| assert!(program.turn()));
            old.turn().err()
        });
        assert_eq!(error.expect("the predecessor stops").code, Code::FENCED_INSTANCE_ID);
        old.running.unwrap().close().unwrap();
        program.settle();
        program.check_output();
    }
}

#[test]
fn a_successor_fences_its_predecessor_and_is_never_fenced_by_it() {
    each_seed(6, |seed| replace_instances(seed, true));
}

#[test]
fn the_simulation_finds_a_predecessor_that_is_not_fenced() {
    assert!(catch_unwind(|| replace_instances(0, false)).is_err());
}
