//! Parses one value from text, for the text and CSV formats and for map keys.
//!
//! Numbers may not have surrounding spaces. Booleans are `true` and `false` in any case, and
//! timestamps are ISO 8601 or epoch milliseconds.

use super::{Column, base64_text, json};
use crate::calendar;
use crate::postgres::timestamp;
use crate::types::Type;

/// Parses `text` as the column's type and appends it. Nested values are JSON.
pub fn read(text: &str, column: &mut Column) -> Result<(), String> {
    let not = |what: &str| format!("{} is not {what}", super::quoted(text));
    match column.ty() {
        Type::String => column.bytes(text.as_bytes())?,
        Type::Json => {
            json::check(text.as_bytes()).map_err(|e| format!("not JSON: {e}"))?;
            column.bytes(text.as_bytes())?;
        }
        Type::Bytes => base64_text(text.as_bytes(), column)?,
        Type::Int => column.int(text.parse().map_err(|_| not("an integer of 64 bits"))?),
        Type::Float => column.float(text.parse().map_err(|_| not("a number"))?),
        Type::Decimal { .. } | Type::Numeric => column.decimal_text(text.as_bytes())?,
        Type::Bool if text.eq_ignore_ascii_case("true") => column.bool(true),
        Type::Bool if text.eq_ignore_ascii_case("false") => column.bool(false),
        Type::Bool => return Err(not("true or false")),
        Type::Timestamp => {
            let ms = text.parse().ok().or_else(|| calendar::parse(text));
            column.int(ms.ok_or_else(|| not("a timestamp (ISO 8601, or milliseconds)"))?);
        }
        Type::Micros { .. } => {
            column.int(timestamp::parse_stored(text).ok_or_else(|| not("a timestamp"))?);
        }
        Type::List(_) | Type::Struct(_) | Type::Map(..) => {
            json::check(text.as_bytes()).map_err(|e| format!("not JSON: {e}"))?;
            json::append(text.trim_ascii().as_bytes(), column)?;
        }
    }
    Ok(())
}
