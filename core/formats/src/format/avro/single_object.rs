//! Avro's single-object encoding identifies a schema by its fingerprint: the CRC-64-AVRO of its
//! Parsing Canonical Form.

use serde_json::Value;
use std::collections::HashSet;
use wellhead_registry::avro::{Avro, Node, Shape};

/// The marker before the 8-byte little-endian fingerprint.
pub(super) const MAGIC: [u8; 2] = [0xc3, 0x01];

const EMPTY: u64 = 0xc15d_213a_a4d7_a795;

pub(super) fn fingerprint(schema: &Avro) -> u64 {
    let text = canonical(schema, &schema.root, &mut HashSet::new());
    text.bytes().fold(EMPTY, |fp, byte| {
        let mut part = (fp ^ u64::from(byte)) & 0xff;
        for _ in 0..8 {
            part = part >> 1 ^ if part & 1 == 1 { EMPTY } else { 0 };
        }
        fp >> 8 ^ part
    })
}

/// The Parsing Canonical Form: essential attributes in a fixed order, full names, no whitespace.
fn canonical<'a>(schema: &'a Avro, node: &'a Node, defined: &mut HashSet<&'a str>) -> String {
    let quoted = |s: &str| Value::from(s).to_string();
    let is_definition = matches!(node, Node::Name(name) if defined.insert(name));
    let mut inner = |node| canonical(schema, node, defined);
    match node {
        Node::Primitive(plain, _) => quoted(plain.name()),
        Node::Array(items, _) => format!(r#"{{"type":"array","items":{}}}"#, inner(items)),
        Node::Map(values, _) => format!(r#"{{"type":"map","values":{}}}"#, inner(values)),
        Node::Union(branches) => list(branches.iter().map(inner)),
        Node::Name(name) if !is_definition => quoted(name),
        Node::Name(name) => {
            let (kind, member, value) = match &schema.named(name).shape {
                Shape::Enum { symbols, .. } => {
                    ("enum", "symbols", list(symbols.iter().map(|s| quoted(s))))
                }
                Shape::Fixed { size } => ("fixed", "size", size.to_string()),
                Shape::Record { error, fields } => {
                    let fields = fields.iter().map(|f| {
                        format!(r#"{{"name":{},"type":{}}}"#, quoted(&f.name), inner(&f.node))
                    });
                    (if *error { "error" } else { "record" }, "fields", list(fields))
                }
            };
            format!(r#"{{"name":{},"type":"{kind}","{member}":{value}}}"#, quoted(name))
        }
    }
}

fn list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(","))
}
