//! The value of one query parameter, and its literal.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::SqlType;
use wellhead_streams::{Decimal, Scalar};

/// The value of a placeholder. It converts from what [`Scalar`] converts from.
#[derive(Clone, Debug)]
pub struct Parameter(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Scalar(Scalar),
    /// A type's keyword, and the value as text.
    Typed(&'static str, String),
    List(Vec<Parameter>),
    /// A text or null, and the name of the type to which it is cast.
    Cast(Scalar, String),
    /// The placeholder with this number, in a statement that is only described.
    Numbered(usize),
}

impl<T: Into<Scalar>> From<T> for Parameter {
    fn from(value: T) -> Parameter {
        Parameter(Kind::Scalar(value.into()))
    }
}

impl Parameter {
    /// A list, which can also follow IN.
    pub fn list(elements: Vec<Parameter>) -> Parameter {
        Parameter(Kind::List(elements))
    }

    /// A value in PostgreSQL's input syntax. The type's name becomes part of the statement.
    #[doc(hidden)]
    pub fn cast(text: Option<String>, type_name: String) -> Parameter {
        Parameter(Kind::Cast(text.map_or(Scalar::Null, Scalar::String), type_name))
    }

    /// Parses a value of the type `string`, `int`, `float`, `bool`, `decimal`, `bytes` (base64),
    /// `timestamp`, `date`, `time`, `interval` or `json`.
    pub fn parse(type_name: &str, text: &str) -> Result<Parameter> {
        let typed = |keyword| Ok(Parameter(Kind::Typed(keyword, text.to_owned())));
        let scalar = match type_name {
            "string" => Some(Scalar::String(text.to_owned())),
            "int" => text.parse().ok().map(Scalar::Int),
            "float" => text.parse().ok().map(Scalar::Float),
            "bool" => text.parse().ok().map(Scalar::Bool),
            "decimal" => Decimal::parse(text).map(Scalar::Decimal),
            "bytes" => BASE64_STANDARD.decode(text).ok().map(Scalar::Bytes),
            "timestamp" => match text.parse() {
                Ok(ms) => Some(Scalar::Timestamp(ms)),
                Err(_) => return typed("TIMESTAMP"),
            },
            "date" => return typed("DATE"),
            "time" => return typed("TIME"),
            "interval" => return typed("INTERVAL"),
            "json" if serde_json::from_str::<Value>(text).is_ok() => return typed("JSON"),
            "json" => None,
            _ => {
                return Err(Error::sql(
                    SqlState::UndefinedObject,
                    format!(
                        "there is no type {type_name}: use string, int, float, bool, decimal, bytes, \
                     timestamp, date, time, interval or json"
                    ),
                ));
            }
        };
        let invalid = || {
            Error::sql(
                SqlState::InvalidTextRepresentation,
                format!("{text:?} is not a valid {type_name}"),
            )
        };
        scalar.map(Parameter::from).ok_or_else(invalid)
    }

    /// Reads null, a boolean, a number, a string, a list, or the arguments of [`Parameter::parse`]
    /// as in `{"date": "2024-03-31"}`.
    pub fn from_json(json: &Value) -> Result<Parameter> {
        match json {
            Value::Null => Ok(Scalar::Null.into()),
            Value::Bool(value) => Ok(Scalar::Bool(*value).into()),
            Value::Number(n) if n.is_i64() => Parameter::parse("int", &n.to_string()),
            Value::Number(n) if n.is_u64() => Parameter::parse("decimal", &n.to_string()),
            Value::Number(n) => Parameter::parse("float", &n.to_string()),
            Value::String(text) => Parameter::parse("string", text),
            Value::Array(all) => {
                all.iter().map(Parameter::from_json).collect::<Result<_>>().map(Parameter::list)
            }
            Value::Object(typed) => match typed.iter().next().filter(|_| typed.len() == 1) {
                Some((type_name, Value::String(text))) => Parameter::parse(type_name, text),
                _ => Err(Error::invalid_arg(
                    r#"an object must have a type and a text, as in {"date": "2024-03-31"}"#,
                )),
            },
        }
    }

    pub(crate) fn literal(&self) -> String {
        let quoted = |text: &String| Scalar::String(text.clone());
        match &self.0 {
            Kind::Scalar(Scalar::Float(x)) => format!("CAST('{x:e}' AS float)"),
            Kind::Scalar(time @ Scalar::Timestamp(_)) => {
                time.to_string().replacen("TIMESTAMP", "TIMESTAMPTZ", 1)
            }
            Kind::Typed("TIMESTAMP", text) if has_zone(text) => {
                format!("TIMESTAMPTZ {}", quoted(text))
            }
            Kind::Scalar(scalar) => scalar.to_string(),
            Kind::Typed("JSON", text) => format!("CAST({} AS json)", quoted(text)),
            Kind::Typed(keyword, text) => format!("{keyword} {}", quoted(text)),
            Kind::Cast(value, type_name) => format!("CAST({value} AS {type_name})"),
            Kind::Numbered(number) => format!("${number}"),
            Kind::List(_) => format!("ARRAY[{}]", self.elements().unwrap_or_default()),
        }
    }

    pub(super) fn numbered(number: usize) -> Parameter {
        Parameter(Kind::Numbered(number))
    }

    /// The type of bytes, of a time with a zone, or of a list of either. A literal of any other
    /// value means the same in every place.
    pub(super) fn adaptable_type(&self) -> Option<SqlType> {
        match &self.0 {
            Kind::Scalar(Scalar::Bytes(_)) => Some(SqlType::Bytes),
            Kind::Typed("TIMESTAMP", text) if has_zone(text) => Some(SqlType::PgTimestampTz),
            Kind::List(all) => {
                all.iter().find_map(Parameter::adaptable_type).map(|of| SqlType::List(of.into()))
            }
            _ => None,
        }
    }

    /// Bytes are the text that they spell in a place of any other type. A time gives its own day
    /// and clock to a place without a zone.
    pub(super) fn adapted(&self, place: &SqlType) -> Result<Parameter> {
        Ok(match (&self.0, place) {
            (Kind::Scalar(Scalar::Bytes(_)), SqlType::Bytes) => self.clone(),
            (Kind::Scalar(Scalar::Bytes(bytes)), _) => {
                let text = str::from_utf8(bytes).map_err(|_| {
                    let why = "bytes that are not UTF-8 can only be a bytea";
                    Error::sql(SqlState::CharacterNotInRepertoire, why)
                })?;
                match place {
                    SqlType::Json => Parameter::parse("json", text)?,
                    _ => text.into(),
                }
            }
            (Kind::Typed("TIMESTAMP", text), SqlType::PgTimestamp) => {
                Parameter::cast(Some(text.clone()), "timestamp".to_owned())
            }
            (Kind::Typed("TIMESTAMP", text), SqlType::Date) => {
                Parameter::cast(Some(text.clone()), "date".to_owned())
            }
            (Kind::Typed("TIMESTAMP", text), SqlType::Time) => {
                Parameter::cast(Some(text.clone()), "time".to_owned())
            }
            (Kind::List(all), _) => {
                // The list that follows IN has the place of one element.
                let of = if let SqlType::List(of) = place { of } else { place };
                Parameter::list(all.iter().map(|one| one.adapted(of)).collect::<Result<_>>()?)
            }
            _ => self.clone(),
        })
    }

    pub(super) fn key_value(&self) -> Option<Value> {
        match &self.0 {
            Kind::Scalar(Scalar::Int(n)) => Some((*n).into()),
            Kind::Scalar(Scalar::String(text)) => Some(text.as_str().into()),
            Kind::Scalar(Scalar::Bool(flag)) => Some((*flag).into()),
            _ => None,
        }
    }

    /// The literals of a list, separated by commas.
    pub(super) fn elements(&self) -> Option<String> {
        let Kind::List(elements) = &self.0 else { return None };
        Some(elements.iter().map(Parameter::literal).collect::<Vec<_>>().join(", "))
    }
}

fn has_zone(time: &str) -> bool {
    wellhead_expr::postgres::timestamp::parse(time).is_some_and(|(_, zone)| zone.is_some())
}
