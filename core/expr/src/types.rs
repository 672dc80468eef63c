//! Column types and schemas, and their mapping to Arrow types. `text` parses and prints types.

pub mod integers;
pub mod nested;
mod text;

use crate::decimal::DIGITS_MAX;
pub use crate::spelling::nearest;
use arrow_schema::{DataType, TimeUnit};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};

/// A column's type. Integers and floats are always 64 bits wide, which keeps the operators small;
/// narrower input is widened.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Type {
    Bool,
    Int,
    Float,
    /// An exact number with `precision` digits, `scale` of them after the decimal point.
    Decimal {
        precision: u8,
        scale: u8,
    },
    /// SQL's `numeric` without a declared scale. Each value has its own.
    Numeric,
    String,
    Bytes,
    /// Milliseconds since the Unix epoch, UTC.
    Timestamp,
    /// SQL's `timestamptz` if it is an instant, or else its `timestamp`: microseconds since the
    /// Unix epoch. A local time is the instant at which a UTC clock shows it.
    Micros {
        is_instant: bool,
    },
    /// Any JSON value, stored as its original text.
    Json,
    List(Box<Type>),
    /// At least one field, with unique names. See [`Type::structure`].
    Struct(Vec<Field>),
    /// Keys (string, int or bool) and values. See [`Type::map`].
    Map(Box<Type>, Box<Type>),
}

impl Type {
    /// A decimal type. Fails unless `precision` is 1 to 38 and `scale` is at most `precision`.
    pub fn decimal(precision: u8, scale: u8) -> Result<Type> {
        if (1..=DIGITS_MAX).contains(&precision) && scale <= precision {
            return Ok(Type::Decimal { precision, scale });
        }
        Err(Error::sql(
            SqlState::InvalidParameterValue,
            format!(
                "decimal({precision},{scale}) is not a valid type: the precision must be 1 to \
             {DIGITS_MAX} digits, and the scale must not exceed it"
            ),
        ))
    }
    /// A struct type. Fails without fields, or if two have the same name.
    pub fn structure(members: Vec<Field>) -> Result<Type> {
        if members.is_empty() {
            return Err(Error::invalid_arg("a struct needs at least one field"));
        }
        let mut names = std::collections::HashSet::new();
        if let Some(Field { name, .. }) = members.iter().find(|m| !names.insert(&m.name)) {
            return Err(Error::sql(
                SqlState::DuplicateColumn,
                format!("a struct has two fields named \"{name}\""),
            ));
        }
        Ok(Type::Struct(members))
    }
    /// A map type. Fails unless the keys are string, int or bool.
    pub fn map(key: Type, value: Type) -> Result<Type> {
        if !matches!(key, Type::String | Type::Int | Type::Bool) {
            return Err(Error::invalid_arg(format!("map keys are string, int or bool, not {key}")));
        }
        Ok(Type::Map(Box::new(key), Box::new(value)))
    }
    /// Whether this is a list, a struct or a map.
    #[inline]
    pub fn is_nested(&self) -> bool {
        matches!(self, Type::List(_) | Type::Struct(_) | Type::Map(..))
    }
    /// Whether this is a struct or a map, or a list of them at any depth.
    pub fn has_members(&self) -> bool {
        match self {
            Type::List(of) => of.has_members(),
            other => other.is_nested(),
        }
    }
    /// Whether it is this scalar type, or has it at any depth.
    #[doc(hidden)]
    pub fn contains(&self, scalar: &Type) -> bool {
        match self {
            Type::List(of) | Type::Map(_, of) => of.contains(scalar),
            Type::Struct(members) => members.iter().any(|member| member.ty.contains(scalar)),
            own => own == scalar,
        }
    }
    /// This type with `replace` applied to each scalar type in it.
    #[doc(hidden)]
    pub fn map_scalars(&self, replace: &dyn Fn(&Type) -> Type) -> Type {
        let child = |ty: &Type| Box::new(ty.map_scalars(replace));
        match self {
            Type::List(of) => Type::List(child(of)),
            Type::Map(key, value) => Type::Map(child(key), child(value)),
            Type::Struct(members) => {
                Type::Struct(members.iter().map(|m| Field::new(&m.name, *child(&m.ty))).collect())
            }
            scalar => replace(scalar),
        }
    }
    /// The type in which release 0.5.0 kept these values. Its times with microseconds were text.
    #[doc(hidden)]
    pub fn with_text_times(&self) -> Type {
        self.map_scalars(&|ty| match ty {
            Type::Micros { .. } => Type::String,
            other => other.clone(),
        })
    }
    /// The corresponding Arrow type. JSON is `Utf8`.
    pub fn arrow(&self) -> DataType {
        match self {
            Type::Bool => DataType::Boolean,
            Type::Int => DataType::Int64,
            Type::Float => DataType::Float64,
            Type::Decimal { precision, scale } => DataType::Decimal128(*precision, *scale as i8),
            Type::String | Type::Json => DataType::Utf8,
            Type::Bytes | Type::Numeric => DataType::Binary,
            Type::Timestamp => DataType::Timestamp(TimeUnit::Millisecond, None),
            Type::Micros { is_instant } => {
                DataType::Timestamp(TimeUnit::Microsecond, is_instant.then(|| "UTC".into()))
            }
            Type::List(of) => DataType::List(nested::child("item", of)),
            Type::Struct(members) => DataType::Struct(nested::children(members)),
            Type::Map(key, value) => DataType::Map(nested::entries(key, value), false),
        }
    }
    /// The type that can hold an Arrow column, if any. Narrow numbers are widened, and view types
    /// map to their plain equivalents.
    pub fn of_arrow(t: &DataType) -> Option<Type> {
        Some(match t {
            DataType::Boolean => Type::Bool,
            DataType::Int8
            | DataType::Int16
            | DataType::Int32
            | DataType::Int64
            | DataType::UInt8
            | DataType::UInt16
            | DataType::UInt32 => Type::Int,
            DataType::UInt64 => Type::Int,
            DataType::Float16 | DataType::Float32 | DataType::Float64 => Type::Float,
            DataType::Decimal32(p, s)
            | DataType::Decimal64(p, s)
            | DataType::Decimal128(p, s)
            | DataType::Decimal256(p, s) => {
                // A negative scale stands for zeros before the point.
                let precision = i16::from(*p) - i16::from((*s).min(0));
                Type::decimal(u8::try_from(precision).ok()?, u8::try_from((*s).max(0)).ok()?)
                    .ok()?
            }
            DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => Type::String,
            DataType::Binary
            | DataType::LargeBinary
            | DataType::BinaryView
            | DataType::FixedSizeBinary(_) => Type::Bytes,
            DataType::Timestamp(_, _) | DataType::Date32 | DataType::Date64 => Type::Timestamp,
            DataType::Dictionary(_, v) => Type::of_arrow(v)?,
            DataType::List(f) | DataType::LargeList(f) => Type::List(Box::new(nested::type_of(f)?)),
            DataType::Struct(children) => {
                let members =
                    children.iter().map(|f| Some(Field::new(f.name(), nested::type_of(f)?)));
                Type::structure(members.collect::<Option<_>>()?).ok()?
            }
            DataType::Map(entries, _) => {
                let DataType::Struct(entry) = entries.data_type() else { return None };
                let [key, value] = &entry[..] else { return None };
                Type::map(nested::type_of(key)?, nested::type_of(value)?).ok()?
            }
            _ => return None,
        })
    }
    #[inline]
    pub fn numeric(&self) -> bool {
        matches!(self, Type::Int | Type::Float | Type::Decimal { .. })
    }
    /// Whether `other` can hold every value of this type exactly.
    pub fn fits(&self, other: &Type) -> bool {
        match (self, other) {
            (a, b) if a == b => true,
            (Type::Decimal { precision: p, scale: s }, Type::Decimal { precision, scale }) => {
                s <= scale && p - s <= precision - scale
            }
            // A 64-bit integer has at most 19 digits.
            (Type::Int, Type::Decimal { precision, scale }) => precision - scale >= 19,
            _ => false,
        }
    }
}

/// A named column.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Field {
    pub name: String,
    #[serde(rename = "type")]
    pub ty: Type,
}
impl Field {
    pub fn new(name: impl Into<String>, ty: Type) -> Field {
        Field { name: name.into(), ty }
    }
}

/// The uniquely named columns of a chunk: the key columns, then the value columns.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Schema {
    fields: Vec<Field>,
    key: usize,
}

impl Schema {
    /// Creates a schema whose first `key` fields are the record key. All columns are nullable.
    pub fn new(fields: Vec<Field>, key: usize) -> Result<Arc<Schema>> {
        assert!(key <= fields.len(), "the key's columns are among the columns");
        for (i, f) in fields.iter().enumerate() {
            if fields[..i].iter().any(|g| g.name == f.name) {
                return Err(Error::sql(
                    SqlState::DuplicateColumn,
                    format!("there are two columns named \"{}\"", f.name),
                ));
            }
        }
        Ok(Arc::new(Schema { fields, key }))
    }
    #[inline]
    pub fn fields(&self) -> &[Field] {
        &self.fields
    }
    #[inline]
    pub fn key_fields(&self) -> &[Field] {
        &self.fields[..self.key]
    }
    #[inline]
    pub fn value_fields(&self) -> &[Field] {
        &self.fields[self.key..]
    }
    /// The number of key columns.
    #[inline]
    pub fn key_len(&self) -> usize {
        self.key
    }
    #[inline]
    pub fn len(&self) -> usize {
        self.fields.len()
    }
    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }
    pub fn index(&self, name: &str) -> Option<usize> {
        self.fields.iter().position(|f| f.name == name)
    }
    /// The column's index, or an error that lists the available columns.
    pub fn find(&self, name: &str) -> Result<usize> {
        self.index(name).ok_or_else(|| {
            let names: Vec<&str> = self.fields.iter().map(|f| f.name.as_str()).collect();
            let near = nearest(name, &names).map_or_default(|n| format!("; did you mean \"{n}\"?"));
            Error::sql(
                SqlState::UndefinedColumn,
                format!("there is no column \"{name}\" among {}{near}", names.join(", ")),
            )
        })
    }
    pub fn arrow(&self) -> arrow_schema::SchemaRef {
        Arc::new(arrow_schema::Schema::new(
            self.fields
                .iter()
                .map(|f| arrow_schema::Field::new(&f.name, f.ty.arrow(), true))
                .collect::<Vec<_>>(),
        ))
    }
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |fields: &[Field]| {
            fields.iter().map(|f| format!("{} {}", f.name, f.ty)).collect::<Vec<_>>().join(", ")
        };
        write!(f, "[{}] {}", list(self.key_fields()), list(self.value_fields()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_have_many_names_and_one_text() {
        for (text, want) in [
            ("decimal(10, 2)", "decimal(10,2)"),
            ("DECIMAL(10,2)", "decimal(10,2)"),
            ("numeric (5)", "decimal(5,0)"),
            ("decimal", "decimal(38,10)"),
            ("list<decimal(4, 4)>", "list<decimal(4,4)>"),
        ] {
            let ty = Type::parse(text).expect(text);
            assert_eq!(ty.to_string(), want);
            assert_eq!(Type::parse(want), Ok(ty.clone()));
            assert_eq!(Type::of_arrow(&ty.arrow()), Some(ty));
        }
        for wrong in [
            "decimal(39, 2)",
            "decimal(0)",
            "decimal(2, 3)",
            "decimal(a)",
            "decimal(1,2,3)",
            "decimal(10",
            "decimals",
        ] {
            let e = Type::parse(wrong).expect_err(wrong);
            assert!(e.message().contains("decimal"), "{e}");
        }
    }
    #[test]
    fn decimals_of_other_libraries() {
        for (theirs, want) in [
            (DataType::Decimal32(5, 2), Some("decimal(5,2)")),
            (DataType::Decimal128(38, 0), Some("decimal(38,0)")),
            (DataType::Decimal128(5, -3), Some("decimal(8,0)")),
            (DataType::Decimal256(38, 6), Some("decimal(38,6)")),
            (DataType::Decimal256(40, 6), None),
        ] {
            assert_eq!(Type::of_arrow(&theirs).map(|t| t.to_string()).as_deref(), want, "{theirs}");
        }
    }
}
