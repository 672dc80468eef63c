//! The records of a repartition topic, and the partition of each row. The layout is in
//! docs/internals/state-format.md.
//!
//! Rows are not aggregated before they are sent. An edit keeps the topic with its unread records,
//! which must then serve other aggregates too. And only the receiver knows which rows are late.

use super::event_time::hold::{Hold, NEVER};
use super::keying::KeyEncoding;
use super::outputs::{OutputBatch, Outputs};
use super::{EngineOptions, chunk_codec};
use crate::advice::FrontEnd;
use crate::chunk::Chunk;
use crate::compat::repartition::{ROWS, read_rows};
use crate::format::Encoder;
use crate::plan::{CheckedNode, NodeKind};
use crate::state::rows::{self, Rows};
use crate::state::spill::{chunk_bytes, next_rows};
use crate::types::Schema;
use parking_lot::Mutex;
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_record::partitioner::Partitioner;

/// The first byte of a record's value. `compat::repartition` uses 1 and 2.
pub const MARKER: u8 = 3;
const COLUMNS: u8 = 4;

/// The position of a row is its record's offset times this, plus its index in the record.
pub(crate) const ROWS_PER_RECORD: usize = chunk_codec::ROWS_MAX;
pub(crate) const RECORD_BYTES: usize = 64 << 10;
const UPDATE_BYTES_MAX: usize = 8 * RECORD_BYTES;

/// Identifies one commit of a sending task. Each owner of the task has a higher epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CommitId {
    pub epoch: i64,
    pub sequence: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RepartitionHeader {
    pub sender: i32,
    pub commit: CommitId,
    pub watermark: i64,
    pub read_at: i64,
    pub complete: i64,
    /// The stamp for which the sender asks all tasks to report their progress.
    pub requested: i64,
    /// Only in a marker. Release 0.3 neither writes nor reads it.
    pub hold: Hold,
}

impl RepartitionHeader {
    pub fn new(sender: i32, commit: CommitId) -> RepartitionHeader {
        RepartitionHeader {
            sender,
            commit,
            watermark: NEVER,
            read_at: NEVER,
            complete: NEVER,
            requested: NEVER,
            hold: Hold::default(),
        }
    }

    pub fn write(&self, kind: u8, out: &mut Vec<u8>) {
        let RepartitionHeader { sender, commit, watermark, read_at, complete, requested, hold } =
            *self;
        out.push(kind);
        for n in
            [sender.into(), commit.epoch, commit.sequence, watermark, read_at, complete, requested]
        {
            out.extend_from_slice(&n.to_be_bytes());
        }
        if hold != Hold::default() {
            out.extend(
                [hold.upstream, hold.live, hold.released].map(i64::to_be_bytes).as_flattened(),
            );
        }
    }

    fn read(from: &mut &[u8]) -> Result<RepartitionHeader> {
        let mut next = || rows::take_u64(from).map(|n| n as i64);
        Ok(RepartitionHeader {
            sender: u16::try_from(next()?).map_err(|_| rows::corrupt_row())?.into(),
            commit: CommitId { epoch: next()?, sequence: next()? },
            watermark: next()?,
            read_at: next()?,
            complete: next()?,
            requested: next()?,
            hold: Hold::default(),
        })
    }
}

/// Ends the record whose value was appended to the batch.
fn end_record(batch: &mut OutputBatch, time: i64) {
    batch.values.push(&[]);
    batch.keys.push(&[]);
    batch.null_keys.push(true);
    batch.null_values.push(false);
    batch.times.push(time);
}

/// The partition of a key. An empty key, which a producer places at random, goes to the first.
pub fn partition_of(partitioner: Partitioner, key: &[u8], partitions: i32) -> i32 {
    partitioner.choose(Some(key), partitions as u32, &mut Rng::seeded(0)).unwrap_or(0)
}

pub(crate) struct Repartition {
    pub topic: Arc<str>,
    pub schema: Arc<Schema>,
    pub key_columns: usize,
    partitions: i32,
    partitioner: Partitioner,
    encoder: Option<Mutex<Box<dyn Encoder>>>,
}

impl Repartition {
    pub(super) fn new(
        node: &CheckedNode,
        encoding: &KeyEncoding,
        options: &EngineOptions,
        partitions: i32,
    ) -> Result<Repartition> {
        let NodeKind::Move { by, topic, .. } = &node.kind else {
            unreachable!("the node is a repartition")
        };
        Ok(Repartition {
            topic: options.repartition_topic(topic).into(),
            schema: node.schema.clone(),
            key_columns: *by,
            partitions,
            partitioner: options.partitioners.get(topic).copied().unwrap_or(options.partitioner),
            encoder: (*by > 0).then(|| encoding.encoder()).transpose()?.map(Mutex::new),
        })
    }

    /// A key that the format cannot hold is in no source, so it may go to any fixed partition.
    pub fn keys(&self, chunk: &Chunk) -> Result<Rows> {
        let Some(encoder) = &self.encoder else {
            return Ok(Rows { ends: vec![0; chunk.len()], ..Rows::default() });
        };
        let encode = |chunk: &Chunk| {
            let columns =
                rows::key_columns(chunk.schema.fields(), &chunk.columns[..self.key_columns]);
            let mut keys = Rows::default();
            encoder.lock().encode(&columns, &mut keys.bytes, &mut keys.ends).map(|()| keys)
        };
        let mut keys = match encode(chunk) {
            Err(e) if e.code == Code::INVALID_ARG => encode(&chunk.slice(0, 0))?,
            keys => return keys,
        };
        for row in 0..chunk.len() {
            keys.push(&encode(&chunk.slice(row, 1)).unwrap_or_default().bytes);
        }
        Ok(keys)
    }

    /// The rows by their partitions.
    pub fn split(&self, chunk: &Chunk) -> Result<Vec<(i32, Chunk)>> {
        if self.partitions == 1 || self.key_columns == 0 {
            return Ok(vec![(0, chunk.clone())]);
        }
        let mut rows: Vec<Vec<u32>> = vec![Vec::new(); self.partitions as usize];
        for (i, key) in self.keys(chunk)?.iter().enumerate() {
            rows[partition_of(self.partitioner, key, self.partitions) as usize].push(i as u32);
        }
        let mut out = Vec::new();
        for (p, rows) in rows.iter().enumerate().filter(|(_, r)| !r.is_empty()) {
            let whole = rows.len() == chunk.len();
            out.push((p as i32, if whole { chunk.clone() } else { chunk.take(rows)? }));
        }
        Ok(out)
    }

    pub(super) fn write(
        &self,
        header: &RepartitionHeader,
        partition: i32,
        part: &Chunk,
        outputs: &mut Outputs,
    ) {
        let (mut batch, mut from) = (OutputBatch::new(&self.topic, partition), 0);
        while from < part.len() {
            // The two rows of an update stay in one record, unless they are large.
            let mut rows = next_rows(part, from, ROWS_PER_RECORD - 1, RECORD_BYTES);
            if rows.len() == 2 && chunk_bytes(&rows) > UPDATE_BYTES_MAX {
                rows = rows.slice(0, 1);
            }
            header.write(COLUMNS, &mut batch.values.bytes);
            chunk_codec::encode(&rows, &mut batch.values.bytes);
            end_record(&mut batch, header.read_at / 1000);
            from += rows.len();
        }
        outputs.push(batch);
    }

    /// Writes a marker to every partition.
    pub(super) fn write_marker(&self, header: &RepartitionHeader, outputs: &mut Outputs) {
        for partition in 0..self.partitions {
            let mut batch = OutputBatch::new(&self.topic, partition);
            header.write(MARKER, &mut batch.values.bytes);
            end_record(&mut batch, header.requested / 1000);
            outputs.push(batch);
        }
    }

    pub(super) fn unreadable(&self, offset: i64, front_end: &FrontEnd) -> Error {
        let text = format!(
            "the record at offset {offset} of {} is corrupt, or another version of the \
             application wrote it. {}",
            self.topic,
            front_end.start_over(
                "Run that version until it has caught up, or run `wellhead streams reset`"
            )
        );
        Error::new(Code::BAD_MSG, text)
    }

    /// Rows or a marker.
    pub(super) fn read(&self, mut value: &[u8]) -> Result<(RepartitionHeader, Option<Chunk>)> {
        let from = &mut value;
        let kind = rows::take(from, 1)?[0];
        let mut header = RepartitionHeader::read(from)?;
        let rows = match kind {
            MARKER if from.is_empty() => None,
            MARKER => {
                let mut next = || rows::take_i64(from);
                header.hold = Hold { upstream: next()?, live: next()?, released: next()? };
                None
            }
            COLUMNS => Some(chunk_codec::decode(&self.schema, from)?),
            ROWS => Some(read_rows(&self.schema, from)?),
            _ => return Err(rows::corrupt_row()),
        };
        Ok((header, rows))
    }
}
