//! LeaveGroup: one member (before version 3) or several.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::group::Reply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::leave_group_request::MemberIdentity;
use wellhead_wire::messages::{LeaveGroupRequest, LeaveGroupResponse};

/// From this version on a request names several members, and each has its result.
const BATCHED_FROM: i16 = 3;

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let mut request: LeaveGroupRequest = body.decode(&context)?;
    let batched = context.version() >= BATCHED_FROM;
    if !batched {
        let member_id = std::mem::take(&mut request.member_id);
        request.members = vec![MemberIdentity { member_id, group_instance_id: None, reason: None }];
    }
    let group = request.group_id.clone();
    if let Err(code) = context.authorizer(node).group(Operation::Read, &group) {
        return Ok(context.respond(&failed(code)));
    }
    let left = node.coordinator.write(&group, false, move |groups, now, token, _, fx| {
        groups.leave(now, token, &request, fx);
    });
    Ok(context.respond_later(async move {
        let mut response = match left.await {
            Ok(Reply::Leave(r)) => r,
            Ok(_) => failed(Code::UNKNOWN_SERVER_ERROR),
            Err(code) => failed(code),
        };
        if !batched && let Some(m) = std::mem::take(&mut response.members).pop() {
            response.error_code = m.error_code;
        }
        response
    }))
}

fn failed(code: Code) -> LeaveGroupResponse {
    LeaveGroupResponse { error_code: code.get(), ..LeaveGroupResponse::default() }
}
