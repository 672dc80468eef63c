//! Parses one CSV field by its column's type.

use super::inference::{InferredType, is_null};
use super::trimmed;
use crate::event_time::TimeUnit;
use crate::findings::short;
use crate::losses::{text_nanoseconds, write_time};
use crate::number::{self, Decimal};
use crate::options::Options;
use crate::time::{self, Order};
use wellhead_base::{Error, Result};
use wellhead_expr::Type;
use wellhead_formats::format::Column;

/// How the values of a column are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CellParser {
    Text,
    Json,
    Bool,
    /// The flag is true for a declared type. An inferred integer rejects leading zeros, which would
    /// be lost.
    Int(Decimal, bool),
    /// Likewise. An inferred float rejects an integer that it would round.
    Float(Decimal, bool),
    /// An exact decimal with the column's declared digits.
    Exact(Decimal),
    /// With the unit of numbers, unless it is guessed.
    Time(Order, Option<TimeUnit>),
    /// A spreadsheet's serial date.
    Serial,
    /// A JSON number or boolean, or else a JSON string.
    NumberOrText(Decimal),
    /// Text, in which a date or time has the form of ISO 8601.
    TimeOrText(Order),
}

impl CellParser {
    /// `declared`: the type comes from an option.
    pub fn of(
        name: &str,
        m: &InferredType,
        declared: bool,
        unit: Option<TimeUnit>,
    ) -> Result<CellParser> {
        Ok(match &m.ty {
            Type::Bool => CellParser::Bool,
            Type::Int => CellParser::Int(m.decimal, declared),
            Type::Float => CellParser::Float(m.decimal, declared),
            Type::Decimal { .. } | Type::Numeric => CellParser::Exact(m.decimal),
            Type::Timestamp => CellParser::Time(m.order, unit),
            Type::String => CellParser::Text,
            Type::Json => CellParser::Json,
            other => {
                return Err(Error::invalid_arg(format!(
                    "column \"{name}\" cannot be {other}: CSV fields do not support this type"
                )));
            }
        })
    }

    /// For a column that [`InferredType::widen`] has changed.
    pub fn widened(m: &InferredType) -> CellParser {
        if m.ty == Type::Json {
            CellParser::NumberOrText(m.decimal)
        } else {
            CellParser::TimeOrText(m.order)
        }
    }

    /// The nanoseconds of a time that the parser drops from this field. None if there are none.
    pub fn nanoseconds(self, field: &[u8]) -> Option<u32> {
        let CellParser::Time(_, unit) = self else { return None };
        text_nanoseconds(field).or_else(|| {
            let n = trimmed(str::from_utf8(field).ok()?).parse().ok()?;
            Some(unit.unwrap_or(TimeUnit::guess(n)).nanoseconds(n)).filter(|rest| *rest > 0)
        })
    }

    /// Whether [`Self::read`] would trim this text, or take it for a null that no option names.
    pub fn alters(self, text: &str, options: &Options) -> bool {
        self == CellParser::Text
            && (text.is_empty() || text == "\\N" || trimmed(text).len() < text.len())
            && options.nulls.iter().all(|null| null != text)
    }

    /// Appends a value, or returns why it does not fit the column.
    pub fn read(self, text: &str, column: &mut Column, options: &Options) -> Result<(), String> {
        let value = if options.spaces && self == CellParser::Text { text } else { trimmed(text) };
        if is_missing(value, options) {
            column.null();
            return Ok(());
        }
        if self == CellParser::Text {
            return Ok(column.bytes(value.as_bytes())?);
        }
        if is_null(value) {
            column.null();
            return Ok(());
        }

        let not = |what: &str| format!("\"{}\" is not {what}", short(value));
        match self {
            CellParser::Text => unreachable!("text was taken above"),
            CellParser::Json => {
                serde_json::from_str::<serde::de::IgnoredAny>(value)
                    .map_err(|e| format!("not JSON: {e}"))?;
                column.bytes(value.as_bytes())?;
            }
            CellParser::Bool
                if ["true", "yes", "1", "t", "y"].iter().any(|t| value.eq_ignore_ascii_case(t)) =>
            {
                column.bool(true);
            }
            CellParser::Bool
                if ["false", "no", "0", "f", "n"].iter().any(|t| value.eq_ignore_ascii_case(t)) =>
            {
                column.bool(false);
            }
            CellParser::Bool => return Err(not("true or false")),
            CellParser::Int(decimal, declared) => {
                let plain =
                    number::normalize(value, decimal).ok_or_else(|| not("a whole number"))?;
                if !declared && number::classify(&plain).is_none() {
                    return Err(format!("\"{}\" would lose its zeros as a number", short(value)));
                }
                // "12.0" is 12: programs that store integers as floats write them this way.
                let whole = plain
                    .split_once('.')
                    .filter(|(_, f)| f.bytes().all(|b| b == b'0'))
                    .map_or(&*plain, |(w, _)| w);
                column.int(whole.parse().map_err(|_| not("a whole number of 64 bits"))?);
            }

            CellParser::Float(decimal, declared) => {
                let plain = number::normalize(value, decimal).ok_or_else(|| not("a number"))?;
                let is_long_int = plain.len() > number::FLOAT_DIGITS && !plain.contains('.');
                if is_long_int && !declared && !number::classify(&plain).is_some_and(|n| n.float) {
                    return Err(format!("\"{}\" would lose digits as a float", short(value)));
                }
                column.float(plain.parse().map_err(|_| not("a number"))?);
            }
            CellParser::Exact(decimal) => {
                let plain = number::normalize(value, decimal).ok_or_else(|| not("a number"))?;
                column.decimal_text(plain.as_bytes())?;
            }

            CellParser::Time(order, unit) => {
                let millis = |n| unit.unwrap_or(TimeUnit::guess(n)).millis(n);
                let when = time::parse(value, order)
                    .map(|w| w.ms)
                    .or_else(|| value.parse().ok().map(millis));
                column.int(when.ok_or_else(|| not("a date or a time"))?);
            }
            CellParser::NumberOrText(decimal) => {
                column.bytes(json_value(value, decimal).to_string().as_bytes())?;
            }
            CellParser::TimeOrText(order) => column.bytes(&iso_time(value, order))?,
            CellParser::Serial => {
                let when = value.parse().ok().and_then(time::serial);
                column.int(when.ok_or_else(|| not("a spreadsheet day number"))?.ms);
            }
        }
        Ok(())
    }
}

/// Whether a value is null even in a column of text.
fn is_missing(value: &str, options: &Options) -> bool {
    value.is_empty() || value == "\\N" || options.nulls.iter().any(|n| n == value)
}

fn json_value(text: &str, decimal: Decimal) -> serde_json::Value {
    let number = number::normalize(text, decimal).and_then(|plain| {
        let fits = number::classify(&plain)?;
        let float = || plain.parse().ok().filter(|x: &f64| fits.float && x.is_finite());
        plain.parse::<i64>().ok().map(Into::into).or_else(|| float().map(Into::into))
    });
    number.unwrap_or_else(|| {
        text.to_ascii_lowercase().parse::<bool>().map_or_else(|_| text.into(), Into::into)
    })
}

fn iso_time(text: &str, order: Order) -> Vec<u8> {
    let Some(when) = time::parse(text, order) else { return text.into() };
    let mut iso = Vec::new();
    write_time(when.ms, text_nanoseconds(text.as_bytes()).unwrap_or(0), &mut iso);
    iso.into_iter().take_while(|byte| !(when.date && *byte == b'T')).collect()
}
