//! Controller tests: rejected requests, and brokers that join, fail and leave.

mod key_index;
mod recovery;

mod convergence;
mod scale;
mod upgrade;

use super::*;
use crate::image::{
    AlterConfig, AlterOp, AlterResource, CreateTopics, Election, FeatureUpdate, GroupDefaults,
    ImageSettings, METADATA_VERSION, NewTopic, Partition, Resource, UpgradeType, levels,
};
use wellhead_base::env::Rng;

const SESSION_MS: i64 = 3_000;

/// A controller whose commands are committed at once.
struct Cluster {
    controller: Controller,
    image: MetadataImage,
    now: i64,
    offset: i64,
}

impl Cluster {
    fn empty() -> Self {
        Self::with_defaults(Some(1), true)
    }
    fn with_defaults(default_replication_factor: Option<i16>, is_min_isr_configured: bool) -> Self {
        let settings = ImageSettings {
            cluster_id: "c".into(),
            node_id: 1,
            default_partitions: 1,
            default_replication_factor,
            is_min_isr_configured,
            groups: GroupDefaults::default(),
        };
        let image = MetadataImage::new(settings);
        Self { controller: Controller::new(0, SESSION_MS, &image), image, now: 0, offset: 0 }
    }
    /// Brokers 1 to `n`, active, in racks by turns.
    fn of(n: i32) -> Self {
        let mut c = Self::empty();
        for id in 1..=n {
            c.join(id, id as u8, -1).unwrap();
        }
        c
    }
    fn run<R>(
        &mut self,
        command: impl FnOnce(&mut Controller, DecisionContext, &MetadataImage) -> Decision<R>,
    ) -> R {
        let d = command(
            &mut self.controller,
            DecisionContext { now_ms: self.now, offset: self.offset },
            &self.image,
        );
        for r in &d.records {
            self.image.replay(r).unwrap();
        }
        for broker in self.image.nodes().filter(|_| !d.records.is_empty()) {
            let partitions = self.image.topics().flat_map(|topic| &topic.partitions);
            let held = partitions.filter(|p| p.replicas.contains(&broker.id)).count();
            assert_eq!(self.image.replica_count(broker.id), held);
        }
        self.offset += d.records.len() as i64;
        d.response
    }
    fn register(&mut self, id: i32, life: u8, previous_epoch: i64) -> Result<i64, Code> {
        self.register_with(id, life, previous_epoch, &[])
    }
    fn register_with(
        &mut self,
        id: i32,
        life: u8,
        previous_epoch: i64,
        directories: &[u8],
    ) -> Result<i64, Code> {
        let new = BrokerRegistration {
            cluster_id: "c".into(),
            id,
            incarnation: TopicId([life; 16]),
            endpoints: Vec::new(),
            features: vec![FeatureRange {
                feature: METADATA_VERSION.0.into(),
                min: 1,
                max: METADATA_VERSION.1,
            }],
            rack: Some(["a", "b"][id as usize % 2].into()),
            directories: directories.iter().map(|d| TopicId([*d; 16])).collect(),
            previous_epoch,
        };
        self.run(|c, at, image| c.register(at, image, new)).map_err(|e| e.code)
    }
    /// The same with data directories that have failed.
    fn beat_without(&mut self, id: i32, failed: &[u8]) -> HeartbeatResult {
        let (epoch, offset) = (self.image.node(id).unwrap().epoch, self.offset - 1);
        let failed: Vec<TopicId> = failed.iter().map(|d| TopicId([*d; 16])).collect();
        self.run(|c, at, image| {
            c.heartbeat(
                at,
                image,
                BrokerHeartbeat { id, epoch, offset, want_fence: false, want_stop: false },
                &failed,
            )
        })
        .unwrap()
    }
    fn place(&mut self, id: i32, topic: &str, directory: u8) -> Result<(), Code> {
        let (epoch, topic) =
            (self.image.node(id).unwrap().epoch, self.image.topic(topic).unwrap().id);
        let placed = match directory {
            0 => DirAssignment::lost(topic, 0),
            d => DirAssignment { topic, partition: 0, directory: TopicId([d; 16]) },
        };
        self.run(|c, _, image| c.assign_directories(image, (id, epoch), &[placed]))
            .unwrap()
            .remove(0)
            .map_err(|e| e.code)
    }
    fn beat(&mut self, id: i32, want_stop: bool) -> HeartbeatResult {
        let (epoch, offset) = (self.image.node(id).unwrap().epoch, self.offset - 1);
        self.run(|c, at, image| {
            c.heartbeat(
                at,
                image,
                BrokerHeartbeat { id, epoch, offset, want_fence: false, want_stop },
                &[],
            )
        })
        .unwrap()
    }
    fn join(&mut self, id: i32, life: u8, previous_epoch: i64) -> Result<i64, Code> {
        let epoch = self.register(id, life, previous_epoch)?;
        self.beat(id, false);
        Ok(epoch)
    }
    fn die(&mut self, id: i32) {
        let epoch = self.image.node(id).unwrap().epoch;
        self.run(|c, _, image| c.on_broker_exit(image, id, epoch));
    }
    /// A topic of one partition on these brokers.
    fn topic(&mut self, name: &str, brokers: &[i32], configs: &[(&str, &str)]) {
        let new = NewTopic {
            name: name.into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![(0, brokers.to_vec())],
            configs: configs
                .iter()
                .map(|(n, v)| ((*n).to_owned(), Some((*v).to_owned())))
                .collect(),
        };
        let made = self.run(|_, _, image| {
            image.create_topics(
                &CreateTopics { topics: vec![new], validate_only: false },
                &mut Rng::seeded(1),
            )
        });
        made[0].result.as_ref().unwrap();
    }
    fn p(&self, topic: &str) -> &Partition {
        self.image.partition(topic, 0).unwrap()
    }
    /// The leader, the ISR and the eligible leader replicas.
    fn state(&self, topic: &str) -> (i32, Vec<i32>, Vec<i32>) {
        let p = self.p(topic);
        (p.leader, p.isr.to_vec(), p.eligible.clone())
    }
    fn ask(&self, topic: &str, isr: &[i32]) -> AlterPartition {
        let (t, p) = (self.image.topic(topic).unwrap(), self.p(topic));
        let member = |b: &i32| (*b, self.image.node(*b).map_or(-1, |n| n.epoch));
        AlterPartition {
            topic: t.id,
            partition: 0,
            leader_epoch: p.leader_epoch,
            partition_epoch: p.partition_epoch,
            isr: isr.iter().map(member).collect(),
            recovering: false,
        }
    }
    fn alter(&mut self, from: i32, ask: AlterPartition) -> Result<Vec<i32>, Code> {
        let epoch = self.image.node(from).unwrap().epoch;
        let answer = self.run(|c, _, image| c.alter_partitions(image, (from, epoch), &[ask]));
        answer.unwrap().remove(0).map(|a| a.isr).map_err(|e| e.code)
    }
    fn reassign(&mut self, topic: &str, replicas: Option<&[i32]>) -> Result<(), Code> {
        let moves = [PartitionReassignment {
            topic: topic.into(),
            partition: 0,
            replicas: replicas.map(<[i32]>::to_vec),
        }];
        self.run(|c, _, image| c.reassign(image, &moves, false)).remove(0).map_err(|e| e.code)
    }
}

const TWO: &[(&str, &str)] = &[("min.insync.replicas", "2")];

#[test]
fn the_first_node_stays_leader_when_it_becomes_a_cluster() {
    let mut c = Cluster::empty();
    c.topic("t", &[1], &[]);
    let before = c.p("t").clone();
    assert_eq!(
        c.register(2, 2, -1),
        Err(Code::INVALID_REGISTRATION),
        "the node that holds everything comes first"
    );
    assert_eq!(c.register(1, 1, -1), Ok(c.offset - 1));
    assert_eq!(*c.p("t"), before, "no election, no gap");
    assert!(c.join(2, 2, -1).is_ok() && c.image.active(2));
    assert_eq!(*c.p("t"), before);
}

#[test]
fn an_id_has_one_living_broker() {
    let mut c = Cluster::of(2);
    let first = c.image.node(2).unwrap().epoch;
    assert_eq!(c.register(2, 2, -1), Ok(first), "the same process asks again: its answer was lost");
    assert_eq!(c.register(2, 9, -1), Err(Code::DUPLICATE_BROKER_REGISTRATION));
    c.die(2);
    let second = c.register(2, 9, -1).unwrap();
    assert!(second > first && c.image.node(2).unwrap().fenced);
    let old =
        BrokerHeartbeat { id: 2, epoch: first, offset: 0, want_fence: false, want_stop: false };
    assert_eq!(
        c.run(|c, at, image| c.heartbeat(at, image, old, &[])).unwrap_err().code,
        Code::STALE_BROKER_EPOCH
    );
    let early = BrokerHeartbeat { epoch: second, offset: second - 1, ..old };
    let standing = c.run(|c, at, image| c.heartbeat(at, image, early, &[])).unwrap();
    assert_eq!(
        standing,
        HeartbeatResult { fenced: true, caught_up: false, stop: false },
        "it has not read its own registration"
    );
    assert!(!c.beat(2, false).fenced);
    let unknown = BrokerHeartbeat { id: 7, ..old };
    assert_eq!(
        c.run(|c, at, image| c.heartbeat(at, image, unknown, &[])).unwrap_err().code,
        Code::BROKER_ID_NOT_REGISTERED
    );
}

/// It took itself for the leader that it had been, and called a reader's place out of range.
#[test]
fn a_broker_is_unfenced_after_replaying_its_fencing() {
    let mut c = Cluster::of(2);
    let epoch = c.image.node(2).unwrap().epoch;
    for _ in 0..2 {
        let before = c.offset - 1;
        c.die(2);
        let known = c.offset - 1;
        let fenced = |c: &mut Cluster, offset| {
            let beat =
                BrokerHeartbeat { id: 2, epoch, offset, want_fence: false, want_stop: false };
            c.run(|c, at, image| c.heartbeat(at, image, beat, &[])).unwrap().fenced
        };
        assert!(fenced(&mut c, before) && !fenced(&mut c, known));
    }
}

/// A killed broker restarts immediately: its directory proves that the previous process has ended.
#[test]
fn a_directory_keeps_its_broker_id() {
    let mut c = Cluster::of(1);
    let endpoint =
        |port| Endpoint { listener: "PLAINTEXT".into(), host: "here".into(), port, protocol: 0 };
    let new = |life: u8, port, directory: u8| BrokerRegistration {
        cluster_id: "c".into(),
        id: 2,
        incarnation: TopicId([life; 16]),
        endpoints: vec![endpoint(port)],
        features: levels(),
        rack: None,
        directories: vec![TopicId([directory; 16])],
        previous_epoch: -1,
    };
    let mut register = |new: BrokerRegistration| {
        c.run(|c, at, image| c.register(at, image, new)).map_err(|e| e.code)
    };
    let first = register(new(1, 9, 7)).unwrap();
    assert_eq!(
        register(new(2, 9, 8)),
        Err(Code::DUPLICATE_BROKER_REGISTRATION),
        "another directory"
    );
    assert_eq!(
        register(new(2, 8, 7)),
        Err(Code::DUPLICATE_BROKER_REGISTRATION),
        "a copy of it elsewhere"
    );
    assert!(register(new(2, 9, 7)).unwrap() > first);
}

#[test]
fn a_silent_broker_is_looked_after_now_and_then() {
    let mut c = Cluster::of(3);
    c.now = 1_200;
    c.beat(1, false);
    c.die(3);
    let silent = |c: &mut Cluster, now| c.controller.brokers_to_probe(now, &c.image);
    assert_eq!(silent(&mut c, 1_200), [2], "one is heard, one is known to be dead");
    assert_eq!((silent(&mut c, 1_500), silent(&mut c, 2_201)), (vec![], vec![1, 2]));
}

#[test]
fn producer_ids_are_for_brokers_of_this_life() {
    let mut c = Cluster::of(1);
    let epoch = c.image.node(1).unwrap().epoch;
    let mut ask =
        |sender| c.run(|c, _, image| c.allocate_producer_ids(image, sender)).map_err(|e| e.code);
    assert_eq!((ask((1, epoch)), ask((1, epoch))), (Ok((0, 1000)), Ok((1000, 1000))));
    assert_eq!(
        (ask((1, epoch + 1)), ask((2, epoch))),
        (Err(Code::STALE_BROKER_EPOCH), Err(Code::BROKER_ID_NOT_REGISTERED))
    );
}

#[test]
fn a_rejected_registration_explains_the_fix() {
    let mut c = Cluster::of(2);
    let new = BrokerRegistration {
        cluster_id: "c".into(),
        id: 3,
        incarnation: TopicId([3; 16]),
        endpoints: Vec::new(),
        features: Vec::new(),
        rack: None,
        directories: vec![TopicId([9; 16])],
        previous_epoch: -1,
    };
    c.run(|c, at, image| c.register(at, image, new.clone())).unwrap();
    let cases = [
        (
            BrokerRegistration { cluster_id: "d".into(), ..new.clone() },
            "This is cluster c, and broker 3 belongs to d.",
        ),
        (BrokerRegistration { id: -3, ..new.clone() }, "A broker id must not be negative: -3."),
        (
            BrokerRegistration { id: 4, ..new.clone() },
            "belongs to broker 3. Start it with node.id=3, or give it an empty one.",
        ),
    ];
    for (bad, why) in cases {
        let before = c.image.clone();
        let e = c.run(|c, at, image| c.register(at, image, bad)).unwrap_err();
        assert!(e.message().contains(why), "{e}");
        assert_eq!(c.image, before);
    }
    // The same process changes its address and keeps its incarnation.
    let endpoint =
        Endpoint { listener: "PLAINTEXT".into(), host: "there".into(), port: 9, protocol: 0 };
    let epoch = c.image.node(3).unwrap().epoch;
    let moved = BrokerRegistration { endpoints: vec![endpoint.clone()], ..new };
    assert_eq!(c.run(|c, at, image| c.register(at, image, moved)).unwrap(), epoch);
    assert_eq!(c.image.node(3).unwrap().endpoints, [endpoint]);
}

#[test]
fn missed_heartbeats_fence_only_while_a_controller_is_listening() {
    let mut c = Cluster::of(3);
    c.topic("t", &[3, 1, 2], &[]);
    for _ in 0..8 {
        c.now += 500;
        c.beat(1, false);
        c.beat(2, false);
        c.run(|c, at, image| c.on_time(at, image));
    }
    assert_eq!(c.state("t"), (1, vec![1, 2], vec![]));
    assert!(c.image.node(3).unwrap().fenced);
    // The controller's own process stood still for a minute.
    c.now += 60_000;
    c.run(|c, at, image| c.on_time(at, image));
    assert!(c.image.active(1) && c.image.active(2));
}

#[test]
fn an_isr_is_taken_from_its_leader_of_this_moment_only() {
    let mut c = Cluster::of(4);
    c.topic("t", &[1, 2, 3], &[]);
    let good = c.ask("t", &[1, 2]);
    let cases = [
        (2, good.clone(), Code::INVALID_REQUEST, "not the leader"),
        (
            1,
            AlterPartition { leader_epoch: 9, ..good.clone() },
            Code::NOT_CONTROLLER,
            "from the future",
        ),
        (
            1,
            AlterPartition { partition_epoch: 9, ..good.clone() },
            Code::NOT_CONTROLLER,
            "from the future",
        ),
        (
            1,
            AlterPartition { leader_epoch: -1, ..good.clone() },
            Code::FENCED_LEADER_EPOCH,
            "an earlier leader epoch",
        ),
        (1, c.ask("t", &[2]), Code::INVALID_REQUEST, "without the leader"),
        (1, c.ask("t", &[1, 4]), Code::INVALID_REQUEST, "no replica"),
        (1, c.ask("t", &[1, 2, 2]), Code::INVALID_REQUEST, "one twice"),
        (
            1,
            AlterPartition { recovering: true, ..c.ask("t", &[1]) },
            Code::INVALID_REQUEST,
            "it does not recover",
        ),
        (
            1,
            AlterPartition { partition: 1, ..good.clone() },
            Code::UNKNOWN_TOPIC_OR_PARTITION,
            "no such partition",
        ),
        (
            1,
            AlterPartition { topic: TopicId([8; 16]), ..good.clone() },
            Code::UNKNOWN_TOPIC_ID,
            "no such topic",
        ),
    ];

    for (from, ask, code, why) in cases {
        let before = c.image.clone();
        assert_eq!(c.alter(from, ask), Err(code), "{why}");
        assert_eq!(c.image, before, "{why}");
    }

    assert_eq!(c.alter(1, good.clone()), Ok(vec![1, 2]));
    assert_eq!(c.alter(1, good), Err(Code::INVALID_UPDATE_VERSION), "the same again");

    // A broker with another incarnation, and a fenced one.
    let old = c.ask("t", &[1, 2, 3]);
    c.die(3);
    assert_eq!(c.alter(1, c.ask("t", &[1, 2, 3])), Err(Code::INELIGIBLE_REPLICA));
    c.join(3, 33, -1).unwrap();
    assert_eq!(c.alter(1, old), Err(Code::INELIGIBLE_REPLICA));
    assert_eq!(c.alter(1, c.ask("t", &[1, 2, 3])), Ok(vec![1, 2, 3]));

    // Taken back: nothing changes but the partition epoch, which voids late copies.
    let (late, epoch) = (c.ask("t", &[1, 2]), c.p("t").partition_epoch);
    assert_eq!(c.alter(1, c.ask("t", &[1, 2, 3])), Ok(vec![1, 2, 3]));
    assert_eq!(
        (c.p("t").partition_epoch, c.alter(1, late)),
        (epoch + 1, Err(Code::INVALID_UPDATE_VERSION))
    );

    let twice = [c.ask("t", &[1]), c.ask("t", &[1, 2])];
    let epoch = c.image.node(1).unwrap().epoch;
    let both = c.run(|c, _, image| c.alter_partitions(image, (1, epoch), &twice)).unwrap();
    assert_eq!(
        (both[0].is_ok(), both[1].as_ref().unwrap_err().code),
        (true, Code::INVALID_REQUEST)
    );
}

#[test]
fn a_replica_that_leaves_below_min_isr_stays_eligible() {
    let mut c = Cluster::of(3);
    c.topic("t", &[1, 2, 3], TWO);
    c.die(3);
    assert_eq!(c.state("t"), (1, vec![1, 2], vec![]), "two are enough: the third falls behind");
    c.die(2);
    assert_eq!(c.state("t"), (1, vec![1], vec![2]));
    c.die(1);
    assert_eq!((c.state("t"), &*c.p("t").last_known), ((-1, vec![], vec![1, 2]), &[1][..]));
    c.join(3, 33, -1).unwrap();
    assert_eq!(c.state("t").0, -1, "it may lack records");
    c.join(2, 22, -1).unwrap();
    assert_eq!(c.state("t"), (2, vec![2], vec![1]));
    assert!(!c.p("t").recovering && c.p("t").last_known.is_empty());
    // Now a single replica may acknowledge, so no other has every record.
    let change = AlterConfig {
        name: "min.insync.replicas".into(),
        op: AlterOp::Set,
        value: Some("1".into()),
    };
    let asked = [AlterResource { resource: Resource::Topic("t".into()), configs: vec![change] }];
    c.run(|_, _, image| image.incremental_alter_configs(&asked, false))[0].result.as_ref().unwrap();
    assert_eq!(c.state("t"), (2, vec![2], vec![]));
}

#[test]
fn of_two_that_went_at_once_only_the_new_leader_counts() {
    let mut c = Cluster::of(3);
    c.topic("t", &[1, 2], &[]);
    c.now += 1;
    for _ in 0..8 {
        c.now += 500;
        c.beat(3, false);
        c.run(|c, at, image| c.on_time(at, image));
    }
    assert_eq!(c.state("t"), (-1, vec![], vec![1, 2]));
    c.join(2, 22, -1).unwrap();
    assert_eq!(c.state("t"), (2, vec![2], vec![]), "it acknowledges alone from now on");
}

#[test]
fn loss_on_power_failure_follows_the_durability_class() {
    let mut c = Cluster::of(3);
    c.topic("synced", &[1, 2], TWO);
    c.topic("cached", &[1, 2], &[TWO[0], ("wellhead.durability", "page-cache")]);
    let orderly = c.image.node(2).unwrap().epoch;
    c.die(2);
    assert_eq!(
        (c.state("synced"), c.state("cached")),
        ((1, vec![1], vec![2]), (1, vec![1], vec![2]))
    );
    let third = c.join(2, 22, orderly).unwrap();
    assert_eq!(c.state("cached").2, [2], "it ended in order");
    c.die(2);
    c.join(2, 23, -1).unwrap();
    assert!(third > orderly);
    assert_eq!(
        (c.state("synced"), c.state("cached")),
        ((1, vec![1], vec![2]), (1, vec![1], vec![]))
    );
    // A class that may lose records elects the last leader as a last resort, marked as recovering.
    c.die(1);
    assert_eq!(
        (c.state("synced"), c.state("cached")),
        ((2, vec![2], vec![1]), (-1, vec![], vec![1]))
    );
    c.join(1, 11, -1).unwrap();
    assert_eq!((c.state("cached"), c.p("cached").recovering), ((1, vec![1], vec![]), true));
    assert_eq!(c.alter(1, c.ask("cached", &[1])), Ok(vec![1]));
    assert!(!c.p("cached").recovering);
}

#[test]
fn a_failed_directory_takes_its_replicas_offline() {
    let mut c = Cluster::of(3);
    c.die(1);
    c.register_with(1, 11, -1, &[8, 9]).unwrap();
    c.beat(1, false);
    for (topic, directory) in [("here", 8), ("there", 9)] {
        c.topic(topic, &[1, 2, 3], TWO);
        c.place(1, topic, directory).unwrap();
        let epoch = c.p(topic).partition_epoch;
        c.place(1, topic, directory).unwrap();
        assert_eq!(c.p(topic).partition_epoch, epoch, "it was known");
        assert_eq!(c.place(1, "here", 8), Ok(()));
    }
    assert!(!c.beat_without(1, &[9]).fenced);
    assert_eq!(
        (c.state("here"), c.state("there")),
        ((1, vec![1, 2, 3], vec![]), (2, vec![2, 3], vec![]))
    );
    assert_eq!(c.alter(2, c.ask("there", &[1, 2, 3])), Err(Code::INELIGIBLE_REPLICA));
    let before = c.offset;
    c.beat_without(1, &[9]);
    assert_eq!(c.offset, before, "nothing new");
    // The last replica keeps its synced records, and leads again when the disk returns.
    c.topic("alone", &[1], &[]);
    c.place(1, "alone", 9).unwrap();
    assert_eq!(c.state("alone"), (-1, vec![], vec![1]));
    c.register_with(1, 12, -1, &[8, 9]).unwrap();
    c.beat(1, false);
    assert_eq!(c.state("alone"), (1, vec![1], vec![]));
    assert_eq!(c.alter(2, c.ask("there", &[1, 2, 3])), Ok(vec![1, 2, 3]));
    // A broker without any directory is as good as dead.
    assert!(c.beat_without(1, &[8, 9]).fenced && c.beat_without(1, &[8, 9]).fenced);
    assert_eq!(c.state("here").0, 2);
}

#[test]
fn a_replaced_disk_counts_as_empty() {
    let mut c = Cluster::of(3);
    for id in [1, 2] {
        c.die(id);
        c.register_with(id, id as u8 + 10, -1, &[id as u8 * 10, id as u8 * 10 + 1]).unwrap();
        c.beat(id, false);
    }
    c.topic("t", &[1, 2], TWO);
    c.place(1, "t", 11).unwrap();
    // One of two is another one.
    c.register_with(1, 21, -1, &[10, 12]).unwrap();
    c.beat(1, false);
    assert_eq!(c.state("t"), (2, vec![2], vec![1]), "the old one may come back");
    c.place(1, "t", 0).unwrap();
    assert_eq!((c.state("t"), c.p("t").directory_of(1)), ((2, vec![2], vec![]), TopicId::ZERO));
    assert_eq!(c.alter(2, c.ask("t", &[1, 2])), Ok(vec![1, 2]));
    // All are others.
    c.register_with(1, 22, -1, &[13]).unwrap_err();
    c.die(1);
    c.register_with(1, 22, -1, &[13]).unwrap();
    assert_eq!(c.state("t"), (2, vec![2], vec![]));
}

#[test]
fn a_member_without_room_leaves_by_itself() {
    let mut c = Cluster::of(3);
    c.topic("t", &[1, 2, 3], TWO);
    assert_eq!(c.alter(3, c.ask("t", &[1, 3])), Err(Code::INVALID_REQUEST), "only itself");
    assert_eq!(c.alter(3, c.ask("t", &[1, 2])), Ok(vec![1, 2]));
    assert_eq!(c.state("t"), (1, vec![1, 2], vec![]));
    assert_eq!(c.alter(1, c.ask("t", &[2])), Ok(vec![2]));
    assert_eq!(c.state("t"), (2, vec![2], vec![1]));
    assert_eq!(c.alter(2, c.ask("t", &[])), Err(Code::INVALID_REQUEST), "somebody has to be there");
}

#[test]
fn apache_kafka_brokers_lose_data_on_power_failure_regardless_of_class() {
    let mut c = Cluster::of(1);
    let join = |c: &mut Cluster, life: u8| {
        let new = BrokerRegistration {
            cluster_id: "c".into(),
            id: 2,
            incarnation: TopicId([life; 16]),
            endpoints: Vec::new(),
            features: vec![
                FeatureRange {
                    feature: METADATA_VERSION.0.into(),
                    min: 1,
                    max: METADATA_VERSION.1,
                },
                FeatureRange::apache_kafka_marker(),
            ],
            rack: None,
            directories: Vec::new(),
            previous_epoch: -1,
        };
        c.run(|k, at, image| k.register(at, image, new)).unwrap();
        c.beat(2, false);
    };
    join(&mut c, 20);
    c.topic("synced", &[1, 2], TWO);
    c.die(2);
    assert_eq!(c.state("synced"), (1, vec![1], vec![2]));
    join(&mut c, 21);
    assert_eq!(c.state("synced"), (1, vec![1], vec![]));
}

#[test]
fn a_controlled_shutdown_leaves_no_gap() {
    let mut c = Cluster::of(3);
    c.topic("t", &[1, 2, 3], &[]);
    assert!(!c.beat(1, true).stop);
    assert_eq!((c.state("t"), c.image.active(1)), ((2, vec![2, 3], vec![]), false));
    assert!(!c.beat(1, true).stop, "the others have not read yet who leads");
    c.beat(2, false);
    c.beat(3, false);
    assert!(c.beat(1, true).stop && c.image.node(1).unwrap().fenced);
    assert!(c.join(1, 11, -1).is_ok(), "its id is free at once");
}

#[test]
fn elections_are_held_when_they_are_needed() {
    let mut c = Cluster::of(3);
    c.topic("t", &[1, 2], &[]);
    let elect = |c: &mut Cluster, election| {
        c.run(|c, _, image| c.elect(image, &[("t".into(), 0)], election))
            .remove(0)
            .map_err(|e| e.code)
    };
    assert_eq!(elect(&mut c, Election::Preferred), Err(Code::ELECTION_NOT_NEEDED));
    c.die(1);
    assert_eq!(elect(&mut c, Election::Preferred), Err(Code::PREFERRED_LEADER_NOT_AVAILABLE));
    c.join(1, 11, -1).unwrap();
    assert_eq!(c.alter(2, c.ask("t", &[1, 2])), Ok(vec![1, 2]));
    assert_eq!(elect(&mut c, Election::Preferred), Ok(()));
    assert_eq!(c.state("t").0, 1);
    // No replica with all records is available.
    c.die(2);
    c.die(1);
    c.join(2, 22, -1).unwrap();
    assert_eq!(elect(&mut c, Election::Preferred), Err(Code::PREFERRED_LEADER_NOT_AVAILABLE));
    assert_eq!(elect(&mut c, Election::Unclean), Ok(()));
    assert_eq!((c.state("t"), c.p("t").recovering), ((2, vec![2], vec![]), true));
    assert_eq!(elect(&mut c, Election::Unclean), Err(Code::ELECTION_NOT_NEEDED));
}

#[test]
fn a_move_keeps_full_copies_until_it_ends() {
    let mut c = Cluster::of(4);
    c.topic("t", &[1, 2], &[]);
    assert_eq!(c.reassign("t", None), Err(Code::NO_REASSIGNMENT_IN_PROGRESS));
    for bad in [&[][..], &[3, 3], &[9]] {
        assert_eq!(c.reassign("t", Some(bad)), Err(Code::INVALID_REPLICA_ASSIGNMENT), "{bad:?}");
    }
    let fewer =
        [PartitionReassignment { topic: "t".into(), partition: 0, replicas: Some(vec![3]) }];
    let kept = c.run(|c, _, image| c.reassign(image, &fewer, true)).remove(0);
    assert_eq!(
        kept.unwrap_err().code,
        Code::INVALID_REPLICATION_FACTOR,
        "the request allows no other number of replicas"
    );
    c.reassign("t", Some(&[3, 4])).unwrap();
    let lists = |c: &Cluster| {
        (c.p("t").replicas.to_vec(), c.p("t").adding.clone(), c.p("t").removing.clone())
    };
    assert_eq!(lists(&c), (vec![3, 4, 1, 2], vec![3, 4], vec![1, 2]));
    assert_eq!(c.alter(1, c.ask("t", &[1, 2, 3])), Ok(vec![3, 1, 2]));
    assert_eq!(c.alter(1, c.ask("t", &[1, 2, 3, 4])), Err(Code::NEW_LEADER_ELECTED));
    assert_eq!((lists(&c), c.state("t")), ((vec![3, 4], vec![], vec![]), (3, vec![3, 4], vec![])));

    c.reassign("t", Some(&[1, 3])).unwrap();
    c.reassign("t", None).unwrap();
    assert_eq!(lists(&c), (vec![3, 4], vec![], vec![]));
    // Only the new one is left with everything.
    c.reassign("t", Some(&[1])).unwrap();
    c.alter(3, c.ask("t", &[1, 3])).unwrap_err();
    assert_eq!(lists(&c), (vec![1], vec![], vec![]));
    c.reassign("t", Some(&[2, 3])).unwrap();
    c.alter(1, c.ask("t", &[1, 2])).unwrap();
    c.die(1);
    assert_eq!(c.reassign("t", None), Err(Code::INVALID_REPLICA_ASSIGNMENT));
}

#[test]
fn new_partitions_are_spread_over_brokers_and_racks() {
    let mut c = Cluster::of(5);
    let new = |name: &str, partitions, factor| NewTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: factor,
        ..NewTopic::default()
    };

    for seed in 0..20 {
        let command =
            CreateTopics { topics: vec![new(&format!("t{seed}"), 20, 3)], validate_only: false };
        c.run(|_, _, image| image.create_topics(&command, &mut Rng::seeded(seed)))[0]
            .result
            .as_ref()
            .unwrap();

        let topic = c.image.topic(&format!("t{seed}")).unwrap();
        for id in 1..=5 {
            assert_eq!(
                topic.partitions.iter().filter(|p| p.leader == id).count(),
                4,
                "seed {seed}, broker {id}"
            );
            let held = topic.partitions.iter().filter(|p| p.replicas.contains(&id)).count();
            assert!(
                (8..=18).contains(&held),
                "seed {seed}: broker {id} holds {held} of 60 replicas"
            );
        }
        for p in &topic.partitions {
            let mut replicas = p.replicas.to_vec();
            replicas.sort_unstable();
            replicas.dedup();
            assert_eq!(replicas.len(), 3);
            assert!(
                p.replicas.iter().any(|b| b % 2 == 0) && p.replicas.iter().any(|b| b % 2 == 1),
                "both racks: {:?}",
                p.replicas
            );
        }
    }

    let refused = |c: &Cluster, new| {
        let d = c.image.create_topics(
            &CreateTopics { topics: vec![new], validate_only: false },
            &mut Rng::seeded(1),
        );
        d.response[0].result.clone().unwrap_err()
    };
    let e = refused(&c, new("x", 1, 6));
    assert!(
        e.code == Code::INVALID_REPLICATION_FACTOR
            && e.message().contains("only 5 broker(s) are registered"),
        "{e}"
    );

    for _ in 0..10 {
        let command = CreateTopics {
            topics: vec![new(&format!("big{}", c.offset), 9_000, 1)],
            validate_only: false,
        };
        c.run(|_, _, image| image.create_topics(&command, &mut Rng::seeded(1)))[0]
            .result
            .as_ref()
            .unwrap();
    }
    assert_eq!(refused(&c, new("x", 9_000, 2)).code, Code::POLICY_VIOLATION);

    // With one of five fenced, the others take over its share.
    c.die(5);
    let command = CreateTopics { topics: vec![new("y", 4, 4)], validate_only: false };
    c.run(|_, _, image| image.create_topics(&command, &mut Rng::seeded(1)))[0]
        .result
        .as_ref()
        .unwrap();
    assert!(
        c.image
            .topic("y")
            .unwrap()
            .partitions
            .iter()
            .all(|p| !p.replicas.contains(&5) && p.isr.len() == 4)
    );

    // One that was stopped in order is as good as one that was killed, as nodes restart.
    c.beat(4, true);
    c.die(4);
    let command = CreateTopics { topics: vec![new("z", 4, 5)], validate_only: false };
    c.run(|_, _, image| image.create_topics(&command, &mut Rng::seeded(1)))[0]
        .result
        .as_ref()
        .unwrap();
    assert!(
        c.image
            .topic("z")
            .unwrap()
            .partitions
            .iter()
            .all(|p| p.isr.len() == 3 && ![4, 5].contains(&p.leader))
    );
}

#[test]
fn a_feature_that_one_broker_lacks_is_not_enabled() {
    let mut c = Cluster::empty();
    let level = |level| vec![Record::Feature { name: METADATA_VERSION.0.into(), level }];
    c.run(|_, _, _| Decision { records: level(27), response: () });
    c.join(1, 1, -1).unwrap();
    let register = |id: i32, max| BrokerRegistration {
        cluster_id: "c".into(),
        id,
        incarnation: TopicId([id as u8; 16]),
        endpoints: Vec::new(),
        features: vec![FeatureRange { feature: METADATA_VERSION.0.into(), min: 1, max }],
        rack: None,
        directories: Vec::new(),
        previous_epoch: -1,
    };
    assert_eq!(
        c.run(|c, at, image| c.register(at, image, register(2, 26))).unwrap_err().code,
        Code::UNSUPPORTED_VERSION
    );
    c.run(|c, at, image| c.register(at, image, register(2, 28))).unwrap();
    let update = |level| {
        [FeatureUpdate { name: METADATA_VERSION.0.into(), level, upgrade: UpgradeType::Upgrade }]
    };
    let e = c.image.update_features(&update(29), false).response.unwrap_err();
    assert!(e.message().contains("Broker 2 does not support this level"), "{e}");
    assert!(c.image.update_features(&update(28), false).response.is_ok());
}

#[test]
fn a_broker_leaves_when_it_holds_nothing() {
    let mut c = Cluster::of(2);
    c.topic("t", &[2], &[]);
    let remove = |c: &mut Cluster| c.run(|c, _, image| c.remove(image, 2)).map_err(|e| e.code);
    assert_eq!(remove(&mut c), Err(Code::INVALID_REQUEST));
    c.reassign("t", Some(&[1])).unwrap();
    c.alter(2, c.ask("t", &[1, 2])).unwrap_err();
    assert_eq!(remove(&mut c), Err(Code::INVALID_REQUEST), "it is running");
    c.die(2);
    assert_eq!(remove(&mut c), Ok(()));
    assert_eq!(remove(&mut c), Err(Code::BROKER_ID_NOT_REGISTERED));
}
