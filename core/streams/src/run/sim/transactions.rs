//! Exactly-once processing, and both guarantees over transactional input.

use super::cluster::{Faults, World};
use super::log::SimRecord;
use super::{
    ALL, Guarantee, NONE, Rows, SCENARIO, Scenario, SimApplication, UPSTREAM, each_seed, plan, run,
};
use crate::run::{Metrics, WorkerRequest};
use crossbeam_channel::bounded;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use wellhead_client::TopicPartition;

const EXACTLY_ONCE: Scenario =
    Scenario { guarantee: Guarantee::ExactlyOnce, transactional_input: true, ..SCENARIO };

fn each_topology(seeds: u64, scenario: Scenario) {
    each_seed(seeds, |seed| {
        let rows = [Rows::Stay, Rows::Move, Rows::Merge, Rows::Move][seed as usize % 4];
        run(seed, Scenario { rows, processes: [3, 1, 3, 2, 5][seed as usize % 5], ..scenario });
    });
}

#[test]
fn exactly_once_output_has_no_duplicates_despite_crashes() {
    each_topology(40, EXACTLY_ONCE);
}

#[test]
fn state_is_exact_while_processes_have_different_guarantees() {
    each_topology(20, Scenario { guarantee: Guarantee::Mixed, ..EXACTLY_ONCE });
}

/// `settle` also requires the committed offsets to pass trailing markers (KAFKA-6607).
#[test]
fn at_least_once_skips_aborted_input() {
    each_topology(8, Scenario { transactional_input: true, ..SCENARIO });
}

#[test]
fn the_simulation_finds_a_snapshot_before_the_commit() {
    let faults = Faults { crashes: 100, ..ALL };
    let correct = Scenario { faults, ..EXACTLY_ONCE };
    let planted = Scenario { snapshot_before_commit: true, ..correct };
    let fails = |seed: &u64| std::panic::catch_unwind(|| run(*seed, planted)).is_err();
    run((0..400).find(fails).expect("a seed finds the bug"), correct);
}

/// One process without faults, which has processed some input.
fn running(state_dir: Option<&Path>) -> Rc<SimApplication> {
    let (plan, table) = plan(Rows::Stay);
    let program = SimApplication::new(
        Rc::new(World::new(1, NONE)),
        Arc::new(plan.check().unwrap()),
        table,
        Scenario { processes: 1, transactional_input: false, ..EXACTLY_ONCE },
        state_dir.map(Path::to_owned),
    );
    program.produce(100);
    program.settle();
    program
}

fn metrics(program: &SimApplication) -> Metrics {
    let (reply, response) = bounded(1);
    for process in program.processes.borrow().values().flatten() {
        process.requests.send(WorkerRequest::Metrics(reply.clone())).unwrap();
    }
    program.turn();
    response.try_recv().unwrap().base
}

/// KIP-892: Kafka Streams wipes its stores here. KAFKA-16017: a task that is closed after a restore
/// must not record the changelog's end as its position.
#[test]
fn snapshots_survive_an_abort_and_an_idle_restart() {
    let dir = tempfile::tempdir().unwrap();
    let program = running(Some(dir.path()));
    let check = || {
        program.settle();
        let metrics = metrics(&program);
        assert_eq!((metrics.restored_snapshot, metrics.restored_changelog), (12, 0));
        assert_eq!(program.counts_in(program.table), *program.want.borrow());
    };
    for _ in 0..2 {
        program.stop_all();
        check();
    }
    program.world.coordinator.borrow_mut().fence(program.started.get() - 1);
    program.produce(20);
    check();
    program.check_output();
}

/// KAFKA-10167: a zombie's open transaction hides the committed changelog records after it.
#[test]
fn a_restore_waits_for_an_open_transaction() {
    let program = running(None);
    let world = &program.world;
    let all: Vec<TopicPartition> = world.topics.borrow().keys().cloned().collect();
    world.begin(UPSTREAM, false);
    for tp in all.iter().filter(|tp| tp.topic.ends_with("-changelog")) {
        world.append_as(tp, SimRecord::default(), Some(UPSTREAM)).unwrap();
    }
    program.produce(100);
    (0..100).for_each(|_| assert!(program.turn()));
    program.stop_all();
    world.start_timeout(UPSTREAM);
    program.settle();
    assert_eq!(program.counts_in(program.table), *program.want.borrow());
}

#[test]
fn deleted_markers_are_not_lost_input() {
    let program = running(None);
    program.world.begin(UPSTREAM, true);
    program
        .world
        .append_as(&TopicPartition::new("in", 0), SimRecord::default(), Some(UPSTREAM))
        .unwrap();
    program.settle();
    program.stop_all();
    program.world.expire("in");
    program.config.borrow_mut().client.push(("auto.offset.reset".into(), "error".into()));
    program.produce(10);
    program.settle();
    assert_eq!(program.counts_in(program.table), *program.want.borrow());
}

#[test]
fn the_application_fails_if_no_transaction_commits() {
    let program = running(None);
    let (id, process) = program.processes.borrow_mut().pop_first().unwrap();
    let mut process = process.unwrap();
    program.produce(10);
    let error = (0..1000).find_map(|_| {
        program.world.coordinator.borrow_mut().fence(id);
        process.turn().err()
    });
    assert!(error.unwrap().message().starts_with("10 transactions in a row have failed"));
}
