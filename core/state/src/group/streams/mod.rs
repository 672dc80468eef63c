//! Streams groups (KIP-1071): the coordinator assigns the tasks of a Kafka Streams application.
//!
//! A task has at most one active owner, and a process has at most one copy of it. There are no
//! warm-up tasks or source patterns, and the topology changes only while the group is empty.

mod assignor;
mod describe;
mod endpoints;
mod heartbeat;
mod layout;
mod protocol;
mod topology;

#[cfg(test)]
mod fixture;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;

pub use heartbeat::{StreamsHeartbeat, StreamsHeartbeatResult};
use topology::Topology;

use super::heartbeat::HeartbeatGroup;
use endpoints::Endpoints;
use layout::Layout;
use std::collections::BTreeSet;
use std::sync::Arc;

type StreamsGroup = HeartbeatGroup<Streams>;
type TaskSet = BTreeSet<(Role, Task)>;

/// One partition of a subtopology's input topics.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    subtopology: Arc<str>,
    partition: i32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Active,
    Standby,
}

/// A streams group's own state. Only the first three fields are stored.
#[derive(Debug, Default)]
pub struct Streams {
    /// None only if its record was lost.
    topology: Option<Topology>,
    /// Of the tasks and the number of standbys for the group epoch.
    input_hash: i64,
    is_ready: bool,
    layout: Layout,
    /// The version of the image that `layout` comes from, or 0.
    image_version: u64,
    /// None after a change of members or assignments.
    endpoints: Option<Endpoints>,
    /// The member that has asked all others to shut down.
    shutdown_by: Option<String>,
    /// The end of the initial rebalance delay; monotonic.
    assign_from_ms: i64,
    /// The earliest next attempt to create internal topics; monotonic.
    create_from_ms: i64,
    creation_error: Option<String>,
}

/// Lists the partitions of one role by subtopology. `tasks` are sorted.
fn task_lists<'a, T>(
    tasks: impl IntoIterator<Item = &'a (Role, Task)>,
    role: Role,
    list: impl Fn(String, Vec<i32>) -> T,
) -> Vec<T> {
    let tasks: Vec<&Task> = tasks.into_iter().filter(|t| t.0 == role).map(|t| &t.1).collect();
    let runs = tasks.chunk_by(|a, b| a.subtopology == b.subtopology);
    runs.map(|run| list(run[0].subtopology.to_string(), run.iter().map(|t| t.partition).collect()))
        .collect()
}

/// The inverse of [`task_lists`] for one list.
fn tasks_of(
    role: Role,
    subtopology: &str,
    partitions: &[i32],
) -> impl Iterator<Item = (Role, Task)> {
    let subtopology = Arc::<str>::from(subtopology);
    partitions
        .iter()
        .map(move |&partition| (role, Task { subtopology: subtopology.clone(), partition }))
}
