//! Writes the canonical Avro text that Confluent Schema Registry stores: attributes in Avro's
//! order, and each named type defined at its first use.

use super::normalize::{each_properties, sort_properties};
use super::{Avro, Field, NESTED_MAX, Name, Named, Node, Properties, Shape};
use crate::json::{FloatFormat, Json, quote};
use std::collections::BTreeSet;
use std::fmt::Write;

struct Writer<'a> {
    schema: &'a Avro,
    out: String,
    seen: BTreeSet<String>,
    depth: usize,
}

impl Avro {
    /// The stored text. Types from schema references appear by name only.
    pub fn canonical(&self) -> Result<String, String> {
        self.write(self.imported.clone())
    }
    /// The canonical text with referenced types inlined.
    pub fn resolved(&self) -> Result<String, String> {
        self.write(BTreeSet::new())
    }
    fn write(&self, seen: BTreeSet<String>) -> Result<String, String> {
        let mut writer = Writer { schema: self, out: String::new(), seen, depth: 0 };
        writer.node(&self.root, None)?;
        Ok(writer.out)
    }
    /// The text of one type, for error messages.
    pub(super) fn text_of(&self, node: &Node) -> String {
        let mut writer =
            Writer { schema: self, out: String::new(), seen: BTreeSet::new(), depth: 0 };
        writer.node(node, None).map_or_else(|e| e, |()| writer.out)
    }
    /// A text that is equal for schemas with the same meaning and docs.
    pub fn lookup_text(&self) -> Result<String, String> {
        let mut plain = self.clone();
        for named in plain.named.values_mut() {
            named.aliases.sort();
            sort_properties(&mut named.properties);
            let Shape::Record { fields, .. } = &mut named.shape else { continue };
            for field in fields {
                field.aliases.sort();
                field.default = field.default.as_ref().map(Json::sorted);
                sort_properties(&mut field.properties);
                each_properties(&mut field.node, |_, properties| sort_properties(properties));
            }
        }
        each_properties(&mut plain.root, |_, properties| sort_properties(properties));
        plain.resolved()
    }
    pub fn field_names(&self) -> Vec<&str> {
        let Node::Name(root) = &self.root else { return Vec::new() };
        match &self.named(root).shape {
            Shape::Record { fields, .. } => fields.iter().map(|f| &*f.name).collect(),
            _ => Vec::new(),
        }
    }
}

impl Named {
    /// Whether two definitions of a name are equal, ignoring docs and aliases.
    pub(super) fn is_equivalent(&self, other: &Named) -> bool {
        fn essence(f: &Field) -> impl PartialEq {
            (&f.name, &f.node, &f.default, &f.order, &f.properties)
        }
        self.properties == other.properties
            && match (&self.shape, &other.shape) {
                (Shape::Record { error, fields }, Shape::Record { error: e, fields: others }) => {
                    error == e && fields.iter().map(essence).eq(others.iter().map(essence))
                }
                (shape, other) => shape == other,
            }
    }
}

impl Writer<'_> {
    /// Writes an object key, after a comma unless it is the first.
    fn member(&mut self, name: &str) {
        let first = self.out.ends_with('{');
        if !first {
            self.out.push(',');
        }
        quote(&mut self.out, name);
        self.out.push(':');
    }
    fn text(&mut self, name: &str, text: &str) {
        self.member(name);
        quote(&mut self.out, text);
    }
    fn properties(&mut self, properties: &Properties) {
        for (name, value) in properties {
            self.member(name);
            value.write(&mut self.out, FloatFormat::Double);
        }
    }
    fn list<T>(
        &mut self,
        items: &[T],
        mut write: impl FnMut(&mut Self, &T) -> Result<(), String>,
    ) -> Result<(), String> {
        self.out.push('[');
        for (i, item) in items.iter().enumerate() {
            if i > 0 {
                self.out.push(',');
            }
            write(self, item)?;
        }
        self.out.push(']');
        Ok(())
    }

    fn node(&mut self, node: &Node, namespace: Option<&str>) -> Result<(), String> {
        if self.depth == NESTED_MAX {
            return Err(format!(
                "more than {NESTED_MAX} nested types, which is the limit for Avro"
            ));
        }
        self.depth += 1;
        self.contents(node, namespace)?;
        self.depth -= 1;
        Ok(())
    }

    fn contents(&mut self, node: &Node, namespace: Option<&str>) -> Result<(), String> {
        let (type_, member, inner, properties) = match node {
            Node::Union(branches) => return self.list(branches, |w, b| w.node(b, namespace)),
            Node::Name(name) => return self.named(name, namespace),
            Node::Primitive(plain, properties) if properties.is_empty() => {
                quote(&mut self.out, plain.name());
                return Ok(());
            }
            Node::Primitive(plain, properties) => (plain.name(), "", None, properties),
            Node::Array(inner, properties) => ("array", "items", Some(inner), properties),
            Node::Map(inner, properties) => ("map", "values", Some(inner), properties),
        };
        self.out.push('{');
        self.text("type", type_);
        if let Some(inner) = inner {
            self.member(member);
            self.node(inner, namespace)?;
        }
        self.properties(properties);
        self.out.push('}');
        Ok(())
    }

    fn named(&mut self, name: &str, namespace: Option<&str>) -> Result<(), String> {
        let schema = self.schema;
        let named = schema.named(name);
        if !self.seen.insert(name.to_owned()) {
            quote(&mut self.out, &named.name.relative_to(namespace));
            return Ok(());
        }
        self.out.push('{');
        let type_ = match &named.shape {
            Shape::Record { error: true, .. } => "error",
            Shape::Record { .. } => "record",
            Shape::Enum { .. } => "enum",
            Shape::Fixed { .. } => "fixed",
        };
        self.text("type", type_);
        self.text("name", &named.name.name);
        let own = named.name.namespace.as_deref();
        if own != namespace {
            self.text("namespace", own.unwrap_or(""));
        }
        if let Some(doc) = &named.doc {
            self.text("doc", doc);
        }
        self.shape(&named.shape, own)?;
        self.properties(&named.properties);
        self.aliases(&named.aliases, own)?;
        self.out.push('}');
        Ok(())
    }

    fn aliases(&mut self, aliases: &[Name], namespace: Option<&str>) -> Result<(), String> {
        if aliases.is_empty() {
            return Ok(());
        }
        self.member("aliases");
        self.list(aliases, |w, a| {
            quote(&mut w.out, &a.relative_to(namespace));
            Ok(())
        })
    }

    fn shape(&mut self, shape: &Shape, namespace: Option<&str>) -> Result<(), String> {
        match shape {
            Shape::Fixed { size } => {
                self.member("size");
                let _ = write!(self.out, "{size}");
                Ok(())
            }

            Shape::Enum { symbols, default } => {
                self.member("symbols");
                Json::texts(symbols).write(&mut self.out, FloatFormat::Double);
                if let Some(default) = default {
                    self.text("default", default);
                }
                Ok(())
            }

            Shape::Record { fields, .. } => {
                self.member("fields");
                self.list(fields, |w, field| {
                    w.out.push('{');
                    w.text("name", &field.name);
                    w.member("type");
                    w.node(&field.node, namespace)?;
                    if let Some(doc) = &field.doc {
                        w.text("doc", doc);
                    }
                    if let Some(default) = &field.default {
                        w.member("default");
                        default.write(&mut w.out, FloatFormat::Double);
                    }
                    if let Some(order) = &field.order {
                        w.text("order", order);
                    }
                    if !field.aliases.is_empty() {
                        w.member("aliases");
                        Json::texts(&field.aliases).write(&mut w.out, FloatFormat::Double);
                    }
                    w.properties(&field.properties);
                    w.out.push('}');
                    Ok(())
                })
            }
        }
    }
}
