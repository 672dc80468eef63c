//! A columnar Protobuf decoder and encoder, driven by the output of `protoc --descriptor_set_out
//! --include_imports`.
//!
//! **Columns.** Each field is the column with its `.proto` name, and nested messages use dotted
//! names (`buyer.address.city`). Parentheses list other types that may be declared:
//!
//! | Protobuf | column |
//! |---|---|
//! | all integers | int (float, timestamp: milliseconds); above 2^63 - 1 the record is unreadable |
//! | float, double | float |
//! | bool | bool |
//! | string | string (bytes; json for a string that contains JSON; decimal) |
//! | bytes | bytes |
//! | enum | string: the value's name, or its number if unknown (int) |
//! | google.protobuf.Timestamp | timestamp |
//! | wrapper types, google.type.Decimal | `name.value` (`name` with the value's type) |
//! | recursive message | json |
//! | repeated T | list of T's column |
//! | repeated message, map | list of json, json (list of struct, map) |
//! | message | dotted names (struct, json) |
//!
//! **Absent fields.** A field with explicit presence (`optional`, `oneof`, messages, proto2) is
//! null. A plain proto3 field is zero and a repeated field is empty, unless the enclosing message
//! is absent. Decoding ignores proto2 defaults and `required`.
//!
//! **Decoding** follows the specification: any field order, last value wins, repeated messages
//! merge, packed or unpacked lists, a `oneof` field clears its siblings, and unknown fields are
//! skipped. A wrong wire type makes the record unreadable. In JSON output, 64-bit integers are
//! numbers and bytes are base64. Presence, packing and group encoding follow proto2, proto3 or the
//! editions features of the file, message and field.
//!
//! **Encoding** omits nulls, and zeros of fields with implicit presence, where a null therefore
//! reads back as zero. A required field cannot be null. A message whose columns are all null is
//! omitted. `from_json` encodes json columns.
//!
//! **Confluent's wire format** adds `message_indexes` after the header of `frame`.

mod descriptor;
mod from_json;
pub(super) mod message_indexes;
mod read;
mod versions;
mod write;

#[cfg(test)]
mod tests;

pub(super) use descriptor::DescriptorSet;
pub(super) use read::ProtobufDecoder;
pub(super) use versions::wrapped;
use wellhead_registry::protobuf_wire as wire;
pub(super) use write::ProtobufEncoder;

/// The maximum nesting depth of messages.
const DEPTH_MAX: u32 = 64;
