//! The seeded simulation of the metadata quorum. Each seed runs deterministically on one thread.
//! `--bugs` checks that deliberate bugs are detected, and `--fail-over` measures the time without a
//! leader.
//!
//! Three to seven machines run the quorum and its log with a model state machine. Messages are
//! lost, duplicated, delayed and reordered. Machines are partitioned in one or both directions,
//! killed, paused, or lose power singly or together, also during writes. Disks stall or are wiped.
//! Machines change address, leave and rejoin, and get false reports of the leader's exit, all while
//! the voter set changes.
//!
//! The checks are:
//! - Each term has one leader, and machines agree on every record and image.
//! - Acknowledged proposals exist exactly once, and rejected ones do not exist.
//! - No message is rejected as malformed.
//! - In half of the seeds, each proposal is derived from the leader's image and must commit
//!   directly after that state.
//! - Within 30 virtual seconds of the last fault, every machine has all committed records on disk.
//! - Every twentieth seed repeats identically. A test confirms that another seed or step order
//!   differs.

mod damage;
mod failover;
mod history;
mod machine;
mod net;
mod plan;
mod seeds;
#[path = "../sim/trace.rs"]
mod trace;
mod world;

use plan::Plan;
use seeds::{Args, Marks, Run, lock};
use std::process::ExitCode;
use trace::Trace;
use wellhead_base::bugs;
use world::World;

const ACKNOWLEDGED: &str = "proposals acknowledged";
const TERMS: &str = "terms";

fn run(seed: u64, print: bool, other_order: bool) -> Run {
    seeds::run(|| {
        let mut world = World::new(seed, Plan::draw(seed), Trace::new(print));
        world.other_order = other_order;
        let result = world.run();
        let history = lock(&world.history);
        let marks = Marks::from([
            (ACKNOWLEDGED, history.acknowledged),
            ("repairs", history.repairs),
            (TERMS, history.terms() as u64),
        ]);
        Run { result, digest: world.trace.digest(), marks }
    })
}

fn quietly(seed: u64) -> Run {
    run(seed, false, false)
}

fn main() -> ExitCode {
    let a = match Args::read(&["fail-over"]) {
        Ok(a) => a,
        Err(e) => {
            eprintln!("{e}");
            return ExitCode::FAILURE;
        }
    };
    let fine = match a.mode.as_str() {
        "trace" => {
            tracing_subscriber::fmt().without_time().with_ansi(false).init();
            let run = run(a.from, true, false);
            println!("{run:?}");
            run.result.is_ok()
        }
        "bugs" => {
            seeds::note_panics();
            seeds::find_bugs(&quietly, bugs::QUORUM, &a)
        }
        "fail-over" => failover::measure(a.from, a.seeds),
        _ => {
            seeds::note_panics();
            seeds::report(&quietly, &a, "wellhead-quorum-sim", "quorum")
        }
    };
    if fine { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_invariants_hold() {
        seeds::note_panics();
        let (failed, met) = seeds::sweep(&quietly, 0, 20, 1, 2, false);
        assert!(failed.is_empty(), "{failed:?}");
        assert!(met[ACKNOWLEDGED] > 1_000 && met[TERMS] > 20, "hardly anything was done: {met:?}");
    }

    /// The same seed takes the same course; another seed does not, and neither does another order
    /// of the machines' steps, so that the comparison can fail.
    #[test]
    fn a_seed_repeats() {
        seeds::note_panics();
        let first = quietly(3);
        assert_eq!(first.result, Ok(()));
        assert_eq!(quietly(3).digest, first.digest);
        assert_ne!(quietly(4).digest, first.digest);
        assert_ne!(run(3, false, true).digest, first.digest);
    }

    /// Its heartbeats need no disk, so that the others would follow it for ever.
    #[test]
    fn a_leader_whose_disk_is_stuck_hands_over() {
        let mut world = World::new(
            1,
            Plan::calm(wellhead_quorum::QuorumTiming::default(), 3),
            Trace::new(false),
        );
        for slot in 0..3 {
            world.start(slot, slot == 0).unwrap();
        }
        while world.now_ms < 3_000 {
            world.step().unwrap();
        }
        let stuck = world.leader().expect("there is a leader");
        world.machines[stuck].stuck_until = i64::MAX;
        while world.leader().is_none_or(|l| l == stuck) {
            world.step().unwrap();
            assert!(world.now_ms < 12_000, "it leads on");
        }
    }
}
