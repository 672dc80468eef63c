//! Decodes records into the projected columns, with the stream engine's decoders. Records that a
//! filter on key, partition, offset or time excludes are not parsed. Unreadable records are
//! reported.

use crate::scan::{Topic, normal, schema};
use crate::warnings::QueryWarnings;
use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMillisecondType;
use arrow_array::{
    Array, ArrayRef, BooleanArray, Int64Array, RecordBatch, RecordBatchOptions, StringArray,
    TimestampMillisecondArray,
};
use arrow_schema::SchemaRef;
use arrow_select;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_client::RecordSet;
use wellhead_expr::chunk::{Chunk, kernel};
use wellhead_expr::expr::{Bound, Expr, PSEUDO};
use wellhead_expr::headers::Headers;
use wellhead_expr::{Field, Schema, headers};
use wellhead_formats::format::{
    CloudEventReader, CloudEvents, Decoder, Format, KeyCheck, SourceDecoder,
};
use wellhead_streams::run::selection::matches_by_name;
use wellhead_streams_plan::SourceKind;

/// A decoder of an inferred schema warns of this many fields that the schema lacks.
const UNKNOWN_FIELDS_MAX: usize = 10;

/// Where a wanted column comes from.
#[derive(Clone, Copy)]
enum Origin {
    Key(usize),
    Value(usize),
    Time,
    Topic,
    Partition,
    Offset,
    Headers,
}

/// Decodes the projected columns of a topic.
pub struct RecordDecoder {
    topic: Arc<Topic>,
    schema: SchemaRef,
    columns: Vec<Origin>,
    key: Option<SourceDecoder>,
    /// None: values are not looked at.
    value: Option<SourceDecoder>,
    /// The value's column that is the event time.
    time: Option<Origin>,
    /// An event time that is computed, with the columns that it reads.
    computed_time: Option<(Bound, Arc<Schema>, Vec<Origin>)>,
    key_check: KeyCheck,
    cloud_events: CloudEventReader,
    early_filter: Option<FilterEvaluator>,
    warnings: QueryWarnings,
    normalize: fn(&ArrayRef) -> ArrayRef,
    /// The fields outside the schema whose findings it has replayed.
    unknown_fields: BTreeSet<String>,
}

/// Rows, and which of the records they are; None: all of them.
pub struct Decoded {
    pub batch: RecordBatch,
    pub rows: Option<Vec<u32>>,
    /// The records that delete their key although they have a value, ascending.
    pub deleted: Vec<u32>,
}

/// Which of some rows are wanted.
pub type RowPredicate = dyn Fn(&RecordBatch) -> Result<BooleanArray> + Send + Sync;

/// A filter on columns that are known before the value is parsed.
#[derive(Clone)]
pub struct EarlyFilter {
    pub columns: Vec<usize>,
    pub wanted: Arc<RowPredicate>,
}
impl std::fmt::Debug for EarlyFilter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Test({:?})", self.columns)
    }
}

/// An early filter and the decoder of its columns.
struct FilterEvaluator {
    test: EarlyFilter,
    columns: Box<RecordDecoder>,
}
impl FilterEvaluator {
    /// The records that are wanted; None: all.
    fn rows(&mut self, set: &RecordSet, events: &CloudEvents) -> Result<Option<Vec<u32>>> {
        let (batch, bad) = self.columns.read(set, events, None, &[])?;
        let mask = (self.test.wanted)(&batch)?;
        // A record with an unreadable key is kept, so that it is reported.
        let is = |i: &usize| (mask.is_valid(*i) && mask.value(*i)) || bad.contains_key(i);
        let rows: Vec<u32> = (0..set.len()).filter(is).map(|i| i as u32).collect();
        Ok((rows.len() < set.len()).then_some(rows))
    }
}

/// The fields that a decoder is made for when these are wanted.
fn parsed(format: &Format, all: &[Field], wanted: &[usize]) -> Vec<usize> {
    if matches_by_name(format) { wanted.to_vec() } else { (0..all.len()).collect() }
}

/// Some of all; None: all of them.
fn pick<T: Copy>(all: Vec<T>, rows: Option<&[u32]>) -> Vec<T> {
    match rows {
        None => all,
        Some(rows) => rows.iter().map(|r| all[*r as usize]).collect(),
    }
}

impl RecordDecoder {
    /// `columns` are indexes into the topic's fields; `test` filters the records.
    pub fn new(
        topic: &Arc<Topic>,
        columns: &[usize],
        test: Option<&EarlyFilter>,
        warnings: QueryWarnings,
    ) -> Result<RecordDecoder> {
        let mut decoding = RecordDecoder::of(topic, columns, true, warnings)?;
        if let Some(test) = test {
            let columns = Box::new(RecordDecoder::of(
                topic,
                &test.columns,
                false,
                decoding.warnings.clone(),
            )?);
            decoding.early_filter = Some(FilterEvaluator { test: test.clone(), columns });
        }
        Ok(decoding)
    }
    fn of(
        topic: &Arc<Topic>,
        columns: &[usize],
        values: bool,
        warnings: QueryWarnings,
    ) -> Result<RecordDecoder> {
        let s = &topic.source;
        let n = s.key.len();
        let time = s.time.as_ref().and_then(|t| topic.find(t));
        let wants_time = columns
            .iter()
            .any(|c| *c >= topic.declared() && topic.fields()[*c].name == PSEUDO[0].0);
        let of_time = time.filter(|_| wants_time);
        let mut all: Vec<usize> =
            columns.iter().copied().filter(|c| *c < topic.declared()).chain(of_time).collect();

        let computed = s
            .time
            .as_deref()
            .filter(|_| wants_time && time.is_none())
            .map(Expr::parse)
            .transpose()?;
        let operands: Vec<usize> = computed
            .iter()
            .flat_map(Expr::columns)
            .filter_map(|c| topic.find(c))
            .filter(|c| *c < topic.declared())
            .collect();
        all.extend(&operands);
        all.sort_unstable();
        all.dedup();

        let (keys, wanted): (Vec<usize>, Vec<usize>) = all.into_iter().partition(|c| *c < n);
        let wanted: Vec<usize> = wanted.into_iter().map(|c| c - n).collect();
        let keys = if keys.is_empty() { Vec::new() } else { parsed(&s.key_format, &s.key, &keys) };
        let wanted = parsed(&s.format, &s.fields, &wanted);
        let fields =
            |of: &[Field], at: &[usize]| at.iter().map(|i| of[*i].clone()).collect::<Vec<_>>();

        let from = |c: usize| {
            let at =
                |list: &[usize], c: usize| list.iter().position(|i| *i == c).expect("it is parsed");
            if c < n {
                return Origin::Key(at(&keys, c));
            }
            if c < topic.declared() {
                return Origin::Value(at(&wanted, c - n));
            }
            match topic.fields()[c].name.as_str() {
                "_timestamp" => Origin::Time,
                "_topic" => Origin::Topic,
                "_partition" => Origin::Partition,
                headers::COLUMN => Origin::Headers,
                _ => Origin::Offset,
            }
        };

        let operand_schema = Schema::new(fields(topic.fields(), &operands), 0)?;
        let computed = computed.map(|e| Bound::new(&e, &operand_schema)).transpose()?;
        Ok(RecordDecoder {
            computed_time: computed
                .map(|e| (e, operand_schema, operands.into_iter().map(from).collect())),
            schema: schema(columns.iter().map(|c| &topic.fields()[*c])),
            columns: columns.iter().map(|c| from(*c)).collect(),
            time: of_time.map(from),
            key: if keys.is_empty() {
                None
            } else {
                Some(SourceDecoder::key(s, &fields(&s.key, &keys), warnings.input_check())?)
            },
            value: if values {
                Some(SourceDecoder::value(s, &fields(&s.fields, &wanted), warnings.input_check())?)
            } else {
                None
            },
            topic: topic.clone(),
            key_check: KeyCheck::new(s, warnings.input_check()),
            cloud_events: CloudEventReader::new(s),
            early_filter: None,
            normalize: normal,
            unknown_fields: BTreeSet::new(),
            warnings,
        })
    }
    /// Keeps negative zeros and the payloads of NaNs.
    pub(crate) fn with_exact_floats(self) -> RecordDecoder {
        RecordDecoder { normalize: Arc::clone, ..self }
    }
    /// Reports the findings of another decoder's input checks that concern this one's columns.
    /// It reports no more unknown fields than if it had decoded the records itself.
    pub(crate) fn replay_findings(&mut self, findings: &[(String, u8, Option<String>)]) {
        for finding @ (name, ..) in findings {
            let is_part_of = |field: &Field| {
                name.strip_prefix(&field.name).is_some_and(|s| s.is_empty() || s.starts_with('.'))
            };
            if !self.topic.fields().iter().any(is_part_of) {
                if self.unknown_fields.len() == UNKNOWN_FIELDS_MAX {
                    continue;
                }
                self.unknown_fields.insert(name.clone());
            }
            for decoder in self.key.iter().chain(&self.value) {
                decoder.replay_findings(std::slice::from_ref(finding));
            }
        }
    }
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// The columns of these records (`rows`: of some of them, whose values are `payloads`), and
    /// what is wrong with those that cannot be read.
    fn read(
        &mut self,
        set: &RecordSet,
        events: &CloudEvents,
        rows: Option<&[u32]>,
        payloads: &[Option<&[u8]>],
    ) -> Result<(RecordBatch, BTreeMap<usize, String>)> {
        let n = rows.map_or(set.len(), <[u32]>::len);
        let mut bad: BTreeMap<usize, String> = BTreeMap::new();
        let (mut keys, mut values) = (Vec::new(), Vec::new());
        let locate = |e: Error, cause: Option<&(usize, String)>| {
            let Some(&(i, _)) = cause else { return e };
            let at = set.offsets()[rows.map_or(i, |rows| rows[i] as usize)];
            let why = format!("{}-{} at offset {at}: {}", set.topic, set.partition, e.message());
            Error::new(e.code, why)
        };

        if let Some(d) = &mut self.key {
            let got = d.decode(&pick(set.keys().collect(), rows));
            if let Some(e) = got.stop {
                return Err(locate(e, got.bad.first()));
            }
            keys = got.columns;
            bad.extend(got.bad.into_iter().map(|(i, why)| (i, format!("key: {why}"))));
        }

        if let Some(d) = &mut self.value {
            let got = d.decode(payloads);
            if let Some(e) = got.stop {
                return Err(locate(e, got.bad.first()));
            }
            values = got.columns;
            for (i, why) in got.bad {
                bad.entry(i).or_insert(why);
            }
        }

        let of = |f: Origin| -> Option<&ArrayRef> {
            match f {
                Origin::Key(i) => keys.get(i),
                Origin::Value(i) => values.get(i),
                _ => None,
            }
        };
        let computed = self
            .computed_time
            .as_ref()
            .map(|(time, schema, operands)| {
                let columns = operands.iter().filter_map(|f| of(*f).cloned()).collect();
                time.eval(&Chunk::new(
                    schema.clone(),
                    columns,
                    pick(set.timestamps().to_vec(), rows),
                ))
            })
            .transpose()?;

        let ints = |v: Vec<i64>| Arc::new(Int64Array::from(v)) as ArrayRef;
        let column = |f: &Origin| -> ArrayRef {
            match f {
                Origin::Key(_) | Origin::Value(_) => {
                    (self.normalize)(of(*f).expect("it was parsed"))
                }
                Origin::Time => match self.time.and_then(of).or(computed.as_ref()) {
                    Some(c) => as_time(c),
                    None => Arc::new(TimestampMillisecondArray::from(pick(
                        set.timestamps().to_vec(),
                        rows,
                    ))),
                },
                Origin::Topic => Arc::new(StringArray::from(vec![&*set.topic; n])),
                Origin::Partition => ints(vec![i64::from(set.partition); n]),
                Origin::Offset => ints(pick(set.offsets().to_vec(), rows)),
                Origin::Headers => {
                    let all = events.headers(Headers::of(set.iter().map(|r| r.headers())));
                    let headers = match rows {
                        Some(rows) => {
                            all.and_then(|h| h.take(rows.iter().map(|r| Some(*r as usize))))
                        }
                        None => all,
                    };
                    Arc::new(headers.map_or_else(|| StringArray::new_null(n), |h| h.json()))
                }
            }
        };

        let columns: Vec<ArrayRef> = self.columns.iter().map(column).collect();
        let options = RecordBatchOptions::new().with_row_count(Some(n));
        Ok((
            RecordBatch::try_new_with_options(self.schema.clone(), columns, &options)
                .map_err(kernel)?,
            bad,
        ))
    }

    /// Decodes records into rows. A tombstone gives no row. An unreadable record is reported, or is
    /// an error if the source is strict.
    pub fn decode(&mut self, set: &RecordSet) -> Result<Decoded> {
        self.key_check.observe(&mut set.keys().zip(set.values()));
        if self.topic.source.kind != SourceKind::Stream && set.keys().any(|key| key.is_none()) {
            self.key_check.report_keyless_row();
        }

        let events = self.cloud_events.read_set(set);
        let rows = self.early_filter.as_mut().map(|s| s.rows(set, &events)).transpose()?.flatten();
        let mut payloads = pick(events.values_of(set), rows.as_deref());
        let (batch, bad) = self.read(set, &events, rows.as_deref(), &payloads)?;
        let record = |i: usize| rows.as_ref().map_or(i as u32, |r| r[i]);
        if let Some((i, why)) = bad.first_key_value() {
            let (topic, at) = (&*set.topic, set.offsets()[record(*i) as usize]);
            if self.topic.source.strict {
                return Err(Error::new(
                    Code::BAD_MSG,
                    format!("{topic}-{} at offset {at}: {why}", set.partition),
                ));
            }
            self.warnings.unreadable(topic, set.partition, at, why, bad.len() as u64);
        }
        let deletes = self.value.as_ref().map_or(&[][..], Decoder::deleted);
        deletes.iter().for_each(|i| payloads[*i] = None);
        let deleted = deletes.iter().map(|i| record(*i)).collect();
        if bad.is_empty() && payloads.iter().all(Option::is_some) {
            return Ok(Decoded { batch, rows, deleted });
        }
        let keep = |i: &usize| payloads[*i].is_some() && !bad.contains_key(i);
        let mask: BooleanArray = (0..payloads.len()).map(|i| Some(keep(&i))).collect();
        let batch = arrow_select::filter::filter_record_batch(&batch, &mask).map_err(kernel)?;
        Ok(Decoded {
            batch,
            rows: Some((0..payloads.len()).filter(keep).map(record).collect()),
            deleted,
        })
    }
}

fn as_time(c: &ArrayRef) -> ArrayRef {
    match c.as_primitive_opt::<arrow_array::types::Int64Type>() {
        Some(ints) => Arc::new(ints.reinterpret_cast::<TimestampMillisecondType>()),
        None => c.clone(),
    }
}
