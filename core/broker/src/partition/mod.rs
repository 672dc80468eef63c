//! A partition on this node (Kafka's `Partition`): its log, its replica state, and the requests
//! that wait for it. A record is committed once it is below the high watermark.

pub mod changes;
pub mod fetch_session;
mod handover;
pub(crate) mod open_transactions;
pub mod replica;
pub mod replica_state;
pub mod throttle;

use crate::task::waiters::{Wait, Waiters};

use crate::partition::changes::FollowerSessions;
use crate::partition::replica_state::{LeaderState, ReplicaState};
use crate::task::blocking::Blocking;
use parking_lot::RwLock;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::env::Clock;
use wellhead_base::limits::DURABILITY_WAIT_MS_MAX;
use wellhead_base::meter::Counter;
use wellhead_base::{Code, Error, TopicId};
use wellhead_log::{
    AppendCondition, AppendError, AppendIfOutcome, AppendInfo, AppendOrigin, AppendResult,
    LogError, PartitionLog,
};
use wellhead_record::EndTxnMarker;
use wellhead_state::replica::Replica;

/// An open partition.
pub struct Partition {
    pub log: Arc<PartitionLog>,
    /// The epoch when it was opened. [`Partition::leader_state`] has the current one.
    pub leader_epoch: i32,
    /// Woken when the high watermark or the leader changes.
    pub waiters: Arc<Waiters>,
    /// Also woken by uncommitted appends.
    pub followers: Arc<FollowerSessions>,
    pub(crate) replica_state: Arc<ReplicaState>,
    /// Counters since the partition was opened.
    pub records_in: Counter,
    pub bytes_in: Counter,
    pub bytes_out: Counter,
    pub(crate) confirmations: LeadershipRounds,
    loaded: AtomicBool,
}

/// The rounds in which `cluster::leadership` has asked the followers, numbered from 0.
#[derive(Default)]
pub(crate) struct LeadershipRounds {
    pub started: AtomicU64,
    /// Locked while a round is in flight.
    pub last: tokio::sync::Mutex<Option<LeadershipRound>>,
}

/// A finished round's number, leader epoch and result.
type LeadershipRound = (u64, i32, Result<(), Error>);

impl Partition {
    pub fn new(log: Arc<PartitionLog>, leader_epoch: i32) -> Partition {
        Self::with_state(log, ReplicaState::new(leader_epoch, Arc::default(), Arc::default()))
    }

    fn with_state(log: Arc<PartitionLog>, state: ReplicaState) -> Partition {
        let (waiters, followers) = (state.waiters.clone(), state.followers.clone());
        let (leader_epoch, replica_state) = (state.leader_state().leader_epoch(), Arc::new(state));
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
            confirmations: LeadershipRounds::default(),
            loaded: AtomicBool::new(false),
        }
    }

    /// Loads the log, which may be slow after an unclean shutdown. The log keeps any error and
    /// returns it on its next use.
    pub fn recover(&self, blocking: Blocking) {
        if !self.loaded.load(Ordering::Acquire) {
            let _ = blocking.in_place(|| self.log.load());
            self.loaded.store(true, Ordering::Release);
        }
    }

    /// Lock-free.
    pub fn leader_state(&self) -> LeaderState {
        self.replica_state.leader_state()
    }
    /// Lock-free.
    pub fn check_leader(&self) -> Result<(), Code> {
        if self.leader_state().is_leader() { Ok(()) } else { Err(Code::NOT_LEADER_OR_FOLLOWER) }
    }
    /// The current leader epoch.
    pub fn leader_epoch(&self) -> i32 {
        self.leader_state().leader_epoch()
    }
    pub fn is_leader_in(&self, epoch: i32) -> bool {
        let leader_state = self.leader_state();
        leader_state.is_leader() && leader_state.leader_epoch() == epoch
    }
    /// Whether this node leads and the ISR has other members.
    pub fn others_in_sync(&self) -> bool {
        let state = self.replica_state.state.lock();
        matches!(&state.replica, Replica::Leader(l) if l.role().isr.len() > 1)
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
    /// Appends a transaction marker. Like acks=all, it needs `min.insync.replicas`.
    pub fn append_marker(
        &self,
        marker: &TxnMarker,
        clock: &dyn Clock,
    ) -> Result<AppendResult, AppendError> {
        let state = self.leader_state();
        if state.is_leader() && !state.has_min_isr() {
            return Err(AppendError {
                code: Code::NOT_ENOUGH_REPLICAS,
                message: "the ISR is smaller than min.insync.replicas".to_owned(),
                record_errors: Vec::new(),
            });
        }
        self.append_as(state, &mut marker.to_batch(clock.wall_ms()), marker.origin(), clock)
    }
    /// Appends only if this node still leads in `epoch`.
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
            return Err(not_leader());
        }
        let info = AppendInfo {
            leader_epoch: leader_state.leader_epoch(),
            origin,
            now_ms: clock.wall_ms(),
        };
        let appended = self.log.append(batches, info).map_err(|e| self.append_error(e))?;
        self.count_append(&appended, batches.len());
        Ok(appended)
    }
    /// Appends a client's batch if this node still leads in `leader_epoch` and the condition holds.
    pub(crate) fn append_if(
        &self,
        leader_epoch: i32,
        batch: &mut [u8],
        condition: AppendCondition<'_>,
        clock: &dyn Clock,
    ) -> Result<AppendIfOutcome, AppendError> {
        if !self.is_leader_in(leader_epoch) {
            return Err(not_leader());
        }
        let info =
            AppendInfo { leader_epoch, origin: AppendOrigin::Client, now_ms: clock.wall_ms() };
        let outcome =
            self.log.append_if(batch, info, condition).map_err(|e| self.append_error(e))?;
        if let AppendIfOutcome::Appended(appended, _) = &outcome {
            self.count_append(appended, batch.len());
        }
        Ok(outcome)
    }
    fn append_error(&self, e: AppendError) -> AppendError {
        // Another replica will take over (`cluster::disk_full`), so the error is retriable.
        let retriable = e.is_full() && self.others_in_sync();
        if retriable { AppendError { code: Code::KAFKA_STORAGE_ERROR, ..e } } else { e }
    }
    fn count_append(&self, appended: &AppendResult, bytes: usize) {
        if !appended.duplicate {
            self.records_in
                .add((appended.last_offset + 1).saturating_sub(appended.base_offset).max(0) as u64);
            self.bytes_in.add(bytes as u64);
        }
    }

    /// Whether the record at `offset`, appended in `leader_epoch`, is committed. None while that is
    /// undecided.
    pub fn acknowledged(&self, offset: i64, leader_epoch: i32) -> Option<Result<(), Code>> {
        let visible = self.log.high_watermark() > offset;
        // Read after the high watermark: a leader change is published before the log changes.
        let leader_state: LeaderState = self.leader_state();
        Some(if !leader_state.is_leader() {
            Err(Code::NOT_LEADER_OR_FOLLOWER)
        } else if visible {
            // Another leader may have replaced the record.
            let same = leader_state.leader_epoch() == leader_epoch
                || self.log.epoch_of(offset) == leader_epoch;
            if same { Ok(()) } else { Err(Code::NOT_LEADER_OR_FOLLOWER) }
        } else if let Some(e) = self.log.failed() {
            Err(e.code())
        } else if !leader_state.has_min_isr() {
            Err(Code::NOT_ENOUGH_REPLICAS_AFTER_APPEND)
        } else {
            return None;
        })
    }

    /// Waits until `offset` is committed, leadership is lost, the log fails, or `deadline` passes.
    pub async fn wait_committed(&self, offset: i64, deadline: Instant) -> Result<(), Code> {
        self.wait_committed_in(offset, self.leader_state().leader_epoch(), deadline).await
    }
    /// The same for a record that was appended in `leader_epoch`.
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

fn not_leader() -> AppendError {
    let message = "this node does not lead the partition".to_owned();
    AppendError { code: Code::NOT_LEADER_OR_FOLLOWER, message, record_errors: Vec::new() }
}

/// The end of a producer's transaction in one partition.
#[derive(Debug, Clone, Copy)]
pub struct TxnMarker {
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// -1 for an administrator's abort.
    pub coordinator_epoch: i32,
    pub commit: bool,
    /// Transaction protocol v2 (KIP-890): the epoch is above that of the transaction's batches.
    pub v2: bool,
    /// The marker is rejected unless the open transaction starts at this offset.
    pub only_if_open_at: Option<i64>,
    /// The timestamp of all markers of the transaction, by which a reader matches its partitions.
    pub decided_ms: Option<i64>,
}

impl TxnMarker {
    pub fn to_batch(self, now_ms: i64) -> Vec<u8> {
        EndTxnMarker { commit: self.commit, coordinator_epoch: self.coordinator_epoch }.to_batch(
            self.producer_id,
            self.producer_epoch,
            self.decided_ms.unwrap_or(now_ms),
        )
    }
    pub fn origin(self) -> AppendOrigin {
        AppendOrigin::Marker { v2: self.v2, only_if_open_at: self.only_if_open_at }
    }
}

/// The uncommitted appends of several partitions at one point in time.
#[derive(Default)]
pub struct PendingAppends(Vec<(Arc<Partition>, i64)>);

impl PendingAppends {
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
    /// Waits at most `SETTLE_MS_MAX`. An acks=1 producer gets its response before the commit, but
    /// must then see an end offset that includes its record, as on a single Kafka broker.
    pub async fn wait_committed(self) {
        let deadline = Instant::now() + Duration::from_millis(DURABILITY_WAIT_MS_MAX);
        for (partition, last) in self.0 {
            let _ = partition.wait_committed(last, deadline).await;
        }
    }
}

/// The open partitions.
#[derive(Default)]
pub struct Partitions {
    open: RwLock<HashMap<(TopicId, i32), Arc<Partition>>>,
}

impl Partitions {
    pub fn get(&self, topic: TopicId, partition: i32) -> Option<Arc<Partition>> {
        self.open.read().get(&(topic, partition)).cloned()
    }
    /// The caller holds an image that contains the topic, which excludes a concurrent deletion.
    pub fn get_or_open(
        &self,
        topic: TopicId,
        partition: i32,
        leader_epoch: i32,
        open: impl FnOnce() -> Result<Arc<PartitionLog>, LogError>,
    ) -> Result<Arc<Partition>, LogError> {
        self.get_or_insert(topic, partition, || Ok(Partition::new(open()?, leader_epoch)))
    }
    /// For a cluster: the partition has no leader until [`Partition::assign`].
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
    pub(crate) fn replace(&self, topic: TopicId, partition: i32, with: Arc<Partition>) {
        self.open.write().insert((topic, partition), with);
    }
    pub fn remove(&self, topic: TopicId, partition: i32) -> Option<Arc<Partition>> {
        self.open.write().remove(&(topic, partition))
    }
    /// The open partitions with their topic's id and number.
    pub fn all(&self) -> Vec<(TopicId, i32, Arc<Partition>)> {
        self.open.read().iter().map(|((t, p), x)| (*t, *p, x.clone())).collect()
    }
}
