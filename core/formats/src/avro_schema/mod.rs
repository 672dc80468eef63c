//! Operations on Avro schemas as JSON text: merging versions and inlining references.

mod union;

pub use union::{inline_references, union};

use serde_json::Value;

/// The strings in a JSON array, such as aliases or enum symbols.
pub fn string_items(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// Qualifies a name with the namespace, unless it already has one.
pub fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}
