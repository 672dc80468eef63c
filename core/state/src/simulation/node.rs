//! A model broker: the replica machines over logs in memory, with a disk that keeps what was
//! synced.

use super::network::{CONTROLLER, Key, Message, Network};
use crate::controller::{AlterPartition, BrokerHeartbeat, BrokerRegistration, DirAssignment};
use crate::image::{
    FeatureRange, GroupDefaults, ImageSettings, METADATA_VERSION, MetadataImage, Record,
};
use crate::replica::{EpochEnd, FollowerStep, LogMatch, Replica, ReplicaEnds, ReplicaFetch};
use std::collections::BTreeMap;
use wellhead_base::env::Rng;
use wellhead_base::{Code, TopicId};

pub(super) const HEARTBEAT_MS: i64 = 500;
const LAG_MS: i64 = 1_500;

/// A partition's log: epoch and value of each record.
#[derive(Debug, Default)]
pub(super) struct Log {
    pub records: Vec<(i32, u64)>,
    /// Where each epoch began.
    epochs: Vec<(i32, i64)>,
    pub durable: i64,
}

impl Log {
    pub fn end(&self) -> i64 {
        self.records.len() as i64
    }
    pub fn ends(&self) -> ReplicaEnds {
        ReplicaEnds { appended: self.end(), durable: self.durable, unsynced_transaction: None }
    }
    pub fn begin_epoch(&mut self, epoch: i32) {
        if self.epochs.last().is_none_or(|(e, _)| *e < epoch) {
            let end = self.end();
            self.epochs.retain(|(_, start)| *start < end);
            self.epochs.push((epoch, end));
        }
    }
    pub fn append(&mut self, epoch: i32, value: u64) {
        self.begin_epoch(epoch);
        self.records.push((epoch, value));
    }
    pub fn cut(&mut self, end: i64) {
        self.records.truncate(end as usize);
        self.epochs.retain(|(_, start)| *start < end);
        self.durable = self.durable.min(end);
    }
    /// As the real log answers.
    pub fn end_of(&self, epoch: i32) -> EpochEnd {
        if self.epochs.last().is_some_and(|(e, _)| *e == epoch) {
            return EpochEnd { epoch, end: self.end() };
        }
        let above = self.epochs.partition_point(|(e, _)| *e <= epoch);
        match self.epochs.get(above) {
            None => EpochEnd { epoch: -1, end: -1 },
            Some(&(_, end)) => {
                EpochEnd { epoch: above.checked_sub(1).map_or(epoch, |i| self.epochs[i].0), end }
            }
        }
    }
}

#[derive(Debug)]
pub(super) struct Part {
    pub log: Log,
    pub replica: Replica,
    /// The fetch that waits for its answer.
    asked: Option<(u64, i64)>,
    /// The last checkpointed watermark.
    saved: i64,
    /// Up to here the log was compared with what was visible.
    pub good: usize,
    page_cache: bool,
}

#[derive(Debug)]
pub(super) struct Node {
    pub id: i32,
    pub up: bool,
    pub stuck_until: i64,
    pub back_at: i64,
    incarnation: TopicId,
    /// -1 while it is not registered.
    pub epoch: i64,
    /// On disk: the broker epoch at a clean shutdown.
    ended_epoch: i64,
    pub wants_stop: bool,
    /// The broker epoch under which pages were lost.
    pub lost_epoch: Option<i64>,
    /// The second data directory rejects writes until the next start.
    pub disk_failed: bool,
    /// Until then no disk has room for records.
    pub full_until: i64,
    pub applied: usize,
    pub image: MetadataImage,
    pub parts: BTreeMap<Key, Part>,
    /// A fetch returns fewer records than this, so new replicas catch up slowly.
    pub batch: u64,
    next_ms: i64,
    numbers: u64,
    /// Leader epochs that began here since the last check.
    pub led: Vec<(Key, i32)>,
}

impl Node {
    pub fn new(id: i32, batch: u64) -> Self {
        let settings = ImageSettings {
            cluster_id: "c".into(),
            node_id: id,
            default_partitions: 1,
            default_replication_factor: Some(3),
            is_min_isr_configured: true,
            groups: GroupDefaults::default(),
        };
        Self {
            id,
            up: true,
            stuck_until: 0,
            back_at: 0,
            incarnation: TopicId([id as u8; 16]),
            epoch: -1,
            ended_epoch: -1,
            wants_stop: false,
            lost_epoch: None,
            disk_failed: false,
            full_until: 0,
            applied: 0,
            image: MetadataImage::new(settings),
            parts: BTreeMap::new(),
            batch,
            next_ms: 0,
            numbers: 0,
            led: Vec::new(),
        }
    }

    pub fn registration(&self) -> BrokerRegistration {
        let (feature, max) = METADATA_VERSION;
        BrokerRegistration {
            cluster_id: "c".into(),
            id: self.id,
            incarnation: self.incarnation,
            endpoints: Vec::new(),
            features: vec![FeatureRange { feature: feature.into(), min: 1, max }],
            rack: Some(format!("r{}", self.id % 2)),
            // Only by a directory a new process is known to follow the one of before, whose session
            // may not be over.
            directories: self.directories(),
            previous_epoch: self.ended_epoch,
        }
    }

    /// Every second broker has two log directories and reports its replicas' assignments.
    fn directories(&self) -> Vec<TopicId> {
        let id = self.id as u8;
        if self.id % 2 == 0 { vec![TopicId([id; 16]), TopicId([id + 100; 16])] } else { Vec::new() }
    }
    /// Odd partitions are in the second directory.
    fn directory(&self, key: &Key) -> TopicId {
        self.directories().get(key.1 as usize % 2).copied().unwrap_or(TopicId::ZERO)
    }
    pub fn has_two_disks(&self) -> bool {
        !self.directories().is_empty()
    }
    /// Whether this partition's directory has failed.
    pub fn failed(&self, key: &Key) -> bool {
        self.disk_failed && key.1 % 2 == 1
    }
    /// The replicas whose directory the controller does not know yet.
    fn misplaced(&self) -> Vec<DirAssignment> {
        let noted = |key: &Key| {
            self.image
                .topic_by_id(key.0)
                .map(|t| t.partitions[key.1 as usize].directory_of(self.id))
        };
        let place = |key: &Key| DirAssignment {
            topic: key.0,
            partition: key.1,
            directory: self.directory(key),
        };
        self.parts
            .keys()
            .filter(|key| noted(key).is_some_and(|d| d != self.directory(key)))
            .map(place)
            .collect()
    }

    /// Ends the process. A power or disk failure loses some or all unsynced data. `registered` is
    /// the epoch under which the controller knows it.
    pub fn stop(&mut self, rng: &mut Rng, power: bool, registered: i64, back_at: i64) {
        self.up = false;
        self.back_at = back_at;
        let disk_failed = self.disk_failed;
        if power || disk_failed {
            self.lost_epoch = Some(registered);
        }
        for (key, part) in &mut self.parts {
            if power || disk_failed && key.1 % 2 == 1 {
                let loose = part.log.end() - part.log.durable;
                let kept = part.log.durable + rng.below(loose as u64 + 1) as i64;
                part.log.cut(kept);
                part.good = part.good.min(kept as usize);
            }
            let watermark = part.saved.min(part.log.end());
            part.replica = Replica::Idle { watermark };
            part.asked = None;
        }
    }

    /// A controlled shutdown: everything is synced and recorded.
    pub fn end(&mut self, rng: &mut Rng, back_at: i64) {
        // A broker that could not sync everything does not report a clean shutdown.
        self.ended_epoch = if self.disk_failed { -1 } else { self.epoch };
        let disk_failed = self.disk_failed;
        for (key, part) in &mut self.parts {
            if disk_failed && key.1 % 2 == 1 {
                continue;
            }
            part.log.durable = part.log.end();
            part.saved = part.replica.watermark();
        }
        self.stop(rng, false, self.epoch, back_at);
    }

    pub fn start(&mut self, rng: &mut Rng) {
        self.up = true;
        self.wants_stop = false;
        self.disk_failed = false;
        self.epoch = -1;
        self.next_ms = 0;
        self.incarnation = TopicId(rng.bytes());
        for part in self.parts.values_mut() {
            // Recovery syncs what it found.
            part.log.durable = part.log.end();
        }
    }

    /// Reads further in the metadata log and applies its roles.
    pub fn read(&mut self, now: i64, history: &[Record], end: usize) {
        if end <= self.applied {
            return;
        }
        for r in &history[self.applied..end] {
            self.image.replay(r).expect("committed records fit");
        }
        self.applied = end;
        // The roles of an earlier incarnation do not apply.
        if self.image.node(self.id).is_none_or(|b| b.epoch != self.epoch) {
            return;
        }
        let mut here = Vec::new();
        for topic in self.image.topics() {
            for (i, p) in
                topic.partitions.iter().enumerate().filter(|(_, p)| p.replicas.contains(&self.id))
            {
                let key = (topic.id, i as i32);
                here.push(key);
                let idle = || Part {
                    log: Log::default(),
                    replica: Replica::Idle { watermark: 0 },
                    asked: None,
                    saved: 0,
                    good: 0,
                    page_cache: false,
                };
                let part = self.parts.entry(key).or_insert_with(idle);
                let role = self.image.role(topic, i as i32).expect("it is there");
                part.page_cache = role.page_cache;
                if part.replica.assign(now, self.id, role, part.log.ends()) {
                    part.log.begin_epoch(p.leader_epoch);
                    self.led.push((key, p.leader_epoch));
                }
            }
        }
        self.parts.retain(|key, _| here.contains(key));
    }

    /// One turn of everything that the broker's tasks do.
    pub fn turn(&mut self, now: i64, rng: &mut Rng, net: &mut Network) {
        if now >= self.next_ms {
            self.next_ms = now + HEARTBEAT_MS;
            self.heartbeat(now, rng, net);
        }
        if rng.below(4) == 0 {
            net.send(rng, now, self.id, CONTROLLER, Message::ReadLog { applied: self.applied });
        }
        if self.epoch < 0 {
            return;
        }

        let full = now < self.full_until;
        if full && rng.below(20) == 0 {
            self.leave(now, rng, net);
        }

        let disk_failed = self.disk_failed;
        for (key, part) in &mut self.parts {
            if rng.below(if part.page_cache { 400 } else { 3 }) == 0
                && !(disk_failed && key.1 % 2 == 1)
            {
                part.log.durable = part.log.end();
            }
            if rng.below(20) == 0 {
                part.saved = part.replica.watermark();
            }

            let ends = part.log.ends();
            match &mut part.replica {
                Replica::Idle { .. } => {}
                Replica::Leader(leader) => {
                    leader.on_log_advanced(ends);
                    if let Some(p) = leader.shrink_or_expand_isr(now, LAG_MS) {
                        let (topic, partition) = *key;
                        let ask = AlterPartition {
                            topic,
                            partition,
                            leader_epoch: p.leader_epoch,
                            partition_epoch: p.partition_epoch,
                            isr: p.isr,
                            recovering: false,
                        };
                        net.send(
                            rng,
                            now,
                            self.id,
                            CONTROLLER,
                            Message::Alter { epoch: self.epoch, ask },
                        );
                    }
                }
                Replica::Follower(follower) => {
                    let waits = full || part.asked.is_some_and(|(_, since)| now - since < 200);
                    let Some(offset) = follower.fetch_offset(ends).filter(|_| !waits) else {
                        continue;
                    };
                    self.numbers += 1;
                    part.asked = Some((self.numbers, now));
                    let fetch = ReplicaFetch {
                        from: self.id,
                        broker_epoch: self.epoch,
                        leader_epoch: follower.leader_epoch(),
                        offset,
                        last_epoch: part.log.records.last().map_or(-1, |r| r.0),
                        log_start: 0,
                    };
                    net.send(
                        rng,
                        now,
                        self.id,
                        follower.leader(),
                        Message::Fetch { key: *key, number: self.numbers, fetch },
                    );
                }
            }
        }
    }

    /// Registers or sends a heartbeat, and reports the replicas that are in another directory.
    fn heartbeat(&mut self, now: i64, rng: &mut Rng, net: &mut Network) {
        let message = if self.epoch < 0 {
            Message::Register(self.registration())
        } else {
            let offset = self.applied as i64 - 1;
            let failed =
                if self.disk_failed { self.directories().split_off(1) } else { Vec::new() };
            Message::Beat(
                BrokerHeartbeat {
                    id: self.id,
                    epoch: self.epoch,
                    offset,
                    want_fence: false,
                    want_stop: self.wants_stop,
                },
                failed,
            )
        };
        net.send(rng, now, self.id, CONTROLLER, message);

        let placed = self.misplaced();
        if self.epoch >= 0 && !placed.is_empty() {
            net.send(rng, now, self.id, CONTROLLER, Message::Place { epoch: self.epoch, placed });
        }
    }

    /// Others shall have the partitions for which there is no room here.
    fn leave(&self, now: i64, rng: &mut Rng, net: &mut Network) {
        for (topic, partition) in self.parts.keys().copied() {
            let Some(p) = self.image.topic_by_id(topic).map(|t| &t.partitions[partition as usize])
            else {
                continue;
            };
            if p.isr.len() < 2 || !p.isr.contains(&self.id) {
                continue;
            }
            let isr = p
                .isr
                .iter()
                .filter(|b| **b != self.id)
                .map(|b| (*b, self.image.node(*b).map_or(-1, |n| n.epoch)))
                .collect();
            let (leader_epoch, partition_epoch) = (p.leader_epoch, p.partition_epoch);
            let ask = AlterPartition {
                topic,
                partition,
                leader_epoch,
                partition_epoch,
                isr,
                recovering: false,
            };
            net.send(rng, now, self.id, CONTROLLER, Message::Alter { epoch: self.epoch, ask });
        }
    }

    pub fn receive(
        &mut self,
        now: i64,
        from: i32,
        message: Message,
        rng: &mut Rng,
        net: &mut Network,
    ) {
        match message {
            Message::Registered { incarnation, answer: Ok(epoch) }
                if incarnation == self.incarnation && self.epoch < 0 =>
            {
                self.epoch = epoch;
                self.next_ms = now;
            }
            Message::Stands { epoch, answer } if epoch == self.epoch => match answer {
                Ok(standing) if standing.stop && self.wants_stop => self.end(rng, now + 500),
                Err(Code::STALE_BROKER_EPOCH | Code::BROKER_ID_NOT_REGISTERED) => self.epoch = -1,
                _ => {}
            },
            Message::Altered { key, partition_epoch, answer } => {
                if let Some(Part { replica: Replica::Leader(leader), .. }) =
                    self.parts.get_mut(&key)
                {
                    leader.on_alter_partition_response(now, partition_epoch, answer);
                }
            }

            Message::Fetch { key, number, fetch } => {
                let Some(part) = self.parts.get_mut(&key) else { return };
                let Replica::Leader(leader) = &mut part.replica else { return };
                let Ok(answer) = leader.fetch(now, &fetch, |epoch| part.log.end_of(epoch)) else {
                    return;
                };
                let first = (fetch.offset as usize).min(part.log.records.len());
                let count =
                    if answer == LogMatch::Matches { rng.below(self.batch) as usize } else { 0 };
                let records = part.log.records[first..].iter().take(count).copied().collect();
                let (leader_epoch, watermark) = (leader.epoch(), leader.watermark());
                net.send(
                    rng,
                    now,
                    self.id,
                    from,
                    Message::Records { key, number, leader_epoch, answer, watermark, records },
                );
            }

            Message::Records { key, number, leader_epoch, answer, watermark, records } => {
                let failed = self.failed(&key) || now < self.full_until;
                let Some(part) =
                    self.parts.get_mut(&key).filter(|p| p.asked.is_some_and(|(n, _)| n == number))
                else {
                    return;
                };
                part.asked = None;
                let Replica::Follower(follower) = &mut part.replica else { return };

                match follower.on_fetch_response(leader_epoch, answer, part.log.ends(), |epoch| {
                    part.log.end_of(epoch)
                }) {
                    FollowerStep::Ignore | FollowerStep::Refuse(_) => {}
                    // Its disk accepts neither.
                    FollowerStep::Truncate(_) if failed => {}
                    FollowerStep::Append if failed && !records.is_empty() => {}
                    FollowerStep::Truncate(end) => {
                        part.log.cut(end);
                        part.good = part.good.min(end as usize);
                        // The checkpoint is lowered first.
                        part.saved = part.saved.min(end);
                    }
                    FollowerStep::Append => {
                        for (epoch, value) in records {
                            part.log.append(epoch, value);
                        }
                        follower.appended(watermark, part.log.end());
                    }
                }
            }
            _ => {}
        }
    }
}
