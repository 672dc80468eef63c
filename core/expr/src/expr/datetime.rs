//! Parses and formats the timestamps, durations and intervals in expressions.

use crate::calendar;
pub(crate) use crate::calendar::{DAY_MS, date_of, days_of};
use crate::spelling::nearest;
use wellhead_base::{Error, Result, SqlState};

/// Formats as `2024-01-31T12:00:00.000Z`. Returns `None` for years outside 0 to 9999.
pub fn format_millis(ms: i64) -> Option<String> {
    let mut text = String::with_capacity(24);
    write_millis(ms, &mut text).then_some(text)
}
/// Appends the text of [`format_millis`], or returns false without writing.
pub(crate) fn write_millis(ms: i64, out: &mut String) -> bool {
    let written = (0..=9999).contains(&date_of(ms.div_euclid(DAY_MS)).0);
    if written {
        let mut text = Vec::with_capacity(24);
        calendar::write(ms, &mut text);
        out.push_str(&String::from_utf8_lossy(&text));
    }
    written
}

/// Parses an ISO 8601 timestamp. See [`calendar::parse`].
pub fn parse_millis(text: &str) -> Option<i64> {
    calendar::parse(text)
}

/// The fixed-length units, in milliseconds.
const UNITS: [(&str, i64); 6] = [
    ("millisecond", 1),
    ("second", 1000),
    ("minute", 60_000),
    ("hour", 3_600_000),
    ("day", DAY_MS),
    ("week", 7 * DAY_MS),
];

/// Parses a duration such as `10s`, `500ms`, `1.5 hours` or `1h 30m` into milliseconds.
pub fn parse_duration(text: &str) -> Result<i64> {
    let (_, ms) = parse_parts(text, false)?;
    // Allow for floating-point error in fractional units.
    if (ms - ms.round()).abs() > 1e-3 {
        return Err(Error::sql(
            SqlState::InvalidDatetimeFormat,
            format!("'{text}' is not a valid duration: it is not a whole number of milliseconds"),
        ));
    }
    Ok(ms.round() as i64)
}
/// Parses an interval into months and milliseconds. `calendar` allows months, quarters and years.
pub(crate) fn parse_interval(text: &str, calendar: bool) -> Result<(i64, i64)> {
    parse_parts(text, calendar).map(|(months, ms)| (months, ms.round() as i64))
}
fn parse_parts(text: &str, calendar: bool) -> Result<(i64, f64)> {
    let invalid = |what: String| {
        Error::sql(
            SqlState::InvalidDatetimeFormat,
            format!("'{text}' is not a valid duration: {what}"),
        )
    };
    let mut rest = text.trim();
    let (mut total, mut months) = (0f64, 0i64);
    if rest.is_empty() {
        return Err(invalid("it is empty".to_owned()));
    }
    while !rest.is_empty() {
        let digits = rest
            .find(|c: char| !(c.is_ascii_digit() || c == '.' || c == '-' || c == '+'))
            .unwrap_or(rest.len());
        let number: f64 = rest[..digits]
            .parse()
            .map_err(|_| invalid(format!("expected a number and a unit at \"{rest}\"")))?;
        let after = rest[digits..].trim_start();
        let letters = after.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(after.len());
        match unit_months(&after[..letters])
            .filter(|_| calendar && number.fract() == 0.0 && number.abs() < 1e6)
        {
            Some(of) => months += of * number as i64,
            None => {
                total += number
                    * unit_millis(&after[..letters]).map_err(|e| invalid(e.message().to_owned()))?
                        as f64;
            }
        }
        rest = after[letters..].trim_start();
    }
    if total.abs() >= 9.0e18 {
        return Err(invalid("it is too long".to_owned()));
    }
    Ok((months, total))
}
/// The number of months in a calendar unit.
pub(crate) fn unit_months(unit: &str) -> Option<i64> {
    Some(match unit.to_ascii_lowercase().as_str() {
        "month" | "months" | "mon" | "mons" => 1,
        "quarter" | "quarters" => 3,
        "year" | "years" | "y" => 12,
        _ => return None,
    })
}
/// The length of a unit, given its singular, plural or abbreviated name.
pub(crate) fn unit_millis(unit: &str) -> Result<i64> {
    let u = unit.to_ascii_lowercase();
    let full = match u.as_str() {
        "ms" | "msec" | "msecs" | "millis" => "millisecond",
        "s" | "sec" | "secs" => "second",
        "m" | "min" | "mins" => "minute",
        "h" | "hr" | "hrs" => "hour",
        "d" => "day",
        "w" => "week",
        "month" | "months" | "mon" | "year" | "years" | "y" | "quarter" | "quarters" => {
            return Err(Error::invalid_arg(format!(
                "a {} has no fixed length; use days",
                u.trim_end_matches('s')
            )));
        }
        other => other.trim_suffix('s'),
    };
    UNITS.iter().find(|(n, _)| *n == full).map(|(_, ms)| *ms).ok_or_else(|| {
        let known: Vec<&str> = UNITS.iter().map(|(n, _)| *n).collect();
        let near = nearest(full, &known).map_or_default(|n| format!("; did you mean {n}?"));
        let shown = if unit.is_empty() { "nothing".to_owned() } else { format!("\"{unit}\"") };
        Error::sql(
            SqlState::InvalidParameterValue,
            format!("{shown} is not a unit: use {} (or ms, s, m, h, d, w){near}", known.join(", ")),
        )
    })
}
