//! Opening data directories: several, missing, copied, incomplete, or of a later format. `inspect`
//! and `open` refuse with the same actionable message and change nothing.

use crate::embedded::WAIT;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use wellhead::admin::NewTopic;
use wellhead::{Admin, Broker, Code, Producer, ProducerRecord};
use wellhead_log::ReadUpTo;
use wellhead_net::{Address, in_process};
use wellhead_record::Batches;
use wellhead_wire::headers::{decode_response, encode_request};
use wellhead_wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};

fn of(dirs: &[&Path]) -> Vec<(String, String)> {
    let names: Vec<String> = dirs.iter().map(|d| d.display().to_string()).collect();
    vec![("log.dirs".to_owned(), names.join(","))]
}

fn open(dirs: &[&Path]) -> Broker {
    Broker::open(dirs[0], &of(dirs)).expect("the directories open")
}

fn create(broker: &Broker, name: &str, partitions: i32) {
    let admin = Admin::new([("bootstrap.servers", broker.bootstrap_servers())]).expect("an admin");
    let new = NewTopic { name: name.into(), partitions, replication: -1, ..NewTopic::default() };
    admin.create_topics(&[new], WAIT, false).expect("create").remove(0).1.expect("created");
}

fn produce(broker: &Broker, topic: &str, partition: i32, value: &str) {
    let p = Producer::new([("bootstrap.servers", broker.bootstrap_servers())]).expect("a producer");
    p.send(&ProducerRecord::to(topic).partition(partition).value(value.as_bytes())).expect("send");
    assert_eq!(p.flush(WAIT), 0);
    assert!(p.poll_reports(10, Duration::ZERO).iter().all(|r| r.error.is_none()));
    p.close(WAIT);
}

/// What a partition holds. Without a consumer, whose group would make a topic of its own.
fn read(broker: &Broker, topic: &str, partition: i32) -> Vec<String> {
    let partition = broker.node().partition(topic, partition).expect("it is in service");
    let bytes = partition
        .log
        .read(0, 1 << 20, ReadUpTo::HighWatermark, true)
        .expect("a read")
        .to_bytes()
        .expect("its bytes");
    let mut out = Vec::new();
    for batch in Batches::new(&bytes).map(|b| b.expect("a batch")) {
        batch.verify_crc().expect("whole");
        let mut scratch = Vec::new();
        let records = batch.records(&mut scratch, 1 << 20).expect("records");
        out.extend(records.map(|r| {
            String::from_utf8_lossy(r.expect("a record").value.unwrap_or_default()).into_owned()
        }));
    }
    out
}

/// What DescribeLogDirs says: directory, error, partitions.
fn described(broker: &Broker) -> Vec<(PathBuf, i16, Vec<String>)> {
    let Ok(Address::Embedded(name)) = Address::parse(&broker.embedded_address()) else {
        panic!("an embedded address")
    };
    let mut end = in_process::connect(&name).expect("connecting");
    end.requests
        .blocking_send(
            encode_request(&DescribeLogDirsRequest { topics: None }, 4, 1, None)
                .expect("a request"),
        )
        .expect("sending");
    let frame = end.responses.blocking_recv().expect("an answer").into_bytes().expect("its bytes");
    let answer: DescribeLogDirsResponse =
        decode_response::<DescribeLogDirsResponse>(&frame, 4).expect("it can be read").1;
    let one = |r: wellhead_wire::messages::describe_log_dirs_response::DescribeLogDirsResult| {
        let name = |t: &str, p: i32| format!("{t}-{p}");
        let partitions = r
            .topics
            .iter()
            .flat_map(|t| t.partitions.iter().map(|p| name(&t.name, p.partition_index)))
            .collect();
        (r.log_dir.into(), r.error_code, partitions)
    };
    answer.results.into_iter().map(one).collect()
}

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut out = BTreeMap::new();
    for e in fs::read_dir(dir).expect("a directory").map(|e| e.expect("an entry").path()) {
        if e.is_dir() {
            out.insert(e.clone(), Vec::new());
            out.extend(files(&e));
        } else {
            out.insert(e.clone(), fs::read(&e).expect("a file"));
        }
    }
    out
}

fn copy(from: &Path, to: &Path) {
    for (path, bytes) in files(from) {
        let to = to.join(path.strip_prefix(from).expect("it is below"));
        if path.is_dir() {
            fs::create_dir_all(to).expect("a directory");
        } else {
            fs::write(to, bytes).expect("a copy");
        }
    }
}

fn set_property(dir: &Path, key: &str, value: Option<&str>) {
    let path = dir.join("meta.properties");
    let text = fs::read_to_string(&path).expect("meta.properties");
    let mut lines: Vec<String> =
        text.lines().filter(|l| !l.starts_with(&format!("{key}="))).map(str::to_owned).collect();
    lines.extend(value.map(|v| format!("{key}={v}")));
    fs::write(path, lines.join("\n") + "\n").expect("written");
}

#[test]
fn a_missing_directory_takes_its_own_partitions_out_of_service_and_no_others() {
    let root = tempfile::tempdir().expect("a directory");
    let (a, b, away) = (root.path().join("a"), root.path().join("b"), root.path().join("away"));
    let broker = open(&[&a]);
    create(&broker, "old", 1);
    produce(&broker, "old", 0, "first");
    broker.close().expect("a clean stop");

    let both = [&*a, &*b];
    let broker = open(&both);
    create(&broker, "new", 4);
    for p in 0..4 {
        produce(&broker, "new", p, &format!("in {p}"));
    }
    let names = |names: &[&str]| names.iter().map(|n| (*n).to_owned()).collect::<Vec<_>>();
    let whole = vec![
        (a.clone(), 0, names(&["new-1", "new-3", "old-0"])),
        (b.clone(), 0, names(&["new-0", "new-2"])),
    ];
    assert_eq!(described(&broker), whole, "each goes where the fewest are");
    broker.close().expect("a clean stop");
    assert!(b.join("new-0").exists() && !b.join("__cluster_metadata-0").exists());

    let here = |broker: &Broker| {
        assert_eq!(read(broker, "old", 0), ["first"]);
        assert_eq!(
            (read(broker, "new", 1), read(broker, "new", 3)),
            (names(&["in 1"]), names(&["in 3"]))
        );
    };
    let gone = |broker: &Broker| {
        for p in [0, 2] {
            assert_eq!(
                broker.node().partition("new", p).err(),
                Some(Code::KAFKA_STORAGE_ERROR),
                "new-{p}"
            );
        }
    };
    fs::rename(&b, &away).expect("moved away");
    // Not there at all, as a disk that is not mounted, and something else in its place.
    for something in [false, true] {
        if something {
            fs::remove_dir_all(&b).expect("removed");
            fs::write(&b, "no directory").expect("written");
        }
        let findings = Broker::inspect(&a, &of(&both)).expect("it would open").join("\n");
        assert!(
            findings.contains("more partition(s) are out of service until the directory is back"),
            "{findings}"
        );
        let broker = open(&both);
        here(&broker);
        gone(&broker);
        // A new topic is served all the same.
        let name = format!("meanwhile-{something}");
        create(&broker, &name, 1);
        produce(&broker, &name, 0, "x");
        assert_eq!(
            described(&broker)[1].1,
            if something { Code::KAFKA_STORAGE_ERROR.0 } else { 0 }
        );
        broker.close().expect("a clean stop");
    }
    // Left out of log.dirs it is missing as well.
    let broker = open(&[&a]);
    here(&broker);
    gone(&broker);
    broker.close().expect("a clean stop");

    fs::remove_file(&b).expect("removed");
    fs::rename(&away, &b).expect("moved back");
    let broker = open(&[&b, &a]);
    here(&broker);
    assert_eq!(
        (read(&broker, "new", 0), read(&broker, "new", 2)),
        (names(&["in 0"]), names(&["in 2"]))
    );
    broker.close().expect("a clean stop");
}

/// Each row does something to a directory that was used (and one beside it), which then must not
/// open, with these words.
/// A name, a change to two directories, broker properties, and words of the error.
type Rejection = (
    &'static str,
    fn(&Path, &Path),
    &'static [(&'static str, &'static str)],
    &'static [&'static str],
);

const REJECTIONS: &[Rejection] = &[
    (
        "a later format",
        |a, _| set_property(a, "wellhead.format", Some("9")),
        &[],
        &["format \"9\"", "supports formats up to 8", "or a later one"],
    ),
    ("no format", |a, _| set_property(a, "wellhead.format", Some("x")), &[], &["format \"x\""]),
    (
        "a later Kafka",
        |a, _| set_property(a, "version", Some("2")),
        &[],
        &["meta.properties of version \"2\""],
    ),
    ("another node", |_, _| {}, &[("node.id", "7")], &["belongs to node 1", "node.id=1"]),
    (
        "the metadata left out",
        |a, _| fs::remove_dir_all(a.join("__cluster_metadata-0")).unwrap(),
        &[],
        &["t-0 first", "__cluster_metadata-0", "backup"],
    ),
    (
        "the metadata's files left out",
        |a, _| {
            fs::remove_dir_all(a.join("__cluster_metadata-0")).unwrap();
            fs::create_dir(a.join("__cluster_metadata-0")).unwrap();
            fs::remove_file(a.join("recovery-point-offset-checkpoint")).unwrap();
        },
        &[],
        &["t-0 first", "__cluster_metadata-0"],
    ),
    (
        "every partition left out",
        |a, _| {
            fs::remove_dir_all(a.join("__cluster_metadata-0")).unwrap();
            fs::remove_dir_all(a.join("t-0")).unwrap();
        },
        &[],
        &["recovery points", "__cluster_metadata-0"],
    ),
    (
        "ZooKeeper's",
        |a, _| {
            fs::remove_dir_all(a.join("__cluster_metadata-0")).unwrap();
            fs::write(
                a.join("meta.properties"),
                "version=0\nbroker.id=1\ncluster.id=4l8n7ZddRcSWaDnUYGoKGg\n",
            )
            .unwrap();
        },
        &[],
        &["ZooKeeper", "KRaft"],
    ),
    ("a copy beside it", |a, b| copy(a, b), &[], &["the same directory.id", "/a", "/b"]),
    (
        "a partition twice",
        |a, b| {
            copy(a, b);
            set_property(b, "directory.id", None);
            fs::remove_dir_all(b.join("__cluster_metadata-0")).unwrap();
        },
        &[],
        &["t-0 is in two", "/a", "/b"],
    ),
    (
        "the metadata twice",
        |a, b| {
            copy(a, b);
            set_property(b, "directory.id", None);
        },
        &[],
        &["__cluster_metadata-0 is in two", "/a", "/b"],
    ),
    ("another cluster's", |_, b| drop(open(&[b])), &[], &["two clusters", "/a", "/b"]),
];

#[test]
fn a_rejected_directory_is_reported_and_unchanged() {
    for (name, change, properties, words) in REJECTIONS {
        for clean in [true, false] {
            let root = tempfile::tempdir().expect("a directory");
            let (a, b) = (root.path().join("a"), root.path().join("b"));
            fs::create_dir_all(&b).expect("a directory");
            let broker = open(&[&a]);
            create(&broker, "t", 1);
            produce(&broker, "t", 0, "kept");
            broker.close().expect("a clean stop");

            if !clean {
                fs::remove_file(a.join(".kafka_cleanshutdown")).expect("the marker");
                let mut log = fs::read(a.join("t-0/00000000000000000000.log")).expect("the log");
                log.extend_from_slice(b"cut off");
                fs::write(a.join("t-0/00000000000000000000.log"), log).expect("written");
            }
            change(&a, &b);
            let mut all = of(&[&a, &b]);
            all.extend(properties.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())));

            let before = files(root.path());
            let Err(inspected) = Broker::inspect(&a, &all) else {
                panic!("{name}: inspect finds nothing")
            };
            let Err(refused) = Broker::open(&a, &all) else { panic!("{name}: it opened") };
            assert_eq!(
                (inspected.code, inspected.message()),
                (refused.code, refused.message()),
                "{name}"
            );
            for word in *words {
                assert!(
                    refused.message().contains(word),
                    "{name}: {word:?} is missing in {refused}"
                );
            }

            let after = files(root.path());
            let changed: Vec<_> = before
                .keys()
                .chain(after.keys())
                .filter(|p| before.get(*p) != after.get(*p))
                .collect();
            assert!(changed.is_empty(), "{name} (clean: {clean}): {changed:?}");
        }
    }
}

#[test]
fn a_directory_without_its_properties_is_served_under_a_new_id() {
    let dir = tempfile::tempdir().expect("a directory");
    assert!(
        Broker::inspect(&dir.path().join("none"), &[]).expect("a new one").is_empty()
            && !dir.path().join("none").exists()
    );
    let broker = open(&[dir.path()]);
    create(&broker, "t", 1);
    produce(&broker, "t", 0, "kept");
    assert!(Broker::inspect(dir.path(), &[]).expect_err("it is open").message().contains("in use"));
    let id = broker.cluster_id();
    broker.close().expect("a clean stop");
    assert!(Broker::inspect(dir.path(), &[]).expect("it would open").is_empty());
    fs::remove_file(dir.path().join("meta.properties")).expect("lost");
    let findings = Broker::inspect(dir.path(), &[]).expect("it would open");
    assert!(
        findings.len() == 1
            && findings[0].contains("meta.properties")
            && findings[0].contains("cluster.id"),
        "{findings:?}"
    );
    let broker = open(&[dir.path()]);
    assert_eq!(read(&broker, "t", 0), ["kept"]);
    assert_ne!(broker.cluster_id(), id);
    broker.close().expect("a clean stop");
}

/// The procedure of docs/guides/operations.md for a backup of a running node.
#[test]
fn a_live_copy_without_the_journal_has_every_acknowledged_record() {
    let root = tempfile::tempdir().expect("a directory");
    let (live, backup) = (root.path().join("live"), root.path().join("backup"));
    let broker = open(&[&live]);
    create(&broker, "t", 64);
    // Small batches for many partitions are committed through the journal.
    let config = [("bootstrap.servers", &*broker.bootstrap_servers()), ("linger.ms", "60000")]
        .map(|(k, v)| (k, v.to_owned()));
    let producer = Producer::new(config).expect("a producer");
    for partition in 0..64 {
        producer
            .send(&ProducerRecord::to("t").partition(partition).value("x".as_bytes()))
            .expect("send");
    }
    assert_eq!(producer.flush(WAIT), 0);
    // `cp` reports a temporary file that vanishes, but copies the rest.
    std::process::Command::new("cp").arg("-a").args([&live, &backup]).status().expect("cp runs");
    let removed = [0, 1].map(|n| fs::remove_file(backup.join(format!("wellhead-journal-{n}"))));
    assert!(removed.iter().any(Result::is_ok), "the journal was not used");
    producer.close(WAIT);
    broker.close().expect("a clean stop");

    let restored = open(&[&backup]);
    (0..64).for_each(|partition| assert_eq!(read(&restored, "t", partition), ["x"]));
}
