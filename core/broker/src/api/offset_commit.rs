//! OffsetCommit: answered when the offsets are durable.

use super::limits;
use super::request::{Body, RequestContext};
use crate::node::Node;
use crate::security::rights::Rights;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::Answer;
use wellhead_state::group::{NewOffset, OffsetCommit, Reply};
use wellhead_state::image::Image;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::offset_commit_request::OffsetCommitRequestTopic;
use wellhead_wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use wellhead_wire::messages::{OffsetCommitRequest, OffsetCommitResponse};

/// From this version on topics are named by their ids.
const TOPIC_IDS_FROM: i16 = 10;

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: Body,
) -> Result<Answer, DecodeError> {
    let request: OffsetCommitRequest = body.decode(&context)?;
    let version = context.version();
    let rights = context.rights(node);
    let group = rights.group(Operation::Read, &request.group_id);
    let Sorted { mut response, offsets, places } =
        sort(&node.metadata.image(), request.topics, version >= TOPIC_IDS_FROM, &rights, group);
    if offsets.is_empty() {
        return Ok(context.answer(&response));
    }
    let group = request.group_id.clone();
    let (generation, member_id, instance_id) =
        (request.generation_id_or_member_epoch, request.member_id, request.group_instance_id);
    let retention_ms = request.retention_time_ms;
    let committed = node.coordinator.ask(
        &request.group_id,
        generation < 0,
        move |groups, now, token, _, fx| {
            let commit = OffsetCommit {
                group: &group,
                generation,
                member_id: &member_id,
                instance_id: instance_id.as_deref(),
                retention_ms,
                version,
                offsets,
            };
            groups.commit(now, token, &commit, fx);
        },
    );
    let timeout = node.coordinator.commit_timeout();
    let (node, client) = (node.clone(), context.client_id().to_owned());
    Ok(context.later(async move {
        let codes = match tokio::time::timeout(timeout, committed).await {
            Ok(Ok(Reply::Commit(codes))) => codes,
            Ok(Ok(_)) => vec![Code::UNKNOWN; places.len()],
            Ok(Err(code)) => vec![code; places.len()],
            Err(_) => vec![Code::REQUEST_TIMED_OUT; places.len()],
        };
        if codes.contains(&Code::OFFSET_METADATA_TOO_LARGE) {
            limits::OFFSET_METADATA.refused(&node, &request.group_id, &client);
        }
        for ((topic, partition), code) in places.into_iter().zip(codes) {
            response.topics[topic].partitions[partition].error_code = code.get();
        }
        response
    }))
}

/// A request's partitions, sorted into those that are refused here and those for the group.
struct Sorted {
    /// With the codes of those that are refused.
    response: OffsetCommitResponse,
    offsets: Vec<NewOffset>,
    /// Where the code of each of `offsets` goes: topic and partition in the response.
    places: Vec<(usize, usize)>,
}

/// `group` is whether the client may commit for its group at all.
fn sort(
    image: &Image,
    topics: Vec<OffsetCommitRequestTopic>,
    by_id: bool,
    rights: &Rights,
    group: Result<(), Code>,
) -> Sorted {
    let mut response = OffsetCommitResponse::default();
    let (mut offsets, mut places) = (Vec::new(), Vec::new());
    let unknown = if by_id { Code::UNKNOWN_TOPIC_ID } else { Code::UNKNOWN_TOPIC_OR_PART };
    for asked in topics.into_iter().filter(|t| !t.partitions.is_empty()) {
        let topic =
            if by_id { image.topic_by_id(asked.topic_id) } else { image.topic(&asked.name) };
        // A name is refused whether there is such a topic or not.
        let name = if by_id { topic.map(|t| &*t.name) } else { Some(asked.name.as_str()) };
        let allowed =
            group.and_then(|()| name.map_or(Ok(()), |n| rights.topic(Operation::Read, n)));
        let topic = allowed.and(topic.ok_or(unknown));
        let mut partitions = Vec::with_capacity(asked.partitions.len());
        for p in asked.partitions {
            let code = match topic {
                Err(code) => code,
                Ok(t)
                    if usize::try_from(p.partition_index).is_ok_and(|i| i < t.partitions.len()) =>
                {
                    places.push((response.topics.len(), partitions.len()));
                    offsets.push(NewOffset {
                        topic: t.name.clone(),
                        topic_id: t.id,
                        partition: p.partition_index,
                        offset: p.committed_offset,
                        leader_epoch: p.committed_leader_epoch,
                        metadata: p.committed_metadata,
                    });
                    Code::NO_ERROR
                }
                Ok(_) => Code::UNKNOWN_TOPIC_OR_PART,
            };
            partitions.push(OffsetCommitResponsePartition {
                partition_index: p.partition_index,
                error_code: code.get(),
            });
        }
        response.topics.push(OffsetCommitResponseTopic {
            name: asked.name,
            topic_id: asked.topic_id,
            partitions,
        });
    }
    Sorted { response, offsets, places }
}
