//! Every committed batch of the tiered topics, copied from the replicas before they delete it, and
//! how much of each partition may be deleted.

use crate::transactions::TopicPartition;
use crate::world::Step;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_broker::Node;
use wellhead_log::{PartitionLog, ReadUpTo};
use wellhead_record::{BatchError, BatchRef, Batches, EndTxnMarker};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record {
    pub offset: i64,
    pub timestamp: i64,
    pub key: u8,
    pub is_tombstone: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Plain,
    /// Data of a transaction whose marker is not known.
    Open,
    Committed,
    Aborted,
    Marker {
        commit: bool,
    },
}

#[derive(Debug, Clone)]
pub struct Batch {
    pub offsets: Range<i64>,
    pub crc: u32,
    pub leader_epoch: i32,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub max_timestamp: i64,
    pub bytes: u64,
    pub kind: Kind,
    /// Without markers.
    pub records: Vec<Record>,
    /// Whether a node has treated it as aborted, while it was open.
    presumed_aborted: Cell<Option<bool>>,
}

/// A topic's settings, as far as the checks need them.
#[derive(Debug, Clone, Copy, Default)]
pub struct Policy {
    pub is_compacted: bool,
    pub retention_ms: Option<i64>,
    pub retention_bytes: Option<u64>,
    pub local_retention_ms: Option<i64>,
    pub local_retention_bytes: Option<u64>,
}

pub struct Partition {
    pub name: TopicPartition,
    pub topic_id: TopicId,
    pub policy: Policy,
    pub batches: Vec<Batch>,
    /// Retention or DeleteRecords may have removed the records below this offset.
    pub deletable: i64,
    /// The offset of the last acknowledged DeleteRecords, and the leader epoch then.
    pub deleted: (i64, i32),
    /// The base offset and CRC of each acknowledged batch.
    pub acknowledged: Vec<(i64, u32)>,
    pub leader_epoch: i32,
    /// Rises when committed records are lost. Clients discard responses from before.
    pub generation: u32,
    /// Clients leave it alone.
    pub is_closed: bool,
    /// Only this slot's replica counts: the others have diverged.
    pub survivor: Option<usize>,
}

#[derive(Default)]
pub struct History {
    /// Those of deleted topics are removed.
    pub partitions: BTreeMap<TopicPartition, Partition>,
    /// The wall-clock time at which each topic's deletion was first requested, by topic id.
    pub deleted_topics: BTreeMap<String, i64>,
    pub wall_ms: i64,
    /// `retention.bytes` may also count so many bytes that are not committed, or not in a chunk's
    /// offsets.
    pub size_tolerance_bytes: u64,
}

impl Batch {
    /// Whether a node may treat this batch as aborted, or as not aborted. A marker that it has
    /// loaded counts even above the high watermark, so an open batch is checked later.
    pub fn agrees(&self, is_aborted: bool) -> bool {
        match self.kind {
            Kind::Open => self.presumed_aborted.replace(Some(is_aborted)) != Some(!is_aborted),
            kind => is_aborted == (kind == Kind::Aborted),
        }
    }
}

impl History {
    pub fn observe(&mut self, nodes: &[Option<&Arc<Node>>]) -> Step {
        for partition in self.partitions.values_mut() {
            for (slot, node) in nodes.iter().enumerate() {
                let replica =
                    node.and_then(|n| n.partitions.get(partition.topic_id, partition.name.1));
                if let Some(replica) = replica.filter(|_| partition.counts(slot)) {
                    partition.leader_epoch = partition.leader_epoch.max(replica.leader_epoch());
                    partition.copy(&replica.log)?;
                }
            }
            partition.expire(self.wall_ms, self.size_tolerance_bytes);
        }
        Ok(())
    }
}

impl Partition {
    pub fn new(name: TopicPartition, topic_id: TopicId, policy: Policy) -> Self {
        Self {
            name,
            topic_id,
            policy,
            batches: Vec::new(),
            deletable: 0,
            deleted: (0, 0),
            acknowledged: Vec::new(),
            leader_epoch: 0,
            generation: 0,
            is_closed: false,
            survivor: None,
        }
    }

    pub fn end(&self) -> i64 {
        self.batches.last().map_or(0, |batch| batch.offsets.end)
    }

    pub fn counts(&self, slot: usize) -> bool {
        self.survivor.is_none_or(|survivor| survivor == slot)
    }

    /// The batches that overlap these offsets.
    pub fn within(&self, offsets: Range<i64>) -> &[Batch] {
        let rest =
            &self.batches[self.batches.partition_point(|b| b.offsets.end <= offsets.start)..];
        &rest[..rest.partition_point(|b| b.offsets.start < offsets.end)]
    }

    /// Checks that `batches` are exactly those of the history from `offset` on, and returns these.
    pub fn compare(&self, offset: i64, batches: &[Batch]) -> Step<&[Batch]> {
        let known = self.within(offset..batches.last().map_or(0, |batch| batch.offsets.end));
        let identity = |batch: &Batch| (batch.offsets.clone(), batch.leader_epoch, batch.crc);
        if known.iter().map(identity).eq(batches.iter().map(identity)) {
            return Ok(known);
        }
        let list = |batches: &[Batch]| batches.iter().map(identity).collect::<Vec<_>>();
        Err(format!(
            "{:?} from offset {offset} on, but {:?} was committed",
            list(batches),
            list(known)
        ))
    }

    /// An unclean election or a power failure has lost the records from `end` on.
    pub fn truncate(&mut self, end: i64) {
        self.batches.retain(|batch| batch.offsets.start < end);
        self.acknowledged.retain(|(offset, _)| *offset < end);
        self.generation += 1;
    }

    pub fn check_acknowledged(&self) -> Step {
        let is_lost = |&&(offset, crc): &&(i64, u32)| {
            self.within(offset..offset + 1).iter().all(|batch| batch.crc != crc)
        };
        match self.acknowledged.iter().find(is_lost).filter(|_| !self.policy.is_compacted) {
            Some((offset, _)) => Err(format!("R-READ {} lost the batch at {offset}", self.name)),
            None => Ok(()),
        }
    }

    fn copy(&mut self, log: &PartitionLog) -> Step {
        let end = self.end();
        let Some(offsets) = log.offsets().ok().filter(|o| o.high_watermark > end) else {
            return Ok(());
        };
        if offsets.log_start > end {
            return Err(format!("R-KEEP {} starts beyond the commits: {offsets:?}", self.name));
        }
        // Another replica has what a damaged one cannot deliver.
        let slice = log.read(end, 1 << 20, ReadUpTo::HighWatermark, true).ok();
        let bytes = slice.and_then(|slice| slice.to_bytes().ok()).unwrap_or_default();
        for batch in decode(&bytes).unwrap_or_default() {
            if let Kind::Marker { commit } = batch.kind {
                let own = self.batches.iter_mut().filter(|b| b.producer_id == batch.producer_id);
                for open in own.rev().take_while(|b| b.kind == Kind::Open) {
                    if open.presumed_aborted.get() == Some(commit) {
                        return Err(format!("R-STABLE {}: {open:?} has {batch:?}", self.name));
                    }
                    open.kind = if commit { Kind::Committed } else { Kind::Aborted };
                }
            }
            self.batches.push(batch);
        }
        Ok(())
    }

    fn expire(&mut self, wall_ms: i64, tolerance_bytes: u64) {
        let Policy { retention_ms, retention_bytes, .. } = self.policy;
        if retention_ms.is_none() && retention_bytes.is_none() {
            return;
        }
        let kept = self.within(self.deletable..i64::MAX);
        let mut remaining = tolerance_bytes + kept.iter().map(|batch| batch.bytes).sum::<u64>();
        let expired = kept.iter().take_while(|batch| {
            remaining -= batch.bytes;
            retention_ms.is_some_and(|ms| batch.max_timestamp < wall_ms - ms)
                || retention_bytes.is_some_and(|bytes| remaining >= bytes)
        });
        self.deletable = expired.last().map_or(self.deletable, |batch| batch.offsets.end);
    }
}

/// Decodes the complete batches. Transactional data is [`Kind::Open`].
pub fn decode(bytes: &[u8]) -> Step<Vec<Batch>> {
    Batches::new(bytes)
        .take_while(|batch| !matches!(batch, Err(BatchError::Incomplete { .. })))
        .map(|batch| decode_batch(&batch?))
        .collect::<Result<_, _>>()
        .map_err(|e| format!("an invalid batch: {e}"))
}

fn decode_batch(raw: &BatchRef<'_>) -> Result<Batch, Box<dyn std::error::Error>> {
    raw.verify_crc()?;
    let mut batch = Batch {
        offsets: raw.base_offset()..raw.last_offset() + 1,
        crc: raw.crc(),
        leader_epoch: raw.leader_epoch(),
        producer_id: raw.producer_id(),
        producer_epoch: raw.producer_epoch(),
        max_timestamp: raw.max_timestamp(),
        bytes: raw.len() as u64,
        kind: if raw.is_transactional() { Kind::Open } else { Kind::Plain },
        records: Vec::new(),
        presumed_aborted: Cell::new(None),
    };
    for record in raw.records(&mut Vec::new(), 1 << 20)? {
        let record = record?;
        if raw.is_control() {
            let marker = EndTxnMarker::parse(record.key, record.value)?;
            batch.kind = Kind::Marker { commit: marker.is_some_and(|marker| marker.commit) };
        } else {
            batch.records.push(Record {
                offset: record.offset,
                timestamp: record.timestamp,
                key: record.key.map_or(0, |key| key[0]),
                is_tombstone: record.value.is_none(),
            });
        }
    }
    Ok(batch)
}
