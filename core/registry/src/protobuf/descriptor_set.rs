//! Builds the `FileDescriptorSet` that record decoders need. It includes the well-known data types
//! of Google and Confluent, which clients do not register.

use super::names::SymbolTable;
use super::{File, Proto, encode, read};
use crate::budget::Budget;
use crate::protobuf_wire::Writer;

/// Import names and texts.
const WELL_KNOWN_FILES: [(&str, &str); 13] = [
    (
        "google/protobuf/timestamp.proto",
        "package google.protobuf; message Timestamp { int64 seconds = 1; int32 nanos = 2; }",
    ),
    (
        "google/protobuf/duration.proto",
        "package google.protobuf; message Duration { int64 seconds = 1; int32 nanos = 2; }",
    ),
    (
        "google/protobuf/wrappers.proto",
        "package google.protobuf;
         message DoubleValue { double value = 1; } message FloatValue { float value = 1; }
         message Int64Value { int64 value = 1; } message UInt64Value { uint64 value = 1; }
         message Int32Value { int32 value = 1; } message UInt32Value { uint32 value = 1; }
         message BoolValue { bool value = 1; } message StringValue { string value = 1; }
         message BytesValue { bytes value = 1; }",
    ),
    (
        "google/protobuf/struct.proto",
        "package google.protobuf;
         message Struct { map<string, Value> fields = 1; }
         message Value { oneof kind { NullValue null_value = 1; double number_value = 2;
           string string_value = 3; bool bool_value = 4; Struct struct_value = 5;
           ListValue list_value = 6; } }
         enum NullValue { NULL_VALUE = 0; }
         message ListValue { repeated Value values = 1; }",
    ),
    (
        "google/protobuf/any.proto",
        "package google.protobuf; message Any { string type_url = 1; bytes value = 2; }",
    ),
    ("google/protobuf/empty.proto", "package google.protobuf; message Empty {}"),
    (
        "google/protobuf/field_mask.proto",
        "package google.protobuf; message FieldMask { repeated string paths = 1; }",
    ),
    ("google/type/decimal.proto", "package google.type; message Decimal { string value = 1; }"),
    (
        "google/type/money.proto",
        "package google.type;
         message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }",
    ),
    (
        "google/type/date.proto",
        "package google.type; message Date { int32 year = 1; int32 month = 2; int32 day = 3; }",
    ),
    (
        "google/type/timeofday.proto",
        "package google.type;
         message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3;
           int32 nanos = 4; }",
    ),
    (
        "google/type/latlng.proto",
        "package google.type; message LatLng { double latitude = 1; double longitude = 2; }",
    ),
    (
        "confluent/type/decimal.proto",
        "package confluent.type;
         message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }",
    ),
];

impl Proto {
    /// The file itself comes last.
    pub fn descriptor_set(&self, budget: &Budget) -> Result<Vec<u8>, String> {
        let here = |name: &String| self.imported.iter().any(|(n, _)| n == name);
        let files: Vec<&File> = self.imported.iter().map(|(_, f)| f).chain([&self.file]).collect();
        let mut wanted: Vec<&String> =
            files.iter().flat_map(|f| f.imports.iter().chain(&f.public_imports)).collect();
        wanted.sort_unstable();
        wanted.dedup();
        let mut out = Writer::default();
        for (name, text) in WELL_KNOWN_FILES {
            if wanted.iter().any(|w| *w == name && !here(w)) {
                let known = Proto {
                    file: read(&format!("syntax = \"proto3\"; {text}"), budget)?,
                    imported: Vec::new(),
                };
                out.bytes(1, &encode::file(&known.file, &SymbolTable::of(&known, budget))?);
            }
        }
        let names = SymbolTable::of(self, budget);
        for file in files {
            out.bytes(1, &encode::file(file, &names)?);
        }
        Ok(out.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protobuf_wire::RawMessage;

    #[test]
    fn every_well_known_file_parses() {
        let imports = WELL_KNOWN_FILES
            .iter()
            .map(|(n, _)| format!("import \"{n}\";"))
            .collect::<Vec<_>>()
            .join("\n");
        let text = format!(
            "syntax = \"proto3\"; {imports} import \"confluent/meta.proto\"; import \"own.proto\";
             message Order {{ google.protobuf.Timestamp at = 1; own.Item item = 2; }}"
        );
        let own = "syntax = \"proto3\"; package own; message Item { string name = 1; }";
        let set = crate::descriptor_set(&text, &[("own.proto".into(), own.into())]).expect("a set");
        let files: Vec<_> = RawMessage::of(&set).expect("a message").all(1).collect();
        assert_eq!(files.len(), WELL_KNOWN_FILES.len() + 2);
        let last = files.last().expect("files");
        assert!(last.windows(5).any(|w| w == b"Order"));
    }

    /// Within the packages of Google and Confluent every name was taken for one of the innermost
    /// scope, such as `Struct.FieldsEntry.Value`.
    #[test]
    fn names_resolve_inside_well_known_packages() {
        let text = r#"syntax = "proto3"; package confluent.shop;
            import "google/protobuf/struct.proto";
            message M { google.protobuf.Struct meta = 1; map<string, N> all = 2; } message N {}"#;
        let set = crate::descriptor_set(text, &[]).expect("a set");
        let set = String::from_utf8_lossy(&set);
        let mut named: Vec<&str> = set
            .split(|c: char| c != '.' && !c.is_ascii_alphabetic())
            .filter_map(|w| w.strip_prefix(".google.protobuf.").or(w.strip_prefix(".confluent.")))
            // The key of the field that follows may be a capital letter.
            .map(|w| w.trim_suffix('B'))
            .collect();
        named.sort_unstable();
        named.dedup();
        assert_eq!(
            named.join(" "),
            "ListValue NullValue Struct Struct.FieldsEntry Value shop.M.AllEntry shop.N"
        );
    }
}
