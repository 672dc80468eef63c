//! What a source's records mean: their columns and event times.
//!
//! The engine reads with it, and INSERT checks with it that its rows would be read back.

use crate::expr::Bound;
use crate::format::{InputCheck, KeyCheck, SourceDecoder, SourceSchema};
use crate::types::Schema;
use crate::{Source, SourceKind};
use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, TimestampMillisecondType};
use arrow_array::{Array, ArrayRef};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::chunk::Chunk;
use wellhead_formats::format::Decoder;

/// The first fault of each unreadable record, by its index in the batch.
pub type BadRecords = BTreeMap<usize, String>;

pub struct RecordDecoder {
    schema: Arc<Schema>,
    key: Option<SourceDecoder>,
    value: SourceDecoder,
    key_check: KeyCheck,
    is_check_paused: bool,
    /// The event time, as it was written and as an expression.
    time: Option<(String, Bound)>,
}

impl RecordDecoder {
    pub fn new(source: &Source, schema: &Arc<Schema>) -> Result<RecordDecoder> {
        let check = InputCheck::logged(source);
        let key = if source.key.is_empty() {
            None
        } else {
            Some(SourceDecoder::key(source, &source.key, &check)?.passing_misfits())
        };
        let value = SourceDecoder::value(source, &source.fields, &check)?.passing_misfits();
        let time = source.time_expr(schema).map(|e| Bound::new(&e, schema)).transpose()?;
        Ok(RecordDecoder {
            schema: schema.clone(),
            key,
            value,
            key_check: KeyCheck::new(source, &check),
            is_check_paused: false,
            time: source.time.clone().zip(time),
        })
    }

    /// Suspends or resumes the check that the input fits the declared columns.
    pub fn pause_check(&mut self, is_paused: bool) {
        self.key.iter_mut().chain([&mut self.value]).for_each(|d| d.pause_check(is_paused));
        self.is_check_paused = is_paused;
    }

    /// Warns if a record has a key, which the source does not declare and `output` does not get.
    #[doc(hidden)]
    pub fn watch_undeclared_keys(&mut self, source: &Source, output: &str) {
        self.key_check.watch_undeclared_keys(source, output);
    }

    /// The key and value columns of a batch, with a row for each record.
    pub fn decode(
        &mut self,
        keys: &[Option<&[u8]>],
        values: &[Option<&[u8]>],
    ) -> Result<(Vec<ArrayRef>, BadRecords)> {
        if !self.is_check_paused {
            self.key_check.observe(&mut keys.iter().copied().zip(values.iter().copied()));
            self.key_check.observe_undeclared(keys);
        }

        let mut columns = Vec::with_capacity(self.schema.len());
        let mut bad = BadRecords::new();
        if let Some(d) = &mut self.key {
            let decoded = d.decode(keys);
            decoded.stop.map_or(Ok(()), Err)?;
            columns.extend(decoded.columns);
            bad.extend(decoded.bad.into_iter().map(|(i, reason)| (i, format!("key: {reason}"))));
        }

        let decoded = self.value.decode(values);
        decoded.stop.map_or(Ok(()), Err)?;
        columns.extend(decoded.columns);
        for (i, reason) in decoded.bad {
            bad.entry(i).or_insert(reason);
        }
        Ok((columns, bad))
    }

    /// The records of the last batch that do not fit an inferred schema.
    pub fn misfits(&self) -> impl Iterator<Item = usize> {
        self.key.iter().chain([&self.value]).flat_map(SourceDecoder::misfits).copied()
    }

    /// The records of the last batch whose values describe a deletion, in order.
    pub fn deleted(&self) -> &[usize] {
        self.value.deleted()
    }

    /// The event times of the last batch. Records without a valid one are added to `bad`.
    pub fn event_times(
        &self,
        columns: &[ArrayRef],
        values: &[Option<&[u8]>],
        timestamps: &[i64],
        bad: &mut BadRecords,
    ) -> Result<Vec<i64>> {
        let n = timestamps.len();
        let is_delete = |i: usize| values[i].is_none() || self.deleted().binary_search(&i).is_ok();

        let mut times: Vec<i64> = timestamps.to_vec();
        if let Some((name, time)) = &self.time {
            let c = match self.schema.index(name) {
                Some(column) => columns[column].clone(),
                None => {
                    time.eval(&Chunk::new(self.schema.clone(), columns.to_vec(), times.clone()))?
                }
            };
            let values: &[i64] = match c.data_type() {
                arrow_schema::DataType::Int64 => c.as_primitive::<Int64Type>().values(),
                _ => c.as_primitive::<TimestampMillisecondType>().values(),
            };
            times.copy_from_slice(values);
            if c.null_count() > 0 {
                for i in (0..n).filter(|i| c.is_null(*i)) {
                    // A deletion has no columns to take a time from.
                    times[i] = timestamps[i];
                    if !is_delete(i) {
                        bad.entry(i).or_insert_with(|| format!("it has no event time \"{name}\""));
                    }
                }
            }
        }

        for i in (0..n).filter(|i| times[*i] < 0) {
            bad.entry(i).or_insert_with(|| format!("its event time {} is before 1970", times[i]));
        }
        Ok(times)
    }
}

impl From<&Source> for SourceSchema {
    fn from(source: &Source) -> SourceSchema {
        let Source { topic, kind, key, key_format, fields, format, time, defaults, .. } =
            source.clone();
        let is_stream = kind == SourceKind::Stream;
        let format = if source.strict { format.without_outliers() } else { format };
        SourceSchema { topic, is_stream, key, key_format, fields, format, time, defaults }
    }
}
