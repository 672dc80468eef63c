//! Adapts `wellhead_state::group`, which decides rebalances and offset commits, to the runtime.

use super::damage::Damage;
use super::read_barrier::ReadBarrier;
use crate::cluster::Membership;
use crate::coordinator::runtime::{
    BatchKind, CoordinatorResult, LogEntry, Operation, StateMachine,
};
use crate::partition::TxnMarker;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use tokio::sync::oneshot;
use wellhead_base::Code;
use wellhead_base::env::Rng;
use wellhead_record::RecordRef;
use wellhead_state::group::{
    AfterAppend, DeletedTopics, Effects, GroupConfig, GroupMetadataManager, GroupOverview,
    ImageSnapshot, KeyValue, Now, Reply, Token, decode, host, no_op_record,
};
use wellhead_state::image::OFFSETS_TOPIC;

const HANDOVER_MS: i64 = 500;

/// State that all group shards of a node share.
#[derive(Default)]
pub(crate) struct GroupContext {
    pub config: GroupConfig,
    pub membership: Weak<Membership>,
    /// The process that last had the directory has exited, and its embedded members with it.
    pub evict_embedded: AtomicBool,
    /// By partition. Locked after the runtime's locks.
    pub handovers: Mutex<BTreeMap<i32, Handover>>,
}

impl GroupContext {
    /// Takes the image's lock, so it must not be called under a shard's.
    pub fn image(&self) -> ImageSnapshot {
        self.membership.upgrade().map_or_default(|m| m.local.metadata.image_snapshot())
    }
}

/// The groups of a partition that this node has just stopped leading. A client may ask the new
/// leader before it has applied the election, and the old one afterwards. Neither would list the
/// groups, so the old one continues to for a moment.
pub(crate) struct Handover {
    pub until_ms: i64,
    pub groups: Vec<GroupOverview>,
}

/// The groups of one `__consumer_offsets` partition (Kafka's `GroupCoordinatorShard`).
pub(crate) struct GroupMachine {
    pub groups: GroupMetadataManager,
    context: Arc<GroupContext>,
    partition: i32,
    rng: Rng,
    damage: Damage,
    replay_started: bool,
    last_token: Token,
    waiting: HashMap<Token, oneshot::Sender<CoordinatorResult<Reply>>>,
    /// An entry that differs from its group's in `deadlines` is obsolete.
    timers: BinaryHeap<Reverse<(i64, Arc<str>)>>,
    deadlines: HashMap<Arc<str>, i64>,
    effects: Effects,
    /// The groups whose deadline the current event may have changed.
    touched: Vec<Arc<str>>,
    /// How the current event's records are appended.
    batch_kind: BatchKind,
    /// The current event's marker.
    marker: Option<GroupWrite>,
    read_barrier: ReadBarrier,
}

/// An incomplete write.
pub(crate) enum GroupWrite {
    Records(BatchKind, Vec<(Arc<str>, AfterAppend)>),
    Marker(TxnMarker, oneshot::Sender<CoordinatorResult<()>>),
    ReadBarrier,
}

impl GroupMachine {
    /// An operation on `group` whose reply may come later, under the token that `f` gets.
    pub fn operation<F>(
        group: &str,
        batch_kind: BatchKind,
        f: F,
    ) -> (Operation<Self>, oneshot::Receiver<CoordinatorResult<Reply>>)
    where
        F: FnOnce(&mut GroupMetadataManager, Now, Token, &mut Rng, &mut Effects) + Send + 'static,
    {
        let ((sender, receiver), group) = (oneshot::channel(), Arc::from(group));
        let operation: Operation<Self> = Box::new(move |shard| match shard {
            Ok((this, now)) => {
                debug_assert!(this.effects.appends.is_empty(), "two events share a batch");
                this.batch_kind = batch_kind;
                this.last_token += 1;
                this.waiting.insert(this.last_token, sender);
                f(&mut this.groups, now, this.last_token, &mut this.rng, &mut this.effects);
                this.touched.push(group);
            }
            Err(code) => drop(sender.send(Err(code))),
        });
        (operation, receiver)
    }

    /// Appends a marker, and ends its transaction in all groups once it is committed.
    pub fn write_marker(
        marker: TxnMarker,
    ) -> (Operation<Self>, oneshot::Receiver<CoordinatorResult<()>>) {
        let (sender, receiver) = oneshot::channel();
        let operation: Operation<Self> = Box::new(move |shard| match shard {
            Ok((this, _)) => this.marker = Some(GroupWrite::Marker(marker, sender)),
            Err(code) => drop(sender.send(Err(code))),
        });
        (operation, receiver)
    }

    /// Responds once a later record is committed.
    pub fn confirm_leadership() -> (Operation<Self>, oneshot::Receiver<CoordinatorResult<()>>) {
        let (sender, receiver) = oneshot::channel();
        let operation: Operation<Self> = Box::new(move |shard| match shard {
            Ok((this, _)) => this.read_barrier.enqueue(sender),
            Err(code) => drop(sender.send(Err(code))),
        });
        (operation, receiver)
    }

    pub fn list(&self) -> Vec<GroupOverview> {
        self.groups.list().collect()
    }

    fn replay_record(&mut self, now: Now, record: &RecordRef<'_>, producer_id: Option<i64>) {
        let Some(key) = record.key else { return };
        // A transactional record may yet be aborted.
        if producer_id.is_none() {
            self.damage.replaced(key);
        }
        match decode(key, record.value) {
            Ok(decoded) => self.groups.replay(now, decoded, producer_id),
            // A record from a newer version must not prevent loading the others.
            Err(e) => tracing::warn!(
                partition = self.partition,
                offset = record.offset,
                "a record of the offsets topic cannot be read: {e}"
            ),
        }
    }

    fn schedule_timers(&mut self) {
        for group in self.touched.drain(..) {
            let Some(at) = self.groups.wake_at(&group) else { continue };
            if self.deadlines.get(&group).is_none_or(|scheduled| at < *scheduled) {
                self.deadlines.insert(group.clone(), at);
                self.timers.push(Reverse((at, group)));
            }
        }
        debug_assert!(self.deadlines.len() <= self.timers.len(), "a deadline has no timer");
    }
}

impl StateMachine for GroupMachine {
    const TOPIC: &'static str = OFFSETS_TOPIC;
    const LOG_DRIVEN: bool = false;
    type Context = Arc<GroupContext>;
    type Continuation = GroupWrite;

    fn new(context: &Self::Context, partition: i32, seed: u64) -> Self {
        Self {
            groups: GroupMetadataManager::new(context.config.clone()),
            context: context.clone(),
            partition,
            rng: Rng::seeded(seed),
            damage: Damage::default(),
            replay_started: false,
            last_token: 0,
            waiting: HashMap::new(),
            timers: BinaryHeap::new(),
            deadlines: HashMap::new(),
            effects: Effects::default(),
            touched: Vec::new(),
            batch_kind: BatchKind::Plain,
            marker: None,
            read_barrier: ReadBarrier::default(),
        }
    }

    /// Skips corruption; see [`Damage`].
    fn replay(&mut self, now: Now, entry: LogEntry<'_>) -> Result<(), String> {
        let partition = self.partition;
        // Restored groups need their settings. Unlike `on_loaded`, this runs without any lock.
        if !std::mem::replace(&mut self.replay_started, true) {
            self.groups.set_image(self.context.image());
        }
        match entry {
            LogEntry::Record(record) => self.replay_record(now, &record, None),
            LogEntry::Transactional { producer_id, record } => {
                self.replay_record(now, &record, Some(producer_id));
            }
            LogEntry::Marker { producer_id, commit } => {
                self.groups.end_transaction(producer_id, commit);
            }
            LogEntry::Corrupt(record) => {
                self.damage.corrupt(record.offset, record.key.unwrap_or_default());
            }
            LogEntry::Unreadable { offset, records, reason } => {
                // A lost marker would leave its offsets unstable for ever, or let the producer's
                // next marker commit aborted ones.
                let discarded_transactions = self.groups.abort_open_transactions();
                tracing::warn!(
                    partition,
                    records,
                    discarded_transactions,
                    "the offsets topic cannot be read from offset {offset}: {reason}"
                );
                self.damage.unreadable(offset, records);
            }
        }
        Ok(())
    }

    fn on_loaded(&mut self, now: Now) {
        if let Some(summary) = std::mem::take(&mut self.damage).summary() {
            tracing::error!(partition = self.partition, "the offsets topic is damaged: {summary}");
        }
        for group in self.groups.loaded(now, &mut self.effects) {
            tracing::warn!(group, "deleted membership records that cannot be decoded");
        }
        // In a cluster, embedded members may belong to another broker's process.
        let standalone = || self.context.membership.upgrade().is_some_and(|m| !m.is_member());
        if self.context.evict_embedded.load(Ordering::Acquire) && standalone() {
            self.groups.evict_hosts(
                &|name| name.starts_with(host::EMBEDDED),
                now,
                &mut self.effects,
            );
        }
        self.on_process_ended(now);
    }

    /// A classic group stores an eviction only with its next assignment, so a load may bring back
    /// the members of a process that ended several owners ago.
    fn on_process_ended(&mut self, now: Now) {
        if let Some(running) = self.context.membership.upgrade().map(|m| m.processes.running()) {
            let is_dead = |name: &str| host::process(name).is_some_and(|id| !running.contains(&id));
            self.groups.evict_hosts(&is_dead, now, &mut self.effects);
        }
        self.touched = self.groups.iter().map(|group| group.id.clone()).collect();
    }

    fn poll_write(&mut self) -> Option<(Vec<KeyValue>, Self::Continuation)> {
        for (token, reply) in self.effects.replies.drain(..) {
            debug_assert!(token <= self.last_token, "a reply to an unknown request");
            if let Some(sender) = self.waiting.remove(&token) {
                // The client may have disconnected.
                drop(sender.send(Ok(reply)));
            }
        }
        if let Some(marker) = self.marker.take() {
            return Some((Vec::new(), marker));
        }
        let mut batch_kind = std::mem::take(&mut self.batch_kind);
        if self.effects.appends.is_empty() {
            self.schedule_timers();
            let begins = self.read_barrier.begin_round();
            return begins.then(|| (vec![no_op_record()], GroupWrite::ReadBarrier));
        }
        let (mut records, mut then) = (Vec::new(), Vec::new());
        for append in self.effects.appends.drain(..) {
            if matches!(append.after, AfterAppend::Membership) {
                debug_assert!(!matches!(batch_kind, BatchKind::Transactional { .. }));
                batch_kind = BatchKind::Applied;
            }
            records.extend(append.records);
            then.push((append.group, append.after));
        }
        Some((records, GroupWrite::Records(batch_kind, then)))
    }

    fn batch_kind(write: &GroupWrite) -> BatchKind {
        match write {
            GroupWrite::Records(kind, _) => *kind,
            GroupWrite::Marker(marker, _) => BatchKind::Marker(*marker),
            GroupWrite::ReadBarrier => BatchKind::Plain,
        }
    }

    fn on_write_complete(&mut self, now: Now, write: GroupWrite, result: Result<(), Code>) {
        match write {
            GroupWrite::Records(_, appends) => {
                for (group, after) in appends {
                    self.groups.on_appended(now, &group, after, result, &mut self.effects);
                    self.touched.push(group);
                }
            }
            GroupWrite::Marker(marker, sender) => {
                if result.is_ok() {
                    self.groups.end_transaction(marker.producer_id, marker.commit);
                }
                // The request may have timed out.
                let _ = sender.send(result);
            }
            GroupWrite::ReadBarrier => self.read_barrier.complete_round(result),
        }
    }

    fn next_deadline(&self) -> Option<i64> {
        self.timers.peek().map(|Reverse((at, _))| *at)
    }

    fn on_deadline(&mut self, now: Now) {
        let Some(Reverse((at, group))) = self.timers.pop() else { return };
        debug_assert!(at <= now.mono_ms, "a timer fired early");
        if self.deadlines.get(&group) == Some(&at) {
            self.deadlines.remove(&group);
            self.groups.on_time(now, &group, &mut self.effects);
            self.touched.push(group);
        }
    }

    fn expire(&mut self, now: Now) {
        self.groups.expire(now, &mut self.effects);
    }

    fn on_topics_deleted(&mut self, topics: &DeletedTopics) {
        self.groups.topics_deleted(topics, &mut self.effects);
    }

    fn on_resignation(&mut self, now: Now) {
        let handover = Handover { until_ms: now.mono_ms + HANDOVER_MS, groups: self.list() };
        self.context.handovers.lock().insert(self.partition, handover);
    }

    fn fail_pending(&mut self, code: Code) {
        self.groups.fail_pending(code, &mut self.effects);
    }
}
