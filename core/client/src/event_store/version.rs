//! The version of a key, and its text form.

use data_encoding::BASE64URL_NOPAD;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_record::{crc32c, partitioner::crc32};
use wellhead_wire::event_store::KeyVersion;
use wellhead_wire::{Element, Reader, Writer};

/// Applications store versions, so later releases must still parse this format.
const FORMAT_PREFIX: &str = "v1.";

/// The state of one key, as a read or an append saw it.
///
/// Versions are equal if they end with the same event. `Display` and `FromStr` convert to and from
/// URL-safe text. That text also says how far the log was searched, so it may differ between equal
/// versions.
#[derive(Clone, Debug)]
pub struct Version {
    /// One for each partition that may have the key. The first has the latest event.
    positions: Arc<[Position]>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub searched: KeyVersion,
    pub last_event: Option<EventId>,
}

/// A restored log reuses offsets, so an offset alone does not identify an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct EventId {
    pub offset: i64,
    pub value_crc: u32,
}

impl EventId {
    pub fn new(offset: i64, value: Option<&[u8]>) -> Self {
        Self { offset, value_crc: value.map_or(0, crc32c) }
    }
}

impl Version {
    pub(super) fn new(positions: Arc<[Position]>) -> Self {
        assert!(!positions.is_empty(), "a topic has a partition");
        Self { positions }
    }

    /// The partition of the key's last event, if it has one.
    pub fn partition(&self) -> Option<i32> {
        self.offset().and(Some(self.latest().partition))
    }

    /// The offset of the key's last event. A projection that has processed it reflects this
    /// version.
    pub fn offset(&self) -> Option<i64> {
        self.positions[0].last_event.map(|event| event.offset)
    }

    #[doc(hidden)]
    pub fn topic_id(&self) -> TopicId {
        self.latest().topic_id
    }

    pub(super) fn latest(&self) -> KeyVersion {
        self.positions[0].searched
    }

    pub(super) fn searched(&self) -> impl Iterator<Item = KeyVersion> {
        self.positions.iter().map(|position| position.searched)
    }

    pub(super) fn position(&self, partition: i32) -> Option<Position> {
        self.positions.iter().find(|p| p.searched.partition == partition).copied()
    }

    pub(super) fn check_owner(&self, topic: &str, topic_id: TopicId, key: &[u8]) -> Result<()> {
        let owner = if self.latest().topic_id != topic_id {
            format!("a topic other than {topic}, or to a deleted topic of that name")
        } else if self.latest().key_crc != crc32(key) {
            format!("another key of topic {topic}")
        } else {
            return Ok(());
        };
        let reason = format!("the version belongs to {owner}; discard it and read the key again");
        Err(Error::new(Code::FOREIGN_VERSION, reason))
    }

    fn identity(&self) -> (TopicId, u32, Vec<(i32, EventId)>) {
        let last = |p: &Position| Some((p.searched.partition, p.last_event?));
        let mut last_events: Vec<_> = self.positions.iter().filter_map(last).collect();
        last_events.sort_unstable();
        (self.latest().topic_id, self.latest().key_crc, last_events)
    }

    fn decode(text: &str) -> Option<Self> {
        let body = decode_text(FORMAT_PREFIX, text)?;
        let (mut reader, mut positions) = (Reader::from_slice(&body), Vec::new());
        while reader.position() < body.len() {
            let searched = KeyVersion::read(&mut reader, 0, false).ok()?;
            let last = reader.i64().ok().filter(|last| (-1..searched.offset).contains(last))?;
            let event = EventId { offset: last, value_crc: reader.i32().ok()? as u32 };
            positions.push(Position { searched, last_event: (last >= 0).then_some(event) });
        }
        Some(Self::new(positions.into()))
    }
}

impl PartialEq for Version {
    fn eq(&self, other: &Self) -> bool {
        self.identity() == other.identity()
    }
}

impl Eq for Version {}

impl Hash for Version {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.identity().hash(state);
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut writer = Writer::new();
        for position in &*self.positions {
            position.searched.write(&mut writer, 0, false).map_err(|_| fmt::Error)?;
            let event = position.last_event.unwrap_or(EventId::new(-1, None));
            writer.i64(event.offset);
            writer.i32(event.value_crc as i32);
        }
        write_text(f, FORMAT_PREFIX, writer)
    }
}

impl FromStr for Version {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self> {
        let reason = || format!("\"{text:.100}\" is not a version from an event store");
        Self::decode(text).ok_or_else(|| Error::invalid_arg(reason()))
    }
}

/// Writes `body` and its checksum as URL-safe text.
pub(super) fn write_text(
    f: &mut fmt::Formatter<'_>,
    prefix: &str,
    mut body: Writer,
) -> fmt::Result {
    body.i32(crc32c(body.as_slice()) as i32);
    write!(f, "{prefix}{}", BASE64URL_NOPAD.encode(body.as_slice()))
}

/// The body that [`write_text`] was given, which is not empty.
pub(super) fn decode_text(prefix: &str, text: &str) -> Option<Vec<u8>> {
    let bytes = BASE64URL_NOPAD.decode(text.strip_prefix(prefix)?.as_bytes()).ok()?;
    let (body, checksum) = bytes.split_last_chunk()?;
    (!body.is_empty() && crc32c(body).to_be_bytes() == *checksum).then(|| body.to_vec())
}
