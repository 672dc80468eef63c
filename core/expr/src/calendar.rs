//! Converts between epoch milliseconds, UTC dates and ISO 8601 text. Text may have a numeric
//! offset; named time zones are not supported.
//!
//! chrono's years end at 262,142, and timestamps go further. Dates are therefore mapped into one
//! 400-year era, the period of the Gregorian calendar.

use chrono::{Datelike, NaiveDate};

pub const DAY_MS: i64 = 86_400_000;
const ERA_YEARS: i64 = 400;
const ERA_DAYS: i64 = 146_097;
/// 1970-01-01 as a chrono day number, where 0001-01-01 is day 1.
const EPOCH: i64 = 719_163;

/// PostgreSQL's `infinity` and `-infinity`, as Debezium writes them in a MicroTimestamp.
pub const INFINITY_MS: i64 = 9_223_372_036_825_200;
pub const NEGATIVE_INFINITY_MS: i64 = -9_223_372_036_832_400;

/// Whether a time stands for one of them. Debezium's versions differ by hours, and so does a date.
pub fn is_infinite(ms: i64) -> bool {
    ms.unsigned_abs().abs_diff(INFINITY_MS as u64) < 2 * DAY_MS as u64
}

/// Days since the epoch of a date. The month is clamped to 1..=12.
#[inline]
pub fn days_of(year: i64, month: i64, day: i64) -> i64 {
    /// From 1 March of the year 0 to the epoch.
    const EPOCH_FROM_MARCH: i64 = 719_468;

    // A year that begins in March has its leap day at the end.
    let month = month.clamp(1, 12);
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let of_era = year.rem_euclid(ERA_YEARS);
    let days = of_era * 365 + of_era / 4 - of_era / 100 + (153 * month + 2) / 5 + day - 1;
    year.div_euclid(ERA_YEARS) * ERA_DAYS + days - EPOCH_FROM_MARCH
}

/// Year, month (1 to 12) and day (1 to 31) of a day since the epoch.
pub fn date_of(days: i64) -> (i64, i64, i64) {
    let of_era = (days.rem_euclid(ERA_DAYS) + EPOCH) as i32;
    let date = NaiveDate::from_num_days_from_ce_opt(of_era).expect("between 1970 and 2370");
    let year = days.div_euclid(ERA_DAYS) * ERA_YEARS + i64::from(date.year());
    (year, date.month().into(), date.day().into())
}

pub fn days_in(year: i64, month: i64) -> i64 {
    let (year, month) = (year.rem_euclid(ERA_YEARS) as i32, month.clamp(1, 12) as u32);
    let first = NaiveDate::from_ymd_opt(year, month, 1).expect("every month has a first day");
    first.num_days_in_month().into()
}

/// Whether the text has a time of day that is no whole millisecond, such as `10:00:00.000123`.
#[doc(hidden)]
pub fn has_sub_millisecond_digits(text: &[u8]) -> bool {
    sub_millisecond_digits(text).is_some()
}

/// Those digits, unless they are all zero.
#[doc(hidden)]
pub fn sub_millisecond_digits(text: &[u8]) -> Option<&[u8]> {
    text.windows(5).enumerate().find_map(|(at, seconds)| {
        let [b'0'..=b'9', b':', b'0'..=b'9', b'0'..=b'9', b'.' | b','] = seconds else {
            return None;
        };
        let fraction = &text[at + 5..];
        let digits = fraction.get(3..fraction.iter().take_while(|b| b.is_ascii_digit()).count())?;
        digits.iter().any(|digit| *digit != b'0').then_some(digits)
    })
}

struct TextCursor<'a>(&'a [u8]);
impl TextCursor<'_> {
    fn digits(&mut self, n: usize) -> Option<i64> {
        let (head, rest) = self.0.split_at_checked(n)?;
        if !head.iter().all(u8::is_ascii_digit) {
            return None;
        }
        self.0 = rest;
        Some(head.iter().fold(0, |x, d| x * 10 + i64::from(d - b'0')))
    }
    /// Reads two digits or, if lenient, one.
    fn field(&mut self, lenient: bool) -> Option<i64> {
        self.digits(2).or_else(|| if lenient { self.digits(1) } else { None })
    }
    fn eat(&mut self, any: &[u8]) -> Option<u8> {
        let (first, rest) = self.0.split_first()?;
        any.contains(first).then(|| {
            self.0 = rest;
            *first
        })
    }
}

/// Parses an ISO 8601 date (`2024-02-29`, at midnight) or timestamp (`2024-02-29T12:30:05.250Z`)
/// into epoch milliseconds. Returns `None` for invalid text and for dates such as 30 February.
///
/// A space may replace the `T`. Seconds and the fraction are optional, and digits below a
/// millisecond are dropped. The offset is `Z` (the default), or `+01:00`, `+0100` or `+01` after an
/// optional space.
pub fn parse(text: &str) -> Option<i64> {
    Some(read(text, false)?.0.div_euclid(1000))
}

/// Like [`parse`], in microseconds. None also for a leap second, and for more than six digits of a
/// fraction.
#[inline]
pub fn parse_micros(text: &str) -> Option<i64> {
    let (micros, is_exact) = read(text, false)?;
    is_exact.then_some(micros)
}

/// A faster [`parse_micros`] for what most encoders write: `2024-02-29T12:30:05`, then no, three or
/// six digits of a fraction, and an optional `Z`. None for any other text.
#[inline]
pub(crate) fn parse_usual(text: &[u8]) -> Option<i64> {
    let text = text.strip_suffix(b"Z").unwrap_or(text);
    let date = DigitPairs::of(*text.first_chunk()?, *b"0000-00-")?;
    let day = DigitPairs::of(*text.get(5..)?.first_chunk()?, *b"00-00T00")?.at(3);
    let clock = DigitPairs::of(*text.get(11..)?.first_chunk()?, *b"00:00:00")?;
    let micros = match text.len() {
        19 => 0,
        23 => {
            let fraction = DigitPairs::of(*text.last_chunk()?, *b"0:00.000")?;
            fraction.at(5) * 10_000 + fraction.at(7) * 100
        }
        26 => {
            let fraction = DigitPairs::of(*text.last_chunk()?, *b"0.000000")?;
            fraction.at(2) * 10_000 + fraction.at(4) * 100 + fraction.at(6)
        }
        _ => return None,
    };

    let (year, month) = (date.at(0) * 100 + date.at(2), date.at(5));
    let [hour, minute, second] = [clock.at(0), clock.at(3), clock.at(6)];
    let is_date =
        (1..=12).contains(&month) && day > 0 && (day <= 28 || day <= days_in(year, month));
    if !is_date || hour > 23 || minute > 59 || second > 59 {
        return None;
    }
    let seconds = ((days_of(year, month, day) * 24 + hour) * 60 + minute) * 60 + second;
    Some(seconds * 1_000_000 + micros)
}

/// Eight bytes of a text, which are read together.
struct DigitPairs(u64);

impl DigitPairs {
    /// None unless the text has a digit at each `0` of the pattern, and its other bytes elsewhere.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the pattern must be a constant")]
    fn of(text: [u8; 8], pattern: [u8; 8]) -> Option<DigitPairs> {
        let digits = u64::from_le_bytes(text) ^ u64::from_le_bytes(pattern);

        // The sum sets the high bit of a byte that exceeds 9, or 0 for a separator.
        let room = u64::from_le_bytes(pattern.map(|byte| if byte == b'0' { 0x76 } else { 0x7f }));
        let is_match = (digits | digits.wrapping_add(room)) & 0x8080_8080_8080_8080 == 0;
        is_match.then(|| DigitPairs(digits * 10 + (digits >> 8)))
    }

    /// The number of two digits that begins at a position. After the last byte comes a zero.
    fn at(&self, position: u32) -> i64 {
        i64::from((self.0 >> (8 * position)) as u8)
    }
}

/// A lenient [`parse`] for user input. Leading zeros may be omitted (`2024-2-9 8:05`), and so may
/// the minutes or the whole time of day (`2024-02-09T08+01`, `2024-02-09Z`).
pub fn parse_lenient(text: &str) -> Option<i64> {
    Some(read(text, true)?.0.div_euclid(1000))
}

/// Returns the microseconds, and whether they are all that the text says.
#[inline]
fn read(text: &str, lenient: bool) -> Option<(i64, bool)> {
    let mut t = TextCursor(text.trim_ascii().as_bytes());
    let year = t.digits(4)?;
    t.eat(b"-")?;
    let month = t.field(lenient)?;
    t.eat(b"-")?;
    let day = t.field(lenient)?;
    if !(1..=12).contains(&month) || day < 1 || day > 28 && day > days_in(year, month) {
        return None;
    }

    let midnight = days_of(year, month, day) * DAY_MS * 1000;
    if t.0.is_empty() {
        return Some((midnight, true));
    }
    if t.eat(b"Tt ").is_none() && !t.0.eq_ignore_ascii_case(b"Z") {
        return None;
    }

    let clock = t.0.first().is_some_and(u8::is_ascii_digit);
    let (mut hour, mut minute, mut second, mut micros) = (0, 0, 0, 0);
    let mut is_exact = true;
    if clock {
        hour = t.field(lenient)?;
    }
    if clock && t.eat(b":").is_some() {
        minute = t.field(lenient)?;
        if t.eat(b":").is_some() {
            second = t.field(lenient)?;
            if t.eat(b".,").is_some() {
                let n = t.0.iter().take_while(|b| b.is_ascii_digit()).count();
                let digit = |i: usize| if i < n { i64::from(t.0[i] - b'0') } else { 0 };
                micros = (0..6).fold(0, |micros, i| micros * 10 + digit(i));
                is_exact = n <= 6;
                if n == 0 && !lenient {
                    return None;
                }
                t.0 = &t.0[n..];
            }
        }
    } else if !lenient {
        return None;
    }

    // Unix time has no leap seconds, so one maps to the last microsecond of its minute.
    if hour > 23 || minute > 59 || second > 60 {
        return None;
    }
    if second == 60 {
        (second, micros, is_exact) = (59, 999_999, false);
    }

    let local = midnight + ((hour * 60 + minute) * 60 + second) * 1_000_000 + micros;
    if t.0.is_empty() || (t.eat(b"Zz").is_some() && t.0.is_empty()) {
        return Some((local, is_exact));
    }

    t.eat(b" ");
    let sign = if t.eat(b"+-")? == b'+' { 1 } else { -1 };
    let hours = t.digits(2)?;
    let minutes = if t.0.is_empty() {
        0
    } else {
        t.eat(b":");
        t.digits(2)?
    };
    (t.0.is_empty() && hours < 24 && minutes < 60)
        .then_some((local - sign * (hours * 60 + minutes) * 60_000_000, is_exact))
}

/// Appends a timestamp as `2024-02-29T12:30:05.250Z`. Years outside 0 to 9999 have a sign, as in
/// ISO 8601; [`parse`] does not accept those.
pub fn write(ms: i64, out: &mut Vec<u8>) {
    use std::io::Write;
    let (year, month, day) = date_of(ms.div_euclid(DAY_MS));
    let rest = ms.rem_euclid(DAY_MS);
    let (hour, minute, second, milli) =
        (rest / 3_600_000, rest / 60_000 % 60, rest / 1000 % 60, rest % 1000);
    let wrote = if (0..=9999).contains(&year) {
        write!(out, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{milli:03}Z")
    } else {
        write!(out, "{year:+07}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{milli:03}Z")
    };
    wrote.expect("writing to memory cannot fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_as_text() {
        for (text, ms) in [
            ("1970-01-01", Some(0)),
            ("1969-12-31T23:59:59.999Z", Some(-1)),
            ("2023-11-14T22:13:20Z", Some(1_700_000_000_000)),
            ("2023-11-14 22:13:20.5", Some(1_700_000_000_500)),
            ("2023-11-14T23:13:20.0509999+01:00", Some(1_700_000_000_050)),
            ("2023-11-14T22:13", Some(1_699_999_980_000)),
            ("2023-11-14T16:43:20-0530", Some(1_700_000_000_000)),
            ("2024-02-29T00:00:00+00", Some(1_709_164_800_000)),
            ("2024-02-29 02:00:00 +02:00", Some(1_709_164_800_000)),
            ("2024-02-29 02:00:00 ", Some(1_709_172_000_000)),
            ("2024-02-29 02:00:00 Z", None),
            ("0000-03-01", Some(-62_162_035_200_000)),
            ("2016-12-31T23:59:60Z", Some(1_483_228_799_999)),
            ("2023-02-29", None),
            ("2024-13-01", None),
            ("2024-1-01", None),
            ("2024-01-01T24:00", None),
            ("2024-01-01T10:00:00.", None),
            ("2024-01-01T10:00:00Zx", None),
            ("2024-01-01T10:00:00+1", None),
            ("1700000000000", None),
            ("", None),
        ] {
            assert_eq!(parse(text), ms, "{text}");
        }
    }

    #[test]
    fn the_faster_parser_agrees_or_declines() {
        for usual in
            ["2024-02-29T23:59:59.250001Z", "0001-12-31T10:00:00.250", "1999-11-30T09:09:09Z"]
        {
            assert_eq!(parse_usual(usual.as_bytes()), Some(parse_micros(usual).unwrap()));

            for (at, byte) in (0..usual.len()).flat_map(|at| (b' '..=b'z').map(move |b| (at, b))) {
                let mut text = usual.as_bytes().to_vec();
                text[at] = byte;
                for text in [&text[..], &text[..=at]] {
                    let text = str::from_utf8(text).unwrap();
                    let fast = parse_usual(text.as_bytes());
                    assert!(fast.is_none() || fast == parse_micros(text), "{text}");
                }
            }
        }
    }

    #[test]
    fn dates_round_trip() {
        for day in (-800_000..3_000_000).step_by(17) {
            let (y, m, d) = date_of(day);
            assert_eq!(days_of(y, m, d), day);
            if (0..=9999).contains(&y) {
                let mut text = Vec::new();
                write(day * DAY_MS + 45_296_789, &mut text);
                let text = String::from_utf8(text).expect("ASCII");
                assert_eq!(parse(&text), Some(day * DAY_MS + 45_296_789), "{text}");
            }
        }
        let mut extremes = Vec::new();
        write(i64::MIN, &mut extremes);
        write(i64::MAX, &mut extremes);
        assert!(extremes.starts_with(b"-292275055-05-16T16:47:04.192Z+292278994"));
    }
}
