//! Encodes a `FileDescriptorProto` for clients without a `.proto` parser. Custom options other than
//! `confluent.*_meta` are omitted, because their wire types are declared elsewhere.

use super::descriptor::{
    ENUM_OPTIONS, ENUM_VALUE_OPTIONS, FIELD_OPTIONS, FILE_OPTIONS, MESSAGE_OPTIONS, META,
    METHOD_OPTIONS, OptionTable, OptionType, SCALAR_TYPE_NUMBERS, SERVICE_OPTIONS,
};
use super::names::{SymbolTable, Type};
use super::write::octal;
use super::{
    Enum, Extend, Field, FieldType, File, Group, Label, Message, ProtoOption, Service, Span, Value,
};
use crate::protobuf_wire::Writer;

type Encoded<T> = Result<T, String>;

/// The file name used for every schema.
const NAME: &str = "default";

pub fn file(file: &File, names: &SymbolTable<'_>) -> Encoded<Vec<u8>> {
    let scope = file.package.as_deref().unwrap_or("");
    let proto3 = file.syntax.as_deref() == Some("proto3");
    let mut out = Writer::default();
    out.text(1, NAME);
    if !scope.is_empty() {
        out.text(2, scope);
    }
    file.imports.iter().chain(&file.public_imports).for_each(|i| out.text(3, i));
    for m in &file.messages {
        out.bytes(4, &message(m, scope, proto3, names)?.0);
    }
    file.enums.iter().for_each(|e| out.bytes(5, &enum_(e).0));
    for s in &file.services {
        out.bytes(6, &service(s, scope, names)?.0);
    }
    extends(&mut out, 7, &file.extends, scope, proto3, names)?;
    out.message_unless_empty(8, &encode_options(&file.options, FILE_OPTIONS));
    (0..file.public_imports.len()).for_each(|i| out.number(10, (file.imports.len() + i) as i64));
    if proto3 {
        out.text(12, "proto3");
    }
    Ok(out.0)
}

fn extends(
    out: &mut Writer,
    number: u32,
    all: &[Extend],
    scope: &str,
    proto3: bool,
    names: &SymbolTable<'_>,
) -> Encoded<()> {
    for e in all {
        let extended = names.full(scope, &FieldType::Of(e.name.clone()))?.text();
        for f in &e.fields {
            let mut one = field(f, scope, proto3, None, names)?;
            one.text(2, &extended);
            out.bytes(number, &one.0);
        }
    }
    Ok(())
}

/// The name of a map field's entry message.
fn entry_name(field: &str) -> String {
    let words = field.split('_').map(|w| {
        let mut chars = w.chars();
        chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).collect::<String>()
    });
    words.collect::<String>() + "Entry"
}

fn message(m: &Message, scope: &str, proto3: bool, names: &SymbolTable<'_>) -> Encoded<Writer> {
    let full = if scope.is_empty() { m.name.clone() } else { format!("{scope}.{}", m.name) };
    let mut out = Writer::default();
    out.text(1, &m.name);
    names.budget.allocate(2 * full.len())?;

    let mut entries = Vec::new();
    // Each proto3 optional field has a synthetic oneof, after the declared ones.
    let mut synthetic_oneofs: Vec<String> = Vec::new();
    let within =
        m.oneofs.iter().enumerate().flat_map(|(i, o)| o.fields.iter().map(move |f| (f, Some(i))));
    for (f, oneof) in m.fields.iter().map(|f| (f, None)).chain(within) {
        let optional = proto3 && f.label == Some(Label::Optional);
        let index = if optional { Some(m.oneofs.len() + synthetic_oneofs.len()) } else { oneof };
        let one = match &f.kind {
            FieldType::Map(key, value) => {
                let name = entry_name(&f.name);
                let part = |name: &str, kind: &str, number| Field {
                    name: name.into(),
                    kind: FieldType::Of(kind.into()),
                    number,
                    ..Field::default()
                };
                let entry = Message {
                    name: name.clone(),
                    fields: vec![part("key", key, 1), part("value", value, 2)],
                    options: vec![ProtoOption::builtin("map_entry", Value::Word("true".into()))],
                    ..Message::default()
                };
                entries.push(message(&entry, &full, false, names)?);

                let mut one = common_field(f, None);
                one.number(4, 3);
                one.number(5, 11);
                one.text(6, &format!(".{full}.{name}"));
                one
            }
            FieldType::Of(_) => field(f, &full, proto3, index, names)?,
        };
        out.bytes(2, &one.0);
        synthetic_oneofs.extend(optional.then(|| format!("_{}", f.name)));
    }

    for g in &m.groups {
        let (one, inner) = group(g, &full, proto3, names)?;
        out.bytes(2, &one.0);
        entries.push(inner);
    }

    for inner in &m.messages {
        out.bytes(3, &message(inner, &full, proto3, names)?.0);
    }
    entries.iter().for_each(|e| out.bytes(3, &e.0));
    m.enums.iter().for_each(|e| out.bytes(4, &enum_(e).0));
    m.extensions.iter().for_each(|(all, _)| spans(&mut out, (5, 10), all, 1));
    extends(&mut out, 6, &m.extends, &full, proto3, names)?;
    out.message_unless_empty(7, &encode_options(&m.options, MESSAGE_OPTIONS));

    for name in m.oneofs.iter().map(|o| &o.name).chain(&synthetic_oneofs) {
        let mut oneof = Writer::default();
        oneof.text(1, name);
        out.bytes(8, &oneof.0);
    }
    m.reserved.iter().for_each(|all| spans(&mut out, (9, 10), all, 1));
    Ok(out)
}

/// A group is a field and a message in one.
fn group(
    g: &Group,
    scope: &str,
    proto3: bool,
    names: &SymbolTable<'_>,
) -> Encoded<(Writer, Writer)> {
    let inner = Message { name: g.name.clone(), fields: g.fields.clone(), ..Message::default() };
    let mut one = Writer::default();
    one.text(1, &g.name.to_lowercase());
    one.number(3, g.number.into());
    one.number(4, label(g.label));
    one.number(5, 10);
    one.text(6, &format!(".{scope}.{}", g.name));
    Ok((one, message(&inner, scope, proto3, names)?))
}

fn label(label: Option<Label>) -> i64 {
    match label {
        Some(Label::Repeated) => 3,
        Some(Label::Required) => 2,
        Some(Label::Optional) | None => 1,
    }
}

/// Encodes the attributes that do not depend on the field's type.
fn common_field(f: &Field, oneof: Option<usize>) -> Writer {
    let mut out = Writer::default();
    out.text(1, &f.name);
    out.number(3, f.number.into());
    match &f.default {
        Some(bytes) if f.kind.text() == "bytes" => out.text(7, &octal(bytes)),
        Some(other) => out.text(7, other),
        None => {}
    }
    out.message_unless_empty(8, &encode_options(&f.options, FIELD_OPTIONS));
    oneof.iter().for_each(|i| out.number(9, *i as i64));
    f.json_name.iter().for_each(|n| out.text(10, n));
    out
}

fn field(
    f: &Field,
    scope: &str,
    proto3: bool,
    oneof: Option<usize>,
    names: &SymbolTable<'_>,
) -> Encoded<Writer> {
    let mut out = common_field(f, oneof);
    out.number(4, label(f.label));
    if let Some((_, number)) =
        SCALAR_TYPE_NUMBERS.iter().find(|(name, _)| f.kind == FieldType::Of((*name).to_owned()))
    {
        out.number(5, *number);
    } else {
        let name = f.kind.text();
        let full =
            names.resolve(scope, &name).ok_or_else(|| format!("Could not resolve type: {name}"))?;
        let number =
            matches!(names.get(&full), Some(Type::Enum | Type::WellKnown { number: true }));
        out.number(5, if number { 14 } else { 11 });
        out.text(6, &format!(".{full}"));
    }
    if proto3 && f.label == Some(Label::Optional) && oneof.is_some() {
        out.number(17, 1);
    }
    Ok(out)
}

fn enum_(e: &Enum) -> Writer {
    let mut out = Writer::default();
    out.text(1, &e.name);
    for c in &e.constants {
        let mut constant = Writer::default();
        constant.text(1, &c.name);
        constant.number(2, c.number.into());
        constant.message_unless_empty(3, &encode_options(&c.options, ENUM_VALUE_OPTIONS));
        out.bytes(2, &constant.0);
    }
    out.message_unless_empty(3, &encode_options(&e.options, ENUM_OPTIONS));
    e.reserved.iter().for_each(|all| spans(&mut out, (4, 5), all, 0));
    out
}

fn service(s: &Service, scope: &str, names: &SymbolTable<'_>) -> Encoded<Writer> {
    let mut out = Writer::default();
    out.text(1, &s.name);
    for c in &s.methods {
        let mut call = Writer::default();
        call.text(1, &c.name);
        for (i, (stream, kind)) in (0..).zip(&c.types) {
            call.text(2 + i, &names.full(scope, &FieldType::Of(kind.clone()))?.text());
            if *stream {
                call.number(5 + i, 1);
            }
        }
        call.message_unless_empty(4, &encode_options(&c.options, METHOD_OPTIONS));
        out.bytes(2, &call.0);
    }
    out.message_unless_empty(3, &encode_options(&s.options, SERVICE_OPTIONS));
    Ok(out)
}

/// Writes ranges and names under their own field numbers. `past` is 1 if the end is exclusive.
fn spans(out: &mut Writer, (range, name): (u32, u32), all: &[Span], past: i64) {
    for span in all {
        let (first, last) = match span {
            Span::Name(text) => {
                out.text(name, text);
                continue;
            }
            Span::One(one) => (*one, *one),
            Span::Range(first, last) => (*first, *last),
        };
        let mut one = Writer::default();
        one.number(1, first.into());
        one.number(2, i64::from(last) + past);
        out.bytes(range, &one.0);
    }
}

fn encode_options(all: &[ProtoOption], known: OptionTable) -> Writer {
    let mut out = Writer::default();
    for s in all {
        if s.custom && s.name.starts_with("confluent.") && s.name.ends_with("_meta") {
            out.message_unless_empty(META, &confluent_meta(&s.value));
            continue;
        }
        let Some((_, number, form)) = known.iter().find(|(n, ..)| *n == s.name && !s.custom) else {
            continue;
        };
        match (form, &s.value) {
            (OptionType::Text, Value::Text(text)) => out.text(*number, text),
            (OptionType::Bool, Value::Word(word)) => out.number(*number, i64::from(word == "true")),
            (OptionType::Of(words), Value::Word(word)) => {
                words.iter().filter(|(w, _)| w == word).for_each(|(_, n)| out.number(*number, *n));
            }
            _ => {}
        }
    }
    out
}

/// Encodes the value of a `confluent.*_meta` option.
fn confluent_meta(value: &Value) -> Writer {
    fn texts(value: &Value) -> Vec<&Value> {
        if let Value::List(all) = value { all.iter().collect() } else { vec![value] }
    }
    let mut out = Writer::default();
    let members: Vec<(&str, &Value)> = match value {
        Value::Map(members) => members.iter().map(|(n, v)| (&**n, v)).collect(),
        Value::Member(one) => vec![(&*one.name, &one.value)],
        _ => Vec::new(),
    };
    for (name, value) in members {
        for one in texts(value) {
            match (name, one) {
                ("doc", Value::Text(text)) => out.text(1, text),
                ("tags", Value::Text(text)) => out.text(3, text),
                ("params", Value::Map(pair)) => {
                    let mut entry = Writer::default();
                    for (i, part) in (1..).zip(["key", "value"]) {
                        if let Some((_, Value::Text(text))) = pair.iter().find(|(n, _)| n == part) {
                            entry.text(i, text);
                        }
                    }
                    out.bytes(2, &entry.0);
                }
                _ => {}
            }
        }
    }
    out
}
