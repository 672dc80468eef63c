//! Reads message formats 0 and 1 (before Kafka 0.11), which brokers up to 3.x may return. Wellhead
//! never writes or stores them.
//!
//! A message is a record, or a wrapper whose value is a compressed message set. Inner offsets are
//! relative in format 1 and absolute in format 0. A wrapper has the offset of its last message. The
//! caller limits the total size and nesting depth.

use crate::layout::{AT_MAGIC, LOG_OVERHEAD, MAGIC};
use crate::{BatchError, BatchRef, Codec, TimestampType, codec};
use crc_fast::{CrcAlgorithm, checksum};

// Behind offset and length: CRC-32 of what follows it, magic, attributes, in format 1 the
// timestamp, key and value.
const AT_CRC: usize = LOG_OVERHEAD;
const AT_ATTRIBUTES: usize = AT_MAGIC + 1;
const AT_REST: usize = AT_ATTRIBUTES + 1;
/// The least a message takes behind its length, in format 0: with a key and a value that are null.
const LENGTH_MIN: usize = AT_REST - LOG_OVERHEAD + 8;

const TRUNCATED: BatchError = BatchError::BadRecord("it is truncated");

/// A borrowed message with consistent lengths. Its CRC is not verified.
#[derive(Clone, Copy, Debug)]
pub struct LegacyMessage<'a> {
    /// The stored offset, which may be relative inside a wrapper.
    pub offset: i64,
    /// Milliseconds since the epoch; -1 where there is none, as always in format 0.
    pub timestamp: i64,
    /// None in format 0.
    pub timestamp_type: Option<TimestampType>,
    /// Of the set that is the value; `None` for a message that is a record.
    pub codec: Codec,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    bytes: &'a [u8],
}

impl<'a> LegacyMessage<'a> {
    /// Reads the message that `buf` begins with; `buf` may go on behind it.
    pub fn parse(buf: &'a [u8]) -> Result<Self, BatchError> {
        let Some(&magic) = buf.get(AT_MAGIC) else {
            return Err(BatchError::Incomplete { need: LOG_OVERHEAD + LENGTH_MIN });
        };
        if !(0..MAGIC).contains(&(magic as i8)) {
            return Err(BatchError::BadMagic(magic as i8));
        }
        let mut head = buf;
        let (offset, length) =
            (i64::from_be_bytes(take(&mut head)?), i32::from_be_bytes(take(&mut head)?));
        let total = match usize::try_from(length) {
            Ok(n) if n >= LENGTH_MIN && n <= i32::MAX as usize - LOG_OVERHEAD => n + LOG_OVERHEAD,
            _ => return Err(BatchError::BadLength(length)),
        };
        let bytes = buf.get(..total).ok_or(BatchError::Incomplete { need: total })?;
        let attributes = bytes[AT_ATTRIBUTES];
        let mut rest = &bytes[AT_REST..];
        let (timestamp, timestamp_type) = match (magic, attributes & 8) {
            (0, _) => (-1, None),
            (_, 0) => (i64::from_be_bytes(take(&mut rest)?), Some(TimestampType::CreateTime)),
            _ => (i64::from_be_bytes(take(&mut rest)?), Some(TimestampType::LogAppendTime)),
        };
        let (key, value) = (take_nullable(&mut rest)?, take_nullable(&mut rest)?);
        if !rest.is_empty() {
            return Err(BatchError::BadRecord("bytes follow its value"));
        }
        let codec = Codec::from_bits(attributes & 7)
            .filter(|c| *c != Codec::Zstd)
            .ok_or(BatchError::UnknownCodec(attributes & 7))?;
        // The next offset must not overflow either.
        if !(0..i64::MAX).contains(&offset) {
            return Err(BatchError::BadHeader("its offset is out of range"));
        }
        Ok(Self { offset, timestamp, timestamp_type, codec, key, value, bytes })
    }
    /// Bytes of the whole message, offset and length included.
    #[allow(clippy::len_without_is_empty)] // It has at least its header.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }
    /// Compares the stored CRC-32 with that of the bytes.
    pub fn verify_crc(&self) -> Result<(), BatchError> {
        let stored = u32::from_be_bytes(take(&mut &self.bytes[AT_CRC..])?);
        let computed = checksum(CrcAlgorithm::Crc32IsoHdlc, &self.bytes[AT_MAGIC..]) as u32;
        if stored == computed { Ok(()) } else { Err(BatchError::BadCrc { stored, computed }) }
    }

    /// Decompresses a wrapper's set into `out`, whose content is replaced; for [`Self::messages`].
    /// More than `bytes_max` is [`BatchError::TooLarge`].
    pub fn open(&self, out: &mut Vec<u8>, bytes_max: usize) -> Result<(), BatchError> {
        let value = self.value.ok_or(BatchError::BadRecord("it is compressed and has no value"))?;
        if self.codec == Codec::Lz4 && self.timestamp_type.is_none() {
            return codec::decompress(self.codec, &with_lz4_checksum(value)?, out, bytes_max);
        }
        codec::decompress(self.codec, value, out, bytes_max)
    }

    /// The messages of a wrapper that was opened into `set`, with the offsets and the times that
    /// they have in the log.
    pub fn messages<'s>(
        &self,
        set: &'s [u8],
    ) -> Result<impl Iterator<Item = Result<LegacyMessage<'s>, BatchError>> + use<'s>, BatchError>
    {
        let mut last = None;
        let mut rest = set;
        while !rest.is_empty() {
            let m = LegacyMessage::parse(rest).map_err(cut)?;
            if last.is_some_and(|before| m.offset <= before) {
                return Err(BatchError::BadRecord("its offset is out of order"));
            }
            last = Some(m.offset);
            rest = &rest[m.len()..];
        }

        let last = last.ok_or(BatchError::BadRecord("it is compressed and holds no messages"))?;
        let relative = self.timestamp_type.is_some();
        let base = if relative { self.offset - last } else { 0 };
        if base < 0 || (!relative && last > self.offset) {
            return Err(BatchError::BadRecord("its messages go beyond its offset"));
        }
        let appended = self
            .timestamp_type
            .filter(|t| *t == TimestampType::LogAppendTime)
            .map(|_| self.timestamp);

        let mut rest = set;
        Ok(std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let m = LegacyMessage::parse(rest).map_err(cut);
            rest = m.as_ref().map_or(&[], |m| &rest[m.len()..]);
            Some(m.map(|mut m| {
                m.offset += base;
                // Only the wrapper carries the LogAppendTime.
                if let (Some(ms), Some(_)) = (appended, m.timestamp_type) {
                    (m.timestamp, m.timestamp_type) = (ms, Some(TimestampType::LogAppendTime));
                }
                m
            }))
        }))
    }
}

/// A v2 batch or a legacy message. A fetch response may contain both.
#[derive(Clone, Copy, Debug)]
pub enum StoredBatch<'a> {
    Batch(BatchRef<'a>),
    Message(LegacyMessage<'a>),
}
impl<'a> StoredBatch<'a> {
    fn parse(buf: &'a [u8]) -> Result<Self, BatchError> {
        match buf.get(AT_MAGIC) {
            Some(0 | 1) => LegacyMessage::parse(buf).map(Self::Message),
            _ => BatchRef::parse(buf).map(Self::Batch),
        }
    }
    /// The first offset; of a wrapper, which does not say it, the last.
    pub fn base_offset(&self) -> i64 {
        match self {
            Self::Batch(b) => b.base_offset(),
            Self::Message(m) => m.offset,
        }
    }
    pub fn last_offset(&self) -> i64 {
        match self {
            Self::Batch(b) => b.last_offset(),
            Self::Message(m) => m.offset,
        }
    }
    /// How many records there are; a wrapper, which does not say it, counts as one.
    pub fn record_count(&self) -> i32 {
        match self {
            Self::Batch(b) => b.record_count(),
            Self::Message(_) => 1,
        }
    }
    /// -1 where it is not known.
    pub fn leader_epoch(&self) -> i32 {
        match self {
            Self::Batch(b) => b.leader_epoch(),
            Self::Message(_) => -1,
        }
    }
    fn len(&self) -> usize {
        match self {
            Self::Batch(b) => b.len(),
            Self::Message(m) => m.len(),
        }
    }
}

/// As [`crate::Batches`], with messages of old formats among the batches.
#[derive(Clone, Debug)]
pub struct StoredBatches<'a> {
    buf: &'a [u8],
    consumed: usize,
    failed: bool,
}
impl<'a> StoredBatches<'a> {
    pub fn new(buf: &'a [u8]) -> Self {
        Self { buf, consumed: 0, failed: false }
    }
    /// Bytes of what was given so far.
    pub fn consumed(&self) -> usize {
        self.consumed
    }
}
impl<'a> Iterator for StoredBatches<'a> {
    type Item = Result<StoredBatch<'a>, BatchError>;
    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        match StoredBatch::parse(&self.buf[self.consumed..]) {
            Ok(stored) => {
                self.consumed += stored.len();
                Some(Ok(stored))
            }
            Err(BatchError::Incomplete { .. }) => None,
            Err(e) => {
                self.failed = true;
                Some(Err(e))
            }
        }
    }
}
impl std::iter::FusedIterator for StoredBatches<'_> {}

/// Within a wrapper nothing may be cut off.
fn cut(e: BatchError) -> BatchError {
    if matches!(e, BatchError::Incomplete { .. }) { TRUNCATED } else { e }
}

fn take<const N: usize>(buf: &mut &[u8]) -> Result<[u8; N], BatchError> {
    let (head, rest) = buf.split_first_chunk::<N>().ok_or(TRUNCATED)?;
    *buf = rest;
    Ok(*head)
}
fn take_nullable<'a>(buf: &mut &'a [u8]) -> Result<Option<&'a [u8]>, BatchError> {
    let Ok(len) = usize::try_from(i32::from_be_bytes(take(buf)?)) else { return Ok(None) };
    let (bytes, rest) =
        buf.split_at_checked(len).ok_or(BatchError::BadRecord("a length is beyond the record"))?;
    *buf = rest;
    Ok(Some(bytes))
}

/// Corrects the lz4 header checksum, in which format 0 wrongly included the magic number (KIP-57).
fn with_lz4_checksum(frame: &[u8]) -> Result<Vec<u8>, BatchError> {
    const BAD: BatchError = BatchError::BadCompression("lz4");
    let flags = *frame.get(4).ok_or(BAD)?;
    let at = 6 + if flags & 8 == 0 { 0 } else { 8 } + if flags & 1 == 0 { 0 } else { 4 };
    let mut frame = frame.to_vec();
    let sum = twox_hash::XxHash32::oneshot(0, frame.get(4..at).ok_or(BAD)?);
    *frame.get_mut(at).ok_or(BAD)? = (sum >> 8) as u8;
    Ok(frame)
}
