//! ListGroups: all groups, or those in given states or of given types.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::{CLUSTER, Kind, Operation};
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::list_groups_response::ListedGroup;
use wellhead_wire::messages::{ListGroupsRequest, ListGroupsResponse};

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ListGroupsRequest = body.decode(&context)?;
    let authorizer = context.authorizer(node);
    let all_of_them = authorizer.permits(Operation::Describe, Kind::Cluster, CLUSTER);
    let listed = node.coordinator.list();
    Ok(context.respond_later(async move {
        let all = match listed.await {
            Ok(all) => all,
            Err(code) => {
                return ListGroupsResponse {
                    error_code: code.get(),
                    ..ListGroupsResponse::default()
                };
            }
        };
        let wanted = |filter: &[String], is: &str| {
            filter.is_empty() || filter.iter().any(|f| f.eq_ignore_ascii_case(is))
        };
        let groups = all
            .into_iter()
            .filter(|g| {
                wanted(&request.states_filter, g.state)
                    && wanted(&request.types_filter, g.group_type.name())
            })
            .filter(|g| {
                all_of_them || authorizer.permits(Operation::Describe, Kind::Group, &g.group)
            })
            .map(|g| ListedGroup {
                group_id: g.group.to_string(),
                protocol_type: g.protocol_type,
                group_state: g.state.to_owned(),
                group_type: g.group_type.name().to_owned(),
            })
            .collect();
        ListGroupsResponse { groups, ..ListGroupsResponse::default() }
    }))
}
