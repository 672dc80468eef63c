//! An event's type and id, as headers of CloudEvents' Kafka protocol binding in binary mode.
//!
//! A type makes an event a CloudEvent, so it also gets the other required attributes. The caller's
//! own headers replace their defaults.

use super::append::NewEvent;
use std::fmt::Write;
use wellhead_base::{Code, Error, Result};

pub(super) const TYPE_HEADER: &str = "ce_type";
pub(super) const ID_HEADER: &str = "ce_id";
const SOURCE_HEADER: &str = "ce_source";
const SPEC_VERSION_HEADER: &str = "ce_specversion";
const CONTENT_TYPE_HEADER: &str = "content-type";

impl NewEvent<'_> {
    pub(super) fn has_attributes(&self) -> bool {
        self.event_type.is_some() || self.id.is_some() || self.content_type.is_some()
    }

    /// The headers to write after the event's own.
    pub(super) fn attribute_headers(&self, topic: &str) -> Result<Vec<(&'static str, String)>> {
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
        }
        defaults.extend(self.content_type.map(|text| (CONTENT_TYPE_HEADER, text.to_owned())));
        headers.extend(defaults.into_iter().filter(|(name, _)| !has_header(name)));
        Ok(headers)
    }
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
