//! A scan skips the chunks that a time condition excludes, with the same result and warnings.

use crate::common::one_off;
use crate::common::{Session, WAIT};
use datafusion::arrow::util::display::array_value_to_string;
use std::fs;
use std::ops::Range;
use std::path::PathBuf;
use wellhead_base::env::{Clock, Rng, SystemClock};
use wellhead_client::{Producer, ProducerRecord, TopicPartition};
use wellhead_datafusion::Engine;
use wellhead_query::cache::{CachedScan, ChunkReader, ScanCache};
use wellhead_query::decode::RecordDecoder;
use wellhead_query::input::InputSource;
use wellhead_query::scan::{self, Cluster, Topic};
use wellhead_query::warnings::QueryWarnings;
use wellhead_query::{Program, Request};
use wellhead_streams::sql::OneOffQuery;
use wellhead_streams::sql::memory::MemoryLimit;

/// The unit gives `ts` milliseconds. A column of microseconds is stored as text, and skips nothing.
const STREAM: &str = "CREATE STREAM t (ts timestamp, n int, s string) \
                      WITH (timestamp_unit = 'ts=ms')";
/// The length of a chunk with the cache off, and at the end of a partition.
const CHUNK: i64 = 4096;
const LONG_CHUNK: i64 = 8 * CHUNK;
/// The time of the first row. Each further one is a second later.
const START_MS: i64 = 1_700_006_400_000;

struct Fixture {
    session: Session,
    /// It may fetch from followers, so it uses no digests and skips nothing.
    reference: Engine,
    directory: tempfile::TempDir,
    cache: Option<ScanCache>,
    record_time_ms: i64,
}

impl Fixture {
    fn new(declaration: &str, is_cached: bool) -> Fixture {
        Fixture::on(Session::open(), declaration, is_cached)
    }

    fn on(mut session: Session, declaration: &str, is_cached: bool) -> Fixture {
        let directory = tempfile::tempdir().unwrap();
        let cache = is_cached.then(|| ScanCache::new(directory.path().join("cache"), 64 << 20));
        session.engine = session.engine.with_cache(cache.clone());
        session.is(declaration, &[]);

        let properties = [client(&session), vec![("client.rack".into(), "a".into())]].concat();
        let reference = Engine::new(&properties, WAIT).unwrap().with_cache(None);
        let record_time_ms = SystemClock::default().wall_ms();
        Fixture { session, reference, directory, cache, record_time_ms }
    }

    /// Sends keys and values. An empty value is a tombstone.
    fn send(&self, producer: &Producer, partition: i32, all: impl Iterator<Item = (i64, String)>) {
        for (key, value) in all {
            let (key, timestamp_ms) = (key.to_string(), self.record_time_ms);
            let record = ProducerRecord::text("t", &key, &value);
            let value = record.value.filter(|value| !value.is_empty());
            producer.send(&ProducerRecord { partition, timestamp_ms, value, ..record }).unwrap();
        }
        assert_eq!(producer.flush(WAIT), 0);
    }

    fn produce(&self, numbers: Range<i64>) {
        self.send(&self.session.producer, 0, numbers.map(row));
    }

    fn fetched_bytes(&self) -> u64 {
        self.session.broker.node().partition("t", 0).unwrap().bytes_out.get()
    }

    fn files(&self) -> Vec<PathBuf> {
        let files = fs::read_dir(self.directory.path().join("cache")).unwrap();
        files.map(|file| file.unwrap().path()).collect()
    }

    /// The rows, and then the warnings.
    fn run(&self, engine: &Engine, text: &str) -> Vec<String> {
        let (query, mut lines) = (parse(text), Vec::new());
        let result = engine.execute(&query, &self.session.catalog);
        let mut result = result.unwrap_or_else(|e| panic!("{text}: {e}"));
        while let Some(columns) = result.next(&query, || true).unwrap() {
            for row in 0..columns[0].len() {
                let values = columns.iter().map(|c| array_value_to_string(c, row).unwrap());
                lines.push(values.collect::<Vec<_>>().join(" "));
            }
        }
        [lines, result.warnings().lines()].concat()
    }

    /// Compares a query and its repetition with a full scan, and returns the result.
    #[track_caller]
    fn check(&self, text: &str) -> Vec<String> {
        let want = self.run(&self.reference, text);
        for _ in 0..2 {
            assert_eq!(self.run(&self.session.engine, text), want, "{text}");
        }
        want
    }

    /// The rows that the query's first scan reads of `ts` and `n`.
    fn rows_read(&self, text: &str) -> i64 {
        let (query, memory) = (&parse(text), MemoryLimit::new(1 << 30).unwrap());
        let request = Request { query, catalog: &self.session.catalog, memory };
        let Program { inputs, warnings, in_order, .. } = Program::new(&request).unwrap();
        let InputSource::Topic(scan) = &inputs[0].source else { panic!("{text}") };

        let cluster = Cluster::new(&client(&self.session), WAIT).unwrap();
        let columns = ["ts", "n"].map(|name| scan.topic.find(name).unwrap());
        let (topic, filter) = (&scan.topic, scan.filter.as_ref());
        let (id, parts) = cluster.parts(&topic.source, &scan.range, &warnings).unwrap();
        let cache = self.cache.as_ref().filter(|_| !in_order);
        let plan = || CachedScan::plan(cache, &cluster, topic, (id, &parts), &columns);
        let rows: usize = if let Some(chunks) = (!parts.is_empty()).then(plan).flatten() {
            let all = 0..chunks.chunk_count();
            let mut reader = ChunkReader::new(&chunks, all, filter, warnings, 1 << 30).unwrap();
            std::iter::from_fn(|| reader.next(&|| true).unwrap()).map(|b| b.num_rows()).sum()
        } else {
            let mut reader = scan::RecordReader::open(&cluster, topic, &parts, &warnings).unwrap();
            let mut decoder = RecordDecoder::new(topic, &columns, filter, warnings).unwrap();
            let sets = std::iter::from_fn(|| reader.next(&|| true).unwrap());
            sets.map(|set| decoder.decode(&set).unwrap().batch.num_rows()).sum()
        };
        rows as i64
    }
}

fn client(session: &Session) -> Vec<(String, String)> {
    vec![("bootstrap.servers".into(), session.broker.bootstrap_servers())]
}

fn parse(text: &str) -> OneOffQuery {
    one_off(text).unwrap()
}

fn time_ms(n: i64) -> i64 {
    START_MS + 1000 * n
}

/// The time of row `n` in SQL.
fn time(n: i64) -> String {
    format!("to_timestamp_millis({})", time_ms(n))
}

fn row(n: i64) -> (i64, String) {
    (n, format!(r#"{{"ts":{},"n":{n},"s":"s{}"}}"#, time_ms(n), n % 3))
}

fn total(condition: &str) -> String {
    format!("SELECT count(*), sum(n) FROM t WHERE {condition}")
}

fn since(n: i64) -> String {
    total(&format!("ts >= {}", time(n)))
}

#[test]
fn a_moving_bound_reads_only_the_end_of_a_growing_topic() {
    for is_cached in [false, true] {
        let (f, mut end) = (Fixture::new(STREAM, is_cached), LONG_CHUNK + CHUNK + 100);
        f.produce(0..end);
        assert_eq!(f.rows_read(&since(end - 50)), end);
        let full_bytes = f.fetched_bytes();
        assert_eq!(f.rows_read(&since(end - 50)), 100);
        assert_eq!(f.rows_read(&since(end - 101)), CHUNK + 100);

        // The linked engine shares the statistics, and fetches only the last chunk.
        f.produce(end..end + 10);
        let before = f.fetched_bytes();
        let result = f.run(&f.session.engine, &since(end + 9));
        assert_eq!(result, [format!("1 {}", end + 9)]);
        assert!(f.fetched_bytes() - before < full_bytes / 3);

        // A chunk that has grown is read once more.
        f.produce(end + 10..end + CHUNK);
        end += CHUNK;
        assert_eq!(f.rows_read(&since(end - 20)), CHUNK + 100);
        assert_eq!(f.rows_read(&since(end - 10)), 100);
        assert_eq!(f.rows_read(&since(end)), 0);
        assert_eq!(f.check(&since(end - 200)).len(), 1);
    }
}

#[test]
fn the_short_entries_at_the_end_are_replaced_by_a_long_one() {
    let f = Fixture::new(STREAM, true);
    f.produce(0..2 * CHUNK + 1);
    f.check(&since(0));
    assert_eq!(f.files().len(), 3);
    f.produce(2 * CHUNK + 1..LONG_CHUNK);
    f.check(&since(0));
    assert_eq!(f.files().len(), 1);
}

#[test]
fn only_infallible_comparisons_of_the_column_itself_skip() {
    let (f, all) = (Fixture::new(STREAM, false), 3 * CHUNK);
    f.produce(0..all);
    f.rows_read(&since(0));
    let (first, second, last) = (time(0), time(CHUNK), time(all - 1));
    let conditions = [
        ("ts > now() - INTERVAL '5' MINUTE".to_owned(), 0),
        ("ts < '2023-11-15 00:00:01'".to_owned(), CHUNK),
        ("ts <= DATE '2023-11-15'".to_owned(), CHUNK),
        (format!("ts >= to_timestamp({})", time_ms(all - 1) / 1000), CHUNK),
        (format!("ts < {second}"), CHUNK),
        (format!("{second} >= ts"), 2 * CHUNK),
        (format!("ts BETWEEN {second} AND {second} + INTERVAL '1' MINUTE"), CHUNK),
        (format!("ts IN ({first}, {last})"), 2 * CHUNK),
        (format!("ts <= {first} OR ts >= {last}"), 2 * CHUNK),
        (format!("ts = {last} AND (n > 1.5 OR s LIKE 's%') AND s IS NOT NULL"), CHUNK),
        (format!("ts = {last} OR n = 1"), all),
        (format!("NOT (ts BETWEEN {second} AND {last})"), all),
        (format!("ts != {last}"), all),
        (format!("ts = {last} OR ts IS NULL"), all),
        ("CAST(ts AS date) > DATE '2023-11-15'".to_owned(), all),
        (format!("CAST(s AS int) IS NULL AND ts = {last}"), all),
        (format!("n * 9223372036854775807 > 0 AND ts = {last}"), all),
        (format!("ts = {last} AND _offset % 1 = 0"), all),
    ];
    let join =
        |kind, rest| format!("SELECT count(a.n) FROM t a {kind} JOIN t b ON a.n = b.n {rest}");
    let subquery = |inner, rest| format!("SELECT sum(n) FROM ({inner}) WHERE {rest} ts = {last}");
    let queries = [
        (format!("SELECT n FROM t WHERE ts = {last}"), CHUNK),
        (join("LEFT", format!("WHERE a.ts = {last}")), CHUNK),
        (join("LEFT", format!("AND a.ts = {last}")), all),
        (join("FULL", format!("AND a.ts = {last} AND b.ts = {last}")), all),
        (subquery("SELECT ts, n FROM t", ""), CHUNK),
        (subquery("SELECT ts, n FROM t ORDER BY n LIMIT 5", ""), all),
        (subquery("SELECT ts, lag(n) OVER (ORDER BY n) AS n FROM t", ""), all),
        (subquery("SELECT ts, CAST(s AS int) AS n FROM t", "n > 0 AND"), all),
    ];

    let conditions = conditions.map(|(condition, rows)| (total(&condition), rows));
    for (query, rows) in conditions.into_iter().chain(queries) {
        assert_eq!(f.rows_read(&query), rows, "{query}");
        f.check(&query);
    }
}

#[test]
fn each_declaration_has_its_own_statistics() {
    let (mut f, all) = (Fixture::new(STREAM, false), 3 * CHUNK);
    f.produce(0..all);
    let (last, last_time) = (time_ms(all - 1), time(all - 1));
    let declarations = [
        ("ts timestamp, n int", ", timestamp_unit = 'ts=ms'", format!("ts >= {last_time}"), CHUNK),
        ("ts timestamp, n int", ", timestamp_unit = 'ts=ns'", format!("ts < {}", time(0)), all),
        ("ts bigint, n int", ", timestamp = 'ts'", format!("ts >= {last}"), CHUNK),
        ("ts bigint, n int", "", format!("ts >= {last}"), all),
        // All rows are of that day, and later than its midnight.
        ("ts date, n int", "", "ts <= DATE '2023-11-15'".to_owned(), all),
    ];
    for (i, (columns, options, condition, rows)) in declarations.into_iter().enumerate() {
        f.session.is(&format!("CREATE STREAM t{i} ({columns}) WITH (topic = 't'{options})"), &[]);
        let query = format!("SELECT count(*), sum(n) FROM t{i} WHERE {condition}");
        assert!(!f.check(&query)[0].starts_with("0 "), "{query}");
        assert_eq!(f.rows_read(&query), rows, "{query}");
    }

    let by_event_time = format!("SELECT sum(n) FROM t2 WHERE _timestamp > {last_time}");
    f.check(&by_event_time);
    let before = f.fetched_bytes();
    f.run(&f.session.engine, &by_event_time);
    assert_eq!(f.fetched_bytes(), before);
}

#[test]
fn a_skipped_chunk_repeats_its_warnings() {
    for is_cached in [false, true] {
        let f = Fixture::new(&STREAM.replace("s string", "rare int, typo int"), is_cached);
        let odd = [
            "{",
            r#"{"ts":1700000000000,"n":[],"s":""}"#,
            r#"{"ts":null,"n":2,"s":"","rare":1}"#,
            "",
        ];
        f.send(&f.session.producer, 0, odd.into_iter().map(|value| (0, value.to_owned())));
        f.produce(4..3 * CHUNK);

        let condition = format!("WHERE ts >= {}", time(3 * CHUNK - 1));
        let result = f.check(&format!("SELECT max(n), max(rare), max(typo) FROM t {condition}"));
        assert_eq!(result.len(), 3, "{result:?}");
        assert!(result[1].contains(r#""typo" is in none"#) && result[2].starts_with("2 rows"));
        assert!(f.check(&format!("SELECT count(*) FROM t {condition}"))[1].starts_with("1 row"));
        assert!(f.check(&since(3 * CHUNK - 1))[1].starts_with("2 rows"));
        assert_eq!(f.rows_read(&since(3 * CHUNK - 1)), CHUNK);
    }
}

#[test]
fn the_number_of_chunks_does_not_multiply_the_warnings_of_unknown_fields() {
    let f = Fixture::new(&STREAM.replace("timestamp_unit = 'ts=ms'", "timestamp = 'ts'"), true);
    let mut source = f.session.catalog.find("t").unwrap().0.source.clone().unwrap();
    source.format = source.format.inferred();
    let record = |n| (n, format!(r#"{{"ts":{},"field_{n}":1}}"#, time_ms(n)));
    f.send(&f.session.producer, 0, (0..2 * CHUNK).map(record));

    let cluster = Cluster::new(&client(&f.session), WAIT).unwrap();
    let (topic, warnings) = (std::sync::Arc::new(Topic::new(source)), QueryWarnings::default());
    let (id, parts) = cluster.parts(&topic.source, &scan::Range::default(), &warnings).unwrap();
    let chunks = CachedScan::plan(f.cache.as_ref(), &cluster, &topic, (id, &parts), &[0]).unwrap();
    let reader =
        ChunkReader::new(&chunks, 0..chunks.chunk_count(), None, warnings.clone(), 1 << 30);
    let mut reader = reader.unwrap();
    while reader.next(&|| true).unwrap().is_some() {}
    assert_eq!((f.files().len(), warnings.lines().len()), (2, 10));
}

#[test]
fn a_row_of_a_table_is_replaced_from_outside_the_range() {
    let f = Fixture::new(&STREAM.replace("STREAM t (", "TABLE t (k string PRIMARY KEY, "), false);
    f.produce(0..2 * CHUNK);
    f.send(&f.session.producer, 0, [(1, row(2 * CHUNK).1), (2, String::new())].into_iter());
    assert_eq!(f.check(&total(&format!("ts < {}", time(4)))), ["2 3"]);
}

#[test]
fn statistics_follow_transactions_deletions_and_a_recreated_topic() {
    for is_cached in [false, true] {
        let (f, late) = (Fixture::new(STREAM, is_cached), 1_000_000);
        let id = vec![("transactional.id".to_owned(), "a".to_owned())];
        let producer = Producer::new([client(&f.session), id].concat()).unwrap();
        producer.init_transactions(WAIT).unwrap();
        f.send(&f.session.producer, 0, [(0, "{".to_owned())].into_iter());
        f.produce(1..3 * CHUNK + 10);
        for commits in [false, true] {
            assert_eq!(f.check(&since(late))[0], "0 ");
            producer.begin_transaction().unwrap();
            f.send(&producer, 0, [row(late)].into_iter());
            let end =
                if commits { Producer::commit_transaction } else { Producer::abort_transaction };
            end(&producer, WAIT).unwrap();
        }
        assert_eq!(f.check(&since(late))[0], "1 1000000");

        // The unreadable record goes, and only its chunk is read again.
        f.session.admin.delete_records(&[TopicPartition::new("t", 0).at(1)], WAIT).unwrap();
        assert_eq!(f.rows_read(&since(late + 1)), CHUNK - 1);
        assert_eq!(f.check(&since(late)), ["1 1000000"]);

        f.session.admin.delete_topics(&["t"], WAIT).unwrap();
        f.session.topic("t", 1);
        let producer = Producer::new(client(&f.session)).unwrap();
        f.send(&producer, 0, (late..late + 3 * CHUNK).map(row));
        assert!(f.check(&since(late))[0].starts_with("12288 "));
    }
}

#[test]
fn compaction_invalidates_a_summary() {
    let properties = [
        ("log.cleanup.policy", "compact"),
        ("log.cleaner.backoff.ms", "3600000"),
        ("log.roll.ms", "60000"),
    ];
    for is_cached in [false, true] {
        let mut f = Fixture::on(Session::open().restart(&properties, |_| {}), STREAM, is_cached);
        f.send(&f.session.producer, 0, [(CHUNK, "{".to_owned())].into_iter());
        f.produce(1..2 * CHUNK);
        // A later timestamp rolls the segment.
        f.record_time_ms += 120_000;
        f.produce(2 * CHUNK..2 * CHUNK + 1);
        assert!(f.check(&since(2 * CHUNK))[1].starts_with("1 row"));

        f.session.broker.node().partition("t", 0).unwrap().log.compact(f.record_time_ms).unwrap();
        assert_eq!(f.check(&since(2 * CHUNK)), ["1 8192"]);
    }
}

#[test]
fn damaged_statistics_skip_nothing() {
    let f = Fixture::new(STREAM, true);
    f.produce(0..2 * CHUNK);
    let want = f.check(&since(CHUNK));
    for file in f.files() {
        // The maximum of the second chunk moves into the past.
        let (mut bytes, max) = (fs::read(&file).unwrap(), time_ms(2 * CHUNK - 1).to_string());
        if let Some(at) = bytes.windows(max.len()).position(|text| text == max.as_bytes()) {
            bytes[at + 1] = b'0';
            fs::write(file, bytes).unwrap();
        }
    }
    let before = f.fetched_bytes();
    assert_eq!(f.run(&f.session.engine, &since(CHUNK)), want);
    assert!(f.fetched_bytes() > before, "the entry was not damaged");
}

#[test]
fn random_ranges_of_disordered_partitions_equal_a_full_scan() {
    for (seed, is_cached) in [(1, false), (2, true)] {
        let f = Fixture::new(&STREAM.replace("WITH (", "WITH (partitions = 2, "), is_cached);
        let mut rng = Rng::seeded(seed);
        let mut below = |n: i64| rng.below(n as u64) as i64;
        let mut end = 0;
        for round in 0..20 {
            let added = if round == 0 { 5 * CHUNK } else { below(CHUNK / 4) };
            for partition in 0..2 {
                let record = |n: i64| match below(8000) {
                    _ if partition == 1 && n / CHUNK == 2 => (n, format!(r#"{{"n":{n}}}"#)),
                    0 => row(below(8 * CHUNK)),
                    1 => (n, "{".to_owned()),
                    2..10 => (n, String::new()),
                    10..20 => (n, r#"{"ts":null,"n":1}"#.to_owned()),
                    _ => row(n),
                };
                f.send(&f.session.producer, partition, (end..end + added).map(record));
            }
            end += added;

            // Most bounds are at or beside the edge of a chunk.
            let [a, b] = [(); 2].map(|()| time(below(end / CHUNK + 2) * CHUNK + below(4) - 2));
            let [x, y] = [(); 2].map(|()| ["<", "<=", "=", ">=", ">"][below(5) as usize]);
            f.check(&total(&match below(4) {
                0 => format!("ts {x} {a}"),
                1 => format!("ts {x} {a} AND {b} {y} ts"),
                2 => format!("ts {x} {a} OR {b} {y} ts"),
                _ => format!("ts IN ({a}, {b})"),
            }));
        }
        assert!(f.rows_read(&since(9 * CHUNK)) < CHUNK);
    }
}
