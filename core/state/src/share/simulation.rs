//! A seeded simulation of one share-partition: its leaders, its coordinator and three members.
//!
//! Leaders crash, or keep running after they are deposed. State requests are lost, repeated and
//! reordered. The coordinator loses its uncommitted records, fails appends, and prunes its log.
//! Members hang, disconnect and acknowledge late. The wall clock jumps, and records are deleted.
//! In every third seed, the group is a queue, and the members are worker pools.
//!
//! | check | requirement |
//! |---|---|
//! | S-READ | only committed records are delivered |
//! | S-ONCE | the current leader never delivers a record whose acceptance or rejection was confirmed |
//! | S-LOST | a finished record was accepted, has a dead letter, or was deleted |
//! | S-LIVE | after the faults, every record is finished |
//! | S-LOCK | a record has at most one lock, and only its holder can acknowledge it |
//! | S-EARLY | no record is delivered before its delay or back-off ends |
//! | S-LIMIT | the delivery limit and `record_limit` hold |
//! | S-DEAD | a dead letter keeps its reason across a failover |
//! | Q-RUNNING | a pool that renews in time keeps its jobs across disconnects and failovers |
//! | Q-HEALTHY | a dead letter has crashed its pool, failed every attempt, or timed out in a counted one |
//! | Q-LIMIT | a poison job crashes at most as often as the delivery limit, or twice |
//! | Q-READY | a fetch with room leaves no new job behind that is due |
//!
//! `tests/sim/transactions/queue.rs` checks the first four rows on complete nodes.

use super::tests::{acknowledgements, key, settings};
use super::*;
use crate::bugs;
use crate::group::{KeyValue, Now};
use crate::image::{GroupSettings, ShareSettings};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_base::env::Rng;

const FAULTY_STEPS: usize = 1_500;
const STEPS_MAX: usize = 50_000;
const LOCK_MS: i64 = 100;
/// A queue's time passes this much faster, so that its grace periods end.
const QUEUE_STEP_MS: i64 = 20;
const MEMBERS: [&str; 3] = ["a", "b", "c"];

type Checked = Result<(), String>;

macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err(format!($($message)+));
        }
    };
}

mod pools;

#[derive(Debug, Default, Clone)]
struct Record {
    history: pools::History,
    batch: Range<i64>,
    is_marker: bool,
    due_wall_ms: i64,
    /// A leader took an acceptance, which may not have become durable.
    accepted: bool,
    dead_lettered: bool,
    /// The leader epoch in which its acceptance or rejection was confirmed.
    confirmed_in: Option<i32>,
    /// The same for the last release, with its time.
    released: Option<(i32, Now)>,
}

#[derive(Default)]
struct Leader {
    epoch: i32,
    machine: Option<SharePartition>,
    /// The request in flight, and its number.
    request: Option<StateRequest>,
    sequence: u32,
    /// Each offset's member and expiry, as the members see them.
    locks: BTreeMap<i64, (&'static str, i64)>,
    deliveries: Vec<(&'static str, Range<i64>)>,
    unconfirmed: Vec<(WriteTicket, Range<i64>, AcknowledgeType, Now)>,
}

#[derive(Clone, Copy)]
enum Token {
    Leader { epoch: i32, sequence: u32 },
    Checkpoint { obsolete_below: usize },
}

struct World {
    rng: Rng,
    faulty: bool,
    now: Now,
    /// The wall clock may go back after a record has become due.
    wall_ms_max: i64,
    settings: Arc<GroupSettings>,
    log: Vec<Record>,
    log_start: i64,
    /// The current leader, and possibly its predecessor.
    leaders: VecDeque<Leader>,
    epoch: i32,
    pools: [pools::Pool; 3],
    network: Vec<(Token, StateRequest)>,
    coordinator: ShareStateManager<Token>,
    state_log: Vec<KeyValue>,
    state_log_start: usize,
}

impl World {
    fn run(seed: u64) -> Checked {
        let mut rng = Rng::seeded(seed);
        let settings = settings(|s| {
            s.lock_duration_ms = LOCK_MS as i32;
            s.record_locks_max = 4 + rng.below(30) as usize;
            s.delivery_count_limit = 2 + rng.below(4) as i16;
            s.retry_backoff_ms = 20 * rng.below(2) as i64;
            s.delay_header = (rng.below(3) > 0).then(|| "due".into());
            s.dead_letter_topic = Some("dlq.t".into());
            if seed % 3 == 2 {
                s.is_queue = true;
                s.delivery_count_limit -= 1;
                s.lock_duration_ms *= 2 * QUEUE_STEP_MS as i32;
                s.retry_backoff_ms *= QUEUE_STEP_MS;
            }
        });

        let mut world = World {
            rng,
            faulty: true,
            now: Now { mono_ms: 0, wall_ms: 1 << 40 },
            wall_ms_max: 1 << 40,
            settings,
            log: Vec::new(),
            log_start: 0,
            leaders: VecDeque::new(),
            epoch: 0,
            pools: Default::default(),
            network: Vec::new(),
            coordinator: ShareStateManager::default(),
            state_log: Vec::new(),
            state_log_start: 0,
        };

        for step in 0..STEPS_MAX {
            world.faulty = step < FAULTY_STEPS;
            world.step()?;
            if step % 100 == 0 && world.check_stored()? == world.end() && !world.faulty {
                return Ok(());
            }
        }
        Err("S-LIVE records are unfinished".into())
    }

    fn below(&mut self, bound: usize) -> usize {
        self.rng.below(bound as u64) as usize
    }

    fn fault(&mut self, one_in: usize) -> bool {
        self.faulty && self.below(one_in) == 0
    }

    fn step_ms(&self) -> i64 {
        if self.settings.share.is_queue { QUEUE_STEP_MS } else { 1 }
    }

    fn end(&self) -> i64 {
        self.log.len() as i64
    }

    fn step(&mut self) -> Checked {
        self.now.mono_ms += self.step_ms();
        self.now.wall_ms +=
            if self.fault(300) { self.below(400) as i64 - 200 } else { self.step_ms() };
        self.note_overdue_jobs();
        self.wall_ms_max = self.wall_ms_max.max(self.now.wall_ms);
        if self.fault(if self.settings.share.is_queue { 50 } else { 20 }) {
            self.produce();
        }
        if self.fault(1_000) {
            self.log_start = self.log_start.max(self.below(self.log.len() + 1) as i64);
        }
        if self.fault(150) || self.leaders.is_empty() {
            self.epoch += 1;
            let survivors = self.below(2);
            self.leaders.retain(|leader| survivors == 1 && leader.epoch == self.epoch - 1);
            let request = Some(StateRequest::Read { leader_epoch: self.epoch });
            self.leaders.push_back(Leader { epoch: self.epoch, request, ..Leader::default() });
        }
        let mut leader = self.leaders.pop_front().expect("one was elected");
        self.step_leader(&mut leader)?;
        self.leaders.push_back(leader);
        self.step_coordinator();
        Ok(())
    }

    fn produce(&mut self) {
        let batch = self.end()..self.end() + 1 + self.below(5) as i64;
        let is_marker = self.below(8) == 0;
        for _ in batch.clone() {
            let delayed = self.settings.share.delay_header.is_some() && self.below(5) == 0;
            let due_wall_ms = if delayed {
                self.now.wall_ms + self.below(600) as i64 * self.step_ms()
            } else {
                0
            };
            let history = pools::History::new(self.below(25) == 0);
            self.log.push(Record {
                history,
                batch: batch.clone(),
                is_marker,
                due_wall_ms,
                ..Record::default()
            });
        }
    }

    fn step_leader(&mut self, leader: &mut Leader) -> Checked {
        if self.below(4) == 0 {
            let token = Token::Leader { epoch: leader.epoch, sequence: leader.sequence };
            self.network.extend(leader.request.clone().map(|request| (token, request)));
        }

        let Some(mut machine) = leader.machine.take() else { return Ok(()) };
        machine.advance(self.now, &self.settings, self.log_start);
        leader.locks.retain(|_, lock| lock.1 > self.now.mono_ms);

        let member = MEMBERS[self.below(MEMBERS.len())];
        let ShareSettings { is_queue, delivery_count_limit, .. } = self.settings.share;
        match self.below(6) {
            0..4 | 5 if is_queue => self.step_pool(leader.epoch, &mut machine)?,
            0 => self.fetch(leader, &mut machine, member)?,
            1 | 2 if !leader.deliveries.is_empty() => self.acknowledge(leader, &mut machine)?,
            3 if self.fault(20) => {
                machine.release_member(self.now, member, SessionEnd::Disconnected);
                leader.locks.retain(|_, lock| lock.0 != member);
            }
            4 => {
                let due = machine.dead_letters().next();
                if let Some((offset, _, reason)) = due.filter(|_| !self.fault(2)) {
                    ensure!(reason.is_some(), "S-DEAD the letter of {offset} has no reason");
                    let history = &self.log[offset as usize].history;
                    let is_justified = !is_queue || history.may_be_dead(delivery_count_limit);
                    ensure!(is_justified, "Q-HEALTHY {offset}: {history:?}");
                    self.log[offset as usize].dead_lettered = true;
                    machine.on_archived(offset, true);
                }
            }
            _ => {}
        }

        for (_, offsets, kind, at) in leader.unconfirmed.extract_if(.., |a| machine.is_durable(a.0))
        {
            for record in &mut self.log[offsets.start as usize..offsets.end as usize] {
                if kind == AcknowledgeType::Release {
                    record.released = Some((leader.epoch, at));
                } else {
                    ensure!(record.confirmed_in.is_none(), "S-ONCE {offsets:?} confirmed twice");
                    record.confirmed_in = Some(leader.epoch);
                }
            }
        }

        let in_flight = machine.stats(self.end()).in_flight;
        ensure!(
            is_queue || in_flight == leader.locks.len() as i64,
            "S-LOCK {in_flight}, {:?}",
            leader.locks
        );

        leader.request = machine.poll_write().map(StateRequest::Write).or(leader.request.take());
        leader.machine = Some(machine);
        Ok(())
    }

    fn fetch(
        &mut self,
        leader: &mut Leader,
        machine: &mut SharePartition,
        member: &'static str,
    ) -> Checked {
        let (limit, strict) = (1 + self.below(8) as i64, self.below(2) == 0);
        let mut fetch = Acquisition {
            holder: holder(member),
            records_left: limit,
            strict,
            store_counts: self.below(4) == 0,
            ..Default::default()
        };
        self.read_log(machine, &mut fetch);

        let locks_before = leader.locks.len();
        for range in fetch.acquired {
            let offsets = range.first_offset..range.last_offset + 1;
            ensure!(
                range.delivery_count <= self.settings.share.delivery_count_limit,
                "S-LIMIT {range:?}"
            );
            for offset in offsets.clone() {
                let record = &self.log[offset as usize];
                let lock = leader.locks.insert(offset, (member, self.now.mono_ms + LOCK_MS));
                ensure!(lock.is_none(), "S-LOCK {offset} has two locks");
                // A deposed leader cannot know what its successor has confirmed.
                ensure!(record.confirmed_in.is_none_or(|e| e > leader.epoch), "S-ONCE {offset}");
                let backed_off = record.released.is_none_or(|(epoch, at)| {
                    let backoff_ms = self.settings.share.retry_backoff_ms;
                    // A new leader knows only the wall-clock time.
                    epoch > leader.epoch
                        || at.mono_ms + backoff_ms <= self.now.mono_ms
                        || epoch < leader.epoch && at.wall_ms + backoff_ms <= self.wall_ms_max
                });
                ensure!(backed_off && record.due_wall_ms <= self.wall_ms_max, "S-EARLY {offset}");
            }
            leader.deliveries.push((member, offsets));
        }

        let acquired = (leader.locks.len() - locks_before) as i64;
        ensure!(!strict || acquired <= limit, "S-LIMIT {acquired} records instead of {limit}");
        Ok(())
    }

    fn read_log(&self, machine: &mut SharePartition, fetch: &mut Acquisition) {
        while fetch.records_left > 0
            && let Some(first) =
                machine.next_fetch_offset(fetch.suspects).and_then(|o| self.log.get(o as usize))
        {
            let batch = || first.batch.clone();
            if first.is_marker {
                machine.skip(batch());
            } else if machine.unread_delay_header(batch()).is_some() {
                let due: Vec<_> = batch().map(|o| (o, self.log[o as usize].due_wall_ms)).collect();
                machine.schedule(self.now, batch(), &due);
            }
            machine.acquire(self.now, fetch, batch());
        }
    }

    fn acknowledge(&mut self, leader: &mut Leader, machine: &mut SharePartition) -> Checked {
        use AcknowledgeType::{Accept, Reject, Release, Renew};
        let index = self.below(leader.deliveries.len());
        let (member, delivered) = leader.deliveries[index].clone();
        if member == MEMBERS[0] && self.faulty && self.below(30) > 0 {
            return Ok(());
        }
        let kind = [Accept, Accept, Accept, Release, Release, Reject, Renew][self.below(7)];
        let offsets = delivered.start + self.below(delivered.clone().count()) as i64..delivered.end;
        if kind != Renew {
            leader.deliveries[index].1.end = offsets.start;
            leader.deliveries.retain(|(_, offsets)| !offsets.is_empty());
        }
        let holds = offsets.clone().all(|o| leader.locks.get(&o).is_some_and(|l| l.0 == member));
        let result =
            machine.acknowledge(self.now, &holder(member), acknowledgements(offsets.clone(), kind));
        ensure!(result.is_ok() == holds, "S-LOCK {member} acknowledged {offsets:?}: {result:?}");
        let Ok(Acknowledged { write, .. }) = result else { return Ok(()) };
        if kind == Renew {
            leader.locks.extend(offsets.map(|o| (o, (member, self.now.mono_ms + LOCK_MS))));
            return Ok(());
        }
        for offset in offsets.clone() {
            leader.locks.remove(&offset);
            self.log[offset as usize].accepted |= kind == Accept;
        }
        leader.unconfirmed.push((write, offsets, kind, self.now));
        Ok(())
    }

    fn step_coordinator(&mut self) {
        if self.fault(200) {
            self.coordinator = self.replay();
        }
        if self.fault(100) {
            let obsolete_below = self.state_log.len();
            self.coordinator.checkpoint(self.now, Token::Checkpoint { obsolete_below });
        }
        if !self.network.is_empty() && self.below(3) == 0 {
            let index = self.below(self.network.len());
            let (token, request) = self.network.swap_remove(index);
            self.coordinator.handle(self.now, &key(), token, request);
        }
        if self.below(2) == 0
            && let Some(record) = self.coordinator.poll_write()
        {
            let failed = self.fault(20);
            if !failed || self.fault(2) {
                self.state_log.push(record);
            }
            self.coordinator.on_write_complete(if failed { Err(Code::FAIL) } else { Ok(()) });
        }
        for (token, reply) in std::mem::take(&mut self.coordinator.replies) {
            match (token, reply) {
                _ if self.fault(10) => {}
                (Token::Checkpoint { obsolete_below }, Ok(_)) => {
                    self.state_log_start = obsolete_below;
                }
                (Token::Leader { epoch, sequence }, Ok(state)) => {
                    self.reply(epoch, sequence, state);
                }
                (Token::Leader { epoch, sequence }, Err(Code::FENCED_LEADER_EPOCH)) => {
                    self.leaders.retain(|l| (l.epoch, l.sequence) != (epoch, sequence));
                }
                _ => {}
            }
        }
    }

    fn reply(&mut self, epoch: i32, sequence: u32, mut state: ShareState) {
        let waiting = self.leaders.iter_mut().find(|l| (l.epoch, l.sequence) == (epoch, sequence));
        let Some(leader) = waiting else { return };
        (leader.request, leader.sequence) = (None, sequence + 1);
        if let Some(machine) = &mut leader.machine {
            return machine.on_write_durable();
        }
        state.start_offset = state.start_offset.max(0);
        leader.machine = Some(SharePartition::new(self.now, self.settings.clone(), state));
    }

    fn replay<T>(&self) -> ShareStateManager<T> {
        let mut manager = ShareStateManager::default();
        for (key, value) in &self.state_log[self.state_log_start..] {
            manager.replay(key, value.as_deref()).expect("the log is intact");
        }
        manager
    }

    /// Returns the durable start offset.
    fn check_stored(&self) -> Result<i64, String> {
        let mut manager = self.replay();
        manager.handle(self.now, &key(), (), StateRequest::Read { leader_epoch: -1 });
        let state = manager.replies.remove(0).1.expect("nothing fences this read");
        let finished = state.batches.iter().filter(|b| b.1.is_finished()).flat_map(|b| b.0);
        let mut lost = 0;
        for offset in (0..state.start_offset).chain(finished) {
            let record = &self.log[offset as usize];
            if !(record.is_marker || record.accepted || record.dead_lettered) {
                lost += 1;
                ensure!(offset < self.log_start && lost <= state.totals.lost, "S-LOST {offset}");
            }
        }
        Ok(state.start_offset)
    }
}

fn holder(member: &str) -> Holder {
    Holder { member: member.into(), scope: LockScope::Session }
}

#[test]
fn share_invariants_hold_under_faults() {
    for seed in wellhead_base::testing::seeds(0..60) {
        assert_eq!(World::run(seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn finds_each_injected_share_bug() {
    for (name, bug) in wellhead_base::bugs::SHARE {
        bugs::switch_on(Some(*bug));
        let found = (0..200).find_map(|seed| Some((seed, World::run(seed).err()?)));
        bugs::switch_on(None);
        let (seed, violation) = found.unwrap_or_else(|| panic!("{name} was not found"));
        assert_eq!(World::run(seed), Ok(()), "seed {seed} fails without {name}");
        println!("{name}: seed {seed}: {violation}");
    }
}
