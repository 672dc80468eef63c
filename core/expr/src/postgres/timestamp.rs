//! Timestamps with microseconds, from the year 1 to 9999.
//!
//! A record has them as text of a fixed width, which sorts by time and which any reader of JSON
//! understands: `2024-02-29T12:30:05.250000`, and with a final `Z` for an instant.

use super::named_month;
use super::zone::{Zone, offset_text};
use crate::calendar::{self, date_of, days_in, days_of};
use crate::decimal;
use crate::logical::time;

pub const SECOND: i64 = 1_000_000;
pub const MINUTE: i64 = 60 * SECOND;
pub const HOUR: i64 = 60 * MINUTE;
pub const DAY: i64 = 24 * HOUR;
/// 0001-01-01 and 10000-01-01.
const RANGE: std::ops::Range<i64> = -719_162 * DAY..2_932_897 * DAY;
/// The Julian day of 1970-01-01.
pub(super) const JULIAN_EPOCH: i64 = 2_440_588;

pub(crate) fn in_range(time: i64) -> Option<i64> {
    RANGE.contains(&time).then_some(time)
}

/// Digits without a sign.
pub(super) fn number(text: &str) -> Option<i64> {
    text.bytes().all(|b| b.is_ascii_digit()).then(|| text.parse().ok())?
}

pub(crate) fn midnight(year: i64, month: i64, day: i64) -> Option<i64> {
    let exists = (1..=9999).contains(&year)
        && (1..=12).contains(&month)
        && (1..=days_in(year, month)).contains(&day);
    exists.then(|| days_of(year, month, day) * DAY)
}

/// The local time, and the zone if the text has one.
pub fn parse(text: &str) -> Option<(i64, Option<Zone>)> {
    let text = text.trim();
    if text.eq_ignore_ascii_case("epoch") {
        return Some((0, Some(Zone::UTC)));
    }
    parse_numeric(text).or_else(|| named_month::parse(text))
}

/// Parses `2024-02-29`, `2024/2/29`, `2024.02.29` or `20240229`, then an optional time of day and
/// zone.
fn parse_numeric(text: &str) -> Option<(i64, Option<Zone>)> {
    parse_with(text, |fields| match fields {
        [Some(year), Some(month), Some(day), None] if year.len() == 4 => {
            midnight(number(year)?, number(month)?, number(day)?)
        }
        [Some(all), None, ..] if all.len() == 8 => {
            number(all).and_then(|n| midnight(n / 10_000, n / 100 % 100, n % 100))
        }
        _ => None,
    })
}

/// Parses `2/29/2024`, `02-29-24`, `2 29 2024` or `240229`, as PostgreSQL's casts do. A record
/// cannot have these, since its producer may mean another order.
pub(crate) fn parse_month_first(text: &str) -> Option<(i64, Option<Zone>)> {
    if let [a, b, c] = text.split_whitespace().take(4).collect::<Vec<_>>()[..]
        && [a, b, c].into_iter().all(|field| number(field).is_some())
    {
        let joined = [a, b, c].join("-");
        return parse_numeric(&joined).or_else(|| parse_month_first(&joined));
    }

    parse_with(text.trim(), |fields| match fields {
        [Some(month), Some(day), Some(year), None] if month.len() <= 2 => {
            midnight(full_year(year)?, number(month)?, number(day)?)
        }
        [Some(all), None, ..] if all.len() == 6 => {
            let n = number(all)?;
            midnight(full_year(&all[..2])?, n / 100 % 100, n % 100)
        }
        _ => None,
    })
}

/// Whether the size of its numbers is all that keeps a text from being a time.
pub(crate) fn has_only_large_numbers(text: &str) -> bool {
    let small: String = text.chars().map(|c| if c.is_ascii_digit() { '1' } else { c }).collect();
    parse(&small).or_else(|| parse_month_first(&small)).is_some()
}

/// Whether a text is a time, and then a name of the form `Area/City`.
pub(crate) fn has_only_unknown_zone(text: &str) -> bool {
    text.rsplit_once(' ').is_some_and(|(time, zone)| zone.contains('/') && parse(time).is_some())
}

/// Two digits stand for a year from 1970 to 2069.
pub(super) fn full_year(digits: &str) -> Option<i64> {
    number(digits).map(|year| if digits.len() <= 2 { (year + 30) % 100 + 1970 } else { year })
}

/// A time of day, whose zone has no effect.
pub(crate) fn parse_time(text: &str) -> Option<i64> {
    let text = text.trim().trim_prefix(['T', 't']);
    let (clock, zone) = parse_clock(text).or_else(|| parse_basic_clock(text))?;
    (zone.is_empty() || !zone.contains('/') && written_zone(zone).is_some()).then_some(clock)
}

/// `read_date` gets the numbers of the date.
fn parse_with(
    text: &str,
    read_date: fn([Option<&str>; 4]) -> Option<i64>,
) -> Option<(i64, Option<Zone>)> {
    let (date, rest) = text.split_at(text.find([' ', 'T', 't', 'Z', '+']).unwrap_or(text.len()));
    let mut fields = date.split(['-', '/', '.']);
    let day = read_date([(); 4].map(|()| fields.next()))?;

    let rest = rest.trim_prefix(['T', 't']).trim_start();
    let has_clock = rest.starts_with(|c: char| c.is_ascii_digit());
    let (clock, zone) =
        if has_clock { parse_clock(rest).or_else(|| parse_basic_clock(rest))? } else { (0, rest) };
    let zone = if zone.is_empty() { None } else { Some(written_zone(zone)?) };
    Some((day + clock, zone))
}

/// Parses ISO 8601's `093005` or `093005.25`, and returns the text after it too.
fn parse_basic_clock(text: &str) -> Option<(i64, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (clock, rest) = text.split_at(end);
    let digits = clock.split('.').next().filter(|digits| digits.len() == 6)?;
    let time = parse_span(&format!("{}:{}:{}", &digits[..2], &digits[2..4], &clock[4..]))?;
    (time <= DAY).then_some((time, rest.trim_start()))
}

/// The zone in the text of a time, where an offset is east of Greenwich.
pub(super) fn written_zone(text: &str) -> Option<Zone> {
    if text.starts_with(['+', '-']) { Zone::of_offset(text) } else { Zone::parse(text) }
}

/// Parses `9:30`, `09:30:05.25` or `9:30 PM`, and returns the text after it too.
pub(crate) fn parse_clock(text: &str) -> Option<(i64, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != ':' && c != '.');
    let (clock, rest) = text.split_at(end.unwrap_or(text.len()));
    let (mut time, mut rest) = (parse_span(clock)?, rest.trim_start());

    let half = rest.get(..2).filter(|_| !rest[2..].starts_with(char::is_alphabetic));
    if let Some(pm) =
        ["am", "pm"].iter().position(|m| half.is_some_and(|h| h.eq_ignore_ascii_case(m)))
    {
        time = Some(time).filter(|t| *t < 13 * HOUR)? % (12 * HOUR) + pm as i64 * 12 * HOUR;
        rest = rest[2..].trim_start();
    }
    (time <= DAY).then_some((time, rest))
}

/// Parses `H:MM[:SS[.fraction]]` with any number of hours, and rounds to microseconds.
pub(super) fn parse_span(text: &str) -> Option<i64> {
    let (hours, rest) = text.split_once(':')?;
    let (minutes, seconds) = rest.split_once(':').unwrap_or((rest, "0"));
    let (seconds, fraction) = seconds.split_at(seconds.find('.').unwrap_or(seconds.len()));
    let fraction = match fraction {
        "" | "." => 0,
        _ if !fraction[1..].bytes().all(|b| b.is_ascii_digit()) => return None,
        _ => (fraction.parse::<f64>().ok()? * 1e6).round_ties_even() as i64,
    };
    let minutes = number(minutes).filter(|n| *n < 60)?;
    let seconds = number(seconds).filter(|n| *n <= 60)?;
    number(hours)?.checked_mul(HOUR)?.checked_add(minutes * MINUTE + seconds * SECOND + fraction)
}

/// A text without a zone is a local time of `zone`.
pub fn parse_instant(text: &str, zone: Zone) -> Option<i64> {
    let (local, written) = parse(text)?;
    written.unwrap_or(zone).to_instant(local)
}

/// Reads a record's text. Other producers may write any form that a cast accepts, or milliseconds.
#[inline]
pub fn parse_stored(text: &str) -> Option<i64> {
    calendar::parse_micros(text)
        .or_else(|| parse_instant(text, Zone::UTC))
        .or_else(|| of_millis(text.as_bytes()))
        .or_else(|| of_zoned(text))
}

/// Java's `ZonedDateTime` has the name of its zone in brackets, after the offset.
fn of_zoned(text: &str) -> Option<i64> {
    let (time, _) = text.strip_suffix(']')?.split_once('[')?;
    parse(time)?.1.and_then(|_| parse_instant(time, Zone::UTC))
}

/// The time of a number of milliseconds, which may have a fraction.
pub fn of_millis(number: &[u8]) -> Option<i64> {
    decimal::read(number, 3).ok()?.0.try_into().ok()
}

/// Appends a record's text, in quotes for JSON. A time beyond the year 9999 or before the year 1,
/// such as a database's infinity, is its number of milliseconds.
pub fn write_stored(time: i64, is_instant: bool, is_quoted: bool, out: &mut Vec<u8>) {
    let Some(text) = digits(time) else {
        return decimal::write_bytes(time.div_euclid(1000).into(), 0, out);
    };
    let quote = is_quoted.then_some(b'"');
    out.extend(quote);
    out.extend_from_slice(&text[..text.len() - usize::from(!is_instant)]);
    out.extend(quote);
}

/// A record's text. None for a time that is out of range.
pub fn stored_text(time: i64, is_instant: bool) -> Option<String> {
    let text = digits(time)?;
    String::from_utf8(text[..text.len() - usize::from(!is_instant)].to_vec()).ok()
}

fn digits(time: i64) -> Option<[u8; 27]> {
    let (year, month, day) = date_of(in_range(time)?.div_euclid(DAY));
    let mut text = *b"0000-00-00T00:00:00.000000Z";
    let clock = time.rem_euclid(DAY);
    let fields = [
        (0..4, year),
        (5..7, month),
        (8..10, day),
        (11..13, clock / HOUR),
        (14..16, clock / MINUTE % 60),
        (17..19, clock / SECOND % 60),
        (20..26, clock % SECOND),
    ];
    for (digits, mut n) in fields {
        for digit in text[digits].iter_mut().rev() {
            (*digit, n) = (b'0' + (n % 10) as u8, n / 10);
        }
    }
    Some(text)
}

/// PostgreSQL's output, or with `is_json` that of `to_json`. Only an instant has a zone.
pub fn print(time: i64, zone: Option<Zone>, is_json: bool) -> Option<String> {
    let offset = zone.map_or(Some(0), |zone| zone.offset(time))?;
    let local = in_range(time.checked_add(offset)?)?;
    let (year, month, day) = date_of(local.div_euclid(DAY));
    let (between, clock) = (if is_json { 'T' } else { ' ' }, time::format(local.rem_euclid(DAY)));
    let offset = zone.map_or_default(|_| offset_text(offset, is_json));
    Some(format!("{year:04}-{month:02}-{day:02}{between}{clock}{offset}"))
}

/// The canonical name of a unit of `date_trunc`, EXTRACT or an interval.
pub fn unit(text: &str) -> Option<&'static str> {
    #[rustfmt::skip]
    const UNITS: [&[&str]; 21] = [
        &["microsecond", "us", "usec"], &["millisecond", "ms", "msec"], &["second", "s", "sec"],
        &["minute", "m", "min"], &["hour", "h", "hr"], &["day", "d"], &["week", "w"],
        &["month", "mon"], &["quarter", "qtr"], &["year", "y", "yr"], &["decade", "dec"],
        &["century", "c", "centuries"], &["millennium", "mil", "millennia"], &["epoch"], &["dow"],
        &["isodow"], &["doy"], &["isoyear"], &["timezone"], &["timezone_hour", "timezone_h"], &["timezone_minute", "timezone_m"],
    ];
    let find = |word: &str| {
        UNITS.iter().find(|names| names.iter().any(|name| name.eq_ignore_ascii_case(word)))
    };
    Some(find(text).or_else(|| find(text.strip_suffix(['s', 'S'])?))?[0])
}

/// The length of a unit up to a day.
pub fn unit_length(unit: &str) -> Option<i64> {
    let units = ["microsecond", "millisecond", "second", "minute", "hour", "day"];
    Some([1, 1000, SECOND, MINUTE, HOUR, DAY][units.iter().position(|u| *u == unit)?])
}

/// Below a day, an instant keeps its offset, so that a repeated hour stays two hours.
pub(crate) fn truncate(unit: &str, time: i64, zone: Zone) -> Option<i64> {
    let local = in_range(zone.to_local(time)?)?;
    if let Some(length) = unit_length(unit).filter(|length| *length < DAY) {
        return Some(time - local.rem_euclid(length));
    }

    let days = local.div_euclid(DAY);
    let (year, month, _) = date_of(days);
    let first = match unit {
        "day" => days,
        "week" => days - weekday(days),
        "month" => days_of(year, month, 1),
        "quarter" => days_of(year, (month - 1) / 3 * 3 + 1, 1),
        "year" => days_of(year, 1, 1),
        "decade" => days_of(year / 10 * 10, 1, 1),
        "century" => days_of((year - 1) / 100 * 100 + 1, 1, 1),
        "millennium" => days_of((year - 1) / 1000 * 1000 + 1, 1, 1),
        _ => return None,
    };
    zone.to_instant(first * DAY)
}

/// Monday is 0.
pub(super) fn weekday(days: i64) -> i64 {
    (days + 3).rem_euclid(7)
}

/// The ISO 8601 year and week. Week 1 has the year's first Thursday.
pub(super) fn iso_week(days: i64) -> (i64, i64) {
    let thursday = days - weekday(days) + 3;
    let year = date_of(thursday).0;
    (year, (thursday - days_of(year, 1, 1)) / 7 + 1)
}

/// A field of EXTRACT. The epoch, seconds and milliseconds are returned as microseconds.
pub(crate) fn field(unit: &str, time: i64, zone: Zone) -> Option<i64> {
    let local = in_range(zone.to_local(time)?)?;
    let (days, clock) = (local.div_euclid(DAY), local.rem_euclid(DAY));
    let (year, month, day) = date_of(days);
    Some(match unit {
        "epoch" => time,
        "microsecond" | "millisecond" | "second" => clock % MINUTE,
        "minute" => clock / MINUTE % 60,
        "hour" => clock / HOUR,
        "day" => day,
        "dow" => (weekday(days) + 1) % 7,
        "isodow" => weekday(days) + 1,
        "doy" => days - days_of(year, 1, 1) + 1,
        "week" => iso_week(days).1,
        "isoyear" => iso_week(days).0,
        "month" => month,
        "quarter" => (month + 2) / 3,
        "year" => year,
        "decade" => year / 10,
        "century" => (year + 99) / 100,
        "millennium" => (year + 999) / 1000,
        "timezone" => (local - time) / SECOND,
        "timezone_hour" => (local - time) / HOUR,
        "timezone_minute" => (local - time) / MINUTE % 60,
        _ => return None,
    })
}

/// Rounds to a multiple of `unit`. Like PostgreSQL, it rounds a half away from the year 2000.
pub(crate) fn round(time: i64, unit: i64) -> Option<i64> {
    const YEAR_2000: i64 = 10_957 * DAY;
    let (since, unit) =
        (in_range(time)? - YEAR_2000, Some(unit).filter(|u| (1..=DAY).contains(u))?);
    Some((since.abs() + unit / 2) / unit * unit * since.signum() + YEAR_2000)
}
