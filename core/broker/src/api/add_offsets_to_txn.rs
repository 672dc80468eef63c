//! AddOffsetsToTxn: enrols a group's `__consumer_offsets` partition in a transaction (protocol v1).

use super::codes::fencing_code;
use super::request::{RequestBody, RequestContext};
use crate::coordinator::runtime::partition_of;
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::image::OFFSETS_TOPIC;
use wellhead_state::txn::{ProducerEpoch, Request};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

const PRODUCER_FENCED_FROM: i16 = 2;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AddOffsetsToTxnRequest = body.decode(&context)?;
    let (authorizer, version) = (context.authorizer(node), context.version());
    let authorized = authorizer
        .transactional_id(Operation::Write, &request.transactional_id)
        .and_then(|()| authorizer.group(Operation::Read, &request.group_id));
    let added = authorized.map(|()| {
        // The producer's FindCoordinator creates a missing topic afterwards.
        let count = match node.topic(OFFSETS_TOPIC) {
            Some(topic) => topic.partitions.len() as i32,
            None => node.config.int("offsets.topic.num.partitions") as i32,
        };
        let partitions = vec![(OFFSETS_TOPIC.into(), partition_of(&request.group_id, count))];
        let producer = ProducerEpoch { id: request.producer_id, epoch: request.producer_epoch };
        node.transactions
            .submit(&request.transactional_id, Request::Add { producer, partitions, v2: false })
    });
    Ok(context.respond_later(async move {
        let code = async { added?.await }.await.err().unwrap_or(Code::NONE);
        let error_code = fencing_code(code, version >= PRODUCER_FENCED_FROM).get();
        AddOffsetsToTxnResponse { throttle_time_ms: 0, error_code }
    }))
}
