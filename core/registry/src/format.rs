//! The three formats behind one door.

use crate::avro::Avro;
use crate::budget::Budget;
use crate::direction::Direction;
use crate::json_schema::JsonSchema;
use crate::protobuf::Proto;

pub const AVRO: &str = "AVRO";
pub const JSON: &str = "JSON";
pub const PROTOBUF: &str = "PROTOBUF";

/// A schema that was understood.
#[derive(Debug)]
pub enum Schema {
    Avro(Avro),
    Json(JsonSchema),
    Protobuf(Proto),
}

/// The schemas that one refers to, each after those that it needs itself: the name under which it
/// is used, and its text.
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
    /// The text that is kept.
    pub fn canonical(&self) -> Result<String, String> {
        match self {
            Schema::Avro(s) => s.canonical(),
            Schema::Json(s) => Ok(s.canonical()),
            Schema::Protobuf(s) => Ok(s.canonical()),
        }
    }
    /// The text that is kept where schemas are compared by what they mean.
    pub fn normalized(&self, budget: &Budget) -> Result<String, String> {
        match self {
            Schema::Avro(s) => s.normalized().canonical(),
            Schema::Json(s) => Ok(s.normalized()),
            Schema::Protobuf(s) => s.normalized(budget),
        }
    }
    /// The text in a form that somebody asks for; one that is not known is the usual one.
    pub fn formatted(&self, form: &str, budget: &Budget) -> Result<String, String> {
        match self {
            Schema::Avro(s) if form == "resolved" => s.resolved(),
            Schema::Protobuf(s) => s.formatted(form, budget),
            other => other.canonical(),
        }
    }
    /// The same for schemas that differ in nothing that matters.
    pub fn lookup_text(&self) -> Result<String, String> {
        match self {
            Schema::Avro(s) => s.lookup_text(),
            other => other.canonical(),
        }
    }
    /// Why this one cannot read what was written with another of its kind.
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
