//! A follower's position, and its text form.

use super::version::{self, Version};
use std::fmt;
use std::str::FromStr;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_record::partitioner::crc32;
use wellhead_wire::event_store::KeyVersion;
use wellhead_wire::{Element, Reader, Writer};

/// Applications store positions, so later releases must still parse this format.
const FORMAT_PREFIX: &str = "p1.";

/// How far a [`Follower`](super::Follower) has come. The default is the start of the store.
///
/// `Display` and `FromStr` convert to and from URL-safe text. A key's [`Version`], and its text,
/// also convert to a position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FollowPosition {
    /// It covers only one key, whose CRC the partitions have.
    is_of_key: bool,
    /// In ascending order. A missing partition is read from its start.
    partitions: Vec<KeyVersion>,
}

impl FollowPosition {
    pub(super) fn get(&self, partition: i32) -> Option<KeyVersion> {
        self.find(partition).ok().map(|at| self.partitions[at])
    }

    pub(super) fn set(&mut self, position: KeyVersion) {
        match self.find(position.partition) {
            Ok(at) => self.partitions[at] = position,
            Err(at) => self.partitions.insert(at, position),
        }
    }

    fn find(&self, partition: i32) -> Result<usize, usize> {
        self.partitions.binary_search_by_key(&partition, |position| position.partition)
    }

    /// The same position for a follower of `key`, or of the whole store.
    pub(super) fn for_key(mut self, topic: &str, key: Option<&[u8]>) -> Result<Self> {
        let key_crc = key.map(crc32);
        if self.is_of_key && self.partitions.iter().any(|p| Some(p.key_crc) != key_crc) {
            let wanted = if key.is_some() { "another key" } else { "the whole store" };
            let reason = format!(
                "the position covers only one key of topic {topic}, so it cannot continue \
                 {wanted}; follow that key, or start without a position"
            );
            return Err(Error::new(Code::FOREIGN_VERSION, reason));
        }
        self.partitions.iter_mut().for_each(|p| p.key_crc = key_crc.unwrap_or(0));
        Ok(Self { is_of_key: key.is_some(), ..self })
    }

    pub(super) fn check_topic(&self, topic: &str, topic_id: TopicId) -> Result<()> {
        if self.partitions.iter().all(|position| position.topic_id == topic_id) {
            return Ok(());
        }
        let reason = format!(
            "the position belongs to a topic other than {topic}, or to a deleted topic of that \
             name; discard it and follow from the start"
        );
        Err(Error::new(Code::FOREIGN_VERSION, reason))
    }

    fn decode(text: &str) -> Option<Self> {
        let body = version::decode_text(FORMAT_PREFIX, text)?;
        let mut reader = Reader::from_slice(&body);
        let mut position = Self { is_of_key: reader.bool().ok()?, partitions: Vec::new() };
        while reader.position() < body.len() {
            position.set(KeyVersion::read(&mut reader, 0, false).ok().filter(|p| p.offset >= 0)?);
        }
        Some(position)
    }
}

impl From<&Version> for FollowPosition {
    fn from(version: &Version) -> Self {
        let mut position = Self { is_of_key: true, partitions: Vec::new() };
        version.searched().for_each(|searched| position.set(searched));
        position
    }
}

impl fmt::Display for FollowPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut writer = Writer::new();
        writer.bool(self.is_of_key);
        for position in &self.partitions {
            position.write(&mut writer, 0, false).map_err(|_| fmt::Error)?;
        }
        version::write_text(f, FORMAT_PREFIX, writer)
    }
}

impl FromStr for FollowPosition {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self> {
        let reason = || format!("\"{text:.100}\" is not a position or version from an event store");
        let position = Self::decode(text).or_else(|| Some((&text.parse::<Version>().ok()?).into()));
        position.ok_or_else(|| Error::invalid_arg(reason()))
    }
}
