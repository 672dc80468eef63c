//! Edits that are refused or limited, edited INSERTs, and dry runs.

use super::*;
use serde_json::json;
use wellhead_client::admin::{ConfigResource, NewTopic, ResourceType};

#[test]
fn an_edit_that_needs_expired_input_is_refused_unless_its_state_can_continue() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&[ORDERS, TOTALS].concat());
    user.order("tea", 1);
    let ends = [0, 1].map(|partition| TopicPartition::new("orders", partition).at(-1));
    user.admin.delete_records(&ends, TIMEOUT).unwrap();
    let edit = |with: &str, value: &str, filter: &str| {
        format!(
            "CREATE OR REPLACE MATERIALIZED VIEW totals {with} AS \
             SELECT item, {value} AS m FROM orders {filter} GROUP BY item"
        )
    };
    user.says(&edit("", "sum(n)", ""), &["totals: migrated"]);
    assert_eq!(user.order("tea", 2)["m"], 3);
    let required = edit("WITH (backfill = true)", "sum(n)", "WHERE n > 1");
    user.refused(&required, "no longer has all of the offsets");
    user.refused(&edit("", "sum(n)", "WHERE n > 2"), "TABLE totals WITH (backfill = false)");
    assert_eq!(user.order("tea", 2)["m"], 5);
    user.refused(&edit("", "sum(n * 2)", ""), "WITH (backfill = false)");
    user.refused(&edit("", "sum(n * 2)", ""), "count only the input that is left");
    let with = "WITH (backfill = false)";
    user.says(&edit(with, "sum(n)", "WHERE n > 1"), &["new rows only"]);
    assert_eq!(user.order("tea", 4)["m"], 9);
    user.refused(&required, "no longer has");
    user.says(&edit(with, "sum(n * 2)", ""), &["only the records that its sources still have"]);
    assert_eq!(user.order("tea", 8)["m"], 32);
}

#[test]
fn declining_a_backfill_never_resets_an_unchanged_aggregate() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let members = NewTopic { name: "members".into(), partitions: 1, ..NewTopic::default() };
    let index = [("wellhead.key.index", "true"), ("wellhead.key.partitioner", "consistent")];
    let configs = index.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let members = NewTopic { replication: 1, configs, ..members };
    user.admin.create_topics(&[members], TIMEOUT, false).unwrap();
    let query = |more| format!("SELECT club, count(*) AS n {more} FROM members GROUP BY club");
    let alone = |with, more| {
        format!("CREATE OR REPLACE MATERIALIZED VIEW clubs {with} AS {};", query(more))
    };
    let piped = |with, more| {
        let table = format!("CREATE MATERIALIZED VIEW piped AS {};", query(more));
        format!("CREATE OR REPLACE PIPELINE p {with} AS BEGIN {table} END;")
    };
    user.run("CREATE TABLE members (id int KEY, club string, age int)");
    user.run(&(alone("", "") + &piped("", "")));
    user.run("INSERT INTO members VALUES (1, 'chess', 20), (2, 'chess', 30)");
    user.client.catch_up(TIMEOUT).unwrap();
    user.expire("members");

    let (declined, more) = ("WITH (backfill = false)", ", avg(age) AS age");
    for edit in [alone("", more), alone(declined, more), piped(declined, more)] {
        user.refused(&edit, "would lose their totals");
    }
    user.run("INSERT INTO members VALUES (3, 'chess', 40)");
    for table in ["clubs", "piped"] {
        assert_eq!(user.table(table), json!([{"club": "chess", "n": 3}]));
    }
}

#[test]
fn a_dry_run_reports_on_the_dependents_and_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[("wellhead.queries.enable", "false")]);
    let totals = "CREATE OR REPLACE MATERIALIZED VIEW totals AS \
                  SELECT item, sum(n) AS n, count(*) AS c FROM copies GROUP BY item;";
    let best = "CREATE OR REPLACE MATERIALIZED VIEW best AS SELECT max(n) AS most FROM totals;";
    let script = [ORDERS, COPIES, totals, best].concat();
    user.says(&format!("EXPLAIN SCRIPT {script}"), &["Created materialized view best"]);
    assert_eq!(user.topics(), [""; 0]);

    user.run(&script);
    let before = user.values("__wellhead_catalog");
    let filter = "CREATE OR REPLACE STREAM copies AS SELECT item, n FROM orders WHERE n > 1";
    user.says(&format!("EXPLAIN {filter}"), &["copies: rebuilt", "totals: rebuilt", "best: kept"]);
    let narrower = totals.replace(", count(*) AS c", "");
    user.says(&format!("EXPLAIN {narrower}"), &["totals: migrated", "best: kept"]);
    let renamed = totals.replace("AS n", "AS m");
    user.refused(&renamed, "cannot remove n from totals while best uses it");
    let both = format!("EXPLAIN SCRIPT {renamed} {}", best.replace("(n)", "(m)"));
    user.says(
        &both,
        &[
            "totals: migrated",
            "best: rebuilt from its sources (its aggregation",
            "best was updated",
        ],
    );
    let required = filter.replace("copies", "copies WITH (backfill = true)");
    for (insert, error) in [
        ("copies SELECT * FROM orders", "delete the rows that q"),
        ("s SELECT n FROM copies", "q would get its rows twice"),
    ] {
        let other = format!(
            "EXPLAIN SCRIPT CREATE STREAM s (n int) WITH (partitions = 1);
             CREATE QUERY q WITH (backfill = false) AS INSERT INTO {insert}"
        );
        user.refused(&format!("{other}; {required}"), error);
        user.refused(&format!("{other}; {filter}"), error);
        user.says(&format!("{other}; {}", required.replace("true", "false")), &["new rows only"]);
    }
    user.refused("EXPLAIN SCRIPT DROP TABLE best;\n PAUSE best", "(line 2, column 2)");
    assert_eq!(user.values("__wellhead_catalog"), before);
}

#[test]
fn an_edited_insert_keeps_its_offsets_and_its_siblings() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let script = |first: i64, second: i64| {
        format!(
            "CREATE OR REPLACE STREAM s (n int) WITH (partitions = 1);
             CREATE OR REPLACE QUERY a AS INSERT INTO s SELECT n * {first} AS n FROM orders;
             CREATE OR REPLACE QUERY b AS INSERT INTO s SELECT n * {second} AS n FROM orders;"
        )
    };
    let sum_after = |n: i64| {
        user.run(&format!("INSERT INTO orders VALUES ('tea', {n})"));
        user.client.catch_up(TIMEOUT).unwrap();
        user.select("SELECT sum(n) AS n FROM s")[0]["n"].take()
    };
    user.run(&[ORDERS, &script(1, 2)].concat());
    assert_eq!(sum_after(1), 3);
    user.says(&script(4, 2), &["Replaced query a", "b is unchanged"]);
    assert_eq!(sum_after(10), 63);
    user.says(&script(4, 3), &["a is unchanged", "Replaced query b"]);
    assert_eq!(user.column("SHOW QUERIES", "name"), ["a", "b"]);
    assert_eq!(sum_after(100), 763);
}

#[test]
fn a_lookup_of_an_edited_table_waits_for_it_and_sees_only_new_rows() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let configs = [("cleanup.policy", "compact"), ("segment.ms", "7000000")];
    let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let prices = NewTopic {
        name: "prices".into(),
        partitions: 3,
        replication: 1,
        configs,
        assignment: vec![],
    };
    user.admin.create_topics(&[prices], TIMEOUT, false).unwrap();
    let view = |n| format!("CREATE OR REPLACE VIEW taxed AS SELECT item, p * {n} AS p FROM net;");
    user.run(&format!(
        "{ORDERS} CREATE TABLE net (item string KEY, p int) WITH (partitions = 2); {}
         CREATE MATERIALIZED VIEW prices AS SELECT * FROM taxed;
         CREATE STREAM sold AS SELECT o.item, n * p AS n FROM orders o
           JOIN prices FOR SYSTEM_TIME AS OF PROCTIME() USING (item);
         CREATE MATERIALIZED VIEW totals AS SELECT item, sum(n) AS n FROM sold GROUP BY item;
         INSERT INTO net VALUES ('tea', 1)",
        view(2)
    ));
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.order("tea", 1)["n"], 2);
    user.says(&format!("PAUSE prices; {}", view(3)), &["prices: rebuilt", "sold: rebuilt"]);
    user.await_state("totals", "pending", "waits for the edit of prices");
    user.run("RESUME prices");
    assert_eq!(user.order("tea", 10), json!({"item": "tea", "n": 33}));
    assert_eq!(user.admin.describe_topics(&["prices"], TIMEOUT).unwrap()[0].partitions.len(), 3);
    let prices = [ConfigResource { kind: ResourceType::Topic, name: "prices".into() }];
    let (_, configs) =
        user.admin.describe_config(&prices, "segment.ms", TIMEOUT).unwrap().remove(0);
    assert_eq!(configs.unwrap()[0].value.as_deref(), Some("7000000"));

    user.write("sold", &json!({"item": "cake", "n": 1}));
    let edit = |with| format!("CREATE OR REPLACE STREAM sold {with} AS SELECT * FROM orders");
    user.refused(&edit(""), "may be from another producer");
    user.says(&edit("WITH (backfill = false)"), &["new rows only"]);
    assert_eq!(user.select("SELECT count(*) AS c FROM sold"), json!([{"c": 3}]));
    user.says(&format!("EXPLAIN {}", edit("WITH (backfill = true)")), &["sold: rebuilt"]);
}

#[test]
fn a_refill_that_would_repeat_rows_for_a_group_must_be_requested() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&[ORDERS, COPIES, &TOTALS.replace("orders", "copies")].concat());
    for (group, topic) in [("billing", "copies"), ("unrelated", "orders")] {
        let offsets = [TopicPartition::new(topic, 0).at(0)];
        user.admin.alter_group_offsets(group, &offsets, TIMEOUT).unwrap();
    }
    let edit = |with| {
        format!("CREATE OR REPLACE STREAM copies {with} AS SELECT item, -n AS n FROM orders")
    };
    user.refused(&edit(""), "(billing) would get its rows twice");
    let explain = |with| format!("EXPLAIN {}", edit(with));
    user.says(&explain("WITH (backfill = true)"), &["(billing) get its rows twice"]);
    user.says(&explain("WITH (backfill = false)").replace("-n", "n + 1"), &["new rows only"]);
}

#[test]
fn an_edit_takes_the_rest_of_its_script_into_account() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&[ORDERS, COPIES, "INSERT INTO orders VALUES ('tea', 1)"].concat());
    user.client.catch_up(TIMEOUT).unwrap();
    let rename = "CREATE OR REPLACE STREAM copies AS SELECT item, abs(n) AS m FROM orders;";
    let before = user.values("__wellhead_catalog");
    for refused in ["CREATE STREAM s AS SELECT n FROM copies", "CREATE STREAM orders (n int)"] {
        user.refused(&format!("{rename}\n\n{refused}"), "(line 3, ");
    }
    assert_eq!(user.values("__wellhead_catalog"), before);

    let totals =
        "CREATE MATERIALIZED VIEW totals AS SELECT item, sum(m) AS n FROM copies GROUP BY item;";
    let apart = format!("EXPLAIN SCRIPT {rename} PAUSE copies; {totals}");
    user.says(&apart, &["copies has rows of an earlier definition"]);
    let declared =
        "CREATE STREAM s (n int) WITH (partitions = 1); CREATE VIEW v AS SELECT * FROM s";
    user.says(&[rename, totals, declared].concat(), &["copies: rebuilt"]);
    assert_eq!(user.order("tea", 2)["n"], 3);
}

#[test]
fn a_corrected_type_rebuilds_the_readers_of_a_declaration() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let count = "CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS c FROM orders;";
    let best = "CREATE MATERIALIZED VIEW best AS SELECT max(n) AS n FROM totals";
    user.run(&[ORDERS, TOTALS, count, best].concat());
    user.produce(&ProducerRecord::to("orders").key(b"tea").value(br#"{"n":2.5}"#));
    assert_eq!(user.order("tea", 1)["n"], 1);
    user.run("CREATE OR REPLACE STREAM orders (item string KEY, n float)");
    assert_eq!(user.order("tea", 1)["n"], 4.5);
    assert_eq!(user.select("SELECT c FROM counted"), json!([{"c": 3}]));
    assert_eq!(user.select("SELECT n FROM best"), json!([{"n": 4.5}]));
}

#[test]
fn a_declaration_replaces_the_inferred_schema_of_a_query() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.produce(&ProducerRecord::to("orders").value(br#"{"item":"tea","n":1}"#));
    user.run(TOTALS);
    user.client.catch_up(TIMEOUT).unwrap();
    user.produce(&ProducerRecord::to("orders").value(br#"{"item":"tea","n":1.5}"#));
    user.await_state("totals", "running", "Declare the schema");
    user.says("CREATE STREAM orders (item string, n float)", &["totals: rebuilt"]);
    assert_eq!(user.order("tea", 1)["n"], 3.5);
}

#[test]
fn an_edit_is_refused_for_a_dependent_without_its_input_until_that_declines_the_backfill() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let orders = |with| {
        format!(
            "CREATE OR REPLACE STREAM orders (item string KEY, n int, at timestamp)
             WITH (partitions = 1 {with});"
        )
    };
    let days = "CREATE OR REPLACE MATERIALIZED VIEW days AS
                SELECT item, sum(n) AS n FROM orders GROUP BY item, TUMBLE('1d');";
    let view = "CREATE OR REPLACE VIEW large AS SELECT item, n FROM orders WHERE n > 0;";
    user.run(&[&orders(""), days, view, &TOTALS.replace("orders", "large")].concat());
    user.run("INSERT INTO orders VALUES ('tea', 1, to_timestamp(1))");
    user.client.catch_up(TIMEOUT).unwrap();
    user.admin.delete_records(&[TopicPartition::new("orders", 0).at(-1)], TIMEOUT).unwrap();
    user.refused(&days.replace("AS n", "AS m"), "no longer has");
    user.refused(&view.replace('0', "1"), "TABLE totals WITH (backfill = false)");
    user.run("DROP TABLE totals; DROP VIEW large");

    let retimed = orders(", timestamp = 'at'");
    user.refused(&[&retimed, days].concat(), "no longer has");
    user.refused(&retimed, "no longer has");
    let lenient = orders(", grace = '1h'");
    user.refused(&lenient, "TABLE days WITH (backfill = false)");
    let declined = days.replace("days AS", "days WITH (backfill = false) AS");
    user.says(&(lenient + &declined), &["days applies to new rows only"]);
    user.run("INSERT INTO orders VALUES ('tea', 2, to_timestamp(1))");
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.select("SELECT sum(n) AS n FROM days"), json!([{"n": 3}]));
}

#[test]
fn a_column_that_a_reader_does_not_use_writes_nothing_to_it() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let large =
        "CREATE OR REPLACE MATERIALIZED VIEW large AS SELECT item, n FROM totals WHERE n > 0;";
    let copy = "CREATE OR REPLACE MATERIALIZED VIEW copy AS SELECT * FROM totals";
    let script = [&TOTALS.replace("CREATE", "CREATE OR REPLACE"), large, copy].concat();
    user.run(&[ORDERS, &script].concat());
    user.order("tea", 1);
    user.order("tea", 2);
    let (written, script) = (user.values("large"), script.replace("AS n", "AS n, max(n) AS top"));
    user.says(&script, &["large is unchanged", "copy: rebuilt", "copy was updated"]);
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.values("large"), written);
    user.says(&script, &["copy is unchanged"]);
}
