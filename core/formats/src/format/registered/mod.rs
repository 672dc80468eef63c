//! Formats whose schemas come from a schema registry.
//!
//! **Decoding.** The columns are those of the subject's newest 100 versions. Each record is decoded
//! with the schema of its id, and a field that it lacks is its default or null. An unknown id is
//! fetched on first use, but adds no columns to a running plan. If the registry is unavailable, no
//! record is dropped: decoding retries for a few seconds and then fails.
//!
//! **Encoding.** A sink generates a schema from its columns and registers it with the first record.
//! If the subject's schemas are already loaded, as for INSERT into a source topic, it uses the
//! newest.
//!
//! **Unsupported:** schema ids in record headers, several Protobuf message types in one topic, and
//! client-side encryption. Such records are reported as unreadable.

mod generate;
mod json_schema;
mod read;
#[cfg(test)]
mod tests;
mod to_json;
mod write;

pub(super) use read::RegistryDecoder;
pub use to_json::JsonRenderer;
pub(super) use write::RegistryEncoder;

use super::{avro, from_base64, protobuf};
use crate::avro_schema;
use crate::registry::{RegisteredSchema, Registry, SchemaKind};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::types::{Field, Type};

/// The registry subject that has the schemas of a topic's keys or values.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Registered {
    /// The registry's URL, such as `http://localhost:8081`.
    pub registry: String,
    /// `TOPIC-value` or `TOPIC-key`, unless producers use another subject name strategy.
    pub subject: String,
    /// Defaults to the subject's schema type, or Avro for a new subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<SchemaKind>,
    /// The Protobuf message type. Defaults to the one that no other message contains.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The fetched schemas, oldest first. If empty, they are fetched at the first record.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schemas: Vec<RegisteredSchema>,
}

impl Registered {
    /// Uses the subject `TOPIC-value`.
    pub fn value(registry: &str, topic: &str) -> Registered {
        Registered {
            registry: registry.to_owned(),
            subject: format!("{topic}-value"),
            kind: None,
            message: None,
            schemas: Vec::new(),
        }
    }
    /// Uses the subject `TOPIC-key`.
    pub fn key(registry: &str, topic: &str) -> Registered {
        Registered { subject: format!("{topic}-key"), ..Registered::value(registry, topic) }
    }
    /// Fetches the subject's current schemas. Fails if the subject does not exist.
    pub fn fetch_schemas(self) -> Result<Registered> {
        self.load_schemas(false)
    }
    /// With declared columns, the subject need not exist yet.
    pub(super) fn load_schemas(mut self, declared: bool) -> Result<Registered> {
        let registry = Registry::at(&self.registry)?;
        let Some(all) = registry.subject_versions(&self.subject)? else {
            return if declared {
                Ok(self)
            } else {
                Err(Error::invalid_arg(format!(
                    "the schema registry at {} has no subject {}: declare the columns, or name the \
                     subject that the producers use",
                    registry.redacted_url(),
                    self.subject
                )))
            };
        };
        self.set_schemas(&all);
        if self.schemas.is_empty() {
            return Err(Error::invalid_arg(format!(
                "subject {} has no schema of type {}",
                self.subject,
                self.kind()
            )));
        }
        match registry.deleted_versions(&self.subject) {
            Ok(deleted) => deleted.iter().rev().for_each(|s| self.add_deleted(s)),
            Err(e) => tracing::warn!(
                "ignoring the columns of deleted versions of {}: {}",
                self.subject,
                e.message()
            ),
        }
        if !declared && self.has_sub_millisecond_times() {
            tracing::warn!(
                "{} has timestamps finer than a millisecond, which a timestamp column \
                 truncates: declare the column as string to keep all digits",
                self.subject
            );
        }
        Ok(self)
    }
    /// Adds a soft-deleted version if it contributes new columns. A version that would change a
    /// column's type was probably deleted for that reason, and is only fetched if a record uses it.
    fn add_deleted(&mut self, deleted: &RegisteredSchema) {
        if deleted.kind != self.kind() || self.schemas.iter().any(|s| s.id == deleted.id) {
            return;
        }
        let columns = |of: &Registered| of.fields("value").ok().flatten().unwrap_or_default();
        let before = columns(self);
        self.schemas.insert(0, deleted.clone());
        let after = columns(self);
        if after.len() <= before.len() || !before.iter().all(|f| after.contains(f)) {
            self.schemas.remove(0);
        }
    }
    fn has_sub_millisecond_times(&self) -> bool {
        let finer = |s: &RegisteredSchema| {
            avro::Schema::parse(&s.schema).is_ok_and(|s| s.has_sub_millisecond_times())
        };
        self.kind() == SchemaKind::Avro && self.schemas.iter().any(finer)
    }
    /// Keeps the schemas of the configured type, which defaults to that of the newest.
    fn set_schemas(&mut self, all: &[Arc<RegisteredSchema>]) {
        let kind = self.kind.or(all.last().map(|s| s.kind));
        self.kind = kind;
        self.schemas = all.iter().filter(|s| Some(s.kind) == kind).map(|s| (**s).clone()).collect();
    }
    pub(super) fn kind(&self) -> SchemaKind {
        self.kind.or(self.schemas.last().map(|s| s.kind)).unwrap_or(SchemaKind::Avro)
    }
    /// A key with one column is a bare value instead of a record.
    fn is_single_value(&self, fields: &[Field]) -> bool {
        fields.len() == 1 && self.subject.ends_with("-key")
    }
    /// The Avro reader schema, merged from all versions.
    pub(super) fn union(&self) -> Result<String> {
        avro_schema::union(&self.schemas.iter().map(|s| s.schema.as_str()).collect::<Vec<_>>())
    }
    /// The Protobuf message, merged from all versions.
    fn descriptor_set(&self) -> Result<protobuf::DescriptorSet> {
        let mut all: Option<protobuf::DescriptorSet> = None;
        for s in self.schemas.iter().rev() {
            let descriptors = descriptors(s)?;
            all = Some(match all {
                None => protobuf::DescriptorSet::from_file(&descriptors, self.message.as_deref())?,
                // An older version may not have the message yet.
                Some(newer) => match protobuf::DescriptorSet::parse(&descriptors, newer.name()) {
                    Ok(older) => newer.merge_older(older),
                    Err(_) => newer,
                },
            });
        }
        all.ok_or_else(|| Error::invalid_arg("no schema is known"))
    }
    /// Infers the columns, if the schemas define any.
    pub(super) fn fields(&self, name: &str) -> Result<Option<Vec<Field>>> {
        if self.schemas.is_empty() {
            return Ok(None);
        }
        Ok(match self.kind() {
            SchemaKind::Avro => Some(avro::Schema::parse(&self.union()?)?.fields(name)?),
            SchemaKind::Protobuf => Some(self.descriptor_set()?.fields()?),
            SchemaKind::Json => json_schema::columns(&self.schemas)?,
        })
    }
}

fn descriptors(s: &RegisteredSchema) -> Result<Vec<u8>> {
    from_base64(&s.schema).map_err(|e| Error::invalid_arg(format!("schema {}: {e}", s.id)))
}

/// The narrowest type that holds both.
fn common_type(a: &Type, b: &Type) -> Type {
    match (a, b) {
        (a, b) if a == b => a.clone(),
        (Type::Int | Type::Float, Type::Int | Type::Float) => Type::Float,
        (Type::List(a), Type::List(b)) => Type::List(Box::new(common_type(a, b))),
        _ => Type::Json,
    }
}

/// Resolves a source format for the language bindings, and returns `{"format":...,"fields":[...]}`.
///
/// `name` names the column of a single-value schema. If the subject does not exist, the schemas are
/// fetched by `ids`, which come from sampled records.
pub fn read_json(format: &str, declared: bool, name: &str, ids: &[u32]) -> Result<String> {
    let mut format: super::Format = serde_json::from_str(format)
        .map_err(|e| Error::invalid_arg(format!("the format cannot be read: {e}")))?;
    if let super::Format::Registered(r) = &mut format
        && !ids.is_empty()
    {
        let registry = Registry::at(&r.registry)?;
        if registry.subject_versions(&r.subject)?.is_none() {
            let all: Vec<_> =
                ids.iter().map(|id| registry.by_id(&r.subject, *id)).collect::<Result<_>>()?;
            r.set_schemas(&all.into_iter().flatten().collect::<Vec<_>>());
        }
    }
    let format = format.for_source(declared)?;
    let fields = format.fields(name)?;
    Ok(serde_json::json!({ "format": format, "fields": fields }).to_string())
}
