//! Date parts, and arithmetic in named units.

use super::time::{add_months, part, timestamp_kernel};
use super::{Args, BoundCall, Function, row};
use crate::expr::datetime::{DAY_MS, date_of, unit_millis, unit_months};
use crate::expr::eval::{NumberArg, Value, int_column, per_row, strict};
use crate::types::Type;
use arrow_array::{Int64Array, TimestampMillisecondArray};
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row("year", &[], (1, 1), "year(time): the year", |a| bind_part(a, "year")),
    row("quarter", &[], (1, 1), "quarter(time): 1 to 4", |a| bind_part(a, "quarter")),
    row("month", &[], (1, 1), "month(time): 1 to 12", |a| bind_part(a, "month")),
    row("week", &["weekofyear"], (1, 1), "week(time): the ISO 8601 week number", |a| {
        bind_part(a, "week")
    }),
    row("day", &["dayofmonth"], (1, 1), "day(time): the day of the month", |a| bind_part(a, "day")),
    row("dayofweek", &["weekday"], (1, 1), "dayofweek(time): 0 (Sunday) to 6", |a| {
        bind_part(a, "dow")
    }),
    row("dayofyear", &[], (1, 1), "dayofyear(time): 1 to 366", |a| bind_part(a, "doy")),
    row("hour", &[], (1, 1), "hour(time): 0 to 23", |a| bind_part(a, "hour")),
    row("minute", &[], (1, 1), "minute(time): 0 to 59", |a| bind_part(a, "minute")),
    row("second", &[], (1, 1), "second(time): the second, 0 to 59", |a| bind_part(a, "second")),
    row(
        "date_diff",
        &["datediff"],
        (3, 3),
        "date_diff(unit, from, to): the number of unit boundaries between two timestamps",
        |a| {
            let unit = a.constant_word(0, "a unit of time", &UNITS)?;
            a.coerce(1, &Type::Timestamp)?;
            a.coerce(2, &Type::Timestamp)?;
            a.list.remove(0);
            let number = unit_index(&unit);
            Ok(BoundCall::Kernel(
                Type::Int,
                strict(Type::Int, move |args, rows, nulls| {
                    let (from, to) = (NumberArg::ints(&args[0]), NumberArg::ints(&args[1]));
                    Ok(int_column(
                        (0..rows)
                            .map(|i| number(to.get(i)).saturating_sub(number(from.get(i))))
                            .collect(),
                        nulls,
                        &Type::Int,
                    ))
                }),
            ))
        },
    ),
    row(
        "timestampadd",
        &["dateadd"],
        (3, 3),
        "timestampadd(unit, n, time): adds n units; months are added like add_months",
        add,
    ),
    row(
        "timestampdiff",
        &[],
        (3, 3),
        "timestampdiff(unit, from, to): the number of whole units between two timestamps",
        whole_units,
    ),
];

pub(super) const UNITS: [&str; 9] =
    ["millisecond", "second", "minute", "hour", "day", "week", "month", "quarter", "year"];

fn bind_part(a: &mut Args<'_>, unit: &str) -> Result<BoundCall> {
    a.coerce(0, &Type::Timestamp)?;
    Ok(timestamp_kernel(Type::Int, part(unit)))
}

/// Maps a timestamp to the index of its day, month or other unit, from an arbitrary origin.
fn unit_index(unit: &str) -> Box<dyn Fn(i64) -> i64 + Send + Sync> {
    let months = |of: i64| -> Box<dyn Fn(i64) -> i64 + Send + Sync> {
        Box::new(move |t| {
            let (year, month, _) = date_of(t.div_euclid(DAY_MS));
            (year * 12 + month - 1).div_euclid(of)
        })
    };
    match unit {
        "year" => months(12),
        "quarter" => months(3),
        "month" => months(1),
        // Weeks begin on a Monday, and the epoch was a Thursday.
        "week" => Box::new(|t| (t.div_euclid(DAY_MS) + 3).div_euclid(7)),
        other => {
            let length = unit_millis(other).unwrap_or(1);
            Box::new(move |t| t.div_euclid(length))
        }
    }
}

/// The unit in the first argument: its months if it is a calendar unit, otherwise its milliseconds.
fn unit_length(args: &Args<'_>) -> Result<(Option<i64>, i64)> {
    let unit = args.constant_word(0, "a unit of time", &UNITS)?;
    Ok((unit_months(&unit), unit_millis(&unit).unwrap_or(1)))
}

fn add(args: &mut Args<'_>) -> Result<BoundCall> {
    let (months, ms) = unit_length(args)?;
    args.coerce(1, &Type::Int)?;
    args.coerce(2, &Type::Timestamp)?;
    let one = move |args: &[Value], row| {
        let [n, time] = [1, 2].map(|i| NumberArg::ints(&args[i]).get(row));
        match months {
            Some(months) => add_months(time, n.checked_mul(months)?),
            None => time.checked_add(n.checked_mul(ms)?),
        }
    };
    Ok(BoundCall::Kernel(Type::Timestamp, per_row::<TimestampMillisecondArray, _>(one)))
}

fn whole_units(args: &mut Args<'_>) -> Result<BoundCall> {
    let (months, ms) = unit_length(args)?;
    (1..3).try_for_each(|i| args.coerce(i, &Type::Timestamp))?;
    let month_of = unit_index("month");
    let one = move |args: &[Value], row| {
        let [from, to] = [1, 2].map(|i| NumberArg::ints(&args[i]).get(row));
        let Some(months) = months else { return Some(to.checked_sub(from)? / ms) };
        let (early, late) = (from.min(to), from.max(to));
        let begun = month_of(late) - month_of(early);
        let whole = (begun - i64::from(add_months(early, begun)? > late)) / months;
        Some(if to < from { -whole } else { whole })
    };
    Ok(BoundCall::Kernel(Type::Int, per_row::<Int64Array, _>(one)))
}
