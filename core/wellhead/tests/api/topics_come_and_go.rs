//! Tests clients while topics are created, deleted, recreated or given more partitions.

use std::time::{Duration, Instant};
use wellhead::admin::NewTopic;
use wellhead::{Admin, Broker, Code, Consumer, Event, Producer, ProducerRecord, TopicPartition};

const LONG: Duration = Duration::from_secs(60);

struct World {
    broker: Broker,
    admin: Admin,
    _dir: tempfile::TempDir,
}
impl World {
    fn new() -> World {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::open(
            dir.path(),
            &[("auto.create.topics.enable".to_owned(), "false".to_owned())],
        )
        .unwrap();
        let admin = Admin::new([("bootstrap.servers", broker.bootstrap_servers())]).unwrap();
        World { broker, admin, _dir: dir }
    }
    fn make(&self, topic: &str, partitions: i32) {
        let new =
            NewTopic { name: topic.to_owned(), partitions, replication: 1, ..NewTopic::default() };
        self.admin.create_topics(&[new], LONG, false).unwrap().pop().unwrap().1.unwrap();
    }
    fn delete(&self, topic: &str) {
        self.admin.delete_topics(&[topic], LONG).unwrap().pop().unwrap().1.unwrap();
    }
    fn consumer(&self, more: &[(&str, &str)]) -> Consumer {
        let at = self.broker.bootstrap_servers();
        let mut pairs = vec![("bootstrap.servers", at.as_str()), ("auto.offset.reset", "earliest")];
        pairs.extend_from_slice(more);
        Consumer::new(pairs).unwrap()
    }
    fn producer(&self, more: &[(&str, &str)]) -> Producer {
        let at = self.broker.bootstrap_servers();
        let mut pairs = vec![("bootstrap.servers", at.as_str())];
        pairs.extend_from_slice(more);
        Producer::new(pairs).unwrap()
    }
    fn write(&self, topic: &str, partition: i32, values: &[&str]) {
        let p = self.producer(&[]);
        for v in values {
            p.send(&ProducerRecord::to(topic).partition(partition).value(v.as_bytes())).unwrap();
        }
        assert_eq!(p.flush(LONG), 0);
        assert!(p.poll_reports(100, Duration::ZERO).iter().all(|r| r.error.is_none()));
    }
}

/// Reads until `n` records came, or as many errors as `errors`.
fn read(c: &Consumer, n: usize, errors: usize) -> (Vec<String>, Vec<wellhead::Error>) {
    let (mut got, mut reported, until) = (Vec::new(), Vec::new(), Instant::now() + LONG);
    while got.len() < n || reported.len() < errors {
        assert!(Instant::now() < until, "{got:?} {reported:?}");
        for e in c.poll(100, Duration::from_millis(100)).unwrap() {
            match e {
                Event::Records(set) => got
                    .extend(set.values().map(|v| String::from_utf8(v.unwrap().to_vec()).unwrap())),
                Event::Error(e) => reported.push(e),
                _ => {}
            }
        }
    }
    (got, reported)
}

/// Nothing came for five minutes, and no error.
#[test]
fn an_assigned_partition_is_read_once_it_is_there() {
    let w = World::new();
    let c = w.consumer(&[]);
    c.assign(&[TopicPartition::new("t", 0).at(0), TopicPartition::new("t", 1).at(0)]).unwrap();
    let (_, reported) = read(&c, 0, 2);
    assert!(
        reported
            .iter()
            .all(|e| e.code == Code::UNKNOWN_TOPIC_OR_PART && e.message().contains("t [")),
        "{reported:?}"
    );
    w.make("t", 1);
    w.write("t", 0, &["one", "two"]);
    assert_eq!(read(&c, 2, 0).0, ["one", "two"]);
    // The other partition comes later still.
    w.admin
        .create_partitions(&[("t", 2, Vec::new())], LONG, false)
        .unwrap()
        .pop()
        .unwrap()
        .1
        .unwrap();
    w.write("t", 1, &["three"]);
    let (got, reported) = read(&c, 1, 0);
    assert_eq!((got, reported.len()), (vec!["three".to_owned()], 0), "it was reported once");
}

#[test]
fn a_recreated_topic_is_read_from_its_first_record() {
    let w = World::new();
    let assigned = w.consumer(&[]);
    let member = w.consumer(&[("group.id", "g"), ("enable.auto.commit", "false")]);
    w.make("t", 1);
    w.write("t", 0, &["old", "older"]);
    assigned.assign(&[TopicPartition::new("t", 0).at(0)]).unwrap();
    member.subscribe(&["t"]).unwrap();
    for c in [&assigned, &member] {
        assert_eq!(read(c, 2, 0).0, ["old", "older"]);
    }
    w.delete("t");
    w.make("t", 1);
    // More than the old one had: a position in that one would pass over the first.
    w.write("t", 0, &["a", "b", "c", "d"]);
    for c in [&assigned, &member] {
        assert_eq!(read(c, 4, 0).0, ["a", "b", "c", "d"]);
    }
}

/// The member that shares the partitions looked every five minutes.
#[test]
fn added_partitions_reach_a_subscription() {
    let w = World::new();
    w.make("t", 1);
    let c = w.consumer(&[("group.id", "g")]);
    c.subscribe(&["t"]).unwrap();
    w.write("t", 0, &["one"]);
    assert_eq!(read(&c, 1, 0).0, ["one"]);
    w.admin
        .create_partitions(&[("t", 2, Vec::new())], LONG, false)
        .unwrap()
        .pop()
        .unwrap()
        .1
        .unwrap();
    w.write("t", 1, &["two"]);
    assert_eq!(read(&c, 1, 0).0, ["two"]);
}

#[test]
fn a_producer_writes_to_a_recreated_topic_and_hears_of_one_that_is_gone() {
    let w = World::new();
    w.make("t", 2);
    let p = w.producer(&[("topic.metadata.propagation.max.ms", "300"), ("linger.ms", "0")]);
    let send = |value: &str| {
        p.send(&ProducerRecord::to("t").partition(0).value(value.as_bytes())).unwrap();
        let report = p.poll_reports(1, LONG).pop().expect("in time");
        report.error.map_or(Ok(report.base_offset), |e| Err(e.code))
    };
    assert_eq!((send("a"), send("b")), (Ok(0), Ok(1)));
    w.delete("t");
    assert_eq!(send("lost"), Err(Code::UNKNOWN_TOPIC_OR_PART));
    assert_eq!(send("lost too"), Err(Code::UNKNOWN_TOPIC_OR_PART));
    w.make("t", 1);
    assert_eq!((send("c"), send("d")), (Ok(0), Ok(1)));
    // Deleted and made between two records.
    w.delete("t");
    w.make("t", 1);
    assert_eq!((send("e"), send("f")), (Ok(0), Ok(1)));
}
