//! Loads a JSON Schema into a graph of nodes. Several constraints in one schema, such as a type and
//! an enum, become an `allOf`.

use super::resolve::{Draft, Index, ResourceId};
use super::{
    Additional, Array, Combinator, Decimal, JsonSchema, Node, NodeId, Number, Object, Pattern,
    Shape, Text, validate,
};
use crate::budget::{Budget, NODE_BYTES};
use crate::format::Validation;
use crate::json::{FloatFormat, Json};
use crate::model::{Fingerprint, fingerprint};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

type Load<T> = Result<T, String>;

const OBJECT: [&str; 11] = [
    "properties",
    "required",
    "minProperties",
    "maxProperties",
    "dependencies",
    "patternProperties",
    "additionalProperties",
    "propertyNames",
    "dependentRequired",
    "dependentSchemas",
    "unevaluatedProperties",
];
const ARRAY: [&str; 8] = [
    "items",
    "additionalItems",
    "minItems",
    "maxItems",
    "uniqueItems",
    "contains",
    "prefixItems",
    "unevaluatedItems",
];
const NUMBER: [&str; 5] =
    ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"];
const TEXT: [&str; 4] = ["minLength", "maxLength", "pattern", "format"];

/// URI prefixes of meta-schemas, which are not resolved.
const META: [&str; 2] = ["http://json-schema.org/", "https://json-schema.org/"];

impl JsonSchema {
    /// Parses a schema. `references` has the name and text of each referenced schema.
    pub fn read(
        text: &str,
        references: &[(String, String)],
        validation: Validation,
        budget: &Budget,
    ) -> Load<JsonSchema> {
        let json = Json::read(text)?;
        if !matches!(json, Json::Object(_) | Json::Bool(_)) {
            return Err("Invalid JSON schema: expected an object or boolean at the root".into());
        }
        let read = |(name, text): &(String, String)| Ok((name.clone(), Json::read(text)?));
        let others: Vec<(String, Json)> = references.iter().map(read).collect::<Load<_>>()?;
        let mut loader = Loader {
            index: Index::new(&json, &others, budget)?,
            validation,
            budget,
            nodes: Vec::new(),
            ref_targets: HashMap::new(),
            pending: Vec::new(),
        };
        // A `$ref` to the root gets its own node, so its differences are reported separately.
        let root = loader.child(0, &json);
        while let Some((id, base, json)) = loader.pending.pop() {
            let base = loader.index.enter(base, json)?;
            let fingerprint = loader.nodes[id].fingerprint;
            loader.nodes[id] = Node { fingerprint, ..loader.node(base, json)? };
        }
        let nodes = loader.nodes;
        Ok(JsonSchema { json, nodes, root })
    }
}

struct Loader<'a> {
    index: Index<'a>,
    validation: Validation,
    budget: &'a Budget,
    nodes: Vec<Node>,
    /// The targets of references.
    ref_targets: HashMap<*const Json, NodeId>,
    /// Nodes that have an id but are not loaded yet.
    pending: Vec<(NodeId, ResourceId, &'a Json)>,
}

fn excerpt(json: &Json) -> String {
    json.to_text(FloatFormat::Exact).chars().take(100).collect()
}

impl<'a> Loader<'a> {
    fn add(&mut self, shape: Shape) -> NodeId {
        self.nodes.push(Node { shape, ..Node::default() });
        self.nodes.len() - 1
    }
    /// Allocates a node to load later, which avoids recursion and terminates on cycles.
    fn child(&mut self, base: ResourceId, json: &'a Json) -> NodeId {
        let id = self.add(Shape::Any);
        self.pending.push((id, base, json));
        id
    }

    fn fingerprint(&self, json: &Json, fractions: FloatFormat) -> Load<Fingerprint> {
        let text = json.sorted().to_text(fractions);
        self.budget.spend(text.len())?;
        Ok(fingerprint([&*text]))
    }

    /// Returns the target node of a reference.
    fn lookup(&mut self, base: ResourceId, reference: &str) -> Load<NodeId> {
        if META.iter().any(|m| reference.starts_with(m)) {
            return Ok(self.add(Shape::Any));
        }
        let (base, json) = self.index.resolve(base, reference)?;
        if let Some(id) = self.ref_targets.get(&std::ptr::from_ref(json)) {
            return Ok(*id);
        }
        let id = self.child(base, json);
        self.ref_targets.insert(json, id);
        Ok(id)
    }

    fn node(&mut self, base: ResourceId, json: &'a Json) -> Load<Node> {
        let members = match json {
            Json::Bool(true) => return Ok(Node::default()),
            Json::Bool(false) => return Ok(Node { shape: Shape::Nothing, ..Node::default() }),
            Json::Object(members) => members,
            _ => {
                return Err(format!(
                    "a schema must be an object or a boolean, not {}",
                    excerpt(json)
                ));
            }
        };

        let entries: usize =
            members.iter().map(|(_, v)| 1 + v.items().len() + v.members().len()).sum();
        self.budget.allocate(size_of::<Node>() + NODE_BYTES * entries)?;
        let draft = self.index.resources[base].draft;
        let modern = draft == Draft::Modern;
        // Referenced schemas are stored already, whatever the rules were then.
        let strict =
            self.validation == Validation::Strict && self.index.resources[base].document == 0;

        let mut parts = Vec::new();
        let mut bare = false;
        if let Some(reference) = json.get("$ref") {
            let reference = reference.as_str().ok_or("$ref must be a string")?;
            parts.push(Shape::Reference(self.lookup(base, reference)?));
            bare = !modern;
        }

        // A dynamic reference is compared by its initial target.
        for keyword in ["$dynamicRef", "$recursiveRef"].into_iter().filter(|_| modern) {
            match json.get(keyword).and_then(Json::as_str).map(|r| self.lookup(base, r)) {
                Some(Ok(target)) => parts.push(Shape::Reference(target)),
                Some(Err(why)) if strict => return Err(why),
                _ => {}
            }
        }

        if strict && !bare {
            validate::keywords(json, draft, self.budget)?;
            for subschema in validate::uncompared(json, draft) {
                self.child(base, subschema);
            }
        }
        if !bare {
            self.parts(base, json, members.iter().map(|(n, _)| &**n).collect(), &mut parts)?;
        }

        let shape = if parts.len() > 1 {
            Shape::Combined(Combinator::All, parts.into_iter().map(|p| self.add(p)).collect())
        } else {
            parts.pop().unwrap_or_default()
        };
        let connect_bytes = json.get("connect.type").and_then(Json::as_str) == Some("bytes");
        Ok(Node {
            shape,
            has_default: json.get("default").is_some(),
            connect_bytes,
            fingerprint: None,
        })
    }

    /// Collects a schema's constraints. Keywords of a declared type belong to that type's
    /// constraint. Other keywords add a constraint for the type that they apply to.
    fn parts(
        &mut self,
        base: ResourceId,
        json: &'a Json,
        mut left: HashSet<&'a str>,
        parts: &mut Vec<Shape>,
    ) -> Load<()> {
        if let Some(values) = json.get("enum") {
            let Json::List(values) = values else { return Err("enum must be an array".into()) };
            let values = values.iter().map(|v| self.fingerprint(v, FloatFormat::Double));
            parts.push(Shape::Enum(values.collect::<Load<_>>()?));
        }

        for combinator in [Combinator::All, Combinator::Any, Combinator::One] {
            let Some(several) = json.get(combinator.name()) else { continue };
            let Json::List(several) = several else {
                return Err(format!("{} must be an array", combinator.name()));
            };
            let mut seen = HashSet::new();
            let mut branches = Vec::new();
            for branch in several {
                let fingerprint = self.fingerprint(branch, FloatFormat::Exact)?;
                if seen.insert(fingerprint) {
                    let id = self.child(base, branch);
                    self.nodes[id].fingerprint = Some(fingerprint);
                    branches.push(id);
                }
            }
            parts.push(Shape::Combined(combinator, branches));
        }

        if let Some(not) = json.get("not") {
            parts.push(Shape::Not(self.child(base, not)));
        }
        if let Some(value) = json.get("const") {
            parts.push(Shape::Const(self.fingerprint(value, FloatFormat::Exact)?));
        }

        let mut of_type = |loader: &mut Self, name: &Json| {
            let name = name.as_str().ok_or("type must be a string or an array of strings")?;
            let (shape, own): (_, &[&str]) = match name {
                "string" => (Shape::Text(text(json)?), &TEXT),
                "integer" | "number" => (Shape::Number(number(json, name == "integer")?), &NUMBER),
                "boolean" => (Shape::Boolean, &[]),
                "null" => (Shape::Null, &[]),
                "array" => (loader.array(base, json)?, &ARRAY),
                "object" => (loader.object(base, json)?, &OBJECT),
                other => return Err(format!("unknown type: [{other}]")),
            };
            left.retain(|k| !own.contains(k));
            Ok(shape)
        };

        match json.get("type") {
            None => {}
            Some(Json::List(types)) => {
                let mut seen = HashSet::new();
                let types = types.iter().filter(|t| seen.insert(t.as_str()));
                let types = types.map(|t| of_type(self, t)).collect::<Load<Vec<_>>>()?;
                let types = types.into_iter().map(|t| self.add(t)).collect();
                parts.push(Shape::Combined(Combinator::Any, types));
            }
            Some(one) => parts.push(of_type(self, one)?),
        }

        let has = |keywords: &[&str]| keywords.iter().any(|k| left.contains(k));
        if has(&ARRAY) {
            parts.push(self.array(base, json)?);
        }
        if has(&OBJECT) {
            parts.push(self.object(base, json)?);
        }
        if has(&NUMBER) {
            parts.push(Shape::Number(number(json, false)?));
        }
        if has(&TEXT) {
            parts.push(Shape::Text(text(json)?));
        }
        if has(&["if", "then", "else"]) {
            parts.push(Shape::Conditional);
        }
        Ok(())
    }

    fn additional(&mut self, base: ResourceId, json: Option<&'a Json>) -> Additional {
        match json {
            None | Some(Json::Bool(true)) => Additional::Open,
            Some(Json::Bool(false)) => Additional::Closed,
            Some(schema) => Additional::Of(self.child(base, schema)),
        }
    }
    fn children(
        &mut self,
        base: ResourceId,
        json: &'a Json,
        name: &str,
    ) -> Load<Vec<(String, NodeId)>> {
        match json.get(name) {
            None => Ok(Vec::new()),
            Some(Json::Object(members)) => {
                Ok(members.iter().map(|(n, s)| (n.clone(), self.child(base, s))).collect())
            }
            Some(_) => Err(format!("{name} is not an object")),
        }
    }

    fn object(&mut self, base: ResourceId, json: &'a Json) -> Load<Shape> {
        let mut object = Object {
            properties: self
                .children(base, json, "properties")?
                .into_iter()
                .collect::<BTreeMap<_, _>>(),
            required: texts(json.get("required"), "required")?,
            patterns: self
                .children(base, json, "patternProperties")?
                .into_iter()
                .map(|(p, id)| (Pattern::new(p), id))
                .collect(),
            additional: self.additional(base, json.get("additionalProperties")),
            unevaluated: json.get("unevaluatedProperties").map(|s| self.child(base, s)),
            size: limits(json, ["minProperties", "maxProperties"])?,
            dependent_schemas: self
                .children(base, json, "dependentSchemas")?
                .into_iter()
                .collect::<BTreeMap<_, _>>(),
            ..Object::default()
        };
        for needs in [json.get("dependencies"), json.get("dependentRequired")].into_iter().flatten()
        {
            for (name, what) in needs.members() {
                if let Json::List(_) = what {
                    object.dependent_required.insert(name.clone(), texts(Some(what), name)?);
                } else {
                    object.dependent_schemas.insert(name.clone(), self.child(base, what));
                }
            }
        }
        Ok(Shape::Object(Box::new(object)))
    }

    fn array(&mut self, base: ResourceId, json: &'a Json) -> Load<Shape> {
        let modern = json.get("prefixItems").is_some();
        let (items, first) = match json.get("items") {
            Some(Json::List(first)) => (json.get("additionalItems"), Some(first)),
            items if modern => (
                items,
                json.get("prefixItems")
                    .and_then(|p| if let Json::List(l) = p { Some(l) } else { None }),
            ),
            _ => (json.get("additionalItems"), None),
        };
        let all = json.get("items").filter(|_| first.is_none());
        let array = Array {
            items: all.map(|s| self.child(base, s)),
            prefix_items: first.into_iter().flatten().map(|s| self.child(base, s)).collect(),
            additional: self.additional(base, items),
            unevaluated: json.get("unevaluatedItems").map(|s| self.child(base, s)),
            size: limits(json, ["minItems", "maxItems"])?,
            unique: json.get("uniqueItems").and_then(Json::as_bool).unwrap_or_default(),
            contains: match json.get("contains") {
                Some(_) if self.index.resources[base].draft == Draft::Modern => {
                    let [least, most] = limits(json, ["minContains", "maxContains"])?;
                    [least.or(Decimal::of(&Json::int(1))), most]
                }
                _ => [None; 2],
            },
        };
        Ok(Shape::Array(Box::new(array)))
    }
}

fn texts(list: Option<&Json>, name: &str) -> Load<BTreeSet<String>> {
    let wrong = || format!("{name} must be an array of strings");
    match list {
        None => Ok(BTreeSet::new()),
        Some(Json::List(all)) => {
            all.iter().map(|t| t.as_str().map(str::to_owned).ok_or_else(wrong)).collect()
        }
        Some(_) => Err(wrong()),
    }
}

fn limits<const N: usize>(json: &Json, names: [&str; N]) -> Load<[Option<Decimal>; N]> {
    for name in names {
        if json.get(name).is_some_and(|v| Decimal::of(v).is_none()) {
            return Err(format!("{name} is not a number"));
        }
    }
    Ok(names.map(|n| json.get(n).and_then(Decimal::of)))
}

fn text(json: &Json) -> Load<Text> {
    let pattern = json.get("pattern");
    if pattern.is_some_and(|p| p.as_str().is_none()) {
        return Err("pattern must be a string".into());
    }
    Ok(Text {
        length: limits(json, ["minLength", "maxLength"])?,
        pattern: pattern.and_then(Json::as_str).map(str::to_owned),
    })
}

fn number(json: &Json, integer: bool) -> Load<Number> {
    let [least, most] = limits(json, ["minimum", "maximum"])?;
    // In draft 4 these two are booleans that modify `minimum` and `maximum`.
    let exclusive = |name| json.get(name).and_then(Decimal::of);
    let limits = [least, most, exclusive("exclusiveMinimum"), exclusive("exclusiveMaximum")];
    let multiple_of = match json.get("multipleOf") {
        None => None,
        Some(Json::Number(n)) if n.parse::<f64>().is_ok_and(|n| n != 0.0) => Some(n.clone()),
        Some(_) => return Err("multipleOf must be a nonzero number".into()),
    };
    Ok(Number { integer, limits, multiple_of })
}
