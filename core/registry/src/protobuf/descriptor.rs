//! Decodes a `FileDescriptorProto`, which some clients send instead of `.proto` text. The option
//! tables are shared with `encode`.

use super::names::map_entry_types;
use super::token::Tokens;
use super::{
    Enum, EnumValue, Extend, Field, FieldType, File, Group, Label, Message, Method, NESTED_MAX,
    Oneof, ProtoOption, Service, Span, Value,
};
use crate::budget::Budget;
use crate::protobuf_wire::RawMessage;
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

/// An `int32` field, which is 0 if it is absent.
fn int(raw: &RawMessage<'_>, number: u32) -> i32 {
    raw.number(number).unwrap_or(0) as i32
}

pub fn read(bytes: &[u8], budget: &Budget) -> Read<File> {
    let raw = RawMessage::of(bytes).map_err(|e| format!("malformed descriptor: {e}"))?;
    if raw.number(14).is_some() {
        return Err("editions are not supported; use syntax = \"proto3\"".into());
    }
    let syntax = raw.optional_text(12)?.filter(|s| ["proto2", "proto3"].contains(&&**s));
    let proto3 = syntax.as_deref() == Some("proto3");
    let mut file = File {
        syntax,
        package: raw.optional_text(2)?.filter(|p| !p.is_empty()),
        messages: raw.all(4).map(|m| message(m, proto3, 0, budget)).collect::<Read<_>>()?,
        enums: raw.messages(5).map(|e| enum_(&e?)).collect::<Read<_>>()?,
        services: raw.messages(6).map(|s| service(&s?)).collect::<Read<_>>()?,
        extends: extends(&raw, 7, proto3, budget)?,
        options: decode_options(&raw.message(8)?, FILE_OPTIONS, "confluent.file_meta")?,
        ..File::default()
    };
    let [public, weak] = [10, 11].map(|number| raw.numbers(number).collect::<HashSet<_>>());
    for (i, name) in (0..).zip(raw.texts(3)) {
        if public.contains(&i) {
            file.public_imports.push(name?);
        } else if !weak.contains(&i) {
            file.imports.push(name?);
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

    let raw = RawMessage::of(bytes)?;
    let oneof = |raw: Read<RawMessage<'_>>| Ok(Oneof { name: raw?.text(1)?, ..Oneof::default() });
    let extension = |range: Read<RawMessage<'_>>| Ok((vec![span(&range?, 1)], Vec::new()));
    let mut m = Message {
        name: raw.text(1)?,
        messages: raw.all(3).map(|m| message(m, proto3, depth + 1, budget)).collect::<Read<_>>()?,
        enums: raw.messages(4).map(|e| enum_(&e?)).collect::<Read<_>>()?,
        extensions: raw.messages(5).map(extension).collect::<Read<_>>()?,
        extends: extends(&raw, 6, proto3, budget)?,
        options: decode_options(&raw.message(7)?, MESSAGE_OPTIONS, "confluent.message_meta")?,
        oneofs: raw.messages(8).map(oneof).collect::<Read<_>>()?,
        reserved: reserved(&raw, (9, 10), 1)?,
        ..Message::default()
    };

    let mut groups = Vec::new();
    for declared in raw.messages(2) {
        let (one, oneof, group) = field(&declared?, proto3)?;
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
fn span(range: &RawMessage<'_>, past: i32) -> Span {
    let (first, last) = (int(range, 1), int(range, 2).saturating_sub(past));
    if first == last { Span::One(first) } else { Span::Range(first, last) }
}

/// `ranges` and `names` are field numbers.
fn reserved(raw: &RawMessage<'_>, (ranges, names): (u32, u32), past: i32) -> Read<Vec<Vec<Span>>> {
    let ranges = raw.messages(ranges).map(|range| Ok(vec![span(&range?, past)]));
    ranges.chain(raw.texts(names).map(|name| Ok(vec![Span::Name(name?)]))).collect()
}

/// A field, the oneof that it is in, and whether it is a group.
fn field(raw: &RawMessage<'_>, proto3: bool) -> Read<(Field, Option<usize>, bool)> {
    let mut f = Field {
        name: raw.text(1)?,
        number: int(raw, 3),
        default: raw.optional_text(7)?.filter(|_| !proto3),
        options: decode_options(&raw.message(8)?, FIELD_OPTIONS, "confluent.field_meta")?,
        json_name: raw.optional_text(10)?,
        ..Field::default()
    };
    let (kind, named, optional) =
        (i64::from(int(raw, 5)), raw.optional_text(6)?, int(raw, 17) != 0);
    let plain =
        || SCALAR_TYPE_NUMBERS.iter().find(|(_, n)| *n == kind).map(|(t, _)| (*t).to_owned());
    f.kind = FieldType::Of(named.or_else(plain).ok_or("a descriptor has a field without a type")?);
    // Only `bytes` defaults are escaped as in `.proto` text.
    if let Some(default) = f.default.as_mut().filter(|_| f.kind.text() == "bytes") {
        *default = Tokens::read(&format!("\"{default}\""))?.text()?;
    }
    let oneof = raw.number(9).map(|i| i as usize).filter(|_| !optional);
    f.label = match int(raw, 4) {
        3 => Some(Label::Repeated),
        _ if optional => Some(Label::Optional),
        _ if oneof.is_some() || proto3 => None,
        2 => Some(Label::Required),
        _ => Some(Label::Optional),
    };
    Ok((f, oneof, kind == 10))
}

/// Groups the extension fields by the message that they extend.
fn extends(raw: &RawMessage<'_>, number: u32, proto3: bool, budget: &Budget) -> Read<Vec<Extend>> {
    let mut all: Vec<Extend> = Vec::new();
    for declared in raw.messages(number) {
        budget.spend(all.len())?;
        let declared = declared?;
        let (name, (field, _, group)) = (declared.text(2)?, field(&declared, proto3)?);
        if group {
            return Err(unsupported_group(&field));
        }
        match all.iter_mut().find(|e| e.name == name) {
            Some(same) => same.fields.push(field),
            None => all.push(Extend { name, fields: vec![field] }),
        }
    }
    Ok(all)
}

fn enum_(raw: &RawMessage<'_>) -> Read<Enum> {
    let constant = |raw: RawMessage<'_>| {
        let meta = "confluent.enum_value_meta";
        let options = decode_options(&raw.message(3)?, ENUM_VALUE_OPTIONS, meta)?;
        Ok(EnumValue { name: raw.text(1)?, number: int(&raw, 2), options })
    };
    Ok(Enum {
        name: raw.text(1)?,
        constants: raw.messages(2).map(|raw| constant(raw?)).collect::<Read<_>>()?,
        options: decode_options(&raw.message(3)?, ENUM_OPTIONS, "confluent.enum_meta")?,
        reserved: reserved(raw, (4, 5), 0)?,
    })
}

fn service(raw: &RawMessage<'_>) -> Read<Service> {
    let method = |raw: RawMessage<'_>| {
        Ok(Method {
            name: raw.text(1)?,
            types: [(int(&raw, 5) != 0, raw.text(2)?), (int(&raw, 6) != 0, raw.text(3)?)],
            options: decode_options(&raw.message(4)?, METHOD_OPTIONS, "")?,
        })
    };
    Ok(Service {
        name: raw.text(1)?,
        methods: raw.messages(2).map(|raw| method(raw?)).collect::<Read<_>>()?,
        options: decode_options(&raw.message(3)?, SERVICE_OPTIONS, "")?,
    })
}

fn decode_options(raw: &RawMessage<'_>, known: OptionTable, meta: &str) -> Read<Vec<ProtoOption>> {
    let mut out = Vec::new();
    for (name, number, form) in known {
        let value = match form {
            OptionType::Text => raw.optional_text(*number)?.map(Value::Text),
            OptionType::Bool => raw.number(*number).map(|n| Value::Word((n != 0).to_string())),
            OptionType::Of(words) => raw.number(*number).map(|found| {
                let word = words.iter().find(|(_, n)| *n == found as i64);
                Value::Word(word.map_or("", |(w, _)| w).to_owned())
            }),
        };
        out.extend(value.map(|value| ProtoOption::builtin(name, value)));
    }
    let notes = if meta.is_empty() { Vec::new() } else { confluent_meta(&raw.message(META)?)? };
    if !notes.is_empty() {
        out.push(ProtoOption { name: meta.to_owned(), custom: true, value: Value::Map(notes) });
    }
    Ok(out)
}

fn confluent_meta(raw: &RawMessage<'_>) -> Read<Vec<(String, Value)>> {
    let param = |entry: RawMessage<'_>| {
        let key = entry.text(1)?;
        let backward = ["precision", "scale"].contains(&&*key);
        let mut pair = vec![
            ("key".to_owned(), Value::Text(key)),
            ("value".to_owned(), Value::Text(entry.text(2)?)),
        ];
        if backward {
            // Stored schemas have this order, so it cannot change.
            pair.reverse();
        }
        Ok(Value::Map(pair))
    };
    let params: Vec<_> = raw.messages(2).map(|entry| param(entry?)).collect::<Read<_>>()?;
    let tags: Vec<_> = raw.texts(3).map(|tag| tag.map(Value::Text)).collect::<Read<_>>()?;
    let doc = raw.optional_text(1)?.map(|doc| ("doc".to_owned(), Value::Text(doc)));
    let lists = [("params", params), ("tags", tags)].into_iter().filter(|(_, l)| !l.is_empty());
    Ok(doc.into_iter().chain(lists.map(|(name, l)| (name.to_owned(), Value::List(l)))).collect())
}
