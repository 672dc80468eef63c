//! A columnar decoder and encoder for Avro's binary encoding.
//!
//! **Columns.** Each field is the column of the same name, and nested records use dotted names
//! (`address.city`). A union of null and T is T. Parentheses list other types that may be declared:
//!
//! | Avro | column |
//! |---|---|
//! | boolean | bool |
//! | int, long | int (float, timestamp: milliseconds) |
//! | timestamp-*, local-timestamp-*, date | timestamp (int: milliseconds, string: all digits) |
//! | float, double | float |
//! | decimal | decimal (float, string, bytes) |
//! | bytes, fixed | bytes (string, if UTF-8) |
//! | string, enum | string (bytes; json for a string that contains JSON) |
//! | array of T | list of T's column |
//! | record, map, other unions | json, with bytes in base64 (struct, map) |
//!
//! A schema that is not a record, such as a `"string"` key, maps to one column of any name. A null
//! in that column is a null payload.
//!
//! **Schema evolution.** `writers` lists the other schemas that records may have been written with,
//! and `resolve` applies Avro's schema resolution. A record identifies its schema by a registry id
//! (`AvroHeader::Confluent`) or a fingerprint (`AvroHeader::SingleObject`). With a registry,
//! `avro_schema::union` builds the reader schema.
//!
//! **Limits.** Lengths are checked against the remaining input. Arrays and maps may not declare
//! more elements than the payload has bytes, and nesting ends at `DEPTH_MAX`. Trailing bytes make a
//! record unreadable, since they indicate another writer schema.
//!
//! **Confluent's wire format.** If `schema_id` is set, a record with another id is unreadable.
//! Without it, any id is accepted and encoding is not possible. A plain `"bytes"` schema has no
//! length prefix.

mod binary;
mod blocks;
mod dates;
mod read;
mod resolve;
mod schema;
mod single_object;
mod typed;
mod write;

#[cfg(test)]
mod tests;

pub use blocks::{Block, Blocks};
pub(super) use read::AvroDecoder;
pub(super) use schema::Schema;
pub(super) use write::AvroEncoder;

use serde::{Deserialize, Serialize};
use wellhead_base::Error;
use wellhead_expr::types::Field;

/// The header that precedes each Avro record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum AvroHeader {
    #[default]
    None,
    /// Confluent's wire format.
    Confluent,
    SingleObject,
}

/// A schema that records were written with.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WriterSchema {
    /// The registry id by which framed records refer to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u32>,
    pub schema: String,
}

/// The full configuration of the Avro format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct AvroOptions {
    /// The reader schema, which is also used for encoding.
    pub schema: String,
    pub head: AvroHeader,
    /// The registry id of `schema`.
    pub schema_id: Option<u32>,
    /// Other schemas that records were written with.
    pub writers: Vec<WriterSchema>,
}

fn single_value_error(fields: &[Field]) -> Error {
    let names: Vec<&str> = fields.iter().map(|f| f.name.as_str()).collect();
    Error::invalid_arg(format!(
        "the Avro schema is not a record, so it maps to one column, not {}: {}",
        fields.len(),
        names.join(", ")
    ))
}

/// The maximum nesting depth of a value. Schemas may be recursive.
const DEPTH_MAX: u32 = 64;
