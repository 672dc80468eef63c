//! PostgreSQL's types, as clients know them: by object id and by name.

use crate::SqlType;
use crate::typing::postgres::{Modifier, Target};

/// A type that is not an array. Some occur only as parameters, or only in the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Base {
    Bool,
    Bytea,
    /// The catalog's `"char"`, which has one byte.
    Char,
    Name,
    Int8,
    Int2,
    Int4,
    Text,
    Oid,
    Json,
    Float4,
    Float8,
    Bpchar,
    Varchar,
    Date,
    Time,
    Timestamp,
    TimestampTz,
    Interval,
    Numeric,
    Record,
    Uuid,
    Jsonb,
}

/// A row of `pg_type`.
pub struct Definition {
    pub base: Base,
    pub oid: u32,
    pub array_oid: u32,
    pub name: &'static str,
    /// The name that SQL prints.
    pub sql_name: &'static str,
    /// -1 if it varies.
    pub bytes: i16,
}

const fn row(
    base: Base,
    (oid, array_oid): (u32, u32),
    name: &'static str,
    sql_name: &'static str,
    bytes: i16,
) -> Definition {
    Definition { base, oid, array_oid, name, sql_name, bytes }
}

/// In the order of [`Base`].
pub const DEFINITIONS: [Definition; 23] = [
    row(Base::Bool, (16, 1000), "bool", "boolean", 1),
    row(Base::Bytea, (17, 1001), "bytea", "bytea", -1),
    row(Base::Char, (18, 1002), "char", "\"char\"", 1),
    row(Base::Name, (19, 1003), "name", "name", 64),
    row(Base::Int8, (20, 1016), "int8", "bigint", 8),
    row(Base::Int2, (21, 1005), "int2", "smallint", 2),
    row(Base::Int4, (23, 1007), "int4", "integer", 4),
    row(Base::Text, (25, 1009), "text", "text", -1),
    row(Base::Oid, (26, 1028), "oid", "oid", 4),
    row(Base::Json, (114, 199), "json", "json", -1),
    row(Base::Float4, (700, 1021), "float4", "real", 4),
    row(Base::Float8, (701, 1022), "float8", "double precision", 8),
    row(Base::Bpchar, (1042, 1014), "bpchar", "character", -1),
    row(Base::Varchar, (1043, 1015), "varchar", "character varying", -1),
    row(Base::Date, (1082, 1182), "date", "date", 4),
    row(Base::Time, (1083, 1183), "time", "time without time zone", 8),
    row(Base::Timestamp, (1114, 1115), "timestamp", "timestamp without time zone", 8),
    row(Base::TimestampTz, (1184, 1185), "timestamptz", "timestamp with time zone", 8),
    row(Base::Interval, (1186, 1187), "interval", "interval", 16),
    row(Base::Numeric, (1700, 1231), "numeric", "numeric", -1),
    row(Base::Record, (2249, 2287), "record", "record", -1),
    row(Base::Uuid, (2950, 2951), "uuid", "uuid", 16),
    row(Base::Jsonb, (3802, 3807), "jsonb", "jsonb", -1),
];

impl Base {
    pub fn definition(self) -> &'static Definition {
        let definition = &DEFINITIONS[self as usize];
        debug_assert_eq!(definition.base, self);
        definition
    }

    /// The type in which the engine computes values of this one.
    pub fn widest(self) -> Base {
        match self {
            Base::Int2 | Base::Int4 | Base::Oid => Base::Int8,
            Base::Char | Base::Name | Base::Bpchar | Base::Varchar => Base::Text,
            other => other,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PgType {
    pub base: Base,
    pub is_array: bool,
    /// A length, precision or scale, encoded as in `pg_attribute.atttypmod`. -1 is none.
    pub modifier: i32,
}

impl From<Base> for PgType {
    fn from(base: Base) -> PgType {
        PgType { base, is_array: false, modifier: -1 }
    }
}

impl PgType {
    pub fn array_of(base: Base) -> PgType {
        PgType { is_array: true, ..base.into() }
    }

    pub fn from_oid(oid: u32) -> Option<PgType> {
        let found = DEFINITIONS.iter().find(|row| row.oid == oid || row.array_oid == oid)?;
        Some(PgType { is_array: found.array_oid == oid, ..found.base.into() })
    }

    pub fn oid(self) -> u32 {
        let Definition { oid, array_oid, .. } = *self.base.definition();
        if self.is_array { array_oid } else { oid }
    }

    pub fn bytes(self) -> i16 {
        if self.is_array { -1 } else { self.base.definition().bytes }
    }

    /// See [`Base::widest`].
    pub fn widest(self) -> PgType {
        PgType { is_array: self.is_array, ..self.base.widest().into() }
    }

    /// The result of PostgreSQL's `format_type`.
    pub fn sql_name(self) -> String {
        let (name, modifier) = (self.base.definition().sql_name, self.modifier);
        let element = match (self.base, name.split_once(" with")) {
            _ if modifier < 0 => name.to_owned(),
            (Base::Numeric, _) => {
                format!("{name}({},{})", (modifier - 4) >> 16, (modifier - 4) & 0xffff)
            }
            (_, Some((time, zone))) => format!("{time}({modifier}) with{zone}"),
            _ => format!("{name}({})", modifier - 4),
        };
        if self.is_array { element + "[]" } else { element }
    }
}

/// Whether it is a struct, a map, or a list of those or of lists. A stored one is `jsonb`.
pub fn is_nested(ty: &SqlType) -> bool {
    match ty {
        SqlType::List(of) => matches!(**of, SqlType::List(_)) || is_nested(of),
        _ => matches!(ty, SqlType::Struct(_) | SqlType::Map(..)),
    }
}

pub fn pg_type(Target { ty, modifier }: &Target) -> PgType {
    let (base, modifier) = match (ty, *modifier) {
        (SqlType::Struct(_), Modifier::Composite) => (Base::Record, -1),
        _ if is_nested(ty) && *modifier != Modifier::Composite => (Base::Jsonb, -1),
        (SqlType::List(of), modifier) => {
            return PgType { is_array: true, ..pg_type(&Target { ty: (**of).clone(), modifier }) };
        }
        (_, Modifier::Named(base)) => (base, -1),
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
        T::Real => Base::Float4,
        T::Json => Base::Jsonb,
        T::PgJson => Base::Json,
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
        Base::Float4 => (SqlType::Real, Modifier::None),
        Base::Float8 => (SqlType::Float, Modifier::None),
        Base::Numeric => (SqlType::Numeric, Modifier::AnyScale),
        Base::Bytea => (SqlType::Bytes, Modifier::None),
        Base::Json => (SqlType::PgJson, Modifier::None),
        Base::Jsonb => (SqlType::Json, Modifier::None),
        Base::Uuid => (SqlType::PgUuid, Modifier::None),
        Base::Date => (SqlType::Date, Modifier::None),
        Base::Time => (SqlType::Time, Modifier::None),
        Base::Timestamp => (SqlType::PgTimestamp, Modifier::None),
        Base::TimestampTz => (SqlType::PgTimestampTz, Modifier::None),
        Base::Interval => (SqlType::PgInterval, Modifier::None),
        Base::Char | Base::Name | Base::Text | Base::Bpchar | Base::Varchar | Base::Record => {
            (SqlType::String, Modifier::None)
        }
    };
    Target { ty: if ty.is_array { SqlType::List(element.into()) } else { element }, modifier }
}

pub fn all_types() -> impl Iterator<Item = PgType> {
    DEFINITIONS.iter().flat_map(|row| [row.base.into(), PgType::array_of(row.base)])
}

/// The name in `pg_type`.
pub fn type_name(ty: PgType) -> String {
    format!("{}{}", if ty.is_array { "_" } else { "" }, ty.base.definition().name)
}

/// What a value of the catalog is, beyond the [`SqlType`] in which it is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SystemType {
    Plain(PgType),
    /// An object id that prints as the object's name.
    Reference(ObjectKind),
    /// `regproc`, which is held as the function's name.
    Procedure,
    /// `int2vector` or `oidvector`: an array that counts from 0 and prints with spaces.
    Vector(Base),
    /// A row of `_pg_expandarray`, which is held as its field `x`.
    Element,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    Class,
    Type,
    Schema,
}

impl SystemType {
    /// Takes a name in `pg_type` or in SQL, in lower case and without modifiers.
    pub fn named(name: &str) -> Option<SystemType> {
        let element = name.trim_end_matches("[]");
        let plain = match element {
            "int" => "int4",
            "decimal" => "numeric",
            "float" => "float8",
            other => other,
        };
        Some(match name {
            "regclass" => SystemType::Reference(ObjectKind::Class),
            "regtype" => SystemType::Reference(ObjectKind::Type),
            "regnamespace" => SystemType::Reference(ObjectKind::Schema),
            "regproc" => SystemType::Procedure,
            "int2vector" => SystemType::Vector(Base::Int2),
            "oidvector" => SystemType::Vector(Base::Oid),
            _ => {
                let is_array = element != name || name.starts_with('_');
                let plain = plain.trim_start_matches('_');
                let row = DEFINITIONS.iter().find(|row| row.name == plain || row.sql_name == plain);
                SystemType::Plain(PgType { is_array, ..row?.base.into() })
            }
        })
    }

    pub fn sql_type(self) -> SqlType {
        match self {
            SystemType::Plain(ty) => target(ty).ty,
            SystemType::Reference(_) => SqlType::Int,
            SystemType::Procedure => SqlType::String,
            SystemType::Vector(base) => target(PgType::array_of(base)).ty,
            SystemType::Element => SqlType::SmallInt,
        }
    }
}
