//! Pull queries.

use super::*;
use serde_json::json;
use wellhead_client::admin::NewTopic;

#[test]
fn conditions_select_a_key_a_prefix_or_a_range() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(
        "CREATE TABLE t (k string KEY, w int KEY, v int) WITH (partitions = 2);
         INSERT INTO t VALUES ('a', NULL, 0), ('a', -1, 1), ('a', 2, 9), ('a', 2, 2), ('a', 3, 3),
             ('ab', 1, 4), ('b', 1, 5), ('a', 1, 6);
         INSERT INTO t (k, w) VALUES ('a', 1)",
    );
    for (clauses, expected) in [
        ("", &[0, 1, 2, 3, 4, 5][..]),
        ("WHERE k = 'a'", &[0, 1, 2, 3]),
        ("WHERE w = -1 AND 'a' = K", &[1]),
        ("WHERE k = 'a' AND w = 1", &[]),
        ("WHERE k = 'a' AND w < 3", &[1, 2]),
        ("WHERE k = 'a' AND 2 < w", &[3]),
        ("WHERE k = 'a' AND w BETWEEN -1 AND 3 LIMIT 2", &[1, 2]),
        ("WHERE k > 'a' AND k <= 'ab'", &[4]),
        ("WHERE k = 'a' AND k = 'b'", &[]),
        ("WHERE k = NULL", &[]),
    ] {
        assert_eq!(user.column(&format!("SELECT v FROM t {clauses}"), "v"), expected, "{clauses}");
    }
    for other in [
        "SELECT v FROM t WHERE w = 1",
        "SELECT v FROM t WHERE k > 'a' AND w = 1",
        "SELECT v FROM t WHERE k = 'a' AND v = 1",
        "SELECT v FROM t WHERE k = 'a' AND w < 2.5",
        "SELECT v FROM t WHERE k = 'a' OR k = 'b'",
        "SELECT DISTINCT k FROM t",
        "SELECT v FROM t ORDER BY v DESC LIMIT 1",
        "SELECT v FROM t EMIT CHANGES",
    ] {
        assert_eq!(user.refused(other, "wellhead sql --server"), Code::NOT_IMPLEMENTED);
    }
    let get = |key: &[Value]| user.client.get("t", key, TIMEOUT).map(|found| rows(&found));
    assert_eq!(get(&["b".into()]).unwrap(), json!([{"k": "b", "w": 1, "v": 5}]));
    assert_eq!(get(&[1.into()]).unwrap_err().code, Code::INVALID_ARG);
    assert_eq!(get(&["b".into(), 1.into(), 1.into()]).unwrap_err().code, Code::INVALID_ARG);
}

#[test]
fn windowed_and_keyless_tables_can_be_looked_up_while_paused() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(
        "CREATE STREAM s (k string, at timestamp) WITH (partitions = 1, timestamp = 'at');
         CREATE TABLE days AS SELECT k, count(*) AS n FROM s GROUP BY k, TUMBLE(at, '1 day');
         CREATE TABLE overall AS SELECT sum(n) AS n FROM days;
         INSERT INTO s VALUES ('a', '2024-01-01'), ('a', '2024-01-02'), ('a', '2024-01-02')",
    );
    user.client.catch_up(TIMEOUT).unwrap();
    user.run("PAUSE days");
    assert_eq!(user.column("SELECT * FROM days WHERE k = 'a'", "n"), [1, 2]);
    let second = "SELECT n FROM days WHERE k = 'a' AND window_start = '2024-01-02'";
    assert_eq!(user.column(second, "n"), [2]);
    assert_eq!(user.column("SELECT * FROM overall", "n"), [3]);
}

#[test]
fn a_view_has_committed_rows_only_and_follows_changes_of_its_topic() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run("CREATE TABLE t (k string KEY, v int) WITH (partitions = 1)");
    let fresh = || Client::from_admin(user.admin.clone()).get("t", &["a".into()], TIMEOUT).unwrap();
    let record = |partition, timestamp_ms, value: &'static str| ProducerRecord {
        partition,
        timestamp_ms,
        ..ProducerRecord::to("t").key(b"a").value(value.as_bytes())
    };
    user.produce(&record(0, 10, r#"{"v":1}"#));
    let id = ("transactional.id".to_owned(), "writer".to_owned());
    let producer = Producer::new(user.properties.iter().cloned().chain([id])).unwrap();
    producer.init_transactions(TIMEOUT).unwrap();
    producer.begin_transaction().unwrap();
    producer.send(&record(0, 11, r#"{"v":2}"#)).unwrap();
    assert_eq!((producer.flush(TIMEOUT), &rows(&fresh())[0]["v"]), (0, &json!(1)));
    producer.abort_transaction(TIMEOUT).unwrap();
    user.produce(&record(0, 12, "oops"));
    until("a warning", || fresh().message.contains("1 unreadable record"));
    assert_eq!(rows(&fresh())[0]["v"], 1);

    user.admin.create_partitions(&[("t", 2, vec![])], TIMEOUT, false).unwrap();
    user.produce(&record(1, 20, r#"{"v":3}"#));
    assert_eq!(rows(&fresh())[0]["v"], 3);
    user.produce(&record(0, 15, r#"{"v":4}"#));
    assert_eq!(rows(&fresh())[0]["v"], 3);

    user.admin.delete_topics(&["t"], TIMEOUT).unwrap();
    let topic =
        NewTopic { name: "t".into(), partitions: 2, replication: -1, ..NewTopic::default() };
    user.admin.create_topics(&[topic], TIMEOUT, false).unwrap();
    assert_eq!(rows(&fresh()), json!([]));
    user.produce(&record(0, 1, r#"{"v":5}"#));
    assert_eq!(rows(&fresh())[0]["v"], 5);
    user.admin.delete_records(&[TopicPartition::new("t", 0).at(1)], TIMEOUT).unwrap();
    assert_eq!(rows(&fresh()), json!([]));
}

#[test]
fn an_inserted_empty_key_stays_in_one_partition() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run("CREATE TABLE t (k string KEY, v int) WITH (partitions = 4, timestamp = 'v')");
    // Between partitions, the row with the latest timestamp would win.
    for v in (1..=6).rev() {
        user.run(&format!("INSERT INTO t VALUES ('', {v})"));
    }
    assert_eq!(user.column("SELECT v FROM t", "v"), [1]);
}
