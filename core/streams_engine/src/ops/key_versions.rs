//! Decides which record is the row of a table's key that is in several partitions, as after the
//! topic has grown. The result follows [`RowVersion`], in whatever order the partitions are read.
//!
//! A row brings the position of its record in a last header, which passes every repartition.
//!
//! The table removes that header, and keeps the position of each key's last record in each source
//! partition. These positions count towards the memory budget and have no changelog.

use super::TableCodec;
use crate::RowVersion;
use crate::chunk::{Chunk, Op};
use crate::headers::Headers;
use crate::state::spill::TieredStore;
use crate::state::{Store, TableStore, rows};
use parking_lot::Mutex;
use std::sync::Arc;
use wellhead_base::Result;

const HEADER: &str = "wellhead.position";

pub(crate) type SharedKeyVersions = Arc<Mutex<KeyVersions>>;

/// The last record of each key in each source partition. It has no changelog: `load` reads the
/// source instead.
pub(crate) struct KeyVersions {
    /// Lists of `LastRecord`.
    keys: TableStore,
    /// What the table has received.
    pub applied: AppliedRecords,
    /// The part of that which `keys` lacks.
    pub unloaded: Option<AppliedRecords>,
}

/// Upper bounds on a set of source records.
#[derive(Clone)]
pub(crate) struct AppliedRecords {
    pub max_timestamp_ms: i64,
    /// By source partition.
    pub end_offsets: Vec<i64>,
}

#[derive(Clone, Copy)]
pub(crate) struct SourcePosition {
    pub version: RowVersion,
    offset: i64,
}

/// What a record does to the row of its key.
pub(super) enum Resolution {
    Replace,
    Keep,
    /// The record of another partition becomes the latest. None is a tombstone.
    Restore(Option<Vec<u8>>),
}

struct LastRecord<'a> {
    position: SourcePosition,
    /// The table has its row, so `row` is not stored. This holds for a key in one partition.
    is_in_table: bool,
    row: Option<&'a [u8]>,
}

impl KeyVersions {
    pub fn new(keys: TableStore, partitions: i32) -> KeyVersions {
        let end_offsets = vec![0; partitions as usize];
        let applied = AppliedRecords { max_timestamp_ms: -1, end_offsets };
        KeyVersions { keys, applied, unloaded: None }
    }

    pub fn clear(&mut self) {
        self.keys.clear();
        self.applied.end_offsets.fill(0);
        (self.applied.max_timestamp_ms, self.unloaded) = (-1, None);
    }

    /// Notes a record, whose row is `new`. `current` is the row in the table.
    pub(super) fn resolve(
        &mut self,
        key: &[u8],
        position: SourcePosition,
        new: Option<&[u8]>,
        current: Option<&[u8]>,
    ) -> Result<Resolution> {
        let RowVersion { timestamp_ms, partition } = position.version;
        self.applied.max_timestamp_ms = self.applied.max_timestamp_ms.max(timestamp_ms);
        if let Some(end) = self.applied.end_offsets.get_mut(partition as usize) {
            *end = position.offset.saturating_add(1);
        }
        let (mut buffer, mut encoded) = (None, Vec::new());
        let mut stored = self.keys.lookup(key, &mut buffer)?.map_or(&[][..], |entry| entry.row);
        let (mut latest, mut latest_row) = (position.version, new);
        while !stored.is_empty() {
            let other = LastRecord::read(&mut stored)?;
            if other.position.version.partition != partition {
                let row = if other.is_in_table { current } else { other.row };
                if other.position.version.replaces(latest) {
                    (latest, latest_row) = (other.position.version, row);
                }
                LastRecord { is_in_table: false, row, ..other }.write(&mut encoded);
            }
        }
        LastRecord { position, is_in_table: encoded.is_empty(), row: new }.write(&mut encoded);
        let resolution = if latest.partition == partition {
            Resolution::Replace
        } else if latest_row == current {
            Resolution::Keep
        } else {
            Resolution::Restore(latest_row.map(<[u8]>::to_vec))
        };
        self.put(key, &encoded).map(|()| resolution)
    }

    /// Notes rows with positions that the table has received before a restart.
    pub fn load(&mut self, rows: &Chunk) -> Result<()> {
        let Some(AppliedRecords { end_offsets, .. }) = self.unloaded.clone() else { return Ok(()) };
        let codec = TableCodec::new(&rows.schema);
        let keys = codec.keys(rows.key_columns(), rows.len());
        let values = codec.values(rows.value_columns(), rows.len());
        for i in 0..rows.len() {
            let Some(position) = SourcePosition::of(rows, i) else { continue };
            if Some(&position.offset) < end_offsets.get(position.version.partition as usize) {
                let row = (rows.op(i) != Op::Delete).then(|| values.get(i));
                self.load_record(keys.get(i), &LastRecord { position, is_in_table: false, row })?;
            }
        }
        self.end_batch();
        Ok(())
    }

    fn load_record(&mut self, key: &[u8], record: &LastRecord<'_>) -> Result<()> {
        let (mut buffer, mut encoded) = (None, Vec::new());
        let mut stored = self.keys.lookup(key, &mut buffer)?.map_or(&[][..], |entry| entry.row);
        while !stored.is_empty() {
            let other = LastRecord::read(&mut stored)?;
            if other.position.version.partition != record.position.version.partition {
                other.write(&mut encoded);
            } else if other.position.offset >= record.position.offset {
                return Ok(());
            }
        }
        record.write(&mut encoded);
        self.put(key, &encoded)
    }

    fn put(&mut self, key: &[u8], records: &[u8]) -> Result<()> {
        self.keys.put(key, records, 0);
        self.keys.enforce_budget()
    }

    pub(super) fn end_batch(&mut self) {
        self.keys.drain(&mut |_, _| {});
    }
}

impl SourcePosition {
    /// Adds the header to the decoded rows of records with these offsets and timestamps.
    pub fn attach(rows: Chunk, offsets: &[i64], timestamps: &[i64]) -> Chunk {
        let Some(origin) = &rows.origin else { return rows };
        let encode = |&offset: &i64| {
            let timestamp_ms = timestamps[offsets.partition_point(|earlier| *earlier < offset)];
            [timestamp_ms, origin.partition.into(), offset].map(i64::to_be_bytes)
        };
        let positions: Vec<_> = origin.offsets.iter().map(encode).collect();
        let headers = Headers::of(positions.iter().enumerate().map(|(i, position)| {
            let own = rows.headers.iter().flat_map(move |headers| headers.get(i));
            own.chain([(HEADER, Some(position.as_flattened()))])
        }));
        rows.with_headers(headers)
    }

    /// None for a replayed dead letter, and for a row that release 0.3 has repartitioned.
    pub fn of(rows: &Chunk, row: usize) -> Option<SourcePosition> {
        let (_, value) = rows.headers.as_ref()?.get(row).last().filter(|h| h.0 == HEADER)?;
        SourcePosition::read(&mut value?).ok()
    }

    pub(super) fn detach(rows: Chunk) -> Chunk {
        let Some(all) = &rows.headers else { return rows };
        let own = Headers::of((0..rows.len()).map(|i| all.get(i).filter(|h| h.0 != HEADER)));
        rows.with_headers(own)
    }

    fn read(from: &mut &[u8]) -> Result<SourcePosition> {
        let version = RowVersion::new(rows::take_i64(from)?, rows::take_i64(from)? as i32);
        Ok(SourcePosition { version, offset: rows::take_i64(from)? })
    }
}

impl<'a> LastRecord<'a> {
    fn write(&self, out: &mut Vec<u8>) {
        let SourcePosition { version, offset } = self.position;
        let position = [version.timestamp_ms, version.partition.into(), offset];
        out.extend(position.map(i64::to_be_bytes).as_flattened());
        out.push(self.is_in_table.into());
        rows::put_optional(out, self.row.filter(|_| !self.is_in_table));
    }

    fn read(from: &mut &'a [u8]) -> Result<LastRecord<'a>> {
        Ok(LastRecord {
            position: SourcePosition::read(from)?,
            is_in_table: rows::take(from, 1)?[0] != 0,
            row: rows::take_optional(from)?,
        })
    }
}
