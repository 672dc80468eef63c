//! Date part functions, `date_diff` and `strftime`.

use super::strings::write_text;
use super::time::{part, timestamp_kernel};
use super::{Args, BoundCall, Function, row};
use crate::expr::datetime::{DAY_MS, date_of, unit_millis};
use crate::expr::eval::{NumberArg, StringArg, int_column, strict};
use crate::types::Type;
use std::fmt::Write;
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
        "strftime",
        &[],
        (2, 2),
        "strftime(time, pattern): formats a timestamp with a pattern such as '%Y-%m-%d %H:%M'",
        |a| {
            // DuckDB accepts both argument orders.
            if a.constant_text(0).is_some() && a.constant_text(1).is_none() {
                a.list.swap(0, 1);
            }
            a.coerce(0, &Type::Timestamp)?;
            a.coerce(1, &Type::String)?;
            if let Some(pattern) = a.constant_text(1)
                && !write_strftime(0, pattern, &mut String::new())
            {
                return Err(a.error(format!(
                    "'{pattern}' has an unknown format specifier: use {SPECIFIERS}"
                )));
            }
            Ok(BoundCall::Kernel(
                Type::String,
                write_text(|args, row, out| {
                    write_strftime(
                        NumberArg::ints(&args[0]).get(row),
                        StringArg::of(&args[1]).at(row),
                        out,
                    )
                }),
            ))
        },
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

pub(super) const SPECIFIERS: &str =
    "%Y %y %m %d %H %I %M %S %p %f %g %j %a %A %b %B %u %w %V %G %%";
const DAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

/// Appends a formatted timestamp. Returns false for an unknown specifier.
fn write_strftime(t: i64, pattern: &str, out: &mut String) -> bool {
    let of = |unit: &str| part(unit)(t);
    let mut rest = pattern.chars();
    while let Some(c) = rest.next() {
        if c != '%' {
            out.push(c);
            continue;
        }
        let mut letter = rest.next();
        let bare = letter == Some('-');
        if bare {
            letter = rest.next();
        }
        let (number, width) = match letter {
            Some('Y') => (of("year"), 4),
            Some('G') => (of("isoyear"), 4),
            Some('y') => (of("year").rem_euclid(100), 2),
            Some('m') => (of("month"), 2),
            Some('d') => (of("day"), 2),
            Some('H') => (of("hour"), 2),
            Some('I') => ((of("hour") + 11) % 12 + 1, 2),
            Some('M') => (of("minute"), 2),
            Some('S') => (of("second"), 2),
            Some('f') => (t.rem_euclid(1000) * 1000, 6),
            Some('g') => (t.rem_euclid(1000), 3),
            Some('j') => (of("doy"), 3),
            Some('V') => (of("week"), 2),
            Some('u') => (of("isodow"), 1),
            Some('w') => (of("dow"), 1),
            Some(letter) => {
                let (day, month) = (DAYS[of("dow") as usize], MONTHS[of("month") as usize - 1]);
                out.push_str(match letter {
                    'a' => &day[..3],
                    'A' => day,
                    'b' => &month[..3],
                    'B' => month,
                    'p' => ["AM", "PM"][usize::from(of("hour") >= 12)],
                    '%' => "%",
                    _ => return false,
                });
                continue;
            }
            None => return false,
        };
        let _ = write!(out, "{number:0width$}", width = if bare { 1 } else { width });
    }
    true
}
