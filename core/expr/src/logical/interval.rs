//! Intervals of months and milliseconds. Timestamps are UTC, so a day always has 24 hours.

use super::time;
use crate::calendar::{DAY_MS, date_of, days_in};
use crate::expr::datetime::parse_interval;
use std::fmt;
use wellhead_base::{Error, Result, SqlState};

/// As in PostgreSQL, comparisons and fractions take a month as 30 days.
const MONTH_MS: i64 = 30 * DAY_MS;

/// A SQL interval. Its text is DuckDB's: `1 year 2 months 3 days 04:05:06.5`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Interval {
    pub months: i32,
    pub ms: i64,
}

impl Interval {
    /// One millisecond in the form of [`Self::pack`].
    pub const PACKED_MS: i128 = 10_000_000_000;

    pub fn from_millis(ms: i64) -> Interval {
        Interval { months: 0, ms }
    }

    /// Parses numbers with units and an optional `HH:MM:SS`, or ISO 8601 (`P1M2DT3H`).
    pub fn parse(text: &str) -> Result<Interval> {
        let invalid = || {
            Error::sql(SqlState::InvalidDatetimeFormat, format!("'{text}' is not a valid interval"))
        };
        if let Some(fields) = text.trim().strip_prefix("-P") {
            let Interval { months, ms } = Interval::parse(&format!("P{fields}"))?;
            return Ok(Interval { months: months.checked_neg().ok_or_else(invalid)?, ms: -ms });
        }
        let spelled = text.trim().strip_prefix('P').map(spell_iso);
        let words = spelled.as_deref().unwrap_or(text).trim();
        let (units, clock) = match words.rsplit_once(' ').unwrap_or(("", words)) {
            (units, clock) if clock.contains(':') => (units, Some(clock)),
            _ => (words, None),
        };
        let (months, mut ms) =
            if units.is_empty() && clock.is_some() { (0, 0) } else { parse_interval(units, true)? };
        if let Some(clock) = clock {
            let (sign, digits) = clock.strip_prefix('-').map_or((1, clock), |rest| (-1, rest));
            let micros = time::parse_clock(digits.trim_start_matches('+')).ok_or_else(invalid)?;
            ms += sign * (micros / 1000);
        }
        Ok(Interval { months: months.try_into().map_err(|_| invalid())?, ms })
    }

    /// PostgreSQL's `age`: subtracts field by field, and borrows from the earlier time's month.
    pub fn age(to: i64, from: i64) -> Option<Interval> {
        let fields = |t: i64| {
            let (year, month, day) = date_of(t.div_euclid(DAY_MS));
            (year * 12 + month, day * DAY_MS + t.rem_euclid(DAY_MS), days_in(year, month))
        };
        let (early, late) = (fields(from.min(to)), fields(from.max(to)));
        let (borrow, sign) = (i64::from(late.1 < early.1), if to < from { -1 } else { 1 });
        Some(Interval {
            months: (sign * (late.0 - early.0 - borrow)).try_into().ok()?,
            ms: sign * (late.1 - early.1 + borrow * early.2 * DAY_MS),
        })
    }

    /// The milliseconds by which intervals compare.
    pub fn length_ms(self) -> Option<i64> {
        self.ms.checked_add(i64::from(self.months) * MONTH_MS)
    }

    /// One number that orders by length, and whose sums are those of the intervals. The state of
    /// aggregates has this form.
    pub fn pack(self) -> i128 {
        let months = i128::from(self.months);
        (months * i128::from(MONTH_MS) + i128::from(self.ms)) * Self::PACKED_MS + months
    }

    pub fn unpack(packed: i128) -> Option<Interval> {
        let length = packed.checked_add(Self::PACKED_MS / 2)?.div_euclid(Self::PACKED_MS);
        let months = packed - length * Self::PACKED_MS;
        let ms = (length - months * i128::from(MONTH_MS)).try_into().ok()?;
        Some(Interval { months: months.try_into().ok()?, ms })
    }

    pub fn scale(self, factor: f64) -> Option<Interval> {
        // Rounded, so that three months times a third are one month.
        let months = (f64::from(self.months) * factor * 1e12).round() / 1e12;
        let ms = (self.ms as f64 * factor + months.fract() * MONTH_MS as f64).round();
        (months.abs() < 2e9 && ms.abs() < 9e18)
            .then_some(Interval { months: months as i32, ms: ms as i64 })
    }

    /// A field of EXTRACT, `length` for [`Self::length_ms`], or `epoch` in milliseconds.
    pub fn part(self, unit: &str) -> Option<i64> {
        let months = i64::from(self.months);
        Some(match unit {
            "year" => months / 12,
            "quarter" => months % 12 / 3 + 1,
            "month" => months % 12,
            "day" => self.ms / DAY_MS,
            "hour" => self.ms % DAY_MS / 3_600_000,
            "minute" => self.ms / 60_000 % 60,
            "second" => self.ms / 1000 % 60,
            "millisecond" => self.ms % 60_000,
            "microsecond" => self.ms % 60_000 * 1000,
            // A year has 365.25 days here.
            "epoch" => self.length_ms()?.checked_add(months / 12 * (21 * DAY_MS / 4))?,
            "length" => self.length_ms()?,
            _ => return None,
        })
    }
}

/// In ISO 8601, M means months before the T and minutes after it.
fn spell_iso(fields: &str) -> String {
    let (date, time) = fields.split_once('T').unwrap_or((fields, ""));
    date.replace('M', "mon") + time
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (months, mut space) = (i64::from(self.months), "");
        for (n, unit) in [(months / 12, "year"), (months % 12, "month"), (self.ms / DAY_MS, "day")]
        {
            if n != 0 {
                write!(f, "{space}{n} {unit}{}", if n.abs() == 1 { "" } else { "s" })?;
                space = " ";
            }
        }
        let ms = self.ms % DAY_MS;
        if ms != 0 || space.is_empty() {
            write!(f, "{space}{}{}", if ms < 0 { "-" } else { "" }, time::format(ms.abs() * 1000))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn text_and_packed_forms_round_trip(months in -99_999..99_999, ms: i64, shift in 12..64) {
            let interval = Interval { months, ms: ms >> shift };
            assert_eq!(Interval::parse(&interval.to_string()), Ok(interval));
            assert_eq!(Interval::unpack(interval.pack()), Some(interval));
        }

        #[test]
        fn no_text_causes_a_panic(text in "P?([-+]?[0-9]{0,19}[:. TMDyé]{1,2}){0,4}[0-9]{0,19}") {
            let _ = (Interval::parse(&text), time::parse(&text));
        }
    }
}
