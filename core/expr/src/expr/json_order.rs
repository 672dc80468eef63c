//! The order of JSON values, as text keys whose byte order is the value order.
//!
//! Kinds order as in PostgreSQL's jsonb: string < number < boolean < array < object. Numbers
//! compare exactly, however they are written. Arrays compare by element, and objects by their
//! fields sorted by name. A top-level JSON null is SQL's NULL. The state of `min` and `max` stores
//! these keys, so their layout must not change.

use super::json;
use crate::decode;
use crate::types::Type;
use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, StringArray};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

/// Larger exponents compare as this one.
const EXPONENT_MAX: i64 = 499_999;

/// The type that an aggregate reads json as. None: it takes any value as it is.
pub fn argument_type(aggregate: &str) -> Option<Type> {
    const NUMERIC: [&str; 11] = [
        "sum",
        "avg",
        "mean",
        "median",
        "stddev",
        "var",
        "covar",
        "corr",
        "regr_",
        "percentile",
        "quantile",
    ];
    match aggregate.trim_start_matches("approx_") {
        "min" | "max" => Some(Type::Json),
        "bool_and" | "bool_or" => Some(Type::Bool),
        name => NUMERIC.iter().any(|prefix| name.starts_with(prefix)).then_some(Type::Float),
    }
}

/// The sort keys of a json column. Equal values have equal keys.
pub fn keys(column: &ArrayRef) -> ArrayRef {
    encode(column, false)
}

/// Each value prefixed with its sort key, so that `min` and `max` of strings pick the right one.
pub fn with_keys(column: &ArrayRef) -> ArrayRef {
    encode(column, true)
}

/// The inverse of [`with_keys`].
pub fn without_keys(column: &ArrayRef) -> ArrayRef {
    let values = column.as_string::<i32>().iter().map(|keyed| keyed?.rsplit('\0').next());
    Arc::new(values.collect::<StringArray>())
}

fn encode(column: &ArrayRef, with_value: bool) -> ArrayRef {
    let (mut out, mut key) = (StringBuilder::new(), String::new());
    for value in column.as_string::<i32>() {
        let Some(value) = value.map(str::trim_ascii).filter(|v| *v != "null") else {
            out.append_null();
            continue;
        };
        key.clear();
        write_key(value, &mut key);
        if with_value {
            // JSON text never contains a NUL.
            key.extend(["\0", value]);
        }
        out.append_value(&key);
    }
    Arc::new(out.finish())
}

/// No key is a prefix of another, so keys can be concatenated.
pub(crate) fn write_key(value: &str, key: &mut String) {
    match value.as_bytes().first() {
        None | Some(b'n') => key.push('a'),
        Some(b'"') => write_string(&json::text(value).unwrap_or(value.into()), key),
        Some(b'f') => key.push('f'),
        Some(b't') => key.push('g'),
        Some(open @ (b'[' | b'{')) => {
            key.push(if *open == b'[' { 'h' } else { 'i' });
            let mut members = BTreeMap::new();
            let walked = decode::json::children(value.as_bytes(), |name, child| {
                let child = String::from_utf8_lossy(child);
                if *open == b'[' {
                    write_key(&child, key);
                } else {
                    members.insert(name.to_owned(), child);
                }
                Ok(())
            });
            for (name, child) in members {
                write_string(&name, key);
                write_key(&child, key);
            }
            // The scanner bounds the depth. Deeper values compare as text.
            if walked.is_err() {
                write_string(value, key);
            }
            key.push('!');
        }
        Some(_) => write_number(value, key),
    }
}

pub(crate) fn write_string(text: &str, key: &mut String) {
    key.push('b');
    for (i, part) in text.split('\0').enumerate() {
        key.extend([if i == 0 { "" } else { "\0\x01" }, part]);
    }
    key.push_str("\0\0");
}

/// The sign, the exponent of the first significant digit, then the significant digits. The last two
/// are complemented for a negative number.
fn write_number(text: &str, key: &mut String) {
    let negative = text.starts_with('-');
    let text = text.trim_start_matches('-');
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let digits = mantissa.trim_end_matches(['0', '.']).bytes().filter(u8::is_ascii_digit);
    let Some(zeros) = digits.clone().position(|d| d != b'0') else { return key.push('d') };
    let point = mantissa.find('.').unwrap_or(mantissa.len());
    let exponent = (exponent.parse::<f64>().unwrap_or(0.0) as i64)
        .saturating_add(point as i64 - zeros as i64)
        .clamp(-EXPONENT_MAX, EXPONENT_MAX);
    let (tag, exponent, end) = if negative { ('c', -exponent, '~') } else { ('e', exponent, '!') };
    let _ = write!(key, "{tag}{:06}", EXPONENT_MAX + exponent);
    key.extend(digits.skip(zeros).map(|d| char::from(if negative { b'9' - d + b'0' } else { d })));
    key.push(end);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(value: &str) -> String {
        let mut key = String::new();
        write_key(value, &mut key);
        key
    }

    #[test]
    fn keys_order_as_values() {
        let ascending = r#""" "10" "9" "a" "a\u0000" "a!" -1e400 -10 -9.5 -9 -0.01 0 1e-9 0.5 9 10
            9007199254740992 9007199254740993 false true [] [null] [9] [9,1] [10] {} {"a":9}
            {"a":10} {"b":1}"#;
        for pair in ascending.split_whitespace().collect::<Vec<_>>().windows(2) {
            assert!(key(pair[0]) < key(pair[1]), "{pair:?}");
        }
        for (a, b) in [
            ("100", "1.00E+2"),
            ("-0.0", "0"),
            (r#"{"a":1,"b":"A"}"#, r#"{ "b": "\u0041", "a": 1.0 }"#),
        ] {
            assert_eq!(key(a), key(b));
        }
    }

    proptest::proptest! {
        #[test]
        fn numbers_order_as_floats(a: f64, b: f64) {
            let order = key(&format!("{a}")).cmp(&key(&format!("{b:e}")));
            assert_eq!(Some(order), a.partial_cmp(&b));
        }
    }
}
