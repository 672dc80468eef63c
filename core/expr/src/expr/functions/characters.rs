//! Character-level string functions and `concat_ws`, as in PostgreSQL, DuckDB and DataFusion.

use super::strings::{coerce_strings, quadratic, write_text};
use super::{BoundCall, Function, VARIADIC, row};
use crate::expr::eval::{BytesArg, NumberArg, StringArg, check_rows, int_column, strict};
use crate::types::Type;
use arrow_array::Array;

pub(super) const TABLE: &[Function] = &[
    row(
        "concat_ws",
        &[],
        (2, VARIADIC),
        "concat_ws(separator, a, b, ...): concatenates with a separator, ignoring nulls",
        |a| {
            a.coerce(0, &Type::String)?;
            for i in 1..a.len() {
                a.cast(i, &Type::String)?;
            }
            let kernel = move |args: &[crate::expr::Value], rows: usize| {
                let separators = vec![args[0].clone(); args.len() - 2];
                check_rows("concat_ws", &[&args[1..], &separators].concat(), rows)?;
                let parts: Vec<StringArg<'_>> = args.iter().map(StringArg::of).collect();
                let one = |i: usize| {
                    let between = parts[0].get(i)?;
                    Some(
                        parts[1..]
                            .iter()
                            .filter_map(|p| p.get(i))
                            .collect::<Vec<_>>()
                            .join(between),
                    )
                };
                Ok(std::sync::Arc::new((0..rows).map(one).collect::<arrow_array::StringArray>())
                    as arrow_array::ArrayRef)
            };
            Ok(BoundCall::Kernel(Type::String, std::sync::Arc::new(kernel)))
        },
    ),
    row(
        "ascii",
        &[],
        (1, 1),
        "ascii(text): the code point of the first character; 0 for an empty string",
        |a| {
            coerce_strings(a, 1)?;
            Ok(count(|b| {
                std::str::from_utf8(b)
                    .ok()
                    .and_then(|s| s.chars().next())
                    .map_or(0, |c| i64::from(u32::from(c)))
            }))
        },
    ),
    row(
        "chr",
        &[],
        (1, 1),
        "chr(n): the character with code point n; null if there is none",
        |a| {
            a.coerce(0, &Type::Int)?;
            Ok(BoundCall::Kernel(
                Type::String,
                write_text(|args, row, out| {
                    let n =
                        u32::try_from(NumberArg::ints(&args[0]).get(row)).ok().filter(|n| *n > 0);
                    n.and_then(char::from_u32).map(|c| out.push(c)).is_some()
                }),
            ))
        },
    ),
    row(
        "translate",
        &[],
        (3, 3),
        "translate(text, from, to): maps each character of from to the one at the same \
         position in to, or removes it if to is shorter",
        |a| {
            coerce_strings(a, 3)?;
            Ok(BoundCall::Kernel(
                Type::String,
                quadratic(write_text(|args, row, out| {
                    let (from, to) =
                        (StringArg::of(&args[1]).at(row), StringArg::of(&args[2]).at(row));
                    for c in StringArg::of(&args[0]).at(row).chars() {
                        match from.chars().position(|f| f == c) {
                            None => out.push(c),
                            Some(i) => out.extend(to.chars().nth(i)),
                        }
                    }
                    true
                })),
            ))
        },
    ),
    row(
        "splice",
        &[],
        (3, 4),
        "splice(text, other, start[, count]): replaces count characters with other; also \
         written OVERLAY(text PLACING other FROM start FOR count)",
        |a| {
            coerce_strings(a, 2)?;
            (2..a.len()).try_for_each(|i| a.coerce(i, &Type::Int))?;
            Ok(BoundCall::Kernel(
                Type::String,
                write_text(|args, row, out| {
                    let (s, other) =
                        (StringArg::of(&args[0]).at(row), StringArg::of(&args[1]).at(row));
                    let start = NumberArg::ints(&args[2]).get(row);
                    // The default count is the length of the replacement.
                    let count = args.get(3).map_or_else(
                        || other.chars().count() as i64,
                        |n| NumberArg::ints(n).get(row),
                    );
                    let before = start.saturating_sub(1).max(0) as usize;
                    let behind = start.saturating_sub(1).saturating_add(count).max(0) as usize;
                    out.extend(s.chars().take(before));
                    out.push_str(other);
                    out.extend(s.chars().skip(behind));
                    true
                }),
            ))
        },
    ),
    row("initcap", &[], (1, 1), "initcap(text): capitalizes each word", |a| {
        coerce_strings(a, 1)?;
        Ok(BoundCall::Kernel(
            Type::String,
            write_text(|args, row, out| {
                let mut within = false;
                for c in StringArg::of(&args[0]).at(row).chars() {
                    if within {
                        out.extend(c.to_lowercase());
                    } else {
                        out.extend(c.to_uppercase());
                    }
                    within = c.is_alphanumeric();
                }
                true
            }),
        ))
    }),
    row("octet_length", &[], (1, 1), "octet_length(text or bytes): the length in bytes", |a| {
        if a.ty(0) != Some(&Type::Bytes) {
            coerce_strings(a, 1)?;
        }
        Ok(count(|b| b.len() as i64))
    }),
    row("bit_length", &[], (1, 1), "bit_length(text or bytes): the length in bits", |a| {
        if a.ty(0) != Some(&Type::Bytes) {
            coerce_strings(a, 1)?;
        }
        Ok(count(|b| b.len() as i64 * 8))
    }),
];

fn count(f: fn(&[u8]) -> i64) -> BoundCall {
    BoundCall::Kernel(
        Type::Int,
        strict(Type::Int, move |args, rows, _| {
            let b = BytesArg::of(&args[0]);
            Ok(int_column(
                (0..rows).map(|i| b.get(i).map_or(0, f)).collect(),
                args[0].array().nulls().cloned(),
                &Type::Int,
            ))
        }),
    )
}
