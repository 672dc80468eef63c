//! Decodes a partition's records into the columns of its stream or table.

use crate::placement::Placement;
use crate::relation::Relation;
use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMillisecondType;
use arrow_array::{Array, ArrayRef, BooleanArray};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Result, fnv};
use wellhead_client::RecordSet;
use wellhead_expr::chunk::{Chunk, Origin};
use wellhead_expr::expr::{Bound, Expr, col};
use wellhead_expr::{Schema, Type};
use wellhead_formats::format::{CloudEventReader, CloudEvents, Decoder, InputCheck, SourceDecoder};

/// Consecutive records of one partition and leader epoch.
pub struct Rows {
    pub partition: i32,
    pub leader_epoch: i32,
    /// The offsets that the records span, including the unreadable ones.
    pub span: Range<i64>,
    /// The readable records, with the columns of [`Relation::columns`].
    pub columns: Vec<ArrayRef>,
    pub metadata: Vec<RowMetadata>,
    /// The reason for each unreadable record, by offset.
    pub unreadable: BTreeMap<i64, String>,
    pub placement: Placement,
    pub last_checksum: u32,
    /// Whether one of the records may have been written in a transaction.
    pub is_transactional: bool,
}

impl Rows {
    /// The last record's offset, and a checksum of its timestamp, key and value.
    pub fn last_record(&self) -> (i64, u32) {
        (self.span.end - 1, self.last_checksum)
    }

    /// The same span with only some of its readable records.
    pub fn filter(&self, keep: &[bool]) -> Rows {
        let mask = BooleanArray::from(keep.to_vec());
        let filter = |c: &ArrayRef| arrow_select::filter::filter(c, &mask).expect("equal lengths");
        let kept = self.metadata.iter().zip(keep).filter(|(_, keep)| **keep);
        Rows {
            span: self.span.clone(),
            columns: self.columns.iter().map(filter).collect(),
            metadata: kept.map(|(record, _)| *record).collect(),
            unreadable: self.unreadable.clone(),
            ..*self
        }
    }
}

#[derive(Clone, Copy)]
pub struct RowMetadata {
    pub offset: i64,
    /// Negative if the record has none.
    pub timestamp_ms: i64,
    /// The value of the relation's time column, or else the record's timestamp.
    pub event_time_ms: i64,
    pub is_tombstone: bool,
    pub has_key: bool,
    /// Of its leader epoch, timestamp, key and value. See [`RowDecoder::hashes_records`].
    pub hash: u64,
}

pub struct RowDecoder {
    key: Option<SourceDecoder>,
    value: SourceDecoder,
    cloud_events: CloudEventReader,
    topic: Arc<str>,
    is_table: bool,
    schema: Arc<Schema>,
    event_time: Option<Bound>,
    metadata_columns: Vec<Bound>,
    pub check: InputCheck,
    /// The number of the topic's partitions.
    pub partitions: u32,
    /// See [`crate::policy::Policy::timestamp_max_ms`].
    pub timestamp_max_ms: Option<u64>,
    /// Without it, each record's hash is 0.
    pub hashes_records: bool,
}

impl RowDecoder {
    pub fn new(relation: &Relation) -> Result<RowDecoder> {
        let source = &relation.schema;
        let check = InputCheck::logged(source.clone());
        let key = (!source.key.is_empty())
            .then(|| SourceDecoder::key(source.clone(), &source.key, &check))
            .transpose()?
            .map(SourceDecoder::passing_misfits);
        let schema = Schema::new(relation.stored_fields(), source.key.len())?;
        let bind_time = |text: &str| {
            let time = if schema.index(text).is_some() { col(text) } else { Expr::parse(text)? };
            Bound::new(&time.cast(Type::Timestamp), &schema)
        };
        let metadata = relation.details.metadata_columns.iter();
        Ok(RowDecoder {
            key,
            value: SourceDecoder::value(source.clone(), &source.fields, &check)?.passing_misfits(),
            cloud_events: CloudEventReader::new(source.clone()),
            topic: source.topic.as_str().into(),
            is_table: !source.is_stream,
            event_time: source.time.as_deref().map(bind_time).transpose()?,
            metadata_columns: metadata
                .map(|(_, e)| Bound::new(e, &schema))
                .collect::<Result<_>>()?,
            schema,
            check,
            partitions: 1,
            timestamp_max_ms: None,
            hashes_records: false,
        })
    }

    /// Sets the event times, and adds the METADATA columns.
    fn compute(&self, rows: &mut Rows) -> Result<()> {
        if self.event_time.is_none() && self.metadata_columns.is_empty() {
            return Ok(());
        }
        let times = |rows: &Rows| rows.metadata.iter().map(|r| r.event_time_ms).collect::<Vec<_>>();
        let mut chunk = Chunk::new(self.schema.clone(), rows.columns.clone(), times(rows));
        let (topic, offsets) =
            (self.topic.clone(), rows.metadata.iter().map(|r| r.offset).collect());
        chunk.origin = Some(Arc::new(Origin { topic, partition: rows.partition, offsets }));
        if let Some(event_time) = &self.event_time {
            let values = event_time.eval(&chunk)?;
            let values = values.as_primitive::<TimestampMillisecondType>();
            for (record, time) in rows.metadata.iter_mut().zip(values) {
                record.event_time_ms = time.unwrap_or(record.timestamp_ms);
            }
            chunk.times = times(rows).into();
        }
        for column in &self.metadata_columns {
            rows.columns.push(column.eval(&chunk)?);
        }
        Ok(())
    }

    /// Decodes at least one record. Fails if they may be readable later, as when the schema
    /// registry is down.
    pub fn decode_set(&mut self, set: &RecordSet) -> Result<Rows> {
        let events = self.cloud_events.read_set(set);
        let (keys, values): (Vec<_>, Vec<_>) = set.keys().zip(set.values()).unzip();
        let position = (set.partition, set.leader_epoch);
        self.decode_with(position, set.offsets(), set.timestamps(), &keys, &values, &events)
    }

    #[cfg(test)]
    pub fn decode(
        &mut self,
        partition: i32,
        leader_epoch: i32,
        offsets: &[i64],
        timestamps: &[i64],
        keys: &[Option<&[u8]>],
        values: &[Option<&[u8]>],
    ) -> Result<Rows> {
        let events = CloudEvents::default();
        self.decode_with((partition, leader_epoch), offsets, timestamps, keys, values, &events)
    }

    /// Hashes and checksums are those of the stored values.
    fn decode_with(
        &mut self,
        (partition, leader_epoch): (i32, i32),
        offsets: &[i64],
        timestamps: &[i64],
        keys: &[Option<&[u8]>],
        values: &[Option<&[u8]>],
        events: &CloudEvents,
    ) -> Result<Rows> {
        let (mut columns, mut unreadable) = (Vec::new(), BTreeMap::new());
        let key = self.key.as_mut().map(|decoder| ("key", decoder.decode(keys)));
        let value = self.value.decode(&events.values(values));
        for (part, decoded) in key.into_iter().chain([("value", value)]) {
            decoded.stop.map_or(Ok(()), Err)?;
            columns.extend(decoded.columns);
            for (row, reason) in decoded.bad {
                unreadable.insert(offsets[row], format!("its {part} is unreadable: {reason}"));
            }
        }

        if let Some(max_ms) = self.timestamp_max_ms {
            let mut reject = |row: usize, what: &str| {
                let reason = || format!("{what} is out of range: a number counts milliseconds");
                unreadable.entry(offsets[row]).or_insert_with(reason);
            };
            for (field, column) in self.schema.fields().iter().zip(&columns) {
                for row in rows_beyond(column, max_ms) {
                    reject(row, &format!("a timestamp in its column {}", field.name));
                }
            }
            for row in (0..offsets.len()).filter(|row| timestamps[*row] > max_ms as i64) {
                reject(row, "its timestamp");
            }
        }

        let is_readable = |row: &usize| !unreadable.contains_key(&offsets[*row]);
        if !unreadable.is_empty() {
            let keep: BooleanArray = (0..offsets.len()).map(|i| Some(is_readable(&i))).collect();
            for column in &mut columns {
                *column = arrow_select::filter::filter(column, &keep).expect("equal lengths");
            }
        }

        let hash = |row: usize| record_hash(leader_epoch, timestamps[row], keys[row], values[row]);
        let deleted = self.value.deleted();
        let metadata = (0..offsets.len())
            .filter(is_readable)
            .map(|row| RowMetadata {
                offset: offsets[row],
                timestamp_ms: timestamps[row],
                event_time_ms: timestamps[row],
                has_key: keys[row].is_some(),
                is_tombstone: values[row].is_none() || deleted.binary_search(&row).is_ok(),
                hash: if self.hashes_records { hash(row) } else { 0 },
            })
            .collect();

        let last = offsets.len() - 1;
        let span = offsets[0]..offsets[last] + 1;
        let [key, value] = [keys, values].map(|all| all[last].unwrap_or_default());
        let last_checksum = fnv::hash(&[&timestamps[last].to_be_bytes(), key, value]) as u32;
        let table_keys = if self.is_table && self.partitions > 1 { keys } else { &[] };
        let placement = Placement::of(table_keys, partition, self.partitions);

        let mut rows = Rows {
            partition,
            leader_epoch,
            span,
            columns,
            metadata,
            unreadable,
            placement,
            last_checksum,
            is_transactional: false,
        };
        self.compute(&mut rows)?;
        Ok(rows)
    }
}

/// Receivers store it in webhook ids, so it must not change between releases.
fn record_hash(epoch: i32, timestamp_ms: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> u64 {
    let [key_len, value_len] = [key, value].map(|part| part.map_or(-1, |bytes| bytes.len() as i64));
    let header = [epoch.into(), timestamp_ms, key_len, value_len].map(i64::to_be_bytes);
    fnv::hash(&[header.as_flattened(), key.unwrap_or_default(), value.unwrap_or_default()])
}

/// The rows that have a timestamp further than this from the epoch, at any depth.
fn rows_beyond(array: &dyn Array, max_ms: u64) -> Vec<usize> {
    let parents = |elements: &dyn Array, offsets: &[i32]| {
        let parent = |at| offsets.partition_point(|start| *start as usize <= at).checked_sub(1);
        rows_beyond(elements, max_ms).into_iter().filter_map(parent).collect()
    };
    let mut rows: Vec<usize> =
        if let Some(times) = array.as_primitive_opt::<TimestampMillisecondType>() {
            (0..times.len()).filter(|row| times.value(*row).unsigned_abs() > max_ms).collect()
        } else if let Some(list) = array.as_list_opt::<i32>() {
            parents(list.values(), list.value_offsets())
        } else if let Some(map) = array.as_map_opt() {
            parents(map.entries(), map.value_offsets())
        } else {
            let members = array.as_struct_opt().into_iter().flat_map(|all| all.columns());
            members.flat_map(|member| rows_beyond(member, max_ms)).collect()
        };
    rows.retain(|row| *row < array.len() && array.is_valid(*row));
    rows
}
