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
    if node.metadata.image().transactions_enabled() {
        Ok(())
    } else {
        Err(Code::UNSUPPORTED_VERSION)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_net::{Endpoint, Peer};
    use wellhead_wire::headers::encode_request;

    #[test]
    fn a_nodes_newer_connection_fences_its_older_ones() {
        let dir = tempfile::tempdir().unwrap();
        let broker = crate::Broker::open(dir.path(), &[]).unwrap();
        let frame = encode_request(&WriteTxnMarkersRequest::default(), 1, 1, None).unwrap();
        let is_closed = |(sender, connection)| {
            let endpoint = || Endpoint::Embedded("test".into());
            let peer = Arc::new(Peer::new(connection, endpoint(), endpoint(), 0));
            peer.node.set(sender).unwrap();
            let reply = crate::api::dispatch(broker.node(), &peer, frame[..].into());
            matches!(reply, ServiceReply::Close(_))
        };
        let requests = [(2, 5), (2, 7), (3, 6), (2, 5), (2, 7)];
        assert_eq!(requests.map(is_closed), [false, false, false, true, false]);
        broker.close().unwrap();
    }
}
