//! Checks the structure of a batch's records without copying or allocating, skipping over keys,
//! values and headers.
//!
//! The same rules apply to a buffer ([`SliceSource`]) and a decompression stream
//! ([`StreamSource`]). [`crate::Records`] can decode whatever passes, except that out-of-order
//! offsets are flagged instead of rejected.

use crate::varint;
use crate::{BatchError, BatchMeta};
use std::io::Read;

const TRUNCATED: BatchError = BatchError::BadRecord("it is truncated");

/// Where the bytes of records come from.
pub(crate) trait Source {
    /// Bytes taken so far.
    fn position(&self) -> u64;
    fn take_i32(&mut self) -> Result<i32, BatchError>;
    fn take_i64(&mut self) -> Result<i64, BatchError>;
    fn skip(&mut self, n: usize) -> Result<(), BatchError>;
    fn ended(&mut self) -> Result<bool, BatchError>;
    /// The fast path for a record with short lengths, no headers and the expected offset. Returns
    /// its timestamp delta and whether its key is null. None consumes nothing.
    #[inline(always)]
    fn take_fast(&mut self, _place: u32) -> Option<(i64, bool)> {
        None
    }
}

/// The varint of at most two bytes at `at`, zigzag and all, and where it ends. The mask is the
/// compiler's proof of the bound.
#[inline(always)]
fn short<const N: usize>(bytes: &[u8; N], at: usize) -> Option<(u32, usize)> {
    const { assert!(N.is_power_of_two()) };
    let first = bytes[at & (N - 1)];
    if first < 0x80 {
        return Some((u32::from(first), at + 1));
    }
    let second = bytes[(at + 1) & (N - 1)];
    (second < 0x80).then(|| (u32::from(first & 0x7f) | u32::from(second) << 7, at + 2))
}

pub(crate) struct SliceSource<'a> {
    rest: &'a [u8],
    len: usize,
}
impl<'a> SliceSource<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, len: bytes.len() }
    }
}
impl Source for SliceSource<'_> {
    #[inline(always)]
    fn position(&self) -> u64 {
        (self.len - self.rest.len()) as u64
    }
    #[inline(always)]
    fn take_i32(&mut self) -> Result<i32, BatchError> {
        varint::take_i32(&mut self.rest).ok_or(TRUNCATED)
    }
    #[inline(always)]
    fn take_i64(&mut self) -> Result<i64, BatchError> {
        varint::take_i64(&mut self.rest).ok_or(TRUNCATED)
    }
    #[inline(always)]
    fn skip(&mut self, n: usize) -> Result<(), BatchError> {
        self.rest = self.rest.get(n..).ok_or(TRUNCATED)?;
        Ok(())
    }
    #[inline(always)]
    fn ended(&mut self) -> Result<bool, BatchError> {
        Ok(self.rest.is_empty())
    }
    #[inline(always)]
    fn take_fast(&mut self, index: u32) -> Option<(i64, bool)> {
        // Length, attributes, timestamp and offset delta and the key's length are 9 bytes at most
        // here.
        let head = self.rest.first_chunk::<16>()?;
        let (len, at) = short(head, 0)?;
        let end = at + (len >> 1) as usize;
        let (timestamp, at) = short(head, at + 1)?;
        let (offset, at) = short(head, at)?;
        let (key, at) = short(head, at)?;
        // Of the odd ones, which are below 0, only -1 is usual.
        let keyless = key == 1;
        let at = at + if keyless { 0 } else { (key >> 1) as usize };
        let (value, taken) = short(self.rest.get(at..)?.first_chunk::<2>()?, 0)?;
        let last = at + taken + (value >> 1) as usize;
        let usual = (len | value) & 1 == 0
            && (key & 1 == 0 || keyless)
            && offset == index << 1
            && last + 1 == end;
        if !usual || *self.rest.get(last)? != 0 {
            return None;
        }
        self.rest = self.rest.get(end..)?;
        Some((i64::from(timestamp >> 1) ^ -i64::from(timestamp & 1), keyless))
    }
}

/// A decompression stream with a bounded buffer.
pub(crate) struct StreamSource<R> {
    from: R,
    codec: &'static str,
    bytes_max: u64,
    buf: Vec<u8>,
    at: usize,
    /// Bytes given by the codec so far.
    bytes_read: u64,
    /// The codec has no more.
    eof: bool,
}
impl<R: Read> StreamSource<R> {
    /// Small enough for the processor's nearest caches, the codec's own tables beside it.
    const BYTES: usize = 64 * 1024;
    const VARINT_MAX: usize = 10;

    pub(crate) fn new(from: R, codec: &'static str, bytes_max: usize) -> Self {
        Self {
            from,
            codec,
            bytes_max: bytes_max as u64,
            buf: Vec::with_capacity(Self::BYTES),
            at: 0,
            bytes_read: 0,
            eof: false,
        }
    }

    /// Reads on until there are `want` bytes in memory, or no more to come.
    fn fill(&mut self, want: usize) -> Result<(), BatchError> {
        if self.eof || self.buf.len() - self.at >= want {
            return Ok(());
        }
        self.buf.drain(..self.at);
        self.at = 0;
        while self.buf.len() < want && !self.eof {
            let have = self.buf.len();
            self.buf.resize(Self::BYTES, 0);
            let n = self
                .from
                .read(&mut self.buf[have..])
                .map_err(|_| BatchError::BadCompression(self.codec))?;
            self.buf.truncate(have + n);
            self.bytes_read += n as u64;
            self.eof = n == 0;
            if self.bytes_read > self.bytes_max {
                return Err(BatchError::TooLarge { max: self.bytes_max as usize });
            }
        }
        Ok(())
    }
    fn varint<T>(&mut self, take: fn(&mut &[u8]) -> Option<T>) -> Result<T, BatchError> {
        self.fill(Self::VARINT_MAX)?;
        let mut rest = &self.buf[self.at..];
        let v = take(&mut rest).ok_or(TRUNCATED)?;
        self.at = self.buf.len() - rest.len();
        Ok(v)
    }
}
impl<R: Read> Source for StreamSource<R> {
    fn position(&self) -> u64 {
        self.bytes_read - (self.buf.len() - self.at) as u64
    }
    fn take_i32(&mut self) -> Result<i32, BatchError> {
        self.varint(varint::take_i32)
    }
    fn take_i64(&mut self) -> Result<i64, BatchError> {
        self.varint(varint::take_i64)
    }
    fn skip(&mut self, mut n: usize) -> Result<(), BatchError> {
        loop {
            let here = n.min(self.buf.len() - self.at);
            self.at += here;
            n -= here;
            if n == 0 {
                return Ok(());
            }
            self.fill(1)?;
            if self.eof && self.at == self.buf.len() {
                return Err(TRUNCATED);
            }
        }
    }
    fn ended(&mut self) -> Result<bool, BatchError> {
        self.fill(1)?;
        Ok(self.at == self.buf.len())
    }
}

/// The fields of a record that validation needs.
#[derive(Clone, Copy)]
pub(crate) struct RecordSummary {
    /// The record's index in the batch.
    pub index: u32,
    /// The record's own time, whatever type the batch says.
    pub timestamp: i64,
    pub keyless: bool,
    /// The offset delta differs from the index, or a null has a length other than -1.
    pub needs_rewrite: bool,
}

/// A resumable scan over a batch's records.
pub(crate) struct RecordWalker {
    count: u32,
    /// The number of valid records, which after an error is the invalid record's index.
    pub seen: u32,
    base_timestamp: i64,
}
impl RecordWalker {
    /// `meta.record_count` was found to be above 0.
    pub(crate) fn new(meta: &BatchMeta) -> Self {
        Self {
            count: meta.record_count.max(0) as u32,
            seen: 0,
            base_timestamp: meta.base_timestamp,
        }
    }

    /// Walks the records that begin before `until`, a position in the source.
    #[inline(always)]
    pub(crate) fn advance<S: Source>(
        &mut self,
        s: &mut S,
        until: u64,
        mut each: impl FnMut(RecordSummary),
    ) -> Result<(), BatchError> {
        while self.seen < self.count && s.position() < until {
            if let Some((delta, keyless)) = s.take_fast(self.seen) {
                each(RecordSummary {
                    index: self.seen,
                    timestamp: self.base_timestamp.wrapping_add(delta),
                    keyless,
                    needs_rewrite: false,
                });
                self.seen += 1;
                continue;
            }

            let len = s.take_i32()?;
            let end = s.position()
                + u64::try_from(len)
                    .map_err(|_| BatchError::BadRecord("its length is negative"))?;
            // The attributes byte has no meaning yet.
            s.skip(1)?;
            let timestamp = self.base_timestamp.wrapping_add(s.take_i64()?);
            let offset_delta = s.take_i32()?;
            let key = s.take_i32()?;
            s.skip(key.max(0) as usize)?;
            let value = s.take_i32()?;
            s.skip(value.max(0) as usize)?;
            let headers = s.take_i32()?;

            let mut needs_rewrite = offset_delta != self.seen as i32 || key < -1 || value < -1;
            if headers != 0 {
                needs_rewrite |= walk_headers(s, headers)?;
            }
            if s.position() != end {
                return Err(BatchError::BadRecord("its length does not match its fields"));
            }

            each(RecordSummary { index: self.seen, timestamp, keyless: key < 0, needs_rewrite });
            self.seen += 1;
        }
        Ok(())
    }

    /// Checks that the record count and the input end together.
    pub(crate) fn finish<S: Source>(&self, s: &mut S) -> Result<(), BatchError> {
        if self.seen < self.count {
            return Err(BatchError::BadRecord("the batch has fewer records than its header says"));
        }
        if s.ended()? {
            Ok(())
        } else {
            Err(BatchError::BadRecord("bytes follow the batch's last record"))
        }
    }
}

/// Whether a value is null in another way than Kafka's clients write. Each header takes two bytes
/// at least, so that a count beyond the bytes ends with them.
#[inline]
fn walk_headers<S: Source>(s: &mut S, count: i32) -> Result<bool, BatchError> {
    if count < 0 {
        return Err(BatchError::BadRecord("its header count is negative"));
    }
    let mut needs_rewrite = false;
    for _ in 0..count {
        let name = usize::try_from(s.take_i32()?)
            .map_err(|_| BatchError::BadRecord("a header has no name"))?;
        s.skip(name)?;
        let value = s.take_i32()?;
        s.skip(value.max(0) as usize)?;
        needs_rewrite |= value < -1;
    }
    Ok(needs_rewrite)
}
