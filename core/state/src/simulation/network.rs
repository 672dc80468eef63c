//! The simulated messages and network faults.

use crate::controller::{
    AlterPartition, BrokerHeartbeat, BrokerRegistration, DirAssignment, HeartbeatResult,
};
use crate::replica::{LogMatch, ReplicaFetch};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::env::Rng;
use wellhead_base::{Code, TopicId};

/// A partition: its topic's id and its number.
pub(super) type Key = (TopicId, i32);
/// The controller's place in the network.
pub(super) const CONTROLLER: i32 = -1;

#[derive(Debug, Clone)]
pub(super) enum Message {
    Register(BrokerRegistration),
    Registered {
        incarnation: TopicId,
        answer: Result<i64, Code>,
    },
    /// With the directories that have failed.
    Beat(BrokerHeartbeat, Vec<TopicId>),
    /// Which directory has which replica.
    Place {
        epoch: i64,
        placed: Vec<DirAssignment>,
    },
    Stands {
        epoch: i64,
        answer: Result<HeartbeatResult, Code>,
    },
    /// The sender's position in the metadata log, and its current read limit.
    ReadLog {
        applied: usize,
    },
    Log {
        end: usize,
    },
    Alter {
        epoch: i64,
        ask: AlterPartition,
    },
    Altered {
        key: Key,
        partition_epoch: i32,
        answer: Result<(), Code>,
    },
    Fetch {
        key: Key,
        number: u64,
        fetch: ReplicaFetch,
    },
    Records {
        key: Key,
        number: u64,
        leader_epoch: i32,
        answer: LogMatch,
        watermark: i64,
        records: Vec<(i32, u64)>,
    },
}

#[derive(Debug, Default)]
pub(super) struct Network {
    /// Keyed by arrival time and a tie-breaker.
    under_way: BTreeMap<(i64, u64), (i32, i32, Message)>,
    sent: u64,
    /// One way: nothing gets from the first to the second.
    pub cut: BTreeSet<(i32, i32)>,
    /// Of a thousand messages each.
    pub lost: u64,
    pub doubled: u64,
    pub late: u64,
    /// The same for AlterPartition alone.
    pub late_asks: u64,
}

impl Network {
    pub fn send(&mut self, rng: &mut Rng, now: i64, from: i32, to: i32, message: Message) {
        if self.cut.contains(&(from, to)) || rng.below(1000) < self.lost {
            return;
        }
        let copies = if rng.below(1000) < self.doubled { 2 } else { 1 };
        for _ in 0..copies {
            let late =
                if matches!(message, Message::Alter { .. }) { self.late_asks } else { self.late };
            let delay =
                if rng.below(1000) < late { 1 + rng.below(4_000) } else { 1 + rng.below(15) };
            self.sent += 1;
            self.under_way.insert((now + delay as i64, self.sent), (from, to, message.clone()));
        }
    }

    /// The next message that has arrived by now: from whom, to whom.
    pub fn arrived(&mut self, now: i64) -> Option<(i32, i32, Message)> {
        let first = self.under_way.first_entry().filter(|e| e.key().0 <= now)?;
        Some(first.remove())
    }
}
