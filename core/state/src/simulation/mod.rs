//! A seeded simulation of `controller`, `image` and `replica` over a network that drops, duplicates
//! and delays messages. The quorum, logs, disks and clients are models.
//!
//! `check` verifies the guarantees after each step. After the last fault, the cluster must recover
//! within 30 virtual seconds.
//!
//! A failing seed is rerun and prints its last events.

mod check;
mod network;
mod node;
mod oracle;
mod world;

use crate::bugs::{self, Bug};
use wellhead_base::testing::seeds;
use world::World;

/// Runs one seed; the error names the violation and its time.
fn run(seed: u64, traced: bool) -> Result<World, (String, Vec<String>)> {
    let mut world = World::new(seed, traced);
    match world.live() {
        Ok(()) => Ok(world),
        Err(why) => Err((
            format!("seed {seed}, at {} ms: {why}", world.now),
            std::mem::take(&mut world.trace),
        )),
    }
}

#[test]
fn promises_hold_whatever_fails() {
    let (mut written, mut elections, mut torn) = (0, 0, 0);
    for seed in seeds(0..300) {
        match run(seed, false) {
            Ok(world) => {
                written += world.written();
                elections += world.elections;
                torn += world.torn;
            }
            Err((why, _)) => {
                let trace = run(seed, true).err().map_or_default(|(_, trace)| trace);
                let from = trace.len().saturating_sub(80);
                panic!("{why}\n{}", trace[from..].join("\n"));
            }
        }
    }
    println!(
        "{written} records written, {elections} leaders elected, {torn} of them with a loss that \
         was allowed"
    );
    assert!(written > 0 && elections > 0, "the simulation does nothing");
}

#[test]
fn a_seed_repeats() {
    for seed in 0..3 {
        let course = |seed| {
            run(seed, true).map_or_else(|(why, trace)| (why, trace), |w| (String::new(), w.trace))
        };
        let (first, second) = (course(seed), course(seed));
        assert!(first == second, "seed {seed} took another course the second time");
        assert_ne!(first.1, course(seed + 1).1, "another seed is another course");
    }
}

#[test]
fn every_planted_bug_is_found() {
    let mut missed = Vec::new();
    for (name, bug) in bugs::ALL {
        // The rarest shows in about one seed of 200.
        let found = seeds(0..1_000).find_map(|seed| {
            bugs::switch_on(Some(*bug));
            let found = run(seed, false).err();
            bugs::switch_on(None);
            // A run that also fails without the bug has not detected it.
            found.filter(|_| run(seed, false).is_ok()).map(|(why, _)| why)
        });
        match found {
            Some(why) => println!("{name}: {why}"),
            None => missed.push(*name),
        }
    }
    assert!(missed.is_empty(), "not found within 1,000 seeds: {missed:?}");
    assert!(!bugs::on(Bug::FetchBeforeSync));
}

#[test]
#[cfg(debug_assertions)]
fn injected_bugs_trip_the_assertions() {
    bugs::ALWAYS_CHECK.set(true);
    for (bug, expected) in [
        (Bug::WatermarkWithoutFollower, "commit without"),
        (Bug::ProposedForgotten, "commit without"),
        (Bug::WatermarkBelowMinIsr, "commit below min.insync.replicas"),
        (Bug::JoinsBeforeEpoch, "joins too early"),
        (Bug::FetchBeforeSync, "acknowledges unsynced records"),
        (Bug::FailedDirectoryLeads, "must not be in the ISR"),
        (Bug::MoveDropsCopies, "without catching up"),
    ] {
        bugs::switch_on(Some(bug));
        let tripped = (0..1_000)
            .filter_map(|seed| std::panic::catch_unwind(|| run(seed, false)).err())
            .any(|panic| panic.downcast_ref::<String>().is_some_and(|m| m.contains(expected)));
        assert!(tripped, "{bug:?} trips no assertion");
    }
    bugs::switch_on(None);
    bugs::ALWAYS_CHECK.set(false);
}
