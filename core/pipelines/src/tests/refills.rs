//! Edits that write a topic again: of an INSERT, a key, a type, and the name of a stream's column.

use super::*;
use serde_json::json;
use wellhead_client::admin::{ConfigResource, ResourceType};

#[test]
fn a_table_below_an_edited_insert_equals_a_fresh_run() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let script = |factor| {
        format!(
            "CREATE OR REPLACE STREAM s (item string KEY, n int) WITH (partitions = 1);
             CREATE OR REPLACE QUERY scaled AS
               INSERT INTO s SELECT item, n * {factor} AS n FROM orders;
             CREATE OR REPLACE QUERY q WITH (dead_letter_topic = 'bad') AS
               INSERT INTO s SELECT * FROM orders;"
        )
    };
    user.run(&[ORDERS, &script(10), &TOTALS.replace("orders", "s")].concat());
    assert_eq!(user.order("tea", 1)["n"], 11);
    user.says(&script(100), &["scaled: rebuilt", "q: rebuilt", "totals: rebuilt"]);
    assert_eq!(user.order("tea", 2)["n"], 303);

    user.run("INSERT INTO s VALUES ('tea', 1000)");
    user.refused(&script(10), "QUERY scaled WITH (backfill = false)");
    let named = |backfill| {
        format!(
            "CREATE OR REPLACE QUERY scaled WITH (backfill = {backfill}) AS
             INSERT INTO s SELECT item, n * 10 AS n FROM orders"
        )
    };
    user.refused(&named(true), "may be from another producer");
    user.says(&named(false), &["new rows only"]);
    assert_eq!(user.order("tea", 1)["n"], 1314);
}

#[test]
fn a_refill_knows_the_records_of_an_earlier_producer_id() {
    let directory = tempfile::tempdir().unwrap();
    let expiry = [
        ("transactional.id.expiration.ms", "1000"),
        ("transaction.remove.expired.transaction.cleanup.interval.ms", "100"),
    ];
    let (_broker, user) = open(directory.path(), &expiry);
    let copies = |n| format!("CREATE OR REPLACE STREAM s AS SELECT item, {n} AS n FROM orders;");
    user.run(&[ORDERS, &copies("n"), &TOTALS.replace("orders", "s")].concat());
    assert_eq!(user.order("tea", 1)["n"], 1);

    user.run("PAUSE s; PAUSE totals");
    until("the expiry of their transactional ids", || {
        user.admin.list_transactions(&[], &[], None, TIMEOUT).unwrap().0.is_empty()
    });
    user.says(&format!("EXPLAIN {}", copies("n * 10")), &["s: rebuilt"]);
}

#[test]
fn a_table_with_a_new_key_is_written_again() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let top = |with, limit| {
        format!(
            "CREATE OR REPLACE MATERIALIZED VIEW top {with} AS
             SELECT item, n FROM orders ORDER BY n DESC LIMIT {limit};"
        )
    };
    let total = "CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM top;";
    user.run(&[ORDERS, &top("", 2), total].concat());
    user.run("INSERT INTO orders VALUES ('tea', 1), ('cake', 2), ('pie', 4)");
    user.refused(&top("WITH (backfill = false)", 1), "cannot change the key of top");
    for (limit, sum) in [(2, 6), (1, 4), (3, 7)] {
        user.run(&top("", limit));
        user.client.catch_up(TIMEOUT).unwrap();
        assert_eq!(user.column("SELECT * FROM top", "n").len(), limit);
        assert_eq!(user.select("SELECT n FROM total"), json!([{"n": sum}]));
    }
    let topic = [ConfigResource { kind: ResourceType::Topic, name: "top".into() }];
    let (_, policy) =
        user.admin.describe_config(&topic, "cleanup.policy", TIMEOUT).unwrap().remove(0);
    assert_eq!(policy.unwrap()[0].value.as_deref(), Some("compact"));
}

#[test]
fn a_later_reader_of_a_renamed_column_gets_its_values_or_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let rename =
        |to| format!("CREATE OR REPLACE STREAM copies AS SELECT item, n AS {to} FROM orders");
    user.run(&[ORDERS, COPIES, "INSERT INTO orders VALUES ('tea', 1)"].concat());
    user.client.catch_up(TIMEOUT).unwrap();
    user.run(&rename("m"));
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.select("SELECT m FROM copies"), json!([{"m": 1}]));

    user.write("copies", &json!({"item": "cake", "m": 1}));
    user.refused(&rename("w"), "may be from another producer");
    let declined = rename("w").replace("copies AS", "copies WITH (backfill = false) AS");
    user.says(&declined, &["new rows only"]);
    let reader = |with, value| {
        format!("EXPLAIN CREATE MATERIALIZED VIEW t {with} AS SELECT {value} FROM copies")
    };
    user.refused(&reader("", "sum(w)"), "w was renamed");
    user.refused(&reader("", "count(*) FILTER (WHERE w > 0)"), "copies WITH (backfill = true)");
    user.run(&reader("", "count(*)"));
    user.run(&reader("WITH (backfill = false)", "sum(w)"));
    let ends = [0, 1].map(|partition| TopicPartition::new("copies", partition).at(-1));
    user.admin.delete_records(&ends, TIMEOUT).unwrap();
    user.run(&reader("", "sum(w)"));
}

#[test]
fn a_type_that_cannot_read_the_old_records_refills_a_stream() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let orders = |ty, partitions| {
        format!(
            "CREATE OR REPLACE STREAM orders (item string KEY, n {ty})
             WITH (partitions = {partitions});"
        )
    };
    user.run(&[&orders("decimal(5,2)", 1), COPIES, "INSERT INTO orders VALUES ('a', 1)"].concat());
    user.client.catch_up(TIMEOUT).unwrap();
    user.says(&orders("decimal(9,2)", 3), &["copies: kept", "keeps its 1 partition"]);
    user.run("CREATE OR REPLACE STREAM copies AS SELECT item, n > 0 AS n FROM orders");
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.select("SELECT n FROM copies"), json!([{"n": true}]));
}
