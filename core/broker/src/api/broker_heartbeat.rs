//! BrokerHeartbeat (inter-broker): renews a broker's session, reports its metadata offset, and may
//! request a controlled shutdown.

use super::codes::wire_code;
use super::request::{RequestBody, RequestContext};
use crate::cluster::Cluster;
use crate::node::Node;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_net::ServiceReply;
use wellhead_state::controller::{BrokerHeartbeat, HeartbeatResult};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: BrokerHeartbeatRequest = body.decode(&context)?;
    let cluster = match Cluster::for_node(node, &context.peer, request.broker_id) {
        Ok(cluster) => cluster,
        Err(e) => return Ok(context.respond(&response(Err(e)))),
    };
    let beat = BrokerHeartbeat {
        id: request.broker_id,
        epoch: request.broker_epoch,
        offset: request.current_metadata_offset,
        want_fence: request.want_fence,
        want_stop: request.want_shut_down,
    };
    let failed = request.offline_log_dirs;
    Ok(context.respond_later(async move {
        let done = cluster
            .decide(move |controller, at, image, _| controller.heartbeat(at, image, beat, &failed))
            .await;
        response(done.and_then(|r| r))
    }))
}

fn response(done: Result<HeartbeatResult, Error>) -> BrokerHeartbeatResponse {
    match done {
        Ok(s) => BrokerHeartbeatResponse {
            throttle_time_ms: 0,
            error_code: 0,
            is_caught_up: s.caught_up,
            is_fenced: s.fenced,
            should_shut_down: s.stop,
        },
        Err(e) => BrokerHeartbeatResponse {
            error_code: wire_code(&e).get(),
            ..BrokerHeartbeatResponse::default()
        },
    }
}
