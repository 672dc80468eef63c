//! Parses time arguments. The default zone is UTC; named zones are not supported.

use crate::fail::{Failure, Result};
use crate::stderr::note;
use wellhead::streams::calendar;

/// Fewer milliseconds than these lie before March 1973: more likely they are seconds, or a date.
const EARLY_MS: i64 = 100_000_000_000;

/// Parses a time argument, and reports how an ambiguous number is interpreted.
pub fn given(text: &str) -> Result<i64> {
    const FORMS: &str = "Write it like 2026-01-31, 2026-01-31T12:00:00Z or 2026-01-31T13:00+01:00.";
    let ms = parse(text)
        .ok_or_else(|| Failure::new(format!("\"{text}\" is not a valid time")).hint(FORMS))?;
    if (1..EARLY_MS).contains(&ms) && !text.contains('-') {
        let mut taken = Vec::new();
        calendar::write(ms, &mut taken);
        let taken = String::from_utf8_lossy(&taken);
        note(format_args!("{text} is taken as milliseconds since 1970: {taken}. {FORMS}"));
    }
    Ok(ms)
}

/// Milliseconds since the epoch from digits, or from a date and perhaps a time: `2026-01-31`,
/// `2026-01-31T12:00`, `2026-01-31 12:00:00.250+02:00`. Without a zone it is UTC.
fn parse(s: &str) -> Option<i64> {
    let s = s.trim();
    if !s.is_empty() && s.bytes().all(|b| b.is_ascii_digit()) {
        return s.parse().ok();
    }
    calendar::parse_lenient(s.trim_suffix("UTC"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read() {
        for (text, ms) in [
            ("0", 0),
            ("1700000000123", 1_700_000_000_123),
            ("1970-01-01", 0),
            ("2023-11-14T22:13:20Z", 1_700_000_000_000),
            ("2023-11-14 22:13:20", 1_700_000_000_000),
            ("2023-11-14T22:13:20.123Z", 1_700_000_000_123),
            ("2023-11-14T22:13:20.1234567Z", 1_700_000_000_123),
            ("2023-11-15T00:13:20+02:00", 1_700_000_000_000),
            ("2023-11-14T16:43:20-0530", 1_700_000_000_000),
            ("2024-02-29T00:00", 1_709_164_800_000),
            ("2024-2-29 0:0:0", 1_709_164_800_000),
            ("2024-02-29 00:00:00 UTC", 1_709_164_800_000),
            ("2024-02-29Z", 1_709_164_800_000),
            ("2024-02-29T", 1_709_164_800_000),
            ("2024-02-29T2+02", 1_709_164_800_000),
            ("2024-02-29T+02:00", 1_709_157_600_000),
            ("2024-02-29 02:00:00 +02:00", 1_709_164_800_000),
            ("2026-01-01T00:00:00Z", 1_767_225_600_000),
        ] {
            assert_eq!(parse(text), Some(ms), "{text}");
        }

        for bad in [
            "",
            "yesterday",
            "2023-13-01",
            "2023-02-29",
            "2023-1-32",
            "2023-01-01T25:00",
            "2023-01-01T10:00+1",
            "2023-01-01T10:61",
            "-5",
            "26-01-05",
            "2023-01-011",
            "2023-01-01-05",
            "2023-01-01T10:00:00.x",
        ] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}
