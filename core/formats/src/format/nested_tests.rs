//! Nested and logical types in the record formats.

use super::*;
use serde_json::json;

pub(super) fn fields(columns: &str) -> Vec<Field> {
    let Ok(Type::Struct(fields)) = Type::parse(&format!("struct<{columns}>")) else {
        panic!("{columns}")
    };
    fields
}

fn decode_json(fields: &[Field], records: &[&str]) -> Decoded {
    let payloads: Vec<_> = records.iter().map(|r| Some(r.as_bytes())).collect();
    Format::Json.decoder(fields).unwrap().decode(&payloads)
}

pub(super) fn encode(format: &Format, fields: &[Field], columns: &[ArrayRef]) -> Vec<Vec<u8>> {
    let (mut bytes, mut ends, mut start) = (Vec::new(), Vec::new(), 0);
    format.encoder(fields).unwrap().encode(columns, &mut bytes, &mut ends).unwrap();
    ends.into_iter().map(|end| bytes[std::mem::replace(&mut start, end)..end].to_vec()).collect()
}

const COLUMNS: &str = "o struct<id: int, items: list<struct<sku: string, price: decimal(6,2)>>, \
    at: timestamp>, m map<int, list<list<float>>>";
const RECORDS: [&str; 3] = [
    r#"{"o":{"id":1,"items":[{"sku":"a","price":9.50},null],"at":5},"m":{"2":[[1.5],[]],"10":[]}}"#,
    r#"{"o":null,"m":null}"#,
    r#"{"o":{"id":null,"items":[],"at":null},"m":{}}"#,
];

#[test]
fn nested_values_round_trip() {
    let fields = fields(COLUMNS);
    let columns = decode_json(&fields, &RECORDS).columns;
    assert_eq!(encode(&Format::Json, &fields, &columns), RECORDS.map(str::as_bytes));
    let registry = crate::registry::mock::MockRegistry::start();
    let avro = Format::Registered(Registered::value(&registry.url(), "nested"));
    for format in [avro, Format::ConnectJson, Format::Csv { delimiter: ',' }] {
        let written = encode(&format, &fields, &columns);
        let read = format
            .decoder(&fields)
            .unwrap()
            .decode(&written.iter().map(|r| Some(&r[..])).collect::<Vec<_>>());
        assert_eq!((read.bad, &read.columns), (vec![], &columns), "{format:?}");
    }
}

#[test]
fn a_value_that_fails_halfway_does_not_leak_into_the_next_row() {
    let fields = fields(COLUMNS);
    let bad = [r#"{"o":{"id":7,"items":[{"sku":"x","price":true}]}}"#, r#"{"m":{"1":[[2,""]]}}"#];
    let got = decode_json(&fields, &[bad[0], bad[1], RECORDS[0]]);
    assert!(got.bad.len() == 2 && got.bad[0].1.contains("\"price\""), "{:?}", got.bad);
    assert_eq!(encode(&Format::Json, &fields, &got.columns)[2], RECORDS[0].as_bytes());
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
