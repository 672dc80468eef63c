//! A format as plans have it in JSON: its name, or an object of its name with its options.

use super::{AvroHead, AvroOptions, Format, Registered, TimeUnit, WriterSchema};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::collections::BTreeMap;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Written {
    Raw,
    Text,
    Json,
    Csv {
        #[serde(default = "comma")]
        delimiter: char,
    },
    Int64,
    Int32,
    Double,
    Avro {
        schema: String,
        #[serde(default)]
        framed: bool,
        #[serde(default)]
        schema_id: Option<u32>,
        #[serde(default, skip_serializing_if = "is_false")]
        single_object: bool,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        writers: Vec<WriterSchema>,
    },
    Protobuf {
        descriptors: Vec<u8>,
        message: String,
        #[serde(default, skip_serializing_if = "is_false")]
        framed: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        schema_id: Option<u32>,
    },
    Registered(Registered),
    Debezium(Box<Format>),
    TimeUnits {
        of: Box<Format>,
        units: BTreeMap<String, TimeUnit>,
    },
}

/// JSON with options: `{"json": {"framed": true, "schema_id": 7}}` or
/// `{"json": {"connect": true}}`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct JsonOptions {
    #[serde(skip_serializing_if = "is_false")]
    framed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<u32>,
    #[serde(skip_serializing_if = "is_false")]
    connect: bool,
}

fn comma() -> char {
    ','
}
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it so")]
fn is_false(x: &bool) -> bool {
    !x
}

impl Serialize for Format {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        let written = match self.clone() {
            Format::FramedJson { schema_id } => {
                let options = JsonOptions { framed: true, schema_id, connect: false };
                return s.serialize_newtype_variant("Format", 0, "json", &options);
            }
            Format::ConnectJson => {
                let options = JsonOptions { connect: true, ..JsonOptions::default() };
                return s.serialize_newtype_variant("Format", 0, "json", &options);
            }
            Format::Raw => Written::Raw,
            Format::Text => Written::Text,
            Format::Json => Written::Json,
            Format::Csv { delimiter } => Written::Csv { delimiter },
            Format::Int64 => Written::Int64,
            Format::Int32 => Written::Int32,
            Format::Double => Written::Double,
            Format::Avro { schema, framed, schema_id } => Written::Avro {
                schema,
                framed,
                schema_id,
                single_object: false,
                writers: Vec::new(),
            },
            Format::AvroWith(AvroOptions { schema, head, schema_id, writers }) => {
                let (framed, single_object) =
                    (head == AvroHead::Confluent, head == AvroHead::SingleObject);
                Written::Avro { schema, framed, schema_id, single_object, writers }
            }
            Format::Protobuf { descriptors, message } => {
                Written::Protobuf { descriptors, message, framed: false, schema_id: None }
            }
            Format::FramedProtobuf { descriptors, message, schema_id } => {
                Written::Protobuf { descriptors, message, framed: true, schema_id }
            }
            Format::Registered(r) => Written::Registered(r),
            Format::Debezium(of) => Written::Debezium(of),
            Format::TimeUnits { of, units } => Written::TimeUnits { of, units },
        };
        written.serialize(s)
    }
}

impl<'de> Deserialize<'de> for Format {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Format, D::Error> {
        let value = Value::deserialize(d)?;
        if let Some(options) = value.get("json") {
            let o = JsonOptions::deserialize(options).map_err(D::Error::custom)?;
            return match (o.framed, o.schema_id) {
                _ if o.connect && o.framed => {
                    Err(D::Error::custom("json is framed or connect, and not both"))
                }
                (false, None) if o.connect => Ok(Format::ConnectJson),
                (true, schema_id) => Ok(Format::FramedJson { schema_id }),
                (false, None) => Ok(Format::Json),
                (false, Some(_)) => Err(D::Error::custom(unframed("json"))),
            };
        }
        Ok(match Written::deserialize(value).map_err(D::Error::custom)? {
            Written::Raw => Format::Raw,
            Written::Text => Format::Text,
            Written::Json => Format::Json,
            Written::Csv { delimiter } => Format::Csv { delimiter },
            Written::Int64 => Format::Int64,
            Written::Int32 => Format::Int32,
            Written::Double => Format::Double,
            Written::Avro { schema, framed, schema_id, single_object: false, writers }
                if writers.is_empty() =>
            {
                Format::Avro { schema, framed, schema_id }
            }
            Written::Avro { framed: true, single_object: true, .. } => {
                return Err(D::Error::custom("avro is framed or single_object, and not both"));
            }
            Written::Avro { schema, framed, schema_id, single_object, writers } => {
                let head = match (framed, single_object) {
                    (true, _) => AvroHead::Confluent,
                    (_, true) => AvroHead::SingleObject,
                    _ => AvroHead::None,
                };
                Format::AvroWith(AvroOptions { schema, head, schema_id, writers })
            }
            Written::Registered(r) => Format::Registered(r),
            Written::Debezium(of) => Format::Debezium(of),
            Written::TimeUnits { of, units } => Format::TimeUnits { of, units },
            Written::Protobuf { descriptors, message, framed: true, schema_id } => {
                Format::FramedProtobuf { descriptors, message, schema_id }
            }
            Written::Protobuf { schema_id: Some(_), .. } => {
                return Err(D::Error::custom(unframed("protobuf")));
            }
            Written::Protobuf { descriptors, message, .. } => {
                Format::Protobuf { descriptors, message }
            }
        })
    }
}

fn unframed(format: &str) -> String {
    format!("{format} has a schema_id only where it is framed")
}
