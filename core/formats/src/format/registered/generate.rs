//! Generates the schema that a sink registers. All fields are nullable, so adding or removing a
//! column passes the default compatibility check.

use super::json_schema::TIMESTAMP;
use crate::registry::SchemaKind;
use serde_json::{Map, Value, json};
use wellhead_base::{Error, Result};
use wellhead_expr::types::{Field, Type};

/// With `single_value`, the only column is the whole payload instead of a record field.
pub(super) fn schema(
    kind: SchemaKind,
    name: &str,
    fields: &[Field],
    single_value: bool,
) -> Result<String> {
    match kind {
        SchemaKind::Avro if single_value => Ok(avro("Key", &fields[0].ty)?.to_string()),
        SchemaKind::Avro => {
            // Replace the characters that Avro names do not allow.
            let fits = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
            let mut record: String = name.chars().map(fits).collect();
            if !record.starts_with(|c: char| c.is_ascii_alphabetic()) {
                record.insert(0, '_');
            }
            let all: Vec<(&str, &Type)> = fields.iter().map(|f| (f.name.as_str(), &f.ty)).collect();
            Ok(avro_record(&record, &all)?.to_string())
        }
        SchemaKind::Json if single_value => Ok(with_null(json(&fields[0].ty)).to_string()),
        SchemaKind::Json => {
            let members: Map<String, Value> =
                fields.iter().map(|f| (f.name.clone(), with_null(json(&f.ty)))).collect();
            let schema = json!({
                "$schema": "http://json-schema.org/draft-07/schema#", "title": name,
                "type": "object", "properties": members,
            });
            Ok(schema.to_string())
        }
        SchemaKind::Protobuf => Err(Error::invalid_arg(format!(
            "sinks generate only Avro and JSON schemas; Protobuf needs a registered schema, \
             and there is none for {name}"
        ))),
    }
}

/// Dotted column names become nested records, mirroring the decoder.
fn avro_record(name: &str, fields: &[(&str, &Type)]) -> Result<Value> {
    let mut members: Vec<Value> = Vec::new();
    let mut done: Vec<&str> = Vec::new();
    for (field, ty) in fields {
        let (first, inner) = field.split_once('.').map_or((*field, false), |(f, _)| (f, true));
        if done.contains(&first) {
            continue;
        }
        done.push(first);
        let letter = |(i, c): (usize, char)| {
            c.is_ascii_alphabetic() || c == '_' || i > 0 && c.is_ascii_digit()
        };
        if first.is_empty() || !first.chars().enumerate().all(letter) {
            return Err(Error::invalid_arg(format!(
                "the column \"{field}\" cannot be an Avro field, whose names consist of \
                 letters, digits and _: give it another name, or write json"
            )));
        }
        let of = if inner {
            let prefix = format!("{first}.");
            let within: Vec<(&str, &Type)> =
                fields.iter().filter_map(|(f, t)| Some((f.strip_prefix(&prefix)?, *t))).collect();
            avro_record(&format!("{name}_{first}"), &within)?
        } else {
            avro(&format!("{name}.{first}_record"), ty)?
        };
        members.push(json!({ "name": first, "type": ["null", of], "default": null }));
    }
    Ok(json!({ "type": "record", "name": name, "fields": members }))
}

/// `name` is the full name to use if the type contains a record.
fn avro(name: &str, ty: &Type) -> Result<Value> {
    Ok(match ty {
        Type::Bool => json!("boolean"),
        Type::Int => json!("long"),
        Type::Float => json!("double"),
        Type::Decimal { precision, scale } => {
            json!({
                "type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale,
            })
        }
        Type::String | Type::Json => json!("string"),
        Type::Numeric => return Err(crate::format::needs_scale(name)),
        Type::Bytes => json!("bytes"),
        Type::Timestamp => json!({ "type": "long", "logicalType": "timestamp-millis" }),
        Type::Micros { is_instant } => {
            let name = if *is_instant { "timestamp-micros" } else { "local-timestamp-micros" };
            json!({ "type": "long", "logicalType": name })
        }
        Type::List(of) => json!({ "type": "array", "items": ["null", avro(name, of)?] }),
        Type::Map(_, of) => json!({ "type": "map", "values": ["null", avro(name, of)?] }),
        Type::Struct(members) => {
            let members: Vec<_> = members.iter().map(|m| (m.name.as_str(), &m.ty)).collect();
            avro_record(name, &members)?
        }
    })
}

/// The JSON Schema of the JSON encoder's output.
fn json(ty: &Type) -> Value {
    match ty {
        Type::Bool => json!({ "type": "boolean" }),
        Type::Int => json!({ "type": "integer" }),
        Type::Float | Type::Decimal { .. } | Type::Numeric => json!({ "type": "number" }),
        Type::String | Type::Bytes | Type::Micros { .. } => json!({ "type": "string" }),
        Type::Timestamp => json!({ "type": "integer", "title": TIMESTAMP }),
        Type::Json => json!({}),
        Type::List(of) => json!({ "type": "array", "items": with_null(json(of)) }),
        Type::Map(_, of) => {
            json!({ "type": "object", "additionalProperties": with_null(json(of)) })
        }
        Type::Struct(members) => {
            let members: Map<String, Value> =
                members.iter().map(|m| (m.name.clone(), with_null(json(&m.ty)))).collect();
            json!({ "type": "object", "properties": members })
        }
    }
}
fn with_null(mut schema: Value) -> Value {
    if let Some(Value::String(one)) = schema.get("type").cloned() {
        schema["type"] = json!([one, "null"]);
    }
    schema
}
