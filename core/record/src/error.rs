//! Batch errors and their Kafka error codes.

use std::fmt;
use wellhead_base::Code;

/// An error in parsing, validating or building a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BatchError {
    /// The input is truncated. `need` is the total size of the header or batch.
    Incomplete { need: usize },
    /// Not format 2: 0 and 1 are the message sets of before Kafka 0.11, which only clients read;
    /// others do not exist.
    BadMagic(i8),
    /// The length field is out of range.
    BadLength(i32),
    /// The stored CRC-32C is not that of the bytes.
    BadCrc { stored: u32, computed: u32 },
    /// Codec bits that no codec has.
    UnknownCodec(u8),
    /// A count that the bytes cannot hold, or that contradicts the last offset delta.
    BadCount { records: i32, last_offset_delta: i32 },
    /// More records than a reader takes in one batch.
    TooManyRecords { records: i32, max: i32 },
    /// The header's fields contradict each other.
    BadHeader(&'static str),
    /// A record is malformed.
    BadRecord(&'static str),
    /// The compressed data is invalid.
    BadCompression(&'static str),
    /// More bytes than the caller, or the format, allows.
    TooLarge { max: usize },
    /// A batch without records was asked for and no last offset delta was given for it.
    Empty,
}

impl BatchError {
    /// The code that a broker answers and a client reports.
    pub fn code(self) -> Code {
        match self {
            Self::Incomplete { .. }
            | Self::BadLength(_)
            | Self::BadCrc { .. }
            | Self::BadCompression(_) => Code::CORRUPT_MESSAGE,
            Self::BadMagic(_) => Code::UNSUPPORTED_FOR_MESSAGE_FORMAT,
            Self::UnknownCodec(_) => Code::UNSUPPORTED_COMPRESSION_TYPE,
            Self::BadCount { .. } | Self::BadHeader(_) | Self::BadRecord(_) | Self::Empty => {
                Code::INVALID_RECORD
            }
            Self::TooLarge { .. } | Self::TooManyRecords { .. } => Code::MESSAGE_TOO_LARGE,
        }
    }
}

impl fmt::Display for BatchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Incomplete { need } => {
                write!(f, "the record batch is truncated: {need} bytes are needed")
            }
            Self::BadMagic(m @ (0 | 1)) => {
                write!(
                    f,
                    "message format {m} (before Kafka 0.11) is not supported; use record \
                     batches of format 2"
                )
            }
            Self::BadMagic(m) => write!(f, "unknown message format {m}"),
            Self::BadLength(n) => write!(f, "a record batch cannot have the length {n}"),
            Self::BadCrc { stored, computed } => {
                write!(
                    f,
                    "the record batch is damaged: its CRC-32C is {computed:08x} and {stored:08x} \
                     is stored"
                )
            }
            Self::UnknownCodec(c) => write!(f, "unknown compression codec {c}"),
            Self::BadCount { records, last_offset_delta } => {
                write!(
                    f,
                    "the record count {records} does not fit the batch's bytes and last offset \
                     delta {last_offset_delta}"
                )
            }
            Self::TooManyRecords { records, max } => {
                write!(f, "the batch has {records} records; the maximum is {max}")
            }
            Self::BadHeader(what) => write!(f, "invalid record batch header: {what}"),
            Self::BadRecord(what) => write!(f, "invalid record: {what}"),
            Self::BadCompression(codec) => {
                write!(f, "the {codec} data of the record batch is damaged")
            }
            Self::TooLarge { max } => {
                write!(f, "the records take more than the {max} bytes that are allowed")
            }
            Self::Empty => f.write_str("a record batch needs records"),
        }
    }
}
impl std::error::Error for BatchError {}
impl From<BatchError> for wellhead_base::Error {
    fn from(e: BatchError) -> Self {
        Self::new(e.code(), e.to_string())
    }
}
