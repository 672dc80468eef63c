//! Inter-broker communication: node authentication, connections, and the channel to the controller.

pub(crate) mod address_file;
mod error;
pub mod handshake;
pub mod links;
pub mod quorum;
pub(crate) mod result;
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

/// Sends requests to other nodes and to the controller (Kafka's `NodeToControllerChannelManager`).
pub struct ClusterChannel {
    pub local: Weak<LocalNode>,
    pub node_id: i32,
    pub links: ConnectionPool,
    pub quorum: Arc<MetadataQuorum>,
    broker_epoch: AtomicI64,
    /// The in-process address.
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

    /// -1 until the controller has registered this process.
    pub fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Acquire)
    }
    pub(crate) fn set_broker_epoch(&self, epoch: i64) {
        self.broker_epoch.store(epoch, Ordering::Release);
    }

    /// A node's last registered addresses.
    pub fn address_of(&self, id: i32) -> Option<NodeAddress> {
        if id == self.node_id {
            return Some(self.own_address.clone());
        }
        let local = self.local.upgrade()?;
        let image = local.metadata.image();
        image.node(id).map(NodeAddress::of_broker)
    }
    /// The active controller, if this node knows one.
    pub fn controller(&self) -> Option<NodeAddress> {
        let leader = self.quorum.status().leader?;
        if self.quorum.is_kafka() {
            // A combined Kafka node registers its broker listeners, not its controller listener.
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
                "the cluster has no active controller: a majority of the voters must be up",
            )
        };
        let address = self.controller().ok_or_else(none)?;
        let sent = self.links.request(&address, Lane::Control, request, version, time_limit);
        let response = tokio::select! {
            biased;
            response = sent => response,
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

    /// Abandons a request when its node is fenced. A frozen node does not close its connections.
    pub(crate) async fn unless_fenced<T>(
        &self,
        node: i32,
        request: impl Future<Output = Result<T, LinkError>>,
    ) -> Result<T, LinkError> {
        tokio::select! {
            biased;
            response = request => response,
            () = self.fenced(node) => {
                Err(LinkError::Lost(format!("node {node} was fenced before it responded")))
            }
        }
    }

    /// Waits until a node is fenced or unregistered.
    pub(crate) fn fenced(&self, node: i32) -> impl Future<Output = ()> + use<> {
        let local = self.local.upgrade();
        async move {
            let Some(metadata) = local.as_ref().map(|local| &local.metadata) else { return };
            metadata.wait_until(|| metadata.image().node(node).is_none_or(|b| b.fenced)).await;
        }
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
