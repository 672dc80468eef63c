//! OffsetCommit: responds once the offsets are committed in `__consumer_offsets`.

use super::limit_log;
use super::request::{RequestBody, RequestContext};
use crate::coordinator::group::CoordinatorResult;
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::group::{NewOffset, OffsetCommit, Reply};
use wellhead_state::image::MetadataImage;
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
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: OffsetCommitRequest = body.decode(&context)?;
    let version = context.version();

    let authorizer = context.authorizer(node);
    let group = authorizer.group(Operation::Read, &request.group_id);
    let (offsets, pending) = validate(
        &node.metadata.image(),
        request.topics,
        version >= TOPIC_IDS_FROM,
        &authorizer,
        group,
    );
    if offsets.is_empty() {
        return Ok(context.respond(&pending.response));
    }

    let group = request.group_id.clone();
    let (generation, member_id, instance_id) =
        (request.generation_id_or_member_epoch, request.member_id, request.group_instance_id);
    let retention_ms = request.retention_time_ms;
    let committed = node.coordinator.write(
        &request.group_id,
        generation < 0,
        move |groups, now, token, _, fx| {
            let commit = OffsetCommit {
                producer_id: None,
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

    let (node, client) = (node.clone(), context.client_id().to_owned());
    Ok(context.respond_later(async move {
        let codes = pending.wait(&node, &request.group_id, &client, committed).await;
        pending.complete(codes)
    }))
}

/// A response that lacks the results of the offsets to commit.
pub(super) struct PendingResponse {
    /// Has the errors of the rejected partitions.
    pub response: OffsetCommitResponse,
    /// The topic and partition index in `response` for each offset.
    response_indexes: Vec<(usize, usize)>,
}

impl PendingResponse {
    /// Waits for the commit, and returns one code per offset.
    pub(super) async fn wait(
        &self,
        node: &Node,
        group: &str,
        client: &str,
        committed: impl Future<Output = CoordinatorResult<Reply>>,
    ) -> Vec<Code> {
        let all = |code| vec![code; self.response_indexes.len()];
        let codes = match tokio::time::timeout(node.coordinator.commit_timeout(), committed).await {
            Ok(Ok(Reply::Commit(codes))) => codes,
            Ok(Ok(_)) => all(Code::UNKNOWN_SERVER_ERROR),
            Ok(Err(code)) => all(code),
            Err(_) => all(Code::REQUEST_TIMED_OUT),
        };
        if codes.contains(&Code::OFFSET_METADATA_TOO_LARGE) {
            limit_log::OFFSET_METADATA.log_rejection(node, group, client);
        }
        codes
    }

    pub(super) fn complete(
        mut self,
        codes: impl IntoIterator<Item = Code>,
    ) -> OffsetCommitResponse {
        for ((topic, partition), code) in self.response_indexes.into_iter().zip(codes) {
            self.response.topics[topic].partitions[partition].error_code = code.get();
        }
        self.response
    }
}

/// Returns the offsets to commit. `group` is the result of the group's ACL check.
pub(super) fn validate(
    image: &MetadataImage,
    topics: Vec<OffsetCommitRequestTopic>,
    by_id: bool,
    authorizer: &RequestAuthorizer,
    group: Result<(), Code>,
) -> (Vec<NewOffset>, PendingResponse) {
    let mut response = OffsetCommitResponse::default();
    let (mut offsets, mut response_indexes) = (Vec::new(), Vec::new());
    let unknown = if by_id { Code::UNKNOWN_TOPIC_ID } else { Code::UNKNOWN_TOPIC_OR_PARTITION };

    for requested in topics.into_iter().filter(|t| !t.partitions.is_empty()) {
        let topic = if by_id {
            image.topic_by_id(requested.topic_id)
        } else {
            image.topic(&requested.name)
        };
        // Authorization does not depend on whether the topic exists.
        let name = if by_id { topic.map(|t| &*t.name) } else { Some(requested.name.as_str()) };
        let allowed =
            group.and_then(|()| name.map_or(Ok(()), |n| authorizer.topic(Operation::Read, n)));
        let topic = allowed.and(topic.ok_or(unknown));

        let mut partitions = Vec::with_capacity(requested.partitions.len());
        for p in requested.partitions {
            let code = match topic {
                Err(code) => code,
                Ok(t)
                    if usize::try_from(p.partition_index).is_ok_and(|i| i < t.partitions.len()) =>
                {
                    response_indexes.push((response.topics.len(), partitions.len()));
                    offsets.push(NewOffset {
                        topic: t.name.clone(),
                        topic_id: t.id,
                        partition: p.partition_index,
                        offset: p.committed_offset,
                        leader_epoch: p.committed_leader_epoch,
                        metadata: p.committed_metadata,
                    });
                    Code::NONE
                }
                Ok(_) => Code::UNKNOWN_TOPIC_OR_PARTITION,
            };
            partitions.push(OffsetCommitResponsePartition {
                partition_index: p.partition_index,
                error_code: code.get(),
            });
        }

        response.topics.push(OffsetCommitResponseTopic {
            name: requested.name,
            topic_id: requested.topic_id,
            partitions,
        });
    }

    (offsets, PendingResponse { response, response_indexes })
}
