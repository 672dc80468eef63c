//! Decodes a fetched chunk, for the query and for a new cache entry.
//!
//! It decodes all columns, so that the entry serves any later query. It falls back to the query's
//! projection if they are too large or a record is unreadable: a bad value in a column that the
//! query does not use must not drop the row.

use super::entry::Summary;
use super::plan::CachedScan;
use crate::decode::RecordDecoder;
use crate::warnings::QueryWarnings;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::Result;
use wellhead_client::RecordSet;
use wellhead_streams::Format;
use wellhead_streams::arrow::arrow_array::RecordBatch;
use wellhead_streams::arrow::arrow_array::cast::AsArray;
use wellhead_streams::arrow::arrow_array::types::TimestampMillisecondType;
use wellhead_streams::chunk::kernel;
use wellhead_streams::plan::Source;

pub(super) struct ChunkFill {
    scan: Arc<CachedScan>,
    /// None after the fallback to the projection.
    full: Option<RecordDecoder>,
    full_warnings: QueryWarnings,
    /// The positions of the projected columns among all columns.
    positions: Vec<usize>,
    projected: RecordDecoder,
    projected_warnings: QueryWarnings,
    /// None if the chunk cannot be stored.
    batches: Option<Vec<RecordBatch>>,
    bytes: usize,
    bytes_max: usize,
    summary: Summary,
}

impl ChunkFill {
    pub fn new(scan: &Arc<CachedScan>, bytes_max: usize) -> Result<ChunkFill> {
        let (full_warnings, projected_warnings) = Default::default();
        let decoder = |columns, warnings: &QueryWarnings| {
            RecordDecoder::new(&scan.topic, columns, None, warnings.clone())
                .map(RecordDecoder::with_exact_floats)
        };
        let full =
            scan.stores_all.load(Relaxed).then(|| decoder(&scan.all_columns, &full_warnings));
        let position = |column| scan.all_columns.iter().position(|c| c == column);
        Ok(ChunkFill {
            scan: scan.clone(),
            full: full.and_then(Result::ok),
            positions: scan.projection.iter().filter_map(position).collect(),
            projected: decoder(&scan.projection, &projected_warnings)?,
            full_warnings,
            projected_warnings,
            batches: Some(Vec::new()),
            bytes: 0,
            bytes_max,
            summary: Summary::default(),
        })
    }

    /// Returns the projected rows, and reports unreadable records to the query's `warnings`.
    pub fn decode(&mut self, set: &RecordSet, warnings: &QueryWarnings) -> Result<RecordBatch> {
        self.summary.records += set.len();
        self.summary.payload_bytes += set.key_bytes() + set.value_bytes();
        if needs_registry(&self.scan.topic.source, set) {
            (self.full, self.batches) = (None, None);
        }
        if let Some(full) = &mut self.full {
            if let Ok(decoded) = full.decode(set)
                && self.full_warnings.all().is_empty()
            {
                if self.keep(&decoded.batch) {
                    return decoded.batch.project(&self.positions).map_err(kernel);
                }
                self.scan.stores_all.store(false, Relaxed);
            }
            (self.full, self.bytes) = (None, 0);
            for batch in self.batches.iter_mut().flatten() {
                *batch = batch.project(&self.positions).map_err(kernel)?;
                self.bytes += batch.get_array_memory_size();
            }
        }
        let batch = self.projected.decode(set)?.batch;
        let reported: u64 = self.summary.unreadable.iter().map(|u| u.count).sum();
        self.summary.unreadable = self.projected_warnings.all();
        for u in &self.summary.unreadable {
            warnings.unreadable(&u.topic, u.partition, u.offset, &u.why, u.count - reported);
        }
        if !self.keep(&batch) {
            self.batches = None;
        }
        Ok(batch)
    }

    fn keep(&mut self, batch: &RecordBatch) -> bool {
        self.bytes += batch.get_array_memory_size();
        let batches = self.batches.as_mut().filter(|_| self.bytes <= self.bytes_max);
        batches.map(|batches| batches.push(batch.clone())).is_some()
    }

    /// The findings of the input checks so far.
    pub fn findings(&self) -> Vec<(String, u8, Option<String>)> {
        [&self.full_warnings, &self.projected_warnings].map(|w| w.input_check().export()).concat()
    }

    /// The entry's contents, if the chunk can be stored.
    pub fn finish(self) -> Option<(Summary, Vec<RecordBatch>)> {
        let scan = &self.scan;
        let columns = if self.full.is_some() { &scan.all_columns } else { &scan.projection };
        let summary = Summary {
            columns: columns.clone(),
            findings: self.findings(),
            regular_until_ms: self.regular_until_ms(),
            ..self.summary
        };
        Some((summary, self.batches?))
    }

    fn regular_until_ms(&self) -> Option<i64> {
        let column = self.full.as_ref()?.schema().index_of("_timestamp").ok();
        let column = column.filter(|i| *i >= self.scan.topic.declared())?;
        let (mut latest, mut rows) = (0, 0);
        for batch in self.batches.as_ref()? {
            rows += batch.num_rows();
            for time in batch.column(column).as_primitive_opt::<TimestampMillisecondType>()? {
                latest = time.filter(|time| *time >= 0)?.max(latest);
            }
        }
        (rows == self.summary.records).then_some(latest)
    }
}

/// Whether a record needs a schema that the declaration does not contain. Its row then depends on
/// the state of the schema registry, which an entry's version does not cover.
fn needs_registry(source: &Source, set: &RecordSet) -> bool {
    let is_unknown = |ids: &[u32], payload: &[u8]| match *payload {
        [0, a, b, c, d, ..] => !ids.contains(&u32::from_be_bytes([a, b, c, d])),
        _ => false,
    };
    let value_ids = schema_ids(&source.format);
    // Debezium's keys use the registry of its values.
    let is_debezium = match &source.format {
        Format::TimeUnits { of, .. } => matches!(**of, Format::Debezium(_)),
        format => matches!(format, Format::Debezium(_)),
    };
    let key_ids = schema_ids(&source.key_format)
        .or_else(|| (is_debezium && value_ids.is_some()).then(Vec::new))
        .filter(|_| !source.key.is_empty());
    value_ids.is_some_and(|ids| set.values().flatten().any(|value| is_unknown(&ids, value)))
        || key_ids.is_some_and(|ids| set.keys().flatten().any(|key| is_unknown(&ids, key)))
}

/// None if the format does not use a registry.
fn schema_ids(format: &Format) -> Option<Vec<u32>> {
    match format {
        Format::Registered(subject) => Some(subject.schemas.iter().map(|s| s.id).collect()),
        Format::Debezium(of) | Format::TimeUnits { of, .. } => schema_ids(of),
        _ => None,
    }
}
