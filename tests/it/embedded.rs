//! An embedded broker and our own clients in one process: produce, read in a group, replay,
//! restart.

use std::path::Path;
use std::time::{Duration, Instant};
use wellhead::{
    Admin, Broker, Code, Consumer, Event, Producer, ProducerRecord, TopicPartition, admin::NewTopic,
};

pub(crate) const WAIT: Duration = Duration::from_secs(20);

pub(crate) fn open(dir: &Path) -> Broker {
    Broker::open(dir, &[]).expect("the broker opens")
}

fn pairs<'a>(b: &'a str, group: &'a str) -> [(&'static str, &'a str); 4] {
    [
        ("bootstrap.servers", b),
        ("group.id", group),
        ("auto.offset.reset", "earliest"),
        ("enable.auto.commit", "false"),
    ]
}

/// Produces `n` records with their number as value, and waits until all are acknowledged.
fn produce(bootstrap: &str, topic: &str, from: u64, n: u64, extra: &[(&str, &str)]) {
    let p = Producer::new([("bootstrap.servers", bootstrap)].iter().chain(extra).copied())
        .expect("a producer");
    for i in from..from + n {
        let value = i.to_string();
        while let Err(e) =
            p.send(&ProducerRecord::to(topic).partition(0).value(value.as_bytes()).token(i))
        {
            assert_eq!(e.code, Code::QUEUE_FULL, "{e}");
            assert!(p.poll_reports(1000, WAIT).iter().all(|r| r.error.is_none()));
        }
    }
    assert_eq!(p.flush(WAIT), 0);
    let reports = p.poll_reports(usize::MAX, Duration::ZERO);
    let errors: Vec<_> = reports.iter().filter_map(|r| r.error.as_ref()).collect();
    assert!(errors.is_empty(), "{errors:?}");
    p.close(WAIT);
}

/// Reads until `n` records came; their values as numbers with their offsets.
fn read(c: &Consumer, n: usize) -> Vec<(i64, u64)> {
    let (mut out, end) = (Vec::new(), Instant::now() + WAIT);
    while out.len() < n && Instant::now() < end {
        for e in c.poll(10_000, Duration::from_millis(200)).expect("poll") {
            match e {
                Event::Records(set) => {
                    for r in set.iter() {
                        out.push((
                            r.offset,
                            std::str::from_utf8(r.value.expect("a value"))
                                .expect("text")
                                .parse()
                                .expect("a number"),
                        ));
                    }
                }
                Event::Error(e) => panic!("{e}"),
                _ => {}
            }
        }
    }
    out
}

fn numbers(range: std::ops::Range<u64>) -> Vec<(i64, u64)> {
    range.map(|i| (i as i64, i)).collect()
}

#[test]
fn a_group_resumes_after_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = open(dir.path());
    produce(&broker.bootstrap_servers(), "t", 0, 1000, &[]);
    let c = Consumer::new(pairs(&broker.bootstrap_servers(), "g")).expect("a consumer");
    c.subscribe(&["t"]).expect("subscribe");
    assert_eq!(read(&c, 1000), numbers(0..1000));
    c.commit(Some(&[TopicPartition::new("t", 0).at(600)]), WAIT).expect("commit");
    c.close(WAIT).expect("close");
    broker.close().expect("a clean stop");
    drop(broker);

    let broker = open(dir.path());
    produce(&broker.bootstrap_servers(), "t", 1000, 10, &[]);
    let c = Consumer::new(pairs(&broker.bootstrap_servers(), "g")).expect("a consumer");
    c.subscribe(&["t"]).expect("subscribe");
    assert_eq!(read(&c, 410), numbers(600..1010));
    c.close(WAIT).expect("close");
}

#[test]
fn every_codec_and_acks_reads_back_by_replay() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = open(dir.path());
    let b = broker.bootstrap_servers();
    let mut next = 0;
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        for acks in ["1", "all"] {
            let idempotent = if acks == "all" { "true" } else { "false" };
            produce(
                &b,
                "codecs",
                next,
                300,
                &[("compression.type", codec), ("acks", acks), ("enable.idempotence", idempotent)],
            );
            next += 300;
        }
    }
    let c = Consumer::new(pairs(&b, "replay")).expect("a consumer");
    c.assign(&[TopicPartition::new("codecs", 0).at(150)]).expect("assign");
    assert_eq!(read(&c, (next - 150) as usize), numbers(150..next));
    c.seek(&TopicPartition::new("codecs", 0), 10, WAIT).expect("seek");
    assert_eq!(read(&c, 20)[..20], numbers(10..30)[..]);
    c.close(WAIT).expect("close");
}

#[test]
fn a_second_broker_on_the_directory_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = open(dir.path());
    let Err(second) = Broker::open(dir.path(), &[]) else {
        panic!("two brokers hold one directory")
    };
    assert!(second.to_string().contains(&*dir.path().to_string_lossy()), "{second}");
    broker.close().expect("a clean stop");
    drop(broker);
    drop(open(dir.path()));
}

#[test]
fn admin_makes_and_removes_topics() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = open(dir.path());
    let admin = Admin::new([("bootstrap.servers", broker.bootstrap_servers())]).expect("an admin");
    let new = |n: &str| NewTopic {
        name: n.into(),
        partitions: 3,
        replication: -1,
        ..NewTopic::default()
    };
    let made = admin.create_topics(&[new("a"), new("bad/name")], WAIT, false).expect("create");
    assert!(
        made[0].1.is_ok() && made[1].1.as_ref().is_err_and(|e| e.code == Code::TOPIC_EXCEPTION),
        "{made:?}"
    );
    let again = admin.create_topics(&[new("a")], WAIT, false).expect("create");
    assert!(again[0].1.as_ref().is_err_and(|e| e.code == Code::TOPIC_ALREADY_EXISTS), "{again:?}");
    assert_eq!(admin.describe_topics(&["a"], WAIT).expect("describe")[0].partitions.len(), 3);
    assert!(admin.delete_topics(&["a"], WAIT).expect("delete")[0].1.is_ok());
    assert!(admin.metadata(None, WAIT).expect("metadata").topics.iter().all(|t| &*t.name != "a"));
}

/// A power cut in the middle of a deletion can leave a directory of records without its topic id. A
/// topic made under its name later must not get them: it was taken for the new topic's own, once
/// the power went again before the new id was written (simulation, seed 1121).
#[test]
fn a_new_topic_does_not_get_what_an_interrupted_deletion_left() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = open(dir.path());
    produce(&broker.bootstrap_servers(), "old", 0, 10, &[]);
    broker.close().expect("a clean stop");
    drop(broker);
    std::fs::rename(dir.path().join("old-0"), dir.path().join("new-0"))
        .expect("left by a deletion");
    std::fs::remove_file(dir.path().join("new-0/partition.metadata")).expect("lost with the power");

    let broker = open(dir.path());
    let admin = Admin::new([("bootstrap.servers", broker.bootstrap_servers())]).expect("an admin");
    let topic =
        NewTopic { name: "new".into(), partitions: 1, replication: -1, ..NewTopic::default() };
    for (_, r) in admin.create_topics(&[topic], WAIT, false).expect("create") {
        r.expect("it is created");
    }
    let c = Consumer::new([("bootstrap.servers", broker.bootstrap_servers())]).expect("a consumer");
    assert_eq!(
        c.query_watermarks(&TopicPartition::new("new", 0), WAIT).expect("watermarks"),
        (0, 0)
    );
    let names: Vec<String> = std::fs::read_dir(dir.path())
        .expect("the directory")
        .flatten()
        .map(|e| e.file_name().to_string_lossy().into_owned())
        .collect();
    assert!(
        names.iter().any(|n| n.starts_with("new-0.") && n.ends_with("-stray")),
        "it is kept aside: {names:?}"
    );
    produce(&broker.bootstrap_servers(), "new", 0, 3, &[]);
    assert_eq!(
        c.query_watermarks(&TopicPartition::new("new", 0), WAIT).expect("watermarks"),
        (0, 3)
    );
}
