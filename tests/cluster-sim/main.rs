//! The seeded simulation of a cluster: three or four real nodes, their clients, and injected
//! faults. Each seed runs deterministically on one thread. `--bugs` checks that deliberate bugs are
//! detected.
//!
//! Each node has its own disk, clocks and runtime, and they take steps of a few milliseconds in
//! random order. Connections deliver frames late but in order, stall during one-way or two-way
//! partitions, and go silent on power failure.
//!
//! Faults last eight virtual seconds: kills, graceful shutdowns, process pauses, power failures on
//! one or all machines (also during writes), stalled syncs, network partitions and clock jumps.
//! Meanwhile replicas and leaders move, a topic is created and deleted, idempotent producers write
//! with `acks=all` and unlimited retries, consumers read, and a group commits. A quarter of the
//! seeds use `page-cache`; some take the class and `min.insync.replicas` from node properties.
//! `world` adds damaged disks, a failed first join, a one-way firewall and a disk that ignores
//! case.
//!
//! The checks are:
//! - Visible records are identical on all nodes and never change. Under `fsync`, the whole ISR has
//!   synced them.
//! - Each leader epoch has one leader, and no follower has to refuse a truncation.
//! - Acknowledged records exist exactly once, in producer order and without gaps. An offset that
//!   was read is never out of range.
//! - Producer ids are unique, committed offsets never regress, and deleted topics leave no files.
//! - Within 30 virtual seconds of the last fault, every partition accepts writes, every ISR is
//!   full, and all metadata and logs are equal.

mod admin;
mod connection;
mod event_store;
mod history;
mod machine;
#[path = "../sim/months/mod.rs"]
mod months;
mod net;
mod node_log;
mod offsets;
mod plan;
mod producer;
mod reader;
#[path = "../quorum/seeds.rs"]
mod seeds;
mod tier;
#[path = "../sim/trace.rs"]
mod trace;
#[path = "../sim/transactions/mod.rs"]
mod transactions;
mod world;

use plan::Plan;
use seeds::{Args, Run};
use std::process::ExitCode;
use trace::Trace;
use wellhead_base::bugs;
use world::World;

fn run(seed: u64, print: bool) -> Run {
    seeds::run(|| {
        let mut world = World::new(seed, Plan::draw(seed), Trace::new(print));
        let result = world.run().and(node_log::no_refusal());
        if print && result.is_err() {
            world.show_logs();
        }
        Run { result, digest: world.trace.digest(), marks: std::mem::take(&mut world.marks) }
    })
}

fn quietly(seed: u64) -> Run {
    run(seed, false)
}

/// Seeds that once failed, for `--regressions`.
const REGRESSIONS: &[u64] = &[
    417,
    536,
    604,
    694,
    778,
    1190,
    1231,
    1264,
    1_000_000_047,
    1_000_000_062,
    1_000_000_083,
    1_000_000_121,
    1_000_000_354,
    2_000_000_000,
    2_000_000_004,
    2_000_000_015,
    2_000_000_022,
    2_000_000_025,
    2_000_000_027,
    2_000_000_032,
    2_000_000_036,
    2_000_000_047,
    2_000_000_049,
    2_000_000_056,
    2_000_000_057,
    2_000_000_202,
    2_000_000_315,
];

fn main() -> ExitCode {
    let a = match Args::read(&["regressions"]) {
        Ok(a) => a,
        Err(e) => {
            eprintln!("{e}");
            return ExitCode::FAILURE;
        }
    };

    node_log::install(a.mode == "trace");
    let fine = match a.mode.as_str() {
        "trace" => {
            let run = run(a.from, true);
            println!("{run:?}");
            run.result.is_ok()
        }
        "regressions" => {
            seeds::note_panics();
            let failures = |seed: &u64| seeds::sweep(&quietly, *seed, 1, 1, 1, false).0.len();
            let failed: usize = REGRESSIONS.iter().map(failures).sum();
            println!("cluster regressions: {} passed, {failed} failed", REGRESSIONS.len() - failed);
            failed == 0
        }

        "bugs" => {
            seeds::note_panics();
            let all = [bugs::NODES, &transactions::injected_bugs(true)].concat();
            // The other seeds cannot find these bugs.
            let months = |seed| match Plan::draw(seed) {
                Plan { months: true, .. } => quietly(seed),
                _ => Run { result: Ok(()), digest: 0, marks: seeds::Marks::new() },
            };
            let found = seeds::find_bugs(&quietly, &all, &a);
            let event_store = |seed| quietly(plan::EVENT_STORE_FIRST + seed);
            let tier = |seed| quietly(plan::TIER_FIRST + seed);
            found
                & seeds::find_bugs(&tier, bugs::TIER, &a)
                & seeds::find_bugs(&months, bugs::MONTHS, &a)
                & seeds::find_bugs(&event_store, bugs::EVENT_STORE, &a)
        }
        _ => {
            seeds::note_panics();
            seeds::report(&quietly, &a, "wellhead-cluster-sim", "cluster")
        }
    };

    if fine { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
