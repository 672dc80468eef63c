//! The messages of a restore point, between the controller and the leaders.

use serde::{Deserialize, Serialize};
use wellhead_tier::restore::PartitionCut;

/// A topic's id, a partition's index, and its leader epoch.
pub(super) type Leadership = (String, i32, i32);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum NodeRequest {
    /// From the controller. The number identifies the attempt.
    Round(u64, Round),
    /// Asks the controller for a point, and returns at once.
    WantPoint,
    /// Asks the controller for a point, and returns when it is in the bucket.
    TakePoint,
    /// Asks a leader to upload all of these topics, by id.
    Flush(Vec<String>),
    /// Asks a leader to check the objects with these offsets of a topic's id and partition.
    Repair(String, i32, Vec<i64>),
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Round {
    Begin,
    /// Delays new markers for at most this long, and returns once the earlier ones are durable.
    Pause {
        ms: u64,
    },
    CutProgress,
    CutRecords,
    /// Fails if the pause has ended by itself.
    Resume,
    /// Waits briefly for the uploads.
    Poll,
    Commit,
    Abort,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Response {
    /// After `Resume`: the tiered partitions and transaction coordinators that took part.
    pub led: Vec<Leadership>,
    /// After `Poll`, once all are uploaded: by topic id and partition.
    pub cuts: Option<Vec<(String, i32, PartitionCut)>>,
    /// After `Poll`: a partition that is not uploaded yet.
    pub waits_for: Option<String>,
}
