//! Reads a share-partition's records below the log's start, from a tiered topic's archive.
//!
//! A download blocks neither the fetch's other partitions nor acknowledgements. Records are
//! delivered in offset order, so while the bucket is unavailable, a tiered record that is due holds
//! back the local ones. A group with a delay header downloads its unread records to count the
//! waiting ones, even if no member fetches.

use super::warnings::{Warning, Warnings};
use crate::partition::Partition;
use crate::tier::{History, Tier};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result};
use wellhead_log::{BatchLocation, LogError, PartitionLog, ReadSlice};
use wellhead_tier::{ArchivedBatches, Reader};

/// The size of the batches that a share-partition keeps in memory.
pub(super) const WINDOW_BYTES: usize = 256 * 1024;
/// How long a task waits for a new leader's manifest before it backs off.
const MANIFEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The archived batches that a share-partition is delivering. It has its own copy of them, since
/// slow consumers would outlast the cache.
#[derive(Default)]
pub(super) struct ArchiveWindow {
    start: i64,
    read_committed: bool,
    batches: Vec<BatchLocation>,
    /// The next record is being downloaded, or the bucket is unavailable. No fetch is woken until
    /// the driver resets this, which it does after each download and on each tick.
    pub is_waiting: bool,
}

impl ArchiveWindow {
    /// The batches from the one that holds `offset`. Empty if they must be waited for, or if
    /// `offset` was deleted. Does not block.
    pub fn read(
        &mut self,
        (tier, partition): (&Tier, &Arc<Partition>),
        warnings: &mut Warnings,
        offset: i64,
        read_committed: bool,
    ) -> Result<&[BatchLocation], LogError> {
        let end = self.batches.last().map_or(self.start, |last| last.offsets.end);
        if !(self.start..end).contains(&offset) || self.read_committed != read_committed {
            *self = Self { start: offset, read_committed, ..Self::default() };
            let read = match tier.history(partition, partition.log.log_start_offset()) {
                History::Archived(reader) if offset >= reader.manifest.start => {
                    reader.poll_read(offset, WINDOW_BYTES, true)
                }
                History::Archived(_) | History::Local => return Ok(&[]),
                History::Unknown(code) if tier.has_failed(partition) => {
                    Poll::Ready(Err(without_manifest(code)))
                }
                History::Unknown(_) => Poll::Pending,
            };
            self.is_waiting = !matches!(read, Poll::Ready(Ok(_)));
            match read {
                Poll::Ready(Ok(archived)) => {
                    self.batches = locate(&partition.log, archived, read_committed)?;
                    warnings.clear(Warning::ArchiveUnavailable);
                }
                Poll::Ready(Err(error)) => {
                    warnings.set(Warning::ArchiveUnavailable, paused(&error));
                }
                Poll::Pending => {}
            }
        }
        Ok(&self.batches[self.batches.partition_point(|batch| batch.offsets.end <= offset)..])
    }

    /// Frees the batches once delivery has reached the log.
    pub fn release(&mut self, warnings: &mut Warnings) {
        *self = Self::default();
        warnings.clear(Warning::ArchiveUnavailable);
    }
}

/// None if no record precedes the log's start.
pub(super) async fn open(tier: &Tier, partition: &Arc<Partition>) -> Result<Option<Reader>> {
    let reader = tier.reader(partition, Instant::now() + MANIFEST_TIMEOUT).await;
    reader.map_err(without_manifest)
}

fn without_manifest(code: Code) -> Error {
    match code {
        Code::KAFKA_STORAGE_ERROR => Error::new(code, "the partition's manifest is not loaded"),
        code => code.into(),
    }
}

pub(super) fn locate(
    log: &PartitionLog,
    ArchivedBatches { bytes, aborted, .. }: ArchivedBatches,
    read_committed: bool,
) -> Result<Vec<BatchLocation>, LogError> {
    let aborted = if read_committed { aborted } else { Vec::new() };
    ReadSlice::in_memory(bytes.to_vec(), aborted).batches(log.path()).collect()
}

pub(super) fn paused(error: &Error) -> String {
    format!("Delivery is paused until the bucket can be read: {}.", error.message())
}
