//! Time zones: IANA names and fixed offsets. A local time is represented like a timestamp, as the
//! instant at which a UTC clock shows it.

use crate::calendar::DAY_MS;
use chrono::{DateTime, Offset, TimeZone};
use chrono_tz::{OffsetComponents, Tz, TzOffset};

#[derive(Clone, Copy)]
pub(crate) enum Zone {
    Fixed {
        offset_ms: i64,
    },
    Named(Tz),
    /// The standard time of a zone, also in its summer.
    Standard(Tz),
}

impl Zone {
    pub const UTC: Zone = Zone::Fixed { offset_ms: 0 };

    /// Parses `Europe/Berlin`, `UTC`, `Z`, `+02`, `+0200` or `+02:00`. `GMT+2` is not accepted,
    /// because POSIX and Java give it opposite signs.
    pub fn parse(text: &str) -> Option<Zone> {
        let Some(digits) = text.strip_prefix(['+', '-']) else {
            let is_utc = ["z", "utc"].iter().any(|name| text.eq_ignore_ascii_case(name));
            return if is_utc { Some(Zone::UTC) } else { text.parse().ok().map(Zone::Named) };
        };
        let (hours, minutes) = digits.split_at_checked(2)?;
        let number = |s: &str| {
            s.parse::<i64>().ok().filter(|_| s.len() == 2 && s.bytes().all(|b| b.is_ascii_digit()))
        };
        let minutes = match minutes {
            "" => 0,
            _ => number(minutes.trim_prefix(':')).filter(|m| *m < 60)?,
        };
        let offset_ms = (number(hours).filter(|h| *h <= 18)? * 60 + minutes) * 60_000;
        Some(Zone::Fixed { offset_ms: if text.starts_with('-') { -offset_ms } else { offset_ms } })
    }

    /// The offset from UTC at an instant. None: the instant is outside the calendar.
    pub fn offset_ms(self, instant: i64) -> Option<i64> {
        Some(match self {
            Zone::Fixed { offset_ms } => offset_ms,
            Zone::Named(tz) => i64::from(rule(tz, instant)?.fix().local_minus_utc()) * 1000,
            Zone::Standard(tz) => rule(tz, instant)?.base_utc_offset().num_milliseconds(),
        })
    }

    pub fn to_local(self, instant: i64) -> Option<i64> {
        instant.checked_add(self.offset_ms(instant)?)
    }

    /// As in `java.time`, a local time that is repeated or skipped has the earlier offset.
    pub fn to_instant(self, local: i64) -> Option<i64> {
        let with_offset_at = |shift| local.checked_sub(self.offset_ms(local.checked_add(shift)?)?);
        let candidates = [with_offset_at(-DAY_MS)?, with_offset_at(DAY_MS)?];
        candidates.into_iter().find(|t| self.to_local(*t) == Some(local)).or(Some(candidates[0]))
    }

    /// The abbreviation at an instant, such as `CEST`.
    pub fn abbreviation(self, instant: i64) -> Option<String> {
        match self {
            Zone::Fixed { offset_ms } => (offset_ms == 0).then(|| "UTC".to_owned()),
            Zone::Named(tz) | Zone::Standard(tz) => Some(rule(tz, instant)?.to_string()),
        }
    }
}

fn rule(tz: Tz, instant: i64) -> Option<TzOffset> {
    Some(tz.offset_from_utc_datetime(&DateTime::from_timestamp_millis(instant)?.naive_utc()))
}
