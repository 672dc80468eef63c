//! DescribeGroups: state, protocol, members and their assignments.

use super::operations;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_net::ServiceReply;
use wellhead_state::group::DescribedGroup;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{DescribeGroupsRequest, DescribeGroupsResponse};

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeGroupsRequest = body.decode(&context)?;
    let version = context.version();
    let authorizer = context.authorizer(node);
    let describe = |id: String| {
        let group = id.clone();
        if let Err(code) = authorizer.group(Operation::Describe, &id) {
            return (id, Err(code));
        }
        let found = node.coordinator.read(&id, move |groups, _| groups.describe(&group, version));
        (id, Ok(found))
    };
    let described: Vec<_> = request.groups.into_iter().map(describe).collect();
    Ok(context.respond_later(async move {
        let mut response = DescribeGroupsResponse::default();
        for (group_id, found) in described {
            let found = match found {
                Ok(found) => found.await,
                Err(code) => Err(code),
            };
            let mut group = match found {
                Ok(g) => g,
                Err(code) => {
                    DescribedGroup { group_id, error_code: code.get(), ..DescribedGroup::default() }
                }
            };
            group.authorized_operations = if request.include_authorized_operations {
                authorizer.operations(Kind::Group, &group.group_id, group.authorized_operations)
            } else {
                operations::OMITTED
            };
            response.groups.push(group);
        }
        response
    }))
}
