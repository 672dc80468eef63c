//! Functions that take a time zone or a pattern. A constant zone or pattern is validated when the
//! query is compiled. An invalid one in a column gives null.

use super::strings::write_text;
use super::time::{self, truncation};
use super::time_pattern::Pattern;
use super::{Args, BoundCall, Function, row};
use crate::expr::eval::{NumberArg, StringArg, Value, per_row};
use crate::expr::zone::Zone;
use crate::expr::{Expr, Scalar};
use crate::types::Type;
use arrow_array::TimestampMillisecondArray;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "date_trunc",
        &["trunc_time"],
        (2, 3),
        "date_trunc(unit, time[, zone]): truncates to the start of a unit; weeks start on \
         Monday; also written FLOOR(time TO unit)",
        truncate,
    ),
    row(
        "to_timestamp",
        &["timestamp"],
        (1, 2),
        "to_timestamp(text or milliseconds[, pattern]): converts to a timestamp; without a \
         pattern, text is ISO 8601",
        |a| {
            if a.len() == 2 {
                return parse(a);
            }
            a.cast(0, &Type::Timestamp)?;
            Ok(BoundCall::Done(a.list.swap_remove(0)))
        },
    ),
    row(
        "to_timestamp_ltz",
        &[],
        (2, 2),
        "to_timestamp_ltz(n, precision): converts seconds (precision 0) or milliseconds (3)",
        |a| {
            let name = match a.source[1] {
                Expr::Lit(Scalar::Int(0)) => "to_timestamp_seconds",
                Expr::Lit(Scalar::Int(3)) => "to_timestamp_millis",
                _ => return Err(a.error("the precision must be 0 or 3")),
            };
            a.list.truncate(1);
            (super::find(name)?.bind)(a)
        },
    ),
    row(
        "parse_timestamp",
        &["strptime"],
        (2, 3),
        "parse_timestamp(text, pattern[, zone]): parses by a strftime or Java pattern; an offset \
         in text overrides zone",
        parse,
    ),
    row(
        "format_timestamp",
        &["date_format"],
        (2, 3),
        "format_timestamp(time, pattern[, zone]): formats by a strftime or Java pattern",
        |a| format(a, Pattern::detect),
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
            format(a, Pattern::strftime)
        },
    ),
    row(
        "from_utc_timestamp",
        &[],
        (2, 2),
        "from_utc_timestamp(time, zone): the local time in zone, for functions such as hour()",
        |a| shift(a, 2, 1),
    ),
    row(
        "to_utc_timestamp",
        &[],
        (2, 2),
        "to_utc_timestamp(local_time, zone): the inverse of from_utc_timestamp",
        |a| shift(a, 1, 2),
    ),
    row(
        "convert_tz",
        &[],
        (3, 3),
        "convert_tz(local_time, from, to): converts a local time between two zones",
        |a| shift(a, 1, 2),
    ),
];

/// An optional zone argument, which defaults to UTC.
fn zone(args: &mut Args<'_>, i: usize) -> Result<impl Fn(&[Value], usize) -> Option<Zone> + use<>> {
    let mut constant = Some(Zone::UTC);
    if i < args.len() {
        args.coerce(i, &Type::String)?;
        let parse = |name| {
            let hint = "use an IANA name such as 'Europe/Berlin' or an offset such as '+02:00'";
            Zone::parse(name)
                .ok_or_else(|| args.error(format!("'{name}' is not a time zone: {hint}")))
        };
        constant = args.constant_text(i).map(parse).transpose()?;
    }
    Ok(move |args: &[Value], row| constant.or_else(|| Zone::parse(StringArg::of(&args[i]).at(row))))
}

type Compile = fn(&str) -> Result<Pattern, String>;

/// The pattern in a function's second argument.
struct PatternArg {
    constant: Option<Pattern>,
    compile: Compile,
}

impl PatternArg {
    fn new(args: &mut Args<'_>, compile: Compile) -> Result<PatternArg> {
        args.coerce(1, &Type::String)?;
        let checked = |text| compile(text).map_err(|why| args.error(format!("'{text}' {why}")));
        Ok(PatternArg { constant: args.constant_text(1).map(checked).transpose()?, compile })
    }
    fn with<T>(
        &self,
        args: &[Value],
        row: usize,
        f: impl FnOnce(&Pattern) -> Option<T>,
    ) -> Option<T> {
        match &self.constant {
            Some(pattern) => f(pattern),
            None => f(&(self.compile)(StringArg::of(&args[1]).at(row)).ok()?),
        }
    }
}

fn timestamps(f: impl Fn(&[Value], usize) -> Option<i64> + Send + Sync + 'static) -> BoundCall {
    BoundCall::Kernel(Type::Timestamp, per_row::<TimestampMillisecondArray, _>(f))
}

fn format(args: &mut Args<'_>, compile: Compile) -> Result<BoundCall> {
    args.coerce(0, &Type::Timestamp)?;
    let (pattern, zone) = (PatternArg::new(args, compile)?, zone(args, 2)?);
    let write = move |args: &[Value], row, out: &mut String| {
        let time = NumberArg::ints(&args[0]).get(row);
        pattern.with(args, row, |p| p.format(time, zone(args, row)?, out)).is_some()
    };
    Ok(BoundCall::Kernel(Type::String, write_text(write)))
}

fn parse(args: &mut Args<'_>) -> Result<BoundCall> {
    args.coerce(0, &Type::String)?;
    let pattern = PatternArg::new(args, |text| Pattern::detect(text)?.for_parsing())?;
    let zone = zone(args, 2)?;
    Ok(timestamps(move |args, row| {
        pattern.with(args, row, |p| p.parse(StringArg::of(&args[0]).at(row), zone(args, row)?))
    }))
}

/// `from` and `to` are the positions of the zone arguments.
fn shift(args: &mut Args<'_>, from: usize, to: usize) -> Result<BoundCall> {
    args.coerce(0, &Type::Timestamp)?;
    let (from, to) = (zone(args, from)?, zone(args, to)?);
    Ok(timestamps(move |args, row| {
        to(args, row)?.to_local(from(args, row)?.to_instant(NumberArg::ints(&args[0]).get(row))?)
    }))
}

fn truncate(args: &mut Args<'_>) -> Result<BoundCall> {
    let unit = args.constant_word(0, "a unit of time", &time::TRUNC)?;
    let floor = truncation(&unit);
    if args.len() == 2 {
        return time::bind_unit_function(args, Type::Timestamp, floor);
    }
    args.coerce(1, &Type::Timestamp)?;
    let zone = zone(args, 2)?;
    // Short units keep the offset, so that an hour that is repeated in autumn stays two hours.
    let keeps_offset = unit.ends_with("second") || unit == "minute" || unit == "hour";
    Ok(timestamps(move |args, row| {
        let (zone, time) = (zone(args, row)?, NumberArg::ints(&args[1]).get(row));
        let local = zone.to_local(time)?;
        if keeps_offset {
            floor(local).checked_sub(local - time)
        } else {
            zone.to_instant(floor(local))
        }
    }))
}
