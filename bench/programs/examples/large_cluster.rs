//! Drives the controller's state machine through the life of a large cluster, and prints the cost
//! of each step as a JSON line: `large_cluster BROKERS PARTITIONS`. It needs Linux.

use std::collections::BTreeMap;
use wellhead_base::TopicId;
use wellhead_base::env::Rng;
use wellhead_base::limits::QUORUM_BATCH_BYTES_MAX;
use wellhead_state::controller::reconcile::ReconcilePolicy;
use wellhead_state::controller::{
    AlterPartition, BrokerHeartbeat, BrokerRegistration, Controller, DecisionContext,
};
use wellhead_state::image::{
    CreateTopics, Decision, GroupDefaults, ImageLoader, ImageSettings, MetadataEntry,
    MetadataImage, NewTopic, Partition, decode, encode_records, levels,
};

const SESSION_MS: i64 = 3_000;
const TICK_MS: i64 = 250;
const RACKS: i32 = 3;
const PARTITIONS_PER_TOPIC: i32 = 10;
/// A record's lengths, attributes and deltas in a large batch.
const RECORD_OVERHEAD_BYTES: usize = 9;
const POLICY: ReconcilePolicy = ReconcilePolicy {
    is_internal: |_| false,
    internal_factor: 3,
    transactions_factor: None,
    share_state_factor: None,
    return_leaders: true,
};

fn main() {
    let args: Result<Vec<i32>, _> = std::env::args().skip(1).map(|arg| arg.parse()).collect();
    let Ok(&[brokers @ RACKS..=i32::MAX, partitions]) = args.as_deref() else {
        eprintln!("usage: large_cluster BROKERS PARTITIONS, with at least {RACKS} brokers");
        std::process::exit(2);
    };
    let mut cluster = Cluster::new();
    (1..=brokers).for_each(|id| cluster.start_broker(id));
    cluster.measure("create topics of 10 partitions, one by one", |c| c.create(partitions));
    cluster.measure("10 idle seconds", |c| c.advance(10_000));
    cluster.measure("a broker is killed", |c| {
        let epoch = c.running.remove(&1).expect("broker 1 runs");
        c.commit(|controller, _, image| controller.on_broker_exit(image, 1, epoch));
    });
    cluster.assert_failed_over();
    cluster.measure("it returns and rejoins the ISRs", |c| {
        c.start_broker(1);
        c.expand_isrs();
    });
    cluster.measure("10 seconds in which its leaderships return", |c| c.advance(10_000));
    assert!(cluster.partitions().all(|p| p.isr.len() == 3 && p.leader == p.replicas[0]));
    cluster.measure("5 seconds in which a rack times out", |c| {
        c.running.retain(|id, _| id % RACKS != 0);
        c.advance(5_000);
    });
    cluster.assert_failed_over();
    let mut snapshot = Vec::new();
    cluster.measure("encode a snapshot", |c| snapshot = encode_records(&c.image.snapshot()));
    cluster.measure("load it", |c| {
        let mut loader = ImageLoader::for_cluster(MetadataImage::new(c.image.settings().clone()));
        snapshot.iter().try_for_each(|value| loader.value(value)).expect("a valid snapshot");
        assert!(loader.finish().is_ok_and(|image| image == c.image));
    });
}

/// A controller whose decisions commit at once.
struct Cluster {
    controller: Controller,
    image: MetadataImage,
    at: DecisionContext,
    /// The epochs of the brokers that send heartbeats.
    running: BTreeMap<i32, i64>,
    largest_batch_bytes: usize,
}

impl Cluster {
    fn new() -> Self {
        let image = MetadataImage::new(ImageSettings {
            cluster_id: "large".into(),
            node_id: 1,
            default_partitions: PARTITIONS_PER_TOPIC,
            default_replication_factor: Some(3),
            is_min_isr_configured: true,
            groups: GroupDefaults::default(),
        });
        Self {
            controller: Controller::new(0, SESSION_MS, &image),
            image,
            at: DecisionContext { now_ms: 0, offset: 0 },
            running: BTreeMap::new(),
            largest_batch_bytes: 0,
        }
    }

    fn measure(&mut self, name: &str, step: impl FnOnce(&mut Self)) {
        let (offset, before_ms) = (self.at.offset, cpu_ms());
        step(self);
        println!(
            r#"{{"step":"{name}","cpu_ms":{:.2},"records":{},"batch_mb":{:.2},"peak_mb":{:.0}}}"#,
            cpu_ms() - before_ms,
            self.at.offset - offset,
            std::mem::take(&mut self.largest_batch_bytes) as f64 / 1e6,
            number_after("VmHWM:", "/proc/self/status") / 1024.0,
        );
    }

    fn commit<R>(
        &mut self,
        command: impl FnOnce(&mut Controller, DecisionContext, &MetadataImage) -> Decision<R>,
    ) -> R {
        let decision = command(&mut self.controller, self.at, &self.image);
        let values = encode_records(&decision.records);
        let bytes = values.iter().map(|value| value.len() + RECORD_OVERHEAD_BYTES).sum();
        assert!(bytes <= QUORUM_BATCH_BYTES_MAX, "the quorum rejects a batch of {bytes} bytes");
        self.largest_batch_bytes = self.largest_batch_bytes.max(bytes);
        for value in values {
            let Ok(MetadataEntry::Record(record)) = decode(&value) else { panic!("{value:?}") };
            self.image.replay(&record).expect("the record fits the image");
            self.at.offset += 1;
        }
        decision.response
    }

    fn start_broker(&mut self, id: i32) {
        let registration = BrokerRegistration {
            cluster_id: self.image.cluster_id().into(),
            id,
            incarnation: TopicId::from_random(Rng::seeded(self.at.offset as u64).bytes()),
            endpoints: Vec::new(),
            features: levels(),
            rack: Some(format!("rack-{}", id % RACKS)),
            directories: Vec::new(),
            previous_epoch: -1,
        };
        let epoch = self.commit(|c, at, image| c.register(at, image, registration));
        self.running.insert(id, epoch.expect("the broker registers"));
        self.send_heartbeats();
    }

    fn send_heartbeats(&mut self) {
        for (id, epoch) in self.running.clone() {
            let offset = self.at.offset - 1;
            let beat = BrokerHeartbeat { id, epoch, offset, want_fence: false, want_stop: false };
            let result = self.commit(|c, at, image| c.heartbeat(at, image, beat, &[]));
            assert!(result.is_ok_and(|result| !result.fenced));
        }
    }

    fn create(&mut self, partitions: i32) {
        let mut rng = Rng::seeded(1);
        let defaults =
            NewTopic { num_partitions: -1, replication_factor: -1, ..NewTopic::default() };
        for n in 0..partitions / PARTITIONS_PER_TOPIC {
            let topics = vec![NewTopic { name: format!("topic-{n}"), ..defaults.clone() }];
            let request = CreateTopics { topics, validate_only: false };
            let mut created = self.commit(|_, _, image| image.create_topics(&request, &mut rng));
            created.remove(0).result.expect("the topic is created");
        }
    }

    /// Ticks as the broker's driver does.
    fn advance(&mut self, duration_ms: i64) {
        for _ in 0..duration_ms / TICK_MS {
            self.at.now_ms += TICK_MS;
            self.send_heartbeats();
            self.commit(|controller, at, image| {
                let is_due = at.now_ms >= controller.wake_at();
                let records = (is_due.then(|| controller.on_time(at, image).records))
                    .filter(|records| !records.is_empty())
                    .unwrap_or_else(|| controller.reconcile(at, image, &POLICY));
                Decision { records, response: () }
            });
        }
    }

    /// Each leader reports that all its followers have caught up.
    fn expand_isrs(&mut self) {
        let mut by_leader: BTreeMap<i32, Vec<AlterPartition>> = BTreeMap::new();
        for topic in self.image.topics() {
            for (partition, p) in (0..).zip(&topic.partitions).filter(|(_, p)| p.isr.len() < 3) {
                by_leader.entry(p.leader).or_default().push(AlterPartition {
                    topic: topic.id,
                    partition,
                    leader_epoch: p.leader_epoch,
                    partition_epoch: p.partition_epoch,
                    isr: p.replicas.iter().map(|id| (*id, self.running[id])).collect(),
                    recovering: false,
                });
            }
        }
        for (leader, requests) in by_leader {
            let sender = (leader, self.running[&leader]);
            let results = self.commit(|c, _, image| c.alter_partitions(image, sender, &requests));
            assert!(results.is_ok_and(|results| results.iter().all(Result::is_ok)));
        }
    }

    fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.image.topics().flat_map(|topic| &topic.partitions)
    }

    fn assert_failed_over(&self) {
        for p in self.partitions() {
            assert!(p.isr.iter().chain([&p.leader]).all(|id| self.running.contains_key(id)));
        }
    }
}

fn cpu_ms() -> f64 {
    // The scheduler updates the counter when it runs.
    std::thread::yield_now();
    number_after("", "/proc/self/schedstat") / 1e6
}

fn number_after(label: &str, path: &str) -> f64 {
    let text = std::fs::read_to_string(path).expect("the file is readable");
    let word = text.split_once(label).and_then(|(_, rest)| rest.split_whitespace().next());
    word.and_then(|word| word.parse().ok()).expect("a number follows the label")
}
