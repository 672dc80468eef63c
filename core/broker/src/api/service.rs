//! Connects a node to the network server, and sets each connection's initial principal.

use super::{dispatch, reject_oversized};
use crate::authentication::session;
use crate::cluster::rotation;
use crate::inter_broker::handshake::NodeCredentials;
use crate::network::request_metrics::metered;
use crate::node::NodeService;
use crate::security::authorizer::operator;
use crate::security::quotas::QuotaType;
use crate::server::attached;
use bytes::BytesMut;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use wellhead_net::task::Task;
use wellhead_net::{ConnectionQuotas, Endpoint, Peer, Service, ServiceReply, tls};

impl Service for NodeService {
    fn call(&self, peer: &Arc<Peer>, request: BytesMut) -> ServiceReply {
        if rotation::is_revoked(&self.0, peer) {
            return ServiceReply::Close(rotation::REVOKED.into());
        }
        // `dispatch` validates the API key.
        let key = request.first_chunk().map_or(-1, |b| i16::from_be_bytes(*b));
        let begun_us = self.0.clock.mono_us();
        metered(&self.0, key, begun_us, dispatch(&self.0, peer, request))
    }
    fn tls(&self, listener: usize) -> Option<tls::Server> {
        self.0.config.listener_security.get(listener)?.tls()
    }
    fn inter_node_tls(&self) -> Pin<Box<dyn Future<Output = Option<tls::Server>> + Send>> {
        let node = self.0.clone();
        Box::pin(async move {
            let me = NodeCredentials::of(&node).await.ok()?;
            if me.is_none() {
                node.called_by_other_cluster("a node that connects by TLS");
            }
            me?.tls().ok().map(|t| t.server)
        })
    }
    fn connected(&self, peer: &Peer) {
        if let Some(process) = peer.attached_process {
            attached::on_connect(&self.0, process);
        }
        let security = match &peer.local {
            Endpoint::Embedded(_) => return peer.set_principal(operator()),
            Endpoint::Tcp(_) => self.0.config.listener_security.get(peer.listener),
        };
        match (security, &peer.subject) {
            (Some(security), _) if security.sasl => peer.require_authentication(),
            // Another node, or the owner of a data directory.
            _ if peer.has_cluster_key => peer.set_principal(operator()),
            (Some(security), Some(subject)) => {
                session::start_with_certificate(&self.0, security, peer, subject);
            }
            _ => {}
        }
        self.0.charge(peer, "", QuotaType::Connection, 1.0);
    }
    fn disconnected(&self, peer: &Peer) {
        if let Some(process) = peer.attached_process {
            attached::on_disconnect(&self.0, process);
        }
        self.0.sasl_exchanges.forget(peer);
        self.0.metadata.revocation.forget(peer);
        self.0.shares.on_disconnect(peer.id);
        // The kernel closes a killed process's connections, so this detects a crash at once.
        if let (Some(id), Some(cluster)) = (peer.node.get().copied(), self.0.cluster().cloned()) {
            cluster.suspect(id);
            Task::spawn_on(&self.0.runtime, async move { cluster.probe_node(id).await });
        }
    }
    fn admission(&self) -> Option<Arc<ConnectionQuotas>> {
        Some(self.0.config.admission())
    }
    fn reject_oversize(
        &self,
        peer: &Arc<Peer>,
        head: &[u8],
        bytes: usize,
        max: usize,
    ) -> ServiceReply {
        reject_oversized(peer, head, bytes, max)
    }
}
