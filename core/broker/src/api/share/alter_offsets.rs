//! AlterShareGroupOffsets and DeleteShareGroupOffsets, for groups without members.
//!
//! The group lists a topic before its state is created, and until that is deleted, so a failure
//! leaves no state that a retry cannot find.

use super::{check_enabled, error_fields};
use crate::api::request::{RequestBody, RequestContext};
use crate::cluster::commands;
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use crate::task::join::join_all;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_net::ServiceReply;
use wellhead_state::image::{ShareOffsetReset, Topic};
use wellhead_state::share::{SharePartitionKey, StateRequest};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::alter_share_group_offsets_response::*;
use wellhead_wire::messages::delete_share_group_offsets_response::*;
use wellhead_wire::messages::{AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest};

pub fn alter(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let altered = alter_topics(node.clone(), context.authorizer(node), body.decode(&context)?);
    Ok(context.respond_exclusive(async move {
        let result = altered.await;
        let (error_code, error_message) = error_fields(result.as_ref().err());
        let responses = result.unwrap_or_default();
        AlterShareGroupOffsetsResponse { throttle_time_ms: 0, error_code, error_message, responses }
    }))
}

pub fn delete(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let deleted = delete_topics(node.clone(), context.authorizer(node), body.decode(&context)?);
    Ok(context.respond_exclusive(async move {
        let result = deleted.await;
        let (error_code, error_message) = error_fields(result.as_ref().err());
        let responses = result.unwrap_or_default();
        DeleteShareGroupOffsetsResponse {
            throttle_time_ms: 0,
            error_code,
            error_message,
            responses,
        }
    }))
}

/// The first step of DeleteGroups. It does nothing for other types of group.
///
/// A queue's state lasts as long as its topic. Otherwise a new queue of that name would run the
/// finished jobs again, unless it starts at the end of the log.
pub async fn delete_group_state(node: &Arc<Node>, group: &str) -> Result<(), Code> {
    let mut topics = match node.coordinator.share_topics(group, true).await {
        Err(Code::GROUP_ID_NOT_FOUND) => return Ok(()),
        topics => topics?,
    };
    if node.metadata.image().group_settings(group).share.offset_reset != ShareOffsetReset::Latest {
        topics.retain(|topic| !node.metadata.image().is_queue_topic(group, *topic));
    }
    for topic in topics {
        delete_state(node, group, topic).await?;
    }
    Ok(())
}

async fn alter_topics(
    node: Arc<Node>,
    authorizer: RequestAuthorizer,
    request: AlterShareGroupOffsetsRequest,
) -> Result<Vec<AlterShareGroupOffsetsResponseTopic>> {
    check_enabled(&node)?;
    let group = Arc::<str>::from(request.group_id);
    authorizer.group(Operation::Read, &group)?;
    let topics: Vec<_> =
        request.topics.iter().map(|t| readable(&node, &authorizer, &t.topic_name)).collect();
    let ids = topics.iter().flatten().map(|topic| topic.id).collect();
    node.coordinator.add_share_topics(&group, ids).await?;
    let mut responses = Vec::new();
    for (requested, topic) in request.topics.into_iter().zip(topics) {
        let partitions = join_all(requested.partitions, |p| {
            let (partition_index, start_offset) = (p.partition_index, p.start_offset);
            let reset =
                reset(node.clone(), group.clone(), topic.clone(), partition_index, start_offset);
            async move {
                let (error_code, error_message) = error_fields(reset.await.err().as_ref());
                AlterShareGroupOffsetsResponsePartition {
                    partition_index,
                    error_code,
                    error_message,
                }
            }
        })
        .await;
        responses.push(AlterShareGroupOffsetsResponseTopic {
            topic_name: requested.topic_name,
            topic_id: topic.map_or_default(|topic| topic.id),
            partitions,
        });
    }
    Ok(responses)
}

/// With a `start_offset` of -1, the group's `share.auto.offset.reset` applies again.
async fn reset(
    node: Arc<Node>,
    group: Arc<str>,
    topic: Result<Arc<Topic>, Code>,
    partition: i32,
    start_offset: i64,
) -> Result<()> {
    let topic = topic?;
    topic.partitions.get(partition as usize).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
    if start_offset < -1 {
        return Err(Error::new(Code::INVALID_REQUEST, "The start offset is negative."));
    }
    let key = SharePartitionKey { group, topic: topic.id, partition };
    Ok(call(node, key, StateRequest::Initialize { state_epoch: -1, start_offset }).await?)
}

async fn delete_topics(
    node: Arc<Node>,
    authorizer: RequestAuthorizer,
    request: DeleteShareGroupOffsetsRequest,
) -> Result<Vec<DeleteShareGroupOffsetsResponseTopic>> {
    check_enabled(&node)?;
    let group = &request.group_id;
    authorizer.group(Operation::Delete, group)?;
    let listed: HashSet<_> =
        node.coordinator.share_topics(group, true).await?.into_iter().collect();
    let (mut responses, mut deleted) = (Vec::new(), HashSet::new());
    for requested in request.topics {
        let topic_name = requested.topic_name;
        let topic = readable(&node, &authorizer, &topic_name).map(|topic| topic.id);
        let error = match topic {
            Err(code) => Some(code.into()),
            Ok(id) if deleted.contains(&id) => None,
            Ok(id) if listed.contains(&id) => {
                end_queue(&node, group, id, &topic_name).await?;
                delete_state(&node, group, id).await?;
                deleted.insert(id);
                None
            }
            Ok(_) => Some(Error::new(
                Code::UNKNOWN_TOPIC_OR_PARTITION,
                "The group has no offsets for this topic.",
            )),
        };
        let (error_code, error_message) = error_fields(error.as_ref());
        let topic_id = topic.unwrap_or_default();
        responses.push(DeleteShareGroupOffsetsResponseTopic {
            topic_name,
            topic_id,
            error_code,
            error_message,
        });
    }
    node.coordinator.remove_share_topics(group, Vec::from_iter(deleted)).await?;
    Ok(responses)
}

/// Removes a topic from a queue, whose leaders would create its state again.
async fn end_queue(node: &Node, group: &str, id: TopicId, topic: &str) -> Result<()> {
    if !node.metadata.image().is_queue_topic(group, id) {
        return Ok(());
    }
    node.coordinator.add_share_topics(group, vec![id]).await?;
    let changes = node.metadata.image().remove_queue_topic(group, topic);
    match commands::alter_group_configs(&node.membership, group, changes).await {
        // A controller of release 0.3 does not know the config. The queue then starts again.
        Err(e) if e.code == Code::INVALID_CONFIG => Ok(()),
        result => result,
    }
}

async fn delete_state(node: &Arc<Node>, group: &str, topic: TopicId) -> Result<(), Code> {
    let count = node.metadata.image().topic_by_id(topic).map_or(0, |t| t.partitions.len());
    let delete = |partition| {
        let key = SharePartitionKey { group: group.into(), topic, partition };
        call(node.clone(), key, StateRequest::Delete)
    };
    join_all((0..count as i32).collect(), delete).await.into_iter().collect()
}

async fn call(node: Arc<Node>, key: SharePartitionKey, request: StateRequest) -> Result<(), Code> {
    Box::pin(node.shares.coordinator.call(&key, &request)).await.map(drop)
}

fn readable(node: &Node, authorizer: &RequestAuthorizer, name: &str) -> Result<Arc<Topic>, Code> {
    authorizer.topic(Operation::Read, name)?;
    node.topic(name).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)
}
