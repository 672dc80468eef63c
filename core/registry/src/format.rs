//! The three formats behind one door.

use crate::avro::Avro;
use crate::json_schema::JsonSchema;
use crate::protobuf::Proto;
use crate::sides::Sides;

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

impl Schema {
    /// Understands a schema. One that is `new` is held to all the rules.
    pub fn read(
        kind: &str,
        text: &str,
        references: &References,
        new: bool,
    ) -> Result<Schema, String> {
        match kind {
            AVRO => {
                let texts: Vec<String> = references.iter().map(|(_, t)| t.clone()).collect();
                Avro::read(text, &texts, new).map(Schema::Avro)
            }
            JSON => JsonSchema::read(text, references).map(Schema::Json),
            PROTOBUF => Proto::read(text, references).map(Schema::Protobuf),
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
    pub fn normal(&self) -> Result<String, String> {
        match self {
            Schema::Avro(s) => s.normal().canonical(),
            Schema::Json(s) => Ok(s.normal()),
            Schema::Protobuf(s) => s.normal(),
        }
    }
    /// The text in a form that somebody asks for; one that is not known is the usual one.
    pub fn formatted(&self, form: &str) -> Result<String, String> {
        match self {
            Schema::Avro(s) if form == "resolved" => s.resolved(),
            Schema::Protobuf(s) => s.formatted(form),
            other => other.canonical(),
        }
    }
    /// The same for schemas that differ in nothing that matters.
    pub fn likeness(&self) -> Result<String, String> {
        match self {
            Schema::Avro(s) => s.likeness(),
            other => other.canonical(),
        }
    }
    /// Why this one cannot read what was written with another of its kind.
    pub fn clashes(&self, writer: &Schema, lenient: bool, sides: Sides) -> Vec<String> {
        match (self, writer) {
            (Schema::Avro(r), Schema::Avro(w)) => r.clashes(w, sides),
            (Schema::Json(r), Schema::Json(w)) => r.clashes(w, lenient, sides),
            (Schema::Protobuf(r), Schema::Protobuf(w)) => r.clashes(w, sides),
            _ => vec!["Incompatible because of different schema type".to_owned()],
        }
    }
    /// Whether it has this member itself, for fields that are reserved.
    pub fn has_field(&self, name: &str) -> bool {
        match self {
            Schema::Avro(s) => s.has_field(name),
            Schema::Json(s) => s.has_field(name),
            Schema::Protobuf(s) => s.has_field(name),
        }
    }
}
