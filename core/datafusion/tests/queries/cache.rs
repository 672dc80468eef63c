//! The scan cache never changes a result, whatever happens to the topic or to its files.

use crate::common::one_off;
use crate::common::{Session, WAIT};
use std::fs::{self, Permissions};
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use wellhead_base::Code;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_client::admin::Acl;
use wellhead_client::{Producer, ProducerRecord, TopicPartition};
use wellhead_query::cache::{CachedScan, ChunkReader, ScanCache};
use wellhead_query::scan::{self, Cluster, Topic};
use wellhead_query::warnings::QueryWarnings;
use wellhead_streams::sql::OneOffQuery;

const STREAM: &str = "CREATE STREAM t (n int, s string)";
const TOTAL: &str = "SELECT count(*) AS c, sum(n) AS n FROM t";

static START_MS: LazyLock<i64> = LazyLock::new(|| SystemClock::default().wall_ms());

struct Fixture {
    session: Session,
    directory: tempfile::TempDir,
}

impl Fixture {
    fn new(declaration: &str) -> Fixture {
        let directory = tempfile::tempdir().unwrap();
        let mut session = Session::open();
        session.is(declaration, &[]);
        Fixture { session, directory }.cached()
    }
    fn cached(mut self) -> Fixture {
        let cache = self.cache();
        self.session.engine = self.session.engine.with_cache(Some(cache));
        self
    }
    fn cache(&self) -> ScanCache {
        ScanCache::new(self.path(), 16 << 20)
    }
    fn path(&self) -> PathBuf {
        self.directory.path().join("cache")
    }
    fn files(&self) -> Vec<PathBuf> {
        fs::read_dir(self.path()).unwrap().map(|entry| entry.unwrap().path()).collect()
    }
    fn produce(&self, numbers: Range<i64>) {
        send(&self.session.producer, 0, numbers.map(row));
    }
    fn fetched_bytes(&self) -> u64 {
        self.session.broker.node().partition("t", 0).unwrap().bytes_out.get()
    }
    /// Expects these rows twice, the second time from the cache alone.
    #[track_caller]
    fn check_total(&mut self, numbers: impl Iterator<Item = i64> + Clone) {
        let want = format!(r#"{{"c":{},"n":{}}}"#, numbers.clone().count(), numbers.sum::<i64>());
        self.session.is(TOTAL, &[&want]);
        let written = |f: &Fixture| -> Vec<_> {
            f.files().iter().map(|file| fs::metadata(file).unwrap().ino()).collect()
        };
        let before = written(self);
        self.session.is(TOTAL, &[&want]);
        assert!(!before.is_empty() && written(self) == before, "the second query missed the cache");
    }
    fn warnings(&self, text: &str) -> Vec<String> {
        let query = parse(text);
        let mut result = self.session.engine.execute(&query, &self.session.catalog).unwrap();
        while result.next(&query, || true).unwrap().is_some() {}
        result.warnings().lines()
    }
    /// A reader of the column `n`, whose digests have been requested.
    fn reader(&self) -> ChunkReader {
        let client = [("bootstrap.servers".to_owned(), self.session.broker.bootstrap_servers())];
        let cluster = Cluster::new(&client, WAIT).unwrap();
        let source = self.session.catalog.find("t").unwrap().0.source.clone().unwrap();
        let topic = Arc::new(Topic::new(source));
        let (id, parts) = cluster
            .parts(&topic.source, &scan::Range::default(), &QueryWarnings::default())
            .unwrap();
        let scan = CachedScan::plan(&self.cache(), &cluster, &topic, (id, &parts), &[0]).unwrap();
        ChunkReader::new(&scan, 0..1, None, QueryWarnings::default(), 1 << 30).unwrap()
    }
    fn delete_before(&self, offset: i64) {
        self.session.admin.delete_records(&[TopicPartition::new("t", 0).at(offset)], WAIT).unwrap();
    }
}

fn parse(text: &str) -> OneOffQuery {
    one_off(text).unwrap()
}

fn row(n: i64) -> String {
    format!(r#"{{"n":{n},"s":"s{}"}}"#, n % 3)
}

/// Equal values have equal keys and timestamps.
fn send(producer: &Producer, partition: i32, values: impl IntoIterator<Item = String>) {
    for value in values {
        let record = ProducerRecord::text("t", &value, &value);
        producer.send(&ProducerRecord { partition, timestamp_ms: *START_MS, ..record }).unwrap();
    }
    assert_eq!(producer.flush(WAIT), 0);
}

#[test]
fn an_entry_serves_any_of_its_columns_and_follows_appends_and_deletions() {
    let mut f = Fixture::new(&format!("{STREAM} WITH (partitions = 2)"));
    f.produce(0..34_000);
    send(&f.session.producer, 1, (34_000..34_100).map(row));
    // An ordered scan reads both chunks of the first partition with one consumer.
    f.session
        .is("SELECT n FROM t WHERE n IN (32767, 32768)", &[r#"{"n":32767}"#, r#"{"n":32768}"#]);
    f.session.run("SELECT max(n), max(s), max(_offset) FROM t").unwrap();
    let fetched = f.fetched_bytes();
    f.check_total(0..34_100);
    f.session.is("SELECT s, _offset FROM t WHERE n = 34001", &[r#"{"s":"s2","_offset":1}"#]);
    f.session.is("SELECT count(*) AS c FROM t WHERE _offset % 2 = 0", &[r#"{"c":17050}"#]);
    assert_eq!(f.fetched_bytes(), fetched);

    f.session.is("CREATE STREAM names (s string)", &[]);
    f.session.insert("names", &["s1"]);
    let join = "SELECT count(names.s) AS c, max(n) AS n FROM t LEFT JOIN names ON t.s = names.s";
    f.session.is(join, &[r#"{"c":11367,"n":34099}"#]);
    let plan = f.session.engine.explain(&parse(join), &f.session.catalog).unwrap();
    assert!(plan.contains("join_type=Right"), "the smaller input is the build side: {plan}");

    f.produce(34_100..34_200);
    f.check_total(0..34_200);
    f.delete_before(30_001);
    f.check_total(30_001..34_200);
    let mode = |path: &PathBuf| fs::metadata(path).unwrap().mode() & 0o777;
    assert_eq!(f.files().iter().map(mode).collect::<Vec<_>>(), [0o600; 4]);
    assert_eq!(mode(&f.path()), 0o700);
}

#[test]
fn a_scan_spans_several_digest_requests() {
    let mut f = Fixture::new(&format!("{STREAM} WITH (partitions = 34)"));
    for p in 0..34 {
        send(&f.session.producer, p as i32, (p * 1024..(p + 1) * 1024).map(row));
    }
    f.check_total(0..34 * 1024);
    assert_eq!(f.files().len(), 34);
}

/// HIVE-28551.
#[test]
fn a_recreated_topic_is_read_again() {
    let mut f = Fixture::new(STREAM);
    f.produce(0..1100);
    f.check_total(0..1100);
    f.session.admin.delete_topics(&["t"], WAIT).unwrap();
    f.session.topic("t", 1);
    let servers = f.session.broker.bootstrap_servers();
    send(&Producer::new([("bootstrap.servers", servers)]).unwrap(), 0, (1..1101).map(row));
    f.check_total(1..1101);
    assert_eq!(f.files().len(), 1);
}

#[test]
fn only_columns_that_were_read_are_stored_until_their_records_are_deleted() {
    let mut f = Fixture::new(&format!("{STREAM}; CREATE STREAM other (n int)"));
    let has_copy_after = |f: &mut Fixture, query: &str| {
        f.session.run(query).unwrap();
        let has_copy = |file| String::from_utf8_lossy(&fs::read(file).unwrap()).contains("s0s1s2");
        f.files().into_iter().any(has_copy)
    };
    f.produce(0..1100);
    assert!(!has_copy_after(&mut f, TOTAL));
    assert!(has_copy_after(&mut f, "SELECT max(s) FROM t"));
    f.delete_before(1);
    assert!(!has_copy_after(&mut f, "SELECT count(*) FROM other"));
    assert!(has_copy_after(&mut f, "SELECT max(s) FROM t"));
    f.session.admin.delete_topics(&["t"], WAIT).unwrap();
    assert!(!has_copy_after(&mut f, "SELECT count(*) FROM other"));
}

/// apache/doris#66133. The ids, the epoch, the offsets, the size and the last batch stay the same.
#[test]
fn a_restored_disk_with_one_different_record_is_read_again() {
    let mut f = Fixture::new(STREAM);
    let backup = f.directory.path().join("backup");
    let copy = |from: &std::path::Path, to: &std::path::Path| {
        let status = std::process::Command::new("cp").arg("-a").args([from, to]).status();
        assert!(status.unwrap().success());
    };
    f.session = f.session.restart(&[], |data| copy(data, &backup));
    for n in [3, 6] {
        f.session = f.session.restart(&[], |data| {
            fs::remove_dir_all(data).unwrap();
            copy(&backup, data);
        });
        f = f.cached();
        [0..600, n..n + 1, 600..1100].into_iter().for_each(|numbers| f.produce(numbers));
        f.check_total((0..1100).chain([n]));
        assert_eq!(f.files().len(), 1);
    }
    f.session = f.session.restart(&[], |_| {});
    f = f.cached();
    f.check_total((0..1100).chain([6]));
    assert_eq!(f.fetched_bytes(), 0, "a restart alone invalidates nothing");
}

#[test]
fn compaction_within_unchanged_offsets_is_noticed() {
    let mut f = Fixture::new(STREAM);
    let properties = [
        ("log.cleanup.policy", "compact"),
        ("log.cleaner.backoff.ms", "3600000"),
        ("log.roll.ms", "60000"),
    ];
    f.session = f.session.restart(&properties, |_| {});
    f = f.cached();
    f.produce(0..1100);
    f.produce(500..510);
    // A later timestamp rolls the segment.
    let (value, timestamp_ms) = (row(1100), *START_MS + 120_000);
    let record = ProducerRecord { timestamp_ms, ..ProducerRecord::text("t", "k", &value) };
    f.session.producer.send(&record).unwrap();
    assert_eq!(f.session.producer.flush(WAIT), 0);
    f.check_total((0..1101).chain(500..510));
    f.session.run("SELECT max(s) FROM t").unwrap();
    f.session.broker.node().partition("t", 0).unwrap().log.compact(timestamp_ms).unwrap();
    f.check_total(0..1101);
    assert_eq!(f.files().len(), 1, "another column still has the removed records");
}

#[test]
fn only_committed_transactions_are_cached() {
    let mut f = Fixture::new(STREAM);
    let servers = f.session.broker.bootstrap_servers();
    let p = Producer::new([("bootstrap.servers", &*servers), ("transactional.id", "a")]).unwrap();
    p.init_transactions(WAIT).unwrap();
    let begin = |numbers: Range<i64>| {
        p.begin_transaction().unwrap();
        send(&p, 0, numbers.map(row));
    };
    f.produce(0..1100);
    begin(5000..5010);
    p.abort_transaction(WAIT).unwrap();
    begin(1100..1110);
    f.check_total(0..1100);
    p.commit_transaction(WAIT).unwrap();
    begin(5000..5010);
    f.check_total(0..1110);
}

/// ClickHouse#58054.
#[test]
fn a_revoked_acl_applies_to_cached_data() {
    let mut f = Fixture::new(STREAM);
    let properties = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    f.session = f.session.restart(&properties, |_| {});
    f = f.cached();
    f.produce(0..1100);
    f.check_total(0..1100);
    let describe_only = Acl {
        resource_type: 2,
        name: "t".into(),
        pattern: 3,
        principal: "User:*".into(),
        host: "*".into(),
        operation: 8,
        permission: 3,
    };
    f.session.admin.create_acls(&[describe_only], WAIT).unwrap().remove(0).unwrap();
    let error = f.session.run(TOTAL).unwrap_err();
    assert!(error.to_lowercase().contains("authoriz"), "{error}");
}

#[test]
fn unreadable_records_and_warnings_depend_on_the_projection() {
    let mut f = Fixture::new("CREATE STREAM t (n int, s string, typo int)");
    f.produce(0..1100);
    assert!(f.warnings(TOTAL).is_empty());
    assert!(f.warnings("SELECT max(typo) FROM t")[0].contains("is in none of the records"));
    send(&f.session.producer, 0, [r#"{"n":[],"s":"x"}"#.to_owned(), "{".to_owned()]);
    let queries = "SELECT count(n) FROM t; SELECT count(s) FROM t; SELECT count(*) FROM t; \
                   SELECT count(n) FROM t WHERE _offset % 2 = 0";
    let cached = [f.session.run(queries).unwrap(), f.session.run(queries).unwrap()];
    assert_eq!(f.files().len(), 3);
    f.session.engine = f.session.engine.with_cache(None);
    let want = f.session.run(queries).unwrap();
    assert!(want[1].starts_with("2 of t at 0-1100") && want[3].starts_with("1 of t"), "{want:?}");
    assert_eq!(cached, [want.clone(), want]);
}

#[test]
fn each_declaration_has_its_own_entries_and_all_types_round_trip() {
    let mut f = Fixture::new(
        "CREATE STREAM t (n timestamp, f float, d decimal(9, 2), b bool, j json, l list<int>, \
         m map<string, int>, r struct<a int>)",
    );
    let rest = r#""f":-0.0,"d":1.25,"b":true,"j":[{}],"l":[1,null],"m":{"a":1},"r":{"a":2}"#;
    let values = (0..1100).map(|n| if n < 2 { format!(r#"{{"n":{n},{rest}}}"#) } else { row(n) });
    send(&f.session.producer, 0, values);
    f.session.is("CREATE STREAM ms (n timestamp) WITH (topic = 't')", &[]);
    f.session.is("CREATE STREAM s (n timestamp) WITH (topic = 't', timestamp_unit = 'n=s')", &[]);
    let queries = "SELECT * FROM t; SELECT max(n) FROM ms; SELECT max(n) FROM s";
    f.session.run(queries).unwrap();
    let (fetched, cached) = (f.fetched_bytes(), f.session.run(queries).unwrap());
    assert_eq!(f.fetched_bytes(), fetched);
    f.session.engine = f.session.engine.with_cache(None);
    assert_eq!(cached, f.session.run(queries).unwrap());
}

/// trinodb/trino#21342.
#[test]
fn damaged_deleted_and_unwritable_files_do_not_fail_a_query() {
    let mut f = Fixture::new(STREAM);
    f.produce(0..1100);
    f.check_total(0..1100);
    let file = f.files().remove(0);
    let mut bytes = fs::read(&file).unwrap();
    bytes[1500..].fill(0);
    fs::write(&file, &bytes).unwrap();
    f.check_total(0..1100);
    assert_ne!(fs::read(&file).unwrap(), bytes);

    let want = f.session.run(TOTAL).unwrap();
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                for _ in 0..3 {
                    assert_eq!(f.session.ask(&parse(TOTAL)).unwrap(), want);
                    let _ = fs::remove_dir_all(f.path());
                }
            });
        }
    });
    let _ = fs::remove_dir_all(f.path());
    fs::create_dir(f.path()).unwrap();
    fs::set_permissions(f.path(), Permissions::from_mode(0o777)).unwrap();
    assert!(f.warnings(TOTAL)[0].contains("another user"));
    fs::remove_dir(f.path()).unwrap();
    fs::write(f.path(), "").unwrap();
    assert!(f.warnings(TOTAL)[0].contains("cannot write to the scan cache"));
    assert_eq!(f.session.run(TOTAL).unwrap(), want);
}

/// StarRocks#70522.
#[test]
fn an_incomplete_chunk_is_not_stored() {
    let f = Fixture::new(STREAM);
    f.produce(0..1100);
    assert!(f.reader().next(&|| false).unwrap().is_none());
    let mut reader = f.reader();
    f.delete_before(10);
    while reader.next(&|| true).unwrap().is_some() {}
    assert!(f.files().is_empty());
}

#[test]
fn the_broker_rejects_invalid_digest_ranges() {
    let f = Fixture::new(STREAM);
    f.produce(0..10);
    let admin = &f.session.admin;
    admin.metadata(Some("t"), WAIT).unwrap();
    let ranges = [0..10, 0..11, -1..5, 5..5, i64::MIN..i64::MAX].map(|offsets| (0, offsets));
    let digests = admin.range_digests("t", ranges.into(), WAIT).unwrap();
    let codes: Vec<_> = digests.into_iter().map(|d| d.err().map(|e| e.code)).collect();
    let (outside, invalid) = (Some(Code::OFFSET_OUT_OF_RANGE), Some(Code::INVALID_REQUEST));
    assert_eq!(codes, [None, outside, outside, invalid, invalid]);
    let too_many = admin.range_digests("t", vec![(0, 0..1); 33], WAIT);
    assert_eq!(too_many.unwrap_err().code, Code::INVALID_REQUEST);
}
