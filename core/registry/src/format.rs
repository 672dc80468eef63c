//! A common interface to Avro, JSON Schema and Protobuf.

use crate::avro::Avro;
use crate::budget::Budget;
use crate::direction::Direction;
use crate::json_schema::JsonSchema;
use crate::protobuf::Proto;

pub const AVRO: &str = "AVRO";
pub const JSON: &str = "JSON";
pub const PROTOBUF: &str = "PROTOBUF";

/// A parsed schema of any format.
#[derive(Debug)]
pub enum Schema {
    Avro(Avro),
    Json(JsonSchema),
    Protobuf(Proto),
}

/// The name and text of each referenced schema, dependencies first.
pub type References = Vec<(String, String)>;

/// How many of a format's rules a schema must follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Validation {
    /// New schemas.
    Strict,
    /// Lookups, imports and `validateNewSchemas=false`.
    Relaxed,
    /// Schemas that data was already written with: they only need a clear meaning.
    None,
}

impl Schema {
    pub fn read(
        kind: &str,
        text: &str,
        references: &References,
        validation: Validation,
        budget: &Budget,
    ) -> Result<Schema, String> {
        budget.parse(text)?;
        references.iter().try_for_each(|(_, text)| budget.parse(text))?;
        match kind {
            AVRO => Avro::read(text, references, validation, budget).map(Schema::Avro),
            JSON => JsonSchema::read(text, references, validation, budget).map(Schema::Json),
            PROTOBUF => Proto::read(text, references, budget).map(Schema::Protobuf),
            _ => Err(format!("Invalid schema type {kind}")),
        }
    }

    pub fn kind(&self) -> &'static str {
        match self {
            Schema::Avro(_) => AVRO,
            Schema::Json(_) => JSON,
            Schema::Protobuf(_) => PROTOBUF,
        }
    }
    /// The stored text.
    pub fn canonical(&self) -> Result<String, String> {
        match self {
            Schema::Avro(s) => s.canonical(),
            Schema::Json(s) => Ok(s.canonical()),
            Schema::Protobuf(s) => Ok(s.canonical()),
        }
    }
    /// The stored text with `normalize=true`.
    pub fn normalized(&self, budget: &Budget) -> Result<String, String> {
        match self {
            Schema::Avro(s) => s.normalized().canonical(),
            Schema::Json(s) => Ok(s.normalized()),
            Schema::Protobuf(s) => s.normalized(budget),
        }
    }
    /// The text for a `format` parameter. An unknown format gives the canonical text.
    pub fn formatted(&self, form: &str, budget: &Budget) -> Result<String, String> {
        match self {
            Schema::Avro(s) if form == "resolved" => s.resolved(),
            Schema::Protobuf(s) => s.formatted(form, budget),
            other => other.canonical(),
        }
    }
    /// A text that is equal for schemas that a lookup treats as the same.
    pub fn lookup_text(&self) -> Result<String, String> {
        match self {
            Schema::Avro(s) => s.lookup_text(),
            other => other.canonical(),
        }
    }
    /// Lists the reasons why this schema cannot read data written with `writer`.
    pub fn incompatibilities(
        &self,
        writer: &Schema,
        lenient: bool,
        direction: Direction,
        budget: &Budget,
    ) -> Vec<String> {
        match (self, writer) {
            (Schema::Avro(r), Schema::Avro(w)) => r.incompatibilities(w, direction, budget),
            (Schema::Json(r), Schema::Json(w)) => {
                r.incompatibilities(w, lenient, direction, budget)
            }
            (Schema::Protobuf(r), Schema::Protobuf(w)) => r.incompatibilities(w, direction, budget),
            _ => vec!["Incompatible because of different schema type".to_owned()],
        }
    }
    /// The names of the top-level fields.
    pub fn field_names(&self) -> Vec<&str> {
        match self {
            Schema::Avro(s) => s.field_names(),
            Schema::Json(s) => s.field_names(),
            Schema::Protobuf(s) => s.field_names(),
        }
    }
    /// The additional checks of `validateFields=true`.
    pub fn validate_fields(&self, budget: &Budget) -> Result<(), String> {
        match self {
            Schema::Protobuf(s) => s.validate(budget),
            Schema::Json(s) if s.field_names().iter().any(|name| name.starts_with("$$")) => {
                Err("Field names cannot start with $$ prefix".into())
            }
            _ => Ok(()),
        }
    }
}
