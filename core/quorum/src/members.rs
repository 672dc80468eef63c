//! Quorum members. As in KIP-853, the directory id identifies a voter, so a node with a wiped disk
//! is a new voter and cannot vote in its predecessor's place.

use std::fmt;
use wellhead_base::TopicId;
use wellhead_base::bugs::{self, Bug};

/// A node of the cluster, as voter or learner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Kafka's `node.id`.
    pub node_id: i32,
    /// Kafka's `directory.id`: a random number that the data directory got when it was made.
    pub directory_id: TopicId,
    /// Where it can be reached, the best first.
    pub addresses: Vec<Address>,
}

/// One of a voter's listeners.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// The listener's name, such as `CONTROLLER`.
    pub listener: String,
    pub host: String,
    pub port: u16,
}

impl Member {
    /// The Raft node id, derived from the random directory id.
    pub fn number(&self) -> u64 {
        if bugs::on(Bug::VoterKeepsNumber) {
            return self.node_id as u64;
        }
        let id = u128::from_be_bytes(self.directory_id.0);
        (id >> 64) as u64 ^ id as u64
    }
}
impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} (directory {}", self.node_id, self.directory_id)?;
        match self.addresses.first() {
            Some(a) => write!(f, " at {}:{})", a.host, a.port),
            None => f.write_str(")"),
        }
    }
}
