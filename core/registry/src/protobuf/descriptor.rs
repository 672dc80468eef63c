//! Decodes a `FileDescriptorProto`, which some clients send instead of `.proto` text. The option
//! tables are shared with `encode`.

use super::names::map_entry_types;
use super::token::Tokens;
use super::{
    Enum, EnumValue, Extend, Field, FieldType, File, Group, Label, Message, Method, NESTED_MAX,
    Oneof, ProtoOption, Service, Span, Value,
};
use crate::budget::Budget;
use crate::protobuf_wire::{Fields, Value as WireValue};
use std::collections::HashSet;

type Read<T> = Result<T, String>;

/// The type of an option's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OptionType {
    Bool,
    Text,
    /// An enum, with the names and numbers of its values.
    Of(&'static [(&'static str, i64)]),
}

/// Option names, field numbers and types, in the order of the canonical text.
pub type OptionTable = &'static [(&'static str, u32, OptionType)];

const OPTIMIZE: OptionType = OptionType::Of(&[("SPEED", 1), ("CODE_SIZE", 2), ("LITE_RUNTIME", 3)]);
pub const FILE_OPTIONS: OptionTable = &[
    ("java_package", 1, OptionType::Text),
    ("java_outer_classname", 8, OptionType::Text),
    ("java_multiple_files", 10, OptionType::Bool),
    ("java_generate_equals_and_hash", 20, OptionType::Bool),
    ("java_string_check_utf8", 27, OptionType::Bool),
    ("optimize_for", 9, OPTIMIZE),
    ("go_package", 11, OptionType::Text),
    ("cc_generic_services", 16, OptionType::Bool),
    ("java_generic_services", 17, OptionType::Bool),
    ("py_generic_services", 18, OptionType::Bool),
    ("deprecated", 23, OptionType::Bool),
    ("cc_enable_arenas", 31, OptionType::Bool),
    ("objc_class_prefix", 36, OptionType::Text),
    ("csharp_namespace", 37, OptionType::Text),
    ("swift_prefix", 39, OptionType::Text),
    ("php_class_prefix", 40, OptionType::Text),
    ("php_namespace", 41, OptionType::Text),
    ("php_metadata_namespace", 44, OptionType::Text),
    ("ruby_package", 45, OptionType::Text),
];
pub const MESSAGE_OPTIONS: OptionTable = &[
    ("no_standard_descriptor_accessor", 2, OptionType::Bool),
    ("deprecated", 3, OptionType::Bool),
    ("map_entry", 7, OptionType::Bool),
];
pub const FIELD_OPTIONS: OptionTable = &[
    ("ctype", 1, OptionType::Of(&[("STRING", 0), ("CORD", 1), ("STRING_PIECE", 2)])),
    ("packed", 2, OptionType::Bool),
    ("jstype", 6, OptionType::Of(&[("JS_NORMAL", 0), ("JS_STRING", 1), ("JS_NUMBER", 2)])),
    ("deprecated", 3, OptionType::Bool),
    ("debug_redact", 16, OptionType::Bool),
];
pub const ENUM_OPTIONS: OptionTable =
    &[("allow_alias", 2, OptionType::Bool), ("deprecated", 3, OptionType::Bool)];
pub const ENUM_VALUE_OPTIONS: OptionTable =
    &[("deprecated", 1, OptionType::Bool), ("debug_redact", 3, OptionType::Bool)];
pub const SERVICE_OPTIONS: OptionTable = &[("deprecated", 33, OptionType::Bool)];
const IDEMPOTENCY: OptionType =
    OptionType::Of(&[("IDEMPOTENCY_UNKNOWN", 0), ("NO_SIDE_EFFECTS", 1), ("IDEMPOTENT", 2)]);
pub const METHOD_OPTIONS: OptionTable =
    &[("deprecated", 33, OptionType::Bool), ("idempotency_level", 34, IDEMPOTENCY)];

/// The extension number of the `confluent.*_meta` options (doc, params and tags).
pub const META: u32 = 1088;

/// The scalar values of `FieldDescriptorProto.Type`.
pub const SCALAR_TYPE_NUMBERS: [(&str, i64); 15] = [
    ("double", 1),
    ("float", 2),
    ("int64", 3),
    ("uint64", 4),
    ("int32", 5),
    ("fixed64", 6),
    ("fixed32", 7),
    ("bool", 8),
    ("string", 9),
    ("bytes", 12),
    ("uint32", 13),
    ("sfixed32", 15),
    ("sfixed64", 16),
    ("sint32", 17),
    ("sint64", 18),
];

pub(super) fn fields(message: &[u8]) -> Read<Vec<(u32, WireValue<'_>)>> {
    let (mut fields, mut all) = (Fields::new(message), Vec::new());
    while let Some(field) = fields.next().map_err(|e| format!("malformed descriptor: {e}"))? {
        all.push(field);
    }
    Ok(all)
}
fn text(wire: WireValue<'_>) -> Read<String> {
    match wire {
        WireValue::Bytes(bytes) => String::from_utf8(bytes.to_vec())
            .map_err(|_| "the descriptor has a string that is not UTF-8".into()),
        _ => Err("the descriptor has a number where a string is expected".into()),
    }
}
fn inner(wire: WireValue<'_>) -> Read<&[u8]> {
    match wire {
        WireValue::Bytes(bytes) => Ok(bytes),
        _ => Err("the descriptor has a number where a message is expected".into()),
    }
}
fn number(wire: WireValue<'_>) -> i32 {
    if let WireValue::Varint(n) = wire { n as i32 } else { 0 }
}

pub fn read(bytes: &[u8], budget: &Budget) -> Read<File> {
    let mut file = File::default();
    let (mut imports, mut public, mut weak) = (Vec::new(), HashSet::new(), HashSet::new());
    let all = fields(bytes)?;
    // `syntax` is encoded after the fields that depend on it.
    let proto3 = all.iter().any(|(n, w)| *n == 12 && matches!(w, WireValue::Bytes(b"proto3")));
    for (field, wire) in all {
        match field {
            2 => file.package = Some(text(wire)?).filter(|p| !p.is_empty()),
            3 => imports.push(text(wire)?),
            4 => file.messages.push(message(inner(wire)?, proto3, 0, budget)?),
            5 => file.enums.push(enum_(inner(wire)?)?),
            6 => file.services.push(service(inner(wire)?)?),
            7 => extend(&mut file.extends, inner(wire)?, proto3, budget)?,
            8 => file.options = decode_options(inner(wire)?, FILE_OPTIONS, "confluent.file_meta")?,
            10 => drop(public.insert(number(wire) as usize)),
            11 => drop(weak.insert(number(wire) as usize)),
            12 => file.syntax = Some(text(wire)?).filter(|s| ["proto2", "proto3"].contains(&&**s)),
            14 => return Err("editions are not supported; use syntax = \"proto3\"".into()),
            _ => {}
        }
    }
    for (i, name) in imports.into_iter().enumerate() {
        if public.contains(&i) {
            file.public_imports.push(name);
        } else if !weak.contains(&i) {
            file.imports.push(name);
        }
    }
    if file.messages.is_empty()
        && file.enums.is_empty()
        && file.extends.is_empty()
        && file.services.is_empty()
        && file.public_imports.is_empty()
    {
        return Err("it declares nothing".into());
    }
    Ok(file)
}

fn message(bytes: &[u8], proto3: bool, depth: usize, budget: &Budget) -> Read<Message> {
    if depth == NESTED_MAX {
        return Err(format!("more than {NESTED_MAX} nested messages"));
    }
    let mut m = Message::default();
    for (field, wire) in fields(bytes)? {
        match field {
            1 => m.name = text(wire)?,
            // Decoded below, once the oneofs are known.
            2 => {}
            3 => m.messages.push(message(inner(wire)?, proto3, depth + 1, budget)?),
            4 => m.enums.push(enum_(inner(wire)?)?),
            5 => m.extensions.push((vec![span(inner(wire)?, 1)?], Vec::new())),
            6 => extend(&mut m.extends, inner(wire)?, proto3, budget)?,
            7 => {
                m.options =
                    decode_options(inner(wire)?, MESSAGE_OPTIONS, "confluent.message_meta")?;
            }
            8 => {
                let name = fields(inner(wire)?)?.into_iter().find(|(n, _)| *n == 1);
                m.oneofs.push(Oneof {
                    name: name.map_or(Ok(String::new()), |(_, w)| text(w))?,
                    ..Oneof::default()
                });
            }
            9 => m.reserved.push(vec![span(inner(wire)?, 1)?]),
            10 => m.reserved.push(vec![Span::Name(text(wire)?)]),
            _ => {}
        }
    }
    let mut groups = Vec::new();
    for (_, wire) in fields(bytes)?.into_iter().filter(|(n, _)| *n == 2) {
        let (one, oneof, _, group) = field(inner(wire)?, proto3)?;
        match oneof {
            Some(_) if group => return Err(unsupported_group(&one)),
            None if group => groups.push(one),
            Some(i) => m
                .oneofs
                .get_mut(i)
                .ok_or("a field of the descriptor refers to an undeclared oneof")?
                .fields
                .push(one),
            None => m.fields.push(one),
        }
    }
    budget.spend(bytes.len() * (1 + depth + groups.len()))?;
    for field in groups.iter().rev() {
        let group = group(field, &mut m.messages).ok_or_else(|| unsupported_group(field))?;
        m.groups.insert(0, group);
    }
    m.oneofs.retain(|o| !o.fields.is_empty());
    // Reserved numbers precede reserved names.
    m.reserved.sort_by_key(|r| matches!(r[..], [Span::Name(_)]));
    Ok(m)
}

/// Combines a group's field with its message, which must be the last one apart from map entries.
/// Records identify messages by index, so no other message may move.
fn group(field: &Field, messages: &mut Vec<Message>) -> Option<Group> {
    let m = messages.remove(messages.iter().rposition(|m| map_entry_types(m).is_none())?);
    let plain =
        m.oneofs.is_empty() && m.groups.is_empty() && m.messages.is_empty() && m.enums.is_empty();
    (plain && field.kind.text().rsplit('.').next() == Some(&m.name)).then_some(Group {
        label: field.label,
        name: m.name,
        number: field.number,
        fields: m.fields,
    })
}
fn unsupported_group(field: &Field) -> String {
    format!(
        "the group {} is not supported: a group must contain only fields, must not be in a \
         oneof or extend, and must follow its sibling messages",
        field.name
    )
}

/// `past` is 1 if the end is exclusive.
fn span(bytes: &[u8], past: i32) -> Read<Span> {
    let all = fields(bytes)?;
    let of = |n| all.iter().find(|(f, _)| *f == n).map_or(0, |(_, w)| number(*w));
    let (first, last) = (of(1), of(2).saturating_sub(past));
    Ok(if first == last { Span::One(first) } else { Span::Range(first, last) })
}

/// A field, the oneof that it is in, the message that it extends, and whether it is a group.
fn field(bytes: &[u8], proto3: bool) -> Read<(Field, Option<usize>, String, bool)> {
    let (mut f, mut label, mut kind, mut named) = (Field::default(), 0, 0, None);
    let (mut oneof, mut optional, mut extended) = (None, false, String::new());
    for (field, wire) in fields(bytes)? {
        match field {
            1 => f.name = text(wire)?,
            2 => extended = text(wire)?,
            3 => f.number = number(wire),
            4 => label = number(wire),
            5 => kind = i64::from(number(wire)),
            6 => named = Some(text(wire)?),
            7 => f.default = Some(text(wire)?).filter(|_| !proto3),
            8 => f.options = decode_options(inner(wire)?, FIELD_OPTIONS, "confluent.field_meta")?,
            9 => oneof = Some(number(wire) as usize),
            10 => f.json_name = Some(text(wire)?),
            17 => optional = number(wire) != 0,
            _ => {}
        }
    }
    let plain =
        || SCALAR_TYPE_NUMBERS.iter().find(|(_, n)| *n == kind).map(|(t, _)| (*t).to_owned());
    f.kind = FieldType::Of(named.or_else(plain).ok_or("a descriptor has a field without a type")?);
    // Only `bytes` defaults are escaped as in `.proto` text.
    if let Some(default) = f.default.as_mut().filter(|_| f.kind.text() == "bytes") {
        *default = Tokens::read(&format!("\"{default}\""))?.text()?;
    }
    let oneof = oneof.filter(|_| !optional);
    f.label = match label {
        3 => Some(Label::Repeated),
        _ if optional => Some(Label::Optional),
        _ if oneof.is_some() || proto3 => None,
        2 => Some(Label::Required),
        _ => Some(Label::Optional),
    };
    Ok((f, oneof, extended, kind == 10))
}

fn extend(all: &mut Vec<Extend>, bytes: &[u8], proto3: bool, budget: &Budget) -> Read<()> {
    budget.spend(all.len())?;
    let (field, _, name, group) = field(bytes, proto3)?;
    if group {
        return Err(unsupported_group(&field));
    }
    match all.iter_mut().find(|e| e.name == name) {
        Some(same) => same.fields.push(field),
        None => all.push(Extend { name, fields: vec![field] }),
    }
    Ok(())
}

fn enum_(bytes: &[u8]) -> Read<Enum> {
    let mut e = Enum::default();
    for (field, wire) in fields(bytes)? {
        match field {
            1 => e.name = text(wire)?,
            2 => {
                let mut constant = EnumValue::default();
                for (field, wire) in fields(inner(wire)?)? {
                    match field {
                        1 => constant.name = text(wire)?,
                        2 => constant.number = number(wire),
                        3 => {
                            constant.options = decode_options(
                                inner(wire)?,
                                ENUM_VALUE_OPTIONS,
                                "confluent.enum_value_meta",
                            )?;
                        }
                        _ => {}
                    }
                }
                e.constants.push(constant);
            }
            3 => e.options = decode_options(inner(wire)?, ENUM_OPTIONS, "confluent.enum_meta")?,
            4 => e.reserved.push(vec![span(inner(wire)?, 0)?]),
            5 => e.reserved.push(vec![Span::Name(text(wire)?)]),
            _ => {}
        }
    }
    Ok(e)
}

fn service(bytes: &[u8]) -> Read<Service> {
    let mut s = Service::default();
    for (field, wire) in fields(bytes)? {
        match field {
            1 => s.name = text(wire)?,
            2 => {
                let mut call = Method::default();
                for (field, wire) in fields(inner(wire)?)? {
                    match field {
                        1 => call.name = text(wire)?,
                        2 => call.types[0].1 = text(wire)?,
                        3 => call.types[1].1 = text(wire)?,
                        4 => call.options = decode_options(inner(wire)?, METHOD_OPTIONS, "")?,
                        5 => call.types[0].0 = number(wire) != 0,
                        6 => call.types[1].0 = number(wire) != 0,
                        _ => {}
                    }
                }
                s.methods.push(call);
            }
            3 => s.options = decode_options(inner(wire)?, SERVICE_OPTIONS, "")?,
            _ => {}
        }
    }
    Ok(s)
}

fn decode_options(bytes: &[u8], known: OptionTable, meta: &str) -> Read<Vec<ProtoOption>> {
    let all = fields(bytes)?;
    let mut out = Vec::new();
    for (name, number_, form) in known {
        let Some((_, wire)) = all.iter().rev().find(|(n, _)| n == number_) else { continue };
        let value = match form {
            OptionType::Text => Value::Text(text(*wire)?),
            OptionType::Bool => Value::Word((number(*wire) != 0).to_string()),
            OptionType::Of(words) => {
                let word = words.iter().find(|(_, n)| *n == i64::from(number(*wire)));
                Value::Word(word.map_or("", |(w, _)| w).to_owned())
            }
        };
        out.push(ProtoOption::builtin(name, value));
    }
    if let Some((_, wire)) = all.iter().find(|(n, _)| *n == META).filter(|_| !meta.is_empty()) {
        let notes = confluent_meta(inner(*wire)?)?;
        if !notes.is_empty() {
            out.push(ProtoOption { name: meta.to_owned(), custom: true, value: Value::Map(notes) });
        }
    }
    Ok(out)
}

fn confluent_meta(bytes: &[u8]) -> Read<Vec<(String, Value)>> {
    let (mut out, mut params, mut tags) = (Vec::new(), Vec::new(), Vec::new());
    for (field, wire) in fields(bytes)? {
        match field {
            1 => out.push(("doc".to_owned(), Value::Text(text(wire)?))),
            2 => {
                let (mut key, mut value) = (String::new(), String::new());
                for (field, wire) in fields(inner(wire)?)? {
                    *(if field == 1 { &mut key } else { &mut value }) = text(wire)?;
                }
                let backward = ["precision", "scale"].contains(&&*key);
                let mut pair = vec![
                    ("key".to_owned(), Value::Text(key)),
                    ("value".to_owned(), Value::Text(value)),
                ];
                if backward {
                    // Stored schemas have this order, so it cannot change.
                    pair.reverse();
                }
                params.push(Value::Map(pair));
            }
            3 => tags.push(Value::Text(text(wire)?)),
            _ => {}
        }
    }
    for (name, list) in [("params", params), ("tags", tags)] {
        if !list.is_empty() {
            out.push((name.to_owned(), Value::List(list)));
        }
    }
    Ok(out)
}
