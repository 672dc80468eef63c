//! Edits of pipelines and totals whose input has expired.

use super::pipelines::{BALANCES, BOOKS, CREDITS, DEBITS, TRANSFERS, bank};
use super::*;
use serde_json::json;
use wellhead_base::env::Rng;

/// `$0` and `$1` change what the input becomes, and the others only what follows from a table.
const STATEMENTS: [(&str, &str); 7] = [
    ("sums", "SELECT g, h, sum(v) AS n, count(*) AS c FROM $raw $0 GROUP BY g, h"),
    ("peaks", "SELECT g, $1(v) AS peak FROM $raw GROUP BY g"),
    ("groups", "SELECT g, $2 AS n FROM sums $3 GROUP BY g"),
    ("joined", "SELECT a.g, a.n + $4 AS n FROM groups a $5 JOIN peaks b ON a.g = b.g"),
    ("overall", "SELECT count(*) AS c, $6(n)::bigint AS n FROM joined"),
    ("best", "SELECT g, h, n FROM sums ORDER BY n $7, g, h LIMIT 2"),
    ("extra$8", "SELECT h, max(n) AS n FROM sums WHERE c >= $8 GROUP BY h"),
];
const CHOICES: [&[&str]; 9] = [
    &["", "WHERE v > 2"],
    &["max", "min"],
    &["sum(n)::bigint", "max(c)"],
    &["", "WHERE n > 5"],
    &["0", "coalesce(b.peak, 0)"],
    &["", "LEFT"],
    &["sum", "min"],
    &["DESC", "ASC"],
    &["1", "2"],
];

fn fill(text: &str, chosen: &[usize]) -> String {
    let one = |text: String, i: usize| text.replace(&format!("${i}"), CHOICES[i][chosen[i]]);
    (0..CHOICES.len()).fold(text.to_owned(), one)
}

fn pipeline(chosen: &[usize]) -> String {
    let create = |(name, query)| format!("CREATE MATERIALIZED VIEW {name} AS {query};");
    fill(&bank("", &[&STATEMENTS.map(create).concat()]), chosen).replace("$raw", "raw")
}

/// The oracle reads a copy of the input that does not expire.
fn fresh_run(chosen: &[usize], table: &str) -> String {
    let common = STATEMENTS.map(|(name, query)| format!("{name} AS ({query})")).join(", ");
    fill(&format!("WITH {common} SELECT * FROM {table}"), chosen).replace("$raw", "kept")
}

fn simulate(seed: u64) {
    let (directory, mut rng) = (tempfile::tempdir().unwrap(), Rng::seeded(seed));
    let (mut broker, mut user) = open(directory.path(), &[]);
    for name in ["raw", "kept"] {
        user.run(&format!("CREATE STREAM {name} (g string, h int, v int) WITH (partitions = 2)"));
    }
    let mut chosen = [0; CHOICES.len()];
    user.run(&pipeline(&chosen));

    for round in 0..4 {
        let mut row = |()| format!("('g{}', {}, {})", rng.below(3), rng.below(3), rng.below(9));
        let values = [(); 8].map(&mut row).join(", ");
        user.run(&format!("INSERT INTO raw VALUES {values}; INSERT INTO kept VALUES {values}"));
        let has_expired = round > 0;
        if has_expired {
            user.client.catch_up(TIMEOUT).unwrap();
            user.expire("raw");
        }

        for _ in 0..3 {
            let (mut edited, at) = (chosen, rng.below(CHOICES.len() as u64) as usize);
            edited[at] = 1 - edited[at];
            if has_expired && at < 2 {
                user.refused(&pipeline(&edited), "no longer has all of the offsets");
            } else {
                let said = report(&user.run(&pipeline(&edited)));
                assert!(!said.contains("Warning"), "seed {seed}: {said}");
                chosen = edited;
            }
        }
        if rng.below(3) == 0 {
            drop((user, broker));
            (broker, user) = open(directory.path(), &[]);
        }

        user.client.catch_up(TIMEOUT).unwrap();
        for (name, _) in STATEMENTS {
            let queries =
                [fill(&format!("SELECT * FROM {name}"), &chosen), fresh_run(&chosen, name)];
            let [stored, fresh] = queries.map(|query| {
                let mut rows = user.select(&query);
                rows.as_array_mut().unwrap().sort_by_key(Value::to_string);
                rows
            });
            assert_eq!(stored, fresh, "seed {seed}, {name} of\n{}", pipeline(&chosen));
        }
    }
}

#[test]
fn an_edited_pipeline_equals_a_fresh_run_although_its_input_expires() {
    wellhead_base::testing::seeds(0..1).for_each(simulate);
}

#[test]
fn a_new_aggregate_keeps_the_totals_beside_and_below_it() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&[TRANSFERS, &bank("", &[CREDITS, DEBITS, BALANCES])].concat());
    user.run("INSERT INTO transfers VALUES (1, 2, 100), (2, 1, 30)");
    user.client.catch_up(TIMEOUT).unwrap();
    user.expire("transfers");

    let credits = CREDITS.replace("AS n", "AS n, max(amount) AS largest");
    let balances = BALANCES.replace("AS balance ", "AS balance, largest ");
    let statements = [&credits, DEBITS, &balances, BOOKS];
    user.refused(&bank("", &statements), "CREATE OR REPLACE PIPELINE bank WITH (backfill = false)");
    let fates =
        ["credits: migrated", "debits: kept", "books: new; it starts from the current rows"];
    user.says(&bank("WITH (backfill = false)", &statements), &fates);
    user.run("INSERT INTO transfers VALUES (1, 2, 1)");
    let expected = json!([
        {"id": 1, "balance": -71, "largest": null},
        {"id": 2, "balance": 71, "largest": 1},
    ]);
    assert_eq!(
        (user.table("balances"), user.table("books")),
        (expected.clone(), json!([{"total": 0}]))
    );

    // A new reader of the stream starts from what is left, like any new query.
    let count = "CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n FROM transfers;";
    let warning = "counted has only the records that its sources still have";
    user.says(&bank("", &[count, &statements.concat()]), &[warning, "credits: kept"]);
    assert_eq!((user.table("balances"), user.table("counted")), (expected, json!([{"n": 1}])));
}

#[test]
fn a_new_aggregate_of_a_single_query_keeps_its_other_columns() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&[ORDERS, TOTALS].concat());
    user.order("jam", 5);
    user.order("tea", 100);
    user.expire("orders");

    user.says(
        "CREATE OR REPLACE MATERIALIZED VIEW totals WITH (backfill = false) AS SELECT item, \
         count(DISTINCT n) AS kinds, sum(n) AS n, max(n) AS largest FROM orders GROUP BY item",
        &["totals: migrated", "new rows only"],
    );
    assert_eq!(user.order("tea", 1), json!({"item": "tea", "kinds": 1, "n": 101, "largest": 1}));
    assert_eq!(
        user.table("totals")[0],
        json!({"item": "jam", "kinds": 0, "n": 5, "largest": null})
    );
}

#[test]
fn an_edit_says_which_earlier_rows_it_cannot_compute() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let days = "CREATE MATERIALIZED VIEW days AS SELECT g, window_start, count(*) AS n FROM hits \
                GROUP BY g, TUMBLE('1 day') EMIT FINAL;";
    user.run("CREATE STREAM hits (g string, at timestamp) WITH (partitions = 1, timestamp = 'at')");
    user.run(&bank("", &[days]));
    user.run("INSERT INTO hits VALUES ('a', '2024-01-01'), ('a', '2024-01-05')");
    assert_eq!(user.table("days")[0]["n"], 1);

    let busy = |more| {
        format!("CREATE MATERIALIZED VIEW busy AS SELECT g, window_start, n {more} FROM days;")
    };
    user.says(&bank("", &[days, &busy("")]), &["its state does not have all rows of busy"]);
    assert_eq!(user.table("busy")[0]["n"], 1);
    user.expire("hits");
    user.refused(&bank("", &[days, &busy(", n * 2 AS m")]), "no longer has all of the offsets");

    let sums = "CREATE MATERIALIZED VIEW sums AS SELECT g, sum(n) AS n FROM days GROUP BY g;";
    user.refused(&bank("", &[days, &busy(""), sums]), "would also compute busy again");
    let copy = |kind| format!("CREATE {kind} copy AS SELECT g FROM hits;");
    user.refused(&bank("", &[days, &copy("MATERIALIZED VIEW")]), "copy only appends");
    user.says(
        &bank("", &[days, &copy("STREAM")]),
        &["copy has its new definition for new rows only"],
    );
}

#[test]
fn a_declined_backfill_can_follow_and_a_partial_one_leaves_the_results_in_agreement() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let total = "CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM credits;";
    user.run(&[TRANSFERS, &bank("", &[CREDITS, total])].concat());
    user.run("INSERT INTO transfers VALUES (1, 2, 1), (1, 2, 3), (2, 1, 2)");
    assert_eq!(user.table("total"), json!([{"n": 6}]));

    let large = CREDITS.replace("GROUP", "WHERE amount > 1 GROUP");
    user.says(&bank("WITH (backfill = false)", &[&large, total]), &["new rows only"]);
    assert_eq!(user.table("total"), json!([{"n": 6}]));
    user.says(&bank("WITH (backfill = true)", &[&large, total]), &["credits: rebuilt"]);
    assert_eq!(user.table("total"), json!([{"n": 5}]));

    user.expire("transfers");
    let doubled = large.replace("sum(amount)", "sum(amount * 2)");
    let warning = "credits has only the records that its sources still have";
    user.says(&bank("WITH (backfill = false)", &[&doubled, total]), &[warning]);
    user.run("INSERT INTO transfers VALUES (1, 2, 10)");
    assert_eq!(user.table("credits"), json!([{"id": 2, "n": 20}]));
    assert_eq!(user.table("total"), json!([{"n": 20}]));
}

#[test]
fn a_dry_run_says_that_a_webhook_will_post_earlier_rows() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", receiver.local_addr().unwrap());
    let properties =
        [("wellhead.queries.enable", "false"), ("wellhead.connection.pager.url", &url)];
    let (_broker, user) = open(directory.path(), &properties);
    let alerts = |columns, limit| {
        let query = format!("SELECT {columns} FROM credits WHERE n > {limit}");
        bank("", &[CREDITS, &format!("CREATE MATERIALIZED VIEW alerts AS {query};")])
    };
    let sink = "CREATE SINK paging FROM alerts WITH (connection = 'pager', from = 'earliest')";
    user.run(&[TRANSFERS, &alerts("id, n", 9), sink].concat());

    let posts = |script| report(&user.run(&format!("EXPLAIN {script}"))).contains("it posts the");
    assert!(posts(alerts("id, n", 5)));
    assert!(!posts(alerts("id, n, n * 2 AS twice", 9)));
}
