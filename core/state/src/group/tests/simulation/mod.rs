//! A seeded simulation of one group with consumer and classic members, or with share members.
//!
//! Requests and responses are lost and retried, and commits arrive late. Members pause, crash,
//! resubscribe and change protocol. Topics grow and are deleted, and the wall clock jumps. A
//! failover loses uncommitted appends and loads a partly compacted log.
//!
//! | check | requirement |
//! |---|---|
//! | G-OWNER | no two members that keep their sessions own one partition |
//! | G-EPOCH | a member's epoch never decreases |
//! | G-FENCE | a consumer or share member that keeps its session is never fenced |
//! | G-COMMIT | a late commit succeeds if the member kept the partition, and fails if it has a new owner |
//! | G-LOAD | a load of the whole log restores the same group |
//! | G-LIVE | within 30 s of the last fault the group is stable, with every partition assigned |

mod classic_client;
mod client;

use super::heartbeats::{topic_id, topic_name};
use super::{G, World};
use crate::bugs;
use crate::group::assignor::{Assignment, Partition};
use crate::group::{GroupConfig, GroupType};
use crate::image::Record;
use client::{Client, Kind};
use std::collections::BTreeMap;
use wellhead_base::testing::seeds;

const TICK_MS: i64 = 25;
const SESSION_MS: i32 = 4_000;
const FAULT_TICKS: usize = 600;
const RECOVERY_TICKS: usize = 1_200;

type Checked = Result<(), String>;

/// A commit in the network, which was sent while the member owned the partition.
struct DelayedCommit {
    member: String,
    epoch: i32,
    partition: Partition,
    /// The length of the partition's history at that time.
    acquisitions: usize,
}

struct Simulation {
    world: World,
    clients: Vec<Client>,
    kinds: &'static [Kind],
    /// The members that have acquired each partition, in order.
    history: BTreeMap<Partition, Vec<String>>,
    commits: Vec<DelayedCommit>,
    conversions: usize,
}

impl World {
    fn one_in(&mut self, n: u64) -> bool {
        self.rng.below(n) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len() as u64) as usize]
    }

    /// All partitions of the topics with these letters.
    fn partitions(&self, topics: &str) -> Assignment {
        let ids = topics.chars().map(|letter| topic_id(&letter.to_string()));
        ids.flat_map(|id| (0..self.partition_count(&topic_name(id))).map(move |i| (id, i)))
            .collect()
    }
}

impl Simulation {
    fn new(seed: u64, kinds: &'static [Kind], partitions: i32) -> Self {
        let mut world = World::with(GroupConfig { session_min_ms: 1, ..GroupConfig::default() });
        (world.rng, world.auto) = (super::Rng::seeded(seed), false);
        world.grow("t", partitions);
        world.configure("consumer.session.timeout.ms", SESSION_MS);
        world.configure("share.session.timeout.ms", SESSION_MS);
        let (clients, history, commits) = Default::default();
        Self { world, clients, kinds, history, commits, conversions: 0 }
    }

    fn run(seed: u64) -> Result<Self, String> {
        use Kind::{Consumer, Cooperative, Eager, Share};
        const MIXES: [&[Kind]; 4] =
            [&[Consumer], &[Consumer, Eager], &[Consumer, Cooperative], &[Share]];
        let mut sim = Self::new(seed, MIXES[seed as usize % MIXES.len()], 1 + seed as i32 % 7);
        sim.world.grow("v", 2);
        let interval_ms = sim.world.pick(&[0, 0, 300]);
        sim.world.configure("consumer.assignment.interval.ms", interval_ms);
        for slot in 0..2 + sim.world.rng.below(4) {
            let instance = sim.world.one_in(3).then(|| format!("i{slot}"));
            let client = sim.new_client(instance);
            sim.clients.push(client);
        }
        let result =
            (0..FAULT_TICKS).try_for_each(|_| sim.inject_fault().and_then(|()| sim.tick(true)));
        match result.and_then(|()| sim.settle()) {
            Ok(_) => Ok(sim),
            Err(violation) => {
                Err(format!("seed {seed}, {} ms: {violation}", sim.world.now.mono_ms))
            }
        }
    }

    fn new_client(&mut self, instance: Option<String>) -> Client {
        let (kind, topics) = (self.world.pick(self.kinds), self.world.pick(&["t", "tu", "tuv"]));
        Client::new(&mut self.world, kind, instance, topics)
    }

    fn inject_fault(&mut self) -> Checked {
        let (w, size) = (&mut self.world, self.clients.len());
        let slot = w.rng.below(size as u64) as usize;
        let client = &mut self.clients[slot];
        match w.rng.below(600) {
            fault @ 0..12 => {
                // The others are crashes.
                if fault > 1 {
                    client.leave(w);
                }
                let instance = client.instance.clone();
                self.clients[slot] = self.new_client(instance);
            }
            12 => client.pause(w.now.mono_ms + w.rng.below(2 * SESSION_MS as u64) as i64),
            13..19 => client.subscribe(w.pick(&["t", "u", "tu", "tuv"])),
            19..22 => {
                let topic = w.pick(&["t", "u"]);
                w.grow(topic, 1);
            }
            22 if w.partition_count("v") > 0 => {
                w.update_image(&Record::RemoveTopic { id: topic_id("v") });
            }
            23..26 => w.now.wall_ms += w.pick(&[-3_600_000, 3_600_000]),
            26..36 => return self.fail_over(),
            36..80 if client.kind == Kind::Consumer && !client.was_paused => {
                self.commits.extend(client.owned.iter().map(|partition| DelayedCommit {
                    member: client.id.clone(),
                    epoch: client.epoch,
                    partition: *partition,
                    acquisitions: self.history[partition].len(),
                }));
            }
            80..100 => return self.deliver_commits(),
            _ => {}
        }
        Ok(())
    }

    /// Loses some of the appends that are not durable, and compacts a part of the log.
    fn fail_over(&mut self) -> Checked {
        let w = &mut self.world;
        let describe = |w: &World| {
            (w.groups.describe_consumer_group(G).ok(), w.groups.describe_share_group(G).ok())
        };
        let (before, mut rng) = (describe(w), w.rng.clone());
        let lost = w.waiting.get(rng.below(3) as usize).map(|(.., start)| *start);
        w.log.truncate(lost.unwrap_or(usize::MAX));
        w.compact(|| rng.below(2) == 0);
        w.fail_over();
        self.clients.iter_mut().for_each(|client| client.disconnect(w));
        if lost.is_none() && describe(w) != before {
            return Err(format!("G-LOAD\n{before:?} became {:?}", describe(w)));
        }
        Ok(())
    }

    fn deliver_commits(&mut self) -> Checked {
        for DelayedCommit { member, epoch, partition, acquisitions } in self.commits.drain(..) {
            let written = self.world.log.len();
            self.world.commit_partition(&member, epoch, partition);
            let accepted = self.world.log.len() > written;
            let later_owners = &self.history[&partition][acquisitions..];
            let is_owner =
                |c: &Client| c.id == member && !c.was_paused && c.owned.contains(&partition);
            if accepted && later_owners.iter().any(|owner| *owner != member)
                || !accepted && later_owners.is_empty() && self.clients.iter().any(is_owner)
            {
                return Err(format!("G-COMMIT\n{member} in epoch {epoch}: accepted is {accepted}"));
            }
        }
        Ok(())
    }

    fn tick(&mut self, faulty: bool) -> Checked {
        let group_type =
            |w: &World| w.groups.get(G).filter(|g| g.summary().members > 0).map(|g| g.group_type());
        let before = group_type(&self.world);
        self.world.pass(TICK_MS);
        if !faulty || self.world.one_in(2) {
            self.world.durable(Ok(()));
        }
        for slot in 0..self.clients.len() {
            let acquired = self.clients[slot].step(&mut self.world, faulty)?;
            let client = &self.clients[slot];
            for partition in acquired.into_iter().filter(|_| !client.was_paused) {
                self.history.entry(partition).or_default().push(client.id.clone());
                let owners =
                    self.clients.iter().filter(|c| !c.was_paused && c.owned.contains(&partition));
                let exists = self.world.partition_count(&topic_name(partition.0)) > 0;
                if client.kind != Kind::Share && exists && owners.count() > 1 {
                    return Err(format!("G-OWNER\n{partition:?} of {:?}", self.clients));
                }
            }
        }
        self.conversions +=
            usize::from(before.zip(group_type(&self.world)).is_some_and(|(a, b)| a != b));
        Ok(())
    }

    /// Returns the milliseconds until the group is stable, with every partition assigned.
    fn settle(&mut self) -> Result<i64, String> {
        let start_ms = self.world.now.mono_ms;
        for _ in 0..RECOVERY_TICKS {
            self.tick(false)?;
            if self.is_settled() {
                return Ok(self.world.now.mono_ms - start_ms);
            }
        }
        Err(format!("G-LIVE\n{:?} with {:?}", self.world.groups.get(G), self.clients))
    }

    fn is_settled(&self) -> bool {
        let has = |kind| self.clients.iter().any(|client| client.kind == kind);
        let expected = match (has(Kind::Share), has(Kind::Consumer)) {
            (true, _) => GroupType::Share,
            (_, true) => GroupType::Consumer,
            _ => GroupType::Classic,
        };
        if self.world.groups.get(G).is_none_or(|g| g.summary().members != self.clients.len())
            || self.world.type_and_state() != (expected, "Stable")
        {
            return false;
        }
        let wanted: Assignment =
            self.clients.iter().flat_map(|c| self.world.partitions(c.topics)).collect();
        let owned = self.clients.iter().flat_map(|client| client.owned.iter().copied());
        (has(Kind::Share) || owned.clone().count() == wanted.len()) && wanted == owned.collect()
    }

    fn add_consumer(&mut self) {
        self.clients.push(Client::new(&mut self.world, Kind::Consumer, None, "t"));
    }
}

#[test]
fn invariants_hold_under_faults() {
    let runs = seeds(0..100).map(|seed| Simulation::run(seed).unwrap_or_else(|e| panic!("{e}")));
    assert!(runs.map(|sim| sim.conversions).sum::<usize>() > 0, "no group was migrated online");
}

#[test]
fn a_seed_repeats() {
    let log = |seed| Simulation::run(seed).unwrap().world.log;
    assert!(log(1) == log(1) && log(1) != log(29));
}

#[test]
fn every_planted_bug_is_found() {
    for (name, bug) in wellhead_base::bugs::GROUPS {
        bugs::switch_on(Some(*bug));
        let found = (0..100).find_map(|seed| Some((seed, Simulation::run(seed).err()?)));
        bugs::switch_on(None);
        let (seed, violation) = found.unwrap_or_else(|| panic!("{name} was not found"));
        assert!(Simulation::run(seed).is_ok(), "seed {seed} also fails without {name}");
        println!("{name}: {}", violation.lines().next().unwrap());
    }
}

/// In virtual time, with the default heartbeat interval.
#[test]
fn a_join_moves_only_the_new_members_share_of_a_thousand_partitions() {
    let mut sim = Simulation::new(1, &[], 1_000);
    (0..19).for_each(|_| sim.add_consumer());
    sim.settle().unwrap();
    (0..40_000 / TICK_MS).try_for_each(|_| sim.tick(false)).unwrap();
    sim.history.clear();
    sim.add_consumer();
    let settled_ms = sim.settle().unwrap();
    assert!(settled_ms <= 1_500, "{settled_ms} ms");
    // Nobody else acquired anything, so nobody else gave up a partition and got it back.
    assert_eq!(sim.history.values().flatten().collect::<Vec<_>>(), [&sim.clients[19].id; 50]);

    // The next step of a rolling restart finds the group alert.
    sim.clients.remove(0).leave(&mut sim.world);
    let settled_ms = sim.settle().unwrap();
    assert!(settled_ms <= 200, "{settled_ms} ms");
}
