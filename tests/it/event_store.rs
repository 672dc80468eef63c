//! The event store on an embedded broker. Reads are tested with and without a key index.

use crate::embedded::WAIT;
use std::path::Path;
use std::time::Duration;
use wellhead::admin::{AlterOp, ConfigChange, ConfigResource, ResourceType};
use wellhead::event_store::{Expected, History, NewEvent, ReadOptions, StoreOptions, Version};
use wellhead::{
    Admin, AsyncEventStore, Broker, Code, EventStore, Producer, ProducerRecord, Result,
    TopicPartition,
};

/// The names of topics, which `options` configures.
pub(crate) const KINDS: [&str; 3] = ["partitioned", "indexed", "plain"];

pub(crate) fn options(topic: &str) -> StoreOptions {
    let options = StoreOptions::default().partitions(2);
    match topic {
        "indexed" => options.config("wellhead.key.partitioner", "none"),
        "plain" => self::options("indexed").config("wellhead.key.index", "false"),
        _ => options,
    }
}

pub(crate) fn append(
    store: &EventStore,
    key: &str,
    words: &str,
    expected: impl Into<Expected>,
) -> Result<Version> {
    store.append(key, &words.split(' ').map(NewEvent::new).collect::<Vec<_>>(), expected)
}

pub(crate) fn words(history: &History) -> String {
    let values = history.events.iter().map(|event| event.value.clone().unwrap());
    String::from_utf8(values.collect::<Vec<_>>().join(&b' ')).unwrap()
}

#[track_caller]
pub(crate) fn code<T>(result: Result<T>) -> Code {
    result.map(drop).unwrap_err().code
}

fn after(version: &Version) -> ReadOptions {
    ReadOptions::default().after(version.clone())
}

fn start(dir: &Path) -> Broker {
    Broker::start(dir, [("transaction.state.log.num.partitions", "1")]).unwrap()
}

pub(crate) struct Fixture {
    pub admin: Admin,
    broker: Broker,
    dir: tempfile::TempDir,
}

impl Fixture {
    pub fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let broker = start(&dir.path().join("data"));
        let address = broker.bootstrap_servers();
        let admin = Admin::new([("bootstrap.servers", &*address), ("retry.backoff.ms", "1")]);
        Self { admin: admin.unwrap(), broker, dir }
    }
    pub fn store(&self, topic: &str) -> EventStore {
        EventStore::from_admin(self.admin.clone(), topic, options(topic)).unwrap()
    }
    pub fn producer(&self, transactional_id: &str) -> Producer {
        let address = self.broker.bootstrap_servers();
        Producer::new([("bootstrap.servers", &*address), ("transactional.id", transactional_id)])
            .unwrap()
    }
    /// Runs a shell command beside the stopped broker's directory.
    pub fn restart(self, command: &str) -> Self {
        drop(self.broker);
        let mut shell = std::process::Command::new("sh");
        assert!(shell.args(["-ec", command]).current_dir(&self.dir).status().unwrap().success());
        Self { broker: start(&self.dir.path().join("data")), ..self }
    }
}

#[test]
fn an_append_succeeds_only_in_the_expected_state() {
    let f = Fixture::new();
    let store = f.store("accounts");
    let empty = store.read("ann").unwrap().version;
    assert_eq!((empty.partition(), empty.offset()), (None, None));
    let first = append(&store, "ann", "a b", &empty).unwrap();
    for outdated in [Expected::New, empty.into()] {
        assert_eq!(code(append(&store, "ann", "x", outdated)), Code::VERSION_CONFLICT);
    }
    for other in ["", "bob", "cy", "dee"] {
        append(&store, other, "y", Expected::New).unwrap();
    }
    assert_eq!(store.read("ann").unwrap().version, first);
    let second = append(&store, "ann", "c", first.to_string().parse::<Version>().unwrap()).unwrap();
    assert_ne!(first, second);

    let producer = f.producer("");
    producer.send(&ProducerRecord::to("accounts").key(b"ann").value(b"d")).unwrap();
    assert_eq!(producer.flush(WAIT), 0);
    assert_eq!(code(append(&store, "ann", "x", second)), Code::VERSION_CONFLICT);
    assert_eq!(code(store.append("ann", &[], Expected::Any)), Code::INVALID_ARG);
    let huge = "x".repeat(2 << 20);
    assert_eq!(code(append(&store, "ann", &huge, Expected::Any)), Code::MSG_SIZE_TOO_LARGE);
    assert_eq!(words(&store.read("ann").unwrap()), "a b c d");

    let topic = ConfigResource { kind: ResourceType::Topic, name: "accounts".into() };
    let configs = f.admin.describe_configs(&[topic], WAIT).unwrap().remove(0).1.unwrap();
    assert!(configs.iter().any(|c| c.name == "retention.ms" && c.value.as_deref() == Some("-1")));
    store.close();
    assert_eq!(code(store.read("ann")), Code::STATE);
}

#[tokio::test]
async fn one_of_many_concurrent_appends_to_a_key_succeeds() {
    let f = Fixture::new();
    let store = AsyncEventStore::from(f.store("accounts"));
    let mut tasks = tokio::task::JoinSet::new();
    for i in 0..300 {
        let (store, key) = (store.clone(), (i % 10).to_string());
        tasks.spawn(async move { store.append(key, &[NewEvent::new("a")], Expected::New).await });
    }
    let errors = tasks.join_all().await.into_iter().filter_map(|result| Some(result.err()?.code));
    assert_eq!(errors.collect::<Vec<_>>(), [Code::VERSION_CONFLICT; 290]);
    assert_eq!(words(&store.read("7").await.unwrap()), "a");
}

#[test]
fn reads_select_events_and_reveal_deleted_ones() {
    let f = Fixture::new();
    for topic in KINDS {
        let store = f.store(topic);
        let [a, c, e] = ["a", "b c", "d e"].map(|w| append(&store, "k", w, Expected::Any).unwrap());
        let check = |options, expected: &str, partial| {
            let history = store.read_with("k", options).unwrap();
            assert_eq!((&*words(&history), history.partial), (expected, partial), "{topic}");
            assert_eq!((&history.version, history.version.offset()), (&e, Some(4)), "{topic}");
        };
        let last = |count| ReadOptions::default().last(count);
        check(ReadOptions::default(), "a b c d e", false);
        check(after(&a), "b c d e", false);
        check(after(&e), "", false);
        check(after(&c).last(3), "d e", false);
        check(last(3), "c d e", false);
        check(last(0), "", false);
        let partition = TopicPartition::new(topic, e.partition().unwrap());
        f.admin.delete_records(&[partition.at(2)], WAIT).unwrap();
        check(ReadOptions::default(), "c d e", true);
        check(last(usize::MAX), "c d e", true);
        check(last(3), "c d e", false);
        check(after(&c), "d e", false);
        assert_eq!(code(store.read_with("k", after(&a))), Code::STALE_VERSION, "{topic}");
    }
}

#[test]
fn a_history_may_span_pages() {
    let (f, value) = (Fixture::new(), "x".repeat(600_000));
    for topic in KINDS {
        let store = f.store(topic);
        let version =
            [0; 5].map(|_| append(&store, "k", &value, Expected::Any).unwrap())[4].clone();
        for (last, offsets) in [(None, 0..5), (Some(4), 1..5)] {
            let history = store.read_with("k", ReadOptions::default().last(last)).unwrap();
            assert!(history.events.iter().map(|event| event.offset).eq(offsets), "{topic}");
            assert_eq!(history.version, version);
        }
        let pages = store.pages("k", None, 3).map(|page| page.unwrap().events.len());
        assert_eq!(pages.collect::<Vec<_>>(), [3, 2], "{topic}");
    }
}

#[test]
fn a_limited_read_continues_at_its_version_which_fails_an_append() {
    let f = Fixture::new();
    for topic in KINDS {
        let store = f.store(topic);
        let [a, _, head] = ["a", "b c d", "e f"].map(|w| {
            append(&store, "other", "x", Expected::Any).unwrap();
            append(&store, "k", w, Expected::Any).unwrap()
        });
        let pages = |after, limit| store.pages("k", after, limit).map(Result::unwrap);
        let all: Vec<_> = pages(None, 2).collect();
        let summary: Vec<_> = all.iter().map(|page| (words(page), page.more)).collect();
        let expected = [("a b", true), ("c d", true), ("e f", false)];
        assert_eq!(summary, expected.map(|(words, more)| (words.to_owned(), more)), "{topic}");
        assert!(all[2].version == head && all.iter().all(|page| !page.partial), "{topic}");
        assert_eq!(pages(None, 1).next().unwrap().version, a);
        assert_eq!(pages(Some(a), usize::MAX).map(|p| words(&p)).collect::<String>(), "b c d e f");
        assert_eq!(pages(Some(head), 1).map(|p| p.events.len()).collect::<Vec<_>>(), [0]);
        if topic == "partitioned" {
            assert_eq!(code(append(&store, "k", "x", &all[0].version)), Code::VERSION_CONFLICT);
            assert_eq!(code(append(&store, "k", "x", &all[1].version)), Code::VERSION_CONFLICT);
            append(&store, "k", "g", &all[2].version).unwrap();
        }
        for options in [ReadOptions::default().limit(0), ReadOptions::default().limit(1).last(1)] {
            assert_eq!(code(store.read_with("k", options)), Code::INVALID_ARG);
        }
    }
}

#[test]
fn a_version_that_was_read_without_the_index_works_with_it() {
    let f = Fixture::new();
    let set_index = |value: &str| {
        let topic = ConfigResource { kind: ResourceType::Topic, name: "accounts".into() };
        let (name, value) = ("wellhead.key.index".into(), Some(value.into()));
        let changes = [(topic, vec![ConfigChange { name, value, op: AlterOp::Set }])];
        f.admin.incremental_alter_configs(&changes, WAIT, false).unwrap().remove(0).1.unwrap();
    };
    f.store("accounts");
    set_index("false");
    let store = f.store("accounts");
    let keys = ["ann", "bob", "cy", "dee", "eve"];
    let versions = keys.map(|key| store.read(key).unwrap().version);
    set_index("true");
    let appended = keys.iter().zip(&versions).map(|(key, new)| append(&store, key, "a", new));
    let partitions: Vec<_> = appended.map(|version| version.unwrap().partition()).collect();
    assert!(partitions.contains(&Some(1)));
    assert_eq!(code(append(&store, "ann", "x", &versions[0])), Code::VERSION_CONFLICT);
}

#[test]
fn without_a_partitioner_conditions_are_refused_and_reads_search_every_partition() {
    let f = Fixture::new();
    let refusals = [Code::KEY_PARTITIONER_REQUIRED, Code::KEY_INDEX_DISABLED];
    for (topic, refusal) in KINDS[1..].iter().zip(refusals) {
        let store = f.store(topic);
        assert_eq!(code(append(&store, "k", "x", Expected::New)), refusal);
        store.append("k", &[NewEvent::new("a").timestamp_ms(1)], Expected::Any).unwrap();
        let version = store.read("k").unwrap().version;
        f.admin.create_partitions(&[(topic, 3, Vec::new())], WAIT, false).unwrap();
        let producer = f.producer("");
        producer.send(&ProducerRecord::to(topic).partition(2).key(b"k").value(b"b")).unwrap();
        assert_eq!(producer.flush(WAIT), 0);
        let (all, rest) =
            (store.read("k").unwrap(), store.read_with("k", after(&version)).unwrap());
        assert_eq!([words(&all), words(&rest)], ["a b", "b"]);
        assert_eq!((all.version.partition(), all.version), (Some(2), rest.version));
        let pages = store.pages("k", None, 1).map(|page| words(&page.unwrap()));
        assert_eq!(pages.collect::<Vec<_>>(), ["a", "b"]);
    }
}

#[test]
fn an_open_transaction_never_hides_events_from_a_scan() {
    let f = Fixture::new();
    let (store, producer) = (f.store("plain"), f.producer("t"));
    producer.init_transactions(WAIT).unwrap();
    producer.begin_transaction().unwrap();
    producer.send(&ProducerRecord::to("plain").key(b"k").value(b"aborted")).unwrap();
    assert_eq!(producer.flush(WAIT), 0);
    append(&store, "k", "a", Expected::Any).unwrap();
    assert_eq!(code(store.with_timeout(Duration::from_millis(100)).read("k")), Code::TIMED_OUT);
    producer.abort_transaction(WAIT).unwrap();
    let history = store.read("k").unwrap();
    assert_eq!((&*words(&history), history.partial), ("a", false));
}

#[test]
fn a_version_is_valid_only_for_its_key_and_topic() {
    let f = Fixture::new();
    let store = f.store("accounts");
    let version = append(&store, "ann", "a", Expected::New).unwrap();
    let is_foreign = |store: &EventStore, key| {
        assert_eq!(code(append(store, key, "x", &version)), Code::FOREIGN_VERSION);
        assert_eq!(code(store.read_with(key, after(&version))), Code::FOREIGN_VERSION);
    };
    is_foreign(&store, "bob");
    is_foreign(&f.store("orders"), "ann");

    let [reader, writer, successor] = [0; 3].map(|_| f.store("accounts"));
    f.admin.delete_topics(&["accounts"], WAIT).unwrap();
    assert_eq!(code(store.read("ann")), Code::UNKNOWN_TOPIC_OR_PART);
    assert_eq!(code(append(&store, "ann", "x", Expected::Any)), Code::UNKNOWN_TOPIC_OR_PART);
    let open = |options| EventStore::from_admin(f.admin.clone(), "accounts", options);
    assert_eq!(code(open(StoreOptions::default().create(false))), Code::UNKNOWN_TOPIC_OR_PART);
    open(StoreOptions::default().partitions(7).config("wellhead.key.partitioner", "fnv1a"))
        .unwrap();
    is_foreign(&store, "ann");
    let new = append(&writer, "ann", "b", Expected::New).unwrap();
    append(&successor, "ann", "c", new).unwrap();
    assert_eq!(words(&reader.read("ann").unwrap()), "b c");
}

#[test]
fn a_restore_invalidates_later_versions_and_producer_ids() {
    let f = Fixture::new();
    let stores = KINDS.map(|topic| f.store(topic));
    let f = f.restart("cp -a data backup");
    let lost = stores.each_ref().map(|store| {
        append(store, "k", "lost", Expected::Any).unwrap();
        store.read("k").unwrap().version
    });
    let f = f.restart("rm -r data; mv backup data");
    // New clients get the same producer ids, and use the sequences that the old ones would.
    for (store, lost) in KINDS.map(|topic| f.store(topic)).iter().zip(&lost) {
        let reused = append(store, "k", "a", Expected::Any).unwrap();
        assert!(reused.offset() == lost.offset() && reused != *lost);
        append(store, "k", "b", Expected::Any).unwrap();
    }
    for (store, lost) in stores.iter().zip(&lost) {
        assert_eq!(code(store.read_with("k", after(lost))), Code::STALE_VERSION);
        append(store, "k", "c", Expected::Any).unwrap();
        assert_eq!(words(&store.read("k").unwrap()), "a b c");
    }
    assert_eq!(code(append(&stores[0], "k", "x", &lost[0])), Code::STALE_VERSION);
}

#[test]
fn stored_versions_parse_and_damaged_ones_do_not() {
    let text = "v1.AAECAwQFBgcICQoLDA0ODwAAAAIAAAAHAAAAAAAAADIAAAADAAAACQAAAAAAAAApAAAABQiK8Ws";
    let version: Version = text.parse().unwrap();
    assert_eq!((version.partition(), version.offset()), (Some(2), Some(41)));
    assert_eq!(version.to_string(), text);
    for i in 0..text.len() {
        for damaged in [text[..i].to_owned(), format!("{}-{}", &text[..i], &text[i + 1..])] {
            assert_eq!(code(damaged.parse::<Version>()), Code::INVALID_ARG, "{damaged}");
        }
    }
}
