//! The field positions and attribute bits of a batch header. Integers are big-endian. Public for
//! the log, which reads headers without their batches.

/// Bytes of a batch before its records.
pub const HEADER_LEN: usize = 61;
/// Base offset and length: the part that the length field does not count.
pub const LOG_OVERHEAD: usize = 12;
/// The only message format there is here.
pub const MAGIC: i8 = 2;
pub const NO_PRODUCER_ID: i64 = -1;
pub const NO_EPOCH: i16 = -1;
pub const NO_SEQUENCE: i32 = -1;
pub const NO_TIMESTAMP: i64 = -1;

// Where each field begins.
pub const AT_BASE_OFFSET: usize = 0;
pub const AT_LENGTH: usize = 8;
pub const AT_LEADER_EPOCH: usize = 12;
pub const AT_MAGIC: usize = 16;
pub const AT_CRC: usize = 17;
/// The CRC covers everything from the attributes to the batch's end.
pub const AT_ATTRIBUTES: usize = 21;
pub const AT_LAST_OFFSET_DELTA: usize = 23;
pub const AT_BASE_TIMESTAMP: usize = 27;
pub const AT_MAX_TIMESTAMP: usize = 35;
pub const AT_PRODUCER_ID: usize = 43;
pub const AT_PRODUCER_EPOCH: usize = 51;
pub const AT_BASE_SEQUENCE: usize = 53;
pub const AT_RECORD_COUNT: usize = 57;
const _: () = assert!(AT_RECORD_COUNT + 4 == HEADER_LEN);

// The bits of the attributes.
pub const ATTR_CODEC: i16 = 0x07;
pub const ATTR_LOG_APPEND_TIME: i16 = 0x08;
pub const ATTR_TRANSACTIONAL: i16 = 0x10;
pub const ATTR_CONTROL: i16 = 0x20;
pub const ATTR_DELETE_HORIZON: i16 = 0x40;
/// Wellhead's own, which Kafka ignores: an erasure has removed records from the batch.
pub const ATTR_REDACTED: i16 = 0x2000;
/// Likewise: the batch's one record erases the earlier records of its key.
pub const ATTR_ERASURE: i16 = 0x4000;

/// The least a record takes: one byte each for length, attributes, two deltas, key and value
/// length, and header count.
pub(crate) const RECORD_LEN_MIN: usize = 7;

/// The bytes of the field that begins at one of the `AT_` places.
#[inline(always)]
pub fn field<const N: usize>(head: &[u8; HEADER_LEN], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&head[at..at + N]);
    out
}
