//! CREATE PIPELINE and DROP PIPELINE, and how other statements treat the members.

use super::*;
use serde_json::json;

pub const TRANSFERS: &str =
    "CREATE STREAM transfers (payer int, payee int, amount int) WITH (partitions = 2);";
pub const CREDITS: &str = "CREATE MATERIALIZED VIEW credits AS \
    SELECT payee AS id, sum(amount) AS n FROM transfers GROUP BY payee;";
pub const DEBITS: &str = "CREATE MATERIALIZED VIEW debits AS \
    SELECT payer AS id, sum(amount) AS n FROM transfers GROUP BY payer;";
pub const BALANCES: &str = "CREATE MATERIALIZED VIEW balances AS \
    SELECT c.id, c.n - d.n AS balance FROM credits c JOIN debits d ON c.id = d.id;";
pub const BOOKS: &str =
    "CREATE MATERIALIZED VIEW books AS SELECT sum(balance) AS total FROM balances;";
const LOOKUP: &str = "CREATE STREAM paid AS SELECT payer, c.n FROM transfers \
    JOIN credits FOR SYSTEM_TIME AS OF PROCTIME() c ON payer = c.id;";

pub fn bank(with: &str, statements: &[&str]) -> String {
    format!("CREATE OR REPLACE PIPELINE bank {with} AS BEGIN {} END;", statements.concat())
}

#[test]
fn a_pipeline_is_one_query_whose_tables_emit_net_changes() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, user) = open(directory.path(), &[]);
    let script = bank("", &[CREDITS, DEBITS, BALANCES, BOOKS]);
    user.says(&[TRANSFERS, &script].concat(), &["Created pipeline bank"]);
    user.run("CREATE MATERIALIZED VIEW rich AS SELECT id, balance FROM balances WHERE balance > 0");
    for values in ["(1, 1, 9), (2, 2, 9)", "(1, 1, 7)", "(1, 2, 3)"] {
        user.run(&format!("INSERT INTO transfers VALUES {values}"));
        user.client.catch_up(TIMEOUT).unwrap();
    }
    assert_eq!(user.table("rich"), json!([{"id": 2, "balance": 3}]));
    // A transfer to oneself changes both inputs of the join, and never the balance.
    let balance = |text: &String| serde_json::from_str::<Value>(text).unwrap()["balance"].take();
    let written: Vec<_> = user.values("balances").iter().map(balance).filter(|n| *n != 0).collect();
    assert_eq!(written, [-3, 3]);

    assert_eq!(user.column("SHOW QUERIES", "name"), ["bank", "rich"]);
    let graph =
        "transfers -> credits\ntransfers -> debits\ncredits, debits -> balances\nbalances -> books";
    assert_eq!(user.column("SHOW QUERIES", "graph"), [json!(graph), Value::Null]);

    drop((user, broker));
    let (_broker, user) = open(directory.path(), &[]);
    user.says(&script.replace("; ", ";\n"), &["bank is unchanged"]);
    user.run("INSERT INTO transfers VALUES (2, 1, 5)");
    assert_eq!(user.table("rich"), json!([{"id": 1, "balance": 2}]));
    assert_eq!(user.table("books"), json!([{"total": 0}]));

    user.refused("DROP PIPELINE bank", "rich uses balances or its topic: DROP TABLE rich first");
    user.says("DROP PIPELINE bank CASCADE", &["Dropped bank", "Dropped rich"]);
    until("the clean-up", || user.query_resources().is_empty());
    user.run(&script);
    assert_eq!(user.table("credits"), json!([{"id": 1, "n": 21}, {"id": 2, "n": 12}]));
}

#[test]
fn only_its_pipeline_changes_a_member() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[("wellhead.queries.enable", "false")]);
    let large = "CREATE STREAM large AS SELECT * FROM transfers WHERE amount > 9;";
    user.run(&[TRANSFERS, &bank("", &[CREDITS, large]), DEBITS].concat());
    user.run("CREATE VIEW ids AS SELECT id FROM credits");

    let replace = CREDITS.replace("CREATE", "CREATE OR REPLACE");
    for statement in [CREDITS, &replace, "DROP TABLE credits", "PAUSE credits"] {
        user.refused(statement, "credits belongs to the pipeline bank");
    }
    let insert = "CREATE QUERY q AS INSERT INTO large SELECT * FROM transfers";
    user.refused(insert, "only the pipeline bank can write");
    user.refused("DROP STREAM transfers", "uses transfers");
    user.refused("DESCRIBE bank", "no stream or table bank");
    user.refused(&bank("", &[BOOKS]).replace("bank", "debits"), "exists: use another name");
    user.refused("TERMINATE bank", "bank is a pipeline: DROP PIPELINE bank");

    let by_payer =
        CREDITS.replace("payee AS id", "payee AS id, payer").replace("BY payee", "BY payee, payer");
    let twin = CREDITS.replace("credits AS", "twin WITH (topic = 'credits') AS");
    for (with, statements, expected) in [
        ("", &[CREDITS, DEBITS][..], "the table debits already exists: DROP TABLE debits first"),
        ("", &[CREDITS, CREDITS], "the pipeline already has the name credits"),
        ("", &[BALANCES, CREDITS], "reads only earlier ones, and not credits"),
        ("", &[CREDITS, &twin], "two statements of bank write the topic credits"),
        (
            "",
            &[large],
            "ids uses credits: keep its statement until that is edited, or DROP VIEW ids",
        ),
        ("", &[&BOOKS.replace("balances", "credits")], "the edit removes credits, but"),
        ("", &[&CREDITS.replace(" AS S", " WITH (partitions = 0) AS S")], "must be at least 1"),
        ("", &[&CREDITS.replace(" AS S", " WITH (memory = '9M') AS S")], "after the name of the"),
        ("", &[CREDITS, LOOKUP], "cannot look up an aggregate of the same"),
        ("WITH (backfill = true)", &[CREDITS, &large.replace('9', "8")], "large only appends"),
        ("", &[&by_payer], "give credits another name"),
        ("WITH (instances = 2)", &[CREDITS], "a pipeline has one instance"),
        ("WITH (topic = 't')", &[CREDITS], "CREATE PIPELINE has no option topic"),
    ] {
        user.refused(&bank(with, statements), expected);
    }
    user.says(&bank("", &[CREDITS]), &["credits: kept", "large: removed; its topic large remains"]);
    assert_eq!(user.column("SHOW STREAMS", "name"), ["ids", "transfers"]);
}

#[test]
fn a_diamond_of_separate_queries_names_the_pipeline() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[("wellhead.queries.enable", "false")]);
    let warning = "the changes of transfers reach balances through credits and debits";
    user.says(&[TRANSFERS, CREDITS, DEBITS, BALANCES].concat(), &[warning, "CREATE PIPELINE"]);

    // One query commits both inputs together.
    let renamed = |text: &str| text.replace("credits", "ins").replace("debits", "outs");
    user.run(&renamed(&bank("", &[CREDITS, DEBITS])));
    let said = report(&user.run(&renamed(BALANCES).replace("balances", "net")));
    assert!(
        said.starts_with("Created materialized view net") && !said.contains("Warning"),
        "{said}"
    );
}

#[test]
fn a_pipeline_owns_the_topic_of_a_removed_statement_and_not_its_name() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let all = bank("", &[CREDITS, DEBITS, BALANCES]);
    user.run(&[TRANSFERS, &all, "INSERT INTO transfers VALUES (1, 2, 3)"].concat());
    user.client.catch_up(TIMEOUT).unwrap();
    user.run(&bank("", &[CREDITS]));
    user.client.catch_up(TIMEOUT).unwrap();

    user.run("CREATE STREAM debits (n int); DROP STREAM debits DELETE TOPIC");
    user.run("CREATE STREAM debits (n int) WITH (partitions = 1); INSERT INTO debits VALUES (7)");
    user.run("DROP STREAM debits KEEP TOPIC");
    user.refused(&all, "the topic debits has records");
    user.run("DROP PIPELINE bank DELETE TOPIC");
    until("the clean-up", || user.query_resources().is_empty());
    until("the deletion", || !user.topics().contains(&"balances".to_owned()));
    assert_eq!(user.values("debits"), [r#"{"n":7}"#]);
}

#[test]
fn a_view_of_all_columns_follows_a_new_column_of_its_source() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[("wellhead.queries.enable", "false")]);
    let copy = "CREATE MATERIALIZED VIEW copy AS SELECT * FROM transfers;";
    user.run(&[TRANSFERS, &bank("", &[copy])].concat());
    user.says(
        "CREATE OR REPLACE STREAM transfers (payer int, payee int, amount int, note string)",
        &["copy has its new definition for new rows only"],
    );
}
