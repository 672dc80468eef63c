//! Decodes a partition's records into the columns of its stream or table.

use crate::placement::Placement;
use crate::relation::Relation;
use arrow_array::cast::AsArray;
use arrow_array::types::TimestampMillisecondType;
use arrow_array::{ArrayRef, BooleanArray};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::{Result, fnv};
use wellhead_expr::chunk::{Chunk, Origin};
use wellhead_expr::expr::{Bound, Expr, col};
use wellhead_expr::{Schema, Type};
use wellhead_formats::format::{Decoder, InputCheck, SourceDecoder};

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
}

impl Rows {
    /// The last record's offset, and a checksum of its timestamp, key and value.
    pub fn last_record(&self) -> (i64, u32) {
        (self.span.end - 1, self.last_checksum)
    }
}

pub struct RowMetadata {
    pub offset: i64,
    /// Negative if the record has none.
    pub timestamp_ms: i64,
    /// The value of the relation's time column, or else the record's timestamp.
    pub event_time_ms: i64,
    pub is_tombstone: bool,
    pub has_key: bool,
}

pub struct RowDecoder {
    key: Option<SourceDecoder>,
    value: SourceDecoder,
    topic: Arc<str>,
    is_table: bool,
    schema: Arc<Schema>,
    event_time: Option<Bound>,
    metadata_columns: Vec<Bound>,
    pub check: InputCheck,
    /// The number of the topic's partitions.
    pub partitions: u32,
}

impl RowDecoder {
    pub fn new(relation: &Relation) -> Result<RowDecoder> {
        let source = &relation.schema;
        let check = InputCheck::logged(source.clone());
        let key = (!source.key.is_empty())
            .then(|| SourceDecoder::key(source.clone(), &source.key, &check))
            .transpose()?;
        let schema = Schema::new(relation.stored_fields(), source.key.len())?;
        let bind_time = |text: &str| {
            let time = if schema.index(text).is_some() { col(text) } else { Expr::parse(text)? };
            Bound::new(&time.cast(Type::Timestamp), &schema)
        };
        let metadata = relation.details.metadata_columns.iter();
        Ok(RowDecoder {
            key,
            value: SourceDecoder::value(source.clone(), &source.fields, &check)?,
            topic: source.topic.as_str().into(),
            is_table: !source.is_stream,
            event_time: source.time.as_deref().map(bind_time).transpose()?,
            metadata_columns: metadata
                .map(|(_, e)| Bound::new(e, &schema))
                .collect::<Result<_>>()?,
            schema,
            check,
            partitions: 1,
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
    pub fn decode(
        &mut self,
        partition: i32,
        leader_epoch: i32,
        offsets: &[i64],
        timestamps: &[i64],
        keys: &[Option<&[u8]>],
        values: &[Option<&[u8]>],
    ) -> Result<Rows> {
        let (mut columns, mut unreadable) = (Vec::new(), BTreeMap::new());
        let key = self.key.as_mut().map(|decoder| ("key", decoder.decode(keys)));
        for (part, decoded) in key.into_iter().chain([("value", self.value.decode(values))]) {
            decoded.stop.map_or(Ok(()), Err)?;
            columns.extend(decoded.columns);
            for (row, reason) in decoded.bad {
                unreadable.insert(offsets[row], format!("its {part} is unreadable: {reason}"));
            }
        }
        let is_readable = |row: &usize| !unreadable.contains_key(&offsets[*row]);
        if !unreadable.is_empty() {
            let keep: BooleanArray = (0..offsets.len()).map(|i| Some(is_readable(&i))).collect();
            for column in &mut columns {
                *column = arrow_select::filter::filter(column, &keep).expect("equal lengths");
            }
        }
        let deleted = self.value.deleted();
        let metadata = (0..offsets.len())
            .filter(is_readable)
            .map(|row| RowMetadata {
                offset: offsets[row],
                timestamp_ms: timestamps[row],
                event_time_ms: timestamps[row],
                has_key: keys[row].is_some(),
                is_tombstone: values[row].is_none() || deleted.binary_search(&row).is_ok(),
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
        };
        self.compute(&mut rows)?;
        Ok(rows)
    }
}
