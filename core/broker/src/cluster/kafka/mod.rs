//! Apache Kafka's own brokers as members of this cluster. Owns: this node as a broker under their
//! controllers, and how it takes over from them. Does not own: which connections may speak for them
//! (`security::kafka_nodes`), the rules that hold for every broker (`state::controller`), what
//! replicas say to each other (`replication`).

pub(crate) mod joins;
pub(crate) mod observer;
pub(crate) mod takeover;

pub use crate::security::kafka_nodes::{CONTROLLERS, KafkaNodes, PROPERTY};

use crate::node::Node;
use wellhead_net::Peer;

/// The property by which this node ends being a broker under Apache Kafka's controllers.
pub const TAKEOVER: &str = "wellhead.kafka.takeover";

impl Node {
    /// Whether the other side is the node of this id: it has proven it, or it is one of Apache
    /// Kafka's at its address.
    pub(crate) fn speaks_for(&self, peer: &Peer, id: i32) -> bool {
        match peer.node.get() {
            Some(proven) => *proven == id,
            None => self.config.kafka.may_speak(peer, id),
        }
    }
    /// Whether the other side may ask what is for nodes alone.
    pub(crate) fn is_a_node(&self, peer: &Peer) -> bool {
        peer.node.get().is_some() || self.config.kafka.at(peer).next().is_some()
    }
}
