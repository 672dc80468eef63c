//! Checks a finished run against the committed logs.
//!
//! | check | requirement |
//! |---|---|
//! | T-ENROL | data is appended only after its partition's enrolment is durable |
//! | T-SYNC | the whole ISR has synced a visible transactional batch or marker, in either class |
//! | T-DECIDE | markers follow a durable decision and agree with it; the decision never changes |
//! | T-COMPLETE | a transactional id gets no further record until its markers are durable |
//! | T-LSO | Fetch and ListOffsets report the correct last stable offset, and nothing beyond it is served |
//! | T-ATOMIC | records and offsets commit together, and as acknowledged; a repeated commit succeeds |
//! | T-READ | consumers get every committed record and no aborted one |
//! | T-OFFSET | a fetched group offset was committed, and a stable one is the latest |
//! | T-COMPACT | a marker outlives its records, and all replicas yield the same table |
//! | T-EPOCH | no producer epoch is granted twice, and a deposed coordinator writes no marker |
//! | T-CODE | a correct producer gets only retriable, abortable and fencing errors |
//! | T-LIVE | after the faults, every producer commits, and every replica's LSO reaches the end |
//! | T-COST | on one node a commit takes four syncs, and plain records take no extra one |
//!
//! `tests/sim/scenarios.rs` checks T-COST. It also crashes a node at each of a workload's first 125
//! disk operations; seeds 0 to 1999 cover them all.

use super::batch::{Batch, Record};
use super::history::{Commit, Fetch, History, OffsetFetch, Transaction};
use super::logs::{self, Log, Logs, Tick};
use super::{COMPACTED, Checked, DATA, FSYNC, OFFSETS_TOPIC, PAGE_CACHE, Protocol, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

// Kafka's `TransactionState` ids.
const ONGOING: i8 = 1;
const PREPARE_COMMIT: i8 = 2;
const PREPARE_ABORT: i8 = 3;
const COMPLETE_COMMIT: i8 = 4;
const COMPLETE_ABORT: i8 = 5;

macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err(format!($($message)+));
        }
    };
}

pub fn check(history: &History, logs: &Logs) -> Checked {
    let entries = logs.partitions.iter().map(|(p, log)| (*p, entries(&log.batches))).collect();
    let checker = Checker { history, logs, entries, lifecycles: lifecycles(logs)? };
    checker.check_coordinator_epochs()?;
    for (partition, entries) in &checker.entries {
        for entry in entries.iter().filter(|entry| entry.batch.transactional) {
            checker.check_order(*partition, entry)?;
        }
    }
    checker.check_outcomes()?;
    check_queue(history, checker.entries.get(&FSYNC).map_or(&[], Vec::as_slice))?;
    for (partition, log) in &logs.partitions {
        for (&(watermark, lso), (slot, tick)) in &log.stable_offsets {
            checker
                .check_lso(*partition, watermark, lso)
                .map_err(|e| format!("{e} ({partition} on machine {slot}, tick {tick})"))?;
        }
    }
    for fetch in &history.fetches {
        checker.check_bounds(fetch).and_then(|()| checker.check_records(fetch)).map_err(|e| {
            let Fetch { partition, offset, slot, received, .. } = fetch;
            format!("{e} (fetch of {partition} from {offset} on machine {slot}, tick {received})")
        })?;
    }
    history.offset_fetches.iter().try_for_each(|fetch| checker.check_offset(fetch))?;
    DATA.into_iter().try_for_each(|partition| checker.check_replicas(partition))
}

fn check_queue(History { queue, deleted_to, .. }: &History, entries: &[Entry<'_>]) -> Checked {
    let committed: BTreeSet<_> =
        entries.iter().filter(|e| e.is_committed()).map(|e| e.record.offset).collect();
    let wrong = queue.delivered.difference(&committed).next();
    ensure!(wrong.is_none(), "S-READ offset {wrong:?} was delivered, but is no committed record");
    for offset in committed.range(..queue.finished_to.unwrap_or(0)) {
        let excused = offset < deleted_to && !queue.confirmed.contains_key(offset);
        let handled = queue.accepted.contains(offset) || queue.dead_letters.contains(offset);
        ensure!(handled || excused, "S-LOST offset {offset} is neither accepted nor a dead letter");
    }
    Ok(())
}

/// A record, with its batch and the marker that ended its transaction.
struct Entry<'a> {
    record: Record,
    batch: &'a Batch,
    marker: Option<&'a Batch>,
}

impl Entry<'_> {
    fn is_committed(&self) -> bool {
        !self.batch.transactional || self.marker.and_then(|b| b.marker).is_some_and(|m| m.commit)
    }
    /// The batch that decides the record's outcome.
    fn decided_by(&self) -> &Batch {
        self.marker.unwrap_or(self.batch)
    }
}

fn entries(batches: &[Batch]) -> Vec<Entry<'_>> {
    let (mut entries, mut markers) = (Vec::new(), BTreeMap::new());
    for batch in batches.iter().rev() {
        if batch.marker.is_some() {
            markers.insert(batch.producer_id, batch);
        }
        let marker = markers.get(&batch.producer_id).copied();
        entries.extend(batch.records.iter().rev().map(|&record| Entry { record, batch, marker }));
    }
    entries.reverse();
    entries
}

/// One transaction in the transaction log.
#[derive(Debug, Default)]
struct Lifecycle<'a> {
    /// When each partition's enrolment was committed.
    enrolled: BTreeMap<(&'a str, i32), Tick>,
    /// Whether it commits, and when that decision was committed.
    decision: Option<(bool, Tick)>,
    /// When the first record after the decision was appended.
    completed: Option<Tick>,
    /// When the first record after the completion was appended.
    superseded: Option<Tick>,
}

/// The transactions of each producer id and epoch, in order.
type Lifecycles<'a> = BTreeMap<(i64, i16), Vec<Lifecycle<'a>>>;

fn lifecycles(logs: &Logs) -> Checked<Lifecycles<'_>> {
    let (mut all, mut latest, mut previous) = (Lifecycles::new(), BTreeMap::new(), BTreeMap::new());
    let batches = logs.partitions.values().flat_map(|l| l.batches.iter().map(move |b| (l, b)));
    for (log, batch) in batches {
        let (appended, committed) = (log.appended_at(batch), log.committed_at(batch));
        for (id, state) in &batch.states {
            // The coordinator repeats a record after a failed write, and to confirm its leadership.
            let before = previous.insert(id, state);
            if before == Some(state) {
                continue;
            }

            let status = state.transaction_status;
            let bumped = before.is_some_and(|b| b.producer_epoch != state.producer_epoch);
            let mut open = false;
            if let Some(last) = latest.get(id).and_then(|key| all.get_mut(key)?.last_mut()) {
                match (last.decision.map(|d| d.0), status) {
                    _ if last.completed.is_some() => {
                        last.superseded.get_or_insert(appended);
                    }
                    (None, ONGOING) => open = true,
                    (None, PREPARE_COMMIT | PREPARE_ABORT) => {
                        last.decision = Some((status == PREPARE_COMMIT, committed));
                    }
                    (Some(true), COMPLETE_COMMIT) | (Some(false), COMPLETE_ABORT) => {
                        last.completed = Some(appended);
                    }
                    // The completion's write failed, and the next record replaces it.
                    (Some(_), _) if bumped || status == ONGOING => {
                        (last.completed, last.superseded) = (Some(appended), Some(appended));
                    }
                    _ => return Err(format!("T-DECIDE {id}: {state:?} follows {last:?}")),
                }
            }

            if status != ONGOING {
                continue;
            }
            let key = (state.producer_id, state.producer_epoch);
            let list = all.entry(key).or_default();
            if !open || list.is_empty() {
                list.push(Lifecycle::default());
                latest.insert(id, key);
            }
            let enrolled = &mut list.last_mut().expect("the list is not empty").enrolled;
            for topic in state.transaction_partitions.iter().flatten() {
                for index in &topic.partition_ids {
                    enrolled.entry((&topic.topic, *index)).or_insert(committed);
                }
            }
        }
    }
    Ok(all)
}

struct Checker<'a> {
    history: &'a History,
    logs: &'a Logs,
    entries: BTreeMap<TopicPartition, Vec<Entry<'a>>>,
    lifecycles: Lifecycles<'a>,
}

impl Checker<'_> {
    fn log(&self, partition: TopicPartition) -> &Log {
        &self.logs.partitions[&partition]
    }

    fn transaction_of(&self, entry: &Entry<'_>) -> usize {
        self.history.writes[entry.record.id as usize].transaction.expect("a transactional record")
    }

    fn lifecycle(&self, number: usize) -> Option<&Lifecycle<'_>> {
        let transaction = &self.history.transactions[number];
        let session = transaction.session;
        self.lifecycles.get(&(session.producer_id, session.epoch))?.get(transaction.index)
    }

    /// The offset below which DeleteRecords may have removed records.
    fn start(&self, partition: TopicPartition) -> i64 {
        if partition == FSYNC { self.history.deleted_to } else { 0 }
    }

    /// Checked where no marker is ever deleted, so that every replica knows the latest epoch.
    fn check_coordinator_epochs(&self) -> Checked {
        let mut epochs = BTreeMap::new();
        for batch in &self.log(PAGE_CACHE).batches {
            let Some(epoch) = batch.marker.map(|m| m.coordinator_epoch) else { continue };
            ensure!(
                epochs.insert(batch.producer_id, epoch) <= Some(epoch),
                "T-EPOCH {PAGE_CACHE}: the marker at {} is from a deposed coordinator",
                batch.offset
            );
        }
        Ok(())
    }

    /// Invariants 1, 3 and 4: each step is durable before the next one is appended.
    fn check_order(&self, partition: TopicPartition, entry: &Entry<'_>) -> Checked {
        let (number, unknown) = (self.transaction_of(entry), Lifecycle::default());
        let check = |lifecycle| self.check_order_in(lifecycle, partition, entry);
        check(self.lifecycle(number).unwrap_or(&unknown)).or_else(|violation| {
            // Under v1 a late enrolment begins a transaction that the producer never started, and
            // a late write can join it.
            let epoch_of = |t: &Transaction| (t.session.producer_id, t.session.epoch);
            let epoch = epoch_of(&self.history.transactions[number]);
            let started = self.history.transactions.iter().filter(|t| epoch_of(t) == epoch).count();
            let mut unintended = self.lifecycles.get(&epoch).into_iter().flatten().skip(started);
            let v1 = self.history.transactions[number].session.protocol == Protocol::V1;
            if v1 && unintended.any(|l| check(l).is_ok()) { Ok(()) } else { Err(violation) }
        })
    }

    fn check_order_in(
        &self,
        lifecycle: &Lifecycle<'_>,
        partition: TopicPartition,
        entry: &Entry<'_>,
    ) -> Checked {
        let (log, number, marker) =
            (self.log(partition), self.transaction_of(entry), entry.decided_by());
        let (written, marked) = (log.appended_at(entry.batch), log.appended_at(marker));
        let enrolled = lifecycle.enrolled.get(&(partition.0, partition.1));
        let violation = if enrolled.is_none_or(|tick| *tick > written) {
            "T-ENROL the record was appended before its enrolment was durable"
        } else if lifecycle.decision.is_none_or(|(_, tick)| tick > marked) {
            "T-DECIDE the marker was appended before the decision was durable"
        } else if lifecycle.decision.is_some_and(|(commit, _)| commit != entry.is_committed()) {
            "T-DECIDE the marker contradicts the decision"
        } else if lifecycle.completed.is_some_and(|tick| tick < log.committed_at(marker)) {
            "T-COMPLETE the transaction was completed before the marker was durable"
        } else {
            return Ok(());
        };
        Err(format!(
            "{violation}: transaction {number} in {partition}, offset {} at tick {written}, marker \
             {} at tick {marked}, {lifecycle:?}",
            entry.record.offset, marker.offset
        ))
    }

    /// Each transaction is all or nothing, and has the outcome that its producer was told.
    fn check_outcomes(&self) -> Checked {
        let commits = |n| self.lifecycle(n).and_then(|l| l.decision).is_some_and(|d| d.0);
        for (number, transaction) in self.history.transactions.iter().enumerate() {
            let possible = match transaction.commit {
                Commit::NotRequested => !commits(number),
                Commit::Unknown => true,
                Commit::Acknowledged(_) => commits(number),
                // A repeated commit succeeds until the producer is fenced (Redpanda #3616).
                Commit::Rejected(tick) => {
                    let superseded = self.lifecycle(number).and_then(|l| l.superseded);
                    !commits(number) || superseded.is_some_and(|at| at <= tick)
                }
            };
            ensure!(
                possible,
                "T-ATOMIC transaction {number} is {transaction:?}, but the log has {:?}",
                self.lifecycle(number)
            );
        }
        let mut offsets = vec![Vec::new(); self.history.writes.len()];
        for entry in self.entries.values().flatten().filter(|entry| entry.is_committed()) {
            offsets[entry.record.id as usize].push(entry.record.offset);
        }
        for (write, found) in self.history.writes.iter().zip(offsets) {
            let Some(number) = write.transaction else { continue };
            let correct = match write.acknowledged_offset {
                Some(offset) if commits(number) => found == [offset],
                // Offset commits have no sequence numbers, so retries may repeat them.
                _ => found.is_empty() != commits(number),
            };
            ensure!(
                correct,
                "T-ATOMIC {}: a write of transaction {number} was acknowledged at {:?}, and is \
                 committed at {found:?}",
                write.partition,
                write.acknowledged_offset
            );
        }
        Ok(())
    }

    fn check_bounds(&self, fetch: &Fetch) -> Checked {
        let (lso, [before, after]) = (fetch.last_stable_offset, fetch.listed);
        ensure!(lso <= fetch.high_watermark, "T-LSO {lso} is above the high watermark");
        ensure!(
            fetch.batches.iter().all(|batch| batch.offset < lso),
            "T-LSO a batch at or above the LSO {lso} was served"
        );
        if !fetch.exact_lso {
            return Ok(());
        }
        ensure!(
            before <= Some(lso) && after.is_none_or(|after| lso <= after),
            "T-LSO ListOffsets returned {before:?} before and {after:?} after the LSO {lso}"
        );
        let watermark = fetch.high_watermark.min(fetch.volatile_from);
        self.check_lso(fetch.partition, watermark, lso.min(watermark))
    }

    /// Invariant 5.
    fn check_lso(&self, partition: TopicPartition, watermark: i64, lso: i64) -> Checked {
        let open = self.entries[&partition].iter().find(|e| e.decided_by().offset >= watermark);
        let expected = open.map_or(watermark, |entry| entry.record.offset.min(watermark));
        // A lagging replica may never have seen the first records of a transaction.
        let complete =
            [FSYNC, PAGE_CACHE].contains(&partition) && expected >= self.start(partition);
        ensure!(
            lso == expected || !complete && lso > expected,
            "T-LSO {lso} should be {expected} at the high watermark {watermark}"
        );
        Ok(())
    }

    /// A consumer gets exactly the committed records, except those that compaction may remove.
    fn check_records(&self, fetch: &Fetch) -> Checked {
        let (log, entries) = (self.log(fetch.partition), &self.entries[&fetch.partition]);
        let end = fetch.batches.last().map_or(0, |b| b.next_offset).min(fetch.volatile_from);
        let mut delivered = deliver(fetch).into_iter().peekable();
        let first = entries.partition_point(|entry| entry.record.offset < fetch.offset);
        for (i, entry) in entries.iter().enumerate().skip(first) {
            let record = entry.record;
            if record.offset >= end {
                break;
            }
            if delivered.next_if_eq(&record).is_some() {
                ensure!(entry.is_committed(), "T-READ the aborted {record:?} was delivered");
                let marker = entry.decided_by().offset;
                ensure!(
                    marker >= end || fetch.batches.iter().any(|batch| batch.offset == marker),
                    "T-COMPACT {record:?} has outlived its marker at {marker}"
                );
            } else if entry.is_committed() {
                let replaces = |later: &Entry<'_>| {
                    later.record.key == record.key
                        && later.is_committed()
                        && log.committed_at(later.decided_by()) <= fetch.received
                };
                ensure!(
                    fetch.partition == COMPACTED
                        && (record.tombstone || entries[i + 1..].iter().any(replaces)),
                    "T-READ the committed {record:?} was skipped"
                );
            }
        }
        delivered.next().map_or(Ok(()), |r| Err(format!("T-READ {r:?} is not in the log")))
    }

    /// An offset is served only after its commit, and a stable one is never outdated.
    fn check_offset(&self, fetch: &OffsetFetch) -> Checked {
        let mut committed = fetch.offset == -1;
        for (partition, entries) in self.entries.iter().filter(|(p, _)| p.0 == OFFSETS_TOPIC) {
            for entry in entries.iter().filter(|entry| entry.is_committed()) {
                let number = self.transaction_of(entry);
                let (transaction, offset) = (&self.history.transactions[number], entry.record.id);
                if transaction.session.id != fetch.group {
                    continue;
                }
                let decision = self.lifecycle(number).and_then(|l| l.decision);
                committed |=
                    offset == fetch.offset && decision.is_some_and(|d| d.1 <= fetch.received);
                let known = matches!(transaction.commit, Commit::Acknowledged(t) if t < fetch.sent);
                ensure!(
                    !(fetch.stable && known && fetch.offset < offset),
                    "T-OFFSET {partition}: {fetch:?} misses {offset} of transaction {number}"
                );
            }
        }
        ensure!(committed, "T-OFFSET {fetch:?} returned an uncommitted offset");
        Ok(())
    }

    /// Every replica's files yield the same table, however far each is compacted.
    fn check_replicas(&self, partition: TopicPartition) -> Checked {
        let (start, end) = (self.start(partition), self.log(partition).end());
        let table = |entries: &[Entry<'_>]| {
            let live = entries.iter().filter(|e| e.is_committed() && e.record.offset >= start);
            let mut table: BTreeMap<u8, Record> = live.map(|e| (e.record.key, e.record)).collect();
            table.retain(|_, record| !record.tombstone);
            table
        };
        let expected = table(&self.entries[&partition]);
        for (slot, replica) in &self.log(partition).replicas {
            let found = table(&entries(&logs::read(partition, &replica.log, start, end)?));
            for key in expected.keys().chain(found.keys()) {
                let (found, expected) = (found.get(key), expected.get(key));
                ensure!(
                    found == expected,
                    "T-COMPACT {partition}: machine {slot} has {found:?} instead of {expected:?}"
                );
            }
        }
        Ok(())
    }
}

/// The records that a Kafka consumer returns from a response (KIP-98).
fn deliver(fetch: &Fetch) -> Vec<Record> {
    let (mut upcoming, mut aborting) = (fetch.aborted.clone(), BTreeSet::new());
    let mut records = Vec::new();
    for batch in &fetch.batches {
        aborting.extend(upcoming.extract_if(.., |a| a.1 < batch.next_offset).map(|a| a.0));
        if batch.marker.is_some_and(|marker| !marker.commit) {
            aborting.remove(&batch.producer_id);
        } else if !aborting.contains(&batch.producer_id) {
            records.extend(batch.records.iter().filter(|record| record.offset >= fetch.offset));
        }
    }
    records
}
