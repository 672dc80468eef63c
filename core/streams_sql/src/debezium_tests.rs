//! Reads real Debezium output: see `core/formats/vectors/debezium/README.md`.

use super::nested_tests::{driver, values};
use crate::format::{Format, from_base64};
use serde_json::{Value, json};
use wellhead_streams_engine::driver::TestDriver;

struct Capture {
    events: &'static str,
    key_schema: &'static str,
    schema: &'static str,
}
const ORDERS: Capture = Capture {
    events: include_str!("../../formats/vectors/debezium/orders.tsv"),
    key_schema: include_str!("../../formats/vectors/debezium/orders-key.avsc"),
    schema: include_str!("../../formats/vectors/debezium/orders-value.avsc"),
};
const KINDS: Capture = Capture {
    events: include_str!("../../formats/vectors/debezium/kinds.tsv"),
    key_schema: include_str!("../../formats/vectors/debezium/kinds-key.avsc"),
    schema: include_str!("../../formats/vectors/debezium/kinds-value.avsc"),
};

impl Capture {
    /// Runs `sql` over the events. `part` makes the key (0) or value (1) from a line's fields.
    fn run(&self, sql: &str, part: impl Fn(&[&str], usize) -> Vec<u8>) -> TestDriver {
        let mut d = driver(sql);
        for line in self.events.lines() {
            let fields: Vec<&str> = line.split('\t').collect();
            let key = (!fields[0].is_empty()).then(|| part(&fields, 0));
            d.pipe("t", key.as_deref(), Some(&part(&fields, 1)), 1).unwrap();
        }
        d
    }
    /// Runs `sql` over JSON, Avro, and Avro with a registry, replacing FORMAT by their options.
    fn in_all_formats(&self, sql: &str) -> [TestDriver; 3] {
        let Capture { key_schema, schema, .. } = self;
        let registry = crate::registry::mock::MockRegistry::start();
        let ids = [("t-key", key_schema), ("t-value", schema)]
            .map(|(subject, s)| registry.register(subject, &json!({ "schema": s })));
        let avro = |fields: &[&str], i: usize| from_base64(fields[2 + i]).unwrap();
        let with = |options: &str| sql.replace("FORMAT", &format!("format = {options}"));
        let inline =
            format!("schema = '{schema}', key_format = 'avro', key_schema = '{key_schema}'");
        [
            self.run(&with("'debezium_json'"), |fields, i| fields[i].into()),
            self.run(&with(&format!("'debezium_avro', {inline}")), avro),
            self.run(
                &with(&format!("'debezium_avro', registry = '{}'", registry.url())),
                |fields, i| [&[0][..], &ids[i].to_be_bytes(), &avro(fields, i)].concat(),
            ),
        ]
    }
}

#[test]
fn logical_types_convert_to_the_declared_type() {
    for (column, ty, want) in [
        ("day", "timestamp", "2023-11-14 00:00:00+00"),
        ("day", "string", "2023-11-14"),
        ("day", "int", "19675"),
        ("at3", "timestamp", "2023-11-14 22:13:20.123+00"),
        ("at6", "timestamp", "2023-11-14 22:13:20.123+00"),
        ("at6", "string", "2023-11-14T22:13:20.123456Z"),
        ("zoned", "timestamp", "2023-11-14 22:13:20.123+00"),
        ("time3", "string", "12:34:56.789"),
        ("time6", "string", "12:34:56.789012"),
        ("zoned_time", "string", "10:34:56Z"),
        ("span", "int", "86402000000"),
        ("span", "interval", "1 day 00:00:02"),
        ("price", "decimal(10,2)", "-19.99"),
        ("price", "float", "-19.99"),
        ("free", "decimal(10,6)", "3.141590"),
        ("wide", "string", "123456789012345678901234567890123456789012.50000"),
        ("doc", "json", r#"{"a": [1, 2]}"#),
        ("doc", "struct<a: list<float>>", r#"{"a": [1, 2]}"#),
        ("uid", "string", "00112233-4455-6677-8899-aabbccddeeff"),
        ("mood", "string", "ok"),
        ("bits", "int", "515"),
        ("spot", "struct<y: float, x: float>", r#"{"x": 1.5, "y": 2}"#),
        ("prices", "list<decimal(6,2)>", "{1.50,NULL}"),
        ("days", "list<string>", "{1969-12-31}"),
        ("tags", "map<string, string>", r#"{"a": "1"}"#),
        ("ratio", "float", "NaN"),
    ] {
        let has_no_text = ty.starts_with("struct") || ty.starts_with("map");
        let value = if has_no_text { &format!("to_jsonb({column})") } else { column };
        for mut d in KINDS.in_all_formats(&format!(
            "CREATE STREAM t ({column} {ty}) WITH (FORMAT, strict = true);
             CREATE STREAM out AS SELECT CAST({value} AS string) AS x FROM t"
        )) {
            assert_eq!(values(&mut d), json!([{"x": want}, {"x": null}]), "{column} {ty}");
        }
    }
}

#[test]
fn avro_columns_are_inferred() {
    let avro = Format::Avro { schema: ORDERS.schema.into(), framed: false, schema_id: None };
    let fields = Format::Debezium(Box::new(avro)).fields("").unwrap().unwrap();
    let fields: Vec<_> = fields.iter().map(|f| format!("{} {}", f.name, f.ty)).collect();
    assert_eq!(fields, ["id int", "customer string", "price decimal(10,2)", "day timestamp"]);

    let avro = Format::Avro { schema: KINDS.schema.into(), framed: false, schema_id: None };
    let fields = Format::Debezium(Box::new(avro)).fields("").unwrap().unwrap();
    assert!(fields.iter().any(|f| format!("{} {}", f.name, f.ty) == "span int"));
}

#[test]
fn a_table_applies_updates_and_deletes_and_reports_a_truncate() {
    let by_hand = ORDERS.run(
        r#"CREATE TABLE t (id int KEY, "after.price" decimal(10,2))
               WITH (format = 'connect_json', key_format = 'connect_json');
           CREATE TABLE out AS SELECT count(*) AS n, sum("after.price") AS total FROM t"#,
        |fields, i| fields[i].into(),
    );
    let unwrapped = ORDERS.in_all_formats(
        "CREATE TABLE t (id int KEY, price decimal(10,2)) WITH (FORMAT);
         CREATE TABLE out AS SELECT count(*) AS n, sum(price) AS total FROM t",
    );
    for mut d in unwrapped.into_iter().chain([by_hand]) {
        assert_eq!(
            values(&mut d).as_array().unwrap().last(),
            Some(&json!({"n": 2, "total": 120.5}))
        );
        assert_eq!(d.counters().dead, 1);
        assert!(format!("{:?}", d.dropped_records()).contains("truncated"));
    }
}

#[test]
fn a_stream_with_op_has_a_row_for_every_event() {
    for mut d in ORDERS.in_all_formats(
        "CREATE STREAM t (price float, __op string, __source_table string,
                          __before struct<price: float>) WITH (FORMAT, strict = true);
         CREATE STREAM out AS SELECT concat(__op, price, '/', __before.price) AS x FROM t
         WHERE __source_table = 'orders'",
    ) {
        let want = "r19.99/ c5/ c100/ u20.5/19.99 d5/5 d100/100 c100/ t/";
        assert_eq!(values(&mut d), want.split(' ').map(|x| json!({"x": x})).collect::<Value>());
    }
}

#[test]
fn json_without_schemas() {
    let payload = |fields: &[&str], i: usize| {
        serde_json::from_str::<Value>(fields[i]).unwrap()["payload"].to_string().into_bytes()
    };
    let sql = |column: &str| {
        format!(
            "CREATE TABLE t (id int KEY, day timestamp{column})
             WITH (format = 'debezium_json', timestamp_unit = 'd');
         CREATE TABLE out AS SELECT count(*) AS n, max(day) AS last FROM t"
        )
    };
    let rows = values(&mut ORDERS.run(&sql(""), payload));
    assert_eq!(
        rows.as_array().unwrap().last(),
        Some(&json!({"n": 2, "last": 1_699_920_000_000_i64}))
    );
    let d = ORDERS.run(&sql(", price decimal(10,2)"), payload);
    assert!(format!("{:?}", d.dropped_records()).contains("decimal.handling.mode"));
}
