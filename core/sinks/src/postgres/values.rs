//! Writes values as JSON, in the input syntax of the PostgreSQL types that receive them.

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, TimestampMillisecondType};
use arrow_array::{Array, ArrayRef};
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::io::Write;
use wellhead_expr::calendar::{self, DAY_MS};
use wellhead_expr::decimal;
use wellhead_expr::logical::{SqlType, time};
use wellhead_expr::postgres::timestamp;
use wellhead_expr::types::{integers, nested};
use wellhead_formats::format::{write_json, write_json_text};

/// What Debezium sends for a large (TOAST) value that an update did not change.
const UNAVAILABLE: &str = "__debezium_unavailable_value";

/// What the encoding depends on. A domain has the syntax of its base type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Syntax {
    Integer,
    Number,
    Json,
    Bytea,
    Time,
    Interval,
    Array(Box<Syntax>),
    Composite(BTreeMap<String, Syntax>),
    Text,
}

pub fn write(ty: &SqlType, syntax: &Syntax, column: &ArrayRef, row: usize, out: &mut Vec<u8>) {
    let float = || column.as_primitive::<Float64Type>().value(row);
    let millis = || column.as_primitive::<TimestampMillisecondType>().value(row);
    let text = || column.as_string::<i32>().value(row);
    let plain = |out: &mut Vec<u8>| write_json(&ty.physical(), column, row, out);

    match (ty, syntax) {
        _ if column.is_null(row) => out.extend_from_slice(b"null"),
        (SqlType::Float | SqlType::Real, _) if !float().is_finite() => {
            write_json_text(&float().to_string(), out);
        }
        // This has no exponent, and no fraction if the number is whole.
        (SqlType::Float | SqlType::Real, Syntax::Integer) => {
            write_json_text(&float().to_string(), out);
        }
        (SqlType::Decimal { scale: scale @ 1.., .. }, Syntax::Integer) => {
            plain(out);
            let fraction = out.len() - usize::from(*scale);
            if out[fraction..].iter().all(|digit| *digit == b'0') {
                out.truncate(fraction - 1);
            }
        }

        (SqlType::Timestamp | SqlType::Date, Syntax::Integer | Syntax::Number) => plain(out),
        (SqlType::Timestamp | SqlType::Date, Syntax::Time) => {
            write_json_text(&(time::format(millis().rem_euclid(DAY_MS) * 1000) + "Z"), out);
        }
        (SqlType::Timestamp | SqlType::Date, _) => write_timestamp(millis(), out),
        (SqlType::PgTimestamp | SqlType::PgTimestampTz, _) => {
            let micros = integers::values(column)[row];
            match (syntax, timestamp::stored_text(micros, *ty == SqlType::PgTimestampTz)) {
                (Syntax::Integer | Syntax::Number, _) => {
                    decimal::write_bytes(micros.div_euclid(1000).into(), 0, out);
                }
                (Syntax::Time, _) => {
                    write_json_text(&(time::format(micros.rem_euclid(timestamp::DAY)) + "Z"), out);
                }
                (_, Some(text)) => write_json_text(&text, out),
                (_, None) => write_timestamp(micros.div_euclid(1000), out),
            }
        }
        (SqlType::FractionalDuration, Syntax::Interval) => {
            write_json_text(&format!("{:.3} ms", float()), out);
        }
        (SqlType::Duration, Syntax::Interval) => {
            out.push(b'"');
            plain(out);
            out.extend_from_slice(b" ms\"");
        }

        (SqlType::String, Syntax::Json) if serde_json::from_str::<IgnoredAny>(text()).is_ok() => {
            out.extend_from_slice(text().as_bytes());
        }
        (SqlType::String, Syntax::Bytea) if text().contains('\0') => {
            write_hex(text().as_bytes(), out);
        }
        (SqlType::Bytes, _) => write_hex(column.as_binary::<i32>().value(row), out),
        (SqlType::List(of), Syntax::Array(element)) => {
            // A list of lists is an array with several dimensions.
            let element = if matches!(**of, SqlType::List(_)) { syntax } else { element };
            let list = column.as_list::<i32>();
            out.push(b'[');
            for (n, index) in nested::range(list.value_offsets(), row).enumerate() {
                out.extend((n > 0).then_some(b','));
                write(of, element, list.values(), index, out);
            }
            out.push(b']');
        }

        (SqlType::Struct(members), Syntax::Composite(attributes)) => {
            for (n, (name, ty)) in members.iter().enumerate() {
                out.push(if n == 0 { b'{' } else { b',' });
                write_json_text(name, out);
                out.push(b':');
                let syntax = attributes.get(name).unwrap_or(&Syntax::Text);
                write(ty, syntax, column.as_struct().column(n), row, out);
            }
            out.push(b'}');
        }
        _ => plain(out),
    }
}

fn write_timestamp(ms: i64, out: &mut Vec<u8>) {
    let (year, month, day) = calendar::date_of(ms.div_euclid(DAY_MS));
    out.push(b'"');
    if (1..=9999).contains(&year) {
        calendar::write(ms, out);
    } else if calendar::is_infinite(ms) {
        out.extend_from_slice(if ms > 0 { b"infinity" } else { b"-infinity" });
    } else {
        let (year, era) = if year > 0 { (year, "AD") } else { (1 - year, "BC") };
        let time = time::format(ms.rem_euclid(DAY_MS) * 1000);
        write!(out, "{year:04}-{month:02}-{day:02} {time}+00 {era}").expect("memory cannot fail");
    }
    out.push(b'"');
}

fn write_hex(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(br#""\\x"#);
    let start = out.len();
    out.resize(start + 2 * bytes.len(), 0);
    data_encoding::HEXLOWER.encode_mut(bytes, &mut out[start..]);
    out.push(b'"');
}

/// Replaces U+0000, which PostgreSQL cannot store, by U+FFFD. Returns whether there was any.
pub fn replace_nul(mut json: &mut [u8]) -> bool {
    let mut found = false;
    while let Some(at) = json.iter().position(|byte| *byte == b'\\') {
        if json[at..].starts_with(br"\u0000") {
            json[at + 2..at + 6].copy_from_slice(b"fffd");
            found = true;
        }
        json = json.get_mut(at + 2..).unwrap_or_default();
    }
    found
}

/// Whether a value is Debezium's placeholder, in its form for the type.
pub fn is_unavailable(ty: &SqlType, column: &ArrayRef, row: usize) -> bool {
    let only = |ty, offsets, values| {
        let range = nested::range(offsets, row);
        range.len() == 1 && is_unavailable(ty, values, range.start)
    };
    match ty {
        _ if column.is_null(row) => false,
        SqlType::String | SqlType::Json | SqlType::PgJson => {
            column.as_string::<i32>().value(row).trim_matches('"') == UNAVAILABLE
        }
        SqlType::Bytes => column.as_binary::<i32>().value(row) == UNAVAILABLE.as_bytes(),
        SqlType::List(of) if of.is_integer() => {
            let numbers = column.as_list::<i32>().value(row);
            let bytes = UNAVAILABLE.bytes().map(|byte| Some(i64::from(byte)));
            bytes.eq(numbers.as_primitive::<arrow_array::types::Int64Type>())
        }
        SqlType::List(of) => {
            let list = column.as_list::<i32>();
            only(of, list.value_offsets(), list.values())
        }
        SqlType::Map(key, _) => only(key, column.as_map().value_offsets(), column.as_map().keys()),
        _ => false,
    }
}
