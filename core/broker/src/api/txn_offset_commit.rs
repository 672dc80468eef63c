//! TxnOffsetCommit (KIP-447): appends offsets that take effect when their transaction commits.

use super::offset_commit::validate;
use super::request::{RequestBody, RequestContext};
use super::txn_verification::{TxnProducer, TxnProtocol, Verified, append_when_verified, verify};
use crate::coordinator::group::partition_of;
use crate::coordinator::runtime::BatchKind;
use crate::node::Node;
use std::iter::repeat;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::group::{OffsetCommit, append_failure};
use wellhead_state::image::OFFSETS_TOPIC;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use wellhead_wire::messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic;
use wellhead_wire::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use wellhead_wire::messages::{
    OffsetCommitResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request_bytes = body.frame.len();
    let request: TxnOffsetCommitRequest = body.decode(&context)?;
    let TxnOffsetCommitRequest {
        transactional_id,
        group_id,
        producer_id,
        producer_epoch,
        generation_id,
        member_id,
        group_instance_id,
        topics,
    } = request;

    let (version, authorizer) = (context.version(), context.authorizer(node));
    let allowed = authorizer
        .transactional_id(Operation::Write, &transactional_id)
        .and_then(|()| authorizer.group(Operation::Read, &group_id));
    let topics = topics.into_iter().map(plain_topic).collect();
    let (offsets, pending) = validate(&node.metadata.image(), topics, false, &authorizer, allowed);
    if offsets.is_empty() {
        return Ok(context.respond(&response(pending.response)));
    }

    let protocol = match version {
        ..=3 => TxnProtocol::Legacy,
        4 => TxnProtocol::V1,
        _ => TxnProtocol::V2,
    };
    let producer =
        TxnProducer { transactional_id, id: producer_id, epoch: producer_epoch, protocol };
    let verification = verify_group(node.clone(), group_id.clone(), producer);

    let (connection, owned) = (context.peer.id, node.clone());
    Ok(append_when_verified(node, connection, request_bytes, verification, move |verified| {
        let (node, error) = (owned, move |code| client_error(code, version));
        let kind = match verified {
            Ok(guard) => BatchKind::Transactional { producer_id, producer_epoch, guard },
            Err(code) => return context.respond(&response(pending.complete(repeat(error(code))))),
        };

        let group = group_id.clone();
        // The generation is checked here, since the group may rebalance during the verification.
        let committed =
            node.coordinator.write_as(&group_id, true, kind, move |groups, now, token, _, fx| {
                let commit = OffsetCommit {
                    group: &group,
                    generation: generation_id,
                    member_id: &member_id,
                    instance_id: group_instance_id.as_deref(),
                    retention_ms: -1,
                    version,
                    producer_id: Some(producer_id),
                    offsets,
                };
                groups.commit(now, token, &commit, fx);
            });

        let client = context.client_id().to_owned();
        context.respond_later(async move {
            let codes = pending.wait(&node, &group_id, &client, committed).await;
            response(pending.complete(codes.into_iter().map(error)))
        })
    }))
}

/// Verifies the write to the group's partition of the offsets topic.
async fn verify_group(node: Arc<Node>, group: String, producer: TxnProducer) -> Verified {
    if group.is_empty() {
        return Err(Code::INVALID_GROUP_ID);
    }
    node.coordinator.ready(&group).await?;
    let topic = node.topic(OFFSETS_TOPIC).ok_or(Code::COORDINATOR_NOT_AVAILABLE)?;
    let index = partition_of(&group, topic.partitions.len() as i32);
    let partition = node.partition(OFFSETS_TOPIC, index)?;
    verify(&node, &producer, &[(partition, -1)]).await[0]
}

fn client_error(code: Code, version: i16) -> Code {
    match code {
        // Fatal to clients of these versions (KAFKA-7296).
        Code::COORDINATOR_LOAD_IN_PROGRESS if version < 2 => Code::COORDINATOR_NOT_AVAILABLE,
        other => append_failure(other),
    }
}

fn plain_topic(topic: TxnOffsetCommitRequestTopic) -> OffsetCommitRequestTopic {
    let partitions = topic.partitions.into_iter().map(|p| OffsetCommitRequestPartition {
        partition_index: p.partition_index,
        committed_offset: p.committed_offset,
        committed_leader_epoch: p.committed_leader_epoch,
        committed_metadata: p.committed_metadata,
    });
    OffsetCommitRequestTopic {
        name: topic.name,
        partitions: partitions.collect(),
        ..OffsetCommitRequestTopic::default()
    }
}

fn response(plain: OffsetCommitResponse) -> TxnOffsetCommitResponse {
    let topics = plain.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|p| TxnOffsetCommitResponsePartition {
            partition_index: p.partition_index,
            error_code: p.error_code,
        });
        TxnOffsetCommitResponseTopic { name: topic.name, partitions: partitions.collect() }
    });
    TxnOffsetCommitResponse { throttle_time_ms: 0, topics: topics.collect() }
}
