//! StreamsGroupHeartbeat and StreamsGroupDescribe (KIP-1071).

use super::group_describe::{self, Description};
use super::group_heartbeat::{admit, error};
use super::request::{RequestBody, RequestContext};
use crate::cluster::commands;
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use crate::security::quotas::{Quota, QuotaType};
use std::sync::Arc;
use std::time::Duration;
use wellhead_auth::acl::{CLUSTER, Kind, Operation};
use wellhead_base::{Code, Error};
use wellhead_net::ServiceReply;
use wellhead_net::task::Task;
use wellhead_state::group::{GroupMetadataManager, StreamsHeartbeat};
use wellhead_state::image::{GroupProtocol, NewTopic};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::streams_group_describe_response::DescribedGroup;
use wellhead_wire::messages::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};

/// Shorter than a group's pause between attempts, so that they cannot pile up.
const QUOTA_WAIT: Duration = Duration::from_secs(4);

pub(super) fn heartbeat(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: StreamsGroupHeartbeatRequest = body.decode(&context)?;
    let (group, create) = (request.group_id.clone(), request.member_epoch == 0);

    let authorizer = context.authorizer(node);
    let submitted = admit(node, &context, GroupProtocol::Streams, &group, []).and_then(|client| {
        let input = StreamsHeartbeat::new(request, client)?;
        input.topics().try_for_each(|t| authorizer.topic(Operation::Describe, t)).map_err(error)?;
        Ok(node.coordinator.update(&group, create, move |groups, now, fx| {
            groups.streams_heartbeat(now, &input, fx)
        }))
    });

    let (node, quota) = (node.clone(), context.quota(node, QuotaType::Mutation));
    let served = async move {
        let result = submitted?.await.map_err(error)??;
        if !result.missing_topics.is_empty() {
            // The member must keep its session while the controller is unavailable.
            Task::spawn_on(&node.runtime.clone(), async move {
                if let Err(reason) =
                    create_topics(&node, &authorizer, quota, result.missing_topics).await
                {
                    tracing::warn!(group, "{reason}");
                    let id = group.clone();
                    // A new coordinator makes its own attempt.
                    let _ = node
                        .coordinator
                        .read(&group, move |groups, _| groups.on_streams_topics_failed(&id, reason))
                        .await;
                }
            });
        }
        Ok(result.response)
    };

    Ok(context.respond_later(async {
        served.await.unwrap_or_else(|e: Error| StreamsGroupHeartbeatResponse {
            error_code: e.code.get(),
            error_message: Some(e.message().to_owned()),
            ..StreamsGroupHeartbeatResponse::default()
        })
    }))
}

/// Creates internal topics under the member's ACLs and mutation quota.
async fn create_topics(
    node: &Node,
    authorizer: &RequestAuthorizer,
    quota: Option<Quota>,
    topics: Vec<NewTopic>,
) -> Result<(), String> {
    let failed = |name: &str, reason: &str| {
        format!("Cannot create the internal topic {name}: {}", reason.trim_end_matches('.'))
    };
    if !authorizer.permits(Operation::Create, Kind::Cluster, CLUSTER)
        && let Some(denied) =
            topics.iter().find(|t| authorizer.topic(Operation::Create, &t.name).is_err())
    {
        return Err(failed(&denied.name, "the member lacks the Create permission"));
    }
    let first = topics.first().map_or_default(|topic| topic.name.clone());
    let admitted =
        tokio::time::timeout(QUOTA_WAIT, async { Some(quota.as_ref()?.admit().await) }).await;
    let _admitted = admitted
        .map_err(|_| failed(&first, "the member has exceeded its controller_mutation_rate"))?;
    let results = commands::create_through_controller(&node.membership, topics).await;
    let mut outcome = Ok(());
    for topic in results.map_err(|e| failed(&first, e.message()))? {
        match (topic.result, &quota) {
            (Ok(created), Some(quota)) => quota.charge(f64::from(created.num_partitions.max(0))),
            (Err(e), _) if e.code != Code::TOPIC_ALREADY_EXISTS => {
                outcome = Err(failed(&topic.name, e.message()));
            }
            _ => {}
        }
    }
    outcome
}

pub(super) fn describe(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: StreamsGroupDescribeRequest = body.decode(&context)?;
    let groups = group_describe::describe(
        node,
        &context,
        request.group_ids,
        request.include_authorized_operations,
    );
    Ok(context.respond_later(async {
        StreamsGroupDescribeResponse { throttle_time_ms: 0, groups: groups.await }
    }))
}

impl Description for DescribedGroup {
    const PROTOCOL: GroupProtocol = GroupProtocol::Streams;

    fn read(groups: &GroupMetadataManager, id: &str) -> Result<Self, Error> {
        groups.describe_streams_group(id)
    }
    fn topics(&self) -> impl Iterator<Item = &String> {
        self.topology.iter().flat_map(|t| t.subtopologies.iter().flatten()).flat_map(|s| {
            let internal = s.repartition_source_topics.iter().chain(&s.state_changelog_topics);
            internal.map(|t| &t.name).chain(&s.source_topics).chain(&s.repartition_sink_topics)
        })
    }
    fn with_operations(self, authorized_operations: i32) -> Self {
        Self { authorized_operations, ..self }
    }
    fn failed(group_id: String, error_code: i16, error_message: Option<String>) -> Self {
        Self { error_code, error_message, group_id, ..Self::default() }
    }
}
