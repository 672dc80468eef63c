//! Walks JSON arrays and objects, and reads them into list, struct and map columns.
//!
//! All functions expect well-formed JSON without leading white space.

use super::Column;
use super::json::{unescape, value};
use super::scan::Scanner;

/// Appends a value to a column of any type.
#[inline]
pub fn append(json: &[u8], column: &mut Column) -> Result<(), String> {
    value(json, json[0] == b'"' && json.contains(&b'\\'), column)
}

/// Visits the fields of an object with their names, or the elements of an array with empty names.
pub fn children<'a>(
    json: &'a [u8],
    mut visit: impl FnMut(&str, &'a [u8]) -> Result<(), String>,
) -> Result<(), String> {
    let mut scan = Scanner::new(json);
    let mut unescaped = Vec::new();
    scan.at = 1;
    scan.skip_whitespace();
    while !matches!(scan.peek(), b']' | b'}') {
        let (mut name, escaped) = if json[0] == b'{' {
            scan.name().map_err(|f| f.to_string())?
        } else {
            (&[][..], false)
        };
        if escaped {
            unescaped.clear();
            unescape(name, &mut unescaped)?;
            name = &unescaped;
        }
        let name = std::str::from_utf8(name).map_err(|e| super::not_utf8(&e))?;
        let start = scan.at;
        scan.value(0).map_err(|f| f.to_string())?;
        visit(name, &json[start..scan.at]).map_err(|e| {
            if json[0] == b'{' {
                format!("field \"{name}\": {e}")
            } else {
                format!("an element: {e}")
            }
        })?;
        scan.skip_whitespace();
        if scan.peek() == b',' {
            scan.at += 1;
            scan.skip_whitespace();
        }
    }
    Ok(())
}

/// Does without `children`, since lists of scalars are on the decoder's hot path.
pub(super) fn list(json: &[u8], column: &mut Column) -> Result<(), String> {
    let mut scan = Scanner::new(json);
    scan.at = 1;
    scan.skip_whitespace();
    while scan.peek() != b']' {
        let start = scan.at;
        let escaped = scan.value(0).map_err(|f| f.to_string())?;
        value(&json[start..scan.at], escaped, column.elements())
            .map_err(|e| format!("an element: {e}"))?;
        scan.skip_whitespace();
        if scan.peek() == b',' {
            scan.at += 1;
            scan.skip_whitespace();
        }
    }
    Ok(column.list()?)
}

pub(super) fn structure(json: &[u8], column: &mut Column) -> Result<(), String> {
    children(json, |name, json| {
        column.struct_field(name.as_bytes()).map_or(Ok(()), |member| append(json, member))
    })?;
    column.end_struct();
    Ok(())
}

pub(super) fn map(json: &[u8], column: &mut Column) -> Result<(), String> {
    children(json, |name, json| {
        column.entry(|key, value| {
            super::text::read(name, key)?;
            append(json, value)
        })
    })?;
    Ok(column.list()?)
}
