//! Converts a well-formed JSON value to a column's type.

use super::scan::Scanner;
use super::{Column, base64_text, nested};
use crate::calendar;
use crate::types::Type;

pub use nested::{append, children};

/// The powers of ten that scale a mantissa of up to 15 digits.
pub const POWERS: [f64; 16] =
    [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15];

/// Checks that `bytes` is exactly one JSON value.
pub fn check(bytes: &[u8]) -> Result<(), String> {
    let mut scan = Scanner::new(bytes);
    scan.skip_whitespace();
    scan.value(0).and_then(|_| scan.end()).map_err(|f| f.to_string())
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
        Type::Timestamp if first == b'"' => {
            let ms = unquote(text, escaped).and_then(|t| {
                calendar::parse(&t).ok_or_else(|| mismatch(text, "an ISO 8601 timestamp"))
            })?;
            column.int(ms);
        }
        Type::Float if number => {
            column.float(float(text).ok_or_else(|| mismatch(text, "within a double's range"))?);
        }
        Type::Decimal { .. } if number => column.decimal_text(text)?,
        // Producers often write decimals as strings to preserve their digits.
        Type::Decimal { .. } if first == b'"' => {
            column.decimal_text(unquote(text, escaped)?.as_bytes())?;
        }
        Type::Bool if matches!(first, b't' | b'f') => column.bool(first == b't'),
        Type::Bytes if first == b'"' => base64_text(unquote(text, escaped)?.as_bytes(), column)?,
        Type::List(_) if first == b'[' => nested::list(text, column)?,
        Type::Struct(_) if first == b'{' => nested::structure(text, column)?,
        Type::Map(..) if first == b'{' => nested::map(text, column)?,
        ty => return Err(format!("{} where {} was declared", kind(first), with_article(ty))),
    }
    Ok(())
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
fn unquote(text: &[u8], escaped: bool) -> Result<String, String> {
    let inner = &text[1..text.len() - 1];
    let mut bytes = Vec::with_capacity(inner.len());
    if escaped {
        unescape(inner, &mut bytes)?;
    } else {
        bytes.extend_from_slice(inner);
    }
    String::from_utf8(bytes).map_err(|_| "not UTF-8".to_owned())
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
