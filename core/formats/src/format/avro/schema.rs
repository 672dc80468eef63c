//! An Avro schema as a flat node table, and its mapping to columns.

use super::{AvroHeader, binary, single_object};
use crate::format::logical::LogicalType;
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use wellhead_base::{Error, Result};
use wellhead_expr::types::{Field, Type, nearest};
use wellhead_registry::Json;
use wellhead_registry::avro::{self, Avro, Primitive, Shape};

pub(super) type Id = usize;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Node {
    Null,
    Bool,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Fixed(usize),
    Enum(Vec<String>),
    Array(Id),
    Map(Id),
    Union(Vec<Id>),
    Record(Vec<(String, Id)>),
    /// An int that counts days.
    Date,
    /// A timestamp with this many ticks per millisecond.
    Time(i64),
    /// A big-endian unscaled value, in `bytes` or in a `fixed` of `size`.
    Decimal {
        precision: u8,
        scale: u8,
        size: Option<usize>,
    },
    /// The rest of the payload. Confluent's serializers omit the length for a plain `bytes` schema.
    Rest,
    // The remaining variants only occur in resolved schemas.
    /// For each writer symbol, the reader's symbol or an error.
    Symbols(Vec<Result<String, String>>),
    /// A field that the writer lacks: the encoded default and its node.
    Default(Vec<u8>, Id),
    /// A writer type that the reader cannot represent, with the error message.
    Never(String),
}

/// The name and aliases of a record, enum or fixed, and an enum's default symbol.
#[derive(Clone, Default)]
pub(super) struct NamedType {
    pub name: String,
    pub aliases: Vec<String>,
    pub default: Option<String>,
}
/// A record field's aliases and default.
#[derive(Clone, Default)]
pub(super) struct FieldAttributes {
    pub aliases: Vec<String>,
    pub default: Option<Value>,
}

/// A parsed schema. All ids index into `nodes`, and may form cycles.
#[derive(Clone)]
pub(crate) struct Schema {
    pub(super) nodes: Vec<Node>,
    pub(super) root: Id,
    pub(super) named: HashMap<Id, NamedType>,
    /// By record id and field index.
    pub(super) field_attributes: HashMap<(Id, usize), FieldAttributes>,
    /// Logical types that have no node of their own.
    pub(super) logical: BTreeMap<Id, LogicalType>,
    /// Whether json columns show those as text instead of their raw values. Set for files.
    pub(super) logical_json: bool,
    /// The fingerprint of the Parsing Canonical Form.
    pub(super) fingerprint: u64,
}

/// The maximum number of inferred columns.
pub(super) const COLUMNS_MAX: usize = 4096;

impl Schema {
    /// Whether any timestamp is more precise than milliseconds.
    pub fn has_sub_millisecond_times(&self) -> bool {
        self.nodes.iter().any(|n| matches!(n, Node::Time(per_ms) if *per_ms > 1))
    }
    pub fn parse(text: &str) -> Result<Schema> {
        let parsed = Avro::parse(text).map_err(invalid_schema)?;
        let (nodes, named, field_attributes, logical) = Default::default();
        let fingerprint = single_object::fingerprint(&parsed);
        let schema = Schema {
            nodes,
            root: 0,
            named,
            field_attributes,
            logical,
            logical_json: false,
            fingerprint,
        };
        let mut builder = Builder { parsed: &parsed, ids: HashMap::new(), schema };
        let root = builder.node(&parsed.root)?;
        Ok(Schema { root, ..builder.schema })
    }
    /// In Confluent's wire format, a plain `bytes` schema has no length prefix.
    pub(super) fn apply_framing(&mut self, head: AvroHeader) {
        if head == AvroHeader::Confluent && self.nodes[self.root] == Node::Bytes {
            self.nodes[self.root] = Node::Rest;
        }
    }
    #[cfg(test)]
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint
    }
    pub(super) fn node(&self, id: Id) -> &Node {
        &self.nodes[id]
    }
    /// Unwraps a union of null and one type into that type and null's branch index. Other nodes are
    /// returned unchanged.
    pub(super) fn nullable(&self, id: Id) -> (Id, Option<usize>) {
        if let Node::Union(branches) = self.node(id) {
            let null = branches.iter().position(|b| *self.node(*b) == Node::Null);
            match (branches.len(), null) {
                (1, None) => return (branches[0], None),
                (2, Some(n)) => return (branches[1 - n], Some(n)),
                _ => {}
            }
        }
        (id, None)
    }
    /// The encoding of null, if the node allows it.
    pub(super) fn null(&self, id: Id) -> Option<Vec<u8>> {
        match self.node(id) {
            Node::Null => Some(Vec::new()),
            Node::Union(branches) => {
                let branch = branches.iter().position(|b| *self.node(*b) == Node::Null)?;
                let mut bytes = Vec::new();
                binary::long(branch as i64, &mut bytes);
                Some(bytes)
            }
            _ => None,
        }
    }
    /// A union's only non-null branch, or the node itself if it is not a union.
    fn non_null_branch(&self, id: Id) -> Option<Id> {
        let Node::Union(branches) = self.node(id) else { return Some(id) };
        let mut some =
            branches.iter().filter(|b| !matches!(self.node(**b), Node::Null | Node::Never(_)));
        some.next().copied().filter(|_| some.next().is_none())
    }
    /// Whether the node has exactly one non-null type.
    pub(super) fn optional(&self, id: Id) -> bool {
        self.non_null_branch(id).is_some()
    }
    /// The fields of a record, or of a record that may be null.
    pub(super) fn record(&self, id: Id) -> Option<&[(String, Id)]> {
        match self.node(self.non_null_branch(id)?) {
            Node::Record(fields) => Some(fields),
            Node::Default(_, of) => self.record(*of),
            _ => None,
        }
    }
    pub(super) fn column(&self, id: Id) -> Type {
        self.column_at(id, 0)
    }
    fn column_at(&self, id: Id, depth: u32) -> Type {
        match self.node(self.nullable(id).0) {
            Node::Bool => Type::Bool,
            Node::Int | Node::Long => Type::Int,
            Node::Float | Node::Double => Type::Float,
            Node::Bytes | Node::Fixed(_) | Node::Rest => Type::Bytes,
            Node::String | Node::Enum(_) | Node::Symbols(_) => Type::String,
            Node::Date | Node::Time(_) => Type::Timestamp,
            Node::Decimal { precision, scale, .. } => {
                Type::Decimal { precision: *precision, scale: *scale }
            }
            Node::Array(of) if depth < 8 => Type::List(Box::new(self.column_at(*of, depth + 1))),
            Node::Default(_, of) => self.column_at(*of, depth),
            Node::Array(_)
            | Node::Null
            | Node::Map(_)
            | Node::Union(_)
            | Node::Record(_)
            | Node::Never(_) => Type::Json,
        }
    }
    /// Whether a column of type `ty` can hold the node's values.
    pub(super) fn fits(&self, id: Id, ty: &Type) -> bool {
        if self.column(id) == *ty {
            return true;
        }
        match (self.node(self.nullable(id).0), ty) {
            (Node::Array(of), Type::List(t)) => self.fits(*of, t),
            (_, Type::Json) => true,
            (Node::Null, _) => true,
            (Node::Int | Node::Long, Type::Float | Type::Timestamp) => true,
            // Release 0.5.0 wrote them as strings.
            (
                Node::Int | Node::Long | Node::Date | Node::Time(_) | Node::String,
                Type::Micros { .. },
            ) => true,
            (Node::Date | Node::Time(_), Type::Int | Type::String) => true,
            (Node::Bytes | Node::Fixed(_) | Node::Rest, Type::String) => true,
            // Released programs read decimals as raw bytes.
            (Node::Decimal { .. }, Type::Bytes | Type::String | Type::Float) => true,
            (Node::Decimal { .. }, _) => self.column(id).fits(ty),
            (Node::String | Node::Enum(_), Type::Bytes) => true,
            _ => false,
        }
    }
    /// Whether the node is a timestamp more precise than milliseconds.
    pub(super) fn is_sub_millisecond(&self, id: Id) -> bool {
        matches!(self.node(self.nullable(id).0), Node::Time(per_ms) if *per_ms > 1)
    }
    /// Infers the columns. Nested records get dotted names, and a recursive record is json. A
    /// schema that is not a record gives one column called `name`.
    pub fn fields(&self, name: &str) -> Result<Vec<Field>> {
        if self.record(self.root).is_none() {
            return Ok(vec![Field::new(name, self.column(self.root))]);
        }
        let mut out = Vec::new();
        self.flatten(self.root, "", &mut vec![self.root], &mut out)?;
        Ok(out)
    }
    pub(super) fn unknown_field(&self, name: &str) -> Result<Error> {
        let known = self.fields("value")?;
        let names: Vec<&str> = known.iter().map(|f| f.name.as_str()).collect();
        let near = nearest(name, &names).map_or_default(|n| format!("; did you mean \"{n}\"?"));
        Ok(Error::invalid_arg(format!(
            "the Avro schema has no field \"{name}\" among {}{near}",
            names.join(", ")
        )))
    }
    pub(super) fn type_mismatch(&self, id: Id, f: &Field) -> Error {
        let is = if f.ty.is_nested() { self.typed_column(id) } else { self.column(id) };
        Error::invalid_arg(format!(
            "column \"{}\" is {}, but the Avro schema's field is {is}",
            f.name, f.ty
        ))
    }
    fn flatten(
        &self,
        record: Id,
        prefix: &str,
        within: &mut Vec<Id>,
        out: &mut Vec<Field>,
    ) -> Result<()> {
        for (name, id) in self.record(record).unwrap_or_default() {
            let name = format!("{prefix}{name}");
            let inner = self.nullable(*id).0;
            if self.record(inner).is_some_and(|fields| !fields.is_empty())
                && !within.contains(&inner)
            {
                within.push(inner);
                self.flatten(inner, &format!("{name}."), within, out)?;
                within.pop();
            } else {
                out.push(Field::new(name, self.column(*id)));
            }
            if out.len() > COLUMNS_MAX {
                return Err(Error::invalid_arg(format!(
                    "the Avro schema has more than {COLUMNS_MAX} columns; declare the ones \
                     you need"
                )));
            }
        }
        Ok(())
    }
}

/// Builds the table from a parsed schema.
struct Builder<'a> {
    parsed: &'a Avro,
    /// The ids of named types, by full name.
    ids: HashMap<&'a str, Id>,
    schema: Schema,
}

fn invalid_schema(what: impl std::fmt::Display) -> Error {
    Error::invalid_arg(format!("invalid Avro schema: {what}"))
}

impl<'a> Builder<'a> {
    fn add(&mut self, node: Node) -> Id {
        self.schema.nodes.push(node);
        self.schema.nodes.len() - 1
    }

    fn node(&mut self, node: &'a avro::Node) -> Result<Id> {
        let node = match node {
            avro::Node::Name(name) => return self.named(name),
            avro::Node::Array(items, _) => Node::Array(self.node(items)?),
            avro::Node::Map(values, _) => Node::Map(self.node(values)?),
            avro::Node::Union(branches) if branches.is_empty() => {
                return Err(invalid_schema("a union has no types"));
            }
            avro::Node::Union(branches) => {
                Node::Union(branches.iter().map(|b| self.node(b)).collect::<Result<_>>()?)
            }
            avro::Node::Primitive(plain, properties) => {
                let properties = object(properties);
                let node = primitive(*plain, &properties);
                let id = self.schema.nodes.len();
                self.schema.logical.extend(annotation(&node, &properties, &[]).map(|l| (id, l)));
                node
            }
        };
        Ok(self.add(node))
    }

    fn named(&mut self, name: &'a str) -> Result<Id> {
        if let Some(id) = self.ids.get(name) {
            return Ok(*id);
        }

        // The id is assigned first, since a record may contain itself.
        let id = self.add(Node::Null);
        self.ids.insert(name, id);
        let definition = self.parsed.named(name);
        let properties = object(&definition.properties);
        let aliases = definition.aliases.iter().map(avro::Name::full).collect();
        let mut named = NamedType { name: name.to_owned(), aliases, default: None };

        let node = match &definition.shape {
            Shape::Enum { symbols, default } => {
                named.default.clone_from(default);
                Node::Enum(symbols.clone())
            }
            Shape::Fixed { size } => {
                decimal(&properties, Some(*size as usize)).unwrap_or(Node::Fixed(*size as usize))
            }
            Shape::Record { fields, .. } => {
                let mut columns = Vec::new();
                for (position, field) in fields.iter().enumerate() {
                    if field.name.is_empty() {
                        return Err(invalid_schema(format!(
                            "a field of \"{name}\" has an empty name"
                        )));
                    }
                    let default = field.default.as_ref().map(Json::to_value);
                    self.schema.field_attributes.insert(
                        (id, position),
                        FieldAttributes { aliases: field.aliases.clone(), default },
                    );
                    columns.push((field.name.clone(), self.node(&field.node)?));
                }
                Node::Record(columns)
            }
        };

        self.schema.logical.extend(annotation(&node, &properties, &named.aliases).map(|l| (id, l)));
        self.schema.named.insert(id, named);
        self.schema.nodes[id] = node;
        Ok(id)
    }
}

fn object(properties: &avro::Properties) -> Value {
    properties.iter().map(|(name, value)| (name, value.to_value())).collect()
}

/// A primitive type, or its logical type if that has a node of its own.
fn primitive(plain: Primitive, properties: &Value) -> Node {
    match (plain, properties["logicalType"].as_str().unwrap_or_default()) {
        (Primitive::Int, "date") => Node::Date,
        (Primitive::Long, "timestamp-millis" | "local-timestamp-millis") => Node::Time(1),
        (Primitive::Long, "timestamp-micros" | "local-timestamp-micros") => Node::Time(1000),
        (Primitive::Long, "timestamp-nanos" | "local-timestamp-nanos") => Node::Time(1_000_000),
        (Primitive::Bytes, _) => decimal(properties, None).unwrap_or(Node::Bytes),
        (Primitive::Null, _) => Node::Null,
        (Primitive::Boolean, _) => Node::Bool,
        (Primitive::Int, _) => Node::Int,
        (Primitive::Long, _) => Node::Long,
        (Primitive::Float, _) => Node::Float,
        (Primitive::Double, _) => Node::Double,
        (Primitive::String, _) => Node::String,
    }
}

/// The logical type of a node, by Avro's `logicalType` or the `connect.name` of Connect's
/// converters.
fn annotation(node: &Node, v: &Value, aliases: &[String]) -> Option<LogicalType> {
    Some(match (node, v["logicalType"].as_str().unwrap_or_default()) {
        (Node::Int, "time-millis") => LogicalType::Time { per_ms: 1 },
        (Node::Long, "time-micros") => LogicalType::Time { per_ms: 1000 },
        (Node::Bytes | Node::Fixed(_), "decimal") => {
            LogicalType::Decimal { scale: v["scale"].as_i64().unwrap_or(0) }
        }
        (Node::Bytes, "big-decimal") => LogicalType::VariableDecimal,
        (Node::Fixed(12), "duration") => LogicalType::Duration,
        (Node::Fixed(16), "uuid") => LogicalType::Uuid,
        (Node::Int | Node::Long | Node::Bytes | Node::String, _) => {
            LogicalType::from_connect(v["connect.name"].as_str()?, &v["connect.parameters"])?
        }
        // The union of a subject's versions keeps a record's full name only as an alias.
        (Node::Record(_), _) => aliases
            .iter()
            .map(String::as_str)
            .chain(v["connect.name"].as_str())
            .find_map(|name| LogicalType::from_connect(name, &Value::Null))?,
        _ => return None,
    })
}

/// A decimal that a decimal column can hold. Wider ones are bytes with an `annotation`.
fn decimal(v: &Value, size: Option<usize>) -> Option<Node> {
    // A column value needs at most 16 bytes.
    if v["logicalType"] != "decimal" || size.is_some_and(|n| n > 64) {
        return None;
    }
    let number = |name: &str| v[name].as_u64().and_then(|n| u8::try_from(n).ok());
    let scale = if v["scale"].is_null() { 0 } else { number("scale")? };
    let Ok(Type::Decimal { precision, scale }) = Type::decimal(number("precision")?, scale) else {
        return None;
    };
    Some(Node::Decimal { precision, scale, size })
}
