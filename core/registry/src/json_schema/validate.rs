//! The types of keyword values in a new schema, whether or not the comparison uses them.

use super::pattern;
use super::resolve::Draft;
use crate::budget::Budget;
use crate::json::Json;

/// Checks the keywords of one schema, but not its subschemas.
pub fn keywords(schema: &Json, draft: Draft, budget: &Budget) -> Result<(), String> {
    for (keyword, value) in schema.members() {
        let boolean = (matches!(value, Json::Bool(_)), "a boolean");
        let string = (matches!(value, Json::Text(_)), "a string");
        let count = (
            matches!(value, Json::Number(n) if n.parse().is_ok_and(|n: f64| n.fract() == 0.0)),
            "an integer",
        );
        let object = (matches!(value, Json::Object(_)), "an object");

        let (valid, expected) = match &**keyword {
            "exclusiveMinimum" | "exclusiveMaximum" if draft == Draft::V4 => {
                (boolean.0, "a boolean in draft 4")
            }
            "exclusiveMinimum" | "exclusiveMaximum" => {
                (matches!(value, Json::Number(_)), "a number, unless $schema names draft 4")
            }
            "minLength" | "maxLength" | "minItems" | "maxItems" | "minProperties"
            | "maxProperties" => count,
            "minContains" | "maxContains" if draft == Draft::Modern => count,
            "uniqueItems" => boolean,
            "readOnly" | "writeOnly" if draft >= Draft::V7 => boolean,
            "title" | "description" | "format" => string,
            "$id" if draft > Draft::V4 => string,
            "$anchor" | "$dynamicAnchor" | "$dynamicRef" if draft == Draft::Modern => string,
            "dependencies" => object,
            "dependentRequired" | "$defs" if draft == Draft::Modern => object,
            "prefixItems" if draft == Draft::Modern => (matches!(value, Json::List(_)), "an array"),
            "pattern" => {
                pattern::validate(value.as_str().unwrap_or_default(), budget)?;
                string
            }
            "patternProperties" => {
                value.members().iter().try_for_each(|(p, _)| pattern::validate(p, budget))?;
                object
            }
            _ => continue,
        };

        if !valid {
            return Err(format!("{keyword} must be {expected}"));
        }
    }
    Ok(())
}

/// The subschemas that the comparison does not look into.
pub fn uncompared(schema: &Json, draft: Draft) -> impl Iterator<Item = &Json> {
    let keywords: &[&str] = match draft {
        Draft::V4 => &[],
        Draft::V6 => &["contains", "propertyNames"],
        _ => &["contains", "propertyNames", "if", "then", "else"],
    };
    keywords.iter().filter_map(|keyword| schema.get(keyword))
}
