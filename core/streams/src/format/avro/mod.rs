//! Avro's binary encoding of one record, straight to columns and back.
//!
//! **Columns.** A field of the schema is the column of its name; a record within the record is
//! reached by a dotted name ("address.city"). `null`-or-T is T. Avro's types are columns thus, and
//! a column may be declared as one of the types in brackets too:
//!
//! | Avro | column |
//! |---|---|
//! | boolean | bool |
//! | int, long | int (float, timestamp: milliseconds) |
//! | timestamp-millis, -micros, -nanos, also local-; date | timestamp, what is finer dropped (int: milliseconds, string: all digits) |
//! | float, double | float |
//! | bytes, fixed (and decimals in them) | bytes (string, where it is UTF-8) |
//! | string, enum | string (bytes; json for a string that holds JSON) |
//! | array of T | list of T's column |
//! | record, map, any other union, an array of those | json, with bytes in base64 (struct, map) |
//!
//! What is no record (`"string"`, `"long"`: keys of Java's producers) is one column of any name,
//! and a null there no payload.
//!
//! **Schemas.** Records are read under the schema that they were written under. Where that is
//! another than the one given, as topics have it whose schema went on, `writers` has those, and
//! `resolve` makes one of the other by the specification: fields by name or alias, defaults, wider
//! numbers, symbols. In `AvroHead::Confluent` (framed) a record names its schema by a registry's
//! id; in `AvroHead::SingleObject`, Avro's own, by a fingerprint. Of a topic whose schemas a
//! registry has, `avro_text::union` makes the schema that is read.
//!
//! **Limits.** A length is checked against what remains; an array or map may not claim more
//! elements than the payload has bytes; recursion ends at `DEPTH_MAX`. Bytes after the record make
//! the row bad: they say that another schema wrote it.
//!
//! **Framed.** Confluent's wire format: a zero byte, the schema's id in four bytes, the record.
//! When `schema_id` is given, another id is a bad row; without it, any id is read and nothing can
//! be written. Nothing but `"bytes"` stands there without its length.

mod binary;
mod blocks;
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

use crate::types::Field;
use serde::{Deserialize, Serialize};
use wellhead_base::Error;

/// What stands before each record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum AvroHead {
    #[default]
    None,
    /// Confluent's wire format.
    Confluent,
    SingleObject,
}

/// A schema under which records were written.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WriterSchema {
    /// Its id in a registry, by which framed records name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u32>,
    pub schema: String,
}

/// All that can be said of Avro's records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct AvroOptions {
    /// Records are read as this, and written under it.
    pub schema: String,
    pub head: AvroHead,
    /// The schema's own id in a registry.
    pub schema_id: Option<u32>,
    /// Other schemas that records were written under.
    pub writers: Vec<WriterSchema>,
}

fn single_value_error(fields: &[Field]) -> Error {
    let names: Vec<&str> = fields.iter().map(|f| f.name.as_str()).collect();
    Error::invalid_arg(format!(
        "the Avro schema is no record but one value, for one column and not {}: {}",
        fields.len(),
        names.join(", ")
    ))
}

/// Values within each other, beyond which a row is bad: schemas may be recursive.
const DEPTH_MAX: u32 = 64;
