//! Creating, replacing and dropping, and what is refused.

use super::*;
use crate::catalog::to_json;
use crate::protocol::Execute;
use serde_json::json;
use wellhead_base::env::Rng;
use wellhead_session::stored::response;
use wellhead_sql::parse::is_same_definition;

#[test]
fn a_replacement_keeps_offsets_and_rebuilds_state_and_a_drop_cleans_up() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&[ORDERS, COPIES].concat());
    assert_eq!(user.run(TOTALS).message, "Created materialized view totals");
    assert_eq!(user.order("tea", 2), json!({"item": "tea", "n": 2}));
    assert_eq!(user.column("SHOW STREAMS", "name"), ["copies", "orders"]);
    assert_eq!(user.column("DESCRIBE totals", "type"), ["text PRIMARY KEY", "bigint"]);
    let plan = user.run("EXPLAIN TOTALS").message;
    assert!(plan.contains("State: running") && plan.contains("aggregate by item"), "{plan}");

    let replace = "CREATE OR REPLACE MATERIALIZED VIEW totals AS \
                   SELECT item, sum(n) AS n, count(*) AS c FROM orders GROUP BY item";
    assert!(user.run(&format!("EXPLAIN {replace}")).message.contains("totals: rebuilt"));
    assert_eq!(user.column("DESCRIBE totals", "column"), ["item", "n"]);
    user.run("CREATE OR REPLACE STREAM copies AS SELECT item, n * 10 AS n FROM orders");
    user.run(replace);
    assert_eq!(user.order("tea", 3), json!({"item": "tea", "n": 5, "c": 2}));
    assert_eq!(user.values("copies").len(), 2);
    assert!(user.values("copies")[1].contains("30"));
    assert_eq!(user.run(replace).message, "totals is unchanged");

    user.run("DROP TABLE totals DELETE TOPIC; DROP STREAM copies KEEP TOPIC");
    assert_eq!(user.query_resources(), [""; 0]);
    let local = directory.path().join("stored-queries");
    until("the local state to be deleted", || local.read_dir().unwrap().count() == 0);
    assert_eq!(user.refused(COPIES, "has records"), Code::TOPIC_ALREADY_EXISTS);
    user.run(TOTALS);
    assert_eq!(user.order("tea", 1), json!({"item": "tea", "n": 6}));
}

#[test]
fn a_refused_statement_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[("wellhead.queries.enable", "false")]);
    user.refused(&format!("SHOW QUERIES; {COPIES}"), "no stream or table orders");
    user.refused(&format!("{ORDERS} PAUSE"), "expected the name");
    assert_eq!(user.topics(), [""; 0]);

    let insert =
        "CREATE QUERY IF NOT EXISTS large AS INSERT INTO copies SELECT * FROM orders WHERE n > 1";
    let created = user.run(&[ORDERS, TOTALS, COPIES, insert].concat()).message;
    assert!(created.contains("pending: no node with wellhead.queries.enable"), "{created}");
    let everything = || (user.values("__wellhead_catalog"), user.topics());
    let before = everything();
    assert_eq!(user.run(insert).message, "large already exists");
    user.run("CREATE STREAM IF NOT EXISTS ORDERS (x int); DROP SINK IF EXISTS s");
    let with = |options| format!("CREATE STREAM s WITH ({options}) AS SELECT * FROM orders");
    for (statement, error) in [
        ("SHOW SINKS;\n  CREATE STREAM s AS SELECT nope FROM orders", "(line 2, column 29)"),
        (TOTALS, "already exists"),
        ("PAUSE total", "did you mean totals?"),
        ("PAUSE orders", "has no query"),
        ("TERMINATE totals", "DROP MATERIALIZED VIEW totals"),
        ("DROP STREAM copies", "TERMINATE large first"),
        ("CREATE QUERY q AS INSERT INTO orders SELECT * FROM copies", "its own output"),
        ("CREATE OR REPLACE STREAM orders (item string KEY, m int)", "cannot remove n"),
        ("CREATE OR REPLACE STREAM orders (item string KEY, n string)", "type of the column n"),
        ("CREATE OR REPLACE STREAM totals AS SELECT * FROM orders", "a table into a stream"),
        ("CREATE OR REPLACE STREAM orders (item string, n int KEY)", "change the key"),
        ("CREATE SINK s FROM orders WITH (connection = 'lake')", "lake"),
        (&with("topic = 'totals'"), "another writer"),
        (&with("topic = '_schemas'"), "is internal"),
        (&with("dead_letter_topic = 'orders'"), "its own output"),
        (&with("memory = '1 MB'"), "at least '8 MB'"),
        (&with("format = 'avro'"), "has none: start it with --registry"),
    ] {
        user.refused(statement, error);
    }
    assert_eq!(everything(), before);
    user.run("TERMINATE large; DROP STREAM copies");
    assert_eq!(user.column("SHOW QUERIES", "name"), ["totals"]);
}

#[test]
fn views_and_computed_columns_are_stored() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(
        "CREATE TABLE orders (item string KEY, n int, twice AS n * 2) WITH (partitions = 1);
         CREATE VIEW large AS SELECT item, twice FROM orders WHERE n > 1",
    );
    user.refused("DROP TABLE orders", "DROP VIEW large first");
    user.run("CREATE MATERIALIZED VIEW totals AS SELECT item, twice AS n FROM large");
    assert_eq!(user.column("DESCRIBE large", "column"), ["item", "twice"]);
    assert_eq!(user.order("tea", 2)["n"], 4);
    user.run("UPDATE orders SET n = 1");
    assert_eq!(user.table("totals"), json!([]));
    user.refused_pull("orders", &[], "has computed columns");
    assert_eq!(user.column("SELECT * FROM orders WHERE item = 'tea'", "twice"), [2]);
    user.refused("CREATE OR REPLACE VIEW large AS SELECT item FROM orders", "totals uses it");
    user.refused("DROP VIEW large", "DROP TABLE totals first");
    user.run("DROP TABLE totals; DROP VIEW large");
}

pub(super) fn execute_request(text: &str, request_id: u64) -> Value {
    json!({"execute": Execute { text: text.to_owned(), request_id, ..Execute::default() }})
}

impl User {
    pub(super) fn send(&self, request: &Value) -> Result<Vec<u8>> {
        let body = to_json(&json!({ "v2": request }));
        response::decode(self.admin.extension_request(body.as_bytes(), TIMEOUT))
    }
}

#[test]
fn a_repeated_request_is_applied_once() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(ORDERS);
    let text = "CREATE STREAM again (n int) WITH (topic = 'orders')\nUSING DIALECT postgres";
    let sent = [7, 7, 8].map(|id| user.send(&execute_request(text, id)).is_ok());
    assert_eq!(sent, [true, true, false]);
}

#[test]
fn a_classic_request_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[("wellhead.queries.enable", "false")]);
    user.run(ORDERS);
    let before = user.values("__wellhead_catalog");

    let classic = "CREATE STREAM halves AS SELECT n / 2 AS half FROM orders";
    let dry_run = json!({"dry_run": {"script": classic, "files": []}});
    for request in [execute_request(classic, 1), execute_request("DROP STREAM orders", 2), dry_run]
    {
        let e = user.send(&request).unwrap_err();
        assert_eq!(e.code, Code::UNSUPPORTED_FEATURE, "{request}: {e}");
        assert!(e.message().contains("run PostgreSQL's SQL on a connection"), "{request}: {e}");
    }
    assert_eq!(user.values("__wellhead_catalog"), before);
}

#[test]
fn a_continuous_insert_needs_a_name() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[("wellhead.queries.enable", "false")]);
    user.run(&format!("{ORDERS} CREATE STREAM s (n int)"));

    let insert = "INSERT INTO s SELECT n FROM orders EMIT CHANGES";
    for prefix in ["", "EXPLAIN ", "EXPLAIN SCRIPT "] {
        user.refused(&format!("{prefix}{insert}"), "write CREATE QUERY name AS INSERT");
    }
    assert_eq!(user.select("SHOW QUERIES"), json!([]));
    user.says(&format!("CREATE QUERY q AS {insert}"), &["Created query q"]);
}

#[test]
fn unreadable_records_are_counted_or_become_dead_letters() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&[ORDERS, TOTALS].concat());
    user.run("CREATE STREAM good WITH (dead_letter_topic = 'bad') AS SELECT * FROM orders");
    user.produce(&ProducerRecord::to("orders").key(b"tea").value(b"oops"));
    assert_eq!(user.order("tea", 1)["n"], 1);
    let letters = user.values("bad");
    assert!(matches!(&letters[..], [one] if one.contains(r#""value":"b29wcw==""#)), "{letters:?}");
    user.await_state("totals", "running", "offset 0");
    until("the counts", || user.column("SHOW QUERIES", "dropped") == [1, 1]);
    assert_eq!(user.query("good")["error"], Value::Null);
}

#[test]
fn mutated_statements_cause_no_panic() {
    let valid = [
        "EXPLAIN CREATE OR REPLACE SINK \"é\" FROM t WITH ( connection = 'ü' , n = 1 ) ;",
        "DROP SINK IF EXISTS s ; \n PAUSE QUERY q ; \r\n RESUME q ; EXPLAIN q ; SHOW SINKS",
        "CREATE QUERY q WITH ( n = 1 ) AS INSERT INTO t SELECT a FROM s ; EXPLAIN SCRIPT PAUSE é",
        "SELECT a , b FROM t WHERE k = -1 AND w BETWEEN 1 AND 2 LIMIT 3 /* ; */",
    ];
    let (words, mut rng) = (valid.map(|text| text.split(' ').collect::<Vec<_>>()), Rng::seeded(1));
    let all = words.concat();
    for round in 0..1_000 {
        let mut mutated = words[round % words.len()].clone();
        for _ in 0..rng.below(3) {
            let at = rng.below(mutated.len() as u64) as usize;
            mutated[at] = all.get(rng.below(2 * all.len() as u64) as usize).unwrap_or(&"");
        }
        let script = mutated.join(" ");
        for statement in wellhead_session::parse_script(&script).unwrap_or_default() {
            let again = wellhead_session::parse_script(&statement.text);
            assert_eq!(again.expect(&script).len(), 1, "{script}");
        }
    }
}

#[test]
fn a_definition_may_differ_in_layout_but_not_in_meaning() {
    let view = "CREATE MATERIALIZED VIEW v AS SELECT k, sum(n) AS total FROM t WHERE k <> 'a' \
                GROUP BY k, TUMBLE(at, '1s') GRACE '2s'\nUSING DIALECT postgres";
    for (from, to, is_same) in [
        ("CREATE", "CREATE OR REPLACE", true),
        ("VIEW", "view IF NOT EXISTS", true),
        (" FROM ", " -- a comment\n  from ", true),
        ("sum(n)", "SUM( n )", true),
        ("total", "Total", false),
        ("'a'", "'A'", false),
        ("'2s'", "'3s'", false),
        ("v AS", "v WITH (partitions = 2) AS", false),
        ("postgres", "postgres TIME ZONE 'Europe/Oslo'", false),
    ] {
        assert_eq!(is_same_definition(view, &view.replace(from, to)), is_same, "{to}");
    }
}

#[test]
fn only_an_edit_is_notable() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    assert!(!user.run(ORDERS).is_notable);

    let wider = ORDERS.replace("n int", "n int, note string");
    user.refused(&wider, "already exists");
    assert!(user.run(&wider.replace("CREATE", "CREATE OR REPLACE")).is_notable);
}

#[test]
fn an_error_names_no_node_of_the_plan() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run("CREATE STREAM a (n int) WITH (partitions = 1)");

    let create = "EXPLAIN CREATE STREAM b WITH (dead_letter_topic = 'a b') AS SELECT n FROM a";
    let error = user.execute(create).unwrap_err();
    assert!(error.message().starts_with("\"a b\" is not a valid topic name"), "{error}");
}
