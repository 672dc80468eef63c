//! Visits the records of one key in either direction, through the index or by scanning.

use super::entry::{Boundary, Entry, READ_COST_BYTES, hash_key, record_size};
use super::faults::{self, Bug};
use super::run::{IndexError, Run, RunReader};
use super::segment_index::SegmentIndex;
use super::state::StoredRuns;
use crate::batch::{BatchHeader, CrcScan, HeaderScan, ScanError};
use crate::error::LogError;
use crate::partition_dir::PartitionDir;
use crate::read::LogReader;
use crate::segment::Segment;
use crate::view::LogView;
use std::ops::{ControlFlow, Range};
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_record::{BatchMeta, BatchRef, HEADER_LEN, RecordRef, Records, crc32c};

/// A search indexes a tail of up to this size, and scans a longer one.
const CATCH_UP_BYTES_MAX: u64 = 4 << 20;
/// The first read of a batch or record, whose size is not known yet.
const FIRST_READ_BYTES: u64 = 512;
/// A backward scan lists the batches of about this many bytes at a time.
const BACKWARD_WINDOW_BYTES: u64 = 64 << 10;
/// A backward search tries this many entries of a table before it copies all those of its key.
const NEWEST_ENTRIES: usize = 16;
/// How often a search meets damage in a segment's index before it only scans the segment.
const INDEX_ATTEMPTS: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Forward,
    Backward,
}

impl Direction {
    fn order(self, range: Range<usize>) -> impl Iterator<Item = usize> {
        let Range { start, end } = range;
        range.map(move |i| if self == Self::Forward { i } else { end - 1 - (i - start) })
    }
}

/// Receives each record of the key, aborted or not. `Break` leaves the record unsearched.
type Visitor<'a> = &'a mut dyn FnMut(&BatchHeader, &RecordRef<'_>) -> ControlFlow<()>;

pub(crate) struct KeySearch<'a> {
    pub key: &'a [u8],
    /// Within the log start and end.
    pub offsets: Range<i64>,
    pub direction: Direction,
    /// The search stops at this limit once it has made progress.
    pub max_examined_bytes: u64,
}

impl KeySearch<'_> {
    /// Returns the offsets that remain unsearched. The result is valid only if no segment of the
    /// view is retired afterwards.
    pub(crate) fn run(
        &self,
        folder: &PartitionDir,
        reader: &LogReader,
        view: &LogView,
        visit: Visitor<'_>,
    ) -> Result<Range<i64>, LogError> {
        let segments = &view.segments;
        let first = segments.partition_point(|s| s.base <= self.offsets.start).saturating_sub(1);
        let end = segments.partition_point(|s| s.base < self.offsets.end);
        let remaining = self.offsets.clone();
        let mut cursor = Cursor { search: self, folder, visit, remaining, examined_bytes: 0 };
        for i in self.direction.order(first..end) {
            let (segment, next) = (&segments[i], segments.get(i + 1));
            let searched = next
                .map_or(Ok(()), |next| reader.check_contiguous(segment, next).map_err(Stop::from))
                .and_then(|()| cursor.search_segment(segment));
            match searched {
                Ok(()) => cursor.pass(segment.base..next.map_or(i64::MAX, |next| next.base)),
                Err(Stop::Paused) => return Ok(cursor.remaining),
                Err(Stop::Failed(error)) => {
                    if error.is_defect() && !view.has_retired_segment() {
                        folder.report(&error);
                    }
                    return Err(error);
                }
                Err(Stop::IndexDamaged(_)) => unreachable!("the search falls back to a scan"),
            }
        }
        cursor.pass(self.offsets.clone());
        Ok(cursor.remaining)
    }
}

/// Why a search ends early.
enum Stop {
    /// The visitor or the limit has ended it.
    Paused,
    /// As [`IndexError::Damaged`].
    IndexDamaged(u32),
    Failed(LogError),
}

impl From<LogError> for Stop {
    fn from(error: LogError) -> Self {
        Self::Failed(error)
    }
}

impl From<IndexError> for Stop {
    fn from(error: IndexError) -> Self {
        match error {
            IndexError::Damaged(position) => Self::IndexDamaged(position),
            IndexError::Log(error) => Self::Failed(error),
        }
    }
}

/// A search in progress.
struct Cursor<'a> {
    search: &'a KeySearch<'a>,
    folder: &'a PartitionDir,
    visit: Visitor<'a>,
    remaining: Range<i64>,
    examined_bytes: u64,
}

impl Cursor<'_> {
    /// Notes that the search has passed these offsets, and all before them in its direction.
    fn pass(&mut self, offsets: Range<i64>) {
        let Range { start, end } = self.remaining;
        match self.search.direction {
            Direction::Forward => self.remaining.start = offsets.end.min(end).max(start),
            Direction::Backward => self.remaining.end = offsets.start.max(start).min(end),
        }
    }

    /// Precedes each read.
    fn check_limit(&self) -> Result<(), Stop> {
        let is_exhausted = self.examined_bytes >= self.search.max_examined_bytes
            && self.remaining != self.search.offsets;
        if is_exhausted || self.remaining.is_empty() { Err(Stop::Paused) } else { Ok(()) }
    }

    fn relative_offsets(&self, segment: &Segment) -> Range<u32> {
        let relative = |offset: i64| (offset - segment.base).clamp(0, u32::MAX.into()) as u32;
        relative(self.remaining.start)..relative(self.remaining.end)
    }

    fn search_segment(&mut self, segment: &Segment) -> Result<(), Stop> {
        let index = SegmentIndex { folder: self.folder, segment };
        let attempts = if self.folder.config().key_index { INDEX_ATTEMPTS } else { 0 };
        let table_limit = match self.search.direction {
            Direction::Forward => usize::MAX,
            Direction::Backward => NEWEST_ENTRIES,
        };
        for _ in 0..attempts {
            if !faults::on(Bug::UnindexedTailIgnored) {
                let left = self.search.max_examined_bytes.saturating_sub(self.examined_bytes);
                self.examined_bytes += index.catch_up(left.min(CATCH_UP_BYTES_MAX))?.unwrap_or(0);
            }
            match self.search_index(index, table_limit) {
                Err(Stop::IndexDamaged(_)) if faults::on(Bug::DamagedRunMeansAbsent) => {
                    return Ok(());
                }
                Err(Stop::IndexDamaged(_)) => {}
                other => return other,
            }
        }
        self.scan(segment, Boundary::default())
    }

    /// Searches the runs, the table and the tail, and discards what it finds damaged.
    fn search_index(&mut self, index: SegmentIndex<'_>, table_limit: usize) -> Result<(), Stop> {
        let (segment, contents) = (index.segment, index.contents()?);
        let stored = contents.stored.clone();
        let (hash, tail) = (hash_key(stored.seed, self.search.key), contents.table.batches().end);
        let in_table = contents.table.find(hash, self.relative_offsets(segment).start, table_limit);
        drop(contents);
        let is_partial = in_table.len() == table_limit;
        let (runs, table_start) = if is_partial {
            (&[][..], in_table[0].offset)
        } else {
            (&stored.runs[..], stored.end().offset)
        };
        let mut parts = self.search.direction.order(0..runs.len() + 2);
        let searched = parts.try_for_each(|part| match runs.get(part) {
            Some(run) => self.search_run(segment, &stored, run, hash),
            None if part == runs.len() => {
                self.search_table(segment, &in_table, table_start..tail.offset)
            }
            None if faults::on(Bug::UnindexedTailIgnored) => Ok(()),
            None => self.scan(segment, tail),
        });
        if let Err(Stop::IndexDamaged(position)) = searched {
            index.discard(&stored, position)?;
        }
        searched?;
        if is_partial { self.search_index(index, usize::MAX) } else { Ok(()) }
    }

    fn search_run(
        &mut self,
        segment: &Segment,
        stored: &StoredRuns,
        run: &Run,
        hash: u64,
    ) -> Result<(), Stop> {
        let offsets = self.relative_offsets(segment);
        if offsets.start < run.end.offset && run.start.offset < offsets.end {
            self.check_limit()?;
            let mut reader = RunReader::new(run, &stored.file);
            let found = reader.find(hash, offsets, &self.folder.store.options.key_index_memory)?;
            self.examined_bytes += reader.reads * READ_COST_BYTES;
            for i in self.search.direction.order(found.start as usize..found.end as usize) {
                self.follow(segment, reader.entry(i as u32)?)?;
            }
            self.pass(absolute_offsets(segment, run.start.offset..run.end.offset));
        }
        Ok(())
    }

    fn search_table(
        &mut self,
        segment: &Segment,
        entries: &[Entry],
        covered: Range<u32>,
    ) -> Result<(), Stop> {
        let end = self.relative_offsets(segment).end;
        if covered.start < end {
            // The batch of the next entry may begin within the offsets.
            let count = entries.len().min(entries.partition_point(|e| e.offset < end) + 1);
            for i in self.search.direction.order(0..count) {
                self.follow(segment, entries[i])?;
            }
            self.pass(absolute_offsets(segment, covered));
        }
        Ok(())
    }

    /// Reads, verifies and visits what an entry points to.
    fn follow(&mut self, segment: &Segment, entry: Entry) -> Result<(), Stop> {
        if !entry.is_whole_batch() && entry.offset >= self.relative_offsets(segment).end {
            return Ok(());
        }
        self.check_limit()?;
        self.examined_bytes += READ_COST_BYTES;
        let (position, mut bytes) = (u64::from(entry.batch_position), Vec::new());
        read_up_to(segment, position, FIRST_READ_BYTES, &mut bytes)?;
        let header = BatchHeader::parse(&bytes).ok_or(Stop::IndexDamaged(0))?;
        let record_checksum = entry.checksum ^ crc32c(&bytes[..HEADER_LEN]);
        if entry.is_whole_batch() {
            if record_checksum != 0 {
                return Err(Stop::IndexDamaged(0));
            }
            read_up_to(segment, position, header.len, &mut bytes)?;
            return self.visit_unverified_batch(segment, position, &header, &bytes);
        }
        bytes.clear();
        let record_position = position + u64::from(entry.record_position);
        read_up_to(segment, record_position, FIRST_READ_BYTES, &mut bytes)?;
        let size = record_size(&bytes).unwrap_or(0).min(header.len as usize);
        read_up_to(segment, record_position, size as u64, &mut bytes)?;
        bytes.truncate(size);
        self.examined_bytes += size as u64;
        if crc32c(&bytes) != record_checksum {
            // Either the batch is corrupt, or the entry does not describe this segment.
            if self.locate(segment, header.base_offset)?.start == position {
                let file = segment.log.open()?;
                let mut scan = CrcScan::new(&*file, position, position + header.len);
                scan.next(segment.base).map_err(|e| segment.scan_error(e))?;
            }
            return Err(Stop::IndexDamaged(0));
        }
        let records = Records::new(&BatchMeta { record_count: 1, ..header.meta() }, &bytes);
        let record = records.ok().and_then(|mut records| records.next()?.ok());
        self.visit_record(&header, &record.ok_or(Stop::IndexDamaged(0))?)
    }

    /// Searches the batches after `tail` without the index.
    fn scan(&mut self, segment: &Segment, tail: Boundary) -> Result<(), Stop> {
        let (offsets, mut start) = (self.relative_offsets(segment), u64::from(tail.position));
        if offsets.end <= tail.offset || start >= segment.size() {
            return Ok(());
        }
        self.check_limit()?;
        if offsets.start > tail.offset {
            start = self.locate(segment, self.remaining.start)?.start;
        }
        match self.search.direction {
            Direction::Forward => self.scan_forward(segment, start),
            Direction::Backward => self.scan_backward(segment, start),
        }
    }

    fn scan_forward(&mut self, segment: &Segment, start: u64) -> Result<(), Stop> {
        let file = segment.log.open()?;
        let (mut scan, mut offset) = (CrcScan::new(&*file, start, segment.size()), segment.base);
        while let Some((position, header)) = scan.next(offset).map_err(|e| segment.scan_error(e))? {
            self.visit_batch(segment, position, &header, scan.batch(position, &header))?;
            self.check_limit()?;
            offset = header.next_offset();
        }
        Ok(())
    }

    fn scan_backward(&mut self, segment: &Segment, start: u64) -> Result<(), Stop> {
        let file = segment.log.open()?;
        let mut end = self.locate(segment, self.remaining.end - 1)?.end;
        while start < end {
            let limit = end.saturating_sub(BACKWARD_WINDOW_BYTES).max(start);
            let from = segment.boundary(&*file, start, limit, end)?.0;
            let (mut bytes, mut headers) = (Vec::new(), Vec::new());
            read_up_to(segment, from, end - from, &mut bytes)?;
            let mut scan = HeaderScan::new(&*file, from, end, segment.base);
            while let Some(found) = scan.next().map_err(|e| segment.scan_error(e))? {
                headers.push(found);
            }
            for (position, header) in headers.into_iter().rev() {
                let batch = &bytes[(position - from) as usize..];
                self.visit_unverified_batch(segment, position, &header, batch)?;
                self.check_limit()?;
            }
            end = from;
        }
        Ok(())
    }

    /// The positions of the first batch that ends at or after `offset`, or the segment's end.
    fn locate(&self, segment: &Segment, offset: i64) -> Result<Range<u64>, LogError> {
        let (size, interval) = (segment.size(), self.folder.config().index_interval_bytes);
        let file = segment.log.open()?;
        let found = segment.locate(&*self.folder.store.disk, &*file, offset, size, interval)?;
        Ok(found.map_or(size..size, |(position, header)| position..position + header.len))
    }

    fn visit_unverified_batch(
        &mut self,
        segment: &Segment,
        position: u64,
        header: &BatchHeader,
        bytes: &[u8],
    ) -> Result<(), Stop> {
        let verified = BatchRef::parse(bytes).and_then(|batch| batch.verify_crc());
        verified.map_err(|e| segment.bad_batch(position, e))?;
        self.visit_batch(segment, position, header, bytes)
    }

    fn visit_batch(
        &mut self,
        segment: &Segment,
        position: u64,
        header: &BatchHeader,
        bytes: &[u8],
    ) -> Result<(), Stop> {
        let corrupt = |e| segment.bad_batch(position, e);
        let mut scratch = Vec::new();
        if !header.is_control() {
            let batch = BatchRef::parse(bytes).map_err(corrupt)?;
            let records = batch.records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX);
            let mut matching = Vec::new();
            for record in records.map_err(corrupt)? {
                let record = record.map_err(corrupt)?;
                if record.key == Some(self.search.key) {
                    matching.push(record);
                }
            }
            for i in self.search.direction.order(0..matching.len()) {
                self.visit_record(header, &matching[i])?;
            }
        }
        self.examined_bytes += header.len.max(scratch.len() as u64);
        self.pass(header.base_offset..header.next_offset());
        Ok(())
    }

    fn visit_record(&mut self, header: &BatchHeader, record: &RecordRef<'_>) -> Result<(), Stop> {
        if record.key == Some(self.search.key)
            && self.remaining.contains(&record.offset)
            && (self.visit)(header, record).is_break()
        {
            return Err(Stop::Paused);
        }
        self.pass(record.offset..record.offset + 1);
        Ok(())
    }
}

fn absolute_offsets(segment: &Segment, covered: Range<u32>) -> Range<i64> {
    segment.base + i64::from(covered.start)..segment.base + i64::from(covered.end)
}

/// Extends `bytes`, which begin at `position`, to `len` bytes or to the end of the segment.
fn read_up_to(
    segment: &Segment,
    position: u64,
    len: u64,
    bytes: &mut Vec<u8>,
) -> Result<(), LogError> {
    let (known, len) = (bytes.len(), len.min(segment.size().saturating_sub(position)) as usize);
    if known < len {
        bytes.resize(len, 0);
        let read = segment.log.open()?.read_exact_at(&mut bytes[known..], position + known as u64);
        read.map_err(|e| segment.scan_error(ScanError::Io(e)))?;
    }
    Ok(())
}
