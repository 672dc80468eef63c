//! The records and events that a share consumer returns.

use crate::consumer::{RecordRef, RecordSet};
use std::ops::{Deref, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_base::Error;

/// The outcome of processing a record, with the protocol's ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
#[non_exhaustive]
pub enum AcknowledgeType {
    /// The record was processed.
    Accept = 1,
    /// Deliver it again, up to the group's delivery count limit.
    Release = 2,
    /// Never deliver it again. It goes to the group's dead-letter topic, if there is one.
    Reject = 3,
    /// Processing continues: restart the lock timeout.
    Renew = 4,
}

impl AcknowledgeType {
    pub fn from_id(id: i8) -> Option<Self> {
        [Self::Accept, Self::Release, Self::Reject, Self::Renew]
            .into_iter()
            .find(|kind| *kind as i8 == id)
    }
}

/// An item returned by [`super::ShareConsumer::poll`].
#[derive(Debug)]
pub enum ShareEvent {
    Records(ShareBatch),
    /// Acknowledgements failed, or with `set_acknowledgement_events(true)` also succeeded.
    Acknowledged(AcknowledgeResult),
    /// A problem such as a corrupt batch or a missing topic. Polling can continue.
    Error(Error),
}

/// The result of some acknowledgements of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AcknowledgeResult {
    pub topic: Arc<str>,
    pub partition: i32,
    pub offsets: Vec<RangeInclusive<i64>>,
    /// After an error, the records may be delivered again.
    pub error: Option<Error>,
}

/// Acquired records of one partition, with consecutive offsets and one delivery count. A clone is
/// cheap. If a panic drops the batch, implicit acknowledgement releases its records.
#[derive(Clone, Debug)]
pub struct ShareBatch {
    pub(super) id: u64,
    pub(super) records: RecordSet,
    pub(super) delivery_count: i16,
    pub(super) panicked: Arc<AtomicBool>,
}

impl ShareBatch {
    /// Identifies this delivery, so that a late acknowledgement cannot apply to a redelivery.
    pub fn id(&self) -> u64 {
        self.id
    }
    /// The records, with their topic and partition.
    pub fn records(&self) -> &RecordSet {
        &self.records
    }
    /// 1 for the first delivery. It may be too low after a failover.
    pub fn delivery_count(&self) -> i16 {
        self.delivery_count
    }
    pub fn len(&self) -> usize {
        self.records.len()
    }
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }
    pub fn get(&self, index: usize) -> Option<ShareRecord<'_>> {
        self.records.get(index).map(|record| ShareRecord { batch: self, record })
    }
    pub fn iter(&self) -> impl ExactSizeIterator<Item = ShareRecord<'_>> {
        self.records.iter().map(|record| ShareRecord { batch: self, record })
    }
}

impl Drop for ShareBatch {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.panicked.store(true, Ordering::Release);
        }
    }
}

/// A record borrowed from its batch. It dereferences to the key, value, offset and headers.
#[derive(Clone, Copy, Debug)]
pub struct ShareRecord<'a> {
    pub(super) batch: &'a ShareBatch,
    record: RecordRef<'a>,
}

impl<'a> ShareRecord<'a> {
    pub fn topic(&self) -> &'a str {
        &self.batch.records.topic
    }
    pub fn partition(&self) -> i32 {
        self.batch.records.partition
    }
    /// See [`ShareBatch::delivery_count`].
    pub fn delivery_count(&self) -> i16 {
        self.batch.delivery_count
    }
}

impl<'a> Deref for ShareRecord<'a> {
    type Target = RecordRef<'a>;
    fn deref(&self) -> &RecordRef<'a> {
        &self.record
    }
}
