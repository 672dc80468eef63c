//! Valid inputs of each parser. The binary ones were written by fastavro and Google's Protobuf.

use super::formats::SEPARATOR;
use serde_json::Value;

const PROTO: &str = r#"syntax = "proto3"; package shop.v1; import "google/protobuf/timestamp.proto";
message Order { int64 a = 1; repeated sint32 b = 2 [packed = true]; map<string, Order> c = 3;
  oneof o { string d = 4; E e = 5; } google.protobuf.Timestamp f = 6; reserved 8 to 9;
  enum E { X = 0; Y = 1; } /* a */ optional double g = 7 [json_name = "\x41"]; }"#;
const AVRO: &str = r#"{"type":"record","name":"n.R","fields":[{"name":"a","type":["null","R"]},
{"name":"b","type":{"type":"array","items":"long"},"default":[1]},
{"name":"c","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}}]}"#;
const JSON_SCHEMA: &str = r##"{"type":"object","required":["a"],"additionalProperties":false,
"properties":{"a":{"type":"number","minimum":1,"multipleOf":0.5},
"b":{"oneOf":[{"$ref":"#"},{"type":"string","pattern":"^a+$","maxLength":3}]}}}"##;

pub fn sql() -> Vec<Vec<u8>> {
    include_str!("seeds.sql").lines().map(Vec::from).collect()
}

pub fn json() -> Vec<Vec<u8>> {
    let row = concat!(
        r#"{"a":4.2e1,"b":"é\ud83d\ude00\n","c":-1.5,"d":true,"e":1.25,"#,
        r#""f":"2024-01-31T10:00:00+01:00","g":"AHg=","h":[{}],"i":[1,null],"#,
        r#""j":{"a":1,"b":["x"]},"k":{"x":1}}"#
    );
    let schema = concat!(
        r#"{"type":"struct","fields":[{"field":"e","type":"bytes","parameters":{"scale":"2"},"#,
        r#""name":"org.apache.kafka.connect.data.Decimal"},"#,
        r#"{"field":"f","type":"int32","name":"io.debezium.time.Date"}]}"#
    );
    let texts = [
        format!("{row}\n{row}\n{{\"a\":null}}"),
        format!(r#"{{"count":2,"data":[{row}, {{"c":NaN}}]}}"#),
        format!(r#"{{"op":"u","before":null,"after":{row}}}"#),
        format!(r#"{{"schema":{schema},"payload":{{"e":"AHg=","f":19000}}}}"#),
    ];
    texts.map(Vec::from).into()
}

pub fn csv() -> Vec<Vec<u8>> {
    let texts = [
        r#"1,"a ""b""",1.5,true,1.25,2024-01-31T10:00:00Z,AHg=,{},[1],"{""a"":1}",{}"#,
        "Sales\r\n\r\nid;day;sum\r\n1;31.12.2024;1.034,25\r\n2;1 Mar 2024;(€5)\r\nTotal;;7\r\n",
        "a, b, c\n1, \"x\ny\", 1/2/2024 3:04 PM\n2e3, NA, 12/31/24 10:00\n",
        "\u{feff}a\tb\nkg\tm\n007\tTRUE\n12\tfalse\n",
    ];
    texts.map(Vec::from).into()
}

pub fn avro() -> Vec<Vec<u8>> {
    let vectors: Value =
        include_str!("../../../../core/formats/vectors/avro.json").parse().unwrap();
    vec![
        with_rows(vectors["schema"].to_string().into(), &vectors["rows"]),
        [AVRO.as_bytes(), b"\x02\0\x01\x02\x02\0\x02\x07\x04\x02\x04\0\x02\x07"].join(&SEPARATOR),
        include_bytes!("../../../../core/files/vectors/fastavro.avro").into(),
    ]
}

pub fn protobuf() -> Vec<Vec<u8>> {
    let vectors: Value =
        include_str!("../../../../core/formats/vectors/protobuf.json").parse().unwrap();
    let set = wellhead::streams::format::from_base64(vectors["descriptors"].as_str().unwrap());
    let record = b"\x08\x01\x12\x02\x01\x02\x1a\x07\x0a\x01k\x12\x02\x28\x01\x32\x02\x08\x05";
    vec![
        with_rows(set.unwrap(), &vectors["messages"][0]["rows"]),
        [PROTO.as_bytes(), record].join(&SEPARATOR),
    ]
}

pub fn schemas() -> Vec<Vec<u8>> {
    [AVRO, JSON_SCHEMA, PROTO].map(|schema| [schema.as_bytes(); 2].join(&SEPARATOR)).into()
}

fn with_rows(mut seed: Vec<u8>, rows: &Value) -> Vec<u8> {
    assert!(!seed.contains(&SEPARATOR));
    for hex in rows.as_array().unwrap().iter().map(|row| row["hex"].as_str().unwrap()) {
        let byte = |i| u8::from_str_radix(&hex[i..i + 2], 16).unwrap();
        seed.push(SEPARATOR);
        seed.extend((0..hex.len()).step_by(2).map(byte));
    }
    seed
}
