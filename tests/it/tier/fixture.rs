//! A broker that uploads and deletes at once.

use crate::embedded::WAIT;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use wellhead::admin::{
    AlterOp, ConfigChange, ConfigResource, ListedOffset, NewTopic, OffsetSpec, ResourceType,
};
use wellhead::{
    Admin, Broker, Consumer, Event, Producer, ProducerRecord, Properties, Result, TopicPartition,
};

/// The records of such a topic are uploaded, and then deleted locally.
pub const COLD: &[(&str, &str)] =
    &[("remote.storage.enable", "true"), ("local.retention.ms", "0"), ("retention.ms", "-1")];
/// These stay on the disk too.
pub const WARM: &[(&str, &str)] = &[("remote.storage.enable", "true"), ("retention.ms", "-1")];
pub const UNTIERED: &[(&str, &str)] = &[("retention.ms", "-1")];

pub struct Node {
    pub admin: Admin,
    pub config: Properties,
    pub broker: Broker,
    /// Has `data` and `bucket`.
    pub dir: tempfile::TempDir,
}

/// Offset, timestamp and value.
pub type Row = (i64, i64, String);

pub fn tp(topic: &str) -> TopicPartition {
    TopicPartition::new(topic, 0)
}

#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + 3 * WAIT;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// All files below a folder, sorted.
pub fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|e| e.path());
    let mut all: Vec<_> =
        entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    all.sort();
    all
}

impl Node {
    pub fn start(more: &[(&str, &str)]) -> Node {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("bucket")).unwrap();
        Node::open(dir, more)
    }

    pub fn open(dir: tempfile::TempDir, more: &[(&str, &str)]) -> Node {
        let url = format!("file://{}", dir.path().join("bucket").display());
        let mut properties = vec![
            ("wellhead.connection.bucket.url", &*url),
            ("wellhead.tier.connection", "bucket"),
            ("log.remote.storage.enable", "false"),
            ("wellhead.tier.interval.ms", "1"),
            ("wellhead.admin.listener", "127.0.0.1:0"),
            ("log.retention.check.interval.ms", "20"),
            ("log.cleaner.backoff.ms", "20"),
            ("auto.create.topics.enable", "false"),
            ("group.initial.rebalance.delay.ms", "0"),
            ("offsets.topic.num.partitions", "1"),
            ("transaction.state.log.num.partitions", "1"),
        ];
        properties.retain(|(name, _)| more.iter().all(|(other, _)| other != name));
        let broker = Broker::start(dir.path().join("data"), [&properties, more].concat()).unwrap();
        let config = Properties::new()
            .set("bootstrap.servers", broker.bootstrap_servers())
            .set("retry.backoff.ms", 5);
        Node { admin: Admin::new(&config).unwrap(), config, broker, dir }
    }

    pub fn stop(self) -> tempfile::TempDir {
        self.admin.close();
        self.broker.close().unwrap();
        self.dir
    }

    pub fn bucket(&self) -> PathBuf {
        self.dir.path().join("bucket")
    }

    /// The chunks and pages of all topics.
    pub fn chunks(&self) -> Vec<PathBuf> {
        let mut all = files(&self.bucket());
        all.retain(|path| {
            path.parent().unwrap().ends_with("data") && !path.to_string_lossy().contains('#')
        });
        all
    }

    /// Unmounts or mounts the bucket.
    pub fn set_bucket_away(&self, is_away: bool) {
        let (here, away) = (self.bucket(), self.dir.path().join("away"));
        if is_away { std::fs::rename(here, away) } else { std::fs::rename(away, here) }.unwrap();
    }

    /// With one partition. Waits until a topic that should be tiered is.
    pub fn create(&self, name: &str, configs: &[(&str, &str)]) {
        let is_tiered = configs.contains(&("remote.storage.enable", "true"));
        let configs = configs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        let topic = NewTopic {
            name: name.into(),
            partitions: 1,
            replication: 1,
            configs,
            ..Default::default()
        };
        self.admin.create_topics(&[topic], WAIT, false).unwrap().remove(0).1.unwrap();
        wait_until("the archive", || !is_tiered || self.is_tiered(name));
    }

    pub fn is_tiered(&self, topic: &str) -> bool {
        !self.admin.upload_backlogs(&[tp(topic)], WAIT).unwrap().is_empty()
    }

    pub fn alter(&self, topic: &str, configs: &[(&str, &str)]) -> Result<()> {
        self.alter_resource(
            ConfigResource { kind: ResourceType::Topic, name: topic.into() },
            configs,
        )
    }

    pub fn alter_resource(&self, resource: ConfigResource, configs: &[(&str, &str)]) -> Result<()> {
        let set = |&(name, value): &(&str, &str)| ConfigChange {
            name: name.into(),
            op: AlterOp::Set,
            value: Some(value.into()),
        };
        let changes = [(resource, configs.iter().map(set).collect())];
        self.admin.incremental_alter_configs(&changes, WAIT, false)?.remove(0).1
    }

    /// A batch for each ten numbers. A record's timestamp is 1000 plus its number.
    pub fn produce(&self, topic: &str, numbers: std::ops::Range<i64>) {
        let producer = Producer::new(self.config.clone().set("linger.ms", 50_000)).unwrap();
        for n in numbers {
            let value = format!("{n:0100}");
            let record = ProducerRecord {
                timestamp_ms: 1000 + n,
                ..ProducerRecord::text(topic, "key", &value)
            };
            producer.send(&record).unwrap();
            if n % 10 == 9 {
                assert_eq!(producer.flush(WAIT), 0);
            }
        }
        assert_eq!(producer.flush(WAIT), 0);
        assert!(
            producer.poll_reports(usize::MAX, Duration::ZERO).iter().all(|r| r.error.is_none())
        );
    }

    pub fn list(&self, topic: &str, spec: OffsetSpec, read_committed: bool) -> ListedOffset {
        self.admin
            .list_offsets(&[(tp(topic), spec)], read_committed, WAIT)
            .unwrap()
            .remove(0)
            .1
            .unwrap()
    }

    pub fn offset(&self, topic: &str, spec: OffsetSpec) -> i64 {
        self.list(topic, spec, false).offset
    }

    pub fn wait_until_uploaded(&self, topic: &str) {
        let end = self.offset(topic, OffsetSpec::Latest);
        wait_until("the upload", || {
            self.admin.upload_backlogs(&[tp(topic)], WAIT).unwrap()[0].1 >= end
        });
    }

    /// Waits until all records are only in the bucket.
    pub fn wait_until_cold(&self, topic: &str) {
        let end = self.offset(topic, OffsetSpec::Latest);
        wait_until("local deletion", || self.offset(topic, OffsetSpec::EarliestLocal) >= end);
    }

    /// It reports OFFSET_OUT_OF_RANGE as an error.
    pub fn consumer(&self, topic: &str, from: i64, more: &[(&str, &str)]) -> Consumer {
        let mut config = (self.config.clone().set("auto.offset.reset", "error"))
            .set("enable.partition.eof", true)
            .set("fetch.wait.max.ms", 20)
            .set("fetch.error.backoff.ms", 10);
        for (name, value) in more {
            config = config.set(*name, *value);
        }
        let consumer = Consumer::new(config).unwrap();
        consumer.assign(&[tp(topic).at(from)]).unwrap();
        consumer
    }

    pub fn read(&self, topic: &str, from: i64) -> Vec<Row> {
        read_to_end(&self.consumer(topic, from, &[]))
    }

    /// The sum of a metric's series, rounded up.
    pub fn metric(&self, name: &str) -> i64 {
        let mut stream = std::net::TcpStream::connect(self.broker.admin_addr().unwrap()).unwrap();
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        let mut page = String::new();
        stream.read_to_string(&mut page).unwrap();
        let series = page.lines().filter(|line| line.split(['{', ' ']).next() == Some(name));
        series
            .map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap())
            .sum::<f64>()
            .ceil() as i64
    }
}

pub fn read_to_end(consumer: &Consumer) -> Vec<Row> {
    let (mut rows, mut has_ended) = (Vec::new(), false);
    wait_until("the end of the partition", || {
        for event in consumer.poll(usize::MAX, Duration::from_millis(100)).unwrap() {
            match event {
                Event::Records(set) => rows.extend(set.iter().map(|r| {
                    let value = String::from_utf8_lossy(r.value.unwrap_or_default()).into_owned();
                    (r.offset, r.timestamp, value)
                })),
                Event::PartitionEof { .. } => has_ended = true,
                other => panic!("{other:?}"),
            }
        }
        has_ended
    });
    rows
}

/// What [`Node::produce`] writes to an empty topic.
pub fn rows(numbers: std::ops::Range<i64>) -> Vec<Row> {
    numbers.map(|n| (n, 1000 + n, format!("{n:0100}"))).collect()
}
