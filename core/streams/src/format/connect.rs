//! JSON as Kafka Connect's converter has it with schemas (`schemas.enable=true`):
//! `{"schema": ..., "payload": {...}}`. Sinks such as JDBC's need the schema in every record.
//!
//! Owns: the schema of columns, and which records are such. The payload is `json`'s, but for json
//! columns: Connect has no type of any shape, so they are written as texts. Debezium's envelope is
//! read with names such as "after.id".

use super::{Decoded, Decoder, frame, json};
use crate::types::{Field, Type};
use arrow_array::Array;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

pub(super) struct Reader {
    of: json::Reader,
}
impl Reader {
    pub fn new(fields: &[Field]) -> Reader {
        let within: Vec<Field> = fields
            .iter()
            .map(|f| Field::new(format!("payload.{}", f.name), f.ty.clone()))
            .collect();
        Reader { of: json::Reader::new(&within) }
    }
}

#[derive(Deserialize)]
struct Envelope {
    #[serde(rename = "schema")]
    _schema: IgnoredAny,
    payload: Option<IgnoredAny>,
}

impl Decoder for Reader {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut all = self.of.decode(payloads);
        // A record of another shape has none of the members: it is looked at again, so that it is
        // not a row of nulls.
        for (row, payload) in payloads.iter().enumerate() {
            let Some(bytes) = payload.filter(|_| all.columns.iter().all(|c| c.is_null(row))) else {
                continue;
            };
            let Err(at) = all.bad.binary_search_by_key(&row, |(r, _)| *r) else { continue };
            if !serde_json::from_slice::<Envelope>(bytes).is_ok_and(|e| e.payload.is_some()) {
                let why = "it has no \"schema\" and \"payload\", as Kafka Connect's converter \
                           writes with schemas.enable=true";
                all.bad.insert(at, (row, why.to_owned()));
            }
        }
        all
    }
}

pub(super) fn writer(fields: &[Field]) -> frame::Writer {
    let texts: Vec<Field> =
        fields.iter().map(|f| Field::new(f.name.as_str(), text(&f.ty))).collect();
    let members: Vec<Value> = texts
        .iter()
        .map(|f| {
            let mut s = schema(&f.ty);
            s["field"] = f.name.as_str().into();
            s
        })
        .collect();
    let schema = json!({"type": "struct", "fields": members, "optional": false});
    let head = format!("{{\"schema\":{schema},\"payload\":");
    frame::Writer::around(head.into(), Box::new(json::Writer::new(&texts)), b"}")
}

/// The type with texts in place of JSON, which has the same columns.
fn text(ty: &Type) -> Type {
    match ty {
        Type::Json => Type::String,
        Type::List(of) => Type::List(Box::new(text(of))),
        ty => ty.clone(),
    }
}
fn schema(ty: &Type) -> Value {
    let plain = |kind: &str| json!({"type": kind, "optional": true});
    match ty {
        Type::Bool => plain("boolean"),
        Type::Int => plain("int64"),
        Type::Float => plain("double"),
        // Connect's converter takes a number for it as well as base64.
        Type::Decimal { precision, scale } => json!({
            "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "version": 1,
            "optional": true,
            "parameters": {
                "scale": scale.to_string(),
                "connect.decimal.precision": precision.to_string(),
            },
        }),
        Type::String | Type::Json => plain("string"),
        Type::Bytes => plain("bytes"),
        Type::Timestamp => {
            json!({
                "type": "int64", "name": "org.apache.kafka.connect.data.Timestamp", "version": 1,
                "optional": true,
            })
        }
        Type::List(of) => json!({"type": "array", "items": schema(of), "optional": true}),
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::cell;
    use super::*;
    use crate::format::Format;
    use arrow_array::ArrayRef;
    use std::sync::Arc;

    /// The payload of Debezium 3's converter for an update, with its schema cut short, a deletion's
    /// and one without schemas.
    #[test]
    fn changes_of_a_database() {
        let fields = [
            Field::new("op", Type::String),
            Field::new("after.id", Type::Int),
            Field::new("before", Type::Json),
        ];
        let update = br#"{"schema":{"type":"struct","fields":[{"type":"struct","field":"before"}],
            "optional":false,"name":"db.public.orders.Envelope"},
            "payload":{"before":null,"after":{"id":5,"note":"x"},
            "source":{"ts_ms":1,"table":"orders"},"op":"u","ts_ms":1700000000000}}"#;
        let delete = br#"{"schema":{},"payload":{"before":{"id":5},"after":null,"op":"d"}}"#;
        let rows = [
            Some(&update[..]),
            Some(delete),
            None,
            Some(br#"{"op":"u","after":{"id":5}}"#),
            Some(b"{"),
            Some(br#"{"schema":1,"payload":{}}"#),
        ];
        let d = Format::ConnectJson.decoder(&fields).expect("a decoder").decode(&rows);
        let row = |i: usize| {
            fields.iter().zip(&d.columns).map(|(f, c)| cell(&f.ty, c, i)).collect::<Value>()
        };
        assert_eq!(
            (row(0), row(1), row(2)),
            (json!(["u", 5, null]), json!(["d", null, {"id": 5}]), json!([null, null, null]))
        );
        assert_eq!(d.bad.iter().map(|(i, _)| *i).collect::<Vec<_>>(), [3, 4]);
        assert!(d.bad[0].1.contains("schemas.enable=true"), "{}", d.bad[0].1);
    }

    #[test]
    fn a_sink_finds_the_schema_in_every_record() {
        let fields = ["i int", "at timestamp", "j json", "l list<float>"].map(|f| {
            let (name, ty) = f.split_once(' ').expect("two words");
            Field::new(name, Type::parse(ty).expect("a type"))
        });
        let list =
            arrow_array::ListArray::from_iter_primitive::<arrow_array::types::Float64Type, _, _>([
                Some([Some(1.5)]),
            ]);
        let columns: [ArrayRef; 4] = [
            Arc::new(arrow_array::Int64Array::from(vec![7])),
            Arc::new(arrow_array::TimestampMillisecondArray::from(vec![None])),
            Arc::new(arrow_array::StringArray::from(vec![r#"{"a":1}"#])),
            Arc::new(list),
        ];
        let mut out = Vec::new();
        Format::ConnectJson
            .encoder(&fields)
            .expect("an encoder")
            .encode(&columns, &mut out, &mut Vec::new())
            .expect("encoded");
        let v: Value = serde_json::from_slice(&out).expect("JSON");
        assert_eq!(v["payload"], json!({"i": 7, "at": null, "j": "{\"a\":1}", "l": [1.5]}));
        let members = v["schema"]["fields"].as_array().expect("fields");
        assert_eq!(members[0], json!({"field": "i", "type": "int64", "optional": true}));
        assert_eq!(members[1]["name"], "org.apache.kafka.connect.data.Timestamp");
        assert_eq!(
            (&members[2]["type"], &members[3]["items"]["type"]),
            (&json!("string"), &json!("double"))
        );
    }
}
