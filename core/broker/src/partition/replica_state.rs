//! The replica state machine, plus leader epoch and flags in one atomic for lock-free reads.
//!
//! The `state` lock is never held during an append or truncation, because the log's callback takes
//! it on the group commit thread. `follower_write` covers those, and the callback does not take it.

use crate::partition::changes::FollowerSessions;
use crate::task::waiters::Waiters;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use wellhead_log::{LogEnds, PartitionLog};
use wellhead_state::replica::{Replica, ReplicaEnds};

/// The leader epoch, whether this node leads, and whether the ISR is large enough.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderState(i64);

impl LeaderState {
    const IS_LEADER: i64 = 1;
    const HAS_MIN_ISR: i64 = 2;

    pub(crate) fn new(epoch: i32, is_leader: bool, has_min_isr: bool) -> LeaderState {
        let flag = |yes: bool, bit: i64| if yes { bit } else { 0 };
        LeaderState(
            i64::from(epoch) << 2
                | flag(is_leader, Self::IS_LEADER)
                | flag(has_min_isr, Self::HAS_MIN_ISR),
        )
    }
    pub(crate) fn sole_replica(epoch: i32) -> LeaderState {
        LeaderState::new(epoch, true, true)
    }
    pub fn leader_epoch(self) -> i32 {
        (self.0 >> 2) as i32
    }
    pub fn is_leader(self) -> bool {
        self.0 & Self::IS_LEADER != 0
    }
    /// Whether the ISR has at least `min.insync.replicas` members, as acks=all requires.
    pub fn has_min_isr(self) -> bool {
        self.0 & Self::HAS_MIN_ISR != 0
    }
}

pub(crate) struct State {
    pub replica: Replica,
    /// -1 until a role is assigned.
    pub partition_epoch: i32,
    /// It has been in the ISR under a leader since it was opened.
    pub was_in_sync: bool,
    /// It may have been away for longer than tombstones are kept; see `Partition::missed_deletes`.
    pub may_be_stale: bool,
    /// The partition's last leader, or -1.
    pub last_leader: i32,
    /// The leader's epoch and log start, until `Partition::adopt_starts` has made that durable.
    pub pending_start: Option<(i32, i64)>,
    /// On a leader, the followers with a full disk, and when each last said so.
    pub full_followers: Vec<(i32, i64)>,
    /// Why a follower's fetch last failed, until `replication::progress` takes it.
    pub fetch_error: Option<Arc<str>>,
}

/// The state that a partition's requests, its fetcher and its log's callback share.
pub struct ReplicaState {
    leader_state: AtomicI64,
    /// False for a sole replica, which needs no state machine.
    pub(crate) replicated: AtomicBool,
    pub(crate) state: Mutex<State>,
    /// Held while a leader's response is applied to the log.
    pub(crate) follower_write: Mutex<()>,
    /// Woken by high watermark and leader changes, and by a follower's syncs.
    pub(crate) waiters: Arc<Waiters>,
    /// Followers that wait for records or a watermark.
    pub(crate) followers: Arc<FollowerSessions>,
}

impl ReplicaState {
    pub(crate) fn new(
        epoch: i32,
        waiters: Arc<Waiters>,
        followers: Arc<FollowerSessions>,
    ) -> ReplicaState {
        ReplicaState {
            leader_state: AtomicI64::new(LeaderState::sole_replica(epoch).0),
            replicated: AtomicBool::new(false),
            state: Mutex::new(State {
                replica: Replica::Idle { watermark: 0 },
                partition_epoch: -1,
                was_in_sync: false,
                may_be_stale: false,
                last_leader: -1,
                pending_start: None,
                full_followers: Vec::new(),
                fetch_error: None,
            }),
            follower_write: Mutex::new(()),
            waiters,
            followers,
        }
    }

    pub(crate) fn leader_state(&self) -> LeaderState {
        LeaderState(self.leader_state.load(Ordering::Acquire))
    }
    pub(crate) fn set_leaderless(&self, epoch: i32) {
        self.set_leader_state(LeaderState::new(epoch, false, false));
    }
    pub(crate) fn set_leader_state(&self, leader_state: LeaderState) {
        self.leader_state.store(leader_state.0, Ordering::Release);
    }

    /// Asserts that the lock-free fields agree with the state machine, whose lock the caller holds.
    pub(crate) fn assert_consistent(&self, replica: &Replica) {
        if !cfg!(debug_assertions) {
            return;
        }
        let published = self.leader_state();
        match replica {
            Replica::Leader(leader) => debug_assert_eq!(
                published,
                LeaderState::new(leader.epoch(), true, leader.writable().is_ok()),
                "the published leader state is stale"
            ),
            Replica::Follower(follower) => debug_assert_eq!(
                published,
                LeaderState::new(follower.leader_epoch(), false, false),
                "a follower is published as a leader or with another epoch"
            ),
            Replica::Idle { .. } => debug_assert!(
                !published.is_leader() || !self.replicated.load(Ordering::Acquire),
                "a replicated partition leads without tracking its followers"
            ),
        }
    }

    /// The log's callback after an append or a sync.
    pub(crate) fn on_log_advance(&self, log: &Weak<PartitionLog>) {
        if !self.replicated.load(Ordering::Acquire) {
            return self.waiters.wake();
        }
        let Some(log) = log.upgrade() else { return };
        let moved = match &mut self.state.lock().replica {
            Replica::Leader(leader) => {
                // An unusable log has no valid end offsets.
                if let Ok(e) = log.ends() {
                    leader.on_log_advanced(replica_ends(e));
                }
                set_high_watermark(&log, leader.watermark())
            }
            // A follower asks for more once its records are synced.
            _ => true,
        };
        if moved || log.failed().is_some() {
            self.waiters.wake();
        }
        self.followers.wake();
    }
    pub(crate) fn wake(&self) {
        self.waiters.wake();
        self.followers.wake();
    }
}

/// Zero for an unusable log, which reports its error on the next read.
pub(crate) fn log_ends(log: &PartitionLog) -> ReplicaEnds {
    log.ends().map_or_default(replica_ends)
}

pub(crate) fn replica_ends(ends: LogEnds) -> ReplicaEnds {
    let LogEnds { appended, durable, unsynced_transaction } = ends;
    ReplicaEnds { appended, durable, unsynced_transaction }
}

/// Returns whether the high watermark moved.
pub(crate) fn set_high_watermark(log: &PartitionLog, watermark: i64) -> bool {
    log.set_high_watermark(watermark).unwrap_or_else(|e| {
        log.report(&e);
        false
    })
}
