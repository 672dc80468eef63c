//! Heartbeat: renews a group member's session and notifies it of a rebalance.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{HeartbeatRequest, HeartbeatResponse};

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: HeartbeatRequest = body.decode(&context)?;
    let group = request.group_id.clone();
    if let Err(code) = context.authorizer(node).group(Operation::Read, &group) {
        return Ok(context.respond(&HeartbeatResponse {
            error_code: code.get(),
            ..HeartbeatResponse::default()
        }));
    }
    let beat = node
        .coordinator
        .update(&group, false, move |groups, now, fx| groups.heartbeat(now, &request, fx));
    Ok(context.respond_later(async move {
        let code = beat.await.unwrap_or_else(|code| code);
        HeartbeatResponse { error_code: code.get(), ..HeartbeatResponse::default() }
    }))
}
