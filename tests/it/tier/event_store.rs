//! ReadKey and AppendIf give the same results on a tiered topic and on its untiered twin.

use super::fixture::{COLD, Node, UNTIERED, tp, wait_until};
use crate::embedded::WAIT;
use crate::event_store::{append, code, words};
use crate::groups::Raw;
use std::time::Duration;
use wellhead::event_store::{
    Change, Expected, FollowPosition, Follower, ReadOptions, StoreOptions,
};
use wellhead::{Code, EventStore, Producer, ProducerRecord};
use wellhead_record::{BatchBuilder, Batches, BuilderOptions};
use wellhead_wire::event_store::{AppendIfRequest, Condition, KeyVersion, ReadKeyRequest};

const TOPICS: [&str; 2] = ["tiered", "twin"];
const INDEXED: &[(&str, &str)] =
    &[("wellhead.key.index", "true"), ("wellhead.key.partitioner", "murmur2")];
const ALL: ReadKeyRequest = ReadKeyRequest {
    topic: String::new(),
    partition: 0,
    key: bytes::Bytes::new(),
    after: None,
    start_offset: 0,
    end_offset: i64::MAX,
    last: 0,
    max_bytes: 1 << 20,
    timeout_ms: 20_000,
};

/// The version on each topic.
type Versions = [KeyVersion; 2];

#[derive(Clone, Copy)]
enum If {
    Any,
    New,
    Unchanged(Versions),
}

struct Twins {
    node: Node,
    producers: i64,
}

impl Twins {
    fn start() -> Twins {
        let node = Node::start(&[]);
        node.create("tiered", &[COLD, INDEXED].concat());
        node.create("twin", &[UNTIERED, INDEXED].concat());
        Twins { node, producers: 1_000 }
    }

    fn restart(self) -> Twins {
        Twins { node: Node::open(self.node.stop(), &[]), ..self }
    }

    /// Keeps further records on the disk.
    fn stay_warm(&self) {
        self.node.wait_until_cold("tiered");
        self.node.alter("tiered", &[("local.retention.ms", "-2")]).unwrap();
    }

    fn append(&mut self, key: &str, condition: If) -> Result<Versions, Code> {
        self.producers += 1;
        self.append_as(self.producers, key, condition)
    }

    /// Appends two records.
    #[track_caller]
    fn append_as(&self, producer_id: i64, key: &str, condition: If) -> Result<Versions, Code> {
        let options = BuilderOptions {
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            ..Default::default()
        };
        let mut batch = BatchBuilder::new(options);
        for _ in 0..2 {
            batch.append(1, Some(key.as_bytes()), Some(b"event"), std::iter::empty()).unwrap();
        }
        let records = batch.finish().unwrap();
        let [tiered, twin] = [0, 1].map(|i| {
            let condition = match condition {
                If::Any => Condition::Any,
                If::New => Condition::New,
                If::Unchanged(versions) => Condition::Unchanged(versions[i]),
            };
            let (topic, key, records) =
                (TOPICS[i].into(), key.to_owned().into(), records.clone().into());
            let request = AppendIfRequest {
                topic,
                partition: 0,
                key,
                condition,
                timeout_ms: 20_000,
                records,
            };
            Raw::connect(&self.node.broker).call(0, &request)
        });
        assert_eq!(tiered.status.error_code, twin.status.error_code, "{tiered:?}");
        assert_eq!(position(tiered.version), position(twin.version));
        let code = twin.status.error_code;
        if code.is_ok() { Ok([tiered.version, twin.version]) } else { Err(code) }
    }

    /// The offsets of all pages, and the final version.
    #[track_caller]
    fn read(
        &self,
        key: &str,
        after: Option<Versions>,
        request: &ReadKeyRequest,
    ) -> Result<(Vec<i64>, Versions), Code> {
        let [tiered, twin] = [0, 1].map(|i| {
            let (topic, key, after) =
                (TOPICS[i].into(), key.to_owned().into(), after.map(|v| v[i]));
            self.read_pages(ReadKeyRequest { topic, key, after, ..request.clone() })
        });
        assert_eq!(tiered.as_ref().err(), twin.as_ref().err());
        let ((records, version, start), twin) = (tiered?, twin?);
        assert_eq!((&records, version.offset, start), (&twin.0, twin.1.offset, twin.2));
        if request.end_offset == i64::MAX {
            assert_eq!(position(version), position(twin.1));
        }
        Ok((Batches::new(&records).map(|b| b.unwrap().base_offset()).collect(), [version, twin.1]))
    }

    fn read_pages(&self, mut request: ReadKeyRequest) -> Result<(Vec<u8>, KeyVersion, i64), Code> {
        let (mut raw, mut records, mut version) = (Raw::connect(&self.node.broker), vec![], None);
        loop {
            let page = raw.call(0, &request);
            if !page.status.error_code.is_ok() {
                return Err(page.status.error_code);
            }
            let resume = page.resume_offset.unwrap_or(-1);
            if request.last > 0 {
                records.splice(0..0, page.records.iter().copied());
                version.get_or_insert(page.version);
                request.last -= Batches::new(&page.records).count() as i32;
                request.end_offset = resume;
            } else {
                records.extend_from_slice(&page.records);
                (version, request.start_offset) = (Some(page.version), resume);
            }
            if resume < 0 {
                return Ok((records, version.unwrap(), page.log_start_offset));
            }
        }
    }

    /// One record on each topic.
    fn transaction(&self, key: &str, commits: bool) {
        let producer =
            Producer::new(self.node.config.clone().set("transactional.id", "t")).unwrap();
        producer.init_transactions(WAIT).unwrap();
        producer.begin_transaction().unwrap();
        let ends = TOPICS.map(|topic| self.end(topic));
        for topic in TOPICS {
            let record =
                ProducerRecord { timestamp_ms: 1, ..ProducerRecord::text(topic, key, "x") };
            producer.send(&record).unwrap();
        }
        assert_eq!(producer.flush(WAIT), 0);
        let end = if commits { Producer::commit_transaction } else { Producer::abort_transaction };
        end(&producer, WAIT).unwrap();
        wait_until("the markers", || TOPICS.map(|topic| self.end(topic) - 2) == ends);
    }

    fn end(&self, topic: &str) -> i64 {
        self.node.offset(topic, wellhead::admin::OffsetSpec::Latest)
    }
}

fn position(version: KeyVersion) -> (i64, i32, u32) {
    (version.offset, version.leader_epoch, version.batch_crc)
}

#[test]
fn reads_by_key_cross_from_the_bucket_to_the_log() {
    let mut t = Twins::start();
    let first = t.append("ann", If::New).unwrap();
    t.transaction("ann", false);
    t.transaction("ann", true);
    t.append("bob", If::New).unwrap();
    t.append("ann", If::Any).unwrap();
    t.stay_warm();
    for expected in [&[0, 1, 4, 8, 9][..], &[0, 1, 4, 8, 9, 10, 11]] {
        assert_eq!(t.read("ann", None, &ALL).unwrap().0, expected);
        assert_eq!(t.read("ann", Some(first), &ALL).unwrap().0, expected[2..]);
        for key in ["ann", "bob", "nobody"] {
            for (start_offset, end_offset) in [(0, i64::MAX), (1, 9), (5, 10), (9, 11), (3, 3)] {
                for (last, max_bytes) in [(0, 1), (0, 200), (1, 200), (3, 1), (100, 1 << 20)] {
                    let request =
                        ReadKeyRequest { start_offset, end_offset, last, max_bytes, ..ALL };
                    t.read(key, None, &request).unwrap();
                }
            }
        }
        t.append("ann", If::Any).unwrap();
        t = t.restart();
    }
}

#[test]
fn conditions_see_the_records_in_the_bucket() {
    let mut t = Twins::start();
    let outdated = t.append("ann", If::New).unwrap();
    let ann = t.append("ann", If::Unchanged(outdated)).unwrap();
    let bob = t.append_as(7, "bob", If::New).unwrap();
    t.transaction("aborted", false);
    t.transaction("committed", true);
    let at_log_start = t.append("cy", If::New).unwrap();
    t.stay_warm();
    let mut t = t.restart();

    for (key, condition) in
        [("ann", If::New), ("ann", If::Unchanged(outdated)), ("committed", If::New)]
    {
        assert_eq!(t.append(key, condition), Err(Code::VERSION_CONFLICT));
    }
    for (key, versions) in [("ann", ann), ("cy", at_log_start)] {
        let other_crc = versions.map(|v| KeyVersion { batch_crc: v.batch_crc ^ 1, ..v });
        let other_epoch = versions.map(|v| KeyVersion { leader_epoch: v.leader_epoch + 1, ..v });
        for stale in [other_crc, other_epoch] {
            assert_eq!(t.append(key, If::Unchanged(stale)), Err(Code::STALE_VERSION));
            assert_eq!(t.read(key, Some(stale), &ALL), Err(Code::STALE_VERSION));
        }
        t.append(key, If::Unchanged(versions)).unwrap();
        assert_eq!(t.append(key, If::Unchanged(versions)), Err(Code::VERSION_CONFLICT));
    }
    assert_eq!(t.append_as(7, "bob", If::New), Ok(bob), "a duplicate");
    t.append("aborted", If::New).unwrap();
    assert_eq!(t.append("aborted", If::New), Err(Code::VERSION_CONFLICT));

    let deleted = t.node.admin.delete_records(&TOPICS.map(|topic| tp(topic).at(7)), WAIT).unwrap();
    assert!(deleted.iter().all(|partition| partition.error.is_none()));
    assert_eq!(t.append("bob", If::Unchanged(bob)), Err(Code::STALE_VERSION));
    assert_eq!(t.read("bob", Some(bob), &ALL), Err(Code::STALE_VERSION));
    assert_eq!(t.read("committed", None, &ALL).unwrap().0, [8]);
    t.append("bob", If::New).unwrap();
}

#[test]
fn without_the_bucket_only_recent_versions_and_events_are_available() {
    let node = Node::start(&[]);
    node.create("t", &[COLD, INDEXED].concat());
    let open = |node: &Node| {
        EventStore::from_admin(node.admin.clone(), "t", StoreOptions::default()).unwrap()
    };
    let old = append(&open(&node), "ann", "a", Expected::New).unwrap();
    let mut recent = append(&open(&node), "bob", "b", Expected::New).unwrap();
    node.wait_until_cold("t");
    node.set_bucket_away(true);

    // First the manifest is loaded, and then it is not.
    let check = |node: &Node, recent| {
        let (store, latest) = (open(node), ReadOptions::default().last(1));
        let recent = append(&store, "bob", "c", Expected::Version(recent)).unwrap();
        assert_eq!(words(&store.read_with("bob", latest).unwrap()), "c");
        let hasty = store.with_timeout(Duration::from_millis(100));
        assert_eq!(code(hasty.read("ann")), Code::TIMED_OUT);
        for condition in [Condition::New, Condition::Unchanged(version_before(node))] {
            let mut batch = BatchBuilder::new(BuilderOptions::default());
            batch.set_producer(7, 0, 0);
            batch.append(1, Some(b"ann"), None, std::iter::empty()).unwrap();
            let (topic, key, records) = ("t".into(), "ann".into(), batch.finish().unwrap().into());
            let request = AppendIfRequest {
                topic,
                partition: 0,
                key,
                condition,
                timeout_ms: 20_000,
                records,
            };
            let response = Raw::connect(&node.broker).call(0, &request);
            assert_eq!(response.status.error_code, Code::KAFKA_STORAGE_ERROR);
            assert!(!response.in_doubt);
        }
        recent
    };
    recent = check(&node, recent);
    let node = Node::open(node.stop(), &[]);
    check(&node, recent);

    node.set_bucket_away(false);
    let store = open(&node);
    assert_eq!(code(append(&store, "ann", "x", Expected::New)), Code::VERSION_CONFLICT);
    append(&store, "ann", "d", old).unwrap();
    let history = store.read("ann").unwrap();
    assert_eq!((&*words(&history), history.partial), ("a d", false));
}

/// The version of `ann` before its first event.
fn version_before(node: &Node) -> KeyVersion {
    let request = ReadKeyRequest { topic: "t".into(), key: "ann".into(), start_offset: 2, ..ALL };
    let latest = Raw::connect(&node.broker).call(0, &request).version;
    KeyVersion { offset: 0, leader_epoch: -1, batch_crc: 0, ..latest }
}

#[test]
fn a_topic_without_an_index_is_scanned_from_the_bucket() {
    let node = Node::start(&[]);
    node.create("t", COLD);
    node.produce("t", 0..30);
    node.wait_until_cold("t");
    let store = EventStore::from_admin(node.admin.clone(), "t", StoreOptions::default()).unwrap();
    let scanned = store.read("key").unwrap();
    assert_eq!((scanned.events.len(), scanned.partial), (30, false));

    node.alter("t", &INDEXED[..1]).unwrap();
    let page = node.admin.read_key("t", 0, b"key", 0..30, WAIT).unwrap().unwrap();
    assert_eq!(page.records.iter().map(wellhead::RecordSet::len).sum::<usize>(), 30);
}

#[test]
fn pages_and_followers_read_the_bucket() {
    let node = Node::start(&[]);
    node.create("t", &[COLD, INDEXED].concat());
    let store = EventStore::from_admin(node.admin.clone(), "t", StoreOptions::default()).unwrap();
    let first = append(&store, "k", "a b c", Expected::New).unwrap();
    append(&store, "k", "d e", &first).unwrap();
    node.wait_until_cold("t");
    let pages = store.pages("k", None, 2).map(|page| words(&page.unwrap()));
    assert_eq!(pages.collect::<Vec<_>>(), ["a b", "c d", "e"]);

    let offsets = |follower: wellhead::Result<Follower>, count| {
        let offset = |change| match change {
            Ok(Change::Appended { event, .. }) => event.offset,
            other => panic!("{other:?}"),
        };
        follower.unwrap().take(count).map(offset).collect::<Vec<_>>()
    };
    assert_eq!(offsets(store.follow(FollowPosition::default()), 5), [0, 1, 2, 3, 4]);
    assert_eq!(offsets(store.follow_key("k", (&first).into()), 2), [3, 4]);
}
