//! Feeds a share-partition from its log. Only batch headers are read, unless the group has delays.
//!
//! Markers, compacted gaps and, under `read_committed`, aborted batches are finished without a
//! delivery. A fetch sends whole batches by `sendfile`. If it locks at most a quarter of a batch,
//! it sends only those records, in the form of a compacted batch.

use super::archive::ArchiveWindow;
use super::leader::ShareLeader;
use super::warnings::{Warning, Warnings};
use crate::task::waiters::Waiters;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_log::{BatchLocation, FileRange, LogError, PartitionLog, ReadError, ReadUpTo};
use wellhead_record::{BatchError, BatchRef, RecordRef};
use wellhead_state::group::Now;
use wellhead_state::image::ShareSettings;
use wellhead_state::share::{Acquisition, SharePartition};

const READ_BYTES: usize = 256 * 1024;
/// Bounds the time that one call holds the share-partition's lock without finding records.
const SCAN_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// Beyond this many offsets, an index lookup is faster than reading the headers in between.
const SEEK_DISTANCE: i64 = 256;

/// One ShareFetch, as its share-partitions see it.
pub(crate) struct ShareFetch {
    pub id: u64,
    pub waiters: Arc<Waiters>,
    pub acquisition: Acquisition,
    /// The first batch of a response may exceed it.
    pub bytes_left: i64,
    /// The batches with records that were acquired from the current partition.
    pub batches: Vec<FetchedBatches>,
}

pub(crate) enum FetchedBatches {
    Whole(FileRange),
    /// One batch, of which the member needs only these offsets.
    Excerpt(BatchLocation, Range<i64>),
}

impl FetchedBatches {
    pub fn stored(&self) -> &FileRange {
        match self {
            Self::Whole(bytes) | Self::Excerpt(BatchLocation { bytes, .. }, _) => bytes,
        }
    }
}

impl ShareFetch {
    pub fn is_full(&self) -> bool {
        self.acquisition.records_left <= 0 || self.acquisition.has_records && self.bytes_left <= 0
    }

    fn acquire(&mut self, machine: &mut SharePartition, now: Now, batch: BatchLocation) -> bool {
        let BatchLocation { offsets, bytes, .. } = &batch;
        if self.acquisition.has_records && bytes.len as i64 > self.bytes_left {
            self.bytes_left = 0;
            return false;
        }
        let Some(acquired) = machine.acquire(now, &mut self.acquisition, offsets.clone()) else {
            return false;
        };
        self.bytes_left -= bytes.len as i64;
        match self.batches.last_mut() {
            _ if batch.is_worth_excerpt(&acquired) => {
                self.batches.push(FetchedBatches::Excerpt(batch, acquired));
            }
            Some(FetchedBatches::Whole(last))
                if Arc::ptr_eq(&last.file, &bytes.file)
                    && last.position + last.len == bytes.position =>
            {
                last.len += bytes.len;
            }
            _ => self.batches.push(FetchedBatches::Whole(batch.bytes)),
        }
        true
    }
}

pub(super) fn isolation(machine: &SharePartition) -> ReadUpTo {
    if machine.settings().read_committed { ReadUpTo::LastStable } else { ReadUpTo::HighWatermark }
}

pub(super) fn end_offset(log: &PartitionLog, settings: &ShareSettings) -> i64 {
    if settings.read_committed { log.last_stable_offset() } else { log.high_watermark() }
}

/// Acquires records for `fetch`. Without one, it only schedules delayed records.
pub(super) fn read(
    leader: &ShareLeader,
    machine: &mut SharePartition,
    archive: &mut ArchiveWindow,
    warnings: &mut Warnings,
    now: Now,
    mut fetch: Option<&mut ShareFetch>,
) -> Result<(), ReadError> {
    let log = &leader.partition.log;
    let end = end_offset(log, machine.settings());
    let next_offset = |machine: &SharePartition, fetch: Option<&ShareFetch>| {
        let offset = match fetch {
            Some(fetch) if fetch.is_full() => None,
            Some(fetch) => machine.next_fetch_offset(fetch.acquisition.suspects),
            None => machine.next_scan_offset(),
        };
        offset.filter(|offset| *offset < end)
    };

    // A response has each batch at most once, in order.
    let (mut scanned_bytes, mut scanned_to) = (0, 0);
    while scanned_bytes < SCAN_BYTES_MAX
        && let Some(offset) = next_offset(machine, fetch.as_deref()).filter(|o| *o >= scanned_to)
    {
        let slice = match log.read(offset, READ_BYTES, isolation(machine), true) {
            Err(ReadError::OffsetOutOfRange { log_start, .. }) if offset < log_start => None,
            slice => Some(slice?),
        };

        let archived = if let Some(slice) = &slice {
            archive.release(warnings);
            if slice.is_empty() {
                if !slice.more {
                    // Compaction has removed the rest.
                    machine.skip(offset..end.min(slice.high_watermark));
                }
                break;
            }
            &[]
        } else {
            let (source, committed) =
                ((&*leader.tier, &leader.partition), machine.settings().read_committed);
            match archive.read(source, warnings, offset, committed)? {
                // If the start has just moved, the next event counts the lost records.
                [] => break,
                batches => batches,
            }
        };

        scanned_to = offset;
        let local = slice.iter().flat_map(|slice| slice.batches(log.path()));
        for batch in local.chain(archived.iter().cloned().map(Ok)) {
            let batch = batch?;
            let len = batch.bytes.len;
            machine.skip(scanned_to..batch.offsets.start);
            scanned_to = batch.offsets.end;
            if !batch.is_deliverable {
                machine.skip(batch.offsets.clone());
            } else if let Some(header) = machine.unread_delay_header(batch.offsets.clone()) {
                let due_times = due_times(log, &batch, header, warnings, now)?;
                machine.schedule(now, batch.offsets.clone(), &due_times);
            }

            if !fetch.as_mut().is_some_and(|fetch| fetch.acquire(machine, now, batch)) {
                scanned_bytes += len;
            }
            let next = next_offset(machine, fetch.as_deref());
            if !next.is_some_and(|next| (0..SEEK_DISTANCE).contains(&(next - scanned_to))) {
                break;
            }
        }

        if fetch.is_none() {
            machine.refill();
            scanned_to = 0;
        }
    }

    // A fetch refills only now, so that it reaches new records before all old headers are read.
    machine.refill();
    Ok(())
}

/// Decodes a batch. Blocks on the disk.
pub(super) fn for_each_record(
    log: &PartitionLog,
    batch: &BatchLocation,
    mut visit: impl FnMut(RecordRef<'_>),
) -> Result<(), LogError> {
    let (mut bytes, mut scratch) = (vec![0; batch.bytes.len as usize], Vec::new());
    batch.bytes.file.read_exact_at(&mut bytes, batch.bytes.position).map_err(|e| LogError::Io {
        what: "reading".into(),
        path: log.path().to_owned(),
        source: Arc::new(e),
    })?;
    let corrupt = |e: BatchError| LogError::Corrupt {
        path: log.path().to_owned(),
        what: format!("the batch at offset {}: {e}", batch.offsets.start).into(),
    };
    let parsed = BatchRef::parse(&bytes).map_err(corrupt)?;
    for record in parsed.records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX).map_err(corrupt)? {
        visit(record.map_err(corrupt)?);
    }
    Ok(())
}

/// The offset and due time of the records that have `header`.
fn due_times(
    log: &PartitionLog,
    batch: &BatchLocation,
    header: &str,
    warnings: &mut Warnings,
    now: Now,
) -> Result<Vec<(i64, i64)>, LogError> {
    let config = log.config();
    let retention_ms = config.retention_ms;
    let expires = config.cleanup.delete && retention_ms >= 0;
    let (mut due_times, mut invalid, mut too_late) = (Vec::new(), None, None);
    for_each_record(log, batch, |record| {
        let found = record.headers().filter(|(name, _)| *name == header.as_bytes()).last();
        let Some((_, value)) = found else { return };
        match value.and_then(parse_due_ms) {
            None => invalid = Some(record.offset),
            Some(due) => {
                if expires && due > now.wall_ms.max(record.timestamp.saturating_add(retention_ms)) {
                    too_late = Some(record.offset);
                }
                due_times.push((record.offset, due));
            }
        }
    })?;
    if let Some(offset) = invalid {
        let message = format!(
            "The record at offset {offset} is not delayed, because its header {header:.200} is not \
             a decimal number of epoch milliseconds or seconds."
        );
        warnings.set(Warning::InvalidDelay, message);
    }
    if let Some(offset) = too_late {
        let message = format!(
            "The record at offset {offset} is delayed beyond the topic's retention.ms of \
             {retention_ms}, and may be deleted before it is due. Raise retention.ms."
        );
        warnings.set(Warning::DelayBeyondRetention, message);
    }
    Ok(due_times)
}

/// Parses a decimal time since the epoch, and rounds it up to milliseconds.
fn parse_due_ms(text: &[u8]) -> Option<i64> {
    /// The years 2001 to 2286. As milliseconds, these times would be in 1970.
    const SECONDS: Range<f64> = 1e9..1e10;
    let time = str::from_utf8(text).ok()?.trim().parse::<f64>().ok().filter(|t| t.is_finite())?;
    Some(if SECONDS.contains(&time) { time * 1_000.0 } else { time }.ceil() as i64)
}
