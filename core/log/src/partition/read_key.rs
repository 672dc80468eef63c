//! The paged read of one key's committed records.

use super::PartitionLog;
use super::key_version::KeyVersion;
use super::read::ATTEMPTS;
use crate::batch::BatchHeader;
use crate::error::LogError;
use crate::key_index::faults::{self, Bug};
use crate::key_index::{Direction, KeySearch};
use crate::state::LogState;
use crate::view::LogView;
use std::ops::{ControlFlow, Range};
use wellhead_record::{BatchBuilder, BuilderOptions, RecordRef, TimestampType};

/// A request for one page of a key's records.
#[derive(Debug, Clone)]
pub struct KeyRead<'a> {
    pub key: &'a [u8],
    /// Limited to the log start and the high watermark.
    pub offsets: Range<i64>,
    /// Searches backwards for this many records.
    pub last: Option<usize>,
    /// The first record is returned even if it is larger.
    pub max_bytes: usize,
    /// Bounds the work. A page may be empty, but always makes progress.
    pub max_examined_bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyPage {
    /// An uncompressed, non-transactional batch for each record, in offset order.
    pub batches: Vec<u8>,
    pub records: usize,
    /// The offsets for the next page, if a limit has ended this one.
    pub remaining: Option<Range<i64>>,
    /// The upper end of the offsets that this page covers.
    pub version: KeyVersion,
    pub log_start: i64,
    pub high_watermark: i64,
    /// The last erasure marker that this page knows of. Earlier pages are void below it.
    pub erased_at: Option<i64>,
    /// The page ends at this record of an open transaction, although a committed one follows it.
    pub blocked_at: Option<i64>,
}

/// A view with the state of its transactions.
pub(super) struct KeySnapshot {
    pub view: LogView,
    /// The producer id and first offset of each transaction without a committed marker.
    undecided: Vec<(i64, i64)>,
}

impl KeySnapshot {
    pub(super) fn is_undecided(&self, batch: &BatchHeader) -> bool {
        let includes = |&(id, first)| id == batch.producer_id && first <= batch.base_offset;
        batch.is_transactional() && self.undecided.iter().any(includes)
    }

    pub(super) fn first_undecided(&self) -> Option<i64> {
        self.undecided.iter().map(|(_, first)| *first).min()
    }

    pub(super) fn is_aborted(&self, batch: &BatchHeader) -> bool {
        let aborted = || self.view.aborted_between(batch.base_offset, batch.next_offset());
        batch.is_transactional()
            && !self.is_undecided(batch)
            && aborted().iter().any(|(id, _)| *id == batch.producer_id)
            && !faults::on(Bug::AbortedEventCounts)
    }
}

impl PartitionLog {
    /// Reads a key's records, without aborted and erased ones, up to the high watermark or the
    /// key's first record in an open transaction. Scans whatever is not indexed. Blocks on the
    /// disk.
    pub fn read_key(&self, read: &KeyRead<'_>) -> Result<KeyPage, LogError> {
        self.with_key_snapshot(&|snapshot| self.read_key_page(snapshot, read))
    }

    fn read_key_page(
        &self,
        snapshot: &KeySnapshot,
        read: &KeyRead<'_>,
    ) -> Result<KeyPage, LogError> {
        let (view, &KeyRead { key, max_examined_bytes, .. }) = (&snapshot.view, read);
        let limit = read.offsets.end.min(view.hw.offset).max(view.log_start);
        let (mut end, mut erased_at) = (limit, view.erasures().marker_of(key));
        let start = read.offsets.start.max(erased_at.unwrap_or(0)).clamp(view.log_start, end);
        let direction = if read.last.is_some() { Direction::Backward } else { Direction::Forward };
        if direction == Direction::Backward {
            end = self.decided_end(snapshot, key, start..end)?;
        }

        let search = KeySearch { key, offsets: start..end, direction, max_examined_bytes };
        let (mut batches, mut bytes, mut is_complete) = (Vec::new(), 0, false);
        let mut undecided_at = (end < limit).then_some(end);
        let remaining = search.run(&self.folder, &self.reader, view, &mut |header, record| {
            if snapshot.is_undecided(header) {
                (end, undecided_at, is_complete) = (record.offset, Some(record.offset), true);
            } else if header.is_erasure() && record.is_erasure() {
                erased_at = erased_at.max(Some(record.offset));
                is_complete = direction == Direction::Backward;
            } else if !snapshot.is_aborted(header) && read.last != Some(0) {
                let batch =
                    single_record_batch(header.leader_epoch, header.meta().timestamp_type, record);
                bytes += batch.len();
                if bytes > read.max_bytes && !batches.is_empty() {
                    return ControlFlow::Break(());
                }
                batches.push(batch);
            }
            is_complete |= read.last == Some(batches.len());
            if is_complete { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;

        let remaining = (!is_complete && !remaining.is_empty()).then_some(remaining);
        match direction {
            Direction::Forward => end = remaining.as_ref().map_or(end, |offsets| offsets.start),
            Direction::Backward => batches.reverse(),
        }
        let is_blocked = |offset| self.has_committed_record(snapshot, key, offset..limit);
        let is_blocked = undecided_at.map_or(Ok(false), is_blocked)?;
        Ok(KeyPage {
            erased_at,
            blocked_at: undecided_at.filter(|_| is_blocked),
            records: batches.len(),
            batches: batches.concat(),
            remaining,
            version: self.version_at(view, end)?,
            log_start: view.log_start,
            high_watermark: view.hw.offset,
        })
    }

    /// The offset of the key's first undecided record, or the end of `offsets`. Searches only
    /// above the last stable offset.
    fn decided_end(
        &self,
        snapshot: &KeySnapshot,
        key: &[u8],
        Range { start, mut end }: Range<i64>,
    ) -> Result<i64, LogError> {
        let offsets = start.max(snapshot.view.last_stable())..end;
        if !offsets.is_empty() {
            let direction = Direction::Forward;
            let search = KeySearch { key, offsets, direction, max_examined_bytes: u64::MAX };
            search.run(&self.folder, &self.reader, &snapshot.view, &mut |header, record| {
                if !snapshot.is_undecided(header) {
                    return ControlFlow::Continue(());
                }
                end = record.offset;
                ControlFlow::Break(())
            })?;
        }
        Ok(end)
    }

    fn has_committed_record(
        &self,
        snapshot: &KeySnapshot,
        key: &[u8],
        offsets: Range<i64>,
    ) -> Result<bool, LogError> {
        let direction = Direction::Forward;
        let search = KeySearch { key, offsets, direction, max_examined_bytes: u64::MAX };
        let remaining =
            search.run(&self.folder, &self.reader, &snapshot.view, &mut |header, _| {
                let is_visible = !snapshot.is_undecided(header) && !snapshot.is_aborted(header);
                if is_visible { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        Ok(!remaining.is_empty())
    }

    /// Repeats `read` if a segment was replaced meanwhile. That voids even a successful result,
    /// because truncation changes a file in place.
    pub(super) fn with_key_snapshot<T>(
        &self,
        read: &dyn Fn(&KeySnapshot) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        for _ in 0..ATTEMPTS {
            let snapshot = self.key_snapshot()?;
            let result = read(&snapshot);
            if !snapshot.view.has_retired_segment() {
                return result;
            }
        }
        let busy = || LogError::io("reading", self.path(), std::io::ErrorKind::ResourceBusy.into());
        Err(self.failed().unwrap_or_else(busy))
    }

    /// Takes the state lock only to list transactions, or to wait for a segment's replacement.
    pub(super) fn key_snapshot(&self) -> Result<KeySnapshot, LogError> {
        let view = self.snapshot_view()?;
        if view.first_unstable.is_none() && !view.has_retired_segment() {
            return Ok(KeySnapshot { view, undecided: Vec::new() });
        }
        Ok(self.locked_key_snapshot(&*self.log()?))
    }

    pub(super) fn locked_key_snapshot(&self, log: &LogState) -> KeySnapshot {
        let (view, mut undecided) = self.syncer.view_with_ending_transactions();
        undecided.extend(log.producers().open_transactions());
        KeySnapshot { view, undecided }
    }
}

/// A stored record as [`KeyPage::batches`] has it.
pub fn single_record_batch(
    leader_epoch: i32,
    timestamp_type: TimestampType,
    record: &RecordRef<'_>,
) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BuilderOptions {
        base_offset: record.offset,
        leader_epoch,
        timestamp_type,
        log_append_time_ms: record.timestamp,
        ..BuilderOptions::default()
    });
    let built = builder.append_record(record).and_then(|()| builder.finish());
    built.expect("a stored record fits into a batch")
}
