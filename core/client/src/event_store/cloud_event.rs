//! An event's type and id, as headers of CloudEvents' Kafka protocol binding in binary mode.
//!
//! A type makes an event a CloudEvent, so it also gets the other required attributes. The caller's
//! own headers replace their defaults. An event in structured mode is read as in binary mode.

use super::append::NewEvent;
use super::read::RecordedEvent;
use crate::cloud_event::{CONTENT_TYPE_HEADER, Envelope};
use std::fmt::Write;
use wellhead_base::{Code, Error, Result};

pub(super) const TYPE_HEADER: &str = "ce_type";
pub(super) const ID_HEADER: &str = "ce_id";
const SOURCE_HEADER: &str = "ce_source";
const SPEC_VERSION_HEADER: &str = "ce_specversion";
const TIME_HEADER: &str = "ce_time";
const DAY_MS: i64 = 86_400_000;
/// RFC 3339 ends with the year 9999.
const TIME_MS_END: i64 = 253_402_300_800_000;

impl NewEvent<'_> {
    pub(super) fn has_attributes(&self) -> bool {
        self.event_type.is_some() || self.id.is_some() || self.content_type.is_some()
    }

    /// The headers to write after the event's own.
    pub(super) fn attribute_headers(
        &self,
        topic: &str,
        timestamp_ms: i64,
    ) -> Result<Vec<(&'static str, String)>> {
        let has_header = |name: &str| self.headers.iter().any(|(given, _)| *given == name);
        let mut headers = Vec::new();
        for (name, value) in [(TYPE_HEADER, self.event_type), (ID_HEADER, self.id)] {
            let problem = match value {
                None => continue,
                Some("") => "is empty",
                Some(text) if text.contains(char::is_control) => "has a control character",
                Some(_) if has_header(name) => "is also among its headers; remove that header",
                Some(text) => {
                    headers.push((name, text.to_owned()));
                    continue;
                }
            };
            let reason = format!("cannot append to topic {topic}: an event's {name} {problem}");
            return Err(Error::invalid_arg(reason));
        }

        let mut defaults = Vec::new();
        if self.event_type.is_some() {
            if self.id.is_none() {
                defaults.push((ID_HEADER, random_uuid()?));
            }
            defaults.push((SOURCE_HEADER, format!("/topics/{topic}")));
            defaults.push((SPEC_VERSION_HEADER, "1.0".to_owned()));
            defaults.extend(rfc3339(timestamp_ms).map(|time| (TIME_HEADER, time)));
        }
        defaults.extend(self.content_type.map(|text| (CONTENT_TYPE_HEADER, text.to_owned())));
        headers.extend(defaults.into_iter().filter(|(name, _)| !has_header(name)));
        Ok(headers)
    }
}

impl RecordedEvent {
    /// Converts an event in structured mode. Versions and repeated appends compare stored values,
    /// so this is the last step of a read.
    pub(super) fn into_binary_mode(self) -> RecordedEvent {
        let own = || self.headers.iter().map(|(name, value)| (&**name, value.as_deref()));
        let binary = Envelope::of(self.value.as_deref(), own())
            .and_then(|event| Some((event.data()?.into_owned(), event.binary_headers(own()))));
        match binary {
            Some((value, headers)) => RecordedEvent { value: Some(value), headers, ..self },
            None => self,
        }
    }
}

/// A time since 1970 in UTC. The clients depend on no calendar crate.
fn rfc3339(ms: i64) -> Option<String> {
    if !(0..TIME_MS_END).contains(&ms) {
        return None;
    }
    let days_before = |year: i64| {
        let leap_days = |year: i64| year / 4 - year / 100 + year / 400;
        (year - 1970) * 365 + leap_days(year - 1) - leap_days(1969)
    };
    let year = (1970 + ms / DAY_MS / 366..10_000).find(|y| days_before(y + 1) > ms / DAY_MS)?;
    let february = days_before(year + 1) - days_before(year) - 337;
    let (mut month, mut day) = (1, ms / DAY_MS - days_before(year) + 1);
    for length in [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30] {
        if day <= length {
            break;
        }
        (month, day) = (month + 1, day - length);
    }
    let (hour, minute, second) = (ms / 3_600_000 % 24, ms / 60_000 % 60, ms / 1000 % 60);
    Some(format!("{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", ms % 1000))
}

/// A UUID of version 4 (RFC 9562).
fn random_uuid() -> Result<String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)
        .map_err(|e| Error::new(Code::FAIL, format!("cannot generate an event's id: {e}")))?;
    (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
    let mut text = String::with_capacity(36);
    for (i, byte) in bytes.iter().enumerate() {
        let separator = if matches!(i, 4 | 6 | 8 | 10) { "-" } else { "" };
        write!(text, "{separator}{byte:02x}").expect("a string accepts any text");
    }
    Ok(text)
}
