//! SyncGroup: completes a rebalance. The group leader sends the assignment; the others wait for it.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::group::Reply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{SyncGroupRequest, SyncGroupResponse};

/// From this version on a request must name the protocol's type and name.
const PROTOCOL_REQUIRED_FROM: i16 = 5;

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: SyncGroupRequest = body.decode(&context)?;
    if context.version() >= PROTOCOL_REQUIRED_FROM
        && (request.protocol_type.is_none() || request.protocol_name.is_none())
    {
        return Ok(context.respond(&failed(Code::INCONSISTENT_GROUP_PROTOCOL)));
    }
    let group = request.group_id.clone();
    if let Err(code) = context.authorizer(node).group(Operation::Read, &group) {
        return Ok(context.respond(&failed(code)));
    }
    let synced = node.coordinator.write(&group, false, move |groups, now, token, _, fx| {
        groups.sync(now, token, &request, fx);
    });
    Ok(context.respond_later(async move {
        match synced.await {
            Ok(Reply::Sync(r)) => r,
            Ok(_) => failed(Code::UNKNOWN_SERVER_ERROR),
            Err(code) => failed(code),
        }
    }))
}

fn failed(code: Code) -> SyncGroupResponse {
    SyncGroupResponse { error_code: code.get(), ..SyncGroupResponse::default() }
}
