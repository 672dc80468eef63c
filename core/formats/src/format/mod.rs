//! Record formats (serdes): decode payloads into Arrow columns, and encode columns as payloads.
//!
//! An unreadable payload gives a row of nulls and a reason. It never causes a panic or an
//! allocation out of proportion to its length. A null payload gives a row of nulls and is not an
//! error.
//!
//! Single-column formats (raw, text, int64, int32, double, non-record Avro) encode a null as a null
//! payload, like Kafka's serializers. Earlier releases wrote an empty payload, which is read as
//! null if it cannot be a value.

mod avro;
mod cloud_events;
mod connect;
mod csv;
mod debezium;
mod frame;
mod inferred;
mod input_check;
mod json;
mod logical;
mod null_key;
mod number;
mod protobuf;
mod raw;
mod registered;
mod rows;
mod serialize;
mod source;
mod source_schema;
mod text;
mod time_unit;

#[cfg(test)]
mod framed_tests;
#[cfg(test)]
mod nested_tests;
#[cfg(test)]
mod tests;

pub use avro::{AvroHeader, AvroOptions, Block as AvroBlock, Blocks as AvroBlocks, WriterSchema};
#[doc(hidden)]
pub use cloud_events::{CloudEventReader, CloudEvents};
#[doc(hidden)]
pub use inferred::outlier_decoder;
pub use input_check::InputCheck;
#[doc(hidden)]
pub use input_check::KeyCheck;
pub(crate) use logical::LOGICAL_PACKAGES;
#[doc(hidden)]
pub use null_key::{NULL_KEY, encode_null_key};
pub use registered::{JsonRenderer, Registered, read_json};
pub use source::SourceDecoder;
pub use source_schema::{FieldDefault, SourceSchema};
pub use time_unit::TimeUnit;
pub use wellhead_expr::decode::{Column, from_json};

use crate::registry::SchemaKind;
use arrow_array::{Array, ArrayRef};
use base64::Engine;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::{Error, Result};
#[doc(hidden)]
pub use wellhead_expr::decode::quoted;
use wellhead_expr::decode::{BASE64, not_utf8, to_base64};
use wellhead_expr::types::{Field, Type};

/// The serialization format of a record key or value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Format {
    /// The unchanged payload, as one bytes column.
    Raw,
    /// One column as UTF-8 text, such as `42` or `true`.
    Text,
    /// An object with a field for each column. Undeclared fields are skipped.
    Json,
    /// One line of delimited fields, in column order.
    Csv { delimiter: char },
    /// One integer of 8 bytes, big-endian (Kafka's LongSerializer).
    Int64,
    /// One integer of 4 bytes, big-endian (Kafka's IntegerSerializer).
    Int32,
    /// One double of 8 bytes, big-endian (Kafka's DoubleSerializer).
    Double,
    /// Binary Avro with this schema (JSON text). `framed` selects Confluent's wire format.
    Avro {
        schema: String,
        framed: bool,
        /// The schema's registry id. It is written in the header, and records with another id are
        /// rejected.
        schema_id: Option<u32>,
    },
    /// Avro with several writer schemas, or in single-object encoding.
    AvroWith(AvroOptions),
    /// A Protobuf message of a FileDescriptorSet.
    Protobuf { descriptors: Vec<u8>, message: String },
    /// The `schema` and `payload` envelope of Kafka Connect's `JsonConverter`.
    ConnectJson,
    /// JSON in Confluent's wire format. `schema_id` is as for [`Format::Avro`].
    FramedJson { schema_id: Option<u32> },
    /// Protobuf in Confluent's wire format. `schema_id` is as for [`Format::Avro`].
    FramedProtobuf { descriptors: Vec<u8>, message: String, schema_id: Option<u32> },
    /// Avro, JSON Schema or Protobuf, with schemas from a schema registry.
    Registered(Registered),
    /// Debezium's change events in another format: `Json` (with or without Connect's schemas), Avro
    /// or `Registered`. The columns are those of the captured table. It cannot be written.
    Debezium(Box<Format>),
    /// Another format whose numbers in these timestamp columns are not milliseconds.
    TimeUnits { of: Box<Format>, units: BTreeMap<String, TimeUnit> },
    /// `Json`, `Text` or `Raw` in a source whose schema was inferred, or stored with its topic.
    #[doc(hidden)]
    Inferred {
        of: Box<Format>,
        /// Some JSON values have another type than their column.
        has_outliers: bool,
    },
}

/// A decoded batch: one column per field, and the index and reason of each unreadable row.
/// Unreadable rows are null in every column.
#[derive(Debug, Default)]
pub struct Decoded {
    pub columns: Vec<ArrayRef>,
    pub bad: Vec<(usize, String)>,
    /// An error that fails the whole batch, because skipping the records would lose data. There are
    /// no columns in that case.
    pub stop: Option<Error>,
}

/// Decodes payloads into columns. One instance per source keeps its buffers and caches.
pub trait Decoder: Send {
    /// Decodes a batch. A null payload gives a row of nulls and is not an error.
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded;
    /// The rows of the last `decode` that delete their key although they have a payload, ascending.
    fn deleted(&self) -> &[usize] {
        &[]
    }
}

/// Encodes rows as payloads.
pub trait Encoder: Send {
    /// Appends each row's payload to `out` and its end offset to `ends`. The columns must match the
    /// encoder's fields.
    fn encode(
        &mut self,
        columns: &[ArrayRef],
        out: &mut Vec<u8>,
        ends: &mut Vec<usize>,
    ) -> Result<()>;
    /// Whether a null of the only column is a null payload.
    fn null_is_none(&self) -> bool {
        false
    }
}

impl Format {
    /// Creates a decoder for `fields`, which may be a subset of the record's. Fails if the format
    /// cannot supply them.
    pub fn decoder(&self, fields: &[Field]) -> Result<Box<dyn Decoder>> {
        self.decoder_with(fields, &Arc::default())
    }
    /// `members` apply to plain, framed and registered JSON.
    fn decoder_with(
        &self,
        fields: &[Field],
        members: &Arc<json::Members>,
    ) -> Result<Box<dyn Decoder>> {
        let json = || Box::new(json::JsonDecoder::new(fields).with_members(members));
        Ok(match self {
            Format::Raw => Box::new(raw::RawCodec::new(fields)?),
            Format::Text => Box::new(text::TextCodec::new(fields)?),
            Format::Json => json(),
            Format::Int64 => Box::new(number::NumberCodec::new(number::Width::Int64, fields)?),
            Format::Int32 => Box::new(number::NumberCodec::new(number::Width::Int32, fields)?),
            Format::Double => Box::new(number::NumberCodec::new(number::Width::Double, fields)?),
            Format::Csv { delimiter } => Box::new(csv::CsvCodec::new(*delimiter, fields)?),
            Format::Avro { schema, framed, schema_id } => Box::new(avro::AvroDecoder::new(
                &avro_options(schema, *framed, *schema_id),
                fields,
            )?),
            Format::AvroWith(options) => Box::new(avro::AvroDecoder::new(options, fields)?),
            Format::Protobuf { descriptors, message } => Box::new(protobuf::ProtobufDecoder::new(
                protobuf::DescriptorSet::parse(descriptors, message)?,
                fields,
            )?),
            Format::ConnectJson => {
                Box::new(connect::ConnectDecoder::new(fields, connect::Accept::WithSchema))
            }
            Format::FramedJson { schema_id } => Box::new(frame::FramedDecoder {
                inner: json(),
                schema_id: *schema_id,
                skip_indexes: None,
            }),
            Format::FramedProtobuf { descriptors, message, schema_id } => {
                let (set, own) = (
                    protobuf::DescriptorSet::parse(descriptors, message)?,
                    protobuf::DescriptorSet::parse(descriptors, message)?,
                );
                let inner = Box::new(protobuf::ProtobufDecoder::new(set, fields)?);
                Box::new(frame::FramedDecoder {
                    inner,
                    schema_id: *schema_id,
                    skip_indexes: Some(Box::new(move |bytes| own.skip_indexes(bytes))),
                })
            }
            Format::Registered(r) => {
                Box::new(registered::RegistryDecoder::new(r, fields, members.clone())?)
            }
            Format::Debezium(inner) => {
                Box::new(debezium::DebeziumDecoder::new(inner, fields, debezium::Mode::Changelog)?)
            }
            Format::Inferred { of, .. } => of.decoder_with(fields, members)?,
            Format::TimeUnits { of: inner, units } => {
                time_unit::decoder(inner, units, fields, |fields| {
                    inner.decoder_with(fields, members)
                })?
            }
        })
    }
    /// Creates an encoder for `fields`.
    pub fn encoder(&self, fields: &[Field]) -> Result<Box<dyn Encoder>> {
        let has_text = matches!(
            self,
            Format::Json | Format::Text | Format::Csv { .. } | Format::Inferred { .. }
        );
        if !has_text && let Some(field) = fields.iter().find(|f| f.ty.contains(&Type::Numeric)) {
            return Err(needs_scale(&field.name));
        }

        Ok(match self {
            Format::Raw => Box::new(raw::RawCodec::new(fields)?),
            Format::Text => Box::new(text::TextCodec::new(fields)?),
            Format::Json => Box::new(json::JsonEncoder::new(fields)),
            Format::Int64 => Box::new(number::NumberCodec::new(number::Width::Int64, fields)?),
            Format::Int32 => Box::new(number::NumberCodec::new(number::Width::Int32, fields)?),
            Format::Double => Box::new(number::NumberCodec::new(number::Width::Double, fields)?),
            Format::Csv { delimiter } => Box::new(csv::CsvCodec::new(*delimiter, fields)?),
            Format::Avro { schema, framed, schema_id } => Box::new(avro::AvroEncoder::new(
                &avro_options(schema, *framed, *schema_id),
                fields,
            )?),
            Format::AvroWith(options) => Box::new(avro::AvroEncoder::new(options, fields)?),
            Format::Protobuf { descriptors, message } => Box::new(protobuf::ProtobufEncoder::new(
                protobuf::DescriptorSet::parse(descriptors, message)?,
                fields,
            )?),
            Format::ConnectJson => Box::new(connect::writer(fields)),
            Format::FramedJson { schema_id } => Box::new(frame::FramedEncoder::new(
                "JSON",
                Box::new(json::JsonEncoder::new(fields)),
                *schema_id,
                &[],
            )?),
            Format::FramedProtobuf { descriptors, message, schema_id } => {
                let set = protobuf::DescriptorSet::parse(descriptors, message)?;
                let message_indexes = set.encode_indexes();
                Box::new(frame::FramedEncoder::new(
                    "Protobuf",
                    Box::new(protobuf::ProtobufEncoder::new(set, fields)?),
                    *schema_id,
                    &message_indexes,
                )?)
            }
            Format::Registered(r) => Box::new(registered::RegistryEncoder::new(r, fields)?),
            Format::Debezium(_) => {
                return Err(Error::invalid_arg(
                    "Debezium's format is read-only: write json, connect_json or avro",
                ));
            }
            Format::TimeUnits { of, units } => time_unit::encoder(of, units, fields)?,
            Format::Inferred { of, .. } => of.encoder(fields)?,
        })
    }
    /// Declares the unit of the numbers in a timestamp column.
    pub fn with_time_unit(self, column: &str, unit: TimeUnit) -> Format {
        let (of, mut units) = match self {
            Format::TimeUnits { of, units } => (of, units),
            other => (Box::new(other), BTreeMap::new()),
        };
        units.insert(column.to_owned(), unit);
        Format::TimeUnits { of, units }
    }
    /// What a column reads of a record. State that was built from another origin is stale.
    #[doc(hidden)]
    pub fn origin(&self, column: &str) -> String {
        match self {
            Format::Debezium(_) => debezium::path("after", column),
            Format::TimeUnits { of, units } => match units.get(column) {
                None | Some(TimeUnit::Milliseconds) => of.origin(column),
                Some(unit) => format!("{} in {unit:?}", of.origin(column)),
            },
            _ => column.to_owned(),
        }
    }
    #[doc(hidden)]
    pub fn is_debezium(&self) -> bool {
        matches!(self.without_time_units(), Format::Debezium(_))
    }
    pub(crate) fn without_time_units(&self) -> &Format {
        match self {
            Format::TimeUnits { of, .. } => of.without_time_units(),
            other => other.declared(),
        }
    }
    /// Whether the payloads are JSON, possibly behind a schema id.
    pub(crate) fn is_json(&self) -> bool {
        match self {
            Format::Json | Format::ConnectJson | Format::FramedJson { .. } => true,
            Format::Registered(r) => r.kind == Some(SchemaKind::Json),
            Format::Debezium(of) | Format::TimeUnits { of, .. } | Format::Inferred { of, .. } => {
                of.is_json()
            }
            _ => false,
        }
    }
    fn is_text(&self) -> bool {
        match self {
            Format::Inferred { of, .. } => of.is_text(),
            other => *other == Format::Text,
        }
    }
    fn avro_schema(&self) -> Result<Option<avro::Schema>> {
        match self {
            Format::Avro { schema, .. } | Format::AvroWith(AvroOptions { schema, .. }) => {
                avro::Schema::parse(schema).map(Some)
            }
            Format::Registered(r) if r.kind() == SchemaKind::Avro && !r.schemas.is_empty() => {
                avro::Schema::parse(&r.union()?).map(Some)
            }
            _ => Ok(None),
        }
    }
    /// Prepares the format for a source by fetching its registry schemas. The subject must exist
    /// unless the columns are `declared`.
    pub fn for_source(self, declared: bool) -> Result<Format> {
        match self {
            Format::Registered(r) if r.schemas.is_empty() => {
                let subject = r.subject.clone();
                let found = Format::Registered(r.load_schemas(declared)?);
                if !declared && let Ok(Some(schema)) = found.avro_schema() {
                    for Field { name, ty } in schema.unconverted() {
                        tracing::warn!(
                            "{subject}: column \"{name}\" holds the raw value of a logical type; \
                             declare it as {ty} to convert it"
                        );
                    }
                }
                Ok(found)
            }
            Format::Debezium(of) => Ok(Format::Debezium(match *of {
                Format::Registered(r) if r.schemas.is_empty() => {
                    Box::new(Format::Registered(r.load_schemas(declared)?))
                }
                _ => of,
            })),
            Format::TimeUnits { of, units } => {
                Ok(Format::TimeUnits { of: Box::new(of.for_source(declared)?), units })
            }
            other => Ok(other),
        }
    }
    /// Prepares the format for a sink. A Protobuf schema must already be registered; other schemas
    /// are generated from the columns.
    pub fn for_sink(self) -> Result<Format> {
        match self {
            Format::Registered(r)
                if r.kind == Some(SchemaKind::Protobuf) && r.schemas.is_empty() =>
            {
                r.fetch_schemas().map(Format::Registered)
            }
            other => Ok(other),
        }
    }
    /// Infers the columns: one called `name` for single-column formats, or those of the schema.
    /// Returns `None` if columns must be declared, as for JSON and CSV. Fails if the schema is
    /// invalid.
    pub fn fields(&self, name: &str) -> Result<Option<Vec<Field>>> {
        Ok(match self {
            Format::Raw => Some(vec![Field::new(name, Type::Bytes)]),
            Format::Text => Some(vec![Field::new(name, Type::String)]),
            Format::Int64 | Format::Int32 => Some(vec![Field::new(name, Type::Int)]),
            Format::Double => Some(vec![Field::new(name, Type::Float)]),
            Format::Json | Format::ConnectJson | Format::FramedJson { .. } | Format::Csv { .. } => {
                None
            }
            Format::Avro { schema, .. } | Format::AvroWith(AvroOptions { schema, .. }) => {
                Some(avro::Schema::parse(schema)?.fields(name)?)
            }
            Format::Protobuf { descriptors, message }
            | Format::FramedProtobuf { descriptors, message, .. } => {
                Some(protobuf::DescriptorSet::parse(descriptors, message)?.fields()?)
            }
            Format::Registered(r) => r.fields(name)?,
            Format::Debezium(of) => of.avro_schema()?.and_then(|s| s.typed_fields(Some("after"))),
            Format::TimeUnits { of, .. } | Format::Inferred { of, .. } => of.fields(name)?,
        })
    }
}

fn avro_options(schema: &str, framed: bool, schema_id: Option<u32>) -> AvroOptions {
    let head = if framed { AvroHeader::Confluent } else { AvroHeader::None };
    AvroOptions { schema: schema.to_owned(), head, schema_id, writers: Vec::new() }
}

/// Checks that there is at most one field and that its type is supported.
fn check_single_field(format: &str, fields: &[Field], types: &[Type]) -> Result<()> {
    let Some(f) = fields.first() else { return Ok(()) };
    if fields.len() > 1 {
        let names: Vec<&str> = fields.iter().map(|f| f.name.as_str()).collect();
        return Err(Error::invalid_arg(format!(
            "the format {format} holds one column, not {}: {}",
            fields.len(),
            names.join(", ")
        )));
    }
    if !types.contains(&f.ty) {
        let known: Vec<String> = types.iter().map(Type::to_string).collect();
        return Err(Error::invalid_arg(format!(
            "the format {format} holds {}, and column \"{}\" is {}",
            known.join(" or "),
            f.name,
            f.ty
        )));
    }
    Ok(())
}

/// Validates and returns the input of a single-column encoder.
fn single_column<'a>(fields: &[Field], columns: &'a [ArrayRef]) -> Result<&'a ArrayRef> {
    check_columns(fields, columns)?;
    columns.first().ok_or_else(|| Error::invalid_arg("a single-column encoder received no column"))
}

/// Checks that the columns match an encoder's fields, and returns the row count.
fn check_columns(fields: &[Field], columns: &[ArrayRef]) -> Result<usize> {
    if fields.len() != columns.len() {
        return Err(Error::invalid_arg(format!(
            "the encoder received {} columns, expected {}",
            columns.len(),
            fields.len()
        )));
    }
    for (f, c) in fields.iter().zip(columns) {
        if !c.data_type().equals_datatype(&f.ty.arrow()) {
            return Err(Error::invalid_arg(format!(
                "column \"{}\" is {}, but the encoder writes {}",
                f.name,
                c.data_type(),
                f.ty
            )));
        }
    }
    let rows = columns.first().map_or(0, |c| c.len());
    if columns.iter().any(|c| c.len() != rows) {
        return Err(Error::invalid_arg("the columns of an encoder differ in length"));
    }
    Ok(rows)
}

fn needs_scale(column: &str) -> Error {
    Error::invalid_arg(format!(
        "this format needs a scale for the numeric column \"{column}\": cast it to a type such as \
         numeric(20, 4)"
    ))
}

/// The numbers of a column of integers or timestamps.
fn integers(column: &ArrayRef) -> &[i64] {
    wellhead_expr::types::integers::values(column)
}

/// How many units of a timestamp's number make a millisecond.
fn units_per_ms(ty: &Type) -> i64 {
    if matches!(ty, Type::Micros { .. }) { 1000 } else { 1 }
}

/// Checks that `text` is exactly one JSON value.
#[doc(hidden)]
pub fn check_json(text: &str) -> Result<(), String> {
    json::check(text.as_bytes())
}
#[doc(hidden)]
pub use json::{is_same_member, write_text as write_json_text, write_value as write_json};

/// Removes the UTF-8 byte-order mark that Windows programs write.
pub(crate) fn strip_bom(text: &[u8]) -> &[u8] {
    text.trim_prefix(b"\xef\xbb\xbf")
}

/// Decodes base64, ignoring whitespace.
#[doc(hidden)]
pub fn from_base64(text: &str) -> Result<Vec<u8>, String> {
    let joined: String = text.split_whitespace().collect();
    BASE64.decode(joined).map_err(|e| format!("not base64: {e}"))
}

fn write_base64(bytes: &[u8], out: &mut Vec<u8>) {
    let at = out.len();
    out.resize(at + bytes.len().div_ceil(3) * 4, 0);
    let n = BASE64
        .encode_slice(bytes, &mut out[at..])
        .expect("base64 takes four letters for three bytes");
    debug_assert_eq!(at + n, out.len());
}

const EXCERPT_CHARS: usize = 100;

pub(crate) fn excerpt(json: &[u8]) -> String {
    String::from_utf8_lossy(json).chars().filter(|c| !c.is_control()).take(EXCERPT_CHARS).collect()
}
