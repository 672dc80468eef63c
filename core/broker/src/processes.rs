//! The processes that host a cluster's nodes, or are attached to this one. An embedded producer's
//! transaction ends with its process, and its coordinator may be on any node.
//!
//! A node's incarnation id ends with the id of its process, so the metadata needs no further field.

use crate::storage::process_files::PresenceScan;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use wellhead_base::TopicId;
use wellhead_state::image::MetadataImage;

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
    /// The number of open connections of each attached process that is running.
    attached: Mutex<BTreeMap<u64, usize>>,
}

impl Processes {
    pub fn new(incarnation: TopicId) -> Self {
        let own = process_of(incarnation);
        Self { own, running: Mutex::new(vec![own]), attached: Mutex::default() }
    }

    pub fn running(&self) -> Vec<u64> {
        let mut running = self.running.lock().clone();
        running.extend(self.attached.lock().keys());
        running
    }

    /// This process's id. None in a simulation, whose clients outlive the node.
    pub fn own_with_clients(&self) -> Option<u64> {
        wellhead_net::in_process::host_process().filter(|&process| process == self.own)
    }

    /// Whether another process could end without closing a connection to this node.
    pub fn has_unconnected(&self) -> bool {
        self.attached.lock().iter().any(|(&process, &open)| open == 0 && process != self.own)
    }

    /// Returns whether this is the attached process's only connection.
    pub fn connected(&self, process: u64) -> bool {
        let mut attached = self.attached.lock();
        let connections = attached.entry(process).or_default();
        *connections += 1;
        *connections == 1
    }

    /// Returns whether that was the attached process's last connection.
    pub fn disconnected(&self, process: u64) -> bool {
        self.attached.lock().get_mut(&process).is_some_and(|connections| {
            *connections -= 1;
            *connections == 0
        })
    }

    /// Returns whether an attached process has ended. One that is connected has not, whatever an
    /// earlier scan found.
    pub fn update_attached(&self, scan: &PresenceScan) -> bool {
        let mut connections = self.attached.lock();
        for &process in scan.running.iter().chain(&scan.ended) {
            connections.entry(process).or_default();
        }
        let known = connections.len();
        connections.retain(|process, open| *open > 0 || scan.running.contains(process));
        connections.len() < known
    }

    /// Returns whether a process has ended.
    pub fn update(&self, image: &MetadataImage) -> bool {
        let registered = image.nodes().map(|node| process_of(node.incarnation));
        let mut running = self.running.lock();
        let previous = std::mem::replace(&mut *running, registered.chain([self.own]).collect());
        previous.iter().any(|process| !running.contains(process))
    }
}
