//! Tests of schema evolution against an in-process registry.

use super::*;
use crate::format::tests::cell;
use crate::format::{Decoded, Format};
use crate::registry::mock::MockRegistry;
use serde_json::{Value, json};

fn rows(fields: &[Field], d: &Decoded) -> Vec<Value> {
    assert!(d.stop.is_none(), "{:?}", d.stop);
    let rows = d.columns.first().map_or(0, |c| c.len());
    (0..rows)
        .map(|i| fields.iter().zip(&d.columns).map(|(f, c)| cell(&f.ty, c, i)).collect())
        .collect()
}
/// Records of JSON rows, written by a format.
fn written(format: &Format, fields: &[Field], given: &[Value]) -> Vec<Vec<u8>> {
    let lines: Vec<String> = given.iter().map(Value::to_string).collect();
    let lines: Vec<Option<&[u8]>> = lines.iter().map(|l| Some(l.as_bytes())).collect();
    let read = Format::Json.decoder(fields).expect("a decoder").decode(&lines);
    assert!(read.bad.is_empty(), "{:?}", read.bad);
    let (mut bytes, mut ends) = (Vec::new(), Vec::new());
    format
        .encoder(fields)
        .expect("an encoder")
        .encode(&read.columns, &mut bytes, &mut ends)
        .expect("encoded");
    let mut from = 0;
    ends.into_iter().map(|end| bytes[std::mem::replace(&mut from, end)..end].to_vec()).collect()
}
fn fields(list: &[&str]) -> Vec<Field> {
    let one = |f: &&str| {
        let (name, ty) = f.split_once(' ').expect("two words");
        Field::new(name, Type::parse(ty).expect("a type"))
    };
    list.iter().map(one).collect()
}
fn avro(schema: &str, id: u32) -> Format {
    Format::Avro { schema: schema.to_owned(), framed: true, schema_id: Some(id) }
}
fn some(records: &[Vec<u8>]) -> Vec<Option<&[u8]>> {
    records.iter().map(|r| Some(r.as_slice())).collect()
}

const FIRST: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"int"},
    {"name":"note","type":"string"}]}"#;
const SECOND: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},
    {"name":"price","type":"double","default":1.5}]}"#;

#[test]
fn avro_of_several_versions_has_the_columns_of_all() {
    let mock = MockRegistry::start();
    let ids = [FIRST, SECOND].map(|s| mock.register("orders-value", &json!({ "schema": s })));
    let found = Registered::value(&mock.url(), "orders").fetch_schemas().expect("a subject");
    let format = Format::Registered(found);
    let columns = format.fields("value").expect("schemas").expect("columns");
    assert_eq!(columns, fields(&["id int", "price float", "note string"]));
    let mut records = written(
        &avro(FIRST, ids[0]),
        &fields(&["id int", "note string"]),
        &[json!({"id": 1, "note": "a"})],
    );
    records.extend(written(
        &avro(SECOND, ids[1]),
        &fields(&["id int", "price float"]),
        &[json!({"id": 2, "price": 9.5})],
    ));
    records.push(b"{}".to_vec());
    let mut decoder = format.decoder(&columns).expect("a decoder");
    let asked = mock.requests();
    let d = decoder.decode(&some(&records));
    assert_eq!(rows(&columns, &d)[..2], [json!([1, 1.5, "a"]), json!([2, 9.5, null])]);
    assert_eq!(d.bad.len(), 1);
    assert_eq!(mock.requests(), asked, "all of it was known");

    // A version that is registered while the program runs, without a field that had no default.
    mock.disable_compatibility_checks();
    let third = r#"{"type":"record","name":"Order","fields":[{"name":"note","type":"string"},
        {"name":"new","type":"int"}]}"#;
    let id = mock.register("orders-value", &json!({ "schema": third }));
    let late = written(
        &avro(third, id),
        &fields(&["note string", "new int"]),
        &[json!({"note": "b", "new": 3})],
    );
    assert_eq!(rows(&columns, &decoder.decode(&some(&late))), [json!([null, 1.5, "b"])]);
    let mut unknown = late[0].clone();
    unknown[1..5].copy_from_slice(&77u32.to_be_bytes());
    let d = decoder.decode(&[Some(&unknown), None, Some(&late[0])]);
    assert_eq!(rows(&columns, &d)[2], json!([null, 1.5, "b"]));
    assert!(d.bad[0].1.contains("schema 77") && d.bad[0].1.contains(&mock.url()), "{:?}", d.bad);

    // A plan keeps what it found.
    let text = serde_json::to_string(&format).expect("JSON");
    assert_eq!(serde_json::from_str::<Format>(&text).expect("a format"), format);
}

#[test]
fn declared_columns_are_enough() {
    let mock = MockRegistry::start();
    let format = Format::Registered(Registered::value(&mock.url(), "orders"));
    let columns = fields(&["price float", "id int"]);
    let mut decoder = format.decoder(&columns).expect("a decoder");
    assert_eq!(rows(&columns, &decoder.decode(&[None])), [json!([null, null])]);
    let id = mock.register("orders-value", &json!({ "schema": SECOND }));
    let records = written(
        &avro(SECOND, id),
        &fields(&["id int", "price float"]),
        &[json!({"id": 2, "price": 9.5})],
    );
    assert_eq!(rows(&columns, &decoder.decode(&some(&records))), [json!([9.5, 2])]);
    let d = format.decoder(&fields(&["prize float"])).expect("a decoder").decode(&some(&records));
    assert!(d.bad[0].1.contains("did you mean \"price\""), "{:?}", d.bad);
}

#[test]
fn registry_outage_drops_no_records() {
    let url = MockRegistry::start().url(); // It is gone again.
    let format = Format::Registered(Registered::value(&url, "orders"));
    let d = format
        .decoder(&fields(&["id int"]))
        .expect("a decoder")
        .decode(&[Some(&[0, 0, 0, 0, 1, 2])]);
    let e = d.stop.expect("an error");
    assert!(e.message().contains(&url), "{}", e.message());
}

const PROTO: &str = r#"syntax = "proto3"; package shop; import "google/protobuf/timestamp.proto";
    message Item { string sku = 1; }
    message Order { int64 id = 1; Item item = 2; google.protobuf.Timestamp at = 3;
        string gone = 4; }"#;

#[test]
fn protobuf_by_its_numbers() {
    let mock = MockRegistry::start();
    let first =
        mock.register("orders-value", &json!({ "schema": PROTO, "schemaType": "PROTOBUF" }));
    mock.disable_compatibility_checks();
    let newer = PROTO
        .replace("string gone = 4;", "double price = 5;")
        .replace("int64 id", "int64 number")
        .replace("message Item", "message A {} message Item");
    let second = mock.register(
        "orders-value",
        &json!({ "schema": newer, "schemaType": "PROTOBUF", "references": [] }),
    );
    let found = Registered {
        message: Some("Order".to_owned()),
        ..Registered::value(&mock.url(), "orders")
    };
    let found = found.fetch_schemas().expect("a subject");
    let format = Format::Registered(found.clone());
    let columns = format.fields("value").expect("schemas").expect("columns");
    assert_eq!(
        columns,
        fields(&["number int", "item.sku string", "at timestamp", "gone string", "price float"])
    );
    let framed = |i: usize, id| Format::FramedProtobuf {
        descriptors: descriptors(&found.schemas[i]).expect("base64"),
        message: "shop.Order".to_owned(),
        schema_id: Some(id),
    };
    let old = fields(&["id int", "item.sku string", "at timestamp", "gone string"]);
    let mut records = written(
        &framed(0, first),
        &old,
        &[json!({"id": 1, "item.sku": "x", "at": 5, "gone": "g"})],
    );
    records.extend(written(
        &framed(1, second),
        &fields(&["number int", "price float"]),
        &[json!({"number": 2, "price": 9.5})],
    ));
    let d = format.decoder(&columns).expect("a decoder").decode(&some(&records));
    assert!(d.bad.is_empty(), "{:?}", d.bad);
    assert_eq!(rows(&columns, &d), [json!([1, "x", 5, "g", 0.0]), json!([2, null, null, "", 9.5])]);

    let mut whole = JsonRenderer::new(&mock.url()).expect("an address");
    let decoded =
        whole.json("orders-value", &records[0]).expect("an answer").expect("framed").expect("JSON");
    let decoded: Value = serde_json::from_str(&decoded).expect("JSON");
    assert_eq!((&decoded["id"], &decoded["item"]["sku"]), (&json!(1), &json!("x")));
}

#[test]
fn outermost_message_is_the_default() {
    let mock = MockRegistry::start();
    mock.register("orders-value", &json!({ "schema": PROTO, "schemaType": "PROTOBUF" }));
    let found = Registered::value(&mock.url(), "orders").fetch_schemas().expect("a subject");
    assert_eq!(found.descriptor_set().expect("a set").name(), "shop.Order");
}

#[test]
fn columns_are_inferred_from_json_schema() {
    let mock = MockRegistry::start();
    let schema = json!({
        "type": "object",
        "properties": {
            "id": {"type": "integer"},
            "at": {"type": "string", "format": "date-time"},
            "price": {"oneOf": [{"type": "null"}, {"type": "number"}]},
            "buyer": {"$ref": "#/definitions/buyer"},
            "tags": {"type": "array", "items": {"type": "string"}},
            "any": {},
        },
        "definitions": {
            "buyer": {"type": "object", "properties": {"name": {"type": ["string", "null"]}}},
        },
    });
    let id = mock
        .register("orders-value", &json!({ "schema": schema.to_string(), "schemaType": "JSON" }));

    let format = Format::Registered(
        Registered::value(&mock.url(), "orders").fetch_schemas().expect("a subject"),
    );
    let columns = format.fields("value").expect("schemas").expect("columns");
    let mut names: Vec<String> = columns.iter().map(|f| format!("{} {}", f.name, f.ty)).collect();
    names.sort_unstable();
    assert_eq!(
        names,
        [
            "any json",
            "at timestamp",
            "buyer.name string",
            "id int",
            "price float",
            "tags list<string>"
        ]
    );

    let wanted = fields(&["id int", "buyer.name string"]);
    let record = [&[0][..], &id.to_be_bytes(), br#"{"id": 1, "buyer": {"name": "ann"}}"#].concat();
    assert_eq!(
        rows(&wanted, &format.decoder(&wanted).expect("a decoder").decode(&[Some(&record)])),
        [json!([1, "ann"])]
    );
}

#[test]
fn a_sink_registers_the_schema_of_its_columns() {
    let columns = fields(&[
        "id int",
        "at timestamp",
        "buyer.name string",
        "sum decimal(10,2)",
        "tags list<string>",
        "more json",
    ]);
    let row = json!({
        "id": 1, "at": 5, "buyer.name": "ann", "sum": 1.25, "tags": ["a"], "more": {"x": 1},
    });

    for kind in [SchemaKind::Avro, SchemaKind::Json] {
        let mock = MockRegistry::start();
        let sink = Format::Registered(Registered {
            kind: Some(kind),
            ..Registered::value(&mock.url(), "hot-items")
        });
        drop(sink.encoder(&columns).expect("an encoder"));
        assert_eq!(mock.requests(), 0, "a plan that is looked at registers nothing");

        let records = written(&sink, &columns, std::slice::from_ref(&row));
        assert_eq!(mock.get("/subjects"), json!(["hot-items-value"]));
        written(&sink, &columns, std::slice::from_ref(&row));
        assert_eq!(
            mock.get("/subjects/hot-items-value/versions"),
            json!([1]),
            "it is the same one again"
        );

        let source = Format::Registered(
            Registered::value(&mock.url(), "hot-items").fetch_schemas().expect("a subject"),
        );
        let names = |f: &[Field]| {
            let mut n: Vec<String> = f.iter().map(|f| f.name.clone()).collect();
            n.sort_unstable();
            n
        };
        if kind == SchemaKind::Avro {
            assert_eq!(
                names(&source.fields("value").expect("schemas").expect("columns")),
                names(&columns)
            );
            let d = source.decoder(&columns).expect("a decoder").decode(&some(&records));
            assert_eq!(rows(&columns, &d), [json!([1, 5, "ann", "1.25", ["a"], {"x": 1}])]);
        }
    }

    let key = Format::Registered(Registered::key("http://localhost:1", "t"));
    assert!(key.encoder(&fields(&["id int"])).expect("an encoder").null_is_none());
    let value = Format::Registered(Registered::value("http://localhost:1", "t"));
    let e = value
        .encoder(&fields(&["my id int".replace("my id", "my-id").as_str()]))
        .err()
        .expect("no field of Avro");
    assert!(e.message().contains("my-id"), "{}", e.message());
}

#[test]
fn records_render_as_json() {
    let mock = MockRegistry::start();
    let id = mock.register("orders-value", &json!({ "schema": FIRST }));
    let records = written(
        &avro(FIRST, id),
        &fields(&["id int", "note string"]),
        &[json!({"id": 1, "note": "a"})],
    );
    let mut whole = JsonRenderer::new(&mock.url()).expect("an address");
    let mut decoded = |payload: &[u8]| whole.json("orders-value", payload).expect("an answer");
    let text = decoded(&records[0]).expect("framed").expect("JSON");
    assert_eq!(serde_json::from_str::<Value>(&text).expect("JSON"), json!({"id": 1, "note": "a"}));
    assert!(decoded(b"plain").is_none() && decoded(b"").is_none());
    assert!(decoded(&records[0][..6]).expect("framed").is_err());
}

#[test]
fn a_deleted_version_keeps_its_columns_and_changes_no_other() {
    let mock = MockRegistry::start();
    mock.disable_compatibility_checks();
    let mistake = SECOND.replace("\"long\"", "\"string\"").replace("price", "prize");
    for schema in [FIRST, SECOND, &mistake] {
        mock.register("orders-value", &json!({ "schema": schema }));
    }
    mock.delete("orders-value", 1);
    mock.delete("orders-value", 3);
    let found = Registered::value(&mock.url(), "orders").fetch_schemas().expect("a subject");
    assert_eq!(found.schemas.iter().map(|s| s.id).collect::<Vec<_>>(), [1, 2], "2 is written");
    let columns = found.fields("value").expect("schemas").expect("columns");
    assert_eq!(columns, fields(&["id int", "price float", "note string"]));
}

#[test]
fn sub_millisecond_timestamps_are_detected() {
    let mock = MockRegistry::start();
    for (unit, finer) in [("millis", false), ("micros", true), ("nanos", true)] {
        let time = json!({ "type": "long", "logicalType": format!("timestamp-{unit}") });
        let schema = FIRST.replace("\"string\"", &time.to_string());
        mock.register(&format!("{unit}-value"), &json!({ "schema": schema }));
        let found = Registered::value(&mock.url(), unit).fetch_schemas().expect("a subject");
        assert_eq!(found.has_sub_millisecond_times(), finer, "{unit}");
    }
}

#[test]
fn primitive_schemas_render_as_json() {
    let mock = MockRegistry::start();
    let mut whole = JsonRenderer::new(&mock.url()).expect("an address");
    let letters = r#"{"type":"enum","name":"E","symbols":["A","B"]}"#;
    let cases: [(&str, &[u8], &str); 5] = [
        (r#""string""#, b"\x04h\"", r#""h\"""#),
        (r#"["null","string"]"#, b"\x02\x027", r#""7""#),
        (r#"["null","string"]"#, b"\x00", "null"),
        (letters, b"\x02", r#""B""#),
        (r#""long""#, b"\x0e", "7"),
    ];
    for (n, (schema, bytes, shown)) in cases.into_iter().enumerate() {
        let id = mock.register(&n.to_string(), &json!({ "schema": schema }));
        let record = [&[0], &id.to_be_bytes()[..], bytes].concat();
        assert_eq!(whole.json("", &record).expect("an answer"), Some(Ok(shown.to_owned())));
    }
}

#[test]
fn defaults_may_be_non_finite() {
    let mock = MockRegistry::start();
    let second = SECOND.replace("1.5", "\"NaN\"");
    let ids = [FIRST, &second].map(|s| mock.register("orders-value", &json!({ "schema": s })));
    let found = Registered::value(&mock.url(), "orders").fetch_schemas().expect("a subject");
    let old = fields(&["id int", "note string"]);
    let records = written(&avro(FIRST, ids[0]), &old, &[json!({"id": 1, "note": "a"})]);
    let decoder = Format::Registered(found).decoder(&fields(&["price float"]));
    let d = decoder.expect("a decoder").decode(&some(&records));
    assert_eq!(d.bad, []);
    let prices = d.columns[0].as_any().downcast_ref::<arrow_array::Float64Array>();
    assert!(prices.expect("floats").value(0).is_nan());
}
