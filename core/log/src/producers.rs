//! Producer state and its snapshot format (Kafka's `ProducerStateManager`, KIP-98). The last
//! batches of each producer identify duplicates and sequence gaps. A transactional batch opens a
//! transaction, and a marker ends it. No I/O.
//!
//! An unknown producer may start at any sequence, since its records may have been deleted. A known
//! one must continue its sequence, or start a higher epoch at 0.
//!
//! A snapshot from before the first segment lacks the batches that were deleted in between. Its
//! producers are *outdated* until they append again: their epochs and known batches still count,
//! but they may continue at any sequence.
//!
//! Producers expire by the wall-clock time of their last append. Record timestamps would expire a
//! producer that backfills old events. A producer with an open transaction never expires.
//!
//! After a restart or truncation, a marker above the high watermark may already count towards the
//! last stable offset, as in Kafka. That is safe, since the coordinator's decision is final.

use crate::batch::BatchHeader;
use crate::error::AppendError;
use crate::txn_index::{AbortedTxn, TxnIndexChecksum};
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use wellhead_base::Code;
use wellhead_base::bugs::{self, Bug};
use wellhead_base::limits::PRODUCER_BATCHES_RETAINED;
use wellhead_record::{EndTxnMarker, crc32c};

/// One idempotent producer that a partition remembers (DescribeProducers).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActiveProducer {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub last_sequence: i32,
    /// Milliseconds; -1 where none is known.
    pub last_timestamp: i64,
    pub coordinator_epoch: i32,
    /// -1: no transaction open.
    pub current_txn_start_offset: i64,
}

/// Taken before the coordinator confirms that a transaction includes the partition, and checked
/// under the append lock (KIP-890). If the batch comes first, the marker ends it. If the marker
/// comes first, the batch would open a transaction that nobody ends (KAFKA-14884), so the marker
/// invalidates the guard. A v2 marker need not: its epoch fences the batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerificationGuard {
    producer: (i64, i16),
    generation: u32,
    /// The log's epoch fence. Generations are not comparable across leader changes.
    pub(crate) leader_epoch: i32,
}

/// The checksums of the transaction indexes, by the base offset of their segments.
pub(crate) type TxnIndexChecksums = BTreeMap<i64, TxnIndexChecksum>;

/// The sequence and offset range of a recent batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct BatchMetadata {
    last_sequence: i32,
    last_offset: i64,
    offset_delta: i32,
    timestamp: i64,
}
impl BatchMetadata {
    fn first_sequence(&self) -> i32 {
        ((i64::from(self.last_sequence) - i64::from(self.offset_delta)) & 0x7fff_ffff) as i32
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct ProducerEntry {
    epoch: i16,
    /// At most `PRODUCER_BATCHES_RETAINED`, oldest first.
    batches: VecDeque<BatchMetadata>,
    last_timestamp: i64,
    /// Wall-clock time. None if the producer has appended since the last expiry check.
    last_seen_ms: Option<i64>,
    coordinator_epoch: i32,
    /// -1 without an open transaction.
    txn_first_offset: i64,
    /// Changes when guards are invalidated.
    guard_generation: u32,
    /// It may have had later batches than these.
    is_outdated: bool,
}

impl ProducerEntry {
    fn new(epoch: i16) -> Self {
        Self {
            epoch,
            batches: VecDeque::new(),
            last_timestamp: -1,
            last_seen_ms: None,
            coordinator_epoch: -1,
            txn_first_offset: -1,
            guard_generation: 0,
            is_outdated: false,
        }
    }
    fn describe(&self, producer_id: i64) -> ActiveProducer {
        ActiveProducer {
            producer_id,
            producer_epoch: self.epoch,
            last_sequence: self.batches.back().map_or(-1, |b| b.last_sequence),
            last_timestamp: self.last_timestamp,
            coordinator_epoch: self.coordinator_epoch,
            current_txn_start_offset: self.txn_first_offset,
        }
    }
    fn is_open_in(&self, epoch: i16) -> bool {
        self.txn_first_offset >= 0 && self.epoch == epoch
    }
    fn update(&mut self, h: &BatchHeader) {
        if h.producer_epoch > self.epoch || h.producer_epoch < self.epoch && !h.is_marker() {
            self.epoch = h.producer_epoch;
            self.batches.clear();
            self.is_outdated = false;
        }
        self.last_timestamp = h.max_timestamp;
        self.last_seen_ms = None;
        if h.base_sequence < 0 {
            // A transaction marker: it bumps the epoch and has no sequence.
            return;
        }
        self.is_outdated = false;
        if self.batches.len() == PRODUCER_BATCHES_RETAINED {
            self.batches.pop_front();
        }
        self.batches.push_back(BatchMetadata {
            last_sequence: h.last_sequence(),
            last_offset: h.last_offset(),
            offset_delta: h.last_offset_delta,
            timestamp: h.max_timestamp,
        });
    }
}

/// The result of a successful sequence check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SequenceCheck {
    Append,
    Duplicate { base_offset: i64, last_offset: i64, timestamp: i64 },
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct ProducerStateManager {
    map: HashMap<i64, ProducerEntry>,
    /// The first offset and producer id of each open transaction.
    open: BTreeSet<(i64, i64)>,
    /// Producers that took a guard before their first append.
    unverified: HashMap<i64, FirstAttempt>,
}

/// The lowest sequence that an unknown producer has sent. If its verification fails and that of the
/// next batch succeeds, the next one must not be appended first (KAFKA-14920).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct FirstAttempt {
    epoch: i16,
    sequence: i32,
    last_seen_ms: Option<i64>,
}

impl ProducerStateManager {
    /// Checks an append's batches in order. As in Kafka, one duplicate makes the whole append a
    /// duplicate; a produce request has one batch per partition.
    pub(crate) fn check_sequences<'h>(
        &self,
        batches: impl Iterator<Item = &'h BatchHeader>,
    ) -> Result<SequenceCheck, AppendError> {
        let mut staged: Vec<(i64, ProducerEntry)> = Vec::new();
        for h in batches.filter(|h| h.producer_id >= 0) {
            if !staged.iter().any(|s| s.0 == h.producer_id) {
                let entry =
                    self.map.get(&h.producer_id).cloned().unwrap_or_else(|| ProducerEntry::new(-1));
                staged.push((h.producer_id, entry));
            }
            let entry =
                &mut staged.iter_mut().find(|s| s.0 == h.producer_id).expect("just put there").1;
            check_sequence_reuse(entry, h)?;
            if let Some(d) = duplicate(entry, h) {
                return Ok(d);
            }
            check(entry, h)?;
            entry.update(h);
        }
        Ok(SequenceCheck::Append)
    }

    /// None if the producer's transaction is already open in this epoch.
    pub(crate) fn verification_guard(
        &mut self,
        (id, epoch): (i64, i16),
        sequence: i32,
        leader_epoch: i32,
    ) -> Result<Option<VerificationGuard>, AppendError> {
        let guard = VerificationGuard { producer: (id, epoch), generation: 0, leader_epoch };
        if let Some(entry) = self.map.get(&id) {
            check_epoch(entry, id, epoch)?;
            let guard = VerificationGuard { generation: entry.guard_generation, ..guard };
            return Ok((!entry.is_open_in(epoch)).then_some(guard));
        }
        if sequence >= 0 {
            let attempt = FirstAttempt { epoch, sequence, last_seen_ms: None };
            let first = self.unverified.entry(id).or_insert(attempt);
            if epoch > first.epoch || epoch == first.epoch && sequence <= first.sequence {
                *first = attempt;
            }
        }
        Ok(Some(guard))
    }

    /// Checks that a transactional batch continues an open transaction or has a valid guard.
    pub(crate) fn check_transactional(
        &self,
        h: &BatchHeader,
        guard: Option<VerificationGuard>,
    ) -> Result<(), AppendError> {
        let (id, epoch, unknown) = (h.producer_id, h.producer_epoch, ProducerEntry::new(-1));
        let entry = self.map.get(&id).unwrap_or(&unknown);
        check_epoch(entry, id, epoch)?;
        let verified = guard.is_some_and(|g| {
            g.producer == (id, epoch)
                && (g.generation == entry.guard_generation || bugs::on(Bug::GuardNotRechecked))
        });
        if verified || entry.is_open_in(epoch) {
            return Ok(());
        }
        let message = format!(
            "the transaction of producer {id} has ended or does not include this partition; abort \
             it and begin a new one"
        );
        Err(AppendError::new(Code::INVALID_TXN_STATE, message))
    }

    /// Checks the first sequence of an unknown transactional producer.
    pub(crate) fn check_first_sequence(
        &self,
        h: &BatchHeader,
        v2: bool,
    ) -> Result<(), AppendError> {
        let attempt = self.unverified.get(&h.producer_id).filter(|a| a.epoch == h.producer_epoch);
        let expected = if v2 { 0 } else { attempt.map_or(i32::MAX, |a| a.sequence) };
        if h.base_sequence > expected && !self.map.contains_key(&h.producer_id) {
            return Err(out_of_order(h, expected));
        }
        Ok(())
    }

    /// Rejects a marker of an earlier transaction or coordinator.
    pub(crate) fn check_marker(
        &self,
        h: &BatchHeader,
        marker: EndTxnMarker,
        v2: bool,
        only_if_open_at: Option<i64>,
    ) -> Result<(), AppendError> {
        let (id, epoch, unknown) = (h.producer_id, h.producer_epoch, ProducerEntry::new(-1));
        let entry = self.map.get(&id).unwrap_or(&unknown);
        if let Some(offset) = only_if_open_at.filter(|at| *at != entry.txn_first_offset) {
            let message = format!("producer {id} has no open transaction from offset {offset}");
            return Err(AppendError::new(Code::INVALID_TXN_STATE, message));
        }
        if bugs::on(Bug::StaleMarkerAccepted) {
            return Ok(());
        }
        check_epoch(entry, id, epoch)?;
        // The next transaction uses the epoch of a v2 marker, so a late copy must not end it
        // (KAFKA-19446). With nothing open, the copy is a harmless retry (KAFKA-19999).
        if v2 && entry.is_open_in(epoch) && epoch < i16::MAX {
            let message = format!("producer {id} has begun a new transaction in epoch {epoch}");
            return Err(AppendError::new(Code::INVALID_PRODUCER_EPOCH, message));
        }
        // An administrator's abort has no coordinator epoch (KIP-664).
        let administrative = marker.coordinator_epoch == -1 && !marker.commit;
        if marker.coordinator_epoch < entry.coordinator_epoch && !administrative {
            let message = format!(
                "coordinator epoch {} of producer {id} is fenced by epoch {}",
                marker.coordinator_epoch, entry.coordinator_epoch
            );
            return Err(AppendError::new(Code::TRANSACTION_COORDINATOR_FENCED, message));
        }
        Ok(())
    }

    /// Applies a batch that is in the log. A marker also needs [`Self::end_transaction`].
    pub(crate) fn update(&mut self, h: &BatchHeader) {
        if h.producer_id < 0 {
            return;
        }
        let entry = self.map.entry(h.producer_id).or_insert_with(|| {
            self.unverified.remove(&h.producer_id);
            ProducerEntry::new(h.producer_epoch)
        });
        entry.update(h);
        if h.is_transactional() && !h.is_control() && entry.txn_first_offset < 0 {
            entry.txn_first_offset = h.base_offset;
            self.open.insert((h.base_offset, h.producer_id));
        }
    }

    /// Applies a marker. Returns the index entry if it aborts an open transaction.
    pub(crate) fn end_transaction(
        &mut self,
        h: &BatchHeader,
        marker: EndTxnMarker,
    ) -> Option<AbortedTxn> {
        let entry = self.map.get_mut(&h.producer_id)?;
        entry.coordinator_epoch = entry.coordinator_epoch.max(marker.coordinator_epoch);
        let first_offset = std::mem::replace(&mut entry.txn_first_offset, -1);
        let was_open = self.open.remove(&(first_offset, h.producer_id));
        debug_assert_eq!(was_open, first_offset >= 0, "the set of open transactions is stale");
        (was_open && !marker.commit).then(|| AbortedTxn {
            producer_id: h.producer_id,
            first_offset,
            last_offset: h.last_offset(),
            last_stable_offset: self.first_open_offset().unwrap_or(h.next_offset()),
        })
    }

    /// Batches after this state have been deleted, and cannot be replayed.
    pub(crate) fn mark_outdated(&mut self) {
        self.map.values_mut().for_each(|entry| entry.is_outdated = true);
    }

    pub(crate) fn invalidate_guards(&mut self, producer_id: i64) {
        if let Some(entry) = self.map.get_mut(&producer_id) {
            entry.guard_generation = entry.guard_generation.wrapping_add(1);
        }
    }

    /// Where the oldest open transaction starts.
    pub(crate) fn first_open_offset(&self) -> Option<i64> {
        self.open.first().map(|open| open.0)
    }

    /// The producer id and first offset of each open transaction.
    pub(crate) fn open_transactions(&self) -> impl Iterator<Item = (i64, i64)> {
        self.open.iter().map(|&(first_offset, id)| (id, first_offset))
    }

    /// The same for one producer.
    pub(crate) fn open_transaction(&self, id: i64) -> Option<(i64, i64)> {
        self.map.get(&id).map(|entry| (id, entry.txn_first_offset)).filter(|txn| txn.1 >= 0)
    }

    /// Whether any remembered producer has used transactions.
    pub(crate) fn has_transactions(&self) -> bool {
        !self.open.is_empty() || self.map.values().any(|e| e.coordinator_epoch >= 0)
    }

    /// Replaces the open transactions with those that a replay of the whole log found.
    pub(crate) fn adopt_open_transactions(&mut self, replayed: Self) {
        for entry in self.map.values_mut() {
            entry.txn_first_offset = -1;
        }
        for (id, entry) in replayed.map.into_iter().filter(|(_, e)| e.txn_first_offset >= 0) {
            let first_offset = entry.txn_first_offset;
            self.map.entry(id).or_insert(entry).txn_first_offset = first_offset;
        }
        self.open = replayed.open;
    }

    /// Removes producers that have not appended for `expiration_ms`.
    pub(crate) fn expire(&mut self, now_ms: i64, expiration_ms: i64) {
        let recent = |last_seen_ms: &mut Option<i64>| {
            now_ms.saturating_sub(*last_seen_ms.get_or_insert(now_ms)) < expiration_ms
        };
        self.map.retain(|_, e| recent(&mut e.last_seen_ms) || e.txn_first_offset >= 0);
        self.unverified.retain(|_, attempt| recent(&mut attempt.last_seen_ms));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.map.is_empty()
    }

    /// Each producer's epoch, and the offset of its last record in that epoch.
    pub(crate) fn last_records(&self) -> HashMap<i64, (i16, Option<i64>)> {
        let last = |e: &ProducerEntry| (e.epoch, e.batches.back().map(|b| b.last_offset));
        self.map.iter().map(|(id, e)| (*id, last(e))).collect()
    }

    pub(crate) fn list(&self) -> Vec<ActiveProducer> {
        let mut all: Vec<_> = self.map.iter().map(|(id, e)| e.describe(*id)).collect();
        all.sort_unstable_by_key(|p| p.producer_id);
        all
    }

    /// The producers with an open transaction, oldest first.
    pub(crate) fn list_open(&self) -> Vec<ActiveProducer> {
        self.open.iter().map(|(_, id)| self.map[id].describe(*id)).collect()
    }

    /// Kafka's snapshots keep the last batch of each producer only. `replayed` was built from the
    /// log's tail: where its last batch of a producer is the same, it may know more of the batches
    /// before that.
    pub(crate) fn refill(&mut self, replayed: &Self) {
        for (id, e) in &mut self.map {
            if let Some(r) = replayed.map.get(id)
                && r.epoch == e.epoch
                && r.batches.back() == e.batches.back()
                && r.batches.len() > e.batches.len()
            {
                e.batches.clone_from(&r.batches);
            }
        }
    }

    /// Encodes Kafka's `.snapshot` (docs/internals/format.md). Kafka writes only each producer's
    /// last batch. This writes all recent ones, oldest first, so that retries are recognized after
    /// a restart; Kafka reads the last. That entry's timestamp drives expiry, so an old record
    /// timestamp is replaced by the time of the last append.
    ///
    /// Each checksum is an entry without a producer id, which Kafka discards as expired.
    pub(crate) fn to_snapshot(
        &self,
        now_ms: i64,
        expiration_ms: i64,
        checksums: &TxnIndexChecksums,
    ) -> Vec<u8> {
        let mut out = Vec::with_capacity(10 + self.map.len() * ENTRY_BYTES);
        out.extend_from_slice(&1i16.to_be_bytes());
        out.extend_from_slice(&[0; 8]);

        let mut count = 0i32;
        let mut ids: Vec<_> = self.map.keys().copied().collect();
        // The format cannot mark an outdated producer, which is therefore unknown after a restart.
        ids.retain(|id| !self.map[id].is_outdated);
        ids.sort_unstable();
        for id in ids {
            let e = &self.map[&id];
            let none = BatchMetadata {
                last_sequence: -1,
                last_offset: -1,
                offset_delta: 0,
                timestamp: e.last_timestamp,
            };
            let old = now_ms.saturating_sub(e.last_timestamp) >= expiration_ms / 2;
            let last_ms = if old {
                e.last_timestamp.max(e.last_seen_ms.unwrap_or(now_ms))
            } else {
                e.last_timestamp
            };

            let last = e.batches.len().saturating_sub(1);
            for (i, b) in e.batches.iter().chain(e.batches.is_empty().then_some(&none)).enumerate()
            {
                out.extend_from_slice(&id.to_be_bytes());
                out.extend_from_slice(&e.epoch.to_be_bytes());
                out.extend_from_slice(&b.last_sequence.to_be_bytes());
                out.extend_from_slice(&b.last_offset.to_be_bytes());
                out.extend_from_slice(&b.offset_delta.to_be_bytes());
                out.extend_from_slice(
                    &(if i == last { last_ms } else { b.timestamp }).to_be_bytes(),
                );
                out.extend_from_slice(&e.coordinator_epoch.to_be_bytes());
                out.extend_from_slice(&e.txn_first_offset.to_be_bytes());
                count += 1;
            }
        }

        for (base, checksum) in checksums {
            let mut entry = [0xff; ENTRY_BYTES];
            entry[10..14].copy_from_slice(&checksum.count.to_be_bytes());
            entry[14..22].copy_from_slice(&base.to_be_bytes());
            entry[22..34].fill(0);
            entry[34..38].copy_from_slice(&checksum.crc_sum.to_be_bytes());
            out.extend_from_slice(&entry);
            count += 1;
        }

        out[6..10].copy_from_slice(&count.to_be_bytes());
        let crc = crc32c(&out[6..]);
        out[2..6].copy_from_slice(&crc.to_be_bytes());
        out
    }

    /// None when the bytes are no such snapshot.
    pub(crate) fn from_snapshot(bytes: &[u8]) -> Option<(Self, TxnIndexChecksums)> {
        let (head, entries) = bytes.split_at_checked(10)?;
        let (version, crc, count) =
            (&head[..2], &head[2..6], i32::from_be_bytes(head[6..10].try_into().ok()?));
        if version != 1i16.to_be_bytes() || crc != crc32c(&bytes[6..]).to_be_bytes() {
            return None;
        }
        if usize::try_from(count).ok()?.checked_mul(ENTRY_BYTES)? != entries.len() {
            return None;
        }

        let mut map: HashMap<i64, ProducerEntry> = HashMap::with_capacity(count as usize);
        let mut checksums = TxnIndexChecksums::new();
        for b in entries.as_chunks::<ENTRY_BYTES>().0 {
            let i64_at = |at: usize| i64::from_be_bytes(b[at..at + 8].try_into().expect("8 bytes"));
            let i32_at = |at: usize| i32::from_be_bytes(b[at..at + 4].try_into().expect("4 bytes"));
            if i64_at(0) < 0 {
                let (count, crc_sum) = (i32_at(10) as u32, i32_at(34) as u32);
                checksums.insert(i64_at(14), TxnIndexChecksum { count, crc_sum });
                continue;
            }

            let last = BatchMetadata {
                last_sequence: i32_at(10),
                last_offset: i64_at(14),
                offset_delta: i32_at(22),
                timestamp: i64_at(26),
            };
            let epoch = i16::from_be_bytes(b[8..10].try_into().expect("2 bytes"));
            let entry = map.entry(i64_at(0)).or_insert_with(|| ProducerEntry::new(epoch));
            if entry.epoch != epoch {
                *entry = ProducerEntry::new(epoch);
            }
            (entry.last_timestamp, entry.last_seen_ms) = (last.timestamp, Some(last.timestamp));
            entry.coordinator_epoch = i32_at(34);
            entry.txn_first_offset = i64_at(38);
            if last.last_sequence >= 0 && last.last_offset >= 0 && last.offset_delta >= 0 {
                if entry.batches.len() == PRODUCER_BATCHES_RETAINED {
                    entry.batches.pop_front();
                }
                entry.batches.push_back(last);
            }
        }

        let open =
            map.iter().map(|(id, e)| (e.txn_first_offset, *id)).filter(|o| o.0 >= 0).collect();
        Some((Self { map, open, unverified: HashMap::new() }, checksums))
    }
}

const ENTRY_BYTES: usize = 46;

/// Rejects a batch that starts within a batch of an ended transaction.
///
/// Under protocol v1 the epoch outlives a marker, and librdkafka reuses the sequences of batches
/// that were in flight when it aborted. Taking such a batch for a duplicate would lose it. It
/// cannot be appended either, because a delayed retry of the aborted batch looks the same. On this
/// error clients abort and bump their epoch (KIP-360); OUT_OF_ORDER_SEQUENCE_NUMBER would be fatal.
fn check_sequence_reuse(entry: &ProducerEntry, h: &BatchHeader) -> Result<(), AppendError> {
    let is_reused = |b: &BatchMetadata| {
        !(0..=b.last_offset).contains(&entry.txn_first_offset)
            && b.last_sequence.wrapping_sub(h.base_sequence) & i32::MAX <= b.offset_delta
    };
    if !h.is_transactional()
        || h.producer_epoch != entry.epoch
        || !entry.batches.iter().any(is_reused)
        || bugs::on(Bug::DuplicateOfAborted)
    {
        return Ok(());
    }
    let message = format!(
        "producer {} sent sequence {}, which an earlier transaction has used; abort this \
         transaction and repeat it",
        h.producer_id, h.base_sequence
    );
    Err(AppendError::new(Code::UNKNOWN_PRODUCER_ID, message))
}

fn duplicate(entry: &ProducerEntry, h: &BatchHeader) -> Option<SequenceCheck> {
    if h.producer_epoch != entry.epoch || h.base_sequence < 0 {
        return None;
    }
    let d = entry
        .batches
        .iter()
        .find(|b| b.first_sequence() == h.base_sequence && b.last_sequence == h.last_sequence())?;
    Some(SequenceCheck::Duplicate {
        base_offset: d.last_offset - i64::from(d.offset_delta),
        last_offset: d.last_offset,
        timestamp: d.timestamp,
    })
}

fn check(entry: &ProducerEntry, h: &BatchHeader) -> Result<(), AppendError> {
    check_epoch(entry, h.producer_id, h.producer_epoch)?;
    if entry.txn_first_offset >= 0 && !h.is_transactional() {
        let message = format!(
            "producer {} sent a non-transactional batch; commit or abort its transaction first",
            h.producer_id
        );
        return Err(AppendError::new(Code::INVALID_TXN_STATE, message));
    }
    let last = entry.batches.back().filter(|_| h.producer_epoch == entry.epoch);
    let next = last.map_or(0, |last| last.last_sequence.wrapping_add(1) & i32::MAX);
    let is_unknown = entry.epoch == -1 || entry.is_outdated;
    if is_unknown || h.base_sequence == next { Ok(()) } else { Err(out_of_order(h, next)) }
}

fn check_epoch(entry: &ProducerEntry, id: i64, epoch: i16) -> Result<(), AppendError> {
    if epoch >= entry.epoch {
        return Ok(());
    }
    let message =
        format!("producer {id} sent epoch {epoch}, but its current epoch is {}", entry.epoch);
    Err(AppendError::new(Code::INVALID_PRODUCER_EPOCH, message))
}

fn out_of_order(h: &BatchHeader, expected: i32) -> AppendError {
    let message = format!(
        "producer {} sent sequence {}, expected {expected} in epoch {}",
        h.producer_id, h.base_sequence, h.producer_epoch
    );
    AppendError::new(Code::OUT_OF_ORDER_SEQUENCE_NUMBER, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(id: i64, epoch: i16, sequence: i32, count: i32, base_offset: i64) -> BatchHeader {
        BatchHeader {
            base_offset,
            len: 100,
            leader_epoch: 0,
            attributes: 0,
            last_offset_delta: count - 1,
            base_timestamp: 5,
            max_timestamp: 7,
            producer_id: id,
            producer_epoch: epoch,
            base_sequence: sequence,
            record_count: count,
        }
    }

    #[test]
    fn sequences_follow_kafkas_rules() {
        let mut p = ProducerStateManager::default();
        let judge =
            |p: &ProducerStateManager, h: BatchHeader| p.check_sequences(std::iter::once(&h));
        let code = |r: Result<SequenceCheck, AppendError>| r.unwrap_err().code;
        // Not known: any sequence may begin.
        assert_eq!(judge(&p, batch(1, 0, 40, 2, 0)), Ok(SequenceCheck::Append));
        p.update(&batch(1, 0, 0, 10, 0));
        p.update(&batch(1, 0, 10, 5, 10));
        assert_eq!(judge(&p, batch(1, 0, 15, 1, 15)), Ok(SequenceCheck::Append));
        assert_eq!(
            judge(&p, batch(1, 0, 0, 10, 0)),
            Ok(SequenceCheck::Duplicate { base_offset: 0, last_offset: 9, timestamp: 7 })
        );
        assert_eq!(code(judge(&p, batch(1, 0, 16, 1, 15))), Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
        assert_eq!(code(judge(&p, batch(1, 0, 10, 4, 15))), Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
        assert_eq!(judge(&p, batch(1, 1, 0, 1, 15)), Ok(SequenceCheck::Append));
        assert_eq!(code(judge(&p, batch(1, 1, 3, 1, 15))), Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
        p.update(&batch(1, 1, 0, 1, 15));
        assert_eq!(code(judge(&p, batch(1, 0, 15, 1, 16))), Code::INVALID_PRODUCER_EPOCH);
        // After i32::MAX comes 0; also within one append.
        p.update(&batch(2, 0, i32::MAX - 1, 2, 16));
        assert_eq!(judge(&p, batch(2, 0, 0, 1, 18)), Ok(SequenceCheck::Append));
        p.update(&batch(3, 0, i32::MAX, 2, 18));
        assert_eq!(judge(&p, batch(3, 0, 1, 1, 20)), Ok(SequenceCheck::Append));
        assert_eq!(
            judge(&p, batch(3, 0, i32::MAX, 2, 20)),
            Ok(SequenceCheck::Duplicate { base_offset: 18, last_offset: 19, timestamp: 7 })
        );
        let two = [batch(1, 1, 1, 2, 20), batch(1, 1, 3, 1, 22)];
        assert_eq!(p.check_sequences(two.iter()), Ok(SequenceCheck::Append));
        let gap = [batch(1, 1, 1, 2, 20), batch(1, 1, 4, 1, 22)];
        assert_eq!(code(p.check_sequences(gap.iter())), Code::OUT_OF_ORDER_SEQUENCE_NUMBER);
    }

    #[test]
    fn five_batches_are_remembered() {
        let mut p = ProducerStateManager::default();
        for i in 0..6 {
            p.update(&batch(9, 0, i, 1, i64::from(i)));
        }
        let judge = |i: i32| p.check_sequences(std::iter::once(&batch(9, 0, i, 1, 0)));
        assert!(judge(0).is_err());
        for i in 1..6 {
            assert!(matches!(judge(i), Ok(SequenceCheck::Duplicate { .. })), "sequence {i}");
        }
    }

    #[test]
    fn snapshots_round_trip_and_hostile_ones_are_refused() {
        let mut p = ProducerStateManager::default();
        p.update(&batch(9, 3, 0, 4, 100));
        p.update(&batch(7, 0, 5, 1, 104));
        p.update(&batch(7, 0, 6, 2, 105));
        p.expire(7, 100);
        let checksums = [(100, TxnIndexChecksum { count: 2, crc_sum: u32::MAX })].into();
        let bytes = p.to_snapshot(50, 100, &checksums);
        assert_eq!(bytes.len(), 10 + 4 * 46, "an entry for each batch and checksum");
        assert_eq!(ProducerStateManager::from_snapshot(&bytes), Some((p.clone(), checksums)));
        for cut in 0..bytes.len() {
            assert_eq!(ProducerStateManager::from_snapshot(&bytes[..cut]), None, "cut at {cut}");
        }
        for at in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[at] ^= 0x40;
            assert_eq!(ProducerStateManager::from_snapshot(&bad), None, "flipped at {at}");
        }
        // A count far beyond the bytes, with a good CRC.
        let mut huge = bytes.clone();
        huge[6..10].copy_from_slice(&i32::MAX.to_be_bytes());
        let crc = crc32c(&huge[6..]);
        huge[2..6].copy_from_slice(&crc.to_be_bytes());
        assert_eq!(ProducerStateManager::from_snapshot(&huge), None);
    }

    #[test]
    fn idle_producers_expire() {
        let mut p = ProducerStateManager::default();
        p.update(&batch(9, 0, 0, 1, 0));
        // Its records have the timestamp 7, but it is active now.
        p.expire(1_000, 94);
        let snapshot = p.to_snapshot(1_050, 94, &TxnIndexChecksums::new());
        let mut loaded = ProducerStateManager::from_snapshot(&snapshot).unwrap().0;
        for p in [&mut p, &mut loaded] {
            p.expire(1_093, 94);
            assert_eq!(p.list().len(), 1);
            p.expire(1_094, 94);
            assert!(p.is_empty());
        }
    }
}
