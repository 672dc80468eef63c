//! The value of one query parameter: its type, its expression and its literal.

use crate::typing::postgres::{Modifier, Target, number, type_name};
use crate::typing::{self, Typed};
use crate::{Postgres, SqlType};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Decimal;
use wellhead_expr::expr::{Expr, Scalar, format_millis};

/// The value of a placeholder. It converts from what [`Scalar`] converts from.
#[derive(Clone, Debug, PartialEq)]
pub struct Parameter(Kind);

#[derive(Clone, Debug, PartialEq)]
enum Kind {
    /// It has the type of its literal, so a text or a null takes that of its place.
    Scalar(Scalar),
    /// A value, usually a text, and the type to which it is cast.
    Typed(Scalar, SqlType),
    List(Arc<[Parameter]>),
}

impl<T: Into<Scalar>> From<T> for Parameter {
    fn from(value: T) -> Parameter {
        Parameter(Kind::Scalar(value.into()))
    }
}

impl Parameter {
    /// A list, which can also follow IN.
    pub fn list(elements: Vec<Parameter>) -> Parameter {
        Parameter(Kind::List(elements.into()))
    }

    /// A value of a declared type. A text has PostgreSQL's input syntax.
    #[doc(hidden)]
    pub fn typed(value: impl Into<Scalar>, ty: SqlType) -> Parameter {
        Parameter(Kind::Typed(value.into(), ty))
    }

    /// Parses a value of the type `string`, `int`, `float`, `bool`, `decimal`, `bytes` (base64),
    /// `timestamp`, `date`, `time`, `interval` or `json`.
    pub fn parse(type_name: &str, text: &str) -> Result<Parameter> {
        let typed = |ty| Ok(Parameter::typed(text, ty));
        let scalar = match type_name {
            "string" => Some(Scalar::String(text.to_owned())),
            "int" => text.parse().ok().map(Scalar::Int),
            "float" => text.parse().ok().map(Scalar::Float),
            "bool" => text.parse().ok().map(Scalar::Bool),
            "decimal" => Decimal::parse(text).map(Scalar::Decimal),
            "bytes" => BASE64_STANDARD.decode(text).ok().map(Scalar::Bytes),
            "timestamp" => match text.parse() {
                Ok(ms) => Some(Scalar::Timestamp(ms)),
                Err(_) if has_zone(text) => return typed(SqlType::PgTimestampTz),
                Err(_) => return typed(SqlType::PgTimestamp),
            },
            "date" => return typed(SqlType::Date),
            "time" => return typed(SqlType::Time),
            "interval" => return typed(SqlType::PgInterval),
            "json" if serde_json::from_str::<Value>(text).is_ok() => return typed(SqlType::PgJson),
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

    /// The value as an expression. The elements of a list get their common type.
    pub(crate) fn expression(&self, pg: &Postgres) -> Result<Typed> {
        let cast = |value: Scalar, ty: &SqlType| {
            let is_numeric = matches!(ty, SqlType::Numeric);
            let modifier = if is_numeric { Modifier::AnyScale } else { Modifier::None };
            pg.cast(typing::literal(value), &Target { ty: ty.clone(), modifier })
        };
        match &self.0 {
            Kind::Scalar(Scalar::Int(n)) => number(&n.to_string()),
            // A literal NaN would differ from its own copy in GROUP BY.
            Kind::Scalar(Scalar::Float(x)) if x.is_nan() => cast("NaN".into(), &SqlType::Float),
            Kind::Scalar(Scalar::Timestamp(ms)) => {
                let text = format_millis(*ms).map(Scalar::String);
                cast(text.unwrap_or(Scalar::Timestamp(*ms)), &SqlType::PgTimestampTz)
            }
            Kind::Scalar(scalar) => Ok(typing::literal(scalar.clone())),
            Kind::Typed(value, ty) => cast(value.clone(), ty),
            Kind::List(all) => {
                let elements = all.iter().map(|element| element.expression(pg));
                pg.call("make_array", elements.collect::<Result<_>>()?)
            }
        }
    }

    /// The value of a key's column that equals it. None if a comparison would convert the column.
    #[doc(hidden)]
    pub fn as_key(&self, column: &SqlType, pg: &Postgres) -> Option<Expr> {
        use SqlType::{Bool, Bytes, Date, PgTimestamp, PgTimestampTz, PgUuid};
        if let Kind::Scalar(value) | Kind::Typed(value, SqlType::Int | SqlType::Integer) = &self.0
            && (matches!(value, Scalar::Int(_)) && column.is_integer()
                || matches!(self.0, Kind::Scalar(Scalar::String(_))) && *column == SqlType::String)
        {
            return Some(Expr::Lit(value.clone()));
        }

        let value = self.expression(pg).ok()?;
        let is_read_exactly = column.is_integer()
            || matches!(column, Bool | Bytes | Date | PgTimestamp | PgTimestampTz | PgUuid);
        if value.ty == *column || value.ty == SqlType::String && is_read_exactly {
            return pg.convert(value, column).ok().map(|key| key.expr);
        }
        None
    }

    /// Stored definitions are compared by their text, so each spelling must stay as it is.
    pub(super) fn literal(&self) -> String {
        match &self.0 {
            Kind::Scalar(Scalar::Float(x)) => format!("CAST('{x:e}' AS float)"),
            Kind::Scalar(time @ Scalar::Timestamp(_)) => {
                time.to_string().replacen("TIMESTAMP", "TIMESTAMPTZ", 1)
            }
            Kind::Scalar(value) | Kind::Typed(value @ Scalar::Int(_), _) => value.to_string(),
            Kind::Typed(value, ty) => match (ty, value) {
                (SqlType::PgTimestampTz, Scalar::String(_)) => format!("TIMESTAMPTZ {value}"),
                (SqlType::PgTimestamp, Scalar::String(_)) => format!("TIMESTAMP {value}"),
                (SqlType::Date, Scalar::String(_)) => format!("DATE {value}"),
                (SqlType::Time, Scalar::String(_)) => format!("TIME {value}"),
                (SqlType::PgInterval, Scalar::String(_)) => format!("INTERVAL {value}"),
                (SqlType::Json | SqlType::PgJson, _) => format!("CAST({value} AS json)"),
                _ => format!("CAST({value} AS {})", type_name(ty)),
            },
            Kind::List(all) => format!("ARRAY[{}]", Parameter::literals(all)),
        }
    }

    pub(super) fn literals(list: &[Parameter]) -> String {
        list.iter().map(Parameter::literal).collect::<Vec<_>>().join(", ")
    }

    /// None unless it is a list.
    pub(crate) fn elements(&self) -> Option<&[Parameter]> {
        if let Kind::List(elements) = &self.0 { Some(elements) } else { None }
    }

    /// The type of bytes, of a time with a zone, or of a list of either. Any other value means the
    /// same in every place.
    pub(super) fn adaptable_type(&self) -> Option<SqlType> {
        match &self.0 {
            Kind::Scalar(Scalar::Bytes(_)) => Some(SqlType::Bytes),
            Kind::Typed(_, SqlType::PgTimestampTz) => Some(SqlType::PgTimestampTz),
            Kind::List(all) => {
                all.iter().find_map(Parameter::adaptable_type).map(|of| SqlType::List(of.into()))
            }
            _ => None,
        }
    }

    /// Bytes are the text that they spell in a place of any other type. A time gives its own day
    /// and clock to a place without a zone.
    pub(crate) fn adapted(&self, place: &SqlType) -> Result<Parameter> {
        use SqlType::{Date, PgTimestamp, PgTimestampTz, Time};
        Ok(match (&self.0, place) {
            (Kind::List(all), _) => {
                // The list that follows IN has the place of one element.
                let of = if let SqlType::List(of) = place { of } else { place };
                Parameter::list(all.iter().map(|one| one.adapted(of)).collect::<Result<_>>()?)
            }
            (Kind::Scalar(Scalar::Bytes(bytes)), _) if *place != SqlType::Bytes => {
                let text = str::from_utf8(bytes).map_err(|_| {
                    let why = "bytes that are not UTF-8 can only be a bytea";
                    Error::sql(SqlState::CharacterNotInRepertoire, why)
                })?;
                match place {
                    SqlType::Json | SqlType::PgJson => Parameter::parse("json", text)?,
                    _ => text.into(),
                }
            }
            (Kind::Typed(time, PgTimestampTz), PgTimestamp | Date | Time) => {
                Parameter::typed(time.clone(), place.clone())
            }
            _ => self.clone(),
        })
    }
}

fn has_zone(time: &str) -> bool {
    wellhead_expr::postgres::timestamp::parse(time).is_some_and(|(_, zone)| zone.is_some())
}
