//! ConsumerGroupDescribe and ShareGroupDescribe: epochs, members and assignments.

use super::group_heartbeat::{check_protocol, error};
use super::operations;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::{Code, Error};
use wellhead_net::ServiceReply;
use wellhead_state::group::{GROUP_OPERATIONS, GroupMetadataManager};
use wellhead_state::image::GroupProtocol;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::consumer_group_describe_response::DescribedGroup as ConsumerGroup;
use wellhead_wire::messages::share_group_describe_response::DescribedGroup as ShareGroup;
use wellhead_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
};

/// One group of a describe response.
pub(super) trait Description: Sized + Send + 'static {
    const PROTOCOL: GroupProtocol;

    fn read(groups: &GroupMetadataManager, id: &str) -> Result<Self, Error>;
    /// The client must be allowed to describe all of them.
    fn topics(&self) -> impl Iterator<Item = &String>;
    fn with_operations(self, authorized_operations: i32) -> Self;
    fn failed(group_id: String, error_code: i16, error_message: Option<String>) -> Self;
}

pub fn consumer(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ConsumerGroupDescribeRequest = body.decode(&context)?;
    let groups = describe(node, &context, request.group_ids, request.include_authorized_operations);
    Ok(context.respond_later(async {
        ConsumerGroupDescribeResponse { throttle_time_ms: 0, groups: groups.await }
    }))
}

pub fn share(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ShareGroupDescribeRequest = body.decode(&context)?;
    let groups = describe(node, &context, request.group_ids, request.include_authorized_operations);
    Ok(context.respond_later(async {
        ShareGroupDescribeResponse { throttle_time_ms: 0, groups: groups.await }
    }))
}

pub(super) fn describe<D: Description>(
    node: &Arc<Node>,
    context: &RequestContext,
    group_ids: Vec<String>,
    include_operations: bool,
) -> impl Future<Output = Vec<D>> + use<D> {
    let (node, authorizer) = (node.clone(), context.authorizer(node));
    async move {
        let mut groups = Vec::new();
        for id in group_ids {
            let described = async {
                check_protocol(&node, D::PROTOCOL)?;
                authorizer.group(Operation::Describe, &id).map_err(error)?;
                if id.is_empty() {
                    return Err(error(Code::INVALID_GROUP_ID));
                }
                let owned = id.clone();
                let read = node.coordinator.update(&id, false, move |g, _, _| D::read(g, &owned));
                let group = read.await.map_err(error)??;
                let allowed =
                    group.topics().try_for_each(|t| authorizer.topic(Operation::Describe, t));
                allowed.map_err(|code| Error::new(code, HIDDEN_TOPICS))?;
                Ok(group.with_operations(if include_operations {
                    authorizer.operations(Kind::Group, &id, GROUP_OPERATIONS)
                } else {
                    operations::OMITTED
                }))
            };
            let result = described.await;
            groups.push(
                result.unwrap_or_else(|e| D::failed(id, e.code.get(), Some(e.message().into()))),
            );
        }
        groups
    }
}

const HIDDEN_TOPICS: &str = "The group uses topics that the client may not describe.";

impl Description for ConsumerGroup {
    const PROTOCOL: GroupProtocol = GroupProtocol::Consumer;

    fn read(groups: &GroupMetadataManager, id: &str) -> Result<Self, Error> {
        groups.describe_consumer_group(id)
    }
    fn topics(&self) -> impl Iterator<Item = &String> {
        let assignments = self.members.iter().flat_map(|m| [&m.assignment, &m.target_assignment]);
        assignments.flat_map(|a| &a.topic_partitions).map(|t| &t.topic_name)
    }
    fn with_operations(self, authorized_operations: i32) -> Self {
        Self { authorized_operations, ..self }
    }
    fn failed(group_id: String, error_code: i16, error_message: Option<String>) -> Self {
        Self { error_code, error_message, group_id, ..Self::default() }
    }
}

impl Description for ShareGroup {
    const PROTOCOL: GroupProtocol = GroupProtocol::Share;

    fn read(groups: &GroupMetadataManager, id: &str) -> Result<Self, Error> {
        groups.describe_share_group(id)
    }
    fn topics(&self) -> impl Iterator<Item = &String> {
        self.members.iter().flat_map(|m| &m.assignment.topic_partitions).map(|t| &t.topic_name)
    }
    fn with_operations(self, authorized_operations: i32) -> Self {
        Self { authorized_operations, ..self }
    }
    fn failed(group_id: String, error_code: i16, error_message: Option<String>) -> Self {
        Self { error_code, error_message, group_id, ..Self::default() }
    }
}
