//! FetchSnapshot (inter-broker, KIP-630): an Apache Kafka broker downloads a metadata snapshot.

use super::metadata_log;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{FetchSnapshotRequest, FetchSnapshotResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: FetchSnapshotRequest = body.decode(&context)?;
    if !node.is_broker(&context.peer, request.replica_id) {
        return Ok(context.respond(&FetchSnapshotResponse {
            error_code: Code::CLUSTER_AUTHORIZATION_FAILED.get(),
            ..Default::default()
        }));
    }
    Ok(metadata_log::fetch_snapshot(node, context, request))
}
