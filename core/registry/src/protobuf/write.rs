//! Writes the canonical `.proto` text that Confluent Schema Registry stores: no comments, a fixed
//! order of sections, and two-space indentation.

use super::token::{Token, Tokens};
use super::{
    Enum, EnumValue, Extend, Field, FieldType, File, Group, Message, Method, NUMBER_MAX, Oneof,
    ProtoOption, Service, Span, Value,
};
use std::fmt::Write;

pub fn file(file: &File) -> String {
    let mut out = String::new();
    if let Some(syntax) = &file.syntax {
        let _ = writeln!(out, "syntax = \"{syntax}\";");
    }
    if let Some(package) = &file.package {
        let _ = writeln!(out, "package {package};");
    }
    let imports = file.imports.iter().map(|i| format!("import \"{i}\";\n"));
    let public = file.public_imports.iter().map(|i| format!("import public \"{i}\";\n"));
    let sections = [
        imports.chain(public).collect::<String>(),
        file.options.iter().map(option).collect(),
        file.messages.iter().map(message).chain(file.enums.iter().map(enum_)).collect(),
        file.extends.iter().map(extend).collect(),
        file.services.iter().map(service).collect(),
    ];
    for section in sections.iter().filter(|s| !s.is_empty()) {
        out.push('\n');
        out.push_str(section);
    }
    out
}

/// Indents every line by two spaces, including empty lines.
fn indent(out: &mut String, text: &str) {
    for line in text.lines() {
        let _ = writeln!(out, "  {line}");
    }
}

/// Writes a block with blank lines between its sections.
fn braced(head: &str, sections: &[String]) -> String {
    let mut out = format!("{head} {{");
    for section in sections.iter().filter(|s| !s.is_empty()) {
        out.push('\n');
        indent(&mut out, section);
    }
    out.push_str("}\n");
    out
}

fn message(m: &Message) -> String {
    let reserved = |r: &Vec<Span>| format!("reserved {};\n", spans(r));
    let extensions = |(s, o): &(Vec<Span>, Vec<ProtoOption>)| {
        format!("extensions {}{};\n", spans(s), options(o))
    };
    let sections = [
        m.reserved.iter().map(reserved).collect(),
        m.options.iter().map(option).collect(),
        m.fields.iter().map(field).collect(),
        m.oneofs.iter().map(oneof).collect(),
        m.groups.iter().map(group).collect(),
        m.extensions.iter().map(extensions).collect(),
        m.extends.iter().map(extend).collect(),
        m.messages.iter().map(message).chain(m.enums.iter().map(enum_)).collect(),
    ];
    braced(&format!("message {}", m.name), &sections)
}

fn oneof(o: &Oneof) -> String {
    let sections = [
        o.options.iter().map(option).collect(),
        o.fields.iter().map(field).collect(),
        o.groups.iter().map(group).collect(),
    ];
    braced(&format!("oneof {}", o.name), &sections)
}

fn group(g: &Group) -> String {
    let label = g.label.map_or_default(|l| format!("{} ", l.name()));
    braced(
        &format!("{label}group {} = {}", g.name, g.number),
        &[g.fields.iter().map(field).collect()],
    )
}

fn extend(e: &Extend) -> String {
    braced(&format!("extend {}", e.name), &[e.fields.iter().map(field).collect()])
}

/// An enum has no blank lines between its sections.
fn enum_(e: &Enum) -> String {
    let reserved = e.reserved.iter().map(|r| format!("reserved {};\n", spans(r)));
    let constant = |c: &EnumValue| format!("{} = {}{};\n", c.name, c.number, options(&c.options));
    let all = reserved.chain(e.options.iter().map(option)).chain(e.constants.iter().map(constant));
    braced(&format!("enum {}", e.name), &[all.collect()])
}

fn service(s: &Service) -> String {
    let sections = [s.options.iter().map(option).collect(), s.methods.iter().map(call).collect()];
    braced(&format!("service {}", s.name), &sections)
}

fn call(c: &Method) -> String {
    let [request, answer] = c
        .types
        .each_ref()
        .map(|(stream, kind)| format!("{}{kind}", if *stream { "stream " } else { "" }));
    let mut out = format!("rpc {} ({request}) returns ({answer})", c.name);
    if !c.options.is_empty() {
        out.push_str(" {\n");
        indent(&mut out, &c.options.iter().map(option).collect::<String>());
        out.push('}');
    }
    out + ";\n"
}

fn spans(all: &[Span]) -> String {
    let one = |s: &Span| match s {
        Span::Name(name) => format!("\"{name}\""),
        Span::One(number) => number.to_string(),
        Span::Range(first, last) if *last >= NUMBER_MAX => format!("{first} to max"),
        Span::Range(first, last) => format!("{first} to {last}"),
    };
    all.iter().map(one).collect::<Vec<_>>().join(", ")
}

impl FieldType {
    pub(super) fn text(&self) -> String {
        match self {
            FieldType::Of(name) => name.clone(),
            FieldType::Map(key, value) => format!("map<{key}, {value}>"),
        }
    }
}

fn field(f: &Field) -> String {
    let label = f.label.map_or_default(|l| format!("{} ", l.name()));
    let mut all = f.options.clone();
    if let Some(default) = &f.default {
        // Confluent quotes only strings, but cannot parse an unquoted default of several tokens.
        let word = Tokens::read(default)
            .is_ok_and(|t| matches!(t.peek(), Token::Word(word) if word == default));
        let value = match &*f.kind.text() {
            "bytes" if !word => Value::Word(format!("\"{}\"", octal(default))),
            kind if word && kind != "string" => Value::Word(default.clone()),
            _ => Value::Text(default.clone()),
        };
        all.push(ProtoOption::builtin("default", value));
    }
    all.extend(
        f.json_name.as_ref().map(|n| ProtoOption::builtin("json_name", Value::Text(n.clone()))),
    );
    format!("{label}{} {} = {}{};\n", f.kind.text(), f.name, f.number, options(&all))
}

fn option(o: &ProtoOption) -> String {
    format!("option {};\n", setting(o))
}

/// Formats a field's options in brackets, with a leading space.
pub fn options(all: &[ProtoOption]) -> String {
    let all: Vec<String> = all.iter().map(setting).collect();
    if all.is_empty() { String::new() } else { format!(" {}", bracketed(&all)) }
}
fn bracketed(all: &[String]) -> String {
    match all {
        [one] => format!("[{one}]"),
        _ => format!("[\n{}]", listed(all)),
    }
}
fn listed(all: &[String]) -> String {
    let mut out = String::new();
    for (i, one) in all.iter().enumerate() {
        indent(&mut out, &format!("{one}{}", if i + 1 < all.len() { "," } else { "" }));
    }
    out
}

fn setting(s: &ProtoOption) -> String {
    let name = if s.custom { format!("({})", s.name) } else { s.name.clone() };
    match &s.value {
        Value::Member(inner) => {
            format!("{name}.{}", setting(&ProtoOption { custom: false, ..(**inner).clone() }))
        }
        Value::List(items) => {
            format!("{name} = {}", bracketed(&items.iter().map(value).collect::<Vec<_>>()))
        }
        other => format!("{name} = {}", value(other)),
    }
}

fn value(v: &Value) -> String {
    match v {
        Value::Word(word) => word.clone(),
        Value::Text(text) => format!("\"{}\"", escaped(text)),
        Value::Member(inner) => setting(inner),
        Value::List(items) => {
            format!("[\n{}]", listed(&items.iter().map(value).collect::<Vec<_>>()))
        }
        Value::Map(members) => {
            let members: Vec<String> =
                members.iter().map(|(n, v)| format!("{n}: {}", value(v))).collect();
            format!("{{\n{}}}", listed(&members))
        }
    }
}

fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        let short = match c {
            '\u{7}' => 'a',
            '\u{8}' => 'b',
            '\u{c}' => 'f',
            '\n' => 'n',
            '\r' => 'r',
            '\t' => 't',
            '\u{b}' => 'v',
            '\\' | '\'' | '"' => c,
            other => {
                out.push(other);
                continue;
            }
        };
        out.extend(['\\', short]);
    }
    out
}

/// Escapes bytes, given as one character each, for a string literal or a descriptor.
pub fn octal(bytes: &str) -> String {
    let mut out = String::new();
    for c in escaped(bytes).chars() {
        if matches!(c, '\0'..' ' | '\u{7f}'..='\u{ff}') {
            let _ = write!(out, "\\{:03o}", u32::from(c));
        } else {
            out.push(c);
        }
    }
    out
}
