//! Tests against the output of Confluent's serializers, fastavro and Google's protobuf
//! (`vectors/framed.py`).

use super::tests::cell;
use super::*;
use serde_json::{Value, json};

fn vectors() -> Value {
    serde_json::from_str(include_str!("../../vectors/framed.json")).expect("the vectors are JSON")
}
fn hex(v: &Value) -> Vec<u8> {
    let text = v["hex"].as_str().expect("hex");
    (0..text.len())
        .step_by(2)
        .map(|i| u8::from_str_radix(&text[i..i + 2], 16).expect("hex"))
        .collect()
}
fn format(v: Value) -> Format {
    let format: Format = serde_json::from_value(v.clone()).expect("a format");
    assert_eq!(
        serde_json::to_value(&format).expect("it is written"),
        v,
        "what is read is what was written"
    );
    format
}
fn fields_of(format: &Format, given: &Value) -> Vec<Field> {
    let named = |f: &Value| {
        let (name, ty) = f.as_str().expect("a text").split_once(' ').expect("a name and a type");
        Field::new(name, Type::parse(ty).expect("a type"))
    };
    format
        .fields("value")
        .expect("a schema")
        .unwrap_or_else(|| given.as_array().expect("fields").iter().map(named).collect())
}
fn decode(format: &Format, fields: &[Field], payloads: &[&[u8]]) -> Decoded {
    let payloads: Vec<Option<&[u8]>> = payloads.iter().map(|p| Some(*p)).collect();
    format.decoder(fields).expect("a decoder").decode(&payloads)
}
fn row(fields: &[Field], d: &Decoded, i: usize) -> Value {
    fields
        .iter()
        .zip(&d.columns)
        .map(|(f, c)| (f.name.clone(), cell(&f.ty, c, i)))
        .collect::<serde_json::Map<_, _>>()
        .into()
}
fn why(format: &Format, fields: &[Field], payload: &[u8]) -> String {
    decode(format, fields, &[payload]).bad.pop().expect("a bad row").1
}

#[test]
fn matches_confluent_serializers() {
    let v = vectors();
    let descriptors = BASE64.decode(v["descriptors"].as_str().expect("a text")).expect("base64");
    for r in v["framed"].as_array().expect("rows") {
        let (kind, of) =
            r["format"].as_object().expect("an object").iter().next().expect("a format");
        let payload = hex(r);
        let made = |schema_id: &Value| match kind.as_str() {
            "avro" => json!({"avro": {"schema": of, "framed": true, "schema_id": schema_id}}),
            "json" if schema_id.is_null() => json!({"json": {"framed": true}}),
            "json" => json!({"json": {"framed": true, "schema_id": schema_id}}),
            _ if schema_id.is_null() => {
                json!({"protobuf": {"descriptors": descriptors, "message": of, "framed": true}})
            }
            _ => {
                json!({
                    "protobuf": {
                        "descriptors": descriptors,
                        "message": of,
                        "framed": true,
                        "schema_id": schema_id,
                    },
                })
            }
        };

        let (one, any) = (format(made(&r["schema_id"])), format(made(&Value::Null)));
        let fields = fields_of(&one, of);
        for f in [&one, &any] {
            let d = decode(f, &fields, &[&payload]);
            assert_eq!(
                (&d.bad, row(&fields, &d, 0)),
                (&vec![], r["columns"].clone()),
                "{kind} {of}"
            );
        }

        let columns = decode(&one, &fields, &[&payload]).columns;
        let mut out = Vec::new();
        one.encoder(&fields)
            .expect("an encoder")
            .encode(&columns, &mut out, &mut Vec::new())
            .expect("encoded");
        assert_eq!(out, payload, "{kind} {of}");

        // Without the id nothing is written, and another one is another schema.
        assert!(
            any.encoder(&fields).err().expect("no id").message().contains("requires schema_id")
        );
        let mut other = payload.clone();
        other[4] += 100;
        let id = r["schema_id"].as_u64().expect("an id");
        assert_eq!(
            why(&one, &fields, &other),
            format!("written with schema {}, expected {id}", id + 100)
        );
        assert!(
            why(&any, &fields, &payload[..4]).contains(
                "the record has 4 bytes, but the header of Confluent's wire format needs 5"
            )
        );
        other[0] = b'{';
        assert!(
            why(&any, &fields, &other)
                .contains("the first byte is 123, but Confluent's wire format starts with 0")
        );
    }

    // Another message of the schema is not read as this one.
    let order = format(
        json!({"protobuf": {"descriptors": descriptors, "message": "shop.Order", "framed": true}}),
    );
    let fields = fields_of(&order, &Value::Null);
    for (place, what) in [
        (&b"\x02\x02"[..], "message [1] of its schema"),
        (b"\x04\x00\x00", "message [0, 0]"),
        (b"\x02", "ends too early"),
    ] {
        let e = why(&order, &fields, &[b"\0\0\0\0\x07", place].concat());
        assert!(e.contains(what), "{e}");
    }
    // Written out it is the same message.
    assert_eq!(decode(&order, &fields, &[b"\0\0\0\0\x07\x02\x00\x0a\x01a"]).bad, []);
}

/// The value at a dotted name; null where something before it is.
fn at(v: &Value, name: &str) -> Value {
    name.split('.').fold(v.clone(), |v, part| v[part].clone())
}

/// An integer that became a double is written as an integer within JSON, where they are the same
/// number.
fn plain(v: Value) -> Value {
    match v {
        Value::Number(n) => n.as_f64().into(),
        Value::Array(items) => items.into_iter().map(plain).collect(),
        Value::Object(members) => members
            .into_iter()
            .map(|(k, v)| (k, plain(v)))
            .collect::<serde_json::Map<_, _>>()
            .into(),
        v => v,
    }
}

#[test]
fn schemas_are_resolved_as_fastavro_does() {
    for (n, v) in vectors()["resolved"].as_array().expect("schemas").iter().enumerate() {
        let text = |of: &str| v[of].to_string();
        let f = format(json!({
            "avro": {
                "schema": text("reader"),
                "framed": false,
                "schema_id": null,
                "writers": [{"schema": text("writer")}],
            },
        }));
        let fields = fields_of(&f, &Value::Null);
        let rows = v["rows"].as_array().expect("rows");
        let payloads: Vec<Vec<u8>> = rows.iter().map(hex).collect();
        let slices: Vec<&[u8]> = payloads.iter().map(Vec::as_slice).collect();

        let d = decode(&f, &fields, &slices);
        assert_eq!(d.bad, [], "{n}");
        for (i, r) in rows.iter().enumerate() {
            for (f, c) in fields.iter().zip(&d.columns) {
                let want =
                    if f.name == "value" { r["read"].clone() } else { at(&r["read"], &f.name) };
                assert_eq!(plain(cell(&f.ty, c, i)), plain(want), "{n}: {} of row {i}", f.name);
            }
        }

        // Also where a record is one column, and where nothing is read.
        if let Some(whole) = v["reader"]["fields"].as_array() {
            let whole: Vec<Field> = whole
                .iter()
                .map(|f| Field::new(f["name"].as_str().expect("a name"), Type::Json))
                .collect();
            let whole: Vec<Field> = whole
                .into_iter()
                .filter(|f| fields.iter().all(|g| g.name != f.name || g.ty == Type::Json))
                .collect();
            let d = decode(&f, &whole, &slices);
            assert_eq!(d.bad, []);
            for (i, r) in rows.iter().enumerate() {
                let want: serde_json::Map<_, _> =
                    whole.iter().map(|f| (f.name.clone(), r["read"][&f.name].clone())).collect();
                assert_eq!(plain(row(&whole, &d, i)), plain(want.into()));
            }
        }
        assert_eq!(decode(&f, &[], &slices).bad, []);
    }
}

#[test]
fn incompatible_schemas() {
    let record =
        |fields: Value| json!({"type": "record", "name": "R", "fields": fields}).to_string();
    let a = |ty: &str| record(json!([{"name": "a", "type": ty}]));
    let refused = |writer: String, reader: String| {
        let options = AvroOptions {
            schema: reader,
            writers: vec![WriterSchema { id: None, schema: writer }],
            ..AvroOptions::default()
        };
        Format::AvroWith(options).decoder(&[]).err().expect("an error").message().to_owned()
    };

    let begin = "the Avro writer schema is incompatible with the reader schema: ";
    assert_eq!(
        refused(a("long"), a("int")),
        format!("{begin}field \"a\": long does not match the type in the reader's schema")
    );
    let new = record(json!([{"name": "b", "type": "int"}]));
    assert_eq!(
        refused(a("int"), new),
        format!("{begin}field \"b\" was not written, and it has no default")
    );
    let bad = record(json!([{"name": "b", "type": "int", "default": "x"}]));
    assert_eq!(
        refused(a("int"), bad),
        format!("{begin}the default of field \"b\": \"x\" does not match the field's type")
    );
    let ring = record(json!([{"name": "r", "type": "R", "default": {}}]));
    assert!(refused(a("int"), ring).contains("too deep"));

    // A symbol or a branch that the reader has not makes the row bad, and no other.
    let e = |symbols: Value| {
        record(json!([{"name": "e", "type": {"type": "enum", "name": "E", "symbols": symbols}}]))
    };
    let options = AvroOptions {
        schema: e(json!(["A"])),
        writers: vec![WriterSchema { id: None, schema: e(json!(["A", "B"])) }],
        ..AvroOptions::default()
    };
    let f = Format::AvroWith(options);
    let fields = fields_of(&f, &Value::Null);
    let d = decode(&f, &fields, &[b"\0", b"\x02"]);
    assert_eq!(
        d.bad,
        [(1, "field \"e\": the symbol \"B\" is not in the reader's schema".to_owned())]
    );

    let options = AvroOptions {
        schema: a("int"),
        writers: vec![WriterSchema {
            id: None,
            schema: record(json!([{"name": "a", "type": ["null", "int"]}])),
        }],
        ..AvroOptions::default()
    };
    let d =
        decode(&Format::AvroWith(options), &[Field::new("a", Type::Int)], &[b"\x02\x02", b"\0"]);
    assert_eq!(
        d.bad,
        [(1, "field \"a\": null does not match the type in the reader's schema".to_owned())]
    );
}

/// A topic whose schema went on: each record names its own.
#[test]
fn records_name_their_schemas() {
    let record =
        |fields: Value| json!({"type": "record", "name": "R", "fields": fields}).to_string();
    let old = record(json!([{"name": "a", "type": "int"}]));
    let new = record(
        json!([{"name": "b", "type": "string", "default": "?"}, {"name": "a", "type": "long"}]),
    );
    let framed = json!({
        "avro": {
            "schema": new,
            "framed": true,
            "schema_id": 8,
            "writers": [{"id": 7, "schema": old}],
        },
    });
    let f = format(framed);
    let fields = fields_of(&f, &Value::Null);
    let d =
        decode(&f, &fields, &[b"\0\0\0\0\x07\x02", b"\0\0\0\0\x08\x02x\x04", b"\0\0\0\0\x09\x02"]);
    assert_eq!(
        (row(&fields, &d, 0), row(&fields, &d, 1)),
        (json!({"a": 1, "b": "?"}), json!({"a": 2, "b": "x"}))
    );
    assert_eq!(d.bad, [(2, "written with schema 9, expected 7 or 8".to_owned())]);

    let f = format(json!({
        "avro": {
            "schema": new,
            "framed": false,
            "schema_id": null,
            "single_object": true,
            "writers": [{"schema": old}],
        },
    }));
    let of =
        |schema: &str| avro::Schema::parse(schema).expect("a schema").fingerprint().to_le_bytes();
    let (first, second) = (
        [&b"\xc3\x01"[..], &of(&old), b"\x02"].concat(),
        [&b"\xc3\x01"[..], &of(&new), b"\x02x\x04"].concat(),
    );
    let d = decode(&f, &fields, &[&first, &second, b"\xc3\x01\0\0\0\0\0\0\0\0\x02", b"\x02"]);
    assert_eq!(
        (row(&fields, &d, 0), row(&fields, &d, 1)),
        (json!({"a": 1, "b": "?"}), json!({"a": 2, "b": "x"}))
    );
    assert!(
        d.bad[0].1.contains("fingerprint is 0000000000000000")
            && d.bad[1].1.contains("lacks the header of Avro's single-object"),
        "{:?}",
        d.bad
    );
    let mut out = Vec::new();
    let columns: Vec<ArrayRef> = d.columns.iter().map(|c| c.slice(1, 1)).collect();
    f.encoder(&fields)
        .expect("an encoder")
        .encode(&columns, &mut out, &mut Vec::new())
        .expect("encoded");
    assert_eq!(out, second);
}

#[test]
fn fingerprints_are_those_of_the_specification() {
    for v in vectors()["fingerprints"].as_array().expect("schemas") {
        let of = avro::Schema::parse(&v["schema"].to_string()).expect("a schema").fingerprint();
        // fastavro gives the bytes in the order of the payload.
        assert_eq!(format!("{:016x}", of.swap_bytes()), v["crc"], "{}", v["schema"]);
    }
}

#[test]
fn features_of_editions() {
    let v = vectors();
    let descriptors = BASE64.decode(v["descriptors"].as_str().expect("a text")).expect("base64");
    let f = Format::Protobuf { descriptors, message: "shop.e.Order".to_owned() };
    let fields = fields_of(&f, &Value::Null);
    for r in v["editions"].as_array().expect("rows") {
        let payload = hex(r);
        let d = decode(&f, &fields, &[&payload]);
        assert_eq!((&d.bad, row(&fields, &d, 0)), (&vec![], r["columns"].clone()));
        // Written it is what Google's runtime writes.
        let mut out = Vec::new();
        f.encoder(&fields)
            .expect("an encoder")
            .encode(&d.columns, &mut out, &mut Vec::new())
            .expect("encoded");
        assert_eq!(out, payload);
    }
    let without = f.encoder(&[Field::new("id", Type::String)]).err().expect("an error");
    assert_eq!(without.message(), "the required field \"must\" has no column");
}
