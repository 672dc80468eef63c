//! ReadKey and AppendIf, Wellhead's APIs for reading one key's records and for appending to them
//! conditionally. Neither is flexible. Version 1 adds erasures.
//!
//! The condition is not a record header, because Kafka would ignore it and streams would copy it to
//! other topics.

use crate::generated::{Message, Request, Response, message};
use crate::primitives::{DecodeError, Element, EncodeError, Reader, Writer};
use bytes::Bytes;
use wellhead_base::{Code, TopicId};

pub const READ_KEY_API_KEY: i16 = 0x5753;
pub const APPEND_IF_API_KEY: i16 = 0x5754;
/// The version of both APIs that knows erasures, and their newest.
pub const ERASURE_VERSION: i16 = 1;

/// The log position up to which a key was read or written. Only the broker creates versions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct KeyVersion {
    pub topic_id: TopicId,
    pub partition: i32,
    /// The CRC-32 of the key, which reveals a version of another key.
    pub key_crc: u32,
    /// The first offset that the version does not cover.
    pub offset: i64,
    /// The leader epoch of the batch before `offset`, or -1.
    pub leader_epoch: i32,
    /// The CRC of that batch, or 0 if unknown. A restored log reuses epochs and offsets.
    pub batch_crc: u32,
}

/// What an append requires of its key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Condition {
    Any,
    /// The key has no record.
    #[default]
    New,
    /// The key has no record at or after the version's offset.
    Unchanged(KeyVersion),
    /// Nothing. The batch is one tombstone, and erases the key's earlier records.
    Erase,
}

/// Asks a partition's leader for one page of a key's committed records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadKeyRequest {
    pub topic: String,
    /// With -1, any broker responds with only the status and the topic id.
    pub partition: i32,
    pub key: Bytes,
    /// A version to validate. The read omits the records that it covers.
    pub after: Option<KeyVersion>,
    /// The first offset to search. It may precede the log start.
    pub start_offset: i64,
    /// The offset at which the search ends, exclusive.
    pub end_offset: i64,
    /// If positive, the search runs backwards and stops after this many records.
    pub last: i32,
    /// A page exceeds this by at most one batch.
    pub max_bytes: i32,
    pub timeout_ms: i32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReadKeyResponse {
    pub status: Status,
    pub log_start_offset: i64,
    /// The topic is compacted, so earlier records of the key may be gone.
    pub compacted: bool,
    /// The upper end of the offsets that this page has searched.
    pub version: KeyVersion,
    /// The next page's `start_offset`, or its `end_offset` if the search runs backwards. None
    /// on the last page.
    pub resume_offset: Option<i64>,
    /// The key was erased at this offset, which voids what earlier pages had below it.
    pub erased_at: Option<i64>,
    /// Record batches with only the key's committed records, in offset order.
    pub records: Bytes,
}

/// Appends one batch if its key meets a condition, and waits as with `acks=all`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AppendIfRequest {
    pub topic: String,
    pub partition: i32,
    pub key: Bytes,
    pub condition: Condition,
    pub timeout_ms: i32,
    /// One idempotent, non-transactional batch, whose records all have the key.
    pub records: Bytes,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AppendIfResponse {
    pub status: Status,
    /// Despite the error, the batch may be in the log and may still commit.
    pub in_doubt: bool,
    /// The position after the batch.
    pub version: KeyVersion,
}

/// The beginning of both responses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    pub throttle_time_ms: i32,
    pub error_code: Code,
    pub error_message: Option<String>,
    /// The topic's `wellhead.key.partitioner`, if it has one. It accompanies a successful read and
    /// KEY_IN_WRONG_PARTITION, so that a client needs no permission to describe the topic's config.
    pub partitioner: Option<String>,
}

message!(ReadKeyRequest, READ_KEY_API_KEY, 0, ERASURE_VERSION, i16::MAX);
message!(ReadKeyResponse, READ_KEY_API_KEY, 0, ERASURE_VERSION, i16::MAX);
message!(AppendIfRequest, APPEND_IF_API_KEY, 0, ERASURE_VERSION, i16::MAX);
message!(AppendIfResponse, APPEND_IF_API_KEY, 0, ERASURE_VERSION, i16::MAX);

impl Request for ReadKeyRequest {
    type Response = ReadKeyResponse;
}

impl Request for AppendIfRequest {
    type Response = AppendIfResponse;
}

impl Response for ReadKeyResponse {
    fn throttle_ms(&self) -> i32 {
        self.status.throttle_time_ms
    }
}

impl Response for AppendIfResponse {
    fn throttle_ms(&self) -> i32 {
        self.status.throttle_time_ms
    }
}

impl Default for ReadKeyRequest {
    fn default() -> Self {
        Self {
            topic: String::new(),
            partition: 0,
            key: Bytes::new(),
            after: None,
            start_offset: 0,
            end_offset: i64::MAX,
            last: 0,
            max_bytes: 1 << 20,
            timeout_ms: 30_000,
        }
    }
}

impl Element for KeyVersion {
    const MIN_SIZE: usize = 40;
    fn read(r: &mut Reader<'_>, _: i16, _: bool) -> Result<Self, DecodeError> {
        Ok(Self {
            topic_id: r.uuid()?,
            partition: r.i32()?,
            key_crc: r.i32()? as u32,
            offset: r.i64()?,
            leader_epoch: r.i32()?,
            batch_crc: r.i32()? as u32,
        })
    }
    fn write(&self, w: &mut Writer, _: i16, _: bool) -> Result<(), EncodeError> {
        w.uuid(self.topic_id);
        w.i32(self.partition);
        w.i32(self.key_crc as i32);
        w.i64(self.offset);
        w.i32(self.leader_epoch);
        w.i32(self.batch_crc as i32);
        Ok(())
    }
}

impl Element for Condition {
    const MIN_SIZE: usize = 1;
    fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
        match r.i8()? {
            0 => Ok(Self::New),
            1 => KeyVersion::read(r, v, f).map(Self::Unchanged),
            2 => Ok(Self::Any),
            3 if v >= ERASURE_VERSION => Ok(Self::Erase),
            kind => Err(DecodeError::Version { message: "Condition", version: kind.into() }),
        }
    }
    fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
        match self {
            Self::New => w.i8(0),
            Self::Unchanged(version) => {
                w.i8(1);
                version.write(w, v, f)?;
            }
            Self::Any => w.i8(2),
            Self::Erase if v >= ERASURE_VERSION => w.i8(3),
            Self::Erase => return Err(EncodeError::Version { message: "Condition", version: v }),
        }
        Ok(())
    }
}

impl Element for Status {
    const MIN_SIZE: usize = 10;
    fn read(r: &mut Reader<'_>, _: i16, f: bool) -> Result<Self, DecodeError> {
        Ok(Self {
            throttle_time_ms: r.i32()?,
            error_code: Code(r.i16()?),
            error_message: r.opt_string(f, true)?,
            partitioner: r.opt_string(f, true)?,
        })
    }
    fn write(&self, w: &mut Writer, _: i16, f: bool) -> Result<(), EncodeError> {
        w.i32(self.throttle_time_ms);
        w.i16(self.error_code.get());
        w.opt_string(self.error_message.as_deref(), f, true, "error_message")?;
        w.opt_string(self.partitioner.as_deref(), f, true, "partitioner")
    }
}

impl Element for ReadKeyRequest {
    const MIN_SIZE: usize = 39;
    fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
        Ok(Self {
            topic: r.string(f)?,
            partition: r.i32()?,
            key: r.bytes(f)?,
            after: r.opt_struct(v, f, true)?,
            start_offset: r.i64()?,
            end_offset: r.i64()?,
            last: r.i32()?,
            max_bytes: r.i32()?,
            timeout_ms: r.i32()?,
        })
    }
    fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
        w.string(&self.topic, f)?;
        w.i32(self.partition);
        w.bytes(&self.key, f)?;
        w.opt_struct(self.after.as_ref(), v, f, true, "after")?;
        w.i64(self.start_offset);
        w.i64(self.end_offset);
        w.i32(self.last);
        w.i32(self.max_bytes);
        w.i32(self.timeout_ms);
        Ok(())
    }
}

impl Element for ReadKeyResponse {
    const MIN_SIZE: usize = 71;
    fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
        Ok(Self {
            status: Status::read(r, v, f)?,
            log_start_offset: r.i64()?,
            compacted: r.bool()?,
            version: KeyVersion::read(r, v, f)?,
            resume_offset: Some(r.i64()?).filter(|offset| *offset >= 0),
            erased_at: Some(if v >= ERASURE_VERSION { r.i64()? } else { -1 }).filter(|at| *at >= 0),
            records: r.bytes(f)?,
        })
    }
    fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
        self.status.write(w, v, f)?;
        w.i64(self.log_start_offset);
        w.bool(self.compacted);
        self.version.write(w, v, f)?;
        w.i64(self.resume_offset.unwrap_or(-1));
        if v >= ERASURE_VERSION {
            w.i64(self.erased_at.unwrap_or(-1));
        }
        w.bytes(&self.records, f)
    }
}

impl Element for AppendIfRequest {
    const MIN_SIZE: usize = 19;
    fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
        Ok(Self {
            topic: r.string(f)?,
            partition: r.i32()?,
            key: r.bytes(f)?,
            condition: Condition::read(r, v, f)?,
            timeout_ms: r.i32()?,
            records: r.bytes(f)?,
        })
    }
    fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
        w.string(&self.topic, f)?;
        w.i32(self.partition);
        w.bytes(&self.key, f)?;
        self.condition.write(w, v, f)?;
        w.i32(self.timeout_ms);
        w.bytes(&self.records, f)
    }
}

impl Element for AppendIfResponse {
    const MIN_SIZE: usize = 51;
    fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
        Ok(Self {
            status: Status::read(r, v, f)?,
            in_doubt: r.bool()?,
            version: KeyVersion::read(r, v, f)?,
        })
    }
    fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
        self.status.write(w, v, f)?;
        w.bool(self.in_doubt);
        self.version.write(w, v, f)
    }
}
