//! Tests of the `writers` option, for Avro records with other writer schemas.

use super::Session;
use wellhead_streams_engine::driver::TestDriver;
use wellhead_streams_engine::ops::Functions;

const OLD: &str = r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}"#;
const NEW: &str = r#"{"type":"record","name":"R","fields":[
    {"name":"b","type":"string","default":"?"},{"name":"a","type":"long"}]}"#;

fn read(with: &str, record: &[u8]) -> String {
    let mut s = Session::new();
    s.run(&format!("CREATE STREAM r WITH (format = 'avro', schema = '{NEW}', {with})"))
        .unwrap_or_else(|e| panic!("{with}: {}", e.message()));
    s.run("CREATE STREAM out WITH (format = 'json') AS SELECT a, b FROM r").expect("a query");
    let mut d = TestDriver::new(s.plan(), Functions::default()).expect("a driver");
    d.pipe("r", None, Some(record), 5).expect("it is processed");
    let out = d.read("out").unwrap_or_else(|| panic!("{with}: {}", d.dropped_records()));
    String::from_utf8(out.value.expect("a value")).expect("text")
}

#[test]
fn records_are_read_under_the_schema_that_they_were_written_under() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("writers.json");
    std::fs::write(&file, format!("{{\"7\": {OLD}}}")).expect("written");
    let old = r#"{"a":1,"b":"?"}"#;
    assert_eq!(read(&format!("writers = '{OLD}'"), b"\x02"), old);
    let framed = b"\0\0\0\0\x07\x02";
    assert_eq!(read(&format!("schema_id = 8, writers = '{{\"7\": {OLD}}}'"), framed), old);
    assert_eq!(
        read(&format!("framed = true, schema_id = 8, writers_file = '{}'", file.display()), framed),
        old
    );
    assert_eq!(
        read(&format!("schema_id = 8, writers = '{{\"7\": {OLD}}}'"), b"\0\0\0\0\x08\x02x\x04"),
        r#"{"a":2,"b":"x"}"#
    );
}

#[test]
fn errors_name_their_option() {
    for (with, part) in [
        ("writers = '{'".to_owned(), "the option writers is not JSON"),
        ("writers = '{}'".to_owned(), "the option writers has no schema"),
        ("framed = true, single_object = true".to_owned(), "mutually exclusive"),
        (format!("writers = '{OLD}', writers_file = 'x'"), "mutually exclusive"),
    ] {
        let e = Session::new()
            .run(&format!("CREATE STREAM r WITH (format = 'avro', schema = '{NEW}', {with})"))
            .expect_err(&with);
        assert!(e.message().contains(part), "{with}: {}", e.message());
    }
}
