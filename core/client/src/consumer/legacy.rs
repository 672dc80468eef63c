//! Decodes the legacy message formats (magic 0 and 1, before Kafka 0.11).
//!
//! A top-level message has the same decompression limits as a batch. Nested wrappers, which the
//! oldest brokers accepted, are decoded to a bounded depth.

use super::records::{Decoder, HeaderSpan, Rows, Span, convert_timestamp_type};
use crate::types::TimestampType;
use bytes::Bytes;
use wellhead_base::limits::{DECOMPRESSED_BATCH_BYTES_MAX, RECORDS_PER_BATCH_MAX};
use wellhead_record::{BatchError, Codec, LegacyMessage};

/// The maximum nesting depth.
const WRAPPERS_MAX: usize = 4;

/// Running totals for one top-level message.
#[derive(Default)]
struct DecompressedTotals {
    bytes: usize,
    records: i32,
    wrappers: usize,
}

impl Decoder<'_> {
    pub(super) fn message(&mut self, m: &LegacyMessage<'_>) -> Result<(), BatchError> {
        if self.fetched.check_crcs {
            m.verify_crc()?;
        }
        // A wrapper's offset is that of its last record.
        if m.offset < self.fetched.offset {
            return Ok(());
        }
        if m.codec == Codec::None {
            let base = &self.fetched.records;
            add(m, base, self.rows(convert_timestamp_type(m.timestamp_type), -1));
            return Ok(());
        }
        self.end_run();
        self.decompress_wrapper(m, &mut DecompressedTotals::default())
    }

    fn decompress_wrapper(
        &mut self,
        wrapper: &LegacyMessage<'_>,
        opened: &mut DecompressedTotals,
    ) -> Result<(), BatchError> {
        if opened.wrappers == WRAPPERS_MAX {
            return Err(BatchError::BadRecord("compressed messages are nested too deeply"));
        }

        opened.wrappers += 1;
        let mut plain = Vec::new();
        wrapper.open(&mut plain, DECOMPRESSED_BATCH_BYTES_MAX - opened.bytes)?;
        opened.bytes += plain.len();
        let plain = Bytes::from(plain);

        let (mut rows, mut clock) = (Rows::default(), TimestampType::NotAvailable);
        for m in wrapper.messages(&plain)? {
            let m = m?;
            if self.fetched.check_crcs {
                m.verify_crc()?;
            }
            if m.offset < self.fetched.offset {
                continue;
            }

            if m.codec != Codec::None || convert_timestamp_type(m.timestamp_type) != clock {
                self.push_decompressed(&plain, std::mem::take(&mut rows), clock);
                clock = convert_timestamp_type(m.timestamp_type);
            }
            if m.codec != Codec::None {
                self.decompress_wrapper(&m, opened)?;
                continue;
            }

            opened.records += 1;
            if opened.records > RECORDS_PER_BATCH_MAX {
                return Err(BatchError::BadHeader(
                    "the batch exceeds the client's record count limit",
                ));
            }
            add(&m, &plain, &mut rows);
        }

        self.decompressed += plain.len();
        self.push_decompressed(&plain, rows, clock);
        opened.wrappers -= 1;
        Ok(())
    }

    fn push_decompressed(&mut self, plain: &Bytes, rows: Rows, clock: TimestampType) {
        self.decompressed += rows.bytes();
        self.push(plain.clone(), rows, clock, -1);
    }
}

/// Adds a message that lies in `base`.
fn add(m: &LegacyMessage<'_>, base: &[u8], rows: &mut Rows) {
    let start = base.as_ptr() as usize;
    let part = |p: Option<&[u8]>| {
        p.map_or((0, -1), |p| ((p.as_ptr() as usize - start) as u32, p.len() as i32))
    };
    let ((key_at, key_len), (value_at, value_len)) = (part(m.key), part(m.value));
    rows.push(
        m.offset,
        m.timestamp,
        Span { key_at, key_len, value_at, value_len },
        HeaderSpan::default(),
    );
}

#[cfg(test)]
mod tests;
