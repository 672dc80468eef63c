//! Nested types, the order of JSON and timestamp units, through state and SQL.

use crate::Session;
use crate::{Format, Type};
use serde_json::{Value, json};
use wellhead_streams_engine::driver::TestDriver;
use wellhead_streams_engine::ops::Functions;
use wellhead_streams_engine::state::rows::{self, Layout, Rows};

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
pub(super) fn run(sql: &str, records: &[&str]) -> Value {
    let mut d = driver(sql);
    records.iter().for_each(|r| d.pipe("t", None, Some(r.as_bytes()), 1).unwrap());
    values(&mut d)
}

const COLUMNS: &str = "o struct<id: int, items: list<struct<sku: string, price: decimal(6,2)>>, \
    at: timestamp>, m map<int, list<list<float>>>";
const RECORDS: [&str; 3] = [
    r#"{"o":{"id":1,"items":[{"sku":"a","price":9.50},null],"at":5},"m":{"2":[[1.5],[]],"10":[]}}"#,
    r#"{"o":null,"m":null}"#,
    r#"{"o":{"id":null,"items":[],"at":null},"m":{}}"#,
];

#[test]
fn nested_values_round_trip_through_state() {
    let Ok(Type::Struct(fields)) = Type::parse(&format!("struct<{COLUMNS}>")) else {
        panic!("{COLUMNS}")
    };
    let payloads = RECORDS.map(|r| Some(r.as_bytes()));
    let columns = Format::Json.decoder(&fields).unwrap().decode(&payloads).columns;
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
fn members_and_elements_are_typed() {
    for (expr, want) in [
        ("o.items[1].price * 2", json!(19.0)),
        ("o.items[o.id].sku", json!("a")),
        ("m[2][1][1]", json!(1.5)),
        ("list_get(m[2][1], -1)", json!(1.5)),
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
        // As in PostgreSQL, the null of JSON is a value that differs from any number.
        ("STREAM", "j.a IN (j.b)", json!([false, true, false, false])),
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
