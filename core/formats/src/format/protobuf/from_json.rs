//! Encodes json columns as messages, repeated messages or maps. This is the inverse of the
//! decoder's JSON output.
//!
//! Fields match by name, and a null or missing one is absent. Enums are names or numbers, bytes are
//! base64, timestamps are milliseconds or ISO 8601, and maps are objects. Unknown fields are
//! errors.

use super::descriptor::{DescriptorSet, FieldDef, Kind};
use super::wire::{put_tag, put_varint};
use super::write::{insert_length, integer, timestamp};
use crate::format::BASE64;
use base64::Engine;
use serde_json::Value;
use wellhead_expr::calendar;

impl DescriptorSet {
    /// Appends a field with its tags.
    pub(super) fn field_from_json(
        &self,
        f: &FieldDef,
        v: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        match v {
            Value::Null if f.required => Err("a required field is null".to_owned()),
            Value::Null => Ok(()),
            Value::Object(entries) if self.is_map(f) => {
                let entry = &self.messages[f.kind.message().expect("a map's kind is its entry")];
                let (Some(key), Some(value)) = (entry.field(1), entry.field(2)) else {
                    return Err("a map without key and value".to_owned());
                };

                for (name, v) in entries {
                    if v.is_null() {
                        return Err(format!("a Protobuf map cannot hold a null (key \"{name}\")"));
                    }
                    // JSON names are strings, even for numeric keys.
                    let k = if key.kind == Kind::String {
                        Value::from(name.as_str())
                    } else {
                        serde_json::from_str(name).unwrap_or_default()
                    };

                    put_tag(f.number, 2, out);
                    let start = out.len();
                    for (f, v) in [(key, &k), (value, v)] {
                        put_tag(f.number, f.kind.wire_type(), out);
                        self.value_from_json(f, v, out).map_err(|e| format!("\"{name}\": {e}"))?;
                    }
                    insert_length(start, out);
                }
                Ok(())
            }

            Value::Array(items) if f.repeated && !self.is_map(f) => {
                if items.iter().any(Value::is_null) {
                    return Err("a repeated Protobuf field cannot hold a null".to_owned());
                }
                if !f.packed {
                    for v in items {
                        put_tag(f.number, f.kind.wire_type(), out);
                        self.value_from_json(f, v, out)?;
                    }
                } else if !items.is_empty() {
                    put_tag(f.number, 2, out);
                    let start = out.len();
                    items.iter().try_for_each(|v| self.value_from_json(f, v, out))?;
                    insert_length(start, out);
                }
                Ok(())
            }

            _ if f.repeated => Err(format!(
                "found {v}, expected {}",
                if self.is_map(f) { "a map" } else { "a list" }
            )),
            v => {
                let start = out.len();
                put_tag(f.number, f.kind.wire_type(), out);
                let value = out.len();
                self.value_from_json(f, v, out)?;
                if !f.presence && out[value..].iter().all(|b| *b == 0) {
                    out.truncate(start);
                }
                Ok(())
            }
        }
    }

    /// Appends a value after its tag, including the end tag of a group.
    pub(super) fn value_from_json(
        &self,
        f: &FieldDef,
        v: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let wrong = || format!("{v} does not fit the field");
        match (f.kind, v) {
            (Kind::Double, Value::Number(n)) => {
                out.extend_from_slice(&n.as_f64().ok_or_else(wrong)?.to_le_bytes());
            }
            (Kind::Float, Value::Number(n)) => {
                out.extend_from_slice(&(n.as_f64().ok_or_else(wrong)? as f32).to_le_bytes());
            }
            (Kind::Bool, Value::Bool(b)) => out.push(u8::from(*b)),
            (Kind::String, Value::String(s)) => {
                put_varint(s.len() as u64, out);
                out.extend_from_slice(s.as_bytes());
            }
            (Kind::Bytes, Value::String(s)) => {
                let bytes = BASE64.decode(s).map_err(|e| format!("not base64: {e}"))?;
                put_varint(bytes.len() as u64, out);
                out.extend_from_slice(&bytes);
            }
            (Kind::Enum(e), Value::String(name)) => {
                let number = self.enums[e]
                    .iter()
                    .find(|(_, n)| n == name)
                    .map(|(n, _)| *n)
                    .or_else(|| name.parse().ok());
                put_varint(i64::from(number.ok_or_else(wrong)?) as u64, out);
            }

            (Kind::Message(_) | Kind::Group(_), _) if self.is_timestamp(f.kind) => {
                let ms = v.as_i64().or_else(|| calendar::parse(v.as_str()?)).ok_or_else(wrong)?;
                Self::delimited(f, out, |out| {
                    timestamp(ms, 1, out);
                    Ok(())
                })?;
            }
            (Kind::Message(m) | Kind::Group(m), Value::Object(members)) => {
                let fields = &self.messages[m].fields;
                if let Some(other) = members.keys().find(|k| !fields.iter().any(|f| f.name == **k))
                {
                    return Err(format!("{} has no field \"{other}\"", self.messages[m].name));
                }
                Self::delimited(f, out, |out| {
                    for f in fields {
                        let v = members.get(&f.name).unwrap_or(&Value::Null);
                        self.field_from_json(f, v, out)
                            .map_err(|e| format!("\"{}\": {e}", f.name))?;
                    }
                    Ok(())
                })?;
            }

            (
                Kind::Double
                | Kind::Float
                | Kind::Bool
                | Kind::String
                | Kind::Bytes
                | Kind::Message(_)
                | Kind::Group(_),
                _,
            ) => return Err(wrong()),
            (kind, v) => integer(kind, v.as_i64().ok_or_else(wrong)?, out).ok_or_else(wrong)?,
        }
        Ok(())
    }
    /// Writes a message with its length prefix, or a group with its end tag.
    pub(super) fn delimited(
        f: &FieldDef,
        out: &mut Vec<u8>,
        write: impl FnOnce(&mut Vec<u8>) -> Result<(), String>,
    ) -> Result<(), String> {
        let start = out.len();
        write(out)?;
        if let Kind::Group(_) = f.kind {
            put_tag(f.number, 4, out);
        } else {
            insert_length(start, out);
        }
        Ok(())
    }
}
