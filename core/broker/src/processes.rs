//! The processes that host a cluster's nodes, or are attached to this one. An embedded producer's
//! transaction ends with its process, and its coordinator may be on any node.
//!
//! A node's incarnation id ends with the id of its process, so the metadata needs no further field.

use crate::storage::process_files::PresenceScan;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use wellhead_base::TopicId;
use wellhead_state::image::MetadataImage;

/// How many ended processes are kept for group shards that have yet to load.
const ENDED_MAX: usize = 64;

pub(crate) fn with_process(mut incarnation: TopicId, process: Option<u64>) -> TopicId {
    if let Some(process) = process {
        incarnation.0[8..].copy_from_slice(&process.to_be_bytes());
    }
    incarnation
}

fn process_of(incarnation: TopicId) -> u64 {
    u128::from_be_bytes(incarnation.0) as u64
}

/// This process, and those of the registered nodes. A fenced node counts, since it may still run.
pub(crate) struct Processes {
    own: u64,
    running: Mutex<Vec<u64>>,
    attached: Mutex<AttachedProcesses>,
}

#[derive(Default)]
struct AttachedProcesses {
    /// The number of open connections of each running process.
    connections: BTreeMap<u64, usize>,
    ended: VecDeque<u64>,
}

impl Processes {
    pub fn new(incarnation: TopicId) -> Self {
        let own = process_of(incarnation);
        Self { own, running: Mutex::new(vec![own]), attached: Mutex::default() }
    }

    pub fn running(&self) -> Vec<u64> {
        let mut running = self.running.lock().clone();
        running.extend(self.attached.lock().connections.keys());
        running
    }

    /// The attached processes that ended last.
    pub fn ended(&self) -> VecDeque<u64> {
        self.attached.lock().ended.clone()
    }

    /// Returns whether this is the attached process's only connection.
    pub fn connected(&self, process: u64) -> bool {
        let mut attached = self.attached.lock();
        attached.ended.retain(|&ended| ended != process);
        let connections = attached.connections.entry(process).or_default();
        *connections += 1;
        *connections == 1
    }

    /// Returns whether that was the attached process's last connection.
    pub fn disconnected(&self, process: u64) -> bool {
        self.attached.lock().connections.get_mut(&process).is_some_and(|connections| {
            *connections -= 1;
            *connections == 0
        })
    }

    /// Returns whether an attached process has ended. One that is connected has not, whatever an
    /// earlier scan found.
    pub fn update_attached(&self, scan: &PresenceScan) -> bool {
        let AttachedProcesses { connections, ended } = &mut *self.attached.lock();
        for &process in scan.running.iter().chain(&scan.ended) {
            connections.entry(process).or_default();
        }
        let known = ended.len();
        connections.retain(|process, open| {
            let is_running = *open > 0 || scan.running.contains(process);
            ended.extend((!is_running).then_some(process));
            is_running
        });
        let has_ended = ended.len() > known;
        ended.drain(..ended.len().saturating_sub(ENDED_MAX));
        has_ended
    }

    /// Returns whether a process has ended.
    pub fn update(&self, image: &MetadataImage) -> bool {
        let registered = image.nodes().map(|node| process_of(node.incarnation));
        let mut running = self.running.lock();
        let previous = std::mem::replace(&mut *running, registered.chain([self.own]).collect());
        previous.iter().any(|process| !running.contains(process))
    }
}
