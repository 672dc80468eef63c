//! Wellhead's Restore API. The receiving node authorizes a request, and the controller handles it.
//! `tier::restore::protocol` has the messages.

use crate::inter_broker::result::{decode_result, encode_result};
use crate::node::Node;
use crate::tier::NodeRequest;
use crate::tier::restore::Call;
use crate::tier::restore::protocol::Request;
use bytes::Bytes;
use serde_json::json;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::{Code, Error, Result};
use wellhead_net::Peer;

pub(super) async fn run(node: &Node, peer: &Peer, body: &[u8]) -> Result<Vec<u8>> {
    if node.membership.starting() {
        return Err(Error::code(Code::BROKER_NOT_AVAILABLE));
    }
    let request = serde_json::from_slice(body).map_err(|e| malformed(&e))?;
    let call = Call { principal: peer.principal().to_string(), request };
    authorize(node, peer, &call)?;
    match node.tier.forward_restore(&call).await? {
        Some(result) => decode_result(&result),
        None => node.tier.handle_restore(call).await,
    }
}

impl Node {
    /// A request of the Restore API without a connection, for simulations.
    #[doc(hidden)]
    pub async fn handle_restore(&self, request: Request) -> Result<Vec<u8>> {
        self.tier.handle_restore(Call { principal: String::new(), request }).await
    }
}

pub(super) async fn handle_forwarded(node: Arc<Node>, message: Bytes) -> Bytes {
    if let Ok(request) = serde_json::from_slice::<NodeRequest>(&message) {
        return encode_result(&node.tier.handle_node_request(request).await);
    }
    encode_result(&match serde_json::from_slice(&message) {
        Ok(call) => node.tier.handle_restore(call).await,
        Err(e) => Err(malformed(&e)),
    })
}

fn authorize(node: &Node, peer: &Peer, Call { principal, request }: &Call) -> Result<()> {
    // A job answers only its own principal, even if the restored ACLs deny that one everything.
    let (event, execute) = match request {
        Request::Poll { .. } | Request::Create { .. } => return Ok(()),
        Request::Health | Request::Untiered => {
            let permissions = &[(Operation::Describe, Kind::Cluster)];
            let authorizer = node.config.authorizer.for_peer(&node.metadata, peer, permissions);
            return authorizer.cluster(Operation::Describe).map_err(Error::code);
        }
        Request::Start(options) => ("restore_started", options.execute),
        Request::Claim { execute } => ("bucket_claimed", *execute),
    };
    let permissions = &[(Operation::Alter, Kind::Cluster)];
    let authorizer = node.config.authorizer.for_peer(&node.metadata, peer, permissions);
    authorizer.cluster(Operation::Alter).map_err(|code| {
        Error::new(code, format!("{principal} needs the permission Alter on the cluster"))
    })?;
    if let Request::Start(options) = request
        && !authorizer.is_unrestricted()
        && !options.verifies_own_backup()
    {
        node.tier.check_restore_source(options, principal)?;
    }
    if execute {
        let fields = json!({ "principal": principal, "host": peer.host(), "change": request });
        node.config.authorizer.audit.change(event, fields);
    }
    Ok(())
}

fn malformed(error: &serde_json::Error) -> Error {
    Error::new(Code::INVALID_REQUEST, format!("malformed Restore request: {error}"))
}
