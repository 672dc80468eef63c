//! Which columns a stored query keeps of its source tables.

use super::*;
use wellhead_client::admin::NewTopic;

/// Whether the state of a query has a column that it does not read.
fn stores_unread_column(retention_ms: &str) -> bool {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let configs = [
        ("retention.ms", retention_ms),
        ("wellhead.key.index", "true"),
        ("wellhead.key.partitioner", "consistent"),
    ];
    let topic = NewTopic {
        name: "stock".to_owned(),
        partitions: 1,
        replication: 1,
        configs: configs.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec(),
        ..NewTopic::default()
    };
    user.admin.create_topics(&[topic], TIMEOUT, false).unwrap().remove(0).1.unwrap();

    user.run(
        "CREATE TABLE stock (item string KEY, shelf int, n int, note string);
        CREATE MATERIALIZED VIEW shelves AS SELECT shelf, sum(n) AS n FROM stock GROUP BY shelf;
        INSERT INTO stock VALUES ('tea', 1, 5, 'fragile')",
    );
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.column("SELECT n FROM shelves", "n"), [5]);

    let changelog = user.topics().into_iter().find(|topic| topic.contains("-source.")).unwrap();
    user.values(&changelog).iter().any(|row| row.contains("fragile"))
}

#[test]
fn a_source_table_is_pruned_whatever_its_retention() {
    assert!(!stores_unread_column("-1"));
    assert!(!stores_unread_column("86400000"));
}
