//! The engine's types and tables in PostgreSQL's terms.

use crate::catalog::{Column, Table, TableKind};
use crate::types::{Base, PgType};
use wellhead_base::Result;
use wellhead_session::Namespace;
use wellhead_session::information_schema::{self, Listed};
use wellhead_sql::SqlType;
use wellhead_sql::typing::postgres::{Modifier, Target};

/// Those that the user may describe.
pub fn list(names: &Namespace) -> Result<Vec<Table>> {
    let table = |Listed { name, what, columns, key, checks }| {
        let kind = match what {
            "view" => TableKind::View,
            "materialized view" => TableKind::MaterializedView,
            _ => TableKind::Table,
        };
        let columns = columns.into_iter().map(|column| Column {
            ty: pg_type(&column.target),
            name: column.name,
            is_nullable: column.is_nullable,
            default: column.default,
        });
        Table { name, kind, columns: columns.collect(), key, checks }
    };
    let listed = information_schema::list(&names.cluster_catalog()?, &names.topics)?;
    Ok(listed.into_iter().map(table).collect())
}

/// A struct, a map and a list of those or of lists are `jsonb`.
pub fn is_nested(ty: &SqlType) -> bool {
    match ty {
        SqlType::List(of) => matches!(**of, SqlType::List(_)) || is_nested(of),
        _ => matches!(ty, SqlType::Struct(_) | SqlType::Map(..)),
    }
}

pub fn pg_type(Target { ty, modifier }: &Target) -> PgType {
    let (base, modifier) = match (ty, *modifier) {
        _ if is_nested(ty) => (Base::Jsonb, -1),
        (SqlType::List(of), modifier) => {
            return PgType { is_array: true, ..pg_type(&Target { ty: (**of).clone(), modifier }) };
        }
        (SqlType::String, Modifier::Length(n)) => (Base::Varchar, (n as i32).saturating_add(4)),
        (&SqlType::Decimal { precision, scale }, Modifier::None) => {
            (Base::Numeric, (i32::from(precision) << 16) + i32::from(scale) + 4)
        }
        (SqlType::Timestamp, _) => (Base::TimestampTz, 3),
        (_, Modifier::Precision(digits)) => (base_of(ty), digits as i32),
        _ => (base_of(ty), -1),
    };
    PgType { base, is_array: false, modifier }
}

fn base_of(ty: &SqlType) -> Base {
    use SqlType as T;
    match ty {
        T::Bool => Base::Bool,
        T::SmallInt => Base::Int2,
        T::Integer => Base::Int4,
        T::Int => Base::Int8,
        T::Float => Base::Float8,
        T::Decimal { .. } | T::Numeric => Base::Numeric,
        T::Bytes => Base::Bytea,
        T::Json => Base::Jsonb,
        T::PgUuid => Base::Uuid,
        T::Date => Base::Date,
        T::Time => Base::Time,
        T::PgTimestamp => Base::Timestamp,
        T::PgTimestampTz => Base::TimestampTz,
        T::PgInterval | T::Interval | T::Duration | T::FractionalDuration => Base::Interval,
        _ => Base::Text,
    }
}

/// The type of a parameter that the client has declared.
pub fn target(ty: PgType) -> Target {
    let (element, modifier) = match ty.base {
        Base::Bool => (SqlType::Bool, Modifier::None),
        Base::Int2 => (SqlType::SmallInt, Modifier::None),
        Base::Int4 => (SqlType::Integer, Modifier::None),
        Base::Int8 | Base::Oid => (SqlType::Int, Modifier::None),
        Base::Float4 | Base::Float8 => (SqlType::Float, Modifier::None),
        Base::Numeric => (SqlType::Numeric, Modifier::AnyScale),
        Base::Bytea => (SqlType::Bytes, Modifier::None),
        Base::Json | Base::Jsonb => (SqlType::Json, Modifier::None),
        Base::Uuid => (SqlType::PgUuid, Modifier::None),
        Base::Date => (SqlType::Date, Modifier::None),
        Base::Time => (SqlType::Time, Modifier::None),
        Base::Timestamp => (SqlType::PgTimestamp, Modifier::None),
        Base::TimestampTz => (SqlType::PgTimestampTz, Modifier::None),
        Base::Interval => (SqlType::PgInterval, Modifier::None),
        Base::Char | Base::Name | Base::Text | Base::Bpchar | Base::Varchar => {
            (SqlType::String, Modifier::None)
        }
    };
    Target { ty: if ty.is_array { SqlType::List(element.into()) } else { element }, modifier }
}
