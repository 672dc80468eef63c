//! Where in a partition, without numbers that mean something else: the special offsets have names
//! here, and what is not known is None.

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

/// Where to read, or what an answer tells. The numbers of `OFFSET_...` are the same places.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Offset {
    /// The first record there is.
    Beginning,
    /// The next record that will be written.
    End,
    /// So many records before the end.
    Tail(i64),
    /// What the group committed, else what auto.offset.reset says.
    Stored,
    /// None: what the consumer chooses, or what is not known.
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
    /// This partition from there on, to assign or to seek.
    pub fn starting(&self, from: Offset) -> TopicPartitionOffset {
        self.at(from.into())
    }
}

impl TopicPartitionOffset {
    /// The offset by its name.
    pub fn place(&self) -> Offset {
        self.offset.into()
    }
    /// The leader epoch of the record before the offset, where it is known.
    pub fn leader_epoch(&self) -> Option<i32> {
        known(self.leader_epoch)
    }
}

impl Consumer {
    /// As [`Consumer::seek`]. Does not block.
    pub fn seek_to(&self, partition: &TopicPartition, to: Offset) -> Result<()> {
        self.seek(partition, to.into(), Duration::ZERO)
    }
    /// The offsets that the partition has, as its last fetch said; None before the first.
    pub fn known_offsets(&self, partition: &TopicPartition) -> Option<Range<i64>> {
        let (first, next) = self.cached_watermarks(partition);
        (first >= 0 && next >= 0).then_some(first..next)
    }
}

impl Metadata {
    /// The id of the node that takes changes, if there is one.
    pub fn controller(&self) -> Option<i32> {
        known(self.controller_id)
    }
}

impl ClusterDescription {
    /// As [`Metadata::controller`].
    pub fn controller(&self) -> Option<i32> {
        known(self.controller_id)
    }
}

impl PartitionMetadata {
    /// The id of the broker that leads it, if one does.
    pub fn leader(&self) -> Option<i32> {
        known(self.leader)
    }
    /// None from brokers that do not tell it.
    pub fn leader_epoch(&self) -> Option<i32> {
        known(self.leader_epoch)
    }
}

/// The protocol says -1 for none.
fn known(number: i32) -> Option<i32> {
    (number >= 0).then_some(number)
}

impl DeliveryReport {
    /// The partition, if the records ever got one.
    pub fn partition(&self) -> Option<i32> {
        known(self.partition)
    }
    /// The records' offsets, in the order of `tokens`; None where the broker did not tell them.
    pub fn offsets(&self) -> Option<Range<i64>> {
        (self.base_offset >= 0)
            .then(|| self.base_offset..self.base_offset + self.tokens.len() as i64)
    }
}

impl<'a> ProducerRecord<'a> {
    /// A record with a text as key and one as value.
    pub fn text(topic: &'a str, key: &'a str, value: &'a str) -> Self {
        Self::to(topic).key(key.as_bytes()).value(value.as_bytes())
    }
    /// In order; names may repeat.
    #[must_use]
    pub fn headers(self, headers: &'a [(&'a str, Option<&'a [u8]>)]) -> Self {
        Self { headers, ..self }
    }
    /// Milliseconds since the Unix epoch, instead of now.
    #[must_use]
    pub fn timestamp(self, timestamp_ms: i64) -> Self {
        Self { timestamp_ms, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_place_is_its_number_and_back() {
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
        assert_eq!(TopicPartition::new("t", 1).starting(Offset::End).place(), Offset::End);
    }
}
