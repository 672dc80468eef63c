//! ListGroups: all groups, or those in given states or of given types.
//!
//! A broker that is catching up, or has a replica of a leaderless offsets partition, waits up to 2
//! s and then returns `COORDINATOR_LOAD_IN_PROGRESS`. If all replicas are down, the first active
//! broker does. A former coordinator lists its groups for another 0.5 s, so librdkafka may show one
//! twice. A group is still missed if its new coordinator learns of the election later than that.

use super::request::{RequestBody, RequestContext};
use crate::coordinator::group::partition_of;
use crate::node::Node;
use std::collections::BTreeSet;
use std::sync::Arc;
use wellhead_auth::acl::{CLUSTER, Kind, Operation};
use wellhead_base::btree::CollectBTree;
use wellhead_net::ServiceReply;
use wellhead_state::group::GroupOverview;
use wellhead_state::image::OFFSETS_TOPIC;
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
    let (listed, queues) = (node.coordinator.list(), coordinated_queues(node));

    Ok(context.respond_later(async move {
        let all = match listed.await {
            Ok(all) => with_queues(all, queues),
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

/// Until there is an offsets topic, the first live node answers for all queues.
fn coordinated_queues(node: &Node) -> BTreeSet<String> {
    let (image, me) = (node.metadata.image(), node.node_id());
    let coordinator = |id: &str| match image.topic(OFFSETS_TOPIC) {
        Some(t) => t.partitions[partition_of(id, t.partitions.len() as i32) as usize].leader,
        None => image.nodes().find(|b| b.active()).map_or(me, |b| b.id),
    };
    image.queues().filter(|id| coordinator(id) == me).map(str::to_owned).collect_btree()
}

/// Adds the queues that no worker has joined, which exist only in the metadata.
fn with_queues(mut groups: Vec<GroupOverview>, mut queues: BTreeSet<String>) -> Vec<GroupOverview> {
    for listed in &groups {
        queues.remove(&*listed.group);
    }
    groups.extend(queues.iter().map(|id| GroupOverview::of_new_queue(id)));
    groups
}
