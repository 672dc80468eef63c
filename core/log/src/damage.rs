//! Finds the corrupt ranges of a segment and the offsets lost with them.
//!
//! Verifies each batch's CRC and records, and changes nothing. [`crate::salvage`] skips the ranges.

use crate::batch::{BatchHeader, CrcScan, ScanError, has_magic};
use crate::error::LogError;
use crate::segment::Segment;
use wellhead_base::env::DiskFile;
use wellhead_record::{BatchRef, HEADER_LEN};

/// A byte range without a valid batch. It is empty if only offsets are missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CorruptRange {
    /// Positions in the segment.
    pub from: u64,
    pub to: u64,
    /// The lost offsets are `first..next`; the range is empty if they are unknown.
    pub first: i64,
    pub next: i64,
}

/// Bytes searched at once.
const WINDOW: usize = 4 << 20;

/// Returns a segment's corrupt ranges in order, and its end offset. A gap before the next segment
/// counts as lost, unless the log is or appears `compacted`.
pub(crate) fn corrupt_ranges(
    s: &Segment,
    next_base: Option<i64>,
    mut compacted: bool,
) -> Result<(Vec<CorruptRange>, i64), LogError> {
    let file = s.log.open()?;
    let (mut found, mut pos, mut next) = (Vec::new(), 0, s.base);
    while pos < s.size() {
        let mut scan = CrcScan::new(&*file, pos, s.size());
        let bad = loop {
            match scan.next(next) {
                // Earlier releases stored batches unvalidated; an undecodable one blocks consumers.
                Ok(Some((pos, h)))
                    if !BatchRef::parse(scan.batch(pos, &h)).is_ok_and(|b| b.is_readable()) =>
                {
                    break Some(pos);
                }
                Ok(Some((_, h))) => {
                    compacted |= h.base_offset > next;
                    next = h.next_offset();
                }
                Ok(None) => break None,
                Err(ScanError::Corrupt(at)) => break Some(at),
                Err(ScanError::Io(e)) => return Err(LogError::io("reading", s.log.path(), e)),
            }
        };

        let Some(at) = bad else { break };
        let later = find_batch(&*file, at + 1, s.size(), next, next_base)
            .map_err(|e| LogError::io("reading", s.log.path(), e))?;
        // The damaged batch's header may still give its offset range.
        let claimed = header_at(&*file, at, s.size())
            .filter(|h| h.base_offset == next)
            .map_or(next, |h| h.next_offset());
        let (to, resume_offset) =
            later.map_or((s.size(), next_base.unwrap_or(claimed)), |(at, h)| (at, h.base_offset));
        found.push(CorruptRange { from: at, to, first: next, next: resume_offset.max(next) });
        (pos, next) = (to, resume_offset.max(next));
    }

    if !compacted && let Some(next_base) = next_base.filter(|f| *f > next) {
        found.push(CorruptRange { from: s.size(), to: s.size(), first: next, next: next_base });
        next = next_base;
    }
    Ok((found, next))
}

/// Where the undamaged beginning of a log ends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IntactPrefix {
    /// The index of its last segment, and how many bytes of that belong to it.
    pub segment: usize,
    pub bytes: u64,
    pub end: i64,
}

/// The batches before the first damage and before `limit`; None if there are none. Segments that
/// begin below `compacted_below` may end before the next one begins.
pub(crate) fn intact_prefix(
    segments: &[Segment],
    compacted_below: i64,
    limit: i64,
) -> Result<Option<IntactPrefix>, LogError> {
    let (mut prefix, mut previous) = (None, None);
    for (i, s) in segments.iter().enumerate() {
        let file = s.log.open()?;
        let (mut scan, mut order) = (CrcScan::new(&*file, 0, s.size()), OrderCheck::new(s.base));
        loop {
            match scan.next(0) {
                Ok(None) => break,
                // No checksum covers offset and epoch, so either batch may be the wrong one.
                Ok(Some((_, h))) if !order.admits(&h) => return Ok(previous),
                Ok(Some((pos, h))) if h.next_offset() <= limit => {
                    previous = prefix.replace(IntactPrefix {
                        segment: i,
                        bytes: pos + h.len,
                        end: order.next,
                    });
                }
                Ok(Some(_)) | Err(_) => return Ok(prefix),
            }
        }
        match segments.get(i + 1) {
            Some(next) if next.base < order.next => return Ok(previous),
            Some(next) if next.base > order.next && s.base >= compacted_below => break,
            _ => {}
        }
    }
    Ok(prefix)
}

/// Checks that offsets rise and leader epochs do not fall within a segment.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct OrderCheck {
    pub next: i64,
    epoch: i32,
}

impl OrderCheck {
    pub(crate) fn new(base: i64) -> Self {
        Self { next: base, epoch: i32::MIN }
    }
    pub(crate) fn admits(&mut self, h: &BatchHeader) -> bool {
        let ordered = h.base_offset >= self.next && h.leader_epoch >= self.epoch;
        if ordered {
            *self = Self { next: h.next_offset(), epoch: h.leader_epoch };
        }
        ordered
    }
}

fn header_at(file: &dyn DiskFile, pos: u64, end: u64) -> Option<BatchHeader> {
    let mut head = [0; HEADER_LEN];
    if end - pos < HEADER_LEN as u64 {
        return None;
    }
    file.read_exact_at(&mut head, pos).ok()?;
    BatchHeader::parse(&head)
}

/// The first valid batch at or after position `from` with offsets in `offset..below`.
fn find_batch(
    file: &dyn DiskFile,
    from: u64,
    end: u64,
    offset: i64,
    below: Option<i64>,
) -> std::io::Result<Option<(u64, BatchHeader)>> {
    let mut pos = from;
    let mut window = Vec::new();
    while pos + HEADER_LEN as u64 <= end {
        window.resize((end - pos).min(WINDOW as u64) as usize, 0);
        file.read_exact_at(&mut window, pos)?;
        let last = window.len() - HEADER_LEN;
        for at in 0..=last {
            if !has_magic(&window[at..]) {
                continue;
            }
            let Some(h) = BatchHeader::parse(&window[at..]) else { continue };
            let here = pos + at as u64;
            let fits = h.base_offset >= offset
                && h.base_offset - offset <= i64::from(i32::MAX)
                && below.is_none_or(|b| h.next_offset() <= b)
                && h.len <= end - here;
            if !fits {
                continue;
            }
            let mut batch = vec![0; h.len as usize];
            file.read_exact_at(&mut batch, here)?;
            if BatchRef::parse(&batch).is_ok_and(|b| b.verify_crc().is_ok()) {
                return Ok(Some((here, h)));
            }
        }
        pos += last as u64 + 1;
    }
    Ok(None)
}
