//! The functions that SQL's typing generates. Plans store their names, which start with an
//! underscore, so that no user-defined function has one. An interval is [`Interval::pack`]'s
//! decimal.

use super::strings::write_text;
use super::time::add_months;
use super::{Args, BoundCall, Function, TRY, VARIADIC, bytes, decimal_arith, row, row_set};
use crate::decimal::DIGITS_MAX;
use crate::expr::eval::{NumberArg, StringArg, Value, decimal_column, per_row};
use crate::logical::{Interval, time};
use crate::types::Type;
use arrow_array::types::{Decimal128Type, Float64Type};
use arrow_array::{Int64Array, TimestampMillisecondArray};
use sha2::Digest;
use std::sync::Arc;
use wellhead_base::Result;

const PACKED: Type = Type::Decimal { precision: DIGITS_MAX, scale: 0 };

pub(super) const TABLE: &[Function] = &[
    row(TRY, &[], (1, 1), "_try(a): a, whose failures are not counted", identity),
    row("_to_date", &[], (1, 1), "_to_date(a): a, which JSON output has as text", identity),
    row("_multiply", &[], (3, 3), "_multiply(a, b, scale): rounded", decimal_arith::at_scale),
    row("_divide", &[], (3, 3), "_divide(a, b, scale): truncated", decimal_arith::at_scale),
    row("_quotient", &[], (3, 3), "_quotient(a, b, scale): rounded", decimal_arith::at_scale),
    row("_saturate", &[], (2, 2), "_saturate(a, scale): a clamping cast", decimal_arith::saturate),
    row("_rows_in", &[], (3, VARIADIC), "_rows_in(width, fields): a row IN rows", row_set::bind),
    row("_single_row", &[], (1, 1), "_single_row(count): fails above 1", |a| {
        ints(a, &[Type::Int], |args, row| Some(int(&args[0], row)).filter(|count| *count <= 1))
    }),
    row("_sha256", &[], (1, 1), "_sha256(a): in hexadecimal", |a| {
        bytes::text_or_bytes(a, 0)?;
        Ok(bytes::encode(|b, out| bytes::write_hex(&sha2::Sha256::digest(b), out)))
    }),
    row("_sha512", &[], (1, 1), "_sha512(a): in hexadecimal", |a| {
        bytes::text_or_bytes(a, 0)?;
        Ok(bytes::encode(|b, out| bytes::write_hex(&sha2::Sha512::digest(b), out)))
    }),
    row("_time_micros", &[], (1, 1), "_time_micros(text): microseconds since midnight", |a| {
        ints(a, &[Type::String], |args, row| time::parse(text(args, row)))
    }),
    row("_time_text", &[], (1, 1), "_time_text(micros): wraps around at midnight", |a| {
        strings(a, &[Type::Int], |args, row| {
            Some(time::format(int(&args[0], row).rem_euclid(time::DAY_MICROS)))
        })
    }),
    row("_duration", &[], (1, 1), "_duration(text): the length of an interval", |a| {
        ints(a, &[Type::String], |args, row| Interval::parse(text(args, row)).ok()?.length_ms())
    }),
    row("_interval", &[], (1, 1), "_interval(text): parses", |a| {
        intervals(a, &[Type::String], |args, row| Interval::parse(text(args, row)).ok())
    }),
    row("_interval_text", &[], (1, 1), "_interval_text(interval): formats", |a| {
        strings(a, &[PACKED], |args, row| Some(interval(&args[0], row)?.to_string()))
    }),
    row("_interval_part", &[], (2, 2), "_interval_part(unit, interval): a field", |a| {
        ints(a, &[Type::String, PACKED], |args, row| interval(&args[1], row)?.part(text(args, row)))
    }),
    row("_scale_interval", &[], (2, 2), "_scale_interval(interval, factor): the product", |a| {
        intervals(a, &[PACKED, Type::Float], |args, row| {
            interval(&args[0], row)?.scale(NumberArg::of::<Float64Type>(&args[1]).get(row))
        })
    }),
    row("_age", &[], (2, 2), "_age(to, from): the difference with months", |a| {
        intervals(a, &[Type::Timestamp, Type::Timestamp], |args, row| {
            Interval::age(int(&args[0], row), int(&args[1], row))
        })
    }),
    row("_add_interval", &[], (2, 2), "_add_interval(time, interval): months first", |a| {
        coerce(a, &[Type::Timestamp, PACKED])?;
        let one = |args: &[Value], row| {
            let Interval { months, ms } = interval(&args[1], row)?;
            add_months(int(&args[0], row), months.into())?.checked_add(ms)
        };
        Ok(BoundCall::Kernel(Type::Timestamp, per_row::<TimestampMillisecondArray, _>(one)))
    }),
];

/// Computes a row whose arguments are not null.
type PerRow<T> = fn(&[Value], usize) -> Option<T>;

fn identity(args: &mut Args<'_>) -> Result<BoundCall> {
    Ok(BoundCall::Kernel(args.unify(&[0])?, Arc::new(|args, _| Ok(args[0].array().clone()))))
}

fn coerce(args: &mut Args<'_>, types: &[Type]) -> Result<()> {
    types.iter().enumerate().try_for_each(|(i, ty)| args.coerce(i, ty))
}

fn ints(args: &mut Args<'_>, types: &[Type], f: PerRow<i64>) -> Result<BoundCall> {
    coerce(args, types)?;
    Ok(BoundCall::Kernel(Type::Int, per_row::<Int64Array, _>(f)))
}

fn strings(args: &mut Args<'_>, types: &[Type], f: PerRow<String>) -> Result<BoundCall> {
    coerce(args, types)?;
    let write = move |args: &[Value], row, out: &mut String| {
        f(args, row).map(|text| out.push_str(&text)).is_some()
    };
    Ok(BoundCall::Kernel(Type::String, write_text(write)))
}

fn intervals(args: &mut Args<'_>, types: &[Type], f: PerRow<Interval>) -> Result<BoundCall> {
    coerce(args, types)?;
    let kernel = move |args: &[Value], rows| {
        let one = |row| args.iter().all(|a| a.is_valid(row)).then(|| f(args, row))?;
        Ok(decimal_column((0..rows).map(|row| Some(one(row)?.pack())).collect(), None, &PACKED))
    };
    Ok(BoundCall::Kernel(PACKED, Arc::new(kernel)))
}

fn text(args: &[Value], row: usize) -> &str {
    StringArg::of(&args[0]).at(row)
}

fn int(value: &Value, row: usize) -> i64 {
    NumberArg::ints(value).get(row)
}

fn interval(value: &Value, row: usize) -> Option<Interval> {
    Interval::unpack(NumberArg::of::<Decimal128Type>(value).get(row))
}
