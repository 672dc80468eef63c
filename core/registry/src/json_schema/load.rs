//! From JSON to nodes. Owns: which keywords make which part, and where references lead. A schema
//! with several parts (a type and an enum, say) is all of them.

use super::{Array, How, Id, JsonSchema, Node, Number, Object, Rest, Shape, Text};
use crate::json::{Fractions, Json};
use std::collections::BTreeMap;
use std::collections::{HashMap, HashSet};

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

/// Schemas of the language itself, which need not be looked up.
const META: [&str; 2] = ["http://json-schema.org/", "https://json-schema.org/"];

impl JsonSchema {
    /// Reads a schema; `references` are what it may refer to, by the names under which it does.
    pub fn read(text: &str, references: &[(String, String)]) -> Load<JsonSchema> {
        let json = Json::read(text)?;
        if !matches!(json, Json::Object(_) | Json::Bool(_)) {
            return Err("Invalid JSON schema: expected an object or boolean at the root".into());
        }
        let read = |(name, text): &(String, String)| Ok((name.clone(), Json::read(text)?));
        let others: Vec<(String, Json)> = references.iter().map(read).collect::<Load<_>>()?;
        let mut loader = Loader {
            files: Vec::new(),
            nodes: Vec::new(),
            places: HashMap::new(),
            open: Vec::new(),
        };
        loader.files.push(File::of("", &json));
        loader.files.extend(others.iter().map(|(name, json)| File::of(name, json)));
        // A reference to the whole leads to another node, whose differences are told for
        // themselves.
        let root = loader.child(0, &json);
        while let Some((id, file, json)) = loader.open.pop() {
            loader.nodes[id] = loader.node(file, json)?;
        }
        let nodes = loader.nodes;
        Ok(JsonSchema { json, nodes, root })
    }
}

/// A document that references may lead into.
struct File<'a> {
    name: &'a str,
    id: &'a str,
    json: &'a Json,
    /// Since 2019 other keywords count beside `$ref`.
    modern: bool,
}

impl<'a> File<'a> {
    fn of(name: &'a str, json: &'a Json) -> File<'a> {
        let text = |name| json.get(name).and_then(Json::as_str).unwrap_or("");
        let schema = text("$schema");
        let id = if text("$id").is_empty() { text("id") } else { text("$id") };
        File { name, id, json, modern: schema.contains("/draft/20") }
    }
}

struct Loader<'a> {
    files: Vec<File<'a>>,
    nodes: Vec<Node>,
    /// What references led to, by file and place in it.
    places: HashMap<(usize, String), Id>,
    /// Nodes that have a place and no shape yet.
    open: Vec<(Id, usize, &'a Json)>,
}

fn shown(json: &Json) -> String {
    json.to_text(Fractions::Exact).chars().take(100).collect()
}

impl<'a> Loader<'a> {
    fn add(&mut self, shape: Shape) -> Id {
        self.nodes.push(Node { shape, ..Node::default() });
        self.nodes.len() - 1
    }
    /// A node that is read later, so that depth is no matter and circles end.
    fn child(&mut self, file: usize, json: &'a Json) -> Id {
        let id = self.add(Shape::Any);
        self.open.push((id, file, json));
        id
    }
    fn place(&mut self, file: usize, pointer: &str, json: &'a Json) -> Id {
        let key = (file, pointer.to_owned());
        if let Some(id) = self.places.get(&key) {
            return *id;
        }
        let id = self.child(file, json);
        self.places.insert(key, id);
        id
    }

    /// Where a reference leads.
    fn lookup(&mut self, file: usize, reference: &str) -> Load<Id> {
        let (document, pointer) = reference.split_once('#').unwrap_or((reference, ""));
        if META.iter().any(|m| document.starts_with(m)) {
            return Ok(self.add(Shape::Any));
        }
        let missing = || {
            format!(
                "$ref \"{reference}\" is in none of the schema's references, and nothing is \
                 fetched from elsewhere"
            )
        };
        let target = if document.is_empty() || document == self.files[file].id {
            file
        } else {
            let bare = document.trim_start_matches("./");
            // A relative reference goes on from where its schema says that it is.
            let home = self.files[file].id.rsplit_once('/').map_or("", |(h, _)| h);
            let full = format!("{home}/{bare}");
            let fits = |f: &File<'_>| {
                f.name == document
                    || f.name == bare
                    || f.name == full
                    || !f.id.is_empty() && (f.id == document || f.id == full)
            };
            self.files.iter().position(fits).ok_or_else(missing)?
        };
        let json = self.files[target].json;
        let found = if pointer.is_empty() || pointer.starts_with('/') {
            follow(json, pointer)
        } else {
            anchor(json, pointer)
        };
        let found = found.ok_or_else(|| format!("$ref \"{reference}\" leads nowhere"))?;
        Ok(self.place(target, pointer, found))
    }

    fn node(&mut self, file: usize, json: &'a Json) -> Load<Node> {
        let members = match json {
            Json::Bool(true) => return Ok(Node::default()),
            Json::Bool(false) => return Ok(Node { shape: Shape::Nothing, ..Node::default() }),
            Json::Object(members) => members,
            _ => return Err(format!("a schema is an object or a boolean, not {}", shown(json))),
        };
        let modern = self.files[file].modern;
        let mut parts = Vec::new();
        let mut bare = false;
        if let Some(reference) = json.get("$ref") {
            let reference = reference.as_str().ok_or("$ref is not a text")?;
            parts.push(Shape::Reference(self.lookup(file, reference)?));
            bare = !modern;
        }
        if !bare {
            self.parts(file, json, members.iter().map(|(n, _)| &**n).collect(), &mut parts)?;
        }
        let shape = if parts.len() > 1 {
            Shape::Combined(How::All, parts.into_iter().map(|p| self.add(p)).collect())
        } else {
            parts.pop().unwrap_or_default()
        };
        let connect_bytes = json.get("connect.type").and_then(Json::as_str) == Some("bytes");
        Ok(Node { shape, has_default: json.get("default").is_some(), connect_bytes })
    }

    /// The parts that the keywords make. Keywords of a type that is named are that part's own;
    /// others make a part for values of their type.
    fn parts(
        &mut self,
        file: usize,
        json: &'a Json,
        mut left: HashSet<&'a str>,
        parts: &mut Vec<Shape>,
    ) -> Load<()> {
        if let Some(values) = json.get("enum") {
            let Json::List(values) = values else { return Err("enum is not a list".into()) };
            parts.push(Shape::Enum(values.clone()));
        }
        for how in [How::All, How::Any, How::One] {
            let Some(several) = json.get(how.name()) else { continue };
            let Json::List(several) = several else {
                return Err(format!("{} is not a list", how.name()));
            };
            let mut seen = HashSet::new();
            let different =
                several.iter().filter(|s| seen.insert(s.sorted().to_text(Fractions::Exact)));
            parts.push(Shape::Combined(how, different.map(|s| self.child(file, s)).collect()));
        }
        if let Some(not) = json.get("not") {
            parts.push(Shape::Not(self.child(file, not)));
        }
        if let Some(value) = json.get("const") {
            parts.push(Shape::Const(value.clone()));
        }
        let mut of_type = |loader: &mut Self, name: &Json| {
            let name = name.as_str().ok_or("type is a text or a list of texts")?;
            let (shape, own): (_, &[&str]) = match name {
                "string" => (Shape::Text(text(json)?), &TEXT),
                "integer" | "number" => (Shape::Number(number(json, name == "integer")?), &NUMBER),
                "boolean" => (Shape::Boolean, &[]),
                "null" => (Shape::Null, &[]),
                "array" => (loader.array(file, json)?, &ARRAY),
                "object" => (loader.object(file, json)?, &OBJECT),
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
                parts.push(Shape::Combined(How::Any, types));
            }
            Some(one) => parts.push(of_type(self, one)?),
        }
        let has = |keywords: &[&str]| keywords.iter().any(|k| left.contains(k));
        if has(&ARRAY) {
            parts.push(self.array(file, json)?);
        }
        if has(&OBJECT) {
            parts.push(self.object(file, json)?);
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

    fn rest(&mut self, file: usize, json: Option<&'a Json>) -> Rest {
        match json {
            None | Some(Json::Bool(true)) => Rest::Open,
            Some(Json::Bool(false)) => Rest::Closed,
            Some(schema) => Rest::Of(self.child(file, schema)),
        }
    }
    fn children(&mut self, file: usize, json: &'a Json, name: &str) -> Load<Vec<(String, Id)>> {
        match json.get(name) {
            None => Ok(Vec::new()),
            Some(Json::Object(members)) => {
                Ok(members.iter().map(|(n, s)| (n.clone(), self.child(file, s))).collect())
            }
            Some(_) => Err(format!("{name} is not an object")),
        }
    }

    fn object(&mut self, file: usize, json: &'a Json) -> Load<Shape> {
        let mut object = Object {
            properties: self
                .children(file, json, "properties")?
                .into_iter()
                .collect::<BTreeMap<_, _>>(),
            required: texts(json, "required")?,
            patterns: self.children(file, json, "patternProperties")?,
            additional: self.rest(file, json.get("additionalProperties")),
            unevaluated: json.get("unevaluatedProperties").map(|s| self.child(file, s)),
            size: limits(json, ["minProperties", "maxProperties"])?,
            needs_schema: self
                .children(file, json, "dependentSchemas")?
                .into_iter()
                .collect::<BTreeMap<_, _>>(),
            ..Object::default()
        };
        for needs in [json.get("dependencies"), json.get("dependentRequired")].into_iter().flatten()
        {
            for (name, what) in needs.members() {
                if let Json::List(_) = what {
                    object.needs.insert(name.clone(), texts(needs, name)?);
                } else {
                    object.needs_schema.insert(name.clone(), self.child(file, what));
                }
            }
        }
        Ok(Shape::Object(Box::new(object)))
    }

    fn array(&mut self, file: usize, json: &'a Json) -> Load<Shape> {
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
            all: all.map(|s| self.child(file, s)),
            first: first.into_iter().flatten().map(|s| self.child(file, s)).collect(),
            additional: self.rest(file, items),
            unevaluated: json.get("unevaluatedItems").map(|s| self.child(file, s)),
            size: limits(json, ["minItems", "maxItems"])?,
            unique: json.get("uniqueItems").and_then(Json::as_bool).unwrap_or_default(),
            contains: match json.get("contains") {
                Some(_) if self.files[file].modern => {
                    let [least, most] = limits(json, ["minContains", "maxContains"])?;
                    [Some(least.unwrap_or(1.0)), most]
                }
                _ => [None; 2],
            },
        };
        Ok(Shape::Array(Box::new(array)))
    }
}

fn texts(json: &Json, name: &str) -> Load<Vec<String>> {
    let wrong = || format!("{name} is not a list of texts");
    match json.get(name) {
        None => Ok(Vec::new()),
        Some(Json::List(all)) => {
            all.iter().map(|t| t.as_str().map(str::to_owned).ok_or_else(wrong)).collect()
        }
        Some(_) => Err(wrong()),
    }
}

fn limits<const N: usize>(json: &Json, names: [&str; N]) -> Load<[Option<f64>; N]> {
    for name in names {
        if json.get(name).is_some_and(|v| v.as_f64().is_none()) {
            return Err(format!("{name} is not a number"));
        }
    }
    Ok(names.map(|n| json.get(n).and_then(Json::as_f64)))
}

fn text(json: &Json) -> Load<Text> {
    let pattern = json.get("pattern");
    if pattern.is_some_and(|p| p.as_str().is_none()) {
        return Err("pattern is not a text".into());
    }
    Ok(Text {
        length: limits(json, ["minLength", "maxLength"])?,
        pattern: pattern.and_then(Json::as_str).map(str::to_owned),
    })
}

fn number(json: &Json, integer: bool) -> Load<Number> {
    let [least, most] = limits(json, ["minimum", "maximum"])?;
    // In the fourth draft these two are truths about the others.
    let exclusive = |name| json.get(name).and_then(Json::as_f64);
    let limits = [least, most, exclusive("exclusiveMinimum"), exclusive("exclusiveMaximum")];
    let multiple_of = match json.get("multipleOf") {
        None => None,
        Some(Json::Number(n)) if n.parse::<f64>().is_ok_and(|n| n != 0.0) => Some(n.clone()),
        Some(_) => return Err("multipleOf is not a number other than 0".into()),
    };
    Ok(Number { integer, limits, multiple_of })
}

/// The value at a JSON pointer. What stands under `definitions` is found under `$defs` too.
fn follow<'a>(json: &'a Json, pointer: &str) -> Option<&'a Json> {
    let mut at = json;
    for part in pointer.split('/').skip(1) {
        let part = crate::query::decoded(part, false).ok()?.replace("~1", "/").replace("~0", "~");
        at = match at {
            Json::List(items) => items.get(part.parse::<usize>().ok()?)?,
            other => {
                let twin = || (part == "$defs").then(|| other.get("definitions")).flatten();
                other.get(&part).or_else(twin)?
            }
        };
    }
    Some(at)
}

/// The schema that gives itself this name.
fn anchor<'a>(json: &'a Json, name: &str) -> Option<&'a Json> {
    let mut open = vec![json];
    while let Some(json) = open.pop() {
        let own = |n: &str| json.get(n).and_then(Json::as_str);
        if own("$anchor") == Some(name)
            || own("$id").and_then(|i| i.strip_prefix('#')) == Some(name)
        {
            return Some(json);
        }
        open.extend(json.items());
        open.extend(json.members().iter().map(|(_, v)| v));
    }
    None
}
