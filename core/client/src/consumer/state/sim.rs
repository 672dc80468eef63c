//! A seeded simulation of a consumer group, whose members join, leave, stall, pause, seek, commit
//! and crash. Each runs the real state machine with a small driver (`member`) and an `application`;
//! `broker` models the group and its log. Every third seed also recreates topics.
//!
//! It checks that only processed records are committed; a graceful shutdown loses no progress;
//! paused, unsubscribed and revoked partitions deliver nothing; records arrive in order without
//! gaps; and all are eventually consumed. Each injected `Fault` must be detected.

mod application;
mod broker;
mod member;

use super::faults::Fault;
use crate::types::TopicPartition;
use broker::Broker;
use member::Member;
use std::collections::BTreeMap;

/// Steps of one seed in which anything may happen, and those after it in which everything must be
/// read.
const STEPS: usize = 200;
const CALM: usize = 6_000;

/// A planted fault must be found within so many seeds.
const FAULT_SEEDS: u64 = 2_000;

/// splitmix64.
pub(super) struct Dice(u64);

impl Dice {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
    pub fn below(&mut self, n: usize) -> usize {
        (self.next() % n.max(1) as u64) as usize
    }
    pub fn one_in(&mut self, n: usize) -> bool {
        self.below(n) == 0
    }
    pub fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.below(of.len())]
    }
}

/// One seed to its end; what was broken, with what went before.
fn run(seed: u64, fault: Option<Fault>) -> Result<(), String> {
    run_with(seed, fault, &mut Broker::new(seed.is_multiple_of(2)))
}
fn tell(seed: u64) -> String {
    let mut broker = Broker::new(seed.is_multiple_of(2));
    broker.story = Some(Vec::new());
    let broken = run_with(seed, None, &mut broker).err();
    let story = broker.story.unwrap_or_default();
    format!(
        "{}\n{}",
        story[story.len().saturating_sub(60)..].join("\n"),
        broken.unwrap_or_default()
    )
}

fn run_with(seed: u64, fault: Option<Fault>, broker: &mut Broker) -> Result<(), String> {
    let mut dice = Dice(seed);
    let mut members: Vec<Member> = Vec::new();
    let mut made = 0;
    for step in 0..STEPS + CALM {
        let calm = step >= STEPS;
        if calm && broker.all_done() {
            return Ok(());
        }
        if members.is_empty() || !calm && members.len() < 3 && dice.one_in(25) {
            made += 1;
            members.push(Member::new(made, fault, broker, &mut dice));
        }
        broker.passes(&mut dice, calm);
        if !calm && seed % 3 == 2 && dice.one_in(50) {
            let topic = dice.pick(&["t", "u"]);
            broker.recreate(topic);
            members.iter_mut().for_each(|member| member.forget(topic));
        }
        let at = dice.below(members.len());
        let m = &mut members[at];
        let outcome = m
            .drive(broker, &mut dice)
            .and_then(|()| if dice.one_in(2) { m.live(broker, &mut dice, calm) } else { Ok(()) });
        outcome.map_err(|e| format!("seed {seed}, step {step}: {e}\n{m:?}"))?;
        if m.is_gone() {
            members.remove(at);
        }
    }
    Err(format!("seed {seed}: these are never read: {:?}\n{members:#?}", broker.missing()))
}

fn partitions() -> Vec<TopicPartition> {
    [("t", 0), ("t", 1), ("u", 0)].map(|(t, p)| TopicPartition::new(t, p)).to_vec()
}

#[test]
fn every_program_gets_what_is_its_own() {
    // Each kind of failure once, with the seed that showed it first.
    let mut found: BTreeMap<String, u64> = BTreeMap::new();
    for seed in wellhead_base::testing::seeds(0..500) {
        if let Err(e) = run(seed, None) {
            let kind = e.lines().next().unwrap_or_default().split(": ").skip(1).collect::<String>();
            found.entry(kind.replace(|c: char| c.is_ascii_digit(), "")).or_insert(seed);
        }
    }
    let stories: Vec<String> = found.values().take(5).map(|seed| tell(*seed)).collect();
    assert!(found.is_empty(), "{found:#?}\n{}", stories.join("\n\n"));
}

#[test]
fn known_bugs_are_detected() {
    let all = [
        Fault::UnassignForgets,
        Fault::CommitsNotAwaited,
        Fault::HeldIsDone,
        Fault::GivesWhatWent,
        Fault::PauseForgotten,
        Fault::FormerTopics,
        Fault::AssignmentKeepsPlace,
        Fault::PauseSkips,
        Fault::StoresWhatIsQueued,
        Fault::OffsetsByTopicName,
    ];
    for fault in all {
        let found = (0..FAULT_SEEDS).find_map(|seed| run(seed, Some(fault)).err());
        assert!(found.is_some(), "{fault:?} is not found");
    }
}
