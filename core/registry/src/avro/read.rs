//! Parses and validates an Avro schema, and resolves its names.

use super::{Avro, Field, Name, Named, Node, Primitive, Properties, Shape};
use crate::budget::Budget;
use crate::format::Validation;
use crate::json::{FloatFormat, Json};
use std::collections::{BTreeMap, BTreeSet};

type Read<T> = Result<T, String>;

const RESERVED: [&str; 10] =
    ["doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "type", "aliases"];
const FIELD_RESERVED: [&str; 6] = ["default", "doc", "name", "order", "type", "aliases"];

impl Avro {
    /// Parses a self-contained schema to decode or encode data. Rules that do not affect the
    /// encoding, such as the spelling of names, are not enforced.
    pub fn parse(text: &str) -> Read<Avro> {
        Avro::read(text, &[], Validation::None, &Budget::default())
    }

    /// Parses a schema after those that it refers to.
    pub(crate) fn read(
        text: &str,
        references: &[(String, String)],
        validation: Validation,
        budget: &Budget,
    ) -> Read<Avro> {
        let mut reader =
            Reader { named: BTreeMap::new(), declared: BTreeSet::new(), validation, budget };
        let mut imported = BTreeSet::new();
        for (_, reference) in references {
            if let Node::Name(name) = reader.node(&Json::read(reference)?, None)? {
                imported.insert(name);
            }
        }
        let root = reader.node(&Json::read(text)?, None)?;
        let schema = Avro { root, named: reader.named, imported };
        schema.check_names(validation)?;
        // Reject a schema that is too deep to write now, not on a later request for it.
        schema.resolved()?;
        if validation == Validation::Strict {
            schema.check_defaults(budget)?;
        }
        Ok(schema)
    }

    /// Checks that every name is defined and that the branches of each union are distinct.
    fn check_names(&self, validation: Validation) -> Read<()> {
        let mut pending = vec![&self.root];
        let records = self.named.values().filter_map(|n| match &n.shape {
            Shape::Record { fields, .. } => Some(fields),
            _ => None,
        });
        pending.extend(records.flatten().map(|f| &f.node));
        while let Some(node) = pending.pop() {
            match node {
                Node::Primitive(..) => {}
                Node::Array(inner, _) | Node::Map(inner, _) => pending.push(inner),
                Node::Name(name) if self.named.contains_key(name) => {}
                Node::Name(name) => return Err(format!("Undefined schema: {name}")),
                Node::Union(branches) if validation == Validation::None => pending.extend(branches),
                Node::Union(branches) => {
                    let mut seen = BTreeSet::new();
                    for branch in branches {
                        let name = match branch {
                            Node::Union(_) => return Err("Nested union".into()),
                            Node::Primitive(primitive, _) => primitive.name(),
                            Node::Array(..) => "array",
                            Node::Map(..) => "map",
                            Node::Name(name) => name,
                        };
                        if !seen.insert(name) {
                            return Err(format!("Duplicate in union: {name}"));
                        }
                    }
                    pending.extend(branches);
                }
            }
        }
        Ok(())
    }

    fn check_defaults(&self, budget: &Budget) -> Read<()> {
        for named in self.named.values().filter(|n| !self.imported.contains(&n.name.full())) {
            let Shape::Record { fields, .. } = &named.shape else { continue };
            for field in fields {
                if let Some(default) = field
                    .default
                    .as_ref()
                    .filter(|d| !self.accepts_default(&field.node, d, 0, budget))
                {
                    let (value, record) = (default.to_text(FloatFormat::Double), named.name.full());
                    let wanted = self.text_of(&field.node);
                    return Err(format!(
                        "Invalid default for field {} of {record}: {value} not a {wanted}",
                        field.name
                    ));
                }
            }
        }
        Ok(())
    }

    /// Whether a value may be a default of this type.
    fn accepts_default(&self, node: &Node, value: &Json, depth: usize, budget: &Budget) -> bool {
        let whole = |least: i64, most: i64| value.as_int().is_some_and(|n| n >= least && n <= most);
        // Omitted fields take the record's own defaults, which may be cyclic.
        if depth > super::NESTED_MAX || budget.spend(4 + node.name_len() / 16).is_err() {
            return false;
        }

        match node {
            Node::Primitive(Primitive::Null, _) => value.is_null(),
            Node::Primitive(Primitive::Boolean, _) => value.as_bool().is_some(),
            Node::Primitive(Primitive::Int, _) => whole(i32::MIN.into(), i32::MAX.into()),
            Node::Primitive(Primitive::Long, _) => whole(i64::MIN, i64::MAX),
            Node::Primitive(Primitive::Float | Primitive::Double, _) => {
                matches!(value, Json::Number(_))
                    || matches!(value.as_str(), Some("NaN" | "Infinity" | "-Infinity"))
            }
            Node::Primitive(Primitive::Bytes | Primitive::String, _) => value.as_str().is_some(),
            Node::Array(inner, _) => {
                matches!(value, Json::List(_))
                    && value
                        .items()
                        .iter()
                        .all(|v| self.accepts_default(inner, v, depth + 1, budget))
            }
            Node::Map(inner, _) => {
                let members = value.members();
                matches!(value, Json::Object(_))
                    && members
                        .iter()
                        .all(|(_, v)| self.accepts_default(inner, v, depth + 1, budget))
            }
            Node::Union(branches) => {
                branches.iter().any(|b| self.accepts_default(b, value, depth + 1, budget))
            }
            Node::Name(name) => match &self.named(name).shape {
                Shape::Enum { .. } | Shape::Fixed { .. } => value.as_str().is_some(),
                Shape::Record { fields, .. } => {
                    matches!(value, Json::Object(_))
                        && fields.iter().all(|f| {
                            let given = value.get(&f.name).or(f.default.as_ref());
                            budget.spend(value.members().len() / 8).is_ok()
                                && given.is_some_and(|v| {
                                    self.accepts_default(&f.node, v, depth + 1, budget)
                                })
                        })
                }
            },
        }
    }
}

struct Reader<'a> {
    named: BTreeMap<String, Named>,
    /// Includes the types whose definition has not ended yet.
    declared: BTreeSet<String>,
    validation: Validation,
    budget: &'a Budget,
}

fn text<'a>(json: &'a Json, name: &str) -> Option<&'a str> {
    json.get(name).and_then(Json::as_str)
}
fn excerpt(json: &Json) -> String {
    let text = json.to_text(FloatFormat::Double);
    let end = text.char_indices().nth(200).map_or(text.len(), |(i, _)| i);
    text[..end].to_owned()
}
fn custom_properties(json: &Json, reserved: &[&str]) -> Properties {
    json.members().iter().filter(|(n, _)| !reserved.contains(&&**n)).cloned().collect()
}

impl Reader<'_> {
    /// Enforces a rule that does not affect the encoding.
    fn require(&self, holds: bool, why: impl FnOnce() -> String) -> Read<()> {
        if holds || self.validation == Validation::None { Ok(()) } else { Err(why()) }
    }

    fn aliases(&self, json: &Json) -> Read<Vec<String>> {
        let Some(list) = json.get("aliases") else { return Ok(Vec::new()) };
        self.require(matches!(list, Json::List(_)), || {
            format!("aliases not an array: {}", excerpt(json))
        })?;
        let names = list.items().iter().map(Json::as_str);
        self.require(names.clone().all(|name| name.is_some()), || {
            format!("alias not a string: {}", excerpt(json))
        })?;
        let mut seen = BTreeSet::new();
        Ok(names.flatten().filter(|name| seen.insert(*name)).map(str::to_owned).collect())
    }

    fn node(&mut self, json: &Json, namespace: Option<&str>) -> Read<Node> {
        self.budget.allocate(4 * namespace.map_or(0, str::len))?;
        match json {
            Json::Text(name) => Ok(self.find(name, namespace)),
            Json::List(branches) => {
                let branches =
                    branches.iter().map(|b| self.node(b, namespace)).collect::<Read<_>>()?;
                Ok(Node::Union(branches))
            }
            Json::Object(_) => self.object(json, namespace),
            _ => Err(format!("Schema not yet supported: {}", excerpt(json))),
        }
    }

    fn find(&self, name: &str, namespace: Option<&str>) -> Node {
        if let Some(primitive) = Primitive::of(name) {
            return Node::Primitive(primitive, Vec::new());
        }
        let full = match namespace {
            Some(namespace) if !name.contains('.') => format!("{namespace}.{name}"),
            _ => name.trim_prefix('.').to_owned(),
        };
        // An undeclared name may be a forward reference within the namespace.
        let bare = !self.declared.contains(&full) && self.declared.contains(name);
        Node::Name(if bare { name.to_owned() } else { full })
    }

    fn object(&mut self, json: &Json, namespace: Option<&str>) -> Read<Node> {
        let type_ = match json.get("type") {
            Some(Json::Text(type_)) => &**type_,
            Some(inner) if self.validation == Validation::None => {
                return self.node(inner, namespace);
            }
            _ => return Err(format!("No type: {}", excerpt(json))),
        };
        let inner =
            |name: &str| json.get(name).ok_or_else(|| format!("No {name}: {}", excerpt(json)));
        if let Some(primitive) = Primitive::of(type_) {
            return Ok(Node::Primitive(primitive, custom_properties(json, &RESERVED)));
        }
        match type_ {
            "array" => Ok(Node::Array(
                Box::new(self.node(inner("items")?, namespace)?),
                custom_properties(json, &RESERVED),
            )),
            "map" => Ok(Node::Map(
                Box::new(self.node(inner("values")?, namespace)?),
                custom_properties(json, &RESERVED),
            )),
            "record" | "error" | "enum" | "fixed" => self.define(json, type_, namespace),
            name => Ok(self.find(name, namespace)),
        }
    }

    fn define(&mut self, json: &Json, type_: &str, namespace: Option<&str>) -> Read<Node> {
        let name =
            text(json, "name").ok_or_else(|| format!("No name in schema: {}", excerpt(json)))?;
        let name = self.name(name, text(json, "namespace").or(namespace))?;
        self.require(Primitive::of(&name.full()).is_none(), || {
            format!("Schemas may not be named after primitives: {}", name.name)
        })?;
        self.declared.insert(name.full());
        let aliases = self.aliases(json)?;
        let mut properties = custom_properties(json, &RESERVED);
        let shape = match type_ {
            "enum" => {
                properties.retain(|(n, _)| n != "default");
                self.symbols(json)?
            }
            "fixed" => {
                let size = json
                    .get("size")
                    .and_then(Json::as_int)
                    .filter(|s| (0..=i32::MAX.into()).contains(s));
                Shape::Fixed {
                    size: size.ok_or_else(|| format!("Invalid or no size: {}", excerpt(json)))?,
                }
            }
            _ => self.fields(json, &name, type_ == "error")?,
        };
        let aliases =
            aliases.iter().map(|a| self.name(a, name.namespace.as_deref())).collect::<Read<_>>()?;
        let full = name.full();
        let named =
            Named { name, doc: text(json, "doc").map(str::to_owned), aliases, properties, shape };
        match self.named.get(&full) {
            Some(other) if !other.is_equivalent(&named) => {
                return Err(format!("Can't redefine: {full}"));
            }
            Some(_) => {}
            None => drop(self.named.insert(full.clone(), named)),
        }
        Ok(Node::Name(full))
    }

    fn symbols(&self, json: &Json) -> Read<Shape> {
        let Some(Json::List(all)) = json.get("symbols") else {
            return Err(format!("Enum has no symbols: {}", excerpt(json)));
        };
        let mut seen = BTreeSet::new();
        let mut symbols = Vec::with_capacity(all.len());
        for symbol in all {
            let symbol = symbol.as_str().ok_or("enum symbols must be strings")?;
            self.validate_name(symbol)?;
            self.require(seen.insert(symbol), || format!("Duplicate enum symbol: {symbol}"))?;
            symbols.push(symbol.to_owned());
        }
        let default = text(json, "default").map(str::to_owned);
        if let Some(d) = &default {
            self.require(seen.contains(&**d), || {
                format!("The Enum Default: {d} is not in the enum symbol set: {symbols:?}")
            })?;
        }
        Ok(Shape::Enum { symbols, default })
    }

    fn fields(&mut self, json: &Json, name: &Name, error: bool) -> Read<Shape> {
        let Some(Json::List(all)) = json.get("fields") else {
            return Err(format!("Record has no fields: {}", excerpt(json)));
        };
        let mut seen = BTreeSet::new();
        let mut fields = Vec::with_capacity(all.len());
        for field in all {
            let field = self.field(field, name.namespace.as_deref())?;
            if !seen.insert(field.name.clone()) {
                return Err(format!("Duplicate field {} in record {}", field.name, name.full()));
            }
            fields.push(field);
        }
        Ok(Shape::Record { error, fields })
    }

    fn field(&mut self, json: &Json, namespace: Option<&str>) -> Read<Field> {
        let name = text(json, "name").ok_or_else(|| format!("No field name: {}", excerpt(json)))?;
        self.validate_name(name)?;
        let type_ = json.get("type").ok_or_else(|| format!("No field type: {}", excerpt(json)))?;
        let node = self.node(type_, namespace)?;
        let order = text(json, "order").map(str::to_ascii_lowercase);
        let valid = matches!(order.as_deref(), None | Some("ascending" | "descending" | "ignore"));
        self.require(valid, || {
            format!("the order of field {name} must be ascending, descending or ignore")
        })?;
        let mut default = json.get("default").cloned();
        if let (Node::Primitive(Primitive::Float | Primitive::Double, _), Some(Json::Text(t))) =
            (&node, &default)
            && let Some(number) = t.parse::<f64>().ok().filter(|n| n.is_finite())
        {
            default = Some(Json::Number(format!("{number:?}")));
        }
        Ok(Field {
            name: name.to_owned(),
            node,
            doc: text(json, "doc").map(str::to_owned),
            default,
            order: order.filter(|o| o != "ascending"),
            aliases: self.aliases(json)?,
            properties: custom_properties(json, &FIELD_RESERVED),
        })
    }

    /// Parses a name. An unqualified name takes the given namespace.
    fn name(&self, name: &str, namespace: Option<&str>) -> Read<Name> {
        let (namespace, name) =
            name.rsplit_once('.').map_or((namespace, name), |(s, n)| (Some(s), n));
        self.validate_name(name)?;
        let namespace = namespace.filter(|s| !s.is_empty());
        self.budget.allocate(8 * namespace.map_or(0, str::len))?;
        if self.validation == Validation::Strict {
            namespace
                .map_or(Ok(()), |s| s.split('.').try_for_each(|part| self.validate_name(part)))?;
        }
        Ok(Name { namespace: namespace.map(str::to_owned), name: name.to_owned() })
    }

    fn validate_name(&self, name: &str) -> Read<()> {
        let strict = self.validation == Validation::Strict;
        let letter =
            |c: char| c == '_' || if strict { c.is_ascii_alphabetic() } else { c.is_alphabetic() };
        let digit = |c: char| if strict { c.is_ascii_digit() } else { c.is_alphanumeric() };
        match name.chars().next() {
            _ if self.validation == Validation::None => Ok(()),
            None => Err("Empty name".into()),
            Some(first) if !letter(first) => Err(format!("Illegal initial character: {name}")),
            _ if !name.chars().all(|c| letter(c) || digit(c)) => {
                Err(format!("Illegal character in: {name}"))
            }
            _ => Ok(()),
        }
    }
}
