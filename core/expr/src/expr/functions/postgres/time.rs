//! Timestamps and intervals. A time is an int of microseconds, and a unit is canonical. An empty
//! zone marks a `timestamp` without time zone.

use super::super::row;
use super::{
    Function, INVALID, Missing::Cast, OUT_OF_CALENDAR, Parameter, Row, SERIES_MAX, bind, checked,
    function,
};
use crate::expr::eval::Kernel;
use crate::expr::typed::{Args, BoundCall};
use crate::postgres::interval::{Interval, micros_of_seconds};
use crate::postgres::time_template;
use crate::postgres::timestamp::{self, DAY, HOUR, MINUTE, in_range};
use crate::postgres::zone::Zone;
use crate::types::{Type, integers};
use arrow_array::types::Int64Type;
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row("_pg_micros", &[], (1, 1), "_pg_micros", micros),
    row("_pg_timestamp", &[], (1, 1), "_pg_timestamp", |args| of_micros(args, false)),
    row("_pg_instant", &[], (1, 1), "_pg_instant", |args| of_micros(args, true)),
    // Only the plans of release 0.5.0 have these two.
    function!("_pg_timestamp_text"(Int), OUT_OF_CALENDAR, |r| timestamp::stored_text(
        r.int(0),
        false
    )),
    function!("_pg_instant_text"(Int), OUT_OF_CALENDAR, |r| timestamp::stored_text(r.int(0), true)),
    function!("_pg_parse_timestamp"(Text, Text), Cast("timestamp"), |r| {
        let text = r.text(0);
        let (local, written) =
            timestamp::parse(text).or_else(|| timestamp::parse_month_first(text))?;
        zone(r, 1)?.map_or(Some(local), |zone| written.unwrap_or(zone).to_instant(local))
    }),
    function!("_pg_parse_time"(Text), Cast("time"), |r| {
        let of_timestamp = || Some(timestamp::parse(r.text(0))?.0.rem_euclid(DAY));
        timestamp::parse_time(r.text(0)).or_else(of_timestamp).filter(|time| *time < DAY)
    }),
    // The last argument selects the form of JSON.
    function!("_pg_print_timestamp"(Int, Text, Bool), OUT_OF_CALENDAR, |r| {
        timestamp::print(r.int(0), zone(r, 1)?, r.bool(2))
    }),
    function!("_pg_millis"(Int), OUT_OF_CALENDAR, |r| Some(r.int(0).div_euclid(1000))),
    function!("_pg_round_time"(Int, Int), OUT_OF_CALENDAR, |r| timestamp::round(
        r.int(0),
        r.int(1)
    )),
    function!("_pg_to_local"(Int, Text), INVALID, |r| zone(r, 1)??.to_local(r.int(0))),
    function!("_pg_to_instant"(Int, Text), INVALID, |r| zone(r, 1)??.to_instant(r.int(0))),
    row("_pg_date_trunc", &[], (3, 3), "_pg_date_trunc", date_trunc),
    function!("_pg_extract"(Text, Int, Text), INVALID, |r| {
        timestamp::field(r.text(0), r.int(1), rules(r, 2)?)
    }),
    function!("_pg_date_bin"(Packed, Int, Int), OUT_OF_CALENDAR, |r| {
        let stride = r.interval(0).filter(|stride| stride.months == 0 && stride.length() > 0)?;
        let (time, origin) = (in_range(r.int(1))?, in_range(r.int(2))?);
        Some(time - (time - origin).rem_euclid(stride.length()))
    }),
    function!("_pg_add_interval"(Int, Packed, Text), OUT_OF_CALENDAR, |r| {
        r.interval(1)?.add_to(r.int(0), rules(r, 2)?)
    }),
    function!("_pg_age"(Int, Int), OUT_OF_CALENDAR, |r| Interval::age(r.int(0), r.int(1))),
    function!("_pg_series"(Int, Int, Packed, Text), INVALID, |r| {
        let (step, zone) = (r.interval(2).filter(|step| step.length() != 0)?, zone(r, 3)?);
        let (mut next, mut all) = (r.int(0), Vec::new());
        while next == r.int(1) || (next < r.int(1)) == (step.length() > 0) {
            all.push(Some(timestamp::stored_text(next, zone.is_some())?));
            next =
                step.add_to(next, zone.unwrap_or(Zone::UTC)).filter(|_| all.len() <= SERIES_MAX)?;
        }
        Some(all)
    }),
    function!("_pg_make_date"(Int, Int, Int), INVALID, |r| {
        timestamp::midnight(r.int(0), r.int(1), r.int(2))
    }),
    function!("_pg_make_time"(Int, Int, Float), INVALID, |r| {
        let exists = (0..24).contains(&r.int(0)) && (0..60).contains(&r.int(1));
        let micros = micros_of_seconds(r.float(2)).filter(|n| exists && (0..MINUTE).contains(n))?;
        Some(r.int(0) * HOUR + r.int(1) * MINUTE + micros)
    }),
    function!("_pg_seconds"(Float), OUT_OF_CALENDAR, |r| micros_of_seconds(r.float(0))),
    function!("_pg_format_time"(Int, Text, Text), INVALID, |r| {
        time_template::format(r.int(0), zone(r, 2)?, r.text(1))
    }),
    // For a template without an offset. Its result is a local time.
    function!("_pg_to_timestamp"(Text, Text), INVALID, |r| {
        let (local, offset) = time_template::parse(r.text(0), r.text(1))?;
        offset.is_none().then_some(local)
    }),
    function!("_pg_parse_by_template"(Text, Text, Text), INVALID, |r| {
        let (local, offset) = time_template::parse(r.text(0), r.text(1))?;
        match (zone(r, 2)?, offset) {
            (None, _) => Some(local),
            (Some(_), Some(offset)) => Some(local - offset),
            (Some(zone), None) => zone.to_instant(local),
        }
    }),
    function!("_pg_interval"(Text), Cast("interval"), |r| Interval::parse(r.text(0))),
    function!("_pg_interval_text"(Packed), OUT_OF_CALENDAR, |r| Some(r.interval(0)?.to_string())),
    function!("_pg_make_interval"(Int, Int, Int), OUT_OF_CALENDAR, |r| {
        Interval::new(r.int(0), r.int(1), r.int(2))
    }),
    function!("_pg_interval_field"(Text, Packed), INVALID, |r| r.interval(1)?.field(r.text(0))),
    function!("_pg_interval_trunc"(Text, Packed), INVALID, |r| r.interval(1)?.truncate(r.text(0))),
    // A half is rounded away from zero.
    function!("_pg_round_interval"(Packed, Int), OUT_OF_CALENDAR, |r| {
        let Interval { months, days, micros } = r.interval(0)?;
        let unit = Some(r.int(1)).filter(|unit| (1..=MINUTE).contains(unit))?;
        Interval::new(months, days, (micros.abs() + unit / 2) / unit * unit * micros.signum())
    }),
    function!("_pg_multiply_interval"(Packed, Float), OUT_OF_CALENDAR, |r| {
        r.interval(0)?.scale(&|field| field * r.float(1))
    }),
    function!("_pg_divide_interval"(Packed, Float), INVALID, |r| {
        r.interval(0)?.scale(&|field| field / r.float(1))
    }),
    function!("_pg_justify"(Packed, Bool, Bool), OUT_OF_CALENDAR, |r| {
        r.interval(0)?.justify(r.bool(1), r.bool(2))
    }),
    function!("_pg_format_interval"(Packed, Text), INVALID, |r| {
        time_template::format_interval(r.interval(0)?, r.text(1))
    }),
];

/// The number of a timestamp. In a plan of release 0.5.0, a timestamp is text.
fn micros(args: &mut Args<'_>) -> Result<BoundCall> {
    if !matches!(args.ty(0), Some(Type::Micros { .. })) {
        let parse = |r: Row<'_>| timestamp::parse_stored(r.text(0));
        return bind(args, &[Parameter::Text], Cast("timestamp"), parse);
    }
    let kernel: Kernel = Arc::new(|args, _| Ok(Arc::new(integers::as_ints(args[0].array()))));
    Ok(BoundCall::Kernel(Type::Int, kernel))
}

fn of_micros(args: &mut Args<'_>, is_instant: bool) -> Result<BoundCall> {
    let ty = Type::Micros { is_instant };
    let result = ty.clone();
    let kernel: Kernel = Arc::new(move |args, _| {
        let times = integers::as_ints(args[0].array());
        let all_fit = times.values().iter().all(|time| in_range(*time).is_some());
        Ok(integers::typed(if all_fit { times } else { times.unary_opt(in_range) }, &result))
    });
    Ok(BoundCall::Kernel(ty, checked(args, &[Parameter::Int], OUT_OF_CALENDAR, kernel)?))
}

/// Truncates whole columns if the unit has a fixed length in a constant zone, as an hour in UTC
/// does.
fn date_trunc(args: &mut Args<'_>) -> Result<BoundCall> {
    const PARAMETERS: &[Parameter] = &[Parameter::Text, Parameter::Int, Parameter::Text];
    let is_utc = matches!(args.constant_text(2), Some("" | "UTC"));
    let length = args.constant_text(0).and_then(timestamp::unit_length);
    let (true, Some(length)) = (is_utc, length) else {
        let one = |r: Row<'_>| timestamp::truncate(r.text(0), r.int(1), rules(r, 2)?);
        return bind(args, PARAMETERS, INVALID, one);
    };

    let kernel: Kernel = Arc::new(move |args, _| {
        let floor = |time| in_range(time).map(|time| time - time.rem_euclid(length));
        Ok(Arc::new(integers::as_ints(args[1].array()).unary_opt::<_, Int64Type>(floor)))
    });
    Ok(BoundCall::Kernel(Type::Int, checked(args, PARAMETERS, INVALID, kernel)?))
}

/// None for an invalid zone, and `Some(None)` for none.
#[allow(clippy::option_option)]
fn zone(r: Row<'_>, i: usize) -> Option<Option<Zone>> {
    if r.text(i).is_empty() { Some(None) } else { Zone::parse(r.text(i)).map(Some) }
}

fn rules(r: Row<'_>, i: usize) -> Option<Zone> {
    Some(zone(r, i)?.unwrap_or(Zone::UTC))
}
