//! Decides which broker a connection may act as.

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
    /// Whether the peer authenticated as broker `id`, or connects from that Apache Kafka broker's
    /// address.
    pub(crate) fn is_broker(&self, peer: &Peer, id: i32) -> bool {
        match peer.node.get() {
            Some(proven) => *proven == id,
            None => peer.impersonation.get().is_none() && self.config.kafka.matches_peer(peer, id),
        }
    }
    /// Whether the peer may use inter-broker APIs.
    pub(crate) fn is_cluster_peer(&self, peer: &Peer) -> bool {
        peer.node.get().is_some()
            || peer.impersonation.get().is_none() && self.config.kafka.ids_at(peer).next().is_some()
    }
}

impl Cluster {
    /// Returns the cluster if the peer may act as broker `id`.
    pub fn for_node(node: &Node, peer: &Peer, id: i32) -> Result<Arc<Self>> {
        let deny = |reason: String| Err(Error::new(Code::CLUSTER_AUTHORIZATION_FAILED, reason));
        match (node.cluster(), peer.node.get()) {
            (Some(cluster), Some(from)) if *from == id => Ok(cluster.clone()),
            (Some(_), Some(from)) => deny(format!("node {from} cannot act as broker {id}")),
            (Some(cluster), None) if node.is_broker(peer, id) => {
                if cluster.quorum.status().members().any(|m| m.node_id == id) {
                    return deny(format!(
                        "node {id} is a member of this cluster and must authenticate with the \
                         cluster secret"
                    ));
                }
                Ok(cluster.clone())
            }
            _ => deny("only nodes of this cluster may send this request".into()),
        }
    }
}

impl NodeCredentials {
    /// None without a secret. A standalone node has one after `wellhead cluster token`.
    pub async fn of(node: &Arc<Node>) -> Result<Option<NodeCredentials>> {
        if let Some(cluster) = node.cluster() {
            return Ok(Some(cluster.links.credentials()));
        }
        let loading = node.clone();
        let me = node.spawn_blocking(move || NodeCredentials::load(&loading)).await;
        me.unwrap_or_else(|e| Err(Error::new(Code::FAIL, e.to_string())))
    }
}
