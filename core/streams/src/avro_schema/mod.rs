//! Avro's schemas as the JSON that they are written in: full names, and one text made of several.
//!
//! Does not own: records under a schema (`format`), and where the texts come from (`registry`).

mod union;

pub use union::{inline_references, union};

use serde_json::Value;

/// The texts in a list, as aliases and symbols are.
pub fn string_items(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// A name with its namespace, unless it has one of its own.
pub fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}
