//! Crashes and disk faults with a memory budget that holds a few keys.

use super::cluster::{Faults, World};
use super::{ALL, Guarantee, NONE, Rows, SCENARIO, Scenario, SimApplication, each_seed, plan, run};
use std::rc::Rc;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_streams_engine::state::spill::{FAULT, Fault};

const SPILLING: Scenario =
    Scenario { guarantee: Guarantee::ExactlyOnce, state_max_bytes: Some(2500), ..SCENARIO };

#[test]
fn spilled_counts_are_exact_despite_crashes() {
    each_seed(3, |seed| {
        let rows = [Rows::Stay, Rows::Move, Rows::Merge][seed as usize % 3];
        let guarantee = [Guarantee::ExactlyOnce, Guarantee::AtLeastOnce][seed as usize % 2];
        run(
            seed,
            Scenario {
                rows,
                standbys: seed as usize / 2 % 2,
                guarantee,
                processes: 2 + seed as usize % 5,
                ..SPILLING
            },
        );
    });
}

fn first_failure(scenario: Scenario) -> u64 {
    let fails = |seed: &u64| std::panic::catch_unwind(|| run(*seed, scenario)).is_err();
    (0..400).find(fails).expect("a seed finds the bug")
}

#[test]
fn the_simulation_finds_an_evicted_dirty_key() {
    FAULT.set(Some(Fault::DirtyKeyEvicted));
    let seed = first_failure(SPILLING);
    FAULT.set(None);
    run(seed, SPILLING);
}

/// The snapshot is the only file that outlives a process.
#[test]
fn the_simulation_finds_a_file_ahead_of_the_commit() {
    let correct = Scenario { faults: Faults { crashes: 100, ..ALL }, ..SPILLING };
    run(first_failure(Scenario { snapshot_before_commit: true, ..correct }), correct);
}

/// One process whose state has spilled, with unread input.
fn spilled() -> Rc<SimApplication> {
    let ((plan, table), world) = (plan(Rows::Stay), Rc::new(World::new(1, NONE)));
    let scenario = Scenario { processes: 1, ..SPILLING };
    let program =
        SimApplication::new(world, Arc::new(plan.check().unwrap()), table, scenario, None);
    program.produce(30);
    program.settle();
    program.produce(30);
    program
}

#[test]
fn a_damaged_file_is_replaced_by_a_restore() {
    let program = spilled();
    FAULT.set(Some(Fault::BitFlip));
    program.settle();
    assert_eq!((FAULT.get(), program.started.get()), (None, 1));
    assert_eq!(program.processes.borrow()[&0].as_ref().unwrap().worker.damaged_files, 1);
    program.check_output();
}

#[test]
fn a_full_disk_fails_the_application_and_loses_nothing() {
    let program = spilled();
    let mut process = program.processes.borrow_mut().pop_first().unwrap().1.unwrap();
    FAULT.set(Some(Fault::DiskFull));
    let error = (0..1000).find_map(|_| process.turn().err()).unwrap();
    assert!(error.code == Code::FS && error.message().contains("the disk is full"), "{error}");
    process.running.unwrap().close().unwrap();
    FAULT.set(None);
    program.settle();
    program.check_output();
}

#[test]
fn a_restore_beyond_the_budget_does_not_blame_the_changelog() {
    let program = spilled();
    program.stop_all();
    program.config.borrow_mut().state_dir = None;
    program.config.borrow_mut().client.push(("state.max.bytes".into(), "100".into()));
    let mut process = program.process();
    let error = (0..1000).find_map(|_| process.turn().err()).unwrap();
    assert!(
        error.message().ends_with("state.dir is not set. Change that, or raise the budget"),
        "{error}"
    );
}
