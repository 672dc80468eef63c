//! JoinGroup: starts or joins a rebalance, and responds when its join phase is complete.
//! `wellhead_state::group` implements the rebalance protocol.

use super::limit_log;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_base::limits::GROUP_MEMBER_METADATA_BYTES_MAX;
use wellhead_net::ServiceReply;
use wellhead_state::group::{JoinContext, MemberClient, Reply};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{JoinGroupRequest, JoinGroupResponse};

/// From this version on the protocol's name may be null.
const NULL_PROTOCOL_FROM: i16 = 7;

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: JoinGroupRequest = body.decode(&context)?;
    let version = context.version();
    let client =
        MemberClient { id: context.client_id().to_owned(), host: context.client_host(node) };
    let (group, member) = (request.group_id.clone(), request.member_id.clone());

    if request.protocols.iter().map(|p| p.name.len() + p.metadata.len()).sum::<usize>()
        > GROUP_MEMBER_METADATA_BYTES_MAX
    {
        return Ok(context.respond(&error_response(member, version, Code::MESSAGE_TOO_LARGE)));
    }
    if let Err(code) = context.authorizer(node).group(Operation::Read, &group) {
        return Ok(context.respond(&error_response(member, version, code)));
    }

    // An invalid request must not create the offsets topic.
    let create = !group.is_empty();
    let others_starting = node.other_clients_starting();
    let (node, named_client, named_group) = (node.clone(), client.id.clone(), group.clone());
    let joined = node.coordinator.write(&group, create, move |groups, now, token, rng, fx| {
        groups.join(
            now,
            &JoinContext { token, request: &request, version, client: &client, others_starting },
            rng,
            fx,
        );
    });

    Ok(context.respond_later(async move {
        match joined.await {
            Ok(Reply::Join(r)) => {
                if r.error_code == Code::GROUP_MAX_SIZE_REACHED.get() {
                    limit_log::GROUP_SIZE.log_rejection(&node, &named_group, &named_client);
                }
                with_protocol_name(r, version)
            }
            Ok(_) => error_response(member, version, Code::UNKNOWN_SERVER_ERROR),
            Err(code) => error_response(member, version, code),
        }
    }))
}

fn error_response(member_id: String, version: i16, code: Code) -> JoinGroupResponse {
    with_protocol_name(
        JoinGroupResponse { error_code: code.get(), member_id, ..JoinGroupResponse::default() },
        version,
    )
}

fn with_protocol_name(mut response: JoinGroupResponse, version: i16) -> JoinGroupResponse {
    if version < NULL_PROTOCOL_FROM && response.protocol_name.is_none() {
        response.protocol_name = Some(String::new());
    }
    response
}
