//! The value of one query parameter: its type, its expression and its literal.

use crate::typing::postgres::{Modifier, Target, number, type_name};
use crate::typing::{self, Typed};
use crate::{Postgres, SqlType};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Decimal;
use wellhead_expr::decode::json;
use wellhead_expr::expr::{Expr, Scalar, call, format_millis, lit};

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

    /// The elements as an array of texts. None unless their cast to `ty` gives the same values.
    pub(crate) fn texts(elements: &[Parameter], ty: &SqlType) -> Option<Typed> {
        let text = |element: &Parameter| match &element.0 {
            Kind::Scalar(text @ (Scalar::String(_) | Scalar::Null)) => Some(lit(text.clone())),
            Kind::Scalar(Scalar::Decimal(n)) if *ty == SqlType::Numeric => Some(lit(n.to_string())),
            Kind::Typed(text @ Scalar::String(_), own) if own == ty => Some(lit(text.clone())),
            _ => None,
        };
        let texts = elements.iter().map(text).collect::<Option<Vec<_>>>()?;
        Some(Typed::new(call("make_array", texts), SqlType::List(SqlType::String.into())))
    }

    /// Whether it is a list that has both texts and other values of JSON, which no array can hold.
    pub(super) fn is_mixed(&self) -> bool {
        let Kind::List(all) = &self.0 else { return false };
        let is_text = |one: &Parameter| matches!(one.0, Kind::Scalar(Scalar::String(_)));
        let is_other = |one: &Parameter| match &one.0 {
            Kind::Scalar(value) => !matches!(value, Scalar::String(_) | Scalar::Null),
            Kind::Typed(_, ty) => ty.is_json(),
            Kind::List(_) => true,
        };
        all.iter().any(is_text) && all.iter().any(is_other) || all.iter().any(Parameter::is_mixed)
    }

    /// None for bytes, and for a float that is not finite.
    fn to_json(&self) -> Option<String> {
        Some(match &self.0 {
            Kind::Typed(Scalar::String(json), ty) if ty.is_json() => json.clone(),
            Kind::Scalar(value) | Kind::Typed(value, _) => match value {
                Scalar::Null => "null".to_owned(),
                Scalar::Bool(value) => value.to_string(),
                Scalar::Int(n) => n.to_string(),
                Scalar::Float(x) => serde_json::Number::from_f64(*x)?.to_string(),
                Scalar::Decimal(n) => n.to_string(),
                Scalar::String(text) => Value::from(text.as_str()).to_string(),
                _ => return None,
            },
            Kind::List(all) => {
                let elements = all.iter().map(Parameter::to_json).collect::<Option<Vec<_>>>()?;
                format!("[{}]", elements.join(", "))
            }
        })
    }

    /// The type of bytes, a float, a time with a zone, or a list of those or of mixed values. Any
    /// other value means the same in every place.
    pub(super) fn adaptable_type(&self) -> Option<SqlType> {
        match &self.0 {
            _ if self.is_mixed() => Some(SqlType::PgJson),
            Kind::Scalar(Scalar::Float(_)) => Some(SqlType::Float),
            Kind::Scalar(Scalar::Bytes(_)) => Some(SqlType::Bytes),
            Kind::Typed(_, SqlType::PgTimestampTz) => Some(SqlType::PgTimestampTz),
            Kind::List(all) => {
                all.iter().find_map(Parameter::adaptable_type).map(|of| SqlType::List(of.into()))
            }
            _ => None,
        }
    }

    /// Bytes are the text that they spell in a place of any other type. A time gives its own day
    /// and clock to a place without a zone, and a float its digits to a `real` or a `numeric`.
    pub(crate) fn adapted(&self, place: &SqlType) -> Result<Parameter> {
        use SqlType::{Date, PgTimestamp, PgTimestampTz, Time};
        Ok(match (&self.0, place) {
            (Kind::List(_), SqlType::Json | SqlType::PgJson)
                if self.is_mixed()
                    && let Some(json) = self.to_json() =>
            {
                Parameter::typed(json, SqlType::PgJson)
            }
            (Kind::Scalar(Scalar::Float(x)), SqlType::Real) => Parameter::typed(*x, SqlType::Real),
            (Kind::Scalar(Scalar::Float(x)), SqlType::Decimal { .. } | SqlType::Numeric)
                if let Some(exact) = Decimal::parse(&x.to_string()) =>
            {
                Scalar::Decimal(exact).into()
            }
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
                    SqlType::List(of) if !of.physical().is_nested() && !of.is_json() => {
                        Parameter::of_json_array(text).unwrap_or_else(|| text.into())
                    }
                    _ => text.into(),
                }
            }
            (Kind::Typed(time, PgTimestampTz), PgTimestamp | Date | Time) => {
                Parameter::typed(time.clone(), place.clone())
            }
            _ => self.clone(),
        })
    }

    /// The texts of the elements of a JSON array, which is how Go's driver returns an array.
    fn of_json_array(text: &str) -> Option<Parameter> {
        if !text.starts_with('[') || json::check(text.as_bytes()).is_err() {
            return None;
        }
        let mut elements = Vec::new();
        let visited = json::children(text.as_bytes(), |_, element| {
            let text = serde_json::from_slice::<Option<String>>(element)
                .unwrap_or_else(|_| Some(String::from_utf8_lossy(element).into_owned()));
            elements.push(text.map_or(Scalar::Null, Scalar::String).into());
            Ok(())
        });
        visited.is_ok().then(|| Parameter::list(elements))
    }
}

fn has_zone(time: &str) -> bool {
    wellhead_expr::postgres::timestamp::parse(time).is_some_and(|(_, zone)| zone.is_some())
}
