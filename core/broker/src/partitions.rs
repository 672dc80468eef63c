//! The node's partitions as handlers use them: a log and those who wait for it. Owns: the registry
//! of open partitions, when their waiters are woken. Does not own: what exists (the metadata
//! image), the bytes (`log`), what a partition does as one of several replicas (`replicas`).
//!
//! Invariant: a waiter registers first and looks second, and the log advances first and wakes
//! second, so no advance is missed.

pub use crate::waiters::{Wait, Waiters};

use crate::blocking::Blocking;
use crate::changes::FollowerSessions;
use crate::replica_state::{LeaderState, ReplicaState};
use parking_lot::RwLock;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::env::Clock;
use wellhead_base::limits::DURABILITY_WAIT_MS_MAX;
use wellhead_base::meter::Counter;
use wellhead_base::{Code, TopicId};
use wellhead_log::{AppendError, AppendInfo, AppendOrigin, AppendResult, LogError, PartitionLog};
use wellhead_state::replica::Replica;

/// One partition.
pub struct Partition {
    pub log: Arc<PartitionLog>,
    /// What the metadata said when it was opened, and for as long as nobody assigns it; see
    /// [`Partition::standing`].
    pub leader_epoch: i32,
    /// Woken when what is visible moved, or who leads.
    pub waiters: Arc<Waiters>,
    /// Told also of records that are not visible yet.
    pub followers: Arc<FollowerSessions>,
    pub(crate) replica_state: Arc<ReplicaState>,
    /// Since it was opened: records and bytes of producers, and bytes that readers were sent.
    pub records_in: Counter,
    pub bytes_in: Counter,
    pub bytes_out: Counter,
    loaded: AtomicBool,
}

impl Partition {
    pub fn new(log: Arc<PartitionLog>, leader_epoch: i32) -> Partition {
        let (waiters, followers) =
            (Arc::new(Waiters::default()), Arc::new(FollowerSessions::default()));
        let replica_state =
            Arc::new(ReplicaState::new(leader_epoch, waiters.clone(), followers.clone()));
        let (hook, weak) = (replica_state.clone(), Arc::downgrade(&log));
        log.set_on_advance(Arc::new(move || hook.on_log_advance(&weak)));
        Partition {
            log,
            leader_epoch,
            waiters,
            followers,
            replica_state,
            records_in: Counter::default(),
            bytes_in: Counter::default(),
            bytes_out: Counter::default(),
            loaded: AtomicBool::new(false),
        }
    }

    /// Reads the log's files where that may take long, which is after an unclean stop: the runtime
    /// is told, so that the other tasks of this worker go on elsewhere. A failure is kept by the
    /// log and answered by whatever is asked of it next.
    pub fn recover(&self, blocking: Blocking) {
        if !self.loaded.load(Ordering::Acquire) {
            let _ = blocking.in_place(|| self.log.load());
            self.loaded.store(true, Ordering::Release);
        }
    }

    /// What this node is to the partition now. Costs one atomic load.
    pub fn leader_state(&self) -> LeaderState {
        self.replica_state.leader_state()
    }
    /// Whether this node leads it: NOT_LEADER_OR_FOLLOWER if not. Costs one atomic load.
    pub fn check_leader(&self) -> Result<(), Code> {
        if self.leader_state().is_leader() { Ok(()) } else { Err(Code::NOT_LEADER_FOR_PARTITION) }
    }
    /// The leader epoch that this node was told last.
    pub fn leader_epoch(&self) -> i32 {
        self.leader_state().leader_epoch()
    }
    /// Whether this node leads it, and still in this very epoch.
    pub fn is_leader_in(&self, epoch: i32) -> bool {
        let leader_state = self.leader_state();
        leader_state.is_leader() && leader_state.leader_epoch() == epoch
    }
    /// Whether another replica could lead as well as this one does.
    pub fn others_in_sync(&self) -> bool {
        matches!(&self.replica_state.state.lock().replica, Replica::Leader(l) if l.role().isr.len() > 1)
    }

    /// Appends batches in place; see `PartitionLog::append`. Takes microseconds and does not wait
    /// for durability.
    pub fn append(
        &self,
        batches: &mut [u8],
        origin: AppendOrigin,
        clock: &dyn Clock,
    ) -> Result<AppendResult, AppendError> {
        self.append_as(self.leader_state(), batches, origin, clock)
    }
    /// The same of what was decided in this leader epoch, and holds in no other.
    pub(crate) fn append_in_epoch(
        &self,
        epoch: i32,
        batches: &mut [u8],
        origin: AppendOrigin,
        clock: &dyn Clock,
    ) -> Result<AppendResult, AppendError> {
        self.append_as(
            LeaderState::new(epoch, self.is_leader_in(epoch), true),
            batches,
            origin,
            clock,
        )
    }
    fn append_as(
        &self,
        leader_state: LeaderState,
        batches: &mut [u8],
        origin: AppendOrigin,
        clock: &dyn Clock,
    ) -> Result<AppendResult, AppendError> {
        if !leader_state.is_leader() {
            let message = "this node does not lead the partition".to_owned();
            return Err(AppendError {
                code: Code::NOT_LEADER_FOR_PARTITION,
                message,
                record_errors: Vec::new(),
            });
        }
        let info = AppendInfo {
            leader_epoch: leader_state.leader_epoch(),
            origin,
            now_ms: clock.wall_ms(),
        };
        let appended = self.log.append(batches, info).map_err(|e| {
            // Another replica leads in a moment (`cluster::room`): the producer is to ask again.
            let retriable = e.is_full() && self.others_in_sync();
            if retriable { AppendError { code: Code::KAFKA_STORAGE_ERROR, ..e } } else { e }
        })?;
        if !appended.duplicate {
            self.records_in
                .add((appended.last_offset + 1).saturating_sub(appended.base_offset).max(0) as u64);
            self.bytes_in.add(batches.len() as u64);
        }
        Ok(appended)
    }

    /// Whether the record at `offset`, written in this leader epoch, is visible here and so on
    /// every replica that may lead; None while it may still become so.
    pub fn acknowledged(&self, offset: i64, leader_epoch: i32) -> Option<Result<(), Code>> {
        let visible = self.log.high_watermark() > offset;
        // After it: another leadership is known here before the log changes for it.
        let leader_state: LeaderState = self.leader_state();
        Some(if !leader_state.is_leader() {
            Err(Code::NOT_LEADER_FOR_PARTITION)
        } else if visible {
            // Another leader may have put another record there meanwhile.
            let same = leader_state.leader_epoch() == leader_epoch
                || self.log.epoch_of(offset) == leader_epoch;
            if same { Ok(()) } else { Err(Code::NOT_LEADER_FOR_PARTITION) }
        } else if let Some(e) = self.log.failed() {
            Err(e.code())
        } else if !leader_state.has_min_isr() {
            Err(Code::NOT_ENOUGH_REPLICAS_AFTER_APPEND)
        } else {
            return None;
        })
    }

    /// Waits until `offset` is visible, this node leads no more, the log failed, or `deadline`.
    pub async fn wait_committed(&self, offset: i64, deadline: Instant) -> Result<(), Code> {
        self.wait_committed_in(offset, self.leader_state().leader_epoch(), deadline).await
    }
    /// The same of a record that was written in this leader epoch.
    pub async fn wait_committed_in(
        &self,
        offset: i64,
        leader_epoch: i32,
        deadline: Instant,
    ) -> Result<(), Code> {
        if let Some(done) = self.acknowledged(offset, leader_epoch) {
            return done;
        }
        let mut wait = Wait::new();
        wait.on(&self.waiters);
        loop {
            if let Some(done) = self.acknowledged(offset, leader_epoch) {
                return done;
            }
            if !wait.woken(deadline).await {
                return Err(Code::REQUEST_TIMED_OUT);
            }
        }
    }
}

/// What was appended to some partitions at one moment and was not visible yet.
#[derive(Default)]
pub struct PendingAppends(Vec<(Arc<Partition>, i64)>);

impl PendingAppends {
    /// Adds what is appended to `partition` by now.
    pub fn add(&mut self, partition: &Arc<Partition>) {
        if let Ok(o) = partition.log.offsets()
            && o.high_watermark < o.log_end
        {
            self.0.push((partition.clone(), o.log_end - 1));
        }
    }
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
    /// Waits until all of it is visible, or cannot become so, or `SETTLE_MS_MAX` passed. A producer
    /// with acks=1 is answered at its append; who then asks where the log ends is told an end that
    /// has the record, as by a Kafka broker without followers.
    pub async fn wait_committed(self) {
        let deadline = Instant::now() + Duration::from_millis(DURABILITY_WAIT_MS_MAX);
        for (partition, last) in self.0 {
            let _ = partition.wait_committed(last, deadline).await;
        }
    }
}

/// The partitions that were used since the start.
#[derive(Default)]
pub struct Partitions {
    open: RwLock<HashMap<(TopicId, i32), Arc<Partition>>>,
}

impl Partitions {
    pub fn get(&self, topic: TopicId, partition: i32) -> Option<Arc<Partition>> {
        self.open.read().get(&(topic, partition)).cloned()
    }
    /// The partition, opened with `open` if it was not. The caller holds the metadata image, in
    /// which the topic exists, so that a deletion of the topic comes wholly before or wholly after.
    pub fn get_or_open(
        &self,
        topic: TopicId,
        partition: i32,
        leader_epoch: i32,
        open: impl FnOnce() -> Result<Arc<PartitionLog>, LogError>,
    ) -> Result<Arc<Partition>, LogError> {
        self.get_or_insert(topic, partition, || Ok(Partition::new(open()?, leader_epoch)))
    }
    /// The same in a cluster: this node leads it once [`Partition::assign`] has said so, and not
    /// before.
    pub fn get_or_open_idle(
        &self,
        topic: TopicId,
        partition: i32,
        leader_epoch: i32,
        open: impl FnOnce() -> Result<Arc<PartitionLog>, LogError>,
    ) -> Result<Arc<Partition>, LogError> {
        self.get_or_insert(topic, partition, || {
            let p = Partition::new(open()?, leader_epoch);
            p.replica_state.set_leaderless(leader_epoch);
            Ok(p)
        })
    }
    fn get_or_insert(
        &self,
        topic: TopicId,
        partition: i32,
        make: impl FnOnce() -> Result<Partition, LogError>,
    ) -> Result<Arc<Partition>, LogError> {
        if let Some(p) = self.get(topic, partition) {
            return Ok(p);
        }
        let mut map = self.open.write();
        if let Some(p) = map.get(&(topic, partition)) {
            return Ok(p.clone());
        }
        let p = Arc::new(make()?);
        map.insert((topic, partition), p.clone());
        Ok(p)
    }
    pub fn remove(&self, topic: TopicId, partition: i32) -> Option<Arc<Partition>> {
        self.open.write().remove(&(topic, partition))
    }
    /// The open partitions with their topic's id and number.
    pub fn all(&self) -> Vec<(TopicId, i32, Arc<Partition>)> {
        self.open.read().iter().map(|((t, p), x)| (*t, *p, x.clone())).collect()
    }
}
