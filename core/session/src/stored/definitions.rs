//! The text in which the cluster stores definitions and plans.

use super::protocol::to_json;
use std::collections::HashMap;
use wellhead_base::{Error, Result, SqlState, fnv};
use wellhead_streams_plan::JsonText;
use wellhead_streams_sql as sql;

/// Stands for the schema registry's URL, which differs between nodes and may hold a password.
/// The domain `invalid` never resolves (RFC 6761).
const REGISTRY_PLACEHOLDER: &str = "http://registry.invalid";

/// A client that has decoded more definitions than this starts over.
const DECODED_MAX: usize = 256;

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

/// Identifies the text of a definition.
pub fn revision(definition: &str) -> u64 {
    fnv::hash(&[definition.as_bytes()])
}

/// The SQL catalog of these definitions. One that cannot be read is left out, with a warning.
pub fn sql_catalog<'a>(
    definitions: impl Iterator<Item = &'a str>,
    registry: Option<&str>,
) -> sql::Catalog {
    DecodedDefinitions::default().catalog(definitions, registry)
}

/// Spares a client the decoding of the definitions that it has seen.
#[derive(Default)]
pub(super) struct DecodedDefinitions {
    /// The URL with which they were decoded.
    registry: Option<String>,
    /// By its text, a catalog of each one alone.
    known: HashMap<String, sql::Catalog>,
}

impl DecodedDefinitions {
    /// See [`sql_catalog`].
    pub fn catalog<'a>(
        &mut self,
        definitions: impl Iterator<Item = &'a str>,
        registry: Option<&str>,
    ) -> sql::Catalog {
        if self.registry.as_deref() != registry || self.known.len() > DECODED_MAX {
            self.registry = registry.map(str::to_owned);
            self.known.clear();
        }

        let mut catalog = sql::Catalog::new();
        catalog.registry.clone_from(&self.registry);
        for definition in definitions {
            if let Err(e) = self.add(definition, &mut catalog) {
                tracing::warn!("skipping a stored stream or table: {}", e.message());
            }
        }
        catalog
    }

    fn add(&mut self, definition: &str, to: &mut sql::Catalog) -> Result<()> {
        if !self.known.contains_key(definition) {
            let mut alone = sql::Catalog::new();
            let exported = from_stored(definition, self.registry.as_deref())?;
            alone.import_revision(exported, Some(revision(definition)))?;
            self.known.insert(definition.to_owned(), alone);
        }
        let alone = &self.known[definition];
        alone.entries().try_for_each(|entry| to.share(alone, &entry.name))
    }
}
