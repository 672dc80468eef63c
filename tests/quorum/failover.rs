//! Measures failover in virtual time, from the leader's death to the next committed proposal.

use crate::history::lock;
use crate::plan::Plan;
use crate::trace::Trace;
use crate::world::{Step, World};
use wellhead_quorum::QuorumTiming;

/// How the leader stops.
#[derive(Debug, Clone, Copy)]
enum End {
    /// Killed; its peers detect refused connections.
    Notified,
    /// Killed; its peers do not probe its port.
    Killed,
    /// Powered off, and so unresponsive.
    Silent,
    /// It hands over first.
    Orderly,
}

fn one(seed: u64, times: QuorumTiming, voters: usize, how: End) -> Step<i64> {
    let mut plan = Plan::calm(times, voters);
    plan.refuses = matches!(how, End::Killed | End::Notified);
    let mut world = World::new(seed, plan, Trace::new(false));
    for slot in 0..voters {
        world.start(slot, slot == 0)?;
    }

    // Long enough for all to vote, and then some part of a heartbeat.
    let until = 6_000 + (seed * 37 % 1_000) as i64;
    (world.plan.step_ms, world.plan.propose_ms) = (8, 100);
    while world.now_ms < until {
        world.step()?;
    }

    (world.plan.step_ms, world.plan.propose_ms) = (1, 5);
    let leader = world.leader().ok_or("there is no leader to lose")?;
    let began = world.now_ms;
    if matches!(how, End::Orderly) {
        let life = world.machines[leader].incarnation.as_ref().ok_or("it is up")?;
        let quorum = life.quorum.clone();
        life.runtime.spawn(async move { drop(quorum.transfer_leadership().await) });
        while world.leader().is_none_or(|l| l == leader) {
            world.step()?;
            if world.now_ms > began + 60_000 {
                return Err("nobody took the lead over".into());
            }
        }
    }

    world.end(leader, matches!(how, End::Silent));
    world.machines[leader].down_until = i64::MAX;
    if matches!(how, End::Notified) {
        world.gone(leader);
    }

    let acknowledged = lock(&world.history).acknowledged;
    while lock(&world.history).acknowledged == acknowledged {
        world.step()?;
        if world.now_ms > began + 60_000 {
            return Err("nobody took the lead within a minute".into());
        }
    }
    Ok(world.now_ms - began)
}

/// Prints a line for each way; false when a quorum did not come back.
pub fn measure(from: u64, seeds: u64) -> bool {
    let kafka = QuorumTiming {
        heartbeat_ms: 500,
        election_ms_min: 1_000,
        election_ms_max: 2_000,
        ..QuorumTiming::default()
    };
    let slow = QuorumTiming {
        heartbeat_ms: 100,
        election_ms_min: 500,
        election_ms_max: 1_000,
        ..QuorumTiming::default()
    };

    println!(
        "milliseconds without a commit, {seeds} runs each; 1 ms of network, syncs of 1 to 2 ms"
    );
    println!(
        "| heartbeat, election | voters | the leader is | median | 99% | longest |\n|---|---|---|---|---|---|"
    );

    let mut fine = true;
    for times in [QuorumTiming::default(), slow, kafka] {
        for (voters, how) in [
            (3, End::Notified),
            (3, End::Killed),
            (3, End::Silent),
            (5, End::Silent),
            (3, End::Orderly),
        ] {
            let mut all = Vec::new();
            for seed in from..from + seeds {
                match one(seed, times, voters, how) {
                    Ok(ms) => all.push(ms),
                    Err(e) => {
                        println!("seed {seed}, {how:?}: {e}");
                        fine = false;
                    }
                }
            }

            all.sort_unstable();
            let at = |percent: usize| {
                all.get(all.len().saturating_sub(1) * percent / 100).copied().unwrap_or(-1)
            };
            let (heartbeat, min, max) =
                (times.heartbeat_ms, times.election_ms_min, times.election_ms_max);
            println!(
                "| {heartbeat}, {min} to {max} | {voters} | {how:?} | {} | {} | {} |",
                at(50),
                at(99),
                at(100)
            );
        }
    }
    fine
}
