//! The text of a time of day, which has microsecond precision.

use crate::calendar::{self, DAY_MS};

pub const DAY_MICROS: i64 = DAY_MS * 1000;

/// The microseconds since midnight of `9:30`, `09:30:05.25` or a timestamp.
pub fn parse(text: &str) -> Option<i64> {
    match parse_clock(text.trim().trim_end_matches('Z')) {
        Some(micros) => (micros <= DAY_MICROS).then_some(micros),
        None => Some(calendar::parse(text)?.rem_euclid(DAY_MS) * 1000),
    }
}

/// The microseconds of `H:MM[:SS[.ffffff]]`, with any number of hours.
pub(super) fn parse_clock(text: &str) -> Option<i64> {
    let number = |s: &str| s.bytes().all(|b| b.is_ascii_digit()).then(|| s.parse::<i64>().ok())?;
    let sixtieths = |s: &str| number(s).filter(|n| *n < 60);
    let (hours, rest) = text.split_once(':')?;
    let (minutes, rest) = rest.split_once(':').unwrap_or((rest, "0"));
    let (seconds, fraction) = rest.split_once('.').unwrap_or((rest, "0"));
    let micros = number(fraction).filter(|_| fraction.len() <= 9)? * 1_000_000
        / 10i64.pow(fraction.len() as u32);
    let within_hour = (sixtieths(minutes)? * 60 + sixtieths(seconds)?) * 1_000_000 + micros;
    number(hours)?.checked_mul(3_600_000_000)?.checked_add(within_hour)
}

/// `HH:MM:SS`, and a fraction without trailing zeros.
pub fn format(micros: i64) -> String {
    let (s, fraction) = (micros / 1_000_000, micros % 1_000_000);
    let mut text = format!("{:02}:{:02}:{:02}.{fraction:06}", s / 3600, s / 60 % 60, s % 60);
    text.truncate(text.trim_end_matches('0').trim_end_matches('.').len());
    text
}
