//! Tests of SQL over topics with schemas in a registry.

use super::Session;
use crate::registry::mock::MockRegistry;
use serde_json::json;
use wellhead_streams_engine::TestDriver;
use wellhead_streams_engine::ops::Functions;

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"int"},
    {"name":"price","type":"double"}]}"#;

#[test]
fn a_topic_is_read_and_written_without_a_schema() {
    let mock = MockRegistry::start();
    let id = mock.register("orders-value", &json!({ "schema": ORDER }));
    let mut s = Session::new();
    let text = format!(
        "CREATE STREAM orders WITH (format = 'avro', registry = '{}');
         CREATE STREAM dear WITH (value_format = 'AVRO', registry = '{0}')
         AS SELECT id, price * 2 AS twice FROM orders;",
        mock.url()
    );
    s.run(&text).expect("statements");
    assert_eq!(s.catalog().find("orders").expect("a stream").2.fields().len(), 2);
    let mut driver = TestDriver::new(s.plan(), Functions::default()).expect("a program");
    let record = [&[0][..], &id.to_be_bytes(), &[6], &1.5f64.to_le_bytes()].concat();
    driver.pipe("orders", None, Some(&record), 0).expect("worked off");
    let made = mock.get("/subjects/dear-value/versions/latest");
    assert!(made["schema"].as_str().expect("a schema").contains("twice"), "{made}");
}

#[test]
fn missing_schemas() {
    let mock = MockRegistry::start();
    for (with, says) in [
        ("format = 'avro'".to_owned(), "registry = 'http://localhost:8081'"),
        ("format = 'registry'".to_owned(), "registry ="),
        (format!("format = 'avro', registry = '{}'", mock.url()), "no subject orders-value"),
        (
            format!("format = 'avro', registry = '{}', subject = 'other'", mock.url()),
            "no subject other",
        ),
        ("format = 'avro', registry = 'ftp://x'".to_owned(), "not a valid schema registry URL"),
    ] {
        let e =
            Session::new().run(&format!("CREATE STREAM orders WITH ({with})")).expect_err(&with);
        assert!(e.message().contains(says), "{with}: {}", e.message());
    }
    // With its columns a topic may begin empty.
    let text = format!(
        "CREATE STREAM orders (id int) WITH (format = 'avro', registry = '{}')",
        mock.url()
    );
    Session::new().run(&text).expect("a stream");
}

#[test]
fn the_null_group_passes_through_registered_keys() {
    for format in ["avro", "json_schema"] {
        let (mock, mut s) = (MockRegistry::start(), Session::new());
        let with = format!("topic = 't', key_format = '{format}', registry = '{}'", mock.url());
        let text = format!(
            "CREATE STREAM a (g string);
             CREATE TABLE t WITH ({with}) AS SELECT g, count(*) AS n FROM a GROUP BY g"
        );
        s.run(&text).unwrap();
        let mut writer = TestDriver::new(s.plan(), Functions::default()).unwrap();
        for row in ["{}", r#"{"g":""}"#, "{}"] {
            writer.pipe("a", None, Some(row.as_bytes()), 1).unwrap();
        }
        let mut s = Session::new();
        let text = format!(
            "CREATE TABLE t (g string KEY, n int) WITH ({with});
             CREATE TABLE out AS SELECT count(g) AS named, sum(n) AS n FROM t"
        );
        s.run(&text).unwrap();
        let mut reader = TestDriver::new(s.plan(), Functions::default()).unwrap();
        for record in writer.read_all("t") {
            reader.pipe("t", record.key.as_deref(), record.value.as_deref(), 1).unwrap();
        }
        let last = reader.read_all("out").pop().unwrap().value.unwrap();
        assert_eq!(last, br#"{"named":1,"n":3}"#, "{format}");
    }
}
