//! Decides who may read a node's metrics.

use super::plain;
use crate::authentication::{AuthError, http_request};
use crate::config::Listener;
use crate::node::{Node, StaleMetadata};
use hyper::{Request, StatusCode};
use std::net::IpAddr;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_net::http::server::{HttpPeer, Response};

/// None if the client may read the metrics.
pub(super) async fn refusal<B>(node: &Arc<Node>, request: &Request<B>) -> Option<Response> {
    let listener = node.config.admin.as_ref().filter(|_| node.enforces_acls())?;
    let from = request.extensions().get::<HttpPeer>().map(|peer| peer.address);
    if node.config.listeners.iter().any(|l| l.protocol.tls) && lacks_tls(listener, from) {
        let why = "Credentials from other hosts need TLS: start the node with --admin \
                   https://HOST:PORT, or with http://HOST:PORT behind a TLS proxy.\n";
        return Some(plain(StatusCode::FORBIDDEN, why));
    }
    match http_request::authenticate(node, request, listener.protocol.sasl).await {
        Ok((principal, authorizer)) => authorizer.cluster(Operation::Describe).err().map(|_| {
            let why = format!("{principal} needs an ACL that allows DESCRIBE on the cluster.\n");
            plain(StatusCode::FORBIDDEN, why)
        }),
        Err(AuthError::Stale) => {
            Some(plain(StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", StaleMetadata::MESSAGE)))
        }
        Err(AuthError::Rejected { message, .. }) => {
            let mut response = plain(StatusCode::UNAUTHORIZED, format!("{message}\n"));
            http_request::challenge(node, "metrics", response.headers_mut());
            Some(response)
        }
    }
}

/// Whether the request has crossed the network unencrypted, although no scheme asks for that.
fn lacks_tls(listener: &Listener, from: Option<IpAddr>) -> bool {
    let is_remote = from.is_some_and(|ip| !ip.to_canonical().is_loopback());
    is_remote && !listener.protocol.tls && listener.name.is_none()
}
