//! The delta encoding of ascending state ranges, in memory and in the field `PackedBatches`.
//!
//! A range is one byte of the bits below, followed by the fields that they announce, in that order.
//! Numbers are zigzag varints. An omitted value is that of the previous unfinished range.
//!
//! In `__share_group_state`, the batches beyond a record's first 896 KiB follow in update records,
//! in `PackedBatches`. Their snapshot is marked `Continued` and is merged on replay, so a crash
//! between the records loses nothing.

use super::state_batch::{BatchFields, StateBatch, StateRange};
use wellhead_base::{Code, Error, Result};
use wellhead_wire::{Reader, Writer};

/// The distance from the previous range. With all four bits set, the distance follows.
const GAP: u8 = 0x0f;
/// The length follows. Otherwise it is 1.
const LENGTH: u8 = 0x10;
/// The records are finished, and have no other values.
const FINISHED: u8 = 0x20;
/// The difference of the due times follows.
const DUE: u8 = 0x40;
/// The other [`BatchFields`] follow.
const FIELDS: u8 = 0x80;

#[derive(Default)]
pub(super) struct Encoder {
    writer: Writer,
    end: i64,
    previous: StateBatch,
}

impl Encoder {
    pub fn push(&mut self, (offsets, value): &StateRange) {
        let Self { writer, end, previous } = self;
        let (gap, length) = (offsets.start - *end, offsets.end - offsets.start);
        debug_assert!(gap >= 0 && length > 0, "{offsets:?} follows offset {end}");
        *end = offsets.end;
        let (head_position, mut head) = (writer.len(), gap.min(GAP.into()) as u8);
        writer.u8(0);
        if head == GAP {
            writer.varlong(gap);
        }
        if length != 1 {
            head |= LENGTH;
            writer.varlong(length);
        }
        if value.is_finished() {
            head |= FINISHED;
        } else {
            if value.due_ms != previous.due_ms {
                head |= DUE;
                writer.varlong(value.due_ms.wrapping_sub(previous.due_ms));
                previous.due_ms = value.due_ms;
            }
            if value != previous {
                head |= FIELDS;
                write_fields(writer, &value.fields());
                *previous = value.clone();
            }
        }
        writer.as_mut_slice()[head_position] = head;
    }

    pub fn as_slice(&self) -> &[u8] {
        self.writer.as_slice()
    }
}

fn write_fields(writer: &mut Writer, fields: &BatchFields<'_>) {
    writer.i8(fields.state);
    writer.i8(fields.flags);
    writer.varint(fields.failures.into());
    writer.varint(fields.interruptions.into());
    for text in [fields.reason, fields.member] {
        writer.opt_string(text, true, true, "text").expect("requests have the same limit");
    }
}

/// The caller must stop at the first error.
pub(super) struct Decoder<'a> {
    reader: Reader<'a>,
    end: i64,
    previous: StateBatch,
}

impl<'a> Decoder<'a> {
    pub fn new(encoded: &'a [u8]) -> Self {
        Self { reader: Reader::from_slice(encoded), end: 0, previous: StateBatch::default() }
    }

    fn decode(&mut self) -> Result<StateRange> {
        let Self { reader, end, previous } = self;
        let head = reader.u8()?;
        let gap = if head & GAP == GAP { reader.varlong()? } else { (head & GAP).into() };
        let length = if head & LENGTH == 0 { 1 } else { reader.varlong()? };
        if gap < 0 || length <= 0 || length > i64::MAX - end.saturating_add(gap) {
            let message = format!("invalid packed state batch after offset {end}");
            return Err(Error::new(Code::INVALID_REQUEST, message));
        }
        *end += gap + length;
        let offsets = *end - length..*end;
        if head & FINISHED != 0 {
            return Ok((offsets, StateBatch::finished()));
        }
        if head & DUE != 0 {
            previous.due_ms = previous.due_ms.wrapping_add(reader.varlong()?);
        }
        if head & FIELDS != 0 {
            *previous = StateBatch::from_fields(&BatchFields {
                state: reader.i8()?,
                flags: reader.i8()?,
                failures: reader.varint()?.try_into().unwrap_or(-1),
                interruptions: reader.varint()?.try_into().unwrap_or(-1),
                reason: reader.opt_str(true)?,
                member: reader.opt_str(true)?,
                due_ms: previous.due_ms,
            })?;
        }
        Ok((offsets, previous.clone()))
    }
}

impl Iterator for Decoder<'_> {
    type Item = Result<StateRange>;

    fn next(&mut self) -> Option<Self::Item> {
        (self.reader.remaining() > 0).then(|| self.decode())
    }
}
