//! Reads the `WITH (name = value, ...)` options of sources and sinks. `docs/reference/sql.md` lists
//! them.
//!
//! A format's schema is given inline or in a file. Otherwise it comes from the option `registry`,
//! or from the catalog's default registry.

use super::{Kind, Options};
use crate::expr::{Scalar, parse_duration};
use crate::format::{AvroHeader, AvroOptions, Format, Registered, WriterSchema, from_base64};
use crate::registry::SchemaKind;
use crate::types::{Field, Type, nearest};
use serde_json::{Map, Value};
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error, Result};

const FORMATS: [&str; 14] = [
    "raw",
    "text",
    "json",
    "connect_json",
    "debezium_json",
    "debezium_avro",
    "csv",
    "int64",
    "int32",
    "double",
    "avro",
    "protobuf",
    "json_schema",
    "registry",
];

/// Pairs of a ksqlDB option name and ours.
const KSQLDB_ALIASES: [(&str, &str); 2] = [("kafka_topic", "topic"), ("value_format", "format")];

/// The names of the format options, for either the key or the value.
struct OptionNames {
    format: &'static str,
    schema: &'static str,
    schema_file: &'static str,
    schema_id: &'static str,
    framed: &'static str,
    descriptors: &'static str,
    descriptors_file: &'static str,
    message: &'static str,
    delimiter: &'static str,
    writers: &'static str,
    writers_file: &'static str,
    single_object: &'static str,
    subject: &'static str,
}
const VALUE_OPTIONS: OptionNames = OptionNames {
    format: "format",
    schema: "schema",
    schema_file: "schema_file",
    schema_id: "schema_id",
    framed: "framed",
    descriptors: "descriptors",
    descriptors_file: "descriptors_file",
    message: "message",
    delimiter: "delimiter",
    writers: "writers",
    writers_file: "writers_file",
    single_object: "single_object",
    subject: "subject",
};
const KEY_OPTIONS: OptionNames = OptionNames {
    format: "key_format",
    schema: "key_schema",
    schema_file: "key_schema_file",
    schema_id: "key_schema_id",
    framed: "key_framed",
    descriptors: "key_descriptors",
    descriptors_file: "key_descriptors_file",
    message: "key_message",
    delimiter: "key_delimiter",
    writers: "key_writers",
    writers_file: "key_writers_file",
    single_object: "key_single_object",
    subject: "key_subject",
};

/// Tracks which options were read, so that `finish` can reject the others.
pub(super) struct OptionReader<'a> {
    with: &'a Options,
    known: Vec<&'static str>,
    /// The default for the option `registry`.
    registry: Option<&'a str>,
}
impl<'a> OptionReader<'a> {
    pub fn new(with: &'a Options, registry: Option<&'a str>) -> OptionReader<'a> {
        OptionReader { with, known: Vec::new(), registry }
    }
    fn get(&mut self, name: &'static str) -> Option<&'a Scalar> {
        self.known.push(name);
        let other = KSQLDB_ALIASES.iter().find(|(_, here)| *here == name).map(|(there, _)| *there);
        self.known.extend(other);
        self.with.iter().find(|(n, _)| n == name || Some(n.as_str()) == other).map(|(_, v)| v)
    }
    fn type_error<T>(name: &str, want: &str, got: &Scalar) -> Result<T> {
        Err(Error::invalid_arg(format!("the option {name} must be {want}, not {got}")))
    }
    pub fn text(&mut self, name: &'static str) -> Result<Option<String>> {
        match self.get(name) {
            None => Ok(None),
            Some(Scalar::String(s)) => Ok(Some(s.clone())),
            Some(other) => Self::type_error(name, "a string", other),
        }
    }
    pub fn int(&mut self, name: &'static str) -> Result<Option<i64>> {
        match self.get(name) {
            None => Ok(None),
            Some(Scalar::Int(i)) => Ok(Some(*i)),
            Some(other) => Self::type_error(name, "a whole number", other),
        }
    }
    pub fn bool(&mut self, name: &'static str) -> Result<Option<bool>> {
        match self.get(name) {
            None => Ok(None),
            Some(Scalar::Bool(b)) => Ok(Some(*b)),
            Some(other) => Self::type_error(name, "true or false", other),
        }
    }
    pub fn duration(&mut self, name: &'static str) -> Result<Option<i64>> {
        match self.get(name) {
            None => Ok(None),
            Some(Scalar::String(s)) => parse_duration(s).map(Some),
            Some(other) => Self::type_error(name, "a duration such as '10 seconds'", other),
        }
    }
    /// How long the topic of a table keeps replaced rows.
    pub fn history_ms(&mut self, kind: Kind) -> Result<Option<i64>> {
        if kind == Kind::Stream {
            return Ok(None);
        }
        match self.duration("history")? {
            Some(..0) => Err(Error::invalid_arg("the option history cannot be negative")),
            history_ms => Ok(history_ms),
        }
    }
    /// The format of a topic's values.
    pub fn value_format(&mut self, topic: &str) -> Result<Option<Format>> {
        self.format(&format!("{topic}-value"), &VALUE_OPTIONS)
    }
    pub fn key_format(&mut self, topic: &str) -> Result<Option<Format>> {
        self.format(&format!("{topic}-key"), &KEY_OPTIONS)
    }
    /// Reads a format and only the options that apply to it.
    fn format(&mut self, default_subject: &str, names: &OptionNames) -> Result<Option<Format>> {
        let OptionNames { format, schema_id, framed, delimiter, .. } = *names;
        let Some(text) = self.text(format)? else { return Ok(None) };
        Ok(Some(match text.to_ascii_lowercase().as_str() {
            "raw" | "bytes" => Format::Raw,
            "text" | "string" | "kafka" => Format::Text,
            "json" => match self.frame(framed, schema_id)? {
                (true, schema_id) => Format::FramedJson { schema_id },
                _ => Format::Json,
            },
            "connect_json" => Format::ConnectJson,
            "debezium" | "debezium_json" | "debezium-json" if format == VALUE_OPTIONS.format => {
                Format::Debezium(Box::new(Format::Json))
            }
            "debezium_avro" | "debezium-avro-confluent" if format == VALUE_OPTIONS.format => {
                Format::Debezium(Box::new(self.avro(default_subject, names)?))
            }
            other if other.starts_with("debezium") && format == KEY_OPTIONS.format => {
                return Err(Error::invalid_arg(
                    "keys are not change events: omit key_format, or use connect_json or avro",
                ));
            }

            "csv" | "delimited" => {
                let given = self.text(delimiter)?;
                let delimiter =
                    match given.as_deref().map(|d| (d.chars().next(), d.chars().count())) {
                        None => ',',
                        Some((Some(c), 1)) => c,
                        Some(_) => {
                            return Err(Error::invalid_arg(format!(
                                "the option {delimiter} must be one character"
                            )));
                        }
                    };
                Format::Csv { delimiter }
            }

            "int64" | "long" => Format::Int64,
            "int32" => Format::Int32,
            "double" => Format::Double,
            "avro" => self.avro(default_subject, names)?,
            "protobuf" => self.protobuf(default_subject, names)?,
            "json_schema" | "json_sr" => {
                self.registered(default_subject, Some(SchemaKind::Json), names, "")?
            }
            "registry" => self.registered(default_subject, None, names, "")?,
            other => {
                let near =
                    nearest(other, &FORMATS).map_or_default(|n| format!("; did you mean '{n}'?"));
                return Err(Error::invalid_arg(format!(
                    "unknown format '{text}': use one of {}{near}",
                    FORMATS.join(", ")
                )));
            }
        }))
    }
    fn avro(&mut self, default_subject: &str, names: &OptionNames) -> Result<Format> {
        let OptionNames { schema, schema_file, schema_id, framed, single_object, .. } = *names;
        let schema = match self.inline_or_file(schema, schema_file)? {
            Some(OptionContent::Inline(text)) => text,
            Some(OptionContent::File(path, bytes)) => String::from_utf8(bytes)
                .map_err(|_| Error::invalid_arg(format!("{path} is not UTF-8")))?,
            None => {
                let own = format!("{schema} = '...', {schema_file} = 'bid.avsc'");
                return self.registered(default_subject, Some(SchemaKind::Avro), names, &own);
            }
        };
        let (is_framed, schema_id) = self.frame(framed, schema_id)?;
        let (others, single) = (
            self.writers(names.writers, names.writers_file)?,
            self.bool(single_object)?.unwrap_or(false),
        );
        let head = match (is_framed, single) {
            (true, true) => {
                return Err(Error::invalid_arg(format!(
                    "{framed} and {single_object} are mutually exclusive"
                )));
            }
            (true, _) => AvroHeader::Confluent,
            (_, true) => AvroHeader::SingleObject,
            _ => AvroHeader::None,
        };
        Ok(if others.is_empty() && !single {
            Format::Avro { schema, framed: is_framed, schema_id }
        } else {
            Format::AvroWith(AvroOptions { schema, head, schema_id, writers: others })
        })
    }
    fn protobuf(&mut self, default_subject: &str, names: &OptionNames) -> Result<Format> {
        let OptionNames { descriptors, descriptors_file, message, schema_id, framed, .. } = *names;
        let descriptors = match self.inline_or_file(descriptors, descriptors_file)? {
            Some(OptionContent::Inline(text)) => from_base64(&text)
                .map_err(|e| Error::invalid_arg(format!("the option {descriptors}: {e}")))?,
            Some(OptionContent::File(_, bytes)) => bytes,
            None => {
                let own = format!(
                    "protoc's output as {descriptors_file} = 'bid.desc' or {descriptors} = \
                     '...' in base64"
                );
                return self.registered(default_subject, Some(SchemaKind::Protobuf), names, &own);
            }
        };
        let Some(message) = self.text(message)? else {
            return Err(Error::invalid_arg(format!(
                "the format protobuf needs the name of its message: {message} = 'shop.Bid'"
            )));
        };
        Ok(match self.frame(framed, schema_id)? {
            (true, schema_id) => Format::FramedProtobuf { descriptors, message, schema_id },
            _ => Format::Protobuf { descriptors, message },
        })
    }
    /// A format with schemas from a registry. `own` describes the alternatives, for the error
    /// message.
    fn registered(
        &mut self,
        default_subject: &str,
        kind: Option<SchemaKind>,
        names: &OptionNames,
        own: &str,
    ) -> Result<Format> {
        let registry = self.text("registry")?.or_else(|| self.registry.map(str::to_owned));
        let Some(registry) = registry else {
            let either = if own.is_empty() { String::new() } else { format!("{own}, or ") };
            return Err(Error::invalid_arg(format!(
                "the format needs its schema: set {either}registry = 'http://localhost:8081'"
            ))
            .with_cause(Cause::MissingSchema));
        };
        let subject = self.text(names.subject)?.unwrap_or_else(|| default_subject.to_owned());
        let message =
            if kind == Some(SchemaKind::Protobuf) { self.text(names.message)? } else { None };
        Ok(Format::Registered(Registered { registry, subject, kind, message, schemas: Vec::new() }))
    }
    /// Whether records use Confluent's wire format, and their schema id.
    fn frame(
        &mut self,
        framed: &'static str,
        schema_id: &'static str,
    ) -> Result<(bool, Option<u32>)> {
        let id = match self.int(schema_id)? {
            None => None,
            Some(id) => Some(u32::try_from(id).map_err(|_| {
                Error::invalid_arg(format!("the option {schema_id} cannot be {id}"))
            })?),
        };
        Ok((self.bool(framed)?.unwrap_or(id.is_some()), id))
    }
    /// Avro writer schemas: a single schema, or an object of schemas by registry id.
    fn writers(&mut self, inline: &'static str, file: &'static str) -> Result<Vec<WriterSchema>> {
        let (what, text) = match self.inline_or_file(inline, file)? {
            None => return Ok(Vec::new()),
            Some(OptionContent::Inline(text)) => (format!("the option {inline}"), text),
            Some(OptionContent::File(path, bytes)) => {
                let text = String::from_utf8(bytes)
                    .map_err(|_| Error::invalid_arg(format!("{path} is not UTF-8")))?;
                (path, text)
            }
        };
        let given: Value = serde_json::from_str(&text)
            .map_err(|e| Error::invalid_arg(format!("{what} is not JSON: {e}")))?;
        let by_id = |given: &Map<String, Value>| -> Option<Vec<WriterSchema>> {
            given
                .iter()
                .map(|(id, schema)| {
                    Some(WriterSchema { id: Some(id.parse().ok()?), schema: schema.to_string() })
                })
                .collect()
        };
        match given.as_object().and_then(by_id) {
            Some(none) if none.is_empty() => {
                Err(Error::invalid_arg(format!("{what} has no schema")))
            }
            Some(all) => Ok(all),
            None => Ok(vec![WriterSchema { id: None, schema: text }]),
        }
    }
    fn inline_or_file(
        &mut self,
        inline: &'static str,
        file: &'static str,
    ) -> Result<Option<OptionContent>> {
        let text = self.text(inline)?;
        let Some(path) = self.text(file)? else { return Ok(text.map(OptionContent::Inline)) };
        if text.is_some() {
            return Err(Error::invalid_arg(format!("{inline} and {file} are mutually exclusive")));
        }
        let bytes = std::fs::read(&path).map_err(|e| {
            Error::new(Code::FS, format!("the option {file}: {path} cannot be read: {e}"))
        })?;
        Ok(Some(OptionContent::File(path, bytes)))
    }
    /// Adds options that the caller has removed.
    pub fn suggest(&mut self, names: &[&'static str]) {
        self.known.extend(names);
    }
    pub fn finish(self) -> Result<()> {
        match self.with.iter().find(|(n, _)| !self.known.contains(&n.as_str())) {
            None => Ok(()),
            Some((n, _)) if n == "instances" => Err(Error::invalid_arg(
                "there is no option instances here: only a stored query has it",
            )),
            Some((n, _)) => {
                let known: Vec<&str> = self
                    .known
                    .iter()
                    .copied()
                    .filter(|k| !wellhead_sql::syntax::option::ALL.contains(k))
                    .filter(|k| KSQLDB_ALIASES.iter().all(|(there, _)| there != k))
                    .collect();
                let near = nearest(n, &known).map_or_default(|n| format!("; did you mean {n}?"));
                Err(Error::invalid_arg(format!(
                    "there is no option {n} here: use {}{near}",
                    known.join(", ")
                )))
            }
        }
    }
}

/// Applies the option `timestamp_unit`. `'created=s, seen=us'` names its columns. A bare `'s'` is
/// for the event time column or, without one, for all timestamp columns.
pub(super) fn with_time_units(
    mut format: Format,
    option: Option<&str>,
    fields: &[Field],
    event_time: Option<&str>,
) -> Result<Format> {
    for part in option.into_iter().flat_map(|o| o.split(',')) {
        let (column, unit) =
            part.rsplit_once('=').map_or((event_time, part), |(c, unit)| (Some(c.trim()), unit));
        let unit = unit.to_owned().try_into().map_err(Error::invalid_arg)?;
        let applies = |f: &&Field| f.ty == Type::Timestamp && column.is_none_or(|c| c == f.name);
        if !fields.iter().any(|f| applies(&f)) {
            let column = column.map_or("a column".to_owned(), |c| format!("\"{c}\""));
            return Err(Error::invalid_arg(format!(
                "timestamp_unit needs {column} to be declared as timestamp, outside the key"
            )));
        }
        format =
            fields.iter().filter(applies).fold(format, |of, f| of.with_time_unit(&f.name, unit));
    }
    Ok(format)
}

enum OptionContent {
    Inline(String),
    File(String, Vec<u8>),
}
