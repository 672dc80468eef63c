//! Avro schemas: parsing, canonical text as Apache Avro's Java library writes it, and
//! compatibility. The stream engine builds its decoders from the same model.
//!
//! Named types are kept in one table and referenced by name, which allows recursive types and
//! forward references.
//!
//! The parser is our own, because a stored schema must stay readable and its canonical text decides
//! its id. On Confluent's texts in `vectors/`, `apache-avro` 0.22 rejects the type `error` and
//! accepts some invalid schemas. It also drops the custom attributes of primitive types, where
//! Kafka Connect puts `connect.name`.

mod check;
mod normalize;
mod read;
mod write;

use crate::json::Json;
use std::collections::{BTreeMap, BTreeSet};

/// Nested types, with each named type expanded at its first use. Bounds recursion.
const NESTED_MAX: usize = 300;

/// An Avro schema with all its named types.
#[derive(Debug, Clone, PartialEq)]
pub struct Avro {
    pub root: Node,
    named: BTreeMap<String, Named>,
    /// Types defined by schema references. The canonical text has only their names.
    imported: BTreeSet<String>,
}

pub type Properties = Vec<(String, Json)>;

#[derive(Debug, Clone, PartialEq)]
pub enum Node {
    Primitive(Primitive, Properties),
    Array(Box<Node>, Properties),
    Map(Box<Node>, Properties),
    Union(Vec<Node>),
    /// A named type, by its full name.
    Name(String),
}

impl Node {
    /// The length of the name that a visit looks up.
    fn name_len(&self) -> usize {
        if let Node::Name(name) = self { name.len() } else { 0 }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Primitive {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
}

const PRIMITIVES: [(&str, Primitive); 8] = [
    ("null", Primitive::Null),
    ("boolean", Primitive::Boolean),
    ("int", Primitive::Int),
    ("long", Primitive::Long),
    ("float", Primitive::Float),
    ("double", Primitive::Double),
    ("bytes", Primitive::Bytes),
    ("string", Primitive::String),
];
/// A named type with one of these names is always written with its full name.
const COMPLEX_TYPES: [&str; 6] = ["record", "enum", "array", "map", "union", "fixed"];

impl Primitive {
    fn of(name: &str) -> Option<Primitive> {
        PRIMITIVES.iter().find(|(n, _)| *n == name).map(|(_, p)| *p)
    }
    pub fn name(self) -> &'static str {
        PRIMITIVES.iter().find(|(_, p)| *p == self).map_or("", |(n, _)| n)
    }
}

/// A name and its namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    namespace: Option<String>,
    pub name: String,
}

impl Name {
    pub fn full(&self) -> String {
        self.namespace.as_ref().map_or_else(|| self.name.clone(), |s| format!("{s}.{}", self.name))
    }
    /// The spelling of this name inside the given namespace.
    fn relative_to(&self, namespace: Option<&str>) -> String {
        let type_ = Primitive::of(&self.name).is_some() || COMPLEX_TYPES.contains(&&*self.name);
        if self.namespace.is_some() && self.namespace.as_deref() == namespace && !type_ {
            self.name.clone()
        } else {
            self.full()
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Named {
    pub name: Name,
    doc: Option<String>,
    pub aliases: Vec<Name>,
    pub properties: Properties,
    pub shape: Shape,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Shape {
    Record { error: bool, fields: Vec<Field> },
    Enum { symbols: Vec<String>, default: Option<String> },
    Fixed { size: i64 },
}

#[derive(Debug, Clone, PartialEq)]
pub struct Field {
    pub name: String,
    pub node: Node,
    doc: Option<String>,
    pub default: Option<Json>,
    /// `descending` or `ignore`; ascending is not written.
    order: Option<String>,
    pub aliases: Vec<String>,
    pub properties: Properties,
}

impl Avro {
    pub fn named(&self, name: &str) -> &Named {
        // The parser rejects undefined names.
        &self.named[name]
    }
}
