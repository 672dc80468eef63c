//! Release 0.5.0 computed with timestamps as text, and its queries have that text in their keys and
//! rows. An edit of such a query converts its new plan to that form, so that the state continues.
//!
//! Records have the same text in either form.

use serde_json::Value;
use wellhead_expr::Type;

/// The kernels that return a timestamp. Each has a twin with this suffix.
const KERNELS: [&str; 2] = ["_pg_timestamp", "_pg_instant"];
const SUFFIX: &str = "_text";

/// Converts the JSON of a plan or of a source. None if it has no timestamp with microseconds.
pub(crate) fn with_text_times(stored: &str) -> Option<String> {
    let typed: Value = stored.parse().expect("this release has written it");
    let mut text = typed.clone();
    convert(&mut text);
    (text != typed).then(|| text.to_string())
}

fn convert(json: &mut Value) {
    match json {
        Value::Array(items) => items.iter_mut().for_each(convert),
        Value::Object(members) => members.values_mut().for_each(convert),
        _ => return,
    }

    if let Some(Value::String(name)) = json.pointer_mut("/call/name")
        && KERNELS.contains(&name.as_str())
    {
        name.push_str(SUFFIX);
    } else if let Some(ty) = json.get_mut("type") {
        convert_type(ty);
    } else if json.pointer_mut("/cast/to").is_some_and(convert_type) {
        // A literal and a series are text before their cast.
        let operand = &json["cast"]["expr"];
        if operand["lit"]["string"].is_string() || operand["call"]["name"] == "_pg_series" {
            *json = operand.clone();
        }
    }
}

/// Returns whether it has changed the type.
fn convert_type(name: &mut Value) -> bool {
    let typed = name.as_str().and_then(|name| Type::parse(name).ok());
    let text = typed.as_ref().map(Type::with_text_times);
    let Some(text) = text.filter(|text| Some(text) != typed.as_ref()) else { return false };
    *name = text.to_string().into();
    true
}
