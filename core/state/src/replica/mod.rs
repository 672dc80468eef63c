//! The replication protocol of one partition as leader and follower state machines, without I/O.
//! They decide the high watermark, ISR proposals and truncation.
//!
//! A replica acknowledges its synced offset under `fsync`, and its appended offset under
//! `page-cache`. Transactional batches are acknowledged only when synced, in both classes.
//!
//! Roles and ISRs come only from the metadata log, even those that the leader proposed. So a
//! replica never acts on an ISR without the config changes and elections that preceded it.

mod follower;
mod leader;
mod repair;
#[cfg(test)]
mod tests;

use crate::image::PartitionRole;

pub use follower::{Follower, FollowerStep};
pub use leader::{IsrProposal, Leader, LogMatch, ReplicaFetch};
pub use repair::{Repair, RepairInput, RepairStep, damaged_leader_resigns};

/// A replica's appended and durable end offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReplicaEnds {
    /// The offset after the last record that is written.
    pub appended: i64,
    /// The offset after the last record that is synced.
    pub durable: i64,
    /// Set while a transactional batch or marker is unsynced. None lies below this offset.
    pub unsynced_transaction: Option<i64>,
}

impl ReplicaEnds {
    /// The end offset that this replica may acknowledge.
    pub fn acknowledged(self, page_cache: bool) -> i64 {
        if page_cache { self.unsynced_transaction.unwrap_or(self.appended) } else { self.durable }
    }
}

/// The answer of `OffsetForLeaderEpoch`: the largest epoch not above the one asked for, and the
/// offset after its last record; -1 for both where the log knows none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEnd {
    pub epoch: i32,
    pub end: i64,
}

/// One partition on one broker.
#[derive(Debug)]
pub enum Replica {
    Leader(Leader),
    Follower(Follower),
    /// The partition has no leader.
    Idle {
        watermark: i64,
    },
}

impl Replica {
    /// The watermark that this replica may show.
    pub fn watermark(&self) -> i64 {
        match self {
            Self::Leader(l) => l.watermark(),
            Self::Follower(f) => f.watermark(),
            Self::Idle { watermark } => *watermark,
        }
    }

    /// Applies the current metadata. Returns true if this broker has started a leader epoch, which
    /// the caller must record in the log before the next append.
    #[must_use]
    pub fn assign(&mut self, now_ms: i64, me: i32, role: PartitionRole, ends: ReplicaEnds) -> bool {
        let watermark = self.watermark();
        if role.leader != me {
            match self {
                Self::Follower(f) if f.leader_epoch() == role.leader_epoch => f.assign(&role),
                _ if role.leader < 0 => *self = Self::Idle { watermark },
                _ => *self = Self::Follower(Follower::new(&role, watermark)),
            }
            return false;
        }
        if let Self::Leader(l) = self
            && l.epoch() == role.leader_epoch
        {
            l.assign(now_ms, role);
            return false;
        }
        *self = Self::Leader(Leader::new(now_ms, me, role, ends, watermark));
        true
    }
}
