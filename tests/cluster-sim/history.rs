//! The consistency checker. The first node that exposes a record fixes the content of its offset
//! for all nodes, permanently.

use std::collections::{BTreeMap, HashMap};
use wellhead_record::{BatchError, Batches};

/// A generated record.
#[derive(Debug, Clone, Copy)]
pub struct Sent {
    pub producer: usize,
    /// Its index among the producer's records.
    pub index: u64,
}

/// One partition.
#[derive(Debug)]
pub struct Part {
    pub topic: String,
    pub index: i32,
    /// The record that every node must expose at each offset.
    seen: Vec<u64>,
    at: HashMap<u64, i64>,
    /// Acknowledged with acks=all, by offset.
    acked: BTreeMap<i64, u64>,
    /// The leader of each epoch.
    leaders: BTreeMap<i32, usize>,
}

impl Part {
    pub fn new(topic: &str, index: i32) -> Self {
        Self {
            topic: topic.into(),
            index,
            seen: Vec::new(),
            at: HashMap::new(),
            acked: BTreeMap::new(),
            leaders: BTreeMap::new(),
        }
    }
    pub fn name(&self) -> String {
        format!("{}-{}", self.topic, self.index)
    }
    pub fn seen(&self) -> i64 {
        self.seen.len() as i64
    }

    /// `who` shows record `id` at `offset` as visible.
    pub fn observe(&mut self, who: &str, offset: i64, id: u64) -> Result<(), String> {
        let name = self.name();
        if let Some(known) = usize::try_from(offset).ok().and_then(|o| self.seen.get(o)) {
            return if *known == id {
                Ok(())
            } else {
                Err(format!(
                    "{name}: {who} has record {id} at offset {offset}, where {known} was read"
                ))
            };
        }
        if offset != self.seen() {
            return Err(format!(
                "{name}: {who} shows offset {offset}, and nobody has seen {}",
                self.seen()
            ));
        }
        if let Some(other) = self.acked.get(&offset).filter(|a| **a != id) {
            return Err(format!(
                "{name}: {who} has record {id} at offset {offset}, which was acknowledged for {other}"
            ));
        }
        if let Some(before) = self.at.insert(id, offset) {
            return Err(format!("{name}: record {id} is there twice, at {before} and {offset}"));
        }
        self.seen.push(id);
        Ok(())
    }

    pub fn acknowledge(&mut self, base: i64, ids: &[u64]) -> Result<(), String> {
        for (offset, id) in (base..).zip(ids) {
            let known = usize::try_from(offset)
                .ok()
                .and_then(|o| self.seen.get(o))
                .or_else(|| self.acked.get(&offset));
            if let Some(other) = known.filter(|k| *k != id) {
                return Err(format!(
                    "{}: offset {offset} is acknowledged for record {id}, and {other} is there",
                    self.name()
                ));
            }
            self.acked.insert(offset, *id);
        }
        Ok(())
    }

    /// Machine `slot` leads the partition in this epoch.
    pub fn leads(&mut self, epoch: i32, slot: usize) -> Result<(), String> {
        let first = *self.leaders.entry(epoch).or_insert(slot);
        if first == slot {
            Ok(())
        } else {
            Err(format!(
                "{}: leader epoch {epoch} has two leaders, {first} and {slot}",
                self.name()
            ))
        }
    }
    pub fn epochs(&self) -> usize {
        self.leaders.len()
    }

    /// At the end everything was read: nothing acknowledged is missing, and each producer's records
    /// stand in its order without a gap.
    pub fn complete(&self, sent: &[Sent]) -> Result<(), String> {
        let name = self.name();
        if let Some((offset, id)) = self.acked.iter().find(|(o, _)| **o >= self.seen()) {
            return Err(format!(
                "{name}: record {id} was acknowledged at offset {offset}, and the log ends at {}",
                self.seen()
            ));
        }
        let mut next: BTreeMap<usize, u64> = BTreeMap::new();
        for id in &self.seen {
            let Some(s) = sent.get(*id as usize) else {
                return Err(format!("{name}: nobody sent record {id}"));
            };
            let due = next.entry(s.producer).or_default();
            if s.index != *due {
                return Err(format!(
                    "{name}: record {} of producer {} stands where {due} was due",
                    s.index, s.producer
                ));
            }
            *due += 1;
        }
        Ok(())
    }
}

/// Records by their offsets, and the offset behind the last batch.
pub type Batched = (Vec<(i64, u64)>, Option<i64>);

/// The records of whole batches.
pub fn read(bytes: &[u8]) -> Result<Batched, String> {
    let (mut out, mut next, mut scratch) = (Vec::new(), None, Vec::new());
    for batch in Batches::new(bytes) {
        let batch = match batch {
            Ok(b) => b,
            // The last one may be cut off by the limit.
            Err(BatchError::Incomplete { .. }) => break,
            Err(e) => return Err(format!("a batch cannot be read: {e}")),
        };
        batch
            .verify_crc()
            .map_err(|e| format!("the batch at offset {} is damaged: {e}", batch.base_offset()))?;
        next = Some(batch.last_offset() + 1);
        for r in batch.records(&mut scratch, 1 << 24).map_err(|e| e.to_string())? {
            let r = r.map_err(|e| e.to_string())?;
            let id = r.value.and_then(|v| v.try_into().ok()).map(u64::from_be_bytes);
            out.push((
                r.offset,
                id.ok_or_else(|| format!("offset {} holds no record of ours", r.offset))?,
            ));
        }
    }
    Ok((out, next))
}
