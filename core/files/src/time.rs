//! Parses ISO 8601 and local date formats (31.01.2024, 1/31/2024, 31 Jan 2024) with an optional
//! time. The default zone is UTC. `csv/inference.rs` decides the order of day and month.

use crate::event_time::TimeUnit;
use wellhead_expr::calendar;

/// Which number of a date comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    #[default]
    DayFirst,
    MonthFirst,
    /// For two-digit years; a four-digit year is recognized in any order.
    YearFirst,
}

/// A point in time, and whether the text was a date alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParsedTime {
    pub ms: i64,
    pub date: bool,
}

pub fn parse(text: &str, order: Order) -> Option<ParsedTime> {
    // The first characters rule out most values that are not dates.
    let b = text.as_bytes();
    if b.len() < 6 || b.len() > 40 || !(b[0].is_ascii_digit() || b[0].is_ascii_alphabetic()) {
        return None;
    }
    if b.len() >= 10 && b[4] == b'-' && b[7] == b'-' && b[..4].iter().all(u8::is_ascii_digit) {
        return calendar::parse(text).map(|ms| ParsedTime { ms, date: b.len() == 10 });
    }
    let (date, rest) = date(text, order)?;
    let rest = rest.trim_start_matches([',', 'T']).trim();
    if rest.is_empty() {
        return Some(ParsedTime { ms: date, date: true });
    }
    Some(ParsedTime { ms: date + time(rest)?, date: false })
}

/// The midnight of the date that a text begins with, and what follows it.
fn date(text: &str, order: Order) -> Option<(i64, &str)> {
    let (first, rest) = part(text)?;
    let between = rest.chars().next()?;
    let (second, rest) = part(after(rest, between)?)?;
    let (third, rest) = part(after(rest, between)?)?;
    if rest.starts_with(|c: char| c.is_ascii_alphanumeric() && c != 'T')
        || rest.starts_with(between) && between != ' '
    {
        return None;
    }

    let (year, month, day) = match (first, second, third) {
        (Part::Number(d, _), Part::Month(m), Part::Number(y, n))
            if matches!(between, ' ' | '-' | '.' | '/') =>
        {
            (year(y, n)?, m, d)
        }
        (Part::Month(m), Part::Number(d, _), Part::Number(y, 4)) if between == ' ' => (y, m, d),
        (Part::Number(y, 4), Part::Number(m, _), Part::Number(d, 1 | 2))
            if matches!(between, '/' | '.' | '-') =>
        {
            (y, m, d)
        }
        (Part::Number(a, n), Part::Number(b, m), Part::Number(c, len)) => {
            // Of two digits each it could be a version or a year first; only the usual signs and
            // widths are a date.
            let short = len == 2
                && n == 2
                && m == 2
                && (matches!(between, '.' | '/') || order == Order::YearFirst);
            match between {
                '.' | '/' | '-' if len == 4 || short => {}
                _ => return None,
            }
            match order {
                Order::YearFirst if len == 2 => (year(a, n)?, b, c),
                Order::MonthFirst if between != '.' => (year(c, len)?, a, b),
                _ => (year(c, len)?, b, a),
            }
        }
        _ => return None,
    };

    let sound = (1..=12).contains(&month) && (1..=calendar::days_in(year, month)).contains(&day);
    sound.then(|| (calendar::days_of(year, month, day) * calendar::DAY_MS, rest))
}

fn after(rest: &str, between: char) -> Option<&str> {
    // "Jan 31, 2024"
    rest.strip_prefix(", ").filter(|_| between == ' ').or_else(|| rest.strip_prefix(between))
}

/// Two-digit years up to 69 are in this century.
fn year(y: i64, digits: usize) -> Option<i64> {
    match digits {
        4 => Some(y),
        2 => Some(if y < 70 { 2000 + y } else { 1900 + y }),
        _ => None,
    }
}

enum Part {
    /// With its number of digits.
    Number(i64, usize),
    Month(i64),
}

fn part(text: &str) -> Option<(Part, &str)> {
    let numeric = text.starts_with(|c: char| c.is_ascii_digit());
    let end = text
        .find(|c: char| if numeric { !c.is_ascii_digit() } else { !c.is_ascii_alphabetic() })
        .unwrap_or(text.len());
    let (head, rest) = text.split_at(end);
    if numeric {
        return (end <= 4).then(|| Some((Part::Number(head.parse().ok()?, end), rest)))?;
    }
    const MONTHS: [&str; 12] = [
        "january",
        "february",
        "march",
        "april",
        "may",
        "june",
        "july",
        "august",
        "september",
        "october",
        "november",
        "december",
    ];
    let lower = head.to_ascii_lowercase();
    let month = MONTHS.iter().position(|m| {
        *m == lower
            || (lower.len() == 3 && m.starts_with(&lower))
            || (lower == "sept" && *m == "september")
    })?;
    Some((Part::Month(month as i64 + 1), rest))
}

/// Milliseconds of "9:05", "21:05:30.250" or "9:05 PM", perhaps with Z or an offset behind.
fn time(text: &str) -> Option<i64> {
    let lower = text.to_ascii_lowercase();
    let half = [("am", 0), ("pm", 12)]
        .iter()
        .find_map(|(end, hours)| Some((lower.strip_suffix(end)?, *hours)));
    let (clock, half) = half.map_or((text, None), |(clock, hours)| (clock.trim(), Some(hours)));
    let (hour, rest) = clock.split_once(':')?;
    let hour: i64 = hour
        .parse()
        .ok()
        .filter(|_| hour.len() <= 2 && hour.bytes().all(|b| b.is_ascii_digit()))?;
    let hour = match half {
        Some(half) => (1..=12).contains(&hour).then_some(hour % 12 + half)?,
        None => hour,
    };
    // The rest is an ISO 8601 time, so parse it on the date of the epoch.
    calendar::parse(&format!("1970-01-01T{hour:02}:{rest}"))
}

/// The time of a spreadsheet's day number: whole days since the end of 1899, the time as their
/// fraction.
pub fn serial(days: f64) -> Option<ParsedTime> {
    // 25,569 is 1970-01-01; the year 9999 is the last that spreadsheets have.
    (1.0..2_958_466.0).contains(&days).then(|| ParsedTime {
        ms: ((days - 25_569.0) * 86_400_000.0).round() as i64,
        date: days.fract() == 0.0,
    })
}

/// Converts a Unix time to milliseconds. Its unit (s, ms, us or ns) is inferred from its magnitude.
pub fn epoch(n: i64) -> i64 {
    TimeUnit::guess(n).millis(n)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_as_written() {
        use Order::{DayFirst, MonthFirst, YearFirst};
        const DAY: i64 = 86_400_000;
        let jan31 = 19_753 * DAY;
        for (text, order, want) in [
            ("2024-01-31", DayFirst, Some(jan31)),
            ("2024-01-31T10:00:00+01:00", DayFirst, Some(jan31 + 9 * 3_600_000)),
            ("2024/01/31", MonthFirst, Some(jan31)),
            ("2024/1/31 9:05", MonthFirst, Some(jan31 + 32_700_000)),
            ("31.01.2024", MonthFirst, Some(jan31)),
            ("31.1.24", DayFirst, None),
            ("31.01.24", DayFirst, Some(jan31)),
            ("31/01/2024", DayFirst, Some(jan31)),
            ("31/01/2024", MonthFirst, None),
            ("1/31/2024", MonthFirst, Some(jan31)),
            ("1/31/2024 9:05 PM", MonthFirst, Some(jan31 + 75_900_000)),
            ("1/31/2024 12:00:30 AM", MonthFirst, Some(jan31 + 30_000)),
            ("31-01-2024", DayFirst, Some(jan31)),
            ("24-01-31", YearFirst, Some(jan31)),
            ("24-01-31", DayFirst, None),
            ("31 Jan 2024", MonthFirst, Some(jan31)),
            ("31-Jan-24", MonthFirst, Some(jan31)),
            ("January 31, 2024", DayFirst, Some(jan31)),
            ("Jan 31 2024, 00:00", DayFirst, Some(jan31)),
            ("30/02/2024", DayFirst, None),
            ("1.2.3", DayFirst, None),
            ("192.168.1.10", DayFirst, None),
            ("10.0.2024.1", DayFirst, None),
            ("1/2/2024x", DayFirst, None),
            ("12:30:00", DayFirst, None),
            ("31/01/2024 25:00", DayFirst, None),
            ("March", DayFirst, None),
            ("May be 2024", DayFirst, None),
            ("é1/2/2024", DayFirst, None),
        ] {
            assert_eq!(parse(text, order).map(|w| w.ms), want, "{text} {order:?}");
        }
        assert_eq!(serial(45_322.5), Some(ParsedTime { ms: jan31 + DAY / 2, date: false }));
    }
}
