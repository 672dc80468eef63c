//! Pull queries, by which a connection looks up a key.

use super::*;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::json;
use wellhead_client::admin::NewTopic;
use wellhead_expr::Schema;
use wellhead_session::Notice;
use wellhead_session::stored::protocol::{self, ClientRequest, FoundRows, Lookup};
use wellhead_session::stored::response::{decode as decode_response, encode_request};
use wellhead_streams_engine::keys::Keys;
use wellhead_streams_engine::state::rows::{Layout, decode};

/// These send the request themselves. A connection would hide its failure behind a scan.
impl User {
    /// The rows whose key begins with these values, sorted by key, and the warning.
    pub(super) fn pull(&self, table: &str, key: &[(&str, Value)]) -> Result<(Value, String)> {
        let catalog = self.client.catalog(None, TIMEOUT)?;
        let schema =
            catalog.find(table).map_or(Schema::new(Vec::new(), 0)?, |found| found.2.clone());
        let leading = &key[..key.len().min(schema.key_len())];
        let range = Keys::of(leading.iter().map(|(_, value)| value.clone())).bind(&schema)?;
        let lookup = Lookup {
            table: table.to_owned(),
            revision: catalog.revision(table).unwrap_or(0),
            key: BASE64_STANDARD.encode(range.prefix(leading.len()).unwrap_or_default()),
            limit: None,
            fresh: true,
        };
        self.send_lookup(lookup, schema.fields().to_vec())
    }

    #[track_caller]
    pub(super) fn refused_pull(&self, table: &str, key: &[(&str, Value)], part: &str) -> Code {
        let e = self.pull(table, key).expect_err(table);
        assert!(e.message().contains(part), "{table}: {e}");
        e.code
    }

    fn send_lookup(
        &self,
        lookup: Lookup,
        fields: Vec<wellhead_expr::Field>,
    ) -> Result<(Value, String)> {
        let (request, mut response) = (encode_request(&ClientRequest::Lookup(lookup)), Ok(vec![]));
        until("the table", || {
            response = decode_response(self.admin.extension_request(&request, TIMEOUT));
            !response.as_ref().is_err_and(|e| e.code == Code::COORDINATOR_LOAD_IN_PROGRESS)
        });

        let FoundRows { rows, warnings } = protocol::decode(&response?)?;
        let rows: Vec<_> = rows.iter().map(|row| BASE64_STANDARD.decode(row).unwrap()).collect();
        let types: Vec<_> = fields.iter().map(|field| field.ty.clone()).collect();
        let columns = decode(&types, rows.iter().map(|row| Some(&row[..])), Layout::Plain)?;
        let chunk = Chunk::new(Schema::new(fields, 0)?, columns, vec![0; rows.len()]);
        Ok((json_rows(&[chunk]), Notice::lines(&warnings).join("\n")))
    }
}

#[test]
fn equalities_select_a_key_or_a_prefix_and_other_conditions_need_a_scan() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(
        "CREATE TABLE t (k string KEY, w int KEY, v int) WITH (partitions = 2);
         INSERT INTO t VALUES ('a', -1, 1), ('a', 2, 9), ('a', 3, 3), ('ab', 1, 4), ('b', 1, 5),
             ('a', 1, 6);
         UPDATE t SET v = 2 WHERE v = 9; DELETE FROM t WHERE v = 6",
    );
    let [a, b] = ["a", "b"].map(|k| ("k", json!(k)));
    let w = |w: i64| ("w", json!(w));
    for (key, expected) in [
        (vec![a.clone()], &[1, 2, 3][..]),
        (vec![a.clone(), w(-1)], &[1]),
        (vec![a, w(1)], &[]),
        (vec![b], &[5]),
    ] {
        assert_eq!(column_of(&user.pull("t", &key).unwrap().0, "v"), expected, "{key:?}");
    }

    for (clauses, expected) in [
        ("k = 'a' LIMIT 2", &[1, 2][..]),
        ("w = -1 AND 'a' = K", &[1]),
        ("k = 'a' AND k = 'b'", &[]),
        ("k = NULL", &[]),
        ("w = 1 ORDER BY v", &[4, 5]),
        ("k = 'a' AND v = 1", &[1]),
        ("k = 'a' AND w = 2.0", &[2]),
        ("k = 'a' AND 2 < w", &[3]),
        ("k > 'a' AND w = 1 ORDER BY v", &[4, 5]),
    ] {
        let select = format!("SELECT v FROM t WHERE {clauses}");
        assert_eq!(user.column(&select, "v"), expected, "{clauses}");
    }
}

/// Ignoring a part of such a request would return wrong rows.
#[test]
fn windowed_and_keyless_tables_are_looked_up_with_a_warning_while_paused() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(
        "CREATE STREAM s (k string, at timestamp) WITH (partitions = 1, timestamp = 'at');
         CREATE MATERIALIZED VIEW days AS SELECT k, count(*) AS n FROM s
         GROUP BY k, TUMBLE(at, '1 day');
         CREATE MATERIALIZED VIEW overall AS SELECT sum(n) AS n FROM days;
         INSERT INTO s VALUES ('a', '2024-01-01'), ('a', '2024-01-02'), ('a', '2024-01-02')",
    );
    user.client.catch_up(TIMEOUT).unwrap();
    user.run("PAUSE days");
    let counts = |table, key: &[_]| {
        let (rows, warning) = user.pull(table, key).unwrap();
        assert!(warning.contains("days is paused"), "{warning}");
        column_of(&rows, "n")
    };
    let key = [("k", json!("a")), ("window_start", json!(1_704_153_600_000i64))];
    assert_eq!(counts("days", &key[..1]), [1, 2]);
    assert_eq!(counts("days", &key), [2]);
    assert_eq!(counts("overall", &[]), [3]);
    user.refused("SELECT * FROM days WHERE k = 'a'", "days is paused");
}

#[test]
fn a_view_has_committed_rows_only_and_follows_changes_of_its_topic() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    // A topic that CREATE TABLE makes has a key index, and cannot gain partitions.
    let create_topic = |partitions| {
        let topic =
            NewTopic { name: "t".into(), partitions, replication: -1, ..NewTopic::default() };
        user.admin.create_topics(&[topic], TIMEOUT, false).unwrap().remove(0).1.unwrap();
    };
    create_topic(1);
    user.run("CREATE TABLE t (k string KEY, v int)");
    let fresh = || user.pull("t", &[("k", json!("a"))]).unwrap();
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
    assert_eq!((producer.flush(TIMEOUT), &fresh().0[0]["v"]), (0, &json!(1)));
    producer.abort_transaction(TIMEOUT).unwrap();
    user.produce(&record(0, 12, "oops"));
    until("a warning", || fresh().1.contains("1 unreadable record"));
    assert_eq!(fresh().0[0]["v"], 1);

    user.admin.create_partitions(&[("t", 2, vec![])], TIMEOUT, false).unwrap();
    user.produce(&record(1, 20, r#"{"v":3}"#));
    assert_eq!(fresh().0[0]["v"], 3);
    user.produce(&record(0, 15, r#"{"v":4}"#));
    assert_eq!(fresh().0[0]["v"], 3);

    user.admin.delete_topics(&["t"], TIMEOUT).unwrap();
    create_topic(2);
    assert_eq!(fresh().0, json!([]));
    user.produce(&record(0, 1, r#"{"v":5}"#));
    assert_eq!(fresh().0[0]["v"], 5);
    user.admin.delete_records(&[TopicPartition::new("t", 0).at(1)], TIMEOUT).unwrap();
    assert_eq!(fresh().0, json!([]));
}

#[test]
fn an_inserted_empty_key_stays_in_one_partition() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run("CREATE TABLE t (k string KEY, v int) WITH (partitions = 4, timestamp = 'v')");
    // Between partitions, the row with the latest timestamp would win.
    for v in (1..=6).rev() {
        user.run(&format!("INSERT INTO t VALUES ('', {v}) ON CONFLICT (k) DO UPDATE SET v = {v}"));
    }
    assert_eq!(user.column("SELECT v FROM t WHERE k = ''", "v"), [1]);
}
