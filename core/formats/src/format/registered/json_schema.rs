//! Infers columns from JSON Schemas. Nested objects get dotted names, and a property without a
//! single type is json.

use super::common_type;
use crate::registry::RegisteredSchema;
use serde_json::Value;
use wellhead_base::{Error, Result};
use wellhead_expr::types::{Field, Type};

const COLUMNS_MAX: usize = 4096;
const DEPTH_MAX: usize = 16;
/// The title with which Kafka Connect marks an integer as a timestamp.
pub(super) const TIMESTAMP: &str = "org.apache.kafka.connect.data.Timestamp";

/// The columns of all versions, newest first. Returns `None` if no schema declares properties.
pub(super) fn columns(schemas: &[RegisteredSchema]) -> Result<Option<Vec<Field>>> {
    let mut out: Vec<Field> = Vec::new();
    for s in schemas.iter().rev() {
        let wrong = |e| Error::invalid_arg(format!("the JSON schema {} is not JSON: {e}", s.id));
        let root: Value = serde_json::from_str(&s.schema).map_err(wrong)?;
        let mut own = Vec::new();
        collect_properties(&root, &root, "", 0, &mut own)?;
        for f in own {
            match out.iter_mut().find(|o| o.name == f.name) {
                Some(o) => o.ty = common_type(&o.ty, &f.ty),
                None => out.push(f),
            }
        }
    }
    // A property that is an object in only some versions becomes one json column.
    let whole: Vec<String> = out.iter().map(|f| format!("{}.", f.name)).collect();
    for f in &mut out {
        let inner = format!("{}.", f.name);
        if whole.iter().any(|w| *w != inner && w.starts_with(&inner)) {
            f.ty = Type::Json;
        }
    }
    let all = std::mem::take(&mut out);
    out.extend(all.into_iter().filter(|f| !whole.iter().any(|w| f.name.starts_with(w.as_str()))));
    Ok((!out.is_empty()).then_some(out))
}

/// Follows local `$ref`s and unwraps nullable `oneOf` and `anyOf`.
fn resolve<'a>(root: &'a Value, mut v: &'a Value) -> &'a Value {
    for _ in 0..DEPTH_MAX {
        let inner = match v["$ref"].as_str() {
            Some(path) => path.strip_prefix('#').and_then(|p| root.pointer(p)),
            None => ["oneOf", "anyOf"].iter().find_map(|of| {
                let mut some = v[*of].as_array()?.iter().filter(|b| b["type"] != "null");
                some.next().filter(|_| some.next().is_none())
            }),
        };
        match inner {
            Some(inner) => v = inner,
            None => break,
        }
    }
    v
}

/// The schema's only non-null type, or an empty string.
fn type_name(v: &Value) -> &str {
    match &v["type"] {
        Value::String(s) => s,
        Value::Array(all) => {
            let mut some = all.iter().filter_map(Value::as_str).filter(|t| *t != "null");
            some.next().filter(|_| some.next().is_none()).unwrap_or_default()
        }
        _ => "",
    }
}

fn collect_properties(
    root: &Value,
    v: &Value,
    prefix: &str,
    depth: usize,
    out: &mut Vec<Field>,
) -> Result<()> {
    let v = resolve(root, v);
    let mut parts: Vec<&Value> = vec![v];
    parts.extend(v["allOf"].as_array().into_iter().flatten().map(|p| resolve(root, p)));
    for (name, of) in parts.iter().filter_map(|p| p["properties"].as_object()).flatten() {
        let (name, of) = (format!("{prefix}{name}"), resolve(root, of));
        if depth < DEPTH_MAX
            && of["properties"].as_object().is_some_and(|p| !p.is_empty())
            && matches!(type_name(of), "object" | "")
        {
            collect_properties(root, of, &format!("{name}."), depth + 1, out)?;
        } else if !out.iter().any(|f| f.name == name) {
            out.push(Field::new(name, column(root, of)));
        }
        if out.len() > COLUMNS_MAX {
            return Err(Error::invalid_arg(format!(
                "the JSON schema has more than {COLUMNS_MAX} columns; declare the ones you need"
            )));
        }
    }
    Ok(())
}

fn column(root: &Value, v: &Value) -> Type {
    match type_name(v) {
        "boolean" => Type::Bool,
        "integer" if v["title"] == TIMESTAMP => Type::Timestamp,
        "integer" => Type::Int,
        "number" => Type::Float,
        "string" if matches!(v["format"].as_str(), Some("date-time" | "date")) => Type::Timestamp,
        "string" => Type::String,
        // This also ends the recursion for an array whose items refer to itself.
        "array" if type_name(resolve(root, &v["items"])) == "array" => Type::Json,
        "array" => match column(root, resolve(root, &v["items"])) {
            Type::Json => Type::Json,
            one => Type::List(Box::new(one)),
        },
        _ => Type::Json,
    }
}

#[test]
fn recursive_array_is_json() {
    let schema = serde_json::json!({"type": "array", "items": {"$ref": "#"}});
    assert_eq!(column(&schema, &schema), Type::Json);
}
