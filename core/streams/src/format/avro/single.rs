//! The fingerprint of a schema, by which Avro's single-object encoding names it: CRC-64-AVRO of its
//! parsing canonical form.

use crate::avro_text::full;
use serde_json::Value;
use std::fmt::Write;

/// What an object begins with, before the fingerprint in 8 bytes, little-endian.
pub(super) const MARK: [u8; 2] = [0xc3, 0x01];

const EMPTY: u64 = 0xc15d_213a_a4d7_a795;

pub(super) fn fingerprint(schema: &Value) -> u64 {
    let mut text = String::new();
    canonical(schema, "", &mut text);
    text.bytes().fold(EMPTY, |fp, byte| {
        let mut part = (fp ^ u64::from(byte)) & 0xff;
        for _ in 0..8 {
            part = part >> 1 ^ if part & 1 == 1 { EMPTY } else { 0 };
        }
        fp >> 8 ^ part
    })
}

/// Only what reading depends on, in a fixed order, with whole names and without spaces.
fn canonical(v: &Value, namespace: &str, out: &mut String) {
    let text = |s: &str| Value::from(s).to_string();
    match v {
        Value::String(name) => {
            let plain = matches!(
                name.as_str(),
                "null" | "boolean" | "int" | "long" | "float" | "double" | "bytes" | "string"
            );
            *out += &text(&if plain { name.clone() } else { full(name, namespace) });
        }
        Value::Array(branches) => list(branches, out, |b, out| canonical(b, namespace, out)),
        Value::Object(_) => {
            let kind = v["type"].as_str().unwrap_or_default();
            let name = full(
                v["name"].as_str().unwrap_or_default(),
                v["namespace"].as_str().unwrap_or(namespace),
            );
            let within = name.rsplit_once('.').map_or("", |(n, _)| n);
            let items = |of: &str| v[of].as_array().map_or(&[][..], Vec::as_slice);
            match kind {
                "array" | "map" => {
                    let of = if kind == "array" { "items" } else { "values" };
                    _ = write!(out, "{{\"type\":\"{kind}\",\"{of}\":");
                    canonical(&v[of], namespace, out);
                }
                "enum" => {
                    _ = write!(out, "{{\"name\":{},\"type\":\"enum\",\"symbols\":", text(&name));
                    list(items("symbols"), out, |s, out| *out += &s.to_string());
                }
                "fixed" => {
                    _ = write!(
                        out,
                        "{{\"name\":{},\"type\":\"fixed\",\"size\":{}",
                        text(&name),
                        v["size"]
                    );
                }
                "record" | "error" => {
                    _ = write!(out, "{{\"name\":{},\"type\":\"{kind}\",\"fields\":", text(&name));
                    list(items("fields"), out, |f, out| {
                        _ = write!(out, "{{\"name\":{},\"type\":", f["name"]);
                        canonical(&f["type"], within, out);
                        out.push('}');
                    });
                }
                _ => return canonical(&v["type"], namespace, out),
            }
            out.push('}');
        }
        _ => {}
    }
}

fn list(items: &[Value], out: &mut String, each: impl Fn(&Value, &mut String)) {
    out.push('[');
    for (i, item) in items.iter().enumerate() {
        if i > 0 {
            out.push(',');
        }
        each(item, out);
    }
    out.push(']');
}
