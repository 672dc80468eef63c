//! A topic and a group for tests of the KIP-848 and share consumers. They run on an embedded
//! broker, or on the one that `WELLHEAD_TEST_BOOTSTRAP` names, such as Apache Kafka.

use crate::embedded::WAIT;
use std::time::{Duration, Instant};
use wellhead::admin::{AlterOp, ConfigChange, ConfigResource, NewTopic, ResourceType};
use wellhead::{Admin, Broker, Producer, ProducerRecord, Properties};

pub(crate) const POLL: Duration = Duration::from_millis(20);

/// Repeats `attempt`, which must block briefly, until it succeeds.
#[track_caller]
pub(crate) fn until<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + 3 * WAIT;
    loop {
        if let Some(found) = attempt() {
            return found;
        }
        assert!(Instant::now() < deadline, "the condition was never met");
    }
}

pub(crate) struct Fixture {
    /// Of both the topic and the group.
    pub name: &'static str,
    pub admin: Admin,
    bootstrap: String,
    pub embedded: Option<(Broker, tempfile::TempDir)>,
}

impl Fixture {
    pub fn new(name: &'static str, partitions: i32, group_configs: &[(&str, &str)]) -> Fixture {
        let mut embedded = None;
        let bootstrap = std::env::var("WELLHEAD_TEST_BOOTSTRAP").unwrap_or_else(|_| {
            let dir = tempfile::tempdir().unwrap();
            let small = ["offsets.topic", "share.coordinator.state.topic", "transaction.state.log"]
                .map(|topic| (format!("{topic}.num.partitions"), "1"));
            embedded.insert((Broker::start(dir.path(), small).unwrap(), dir)).0.bootstrap_servers()
        });
        let admin = Admin::new([("bootstrap.servers", &bootstrap)]).unwrap();
        let fixture = Fixture { name, admin, bootstrap, embedded };
        fixture.configure(&[
            ("consumer.heartbeat.interval.ms", "100"),
            ("share.heartbeat.interval.ms", "100"),
            ("share.auto.offset.reset", "earliest"),
        ]);
        if !group_configs.is_empty() {
            fixture.configure(group_configs);
        }
        fixture.create_topic(name, partitions, &[]);
        fixture
    }

    pub fn configure(&self, configs: &[(&str, &str)]) {
        let group = ConfigResource { kind: ResourceType::Group, name: self.name.into() };
        let set = |&(name, value): &(&str, &str)| ConfigChange {
            name: name.into(),
            op: AlterOp::Set,
            value: Some(value.into()),
        };
        let changes = [(group, configs.iter().map(set).collect())];
        self.admin.incremental_alter_configs(&changes, WAIT, false).unwrap().remove(0).1.unwrap();
    }

    pub fn create_topic(&self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        let configs = configs.iter().map(|&(name, value)| (name.into(), value.into())).collect();
        let topic = NewTopic {
            name: name.into(),
            partitions,
            replication: 1,
            configs,
            ..Default::default()
        };
        self.admin.create_topics(&[topic], 3 * WAIT, false).unwrap().remove(0).1.unwrap();
    }

    pub fn properties(&self, more: &[(&str, &str)]) -> Properties {
        let base =
            Properties::new().set("bootstrap.servers", &self.bootstrap).set("group.id", self.name);
        more.iter().fold(base, |all, (name, value)| all.set(*name, value))
    }

    /// Writes one record to each of these partitions.
    pub fn produce(&self, partitions: impl IntoIterator<Item = i32>) {
        let producer = Producer::new(self.properties(&[("linger.ms", "1000")])).unwrap();
        for partition in partitions {
            producer
                .send(&ProducerRecord::to(self.name).partition(partition).value(b"job"))
                .unwrap();
        }
        assert_eq!(producer.flush(WAIT), 0);
    }
}
