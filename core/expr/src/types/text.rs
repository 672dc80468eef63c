//! The text form of nested types, including the spellings of DuckDB, Flink, Spark and ksqlDB.

use crate::logical::SqlType;
use std::fmt;
use wellhead_base::{Error, Result};

/// `scalar` parses any other type, given its text and depth.
pub(crate) fn parse(
    text: &str,
    depth: usize,
    scalar: &dyn Fn(&str, usize) -> Result<SqlType>,
) -> Result<SqlType> {
    use super::nested::DEPTH_MAX;
    if depth > DEPTH_MAX {
        return Err(Error::invalid_arg(format!("a type is nested more than {DEPTH_MAX} deep")));
    }
    let text = text.trim();
    let inner = |text: &str| parse(text, depth + 1, scalar);
    if let Some(element) = text.strip_suffix("[]") {
        return Ok(SqlType::List(Box::new(inner(element)?)));
    }
    let (name, rest) = text.split_at(text.find(['<', '(']).unwrap_or(text.len()));
    let between = |open, close| rest.strip_prefix(open)?.strip_suffix(close);
    let arguments = between('<', '>').or_else(|| between('(', ')')).map(split).unwrap_or_default();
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

pub(crate) fn write_struct(
    members: &[(String, SqlType)],
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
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
