//! The text form of physical and logical types, which is also their serialized form.
//!
//! Both share one grammar. It includes the spellings of DuckDB, Flink, Spark and ksqlDB.

use super::Type;
use super::nested::DEPTH_MAX;
use crate::decimal::DIGITS_MAX;
use crate::logical::SqlType;
use serde::{Deserialize, Serialize};
use sqlparser::ast;
use std::fmt;
use wellhead_base::{Error, Result, SqlState};

impl Type {
    /// Parses a type name. SQL, Python and Arrow aliases are accepted.
    pub fn parse(text: &str) -> Result<Type> {
        let scalar = |name: &str, depth| match SqlType::parse(name) {
            // SQL's spellings are accepted inside a nested type.
            Ok(ty) if depth > 0 && ty != SqlType::Null => Ok(ty),
            _ => Type::parse_scalar(name, "timestamp").map(SqlType::from),
        };
        Ok(parse(text, 0, &scalar)?.physical())
    }
    /// An error lists `time_types` among the alternatives.
    fn parse_scalar(t: &str, time_types: &str) -> Result<Type> {
        let lower = t.to_ascii_lowercase();
        for name in ["decimal", "numeric", "dec"] {
            if let Some(rest) = lower.strip_prefix(name)
                && (rest.is_empty() || rest.trim_start().starts_with('('))
            {
                return parse_decimal_arguments(t, rest.trim());
            }
        }
        // As in a column definition, a length or precision has no effect.
        let name = match lower.strip_suffix(')').and_then(|rest| rest.split_once('(')) {
            Some((name @ ("varchar" | "timestamp" | "timestamp_ltz"), n))
                if n.parse::<u32>().is_ok() =>
            {
                name
            }
            _ => &lower,
        };
        Ok(match name {
            "bool" | "boolean" => Type::Bool,
            "int" | "integer" | "bigint" | "int8" | "int16" | "int32" | "int64" | "smallint"
            | "long" => Type::Int,
            "float" | "double" | "real" | "float32" | "float64" | "double precision" => Type::Float,
            "string" | "str" | "text" | "varchar" | "utf8" | "uuid" => Type::String,
            "bytes" | "binary" | "bytea" | "varbinary" | "blob" => Type::Bytes,
            "timestamp" | "timestamp[ms]" | "timestamp_ltz" | "datetime" => Type::Timestamp,
            "timestamp[us]" => Type::Micros { is_instant: false },
            "timestamptz[us]" => Type::Micros { is_instant: true },
            "pg_numeric" => Type::Numeric,
            "json" => Type::Json,
            _ => {
                return Err(Error::sql(
                    SqlState::UndefinedObject,
                    format!(
                        "\"{t}\" is not a type: use bool, int, float, decimal(precision, scale), \
                     string, bytes, {time_types}, json, list<type>, struct<name: type, ...> or \
                     map<key, value>"
                    ),
                ));
            }
        })
    }
}

impl SqlType {
    /// Parses the names of [`Type::parse`] and those of SQL.
    pub fn parse(text: &str) -> Result<SqlType> {
        parse(text, 0, &|name, _| SqlType::parse_scalar(name))
    }

    pub fn from_ast(ty: &ast::DataType) -> Result<SqlType> {
        SqlType::parse(&ty.to_string())
    }

    fn parse_scalar(text: &str) -> Result<SqlType> {
        let physical = |name| Type::parse_scalar(name, "timestamp, date, time, interval");
        // A length or a precision has no effect, except on a decimal.
        let lower = text.to_ascii_lowercase();
        let words = lower.split(|c: char| c.is_whitespace() || "()".contains(c));
        let words: Vec<_> = words.filter(|w| !w.bytes().all(|b| b.is_ascii_digit())).collect();
        Ok(match words[..] {
            ["null"] => SqlType::Null,
            ["interval[us]"] => SqlType::PgInterval,
            ["pg_uuid"] => SqlType::PgUuid,
            ["pg_smallint"] => SqlType::SmallInt,
            ["pg_integer"] => SqlType::Integer,
            ["pg_real"] => SqlType::Real,
            ["pg_json"] => SqlType::PgJson,
            ["date"] => SqlType::Date,
            ["time"] | ["time", "without", "time", "zone"] => SqlType::Time,
            ["timestamptz" | "timestamp_ntz"]
            | ["timestamp", "with" | "without", .., "time", "zone"] => SqlType::Timestamp,
            ["interval"] | ["interval", "year" | "month", ..] => SqlType::Interval,
            ["interval", "day", "to", "microsecond"] => SqlType::FractionalDuration,
            ["interval", "day" | "hour" | "minute" | "second", ..] => SqlType::Duration,
            ["char" | "character" | "nvarchar"] | ["char" | "character", "varying"] => {
                SqlType::String
            }
            ["tinyint" | "int2" | "int4"] => SqlType::Int,
            ["float4" | "float8"] => SqlType::Float,
            ["jsonb"] => SqlType::Json,
            ["decimal" | "numeric" | "dec", ..] => physical(text)?.into(),
            _ => physical(text.split('(').next().unwrap_or_default().trim())?.into(),
        })
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Type::Bool => "bool",
            Type::Int => "int",
            Type::Float => "float",
            Type::String => "string",
            Type::Bytes => "bytes",
            Type::Timestamp => "timestamp",
            Type::Micros { is_instant: false } => "timestamp[us]",
            Type::Micros { is_instant: true } => "timestamptz[us]",
            Type::Json => "json",
            Type::Numeric => "pg_numeric",
            Type::Decimal { precision, scale } => return write!(f, "decimal({precision},{scale})"),
            Type::List(of) => return write!(f, "list<{of}>"),
            Type::Struct(_) => return SqlType::from(self).fmt(f),
            Type::Map(key, value) => return write!(f, "map<{key}, {value}>"),
        })
    }
}

impl Serialize for Type {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Type {
    fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let text = String::deserialize(d)?;
        Type::parse(&text).map_err(|e| serde::de::Error::custom(e.message()))
    }
}

impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SqlType::Null => f.write_str("null"),
            SqlType::Date => f.write_str("date"),
            SqlType::Time => f.write_str("time"),
            SqlType::Duration => f.write_str("interval day to second"),
            SqlType::FractionalDuration => f.write_str("interval day to microsecond"),
            SqlType::Interval => f.write_str("interval"),
            SqlType::PgInterval => f.write_str("interval[us]"),
            SqlType::PgUuid => f.write_str("pg_uuid"),
            SqlType::SmallInt => f.write_str("pg_smallint"),
            SqlType::Integer => f.write_str("pg_integer"),
            SqlType::Real => f.write_str("pg_real"),
            SqlType::PgJson => f.write_str("pg_json"),
            SqlType::List(of) => write!(f, "list<{of}>"),
            SqlType::Struct(members) => write_struct(members, f),
            SqlType::Map(key, value) => write!(f, "map<{key}, {value}>"),
            SqlType::Opaque(ty) => ty.fmt(f),
            other => other.physical().fmt(f),
        }
    }
}

impl Serialize for SqlType {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for SqlType {
    fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        SqlType::parse(&String::deserialize(d)?).map_err(|e| serde::de::Error::custom(e.message()))
    }
}

/// `scalar` parses any other type, given its text and depth.
fn parse(
    text: &str,
    depth: usize,
    scalar: &dyn Fn(&str, usize) -> Result<SqlType>,
) -> Result<SqlType> {
    if depth > DEPTH_MAX {
        return Err(Error::sql(
            SqlState::StatementTooComplex,
            format!("a type is nested more than {DEPTH_MAX} deep"),
        ));
    }
    let text = text.trim();
    let inner = |text: &str| parse(text, depth + 1, scalar);
    if let Some(element) = text.strip_suffix("[]") {
        return Ok(SqlType::List(Box::new(inner(element)?)));
    }
    let (name, rest) = text.split_at(text.find(['<', '(']).unwrap_or(text.len()));
    let between = |open, close| rest.strip_prefix(open)?.strip_suffix(close);
    let arguments = between('<', '>').or_else(|| between('(', ')')).map_or_default(split);
    match (name.trim().to_ascii_lowercase().as_str(), &arguments[..]) {
        ("list" | "array", [element]) => Ok(SqlType::List(Box::new(inner(element)?))),
        ("map", [key, value]) => SqlType::map(&inner(key)?, inner(value)?),
        ("struct" | "row", [_, ..]) => {
            let member = |text: &&str| {
                let (name, ty) = split_member(text.trim()).ok_or_else(|| {
                    Error::invalid_arg(format!(
                        "\"{text}\" is not a struct field: write name: type"
                    ))
                })?;
                Ok((name, inner(ty.trim_start().trim_start_matches(':'))?))
            };
            SqlType::structure(arguments.iter().map(member).collect::<Result<_>>()?)
        }
        _ => scalar(text, depth),
    }
}

/// Parses the `(10, 2)` of a decimal type. The default is `(38, 10)`, and `(p)` means `(p, 0)`.
fn parse_decimal_arguments(t: &str, rest: &str) -> Result<Type> {
    if rest.is_empty() {
        return Type::decimal(DIGITS_MAX, 10);
    }
    let numbers = rest.strip_prefix('(').and_then(|r| r.strip_suffix(')')).map(|r| r.split(','));
    let numbers: Option<Vec<u8>> = numbers.and_then(|n| n.map(|n| n.trim().parse().ok()).collect());
    match numbers.as_deref() {
        Some([precision]) => Type::decimal(*precision, 0),
        Some([precision, scale]) => Type::decimal(*precision, *scale),
        _ => Err(Error::sql(
            SqlState::UndefinedObject,
            format!(
                "\"{t}\" is not a type: write decimal(10,2) for 10 digits with 2 decimal places; \
             the maximum precision is {DIGITS_MAX}"
            ),
        )),
    }
}

/// Splits at the commas outside of brackets and quotes.
fn split(text: &str) -> Vec<&str> {
    let (mut depth, mut quoted) = (0i64, false);
    let separates = |c: char| {
        match c {
            '"' => quoted = !quoted,
            '<' | '(' if !quoted => depth += 1,
            '>' | ')' if !quoted => depth -= 1,
            _ => {}
        }
        c == ',' && depth == 0 && !quoted
    };
    text.split(separates).collect()
}

/// A field's name and the text after it. A quote in a quoted name is doubled.
fn split_member(text: &str) -> Option<(String, &str)> {
    let mut quoted = false;
    let end = text.find(|c: char| {
        quoted ^= c == '"';
        !quoted && (c == ':' || c.is_whitespace())
    });
    let (name, rest) = text.split_at(end.filter(|end| *end > 0)?);
    let unquoted = name.strip_prefix('"').and_then(|n| n.strip_suffix('"'));
    Some((unquoted.unwrap_or(name).replace("\"\"", "\""), rest))
}

fn write_struct(members: &[(String, SqlType)], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str("struct<")?;
    for (i, (name, ty)) in members.iter().enumerate() {
        let comma = if i == 0 { "" } else { ", " };
        let bare = name.starts_with(|c: char| !c.is_ascii_digit())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        if bare {
            write!(f, "{comma}{name}: {ty}")?;
        } else {
            write!(f, "{comma}\"{}\": {ty}", name.replace('"', "\"\""))?;
        }
    }
    f.write_str(">")
}

#[cfg(test)]
mod tests {
    use crate::types::Type;

    #[test]
    fn nested_types_round_trip_through_text_and_arrow() {
        for (text, want) in [
            ("STRUCT(userId BIGINT, t VARCHAR(9)[])", "struct<userId: int, t: list<string>>"),
            ("row<a:decimal(4, 2),b ARRAY<json>>", "struct<a: decimal(4,2), b: list<json>>"),
            (r#"MAP(int, struct<"a, ""b>" json>)"#, r#"map<int, struct<"a, ""b>": json>>"#),
        ] {
            let ty = Type::parse(text).unwrap();
            assert_eq!(ty.to_string(), want);
            assert_eq!(Type::parse(want).unwrap(), ty);
            assert_eq!(Type::of_arrow(&ty.arrow()), Some(ty));
        }
    }

    #[test]
    fn invalid_types_name_the_cause() {
        for (text, cause) in [
            ("struct<>", "not a struct field"),
            ("struct<a int, a int>", "two fields"),
            ("map<float, int>", "map keys"),
            ("map<int>", "not a type"),
            (&format!("int{}", "[]".repeat(10_000)), "nested more than"),
        ] {
            assert!(Type::parse(text).unwrap_err().message().contains(cause), "{text}");
        }
    }
}
