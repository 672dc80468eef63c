//! Nodes at the two sides of a connection: who this one proves to be, and for which node the other
//! side may speak. Does not own: the proof (`contact::hello`), who may speak for an Apache Kafka
//! (`security::kafka_nodes`).

use super::Node;
use crate::cluster::Cluster;
use crate::inter_broker::handshake::NodeCredentials;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_net::Peer;

impl Node {
    /// Whether the peer authenticated as a node that this one knows by another directory. Either
    /// may be out of date, so the peer may send quorum messages, which settle that, and no others.
    pub(crate) fn has_unknown_directory(peer: &Peer) -> bool {
        peer.joining_directory.get().is_some_and(|directory| !directory.is_zero())
    }
    /// Whether the other side is the node of this id: it has proven it, or it is one of Apache
    /// Kafka's at its address.
    pub(crate) fn is_broker(&self, peer: &Peer, id: i32) -> bool {
        match peer.node.get() {
            Some(proven) => *proven == id,
            None => self.config.kafka.matches_peer(peer, id),
        }
    }
    /// Whether the other side may ask what is for nodes alone.
    pub(crate) fn is_cluster_peer(&self, peer: &Peer) -> bool {
        peer.node.get().is_some() || self.config.kafka.ids_at(peer).next().is_some()
    }
}

impl Cluster {
    /// For what only nodes may ask: the cluster, if the other side has proven to be the node that
    /// it speaks for, or may speak for an Apache Kafka (`security::kafka_nodes`).
    pub fn for_node(node: &Node, peer: &Peer, id: i32) -> Result<Arc<Self>> {
        let deny = |reason: String| Err(Error::new(Code::CLUSTER_AUTHORIZATION_FAILED, reason));
        match (node.cluster(), peer.node.get()) {
            (Some(cluster), Some(from)) if *from == id => Ok(cluster.clone()),
            (Some(_), Some(from)) => deny(format!("node {from} cannot speak for broker {id}")),
            (Some(cluster), None) if node.is_broker(peer, id) => {
                if cluster.quorum.status().members().any(|m| m.node_id == id) {
                    return deny(format!(
                        "node {id} has proven to be a node of this cluster before, and this one \
                         proves nothing"
                    ));
                }
                Ok(cluster.clone())
            }
            _ => deny("only nodes of this cluster may ask for this".into()),
        }
    }
}

impl NodeCredentials {
    /// This node, if it has a secret: also one that is alone, once `wellhead cluster token` was run
    /// on its directory.
    pub async fn of(node: &Arc<Node>) -> Result<Option<NodeCredentials>> {
        if let Some(cluster) = node.cluster() {
            return Ok(Some(cluster.links.credentials()));
        }
        let loading = node.clone();
        let me = node.spawn_blocking(move || NodeCredentials::load(&loading)).await;
        me.unwrap_or_else(|e| Err(Error::new(Code::FAIL, e.to_string())))
    }
}
