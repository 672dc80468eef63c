//! Sources decode records into chunks, and sinks encode chunks into records.

use super::event_time::FutureBound;
use super::keying::KeyEncoding;
use super::outputs::{OutputBatch, Outputs};
use super::queued_rows::{QueuedRows, max_time};
use crate::chunk::{Chunk, Op, Origin};
use crate::dead_letters::{DeadLetter, RecordPosition, RejectionPolicy};
use crate::dropped::{DropKind, DroppedRecords};
use crate::erasure;
use crate::format::{CloudEventReader, Encoder};
use crate::headers::{self, Headers};
use crate::plan::{self, Checked, NodeKind, NodeOp, SourceKind};
use crate::state::rows;
use crate::types::{Schema, Type};
use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMillisecondType;
use arrow_array::{Array, ArrayRef, BinaryArray, BooleanArray, Int64Array, StringArray};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::{Code, Result};

/// Records of one partition in offset order; all slices have the same length.
#[derive(Clone, Copy, Debug, Default)]
pub struct InputBatch<'a> {
    pub keys: &'a [Option<&'a [u8]>],
    pub values: &'a [Option<&'a [u8]>],
    /// Milliseconds since the Unix epoch.
    pub times: &'a [i64],
    pub offsets: &'a [i64],
    /// None: no record has any.
    pub headers: Option<&'a Headers>,
}
impl InputBatch<'_> {
    pub fn len(&self) -> usize {
        self.times.len()
    }
    pub fn is_empty(&self) -> bool {
        self.times.is_empty()
    }
}

/// The decoded rows of a batch, and its undecodable records.
pub struct DecodedBatch {
    pub rows: Chunk,
    pub dead_letters: Chunk,
    /// That of the first dead letter.
    pub(super) drop_kind: DropKind,
    /// The sorted offsets of those that do not fit an inferred schema.
    pub(super) misfits: Vec<i64>,
    /// The sorted offsets of those whose only fault is a timestamp in the future.
    pub(super) future: Vec<i64>,
    /// The offsets of the records that were skipped for lack of a key or, in a table without a key,
    /// for having one.
    pub(super) keyless: Vec<i64>,
    /// The last offset and the greatest event time, including dead letters.
    pub(super) last_offset: Option<i64>,
    pub(super) max_record_time: i64,
    /// The result of `Task::prefilter` and what it dropped, if the decoding thread has computed it.
    pub(super) prefiltered: Option<(Vec<QueuedRows>, DroppedRecords)>,
}

impl DecodedBatch {
    pub(super) fn max_row_time(&self) -> i64 {
        if self.dead_letters.is_empty() && self.keyless.is_empty() {
            self.max_record_time
        } else {
            max_time(&self.rows.times)
        }
    }
}

pub struct SourceReader {
    pub(super) future: Option<FutureBound>,
    /// The table has the null key, which a record without a key must not change.
    pub(super) skips_keyless: bool,
    pub(super) policy: RejectionPolicy,
    /// It reads the record of a dead letter.
    is_replay: bool,
    /// The DATE columns, for which a producer may have written a time of day.
    dates: Vec<usize>,
    source: plan::Source,
    schema: Arc<Schema>,
    dead_schema: Arc<Schema>,
    decoder: plan::RecordDecoder,
    cloud_events: CloudEventReader,
}

impl SourceReader {
    pub fn new(source: &plan::Source, schema: &Arc<Schema>) -> Result<SourceReader> {
        let dead_schema = Schema::new(plan::dead_letter_fields(), 1)?;
        Ok(SourceReader {
            decoder: plan::RecordDecoder::new(source, schema)?,
            cloud_events: CloudEventReader::new(source),
            source: source.clone(),
            schema: schema.clone(),
            dead_schema,
            future: None,
            policy: RejectionPolicy::default(),
            skips_keyless: false,
            is_replay: false,
            dates: Vec::new(),
        })
    }

    pub(super) fn with_dates(self, dates: Vec<usize>) -> SourceReader {
        SourceReader { dates, ..self }
    }

    /// Warns if the source at `node` has keys that it does not declare, and passes its records on.
    pub(super) fn watch_undeclared_keys(&mut self, plan: &Checked, node: usize) {
        let mut reached = BTreeSet::from([node]);
        for (at, n) in plan.nodes.iter().enumerate().filter(|(_, n)| n.schema.key_len() == 0) {
            if !n.inputs.first().is_some_and(|input| reached.contains(&input.node)) {
                continue;
            }
            match &n.kind {
                NodeKind::Plan(NodeOp::Sink(sink)) if sink.key.is_none() => {
                    return self.decoder.watch_undeclared_keys(&self.source, &sink.topic);
                }
                NodeKind::Plan(
                    NodeOp::Filter { .. }
                    | NodeOp::Select { .. }
                    | NodeOp::Explode { .. }
                    | NodeOp::Foreach { .. }
                    | NodeOp::Marker,
                ) => drop(reached.insert(at)),
                _ => {}
            }
        }
    }

    pub(super) fn set_replay(&mut self, is_replay: bool) {
        self.is_replay = is_replay;
        self.decoder.pause_check(is_replay);
    }

    pub fn read(
        &mut self,
        topic: &str,
        partition: i32,
        input: &InputBatch<'_>,
    ) -> Result<DecodedBatch> {
        let n = input.len();
        let check_skipped = |i: usize, reason: &str| {
            let offset = input.offsets[i];
            let name = RecordPosition { topic: topic.into(), partition, offset }.to_string();
            let problem = format_args!("{topic}-{partition} at offset {offset}: {reason}");
            self.policy.skipped.check(&name, problem)
        };

        let events = self.cloud_events.read(input.values, input.headers);
        let (mut columns, mut bad) =
            self.decoder.decode(input.keys, &events.values(input.values))?;
        let mut misfits = Vec::new();
        for i in self.decoder.misfits() {
            // The record is not at fault, so it must not be lost.
            if !self.policy.has_queue {
                check_skipped(i, &bad[&i])?;
            }
            misfits.push(input.offsets[i]);
        }
        misfits.sort_unstable();

        let deleted = self.decoder.deleted();
        let is_delete = |i: usize| input.values[i].is_none() || deleted.binary_search(&i).is_ok();
        let first_undecoded = bad.keys().next().copied();
        let mut times = self.decoder.event_times(&columns, input.values, input.times, &mut bad)?;
        let markers = erasure::find_markers(input.values, input.headers);
        self.date_markers(&markers, &mut times);
        let first_untimed = bad.keys().next().copied().filter(|i| Some(*i) != first_undecoded);
        let (last_offset, max_record_time) = (input.offsets.last().copied(), max_time(&times));
        let bound = self.future.filter(|bound| bound.may_reject(max_record_time));
        let mut future = Vec::new();
        for (i, reason) in
            bound.iter().flat_map(|bound| bound.outliers(&times, &self.policy.skipped.front_end))
        {
            future.extend((!bad.contains_key(&i)).then(|| input.offsets[i]));
            bad.entry(i).or_insert(reason);
        }

        if self.source.strict {
            bad.iter().try_for_each(|(i, reason)| check_skipped(*i, reason))?;
        }
        bad.extend(self.policy.skipped.excluded(topic, partition, input.offsets, self.is_replay));

        self.dates.iter().for_each(|at| truncate_to_days(&mut columns[*at]));
        let ops: Option<Arc<[Op]>> = (!deleted.is_empty() || input.values.contains(&None))
            .then(|| (0..n).map(|i| if is_delete(i) { Op::Delete } else { Op::Insert }).collect());
        let mut rows = Chunk::new(self.schema.clone(), columns, times)
            .with_ops(ops)
            .with_headers(events.headers(erasure::with_markers(input.headers, &markers)));
        let topic: Arc<str> = topic.into();
        rows.origin = Some(Arc::new(Origin {
            topic: topic.clone(),
            partition,
            offsets: input.offsets.to_vec().into(),
        }));

        // An edit that removes a table's key leaves the rows and tombstones of the old keys.
        let is_single_row = self.source.is_single_row();
        let is_keyless = |i: &usize| {
            input.keys[*i].map_or(self.skips_keyless, |key| is_single_row && !key.is_empty())
                && !bad.contains_key(i)
        };
        let keyless: Vec<i64> = (0..n).filter(is_keyless).map(|i| input.offsets[i]).collect();
        // Without a declared key, a marker would stand for all rows.
        let unkeyed = if self.schema.key_len() == 0 { &markers[..] } else { &[] };
        if !bad.is_empty() || !keyless.is_empty() || !unkeyed.is_empty() {
            let is_dropped = |i| bad.contains_key(&i) || unkeyed.binary_search(&i).is_ok();
            let keep = (0..n).map(|i| Some(!is_dropped(i) && !is_keyless(&i)));
            rows = rows.filter(&keep.collect::<BooleanArray>())?;
        }

        let is_untimed = first_untimed.is_some_and(|i| bad.keys().next() == Some(&i));
        Ok(DecodedBatch {
            rows,
            dead_letters: self.dead_letters(&topic, partition, input, &bad),
            drop_kind: if is_untimed { DropKind::InvalidTime } else { DropKind::Record },
            keyless,
            misfits,
            future,
            last_offset,
            max_record_time,
            prefiltered: None,
        })
    }

    /// An erasure has no event time, and its record's timestamp could make the next rows late.
    fn date_markers(&self, markers: &[usize], times: &mut [i64]) {
        if self.source.kind != SourceKind::Stream || self.source.time.is_none() {
            return;
        }
        for &row in markers {
            times[row] =
                row.checked_sub(1).map_or(0, |before| times[before].min(times[row]).max(0));
        }
    }

    /// `bad` has the index of each record, and the reason.
    fn dead_letters(
        &self,
        topic: &str,
        partition: i32,
        input: &InputBatch<'_>,
        bad: &BTreeMap<usize, String>,
    ) -> Chunk {
        if bad.is_empty() {
            return Chunk::empty(&self.dead_schema);
        }

        let at = || bad.keys().copied();
        let columns: Vec<ArrayRef> = vec![
            Arc::new(at().map(|i| input.keys[i]).collect::<BinaryArray>()),
            Arc::new(bad.values().map(|w| Some(w.as_str())).collect::<StringArray>()),
            Arc::new(at().map(|i| input.values[i]).collect::<BinaryArray>()),
            Arc::new(at().map(|_| Some(topic)).collect::<StringArray>()),
            Arc::new(at().map(|_| i64::from(partition)).collect::<Int64Array>()),
            Arc::new(at().map(|i| input.offsets[i]).collect::<Int64Array>()),
        ];
        let times: Vec<i64> = at().map(|i| input.times[i].max(0)).collect();
        let headers = input.headers.and_then(|h| h.take(at().map(Some)));
        Chunk::new(self.dead_schema.clone(), columns, times).with_headers(headers)
    }
}

fn truncate_to_days(column: &mut ArrayRef) {
    use wellhead_expr::calendar::DAY_MS;
    let times = column.as_primitive::<TimestampMillisecondType>();
    if times.values().iter().any(|ms| ms % DAY_MS != 0) {
        let midnight = |ms: i64| ms.saturating_sub(ms.rem_euclid(DAY_MS));
        *column = Arc::new(times.unary::<_, TimestampMillisecondType>(midnight));
    }
}

pub(crate) struct SinkWriter {
    topic: Arc<str>,
    /// -1: the producer chooses by the key.
    partition: i32,
    table_task: Option<i32>,
    key: Vec<usize>,
    value: Vec<usize>,
    key_encoder: Option<Box<dyn Encoder>>,
    value_encoder: Box<dyn Encoder>,
    /// The key format of a table, whose records always have a key.
    table_key: Option<KeyEncoding>,
    /// The column that sets the records' headers.
    headers: Option<usize>,
}

impl SinkWriter {
    pub fn new(sink: &plan::Sink, plan: &Checked, at: usize, task: i32) -> Result<SinkWriter> {
        let (node, input) = (&plan.nodes[at], &plan.nodes[plan.sink_input(at)]);
        let schema = &node.schema;
        let (key, value) = plan::sink_columns(sink, schema)?;
        let picked =
            |list: &[usize]| list.iter().map(|i| schema.fields()[*i].clone()).collect::<Vec<_>>();
        let fields = picked(&key);
        let encoding = KeyEncoding { format: plan::sink_key_format(sink, &fields), fields };
        let key_encoder = (!key.is_empty()).then(|| encoding.encoder()).transpose()?;
        let value_encoder = sink.format.encoder(&picked(&value))?;
        let headers =
            schema.index(headers::COLUMN).filter(|i| schema.fields()[*i].ty == Type::Json);
        // A table without a key has one row. One partition keeps its updates in order.
        let partition = if node.shape == plan::Kind::Table && key.is_empty() { 0 } else { -1 };
        let table_key = node.writes_table(sink).then_some(encoding);
        Ok(SinkWriter {
            table_key,
            topic: sink.topic.as_str().into(),
            partition,
            table_task: (input.shape == plan::Kind::Table).then_some(task),
            key,
            value,
            key_encoder,
            value_encoder,
            headers,
        })
    }
    /// Returns the number of records written.
    pub fn write(&mut self, chunk: &Chunk, outputs: &mut Outputs) -> Result<u64> {
        let chunk = match &chunk.ops {
            Some(ops) if ops.contains(&Op::Before) => {
                let keep: BooleanArray = ops.iter().map(|o| Some(*o != Op::Before)).collect();
                chunk.filter(&keep)?
            }
            _ => chunk.clone(),
        };
        self.write_rows(&chunk, outputs).map(|()| chunk.len() as u64)
    }

    /// Finds the rows that the format cannot hold by bisection, and writes placeholders for them.
    fn write_rows(&mut self, chunk: &Chunk, outputs: &mut Outputs) -> Result<()> {
        let e = match self.encode(chunk) {
            Err(e) if e.code == Code::INVALID_ARG => e,
            batch => return batch.map(|batch| outputs.push(batch)),
        };
        // A failure without any row, such as a schema that the registry refuses, is the sink's.
        self.encode(&chunk.slice(0, 0))?;
        if chunk.len() == 1 {
            return self.placeholder(chunk, e.message()).map(|batch| outputs.push(batch));
        }
        let (first, second) = chunk.split_at(chunk.len() / 2);
        self.write_rows(&first, outputs)?;
        self.write_rows(&second, outputs)
    }

    /// A key that cannot be encoded gets a placeholder too, which is the same for all its rows.
    fn placeholder(&mut self, row: &Chunk, reason: &str) -> Result<OutputBatch> {
        let mut batch = self.encode_keys(row).or_else(|_| {
            let fields = self.key.iter().map(|i| row.schema.fields()[*i].clone()).collect();
            let key = Chunk::new(Schema::new(fields, 0)?, picked(row, &self.key), vec![0]);
            let mut batch = self.new_batch(row);
            batch.keys.push(
                &DeadLetter::of_row(&key, None, "its key cannot be encoded")?.to_placeholder(),
            );
            batch.null_keys.push(false);
            Result::<_>::Ok(batch)
        })?;
        let key = batch.key(0).filter(|key| !DeadLetter::is_placeholder(Some(key)));
        batch.values.push(&DeadLetter::of_row(row, key, reason)?.to_placeholder());
        batch.null_values.push(row.op(0) == Op::Delete);
        Ok(batch)
    }

    fn new_batch(&self, chunk: &Chunk) -> OutputBatch {
        OutputBatch {
            table_task: self.table_task,
            origin: chunk.origin.clone(),
            times: chunk.times.to_vec(),
            ..OutputBatch::new(&self.topic, self.partition)
        }
    }

    fn encode_keys(&mut self, chunk: &Chunk) -> Result<OutputBatch> {
        let mut b = self.new_batch(chunk);
        let fields = self.key.iter().map(|at| &chunk.schema.fields()[*at]);
        let keys = rows::key_columns(fields, &picked(chunk, &self.key));
        match &mut self.key_encoder {
            Some(e) => {
                e.encode(&keys, &mut b.keys.bytes, &mut b.keys.ends)?;
                let nullable = keys.iter().all(|c| c.null_count() > 0);
                b.null_keys = (0..chunk.len())
                    .map(|i| nullable && keys.iter().all(|c| c.is_null(i)))
                    .collect();
            }
            None => {
                b.keys.ends = vec![0; chunk.len()];
                b.null_keys = vec![true; chunk.len()];
            }
        }
        if let Some(key) = self.table_key.as_ref().filter(|_| b.null_keys.contains(&true)) {
            b.replace_null_keys(&key.null_key()?);
        }
        Ok(b)
    }

    pub(super) fn encode(&mut self, chunk: &Chunk) -> Result<OutputBatch> {
        let (mut b, values) = (self.encode_keys(chunk)?, picked(chunk, &self.value));
        self.value_encoder.encode(&values, &mut b.values.bytes, &mut b.values.ends)?;
        // Kafka's primitive serializers encode null as a null payload.
        let alone = values.first().filter(|_| self.value_encoder.null_is_none());
        b.null_values = (0..chunk.len())
            .map(|i| chunk.op(i) == Op::Delete || alone.is_some_and(|c| c.is_null(i)))
            .collect();
        b.headers = match self.headers {
            Some(i) => {
                Headers::with_overrides(chunk.headers.as_ref(), chunk.columns[i].as_string())?
            }
            None => chunk.headers.clone(),
        };
        Ok(b)
    }
}

fn picked(chunk: &Chunk, columns: &[usize]) -> Vec<ArrayRef> {
    columns.iter().map(|i| chunk.columns[*i].clone()).collect()
}
