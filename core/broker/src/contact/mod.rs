//! How a member reaches the others: its links, who keeps the metadata, and the epoch under which it
//! speaks. Owns: where a node is found, the way to the controller. Does not own: what is said and
//! when (`cluster`, `replication`).

pub(crate) mod address_file;
mod error;
pub mod hello;
pub mod keepers;
pub mod links;
pub mod secret;
pub mod secret_file;

use crate::local::Local;
use keepers::Keepers;
use links::{Lane, LinkError, Links, Place};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_net::Address;
use wellhead_wire::Request;

/// See the module.
pub struct Contact {
    pub local: Weak<Local>,
    /// This node's id.
    pub me: i32,
    pub links: Links,
    pub quorum: Arc<Keepers>,
    /// This life of the broker, as the controller numbered it; -1 before it is registered.
    epoch: AtomicI64,
    /// This node for itself.
    home: Place,
}

impl Contact {
    pub(crate) fn new(local: &Arc<Local>, links: Links, quorum: Keepers) -> Contact {
        let me = local.node_id();
        Contact {
            local: Arc::downgrade(local),
            me,
            links: links.routed_by(local),
            quorum: Arc::new(quorum),
            epoch: AtomicI64::new(-1),
            home: Place { node: me, addresses: vec![Address::Embedded(local.home().to_owned())] },
        }
    }

    /// The broker epoch of this life; -1 before the controller has registered it.
    pub fn epoch(&self) -> i64 {
        self.epoch.load(Ordering::Acquire)
    }
    pub(crate) fn set_epoch(&self, epoch: i64) {
        self.epoch.store(epoch, Ordering::Release);
    }

    /// Where a node is, as it registered last; None for one that never did.
    pub fn place(&self, id: i32) -> Option<Place> {
        if id == self.me {
            return Some(self.home.clone());
        }
        let local = self.local.upgrade()?;
        let image = local.metadata.image();
        image.node(id).map(Place::of_broker)
    }
    /// Where the node that leads the quorum is; None while nobody does, as far as this one knows.
    pub fn controller(&self) -> Option<Place> {
        let leader = self.quorum.status().leader?;
        if self.quorum.kafkas() {
            // A node of theirs may be a broker as well, which listens elsewhere.
            return Some(Place::of_member(&leader));
        }
        Some(self.place(leader.node_id).unwrap_or_else(|| Place::of_member(&leader)))
    }
    pub fn is_controller(&self) -> bool {
        self.quorum.leads().is_some()
    }

    /// Asks the controller, which may be this node. NOT_CONTROLLER while none is known, and as soon
    /// as another one is elected: a heartbeat that waited for its timeout would miss its session.
    pub async fn ask_controller<R: Request>(
        &self,
        request: &R,
        version: i16,
        within: Duration,
    ) -> Result<R::Response> {
        let none = || {
            Error::new(
                Code::NOT_CONTROLLER,
                "no node leads the cluster's metadata at the moment: a majority of the voters must \
                 be up",
            )
        };
        let place = self.controller().ok_or_else(none)?;
        let response = tokio::select! {
            biased;
            response = self.links.ask(&place, Lane::Control, request, version, within) => response,
            Some(successor) = self.successor_of(place.node) => {
                Err(LinkError::Lost(format!("node {successor} has become the controller")))
            }
        };
        response.map_err(|e| match e {
            LinkError::Refused(why) | LinkError::Lost(why) => Error::new(Code::NOT_CONTROLLER, why),
            LinkError::Stranger(why) => Error::new(Code::CLUSTER_AUTHORIZATION_FAILED, why),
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
