//! The records of `_schemas`. They match Confluent's byte for byte, so the topic can be migrated in
//! both directions. `state` applies them.

use crate::association_record::AssociationKey;
use crate::json::{FloatFormat, Json, ObjectBuilder};
use crate::model::{Metadata, Reference, RuleSet, guid, int_of, text_of};

/// A record to write. A value of `None` is a tombstone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub key: String,
    pub value: Option<String>,
}

/// A parsed record key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Key {
    Schema {
        subject: String,
        version: i32,
    },
    /// The subject is empty for the top-level config.
    Config(String),
    Mode(String),
    DeleteSubject(String),
    ClearSubject(String),
    Context(String),
    Association(AssociationKey),
    /// Reserves the id of a permanently deleted version beyond compaction. The value has the guid.
    /// Other registries read the key as a `NOOP`.
    ReservedId {
        context: String,
        id: i32,
    },
    /// An ignored record: Confluent's `NOOP`, or an unknown key type.
    Other,
}

/// A version of a subject.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Version {
    pub subject: String,
    pub version: i32,
    pub id: i32,
    pub kind: String,
    pub references: Vec<Reference>,
    pub metadata: Option<Metadata>,
    pub rules: Option<RuleSet>,
    pub schema: String,
    pub deleted: bool,
}

fn subject_key(kind: &str, subject: &str) -> String {
    let members = ObjectBuilder::default().text("keytype", kind).text("subject", subject);
    members.int("magic", 0).build().to_text(FloatFormat::Exact)
}

impl Key {
    pub fn read(bytes: &[u8]) -> Result<Key, String> {
        let text = std::str::from_utf8(bytes).map_err(|_| "its key is not UTF-8")?;
        let json = Json::read(text).map_err(|e| format!("its key is {e}"))?;
        let subject = text_of(&json, "subject").unwrap_or_default();
        Ok(match text_of(&json, "keytype").unwrap_or_default().as_str() {
            "SCHEMA" => {
                let version = int_of(&json, "version")?.ok_or("its key has no version")?;
                match int_of(&json, "magic")? {
                    None | Some(0 | 1) => Key::Schema { subject, version },
                    Some(other) => {
                        return Err(format!(
                            "its key has magic {other}; only 0 and 1 are supported"
                        ));
                    }
                }
            }
            "CONFIG" => Key::Config(subject),
            "MODE" => Key::Mode(subject),
            "DELETE_SUBJECT" => Key::DeleteSubject(subject),
            "CLEAR_SUBJECT" => Key::ClearSubject(subject),
            "CONTEXT" => Key::Context(text_of(&json, "context").unwrap_or_default()),
            "ASSOC" if json.get("resourceName").is_some() => {
                Key::Association(AssociationKey::read(&json))
            }
            "NOOP" => int_of(&json, "reservedId")?.map_or(Key::Other, |id| Key::ReservedId {
                context: text_of(&json, "context").unwrap_or_default(),
                id,
            }),
            _ => Key::Other,
        })
    }

    pub fn text(&self) -> String {
        match self {
            Key::Schema { subject, version } => ObjectBuilder::default()
                .text("keytype", "SCHEMA")
                .text("subject", &**subject)
                .int("version", *version)
                .int("magic", 1)
                .build()
                .to_text(FloatFormat::Exact),
            Key::Config(subject) => subject_key("CONFIG", subject),
            Key::Mode(subject) => subject_key("MODE", subject),
            Key::DeleteSubject(subject) => subject_key("DELETE_SUBJECT", subject),
            Key::ClearSubject(subject) => subject_key("CLEAR_SUBJECT", subject),
            Key::Context(context) => ObjectBuilder::default()
                .text("keytype", "CONTEXT")
                .text("tenant", "default")
                .text("context", &**context)
                .int("magic", 0)
                .build()
                .to_text(FloatFormat::Exact),
            Key::Association(key) => key.text(),
            Key::ReservedId { context, id } => ObjectBuilder::default()
                .text("keytype", "NOOP")
                .int("magic", 0)
                .text("context", &**context)
                .int("reservedId", *id)
                .build()
                .to_text(FloatFormat::Exact),
            Key::Other => subject_key("NOOP", ""),
        }
    }

    pub fn with(&self, value: Json) -> Record {
        Record { key: self.text(), value: Some(value.to_text(FloatFormat::Exact)) }
    }
    pub fn tombstone(&self) -> Record {
        Record { key: self.text(), value: None }
    }
}

impl Version {
    pub fn guid(&self) -> [u8; 16] {
        guid(&self.schema, &self.references, self.metadata.as_ref(), self.rules.as_ref())
    }

    /// Whether both may share an id. Equal guids are not enough: a guid ignores the schema type and
    /// the boundaries between its inputs.
    pub fn same_schema(&self, other: &Version) -> bool {
        // Compared as stored, since records omit the empty fields of a rule.
        let rules = |v: &Version| v.rules.as_ref().map(RuleSet::json);
        self.kind == other.kind
            && self.schema == other.schema
            && self.references == other.references
            && self.metadata == other.metadata
            && rules(self) == rules(other)
    }

    pub fn key(&self) -> Key {
        Key::Schema { subject: self.subject.clone(), version: self.version }
    }

    pub fn read(json: &Json) -> Result<Version, String> {
        let int = |name| int_of(json, name)?.ok_or_else(|| format!("it has no {name}"));
        Ok(Version {
            subject: text_of(json, "subject").unwrap_or_default(),
            version: int("version")?,
            id: int("id")?,
            // Old records have no schema type.
            kind: text_of(json, "schemaType").unwrap_or_else(|| crate::format::AVRO.to_owned()),
            references: Reference::read_all(json.get("references"))?,
            metadata: Metadata::read(json.get("metadata")),
            rules: RuleSet::read(json.get("ruleSet")),
            schema: text_of(json, "schema").ok_or("it has no schema")?,
            deleted: json.get("deleted").and_then(Json::as_bool).unwrap_or_default(),
        })
    }

    pub fn record(&self) -> Record {
        let value = ObjectBuilder::default()
            .text("subject", &*self.subject)
            .int("version", self.version)
            .int("id", self.id)
            .text("schemaType", &*self.kind)
            .add("references", Reference::json_all(&self.references))
            .add("metadata", self.metadata.as_ref().map(Metadata::json))
            .add("ruleSet", self.rules.as_ref().map(RuleSet::json))
            .text("schema", &*self.schema)
            .add("deleted", Json::Bool(self.deleted));
        self.key().with(value.build())
    }
}

/// Starts a record value with its subject, which top-level settings omit.
pub fn of_subject(subject: &str) -> ObjectBuilder {
    ObjectBuilder::default().text("subject", subject)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The texts were written by Confluent's own classes.
    #[test]
    fn records_match_confluent_byte_for_byte() {
        let s = || "s".to_owned();
        for (key, text) in [
            (
                Key::Schema { subject: "t-value".into(), version: 1 },
                r#"{"keytype":"SCHEMA","subject":"t-value","version":1,"magic":1}"#,
            ),
            (Key::Config(String::new()), r#"{"keytype":"CONFIG","magic":0}"#),
            (Key::Config(s()), r#"{"keytype":"CONFIG","subject":"s","magic":0}"#),
            (Key::Mode(s()), r#"{"keytype":"MODE","subject":"s","magic":0}"#),
            (Key::DeleteSubject(s()), r#"{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}"#),
            (Key::ClearSubject(s()), r#"{"keytype":"CLEAR_SUBJECT","subject":"s","magic":0}"#),
            (
                Key::Context(".c".into()),
                r#"{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0}"#,
            ),
            (Key::Other, r#"{"keytype":"NOOP","magic":0}"#),
        ] {
            assert_eq!(key.text(), text);
            assert_eq!(Key::read(text.as_bytes()).unwrap(), key);
        }
        let plain = r#"{"subject":"t-value","version":1,"id":7,"schemaType":"AVRO","schema":"\"string\"","deleted":false}"#;
        let full = concat!(
            r#"{"subject":"t-value","version":2,"id":8,"schemaType":"JSON","#,
            r#""references":[{"name":"n","subject":"s","version":3}],"#,
            r#""metadata":{"tags":{"a.b":["PII"]},"properties":{"owner":"é\"/x"},"sensitive":["s"]},"#,
            r#""ruleSet":{"domainRules":[{"name":"r","doc":"d","kind":"CONDITION","mode":"WRITE","type":"CEL","#,
            r#""expr":"true","disabled":false}]},"schema":"{}","deleted":true}"#
        );
        for text in [plain, full] {
            let version = Version::read(&Json::read(text).unwrap()).unwrap();
            assert_eq!(version.record().value.as_deref(), Some(text));
        }
    }

    #[test]
    fn old_and_unknown_record_types_are_read() {
        let old = r#"{"subject":"a","version":1,"id":1,"schema":"\"int\""}"#;
        let version = Version::read(&Json::read(old).unwrap()).unwrap();
        assert_eq!((&*version.kind, version.deleted), ("AVRO", false));
        assert_eq!(Key::read(br#"{"keytype":"ASSOC","subject":"a"}"#), Ok(Key::Other));
        assert!(Key::read(br#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":2}"#).is_err());
        assert!(Key::read(b"\xff").is_err() && Key::read(b"k").is_err());
    }
}
