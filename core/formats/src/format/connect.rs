//! The JSON of Kafka Connect's `JsonConverter` with `schemas.enable=true`: `{"schema": ...,
//! "payload": {...}}`. Sinks such as JDBC need the schema in every record.
//!
//! This file has the encoder, and `read` the decoder. Connect has no type for arbitrary JSON, so
//! json columns are written as strings.

mod read;

pub(super) use read::{Accept, ConnectDecoder};

use super::{frame, json};
use serde_json::{Value, json};
use wellhead_expr::types::{Field, Type};

pub(super) fn writer(fields: &[Field]) -> frame::FramedEncoder {
    let texts: Vec<Field> =
        fields.iter().map(|f| Field::new(f.name.as_str(), text(&f.ty))).collect();
    let schema = struct_schema(&texts, false);
    let head = format!("{{\"schema\":{schema},\"payload\":");
    frame::FramedEncoder::with_affixes(head.into(), Box::new(json::JsonEncoder::new(&texts)), b"}")
}

/// Replaces json with string, which has the same Arrow layout.
fn text(ty: &Type) -> Type {
    ty.map_scalars(&|ty| if *ty == Type::Json { Type::String } else { ty.clone() })
}
fn struct_schema(fields: &[Field], optional: bool) -> Value {
    let member = |f: &Field| {
        let mut s = schema(&f.ty);
        s["field"] = f.name.as_str().into();
        s
    };
    let members: Vec<Value> = fields.iter().map(member).collect();
    json!({"type": "struct", "fields": members, "optional": optional})
}
fn schema(ty: &Type) -> Value {
    let plain = |kind: &str| json!({"type": kind, "optional": true});
    match ty {
        Type::Bool => plain("boolean"),
        Type::Int => plain("int64"),
        Type::Float => plain("double"),
        Type::Numeric => unreachable!("only a format without a schema writes it"),
        // `JsonConverter` accepts a number as well as base64.
        Type::Decimal { precision, scale } => json!({
            "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "version": 1,
            "optional": true,
            "parameters": {
                "scale": scale.to_string(),
                "connect.decimal.precision": precision.to_string(),
            },
        }),
        // Connect's own timestamps have only milliseconds.
        Type::Micros { is_instant: true } => json!({
            "type": "string", "name": "io.debezium.time.ZonedTimestamp", "version": 1,
            "optional": true,
        }),
        Type::String | Type::Json | Type::Micros { is_instant: false } => plain("string"),
        Type::Bytes => plain("bytes"),
        Type::Timestamp => {
            json!({
                "type": "int64", "name": "org.apache.kafka.connect.data.Timestamp", "version": 1,
                "optional": true,
            })
        }
        Type::List(of) => json!({"type": "array", "items": schema(of), "optional": true}),
        Type::Struct(members) => struct_schema(members, true),
        // A map is written as an object, so its keys are strings.
        Type::Map(_, of) => {
            json!({"type": "map", "keys": plain("string"), "values": schema(of), "optional": true})
        }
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
