//! The JSON messages between the `wellhead` command and the controller. Not a stable interface.
//!
//! They use API key 0x5755, version 0, with the framing of RangeDigests. The receiving node
//! authorizes a request and forwards it. Only the principal that has started a job can poll and
//! finish it. Each node answers the request for its health itself.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
    /// Returns the id of a job, which ends if it is not polled. It replaces the job that restores
    /// the same topic.
    Start(Box<Options>),
    /// Returns a [`Status`].
    Poll { job: u64, needs_plan: bool },
    /// Lets a job create its topics once it has copied them.
    Create { job: u64 },
    /// Returns the [`NodeHealth`] of the receiving node.
    Health,
    /// Returns sentences that name what the cluster's applications need, and what is not tiered.
    Untiered,
    /// Ends the read-only mode. Returns whether the cluster was in it.
    Claim { execute: bool },
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Options {
    /// None restores the cluster.
    pub topic: Option<String>,
    pub new_name: Option<String>,
    pub connection: Option<String>,
    pub cluster: Option<String>,
    pub archive: Option<String>,
    pub until_ms: Option<i64>,
    pub replication_factor: Option<i16>,
    /// For all topics but the internal ones.
    pub configs: Vec<(String, String)>,
    /// The topics that are created without their records.
    pub without: Vec<String>,
    /// The replicas download all records.
    pub download: bool,
    /// Go on without the objects that are missing or damaged.
    pub salvage: bool,
    /// Stored queries and sinks that were running are not paused.
    pub resume: bool,
    /// Read all that a restore of the cluster would, and restore nothing.
    pub verify: bool,
    pub execute: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Status {
    pub plan: Option<Plan>,
    pub copied_bytes: u64,
    /// The job waits for [`Request::Create`].
    pub is_copied: bool,
    pub is_finished: bool,
    /// Nothing is restored, because the options match all of these.
    pub candidates: Vec<Candidate>,
}

/// The state of tiered storage on one node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeHealth {
    /// The node has a connection, or the cluster has asked for one.
    pub is_used: bool,
    pub is_read_only: bool,
    /// It is the controller, and cannot give a topic its archive or upload the metadata.
    pub is_setup_failing: bool,
    /// Of the partitions that it leads.
    pub failing_partitions: usize,
    /// The longest time that a record has waited for its upload beyond its topic's interval.
    pub upload_delay_ms: i64,
    /// Its last deletion of an object has failed.
    pub cannot_delete: bool,
    /// The bucket has refused to delete a version of an event store's object.
    pub keeps_versions: bool,
    /// Only from the controller.
    pub point: Option<PointStatus>,
}

/// The state of the newest restore point.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct PointStatus {
    /// Since it last was the cluster's state. None without a point.
    pub age_ms: Option<i64>,
    /// How long the next one has been due.
    pub delay_ms: i64,
    pub obstacle: Option<String>,
}

/// A cluster, or an archive of a topic.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Candidate {
    pub cluster: String,
    pub archive: Option<String>,
    pub is_deleted: bool,
    pub partitions: usize,
    /// When its metadata, a restore point or its first partition was last uploaded.
    pub uploaded_ms: i64,
    /// The cluster from which it was restored.
    #[serde(default)]
    pub restored_from: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Plan {
    pub cluster: String,
    pub topics: Vec<TopicPlan>,
    /// Sentences on what else is restored, and on what is not.
    pub notes: Vec<String>,
    /// The time of the restore point.
    #[serde(default)]
    pub point_ms: Option<i64>,
    /// The objects that are missing or damaged, each with its partition.
    #[serde(default)]
    pub damage: Vec<String>,
    /// Only from a verification: a restore would create topics empty that applications need.
    #[serde(default)]
    pub lacks_topics: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TopicPlan {
    pub name: String,
    /// None if it is created empty.
    pub archive: Option<String>,
    pub replication_factor: i16,
    pub partitions: Vec<PartitionPlan>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PartitionPlan {
    pub start_offset: i64,
    pub end_offset: i64,
    pub last_timestamp_ms: Option<i64>,
    pub bytes: u64,
}
