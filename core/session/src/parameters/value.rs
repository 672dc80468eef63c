//! The value of one query parameter, and its literal.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use wellhead_base::{Error, Result, SqlState};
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
            Kind::List(_) => format!("ARRAY[{}]", self.elements().unwrap_or_default()),
        }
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
