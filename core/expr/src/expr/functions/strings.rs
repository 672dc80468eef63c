//! Basic string functions: case conversion, length, concatenation and LIKE.

use super::{Args, BoundCall, Function, VARIADIC, row};
use crate::chunk::kernel as arrow_error;
use crate::expr::eval::{Kernel, StringArg, Value, int_column, strict};
use crate::limits::{charge_work, check_size};
use crate::types::Type;
use arrow_array::builder::{ArrayBuilder, ListBuilder, StringBuilder};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BooleanArray, Datum, StringArray};
use arrow_buffer::NullBuffer;
use arrow_schema::ArrowError;
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row("lower", &["lcase"], (1, 1), "lower(text): converts to lowercase", |a| {
        recase(a, |b| b.to_ascii_lowercase(), |s| s.to_lowercase())
    }),
    row("upper", &["ucase"], (1, 1), "upper(text): converts to uppercase", |a| {
        recase(a, |b| b.to_ascii_uppercase(), |s| s.to_uppercase())
    }),
    row(
        "length",
        &["len", "char_length", "character_length"],
        (1, 1),
        "length(value): the number of characters, bytes, list elements or map entries",
        length,
    ),
    row("||", &[], (2, VARIADIC), "a || b: concatenates; null if any operand is null", |a| {
        join(a, true)
    }),
    row("concat", &[], (1, VARIADIC), "concat(a, b, ...): concatenates, ignoring nulls", |a| {
        join(a, false)
    }),
    row("contains", &[], (2, 2), "contains(text, part): whether part occurs in text", |a| {
        predicate(a, arrow_string::like::contains)
    }),
    row(
        "starts_with",
        &["prefix"],
        (2, 2),
        "starts_with(text, part): whether part is a prefix",
        |a| predicate(a, arrow_string::like::starts_with),
    ),
    row("ends_with", &["suffix"], (2, 2), "ends_with(text, part): whether part is a suffix", |a| {
        predicate(a, arrow_string::like::ends_with)
    }),
    row(
        "like",
        &[],
        (2, 2),
        "text LIKE pattern: % matches any string, _ matches one character, and \\ escapes the next",
        |a| predicate(a, arrow_string::like::like),
    ),
    row("ilike", &[], (2, 2), "text ILIKE pattern: case-insensitive LIKE", |a| {
        predicate(a, arrow_string::like::ilike)
    }),
];

/// Coerces the first `n` arguments to string.
pub(super) fn coerce_strings(args: &mut Args<'_>, n: usize) -> Result<()> {
    (0..n.min(args.len())).try_for_each(|i| args.coerce(i, &Type::String))
}
/// A strict kernel that writes one string per row. `f` returns false for a null result. A loop in
/// `f` may stop once its string exceeds `result_bytes_max`, since the kernel then fails.
pub(super) fn write_text(
    f: impl Fn(&[Value], usize, &mut String) -> bool + Send + Sync + 'static,
) -> Kernel {
    write_text_with::<()>(move |(), args, row, out| f(args, row, out))
}
/// Like [`write_text`], with state that persists across the rows of a chunk.
pub(super) fn write_text_with<S: Default>(
    f: impl Fn(&mut S, &[Value], usize, &mut String) -> bool + Send + Sync + 'static,
) -> Kernel {
    strict(Type::String, move |args, rows, nulls| {
        let mut state = S::default();
        let mut out = StringBuilder::with_capacity(rows, rows * 16);
        let mut text = String::new();
        for row in 0..rows {
            text.clear();
            if nulls.as_ref().is_none_or(|n| n.is_valid(row)) && f(&mut state, args, row, &mut text)
            {
                check_size("a string function", out.values_slice().len() + text.len())?;
                out.append_value(&text);
            } else {
                out.append_null();
            }
        }
        Ok(Arc::new(out.finish()))
    })
}

/// Counts the work of a kernel that searches its second argument for each character of its first.
pub(super) fn quadratic(kernel: Kernel) -> Kernel {
    Arc::new(move |args, rows| {
        if let [text, letters, ..] = args {
            let len = |arg, row| StringArg::of(arg).get(row).map_or(0, str::len);
            charge_work(|| (0..rows).map(|row| len(text, row) * len(letters, row)).sum())?;
        }
        kernel(args, rows)
    })
}

/// A function that returns a list of strings. `f` appends a row's strings, or gives None for null.
pub(super) fn write_strings<S: Default>(
    f: impl Fn(&mut S, &[Value], usize, &mut StringBuilder) -> Option<()> + Send + Sync + 'static,
) -> BoundCall {
    let ty = Type::List(Box::new(Type::String));
    BoundCall::Kernel(
        ty.clone(),
        strict(ty, move |args, rows, nulls| {
            let (mut state, mut out) = (S::default(), ListBuilder::new(StringBuilder::new()));
            for row in 0..rows {
                let valid = nulls.as_ref().is_none_or(|n| n.is_valid(row))
                    && f(&mut state, args, row, out.values()).is_some();
                out.append(valid);
                check_size(
                    "a string function",
                    out.values().values_slice().len() + out.values().len() * 4,
                )?;
            }
            Ok(Arc::new(out.finish()))
        }),
    )
}

fn predicate(
    args: &mut Args<'_>,
    f: fn(&dyn Datum, &dyn Datum) -> Result<BooleanArray, ArrowError>,
) -> Result<BoundCall> {
    coerce_strings(args, 2)?;
    Ok(BoundCall::Kernel(
        Type::Bool,
        Arc::new(move |args, _| Ok(Arc::new(f(&args[0], &args[1]).map_err(arrow_error)?))),
    ))
}

/// An all-ASCII column is converted in one pass, since its offsets do not change.
fn recase(
    args: &mut Args<'_>,
    ascii: fn(&[u8]) -> Vec<u8>,
    other: fn(&str) -> String,
) -> Result<BoundCall> {
    coerce_strings(args, 1)?;
    Ok(BoundCall::Kernel(
        Type::String,
        Arc::new(move |args, _| {
            let a = args[0].array().as_string::<i32>();
            if a.value_data().is_ascii() {
                let changed = StringArray::try_new(
                    a.offsets().clone(),
                    ascii(a.value_data()).into(),
                    a.nulls().cloned(),
                );
                return Ok(Arc::new(changed.map_err(arrow_error)?));
            }
            Ok(Arc::new(a.iter().map(|s| s.map(other)).collect::<StringArray>()))
        }),
    ))
}

pub(super) fn length(args: &mut Args<'_>) -> Result<BoundCall> {
    if !matches!(args.ty(0), Some(Type::Bytes | Type::List(_) | Type::Map(..))) {
        coerce_strings(args, 1)?;
    }
    Ok(BoundCall::Kernel(
        Type::Int,
        Arc::new(|args, rows| {
            let a = args[0].array();
            let lengths: Vec<i64> = match (
                a.as_string_opt::<i32>(),
                a.as_binary_opt::<i32>(),
                a.as_list_opt::<i32>(),
            ) {
                (Some(s), ..) if s.value_data().is_ascii() => {
                    s.offsets().lengths().map(|n| n as i64).collect()
                }
                (Some(s), ..) => (0..rows).map(|i| s.value(i).chars().count() as i64).collect(),
                (_, Some(b), _) => b.offsets().lengths().map(|n| n as i64).collect(),
                (.., Some(l)) => l.offsets().lengths().map(|n| n as i64).collect(),
                _ => a.as_map().offsets().lengths().map(|n| n as i64).collect(),
            };
            Ok(int_column(lengths, a.nulls().cloned(), &Type::Int))
        }),
    ))
}

fn join(args: &mut Args<'_>, propagate_null: bool) -> Result<BoundCall> {
    for i in 0..args.len() {
        args.cast(i, &Type::String)?;
    }
    Ok(BoundCall::Kernel(
        Type::String,
        Arc::new(move |args, rows| {
            let parts: Vec<StringArg<'_>> = args.iter().map(StringArg::of).collect();
            let nulls: Option<NullBuffer> = if propagate_null {
                if args.iter().any(|a| a.is_scalar() && a.array().is_null(0)) {
                    return Ok(arrow_array::new_null_array(&Type::String.arrow(), rows));
                }
                crate::expr::eval::nulls(args)
            } else {
                None
            };
            let bytes = args
                .iter()
                .map(|a| {
                    let offsets = a.array().as_string::<i32>().value_offsets();
                    (offsets[offsets.len() - 1] - offsets[0]) as usize
                        * if a.is_scalar() { rows } else { 1 }
                })
                .sum();
            check_size("concatenation", bytes)?;
            let mut data: Vec<u8> = Vec::with_capacity(bytes);
            let mut lengths = Vec::with_capacity(rows);
            for row in 0..rows {
                let start = data.len();
                if nulls.as_ref().is_none_or(|n| n.is_valid(row)) {
                    for part in &parts {
                        data.extend_from_slice(part.get(row).unwrap_or_default().as_bytes());
                    }
                }
                lengths.push(data.len() - start);
            }
            string_column(data, lengths, nulls)
        }),
    ))
}
/// Builds a string column from concatenated values and their lengths.
fn string_column(
    data: Vec<u8>,
    lengths: Vec<usize>,
    nulls: Option<NullBuffer>,
) -> Result<ArrayRef> {
    let offsets = arrow_buffer::OffsetBuffer::<i32>::from_lengths(lengths);
    Ok(Arc::new(StringArray::try_new(offsets, data.into(), nulls).map_err(arrow_error)?))
}
