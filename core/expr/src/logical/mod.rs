//! The logical types of SQL, each of which is stored and computed as a physical [`Type`].
//!
//! Formats, state and operators know only physical types. `arrow` converts at the edges, and
//! `interval` and `time` have the text forms of values. `types::text` parses and prints types.

mod arrow;
mod interval;
pub mod time;

pub use arrow::import;
pub use interval::Interval;

use crate::types::{Field, Type};
use arrow_schema::DataType;
use wellhead_base::Result;

/// The type of a SQL expression or column.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SqlType {
    /// An untyped null.
    Null,
    Bool,
    /// `bigint`.
    Int,
    /// PostgreSQL's `smallint`: an int whose arithmetic fails beyond 16 bits.
    SmallInt,
    /// Its `integer`, likewise with 32 bits.
    Integer,
    Float,
    /// PostgreSQL's `real`: the float with the digits of an `f32`, as a record has it.
    Real,
    Decimal {
        precision: u8,
        scale: u8,
    },
    /// A `numeric` whose values have their own scales.
    Numeric,
    String,
    Bytes,
    Timestamp,
    /// `jsonb`, whose text may have any layout.
    Json,
    /// PostgreSQL's `json`, whose text is its value.
    PgJson,
    /// A timestamp at midnight.
    Date,
    /// A string in the form of [`time::format`], which sorts by time.
    Time,
    /// An interval without months, as an int of milliseconds.
    Duration,
    /// The mean or a quantile of durations, as a float of milliseconds.
    FractionalDuration,
    /// A string in the form of [`Interval`].
    Interval,
    /// PostgreSQL's `timestamp`, which has microseconds.
    PgTimestamp,
    /// Its `timestamptz`, likewise.
    PgTimestampTz,
    /// Its `interval`: a string of [`crate::postgres::interval`].
    PgInterval,
    /// Its `uuid`: a string in lower case, with hyphens.
    PgUuid,
    List(Box<SqlType>),
    Struct(Vec<(String, SqlType)>),
    Map(Box<SqlType>, Box<SqlType>),
    /// A type that only DataFusion's functions accept.
    Opaque(DataType),
}

impl SqlType {
    /// See [`Type::structure`].
    pub(crate) fn structure(members: Vec<(String, SqlType)>) -> Result<SqlType> {
        Type::structure(members.iter().map(|(n, ty)| Field::new(n, ty.physical())).collect())?;
        Ok(SqlType::Struct(members))
    }

    /// See [`Type::map`].
    pub(crate) fn map(key: &SqlType, value: SqlType) -> Result<SqlType> {
        Type::map(key.physical(), value.physical())?;
        Ok(SqlType::Map(Box::new(key.clone()), Box::new(value)))
    }

    pub fn physical(&self) -> Type {
        self.lower(&|_| None)
    }

    /// The physical type, except where `replace` has another one.
    pub fn lower(&self, replace: &dyn Fn(&SqlType) -> Option<Type>) -> Type {
        let child = |ty: &SqlType| Box::new(ty.lower(replace));
        replace(self).unwrap_or_else(|| match self {
            SqlType::Bool => Type::Bool,
            SqlType::Int | SqlType::SmallInt | SqlType::Integer | SqlType::Duration => Type::Int,
            SqlType::Float | SqlType::Real | SqlType::FractionalDuration => Type::Float,
            &SqlType::Decimal { precision, scale } => Type::Decimal { precision, scale },
            SqlType::String | SqlType::Time | SqlType::Interval => Type::String,
            SqlType::PgInterval | SqlType::PgUuid => Type::String,
            SqlType::Null | SqlType::Opaque(_) => Type::String,
            SqlType::PgTimestamp => Type::Micros { is_instant: false },
            SqlType::PgTimestampTz => Type::Micros { is_instant: true },
            SqlType::Bytes => Type::Bytes,
            SqlType::Numeric => Type::Numeric,
            SqlType::Timestamp | SqlType::Date => Type::Timestamp,
            SqlType::Json | SqlType::PgJson => Type::Json,
            SqlType::List(of) => Type::List(child(of)),
            SqlType::Struct(members) => {
                Type::Struct(members.iter().map(|(n, ty)| Field::new(n, *child(ty))).collect())
            }
            SqlType::Map(key, value) => Type::Map(child(key), child(value)),
        })
    }

    /// The inverse of [`Self::lower`].
    pub fn lift(ty: &Type, replace: &dyn Fn(&Type) -> Option<SqlType>) -> SqlType {
        let child = |ty: &Type| Box::new(SqlType::lift(ty, replace));
        replace(ty).unwrap_or_else(|| match ty {
            Type::Bool => SqlType::Bool,
            Type::Int => SqlType::Int,
            Type::Float => SqlType::Float,
            &Type::Decimal { precision, scale } => SqlType::Decimal { precision, scale },
            Type::String => SqlType::String,
            Type::Bytes => SqlType::Bytes,
            Type::Numeric => SqlType::Numeric,
            Type::Timestamp => SqlType::Timestamp,
            Type::Micros { is_instant: false } => SqlType::PgTimestamp,
            Type::Micros { is_instant: true } => SqlType::PgTimestampTz,
            Type::Json => SqlType::Json,
            Type::List(of) => SqlType::List(child(of)),
            Type::Struct(members) => {
                SqlType::Struct(members.iter().map(|m| (m.name.clone(), *child(&m.ty))).collect())
            }
            Type::Map(key, value) => SqlType::Map(child(key), child(value)),
        })
    }

    /// Whether a column of its physical type says all about it, at any depth.
    pub fn is_physical(&self) -> bool {
        match self {
            SqlType::Date | SqlType::Time | SqlType::Interval => false,
            SqlType::Duration | SqlType::FractionalDuration | SqlType::Numeric => false,
            SqlType::PgInterval | SqlType::PgUuid | SqlType::SmallInt | SqlType::Integer => false,
            SqlType::Real | SqlType::PgJson => false,
            SqlType::List(of) => of.is_physical(),
            SqlType::Map(key, value) => key.is_physical() && value.is_physical(),
            SqlType::Struct(members) => members.iter().all(|(_, ty)| ty.is_physical()),
            _ => true,
        }
    }

    pub fn is_numeric(&self) -> bool {
        self.is_integer()
            || self.is_float()
            || matches!(self, SqlType::Decimal { .. } | SqlType::Numeric)
    }

    pub fn is_float(&self) -> bool {
        matches!(self, SqlType::Float | SqlType::Real)
    }

    pub fn is_json(&self) -> bool {
        matches!(self, SqlType::Json | SqlType::PgJson)
    }

    pub fn is_integer(&self) -> bool {
        matches!(self, SqlType::SmallInt | SqlType::Integer | SqlType::Int)
    }

    /// The type with one kind each of integer, float and JSON, at any depth.
    pub fn widened(&self) -> SqlType {
        self.map_scalars(&|ty| match ty {
            SqlType::SmallInt | SqlType::Integer => SqlType::Int,
            SqlType::Real => SqlType::Float,
            SqlType::PgJson => SqlType::Json,
            other => other.clone(),
        })
    }

    /// Replaces each type that has no parts.
    pub fn map_scalars(&self, replace: &dyn Fn(&SqlType) -> SqlType) -> SqlType {
        let part = |ty: &SqlType| ty.map_scalars(replace);
        match self {
            SqlType::List(of) => SqlType::List(Box::new(part(of))),
            SqlType::Struct(members) => {
                SqlType::Struct(members.iter().map(|(name, ty)| (name.clone(), part(ty))).collect())
            }
            SqlType::Map(key, value) => SqlType::Map(Box::new(part(key)), Box::new(part(value))),
            scalar => replace(scalar),
        }
    }
}

impl From<&Type> for SqlType {
    fn from(ty: &Type) -> SqlType {
        SqlType::lift(ty, &|_| None)
    }
}

impl From<Type> for SqlType {
    fn from(ty: Type) -> SqlType {
        SqlType::from(&ty)
    }
}
