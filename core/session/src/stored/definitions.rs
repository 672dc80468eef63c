//! The text in which the cluster stores definitions and plans.

use super::protocol::to_json;
use wellhead_base::{Error, Result, SqlState};
use wellhead_streams::plan::JsonText;
use wellhead_streams::sql;

/// Stands for the schema registry's URL, which differs between nodes and may hold a password.
/// The domain `invalid` never resolves (RFC 6761).
const REGISTRY_PLACEHOLDER: &str = "http://registry.invalid";

/// Quotes inside JSON strings are escaped, so this text can only match a field.
fn registry_field(url: &str) -> String {
    format!("\"registry\":{}", to_json(&url))
}

pub fn uses_registry(stored: &str) -> bool {
    stored.contains(&registry_field(REGISTRY_PLACEHOLDER))
}

/// Serializes a plan or definition without the registry's URL.
pub fn to_stored(value: &impl JsonText, registry: Option<&str>) -> String {
    let url = registry.unwrap_or(REGISTRY_PLACEHOLDER);
    value.to_json_text().replace(&registry_field(url), &registry_field(REGISTRY_PLACEHOLDER))
}

pub fn from_stored<T: JsonText>(stored: &str, registry: Option<&str>) -> Result<T> {
    let url = registry.unwrap_or(REGISTRY_PLACEHOLDER);
    let json = stored.replace(&registry_field(REGISTRY_PLACEHOLDER), &registry_field(url));
    T::from_json_text(&json).map_err(|e| {
        Error::sql(
            SqlState::StatementTooComplex,
            format!("the definition is nested too deeply, or a newer release stored it: {e}"),
        )
    })
}

/// The SQL catalog of these definitions. One that cannot be read is left out, with a warning.
pub fn sql_catalog<'a>(
    definitions: impl Iterator<Item = &'a str>,
    registry: Option<&str>,
) -> sql::Catalog {
    let mut catalog = sql::Catalog::new();
    catalog.registry = registry.map(str::to_owned);
    for definition in definitions {
        if let Err(e) = from_stored(definition, registry).and_then(|value| catalog.import(value)) {
            tracing::warn!("skipping a stored stream or table: {}", e.message());
        }
    }
    catalog
}
