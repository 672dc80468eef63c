//! The JSON representation of a [`Format`] in plans: a name, or an object with the name and
//! options.

use super::{AvroHeader, AvroOptions, Format, Registered, TimeUnit, WriterSchema};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::collections::BTreeMap;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum FormatRepr {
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
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
fn is_false(x: &bool) -> bool {
    !x
}

impl Serialize for Format {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        let repr = match self.clone() {
            Format::FramedJson { schema_id } => {
                let options = JsonOptions { framed: true, schema_id, connect: false };
                return s.serialize_newtype_variant("Format", 0, "json", &options);
            }
            Format::ConnectJson => {
                let options = JsonOptions { connect: true, ..JsonOptions::default() };
                return s.serialize_newtype_variant("Format", 0, "json", &options);
            }
            Format::Raw => FormatRepr::Raw,
            Format::Text => FormatRepr::Text,
            Format::Json => FormatRepr::Json,
            Format::Csv { delimiter } => FormatRepr::Csv { delimiter },
            Format::Int64 => FormatRepr::Int64,
            Format::Int32 => FormatRepr::Int32,
            Format::Double => FormatRepr::Double,
            Format::Avro { schema, framed, schema_id } => FormatRepr::Avro {
                schema,
                framed,
                schema_id,
                single_object: false,
                writers: Vec::new(),
            },
            Format::AvroWith(AvroOptions { schema, head, schema_id, writers }) => {
                let (framed, single_object) =
                    (head == AvroHeader::Confluent, head == AvroHeader::SingleObject);
                FormatRepr::Avro { schema, framed, schema_id, single_object, writers }
            }
            Format::Protobuf { descriptors, message } => {
                FormatRepr::Protobuf { descriptors, message, framed: false, schema_id: None }
            }
            Format::FramedProtobuf { descriptors, message, schema_id } => {
                FormatRepr::Protobuf { descriptors, message, framed: true, schema_id }
            }
            Format::Registered(r) => FormatRepr::Registered(r),
            Format::Debezium(of) => FormatRepr::Debezium(of),
            Format::TimeUnits { of, units } => FormatRepr::TimeUnits { of, units },
            Format::Inferred { of, has_outliers } => {
                let inner = if has_outliers { layer(layer(*of)) } else { layer(*of) };
                FormatRepr::TimeUnits { of: Box::new(inner), units: BTreeMap::new() }
            }
        };
        repr.serialize(s)
    }
}

/// Plans store [`Format::Inferred`] as two layers of `time_units` without units, or three if it has
/// outliers.
fn layer(of: Format) -> Format {
    Format::TimeUnits { of: Box::new(of), units: BTreeMap::new() }
}

/// What such a layer around a format means.
fn of_layer(inner: Format) -> Format {
    match inner {
        Format::Inferred { of, .. } => Format::Inferred { of, has_outliers: true },
        Format::TimeUnits { of, units } if units.is_empty() => {
            Format::Inferred { of, has_outliers: false }
        }
        other => layer(other),
    }
}

impl<'de> Deserialize<'de> for Format {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Format, D::Error> {
        let value = Value::deserialize(d)?;
        if let Some(options) = value.get("json") {
            let o = JsonOptions::deserialize(options).map_err(D::Error::custom)?;
            return match (o.framed, o.schema_id) {
                _ if o.connect && o.framed => {
                    Err(D::Error::custom("json can be framed or connect, but not both"))
                }
                (false, None) if o.connect => Ok(Format::ConnectJson),
                (true, schema_id) => Ok(Format::FramedJson { schema_id }),
                (false, None) => Ok(Format::Json),
                (false, Some(_)) => Err(D::Error::custom(unframed("json"))),
            };
        }

        Ok(match FormatRepr::deserialize(value).map_err(D::Error::custom)? {
            FormatRepr::Raw => Format::Raw,
            FormatRepr::Text => Format::Text,
            FormatRepr::Json => Format::Json,
            FormatRepr::Csv { delimiter } => Format::Csv { delimiter },
            FormatRepr::Int64 => Format::Int64,
            FormatRepr::Int32 => Format::Int32,
            FormatRepr::Double => Format::Double,
            FormatRepr::Avro { schema, framed, schema_id, single_object: false, writers }
                if writers.is_empty() =>
            {
                Format::Avro { schema, framed, schema_id }
            }
            FormatRepr::Avro { framed: true, single_object: true, .. } => {
                return Err(D::Error::custom("avro can be framed or single_object, but not both"));
            }
            FormatRepr::Avro { schema, framed, schema_id, single_object, writers } => {
                let head = match (framed, single_object) {
                    (true, _) => AvroHeader::Confluent,
                    (_, true) => AvroHeader::SingleObject,
                    _ => AvroHeader::None,
                };
                Format::AvroWith(AvroOptions { schema, head, schema_id, writers })
            }
            FormatRepr::Registered(r) => Format::Registered(r),
            FormatRepr::Debezium(of) => Format::Debezium(of),
            FormatRepr::TimeUnits { of, units } if units.is_empty() => of_layer(*of),
            FormatRepr::TimeUnits { of, units } => Format::TimeUnits { of, units },
            FormatRepr::Protobuf { descriptors, message, framed: true, schema_id } => {
                Format::FramedProtobuf { descriptors, message, schema_id }
            }
            FormatRepr::Protobuf { schema_id: Some(_), .. } => {
                return Err(D::Error::custom(unframed("protobuf")));
            }
            FormatRepr::Protobuf { descriptors, message, .. } => {
                Format::Protobuf { descriptors, message }
            }
        })
    }
}

fn unframed(format: &str) -> String {
    format!("{format} accepts a schema_id only if it is framed")
}
