//! Queries that read the results of other queries.

use super::isolation::{SECURED, allow, log_in};
use super::*;
use wellhead_broker::extension::{CLUSTER, Operation};

impl User {
    fn visit_at(&self, stream: &str, seconds: i64) {
        self.run(&format!("INSERT INTO {stream} VALUES ('/', to_timestamp({seconds}))"));
    }
}

#[test]
fn a_window_waits_for_a_paused_writer_of_another_owner() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    for name in ["east", "west", "visits"] {
        root.run(&format!(
            "CREATE STREAM {name} (page string, at timestamp)
             WITH (timestamp = 'at', partitions = 2)"
        ));
    }
    root.run("CREATE QUERY from_east AS INSERT INTO visits SELECT * FROM east");
    root.run("CREATE QUERY from_west AS INSERT INTO visits SELECT * FROM west");
    root.run("PAUSE from_west");
    root.await_state("from_west", "paused", "");
    let ann = log_in(&broker, &root, "ann");
    allow(&root, "ann", Operation::Create, CLUSTER);
    allow(&root, "ann", Operation::Read, "visits");
    allow(&root, "ann", Operation::Write, "counts");
    ann.run(
        "CREATE MATERIALIZED VIEW counts AS SELECT page, count(*) AS n FROM visits
         GROUP BY page, TUMBLE('1m') EMIT FINAL",
    );
    for name in ["east", "west"] {
        [1, 61, 121].into_iter().for_each(|seconds| root.visit_at(name, seconds));
    }
    root.client.catch_up(TIMEOUT).unwrap();
    root.await_state("counts", "waiting", "upstream query from_west, which is paused");
    assert!(root.values("counts").is_empty());

    root.run("RESUME from_west");
    root.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(root.column("SELECT * FROM counts", "n"), [2, 2]);

    root.run("PAUSE from_west");
    root.await_state("from_west", "paused", "");
    root.visit_at("east", 181);
    root.visit_at("west", 122);
    root.run("TERMINATE from_west");
    until("the window that the dropped writer held", || {
        root.client.catch_up(TIMEOUT).unwrap();
        root.column("SELECT * FROM counts", "n") == [2, 2, 2]
    });

    // The reader's access to commit records does not pass to its owner.
    assert!(ann.topics().iter().all(|topic| !topic.starts_with(PREFIX)));
    let log = root.topics().into_iter().find(|t| t.ends_with("-streams-commits")).unwrap();
    let script = format!(
        "CREATE STREAM log (version int) WITH (topic = '{log}');
         CREATE STREAM leak AS SELECT * FROM log"
    );
    ann.refused(&script, PREFIX);
    root.run(&format!("CREATE STREAM log (version int) WITH (topic = '{log}')"));
    allow(&root, "ann", Operation::Describe, &log);
    allow(&root, "ann", Operation::Write, "leak");
    let code = ann.refused("CREATE STREAM leak AS SELECT * FROM log", &log);
    assert_eq!(code, Code::TOPIC_AUTHORIZATION_FAILED);
}

#[test]
fn equivalent_edits_keep_the_window_that_a_discarded_row_has_closed() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(
        "CREATE STREAM a (k string, at timestamp, v int) WITH (timestamp = 'at', partitions = 1);
         INSERT INTO a VALUES ('a', to_timestamp(1), 1), ('a', to_timestamp(11), 1),
             ('a', to_timestamp(35), -1)",
    );
    for (filter, counted) in [("v >= 0", "*"), ("v >= 0", "v"), ("v > -1", "v")] {
        user.run(&format!(
            "CREATE OR REPLACE STREAM b AS SELECT * FROM a WHERE {filter};
             CREATE OR REPLACE MATERIALIZED VIEW t AS SELECT k, count({counted}) AS n FROM b
             GROUP BY k, TUMBLE('10s') EMIT FINAL"
        ));
        until("both windows", || {
            user.client.catch_up(TIMEOUT).unwrap();
            user.column("SELECT * FROM t", "n") == [1, 1]
        });
        assert_eq!(user.values("t").len(), 2, "{filter}, {counted}");
    }
}

#[test]
fn a_lookup_waits_for_the_query_of_its_table() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&format!("{ORDERS} {TOTALS} PAUSE totals"));
    user.await_state("totals", "paused", "");
    user.run(
        "INSERT INTO orders VALUES ('tea', 1);
         CREATE STREAM seen AS SELECT t.n FROM orders o
           JOIN totals FOR SYSTEM_TIME AS OF PROCTIME() t ON o.item = t.item",
    );
    user.await_state("seen", "waiting", "upstream query totals");
    user.run("RESUME totals");
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.values("seen").len(), 1);
}

#[test]
fn an_aggregate_over_a_stream_and_a_table_follows_both() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&format!(
        "{ORDERS} CREATE TABLE items (item string KEY, shelf string) WITH (partitions = 2);
         CREATE MATERIALIZED VIEW shelves AS SELECT shelf, sum(n) AS n FROM orders o
           JOIN items i ON o.item = i.item GROUP BY shelf;
         INSERT INTO orders VALUES ('tea', 3)"
    ));
    user.client.catch_up(TIMEOUT).unwrap();
    for shelf in ["top", "bottom"] {
        user.run(&format!(
            "INSERT INTO items VALUES ('tea', '{shelf}')
             ON CONFLICT (item) DO UPDATE SET shelf = excluded.shelf"
        ));
        user.client.catch_up(TIMEOUT).unwrap();
        let expected = serde_json::json!([{"shelf": shelf, "n": 3}]);
        assert_eq!(user.select("SELECT * FROM shelves"), expected);
    }
}

#[test]
fn a_reader_reports_hidden_writers_without_their_names() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    root.run(
        "CREATE STREAM raw (page string, at timestamp) WITH (partitions = 1, timestamp = 'at');
         CREATE STREAM secret AS SELECT * FROM raw;
         CREATE STREAM visits AS SELECT * FROM secret;
         CREATE STREAM log (n int) WITH (topic = 'secret-streams-commits', partitions = 1);
         INSERT INTO log VALUES (1)",
    );
    let ann = log_in(&broker, &root, "ann");
    allow(&root, "ann", Operation::Create, CLUSTER);
    allow(&root, "ann", Operation::Read, "visits");
    allow(&root, "ann", Operation::Write, "counts");
    ann.run(
        "CREATE MATERIALIZED VIEW counts AS SELECT page, count(*) AS n FROM visits
         GROUP BY page, TUMBLE('1m')",
    );
    for seconds in [600, 1] {
        assert_eq!(ann.query("counts")["warnings"], Value::Null);
        root.visit_at("raw", seconds);
        root.client.catch_up(TIMEOUT).unwrap();
    }
    until("the warning", || ann.query("counts")["warnings"].to_string().contains("allow Read"));
    root.run("PAUSE secret");
    ann.await_state("counts", "waiting", "upstream query of another user");
    assert!(!ann.query("counts").to_string().contains("secret"));

    // The query's clients may read this topic, but not as a source of their owner.
    let is_log = |t: &String| t.starts_with("wellhead-query-") && t.ends_with("-streams-commits");
    let log = root.topics().into_iter().find(is_log).unwrap();
    let declare = format!("CREATE STREAM commits (progress json) WITH (topic = '{log}')");
    ann.refused(&declare, "allows DESCRIBE");
    allow(&root, "ann", Operation::Describe, &log);
    allow(&root, "ann", Operation::Write, "copy");
    ann.run(&declare);
    ann.refused("CREATE STREAM copy AS SELECT * FROM commits", "allows READ");
}
