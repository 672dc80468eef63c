//! How the replicas of one partition agree: its leader and its followers as machines without a log,
//! a socket or a clock.
//!
//! Owns: what is visible and acknowledged, who is proposed for the ISR, where a follower cuts its
//! log. Does not own: the log (the shell says how far it is written and synced, and asks it where
//! epochs end), who leads (`image`), the connections.
//!
//! The two classes of durability differ in one number: a replica *holds* what it has synced under
//! `fsync`, and what it has written under `page-cache`. A follower's fetch asks from what it holds,
//! which is the acknowledgement.
//!
//! Roles come from the metadata log alone and in its order, also the ISR that a leader itself asked
//! for. So nobody acts on an ISR without the settings and elections that were decided before it.

mod follower;
mod leader;
mod repair;
#[cfg(test)]
mod tests;

use crate::image::PartitionRole;

pub use follower::{Follower, FollowerStep};
pub use leader::{IsrProposal, Leader, LogMatch, ReplicaFetch};
pub use repair::{Repair, RepairInput, RepairStep, damaged_leader_resigns};

/// How far a replica's log is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReplicaEnds {
    /// The offset after the last record that is written.
    pub appended: i64,
    /// The offset after the last record that is synced.
    pub durable: i64,
}

impl ReplicaEnds {
    /// The offset after the last record that counts.
    pub fn acknowledged(self, page_cache: bool) -> i64 {
        if page_cache { self.appended } else { self.durable }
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
    /// Nobody leads.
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

    /// Takes on what the metadata log says now. True when a leader epoch of this broker began: the
    /// log notes it at its end before the next record (Kafka's `leader-epoch-checkpoint`), so that
    /// it can say where every earlier epoch ended.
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
