//! PostgreSQL's intervals. Months and days have no fixed length, so each is a field of its own.

use super::timestamp::{self, DAY, HOUR, MINUTE, SECOND, in_range, parse_span};
use super::zone::Zone;
use crate::calendar::{date_of, days_in, days_of};
use crate::logical::time;
use std::fmt;

/// The radix of the months and of the days in [`Interval::pack`].
const FIELD: i128 = 10_000_000_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interval {
    pub months: i64,
    pub days: i64,
    pub micros: i64,
}

impl Interval {
    /// None if a field, or their sum, exceeds 30,000 years.
    pub fn new(months: i64, days: i64, micros: i64) -> Option<Interval> {
        const MAX: i128 = 10i128.pow(18) - FIELD;
        let parts = [(months, 30 * DAY), (days, DAY), (micros, 1)];
        let parts = parts.map(|(n, unit)| i128::from(n) * i128::from(unit));
        let fits = parts.iter().chain([&parts.iter().sum()]).all(|part| part.abs() < MAX);
        fits.then_some(Interval { months, days, micros })
    }

    /// The microseconds by which intervals compare. A month counts as 30 days.
    pub fn length(self) -> i64 {
        (self.months * 30 + self.days) * DAY + self.micros
    }

    /// One number that orders by length, and whose sums are those of the intervals.
    pub fn pack(self) -> i128 {
        (i128::from(self.length()) * FIELD + i128::from(self.months)) * FIELD
            + i128::from(self.days)
    }

    pub fn unpack(packed: i128) -> Option<Interval> {
        let split = |n: i128| {
            let high = n.checked_add(FIELD / 2)?.div_euclid(FIELD);
            Some((high, n - high * FIELD))
        };
        let (rest, days) = split(packed)?;
        let (length, months) = split(rest)?;
        let micros = length - (months * 30 + days) * i128::from(DAY);
        Interval::new(months as i64, days as i64, micros.try_into().ok()?)
    }

    /// Parses `1 year 2.5 days 04:05 ago`, `1-2`, a number of seconds, or ISO 8601.
    pub fn parse(text: &str) -> Option<Interval> {
        let text = text.trim().to_ascii_lowercase();
        // A load writes a negative duration as `-PT1S`.
        let (unsigned, ago) = text.strip_prefix('-').map_or((&*text, ""), |rest| (rest, " ago"));
        let spelled = unsigned.strip_prefix('p').map(|fields| {
            let (date, time) = fields.split_once('t').unwrap_or((fields, ""));
            format!("{} {time}{ago}", date.replace('m', "mon"))
        });
        // In ISO 8601's alternative format, such as `P0002-10`, a number has no unit after it.
        let lacks_unit =
            |part: &str| part.ends_with(|c: char| c.is_ascii_digit()) && !part.contains(':');
        if spelled.is_some() && unsigned.split('t').any(lacks_unit) {
            return None;
        }
        let text = spelled.as_deref().unwrap_or(&text).trim_start_matches('@').trim();
        let (mut rest, sign) = text.strip_suffix(" ago").map_or((text, 1), |rest| (rest, -1));
        // The SQL standard applies a leading sign to all fields, and PostgreSQL only to the first.
        let mut sum = (!rest.is_empty()).then(Interval::default)?;
        // A unit may be repeated only in ISO 8601.
        let mut units = Vec::new();
        let mut claim = |unit: &'static str| {
            let is_new = spelled.is_some() || !units.contains(&unit);
            units.push(unit);
            is_new.then_some(unit)
        };

        while !rest.is_empty() {
            let is_negative = rest.starts_with('-');
            rest = rest.trim_prefix(['+', '-']).trim_start();
            let amount = take(&mut rest, |c| c.is_ascii_digit() || ".:-".contains(c));
            let unit = take(&mut rest, |c| c.is_ascii_alphabetic());
            let before_clock = rest.split(' ').next().is_some_and(|next| next.contains(':'));

            let part = match (unit, amount.split_once('-')) {
                ("", _) if amount.contains(':') => {
                    ["hour", "minute", "second"]
                        .into_iter()
                        .try_for_each(|unit| claim(unit).map(drop))?;
                    // With a fraction, two fields are minutes and seconds.
                    let lacks_hours = amount.contains('.') && amount.matches(':').count() == 1;
                    let span = if lacks_hours {
                        parse_span(&format!("0:{amount}"))
                    } else {
                        parse_span(amount)
                    };
                    Interval::new(0, 0, span?)
                }
                ("", Some((years, months))) => {
                    let months = timestamp::number(months).filter(|months| *months < 12)?;
                    let years = timestamp::number(years)?.checked_mul(12)?;
                    Interval::new(years.checked_add(months)?, 0, 0)
                }
                ("", None) if before_clock => Interval::of_amount(amount, "day"),
                ("", None) if rest.is_empty() => Interval::of_amount(amount, "second"),
                _ => Interval::of_amount(amount, claim(timestamp::unit(unit)?)?),
            };
            sum = sum.plus(part?, if is_negative { -sign } else { sign })?;
        }
        Some(sum)
    }

    fn plus(self, other: Interval, sign: i64) -> Option<Interval> {
        let Interval { months, days, micros } = other;
        Interval::new(
            self.months + sign * months,
            self.days + sign * days,
            self.micros + sign * micros,
        )
    }

    /// A fraction passes to the next smaller field, but that of a year only to whole months.
    fn of_amount(amount: &str, unit: &str) -> Option<Interval> {
        let (whole, fraction) = amount.split_at(amount.find('.').unwrap_or(amount.len()));
        let whole =
            if whole.is_empty() && fraction.len() > 1 { 0 } else { timestamp::number(whole)? };
        let fraction: f64 = if fraction.len() > 1 { fraction.parse().ok()? } else { 0.0 };
        let times = |unit: i64| {
            whole.checked_mul(unit)?.checked_add((fraction * unit as f64).round_ties_even() as i64)
        };
        let with_days = |months: i64, days: i64, per_unit: f64| {
            let more = fraction * per_unit;
            let micros = (more.fract() * DAY as f64).round_ties_even() as i64;
            Interval::new(months, days.checked_add(more as i64)?, micros)
        };
        match unit {
            "day" => with_days(0, whole, 1.0),
            "week" => with_days(0, whole.checked_mul(7)?, 7.0),
            "month" => with_days(whole, 0, 30.0),
            "year" => Interval::new(times(12)?, 0, 0),
            "decade" => Interval::new(times(120)?, 0, 0),
            "century" => Interval::new(times(1200)?, 0, 0),
            "millennium" => Interval::new(times(12_000)?, 0, 0),
            _ => Interval::new(0, 0, times(timestamp::unit_length(unit)?)?),
        }
    }

    /// Multiplies or divides each field with `apply`, and passes the fractions down.
    pub(crate) fn scale(self, apply: &dyn Fn(f64) -> f64) -> Option<Interval> {
        let round = |x: f64| (x * 1e6).round_ties_even() / 1e6;
        let (months, days) = (apply(self.months as f64), apply(self.days as f64));
        let month_days = round(months.fract() * 30.0);
        let seconds = round((days.fract() + month_days.fract()) * 86_400.0);
        let days = days.trunc() + month_days.trunc() + (seconds / 86_400.0).trunc();
        let micros = (apply(self.micros as f64) + seconds % 86_400.0 * 1e6).round_ties_even();
        let is_finite = [months, days, micros].iter().all(|x| x.is_finite());
        Interval::new(months as i64, days as i64, micros as i64).filter(|_| is_finite)
    }

    /// Moves whole days out of the time, whole months out of the days, or both. The fields that
    /// it changes get one sign.
    pub(crate) fn justify(self, hours: bool, days: bool) -> Option<Interval> {
        let Interval { months, micros, .. } = self;
        match (hours, days) {
            (true, true) => {
                let length = self.length();
                Interval::new(length / (30 * DAY), length / DAY % 30, length % DAY)
            }
            (true, false) => {
                let length = self.days * DAY + micros;
                Interval::new(months, length / DAY, length % DAY)
            }
            _ => Interval::new(
                (months * 30 + self.days) / 30,
                (months * 30 + self.days) % 30,
                micros,
            ),
        }
    }

    /// Subtracts local times field by field, and borrows from the earlier one's month.
    pub(crate) fn age(to: i64, from: i64) -> Option<Interval> {
        let fields = |time: i64| {
            let (year, month, day) = date_of(in_range(time)?.div_euclid(DAY));
            Some((year * 12 + month, day * DAY + time.rem_euclid(DAY), days_in(year, month)))
        };
        let (early, late) = (fields(from.min(to))?, fields(from.max(to))?);
        let (borrow, sign) = (i64::from(late.1 < early.1), if to < from { -1 } else { 1 });
        let rest = sign * (late.1 - early.1 + borrow * early.2 * DAY);
        Interval::new(sign * (late.0 - early.0 - borrow), rest / DAY, rest % DAY)
    }

    /// Adds the months, then the days, each to the local time, and then the rest to the instant.
    pub(crate) fn add_to(self, mut time: i64, zone: Zone) -> Option<i64> {
        if self.months != 0 {
            let local = in_range(zone.to_local(time)?)?;
            let (year, month, day) = date_of(local.div_euclid(DAY));
            let months = year * 12 + month - 1 + self.months;
            let (year, month) = (months.div_euclid(12), months.rem_euclid(12) + 1);
            let day = days_of(year, month, day.min(days_in(year, month)));
            time = zone.to_instant(day * DAY + local.rem_euclid(DAY))?;
        }
        if self.days != 0 {
            time = zone.to_instant(zone.to_local(time)?.checked_add(self.days * DAY)?)?;
        }
        in_range(time.checked_add(self.micros)?)
    }

    /// A field of EXTRACT, or `length`. The epoch, seconds and milliseconds are microseconds.
    pub(crate) fn field(self, unit: &str) -> Option<i64> {
        let Interval { months, days, micros } = self;
        Some(match unit {
            "length" => self.length(),
            // A year has 365.25 days here.
            "epoch" => self.length() + months / 12 * (21 * DAY / 4),
            "microsecond" | "millisecond" | "second" => micros % MINUTE,
            "minute" => micros / MINUTE % 60,
            "hour" => micros / HOUR,
            "day" => days,
            "month" => months % 12,
            "quarter" => months % 12 / 3 + 1,
            "year" => months / 12,
            "decade" => months / 120,
            "century" => months / 1200,
            "millennium" => months / 12_000,
            _ => return None,
        })
    }

    pub(crate) fn truncate(self, unit: &str) -> Option<Interval> {
        let whole_months = |n: i64| Interval::new(self.months / n * n, 0, 0);
        match unit {
            "month" => whole_months(1),
            "quarter" => whole_months(3),
            "year" => whole_months(12),
            "day" => Some(Interval { micros: 0, ..self }),
            _ => timestamp::unit_length(unit)
                .map(|n| Interval { micros: self.micros / n * n, ..self }),
        }
    }
}

/// Whether the size of its numbers is all that keeps a text from being an interval.
pub(crate) fn has_only_large_numbers(text: &str) -> bool {
    let mut small: Vec<char> =
        text.chars().map(|c| if c.is_ascii_digit() { '1' } else { c }).collect();
    small.dedup_by(|a, b| *a == '1' && *b == '1');
    let is_iso_with_numbers_alone = |c: &char| "PT1-:.".contains(*c);
    small.first() == Some(&'P') && small.iter().all(is_iso_with_numbers_alone)
        || Interval::parse(&String::from_iter(small)).is_some()
}

/// Takes the leading characters that match, and the spaces and commas after them.
fn take<'a>(rest: &mut &'a str, matches: fn(char) -> bool) -> &'a str {
    let (head, tail) = rest.split_at(rest.find(|c| !matches(c)).unwrap_or(rest.len()));
    *rest = tail.trim_start_matches([' ', ',']);
    head
}

/// PostgreSQL's output, which a column stores too: `1 year 2 mons -3 days +04:05:06.5`.
impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut space, mut plus) = ("", "");
        for (n, unit) in [(self.months / 12, "year"), (self.months % 12, "mon"), (self.days, "day")]
        {
            if n != 0 {
                let sign = if n > 0 { plus } else { "" };
                write!(f, "{space}{sign}{n} {unit}{}", if n == 1 { "" } else { "s" })?;
                (space, plus) = (" ", if n < 0 { "+" } else { "" });
            }
        }
        if self.micros != 0 || space.is_empty() {
            let sign = if self.micros < 0 { "-" } else { plus };
            write!(f, "{space}{sign}{}", time::format(self.micros.abs()))?;
        }
        Ok(())
    }
}

/// The seconds of `make_time` and `make_interval`.
pub(crate) fn micros_of_seconds(seconds: f64) -> Option<i64> {
    let micros = (seconds * SECOND as f64).round_ties_even();
    (micros.abs() < 9e18).then_some(micros as i64)
}
