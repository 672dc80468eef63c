//! Filter pushdown: excluded records are not parsed, so unreadable ones among them are not
//! reported.

use crate::common::{Session, WAIT};
use wellhead_client::ProducerRecord;

/// Keys and values as text, at their offset in seconds.
fn send(s: &Session, topic: &str, records: &[(&str, &str)]) {
    for (i, (key, value)) in records.iter().enumerate() {
        let value = Some(value.as_bytes()).filter(|v| !v.is_empty());
        let record = ProducerRecord {
            key: Some(key.as_bytes()),
            value,
            timestamp_ms: (i as i64 + 1) * 1000,
            ..ProducerRecord::to(topic)
        };
        s.producer.send(&record).expect("it is sent");
    }
    assert_eq!(s.producer.flush(WAIT), 0);
}

#[test]
fn records_that_are_ruled_out_are_not_parsed() {
    let mut s = Session::open();
    s.is("CREATE STREAM t (k string KEY, n int) WITH (partitions = 1, key_format = 'text')", &[]);
    send(
        &s,
        "t",
        &[("a", r#"{"n":1}"#), ("b", "no JSON"), ("a", r#"{"n":3}"#), ("c", r#"{"n":4}"#)],
    );
    let result = s.run("SELECT count(*) AS n FROM t").unwrap();
    assert!(result[0] == r#"{"n":3}"# && result[1].starts_with("1 of t at 0-1:"), "{result:?}");
    for (condition, n) in [
        ("k = 'a'", 2),
        ("k IN ('a', 'c')", 3),
        ("k > 'b' AND n = 4", 1),
        ("upper(k) LIKE 'C%'", 1),
        ("_timestamp < TIMESTAMP '1970-01-01 00:00:02'", 1),
        ("_timestamp BETWEEN to_timestamp(3) AND to_timestamp(4)", 2),
        ("_timestamp >= to_timestamp(3) AND _timestamp < to_timestamp(4)", 1),
        ("_offset > 1", 2),
        ("_offset IN (0, 3)", 2),
        ("_partition = 7", 0),
    ] {
        s.is(
            &format!("SELECT count(*) AS n FROM t WHERE {condition}"),
            &[&format!(r#"{{"n":{n}}}"#)],
        );
    }
}

/// The latest row of a key wins, regardless of the query's bounds.
#[test]
fn pushdown_preserves_table_semantics() {
    let mut s = Session::open();
    s.is("CREATE TABLE t (k string KEY, n int) WITH (partitions = 1, key_format = 'text')", &[]);
    send(
        &s,
        "t",
        &[
            ("a", r#"{"n":1}"#),
            ("b", r#"{"n":2}"#),
            ("a", r#"{"n":3}"#),
            ("b", ""),
            ("c", r#"{"n":5}"#),
        ],
    );
    for (condition, want) in [
        ("k = 'a'", &[r#"{"k":"a","n":3}"#][..]),
        ("k <> 'a'", &[r#"{"k":"c","n":5}"#]),
        ("n = 1", &[]),
        ("_offset < 2", &[]),
        ("_offset = 2", &[r#"{"k":"a","n":3}"#]),
        ("_timestamp <= to_timestamp(3)", &[r#"{"k":"a","n":3}"#]),
    ] {
        s.is(&format!("SELECT * FROM t WHERE {condition}"), want);
    }
}
