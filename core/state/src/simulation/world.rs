//! One seed's run: brokers, controller, clients and faults.

use super::network::{CONTROLLER, Key, Message, Network};
use super::node::{HEARTBEAT_MS, Node};
use super::oracle::{Truth, same_visible};
use crate::controller::{BrokerHeartbeat, Controller, DecisionContext, PartitionReassignment};
use crate::image::{
    AlterConfig, AlterOp, AlterResource, CreateTopics, Decision, Election, MetadataEntry,
    MetadataImage, NewTopic, Record, Resource, decode, encode_records,
};
use crate::replica::Replica;
use std::collections::BTreeMap;
use wellhead_base::Code;
use wellhead_base::env::Rng;

const SESSION_MS: i64 = 3_000;
const FAULTS_MS: i64 = 20_000;
const QUIET_MS: i64 = 30_000;

/// The faults enabled for a seed. Whole classes are on or off, so that a seed explores a few in
/// depth.
#[derive(Debug)]
struct Plan {
    power: bool,
    /// A restarted broker often fails again soon.
    flaps: bool,
    kills: bool,
    all_at_once: bool,
    stuck: bool,
    cuts: bool,
    controllers: bool,
    stops: bool,
    moves: bool,
    elections: bool,
    unclean: bool,
    settings: bool,
    disks: bool,
}

pub(super) struct World {
    pub now: i64,
    rng: Rng,
    plan: Plan,
    pub net: Network,
    pub image: MetadataImage,
    pub history: Vec<Record>,
    controller: Option<Controller>,
    /// When the next controller has taken over.
    elected_at: i64,
    pub nodes: BTreeMap<i32, Node>,
    /// The time of a repeated failure.
    doomed: BTreeMap<i32, i64>,
    pub truths: BTreeMap<Key, Truth>,
    /// The leader of each leader epoch.
    pub leaders: BTreeMap<(Key, i32), i32>,
    values: u64,
    pub elections: usize,
    pub torn: usize,
    traced: bool,
    pub trace: Vec<String>,
}

fn code<T>(answer: Result<T, wellhead_base::Error>) -> Result<T, Code> {
    answer.map_err(|e| e.code)
}

impl World {
    pub fn new(seed: u64, traced: bool) -> Self {
        let mut rng = Rng::seeded(seed);
        let mut flip = |of: u64| rng.below(of) == 0;
        let plan = Plan {
            power: flip(2),
            flaps: flip(3),
            kills: flip(2),
            all_at_once: flip(4),
            stuck: flip(3),
            cuts: flip(3),
            controllers: flip(3),
            stops: flip(3),
            moves: flip(2),
            elections: flip(2),
            unclean: flip(8),
            settings: flip(4),
            disks: flip(3),
        };

        let mut net = Network::default();
        (net.lost, net.doubled, net.late) =
            (rng.below(3) * 30, rng.below(3) * 20, [0, 20, 200][rng.below(3) as usize]);
        net.late_asks = if rng.below(3) == 0 { 500 } else { net.late };
        let count = 3 + rng.below(3) as i32;
        let batch = [3, 12][rng.below(2) as usize];
        let nodes: BTreeMap<i32, Node> = (1..=count).map(|id| (id, Node::new(id, batch))).collect();
        let image = nodes[&1].image.clone();

        let mut world = Self {
            now: 0,
            rng,
            plan,
            net,
            controller: Some(Controller::new(0, SESSION_MS, &image)),
            elected_at: 0,
            image,
            history: Vec::new(),
            nodes,
            doomed: BTreeMap::new(),
            truths: BTreeMap::new(),
            leaders: BTreeMap::new(),
            values: 0,
            elections: 0,
            torn: 0,
            traced,
            trace: Vec::new(),
        };
        world.found();
        world
    }

    pub fn note(&mut self, what: impl FnOnce() -> String) {
        if self.traced {
            let line = format!("{:>6} {}", self.now, what());
            self.trace.push(line);
        }
    }

    /// All brokers are there and two topics exist, one of each class.
    fn found(&mut self) {
        for id in 1..=self.nodes.len() as i32 {
            let registration = self.nodes[&id].registration();
            let epoch = self
                .decide(|c, at, image| c.register(at, image, registration))
                .expect("first")
                .expect("registered");
            let beat =
                BrokerHeartbeat { id, epoch, offset: epoch, want_fence: false, want_stop: false };
            self.decide(|c, at, image| c.heartbeat(at, image, beat, &[]))
                .expect("first")
                .expect("active");
            self.nodes.get_mut(&id).expect("made above").epoch = epoch;
        }
        let min = (1 + self.rng.below(2)).to_string();
        let topic = |name: &str, class: &str| NewTopic {
            name: name.into(),
            num_partitions: 2,
            replication_factor: 3,
            assignments: Vec::new(),
            configs: vec![
                ("min.insync.replicas".into(), Some(min.clone())),
                ("wellhead.durability".into(), Some(class.into())),
            ],
        };
        let topics = vec![topic("synced", "fsync"), topic("cached", "page-cache")];
        let mut rng = self.rng.clone();
        let made = self
            .decide(|_, _, image| {
                image.create_topics(&CreateTopics { topics, validate_only: false }, &mut rng)
            })
            .expect("first");
        self.rng = rng;
        assert!(made.iter().all(|t| t.result.is_ok()), "{made:?}");
        let end = self.history.len();
        for node in self.nodes.values_mut() {
            node.read(0, &self.history, end);
        }
    }

    /// One command of the controller: decided, committed, replayed. None without a controller.
    fn decide<R>(
        &mut self,
        command: impl FnOnce(&mut Controller, DecisionContext, &MetadataImage) -> Decision<R>,
    ) -> Option<R> {
        let at = DecisionContext { now_ms: self.now, offset: self.history.len() as i64 };
        let Decision { records, response } = command(self.controller.as_mut()?, at, &self.image);
        for (value, record) in encode_records(&records).iter().zip(records) {
            let Ok(MetadataEntry::Record(read)) = decode(value) else {
                panic!("{record:?} is not read again")
            };
            let offset = self.history.len();
            self.note(|| format!("log {offset}: {read:?}"));
            self.before(&read);
            self.image.replay(&read).unwrap_or_else(|e| panic!("{read:?}: {e}"));
            self.history.push(read);
        }
        Some(response)
    }

    /// An unclean election or page-cache durability accepts the loss of records that the new leader
    /// lacks.
    fn before(&mut self, record: &Record) {
        let Record::PartitionChange(u) = record else { return };
        let Some(leader) = u.leader else { return };
        let Some((p, page_cache)) = self
            .image
            .topic_by_id(u.topic)
            .map(|t| (&t.partitions[u.partition as usize], self.image.rules(t).page_cache))
        else {
            return;
        };
        if leader != p.leader {
            self.elections += 1;
        }
        // A new replica may lead as a reassignment ends: it is in the ISR that the leader proposed.
        let torn = u.recovering.unwrap_or(p.recovering);
        if leader < 0 || !torn || p.isr.contains(&leader) || p.eligible.contains(&leader) {
            return;
        }
        let (key, epoch) = ((u.topic, u.partition), p.leader_epoch + 1);
        let truth = self.truths.entry(key).or_default();
        truth.since = epoch;
        if !page_cache && !self.plan.unclean {
            truth.broken = Some(format!(
                "broker {leader} leads {key:?} though it may lack records, and nobody asked for \
                 that"
            ));
        }
        let held = self.nodes[&leader].parts.get(&key).map_or(&[][..], |part| {
            &part.log.records[..part.log.ends().acknowledged(page_cache) as usize]
        });
        let equal = truth.records.iter().zip(held).take_while(|(a, b)| a == b).count();
        truth.before.push(truth.records.clone());
        truth.records.truncate(equal);
        for part in self.nodes.values_mut().filter_map(|n| n.parts.get_mut(&key)) {
            part.good = part.good.min(equal);
        }
        self.torn += 1;
    }

    pub fn live(&mut self) -> Result<(), String> {
        while self.now < FAULTS_MS {
            self.now += 1 + self.rng.below(20) as i64;
            self.befall();
            self.step()?;
        }
        self.note(|| "quiet".into());
        self.net.cut.clear();
        (self.net.lost, self.net.doubled, self.net.late, self.net.late_asks) = (0, 0, 0, 0);
        self.plan.flaps = false;
        self.plan.unclean = false;
        let before: BTreeMap<Key, usize> =
            self.truths.iter().map(|(k, t)| (*k, t.records.len())).collect();
        for id in 1..=self.nodes.len() as i32 {
            // It gets a new cable, and its broker another start.
            if self.nodes[&id].disk_failed {
                self.end(id, false);
            }
        }
        for node in self.nodes.values_mut() {
            (node.stuck_until, node.full_until, node.back_at, node.batch) =
                (0, 0, node.back_at.min(self.now), 50);
        }
        let end = self.now + QUIET_MS;
        while let Err(why) = self.whole(&before) {
            if self.now > end {
                return Err(format!("not whole {QUIET_MS} ms after the last fault: {why}"));
            }
            self.now += 1 + self.rng.below(20) as i64;
            self.step()?;
        }
        self.same_images()
    }

    fn step(&mut self) -> Result<(), String> {
        if self.controller.is_none() && self.now >= self.elected_at {
            self.controller = Some(Controller::new(self.now, SESSION_MS, &self.image));
        }
        if self.controller.as_ref().is_some_and(|c| c.wake_at() <= self.now) {
            self.decide(|c, at, image| c.on_time(at, image));
        }
        while let Some((from, to, message)) = self.net.arrived(self.now) {
            if to == CONTROLLER {
                self.controller_receives(from, message);
            } else if let Some(node) = self.nodes.get_mut(&to).filter(|n| n.up) {
                if node.stuck_until > self.now {
                    // It waits in the socket.
                    let later = node.stuck_until;
                    self.net.send(&mut self.rng, later, from, to, message);
                    continue;
                }
                // The records visible so far, before the role may change.
                same_visible(node, &mut self.truths)?;
                if let Message::Log { end } = message {
                    node.read(self.now, &self.history, end);
                } else {
                    node.receive(self.now, from, message, &mut self.rng, &mut self.net);
                }
            }
        }
        for node in self.nodes.values_mut() {
            if !node.up && node.back_at <= self.now {
                node.start(&mut self.rng);
                if self.plan.flaps && self.rng.below(2) == 0 {
                    self.doomed.insert(node.id, self.now + 300 + self.rng.below(1_200) as i64);
                }
            }
            if node.up && node.stuck_until <= self.now && self.rng.below(4) > 0 {
                node.turn(self.now, &mut self.rng, &mut self.net);
            }
        }
        self.write();
        self.check()
    }

    fn controller_receives(&mut self, from: i32, message: Message) {
        if let Some(answer) = self.controller_answers(from, message) {
            self.net.send(&mut self.rng, self.now, CONTROLLER, from, answer);
        }
    }

    fn controller_answers(&mut self, from: i32, message: Message) -> Option<Message> {
        match message {
            Message::Register(registration) => {
                let incarnation = registration.incarnation;
                self.decide(|c, at, image| c.register(at, image, registration))
                    .map(|a| Message::Registered { incarnation, answer: code(a) })
            }
            Message::Beat(beat, failed) => {
                let answer = self.decide(|c, at, image| c.heartbeat(at, image, beat, &failed));
                answer.map(|a| Message::Stands { epoch: beat.epoch, answer: code(a) })
            }
            Message::Place { epoch, placed } => {
                self.decide(|c, _, image| c.assign_directories(image, (from, epoch), &placed));
                None
            }
            Message::ReadLog { applied } => {
                let end = self.history.len();
                (self.controller.is_some() && end > applied).then_some(Message::Log { end })
            }

            Message::Alter { epoch, ask } => {
                let (key, partition_epoch) = ((ask.topic, ask.partition), ask.partition_epoch);
                let members = ask.isr.clone();
                let answer =
                    self.decide(|c, _, image| c.alter_partitions(image, (from, epoch), &[ask]));
                let one = |a: Result<Vec<_>, _>| a.and_then(|mut all| all.remove(0)).map(drop);
                let answer = code(one(answer?));

                // The leader's state for a broker is valid only for that incarnation.
                let other = |(b, epoch): &&(i32, i64)| {
                    *epoch != -1 && self.image.node(*b).is_none_or(|n| n.epoch != *epoch)
                };
                if let (Ok(()), Some((b, epoch))) = (&answer, members.iter().find(other)) {
                    let why = format!(
                        "broker {b} is in the ISR of {key:?} for what it held in an earlier life, \
                         {epoch}"
                    );
                    self.truths.entry(key).or_default().broken = Some(why);
                }
                Some(Message::Altered { key, partition_epoch, answer })
            }
            _ => None,
        }
    }

    /// Clients write to any broker that claims leadership.
    fn write(&mut self) {
        for node in self.nodes.values_mut().filter(|n| n.up && n.stuck_until <= self.now) {
            let (disk_failed, full) = (node.disk_failed, self.now < node.full_until);
            for (key, part) in &mut node.parts {
                let Replica::Leader(leader) = &mut part.replica else { continue };
                if disk_failed && key.1 % 2 == 1 || full {
                    continue;
                }
                // acks=1 ignores the size of the ISR.
                let takes = leader.writable().is_ok() || self.rng.below(4) == 0;
                if takes && self.rng.below(6) == 0 {
                    self.values += 1;
                    part.log.append(leader.epoch(), self.values);
                    leader.on_log_advanced(part.log.ends());
                }
            }
        }
    }

    fn any_node(&mut self) -> i32 {
        1 + self.rng.below(self.nodes.len() as u64) as i32
    }

    fn any_partition(&mut self) -> (String, i32) {
        (["synced", "cached"][self.rng.below(2) as usize].to_owned(), self.rng.below(2) as i32)
    }

    /// Random faults and operator requests.
    fn befall(&mut self) {
        let mut happens = |on: bool, of: u64| self.rng.below(of) == 0 && on;
        let plan = &self.plan;
        let (power, kill) = (happens(plan.power, 250), happens(plan.kills, 250));
        let everyone = happens(plan.all_at_once, 1_000);
        let (stuck, cut, heal) =
            (happens(plan.stuck, 300), happens(plan.cuts, 100), happens(true, 100));
        let (controller, stop) = (happens(plan.controllers, 400), happens(plan.stops, 300));
        let (moves, elections, unclean) =
            (happens(plan.moves, 80), happens(plan.elections, 100), happens(plan.unclean, 150));
        let settings = happens(plan.settings, 150);
        let (disk, full) = (happens(plan.disks, 300), happens(plan.disks, 300));

        let id = self.any_node();
        if power || kill {
            self.end(id, power);
        }
        if let Some(id) = self.doomed.iter().find(|(_, at)| **at <= self.now).map(|(id, _)| *id) {
            self.doomed.remove(&id);
            self.end(id, self.plan.power);
        }
        if everyone {
            for id in 1..=self.nodes.len() as i32 {
                self.end(id, true);
            }
        }

        if disk && let Some(node) = self.nodes.get_mut(&id).filter(|n| n.up && n.has_two_disks()) {
            node.disk_failed = true;
            self.note(|| format!("a disk of broker {id} fails"));
        }
        let now = self.now;
        if full {
            let ms = self.rng.below(6_000) as i64;
            self.note(|| format!("the disks of broker {id} are full for {ms} ms"));
            self.nodes.get_mut(&id).expect("one of them").full_until = now + ms;
        }
        if stuck {
            let ms = self.rng.below(6_000) as i64;
            self.note(|| format!("broker {id} is stuck for {ms} ms"));
            self.nodes.get_mut(&id).expect("one of them").stuck_until = now + ms;
        }

        if cut {
            let other = if self.rng.below(2) == 0 { CONTROLLER } else { self.any_node() };
            let way = if self.rng.below(2) == 0 { (id, other) } else { (other, id) };
            self.note(|| format!("nothing gets from {} to {}", way.0, way.1));
            self.net.cut.insert(way);
        }
        if heal {
            self.net.cut.pop_first();
        }

        if controller {
            self.note(|| "the controller is gone".into());
            self.controller = None;
            self.elected_at = now + self.rng.below(1_500) as i64;
        }
        if stop {
            self.note(|| format!("broker {id} is asked to stop"));
            self.nodes.get_mut(&id).expect("one of them").wants_stop = true;
        }

        if moves {
            self.reassign();
        }
        if elections || unclean {
            let asked = [self.any_partition()];
            let election = if unclean { Election::Unclean } else { Election::Preferred };
            self.decide(|c, _, image| c.elect(image, &asked, election));
        }
        if settings {
            self.alter_min_isr();
        }
    }

    fn end(&mut self, id: i32, power: bool) {
        let longest = if self.rng.below(2) == 0 { 300 } else { 6_000 };
        let back_at = self.now + 50 + self.rng.below(longest) as i64;
        let noticed = self.rng.below(2) == 0;
        let node = self.nodes.get_mut(&id).expect("one of them");
        if !node.up {
            return;
        }
        let epoch = node.epoch;
        let registered = self.image.node(id).map_or(-1, |b| b.epoch);
        node.stop(&mut self.rng, power, registered, back_at);
        self.note(|| {
            format!("broker {id} ends, {}", if power { "without power" } else { "killed" })
        });
        if noticed {
            self.decide(|c, _, image| c.on_broker_exit(image, id, epoch));
        }
    }

    fn reassign(&mut self) {
        let (topic, partition) = self.any_partition();
        let mut all: Vec<i32> = self.nodes.keys().copied().collect();
        let count = 1 + self.rng.below(3) as usize;
        let mut replicas = Vec::new();
        while replicas.len() < count {
            replicas.push(all.swap_remove(self.rng.below(all.len() as u64) as usize));
        }
        let replicas = (self.rng.below(4) > 0).then_some(replicas);
        let moves = [PartitionReassignment { topic, partition, replicas }];
        self.decide(|c, _, image| c.reassign(image, &moves, false));
    }

    fn alter_min_isr(&mut self) {
        let (topic, _) = self.any_partition();
        let value = Some((1 + self.rng.below(3)).to_string());
        let change = AlterConfig { name: "min.insync.replicas".into(), op: AlterOp::Set, value };
        let asked = [AlterResource { resource: Resource::Topic(topic), configs: vec![change] }];
        self.decide(|_, _, image| image.incremental_alter_configs(&asked, false));
    }
}

const _: () = assert!(HEARTBEAT_MS * 4 < SESSION_MS);
