//! An uncompacted copy of every committed batch, and when each was appended and committed.
//!
//! Time is counted in observations. An append may be noticed late, for example after a crash, but
//! a high watermark never is. So the checker can miss a wrong order, but cannot invent one.

use super::batch::{self, Batch};
use super::{Checked, DATA, Host, OFFSETS_TOPIC, PAGE_CACHE, STATE_TOPIC, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_log::{LogError, PartitionLog, ReadUpTo};

/// The number of an observation.
pub type Tick = u64;

#[derive(Default)]
pub struct Logs {
    pub tick: Tick,
    pub partitions: BTreeMap<TopicPartition, Log>,
}

#[derive(Default)]
pub struct Log {
    /// The committed batches that have content.
    pub batches: Vec<Batch>,
    /// By node slot.
    pub replicas: BTreeMap<usize, Replica>,
    /// Each pair of high watermark and LSO, with the first slot that had it.
    pub stable_offsets: BTreeMap<(i64, i64), (usize, Tick)>,
    copied_to: i64,
    /// By base offset and CRC.
    appended: BTreeMap<(i64, u32), Tick>,
    /// Each new maximum of the high watermark.
    watermarks: Vec<(i64, Tick)>,
    leader_epoch: i32,
    /// The producers with an open transaction.
    open: BTreeSet<i64>,
}

pub struct Replica {
    pub log: Arc<PartitionLog>,
    /// The end of what it loaded from disk. As in Kafka, a loaded marker counts for the LSO even
    /// above the high watermark.
    pub loaded_end: i64,
    /// Since when it has been running in the latest leader epoch.
    current_since: Tick,
    leader_epoch: i32,
    seen_watermark: i64,
    seen_end: i64,
}

impl Logs {
    pub fn observe(&mut self, hosts: &[Option<Host<'_>>]) -> Checked {
        // A replica that was removed during the step may have acknowledged something first.
        self.copy_committed();
        let internal = [STATE_TOPIC, OFFSETS_TOPIC].map(|t| [0, 1].map(|i| TopicPartition(t, i)));
        for partition in DATA.into_iter().chain(internal.into_iter().flatten()) {
            self.partitions.entry(partition).or_default().observe(
                partition,
                hosts,
                self.tick + 1,
            )?;
        }
        self.tick += 1;
        Ok(())
    }

    /// Also called between observations, before compaction replaces a segment.
    pub fn copy_committed(&mut self) {
        for (partition, log) in &mut self.partitions {
            log.copy_committed(*partition, self.tick + 1);
        }
    }

    /// Whether the node has known the latest leader since `tick`. If not, it may have responded
    /// from stale state.
    pub fn is_current(&self, partition: TopicPartition, slot: usize, tick: Tick) -> bool {
        self.partitions[&partition].replicas.get(&slot).is_some_and(|r| r.current_since <= tick)
    }

    /// Describes an open transaction, or a replica whose LSO has not reached the end.
    pub fn unstable(&self) -> Option<String> {
        self.partitions.iter().find_map(|(partition, log)| {
            if let Some(producer) = log.open.first() {
                return Some(format!("{partition}: producer {producer} has an open transaction"));
            }
            let end = log.end();
            let (slot, _) = log.replicas.iter().find(|(_, r)| r.log.last_stable_offset() < end)?;
            Some(format!("{partition}: the LSO on machine {slot} is below {end}"))
        })
    }
}

impl Log {
    pub fn end(&self) -> i64 {
        self.batches.last().map_or(0, |b| b.next_offset)
    }

    pub fn appended_at(&self, batch: &Batch) -> Tick {
        self.appended[&(batch.offset, batch.crc)]
    }

    pub fn committed_at(&self, batch: &Batch) -> Tick {
        self.watermarks[self.watermarks.partition_point(|w| w.0 <= batch.offset)].1
    }

    fn observe(
        &mut self,
        partition: TopicPartition,
        hosts: &[Option<Host<'_>>],
        tick: Tick,
    ) -> Checked {
        let mut leaders = Vec::new();
        for (slot, host) in hosts.iter().enumerate() {
            let host = host.as_ref().filter(|h| !h.disk.is_off());
            let hosted = host.and_then(|Host { node, .. }| match hosts.len() {
                // A single node opens a log on first use, which could be its compaction.
                1 => node.partition(partition.0, partition.1).ok(),
                _ => node.partitions.get(node.metadata.image().topic(partition.0)?.id, partition.1),
            });

            let known = self.replicas.remove(&slot);
            let (Some(host), Some(hosted)) = (host, hosted) else { continue };
            let known = known.filter(|r| Arc::ptr_eq(&r.log, &hosted.log));
            let mut replica = known.unwrap_or_else(|| Replica {
                log: hosted.log.clone(),
                loaded_end: i64::MAX,
                current_since: tick,
                leader_epoch: 0,
                seen_watermark: 0,
                seen_end: 0,
            });

            replica.leader_epoch = hosted.leader_epoch();
            self.leader_epoch = self.leader_epoch.max(replica.leader_epoch);
            if hosted.leader_state().is_leader() {
                leaders.push((slot, host.node));
                let end = replica.log.log_end_offset();
                let from = std::mem::replace(&mut replica.seen_end, end).max(self.copied_to);
                for batch in read(partition, &replica.log, from, end).unwrap_or_default() {
                    self.appended.entry((batch.offset, batch.crc)).or_insert(tick);
                }
            }
            self.replicas.insert(slot, replica);
        }

        for replica in self.replicas.values_mut().filter(|r| r.leader_epoch < self.leader_epoch) {
            replica.current_since = tick + 1;
        }
        self.copy_committed(partition, tick);

        let end = self.end();
        for (slot, replica) in &mut self.replicas {
            let Ok(offsets) = replica.log.offsets() else { continue };
            let pair = (offsets.high_watermark.min(end), offsets.last_stable.min(end));
            replica.loaded_end = replica.loaded_end.min(offsets.log_end);
            if offsets.high_watermark >= replica.loaded_end {
                self.stable_offsets.entry(pair).or_insert((*slot, tick));
            }
        }

        for (leader, node) in leaders {
            let image = node.metadata.image();
            let Some(state) = image.partition(partition.0, partition.1) else { continue };
            let intact = |h: &Host<'_>| !h.damaged && state.isr.contains(&h.node.node_id());
            let isr = (0..hosts.len()).filter(|slot| hosts[*slot].as_ref().is_some_and(intact));
            self.check_synced(partition, leader, isr)?;
        }
        Ok(())
    }

    fn copy_committed(&mut self, partition: TopicPartition, tick: Tick) {
        for replica in self.replicas.values_mut() {
            let watermark = last_high_watermark(&replica.log);
            if watermark == replica.seen_watermark {
                continue;
            }
            if self.watermarks.last().is_none_or(|w| w.0 < watermark) {
                self.watermarks.push((watermark, tick));
            }
            let Ok(batches) = read(partition, &replica.log, self.copied_to, watermark) else {
                continue;
            };
            replica.seen_watermark = watermark;
            for batch in batches {
                // The offsets of plain `page-cache` records may be reused after a power failure.
                if batch.transactional || partition != PAGE_CACHE {
                    self.copied_to = batch.next_offset;
                }
                if batch.marker.is_some() {
                    self.open.remove(&batch.producer_id);
                } else if batch.transactional {
                    self.open.insert(batch.producer_id);
                } else if batch.records.is_empty() && batch.states.is_empty() {
                    continue;
                }
                self.appended.entry((batch.offset, batch.crc)).or_insert(tick);
                self.batches.push(batch);
            }
        }
    }

    /// Invariant 2: the whole ISR has synced the batches below the leader's high watermark.
    fn check_synced(
        &self,
        partition: TopicPartition,
        leader: usize,
        isr: impl Iterator<Item = usize>,
    ) -> Checked {
        let leader = &self.replicas[&leader];
        let visible = self.batches.iter().rfind(|b| b.offset < leader.seen_watermark);
        let Some(offset) = visible.map(|b| b.offset) else { return Ok(()) };
        for slot in isr {
            if let Some(replica) = self.replicas.get(&slot)
                && replica.leader_epoch == leader.leader_epoch
                && replica.log.ends().is_ok_and(|ends| ends.durable <= offset)
            {
                return Err(format!(
                    "T-SYNC {partition}: offset {offset} is visible, but machine {slot} has not \
                     synced it"
                ));
            }
        }
        Ok(())
    }
}

/// A leader can commit a batch and be reassigned within one step. Only the debug output still has
/// the high watermark of its deleted log.
fn last_high_watermark(log: &PartitionLog) -> i64 {
    match log.offsets() {
        Err(LogError::Gone) => {}
        offsets => return offsets.map_or(0, |offsets| offsets.high_watermark),
    }
    let text = format!("{log:?}");
    let field = text.split(", ").find_map(|field| field.strip_prefix("high_watermark: "));
    field.and_then(|number| number.parse().ok()).expect("the debug output has the high watermark")
}

/// Reads a replica's batches in `from..to` directly from its log.
pub fn read(
    partition: TopicPartition,
    log: &PartitionLog,
    mut from: i64,
    to: i64,
) -> Checked<Vec<Batch>> {
    let mut all = Vec::new();
    while from < to {
        let slice = log.read(from, 1 << 20, ReadUpTo::LogEnd, true).map_err(|e| e.to_string())?;
        let batches = batch::decode(partition, &slice.to_bytes().map_err(|e| e.to_string())?)?;
        from = batches.last().map_or(to, |b| b.next_offset);
        all.extend(batches.into_iter().filter(|b| b.offset < to));
    }
    Ok(all)
}
