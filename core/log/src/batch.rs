//! Batch headers in a segment file, and two scanners: [`HeaderScan`] reads only headers, and
//! [`CrcScan`] verifies every checksum.
//!
//! `wellhead_record::BatchRef` needs a whole batch; this module parses the 61-byte header alone. No
//! other module of this crate depends on the batch layout.

use std::io;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::DiskFile;
use wellhead_record::layout::*;
use wellhead_record::{BatchError, BatchMeta, BatchRef, EndTxnMarker, TimestampType, crc32c};

/// One batch's header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BatchHeader {
    pub base_offset: i64,
    /// Bytes of the whole batch.
    pub len: u64,
    pub leader_epoch: i32,
    pub attributes: i16,
    pub last_offset_delta: i32,
    pub base_timestamp: i64,
    /// The larger of the max and base timestamps. Earlier releases stored unvalidated batches,
    /// whose max timestamp can be -1 although the first record has a timestamp.
    pub max_timestamp: i64,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub base_sequence: i32,
    pub record_count: i32,
}

impl BatchHeader {
    /// Parses the header at the start of `buf`, if it is valid.
    pub(crate) fn parse(buf: &[u8]) -> Option<Self> {
        let h = buf.first_chunk::<HEADER_LEN>()?;
        let i64_at = |at: usize| i64::from_be_bytes(field(h, at));
        let i32_at = |at: usize| i32::from_be_bytes(field(h, at));
        let i16_at = |at: usize| i16::from_be_bytes(field(h, at));
        let length = i32_at(AT_LENGTH);
        let (attributes, base_timestamp, max_timestamp) =
            (i16_at(AT_ATTRIBUTES), i64_at(AT_BASE_TIMESTAMP), i64_at(AT_MAX_TIMESTAMP));
        let header = Self {
            base_offset: i64_at(AT_BASE_OFFSET),
            len: u64::try_from(length).ok()? + LOG_OVERHEAD as u64,
            leader_epoch: i32_at(AT_LEADER_EPOCH),
            attributes,
            last_offset_delta: i32_at(AT_LAST_OFFSET_DELTA),
            base_timestamp,
            // With one of these flags the base is not a record's time.
            max_timestamp: if attributes & (ATTR_LOG_APPEND_TIME | ATTR_DELETE_HORIZON) == 0 {
                max_timestamp.max(base_timestamp)
            } else {
                max_timestamp
            },
            producer_id: i64_at(AT_PRODUCER_ID),
            producer_epoch: i16_at(AT_PRODUCER_EPOCH),
            base_sequence: i32_at(AT_BASE_SEQUENCE),
            record_count: i32_at(AT_RECORD_COUNT),
        };
        let valid = h[AT_MAGIC] as i8 == MAGIC
            && header.len >= HEADER_LEN as u64
            && header.base_offset >= 0
            && header.last_offset_delta >= 0
            && header.record_count >= 0
            && header.base_offset.checked_add(i64::from(header.last_offset_delta) + 1).is_some();
        valid.then_some(header)
    }
    pub(crate) fn last_offset(&self) -> i64 {
        self.base_offset + i64::from(self.last_offset_delta)
    }
    pub(crate) fn next_offset(&self) -> i64 {
        self.last_offset() + 1
    }
    pub(crate) fn last_sequence(&self) -> i32 {
        if self.base_sequence < 0 {
            -1
        } else {
            ((i64::from(self.base_sequence) + i64::from(self.last_offset_delta)) & 0x7fff_ffff)
                as i32
        }
    }
    pub(crate) fn is_control(&self) -> bool {
        self.attributes & ATTR_CONTROL != 0
    }
    pub(crate) fn is_transactional(&self) -> bool {
        self.attributes & ATTR_TRANSACTIONAL != 0
    }
    /// Whether this is a transaction marker. Kafka's cleaner may have removed its record.
    pub(crate) fn is_marker(&self) -> bool {
        self.is_control() && self.is_transactional()
    }
    pub(crate) fn is_erasure(&self) -> bool {
        self.attributes & ATTR_ERASURE != 0
    }
    pub(crate) fn is_redacted(&self) -> bool {
        self.attributes & ATTR_REDACTED != 0
    }
    /// The fields needed to decode the batch's records.
    pub(crate) fn meta(&self) -> BatchMeta {
        BatchMeta {
            base_offset: self.base_offset,
            last_offset_delta: self.last_offset_delta,
            record_count: self.record_count,
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            timestamp_type: if self.attributes & ATTR_LOG_APPEND_TIME == 0 {
                TimestampType::CreateTime
            } else {
                TimestampType::LogAppendTime
            },
        }
    }
    /// The first record's timestamp. Under LogAppendTime all records share one.
    pub(crate) fn first_timestamp(&self) -> i64 {
        if self.attributes & ATTR_LOG_APPEND_TIME == 0 {
            self.base_timestamp
        } else {
            self.max_timestamp
        }
    }
}

/// A transaction marker has 78 bytes; later versions may add fields.
const MARKER_BYTES_MAX: usize = 4096;

/// Verifies and decodes a control batch. None if it is empty or ends no transaction.
pub(crate) fn parse_marker(bytes: &[u8]) -> Result<Option<EndTxnMarker>, BatchError> {
    let batch = BatchRef::parse(&bytes[..bytes.len().min(MARKER_BYTES_MAX)])?;
    batch.verify_crc()?;
    let mut scratch = Vec::new();
    let record = batch.records(&mut scratch, MARKER_BYTES_MAX)?.next().transpose()?;
    record.map_or(Ok(None), |r| EndTxnMarker::parse(r.key, r.value))
}

/// A one-byte filter for batch searches. `bytes` must be at least as long as a header.
pub(crate) fn has_magic(bytes: &[u8]) -> bool {
    bytes[AT_MAGIC] as i8 == MAGIC
}

/// Returns the CRC of a batch prefix, and the stored CRC of the whole batch. `head` must include
/// the header.
pub(crate) fn crcs(head: &[u8]) -> (u32, u32) {
    let named = head[AT_CRC..AT_ATTRIBUTES].try_into().expect("four bytes");
    (crc32c(&head[AT_ATTRIBUTES..]), u32::from_be_bytes(named))
}

/// The reason why a scan stopped early.
#[derive(Debug)]
pub(crate) enum ScanError {
    Io(io::Error),
    /// No batch can begin at this position.
    Corrupt(u64),
}

const CHUNK_MIN: usize = 1 << 10;
const CHUNK_MAX: usize = 64 << 10;
const _: () = assert!(CHUNK_MIN >= HEADER_LEN);

/// Walks batch headers from a batch boundary on. Reads little where batches are large and in chunks
/// where they are small.
pub(crate) struct HeaderScan<'a> {
    file: &'a dyn DiskFile,
    pos: u64,
    end: u64,
    /// No batch may begin below this offset.
    offset_min: i64,
    buf: Vec<u8>,
    buf_pos: u64,
    chunk: usize,
}

impl<'a> HeaderScan<'a> {
    /// From `pos`, where a batch begins, up to `end`, where one ends.
    pub(crate) fn new(file: &'a dyn DiskFile, pos: u64, end: u64, offset_min: i64) -> Self {
        Self { file, pos, end, offset_min, buf: Vec::new(), buf_pos: 0, chunk: CHUNK_MIN * 4 }
    }

    /// The minimum offset of the next batch. After an error, the first unreadable offset.
    pub(crate) fn offset(&self) -> i64 {
        self.offset_min
    }

    /// The stored CRC of the batch that `next` has just returned.
    pub(crate) fn crc(&self, pos: u64) -> u32 {
        let at = (pos - self.buf_pos) as usize;
        u32::from_be_bytes(
            self.buf[at + AT_CRC..at + AT_ATTRIBUTES].try_into().expect("four bytes"),
        )
    }

    /// The transaction marker in the batch that `next` returned, if it has one.
    pub(crate) fn marker(
        &self,
        pos: u64,
        h: &BatchHeader,
    ) -> Result<Option<EndTxnMarker>, ScanError> {
        if !h.is_marker() {
            return Ok(None);
        }
        let mut bytes = vec![0; MARKER_BYTES_MAX.min(h.len as usize)];
        self.file.read_exact_at(&mut bytes, pos).map_err(ScanError::Io)?;
        parse_marker(&bytes).map_err(|_| ScanError::Corrupt(pos))
    }

    /// The next batch's position and header; None at the end.
    pub(crate) fn next(&mut self) -> Result<Option<(u64, BatchHeader)>, ScanError> {
        if self.pos >= self.end {
            return Ok(None);
        }
        let buffered = self.pos >= self.buf_pos
            && self.pos + HEADER_LEN as u64 <= self.buf_pos + self.buf.len() as u64;
        if !buffered {
            let hop = self.pos.saturating_sub(self.buf_pos + self.buf.len() as u64);
            self.chunk =
                if hop > self.chunk as u64 { CHUNK_MIN } else { (self.chunk * 2).min(CHUNK_MAX) };
            let want = (self.end - self.pos).min(self.chunk as u64) as usize;
            if want < HEADER_LEN {
                return Err(ScanError::Corrupt(self.pos));
            }
            self.buf.resize(want, 0);
            self.buf_pos = self.pos;
            if let Err(e) = self.file.read_exact_at(&mut self.buf, self.pos) {
                self.buf.clear();
                return if e.kind() == io::ErrorKind::UnexpectedEof {
                    Err(ScanError::Corrupt(self.pos))
                } else {
                    Err(ScanError::Io(e))
                };
            }
        }
        let pos = self.pos;
        let at = (pos - self.buf_pos) as usize;
        match BatchHeader::parse(&self.buf[at..]) {
            Some(h) if h.base_offset >= self.offset_min && h.len <= self.end - pos => {
                self.pos += h.len;
                self.offset_min = h.next_offset();
                Ok(Some((pos, h)))
            }
            _ => Err(ScanError::Corrupt(pos)),
        }
    }
}

/// Bytes that a [`CrcScan`] reads at once.
const READ_BYTES: usize = 1 << 20;

/// Walks whole batches and checks their CRC.
pub(crate) struct CrcScan<'a> {
    file: &'a dyn DiskFile,
    pos: u64,
    end: u64,
    buf: Vec<u8>,
    buf_pos: u64,
}

impl<'a> CrcScan<'a> {
    /// From `pos`, where a batch begins, up to `end`.
    pub(crate) fn new(file: &'a dyn DiskFile, pos: u64, end: u64) -> Self {
        Self { file, pos, end, buf: Vec::new(), buf_pos: 0 }
    }
    /// Where the next batch begins.
    pub(crate) fn pos(&self) -> u64 {
        self.pos
    }
    /// The bytes of the batch that `next` returned.
    pub(crate) fn batch(&self, pos: u64, h: &BatchHeader) -> &[u8] {
        let at = (pos - self.buf_pos) as usize;
        &self.buf[at..at + h.len as usize]
    }
    /// The next batch, which must not begin below `offset_min`.
    pub(crate) fn next(
        &mut self,
        offset_min: i64,
    ) -> Result<Option<(u64, BatchHeader)>, ScanError> {
        if self.pos >= self.end {
            return Ok(None);
        }
        let bad = ScanError::Corrupt(self.pos);
        let left = self.end - self.pos;
        if left < HEADER_LEN as u64 {
            return Err(bad);
        }
        self.fill(HEADER_LEN as u64)?;
        let Some(h) = BatchHeader::parse(self.at()) else { return Err(bad) };
        // The length is within the file before anything is allocated for it.
        if h.base_offset < offset_min || h.len > left {
            return Err(bad);
        }
        self.fill(h.len)?;
        match BatchRef::parse(self.at()) {
            Ok(b)
                if b.len() as u64 == h.len
                    && (b.verify_crc().is_ok() || bugs::on(Bug::RecoverySkipsCrc)) => {}
            _ => return Err(bad),
        }
        let pos = self.pos;
        self.pos += h.len;
        Ok(Some((pos, h)))
    }
    fn at(&self) -> &[u8] {
        &self.buf[(self.pos - self.buf_pos) as usize..]
    }
    /// Buffers at least `need` bytes at the current position.
    fn fill(&mut self, need: u64) -> Result<(), ScanError> {
        if self.pos >= self.buf_pos && self.pos + need <= self.buf_pos + self.buf.len() as u64 {
            return Ok(());
        }
        let want = (self.end - self.pos).min(need.max(READ_BYTES as u64)) as usize;
        self.buf.resize(want, 0);
        self.buf_pos = self.pos;
        match self.file.read_exact_at(&mut self.buf, self.pos) {
            Ok(()) => Ok(()),
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => Err(ScanError::Corrupt(self.pos)),
            Err(e) => Err(ScanError::Io(e)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS};

    #[test]
    fn a_header_matches_the_fully_parsed_batch() {
        let plain = BuilderOptions {
            base_offset: 1 << 40,
            leader_epoch: 3,
            producer_id: 1 << 35,
            producer_epoch: 5,
            base_sequence: i32::MAX,
            ..BuilderOptions::default()
        };

        let appended = TimestampType::LogAppendTime;
        for (options, first) in [
            (plain.clone(), 1_000),
            (BuilderOptions { transactional: true, ..plain }, 1_000),
            (BuilderOptions { control: true, ..plain }, 1_000),
            (BuilderOptions { timestamp_type: appended, log_append_time_ms: 7, ..plain }, 7),
            (BuilderOptions { delete_horizon_ms: Some(9_000), ..plain }, 9_000),
        ] {
            let mut builder = BatchBuilder::new(options);
            for time in [1_000, 3_000, 2_000] {
                builder.append(time, None, Some(b"v"), NO_HEADERS).unwrap();
            }
            let bytes = builder.finish().unwrap();

            let b = BatchRef::parse(&bytes).unwrap();
            let h = BatchHeader::parse(&bytes[..HEADER_LEN]).unwrap();
            let whole = BatchHeader {
                base_offset: b.base_offset(),
                len: b.len() as u64,
                leader_epoch: b.leader_epoch(),
                attributes: b.attributes(),
                last_offset_delta: b.last_offset_delta(),
                base_timestamp: b.base_timestamp(),
                max_timestamp: b.max_timestamp(),
                producer_id: b.producer_id(),
                producer_epoch: b.producer_epoch(),
                base_sequence: b.base_sequence(),
                record_count: b.record_count(),
            };

            assert_eq!(h, whole);
            assert_eq!(
                (h.is_control(), h.is_transactional()),
                (b.is_control(), b.is_transactional())
            );
            assert_eq!((h.last_sequence(), h.first_timestamp()), (b.last_sequence(), first));
            assert_eq!(crcs(&bytes), (b.crc(), b.crc()));
            assert!(has_magic(&bytes) && !has_magic(&bytes[1..]));
        }
    }
}
