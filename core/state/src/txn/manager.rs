//! The transactional ids of one partition (Kafka's `TransactionStateManager`).
//!
//! A change takes effect in memory at once, so that concurrent changes share a sync. Nothing
//! depends on it before it is durable:
//!
//! - A reply waits for the last record of its transactional id.
//! - Markers are sent only when the decision is durable.
//! - The id gets no further record until all its markers are durable.
//!
//! Each record has the id's whole state, so a failed write is repaired by writing it again.
//!
//! In a cluster, each rejection and each v1 retry waits for a write, so a deposed coordinator
//! fences no producer and acknowledges no later commit. As in Kafka, it can still verify a late v1
//! batch, which then hangs or joins the next transaction.

use super::metadata::{ProducerEpoch, TopicPartition, TransactionMetadata, TransactionState};
use super::transitions::{Reply, Request, Transition, decide};
use super::{RECORD_BYTES_MAX, codec};
use crate::bugs::{self, Bug};
use crate::group::{KeyValue, Now};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use wellhead_base::Code;

/// For this long after a decision, requests wait for its markers instead of failing with
/// CONCURRENT_TRANSACTIONS. It is not per request, because a held enrolment delays those of other
/// producers on the same inter-broker connection.
pub(super) const HOLD_MS: i64 = 1_000;
/// How long a completion record waits to share another record's sync. Its own sync would delay the
/// next transaction's enrolment.
pub(super) const COMPLETION_LINGER_MS: i64 = 20;
pub(super) const REWRITE_BACKOFF_MS: i64 = 2_000;
/// An upper bound for the framing of a record in a batch.
const RECORD_OVERHEAD_BYTES: usize = 32;

/// `T` is the caller's handle for a pending request.
pub struct TransactionManager<T> {
    pub effects: Effects<T>,
    /// Whether another node can become the coordinator before this one learns of it.
    pub in_cluster: bool,
    entries: BTreeMap<Arc<str>, Entry<T>>,
    timers: BTreeSet<(i64, Arc<str>)>,
    /// Records are numbered from 1. These are the last ones, up to `last_queued`.
    queue: VecDeque<(Arc<str>, KeyValue)>,
    last_queued: u64,
    /// The last record that may not linger.
    last_urgent: u64,
    linger_until: Option<i64>,
    /// The last record whose write has succeeded or failed.
    last_completed: u64,
    /// Replies by the record that they wait for.
    deferred: BTreeMap<u64, Replies<T>>,
}

type Replies<T> = Vec<(T, Result<Reply, Code>)>;

/// What the caller must do after an event, besides [`TransactionManager::poll_write`].
pub struct Effects<T> {
    pub replies: Replies<T>,
    pub markers: Vec<Markers>,
    /// The ids whose transactions have timed out, for the log.
    pub timed_out: Vec<Arc<str>>,
}

/// The markers of one transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Markers {
    pub transactional_id: Arc<str>,
    pub producer: ProducerEpoch,
    pub commit: bool,
    pub v2: bool,
    pub partitions: Vec<TopicPartition>,
    /// When it was decided, on the wall clock.
    pub decided_ms: i64,
    /// The number of the decision's record. Under v1, nothing else distinguishes two transactions.
    record: u64,
}

/// The transactional ids of a write's records.
pub struct Write(Vec<Arc<str>>);

struct Entry<T> {
    metadata: TransactionMetadata,
    /// The number of its last record; 0 if that was replayed.
    record: u64,
    /// Set if that record's write has failed.
    rewrite_at: Option<i64>,
    /// When an ongoing transaction times out, or a prepared one stops holding requests.
    deadline: i64,
    held: Vec<(T, Request)>,
    /// Its key in `timers`.
    timer: Option<i64>,
}

impl<T> Entry<T> {
    fn new(metadata: TransactionMetadata) -> Self {
        Self { metadata, record: 0, rewrite_at: None, deadline: 0, held: Vec::new(), timer: None }
    }
}

impl<T> Default for TransactionManager<T> {
    fn default() -> Self {
        Self {
            effects: Effects { replies: Vec::new(), markers: Vec::new(), timed_out: Vec::new() },
            in_cluster: false,
            entries: BTreeMap::new(),
            timers: BTreeSet::new(),
            queue: VecDeque::new(),
            last_queued: 0,
            last_urgent: 0,
            linger_until: None,
            last_completed: 0,
            deferred: BTreeMap::new(),
        }
    }
}

impl<T> TransactionManager<T> {
    pub fn get(&self, id: &str) -> Option<&TransactionMetadata> {
        self.entries.get(id).map(|entry| &entry.metadata)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &TransactionMetadata)> {
        self.entries.iter().map(|(id, entry)| (id, &entry.metadata))
    }

    pub fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), String> {
        let Some(id) = codec::decode_id(key)? else { return Ok(()) };
        match value {
            Some(value) => {
                self.entries.insert(id.into(), Entry::new(codec::decode_metadata(value)?))
            }
            None => self.entries.remove(&*id),
        };
        Ok(())
    }

    /// Resumes timeouts and markers. All replayed records must be durable.
    pub fn on_loaded(&mut self, now: Now) {
        for id in self.ids_where(|entry| entry.metadata.state.is_open()) {
            self.reset_deadline(now, &id);
            self.schedule(&id);
            self.send_markers(&id);
        }
    }

    /// Aborts the transactions of producers that were embedded in a process that is not `running`,
    /// and returns their ids.
    pub fn abort_orphans(&mut self, now: Now, running: &[u64]) -> Vec<Arc<str>> {
        let orphans = self.ids_where(|Entry { metadata, .. }| {
            metadata.state == TransactionState::Ongoing
                && metadata.embedded_in.is_some_and(|process| !running.contains(&process))
        });
        for id in &orphans {
            self.update(now, id, self.entries[id].metadata.aborted(true));
        }
        orphans
    }

    /// Whether a decided transaction still lacks markers.
    pub fn has_prepared(&self) -> bool {
        self.entries.values().any(|entry| entry.metadata.state.is_prepared())
    }

    pub fn handle(&mut self, now: Now, id: &Arc<str>, token: T, request: Request) {
        // Retries during an outage must not use up epochs (KAFKA-9666).
        if self.entries.get(id).is_some_and(|entry| entry.rewrite_at.is_some()) {
            self.write(id);
            return self.reply(id, token, Err(Code::COORDINATOR_NOT_AVAILABLE));
        }
        let Transition { next, reply } = match decide(self.get(id), &request, now.wall_ms) {
            Ok(Transition { reply: Some(Reply::Enrolled(enrolled)), .. })
                if enrolled.contains(&false) =>
            {
                return self.reply_if_leader(id, token, Ok(Reply::Enrolled(enrolled)));
            }
            // The markers are durable, so this need not wait for the completion record.
            Ok(Transition { reply: Some(Reply::MarkersWritten), .. }) => {
                return self.effects.replies.push((token, Ok(Reply::MarkersWritten)));
            }
            // Under v1, a deposed coordinator would take the next transaction for a retry.
            Ok(Transition { next: None, reply: Some(reply) })
                if matches!(
                    request,
                    Request::End { v2: false, .. } | Request::Add { v2: false, .. }
                ) =>
            {
                return self.reply_if_leader(id, token, Ok(reply));
            }
            Ok(transition) => transition,
            Err(code) => return self.reply_if_leader(id, token, Err(code)),
        };
        if let Some(next) = next {
            self.update(now, id, next);
        }
        match self.entries.get_mut(id) {
            Some(entry) if reply.is_none() && now.mono_ms < entry.deadline => {
                debug_assert!(entry.metadata.state.is_prepared(), "nothing would wake {request:?}");
                entry.held.push((token, request));
                self.schedule(id);
            }
            _ => self.reply(id, token, reply.ok_or(Code::CONCURRENT_TRANSACTIONS)),
        }
    }

    /// The next batch to append. Call it after every event, until it returns None.
    pub fn poll_write(&mut self) -> Option<(Vec<KeyValue>, Write)> {
        if self.last_queued - self.queue.len() as u64 >= self.last_urgent {
            return None;
        }
        let mut bytes = 0;
        let fitting = self.queue.iter().take_while(|(_, (key, value))| {
            bytes += RECORD_OVERHEAD_BYTES + key.len() + value.as_deref().map_or(0, <[u8]>::len);
            bytes <= RECORD_BYTES_MAX
        });
        let count = fitting.count().max(1);
        let (ids, records) = self.queue.drain(..count).unzip();
        self.linger_until.take_if(|_| self.queue.is_empty());
        Some((records, Write(ids)))
    }

    /// Must be called in the order of the writes. A failed write may still become durable.
    pub fn on_write_complete(&mut self, now: Now, write: Write, result: Result<(), Code>) {
        // The outcome is unknown, so the error must be retriable.
        let result = result.map_err(|code| match code {
            Code::NOT_COORDINATOR => code,
            _ => Code::COORDINATOR_NOT_AVAILABLE,
        });
        for id in write.0 {
            self.last_completed += 1;
            let replies = self.deferred.remove(&self.last_completed).into_iter().flatten();
            self.effects.replies.extend(replies.map(|(token, reply)| (token, result.and(reply))));
            let entry = self.entries.get_mut(&id);
            let Some(entry) = entry.filter(|e| e.record == self.last_completed) else { continue };
            if let Err(code) = result {
                entry.rewrite_at = Some(now.mono_ms + REWRITE_BACKOFF_MS);
                self.fail_held(&id, code);
            } else if entry.metadata.state.is_prepared() && !bugs::on(Bug::MarkerBeforeDecision) {
                self.send_markers(&id);
                if bugs::on(Bug::CompletionBeforeMarkers) {
                    self.complete(now, &id);
                }
            }
        }
    }

    /// All of `markers` are durable. A repeated report has no effect (KAFKA-10080).
    pub fn on_markers_written(&mut self, now: Now, markers: &Markers) {
        let id = &markers.transactional_id;
        if self.entries.get(id).is_some_and(|entry| entry.record == markers.record) {
            self.complete(now, id);
        }
    }

    /// The monotonic time at which to call [`Self::on_deadline`].
    pub fn next_deadline(&self) -> Option<i64> {
        self.timers.first().map(|(at, _)| *at).into_iter().chain(self.linger_until).min()
    }

    pub fn on_deadline(&mut self, now: Now) {
        if self.linger_until.take_if(|at| *at <= now.mono_ms).is_some() {
            self.last_urgent = self.last_queued;
        }
        while let Some((_, id)) = self.timers.first().filter(|(at, _)| *at <= now.mono_ms).cloned()
        {
            let entry = &self.entries[&id];
            if entry.rewrite_at.is_some() {
                self.write(&id);
            } else if entry.metadata.state == TransactionState::Ongoing {
                self.update(now, &id, entry.metadata.aborted(true));
                self.effects.timed_out.push(id);
            } else {
                self.fail_held(&id, Code::CONCURRENT_TRANSACTIONS);
            }
        }
    }

    /// Removes the ids that have had no transaction for `expiration_ms`. If a tombstone is lost,
    /// the id expires again after the next load.
    pub fn expire(&mut self, now: Now, expiration_ms: i64) {
        let expired = self.ids_where(|Entry { metadata, timer, record, .. }| {
            let idle =
                !metadata.state.is_open() && timer.is_none() && *record <= self.last_completed;
            idle && now.wall_ms.saturating_sub(metadata.updated_ms) >= expiration_ms
        });
        for id in expired {
            self.entries.remove(&id);
            self.write(&id);
        }
    }

    /// Fails the held requests.
    pub fn fail_pending(&mut self, code: Code) {
        for id in self.ids_where(|entry| !entry.held.is_empty()) {
            self.fail_held(&id, code);
        }
    }

    /// Ends the linger of completion records, so that the next load need not repeat markers.
    pub fn flush(&mut self) {
        self.last_urgent = self.last_queued;
    }

    fn complete(&mut self, now: Now, id: &Arc<str>) {
        let Some(entry) = self.entries.get_mut(id) else { return };
        let (next, held) = (entry.metadata.completed(), std::mem::take(&mut entry.held));
        let last_urgent = self.last_urgent;
        self.update(now, id, next);
        self.last_urgent = last_urgent;
        self.linger_until.get_or_insert(now.mono_ms + COMPLETION_LINGER_MS);
        for (token, request) in held {
            self.handle(now, id, token, request);
        }
    }

    fn update(&mut self, now: Now, id: &Arc<str>, mut next: TransactionMetadata) {
        next.updated_ms = now.wall_ms;
        let state_changes = self.get(id).is_some_and(|previous| previous.state != next.state);
        match self.entries.get_mut(id) {
            Some(entry) => entry.metadata = next,
            None => drop(self.entries.insert(id.clone(), Entry::new(next))),
        }
        if state_changes {
            self.reset_deadline(now, id);
        }
        self.write(id);
    }

    /// Queues the id's current state, or its tombstone.
    fn write(&mut self, id: &Arc<str>) {
        self.queue.push_back((id.clone(), codec::encode(id, self.get(id))));
        self.last_queued += 1;
        self.flush();
        if let Some(entry) = self.entries.get_mut(id) {
            (entry.record, entry.rewrite_at) = (self.last_queued, None);
        }
        self.schedule(id);
        if bugs::on(Bug::MarkerBeforeDecision) {
            self.send_markers(id);
        }
    }

    /// A deposed coordinator has missed the producer's latest epochs and partitions, so it could
    /// fence a healthy client or acknowledge the wrong commit. This reply waits for a rewrite of
    /// the id's state, which only the real coordinator can commit.
    fn reply_if_leader(&mut self, id: &Arc<str>, token: T, reply: Result<Reply, Code>) {
        if !self.in_cluster {
            self.reply(id, token, reply);
        } else if self.get(id).is_some_and(|metadata| metadata.state.is_prepared()) {
            self.reply(id, token, Err(Code::CONCURRENT_TRANSACTIONS));
        } else {
            self.write(id);
            self.deferred.insert(self.last_queued, vec![(token, reply)]);
        }
    }

    fn reply(&mut self, id: &str, token: T, reply: Result<Reply, Code>) {
        let record = self.entries.get(id).map_or(0, |entry| entry.record);
        if record <= self.last_completed {
            return self.effects.replies.push((token, reply));
        }
        self.last_urgent = self.last_urgent.max(record);
        self.deferred.entry(record).or_default().push((token, reply));
    }

    fn send_markers(&mut self, id: &Arc<str>) {
        let prepared = self.entries.get(id).filter(|entry| entry.metadata.state.is_prepared());
        self.effects.markers.extend(prepared.map(|Entry { metadata, record, .. }| Markers {
            transactional_id: id.clone(),
            producer: metadata.producer,
            commit: metadata.state == TransactionState::PrepareCommit,
            v2: metadata.v2,
            partitions: metadata.partitions.iter().cloned().collect(),
            decided_ms: metadata.updated_ms,
            record: *record,
        }));
    }

    fn fail_held(&mut self, id: &Arc<str>, code: Code) {
        let held = self.entries.get_mut(id).into_iter().flat_map(|entry| entry.held.drain(..));
        self.effects.replies.extend(held.map(|(token, _)| (token, Err(code))));
        self.schedule(id);
    }

    fn reset_deadline(&mut self, now: Now, id: &str) {
        let Some(Entry { metadata, deadline, .. }) = self.entries.get_mut(id) else { return };
        // The previous coordinator's clock may have been ahead.
        let elapsed_ms = now.wall_ms.saturating_sub(metadata.started_ms).max(0);
        let left_ms = (i64::from(metadata.timeout_ms) - elapsed_ms).max(0);
        *deadline = now.mono_ms + if metadata.state.is_prepared() { HOLD_MS } else { left_ms };
    }

    fn schedule(&mut self, id: &Arc<str>) {
        let Some(entry) = self.entries.get_mut(id) else { return };
        let waits = entry.metadata.state == TransactionState::Ongoing || !entry.held.is_empty();
        let timer = entry.rewrite_at.or(waits.then_some(entry.deadline));
        if let Some(previous) = std::mem::replace(&mut entry.timer, timer) {
            self.timers.remove(&(previous, id.clone()));
        }
        self.timers.extend(timer.map(|at| (at, id.clone())));
    }

    fn ids_where(&self, matches: impl Fn(&Entry<T>) -> bool) -> Vec<Arc<str>> {
        self.entries.iter().filter(|(_, entry)| matches(entry)).map(|(id, _)| id.clone()).collect()
    }
}
