//! A seeded simulation of one application: threads join, leave, crash and stall; responses are
//! lost; the coordinator fails over; topics and configs change.
//!
//! `WELLHEAD_SEED` selects other seeds.

use super::fixture::{Coordinator, GROUP, Thread};
use super::{Role, Streams};
use crate::bugs::{self, Bug};
use crate::image::Record;
use std::collections::BTreeSet;
use wellhead_base::Code;
use wellhead_base::env::Rng;

type Check = Result<(), &'static str>;

fn ensure(condition: bool, violation: &'static str) -> Check {
    if condition { Ok(()) } else { Err(violation) }
}

fn run(seed: u64) -> Check {
    let (mut rng, mut c, mut threads) =
        (Rng::seeded(seed), Coordinator::new(), vec![Thread::new(0, 0)]);
    let partitions = 1 + rng.below(6) as usize;
    c.create("in", partitions as i32);
    c.configure("streams.session.timeout.ms", 4_000);
    c.configure("streams.num.standby.replicas", seed % 3);
    for step in 1..300 {
        c.advance(rng.below(200) as i64);
        let at = rng.below(threads.len() as u64) as usize;
        match rng.below(100) {
            0..6 if threads.len() < 7 => threads.push(Thread::new(step, rng.below(3) as u16)),
            6..8 if threads.len() > 1 => drop(threads.remove(at)),
            8..10 if threads.len() > 1 => {
                threads[at].epoch = -1;
                drop(c.heartbeat(threads.remove(at).request()));
            }
            10..13 => {
                let before = c.groups.describe_streams_group(GROUP);
                c.fail_over();
                ensure(
                    before == c.groups.describe_streams_group(GROUP),
                    "a failover changed the group",
                )?;
            }
            13 => c.configure("streams.num.standby.replicas", rng.below(3)),
            14 => {
                let deletion = c.image().topic("counts").map(|t| Record::RemoveTopic { id: t.id });
                c.apply(deletion.as_slice());
            }
            15..45 => threads[at].reconcile(),
            _ => heartbeat(&mut c, &mut threads[at], rng.below(8) == 0)?,
        }
        check_ownership(&c, &threads)?;
    }
    (0..2).for_each(|_| c.settle(&mut threads));
    check_ownership(&c, &threads)?;
    check_settled(&c, &threads, partitions)
}

fn heartbeat(c: &mut Coordinator, thread: &mut Thread, is_lost: bool) -> Check {
    let response = c.heartbeat(thread.request());
    match &response {
        Ok(response) => ensure(response.member_epoch >= thread.epoch, "an epoch went back")?,
        Err(e) => ensure(e.code == Code::UNKNOWN_MEMBER_ID, "a live member was fenced")?,
    }
    if is_lost {
        thread.reported = None;
    } else {
        thread.receive(response);
    }
    Ok(())
}

/// Checks what the threads are running. One that has expired cannot commit, so it does not count.
fn check_ownership(c: &Coordinator, threads: &[Thread]) -> Check {
    let Ok(group) = c.groups.typed::<Streams>(GROUP) else { return Ok(()) };
    let (mut active, mut locked) = (BTreeSet::new(), BTreeSet::new());
    for thread in threads.iter().filter(|t| group.members().contains_key(&*t.id)) {
        for (role, task) in &thread.owned {
            ensure(*role != Role::Active || active.insert(task), "a task is active twice")?;
            ensure(locked.insert((thread.process, task)), "a process has a task twice")?;
        }
    }
    Ok(())
}

fn check_settled(c: &Coordinator, threads: &[Thread], partitions: usize) -> Check {
    let counts =
        |role| threads.iter().map(move |t| t.owned.iter().filter(|task| task.0 == role).count());
    let processes: BTreeSet<_> = threads.iter().map(|t| t.process).collect();
    let standbys =
        c.image().group_settings(GROUP).streams.standby_replicas.min(processes.len() - 1);
    ensure(c.state() == "Stable", "the group is not stable")?;
    ensure(counts(Role::Active).sum::<usize>() == 2 * partitions, "a task is not running")?;
    ensure(
        counts(Role::Standby).sum::<usize>() == standbys * partitions,
        "wrong number of standbys",
    )?;
    ensure(counts(Role::Active).max() <= counts(Role::Active).min().map(|n| n + 1), "unbalanced")?;
    let owned = threads.iter().flat_map(|t| t.owned.iter().map(|task| (t.process, task)));
    let stateful =
        owned.filter(|(_, (role, task))| *role == Role::Active && &*task.subtopology == "1");
    let stores: BTreeSet<_> =
        stateful.map(|(process, (_, task))| (process, task.partition)).collect();
    for thread in threads {
        let known = thread.endpoints.iter().flat_map(|e| {
            let words = e.active_partitions.iter().filter(|t| t.topic == "words");
            words.flat_map(|t| &t.partitions).map(|partition| (e.user_endpoint.port, *partition))
        });
        ensure(stores == known.collect(), "a thread has outdated endpoints")?;
    }
    Ok(())
}

#[test]
fn tasks_have_one_owner_and_the_group_settles() {
    let seeds = wellhead_base::testing::seeds(0..60);
    seeds.for_each(|seed| assert_eq!(run(seed), Ok(()), "seed {seed}"));
}

#[test]
fn planted_bugs_are_found() {
    for bug in [Bug::AssignedBeforeRevoked, Bug::LostResponseFences] {
        bugs::switch_on(Some(bug));
        assert!((0..40).any(|seed| run(seed).is_err()), "{bug:?}");
    }
    bugs::switch_on(None);
}
