//! Records behind the id of a schema that a registry has: nobody types the schema.
//!
//! **Reading.** The columns are those of all versions of the subject (the newest 100). A record is
//! read under the schema that its id names, by the rules of its kind: Avro's resolution, Protobuf's
//! numbers, JSON's members. What it does not have is its default, or null. An id that was
//! registered since is looked up when a record comes with it; what it has that nobody knew before
//! is no column of a plan that runs. While the registry does not answer nothing is left out: the
//! reading waits, and after some seconds ends with an error.
//!
//! **Writing.** A sink makes its schema of the columns and registers it with its first record
//! (`made`). Where the subject's schemas are known already, as when rows are put into a topic that
//! is read, the newest is written.
//!
//! **What cannot be read**: schemas that a header names, other messages of a Protobuf file than the
//! one that is read, and records that clients encrypted; each is told with its reason.

mod generate;
mod json_schema;
mod read;
#[cfg(test)]
mod tests;
mod to_json;
mod write;

pub(super) use read::RegistryDecoder;
pub use to_json::Whole;
pub(super) use write::RegistryEncoder;

use super::{avro, from_base64, protobuf};
use crate::avro_schema;
use crate::registry::{RegisteredSchema, Registry, SchemaKind};
use crate::types::{Field, Type};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// A topic's keys or values whose schemas a registry has.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Registered {
    /// Where the registry answers, as `http://localhost:8081`.
    pub registry: String,
    /// `TOPIC-value` or `TOPIC-key`, unless the producers name it otherwise.
    pub subject: String,
    /// None: as the subject has it, and Avro where there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<SchemaKind>,
    /// Of Protobuf: which message. None: the one that no other has in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// What the registry had when it was asked, the newest last. Without any it is asked at the
    /// first record.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schemas: Vec<RegisteredSchema>,
}

impl Registered {
    /// The values of a topic.
    pub fn value(registry: &str, topic: &str) -> Registered {
        Registered {
            registry: registry.to_owned(),
            subject: format!("{topic}-value"),
            kind: None,
            message: None,
            schemas: Vec::new(),
        }
    }
    /// Its keys.
    pub fn key(registry: &str, topic: &str) -> Registered {
        Registered { subject: format!("{topic}-key"), ..Registered::value(registry, topic) }
    }
    /// With what the registry has now. It is an error where there is nothing of that subject.
    pub fn found(self) -> Result<Registered> {
        self.load_schemas(false)
    }
    /// Where columns are declared, the first record may come before the first schema.
    pub(super) fn load_schemas(mut self, declared: bool) -> Result<Registered> {
        let registry = Registry::at(&self.registry)?;
        let Some(all) = registry.of_subject(&self.subject)? else {
            return if declared {
                Ok(self)
            } else {
                Err(Error::invalid_arg(format!(
                    "the schema registry at {} has no subject {}: declare the columns, or name the \
                     subject that the producers use",
                    registry.shown(),
                    self.subject
                )))
            };
        };
        self.set_schemas(&all);
        if self.schemas.is_empty() {
            return Err(Error::invalid_arg(format!(
                "{} has no schema of the kind {}",
                self.subject,
                self.kind()
            )));
        }
        match registry.deleted_of(&self.subject) {
            Ok(deleted) => deleted.iter().rev().for_each(|s| self.add_deleted(s)),
            Err(e) => tracing::warn!(
                "deleted versions of {} give no columns: {}",
                self.subject,
                e.message()
            ),
        }
        if !declared && self.has_sub_millisecond_times() {
            tracing::warn!(
                "{} has times finer than a millisecond, and a timestamp column has no more than \
                 that: declare such a column as string for all digits",
                self.subject
            );
        }
        Ok(self)
    }
    /// A deleted version brings the columns that only it has. One that would change a column's
    /// type was most likely deleted for that, and is left to the records that name it.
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
    /// The schemas of a subject, of the kind that is read: the newest one's, unless it was said.
    fn set_schemas(&mut self, all: &[Arc<RegisteredSchema>]) {
        let kind = self.kind.or(all.last().map(|s| s.kind));
        self.kind = kind;
        self.schemas = all.iter().filter(|s| Some(s.kind) == kind).map(|s| (**s).clone()).collect();
    }
    pub(super) fn kind(&self) -> SchemaKind {
        self.kind.or(self.schemas.last().map(|s| s.kind)).unwrap_or(SchemaKind::Avro)
    }
    /// One column is one value and no record.
    fn is_single_value(&self, fields: &[Field]) -> bool {
        fields.len() == 1 && self.subject.ends_with("-key")
    }
    /// Avro's schema of all versions.
    pub(super) fn union(&self) -> Result<String> {
        avro_schema::union(&self.schemas.iter().map(|s| s.schema.as_str()).collect::<Vec<_>>())
    }
    /// Protobuf's message of all versions.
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
    /// The columns, where a schema says them.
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

/// What holds the values of both.
fn common_type(a: &Type, b: &Type) -> Type {
    match (a, b) {
        (a, b) if a == b => a.clone(),
        (Type::Int | Type::Float, Type::Int | Type::Float) => Type::Float,
        (Type::List(a), Type::List(b)) => Type::List(Box::new(common_type(a, b))),
        _ => Type::Json,
    }
}

/// For fronts that keep plans as JSON: what a source's format is by its registry, with its columns:
/// `{"format":...,"fields":[...]}`. `name` is what one column is called that has no name. `ids` are
/// those of some records: where the registry has no such subject they say the schemas.
pub fn read_json(format: &str, declared: bool, name: &str, ids: &[u32]) -> Result<String> {
    let mut format: super::Format = serde_json::from_str(format)
        .map_err(|e| Error::invalid_arg(format!("the format cannot be read: {e}")))?;
    if let super::Format::Registered(r) = &mut format
        && !ids.is_empty()
    {
        let registry = Registry::at(&r.registry)?;
        if registry.of_subject(&r.subject)?.is_none() {
            let all: Vec<_> =
                ids.iter().map(|id| registry.by_id(&r.subject, *id)).collect::<Result<_>>()?;
            r.set_schemas(&all.into_iter().flatten().collect::<Vec<_>>());
        }
    }
    let format = format.read(declared)?;
    let fields = format.fields(name)?;
    Ok(serde_json::json!({ "format": format, "fields": fields }).to_string())
}
