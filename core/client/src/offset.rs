//! Typed alternatives to sentinel values: an enum for special offsets, and `Option` accessors for
//! -1.

use crate::admin::ClusterDescription;
use crate::consumer::Consumer;
use crate::producer::{DeliveryReport, ProducerRecord};
use crate::types::{
    Metadata, OFFSET_BEGINNING, OFFSET_END, OFFSET_INVALID, OFFSET_STORED, OFFSET_TAIL_BASE,
    PartitionMetadata, TopicPartition, TopicPartitionOffset, offset_tail,
};
use std::ops::Range;
use std::time::Duration;
use wellhead_base::Result;

/// An absolute or logical offset. Converts to and from the `OFFSET_*` constants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Offset {
    /// The log start offset.
    Beginning,
    /// The next record that will be written.
    End,
    /// This many records before the end.
    Tail(i64),
    /// The group's committed offset, or else `auto.offset.reset`.
    Stored,
    /// Unspecified or unknown.
    Invalid,
    At(i64),
}

impl From<i64> for Offset {
    fn from(offset: i64) -> Self {
        match offset {
            OFFSET_BEGINNING => Offset::Beginning,
            OFFSET_END => Offset::End,
            OFFSET_STORED => Offset::Stored,
            0.. => Offset::At(offset),
            ..=OFFSET_TAIL_BASE => Offset::Tail(OFFSET_TAIL_BASE - offset),
            _ => Offset::Invalid,
        }
    }
}

impl From<Offset> for i64 {
    fn from(offset: Offset) -> i64 {
        match offset {
            Offset::Beginning => OFFSET_BEGINNING,
            Offset::End => OFFSET_END,
            Offset::Tail(n) => offset_tail(n),
            Offset::Stored => OFFSET_STORED,
            Offset::At(n @ 0..) => n,
            Offset::Invalid | Offset::At(_) => OFFSET_INVALID,
        }
    }
}

impl TopicPartition {
    /// This partition with a start offset, for `assign`.
    pub fn starting(&self, from: Offset) -> TopicPartitionOffset {
        self.at(from.into())
    }
}

impl TopicPartitionOffset {
    /// The offset as an [`Offset`].
    pub fn typed_offset(&self) -> Offset {
        self.offset.into()
    }
    /// The leader epoch of the record before the offset, where it is known.
    pub fn leader_epoch(&self) -> Option<i32> {
        known(self.leader_epoch)
    }
}

impl Consumer {
    /// Like [`Consumer::seek`]. Does not block.
    pub fn seek_to(&self, partition: &TopicPartition, to: Offset) -> Result<()> {
        self.seek(partition, to.into(), Duration::ZERO)
    }
    /// The range from the low to the high watermark, as of the last fetch. None before the first.
    pub fn known_offsets(&self, partition: &TopicPartition) -> Option<Range<i64>> {
        let (first, next) = self.cached_watermarks(partition);
        (first >= 0 && next >= 0).then_some(first..next)
    }
}

impl Metadata {
    /// The controller's node id, if there is one.
    pub fn controller(&self) -> Option<i32> {
        known(self.controller_id)
    }
}

impl ClusterDescription {
    /// Like [`Metadata::controller`].
    pub fn controller(&self) -> Option<i32> {
        known(self.controller_id)
    }
}

impl PartitionMetadata {
    /// The leader's node id, if there is one.
    pub fn leader(&self) -> Option<i32> {
        known(self.leader)
    }
    /// None if the broker does not report leader epochs.
    pub fn leader_epoch(&self) -> Option<i32> {
        known(self.leader_epoch)
    }
}

/// The protocol uses -1 for none.
fn known(number: i32) -> Option<i32> {
    (number >= 0).then_some(number)
}

impl DeliveryReport {
    /// The partition, if one was chosen.
    pub fn partition(&self) -> Option<i32> {
        known(self.partition)
    }
    /// The records' offsets in the order of `tokens`, if the broker returned them.
    pub fn offsets(&self) -> Option<Range<i64>> {
        (self.base_offset >= 0)
            .then(|| self.base_offset..self.base_offset + self.tokens.len() as i64)
    }
}

impl<'a> ProducerRecord<'a> {
    /// A record with a string key and value.
    pub fn text(topic: &'a str, key: &'a str, value: &'a str) -> Self {
        Self::to(topic).key(key.as_bytes()).value(value.as_bytes())
    }
    /// Sets the headers. Order is preserved, and names may repeat.
    #[must_use]
    pub fn headers(self, headers: &'a [(&'a str, Option<&'a [u8]>)]) -> Self {
        Self { headers, ..self }
    }
    /// Sets the timestamp, in milliseconds since the Unix epoch. Defaults to the current time.
    #[must_use]
    pub fn timestamp(self, timestamp_ms: i64) -> Self {
        Self { timestamp_ms, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_position_is_its_number_and_back() {
        let places = [
            Offset::Beginning,
            Offset::End,
            Offset::Tail(0),
            Offset::Tail(7),
            Offset::Stored,
            Offset::Invalid,
            Offset::At(0),
            Offset::At(i64::MAX),
        ];
        for place in places {
            assert_eq!(Offset::from(i64::from(place)), place);
        }
        assert_eq!(
            (i64::from(Offset::Tail(-3)), i64::from(Offset::At(-3))),
            (OFFSET_TAIL_BASE, OFFSET_INVALID)
        );
        assert_eq!((Offset::from(-3), Offset::from(-1999)), (Offset::Invalid, Offset::Invalid));
        assert_eq!(TopicPartition::new("t", 1).starting(Offset::End).typed_offset(), Offset::End);
    }
}
