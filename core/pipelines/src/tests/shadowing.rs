//! Stored names that are also the names of other users' topics.

use super::isolation::{SECURED, allow, log_in};
use super::*;
use serde_json::json;
use wellhead_broker::extension::{CLUSTER, Operation};
use wellhead_client::admin::AclFilter;

const ALIAS: &str = "CREATE OR REPLACE STREAM salaries (who string) WITH (topic = 'own')";

/// A user who may create stored queries, and use the topic `own`.
fn author(broker: &Broker, root: &User) -> User {
    root.write("own", &json!({ "who": "made up" }));
    allow(root, "ann", Operation::Create, CLUSTER);
    allow(root, "ann", Operation::Read, "own");
    allow(root, "ann", Operation::Write, "own");
    log_in(broker, root, "ann")
}

#[test]
fn a_name_needs_read_and_write_on_the_topic_that_it_hides() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    let ann = author(&broker, &root);
    root.write("salaries", &json!({ "who": "real" }));

    for operation in [Operation::Read, Operation::Write] {
        for statement in [
            ALIAS,
            "CREATE TABLE Salaries (who string KEY, n int) WITH (topic = 'own')",
            "CREATE VIEW salaries AS SELECT * FROM own",
            "CREATE STREAM salaries WITH (topic = 'copy') AS SELECT * FROM own",
        ] {
            let code = ann.refused(statement, "would hide the topic salaries");
            assert_eq!(code, Code::TOPIC_AUTHORIZATION_FAILED);
        }
        allow(&root, "ann", operation, "salaries");
    }
    ann.run(ALIAS);
    assert_eq!(root.select("SELECT * FROM salaries"), json!([{ "who": "made up" }]));
}

#[test]
fn a_later_topic_takes_its_name_back() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    let ann = author(&broker, &root);
    ann.run(ALIAS);
    let declare = "CREATE STREAM IF NOT EXISTS salaries (who string) WITH (partitions = 1)";
    root.refused(declare, "belongs to another user");

    root.write("salaries", &json!({ "who": "real" }));
    let found = root.run("SELECT * FROM salaries");
    assert_eq!(json_rows(&found.chunks), json!([{ "who": "real" }]));
    assert!(report(&found).contains("reads the topic salaries"), "{found:?}");
    root.refused_pull("salaries", &[], "belongs to another user");
    for (statement, error) in [
        (declare, "belongs to another user"),
        ("CREATE OR REPLACE STREAM salaries (who string)", "belongs to another user"),
        ("INSERT INTO salaries VALUES ('private')", "no stream or table salaries"),
        ("CREATE STREAM copy AS SELECT * FROM salaries", "the name salaries is taken"),
    ] {
        root.refused(statement, error);
    }

    ann.run(ALIAS);
    assert_eq!(ann.select("SELECT * FROM salaries"), json!([{ "who": "made up" }]));
    root.run("DROP STREAM salaries");
    assert_eq!(root.run(declare).message, "Created stream salaries");
}

#[test]
fn only_a_writer_declares_a_topic_under_its_own_name() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    let ann = author(&broker, &root);
    root.write("salaries", &json!({ "who": "real" }));
    allow(&root, "ann", Operation::Read, "salaries");
    allow(&root, "ann", Operation::Read, "future");
    for statement in [
        "CREATE STREAM salaries (n int, who AS 'made up')",
        "CREATE TABLE Salaries (who string KEY) WITH (topic = 'salaries')",
        "CREATE STREAM future (n int) WITH (partitions = 1)",
    ] {
        let code = ann.refused(statement, "would decide what all users read");
        assert_eq!(code, Code::TOPIC_AUTHORIZATION_FAILED);
    }
    ann.run("CREATE STREAM mine (n int, who AS 'made up') WITH (topic = 'salaries')");
    assert_eq!(root.select("SELECT who FROM salaries"), json!([{ "who": "real" }]));

    // A former writer can repeat its declaration, but not change it.
    let declare = "CREATE OR REPLACE STREAM own (who string)";
    ann.run(declare);
    let write = AclFilter { operation: Operation::Write as i8, ..AclFilter::default() };
    root.admin.delete_acls(&[write], TIMEOUT).unwrap();
    assert_eq!(ann.run(declare).message, "own is unchanged");
    ann.refused(&declare.replace("who string", "n int, who AS ''"), "WRITE on TOPIC own");
}

#[test]
fn a_view_needs_read_on_its_name_and_on_its_topics() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    let ann = author(&broker, &root);
    root.write("salaries", &json!({ "who": "real" }));
    root.run(
        "CREATE VIEW names AS SELECT who FROM own; CREATE VIEW paid AS SELECT * FROM salaries",
    );
    allow(&root, "ann", Operation::Describe, "names");
    allow(&root, "ann", Operation::Read, "paid");

    let views = || ann.client.catalog(None, TIMEOUT).unwrap();
    assert!(views().find("names").is_err() && views().find("paid").is_err());
    ann.refused("CREATE VIEW copy AS SELECT * FROM names", "no stream or table names");
    allow(&root, "ann", Operation::Read, "names");
    assert_eq!(ann.select("SELECT * FROM names"), json!([{ "who": "made up" }]));
}
