//! DescribeGroups: state, protocol, members and their assignments.

use super::operations;
use super::request::{Body, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_net::Answer;
use wellhead_state::group::DescribedGroup;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{DescribeGroupsRequest, DescribeGroupsResponse};

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: Body,
) -> Result<Answer, DecodeError> {
    let request: DescribeGroupsRequest = body.decode(&context)?;
    let version = context.version();
    let rights = context.rights(node);
    let describe = |id: String| {
        let group = id.clone();
        if let Err(code) = rights.group(Operation::Describe, &id) {
            return (id, Err(code));
        }
        let found = node.coordinator.read(&id, move |groups, _| groups.describe(&group, version));
        (id, Ok(found))
    };
    let described: Vec<_> = request.groups.into_iter().map(describe).collect();
    Ok(context.later(async move {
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
                rights.operations(Kind::Group, &group.group_id, group.authorized_operations)
            } else {
                operations::NOT_ASKED
            };
            response.groups.push(group);
        }
        response
    }))
}
