//! Avro normalization: sorts properties and aliases, drops empty docs, and puts the logical type
//! first, so that equivalent schemas have the same text.

use super::{Avro, Node, Primitive, Properties, Shape};
use crate::json::Json;

/// Pairs of underlying type and logical type.
const LOGICAL_TYPES: [(&str, &str); 14] = [
    ("int", "date"),
    ("int", "time-millis"),
    ("long", "time-micros"),
    ("long", "timestamp-millis"),
    ("long", "timestamp-micros"),
    ("long", "timestamp-nanos"),
    ("long", "local-timestamp-millis"),
    ("long", "local-timestamp-micros"),
    ("long", "local-timestamp-nanos"),
    ("string", "uuid"),
    ("fixed", "uuid"),
    ("bytes", "big-decimal"),
    ("bytes", "decimal"),
    ("fixed", "decimal"),
];

impl Avro {
    pub fn normalized(&self) -> Avro {
        let mut all = self.clone();
        each_properties(&mut all.root, properties);
        for named in all.named.values_mut() {
            named.doc = named.doc.take().filter(|d| !d.is_empty());
            named.aliases.sort_by_key(super::Name::full);
            let type_ = if matches!(named.shape, Shape::Fixed { .. }) { "fixed" } else { "" };
            properties(type_, &mut named.properties);
            let Shape::Record { error, fields } = &mut named.shape else { continue };
            *error = false;
            for field in fields {
                field.aliases.sort();
                properties("", &mut field.properties);
                field.default = field.default.take().map(|d| default(&field.node, d));
                each_properties(&mut field.node, properties);
            }
        }
        all
    }
}

/// Visits the properties of the unnamed types in a tree, with the primitive type's name if any.
pub(super) fn each_properties(node: &mut Node, visit: fn(&str, &mut Properties)) {
    match node {
        Node::Name(_) => {}
        Node::Union(branches) => branches.iter_mut().for_each(|b| each_properties(b, visit)),
        Node::Primitive(plain, given) => visit(plain.name(), given),
        Node::Array(inner, given) | Node::Map(inner, given) => {
            each_properties(inner, visit);
            visit("", given);
        }
    }
}

/// An integer default of a `float` or `double` is written with a fraction.
fn default(of: &Node, value: Json) -> Json {
    match (of, &value) {
        (Node::Primitive(Primitive::Float | Primitive::Double, _), Json::Number(n))
            if !n.contains(['.', 'e', 'E']) =>
        {
            Json::Number(format!("{n}.0"))
        }
        _ => value.sorted(),
    }
}

pub(super) fn sort_properties(given: &mut Properties) {
    given.sort_by(|a, b| a.0.cmp(&b.0));
    given.iter_mut().for_each(|(_, v)| *v = v.sorted());
}

fn properties(type_: &str, given: &mut Properties) {
    sort_properties(given);
    let of = |name: &str| given.iter().find(|(n, _)| n == name).map(|(_, v)| v.clone());
    let Some(Json::Text(logical)) = of("logicalType") else { return };
    // A string with `avro.java.string` has no logical type.
    if !LOGICAL_TYPES.contains(&(type_, &logical)) || of("avro.java.string").is_some() {
        return;
    }
    let mut first = vec!["logicalType"];
    if logical == "decimal" {
        let number = |name| of(name).and_then(|v| v.as_int());
        let scale = number("scale").unwrap_or(0);
        match number("precision") {
            Some(precision) if precision > 0 && (0..=precision).contains(&scale) => {
                first.push("precision");
            }
            _ => return,
        }
        if scale != 0 {
            first.push("scale");
        }
    }
    // The sort is stable, so the other properties stay ordered by name.
    given.sort_by_key(|(n, _)| first.iter().position(|f| f == n).unwrap_or(first.len()));
}
