//! Timestamp functions. A timestamp is epoch milliseconds in UTC. A duration, including `INTERVAL
//! '10' SECOND`, is an int of milliseconds.

use super::{Args, BoundCall, Function, row};
use crate::calendar::days_in;
use crate::expr::datetime::{DAY_MS, date_of, days_of, unit_millis};
use crate::expr::eval::{NumberArg, Value, int_column, strict};
use crate::types::Type;
use arrow_array::ArrayRef;
use arrow_array::types::Float64Type;
use arrow_buffer::{BooleanBuffer, NullBuffer};
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "date_part",
        &["datepart"],
        (2, 2),
        "date_part(part, time): a part such as 'year' or 'dow' (0 is Sunday) as an int; also \
         written EXTRACT(part FROM time)",
        |a| {
            let unit = a.constant_word(0, "a date part", &PARTS)?;
            let f = part(&unit);
            bind_unit_function(a, Type::Int, f)
        },
    ),
    row(
        "time_bucket",
        &["date_bin"],
        (2, 2),
        "time_bucket(duration, time): the start of the epoch-aligned bucket that contains time",
        |a| {
            match a.constant_text(0) {
                Some(text) => {
                    let ms = crate::expr::parse_duration(text).map_err(|e| a.error(e.message()))?;
                    a.list[0] = super::super::typed::constant(&crate::expr::Scalar::Int(ms));
                }
                None => a.coerce(0, &Type::Int)?,
            }
            a.coerce(1, &Type::Timestamp)?;
            Ok(BoundCall::Kernel(
                Type::Timestamp,
                strict(Type::Timestamp, |args: &[Value], rows, nulls| {
                    let (length, time) = (NumberArg::ints(&args[0]), NumberArg::ints(&args[1]));
                    let floor = |i: usize| {
                        let (n, t) = (length.get(i), time.get(i));
                        if n <= 0 { None } else { t.div_euclid(n).checked_mul(n) }
                    };
                    Ok(times((0..rows).map(floor).collect(), nulls))
                }),
            ))
        },
    ),
    row(
        "to_timestamp_millis",
        &[],
        (1, 1),
        "to_timestamp_millis(text or milliseconds): converts to a timestamp; text is ISO 8601",
        |a| {
            a.cast(0, &Type::Timestamp)?;
            Ok(BoundCall::Done(a.list.swap_remove(0)))
        },
    ),
    row(
        "to_timestamp_seconds",
        &["from_unixtime"],
        (1, 1),
        "to_timestamp_seconds(text or seconds): converts to a timestamp; seconds may be fractional",
        |a| {
            if matches!(a.ty(0), None | Some(Type::String | Type::Timestamp)) {
                a.cast(0, &Type::Timestamp)?;
                return Ok(BoundCall::Done(a.list.swap_remove(0)));
            }
            a.coerce_number(0)?;
            a.coerce(0, &Type::Float)?;
            let ms = |x: f64| (x * 1000.0).round();
            let read = move |x: f64| if ms(x).abs() < 9e18 { Some(ms(x) as i64) } else { None };
            Ok(BoundCall::Kernel(
                Type::Timestamp,
                strict(Type::Timestamp, move |args, rows, nulls| {
                    let x = NumberArg::of::<Float64Type>(&args[0]);
                    Ok(times((0..rows).map(|i| read(x.get(i))).collect(), nulls))
                }),
            ))
        },
    ),
    row(
        "make_timestamp",
        &[],
        (6, 6),
        "make_timestamp(year, month, day, hour, minute, seconds): builds a timestamp; null if \
         a part is out of range",
        |a| {
            (0..5).try_for_each(|i| a.coerce(i, &Type::Int))?;
            a.coerce_number(5)?;
            a.coerce(5, &Type::Float)?;
            Ok(BoundCall::Kernel(
                Type::Timestamp,
                strict(Type::Timestamp, |args, rows, nulls| {
                    let at = |i: usize, row: usize| NumberArg::ints(&args[i]).get(row);
                    let one = |r: usize| {
                        let ms = (NumberArg::of::<Float64Type>(&args[5]).get(r) * 1000.0).round();
                        let (h, m) = (at(3, r), at(4, r));
                        let there = (0..24).contains(&h)
                            && (0..60).contains(&m)
                            && (0.0..60_000.0).contains(&ms);
                        if there {
                            Some(
                                midnight(at(0, r), at(1, r), at(2, r))?
                                    + (h * 60 + m) * 60_000
                                    + ms as i64,
                            )
                        } else {
                            None
                        }
                    };
                    Ok(times((0..rows).map(one).collect(), nulls))
                }),
            ))
        },
    ),
    row(
        "make_date",
        &[],
        (3, 3),
        "make_date(year, month, day): midnight of a date; null if the date does not exist",
        |a| {
            (0..3).try_for_each(|i| a.coerce(i, &Type::Int))?;
            Ok(BoundCall::Kernel(
                Type::Timestamp,
                strict(Type::Timestamp, |args, rows, nulls| {
                    let at = |i: usize, row: usize| NumberArg::ints(&args[i]).get(row);
                    Ok(times(
                        (0..rows).map(|r| midnight(at(0, r), at(1, r), at(2, r))).collect(),
                        nulls,
                    ))
                }),
            ))
        },
    ),
    row(
        "add_months",
        &[],
        (2, 2),
        "add_months(time, n): adds n months, clamping to the end of the month; also written \
         time + INTERVAL '1 month'",
        |a| {
            a.coerce(0, &Type::Timestamp)?;
            a.coerce(1, &Type::Int)?;
            Ok(BoundCall::Kernel(
                Type::Timestamp,
                strict(Type::Timestamp, |args, rows, nulls| {
                    let (t, n) = (NumberArg::ints(&args[0]), NumberArg::ints(&args[1]));
                    let one = |i: usize| add_months(t.get(i), n.get(i));
                    Ok(times((0..rows).map(one).collect(), nulls))
                }),
            ))
        },
    ),
    row("epoch_ms", &["unix_millis"], (1, 1), "epoch_ms(time): milliseconds since 1970", |a| {
        a.coerce(0, &Type::Timestamp)?;
        a.cast(0, &Type::Int)?;
        Ok(BoundCall::Done(a.list.swap_remove(0)))
    }),
];

pub(super) fn add_months(t: i64, n: i64) -> Option<i64> {
    let (year, month, day) = date_of(t.div_euclid(DAY_MS));
    let months =
        (year * 12 + month - 1).checked_add(n).filter(|m| (-3_000_000..3_000_000).contains(m))?;
    let (year, month) = (months.div_euclid(12), months.rem_euclid(12) + 1);
    Some(days_of(year, month, day.min(days_in(year, month))) * DAY_MS + t.rem_euclid(DAY_MS))
}
pub(super) fn midnight(year: i64, month: i64, day: i64) -> Option<i64> {
    let valid = (-250_000..250_000).contains(&year)
        && (1..=12).contains(&month)
        && (1..=days_in(year, month)).contains(&day);
    valid.then(|| days_of(year, month, day) * DAY_MS)
}
fn times(values: Vec<Option<i64>>, nulls: Option<NullBuffer>) -> ArrayRef {
    let good = BooleanBuffer::collect_bool(values.len(), |i| values[i].is_some());
    let nulls = NullBuffer::union(nulls.as_ref(), Some(&good.into()));
    int_column(values.into_iter().map(Option::unwrap_or_default).collect(), nulls, &Type::Timestamp)
}

/// Binds a function of a unit and a timestamp. `f` already incorporates the constant unit.
pub(super) fn bind_unit_function(
    args: &mut Args<'_>,
    result: Type,
    f: Box<dyn Fn(i64) -> i64 + Send + Sync>,
) -> Result<BoundCall> {
    args.coerce(1, &Type::Timestamp)?;
    args.list.remove(0);
    Ok(timestamp_kernel(result, f))
}
/// A kernel that maps its only argument, a timestamp.
pub(super) fn timestamp_kernel(
    result: Type,
    f: Box<dyn Fn(i64) -> i64 + Send + Sync>,
) -> BoundCall {
    let ty = result.clone();
    BoundCall::Kernel(
        result,
        strict(ty.clone(), move |args, _, nulls| {
            Ok(int_column(
                NumberArg::ints(&args[0]).values.iter().map(|t| f(*t)).collect(),
                nulls,
                &ty,
            ))
        }),
    )
}

pub(super) const TRUNC: [&str; 10] = [
    "microsecond",
    "millisecond",
    "second",
    "minute",
    "hour",
    "day",
    "week",
    "month",
    "quarter",
    "year",
];
pub(super) const PARTS: [&str; 17] = [
    "year",
    "isoyear",
    "microsecond",
    "quarter",
    "month",
    "week",
    "day",
    "dow",
    "isodow",
    "doy",
    "hour",
    "minute",
    "second",
    "millisecond",
    "epoch",
    "dayofweek",
    "dayofyear",
];

pub(super) fn truncation(unit: &str) -> Box<dyn Fn(i64) -> i64 + Send + Sync> {
    let of_date = |f: fn(i64, i64) -> (i64, i64)| -> Box<dyn Fn(i64) -> i64 + Send + Sync> {
        Box::new(move |t| {
            let (year, month, _) = date_of(t.div_euclid(DAY_MS));
            let (year, month) = f(year, month);
            days_of(year, month, 1).saturating_mul(DAY_MS)
        })
    };
    match unit {
        // The epoch was a Thursday, three days after the start of its week.
        "week" => Box::new(|t| {
            let day = t.div_euclid(DAY_MS);
            (day - (day + 3).rem_euclid(7)).saturating_mul(DAY_MS)
        }),
        "month" => of_date(|y, m| (y, m)),
        "quarter" => of_date(|y, m| (y, (m - 1) / 3 * 3 + 1)),
        "year" => of_date(|y, _| (y, 1)),
        other => {
            let n = unit_millis(other).unwrap_or(1);
            Box::new(move |t| t.div_euclid(n).saturating_mul(n))
        }
    }
}

pub(super) fn part(unit: &str) -> Box<dyn Fn(i64) -> i64 + Send + Sync> {
    fn date(f: fn(i64, i64, i64) -> i64) -> Box<dyn Fn(i64) -> i64 + Send + Sync> {
        Box::new(move |t| {
            let (year, month, day) = date_of(t.div_euclid(DAY_MS));
            f(year, month, day)
        })
    }
    fn clock(unit: i64, of: i64) -> Box<dyn Fn(i64) -> i64 + Send + Sync> {
        Box::new(move |t| t.rem_euclid(of) / unit)
    }
    match unit {
        "year" => date(|y, _, _| y),
        "quarter" => date(|_, m, _| (m - 1) / 3 + 1),
        "month" => date(|_, m, _| m),
        "day" => date(|_, _, d| d),
        "doy" | "dayofyear" => date(|y, m, d| days_of(y, m, d) - days_of(y, 1, 1) + 1),
        "week" => date(iso_week),
        "dow" | "dayofweek" => Box::new(|t| (t.div_euclid(DAY_MS) + 4).rem_euclid(7)),
        "isodow" => Box::new(|t| (t.div_euclid(DAY_MS) + 3).rem_euclid(7) + 1),
        "hour" => clock(3_600_000, DAY_MS),
        "minute" => clock(60_000, 3_600_000),
        "second" => clock(1000, 60_000),
        // As in DuckDB, this counts from the start of the minute.
        "millisecond" => clock(1, 60_000),
        "microsecond" => Box::new(|t| t.rem_euclid(60_000) * 1000),
        "isoyear" => date(|y, m, d| date_of(thursday(days_of(y, m, d))).0),
        _ => Box::new(|t| t.div_euclid(1000)),
    }
}
/// The Thursday in the week of `day`.
fn thursday(day: i64) -> i64 {
    day - (day + 3).rem_euclid(7) + 3
}
/// The ISO 8601 week number. Week 1 contains the year's first Thursday.
fn iso_week(y: i64, m: i64, d: i64) -> i64 {
    let thursday = thursday(days_of(y, m, d));
    let (year, _, _) = date_of(thursday);
    (thursday - days_of(year, 1, 1)) / 7 + 1
}
