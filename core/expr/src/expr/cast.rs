//! Cast kernels. A failed cast gives null and is counted.
//!
//! - String to number ignores surrounding whitespace.
//! - Float to int rounds half to even. String to int and casts to decimal round half away from
//!   zero.
//! - String to bool accepts true, t, yes, y, 1 and false, f, no, n, 0.
//! - String to timestamp parses ISO 8601. A number is epoch milliseconds.
//! - JSON casts as its scalar value (a string without quotes), or element by element to a list.
//! - String to JSON requires valid JSON.

mod nested;
mod numeric;

pub(crate) use nested::write_json;

use super::checked::Fallible;
use super::eval::{Kernel, NumberArg, decimal_column, int_column, strict};
use super::{datetime, json};
use crate::chunk::kernel as arrow_error;
use crate::decimal;
use crate::postgres::timestamp;
use crate::types::{Type, integers};
use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type, Int64Type};
use arrow_array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Float64Array, Int64Array, StringArray,
    TimestampMillisecondArray,
};
use std::borrow::Cow;
use std::fmt::{NumBuffer, Write};
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};

/// Rounds to an int. Returns `None` on overflow.
fn rounded(x: f64) -> Option<i64> {
    let r = x.round_ties_even();
    // `i64::MAX as f64` is 2^63, which is out of range.
    (i64::MIN as f64..i64::MAX as f64).contains(&r).then_some(r as i64)
}
pub(crate) fn text_to_int(s: &str) -> Option<i64> {
    let s = s.trim();
    s.parse().ok().or_else(|| i64::try_from(decimal::read(s.as_bytes(), 0).ok()?.0).ok())
}
pub(crate) fn text_to_float(s: &str) -> Option<f64> {
    s.trim().parse().ok()
}
pub(crate) fn text_to_bool(s: &str) -> Option<bool> {
    let s = s.trim();
    let is = |words: [&str; 5]| words.iter().any(|w| s.eq_ignore_ascii_case(w));
    if is(["true", "t", "yes", "y", "1"]) {
        Some(true)
    } else if is(["false", "f", "no", "n", "0"]) {
        Some(false)
    } else {
        None
    }
}

/// The strings of a column, or the unquoted scalars of a JSON column.
fn texts(a: &StringArray, of: bool) -> impl Iterator<Item = Option<Cow<'_, str>>> {
    a.iter().map(move |s| if of { json::text(s?) } else { s.map(Cow::Borrowed) })
}

pub(crate) fn kernel(from: &Type, to: &Type) -> Result<Kernel> {
    let name = if *to == Type::Numeric { "numeric".to_owned() } else { to.to_string() };
    Ok(Fallible::Cast(name).check(unchecked(from, to)?, vec![from.clone()]))
}

fn unchecked(from: &Type, to: &Type) -> Result<Kernel> {
    let none =
        || Error::sql(SqlState::CannotCoerce, format!("there is no cast from {from} to {to}"));
    if to.is_nested() {
        return nested::kernel(from, to)?.ok_or_else(none);
    }
    let special = numeric::kernel(from, to).or_else(|| micros_kernel(from, to));
    if let Some(kernel) = special.or_else(|| exact_kernel(from, to)) {
        return Ok(kernel);
    }
    if let Some(convert) = column_cast(from, to) {
        let is_json = *from == Type::Json;
        return Ok(Arc::new(move |args, _| convert(args[0].array(), is_json)));
    }

    match (from, to) {
        (Type::Int | Type::Bool, Type::Float)
        | (Type::Int, Type::Bool)
        | (Type::Bool, Type::Int) => {
            let to = to.arrow();
            Ok(Arc::new(move |args, _| arrow_cast::cast(args[0].array(), &to).map_err(arrow_error)))
        }
        (Type::Int, Type::Timestamp) | (Type::Timestamp, Type::Int) => {
            let to = to.clone();
            Ok(strict(to.clone(), move |args, _, nulls| {
                Ok(int_column(NumberArg::ints(&args[0]).values.to_vec(), nulls, &to))
            }))
        }
        (_, Type::String | Type::Json) => {
            let (from, quoted) = (from.clone(), *to == Type::Json);
            Ok(Arc::new(move |args, _| Ok(Arc::new(write_column(args[0].array(), &from, quoted)))))
        }
        _ => Err(none()),
    }
}

/// Casts a column, given whether it is JSON.
type ColumnCast = fn(&ArrayRef, bool) -> Result<ArrayRef>;

/// The casts that need not know the types at run time.
fn column_cast(from: &Type, to: &Type) -> Option<ColumnCast> {
    let convert: ColumnCast = match (from, to) {
        (Type::String | Type::Json, Type::Int) => |a, js| {
            Ok(Arc::new(texts(a.as_string(), js).map(|s| text_to_int(&s?)).collect::<Int64Array>()))
        },
        (Type::String | Type::Json, Type::Float) => |a, js| {
            Ok(Arc::new(
                texts(a.as_string(), js).map(|s| text_to_float(&s?)).collect::<Float64Array>(),
            ))
        },
        (Type::String | Type::Json, Type::Bool) => |a, js| {
            Ok(Arc::new(
                texts(a.as_string(), js).map(|s| text_to_bool(&s?)).collect::<BooleanArray>(),
            ))
        },
        (Type::String, Type::Timestamp) => |a, _| {
            Ok(Arc::new(
                a.as_string::<i32>()
                    .iter()
                    .map(|s| datetime::parse_millis(s?))
                    .collect::<TimestampMillisecondArray>(),
            ))
        },
        // A number in JSON is milliseconds.
        (Type::Json, Type::Timestamp) => |a, _| {
            let read = |s: Cow<'_, str>| datetime::parse_millis(&s).or_else(|| text_to_int(&s));
            Ok(Arc::new(
                texts(a.as_string(), true).map(|s| read(s?)).collect::<TimestampMillisecondArray>(),
            ))
        },
        (Type::Json, Type::String) => {
            |a, _| Ok(Arc::new(texts(a.as_string(), true).collect::<StringArray>()))
        }
        (Type::String, Type::Json) => |a, _| {
            let valid = |s: &str| serde_json::from_str::<serde::de::IgnoredAny>(s).is_ok();
            Ok(Arc::new(
                a.as_string::<i32>()
                    .iter()
                    .map(|s| s.filter(|s| valid(s)))
                    .collect::<StringArray>(),
            ))
        },
        (Type::String | Type::Json, Type::Bytes) => {
            |a, _| Ok(Arc::new(BinaryArray::from(a.as_string::<i32>().clone())))
        }
        (Type::Bytes, Type::String) => |a, _| {
            Ok(Arc::new(
                a.as_binary::<i32>()
                    .iter()
                    .map(|b| std::str::from_utf8(b?).ok())
                    .collect::<StringArray>(),
            ))
        },
        (Type::Bytes, Type::Json) => |a, _| {
            let read = |b| {
                std::str::from_utf8(b)
                    .ok()
                    .filter(|s| serde_json::from_str::<serde::de::IgnoredAny>(s).is_ok())
            };
            Ok(Arc::new(a.as_binary::<i32>().iter().map(|b| read(b?)).collect::<StringArray>()))
        },
        (Type::Float, Type::Bool) => |a, _| {
            Ok(Arc::new(
                a.as_primitive::<Float64Type>()
                    .iter()
                    .map(|x| x.map(|x| x != 0.0))
                    .collect::<BooleanArray>(),
            ))
        },
        (Type::Float, Type::Int) => {
            |a, _| Ok(Arc::new(a.as_primitive::<Float64Type>().unary_opt::<_, Int64Type>(rounded)))
        }
        (Type::Float, Type::Timestamp) => |a, _| {
            Ok(Arc::new(
                a.as_primitive::<Float64Type>()
                    .iter()
                    .map(|x| rounded(x?))
                    .collect::<TimestampMillisecondArray>(),
            ))
        },
        _ => return None,
    };
    Some(convert)
}

/// Casts to timestamps with microseconds, and from them to other timestamps. All are in UTC.
fn micros_kernel(from: &Type, to: &Type) -> Option<Kernel> {
    let convert: fn(&ArrayRef) -> Int64Array = match (from, to) {
        (Type::String, Type::Micros { .. }) => {
            |a| texts(a.as_string(), false).map(|s| timestamp::parse_stored(&s?)).collect()
        }
        (Type::Json, Type::Micros { .. }) => {
            |a| texts(a.as_string(), true).map(|s| timestamp::parse_stored(&s?)).collect()
        }
        (Type::Timestamp, Type::Micros { .. }) => {
            |a| integers::as_ints(a).unary_opt(|ms| ms.checked_mul(1000))
        }
        (Type::Micros { .. }, Type::Timestamp) => {
            |a| integers::as_ints(a).unary(|micros| micros.div_euclid(1000))
        }
        (Type::Micros { .. }, Type::Micros { .. }) => |a| integers::as_ints(a),
        _ => return None,
    };
    let to = to.clone();
    Some(Arc::new(move |args, _| Ok(integers::typed(convert(args[0].array()), &to))))
}

/// Converts a column to unscaled decimal values.
type Units = Box<dyn Fn(&ArrayRef) -> Vec<Option<i128>> + Send + Sync>;

/// Casts to decimals, and from them to other numbers.
fn exact_kernel(from: &Type, to: &Type) -> Option<Kernel> {
    let to = to.clone();
    if let Type::Decimal { scale, .. } = to {
        let units: Units = match from {
            Type::String | Type::Json => {
                let js = *from == Type::Json;
                let read = move |s: Cow<'_, str>| {
                    decimal::read(s.trim().as_bytes(), scale).ok().map(|r| r.0)
                };
                Box::new(move |a: &ArrayRef| texts(a.as_string(), js).map(|s| read(s?)).collect())
            }
            Type::Int => Box::new(move |a: &ArrayRef| {
                a.as_primitive::<Int64Type>()
                    .iter()
                    .map(|x| decimal::rescale(x?.into(), 0, scale))
                    .collect()
            }),
            Type::Float => Box::new(move |a: &ArrayRef| {
                a.as_primitive::<Float64Type>()
                    .iter()
                    .map(|x| decimal::from_float(x?, scale))
                    .collect()
            }),
            Type::Decimal { scale: had, .. } => {
                let had = *had;
                Box::new(move |a: &ArrayRef| {
                    a.as_primitive::<Decimal128Type>()
                        .iter()
                        .map(|x| decimal::rescale(x?, had, scale))
                        .collect()
                })
            }
            _ => return None,
        };
        return Some(Arc::new(move |args, _| {
            Ok(decimal_column(units(args[0].array()), None, &to))
        }));
    }

    let Type::Decimal { scale, .. } = *from else { return None };
    match to {
        Type::Int => Some(Arc::new(move |args, _| {
            let whole = |x: i128| i64::try_from(decimal::rescale(x, scale, 0)?).ok();
            Ok(Arc::new(
                args[0].array().as_primitive::<Decimal128Type>().unary_opt::<_, Int64Type>(whole),
            ))
        })),
        Type::Float => Some(Arc::new(move |args, _| {
            Ok(Arc::new(
                args[0]
                    .array()
                    .as_primitive::<Decimal128Type>()
                    .unary::<_, Float64Type>(|x| decimal::to_float(x, scale)),
            ))
        })),
        _ => None,
    }
}

/// Formats a column as strings or, if `quoted`, as JSON.
fn write_column(a: &ArrayRef, ty: &Type, quoted: bool) -> StringArray {
    let mut out = StringBuilder::with_capacity(a.len(), a.len() * 8);
    let mut text = String::new();
    for row in 0..a.len() {
        text.clear();
        if a.is_valid(row) && write_value(a, ty, row, quoted, &mut text) {
            out.append_value(&text);
        } else {
            out.append_null();
        }
    }
    out.finish()
}

/// Appends a value's text, or returns false if it has none. List elements are written as JSON.
pub(crate) fn write_value(
    a: &ArrayRef,
    ty: &Type,
    row: usize,
    quoted: bool,
    out: &mut String,
) -> bool {
    match ty {
        Type::Bool => out.push_str(if a.as_boolean().value(row) { "true" } else { "false" }),
        Type::Int => {
            out.push_str(
                a.as_primitive::<Int64Type>().value(row).format_into(&mut NumBuffer::new()),
            );
        }
        Type::Float => {
            let x = a.as_primitive::<Float64Type>().value(row);
            if quoted && !x.is_finite() {
                return false;
            }
            // The shortest text that round-trips and does not look like an int.
            let _ = write!(out, "{x:?}");
        }
        Type::Decimal { scale, .. } => {
            decimal::write(a.as_primitive::<Decimal128Type>().value(row), *scale, out);
        }
        Type::String if quoted => json::quote(a.as_string::<i32>().value(row), out),
        Type::String | Type::Json => out.push_str(a.as_string::<i32>().value(row)),
        Type::Bytes => {
            let Ok(s) = std::str::from_utf8(a.as_binary::<i32>().value(row)) else { return false };
            if quoted { json::quote(s, out) } else { out.push_str(s) }
        }
        Type::Timestamp => {
            let quote = if quoted { "\"" } else { "" };
            let start = out.len();
            out.push_str(quote);
            if !datetime::write_millis(
                a.as_primitive::<arrow_array::types::TimestampMillisecondType>().value(row),
                out,
            ) {
                out.truncate(start);
                return false;
            }
            out.push_str(quote);
        }
        Type::Micros { is_instant } => {
            let mut text = Vec::new();
            timestamp::write_stored(integers::values(a)[row], *is_instant, quoted, &mut text);
            out.extend(text.into_iter().map(char::from));
        }
        Type::Numeric => {
            let mut text = Vec::new();
            crate::numeric::write(a, row, &mut text);
            out.extend(text.into_iter().map(char::from));
        }
        Type::List(of) => {
            let items = a.as_list::<i32>().value(row);
            out.push('[');
            for i in 0..items.len() {
                if i > 0 {
                    out.push(',');
                }
                if items.is_null(i) || !write_value(&items, of, i, true, out) {
                    out.push_str("null");
                }
            }
            out.push(']');
        }
        Type::Struct(members) => nested::write_struct(a, members, row, out),
        Type::Map(key, value) => nested::write_map(a, (key, value), row, out),
    }
    true
}
