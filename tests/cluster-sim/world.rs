//! The main loop of one seed: machines, network, clients, fault injection and the checks after each
//! step.

mod disk_faults;
mod event_store;
mod months;
mod scenarios;
mod tier;
mod twins;

use crate::admin::{Admin, TOPICS};
use crate::connection::ClientConnection;
use crate::history::{Part, Sent, read};
use crate::machine::{Machine, WALL_MS};
use crate::net::{Dialing, Net, host, refused};
use crate::offsets::Offsets;
use crate::plan::Plan;
use crate::producer::Producer;
use crate::reader::Reader;
use crate::seeds::{Marks, lock};
use crate::tier::Tier;
use crate::trace::Trace;
use crate::transactions::Workload;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use wellhead_base::env::Rng;
use wellhead_log::ReadUpTo;
use wellhead_net::Address;
use wellhead_record::Batches;
use wellhead_state::image::{METADATA_TOPIC, MetadataImage, Record};
use wellhead_state::replica::ReplicaFetch;

/// The quorum's own log.
const QUORUM_TOPIC: &str = "__cluster_quorum";
/// Until three nodes are one cluster with its topics.
const BEGIN_MS: i64 = 30_000;
/// The cluster must recover within this time after the faults stop.
const QUIET_MS: i64 = 30_000;
/// Longer than any node trusts stale state.
const CALM_MS: i64 = 4_000;
/// How much of a log is looked at in one step.
const LOOK_BYTES: usize = 64 * 1024;

pub struct World {
    pub plan: Plan,
    pub trace: Trace,
    pub marks: Marks,
    pub machines: Vec<Machine>,
    pub now_ms: i64,
    pub rng: Rng,
    pub parts: Vec<Part>,
    pub sent: Vec<Sent>,
    seed: u64,
    net: Net,
    dialings: Arc<Mutex<Vec<Dialing>>>,
    lives: u64,
    cluster: Option<String>,
    producer_ids: BTreeSet<i64>,
    /// How far each machine's logs have been checked.
    looked: Vec<Vec<i64>>,
    /// Each machine's log end offsets and its view of the leaders.
    ends: Vec<Vec<(i64, bool)>>,
    /// When a node was last isolated or paused.
    disturbed_at: i64,
    disk_faults: disk_faults::DiskFaults,
    transactions: Option<Workload>,
    tier: Option<Tier>,
    /// That of a tiered event store.
    store_bucket: Option<crate::tier::bucket::Bucket>,
}

pub type Step<T = ()> = Result<T, String>;

impl World {
    pub fn new(seed: u64, plan: Plan, trace: Trace) -> Self {
        let machines: Vec<Machine> = (0..plan.nodes).map(Machine::new).collect();
        if let Some(mac) = plan.mac {
            machines[mac].disk.ignore_case();
            machines[mac].disk.set_drive_cache(wellhead_log::sim::DriveCache::Flushable);
        }
        let parts: Vec<Part> =
            TOPICS.iter().flat_map(|(name, n, _)| (0..*n).map(|i| Part::new(name, i))).collect();
        Self {
            trace,
            marks: Marks::new(),
            looked: vec![vec![0; parts.len()]; machines.len()],
            ends: vec![vec![(0, false); parts.len()]; machines.len()],
            machines,
            now_ms: 0,
            rng: Rng::seeded(seed),
            parts,
            sent: Vec::new(),
            seed,
            net: Net::default(),
            dialings: Arc::default(),
            lives: 0,
            cluster: None,
            producer_ids: BTreeSet::new(),
            disturbed_at: 0,
            disk_faults: disk_faults::DiskFaults::new(seed as usize % plan.nodes),
            transactions: None,
            tier: None,
            store_bucket: None,
            plan,
        }
    }

    pub fn wall_ms(&self) -> i64 {
        WALL_MS + self.now_ms
    }
    pub fn mark(&mut self, what: &'static str) {
        *self.marks.entry(what).or_default() += 1;
    }

    /// Forms a cluster, injects faults, then lets it recover.
    pub fn run(&mut self) -> Step {
        for m in &self.machines {
            m.trust()?;
        }
        let (mut admin, mut offsets) = (Admin::default(), Offsets::new());
        if let Some(options) = self.plan.tier.clone() {
            self.prepare_tier(options);
        }
        self.prepare_store_bucket();
        self.begin(&mut admin)?;

        if self.tier.is_some() {
            return self.run_tier(&mut admin);
        }
        if self.plan.months {
            return self.run_months();
        }
        if self.plan.event_store {
            return self.run_event_store(&mut admin);
        }

        let options = self.plan.transactions.clone();
        self.transactions = options.map(|o| Workload::new(self.seed, self.plan.nodes, o));
        self.run_until("the transactional topics", |w| {
            w.transactions.iter().all(Workload::is_ready)
        })?;

        let count = self.plan.producers;
        let mut producers: Vec<Producer> =
            (0..count).map(|n| Producer::new(n, n % self.parts.len())).collect();
        let mut readers: Vec<Reader> = (0..self.parts.len()).map(Reader::new).collect();
        let until = self.now_ms + self.plan.faults_ms;
        while self.now_ms < until {
            self.step()?;
            self.clients(&mut producers, &mut readers, &mut offsets, false)?;
            if self.damage_disks() {
                self.go_wrong(&mut admin)?;
            }
        }

        self.settle(&mut producers, &mut readers, &mut offsets)?;
        if self.plan.one_way {
            self.firewall_one_node()?;
            self.settle(&mut producers, &mut readers, &mut offsets)?;
        }
        if let Some(mac) = self.plan.mac {
            self.create_twins(mac)?;
            self.settle(&mut producers, &mut readers, &mut offsets)?;
        }
        Ok(())
    }

    /// The first node, then the others, which join it; then the topics.
    fn begin(&mut self, admin: &mut Admin) -> Step {
        self.start(0)?;
        while self.machines[0].node().is_none() {
            self.step()?;
        }
        if self.plan.troubled_join {
            self.prepare_troubled_join()?;
        }
        self.cluster = self.machines[0].node().map(|n| n.dirs.cluster_id().to_owned());
        for slot in 1..self.machines.len() {
            self.start(slot)?;
        }
        if self.plan.troubled_join {
            self.finish_troubled_join()?;
        }
        let count = self.machines.len();
        while self.now_ms < BEGIN_MS {
            self.step()?;
            let all = self.machines.iter().all(|m| {
                m.node().is_some_and(|n| {
                    n.metadata.image().nodes().filter(|b| b.active()).count() == count
                })
            });
            if self.tier.is_some() && (all || count == 1) {
                return Ok(());
            } else if all {
                admin.create(self)?;
                if admin.ready() {
                    self.trace.line(|| format!("{} the cluster is there", self.now_ms));
                    return Ok(());
                }
            }
        }
        Err(format!("no cluster after {BEGIN_MS} ms: {}", self.standing()))
    }

    fn clients(
        &mut self,
        producers: &mut [Producer],
        readers: &mut [Reader],
        offsets: &mut Offsets,
        quiet: bool,
    ) -> Step {
        producers.iter_mut().try_for_each(|p| p.turn(self, quiet))?;
        readers.iter_mut().try_for_each(|r| r.turn(self))?;
        offsets.turn(self)
    }

    // ---- machines ----

    fn start(&mut self, slot: usize) -> Step {
        self.apply_disk_fault(slot)?;
        if let Some(workload) = &self.transactions {
            workload.damage_indexes(&self.machines[slot].disk);
        }
        self.lives += 1;
        self.net.reset(slot);
        self.looked[slot].fill(0);
        let cluster = self.cluster.clone();
        let machine = &mut self.machines[slot];
        let started = machine.start(
            self.seed,
            self.lives,
            cluster.as_deref(),
            &self.plan,
            &self.dialings,
            &mut self.rng,
        );
        self.trace.line(|| format!("{} start {slot}: {started:?}", self.now_ms));
        match started {
            Err(_) if machine.disk.is_off() => {
                // It stopped again while it came up.
                self.end(slot, true);
                Ok(())
            }
            other => other.map_err(|e| format!("machine {slot} does not start: {e}")),
        }
    }

    fn end(&mut self, slot: usize, power: bool) {
        let seed = power.then(|| self.rng.next_u64());
        if power {
            self.net.silence(slot);
        }
        let machine = &mut self.machines[slot];
        machine.end(seed);
        machine.down_until = self.now_ms + 1 + self.rng.below(1_500) as i64;
        self.trace.line(|| format!("{} end {slot}, power {power}", self.now_ms));
    }

    /// Starts nodes that are due and stops failed ones.
    fn look_after(&mut self, slot: usize) -> Step {
        let machine = &self.machines[slot];
        if machine.alive() && machine.disk.is_off() {
            self.mark("crashes in the middle of a write");
            self.end(slot, true);
        } else if let Some(why) = machine.node().and_then(|n| n.failure().borrow().clone()) {
            // Its service manager starts it again.
            self.trace.line(|| format!("{} machine {slot} exits: {why}", self.now_ms));
            self.mark("nodes that exit by themselves");
            self.end(slot, false);
        } else if let Some(ended) = machine.ended() {
            self.trace.line(|| format!("{} machine {slot} has stopped: {ended:?}", self.now_ms));
            self.mark("orderly ends");
            self.end(slot, false);
            // A stop reports damage that is not repaired yet.
            let damage = |e: &String| self.disk_faults.has_hit(slot) && e.contains("is damaged");
            if !ended.as_ref().is_err_and(damage) {
                ended.map_err(|e| format!("machine {slot} does not stop in order: {e}"))?;
            }
        } else if !machine.alive() && self.cluster.is_some() && self.now_ms >= machine.down_until {
            self.start(slot)?;
        }
        Ok(())
    }

    pub fn step(&mut self) -> Step {
        let ms = 1 + self.rng.below(self.plan.step_ms) as i64;
        self.now_ms += ms;
        let count = self.machines.len();
        let turn = self.rng.below(count as u64) as usize;
        for slot in (0..count).map(|i| (i + turn) % count) {
            let stepped = self.machines[slot].step(ms, self.now_ms);
            if !self.machines[slot].disk.is_off() {
                stepped.map_err(|e| format!("machine {slot} does not come up: {e}"))?;
            }
        }
        let dialings = std::mem::take(&mut *lock(&self.dialings));
        dialings.into_iter().for_each(|d| self.dialed(d));
        self.net.carry(self.now_ms, &self.plan, &mut self.rng, &mut self.trace);
        self.step_tier()?;
        if let Some(bucket) = &mut self.store_bucket {
            bucket.step(self.now_ms, &mut |_, _| Ok(()))?;
        }
        self.step_transactions()?;
        for slot in 0..count {
            self.look_after(slot)?;
            self.look(slot)?;
        }
        Ok(())
    }

    fn step_transactions(&mut self) -> Step {
        let Some(workload) = &mut self.transactions else { return Ok(()) };
        let hosts = self.machines.iter().map(|m| m.host(self.disk_faults.has_hit(m.slot)));
        let events = workload.step(self.now_ms, &hosts.collect::<Vec<_>>())?;
        events.lines.into_iter().for_each(|line| self.trace.line(|| line));
        events.marks.into_iter().for_each(|mark| self.mark(mark));
        Ok(())
    }

    fn dialed(&mut self, Dialing { from, to, answer }: Dialing) {
        let slot = match &to {
            Address::Embedded(_) => Some(from),
            Address::Tcp { host: name, .. } | Address::Tls { host: name, .. } => {
                (0..self.machines.len()).find(|s| host(*s) == *name)
            }
        };
        let Some(slot) =
            slot.filter(|s| *s == from || self.net.open(from, *s) && self.net.open(*s, from))
        else {
            return;
        };
        let machine = &self.machines[slot];
        if !machine.alive() && machine.dark {
            return;
        }
        let end = machine.connect().map(|server| self.net.connect(from, slot, server));
        let _ = answer.send(end.ok_or_else(refused));
    }

    // ---- what clients find ----

    pub fn line(&self, slot: usize) -> Option<ClientConnection> {
        self.machines[slot].connect().map(|end| ClientConnection::new(slot, end))
    }
    /// A connection with the leader of a partition, as one of the nodes knows it, or with any node.
    pub fn line_to_leader(&mut self, part: usize) -> Option<ClientConnection> {
        let count = self.machines.len();
        let asked = self.rng.below(count as u64) as usize;
        let any = self.rng.below(10) == 0;
        let part = &self.parts[part];
        let known = |n: &Arc<wellhead_broker::Node>| {
            n.metadata.image().partition(&part.topic, part.index).map(|p| p.leader)
        };
        let leader =
            self.machines[asked].node().and_then(known).and_then(|id| usize::try_from(id - 1).ok());
        self.line(leader.filter(|l| *l < count && !any).unwrap_or(asked))
    }
    pub fn new_producer(&mut self, id: i64) -> Step<i64> {
        if self.producer_ids.insert(id) {
            Ok(id)
        } else {
            Err(format!("producer id {id} was given out twice"))
        }
    }
    /// Whether no node was isolated or paused recently.
    pub fn calm(&self) -> bool {
        self.now_ms > self.disturbed_at + CALM_MS
    }

    // ---- faults ----

    fn go_wrong(&mut self, admin: &mut Admin) -> Step {
        // Scale the per-second probabilities (in thousandths) to the step length.
        let step = self.plan.step_ms.div_ceil(2);
        let mut happens = |rate: u64| self.rng.below(1_000_000) < rate * step;
        let p = &self.plan;
        let (kill, cut, black, crash) =
            (happens(p.kills), happens(p.power_cuts), happens(p.blackouts), happens(p.crashes));
        let (pause, isolate, stick, stop) =
            (happens(p.pauses), happens(p.isolations), happens(p.stuck_disks), happens(p.stops));
        let (moves, jump, heal) = (happens(p.moves), happens(p.jumps), happens(700));

        let count = self.machines.len();
        let slot = self.rng.below(count as u64) as usize;
        let (now, long) = (self.now_ms, 1 + self.rng.below(2_000) as i64);
        if heal && !self.net.cut.is_empty() {
            self.net.cut.clear();
            self.trace.line(|| format!("{now} all links work"));
        }
        if !self.net.cut.is_empty()
            || self.machines.iter().any(|m| now < m.paused_until || now < m.stuck_until)
        {
            self.disturbed_at = now;
        }

        if isolate {
            self.mark("cuts");
            let other = self.rng.below(count as u64) as usize;
            if other == slot {
                self.net.isolate(slot, count, &mut self.rng);
            } else {
                self.net.part(slot, other);
            }
            self.trace.line(|| format!("{now} cut {slot}, {other}"));
        }

        if pause && self.machines[slot].alive() {
            self.mark("pauses");
            self.machines[slot].paused_until = now + long;
            self.trace.line(|| format!("{now} pause {slot} for {long}"));
        }
        if stick {
            self.mark("stuck disks");
            self.machines[slot].stuck_until = now + long;
            self.trace.line(|| format!("{now} the disk of {slot} is stuck for {long}"));
        }

        if jump {
            let by = self.rng.below(3_600_000) as i64 - 1_800_000;
            self.machines[slot].jump(by);
        }
        if crash && self.machines[slot].alive() {
            let after = self.rng.below(60);
            self.machines[slot].disk.power_off_at(self.machines[slot].disk.changes() + after);
        }
        if stop && self.machines[slot].runs(now) {
            self.trace.line(|| format!("{now} stop {slot}"));
            self.machines[slot].stop();
        }
        if moves {
            admin.disturb(self)?;
        }

        if (kill || cut) && self.machines[slot].alive() {
            self.mark(if cut { "power cuts" } else { "kills" });
            self.end(slot, cut);
        }
        if black {
            self.mark("blackouts");
            (0..count).for_each(|slot| self.end(slot, true));
        }
        Ok(())
    }

    fn end_faults(&mut self) {
        self.net.cut.clear();
        for m in &mut self.machines {
            (m.paused_until, m.stuck_until, m.down_until) = (0, 0, 0);
        }
    }

    // ---- checks ----

    /// Checks that nodes agree on visible records, and that each epoch has one leader.
    fn look(&mut self, slot: usize) -> Step {
        let Some(node) = self.machines[slot].node().cloned() else { return Ok(()) };
        for (i, part) in self.parts.iter_mut().enumerate() {
            let topic = node.metadata.image().topic(&part.topic).map(|t| t.id);
            let Some(held) = topic.and_then(|t| node.partitions.get(t, part.index)) else {
                self.looked[slot][i] = 0;
                continue;
            };

            let standing = held.leader_state();
            if standing.is_leader() {
                part.leads(standing.leader_epoch(), slot)?;
                let image = node.metadata.image();
                // What a leader shows is synced on its whole ISR, unless a disk has lost it since.
                let unsynced = |id: &&i32| {
                    let other = **id as usize - 1;
                    let node =
                        self.machines[other].node().filter(|_| !self.disk_faults.has_hit(other));
                    let replica = node.and_then(|n| n.partitions.get(topic?, part.index));
                    let replica = replica.filter(|r| r.leader_epoch() == standing.leader_epoch());
                    replica
                        .and_then(|r| r.log.ends().ok())
                        .is_some_and(|e| e.durable < held.log.high_watermark())
                };
                let state =
                    image.partition(&part.topic, part.index).filter(|_| !self.plan.page_cache);
                if let Some(id) = state.and_then(|p| p.isr.iter().find(unsynced)) {
                    return Err(format!(
                        "{}: node {id} has not synced what is visible",
                        part.name()
                    ));
                }

                let alone =
                    image.partition(&part.topic, part.index).is_some_and(|p| p.isr.len() < 2);
                if part.topic == TOPICS[0].0 && alone && standing.has_min_isr() {
                    return Err(format!(
                        "{}: acks=all works below min.insync.replicas",
                        part.name()
                    ));
                }
            }

            let ends = held.log.ends();
            // A real follower's fetch rarely arrives at such a moment.
            let fetch = ReplicaFetch {
                from: 0,
                broker_epoch: 0,
                leader_epoch: 0,
                offset: 0,
                last_epoch: 0,
                log_start: 0,
            };
            if ends.is_err() && held.on_follower_fetch(self.now_ms, &fetch).is_ok() {
                return Err(format!("{}: an unusable log responds to a follower", part.name()));
            }

            let now = (ends.map_or(0, |e| e.appended), standing.is_leader());
            let before = std::mem::replace(&mut self.ends[slot][i], now);
            if now.0 < before.0 || now.1 != before.1 {
                let (at, name, epoch) = (self.now_ms, part.name(), standing.leader_epoch());
                self.trace.line(|| {
                    format!(
                        "{at} machine {slot} has {name} to {} (was {}), leads {} in {epoch}",
                        now.0, before.0, now.1
                    )
                });
            }

            // What a repair fetches again is checked again.
            let at = self.looked[slot][i].min(now.0);
            self.looked[slot][i] = at;
            if held.log.high_watermark() <= at {
                continue;
            }
            let Ok(slice) = held.log.read(at, LOOK_BYTES, ReadUpTo::HighWatermark, true) else {
                continue;
            };
            let Ok(bytes) = slice.to_bytes() else { continue };
            let (records, next) =
                read(&bytes).map_err(|e| format!("{} on machine {slot}: {e}", part.name()))?;

            if next.is_some_and(|next| next - at > records.len() as i64) {
                return Err(format!("{} has a hole after {at} on machine {slot}", part.name()));
            }
            for (offset, id) in records {
                part.observe(&format!("machine {slot}"), offset, id)?;
            }
            self.looked[slot][i] = next.unwrap_or(at).max(at);
        }
        Ok(())
    }

    /// Stops the faults and requires full recovery.
    fn settle(
        &mut self,
        producers: &mut [Producer],
        readers: &mut [Reader],
        offsets: &mut Offsets,
    ) -> Step {
        self.trace.line(|| format!("{} quiet", self.now_ms));
        self.end_faults();
        self.transactions.iter().for_each(Workload::drain);
        self.plan.stalls = 0;

        let until = self.now_ms + QUIET_MS;
        let before: Vec<u64> = producers.iter().map(|p| p.acknowledged).collect();
        let mut quiet = false;
        while self.now_ms < until {
            self.step()?;
            self.clients(producers, readers, offsets, quiet)?;
            // All partitions accept writes again. Stop generating records so that the run ends.
            quiet = quiet || producers.iter().zip(&before).all(|(p, b)| p.acknowledged > *b);
            if quiet
                && producers.iter().all(Producer::idle)
                && self.transactions.iter().all(|workload| workload.pending().is_none())
                && self.whole()
                && readers.iter().zip(&self.parts).all(|(r, p)| r.position == p.seen())
            {
                let epochs: usize = self.parts.iter().map(Part::epochs).sum();
                *self.marks.entry("leader epochs").or_default() += epochs as u64;
                let now = self.now_ms;
                self.trace.line(|| format!("{now} whole"));
                self.transactions.take().map_or(Ok(()), |workload| workload.check())?;
                return self.parts.iter().try_for_each(|p| p.complete(&self.sent));
            }
        }

        if let Some(what) = self.transactions.as_ref().and_then(Workload::pending) {
            return Err(format!("T-LIVE still waiting for {what}: {}", self.standing()));
        }
        let open: Vec<usize> =
            producers.iter().enumerate().filter(|(_, p)| !p.idle()).map(|(i, _)| i).collect();
        Err(format!(
            "not whole again after {QUIET_MS} ms, quiet {quiet}, producers {open:?} wait: {}",
            self.standing()
        ))
    }

    /// All nodes are active, all replicas are in sync and identical, and metadata images match.
    fn whole(&self) -> bool {
        let nodes: Vec<_> = self.machines.iter().filter_map(Machine::node).collect();
        if nodes.len() < self.machines.len() {
            return false;
        }

        let first = nodes[0].metadata.image();
        let in_sync = |p: &wellhead_state::image::Partition| {
            p.leader >= 0 && p.isr.len() == p.replicas.len() && p.adding.is_empty()
        };
        let healthy = |i: &MetadataImage| {
            i.nodes().all(|b| b.active()) && i.topics().all(|t| t.partitions.iter().all(in_sync))
        };

        // Whose ids of producers these are is noted as each node's own.
        let content = |i: &MetadataImage| {
            (
                i.next_producer_id(),
                i.snapshot()
                    .into_iter()
                    .filter(|r| !matches!(r, Record::ProducerIds { .. }))
                    .collect::<Vec<_>>(),
            )
        };
        let same = |n: &Arc<wellhead_broker::Node>| {
            n.metadata.applied() == nodes[0].metadata.applied()
                && content(&n.metadata.image()) == content(&first)
        };

        let equal = |part: &Part| {
            let held = nodes
                .iter()
                .filter_map(|n| n.partitions.get(first.topic(&part.topic)?.id, part.index));
            let mut held = held.filter(|h| {
                !h.log
                    .offsets()
                    .is_ok_and(|o| o.high_watermark == o.log_end && o.log_end == part.seen())
            });
            held.next().is_none()
        };

        // Nothing is left of a topic that is gone, nor of a replica that has moved.
        let tidy = |n: &Arc<wellhead_broker::Node>| {
            let here = |(topic, index): (String, i32)| {
                topic == METADATA_TOPIC
                    || topic == QUORUM_TOPIC
                    || first
                        .partition(&topic, index)
                        .is_some_and(|p| p.replicas.contains(&n.node_id()))
            };
            n.dirs.partitions_on_disk().into_iter().all(here)
        };

        // Each replica was read to its end, so that none is damaged or missing.
        let verified = |(i, part): (usize, &Part)| {
            let read = |id: &i32| self.looked[*id as usize - 1][i] == part.seen();
            first.partition(&part.topic, part.index).is_some_and(|p| p.replicas.iter().all(read))
        };

        healthy(&first)
            && self.parts.iter().enumerate().all(verified)
            && nodes[1..].iter().all(|n| same(n))
            && self.parts.iter().all(equal)
            && nodes.iter().all(|n| tidy(n))
    }

    /// Prints the batches of all replicas, for debugging a seed.
    pub fn show_logs(&self) {
        println!("{}", self.standing().replace(" | ", "\n"));
        for (m, part) in self.machines.iter().flat_map(|m| self.parts.iter().map(move |p| (m, p))) {
            let Some(node) = m.any_node() else { continue };
            let id = node.metadata.image().topic(&part.topic).map(|t| t.id);
            let Some(held) = id.and_then(|t| node.partitions.get(t, part.index)) else { continue };
            println!("{} on machine {}: {:?}", part.name(), m.slot, held.log.offsets());
            let mut at = held.log.log_start_offset();
            while let Ok(slice) = held.log.read(at, LOOK_BYTES, ReadUpTo::LogEnd, true) {
                let bytes = slice.to_bytes().unwrap_or_default();
                let Ok((records, Some(next))) = read(&bytes) else { break };
                for b in Batches::new(&bytes).map_while(Result::ok) {
                    let ids: Vec<u64> = records
                        .iter()
                        .filter(|(o, _)| (b.base_offset()..=b.last_offset()).contains(o))
                        .map(|r| r.1)
                        .collect();
                    println!(
                        "  {} epoch {}, producer {} from {}: {ids:?}",
                        b.base_offset(),
                        b.leader_epoch(),
                        b.producer_id(),
                        b.base_sequence()
                    );
                }
                at = next;
            }
        }
    }

    /// Describes the cluster state for a failure report.
    fn standing(&self) -> String {
        let of = |m: &Machine| {
            let Some(n) = m.any_node() else { return format!("{}: down", m.slot) };
            let image = n.metadata.image();
            let brokers: Vec<i32> = image.nodes().filter(|b| b.active()).map(|b| b.id).collect();
            let parts = self.parts.iter().filter_map(|p| {
                let found = image.partition(&p.topic, p.index)?;
                let held = n
                    .partitions
                    .get(image.topic(&p.topic)?.id, p.index)
                    .and_then(|h| h.log.offsets().ok());
                let ends = held.map(|o| (o.high_watermark, o.log_end));
                Some(format!(
                    "{} {}@{} isr {:?} of {:?} at {ends:?}",
                    p.name(),
                    found.leader,
                    found.leader_epoch,
                    found.isr,
                    found.replicas
                ))
            });
            let parts: Vec<String> = parts.collect();
            let leads = n.cluster().is_some_and(|c| c.is_controller());
            format!(
                "{}: up {}, leads {leads}, applied {}, active {brokers:?}, {}",
                m.slot,
                m.node().is_some(),
                n.metadata.applied(),
                parts.join("; ")
            )
        };
        self.machines.iter().map(of).collect::<Vec<_>>().join(" | ")
    }
}
