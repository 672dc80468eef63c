//! AllocateProducerIds (inter-broker): the controller assigns a broker a block of producer ids.

use super::codes::wire_code;
use super::request::{RequestBody, RequestContext};
use crate::cluster::Cluster;
use crate::node::Node;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AllocateProducerIdsRequest = body.decode(&context)?;
    let sender = (request.broker_id, request.broker_epoch);
    let cluster = match Cluster::for_node(node, &context.peer, sender.0) {
        Ok(cluster) => cluster,
        Err(e) => return Ok(context.respond(&response(Err(e)))),
    };
    Ok(context.respond_later(async move {
        let done = cluster
            .decide(move |controller, _, image, _| controller.allocate_producer_ids(image, sender))
            .await;
        response(done.and_then(|r| r))
    }))
}

fn response(done: Result<(i64, i64), Error>) -> AllocateProducerIdsResponse {
    match done {
        Ok((producer_id_start, len)) => AllocateProducerIdsResponse {
            throttle_time_ms: 0,
            error_code: 0,
            producer_id_start,
            producer_id_len: len as i32,
        },
        Err(e) => AllocateProducerIdsResponse {
            error_code: wire_code(&e).get(),
            ..AllocateProducerIdsResponse::default()
        },
    }
}
