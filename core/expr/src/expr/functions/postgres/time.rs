//! Timestamps and intervals. A time is an int of microseconds, and a unit is canonical. An empty
//! zone marks a `timestamp` without time zone.

use super::{Function, INVALID, Missing::Cast, OUT_OF_CALENDAR, Row, function};
use crate::postgres::interval::{Interval, micros_of_seconds};
use crate::postgres::time_template;
use crate::postgres::timestamp::{self, DAY, HOUR, MINUTE, in_range};
use crate::postgres::zone::Zone;

/// As for a series of integers.
const SERIES_MAX: usize = 1_000_000;

pub(super) const TABLE: &[Function] = &[
    function!("_pg_micros"(Text), Cast("timestamp"), |r| timestamp::parse_stored(r.text(0))),
    function!("_pg_timestamp_text"(Int), OUT_OF_CALENDAR, |r| timestamp::stored_text(
        r.int(0),
        false
    )),
    function!("_pg_instant_text"(Int), OUT_OF_CALENDAR, |r| timestamp::stored_text(r.int(0), true)),
    function!("_pg_parse_timestamp"(Text, Text), Cast("timestamp"), |r| match zone(r, 1)? {
        Some(zone) => timestamp::parse_instant(r.text(0), zone),
        None => Some(timestamp::parse(r.text(0))?.0),
    }),
    function!("_pg_parse_time"(Text), Cast("time"), |r| {
        let of_timestamp = || Some(timestamp::parse(r.text(0))?.0.rem_euclid(DAY));
        let clock = timestamp::parse_clock(r.text(0).trim()).filter(|(_, rest)| rest.is_empty());
        clock.map(|(time, _)| time).or_else(of_timestamp).filter(|time| *time < DAY)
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
    function!("_pg_date_trunc"(Text, Int, Text), INVALID, |r| {
        timestamp::truncate(r.text(0), r.int(1), rules(r, 2)?)
    }),
    function!("_pg_extract"(Text, Int, Text), INVALID, |r| {
        timestamp::field(r.text(0), r.int(1), rules(r, 2)?)
    }),
    function!("_pg_date_bin"(Packed, Int, Int), INVALID, |r| {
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

/// None for an invalid zone, and `Some(None)` for none.
#[allow(clippy::option_option)]
fn zone(r: Row<'_>, i: usize) -> Option<Option<Zone>> {
    if r.text(i).is_empty() { Some(None) } else { Zone::parse(r.text(i)).map(Some) }
}

fn rules(r: Row<'_>, i: usize) -> Option<Zone> {
    Some(zone(r, i)?.unwrap_or(Zone::UTC))
}
