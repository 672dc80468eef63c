//! The processes that host a cluster's nodes. An embedded producer's transaction ends with its
//! process, and its coordinator may be on any node.
//!
//! A node's incarnation id ends with the id of its process, so the metadata needs no further field.

use parking_lot::Mutex;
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
}

impl Processes {
    pub fn new(incarnation: TopicId) -> Self {
        let own = process_of(incarnation);
        Self { own, running: Mutex::new(vec![own]) }
    }

    pub fn running(&self) -> Vec<u64> {
        self.running.lock().clone()
    }

    /// Returns whether a process has ended.
    pub fn update(&self, image: &MetadataImage) -> bool {
        let registered = image.nodes().map(|node| process_of(node.incarnation));
        let mut running = self.running.lock();
        let previous = std::mem::replace(&mut *running, registered.chain([self.own]).collect());
        previous.iter().any(|process| !running.contains(process))
    }
}
