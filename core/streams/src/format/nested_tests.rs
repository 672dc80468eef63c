//! Nested types, the order of JSON and timestamp units, through formats, state and SQL.

use super::*;
use crate::driver::TestDriver;
use crate::ops::Functions;
use crate::sql::Session;
use crate::state::rows::{self, Layout, Rows};
use serde_json::{Value, json};

pub(super) fn fields(columns: &str) -> Vec<Field> {
    let Ok(Type::Struct(fields)) = Type::parse(&format!("struct<{columns}>")) else {
        panic!("{columns}")
    };
    fields
}
pub(super) fn driver(sql: &str) -> TestDriver {
    let mut session = Session::new();
    session.run(sql).unwrap();
    TestDriver::new(session.plan(), Functions::default()).unwrap()
}
/// The values in the topic `out`.
pub(super) fn values(d: &mut TestDriver) -> Value {
    let parse = |v: Vec<u8>| serde_json::from_slice(&v).unwrap();
    d.read_all("out").into_iter().map(|r| r.value.map_or(Value::Null, parse)).collect()
}
fn run(sql: &str, records: &[&str]) -> Value {
    let mut d = driver(sql);
    records.iter().for_each(|r| d.pipe("t", None, Some(r.as_bytes()), 1).unwrap());
    values(&mut d)
}
pub(super) fn decode_json(fields: &[Field], records: &[&str]) -> Decoded {
    let payloads: Vec<_> = records.iter().map(|r| Some(r.as_bytes())).collect();
    Format::Json.decoder(fields).unwrap().decode(&payloads)
}
pub(super) fn encode(format: &Format, fields: &[Field], columns: &[ArrayRef]) -> Rows {
    let mut out = Rows::default();
    format.encoder(fields).unwrap().encode(columns, &mut out.bytes, &mut out.ends).unwrap();
    out
}

const COLUMNS: &str = "o struct<id: int, items: list<struct<sku: string, price: decimal(6,2)>>, \
    at: timestamp>, m map<int, list<list<float>>>";
const RECORDS: [&str; 3] = [
    r#"{"o":{"id":1,"items":[{"sku":"a","price":9.50},null],"at":5},"m":{"2":[[1.5],[]],"10":[]}}"#,
    r#"{"o":null,"m":null}"#,
    r#"{"o":{"id":null,"items":[],"at":null},"m":{}}"#,
];

#[test]
fn nested_values_round_trip_through_formats_and_state() {
    let fields = fields(COLUMNS);
    let columns = decode_json(&fields, &RECORDS).columns;
    assert_eq!(encode(&Format::Json, &fields, &columns).bytes, RECORDS.concat().as_bytes());
    let registry = crate::registry::mock::MockRegistry::new();
    let avro = Format::Registered(Registered::value(&registry.url(), "nested"));
    for format in [avro, Format::ConnectJson, Format::Csv { delimiter: ',' }] {
        let written = encode(&format, &fields, &columns);
        let read =
            format.decoder(&fields).unwrap().decode(&written.iter().map(Some).collect::<Vec<_>>());
        assert_eq!((read.bad, &read.columns), (vec![], &columns), "{format:?}");
    }
    let types: Vec<Type> = fields.into_iter().map(|f| f.ty).collect();
    for layout in [Layout::Ordered, Layout::Plain] {
        let mut stored = Rows::default();
        rows::encode(&types, &columns, RECORDS.len(), layout, &mut stored);
        assert_eq!(rows::decode(&types, stored.iter().map(Some), layout).unwrap(), columns);
        for cut in 0..stored.get(0).len() {
            assert!(rows::decode(&types, [Some(&stored.get(0)[..cut])], layout).is_err());
        }
    }
}

#[test]
fn a_value_that_fails_halfway_does_not_leak_into_the_next_row() {
    let fields = fields(COLUMNS);
    let bad = [r#"{"o":{"id":7,"items":[{"sku":"x","price":true}]}}"#, r#"{"m":{"1":[[2,""]]}}"#];
    let got = decode_json(&fields, &[bad[0], bad[1], RECORDS[0]]);
    assert!(got.bad.len() == 2 && got.bad[0].1.contains("\"price\""), "{:?}", got.bad);
    assert_eq!(encode(&Format::Json, &fields, &got.columns).get(2), RECORDS[0].as_bytes());
}

#[test]
fn members_and_elements_are_typed() {
    for (expr, want) in [
        ("o.items[0].price * 2", json!(19.0)),
        ("o.items[o.id - 1].sku", json!("a")),
        ("m[2][0][-1]", json!(1.5)),
        ("m[o.id]", json!(null)),
        ("length(m)", json!(2)),
        ("o ->> 'id'", json!("1")),
        ("CAST(o AS struct<id: string, more: list<int>>)", json!({"id": "1", "more": null})),
        ("CAST(m AS json)::MAP(string, int[][])", json!({"2": [[2], []], "10": []})),
    ] {
        let sql =
            format!("CREATE STREAM t ({COLUMNS}); CREATE STREAM out AS SELECT {expr} x FROM t");
        assert_eq!(run(&sql, &RECORDS[..2]), json!([{"x": want}, {"x": null}]), "{expr}");
    }
    let sql = format!("CREATE STREAM t ({COLUMNS}); CREATE STREAM out AS SELECT o.itms FROM t");
    assert!(Session::new().run(&sql).err().unwrap().message().contains("did you mean \"items\""));
}

#[test]
fn nested_keys_and_values_survive_repartitioning_and_a_restart() {
    let mut session = Session::new();
    let sql = "CREATE STREAM t (k map<string, int>, v struct<j: json>);
               CREATE TABLE out AS SELECT k, collect(v) vs, collect(v.j) js FROM t GROUP BY k";
    session.run(sql).unwrap();
    let mut d = TestDriver::with_partitions(
        session.plan(),
        Functions::default(),
        &[("t".to_owned(), 3)].into(),
    )
    .unwrap();
    let records =
        [r#"{"k":{"a":1,"b":2},"v":{"j":1}}"#, r#"{"k":{"b":2,"a":0,"a":1},"v":{"j":[]}}"#];
    for (partition, record) in (0..).zip(records) {
        d.restart(session.plan(), Functions::default()).unwrap();
        d.pipe_batch("t", partition, &[(None, Some(record.as_bytes()), 1)]).unwrap();
    }
    let last = values(&mut d).as_array().unwrap().last().unwrap().clone();
    assert_eq!((&last["vs"], &last["js"]), (&json!([{"j": 1}, {"j": []}]), &json!([1, []])));
}

#[test]
fn json_numbers_compare_and_aggregate_as_numbers() {
    let records = [("9", "10"), ("10", "1e1"), ("100", "20"), ("null", "5")]
        .map(|(a, b)| format!(r#"{{"j":{{"a":{a},"b":{b}}}}}"#));
    for (kind, expr, want) in [
        ("STREAM", "j.a > j.b", json!([false, false, true, null])),
        ("STREAM", "j.a IN (j.b)", json!([false, true, false, null])),
        ("STREAM", "j.a IS DISTINCT FROM j.b", json!([true, false, true, true])),
        ("STREAM", "greatest(j.a, j.b)", json!([10, 10, 100, 5])),
        ("TABLE", "max(j.a)", json!([100])),
        ("TABLE", "min(j.a)", json!([9])),
        ("TABLE", "sum(j.a)", json!([119.0])),
        ("TABLE", "median(j.a)", json!([10.0])),
        ("TABLE", "first_value(j.b ORDER BY j.a)", json!([10])),
    ] {
        let sql = format!("CREATE STREAM t (j json); CREATE {kind} out AS SELECT {expr} x FROM t");
        let rows = run(&sql, &records.each_ref().map(String::as_str));
        let got: Vec<Value> = rows.as_array().unwrap().iter().map(|r| r["x"].clone()).collect();
        assert!(got.ends_with(want.as_array().unwrap()), "{expr}: {got:?}");
    }
}

#[test]
fn timestamp_units_are_read_and_written() {
    let sql = "CREATE STREAM t (at timestamp) WITH (timestamp = 'at', timestamp_unit = 's');
               CREATE STREAM out (at timestamp, ms timestamp) WITH (timestamp_unit = 'at=us');
               INSERT INTO out SELECT at, _timestamp AS ms FROM t";
    let records = [r#"{"at":1.25}"#, r#"{"at":true}"#, r#"{"at":"1970-01-01T00:00:02Z"}"#];
    assert_eq!(
        run(sql, &records),
        json!([{"at": 1_250_000, "ms": 1250}, {"at": 2_000_000, "ms": 2000}])
    );
    let wrong = "CREATE STREAM t (at int) WITH (timestamp = 'at', timestamp_unit = 's')";
    assert!(Session::new().run(wrong).err().unwrap().message().contains("declared as timestamp"));
}

#[test]
fn logical_types_of_avro_files_are_readable() {
    let fixed =
        |n: u8, of: &str| json!({"type": "fixed", "name": "f", "size": n, "logicalType": of});
    let wide = json!({"type": "bytes", "logicalType": "decimal", "precision": 77, "scale": 2});
    for (ty, bytes, want) in [
        (wide.clone(), &[4, 0, 150][..], "1.50"),
        (json!(["int", wide]), &[2, 2, 0xff], "-0.01"),
        (json!({"type": "bytes", "logicalType": "big-decimal"}), &[6, 2, 15, 2], "1.5"),
        (json!({"type": "long", "logicalType": "time-micros"}), &[2], "00:00:00.000001"),
        (json!({"type": "int", "logicalType": "time-millis"}), &[2], "00:00:00.001"),
        (fixed(12, "duration"), &[1, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0], "P1M2DT0.003S"),
        (fixed(16, "uuid"), &[0xab; 16], "abababab-abab-abab-abab-abababababab"),
    ] {
        let schema = json!({"type": "record", "name": "r", "fields": [{"name": "x", "type": ty}]})
            .to_string();
        let fields = AvroBlocks::columns(&schema).unwrap();
        let block = AvroBlocks::new(&schema, &fields).unwrap().decode(bytes, 1);
        assert_eq!(tests::cell(&fields[0].ty, &block.columns[0], 0), want);
    }
}
