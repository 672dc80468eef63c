//! Topic ids, topic name validation, and the names that Wellhead keeps for itself.

use data_encoding::BASE64URL_NOPAD;
use std::fmt;

/// Begins the groups, transactional ids and internal topics of stored queries.
pub const QUERY_PREFIX: &str = "wellhead-query-";
/// Begins the groups and transactional ids of `wellhead load`.
pub const LOAD_PREFIX: &str = "wellhead-load-";

/// The `application.id` of the stored query with this id in the catalog.
pub fn query_application(id: u64) -> String {
    format!("{QUERY_PREFIX}{id:016x}")
}

/// A topic id (KIP-516): a random UUID that distinguishes a recreated topic from its predecessor.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct TopicId(pub [u8; 16]);

impl TopicId {
    /// Kafka's null id, used when a topic is identified by name.
    pub const ZERO: Self = Self([0; 16]);
    /// Kafka's reserved id of `__cluster_metadata`.
    pub const METADATA: Self = Self([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

    pub fn is_zero(self) -> bool {
        self == Self::ZERO
    }
    /// A random (version 4) UUID made of 16 random bytes.
    pub const fn from_random(mut b: [u8; 16]) -> Self {
        b[6] = b[6] & 0x0f | 0x40;
        b[8] = b[8] & 0x3f | 0x80;
        Self(b)
    }
    /// Parses Kafka's text form: 22 characters of URL-safe base64 without padding.
    pub fn parse(s: &str) -> Option<Self> {
        BASE64URL_NOPAD.decode(s.as_bytes()).ok()?.try_into().ok().map(Self)
    }
}

impl fmt::Display for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE64URL_NOPAD.encode(&self.0))
    }
}
impl fmt::Debug for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Whether Kafka accepts `name` for a topic: 1 to 249 of `[a-zA-Z0-9._-]`, and neither `.` nor
/// `..`.
pub fn topic_name_valid(name: &str) -> bool {
    !name.is_empty()
        && name.len() <= crate::limits::TOPIC_NAME_LEN_MAX
        && name != "."
        && name != ".."
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_ids_round_trip_as_text() {
        let drawn = TopicId::from_random([7; 16]);
        for id in [TopicId::ZERO, TopicId::METADATA, TopicId([0xff; 16]), drawn] {
            assert_eq!(TopicId::parse(&id.to_string()), Some(id));
        }
        assert_eq!(TopicId::METADATA.to_string(), "AAAAAAAAAAAAAAAAAAAAAQ");
        for bad in ["", "R", "!", "QA"].map(|end| "A".repeat(21) + end) {
            assert_eq!(TopicId::parse(&bad), None, "{bad}");
        }
    }

    #[test]
    fn topic_names_are_kafkas() {
        for good in ["a", "a.b_c-D9", "...", &"x".repeat(249)] {
            assert!(topic_name_valid(good), "{good}");
        }
        for bad in ["", ".", "..", "a/b", "a b", "ä", &"x".repeat(250)] {
            assert!(!topic_name_valid(bad), "{bad}");
        }
    }
}
