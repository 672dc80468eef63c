//! REST response bodies, with the fields and field order of Confluent Schema Registry.

use crate::error::RegistryError;
use crate::json::{FloatFormat, Json, ObjectBuilder};
use crate::model::{Metadata, Reference, RuleSet, guid_text};
use crate::state::StoredVersion;

/// The HTTP status and body of a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestResponse {
    pub status: u16,
    pub body: String,
}

impl RestResponse {
    pub fn ok(body: &Json) -> RestResponse {
        RestResponse { status: 200, body: body.to_text(FloatFormat::Exact) }
    }
    pub fn empty() -> RestResponse {
        RestResponse { status: 204, body: String::new() }
    }
    /// A response whose body is the raw schema text.
    pub fn text(text: String) -> RestResponse {
        RestResponse { status: 200, body: text }
    }
}

impl From<RegistryError> for RestResponse {
    fn from(r: RegistryError) -> RestResponse {
        let body =
            ObjectBuilder::default().int("error_code", r.code).text("message", &*r.message).build();
        RestResponse { status: r.status, body: body.to_text(FloatFormat::Exact) }
    }
}

/// Appends the stored fields of a schema. `schema` is its text in the requested format.
fn schema_fields(before: ObjectBuilder, stored: &StoredVersion, schema: &str) -> ObjectBuilder {
    before
        .text("guid", &*guid_text(stored.guid))
        .text("schemaType", &*stored.kind)
        .text("schema", schema)
        .add("references", Reference::json_all(&stored.references))
        .add("metadata", stored.metadata.as_ref().map(Metadata::json))
        .add("ruleSet", stored.rules.as_ref().map(RuleSet::json))
}
fn with_status_fields(before: ObjectBuilder, stored: &StoredVersion) -> Json {
    before.int("ts", stored.timestamp_ms).add("deleted", Json::Bool(stored.deleted)).build()
}
fn subject_and_version(stored: &StoredVersion) -> ObjectBuilder {
    ObjectBuilder::default()
        .text("subject", &*stored.subject)
        .int("version", stored.version.version)
}

/// A version of a subject.
pub fn version(stored: &StoredVersion, schema: &str) -> Json {
    with_status_fields(
        schema_fields(subject_and_version(stored).int("id", stored.id), stored, schema),
        stored,
    )
}

/// The response to a lookup by id. It includes the subject only if the request named one.
pub fn schema(
    stored: &StoredVersion,
    schema: &str,
    with_subject: bool,
    last_id: Option<i32>,
) -> Json {
    let before = if with_subject { subject_and_version(stored) } else { ObjectBuilder::default() };
    let all = schema_fields(before, stored, schema);
    with_status_fields(all.add("maxId", last_id.map(Json::int)), stored)
}

/// The response to a registration, whether the schema is new or already existed.
pub fn registered(stored: &StoredVersion, schema: &str) -> Json {
    let before =
        ObjectBuilder::default().int("id", stored.id).int("version", stored.version.version);
    schema_fields(before, stored, schema).build()
}
