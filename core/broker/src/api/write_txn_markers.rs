//! WriteTxnMarkers, from a transaction coordinator or from an operator who aborts a hanging
//! transaction (KIP-664).

use super::request::{RequestBody, RequestContext};
use crate::coordinator::markers::{response_with, write_markers};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::{CLUSTER, Kind, Operation};
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::WriteTxnMarkersRequest;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: WriteTxnMarkersRequest = body.decode(&context)?;
    if !node.is_cluster_peer(&context.peer)
        && let Err(code) = admit_client(node, &context)
    {
        return Ok(context.respond(&response_with(request, code)));
    }
    // A coordinator retries a timed-out request on a new connection. If the original arrived after
    // the retry, its v1 marker would end the producer's next transaction. So older connections are
    // fenced, under a lock that also covers the appends.
    let mut connections = node.marker_connections.lock();
    if let Some(sender) = context.peer.node.get() {
        let newest = connections.entry(*sender).or_default();
        if context.peer.id < *newest {
            return Ok(ServiceReply::Close("markers from a superseded connection".into()));
        }
        *newest = context.peer.id;
    }
    Ok(context.respond_later(write_markers(node, &node.coordinator, request)))
}

fn admit_client(node: &Node, context: &RequestContext) -> Result<(), Code> {
    let authorizer = context.authorizer(node);
    if !authorizer.permits(Operation::ClusterAction, Kind::Cluster, CLUSTER) {
        authorizer.cluster(Operation::Alter)?;
    }
    // A follower of an older release cannot replicate a marker.
    if node.metadata.image().transactions_enabled() {
        Ok(())
    } else {
        Err(Code::UNSUPPORTED_VERSION)
    }
}
