//! The node as the server calls it: requests, and connections that come and go. Owns: who a
//! connection is before it has said anything.

use super::{dispatch, refuse_large};
use crate::cluster::rotation;
use crate::contact::hello::Me;
use crate::login::session;
use crate::meters::metered;
use crate::node::NodeService;
use crate::security::quotas::QuotaType;
use crate::security::rights::operator;
use bytes::BytesMut;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use wellhead_net::{Admission, Answer, Endpoint, Peer, Service, tls};

impl Service for NodeService {
    fn call(&self, peer: &Arc<Peer>, request: BytesMut) -> Answer {
        if rotation::is_revoked(&self.0, peer) {
            return Answer::Close(rotation::REVOKED.into());
        }
        // The key is the frame's first two bytes; dispatch looks whether it is one.
        let key = request.first_chunk().map_or(-1, |b| i16::from_be_bytes(*b));
        let begun_us = self.0.clock.mono_us();
        metered(&self.0, key, begun_us, dispatch(&self.0, peer, request))
    }
    fn tls(&self, listener: usize) -> Option<tls::Server> {
        self.0.config.doors.get(listener)?.tls()
    }
    fn tls_of_nodes(&self) -> Pin<Box<dyn Future<Output = Option<tls::Server>> + Send>> {
        let node = self.0.clone();
        Box::pin(async move {
            let me = Me::of(&node).await.ok()?;
            if me.is_none() {
                node.called_by_other_cluster("a node that connects by TLS");
            }
            me?.tls().ok().map(|t| t.server)
        })
    }
    fn connected(&self, peer: &Peer) {
        let door = match &peer.local {
            Endpoint::Embedded(_) => return peer.is(operator()),
            Endpoint::Tcp(_) => self.0.config.doors.get(peer.listener),
        };
        match (door, &peer.subject) {
            (Some(door), _) if door.sasl => peer.must_log_in(),
            // A node, or the owner of one.
            _ if peer.key_of_nodes => peer.is(operator()),
            (Some(door), Some(subject)) => {
                session::start_with_certificate(&self.0, door, peer, subject);
            }
            _ => {}
        }
        self.0.charge(peer, "", QuotaType::Connection, 1.0);
    }
    fn disconnected(&self, peer: &Peer) {
        self.0.logins.forget(peer);
        self.0.metadata.revocation.forget(peer);
        // Also a killed process closes its connections at once.
        if let (Some(id), Some(cluster)) = (peer.node.get().copied(), self.0.cluster().cloned()) {
            cluster.missed(id);
            self.0.runtime.spawn(async move { cluster.look_after(id).await });
        }
    }
    fn admission(&self) -> Option<Arc<Admission>> {
        Some(self.0.config.admission())
    }
    fn refuse_large(&self, peer: &Arc<Peer>, head: &[u8], bytes: usize, max: usize) -> Answer {
        refuse_large(peer, head, bytes, max)
    }
}
