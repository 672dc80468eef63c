//! The names of types, and numeric literals.

use super::super::{Typed, literal};
use super::list_of;
use crate::system::types::Base;
use sqlparser::ast::{self, ArrayElemTypeDef};
use sqlparser::parser::Parser;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Decimal;
use wellhead_expr::decimal::DIGITS_MAX;
use wellhead_expr::expr::Scalar;
use wellhead_expr::expr::text::grammar;
use wellhead_expr::logical::SqlType;

/// A `numeric` without a scale where its values cannot have their own: in the builders, in formats
/// with a schema, and in the tables of release 0.5.0.
pub const FIXED_NUMERIC: SqlType = SqlType::Decimal { precision: DIGITS_MAX, scale: 16 };
/// Holds every integer.
pub(super) const WHOLE_NUMERIC: SqlType = SqlType::Decimal { precision: 20, scale: 0 };

/// A type as it is written in a cast or a column definition.
#[derive(Clone, Debug, PartialEq)]
pub struct Target {
    pub ty: SqlType,
    /// Of a list, that of its elements.
    pub modifier: Modifier,
}

/// What a name says beyond its [`SqlType`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Modifier {
    None,
    Length(i64),
    /// The digits of a fraction of a second.
    Precision(u32),
    AnyScale,
    /// A type of the catalog, such as `oid`, whose values are those of its [`SqlType`].
    Named(Base),
    /// A row, or an array of rows or of arrays, that a client does not get as `jsonb`.
    Composite,
}

impl From<SqlType> for Target {
    fn from(ty: SqlType) -> Target {
        Target { ty, modifier: Modifier::None }
    }
}

impl Target {
    pub fn of(written: &ast::DataType) -> Result<Target> {
        if let ast::DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) = written {
            let Target { ty, modifier } = Target::of(element)?;
            return Ok(Target { ty: list_of(ty), modifier });
        }

        let text = written.to_string().to_ascii_lowercase();
        let words = text.split([' ', '(', ')']).filter(|word| !word.is_empty());
        let size = words.clone().find_map(|word| word.parse::<u32>().ok());
        let words: Vec<_> = words.filter(|word| word.parse::<u32>().is_err()).collect();
        let precision =
            size.filter(|digits| *digits < 6).map_or(Modifier::None, Modifier::Precision);
        let refuse = |advice: &str| {
            Err(Error::sql(
                SqlState::FeatureNotSupported,
                format!("the type {text} is not supported: use {advice}"),
            ))
        };

        let (ty, modifier) = match words[..] {
            ["smallint" | "int2"] => (SqlType::SmallInt, Modifier::None),
            ["int" | "integer" | "int4"] => (SqlType::Integer, Modifier::None),
            ["real" | "float4"] => (SqlType::Real, Modifier::None),
            ["float"] if size.is_some_and(|bits| bits <= 24) => (SqlType::Real, Modifier::None),
            ["json"] => (SqlType::PgJson, Modifier::None),
            ["numeric" | "decimal" | "dec"] if size.is_none() => {
                (SqlType::Numeric, Modifier::AnyScale)
            }
            ["varchar"] | ["character" | "char", "varying"] => {
                (SqlType::String, size.map_or(Modifier::None, |n| Modifier::Length(n.into())))
            }
            ["oid"] => (SqlType::Int, Modifier::Named(Base::Oid)),
            ["name"] => (SqlType::String, Modifier::Named(Base::Name)),
            ["\"char\""] => (SqlType::String, Modifier::Named(Base::Char)),
            ["uuid"] => (SqlType::PgUuid, Modifier::None),
            ["timestamp"] | ["timestamp", "without", "time", "zone"] => {
                (SqlType::PgTimestamp, precision)
            }
            ["timestamptz"] | ["timestamp", "with", "time", "zone"] => match size {
                Some(3) => (SqlType::Timestamp, Modifier::None),
                _ => (SqlType::PgTimestampTz, precision),
            },
            ["time"] | ["time", "without", "time", "zone"] => (SqlType::Time, precision),
            ["interval"] => (SqlType::PgInterval, precision),
            ["interval", ..] => return refuse("interval without fields"),
            ["timetz"] | ["time", ..] => return refuse("time or timestamptz"),
            ["char" | "character" | "bpchar"] => return refuse("text or varchar(n)"),
            ["serial" | "bigserial" | "smallserial"] => {
                return refuse("uuid DEFAULT gen_random_uuid(), or bigint with your own numbers");
            }
            ["money"] => return refuse("numeric(19,2)"),
            ["bit" | "varbit", ..] => return refuse("bytea or boolean"),
            ["inet" | "cidr" | "macaddr" | "xml" | "tsvector" | "tsquery" | "citext"] => {
                return refuse("text");
            }
            ["point" | "line" | "box" | "polygon" | "circle" | "hstore"] => return refuse("jsonb"),
            ["int4range" | "int8range" | "numrange" | "daterange" | "tsrange" | "tstzrange"] => {
                return refuse("a column for each bound");
            }
            [name]
                if SqlType::parse(name).is_err()
                    && !name.starts_with('_')
                    && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
                    && !text.contains('(') =>
            {
                let why = format!(
                    "\"{written}\" is not a type: use boolean, integer, bigint, numeric, double precision, \
                     text, bytea, uuid, date, timestamptz, interval, jsonb or an array"
                );
                return Err(Error::sql(SqlState::UndefinedObject, why));
            }
            [array] if let Some(element) = array.strip_prefix('_') => {
                return Target::parse(&format!("{element}[]"));
            }
            _ => (SqlType::from_ast(written)?, Modifier::None),
        };
        Ok(Target { ty, modifier })
    }

    pub(super) fn parse(text: &str) -> Result<Target> {
        let parser = Parser::new(grammar(true)).try_with_sql(text);
        let written = parser.and_then(|mut parser| parser.parse_data_type());
        Target::of(&written.map_err(|e| Error::sql(SqlState::SyntaxError, e.to_string()))?)
    }

    /// Its name in `information_schema`, if that says more than its [`SqlType`].
    pub fn narrow_name(&self) -> Option<&'static str> {
        match (&self.ty, self.modifier) {
            (SqlType::String, Modifier::Length(_)) => Some("character varying"),
            _ => None,
        }
    }

    /// Whether an assignment refuses everyday values that its column could store.
    pub fn is_restrictive(&self) -> bool {
        matches!(self.ty, SqlType::PgUuid | SqlType::SmallInt)
            || matches!(self.modifier, Modifier::Length(_))
    }
}

/// The name that `information_schema` has.
pub fn type_name(ty: &SqlType) -> String {
    let name = match ty {
        SqlType::Bool => "boolean",
        SqlType::SmallInt => "smallint",
        SqlType::Integer => "integer",
        SqlType::Int => "bigint",
        SqlType::Float => "double precision",
        SqlType::Decimal { .. } | SqlType::Numeric => "numeric",
        SqlType::String => "text",
        SqlType::Bytes => "bytea",
        SqlType::Json => "jsonb",
        SqlType::PgJson => "json",
        SqlType::Real => "real",
        SqlType::PgUuid => "uuid",
        SqlType::Time => "time without time zone",
        SqlType::PgTimestamp => "timestamp without time zone",
        SqlType::PgTimestampTz | SqlType::Timestamp => "timestamp with time zone",
        SqlType::PgInterval | SqlType::Duration | SqlType::FractionalDuration => "interval",
        SqlType::List(of) => return format!("{}[]", type_name(of)),
        other => return other.widened().to_string(),
    };
    name.to_owned()
}

/// An `integer`, a `bigint`, or else a numeric. Beyond 38 digits it is a float.
pub fn number(text: &str) -> Result<Typed> {
    let digits = text.replace('_', "");
    if let Ok(n) = digits.parse::<i32>() {
        return Ok(literal(n.into()).with_type(SqlType::Integer));
    }
    match Decimal::parse(&digits).filter(|_| digits.parse::<i64>().is_err()) {
        Some(exact) => Ok(literal(Scalar::Decimal(exact))),
        None => super::super::number(text),
    }
}
