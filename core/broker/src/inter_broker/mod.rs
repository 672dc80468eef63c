//! How a member reaches the others: its links, who keeps the metadata, and the epoch under which it
//! speaks. Owns: where a node is found, the way to the controller. Does not own: what is said and
//! when (`cluster`, `replication`).

pub(crate) mod address_file;
mod error;
pub mod handshake;
pub mod links;
pub mod quorum;
pub mod secret;
pub mod secret_file;

use crate::local::LocalNode;
use links::{ConnectionPool, Lane, LinkError, NodeAddress};
use quorum::MetadataQuorum;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_net::Address;
use wellhead_wire::Request;

/// See the module.
pub struct ClusterChannel {
    pub local: Weak<LocalNode>,
    /// This node's id.
    pub node_id: i32,
    pub links: ConnectionPool,
    pub quorum: Arc<MetadataQuorum>,
    /// This life of the broker, as the controller numbered it; -1 before it is registered.
    broker_epoch: AtomicI64,
    /// This node for itself.
    own_address: NodeAddress,
}

impl ClusterChannel {
    pub(crate) fn new(
        local: &Arc<LocalNode>,
        links: ConnectionPool,
        quorum: MetadataQuorum,
    ) -> ClusterChannel {
        let node_id = local.node_id();
        ClusterChannel {
            local: Arc::downgrade(local),
            node_id,
            links: links.routed_by(local),
            quorum: Arc::new(quorum),
            broker_epoch: AtomicI64::new(-1),
            own_address: NodeAddress {
                node: node_id,
                addresses: vec![Address::Embedded(local.embedded_name().to_owned())],
            },
        }
    }

    /// The broker epoch of this life; -1 before the controller has registered it.
    pub fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Acquire)
    }
    pub(crate) fn set_broker_epoch(&self, epoch: i64) {
        self.broker_epoch.store(epoch, Ordering::Release);
    }

    /// Where a node is, as it registered last; None for one that never did.
    pub fn address_of(&self, id: i32) -> Option<NodeAddress> {
        if id == self.node_id {
            return Some(self.own_address.clone());
        }
        let local = self.local.upgrade()?;
        let image = local.metadata.image();
        image.node(id).map(NodeAddress::of_broker)
    }
    /// Where the node that leads the quorum is; None while nobody does, as far as this one knows.
    pub fn controller(&self) -> Option<NodeAddress> {
        let leader = self.quorum.status().leader?;
        if self.quorum.is_kafka() {
            // A node of theirs may be a broker as well, which listens elsewhere.
            return Some(NodeAddress::of_member(&leader));
        }
        Some(self.address_of(leader.node_id).unwrap_or_else(|| NodeAddress::of_member(&leader)))
    }
    pub fn is_controller(&self) -> bool {
        self.quorum.leader_term().is_some()
    }

    /// Asks the controller, which may be this node. NOT_CONTROLLER while none is known, and as soon
    /// as another one is elected: a heartbeat that waited for its timeout would miss its session.
    pub async fn request_controller<R: Request>(
        &self,
        request: &R,
        version: i16,
        time_limit: Duration,
    ) -> Result<R::Response> {
        let none = || {
            Error::new(
                Code::NOT_CONTROLLER,
                "no node leads the cluster's metadata at the moment: a majority of the voters must \
                 be up",
            )
        };
        let address = self.controller().ok_or_else(none)?;
        let response = tokio::select! {
            biased;
            response = self.links.request(&address, Lane::Control, request, version, time_limit) => response,
            Some(successor) = self.successor_of(address.node) => {
                Err(LinkError::Lost(format!("node {successor} has become the controller")))
            }
        };
        response.map_err(|e| match e {
            LinkError::Refused(reason) | LinkError::Lost(reason) => {
                Error::new(Code::NOT_CONTROLLER, reason)
            }
            LinkError::Authentication(reason) => {
                Error::new(Code::CLUSTER_AUTHORIZATION_FAILED, reason)
            }
        })
    }

    /// Waits until another node is the controller. None when the quorum has stopped.
    async fn successor_of(&self, controller: i32) -> Option<i32> {
        let mut status = self.quorum.status();
        loop {
            match &status.leader {
                Some(leader) if leader.node_id != controller => return Some(leader.node_id),
                _ => status = self.quorum.changed(&status).await.ok()?,
            }
        }
    }
}
