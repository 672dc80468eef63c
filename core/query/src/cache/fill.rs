//! Decodes a fetched chunk, for the query and for a new summary or cache entry.
//!
//! The entry is not stored if it exceeds 64 MiB or a quarter of the thread's memory limit.

use super::entry::Summary;
use super::plan::CachedScan;
use super::statistics::Statistics;
use crate::decode::RecordDecoder;
use crate::warnings::QueryWarnings;
use arrow_array::RecordBatch;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_client::RecordSet;
use wellhead_formats::format::Format;
use wellhead_streams_plan::Source;

pub(super) struct ChunkFill {
    scan: Arc<CachedScan>,
    decoder: RecordDecoder,
    /// Those of this chunk alone.
    warnings: QueryWarnings,
    /// The rows, if the scan has a directory for them.
    batches: Vec<RecordBatch>,
    is_storable: bool,
    bytes_left: usize,
    summary: Summary,
}

impl ChunkFill {
    pub fn new(scan: &Arc<CachedScan>, bytes_max: usize) -> Result<ChunkFill> {
        let warnings = QueryWarnings::default();
        let decoder = RecordDecoder::new(&scan.topic, &scan.projection, None, warnings.clone())?;
        Ok(ChunkFill {
            scan: scan.clone(),
            decoder: decoder.with_exact_floats(),
            warnings,
            batches: Vec::new(),
            is_storable: true,
            bytes_left: bytes_max,
            summary: Summary {
                columns: scan.projection.clone(),
                statistics: Statistics::new(&scan.topic, &scan.projection),
                ..Summary::default()
            },
        })
    }

    /// Returns the rows, and reports unreadable records to the query's `warnings`.
    pub fn decode(&mut self, set: &RecordSet, warnings: &QueryWarnings) -> Result<RecordBatch> {
        self.summary.records += set.len();
        self.summary.payload_bytes += set.key_bytes() + set.value_bytes();
        let batch = self.decoder.decode(set)?.batch;
        self.summary.statistics.update(&self.scan.projection, &batch);

        let reported: u64 = self.summary.unreadable.iter().map(|u| u.count).sum();
        self.summary.unreadable = self.warnings.all();
        for u in &self.summary.unreadable {
            warnings.unreadable(&u.topic, u.partition, u.offset, &u.why, u.count - reported);
        }

        if self.scan.store.is_some() {
            self.bytes_left = self.bytes_left.saturating_sub(batch.get_array_memory_size());
            self.batches.push(batch.clone());
        }
        self.is_storable &= self.bytes_left > 0 && !needs_registry(&self.scan.topic.source, set);
        if !self.is_storable {
            self.batches.clear();
        }
        Ok(batch)
    }

    /// The findings of the input checks so far.
    pub fn findings(&self) -> Vec<(String, u8, Option<String>)> {
        self.warnings.input_check().export()
    }

    /// The entry's contents, if the chunk can be stored.
    pub fn finish(self) -> Option<(Summary, Vec<RecordBatch>)> {
        let summary = Summary { findings: self.findings(), ..self.summary };
        self.is_storable.then_some((summary, self.batches))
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
