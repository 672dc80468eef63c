//! Collects the entries of one changelog partition, since the producer takes many records at once
//! much faster than one at a time.

use super::writer::{RECORDS_PER_SEND, RecordWriter};
use wellhead_base::Result;
use wellhead_streams_engine::state::Rows;

/// A larger entry is not copied, but written at once.
const ENTRY_BYTES_MAX: usize = 1024;
const BATCH_BYTES: usize = 16 << 10;

#[derive(Default)]
pub struct ChangeBatch {
    topic: String,
    partition: i32,
    /// Keys and values in turn.
    parts: Rows,
    has_value: Vec<bool>,
}

impl ChangeBatch {
    pub fn new(topic: String, partition: i32) -> ChangeBatch {
        ChangeBatch { topic, partition, ..ChangeBatch::default() }
    }

    /// `RecordWriter::write_change`, which may be deferred until `flush`.
    pub fn write(
        &mut self,
        writer: &mut RecordWriter,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<()> {
        let bytes = value.unwrap_or_default();
        if key.len() + bytes.len() > ENTRY_BYTES_MAX || writer.has_fragments(key) {
            self.flush(writer)?;
            return writer.write_change(&self.topic, self.partition, key, value);
        }
        self.parts.push(key);
        self.parts.push(bytes);
        self.has_value.push(value.is_some());
        if self.has_value.len() == RECORDS_PER_SEND || self.parts.bytes.len() >= BATCH_BYTES {
            self.flush(writer)?;
        }
        Ok(())
    }

    pub fn flush(&mut self, writer: &mut RecordWriter) -> Result<()> {
        if self.has_value.is_empty() {
            return Ok(());
        }
        let record = |(i, has_value): (usize, &bool)| {
            let (key, value) = (self.parts.get(2 * i), self.parts.get(2 * i + 1));
            RecordWriter::tracked(&self.topic, self.partition, key, has_value.then_some(value))
        };
        writer.send_all(&self.has_value.iter().enumerate().map(record).collect::<Vec<_>>())?;
        self.parts.clear();
        self.has_value.clear();
        Ok(())
    }
}
