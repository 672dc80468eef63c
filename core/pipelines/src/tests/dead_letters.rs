//! Odd records, SKIP and REPLAY.

use super::isolation::{SECURED, allow, log_in};
use super::*;
use wellhead_broker::extension::{CLUSTER, Operation};
use wellhead_client::admin::{AlterOp, ConfigChange, ConfigResource, ResourceType};

impl User {
    pub(super) fn limit_size(&self, topic: &str, bytes: usize) {
        let topic = ConfigResource { kind: ResourceType::Topic, name: topic.to_owned() };
        let (name, value) = ("max.message.bytes".to_owned(), Some(bytes.to_string()));
        let changes = [(topic, vec![ConfigChange { name, op: AlterOp::Set, value }])];
        self.admin
            .incremental_alter_configs(&changes, TIMEOUT, false)
            .unwrap()
            .remove(0)
            .1
            .unwrap();
    }

    /// Waits for the number of a query's records and of its dead letters.
    #[track_caller]
    pub(super) fn await_counts(&self, name: &str, records: usize, dead_letters: usize) {
        until("the dead letters", || self.query(name)["dead_letters"] == dead_letters);
        until("the records", || self.values(name).len() == records);
    }
}

#[test]
fn odd_records_pass_a_chain_of_queries() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, mut user) = open(directory.path(), &[]);
    user.run(
        "CREATE STREAM a (at timestamp, pad string, amuont int)
             WITH (timestamp = 'at', partitions = 1);
         CREATE STREAM b WITH (dead_letter_topic = 'bad') AS SELECT * FROM a;
         CREATE STREAM c AS SELECT pad FROM b;
         CREATE MATERIALIZED VIEW keys AS SELECT pad, count(*) AS n FROM a GROUP BY pad",
    );
    user.properties.push(("message.max.bytes".into(), "2000000".into()));
    for (at, bytes) in [(253_402_214_400_000_i64, 1), (1 << 51, 1), (-1, 1_020_000), (1, 1_020_000)]
    {
        let value = format!(r#"{{"at":{at},"pad":"{}","amount":1}}"#, "x".repeat(bytes));
        user.produce(&ProducerRecord::to("a").value(value.as_bytes()));
    }
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.values("c").len(), 3);
    let [letter] = &user.values("bad")[..] else { panic!("not one letter") };
    assert!(letter.contains("before 1970") && letter.contains(r#""truncated":true"#), "{letter}");
    until("the warning", || user.query("b")["warnings"].to_string().contains("amuont"));
    assert_eq!(user.column("SHOW QUERIES", "restarts"), [0, 0, 0]);
    user.run(
        "CREATE STREAM bad (topic string);
         CREATE MATERIALIZED VIEW rates AS SELECT count(*) AS n FROM bad
         GROUP BY topic, TUMBLE('1 day')",
    );
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.column("SELECT n FROM rates", "n"), [1]);
}

#[test]
fn a_row_beyond_max_ahead_is_a_dead_letter_whose_replay_makes_no_row_late() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let create = |bound| {
        format!(
            "CREATE OR REPLACE MATERIALIZED VIEW t WITH (max_ahead = '{bound}') AS
             SELECT count(*) AS n FROM a GROUP BY k, TUMBLE('1s')"
        )
    };
    let now_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    let write = |ahead_ms| {
        let value = format!(r#"{{"k":"a","at":{}}}"#, now_ms + ahead_ms);
        user.produce(&ProducerRecord::to("a").value(value.as_bytes()));
    };
    user.run("CREATE STREAM a (k string, at timestamp) WITH (timestamp = 'at', partitions = 1)");
    user.refused(&create("far"), "the option max_ahead is 'far'");
    user.run(&create("1 minute"));
    write(0);
    write(7_200_000);
    user.await_counts("t", 1, 1);
    until("the advice", || user.query("t")["error"].to_string().contains("option max_ahead"));
    user.run(&create("2 days"));
    user.run("REPLAY t");
    user.await_counts("t", 2, 0);
    write(1_000);
    user.await_counts("t", 3, 0);
    until("the warning", || user.query("t")["warnings"].to_string().contains("in the future"));
}

#[test]
fn a_replay_follows_a_raised_limit_and_needs_no_further_acl() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    let ann = log_in(&broker, &root, "ann");
    root.run(ORDERS);
    allow(&root, "ann", Operation::Create, CLUSTER);
    allow(&root, "ann", Operation::Read, "orders");
    allow(&root, "ann", Operation::Write, "wide");
    let create = |memory| {
        ann.run(&format!(
            "CREATE OR REPLACE STREAM wide WITH (memory = '{memory} MiB') AS
         SELECT repeat(item, n) AS x, repeat('y', n) AS y, repeat('z', n) AS z FROM orders"
        ))
    };
    create(16);
    root.limit_size("wide", 1000);
    root.run("INSERT INTO orders VALUES ('x', 2000), ('x', 1), ('x', 900000)");
    root.await_counts("wide", 1, 2);
    assert_eq!(root.query("wide")["dropped"], 2);
    root.limit_size("wide", 3_000_000);
    ann.run("REPLAY wide");
    root.await_counts("wide", 2, 1);
    create(64);
    ann.run("REPLAY wide; REPLAY wide");
    root.await_counts("wide", 3, 0);
    assert_eq!(root.values("orders").len(), 3);
}

#[test]
fn the_statement_in_a_strict_error_skips_the_record_for_good() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, user) = open(directory.path(), &[]);
    user.run(
        "CREATE STREAM a (n int) WITH (partitions = 1, strict = true);
         CREATE STREAM b AS SELECT repeat('x', n) AS x, repeat('y', n) AS y FROM a",
    );
    user.produce(&ProducerRecord::to("a").value(b"oops"));
    user.run("INSERT INTO a VALUES (600000), (1)");
    user.await_state("b", "failed", "run SKIP 'a-0@0' IN b");
    user.refused("SKIP 'c-0@0' IN b", "does not read the topic c");
    user.refused("SKIP 'a' IN b", "copy it from the error");
    user.refused("REPLAY a", "has no query");
    assert!(user.run("SKIP 'a-0@9' IN b").message.contains("has not stopped at a-0@9"));
    user.await_state("b", "failed", "run SKIP 'a-0@0' IN b");
    user.run("SKIP 'a-0@0' IN b");
    user.await_state("b", "failed", "run SKIP 'a-0@1' IN b");
    until("restarts", || user.query("b")["restarts"].as_i64() > Some(1));
    assert!(user.query("b")["dropped"].as_i64() <= Some(1));
    user.run("PAUSE b; SKIP 'a-0@1' IN b");
    drop((user, broker));

    let (_broker, user) = open(directory.path(), &[]);
    user.run("RESUME b");
    user.await_counts("b", 1, 2);
}

#[test]
fn a_row_without_values_is_not_a_deletion() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(
        "CREATE TABLE t (k int KEY, v int) WITH (partitions = 1);
         CREATE TABLE ids (k int KEY) WITH (partitions = 1);
         CREATE TABLE plain (k int KEY, v string) WITH (partitions = 1, format = 'text');
         INSERT INTO t VALUES (1, NULL), (2, 2); DELETE FROM t WHERE k = 2;
         INSERT INTO ids VALUES (1); INSERT INTO ids (k) VALUES (2)",
    );
    assert_eq!(user.column("SELECT * FROM t", "k"), [1]);
    assert_eq!(user.column("SELECT * FROM ids ORDER BY k", "k"), [1, 2]);
    user.refused("INSERT INTO plain VALUES (1, NULL)", "cannot hold NULL");
}

#[test]
fn a_record_that_breaks_an_inferred_schema_waits_for_a_declaration() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let write = |n: &str| {
        user.produce(&ProducerRecord::to("a").value(format!(r#"{{"n":{n}}}"#).as_bytes()));
    };
    write("1");
    user.run("CREATE MATERIALIZED VIEW t AS SELECT sum(n) AS n FROM a");
    ["0.5", "0.25", "[]", "2"].into_iter().for_each(write);
    let expect = |sum: f64, letters: usize| {
        until("the dead letters", || user.query("t")["dead_letters"] == letters);
        user.client.catch_up(TIMEOUT).unwrap();
        assert_eq!(user.column("SELECT n FROM t", "n"), [sum]);
    };
    expect(3.0, 3);
    user.run("CREATE STREAM a (n float)");
    expect(3.75, 1);
    until("the cause", || {
        let warnings = user.query("t")["warnings"].clone();
        warnings.as_str().is_some_and(|text| text.contains(r#"{"n":[]} does not fit"#))
    });
    user.await_state("t", "running", "");
}

#[test]
fn a_letter_shows_its_cause_and_is_copied_once_through_refills() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run("CREATE STREAM a (id int, name string) WITH (partitions = 1)");
    user.run("INSERT INTO a VALUES (1, 'x')");
    user.refused("CREATE STREAM b WITH (backfil = true) AS SELECT * FROM a", "mean backfill?");
    for edit in 1..=2 {
        user.produce(&ProducerRecord::to("a").value(br#"{"id":"x"}"#));
        user.run(&format!(
            "CREATE OR REPLACE STREAM b WITH (dead_letter_topic = 'bad', backfill = true) AS
             SELECT id + {edit} AS id, name FROM a"
        ));
        user.client.catch_up(TIMEOUT).unwrap();
        assert_eq!(user.select("SELECT id FROM b"), serde_json::json!([{ "id": 1 + edit }]));
        until("the dead letters", || user.query("b")["dead_letters"] == edit);
        until("the copies", || user.values("bad").len() == edit);
    }
    user.run("REPLAY b");
    user.client.catch_up(TIMEOUT).unwrap();
    until("the cause, and no other warning", || {
        let warnings = user.query("b")["warnings"].as_str().unwrap_or_default().to_owned();
        warnings.starts_with("dead letter: a-0 at offset 1: ") && !warnings.contains('\n')
    });
}

#[test]
fn a_strict_error_names_a_row_of_a_table_by_its_key() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(
        "CREATE STREAM a (k string, n bigint) WITH (partitions = 1, strict = true);
         CREATE MATERIALIZED VIEW t WITH (format = 'int32') AS
         SELECT k, sum(n) AS n FROM a GROUP BY k;
         INSERT INTO a VALUES ('tea, green', 9000000000)",
    );
    let skip = "SKIP 't/tea%2C green' IN t";
    user.await_state("t", "failed", skip);
    user.run(skip);
    until("the dead letter", || user.query("t")["dead_letters"] == 1);
}
