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
