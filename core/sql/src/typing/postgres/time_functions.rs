//! The functions of dates, times and intervals.

use super::super::{self as engine, Typed, dates, literal, physical};
use super::functions::Definition;
use super::functions::Parameter::{
    Any, Date, Float, Instant, Int, Interval, Local, LocalOrDate, Text,
};
use super::time::{self, interval, micros, of_micros, of_packed, packed};
use super::types::{Modifier, Target, WHOLE_NUMERIC};
use super::{evaluate, kernel, list_of, type_name};
use crate::Postgres;
use SqlType::{PgTimestamp, PgTimestampTz};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Decimal;
use wellhead_expr::expr::{Expr, Scalar, call, lit};
use wellhead_expr::logical::SqlType;
use wellhead_expr::postgres::time_template;
use wellhead_expr::postgres::timestamp::{self, HOUR, MINUTE};
use wellhead_expr::postgres::zone::Zone;

pub(super) const DEFINITIONS: &[Definition] = &[
    (&["now", "current_timestamp", "transaction_timestamp", "statement_timestamp"], &[], |_, _| {
        Ok(dates::now())
    }),
    (&["current_timestamp"], &[Int], |pg, a| rounded_now(pg, PgTimestampTz, &a[0])),
    (&["localtimestamp"], &[Int], |pg, a| rounded_now(pg, PgTimestamp, &a[0])),
    (&["current_date"], &[], |pg, _| pg.convert(dates::now(), &SqlType::Date)),
    (&["localtimestamp"], &[], |pg, _| pg.convert(dates::now(), &PgTimestamp)),
    (&["localtime"], &[], |pg, _| pg.convert(dates::now(), &SqlType::Time)),
    (&["date"], &[Any], |pg, mut a| pg.convert(a.remove(0), &SqlType::Date)),
    (&["extract"], &[Text, Any], |pg, a| extract(pg, a)),
    (&["date_part"], &[Text, Any], |pg, a| pg.convert(extract(pg, a)?, &SqlType::Float)),
    (&["date_trunc"], &[Text, Local], |_, a| truncate(a, lit(""), &PgTimestamp)),
    (&["date_trunc"], &[Text, Instant], truncate_instant),
    (&["date_trunc"], &[Text, Instant, Text], |_, mut a| {
        let zone = checked_zone(a.remove(2))?;
        truncate(a, zone, &PgTimestampTz)
    }),
    (&["date_trunc"], &[Text, Interval], |_, mut a| {
        Ok(of_packed(call("_pg_interval_trunc", [lit(unit(&a[0])?), packed(a.remove(1))])))
    }),
    (&["date_bin"], &[Interval, Local, LocalOrDate], |_, a| bin(a, &PgTimestamp)),
    (&["date_bin"], &[Interval, Instant, Instant], |_, a| bin(a, &PgTimestampTz)),
    (&["timezone"], &[Text, Local], |_, mut a| {
        let zone = checked_zone(a.remove(0))?;
        Ok(of_micros(call("_pg_to_instant", [micros(a.remove(0)), zone]), &PgTimestampTz))
    }),
    (&["timezone"], &[Text, Instant], |_, mut a| {
        let zone = checked_zone(a.remove(0))?;
        Ok(of_micros(call("_pg_to_local", [micros(a.remove(0)), zone]), &PgTimestamp))
    }),
    (&["age"], &[Any], |pg, mut a| {
        pg.call("age", vec![pg.call("current_date", Vec::new())?, a.remove(0)])
    }),
    (&["age"], &[LocalOrDate, LocalOrDate], age),
    (&["age"], &[Instant, Instant], age),
    (&["_generate_series"], &[Local, LocalOrDate, Interval], |_, a| Ok(series(a, "", PgTimestamp))),
    (&["_generate_series"], &[Date, Local, Interval], |_, a| Ok(series(a, "", PgTimestamp))),
    (&["_generate_series"], &[Instant, Instant, Interval], |pg, a| {
        Ok(series(a, pg.zone(), PgTimestampTz))
    }),
    (&["make_date"], &[Int, Int, Int], |_, a| Ok(of_micros(midnight(&a), &SqlType::Date))),
    (&["make_time"], &[Int, Int, Float], |_, a| Ok(Typed::of_micros(clock(&a)))),
    (&["make_timestamp"], &[Int, Int, Int, Int, Int, Float], |_, a| Ok(make_timestamp(&a))),
    (&["make_timestamptz"], &[Int, Int, Int, Int, Int, Float], |pg, a| {
        pg.convert(make_timestamp(&a), &PgTimestampTz)
    }),
    (&["make_timestamptz"], &[Int, Int, Int, Int, Int, Float, Text], |pg, mut a| {
        let zone = a.remove(6);
        // Unlike AT TIME ZONE, it reads a bare offset as east of Greenwich.
        if zone.text().is_none_or(|name| name.starts_with(['+', '-'])) {
            let why = "the zone of make_timestamptz must be a constant name, such as 'Europe/Oslo'";
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        pg.call("timezone", vec![zone, make_timestamp(&a)])
    }),
    (&["isfinite"], &[Instant], |_, a| is_finite(a)),
    (&["isfinite"], &[Interval], |_, a| is_finite(a)),
    (&["make_interval"], &[Int, Int, Int, Int, Int, Int, Float], |_, a| {
        let sum = |at: usize, unit: i64, rest| {
            call("+", [call("*", [a[at].expr.clone(), lit(unit)]), rest])
        };
        let seconds = call("_pg_seconds", [a[6].expr.clone()]);
        let (months, days) = (sum(0, 12, a[1].expr.clone()), sum(2, 7, a[3].expr.clone()));
        Ok(interval(months, days, sum(4, HOUR, sum(5, MINUTE, seconds))))
    }),
    (&["overlaps"], &[Any, Any, Any, Any], overlaps),
    (&["justify_hours"], &[Interval], |_, a| Ok(justify(a, true, false))),
    (&["justify_days"], &[Interval], |_, a| Ok(justify(a, false, true))),
    (&["justify_interval"], &[Interval], |_, a| Ok(justify(a, true, true))),
    (&["to_timestamp"], &[Float], |_, mut a| {
        Ok(of_micros(call("_pg_seconds", [a.remove(0).expr]), &PgTimestampTz))
    }),
    (&["to_timestamp"], &[Text, Text], |pg, a| parse(pg, a, &PgTimestampTz)),
    (&["to_date"], &[Text, Text], |pg, a| parse(pg, a, &SqlType::Date)),
    (&["to_char"], &[Local, Text], |pg, a| format(pg, a)),
    (&["to_char"], &[Instant, Text], |pg, a| format(pg, a)),
    (&["to_char"], &[Interval, Text], |_, mut a| {
        Ok(kernel("_pg_format_interval", [packed(a.remove(0)), a.remove(0).expr], SqlType::String))
    }),
];

fn unit(written: &Typed) -> Result<&'static str> {
    let text = written
        .text()
        .ok_or_else(|| Error::sql(SqlState::FeatureNotSupported, "the unit must be a constant"))?;
    timestamp::unit(text).ok_or_else(|| {
        Error::sql(SqlState::InvalidParameterValue, format!("there is no unit '{text}'"))
    })
}

/// A period includes its start, and ends at a time or after an interval. Of a period with one null
/// bound, only the other bound is known.
fn overlaps(pg: &Postgres, args: Vec<Typed>) -> Result<Typed> {
    let both = |name, a: &Typed, b: &Typed| pg.call(name, vec![a.clone(), b.clone()]);
    let period = |start: &Typed, end: &Typed| {
        let is_length = end.ty == SqlType::PgInterval;
        let end = if is_length { both("+", start, end)? } else { end.clone() };
        let is_reversed = both(">", start, &end)?;
        let is_whole = pg.call("is_not_null", vec![is_reversed])?;
        let last = pg.case(vec![(is_whole, both("greatest", start, &end)?)], None)?;
        Ok::<_, Error>((both("least", start, &end)?, last))
    };
    let (a_start, a_end) = period(&args[0], &args[1])?;
    let (b_start, b_end) = period(&args[2], &args[3])?;

    // A null end leaves the answer open, unless the start is inside the other period.
    let inside = |start: &Typed, end: &Typed, other_end: &Typed| {
        let is_open = pg.call("is_null", vec![end.clone()])?;
        let open = pg.case(vec![(is_open, literal(Scalar::Null))], Some(literal(false.into())))?;
        both("or", &both("<", start, other_end)?, &open)
    };
    let has_ends = both("=", &both("<=", &a_start, &a_end)?, &both("<=", &b_start, &b_end)?)?;
    let when = vec![
        (both(">", &a_start, &b_start)?, inside(&a_start, &a_end, &b_end)?),
        (both("<", &a_start, &b_start)?, inside(&b_start, &b_end, &a_end)?),
    ];
    pg.case(when, Some(has_ends))
}

/// No time is infinite.
fn is_finite(args: Vec<Typed>) -> Result<Typed> {
    engine::case(vec![(physical::call("is_not_null", args)?, literal(true.into()))], None)
}

fn checked_zone(zone: Typed) -> Result<Expr> {
    match zone.text().filter(|name| Zone::parse(name).is_none()) {
        Some(name) => Err(Error::sql(
            SqlState::InvalidParameterValue,
            format!("'{name}' is not a known time zone: use a name such as 'Europe/Oslo'"),
        )),
        None => Ok(zone.expr),
    }
}

/// Refuses a constant unit or template for which a kernel has no result.
fn probe(sample: Expr, why: impl FnOnce() -> String) -> Result<()> {
    match evaluate(&sample) {
        Some(None) => Err(Error::sql(SqlState::FeatureNotSupported, why())),
        _ => Ok(()),
    }
}

fn extract(pg: &Postgres, mut args: Vec<Typed>) -> Result<Typed> {
    let (unit, value) = (unit(&args[0])?, args.remove(1));
    let lacks = |ty: &SqlType| format!("a value of type {} has no field '{unit}'", type_name(ty));
    let is_of_clock = timestamp::unit_length(unit).is_some_and(|_| unit != "day");
    let is_missing = match value.ty {
        SqlType::Time => !is_of_clock && unit != "epoch",
        SqlType::Date | PgTimestamp => unit.starts_with("timezone"),
        _ => false,
    };
    if is_missing {
        return Err(Error::sql(SqlState::FeatureNotSupported, lacks(&value.ty)));
    }

    let whole = match &value.ty {
        SqlType::Time => {
            return extract(pg, vec![args.remove(0), pg.convert(value, &SqlType::PgInterval)?]);
        }
        SqlType::PgInterval => {
            let zero = interval(lit(0), lit(0), lit(0));
            probe(time::field(unit, zero), || lacks(&value.ty))?;
            time::field(unit, value)
        }
        ty if time::is_timestamp(ty) => {
            let zone = lit(pg.zone_of(ty));
            call("_pg_extract", [lit(unit), micros(value), zone])
        }
        other => return Err(Error::sql(SqlState::UndefinedFunction, lacks(other))),
    };

    let whole = Typed::new(whole.cast(WHOLE_NUMERIC.physical()), WHOLE_NUMERIC);
    let scale = match unit {
        "epoch" | "second" => 6,
        "millisecond" => 3,
        _ => return Ok(whole),
    };
    let step = Decimal::new(1, scale).expect("it has one digit");
    physical::call("*", vec![whole, literal(Scalar::Decimal(step))])
}

fn truncate(mut args: Vec<Typed>, zone: Expr, ty: &SqlType) -> Result<Typed> {
    let unit = unit(&args[0])?;
    let apply = |time, zone| call("_pg_date_trunc", [lit(unit), time, zone]);
    probe(apply(lit(0), lit("")), || format!("a time cannot be truncated to '{unit}'"))?;
    Ok(of_micros(apply(micros(args.remove(1)), zone), ty))
}

/// Event times keep their type, which is cheaper to group by.
fn truncate_instant(pg: &Postgres, args: Vec<Typed>) -> Result<Typed> {
    if pg.is_utc() && args[1].ty == SqlType::Timestamp {
        let unit = literal(unit(&args[0])?.into());
        if let Ok(truncated) = engine::call("date_trunc", vec![unit, args[1].clone()]) {
            return Ok(truncated);
        }
    }
    truncate(args, lit(pg.zone()), &PgTimestampTz)
}

fn bin(mut args: Vec<Typed>, ty: &SqlType) -> Result<Typed> {
    if time::constant_interval(&args[0]).is_some_and(|stride| stride.months != 0) {
        let why = "a bin cannot have months or years: use date_trunc";
        return Err(Error::sql(SqlState::FeatureNotSupported, why));
    }
    let (stride, time, origin) =
        (packed(args.remove(0)), micros(args.remove(0)), micros(args.remove(0)));
    Ok(of_micros(call("_pg_date_bin", [stride, time, origin]), ty))
}

fn age(pg: &Postgres, args: Vec<Typed>) -> Result<Typed> {
    Ok(of_packed(call("_pg_age", args.into_iter().map(|time| pg.local(time)))))
}

fn series(mut args: Vec<Typed>, zone: &str, ty: SqlType) -> Typed {
    let (first, last, step) =
        (micros(args.remove(0)), micros(args.remove(0)), packed(args.remove(0)));
    let ty = list_of(ty);
    Typed::new(call("_pg_series", [first, last, step, lit(zone)]).cast(ty.physical()), ty)
}

fn midnight(fields: &[Typed]) -> Expr {
    call("_pg_make_date", fields.iter().map(|field| field.expr.clone()))
}

fn clock(fields: &[Typed]) -> Expr {
    call("_pg_make_time", fields.iter().map(|field| field.expr.clone()))
}

fn make_timestamp(fields: &[Typed]) -> Typed {
    of_micros(call("+", [midnight(&fields[..3]), clock(&fields[3..])]), &PgTimestamp)
}

fn justify(mut args: Vec<Typed>, hours: bool, days: bool) -> Typed {
    of_packed(call("_pg_justify", [packed(args.remove(0)), lit(hours), lit(days)]))
}

/// Parses a text by a template, as a date or an instant.
fn parse(pg: &Postgres, mut args: Vec<Typed>, to: &SqlType) -> Result<Typed> {
    if let Expr::Lit(Scalar::String(template)) = &args[1].expr {
        if let Some(field) = time_template::unreadable_field(template) {
            let why = format!("the field {field} cannot be parsed: quote it if it is literal text");
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        if !time_template::has_offset(template) {
            let local = physical::call("_pg_to_timestamp", args)?;
            return pg.convert(of_micros(local.expr, &PgTimestamp), to);
        }
    }

    let (zone, ty) = if *to == SqlType::Date { ("", PgTimestamp) } else { (pg.zone(), to.clone()) };
    args.push(literal(zone.into()));
    pg.convert(of_micros(physical::call("_pg_parse_by_template", args)?.expr, &ty), to)
}

fn format(pg: &Postgres, mut args: Vec<Typed>) -> Result<Typed> {
    let (zone, template) = (lit(pg.zone_of(&args[0].ty)), args.remove(1).expr);
    if template != lit(Scalar::Null).cast(wellhead_expr::Type::String) {
        let sample = call("_pg_format_time", [lit(0), template.clone(), lit("UTC")]);
        probe(sample, || format!("the template {template} has a field that is not supported"))?;
    }
    Ok(kernel("_pg_format_time", [micros(args.remove(0)), template, zone], SqlType::String))
}

fn rounded_now(pg: &Postgres, ty: SqlType, digits: &Typed) -> Result<Typed> {
    let digits = super::constant_int(&digits.expr).and_then(|n| u32::try_from(n).ok());
    let why = "the precision of a time must be a constant that is not negative";
    let digits = digits.ok_or_else(|| Error::sql(SqlState::SyntaxError, why))?;
    pg.cast(dates::now(), &Target { ty, modifier: Modifier::Precision(digits.min(6)) })
}
