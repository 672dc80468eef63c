//! The main loop of one seed: machines, network, fault injection and the checks after each step.

use crate::damage::{self, Backup};
use crate::history::{Shared, figure, lock};
use crate::machine::{Machine, batch};
use crate::net::{Net, Packet, Payload};
use crate::plan::Plan;
use crate::trace::Trace;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wellhead_base::env::Rng;
use wellhead_log::ReadUpTo;
use wellhead_quorum::{CommittedBatch, Member, MetadataBatch, Propose, QuorumError};
use wellhead_record::Batches;

/// The voters must recover within this time after the faults stop.
const QUIET_MS: i64 = 30_000;
/// A change of members that has not ended after this is asked for again.
const CHANGE_MS: i64 = 3_000;

/// A voter's response to an undecodable or invalid request.
const MALFORMED: [u8; 3] = [wellhead_quorum::VERSION, 255, 2];

/// An event that a machine's task reports to the simulation.
enum TaskEvent {
    Proposed(u64, Result<CommittedBatch, QuorumError>),
    Changed(Result<(), QuorumError>),
}

pub struct World {
    pub plan: Plan,
    pub trace: Trace,
    pub history: Shared,
    pub machines: Vec<Machine>,
    pub now_ms: i64,
    rng: Rng,
    net: Net,
    task_events: Arc<Mutex<Vec<TaskEvent>>>,
    lives: u64,
    values: u64,
    propose_at: i64,
    /// The slots that should vote, and since when a change to them has been under way.
    want: Vec<usize>,
    changing_since: Option<i64>,
    /// The latest backup, and whose directory it is of.
    backup: Option<(Member, Backup)>,
    /// A machine that lost data, until its image is past this offset.
    healing: Option<(usize, i64)>,
    /// Machines take their steps in the opposite order: what a run must not survive unnoticed.
    pub other_order: bool,
}

pub type Step<T = ()> = Result<T, String>;

impl World {
    pub fn new(seed: u64, plan: Plan, trace: Trace) -> Self {
        let mut rng = Rng::seeded(seed);
        let machines = (0..plan.machines).map(|slot| Machine::new(slot, &mut rng)).collect();
        Self {
            trace,
            history: Shared::default(),
            machines,
            now_ms: 0,
            rng,
            net: Net::default(),
            task_events: Arc::default(),
            lives: 0,
            values: 0,
            propose_at: 0,
            want: (0..plan.voters).collect(),
            changing_since: None,
            plan,
            backup: None,
            healing: None,
            other_order: false,
        }
    }

    /// Forms a quorum, injects faults, then lets it recover.
    pub fn run(&mut self) -> Step {
        for slot in 0..self.machines.len() {
            self.start(slot, slot == 0)?;
        }
        while self.now_ms < self.plan.faults_ms {
            self.step()?;
            self.go_wrong();
        }
        self.settle()
    }

    pub fn start(&mut self, slot: usize, begin: bool) -> Step {
        self.lives += 1;
        let machine = &mut self.machines[slot];
        let started = machine.start(self.lives, begin, &self.plan, &self.history, &mut self.rng);
        self.trace.line(|| format!("{} start {slot}: {started:?}", self.now_ms));
        match started {
            Ok(()) => Ok(()),
            // It stopped again while it came up.
            Err(_) if machine.disk.is_off() => {
                self.end(slot, true);
                Ok(())
            }
            Err(e) => Err(format!("machine {slot} does not start: {e}")),
        }
    }

    pub fn end(&mut self, slot: usize, power: bool) {
        let seed = power.then(|| self.rng.next_u64());
        let machine = &mut self.machines[slot];
        machine.end(seed);
        machine.down_until = self.now_ms + 1 + self.rng.below(1_000) as i64;
        self.trace.line(|| {
            format!("{} end {slot}, power {power}: {:x}", self.now_ms, machine.disk.digest())
        });
    }

    // ---- time ----

    pub fn step(&mut self) -> Step {
        let ms = 1 + self.rng.below(self.plan.step_ms) as i64;
        self.now_ms += ms;
        let mut order: Vec<usize> = (0..self.machines.len()).collect();
        let turn = self.rng.below(order.len() as u64) as usize;
        order.rotate_left(turn);
        if self.other_order {
            order.reverse();
        }
        for slot in order {
            self.machines[slot].step(ms, self.now_ms);
            self.post(slot);
        }
        while let Some(mail) = self.net.arrived(self.now_ms) {
            self.deliver(mail);
        }
        self.listen();
        for slot in 0..self.machines.len() {
            self.look_after(slot)?;
        }
        if self.now_ms >= self.propose_at {
            self.propose_at = self.now_ms + 1 + self.rng.below(self.plan.propose_ms) as i64;
            self.propose();
        }
        self.change();
        lock(&self.history).broken.take().map_or(Ok(()), Err)
    }

    /// What a machine has sent goes on its way.
    fn post(&mut self, slot: usize) {
        let Some(life) = &self.machines[slot].incarnation else { return };
        let out = std::mem::take(&mut *lock(&life.wire.out));
        for mail in out {
            if self.rng.below(1_000) < self.plan.lost {
                continue;
            }
            if self.rng.below(1_000) < self.plan.doubled {
                self.net.send(mail.clone(), self.now_ms, 10 * self.plan.delay_ms, &mut self.rng);
            }
            self.net.send(mail, self.now_ms, self.plan.delay_ms, &mut self.rng);
        }
    }

    fn deliver(&mut self, mail: Packet) {
        let (now, Packet { from, to, id, payload }) = (self.now_ms, mail);
        self.trace.line(|| match &payload {
            Payload::Request(b, _) => format!("{now} {from}>{to} asks {id:x} {:x}", figure(0, b)),
            Payload::Response(b) => format!("{now} {from}>{to} answers {id:x} {:x}", figure(0, b)),
            Payload::Refused => format!("{now} {from}>{to} refuses {id:x}"),
        });

        let moved =
            matches!(&payload, Payload::Request(_, host) if host != self.machines[to].host());
        let Some(life) = self.machines[to].incarnation.as_ref().filter(|_| !moved) else {
            if self.plan.refuses && matches!(payload, Payload::Request(..)) {
                let back = Packet { from: to, to: from, id, payload: Payload::Refused };
                self.net.send(back, now, self.plan.delay_ms, &mut self.rng);
            }
            return;
        };

        match payload {
            Payload::Response(bytes) => {
                if bytes[..] == MALFORMED {
                    lock(&self.history)
                        .broke(format!("machine {from} cannot take what machine {to} says"));
                }
                life.wire.answered(id, Ok(bytes));
            }
            Payload::Refused => {
                life.wire.answered(id, Err(io::ErrorKind::ConnectionRefused.into()));
            }
            Payload::Request(bytes, _) => {
                let (quorum, wire) = (life.quorum.clone(), life.wire.clone());
                life.runtime.spawn(async move {
                    let answer = quorum.receive(bytes).await;
                    lock(&wire.out).push(Packet {
                        from: to,
                        to: from,
                        id,
                        payload: Payload::Response(answer),
                    });
                });
            }
        }
    }

    /// Starts voters that are due, stops failed ones and records the leader.
    fn look_after(&mut self, slot: usize) -> Step {
        let now = self.now_ms;
        let machine = &self.machines[slot];
        let Some(life) = &machine.incarnation else {
            return if now >= machine.down_until { self.start(slot, false) } else { Ok(()) };
        };
        let status = life.quorum.status();
        if machine.disk.is_off() {
            self.end(slot, true);
            return Ok(());
        }
        if let Some(why) = status.failed {
            return Err(format!("the voter of machine {slot} has stopped: {why}"));
        }
        if life.failed.load(std::sync::atomic::Ordering::Relaxed) {
            return Err(format!("the disk of machine {slot} failed, and nobody broke it"));
        }
        if status.is_leader && machine.runs(now) {
            lock(&self.history).leads(status.term, machine.member.number());
        }
        Ok(())
    }

    /// The machine whose voter leads, of several the one of the latest term.
    pub fn leader(&self) -> Option<usize> {
        let leads = |m: &Machine| {
            m.incarnation
                .as_ref()
                .map(|l| l.quorum.status())
                .filter(|s| s.is_leader)
                .map(|s| (s.term, m.slot))
        };
        self.machines.iter().filter(|m| m.runs(self.now_ms)).filter_map(leads).max().map(|l| l.1)
    }

    /// All others hear that this machine's process has ended.
    pub fn gone(&self, slot: usize) {
        for life in
            self.machines.iter().filter(|m| m.slot != slot).filter_map(|m| m.incarnation.as_ref())
        {
            let (quorum, member) = (life.quorum.clone(), self.machines[slot].member.clone());
            life.runtime.spawn(async move { drop(quorum.on_leader_exit(&member).await) });
        }
    }

    // ---- work ----

    fn propose(&mut self) {
        let to = match self.leader() {
            Some(leader) if self.rng.below(10) > 0 => leader,
            _ => self.rng.below(self.machines.len() as u64) as usize,
        };
        self.propose_to(to);
    }

    /// Asks this machine for a commit; gives the proposal's number.
    pub fn propose_to(&mut self, to: usize) -> u64 {
        self.values += 1;
        let value = self.values;
        let records = 1 + self.rng.below(3);
        if let Some(life) = &self.machines[to].incarnation {
            let (quorum, task_events, now, decides) =
                (life.quorum.clone(), self.task_events.clone(), self.now_ms, self.plan.decides);
            let (image, turn) = (life.image.clone(), life.turn.clone());
            let new = move |at| {
                MetadataBatch::new(batch(value, at, records, now).into()).expect("it is a batch")
            };
            life.runtime.spawn(async move {
                let done = if decides {
                    let _turn = turn.lock().await;
                    match quorum.leader_term() {
                        Some(term) => {
                            let at = lock(&image.at).0;
                            quorum.propose_in(term, new(Some(at))).await
                        }
                        None => Err(QuorumError::NotLeader(quorum.leader())),
                    }
                } else {
                    quorum.propose(new(None)).await
                };
                lock(&task_events).push(TaskEvent::Proposed(value, done));
            });
        }
        value
    }

    fn listen(&mut self) {
        let pending_events = std::mem::take(&mut *lock(&self.task_events));
        for one in pending_events {
            match one {
                TaskEvent::Proposed(value, done) => {
                    self.trace.line(|| format!("{} proposal {value}: {done:?}", self.now_ms));
                    let mut history = lock(&self.history);
                    match done {
                        Ok(committed) => history.answered(value, committed),
                        Err(QuorumError::NotLeader(_)) => history.refused(value),
                        Err(QuorumError::Invalid(e)) => {
                            history.broke(format!("proposal {value} is refused: {e}"));
                        }
                        Err(_) => {}
                    }
                }
                TaskEvent::Changed(done) => {
                    self.trace.line(|| format!("{} change: {done:?}", self.now_ms));
                    self.changing_since = None;
                }
            }
        }
    }

    /// Whether the leader's voters are those that should vote, on the disks and at the addresses
    /// that they have now, and all others learn.
    fn members_are_right(&self) -> bool {
        let Some(status) = self
            .leader()
            .and_then(|l| self.machines[l].incarnation.as_ref())
            .map(|l| l.quorum.status())
        else {
            return false;
        };
        let are = |mut there: Vec<Member>, votes: bool| {
            there.sort_by_key(|m| m.node_id);
            there.iter().eq(self
                .machines
                .iter()
                .filter(|m| self.want.contains(&m.slot) == votes)
                .map(|m| &m.member))
        };
        !status.changing && are(status.voters, true) && are(status.learners, false)
    }

    /// Asks the leader for the members that are wanted.
    fn change(&mut self) {
        if self.changing_since.is_some_and(|since| self.now_ms <= since + CHANGE_MS)
            || self.members_are_right()
        {
            return;
        }
        let Some(leader) = self.leader() else { return };
        let members: Vec<Member> = self.machines.iter().map(|m| m.member.clone()).collect();
        let voters: Vec<Member> = self.want.iter().map(|w| members[*w].clone()).collect();
        let Some(life) = &self.machines[leader].incarnation else { return };
        let (quorum, task_events) = (life.quorum.clone(), self.task_events.clone());
        let all = async move {
            for member in members {
                quorum.add(member).await?;
            }
            quorum.set_voters(voters).await
        };
        life.runtime.spawn(async move {
            // An abandoned change must not continue with its outdated target.
            if let Ok(done) =
                tokio::time::timeout(Duration::from_millis(CHANGE_MS as u64), all).await
            {
                lock(&task_events).push(TaskEvent::Changed(done));
            }
        });
        self.changing_since = Some(self.now_ms);
    }

    // ---- faults ----

    fn go_wrong(&mut self) {
        // A loss that leaves no trace is safe only while the peers answer
        // (docs/guides/recovery.md).
        self.healing.take_if(|(slot, end)| self.machines[*slot].image_at() > *end);
        if self.healing.is_some() || self.damage() {
            return;
        }

        // Scale the per-second probabilities (in thousandths) to the step length.
        let step = self.plan.step_ms.div_ceil(2);
        let mut happens = |rate: u64| self.rng.below(1_000_000) < rate * step;
        let p = &self.plan;
        let (kill, cut, black, crash) =
            (happens(p.kills), happens(p.power_cuts), happens(p.blackouts), happens(p.crashes));
        let (pause, isolate, stick) =
            (happens(p.pauses), happens(p.isolations), happens(p.stuck_disks));
        let (wipe, change, hand_over, heal) =
            (happens(p.wipes), happens(p.changes), happens(p.hand_overs), happens(1_000));
        let (moves, leave) = (happens(p.moves), happens(p.changes));

        let slot = match self.leader() {
            // Leaders have most to lose.
            Some(leader) if self.rng.below(2) == 0 => leader,
            _ => self.rng.below(self.machines.len() as u64) as usize,
        };
        let (now, long) = (self.now_ms, 1 + self.rng.below(1_500) as i64);
        let up = self.machines[slot].incarnation.is_some();

        if heal {
            self.net.cut.clear();
        }
        if isolate {
            self.trace.line(|| format!("{now} isolate {slot}"));
            self.net.isolate(slot, self.machines.len(), &mut self.rng);
        }
        if pause {
            self.machines[slot].paused_until = now + long;
        }
        if stick {
            self.machines[slot].stuck_until = now + long;
        }

        if crash && up {
            let after = self.rng.below(60);
            self.machines[slot].disk.power_off_at(self.machines[slot].disk.changes() + after);
        }
        if hand_over && let Some(life) = &self.machines[slot].incarnation {
            let quorum = life.quorum.clone();
            life.runtime.spawn(async move { drop(quorum.transfer_leadership().await) });
            // And somewhere else somebody is wrong about it.
            self.gone(slot);
        }

        if (kill || cut) && up {
            self.end(slot, cut);
        }
        if black {
            for slot in 0..self.machines.len() {
                self.end(slot, true);
            }
        }

        if (wipe || change || moves || leave)
            && self.members_are_right()
            && self.machines.iter().all(|m| m.runs(now))
        {
            // Of one or two voters none can be spared: what only it had would be gone.
            let spared = self.want.len() > 2 || !self.want.contains(&slot);
            if wipe && spared {
                // One at a time, and the next one when this one votes again under its new number.
                self.end(slot, false);
                self.machines[slot].wipe(&mut self.rng);
                self.trace.line(|| format!("{now} wipe {slot}"));
            } else if moves && spared {
                self.end(slot, false);
                self.machines[slot].move_on();
                self.trace.line(|| format!("{now} move {slot}"));
            } else if leave && spared {
                self.leave(slot);
            } else if change {
                let mut all: Vec<usize> = (0..self.machines.len()).collect();
                all.rotate_left(self.rng.below(self.plan.machines as u64) as usize);
                all.truncate(1 + self.rng.below(self.plan.machines as u64) as usize);
                self.want = all;
                self.trace.line(|| format!("{now} wanted: {:?}", self.want));
            }
        }
    }

    /// Now and then backs up a machine, restores it, or damages a file. Often all others restart,
    /// too.
    fn damage(&mut self) -> bool {
        let due = self.plan.damages > 0
            && self.rng.below(1_000_000) < self.plan.damages * self.plan.step_ms;
        if !due
            || self.want.len() < 3
            || self.changing_since.is_some()
            || !self.members_are_right()
            || !self.machines.iter().all(|m| m.runs(self.now_ms))
        {
            return false;
        }

        let backup = self.backup.take().and_then(|(of, files)| {
            Some((self.machines.iter().position(|m| m.member == of)?, files))
        });
        let slot = backup
            .as_ref()
            .map_or_else(|| self.rng.below(self.machines.len() as u64) as usize, |b| b.0);
        if backup.is_none() && self.rng.below(2) == 0 {
            self.backup = Some((
                self.machines[slot].member.clone(),
                damage::back_up(&self.machines[slot].disk),
            ));
            return false;
        }

        let all = self.rng.below(2) == 0;
        for other in (0..self.machines.len()).filter(|other| all || *other == slot) {
            self.end(other, false);
            self.machines[other].down_until = self.now_ms + self.rng.below(100) as i64;
        }

        let machine = &mut self.machines[slot];
        let what = if backup.is_some() { "restored" } else { "damaged" };
        let files = backup.map_or_else(
            || damage::corrupt(damage::back_up(&machine.disk), &mut self.rng),
            |b| b.1,
        );
        machine.restore(&files);
        self.net.cut.clear();
        self.healing = Some((slot, lock(&self.history).end));
        self.trace.line(|| format!("{} {what} {slot}", self.now_ms));
        true
    }

    /// Has the leader remove a machine from the cluster; it is added again as a learner.
    fn leave(&mut self, slot: usize) {
        let Some(life) = self.leader().and_then(|l| self.machines[l].incarnation.as_ref()) else {
            return;
        };
        let (quorum, task_events, member) =
            (life.quorum.clone(), self.task_events.clone(), self.machines[slot].member.clone());
        life.runtime.spawn(async move {
            if let Ok(done) = tokio::time::timeout(
                Duration::from_millis(CHANGE_MS as u64),
                quorum.remove(&member),
            )
            .await
            {
                lock(&task_events).push(TaskEvent::Changed(done));
            }
        });
        self.want.retain(|w| *w != slot);
        self.changing_since = Some(self.now_ms);
        self.trace.line(|| format!("{} leave {slot}", self.now_ms));
    }

    /// Stops the faults and requires all machines to converge.
    fn settle(&mut self) -> Step {
        self.trace.line(|| format!("{} quiet", self.now_ms));
        self.net.cut.clear();
        (self.plan.lost, self.plan.doubled) = (0, 0);
        for m in &mut self.machines {
            (m.paused_until, m.stuck_until, m.down_until) = (0, 0, 0);
        }
        let until = self.now_ms + QUIET_MS;
        let (mut acknowledged, mut quiet_since) = (lock(&self.history).acknowledged, None);
        while self.now_ms < until {
            self.step()?;
            let history = lock(&self.history);
            if quiet_since.is_none()
                && history.acknowledged > acknowledged
                && self.members_are_right()
            {
                // The quorum accepts proposals again. Stop proposing so that the run ends.
                (quiet_since, self.propose_at) = (Some(self.now_ms), i64::MAX);
            }
            acknowledged = acknowledged.min(history.acknowledged);
            let end = history.end;
            if quiet_since.is_some_and(|q| self.now_ms > q + 500)
                && self.machines.iter().all(|m| m.image_at() == end)
            {
                drop(history);
                return self.compare();
            }
        }
        let at: Vec<i64> = self.machines.iter().map(Machine::image_at).collect();
        let status: Vec<_> = self
            .machines
            .iter()
            .filter_map(|m| Some(m.incarnation.as_ref()?.quorum.status()))
            .collect();
        let end = lock(&self.history).end;
        Err(format!(
            "the voters are not whole again after {QUIET_MS} ms: the log ends at {end}, images at {at:?}; {status:?}"
        ))
    }

    /// The files of all machines hold what was committed.
    fn compare(&mut self) -> Step {
        lock(&self.history).settle();
        for machine in &self.machines {
            let Some(life) = &machine.incarnation else { continue };
            let offsets = life.metadata.offsets().map_err(|e| e.to_string())?;
            let mut at = offsets.log_start;
            while at < offsets.log_end {
                let bytes = life
                    .metadata
                    .read(at, 1 << 20, ReadUpTo::LogEnd, true)
                    .map_err(|e| e.to_string())?
                    .to_bytes();
                for batch in Batches::new(&bytes.map_err(|e| e.to_string())?) {
                    let batch = batch.map_err(|e| e.to_string())?;
                    if batch.base_offset() != at || !lock(&self.history).is(at, batch.bytes()) {
                        return Err(format!(
                            "machine {}: the metadata log has another batch at offset {at}",
                            machine.slot
                        ));
                    }
                    at = batch.last_offset() + 1;
                }
            }
            self.trace
                .line(|| format!("end {}: {offsets:?} {:x}", machine.slot, machine.disk.digest()));
        }
        lock(&self.history).broken.take().map_or(Ok(()), Err)
    }
}
