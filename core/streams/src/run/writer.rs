//! Produces sink, repartition and changelog records, and tracks the acknowledged changelog offsets
//! (Kafka Streams' `RecordCollector`).
//!
//! `flush` returns only when every record is acknowledged. Any delivery failure ends the
//! deployment, because a later commit would cover a lost record. In a transaction it fails only
//! that transaction: the writer then discards all records, and its owner checks `failure`.

use super::dead_letters::DeadLetterQueue;
use super::fragments::{self, VALUE_BYTES_MAX};
use super::port::{Producer, TIMEOUT};
use super::shutdown::{COMMIT_GRACE, ShutdownSignal};
use super::transactions::{Transactions, is_group_error, is_permanent};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{
    DeliveryReport, GroupMetadata, ProducerRecord, TopicPartition, TopicPartitionOffset,
};
use wellhead_streams_engine::dead_letters::RecordPosition;
use wellhead_streams_engine::engine::{Engine, OutputBatch, TaskId};

/// Its value is `WRITER.PARTITION.SEQUENCE`, or `WRITER.` if the record needs no audit. A
/// reconciliation writes `WRITER.rebuilt=MS`. An empty value only marks the topic as computed.
pub const COMMIT_HEADER: &str = "wh.commit";

/// Orders the commits of a partition number across its owners.
#[derive(Clone, Copy, Default)]
pub struct CommitSequence {
    /// The number of the owner's first commit.
    pub epoch: i64,
    pub next: i64,
}

pub struct RecordWriter {
    producer: Box<dyn Producer>,
    clock: Arc<dyn Clock>,
    shutdown: ShutdownSignal,
    /// Per changelog: the end offset, and the ranges that another process wrote in between.
    ends: BTreeMap<(Arc<str>, i32), ChangelogEnd>,
    /// By key, then changelog partition: how many fragments its value has.
    fragmented: BTreeMap<Vec<u8>, BTreeMap<TopicPartition, usize>>,
    /// None with at-least-once processing.
    transactions: Option<Box<dyn Transactions>>,
    phase: TransactionPhase,
    /// The markers of the last commit may not be written yet.
    markers_pending: bool,
    /// A record was sent since the last flush.
    has_unflushed: bool,
    pub sequence: CommitSequence,
    /// See `sink_audit::writer_ids`. Empty if output is not tagged.
    writer_ids: BTreeMap<String, String>,
    /// Without tags, the last record of each batch marks these topics as computed, for reads as of
    /// a time. Compaction keeps the latest of them.
    pub exclusive_tables: BTreeSet<String>,
    outputs: BTreeMap<TopicPartition, OutputEnd>,
    dead_letters: Option<Rc<DeadLetterQueue>>,
}

/// The acknowledged output of this epoch in one partition.
#[derive(Default)]
struct OutputEnd {
    next: i64,
    /// Since `take_output_count`.
    records: i64,
}

enum TransactionPhase {
    Idle,
    Open,
    Committing,
    /// It was aborted or fenced, or its outcome is unknown. This is final.
    Failed(Error),
}

#[derive(Default)]
struct ChangelogEnd {
    next: i64,
    foreign: Vec<(i64, i64)>,
    /// The open transaction has written here.
    in_transaction: bool,
    /// One of the offsets from `next` on is this producer's commit marker.
    marker_follows: bool,
}

/// How many records go to the producer in one call, which may hold a partition's lock throughout.
pub(super) const RECORDS_PER_SEND: usize = 256;

/// How long a full queue may go without any delivery.
const FULL_QUEUE_TIMEOUT: Duration = Duration::from_secs(300);

/// The delivery token of changelog records.
const TRACKED: u64 = 1;

impl RecordWriter {
    pub fn new(
        producer: Box<dyn Producer>,
        clock: Arc<dyn Clock>,
        shutdown: ShutdownSignal,
    ) -> RecordWriter {
        RecordWriter {
            producer,
            clock,
            shutdown,
            ends: BTreeMap::new(),
            fragmented: BTreeMap::new(),
            transactions: None,
            phase: TransactionPhase::Idle,
            markers_pending: false,
            has_unflushed: false,
            sequence: CommitSequence::default(),
            exclusive_tables: BTreeSet::new(),
            writer_ids: BTreeMap::new(),
            outputs: BTreeMap::new(),
            dead_letters: None,
        }
    }
    /// Diverts the records that a sink would reject.
    pub fn with_dead_letters(self, queue: &Rc<DeadLetterQueue>) -> RecordWriter {
        // The previous writer's transaction may have been aborted.
        queue.invalidate();
        RecordWriter { dead_letters: Some(queue.clone()), ..self }
    }
    /// Writes all records in transactions, each of which begins with its first record.
    pub fn with_transactions(self, transactions: Box<dyn Transactions>) -> RecordWriter {
        RecordWriter { transactions: Some(transactions), ..self }
    }
    /// Whether deliveries have stalled for longer than `timeout`, which is shortened during
    /// shutdown.
    fn timed_out(&self, last_progress_ms: i64, timeout: Duration) -> bool {
        let timeout =
            if self.shutdown.is_requested() { COMMIT_GRACE.min(timeout) } else { timeout };
        self.clock.mono_ms() - last_progress_ms
            > i64::try_from(timeout.as_millis()).unwrap_or(i64::MAX)
    }

    /// Sends; waits while the producer's queue is full.
    pub fn send(&mut self, record: &ProducerRecord<'_>) -> Result<()> {
        self.route(std::slice::from_ref(record), &|_| None)
    }
    fn route(
        &mut self,
        records: &[ProducerRecord<'_>],
        origin: &dyn Fn(usize) -> Option<RecordPosition>,
    ) -> Result<()> {
        match self.dead_letters.clone() {
            Some(queue) => queue.route(records, origin, &mut |records| self.send_all(records)),
            None => self.send_all(records),
        }
    }
    /// Takes at least one record, all for one topic. They bypass the dead-letter queue.
    pub fn send_all(&mut self, records: &[ProducerRecord<'_>]) -> Result<()> {
        if self.transactions.is_some() && !self.begin()? {
            return Ok(());
        }
        self.has_unflushed = true;
        self.enqueue(records).or_else(|e| self.fail(e))
    }
    fn enqueue(&mut self, mut records: &[ProducerRecord<'_>]) -> Result<()> {
        let (topic, mut last_progress_ms) = (records[0].topic, None);
        loop {
            match self.producer.send_all(&mut records) {
                Ok(()) => return Ok(()),
                Err(e) if e.code == Code::QUEUE_FULL => {
                    let now = self.clock.mono_ms();
                    if self.take_reports(Duration::from_millis(100))? > 0 {
                        last_progress_ms = None;
                    }
                    if self.timed_out(*last_progress_ms.get_or_insert(now), FULL_QUEUE_TIMEOUT) {
                        return Err(Error::new(
                            Code::TIMED_OUT,
                            format!("writing to {topic}: the cluster is not accepting records"),
                        ));
                    }
                }
                Err(e) => {
                    // An earlier record's failure may be the cause.
                    self.take_reports(Duration::ZERO)?;
                    return Err(Error::new(e.code, format!("writing to {topic}: {}", e.message())));
                }
            }
        }
    }
    pub fn write(&mut self, batch: &OutputBatch) -> Result<()> {
        let tag = batch.table_task.and_then(|task| self.commit_tag(&batch.topic, task));
        let tag = tag.as_ref().map(|tag| (COMMIT_HEADER, Some(tag.as_bytes())));
        let is_marked = self.exclusive_tables.contains(&*batch.topic);
        let last_tag = tag.or(is_marked.then_some((COMMIT_HEADER, Some(&b""[..]))));
        let tag_of = |i: usize| if i + 1 == batch.len() { &last_tag } else { &tag };
        let token = self.output_token();
        for first in (0..batch.len()).step_by(RECORDS_PER_SEND) {
            let rows = first..batch.len().min(first + RECORDS_PER_SEND);
            let (mut headers, mut ends) = (Vec::new(), vec![0; rows.len() + 1]);
            if let Some(all) = &batch.headers {
                for (i, end) in rows.clone().zip(&mut ends[1..]) {
                    headers.extend(all.get(i).chain(*tag_of(i)));
                    *end = headers.len();
                }
            }
            let record = |i: usize| ProducerRecord {
                topic: &batch.topic,
                partition: batch.partition_of(i),
                key: batch.key(i),
                value: batch.value(i),
                headers: match batch.headers {
                    Some(_) => &headers[ends[i - first]..ends[i - first + 1]],
                    None => tag_of(i).as_slice(),
                },
                // The producer treats 0 as the current time, so timestamp 0 is written as 1.
                timestamp_ms: batch.times[i].max(1),
                token,
            };
            let origin = |i| RecordPosition::of(batch.origin.as_deref(), first + i);
            self.route(&rows.map(record).collect::<Vec<_>>(), &origin)?;
        }
        Ok(())
    }
    /// Writes a changelog entry, in fragments if it is large.
    pub fn write_change(
        &mut self,
        topic: &str,
        partition: i32,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<()> {
        let large = value.filter(|value| value.len() > VALUE_BYTES_MAX);
        if large.is_none() && !self.has_fragments(key) {
            return self.send_tracked(topic, partition, key, value);
        }
        let mut parts = large.unwrap_or_default().chunks(VALUE_BYTES_MAX);
        let counts = self.fragmented.entry(key.to_vec()).or_default();
        let before = counts.insert(TopicPartition::new(topic, partition), parts.len()).unwrap_or(0);
        // Fragments that are no longer needed get tombstones.
        for index in 0..parts.len().max(before) {
            self.send_tracked(topic, partition, &fragments::key(key, index), parts.next())?;
        }
        self.send_tracked(topic, partition, key, large.map(fragments::trailer).as_deref().or(value))
    }

    /// Whether a value of this key was written in fragments.
    pub(super) fn has_fragments(&self, key: &[u8]) -> bool {
        self.fragmented.contains_key(key)
    }

    /// Writes every entry of a store to a changelog.
    pub fn write_store(
        &mut self,
        engine: &mut Engine,
        task: TaskId,
        store: &str,
        topic: &str,
    ) -> Result<()> {
        let mut written = Ok(());
        engine.scan(task, store, &mut |key, value| {
            if written.is_ok() {
                written = self.write_change(topic, task.partition, key, Some(value));
            }
        })?;
        written
    }

    /// Writes one record and waits for its offset.
    pub fn append(&mut self, to: &TopicPartition, value: &[u8]) -> Result<i64> {
        self.send_tracked(&to.topic, to.partition, &[], Some(value))?;
        self.flush()?;
        let end = self.ends.remove(&(to.topic.clone(), to.partition));
        end.map(|end| end.next - 1).ok_or_else(|| {
            Error::new(Code::FAIL, format!("{to} acknowledged a record without its offset"))
        })
    }

    /// The offset to commit for a changelog.
    pub fn end_offset(&self, of: &TopicPartition) -> Option<i64> {
        self.ends.get(&(of.topic.clone(), of.partition)).map(|end| end.next)
    }

    fn send_tracked(
        &mut self,
        topic: &str,
        partition: i32,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<()> {
        self.send_all(&[Self::tracked(topic, partition, key, value)])
    }
    /// A changelog record.
    pub(super) fn tracked<'a>(
        topic: &'a str,
        partition: i32,
        key: &'a [u8],
        value: Option<&'a [u8]>,
    ) -> ProducerRecord<'a> {
        ProducerRecord {
            topic,
            partition,
            key: Some(key),
            value,
            headers: &[],
            timestamp_ms: 0,
            token: TRACKED,
        }
    }
    /// Starts tracking a newly assigned changelog partition at its end offset.
    pub fn track_changelog(&mut self, topic: &Arc<str>, partition: i32, next: i64) {
        self.ends
            .insert((topic.clone(), partition), ChangelogEnd { next, ..ChangelogEnd::default() });
    }
    pub fn untrack_changelogs(&mut self) {
        self.ends.clear();
    }
    /// Continues the changelogs of a flushed writer.
    pub fn take_changelogs(&mut self, from: &mut RecordWriter) {
        for (tp, end) in std::mem::take(&mut from.ends) {
            self.ends.insert(tp, ChangelogEnd { in_transaction: false, ..end });
        }
    }
    pub fn changelogs(&self) -> Vec<TopicPartition> {
        self.ends.keys().map(|(topic, p)| TopicPartition::new(topic.clone(), *p)).collect()
    }
    /// Takes a changelog's end offset after a flush. Returns whether another process has written.
    pub fn observe_end(&mut self, of: &TopicPartition, offset: i64) -> bool {
        let end = self.ends.get_mut(&(of.topic.clone(), of.partition));
        let Some(end) = end.filter(|end| end.next < offset) else { return false };
        end.foreign.push((std::mem::replace(&mut end.next, offset), offset));
        true
    }
    /// The ranges that other processes wrote since the last call: (topic, partition, from, to).
    pub fn take_foreign(&mut self) -> Vec<(Arc<str>, i32, i64, i64)> {
        let mut out = Vec::new();
        for ((t, p), e) in &mut self.ends {
            out.extend(e.foreign.drain(..).map(|(from, to)| (t.clone(), *p, from, to)));
        }
        out
    }

    /// Returns the number of reports.
    fn take_reports(&mut self, wait: Duration) -> Result<usize> {
        let reports = self.producer.poll_reports(10_000, wait);
        // A rejection goes first, because it is the cause of the other failures of its transaction.
        let is_rejection = |report: &&DeliveryReport| {
            self.dead_letters.as_ref().is_some_and(|q| q.limits.borrow_mut().observe(report))
        };
        reports
            .iter()
            .find(is_rejection)
            .into_iter()
            .chain(&reports)
            .try_for_each(|r| self.report(r))?;
        Ok(reports.len())
    }
    fn report(&mut self, r: &DeliveryReport) -> Result<()> {
        if let Some(e) = &r.error {
            return Err(Error::new(
                e.code,
                format!("writing to {} [{}] failed: {}", r.topic, r.partition, e.message()),
            ));
        }
        if r.tokens.first() == Some(&TRACKED) && r.base_offset >= 0 {
            let end = self.ends.entry((r.topic.clone(), r.partition)).or_default();
            end.in_transaction = true;
            if r.base_offset > end.next + i64::from(std::mem::take(&mut end.marker_follows)) {
                end.foreign.push((end.next, r.base_offset));
            }
            end.next = end.next.max(r.base_offset + r.tokens.len() as i64);
        } else if r.tokens.last() == Some(&self.output_token()) {
            let earlier = r.tokens.partition_point(|token| *token != self.output_token());
            let end =
                self.outputs.entry(TopicPartition::new(r.topic.clone(), r.partition)).or_default();
            end.next = end.next.max(r.base_offset + r.tokens.len() as i64);
            end.records += (r.tokens.len() - earlier) as i64;
        }
        Ok(())
    }
    /// Handles pending delivery reports without blocking.
    pub fn poll(&mut self) -> Result<()> {
        if self.producer.reports_waiting() > 0 {
            self.take_reports(Duration::ZERO).map(drop).or_else(|e| self.fail(e))
        } else {
            Ok(())
        }
    }
    /// Waits until every record is acknowledged. Times out only without progress.
    pub fn flush(&mut self) -> Result<()> {
        if self.failure().is_some() {
            return Ok(());
        }
        self.await_acknowledgements().or_else(|e| self.fail(e))?;
        self.has_unflushed = false;
        Ok(())
    }
    /// Whether the end offsets cover every record that can still be committed.
    pub fn is_flushed(&self) -> bool {
        !self.has_unflushed || self.failure().is_some()
    }
    /// Waits up to `wait` for acknowledgements. Returns whether `flush` would not block.
    pub fn try_flush(&self, wait: Duration) -> bool {
        self.failure().is_some() || self.producer.flush(wait) == 0
    }
    fn await_acknowledgements(&mut self) -> Result<()> {
        let (mut fewest, mut last_progress_ms) = (usize::MAX, self.clock.mono_ms());
        loop {
            let left = self.producer.flush(Duration::from_millis(200));
            while self.producer.reports_waiting() > 0 {
                self.take_reports(Duration::ZERO)?;
            }
            if left == 0 {
                return Ok(());
            }
            if let Some(e) = self.producer.fatal_error() {
                return Err(e);
            }
            if left < fewest {
                (fewest, last_progress_ms) = (left, self.clock.mono_ms());
            }
            if self.timed_out(last_progress_ms, TIMEOUT) {
                let s = (self.clock.mono_ms() - last_progress_ms) / 1000;
                return Err(Error::new(
                    Code::TIMED_OUT,
                    format!(
                        "not committed: {left} records are not acknowledged after {s} s \
                         without progress. Input since the last commit will be reprocessed"
                    ),
                ));
            }
        }
    }
    pub fn close(&self) {
        self.producer.close();
    }
}

/// The output of one assignment.
impl RecordWriter {
    pub fn start_epoch(&mut self, sequence: CommitSequence, writer_ids: BTreeMap<String, String>) {
        (self.sequence, self.writer_ids) = (sequence, writer_ids);
        self.outputs.clear();
    }
    /// The value of `COMMIT_HEADER`, if the topic's records have one.
    pub fn commit_tag(&self, topic: &str, task: i32) -> Option<String> {
        let (id, sequence) = (self.writer_ids.get(topic)?, self.sequence.next);
        Some(if self.is_transactional() { id.clone() } else { format!("{id}{task}.{sequence}") })
    }
    /// It depends on the epoch, because reports of an earlier assignment may still arrive.
    pub fn output_token(&self) -> u64 {
        TRACKED + 1 + self.sequence.epoch as u64
    }
    pub fn take_output_count(&mut self, of: &TopicPartition) -> i64 {
        self.outputs.get_mut(of).map_or(0, |end| std::mem::take(&mut end.records))
    }
    pub fn output_ends(&self) -> impl Iterator<Item = (&TopicPartition, i64)> {
        self.outputs.iter().map(|(tp, end)| (tp, end.next))
    }
}

/// Transactions.
impl RecordWriter {
    pub fn is_transactional(&self) -> bool {
        self.transactions.is_some()
    }
    pub fn producer_id(&self) -> Option<i64> {
        self.transactions.as_ref()?.producer_id()
    }
    pub fn in_transaction(&self) -> bool {
        !matches!(self.phase, TransactionPhase::Idle)
    }
    /// Why the transaction failed, if it has.
    pub fn failure(&self) -> Option<&Error> {
        if let TransactionPhase::Failed(e) = &self.phase { Some(e) } else { None }
    }
    /// Fails the transaction. Returns the error if it must fail the application instead.
    pub fn fail(&mut self, e: Error) -> Result<()> {
        if self.failure().is_some() {
            return Ok(());
        }
        let is_last = self.shutdown.is_requested() && !is_group_error(&e);
        if !self.is_transactional() || is_permanent(&e) || is_last {
            return Err(e);
        }
        tracing::warn!("a transaction failed; processing resumes from the last commit: {e}");
        self.phase = TransactionPhase::Failed(e);
        Ok(())
    }
    fn transactions(&mut self) -> &mut dyn Transactions {
        self.transactions.as_deref_mut().expect("the writer is transactional")
    }
    /// Begins a transaction unless one is open. Returns false if it has failed.
    fn begin(&mut self) -> Result<bool> {
        debug_assert!(!matches!(self.phase, TransactionPhase::Committing));
        if !self.in_transaction() {
            self.phase = TransactionPhase::Open;
            self.transactions().begin().or_else(|e| self.fail(e))?;
        }
        Ok(self.failure().is_none())
    }
    pub fn send_offsets(
        &mut self,
        offsets: &[TopicPartitionOffset],
        group: &GroupMetadata,
    ) -> Result<()> {
        if self.begin()? {
            self.transactions().send_offsets(offsets, group).or_else(|e| self.fail(e))?;
        }
        Ok(())
    }
    /// Call it after `flush`. Nothing may be written until `poll_commit` returns true.
    pub fn start_commit(
        &mut self,
        offsets: &[TopicPartitionOffset],
        group: &GroupMetadata,
    ) -> Result<()> {
        if self.begin()? {
            self.phase = TransactionPhase::Committing;
            for end in self.ends.values_mut() {
                end.marker_follows |= std::mem::take(&mut end.in_transaction);
            }
            self.transactions().start_commit(offsets, group)?;
        }
        Ok(())
    }
    /// Returns whether the commit has succeeded or failed.
    pub fn poll_commit(&mut self, wait: bool) -> Result<bool> {
        if self.failure().is_some() {
            return Ok(true);
        }
        match self.transactions().commit_result(wait) {
            None => return Ok(false),
            Some(Ok(())) => (self.phase, self.markers_pending) = (TransactionPhase::Idle, true),
            Some(Err(e)) => self.fail(Error::new(e.code, format!("the commit failed: {e}")))?,
        }
        Ok(true)
    }
    /// Waits until the last commit no longer holds back `read_committed` consumers.
    pub fn await_markers(&mut self) {
        if std::mem::take(&mut self.markers_pending)
            && let Err(e) = self.transactions().await_markers()
        {
            tracing::info!("a committed transaction may not be visible yet: {e}");
        }
    }
}
