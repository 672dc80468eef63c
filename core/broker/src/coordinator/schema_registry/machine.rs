//! The registry's state, as this node's replica of the topic has it.

use crate::partition::Partition;
use parking_lot::RwLock;
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_log::ReadUpTo;
use wellhead_record::Batches;
use wellhead_registry::{State, TOPIC};

/// Read from the topic in one go.
const READ_BYTES: usize = 1 << 20;

/// The state as of an offset of the topic.
#[derive(Default)]
pub struct Followed {
    /// Requests work on snapshots, so no lock is held while schemas are compared.
    state: Arc<State>,
    /// The topic and the leader epoch that it comes from. One made anew under the name is another,
    /// and under another leader the log may have been cut.
    source: (TopicId, i32),
    next: i64,
}

/// Reads what became visible since the last time, and returns a snapshot. Blocks on the disk.
pub fn follow(
    followed: &RwLock<Followed>,
    topic: TopicId,
    partition: &Partition,
) -> Result<Arc<State>, String> {
    let source = (topic, partition.leader_epoch());
    let offsets = partition.log.offsets();
    let end = offsets.map_err(|e| format!("the topic {TOPIC} cannot be read: {e}"))?.high_watermark;
    {
        let followed = followed.read();
        if followed.source == source && followed.next >= end {
            return Ok(followed.state.clone());
        }
    }
    let mut followed = followed.write();
    if followed.source != source {
        *followed = Followed { source, ..Followed::default() };
    }
    followed
        .read(partition, end)
        .inspect_err(|reason| tracing::error!("the schema registry stands still: {reason}"))?;
    Ok(followed.state.clone())
}

impl Followed {
    /// Up to `end`. Damage is not passed over: an id that it held would be given to another schema.
    fn read(&mut self, partition: &Partition, end: i64) -> Result<(), String> {
        let broken = |offset: i64, reason: &dyn std::fmt::Display| {
            format!(
                "the topic {TOPIC} cannot be read at offset {offset}: {reason}; restore it, or delete \
                 its records up to there if they may go"
            )
        };
        let start = partition.log.offsets().map_err(|e| broken(self.next, &e))?.log_start;
        self.next = self.next.max(start);
        let mut scratch = Vec::new();
        while self.next < end {
            let before = self.next;
            let slice = partition
                .log
                .read(before, READ_BYTES, ReadUpTo::HighWatermark, true)
                .map_err(|e| broken(before, &e))?;
            let bytes = slice.to_bytes().map_err(|e| broken(before, &e))?;
            for batch in Batches::new(&bytes) {
                let batch = batch.map_err(|e| broken(self.next, &e))?;
                batch.verify_crc().map_err(|e| broken(batch.base_offset(), &e))?;
                if !batch.is_control() {
                    let records = batch
                        .records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX)
                        .map_err(|e| broken(batch.base_offset(), &e))?;
                    for record in records {
                        let record = record.map_err(|e| broken(batch.base_offset(), &e))?;
                        if record.offset < self.next {
                            continue;
                        }
                        let taken = Arc::make_mut(&mut self.state).replay(
                            record.key.unwrap_or_default(),
                            record.value,
                            record.timestamp,
                        );
                        if let Err(reason) = taken {
                            tracing::warn!(
                                offset = record.offset,
                                "a record of {TOPIC} is left out, wholly or in part: {reason}"
                            );
                        }
                    }
                }
                self.next = self.next.max(batch.last_offset() + 1);
            }
            if self.next == before {
                return Err(broken(before, &"no batch begins there"));
            }
        }
        Ok(())
    }
}
