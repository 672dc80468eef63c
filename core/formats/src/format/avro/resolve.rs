//! Avro schema resolution: matches fields, promotes types and supplies defaults.
//!
//! The result is a schema that reads the writer's bytes and yields the reader's values, so decoding
//! still takes one pass. As in Java's reader, record names only matter for choosing a union branch.
//!
//! Its node table holds the writer's nodes (for skipping), the reader's nodes (for defaults), and
//! then the resolved nodes.

use super::DEPTH_MAX;
use super::binary::{long, prefixed};
use super::schema::{Id, Node, Schema};
use crate::format::logical::LogicalType;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::mem::discriminant;
use wellhead_base::{Error, Result};

/// Resolves a writer schema against a reader schema.
pub(super) fn resolve(writer: &Schema, reader: &Schema) -> Result<Schema> {
    let mut nodes = writer.nodes.clone();
    let shift = nodes.len();
    nodes.extend(reader.nodes.iter().map(|n| shifted(n, shift)));
    let mut r = Resolver { writer, reader, shift, nodes, resolved: HashMap::new() };
    let root = r.node(writer.root, reader.root);
    let root = root.map_err(|e| {
        Error::invalid_arg(format!(
            "the Avro writer schema is incompatible with the reader schema: {e}"
        ))
    })?;
    let mut logical: BTreeMap<_, _> =
        reader.logical.iter().map(|(id, l)| (id + shift, *l)).collect();
    for ((written, read), id) in &r.resolved {
        let Some(wanted) = reader.logical.get(read) else { continue };
        // The writer's unit and scale apply, as after ALTER COLUMN from timestamp(3) to (6).
        let own = writer.logical.get(written).filter(|own| {
            discriminant(*own) == discriminant(wanted)
                || matches!((own, wanted), (LogicalType::Date, LogicalType::Timestamp { .. }))
        });
        logical.insert(*id, *own.unwrap_or(wanted));
    }
    Ok(Schema {
        nodes: r.nodes,
        logical,
        logical_json: false,
        root,
        named: HashMap::new(),
        field_attributes: HashMap::new(),
        fingerprint: writer.fingerprint,
    })
}

fn shifted(node: &Node, by: usize) -> Node {
    match node {
        Node::Array(of) => Node::Array(of + by),
        Node::Map(of) => Node::Map(of + by),
        Node::Union(branches) => Node::Union(branches.iter().map(|b| b + by).collect()),
        Node::Record(fields) => {
            Node::Record(fields.iter().map(|(name, f)| (name.clone(), f + by)).collect())
        }
        other => other.clone(),
    }
}

struct Resolver<'a> {
    writer: &'a Schema,
    reader: &'a Schema,
    /// The index of the reader's first node.
    shift: usize,
    nodes: Vec<Node>,
    resolved: HashMap<(Id, Id), Id>,
}

/// How well a writer type matches a reader type that is not a union.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Match {
    No,
    Promotable,
    Same,
}

impl Resolver<'_> {
    fn node(&mut self, w: Id, r: Id) -> Result<Id, String> {
        if let (false, Node::Union(branches)) =
            (matches!(self.writer.node(w), Node::Union(_)), self.reader.node(r))
        {
            // Prefer the first exact match, then the first promotion.
            let of = |least: Match| branches.iter().copied().find(|b| self.matches(w, *b) >= least);
            let branch = of(Match::Same).or_else(|| of(Match::Promotable));
            return self.node(
                w,
                branch.ok_or_else(|| {
                    format!("{} matches no branch of the union", self.describe(w))
                })?,
            );
        }
        if let Some(id) = self.resolved.get(&(w, r)) {
            return if let Node::Never(why) = &self.nodes[*id] {
                Err(why.clone())
            } else {
                Ok(*id)
            };
        }
        // Reserve the id first, since a record may be recursive.
        let id = self.add(Node::Null);
        self.resolved.insert((w, r), id);
        let node = self.resolve_node(w, r);
        self.nodes[id] = node.clone().unwrap_or_else(Node::Never);
        node.map(|_| id)
    }
    fn add(&mut self, node: Node) -> Id {
        self.nodes.push(node);
        self.nodes.len() - 1
    }
    fn describe(&self, w: Id) -> String {
        let name = self.writer.named.get(&w).map_or_default(|n| format!(" \"{}\"", n.name));
        let kind = match self.writer.node(w) {
            Node::Null => "null",
            Node::Bool => "boolean",
            Node::Int | Node::Date => "int",
            Node::Long | Node::Time(_) => "long",
            Node::Float => "float",
            Node::Double => "double",
            Node::String => "string",
            Node::Fixed(_) | Node::Decimal { size: Some(_), .. } => "fixed",
            Node::Enum(_) => "enum",
            Node::Array(_) => "array",
            Node::Map(_) => "map",
            Node::Record(_) => "record",
            Node::Union(_) => "a union",
            _ => "bytes",
        };
        format!("{kind}{name}")
    }
    /// Whether the unqualified names match, or the reader has the writer's name as an alias.
    fn same_name(&self, w: Id, r: Id) -> bool {
        let short = |name: &str| name.rsplit('.').next().unwrap_or_default().to_owned();
        match (self.writer.named.get(&w), self.reader.named.get(&r)) {
            (Some(w), Some(r)) => short(&w.name) == short(&r.name) || r.aliases.contains(&w.name),
            _ => true,
        }
    }
    fn matches(&self, w: Id, r: Id) -> Match {
        use Node::{
            Array, Bool, Bytes, Date, Decimal, Double, Enum, Fixed, Float, Int, Long, Map, Null,
            Record, String, Time,
        };
        match (self.writer.node(w), self.reader.node(r)) {
            (Null, Null)
            | (Bool, Bool)
            | (Float, Float)
            | (Double, Double)
            | (String, String)
            | (Bytes, Bytes) => Match::Same,
            (Int | Date, Int | Date)
            | (Long | Time(_), Long | Time(_))
            | (Array(_), Array(_))
            | (Map(_), Map(_)) => Match::Same,
            (Fixed(a), Fixed(b)) if a == b && self.same_name(w, r) => Match::Same,
            // The same unscaled value is a different number at another scale.
            (Decimal { scale: a, size: s, .. }, Decimal { scale: b, size: t, .. })
                if a == b && s == t && self.same_name(w, r) =>
            {
                Match::Same
            }
            (Decimal { size: None, .. }, Bytes) | (Bytes, Decimal { size: None, .. }) => {
                Match::Same
            }
            (Decimal { size: Some(a), .. }, Fixed(b))
            | (Fixed(b), Decimal { size: Some(a), .. })
                if a == b && self.same_name(w, r) =>
            {
                Match::Same
            }
            (Enum(_), Enum(_)) | (Record(_), Record(_)) if self.same_name(w, r) => Match::Same,
            (Int | Date, Long | Time(_) | Float | Double)
            | (Long | Time(_), Float | Double)
            | (Float, Double) => Match::Promotable,
            (String, Bytes) | (Bytes, String) => Match::Promotable,
            _ => Match::No,
        }
    }
    fn resolve_node(&mut self, w: Id, r: Id) -> Result<Node, String> {
        let (writer, reader) = (self.writer, self.reader);
        Ok(match (writer.node(w), reader.node(r)) {
            (Node::Union(branches), _) => {
                let resolved: Vec<Result<Id, String>> =
                    branches.iter().map(|b| self.node(*b, r)).collect();
                if let (false, Some(Err(why))) =
                    (resolved.iter().any(Result::is_ok), resolved.first())
                {
                    return Err(why.clone());
                }
                Node::Union(
                    resolved
                        .into_iter()
                        .map(|m| m.unwrap_or_else(|why| self.add(Node::Never(why))))
                        .collect(),
                )
            }

            (Node::Record(writer_items), Node::Record(reader_items)) => {
                self.record(writer_items, r, reader_items)?
            }
            (Node::Array(a), Node::Array(b)) => Node::Array(self.node(*a, *b)?),
            (Node::Map(a), Node::Map(b)) => Node::Map(self.node(*a, *b)?),
            (Node::Enum(writer_items), Node::Enum(reader_items)) if self.same_name(w, r) => {
                let default = reader.named.get(&r).and_then(|n| n.default.clone());
                let one = |s: &String| match &default {
                    _ if reader_items.contains(s) => Ok(s.clone()),
                    Some(d) => Ok(d.clone()),
                    None => Err(format!("the symbol \"{s}\" is not in the reader's schema")),
                };
                Node::Symbols(writer_items.iter().map(one).collect())
            }

            // Int and long share an encoding, and so do string and bytes. The reader's type
            // interprets it.
            (Node::Int | Node::Date, Node::Float | Node::Double) => Node::Int,
            (Node::Long | Node::Time(_), Node::Float | Node::Double) => Node::Long,
            (Node::Float, Node::Double) => Node::Float,
            (_, node) if self.matches(w, r) > Match::No => node.clone(),
            _ => {
                return Err(format!(
                    "{} does not match the type in the reader's schema",
                    self.describe(w)
                ));
            }
        })
    }
    fn record(
        &mut self,
        writer_items: &[(String, Id)],
        r: Id,
        reader_items: &[(String, Id)],
    ) -> Result<Node, String> {
        let reader = self.reader;
        let extra = |i: usize| reader.field_attributes.get(&(r, i));
        let mut found = vec![false; reader_items.len()];
        let mut fields = Vec::with_capacity(writer_items.len());

        for (name, w) in writer_items {
            let by_alias = || {
                (0..reader_items.len())
                    .find(|i| extra(*i).is_some_and(|e| e.aliases.contains(name)))
            };
            let Some(i) = reader_items
                .iter()
                .position(|(n, _)| n == name)
                .or_else(by_alias)
                .filter(|i| !found[*i])
            else {
                // An empty name marks a field to skip.
                fields.push((String::new(), *w));
                continue;
            };

            found[i] = true;
            let of =
                self.node(*w, reader_items[i].1).map_err(|e| format!("field \"{name}\": {e}"))?;
            fields.push((reader_items[i].0.clone(), of));
        }

        for (i, (name, of)) in reader_items.iter().enumerate().filter(|(i, _)| !found[*i]) {
            let default = extra(i).and_then(|e| e.default.as_ref());
            let default = default.ok_or_else(|| {
                format!("field \"{name}\" was not written, and it has no default")
            })?;
            let mut bytes = Vec::new();
            encode_default(reader, *of, default, &mut bytes, 0)
                .map_err(|e| format!("the default of field \"{name}\": {e}"))?;
            let node = self.add(Node::Default(bytes, of + self.shift));
            fields.push((name.clone(), node));
        }
        Ok(Node::Record(fields))
    }
}

/// Encodes a JSON default value. In defaults, bytes are strings of U+0000 to U+00FF.
fn encode_default(
    schema: &Schema,
    id: Id,
    v: &Value,
    out: &mut Vec<u8>,
    depth: u32,
) -> Result<(), String> {
    if depth > DEPTH_MAX {
        return Err("it is nested too deep".to_owned());
    }

    let depth = depth + 1;
    let wrong = || format!("{v} does not match the field's type");
    match (schema.node(id), v) {
        (Node::Null, Value::Null) => {}
        (Node::Bool, Value::Bool(b)) => out.push(u8::from(*b)),
        (Node::Int | Node::Long | Node::Date | Node::Time(_), Value::Number(n)) => {
            long(n.as_i64().ok_or_else(wrong)?, out);
        }
        (Node::Float, Value::Number(n)) => {
            out.extend_from_slice(&(n.as_f64().ok_or_else(wrong)? as f32).to_le_bytes());
        }
        (Node::Double, Value::Number(n)) => {
            out.extend_from_slice(&n.as_f64().ok_or_else(wrong)?.to_le_bytes());
        }
        // JSON has no number for NaN and the infinities.
        (Node::Float, Value::String(s)) => {
            out.extend(s.parse::<f32>().map_err(|_| wrong())?.to_le_bytes());
        }
        (Node::Double, Value::String(s)) => {
            out.extend(s.parse::<f64>().map_err(|_| wrong())?.to_le_bytes());
        }

        (Node::String, Value::String(s)) => prefixed(s.as_bytes(), out),
        (Node::Bytes | Node::Fixed(_) | Node::Decimal { .. }, Value::String(s)) => {
            let bytes = s
                .chars()
                .map(|c| u8::try_from(u32::from(c)).map_err(|_| wrong()))
                .collect::<Result<Vec<_>, _>>()?;
            match schema.node(id) {
                Node::Fixed(n) | Node::Decimal { size: Some(n), .. } if *n != bytes.len() => {
                    return Err(wrong());
                }
                Node::Fixed(_) | Node::Decimal { size: Some(_), .. } => {
                    out.extend_from_slice(&bytes);
                }
                _ => prefixed(&bytes, out),
            }
        }
        (Node::Enum(symbols), Value::String(s)) => {
            long(symbols.iter().position(|x| x == s).ok_or_else(wrong)? as i64, out);
        }

        (Node::Array(of), Value::Array(items)) => {
            if !items.is_empty() {
                long(items.len() as i64, out);
                items.iter().try_for_each(|i| encode_default(schema, *of, i, out, depth))?;
            }
            out.push(0);
        }
        (Node::Map(of), Value::Object(members)) => {
            if !members.is_empty() {
                long(members.len() as i64, out);
                for (name, m) in members {
                    prefixed(name.as_bytes(), out);
                    encode_default(schema, *of, m, out, depth)?;
                }
            }
            out.push(0);
        }

        (Node::Record(fields), Value::Object(members)) => {
            for (i, (name, f)) in fields.iter().enumerate() {
                let own = || schema.field_attributes.get(&(id, i)).and_then(|e| e.default.as_ref());
                encode_default(
                    schema,
                    *f,
                    members.get(name).or_else(own).ok_or_else(wrong)?,
                    out,
                    depth,
                )?;
            }
        }

        (Node::Union(branches), _) => {
            let start = out.len();
            for (i, b) in branches.iter().enumerate() {
                long(i as i64, out);
                if encode_default(schema, *b, v, out, depth).is_ok() {
                    return Ok(());
                }
                out.truncate(start);
            }
            return Err(wrong());
        }
        _ => return Err(wrong()),
    }
    Ok(())
}
