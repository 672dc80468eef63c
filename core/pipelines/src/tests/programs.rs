//! Programs beside stored queries: their rebuilds, and the retention of their input.

use super::*;
use serde_json::json;
use wellhead_client::admin::{AlterOp, ConfigChange, ConfigResource, ResourceType};
use wellhead_streams::run::{App, Config};
use wellhead_streams_engine::ops::Functions;
use wellhead_streams_sql::build::Builder;

const UNION: &str = "VIEW v AS SELECT n FROM totals UNION ALL SELECT n FROM totals";
const CHANGES: &str = "STREAM v AS SELECT n FROM totals";

/// Runs a program that sums `n * factor` over the relation `v`, and returns the sum.
fn sum(user: &User, name: &str, relation: &str, factor: i64) -> Result<Value> {
    let builder = Builder::new();
    builder.sql(&format!(
        "CREATE TABLE totals (item string KEY, n int); CREATE {relation};
         CREATE TABLE {name} AS SELECT sum(n * {factor}) AS n FROM v"
    ))?;
    let id = ("application.id".to_owned(), name.to_owned());
    let config = Config::from_pairs(user.properties.iter().cloned().chain([id]))?;
    let app = App::start(&builder.plan()?, Functions::default(), config)?;
    app.catch_up(TIMEOUT).and(app.stop(TIMEOUT))?;
    Ok(user.select(&format!("SELECT max(n) AS n FROM {name}"))[0]["n"].take())
}

#[test]
fn only_a_result_that_needs_compacted_records_cannot_be_rebuilt() {
    let directory = tempfile::tempdir().unwrap();
    let properties = [("log.cleaner.backoff.ms", "20"), ("group.initial.rebalance.delay.ms", "0")];
    let (_broker, user) = open(directory.path(), &properties);
    user.run(&[ORDERS, TOTALS].concat());
    user.order("tea", 1);
    user.order("tea", 2);
    assert_eq!(sum(&user, "united", UNION, 1), Ok(json!(6)));
    assert_eq!(sum(&user, "history", CHANGES, 1), Ok(json!(4)));
    assert_eq!(sum(&user, "history", CHANGES, 10), Ok(json!(40)));

    let changes = [("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")].map(|(name, value)| {
        ConfigChange { name: name.into(), op: AlterOp::Set, value: Some(value.into()) }
    });
    let topic = ConfigResource { kind: ResourceType::Topic, name: "totals".into() };
    user.admin.incremental_alter_configs(&[(topic, changes.into())], TIMEOUT, false).unwrap();
    until("the compaction", || {
        user.order("tea", 0);
        !user.values("totals").concat().contains('1')
    });
    assert_eq!(sum(&user, "united", UNION, 10), Ok(json!(60)));
    let refused = sum(&user, "history", CHANGES, 100).unwrap_err();
    assert!(refused.message().contains("totals has been compacted"), "{refused}");
}

#[test]
fn a_broker_without_stored_queries_keeps_the_input_of_a_program() {
    let directory = tempfile::tempdir().unwrap();
    let properties = SMALL.into_iter().chain([("group.initial.rebalance.delay.ms", "0")]);
    let broker = wellhead_broker::Broker::start(directory.path(), properties).unwrap();
    let user = User::new(&[("bootstrap.servers", &broker.embedded_address())]);
    user.produce(&ProducerRecord::to("orders").value(br#"{"n":1}"#));

    let builder = Builder::new();
    builder.sql("CREATE STREAM orders (n int); CREATE STREAM s AS SELECT n FROM orders").unwrap();
    let id = ("application.id".to_owned(), "copy".to_owned());
    let config = Config::from_pairs(user.properties.iter().cloned().chain([id])).unwrap();
    let app = App::start(&builder.plan().unwrap(), Functions::default(), config).unwrap();
    app.catch_up(TIMEOUT).and(app.stop(TIMEOUT)).unwrap();

    let topic = [ConfigResource { kind: ResourceType::Topic, name: "orders".into() }];
    let (_, found) = user.admin.describe_config(&topic, "retention.ms", TIMEOUT).unwrap().remove(0);
    assert_eq!(found.unwrap()[0].value.as_deref(), Some("-1"));
}
