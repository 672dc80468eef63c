//! Descriptions of JSON Schema incompatibilities, in Confluent's wording.

use crate::direction::Direction;

/// Templates by suffix of the error type. `{r}` is the reader, `{w}` the writer and `{at}` the
/// path.
const DESCRIPTIONS: [(&[&str], &str); 12] = [
    (
        &["PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"],
        "The {r} schema has an unopen content model and has a required property at path '{at}' \
         which is missing in the {w} schema",
    ),
    (
        &["ADDED_TO_OPEN_CONTENT_MODEL"],
        "The {r} schema has an open content model and has a property or item at path '{at}' which \
         is missing in the {w} schema",
    ),
    (
        &["REMOVED_FROM_CLOSED_CONTENT_MODEL"],
        "The {r} has a closed content model and is missing a property or item present at path \
         '{at}' in the {w} schema",
    ),
    (
        &["REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"],
        "A property or item is missing in the {r} schema but present at path '{at}' in the {w} \
         schema and is not covered by its partially open content model",
    ),
    (
        &["ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"],
        "The {r} schema has a property or item at path '{at}' which is missing in the {w} schema \
         and is not covered by its partially open content model",
    ),
    (
        &["PATTERN_CHANGED", "MULTIPLE_OF_CHANGED", "DEPENDENCY_ARRAY_CHANGED"],
        "The value at path '{at}' is different between the {r} and {w} schema",
    ),
    (
        &["_CHANGED", "TYPE_NARROWED"],
        "A type at path '{at}' is different between the {r} schema and the {w} schema",
    ),
    (
        &["_NARROWED"],
        "An array or combined type at path '{at}' has fewer elements in the {r} schema than the \
         {w} schema",
    ),
    (
        &["_EXTENDED"],
        "An array or combined type at path '{at}' has more elements in the {r} schema than the \
         {w} schema",
    ),
    (
        &["_INCREASED", "_EXPANDED"],
        "The value at path '{at}' in the {r} schema is more than its value in the {w} schema",
    ),
    (
        &["_DECREASED"],
        "The value at path '{at}' in the {r} schema is less than its value in the {w} schema",
    ),
    (
        &["_ADDED", "_REMOVED"],
        "The keyword at path '{at}' in the {r} schema is not present in the {w} schema",
    ),
];

/// Formats one incompatibility at the path `at`.
pub fn describe(kind: &str, at: &str, direction: Direction) -> String {
    let narrowed = ["SUM_TYPE_NARROWED", "PRODUCT_TYPE_NARROWED"].contains(&kind);
    let fits = |ends: &[&str]| {
        ends.iter().any(|e| kind.ends_with(e) && !(narrowed && *e == "TYPE_NARROWED"))
    };
    // Confluent has no description for `SCHEMA_ADDED`.
    let template =
        DESCRIPTIONS.iter().filter(|_| kind != "SCHEMA_ADDED").find(|(ends, _)| fits(ends));
    let description = template.map_or("", |(_, description)| description);
    let description = description
        .replace("{r}", direction.reader)
        .replace("{w}", direction.writer)
        .replace("{at}", at);
    format!("{{errorType:\"{kind}\", description:\"{description}'}}")
}
