//! Time zones as PostgreSQL names them.

use super::timestamp::{DAY, SECOND};
use crate::calendar::{date_of, days_of};
use crate::expr::zone::Zone as Rules;
use chrono_tz::{TZ_VARIANTS, Tz};

const HOUR_MS: f64 = 3_600_000.0;
/// The zone database lists changes up to this year.
const LAST_LISTED_YEAR: i64 = 2099;

/// PostgreSQL reads these as fixed offsets, in hours, even where a zone has the same name.
#[rustfmt::skip]
const ABBREVIATIONS: &[(&str, f64)] = &[
    ("UTC", 0.0), ("UT", 0.0), ("GMT", 0.0), ("Z", 0.0), ("WET", 0.0), ("BST", 1.0), ("CET", 1.0),
    ("MET", 1.0), ("WAT", 1.0), ("CEST", 2.0), ("MEST", 2.0), ("EET", 2.0), ("SAST", 2.0),
    ("EEST", 3.0), ("EAT", 3.0), ("PKT", 5.0), ("HKT", 8.0), ("AWST", 8.0), ("JST", 9.0),
    ("KST", 9.0), ("ACST", 9.5), ("AEST", 10.0), ("ACDT", 10.5), ("AEDT", 11.0), ("NZST", 12.0),
    ("NZDT", 13.0), ("NDT", -2.5), ("ADT", -3.0), ("BRT", -3.0), ("NST", -3.5), ("AST", -4.0),
    ("EDT", -4.0), ("EST", -5.0), ("CDT", -5.0), ("CST", -6.0), ("MDT", -6.0), ("MST", -7.0),
    ("PDT", -7.0), ("PST", -8.0), ("AKDT", -8.0), ("AKST", -9.0), ("HST", -10.0),
];

/// The offset of these has changed, so it depends on the date.
const STANDARD_TIMES: [(&str, Tz); 5] = [
    ("ART", Tz::America__Argentina__Buenos_Aires),
    ("MSK", Tz::Europe__Moscow),
    ("SGT", Tz::Asia__Singapore),
    ("VET", Tz::America__Caracas),
    ("YEKT", Tz::Asia__Yekaterinburg),
];

#[derive(Clone, Copy)]
pub struct Zone(Rules);

impl Zone {
    pub const UTC: Zone = Zone(Rules::UTC);

    /// Parses an IANA name or a common abbreviation, ignoring case. As in POSIX, `+02` and `UTC+2`
    /// are west of Greenwich.
    pub fn parse(text: &str) -> Option<Zone> {
        if let Some((_, hours)) = ABBREVIATIONS.iter().find(|a| a.0.eq_ignore_ascii_case(text)) {
            return Some(Zone(Rules::Fixed { offset_ms: (hours * HOUR_MS) as i64 }));
        }
        if let Some((_, zone)) = STANDARD_TIMES.iter().find(|a| a.0.eq_ignore_ascii_case(text)) {
            return Some(Zone(Rules::Standard(*zone)));
        }
        if text.contains('/') {
            let any_case = || TZ_VARIANTS.into_iter().find(|z| z.name().eq_ignore_ascii_case(text));
            return text.parse().ok().or_else(any_case).map(|zone| Zone(Rules::Named(zone)));
        }

        let offset = text.trim_start_matches(|c: char| c.is_ascii_alphabetic());
        let is_plain = offset.contains(':') || offset.len() <= 3;
        let Zone(Rules::Fixed { offset_ms }) = Zone::of_offset(offset).filter(|_| is_plain)? else {
            return None;
        };
        Some(Zone(Rules::Fixed { offset_ms: -offset_ms }))
    }

    /// Parses `+2`, `+0200` or `+02:00` as in ISO 8601, which is east of Greenwich.
    pub(super) fn of_offset(text: &str) -> Option<Zone> {
        let digits = text.strip_prefix(['+', '-'])?;
        let fields: Vec<&str> = match digits.len() {
            3 | 4 if digits.bytes().all(|b| b.is_ascii_digit()) => {
                <[&str; 2]>::from(digits.split_at(digits.len() - 2)).into()
            }
            _ => digits.split(':').collect(),
        };
        let mut seconds = 0;
        for (at, field) in fields.iter().enumerate() {
            let (unit, limit) = *[(3600, 16), (60, 60), (1, 60)].get(at)?;
            seconds += super::timestamp::number(field).filter(|n| *n < limit)? * unit;
        }
        let sign = if text.starts_with('-') { -1 } else { 1 };
        Some(Zone(Rules::Fixed { offset_ms: sign * seconds * 1000 }))
    }

    /// The offset from UTC at an instant, in microseconds.
    pub fn offset(self, instant: i64) -> Option<i64> {
        Some(self.0.offset_ms(within_rules(instant).div_euclid(1000))? * 1000)
    }

    pub fn to_local(self, instant: i64) -> Option<i64> {
        instant.checked_add(self.offset(instant)?)
    }

    /// A local time that is repeated has the offset after the change, and a skipped one that
    /// before, except in a standard time.
    pub fn to_instant(self, local: i64) -> Option<i64> {
        let with_offset_at = |shift| local.checked_sub(self.offset(local.checked_add(shift)?)?);
        let after = with_offset_at(DAY)?;
        if self.to_local(after) == Some(local) || matches!(self.0, Rules::Standard(_)) {
            Some(after)
        } else {
            with_offset_at(-DAY)
        }
    }

    pub(super) fn abbreviation(self, instant: i64) -> Option<String> {
        self.0.abbreviation(instant.div_euclid(1000))
    }
}

/// Moves a later instant to a listed year whose dates from March on have the same weekdays.
fn within_rules(instant: i64) -> i64 {
    let (year, ..) = date_of(instant.div_euclid(DAY));
    if year <= LAST_LISTED_YEAR {
        return instant;
    }
    let days_since = |listed| days_of(year, 3, 1) - days_of(listed, 3, 1);
    let days = (0..LAST_LISTED_YEAR).rev().map(days_since).find(|days| days % 7 == 0);
    instant - days.expect("every weekday recurs") * DAY
}

/// `+02` or `+05:30`. With `has_minutes`, `+02:00`.
pub(super) fn offset_text(offset: i64, has_minutes: bool) -> String {
    let (sign, s) = (if offset < 0 { '-' } else { '+' }, offset.abs() / SECOND);
    let mut text = format!("{sign}{:02}", s / 3600);
    if has_minutes || s % 3600 != 0 {
        text = format!("{text}:{:02}", s / 60 % 60);
    }
    if s % 60 != 0 {
        text = format!("{text}:{:02}", s % 60);
    }
    text
}
