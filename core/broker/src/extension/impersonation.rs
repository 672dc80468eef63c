//! Connections that act as the owner of a stored query, or as the user of a PostgreSQL connection.
//!
//! The node opens each connection with its own credentials, irreversibly narrows it to the owner,
//! and only then hands it to the query's client. The receiving node applies the owner's ACLs and
//! quotas to every request.

use crate::inter_broker::links::{RpcKind, internal_frame};
use crate::node::Node;
use crate::node::extension::{CredentialKind, Identity};
use crate::security::authorizer::is_operator;
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::{Arc, Weak};
use wellhead_net::connection::gateway::Gateway;
use wellhead_net::task::Task;
use wellhead_net::{Address, Connection, Impersonation, NetError, Peer};

/// Access to the cluster as one user. Clients cannot reconnect once it is dropped.
#[derive(Debug)]
pub struct ClientAccess {
    _gateway: Gateway,
    bootstrap: Address,
}

#[derive(Clone, Serialize, Deserialize)]
struct ImpersonateRequest {
    identity: Identity,
    resource_prefix: String,
    gateway: u64,
}

impl ClientAccess {
    pub(super) fn new(node: &Arc<Node>, identity: &Identity, prefix: &str) -> ClientAccess {
        let (gateway, weak) = (node.rng.lock().next_u64(), Arc::downgrade(node));
        let request = ImpersonateRequest {
            identity: identity.clone(),
            resource_prefix: prefix.to_owned(),
            gateway,
        };
        ClientAccess {
            _gateway: Gateway::register(gateway, move |to| {
                Box::pin(connect(weak.clone(), to, request.clone()))
            }),
            bootstrap: Gateway::address(gateway, node.node_id()),
        }
    }

    /// All the properties that a client needs to reach every node.
    pub fn properties(&self) -> Vec<(String, String)> {
        vec![("bootstrap.servers".to_owned(), self.bootstrap.to_string())]
    }
}

async fn connect(
    node: Weak<Node>,
    to: i32,
    request: ImpersonateRequest,
) -> Result<Connection, NetError> {
    let failed = |reason: String| NetError::io(&io::Error::other(reason));
    let node = node.upgrade().ok_or(NetError::Closed)?;
    let connection = if to == node.node_id() {
        node.dial.dial(&Address::Embedded(node.embedded_name().to_owned()), None).await?
    } else {
        let route = node.cluster().and_then(|c| Some((c, c.address_of(to)?)));
        let (cluster, address) = route.ok_or_else(|| failed(format!("unknown node {to}")))?;
        let connecting = cluster.unless_fenced(to, cluster.links.connect_as_guest(address));
        let connection = connecting.await.map_err(|e| failed(e.to_string()))?;
        // The client then fails over at once, as if the node had crashed.
        Task::spawn_on(&node.runtime, connection.close_on(cluster.fenced(to)));
        connection
    };
    let message = serde_json::to_vec(&request).map_err(|e| failed(e.to_string()))?;
    // A node that refuses or does not know the request closes the connection.
    connection.call(vec![internal_frame(RpcKind::Impersonate, 0, &message)]).await?;
    Ok(connection)
}

/// Narrows a connection that has full access. One with a node id would keep that node's rights.
pub(crate) fn begin(peer: &Peer, message: &[u8]) -> Result<(), &'static str> {
    if !is_operator(&peer.principal()) || peer.node.get().is_some() {
        return Err("impersonation request from a peer without the right to make it");
    }
    let ImpersonateRequest { identity, resource_prefix, gateway } =
        serde_json::from_slice(message).map_err(|_| "malformed impersonation request")?;
    let needs_password = identity.credential == CredentialKind::Password;
    let terms = Impersonation { host: identity.host, resource_prefix, needs_password, gateway };
    peer.impersonation.set(Arc::new(terms)).map_err(|_| "repeated impersonation request")?;
    peer.set_principal(identity.to_principal());
    Ok(())
}

/// Whether the connection acts for a user that no longer exists.
pub(crate) fn is_revoked(node: &Node, peer: &Peer) -> bool {
    peer.impersonation
        .get()
        .is_some_and(|i| i.needs_password && !node.has_password(peer.principal().name()))
}
