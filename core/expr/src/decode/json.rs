//! Converts a well-formed JSON value to a column's type.
//!
//! Lists, structs and maps are read recursively. A value must have no leading white space.

use super::scan::{Scanner, non_finite};
use super::{Column, base64_text};
use crate::postgres::timestamp;
use crate::types::Type;
use crate::{calendar, decimal};
use std::borrow::Cow;

/// The powers of ten that scale a mantissa of up to 15 digits.
pub const POWERS: [f64; 16] =
    [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15];

/// Checks that `bytes` is exactly one JSON value.
pub fn check(bytes: &[u8]) -> Result<(), String> {
    let mut scan = Scanner::new(bytes);
    scan.skip_whitespace();
    scan.value(0).and_then(|_| scan.end()).map_err(|f| f.to_string())
}

#[inline]
fn usual_time(value: &[u8]) -> Option<i64> {
    let [b'"', text @ .., b'"'] = value else { return None };
    calendar::parse_usual(text)
}

/// Appends a well-formed value.
pub fn value(text: &[u8], escaped: bool, column: &mut Column) -> Result<(), String> {
    let first = text[0];
    if first == b'n' {
        column.null();
        return Ok(());
    }
    let number = first == b'-' || first.is_ascii_digit();
    match column.ty() {
        Type::Json => column.bytes(text)?,
        Type::String if first == b'"' => string(text, escaped, column)?,
        Type::Int if number => {
            column.int(int(text).ok_or_else(|| mismatch(text, "an integer of 64 bits"))?);
        }
        Type::Timestamp if number => {
            column.int(int(text).ok_or_else(|| mismatch(text, "a whole number of milliseconds"))?);
        }
        Type::Timestamp if let Some(micros) = usual_time(text) => {
            column.int(micros.div_euclid(1000));
        }
        Type::Micros { .. } if let Some(micros) = usual_time(text) => column.int(micros),
        Type::Timestamp if first == b'"' => {
            let ms = unquote(text, escaped).and_then(|t| {
                calendar::parse(&t).ok_or_else(|| mismatch(text, "an ISO 8601 timestamp"))
            })?;
            column.int(ms);
        }
        Type::Micros { .. } if number => {
            let time = timestamp::of_millis(text);
            column.int(time.ok_or_else(|| mismatch(text, "a time in milliseconds"))?);
        }
        Type::Micros { .. } if first == b'"' => {
            let time = timestamp::parse_stored(&unquote(text, escaped)?);
            column.int(time.ok_or_else(|| mismatch(text, "a timestamp"))?);
        }
        Type::Float if let Some((_, x)) = non_finite(text) => column.float(x),
        Type::Float if number => {
            column.float(float(text).ok_or_else(|| mismatch(text, "within a double's range"))?);
        }
        // A float such as 3.3000000000000003 is rounded, as in an assignment.
        &Type::Decimal { precision, scale: scale @ 1.. }
            if number
                && let Ok((units, _)) = decimal::read(text, scale)
                && decimal::fits(units, precision) =>
        {
            column.decimal(units);
        }
        Type::Decimal { .. } | Type::Numeric if number => column.decimal_text(text)?,
        // Producers often write decimals as strings to preserve their digits.
        Type::Decimal { .. } | Type::Numeric if first == b'"' => {
            column.decimal_text(unquote(text, escaped)?.as_bytes())?;
        }
        Type::Bool if matches!(first, b't' | b'f') => column.bool(first == b't'),
        Type::Bytes if first == b'"' => base64_text(unquote(text, escaped)?.as_bytes(), column)?,
        Type::List(_) if first == b'[' => list(text, column)?,
        Type::Struct(_) if first == b'{' => structure(text, column)?,
        Type::Map(..) if first == b'{' => map(text, column)?,
        _ => return misfit(text, column),
    }
    Ok(())
}

/// Appends a value of another kind than its column, if an assignment would take it.
#[cold]
fn misfit(text: &[u8], column: &mut Column) -> Result<(), String> {
    let converts = column.converts;
    match (column.ty(), text) {
        (Type::String, [b'-' | b'0'..=b'9' | b't' | b'f', ..]) if converts => column.bytes(text)?,
        (Type::Int, [b'"', content @ .., b'"'])
            if converts
                && let Some(n) = str::from_utf8(content).ok().and_then(|n| n.parse().ok()) =>
        {
            column.int(n);
        }
        (Type::Float, [b'"', content @ .., b'"'])
            if converts && let Some(x) = quoted_float(content) =>
        {
            column.float(x);
        }
        (Type::Bool, b"\"true\"" | b"\"false\"") if converts => column.bool(text[1] == b't'),
        (ty, _) => {
            return Err(format!("{} where {} was declared", kind(text[0]), with_article(ty)));
        }
    }
    Ok(())
}

/// Protobuf's JSON and Jackson also put `NaN` and `Infinity` in quotes.
fn quoted_float(content: &[u8]) -> Option<f64> {
    match content {
        b"NaN" | b"Infinity" | b"-Infinity" => non_finite(content).map(|(_, x)| x),
        _ => slow_float(content),
    }
}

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
fn list(json: &[u8], column: &mut Column) -> Result<(), String> {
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

fn structure(json: &[u8], column: &mut Column) -> Result<(), String> {
    children(json, |name, json| {
        column.struct_field(name.as_bytes()).map_or(Ok(()), |member| append(json, member))
    })?;
    column.end_struct();
    Ok(())
}

fn map(json: &[u8], column: &mut Column) -> Result<(), String> {
    children(json, |name, json| {
        column.entry(|key, value| {
            super::text::read(name, key)?;
            append(json, value)
        })
    })?;
    Ok(column.list()?)
}

fn kind(first: u8) -> &'static str {
    match first {
        b'"' => "a string",
        b'{' => "an object",
        b'[' => "an array",
        b't' | b'f' => "a boolean",
        _ => "a number",
    }
}

fn with_article(ty: &Type) -> String {
    if *ty == Type::Int { format!("an {ty}") } else { format!("a {ty}") }
}

/// A type error that quotes the start of the value.
fn mismatch(text: &[u8], what: &str) -> String {
    let text = String::from_utf8_lossy(text);
    let head: String = text.chars().take(40).collect();
    format!("{head}{} is not {what}", if head.len() < text.len() { "..." } else { "" })
}

fn string(text: &[u8], escaped: bool, column: &mut Column) -> Result<(), String> {
    let inner = &text[1..text.len() - 1];
    if escaped {
        column.bytes_with(|to| unescape(inner, to))?;
    } else {
        column.bytes(inner)?;
    }
    Ok(())
}

/// The unescaped content of a JSON string.
#[inline]
fn unquote(text: &[u8], escaped: bool) -> Result<Cow<'_, str>, String> {
    let inner = &text[1..text.len() - 1];
    let content = if escaped {
        let mut bytes = Vec::with_capacity(inner.len());
        unescape(inner, &mut bytes)?;
        String::from_utf8(bytes).ok().map(Cow::Owned)
    } else {
        std::str::from_utf8(inner).ok().map(Cow::Borrowed)
    };
    content.ok_or_else(|| "not UTF-8".to_owned())
}

/// Appends a string's unescaped content. Escapes must be well-formed; an unpaired surrogate is an
/// error.
pub fn unescape(inner: &[u8], to: &mut Vec<u8>) -> Result<(), &'static str> {
    let mut rest = inner;
    while let Some(at) = rest.iter().position(|b| *b == b'\\') {
        to.extend_from_slice(&rest[..at]);
        let c = rest[at + 1];
        rest = &rest[at + 2..];
        to.push(match c {
            b'b' => 8,
            b'f' => 12,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'u' => {
                const HALF: &str = "an unpaired surrogate in a string";
                let mut unit = hex(rest);
                rest = &rest[4..];
                if (0xd800..0xdc00).contains(&unit) {
                    if !rest.starts_with(b"\\u") {
                        return Err(HALF);
                    }
                    let second = hex(&rest[2..]);
                    if !(0xdc00..0xe000).contains(&second) {
                        return Err(HALF);
                    }
                    rest = &rest[6..];
                    unit = 0x10000 + ((unit - 0xd800) << 10 | (second - 0xdc00));
                }
                let letter = char::from_u32(unit).ok_or(HALF)?;
                to.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
                continue;
            }
            c => c,
        });
    }
    to.extend_from_slice(rest);
    Ok(())
}

fn hex(digits: &[u8]) -> u32 {
    digits[..4].iter().fold(0, |x, d| x << 4 | char::from(*d).to_digit(16).unwrap_or(0))
}

/// Parses a whole number in any JSON notation. Returns `None` if it is fractional or overflows.
pub fn int(text: &[u8]) -> Option<i64> {
    let (negative, digits) = text.strip_prefix(b"-").map_or((false, text), |d| (true, d));
    let mut x: u64 = 0;
    if digits.len() <= 18 {
        for d in digits {
            if !d.is_ascii_digit() {
                return slow_int(negative, digits);
            }
            x = x * 10 + u64::from(d - b'0');
        }
        return Some(if negative { -(x as i64) } else { x as i64 });
    }
    slow_int(negative, digits)
}

/// Handles fractions and exponents exactly, without converting to a double.
fn slow_int(negative: bool, text: &[u8]) -> Option<i64> {
    let (mantissa, exponent) = match text.iter().position(|b| matches!(b, b'e' | b'E')) {
        Some(e) => (&text[..e], &text[e + 1..]),
        None => (text, &b"0"[..]),
    };
    let point = mantissa.iter().position(|b| *b == b'.').unwrap_or(mantissa.len());
    let digits = || mantissa.iter().filter(|b| **b != b'.');
    let mut counting = digits().enumerate().filter(|(_, d)| **d != b'0').map(|(i, _)| i);
    let Some(first) = counting.next() else { return Some(0) };
    let last = counting.last().unwrap_or(first);
    // The mantissa is not zero, so an exponent that overflows gives no 64-bit integer.
    let exponent = i64::from(std::str::from_utf8(exponent).ok()?.parse::<i32>().ok()?);
    // The value is digits[first..=last] with the last one worth 10^scale.
    let scale = exponent + point as i64 - (last as i64 + 1);
    if scale < 0 || last - first > 19 {
        return None;
    }
    let x = digits()
        .skip(first)
        .take(last - first + 1)
        .fold(0i128, |x, d| x * 10 + i128::from(d - b'0'));
    let x = x.checked_mul(10i128.checked_pow(u32::try_from(scale).ok()?)?)?;
    i64::try_from(if negative { -x } else { x }).ok()
}

/// Parses the nearest double. Returns `None` on overflow.
pub fn float(text: &[u8]) -> Option<f64> {
    let (negative, digits) = text.strip_prefix(b"-").map_or((false, text), |d| (true, d));
    // Up to 15 digits are exact in a double and so is a power of ten up to 22: one division rounds
    // once.
    if digits.len() <= 16 {
        let mut x: u64 = 0;
        let mut point = digits.len();
        for (i, d) in digits.iter().enumerate() {
            match d {
                b'0'..=b'9' => x = x * 10 + u64::from(d - b'0'),
                b'.' => point = i + 1,
                _ => return slow_float(text),
            }
        }
        if digits.len() < 16 || point < digits.len() {
            let f = x as f64 / POWERS[digits.len() - point];
            return Some(if negative { -f } else { f });
        }
    }
    slow_float(text)
}

fn slow_float(text: &[u8]) -> Option<f64> {
    let f: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    f.is_finite().then_some(f)
}
