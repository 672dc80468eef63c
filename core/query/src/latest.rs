//! Materializes a table as the latest row per key, and frees replaced rows periodically. Keys are
//! compared as bytes, as in compaction. A record without a key counts only in a keyless, single-row
//! table.

use crate::decode::Decoded;
use arrow_array::{RecordBatch, RecordBatchOptions};
use arrow_select::interleave::interleave_record_batch;
use std::collections::HashMap;
use wellhead_base::Result;
use wellhead_client::RecordSet;
use wellhead_expr::chunk::kernel;
use wellhead_streams_engine::RowVersion;
use wellhead_streams_plan::Source;

/// Superseded rows are freed once the row count exceeds twice the live rows plus this.
const SLACK: usize = 100_000;
/// Rows of a batch that goes out.
const BATCH: usize = 8192;
/// Bounds the slack and the batches where rows are wide.
const BATCH_BYTES: usize = 8 << 20;

/// Rows of several batches, which may have no column: then their number is all there is.
fn picked(batches: &[RecordBatch], rows: &[(usize, usize)]) -> Result<RecordBatch> {
    match batches.first() {
        Some(b) if b.num_columns() == 0 => {
            let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
            RecordBatch::try_new_with_options(b.schema(), Vec::new(), &options).map_err(kernel)
        }
        _ => interleave_record_batch(&batches.iter().collect::<Vec<_>>(), rows).map_err(kernel),
    }
}

/// The last record of a key in one partition.
struct LastRecord {
    version: RowVersion,
    /// Its batch and row. None for a tombstone, which may hide a row of another partition.
    row: Option<(usize, usize)>,
}

#[derive(Default)]
pub struct LatestByKey {
    batches: Vec<RecordBatch>,
    rows: usize,
    bytes: usize,
    key_bytes: usize,
    /// For the first partition in which each key was seen.
    at: HashMap<Box<[u8]>, LastRecord>,
    /// For any other partitions, as after the topic has grown.
    elsewhere: HashMap<(i32, Box<[u8]>), LastRecord>,
    /// Of a table without a key, which is one row.
    keyless: bool,
}
impl LatestByKey {
    pub fn of(source: &Source) -> LatestByKey {
        LatestByKey { keyless: source.key.is_empty(), ..LatestByKey::default() }
    }
    pub fn take(&mut self, set: &RecordSet, decoded: Decoded) -> Result<()> {
        let batch = self.batches.len();
        let mut kept = decoded.rows.as_ref().map(|r| r.iter().copied().enumerate().peekable());
        for (i, (key, value)) in set.keys().zip(set.values()).enumerate() {
            let row = match &mut kept {
                None => Some(i),
                Some(rows) => rows.next_if(|(_, record)| *record as usize == i).map(|(row, _)| row),
            };
            let Some(key) = key.or(self.keyless.then_some(&[][..])) else { continue };
            // An unreadable record leaves its key unchanged; a tombstone deletes it.
            if row.is_some()
                || value.is_none()
                || decoded.deleted.binary_search(&(i as u32)).is_ok()
            {
                let version = RowVersion::new(set.timestamps()[i], set.partition);
                self.put(key, LastRecord { version, row: row.map(|row| (batch, row)) });
            }
        }
        self.rows += decoded.batch.num_rows();
        self.bytes += decoded.batch.get_array_memory_size();
        self.batches.push(decoded.batch);
        if self.rows > 2 * self.keys() + SLACK.min(self.rows_per_batch()) {
            let all = self.at.values_mut().chain(self.elsewhere.values_mut());
            let mut places: Vec<_> = all.filter_map(|last| last.row.as_mut()).collect();
            places.sort_unstable();
            let pick: Vec<(usize, usize)> = places.iter().map(|p| **p).collect();
            let whole = picked(&self.batches, &pick)?;
            places.into_iter().enumerate().for_each(|(i, p)| *p = (0, i));
            self.rows = whole.num_rows();
            self.bytes = whole.get_array_memory_size();
            self.batches = vec![whole];
        }
        Ok(())
    }
    fn put(&mut self, key: &[u8], new: LastRecord) {
        let old = match self.at.get_mut(key) {
            Some(old) if old.version.partition == new.version.partition => {
                Some(std::mem::replace(old, new))
            }
            Some(_) => self.elsewhere.insert((new.version.partition, key.into()), new),
            None => self.at.insert(key.into(), new),
        };
        self.key_bytes += old.map_or(key.len(), |_| 0);
    }
    fn keys(&self) -> usize {
        self.at.len() + self.elsewhere.len()
    }
    fn rows_per_batch(&self) -> usize {
        BATCH_BYTES.div_ceil((self.bytes / self.rows.max(1)).max(1))
    }
    /// About how many bytes it holds.
    pub fn bytes(&self) -> usize {
        self.bytes + self.key_bytes + 72 * self.keys()
    }
    /// The live rows, in write order.
    pub fn finish(mut self) -> impl Iterator<Item = Result<RecordBatch>> {
        let rows = BATCH.min(self.rows_per_batch());
        for ((_, key), other) in self.elsewhere {
            if let Some(last) = self.at.get_mut(&key).filter(|l| other.version.replaces(l.version))
            {
                *last = other;
            }
        }
        let mut places: Vec<_> = self.at.into_values().filter_map(|last| last.row).collect();
        places.sort_unstable();
        let mut from = 0;
        std::iter::from_fn(move || {
            let pick = &places[from..places.len().min(from + rows)];
            from += pick.len();
            (!pick.is_empty()).then(|| picked(&self.batches, pick))
        })
    }
}
