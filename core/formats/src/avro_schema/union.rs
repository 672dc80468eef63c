//! Merges the versions of an Avro schema into one reader schema that can read them all.
//!
//! The result has every field of every version. A field without a default becomes nullable, so that
//! records without it stay readable. Numbers are widened, enums get all symbols, and incompatible
//! types become a union. The newest version takes precedence. Named types, including referenced
//! ones, are defined at their first use.

use super::{full_name, string_items};
use serde_json::{Map, Value, json};
use std::collections::HashMap;
use wellhead_base::{Error, Result};

/// The maximum nesting depth of types.
const DEPTH_MAX: usize = 60;
const PRIMITIVES: [&str; 8] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
const NAMED: [&str; 4] = ["record", "error", "enum", "fixed"];

/// Type definitions by full name, each with its enclosing namespace.
type NamedTypes = HashMap<String, (Value, String)>;

/// Merges schemas that are ordered from oldest to newest.
pub fn union(schemas: &[&str]) -> Result<String> {
    let (newest, older) = schemas
        .split_last()
        .ok_or_else(|| Error::invalid_arg("cannot merge an empty list of Avro schemas"))?;
    let mut all = merge_pair(newest, newest, &[], true)?;
    for schema in older.iter().rev() {
        all = merge_pair(&all, schema, &[], true)?;
    }
    Ok(all)
}

/// Inlines the types that `schema` references in `others`. The binary encoding does not change.
pub fn inline_references(schema: &str, others: &[&str]) -> Result<String> {
    merge_pair(schema, schema, others, false)
}

fn merge_pair(newer: &str, older: &str, others: &[&str], optional: bool) -> Result<String> {
    let read = |text: &str| {
        serde_json::from_str::<Value>(text)
            .map_err(|e| Error::invalid_arg(format!("the Avro schema is not JSON: {e}")))
    };
    let (a, b) = (read(newer)?, read(older)?);
    let mut names = [NamedTypes::new(), NamedTypes::new()];
    for (text, names) in [&a, &b].into_iter().zip(&mut names) {
        for other in others {
            collect_named_types(&read(other)?, "", names);
        }
        collect_named_types(text, "", names);
    }
    let root = |v, names| TypeRef { names, v, namespace: "" };
    let mut union = Merger { optional, ..Merger::default() };
    let merged = union.merge(root(&a, &names[0]), root(&b, &names[1]), 0);
    merged
        .map(|v| v.to_string())
        .map_err(|e| Error::invalid_arg(format!("invalid Avro schema: {e}")))
}

/// Collects the named types that a schema defines.
fn collect_named_types(v: &Value, namespace: &str, names: &mut NamedTypes) {
    match v {
        Value::Array(branches) => {
            branches.iter().for_each(|b| collect_named_types(b, namespace, names));
        }
        Value::Object(o) => match v["type"].as_str() {
            Some(kind) if NAMED.contains(&kind) => {
                let name = full_name(
                    v["name"].as_str().unwrap_or_default(),
                    v["namespace"].as_str().unwrap_or(namespace),
                );
                let within = name.rsplit_once('.').map_or("", |(n, _)| n).to_owned();
                names.insert(name, (v.clone(), namespace.to_owned()));
                v["fields"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .for_each(|f| collect_named_types(&f["type"], &within, names));
            }
            Some(_) => ["items", "values"]
                .iter()
                .filter_map(|m| o.get(*m))
                .for_each(|inner| collect_named_types(inner, namespace, names)),
            None => collect_named_types(&v["type"], namespace, names),
        },
        _ => {}
    }
}

/// A type with the context that resolves names inside it.
#[derive(Clone, Copy)]
struct TypeRef<'a> {
    names: &'a NamedTypes,
    v: &'a Value,
    namespace: &'a str,
}
impl<'a> TypeRef<'a> {
    fn at(self, v: &'a Value) -> TypeRef<'a> {
        TypeRef { v, ..self }
    }
    /// Follows name references and unwraps `{"type": ...}`.
    fn resolve(self) -> Result<TypeRef<'a>, String> {
        let mut p = self;
        for _ in 0..DEPTH_MAX {
            p = match p.v {
                Value::String(s) if !PRIMITIVES.contains(&s.as_str()) => {
                    let found =
                        self.names.get(&full_name(s, p.namespace)).or_else(|| self.names.get(s));
                    let (v, namespace) =
                        found.ok_or_else(|| format!("there is no type \"{s}\""))?;
                    return Ok(TypeRef { v, namespace, ..p });
                }
                Value::Object(_) => match &p.v["type"] {
                    Value::String(s)
                        if PRIMITIVES.contains(&s.as_str())
                            || NAMED.contains(&s.as_str())
                            || s == "array"
                            || s == "map" =>
                    {
                        return Ok(p);
                    }
                    Value::Null => return Err(format!("no type in {}", p.v)),
                    inner => p.at(inner),
                },
                _ => return Ok(p),
            };
        }
        Err(format!("types are nested too deep: the limit is {DEPTH_MAX} levels"))
    }
    fn type_name(&self) -> &'a str {
        self.v.as_str().or_else(|| self.v["type"].as_str()).unwrap_or_default()
    }
    /// The full name of a named type.
    fn name(&self) -> String {
        full_name(
            self.v["name"].as_str().unwrap_or_default(),
            self.v["namespace"].as_str().unwrap_or(self.namespace),
        )
    }
    fn fields(&self) -> Vec<&'a Value> {
        self.v["fields"].as_array().into_iter().flatten().collect()
    }
    /// For a numeric type: its rank in the promotion order, and whether it is an integer.
    fn number(&self) -> Option<(u8, bool)> {
        let width =
            ["int", "long", "float", "double"].iter().position(|n| *n == self.type_name())?;
        Some((width as u8, width < 2))
    }
    /// Whether both types become one branch of a merged union.
    fn mergeable(&self, other: &TypeRef) -> bool {
        if self.type_name() != other.type_name() {
            return self.number().is_some() && other.number().is_some();
        }
        let short = |p: &TypeRef| {
            p.v["name"].as_str().and_then(|n| n.rsplit('.').next()).unwrap_or_default().to_owned()
        };
        short(self) == short(other) && self.v["scale"] == other.v["scale"]
    }
}

#[derive(Default)]
struct Merger {
    /// The generated name of each pair of named types that is already merged.
    merged_names: HashMap<(String, String), String>,
    name_counts: HashMap<String, usize>,
    /// Makes fields without a default nullable.
    optional: bool,
}

impl Merger {
    fn merge(&mut self, a: TypeRef, b: TypeRef, depth: usize) -> Result<Value, String> {
        if depth > DEPTH_MAX {
            return Err(format!("types are nested too deep: the limit is {DEPTH_MAX} levels"));
        }
        let (a, b, depth) = (a.resolve()?, b.resolve()?, depth + 1);
        if a.v.is_array() || b.v.is_array() {
            return self.branches(a, b, depth);
        }

        if let (Some((wide, whole)), Some((other, other_whole))) = (a.number(), b.number()) {
            let double = whole != other_whole && wide.max(other) > 0 && wide.min(other) > 0;
            return Ok(if double {
                json!("double")
            } else {
                if other > wide { b } else { a }.v.clone()
            });
        }

        let texts = ["string", "bytes"];
        if a.type_name() != b.type_name() {
            let readable = texts.contains(&a.type_name())
                && texts.contains(&b.type_name())
                && a.v["logicalType"].is_null()
                && b.v["logicalType"].is_null();
            return if readable {
                Ok(a.v.clone())
            } else {
                Ok(json!([self.merge(a, a, depth)?, self.merge(b, b, depth)?]))
            };
        }

        match a.type_name() {
            "array" => {
                let items = self.merge(a.at(&a.v["items"]), b.at(&b.v["items"]), depth)?;
                Ok(json!({ "type": "array", "items": items }))
            }
            "map" => {
                let values = self.merge(a.at(&a.v["values"]), b.at(&b.v["values"]), depth)?;
                Ok(json!({ "type": "map", "values": values }))
            }
            word if NAMED.contains(&word) => self.named(a, b, depth),
            _ if a.v["scale"] != b.v["scale"] => Ok(json!([a.v, b.v])),
            _ => Ok(a.v.clone()),
        }
    }
    fn branches(&mut self, a: TypeRef, b: TypeRef, depth: usize) -> Result<Value, String> {
        fn of(p: TypeRef) -> Result<Vec<TypeRef>, String> {
            match p.v {
                Value::Array(branches) => branches.iter().map(|b| p.at(b).resolve()).collect(),
                _ => Ok(vec![p]),
            }
        }
        let mut pairs: Vec<(TypeRef, Option<TypeRef>)> =
            of(a)?.into_iter().map(|p| (p, None)).collect();
        for branch in of(b)? {
            let same = pairs
                .iter()
                .position(|(p, _)| p.type_name() == branch.type_name() && p.mergeable(&branch));
            match same.or_else(|| pairs.iter().position(|(p, _)| p.mergeable(&branch))) {
                Some(i) => {
                    pairs[i].1.get_or_insert(branch);
                }
                None => pairs.push((branch, None)),
            }
        }
        let all = pairs
            .into_iter()
            .map(|(x, y)| self.merge(x, y.unwrap_or(x), depth))
            .collect::<Result<Vec<_>, _>>()?;
        Ok(Value::Array(all))
    }
    fn named(&mut self, a: TypeRef, b: TypeRef, depth: usize) -> Result<Value, String> {
        let pair = (a.name(), b.name());
        if let Some(name) = self.merged_names.get(&pair) {
            return Ok(json!(name));
        }
        if a.type_name() == "fixed" && a.v["size"] != b.v["size"] {
            return Ok(json!([self.named(a, a, depth)?, self.named(b, b, depth)?]));
        }

        let short = pair.0.rsplit('.').next().unwrap_or_default().to_owned();
        let uses = self.name_counts.entry(short.clone()).or_default();
        *uses += 1;
        // The name has no namespace, so the aliases are full names and identify the original types.
        let name = if *uses == 1 { short } else { format!("{short}_{uses}") };
        self.merged_names.insert(pair.clone(), name.clone());

        let mut aliases = vec![pair.0, pair.1];
        aliases
            .extend([a, b].iter().flat_map(|p| string_items(&p.v["aliases"])).map(str::to_owned));
        aliases.sort_unstable();
        aliases.dedup();

        let mut out = Map::new();
        out.insert("type".to_owned(), a.v["type"].clone());
        out.insert("name".to_owned(), json!(name));
        out.insert("aliases".to_owned(), json!(aliases));
        match a.type_name() {
            "enum" => {
                let mut symbols: Vec<&str> = string_items(&a.v["symbols"]).collect();
                let more: Vec<&str> =
                    string_items(&b.v["symbols"]).filter(|s| !symbols.contains(s)).collect();
                symbols.extend(more);
                out.insert("symbols".to_owned(), json!(symbols));
                if let Some(default) = a.v.get("default") {
                    out.insert("default".to_owned(), default.clone());
                }
            }
            "fixed" => {
                for member in ["size", "logicalType", "precision", "scale"] {
                    out.extend(a.v.get(member).map(|v| (member.to_owned(), v.clone())));
                }
            }
            _ => {
                out.insert("fields".to_owned(), self.fields(a, b, depth)?);
            }
        }
        Ok(Value::Object(out))
    }
    fn fields(&mut self, a: TypeRef, b: TypeRef, depth: usize) -> Result<Value, String> {
        let (newer, older) = (a.fields(), b.fields());
        let spaces = [a, b].map(|p| {
            p.name().rsplit_once('.').map_or(String::new(), |(namespace, _)| namespace.to_owned())
        });
        let mut found = vec![false; older.len()];
        let mut out = Vec::new();
        for f in &newer {
            let by_alias =
                || older.iter().position(|o| string_items(&f["aliases"]).any(|n| o["name"] == n));
            let same = older
                .iter()
                .position(|o| o["name"] == f["name"])
                .or_else(by_alias)
                .filter(|i| !found[*i]);
            let ours = TypeRef { v: &f["type"], namespace: &spaces[0], ..a };
            let theirs = same.map(|i| TypeRef { v: &older[i]["type"], namespace: &spaces[1], ..b });
            let ty = self
                .merge(ours, theirs.unwrap_or(ours), depth)
                .map_err(|e| format!("field {}: {e}", f["name"]))?;
            let mut aliases: Vec<&str> = string_items(&f["aliases"]).collect();
            if let Some(i) = same {
                found[i] = true;
                aliases.extend(string_items(&older[i]["aliases"]));
            }
            out.push(self.field(f, ty, &aliases));
        }
        for (f, _) in older.iter().zip(&found).filter(|(_, found)| !**found) {
            let type_ref = TypeRef { v: &f["type"], namespace: &spaces[1], ..b };
            let ty = self
                .merge(type_ref, type_ref, depth)
                .map_err(|e| format!("field {}: {e}", f["name"]))?;
            out.push(self.field(f, ty, &string_items(&f["aliases"]).collect::<Vec<_>>()));
        }
        Ok(Value::Array(out))
    }
    fn field(&self, f: &Value, ty: Value, aliases: &[&str]) -> Value {
        let mut out = json!({ "name": f["name"] });
        if !aliases.is_empty() {
            out["aliases"] = json!(aliases);
        }
        out["type"] = match f.get("default") {
            Some(default) => {
                out["default"] = default.clone();
                ty
            }
            None if self.optional => {
                out["default"] = Value::Null;
                match ty {
                    Value::Array(branches) if branches.iter().any(|b| b == "null") => {
                        Value::Array(branches)
                    }
                    Value::Array(mut branches) => {
                        branches.insert(0, json!("null"));
                        Value::Array(branches)
                    }
                    ty if ty == "null" => ty,
                    ty => json!(["null", ty]),
                }
            }
            None => ty,
        };
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;
    use wellhead_expr::types::Field;

    fn fields(schema: String) -> Vec<Field> {
        let format = Format::Avro { schema, framed: false, schema_id: None };
        format.fields("value").expect("a schema that stands alone").expect("columns")
    }
    fn columns(schemas: &[&str]) -> Vec<String> {
        fields(union(schemas).expect("a union"))
            .iter()
            .map(|f| format!("{} {}", f.name, f.ty))
            .collect()
    }
    fn record(fields: &str) -> String {
        format!(r#"{{"type":"record","name":"R","namespace":"n","fields":[{fields}]}}"#)
    }

    #[test]
    fn merges_the_fields_of_all_versions() {
        let old = record(
            r#"{"name":"id","type":"int"},{"name":"gone","type":"string"},
                {"name":"at","type":"string"}"#,
        );
        let new = record(
            r#"{"name":"id","type":"double"},{"name":"mail","type":"string","default":""},
                {"name":"at","type":"long"}"#,
        );
        assert_eq!(columns(&[&old, &new]), ["id float", "mail string", "at json", "gone string"]);
        assert_eq!(columns(&[&new, &old]), ["id float", "gone string", "at json", "mail string"]);
        assert_eq!(columns(&["\"int\"", "\"long\""]), ["value int"]);
    }

    #[test]
    fn named_nested_and_recursive_types() {
        let node = record(
            r#"{"name":"next","type":["null","R"]},
                {"name":"e","type":{"type":"enum","name":"E","symbols":["A"]}},
                {"name":"f","type":"E"}"#,
        );
        let other = node.replace("\"A\"", "\"B\",\"A\"");
        assert_eq!(columns(&[&node, &other]), ["next json", "e string", "f string"]);
        let far = r#"{"type":"record","name":"n.R","fields":[{"name":"a","type":"m.X"},
            {"name":"b","type":"m.X"}]}"#;
        let x = r#"{"type":"fixed","name":"X","namespace":"m","size":4}"#;
        let whole = inline_references(far, &[x]).expect("a schema");
        assert_eq!(fields(whole).len(), 2);
        assert!(inline_references(far, &[]).expect_err("no type").message().contains("m.X"));
    }
}
