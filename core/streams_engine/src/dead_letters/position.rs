//! The position of an input record.

use crate::chunk::Origin;
use std::sync::Arc;
use wellhead_base::Error;

/// A record of a source. Its `Display` form is its name in a `SkipList`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordPosition {
    pub topic: Arc<str>,
    pub partition: i32,
    pub offset: i64,
}

impl RecordPosition {
    pub fn parse(name: &str) -> Option<RecordPosition> {
        let (partition, offset) = name.split_once('@')?;
        let (topic, partition) = partition.rsplit_once('-')?;
        let (partition, offset) = (partition.parse().ok()?, offset.parse().ok()?);
        Some(RecordPosition { topic: topic.into(), partition, offset })
    }

    pub fn of(origin: Option<&Origin>, row: usize) -> Option<RecordPosition> {
        let Origin { topic, partition, offsets } = origin?;
        let offset = *offsets.get(row)?;
        Some(RecordPosition { topic: topic.clone(), partition: *partition, offset })
    }

    /// Marks an error whose message names this record.
    pub fn locate(&self, e: Error) -> Error {
        e.at(self.topic.clone(), self.partition, self.offset)
    }
}

impl std::fmt::Display for RecordPosition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}@{}", self.topic, self.partition, self.offset)
    }
}
