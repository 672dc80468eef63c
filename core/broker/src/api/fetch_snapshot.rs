//! FetchSnapshot: a broker of Apache Kafka that is far behind gets the metadata as a whole. For
//! nodes alone.

use super::metadata_log;
use super::request::{Body, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_net::Answer;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{FetchSnapshotRequest, FetchSnapshotResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: Body,
) -> Result<Answer, DecodeError> {
    let request: FetchSnapshotRequest = body.decode(&context)?;
    if !node.speaks_for(&context.peer, request.replica_id) {
        return Ok(context.answer(&FetchSnapshotResponse {
            error_code: Code::CLUSTER_AUTHORIZATION_FAILED.get(),
            ..Default::default()
        }));
    }
    Ok(metadata_log::fetch_snapshot(node, context, request))
}
