//! Resolves an offset to segment file ranges, and a timestamp to an offset.
//!
//! Position hints let sequential readers skip the index. Reads work on a snapshot and hold no lock
//! during I/O. A position is only used with the file that it was found in.
//!
//! Between segments, a read checks that the offsets are contiguous, with one cached scan of the
//! last headers. It stops before a gap that compaction does not explain.

use crate::batch::{BatchHeader, HeaderScan};
use crate::erasure::Erasures;
use crate::error::LogError;
use crate::memory_file::MemoryFile;
use crate::partition_dir::PartitionDir;
use crate::segment::{Segment, SegmentTimestamps};
use crate::view::{LogPos, LogView, visible_end};
use bytes::Bytes;
use parking_lot::Mutex;
use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::env::DiskFile;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_record::{BatchRef, TimestampType};

/// How far a read may go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadUpTo {
    /// `read_committed` consumers: up to the last stable offset.
    LastStable,
    /// Consumers: visible records only.
    HighWatermark,
    /// Followers: everything appended.
    LogEnd,
}

/// Part of a file: `len` bytes at `position`.
#[derive(Debug, Clone)]
pub struct FileRange {
    pub file: Arc<dyn DiskFile>,
    pub position: u64,
    pub len: u64,
}

/// Whole batches in offset order, not read yet. Holding it keeps the files readable, also when
/// retention deletes them.
#[derive(Debug, Clone)]
pub struct ReadSlice {
    pub parts: Vec<FileRange>,
    /// The base offset of the first batch, which may lie before the offset asked for; the offset
    /// asked for when empty.
    pub base_offset: i64,
    pub high_watermark: i64,
    pub last_stable: i64,
    pub log_start: i64,
    pub log_end: i64,
    /// Whether a size limit ended the read before the available data did.
    pub more: bool,
    /// With [`ReadUpTo::LastStable`], the producer id and first offset of the aborted transactions
    /// among the batches, in the order of their markers.
    pub aborted: Vec<(i64, i64)>,
    /// The offsets of those markers.
    pub abort_markers: Vec<i64>,
    /// All batches lie below this offset.
    upper_bound: i64,
}
impl ReadSlice {
    /// Batches that were read from elsewhere, for [`Self::batches`]. Its offsets are unknown.
    pub fn in_memory(batches: Vec<u8>, aborted: Vec<(i64, i64)>) -> ReadSlice {
        let len = batches.len() as u64;
        ReadSlice {
            parts: vec![FileRange { file: Arc::new(MemoryFile(batches)), position: 0, len }],
            base_offset: -1,
            high_watermark: -1,
            last_stable: -1,
            log_start: -1,
            log_end: -1,
            more: true,
            aborted,
            abort_markers: Vec::new(),
            upper_bound: i64::MAX,
        }
    }
    /// The slice without its erased records. Blocks on the disk if it may have any.
    pub(crate) fn redacted(mut self, erasures: &Erasures) -> Result<ReadSlice, LogError> {
        if erasures.may_erase_from(self.base_offset)
            && let Some(batches) = erasures.redact(&self.to_bytes()?)
        {
            self.parts = ReadSlice::in_memory(batches, Vec::new()).parts;
        }
        Ok(self)
    }
    /// Total length of all parts in bytes.
    pub fn len(&self) -> u64 {
        self.parts.iter().map(|p| p.len).sum()
    }
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }
    /// Reads all parts into one buffer. Blocks on the disk.
    pub fn to_bytes(&self) -> Result<Bytes, LogError> {
        let mut out = Vec::new();
        self.append_to(&mut out)?;
        Ok(out.into())
    }
    /// Blocks on the disk.
    pub fn append_to(&self, out: &mut Vec<u8>) -> Result<(), LogError> {
        let mut at = out.len();
        out.resize(at + self.len() as usize, 0);
        for p in &self.parts {
            let n = p.len as usize;
            p.file.read_exact_at(&mut out[at..at + n], p.position).map_err(|e| LogError::Io {
                what: "reading a segment at offset".into(),
                path: self.base_offset.to_string().into(),
                source: Arc::new(e),
            })?;
            at += n;
        }
        Ok(())
    }
}

/// The result of a ListOffsets lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampOffset {
    /// Milliseconds; -1 if the lookup was not by timestamp.
    pub timestamp: i64,
    pub offset: i64,
    pub leader_epoch: i32,
}

/// A read touches at most this many segments; many tiny ones are read in several goes.
const PARTS_MAX: usize = 64;

/// Offset, timestamp and leader epoch of the record that a lookup found.
pub(crate) type TimestampMatch = Option<(i64, i64, i32)>;

/// Where an earlier read or append found an offset.
#[derive(Debug, Clone, Copy)]
struct PositionHint {
    offset: i64,
    /// The segment's own id: a position says nothing of another file under the same name.
    segment: u64,
    pos: u64,
}
const NO_HINT: PositionHint = PositionHint { offset: -1, segment: 0, pos: 0 };
/// Readers in sequence that are served without a lookup.
const HINTS: usize = 4;

/// Reads one partition.
pub(crate) struct LogReader {
    folder: Arc<PartitionDir>,
    hints: Mutex<[PositionHint; HINTS]>,
}

impl LogReader {
    pub(crate) fn new(folder: Arc<PartitionDir>) -> Self {
        Self { folder, hints: Mutex::new([NO_HINT; HINTS]) }
    }

    /// Whole batches from the one that holds `offset`, which lies between the view's start and end.
    pub(crate) fn read(
        &self,
        view: &LogView,
        offset: i64,
        max_bytes: u64,
        up_to: ReadUpTo,
        min_one: bool,
    ) -> Result<ReadSlice, LogError> {
        let last_stable = view.last_stable();
        let mut slice = ReadSlice {
            parts: Vec::new(),
            base_offset: offset,
            high_watermark: view.hw.offset,
            log_start: view.log_start,
            log_end: view.end.offset,
            last_stable,
            more: false,
            aborted: Vec::new(),
            abort_markers: Vec::new(),
            upper_bound: offset,
        };

        let limit = match up_to {
            ReadUpTo::LastStable if last_stable < view.hw.offset => {
                if offset >= last_stable {
                    return Ok(slice);
                }
                self.position_of(view, last_stable)?
            }
            ReadUpTo::LastStable | ReadUpTo::HighWatermark => view.hw,
            ReadUpTo::LogEnd => view.end,
        };

        let segments = &view.segments;
        if offset >= limit.offset {
            if offset == limit.offset {
                // A reader at the end will fetch this offset next.
                self.remember(segments, limit);
            }
            return Ok(slice);
        }

        let next = self.gather(segments, offset, limit, max_bytes, min_one, &mut slice)?;
        slice.more = next.is_none_or(|n| n.offset < limit.offset);
        if let Some(next) = next
            && !slice.is_empty()
        {
            self.remember(segments, next);
        }

        if slice.is_empty() {
            slice.base_offset = offset;
        } else if up_to == ReadUpTo::LastStable {
            (slice.aborted, slice.abort_markers) =
                view.aborted_with_markers(offset, next.map_or(slice.upper_bound, |n| n.offset));
        }
        Ok(slice)
    }

    /// The position of the batch that starts at `offset`.
    fn position_of(&self, view: &LogView, offset: i64) -> Result<LogPos, LogError> {
        let i = view.segments.partition_point(|s| s.base <= offset).saturating_sub(1);
        let segment = &view.segments[i];
        let pos = if let Some(hint) = self.hint(offset).filter(|h| h.segment == segment.id) {
            hint.pos
        } else {
            let (disk, interval) =
                (&*self.folder.store.disk, self.folder.config().index_interval_bytes);
            let end = visible_end(&view.segments, i, view.end);
            let found = segment.locate(disk, &*segment.log.open()?, offset, end, interval)?;
            found.map_or(end, |(pos, _)| pos)
        };
        Ok(LogPos { offset, segment: segment.base, pos })
    }

    /// Adds the batches from `offset` to `limit` that fit. Returns the next position, if known.
    fn gather(
        &self,
        segments: &[Arc<Segment>],
        offset: i64,
        limit: LogPos,
        max_bytes: u64,
        min_one: bool,
        slice: &mut ReadSlice,
    ) -> Result<Option<LogPos>, LogError> {
        let disk = &*self.folder.store.disk;
        let interval = self.folder.config().index_interval_bytes;
        let mut i = segments.partition_point(|s| s.base <= offset).saturating_sub(1);
        let mut pos = 0;
        let mut known = false;
        if let Some(hint) = self.hint(offset)
            && let Some(at) = segments.iter().position(|s| s.id == hint.segment)
        {
            // Everything in that segment from there on is at or after the offset.
            (i, pos, known) = (at, hint.pos, true);
        }

        let mut left = max_bytes;
        while i < segments.len() && slice.parts.len() < PARTS_MAX {
            let segment = &segments[i];
            if segment.base > limit.offset {
                break;
            }
            let end = visible_end(segments, i, limit);
            let last =
                end < segment.size() || segments.get(i + 1).is_none_or(|s| s.base > limit.offset);

            if pos < end {
                let file = segment.log.open()?;
                if !known {
                    match segment.locate(disk, &*file, offset, end, interval)? {
                        Some((at, h)) => {
                            slice.base_offset = h.base_offset;
                            pos = at;
                        }
                        None => pos = end,
                    }
                }
            }

            if pos < end {
                let file = segment.log.open()?;
                if known && slice.parts.is_empty() {
                    // The hint was right or the header does not fit.
                    match HeaderScan::new(&*file, pos, end, segment.base)
                        .next()
                        .map_err(|e| segment.scan_error(e))?
                    {
                        Some((_, h)) => slice.base_offset = h.base_offset,
                        None => unreachable!("there is something before the end"),
                    }
                }
                known = true;
                slice.upper_bound = segments.get(i + 1).map_or(limit.offset, |s| s.base);
                if let SegmentRead::Part(behind) =
                    take_batches(segment, file, pos..end, &mut left, min_one, slice)?
                {
                    return Ok(behind);
                }
            }

            if last {
                return Ok(Some(limit));
            }
            if let Err(e) = self.check_contiguous(segment, &segments[i + 1]) {
                // Serve the data before the gap. A read at the gap gets the error.
                if slice.is_empty() {
                    return Err(e);
                }
                break;
            }

            i += 1;
            pos = 0;
            // A later segment is read from its beginning, unless the batch has not been found yet.
            known |= segments.get(i).is_some_and(|s| s.base > offset);
        }
        Ok(None)
    }

    /// Checks that `next` starts where the sealed `segment` ends. Without compaction, a gap is data
    /// loss that must not be skipped silently.
    pub(crate) fn check_contiguous(
        &self,
        segment: &Segment,
        next: &Segment,
    ) -> Result<(), LogError> {
        let end = segment.ends_at()?;
        if end == next.base
            || self.folder.config().cleanup.compact
            || segment.base
                < self
                    .folder
                    .store
                    .checkpoints
                    .cleaner_offset(self.folder.topic(), self.folder.partition())
        {
            return Ok(());
        }
        Err(LogError::corrupt(
            segment.log.path(),
            format!(
                "it ends at offset {end}, and the next segment begins at {}: records are missing",
                next.base
            ),
        ))
    }

    fn hint(&self, offset: i64) -> Option<PositionHint> {
        self.hints.lock().iter().find(|h| h.offset == offset).copied()
    }
    fn remember(&self, segments: &[Arc<Segment>], at: LogPos) {
        let Some(segment) = segments.iter().rfind(|s| s.base == at.segment) else { return };
        let hint = PositionHint { offset: at.offset, segment: segment.id, pos: at.pos };
        let mut hints = self.hints.lock();
        if let Some(same) = hints.iter_mut().find(|h| h.offset == at.offset) {
            *same = hint;
            return;
        }
        hints.rotate_right(1);
        hints[0] = hint;
    }

    /// The first visible record whose timestamp is at least `timestamp_ms`. Markers never match:
    /// they have the broker's time, which may be far ahead of the records'.
    pub(crate) fn at_time(
        &self,
        view: &LogView,
        timestamp_ms: i64,
        skip_aborted: bool,
    ) -> Result<TimestampMatch, LogError> {
        let (disk, interval) =
            (&*self.folder.store.disk, self.folder.config().index_interval_bytes);
        for (i, segment) in view.segments.iter().enumerate() {
            let sealed = i + 1 < view.segments.len();
            if segment.base >= view.hw.offset
                || segment.times(disk, interval, sealed)?.max.0 < timestamp_ms
            {
                continue;
            }

            let file = segment.log.open()?;
            let from = segment
                .floor_time(disk, &*file, timestamp_ms, interval, sealed)?
                .max(view.log_start);
            let end = visible_end(&view.segments, i, view.hw);
            let Some((at, _)) = segment.locate(disk, &*file, from, end, interval)? else {
                continue;
            };

            let mut scan = HeaderScan::new(&*file, at, end, segment.base);
            while let Some((pos, h)) = scan.next().map_err(|e| segment.scan_error(e))? {
                let is_aborted = || {
                    let aborted = view.aborted_between(h.base_offset, h.next_offset());
                    aborted.iter().any(|(producer_id, _)| *producer_id == h.producer_id)
                };
                if h.max_timestamp < timestamp_ms
                    || !has_data(&h)
                    || skip_aborted && h.is_transactional() && is_aborted()
                {
                    continue;
                }

                // A damaged batch fails the lookup, as it does a fetch. A later offset would make
                // the reader miss records that another replica has.
                let fits = |offset, ts| offset >= view.log_start && ts >= timestamp_ms;
                let found =
                    find_record(segment, &*file, pos, h.len, fits).map_err(|e| match e {
                        LogError::Corrupt { .. } => self.folder.damaged_at(h.base_offset, e),
                        e => e,
                    })?;
                if let Some((offset, timestamp)) = found {
                    return Ok(Some((offset, timestamp, h.leader_epoch)));
                }
            }
        }
        Ok(None)
    }

    /// The visible record with the largest timestamp (the first of equals).
    pub(crate) fn newest(&self, view: &LogView) -> Result<TimestampMatch, LogError> {
        let (disk, interval) =
            (&*self.folder.store.disk, self.folder.config().index_interval_bytes);
        let mut best: Option<(i64, usize, i64)> = None;
        for (i, segment) in view.segments.iter().enumerate().rev() {
            let (sealed, to_beat) = (i + 1 < view.segments.len(), best.map_or(0, |b| b.0));
            if segment.base >= view.hw.offset {
                continue;
            }
            let upper_bound = segment.times(disk, interval, sealed)?.max;
            if upper_bound.0 < to_beat {
                continue;
            }
            let max = self.newest_batch(view, i, upper_bound)?;
            if max.0 >= to_beat {
                best = Some((max.0, i, max.1));
            }
        }

        let Some((timestamp, i, last_offset)) = best else { return Ok(None) };
        let segment = &view.segments[i];
        let file = segment.log.open()?;
        let end = visible_end(&view.segments, i, view.hw);
        let Some((pos, h)) = segment.locate(disk, &*file, last_offset, end, interval)? else {
            return Ok(None);
        };

        let kept = Cell::<TimestampMatch>::new(None);
        match find_record(segment, &*file, pos, h.len, |offset, ts| {
            if offset >= view.log_start && ts > kept.get().map_or(-1, |(_, newest, _)| newest) {
                kept.set(Some((offset, ts, h.leader_epoch)));
            }
            offset >= view.log_start && ts == timestamp
        }) {
            // The log starts within the batch, after its newest record.
            Ok(None) if (h.base_offset + 1..=h.last_offset()).contains(&view.log_start) => {
                let later =
                    self.newest(&LogView { log_start: h.last_offset() + 1, ..view.clone() })?;
                Ok(later.into_iter().chain(kept.get()).max_by_key(|(_, ts, _)| *ts))
            }
            Ok(found) => Ok(found.map(|(offset, ts)| (offset, ts, h.leader_epoch))),
            // Fall back to the header's timestamp and last offset.
            Err(e @ LogError::Corrupt { .. }) => {
                drop(self.folder.damaged_at(h.base_offset, e));
                Ok(Some((h.last_offset(), timestamp, h.leader_epoch)))
            }
            Err(e) => Err(e),
        }
    }

    /// The newest batch of any kind, without its leader epoch.
    pub(crate) fn newest_with_markers(&self, view: &LogView) -> Result<TimestampMatch, LogError> {
        let (disk, interval) =
            (&*self.folder.store.disk, self.folder.config().index_interval_bytes);
        let mut newest = None;
        for (i, segment) in view.segments.iter().enumerate() {
            newest =
                newest.max(Some(segment.times(disk, interval, i + 1 < view.segments.len())?.max));
        }
        Ok(newest.map(|(timestamp, offset)| (offset, timestamp, -1)))
    }

    /// The timestamp and last offset of the newest visible data batch of segment `i`.
    ///
    /// `upper_bound` is the newest of all batches. If that is a marker or invisible, an exponential
    /// search goes back through the time index.
    fn newest_batch(
        &self,
        view: &LogView,
        i: usize,
        upper_bound: (i64, i64),
    ) -> Result<(i64, i64), LogError> {
        let (disk, interval) =
            (&*self.folder.store.disk, self.folder.config().index_interval_bytes);
        let (segment, sealed) = (&view.segments[i], i + 1 < view.segments.len());
        let file = segment.log.open()?;
        let (start, end) =
            (view.log_start.max(segment.base), visible_end(&view.segments, i, view.hw));
        if upper_bound.1 >= start
            && segment
                .locate(disk, &*file, upper_bound.1, end, interval)?
                .is_some_and(|(_, h)| has_data(&h))
        {
            return Ok(upper_bound);
        }
        let (mut since_ms, mut step_ms) = (upper_bound.0, 1i64);
        loop {
            let from = segment.floor_time(disk, &*file, since_ms, interval, sealed)?.max(start);
            let mut seen = SegmentTimestamps::NONE;
            if let Some((at, _)) = segment.locate(disk, &*file, from, end, interval)? {
                let mut scan = HeaderScan::new(&*file, at, end, segment.base);
                while let Some((_, h)) = scan.next().map_err(|e| segment.scan_error(e))? {
                    if has_data(&h) {
                        seen.add_batch(&h);
                    }
                }
            }
            // The batches before `from` are older than `since_ms`.
            if from == start || since_ms <= seen.max.0.max(0) {
                return Ok(seen.max);
            }
            step_ms = step_ms.saturating_mul(16);
            since_ms = if seen.max.0 >= 0 { seen.max.0 } else { (since_ms - step_ms).max(0) };
        }
    }
}

fn has_data(h: &BatchHeader) -> bool {
    h.record_count > 0 && !h.is_control()
}

/// How much of a segment a read took.
enum SegmentRead {
    All,
    /// The read ends in it; at this place, if that is known.
    Part(Option<LogPos>),
}

/// Adds the valid batches in `range` that fit into `left` bytes, and reduces `left`.
fn take_batches(
    segment: &Segment,
    file: Arc<dyn DiskFile>,
    range: Range<u64>,
    left: &mut u64,
    min_one: bool,
    slice: &mut ReadSlice,
) -> Result<SegmentRead, LogError> {
    let Range { start: pos, end } = range;
    let have = end - pos;
    let mut take =
        if have <= *left { have } else { segment.boundary(&*file, pos, pos + *left, end)?.0 - pos };
    if take < have && slice.parts.is_empty() && take == 0 && min_one {
        let first = HeaderScan::new(&*file, pos, end, segment.base)
            .next()
            .map_err(|e| segment.scan_error(e))?;
        take = first.map_or(0, |(_, h)| h.len);
    }

    let valid_end =
        segment.verified.check(&*file, pos..pos + take).map_err(|e| segment.scan_error(e))?;
    if valid_end < pos + take {
        if valid_end > pos {
            slice.parts.push(FileRange { file, position: pos, len: valid_end - pos });
        } else if slice.is_empty() {
            return Err(segment.wrong_checksum(&*file, valid_end, end));
        }
        // Serve the data before the corruption. The next read gets the error.
        return Ok(SegmentRead::Part(None));
    }

    if take > 0 {
        slice.parts.push(FileRange { file, position: pos, len: take });
        *left = left.saturating_sub(take);
    }

    if take < have {
        let mut next = None;
        if take > 0
            && let Some(p) = slice.parts.last()
            && let Some((_, h)) = HeaderScan::new(&*p.file, pos + take, end, segment.base)
                .next()
                .map_err(|e| segment.scan_error(e))?
        {
            next = Some(LogPos { offset: h.base_offset, segment: segment.base, pos: pos + take });
        }
        return Ok(SegmentRead::Part(next));
    }
    Ok(SegmentRead::All)
}

impl Segment {
    /// The error for a CRC mismatch in the batch at `pos`.
    fn wrong_checksum(&self, file: &dyn DiskFile, pos: u64, end: u64) -> LogError {
        let behind = match HeaderScan::new(file, pos, end, self.base).next() {
            Ok(Some((_, h))) => format!("; the next batch starts at offset {}", h.next_offset()),
            _ => String::new(),
        };
        LogError::corrupt(
            self.log.path(),
            format!("the batch at position {pos} does not match its checksum{behind}"),
        )
    }
}

/// Opens the batch at `pos` and finds the first record that fits: offset and timestamp.
fn find_record(
    segment: &Segment,
    file: &dyn DiskFile,
    pos: u64,
    len: u64,
    fits: impl Fn(i64, i64) -> bool,
) -> Result<Option<(i64, i64)>, LogError> {
    let mut bytes = vec![0; len as usize];
    file.read_exact_at(&mut bytes, pos)
        .map_err(|e| LogError::io("reading", segment.log.path(), e))?;
    let damaged = |e: wellhead_record::BatchError| {
        LogError::corrupt(segment.log.path(), format!("position {pos}: {e}"))
    };
    let batch = BatchRef::parse(&bytes).map_err(damaged)?;
    batch.verify_crc().map_err(damaged)?;
    let mut scratch = Vec::new();
    for r in batch.records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX).map_err(damaged)? {
        let r = r.map_err(damaged)?;
        debug_assert!(
            batch.timestamp_type() == TimestampType::CreateTime
                || r.timestamp == batch.max_timestamp()
        );
        if fits(r.offset, r.timestamp) {
            return Ok(Some((r.offset, r.timestamp)));
        }
    }
    Ok(None)
}
