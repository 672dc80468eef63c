//! Edits of queries that join a stream with a table.

use super::*;
use wellhead_client::admin::{AlterOp, ConfigChange, ConfigResource, NewTopic, ResourceType};

const SALES: &str = "CREATE STREAM sales (item string KEY, at timestamp) WITH (partitions = 1);";
const PRICES: &str = "CREATE TABLE prices (item string KEY, p int) WITH (partitions = 1);";

fn revenue(table: &str, options: &str, columns: &str) -> String {
    format!(
        "CREATE OR REPLACE MATERIALIZED VIEW revenue {options} AS
         SELECT s.item, sum(p) AS total {columns}
         FROM sales s JOIN {table} FOR SYSTEM_TIME AS OF PROCTIME() t ON s.item = t.item
         GROUP BY s.item, TUMBLE('1d')"
    )
}

fn taxed(factor: i32) -> String {
    format!(
        "CREATE OR REPLACE MATERIALIZED VIEW taxed AS SELECT item, p * {factor} AS p FROM prices;"
    )
}

impl User {
    fn sell_at_two_prices(&self) {
        self.run(&format!("{SALES} {PRICES} {} {}", taxed(2), revenue("taxed", "", "")));
        for price in [1, 10] {
            self.write_tea("prices", &format!(r#"{{"p":{price}}}"#), price * 1_000);
            self.write_tea("sales", "{}", price * 1_000 + 1);
        }
    }

    /// Empty while a refill replaces the topic.
    fn config_of_taxed(&self, name: &'static str) -> String {
        let topic = [ConfigResource { kind: ResourceType::Topic, name: "taxed".into() }];
        let (_, configs) = self.admin.describe_config(&topic, name, TIMEOUT).unwrap().remove(0);
        configs.map_or_default(|mut configs| configs.remove(0).value.unwrap())
    }

    /// Writes a record of the key `tea`, and waits for the queries.
    fn write_tea(&self, topic: &str, json: &str, timestamp_ms: i64) {
        let (key, value) = (Some(&b"tea"[..]), Some(json.as_bytes()));
        self.produce(&ProducerRecord { key, value, timestamp_ms, ..ProducerRecord::to(topic) });
        self.client.catch_up(TIMEOUT).unwrap();
    }
}

#[test]
fn a_rebuild_that_would_look_up_other_versions_must_be_accepted() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&format!("{SALES} {PRICES} {}", revenue("prices", "", "")));
    user.write_tea("prices", r#"{"p":1}"#, 20_000);
    user.write_tea("sales", "{}", 1_000);
    user.run("PAUSE revenue");
    user.await_state("revenue", "paused", "");
    user.write_tea("prices", r#"{"p":2}"#, 30_000);
    let edit = |options| revenue("prices", options, ", max(p) AS top");
    user.refused(&edit(""), "other versions of prices");

    user.run("RESUME revenue");
    user.client.catch_up(TIMEOUT).unwrap();
    user.refused(&edit(""), "WITH (backfill = true)");
    assert_eq!(user.column("SELECT * FROM revenue", "total"), [1]);
    user.says(&edit("WITH (backfill = true)"), &["may meet other versions"]);
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.column("SELECT * FROM revenue", "total"), [2]);
}

#[test]
fn a_rebuild_warns_if_rows_were_late() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&format!("{SALES} {PRICES} {}", revenue("prices", "", "")));
    user.write_tea("prices", r#"{"p":1}"#, 1_000);
    for (days, column, warns) in [(5, ", max(p) AS top", false), (1, ", min(p) AS low", true)] {
        user.write_tea("sales", "{}", days * 86_400_000);
        let message = report(&user.run(&revenue("prices", "", column)));
        assert_eq!(message.contains("after a grace period"), warns, "{message}");
    }
}

#[test]
fn transaction_markers_in_a_table_do_not_prevent_a_rebuild() {
    let directory = tempfile::tempdir().unwrap();
    // Compaction before the first edit would rightly prevent it.
    let (_broker, user) = open(directory.path(), &[("log.cleaner.backoff.ms", "86400000")]);
    user.sell_at_two_prices();
    for (edit, total) in [(revenue("taxed", "", ", max(p) AS top"), 22), (taxed(3), 33)] {
        user.run(&edit);
        user.client.catch_up(TIMEOUT).unwrap();
        assert_eq!(user.column("SELECT * FROM revenue", "total"), [total]);
    }
}

#[test]
fn a_refilled_table_is_compacted_only_after_its_readers_are_rebuilt() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[("log.cleaner.backoff.ms", "20")]);
    user.sell_at_two_prices();
    user.run(&taxed(3));
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.column("SELECT * FROM revenue", "total"), [33]);
    until("the default ratio", || user.config_of_taxed("min.cleanable.dirty.ratio") == "0.5");
}

#[test]
fn a_compaction_pause_suspends_the_maximum_lag_across_a_restart_and_a_second_edit() {
    const LAG: &str = "max.compaction.lag.ms";
    let (directory, cleaner) = (tempfile::tempdir().unwrap(), [("log.cleaner.backoff.ms", "20")]);
    {
        let (_broker, user) = open(directory.path(), &cleaner);
        user.sell_at_two_prices();
        let topic = ConfigResource { kind: ResourceType::Topic, name: "taxed".into() };
        let lag = ConfigChange { name: LAG.into(), op: AlterOp::Set, value: Some("1".into()) };
        user.admin.incremental_alter_configs(&[(topic, vec![lag])], TIMEOUT, false).unwrap();
        user.run("PAUSE revenue");
        user.run(&taxed(3));
        until("the refill", || user.query("taxed")["state"] == "running");
        until("the pause", || user.config_of_taxed(LAG) == i64::MAX.to_string());
    }
    let (_broker, user) = open(directory.path(), &cleaner);
    user.run(&taxed(4));
    user.run("RESUME revenue");
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.column("SELECT * FROM revenue", "total"), [44]);
    until("the topic's own lag", || user.config_of_taxed(LAG) == "1");
}

#[test]
fn a_refill_or_rebuild_over_a_compacted_table_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[("log.cleaner.backoff.ms", "20")]);
    let configs =
        [("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")];
    let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let topic = NewTopic {
        name: "prices".into(),
        partitions: 1,
        replication: 1,
        configs,
        assignment: vec![],
    };
    user.admin.create_topics(&[topic], TIMEOUT, false).unwrap();
    let sold = |n| {
        format!(
            "CREATE OR REPLACE STREAM sold WITH (backfill = true) AS
             SELECT s.item, p * {n} AS p FROM sales s
             JOIN prices FOR SYSTEM_TIME AS OF PROCTIME() t ON s.item = t.item;"
        )
    };
    user.run(&format!("{SALES} {PRICES} {} {}", sold(1), revenue("prices", "", "")));
    user.write_tea("prices", r#"{"p":1}"#, 1_000);
    user.write_tea("sales", "{}", 2_000);
    for timestamp_ms in [3_000, 4_000] {
        user.write_tea("prices", r#"{"p":2}"#, timestamp_ms);
    }
    until("the compaction", || user.values("prices").len() < 3);
    user.refused(&sold(2), "prices has been compacted");
    user.refused(&revenue("prices", "", ", max(p) AS top"), "prices has been compacted");
}

#[test]
fn a_refill_does_not_give_a_match_to_a_row_that_preceded_the_table() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let sold = |n| {
        format!(
            "CREATE OR REPLACE STREAM sold AS
             SELECT s.item, p * {n} AS p FROM sales s
             LEFT JOIN prices FOR SYSTEM_TIME AS OF PROCTIME() t ON s.item = t.item;"
        )
    };
    user.run(&format!("{SALES} {PRICES} {}", sold(1)));
    user.run("CREATE MATERIALIZED VIEW totals AS SELECT item, sum(p) AS n FROM sold GROUP BY item");
    user.write_tea("sales", "{}", 1_000);
    user.write_tea("prices", r#"{"p":1}"#, 9_000);
    user.refused(&sold(2), "before its first record");
}
