//! EndTxn: commits or aborts a transaction, and responds once that decision is durable. A commit to
//! a topic with a key index also waits for its markers, so that the next read of a key has it.

use super::codes::fencing_code;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_net::ServiceReply;
use wellhead_state::txn::{ProducerEpoch, Request};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{EndTxnRequest, EndTxnResponse};

const PRODUCER_FENCED_FROM: i16 = 2;
/// From this version on, each end bumps the epoch (KIP-890).
const V2_FROM: i16 = 5;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: EndTxnRequest = body.decode(&context)?;
    let (id, version) = (request.transactional_id, context.version());
    let producer = ProducerEpoch { id: request.producer_id, epoch: request.producer_epoch };
    let (commit, v2) = (request.committed, version >= V2_FROM);
    let ended = context.authorizer(node).transactional_id(Operation::Write, &id).map(|()| {
        let topics = (commit && !id.is_empty()).then(|| node.transactions.topics(&id));
        let end = move |unused_id| Request::End { producer, commit, v2, unused_id };
        (topics, node.transactions.update_producer(id.clone(), end))
    });

    let node = node.clone();
    let ended = async move {
        let (topics, next) = ended?;
        let next = next.await?;
        let is_indexed = |name: &Arc<str>| node.topic(name).is_some_and(|t| t.has_key_index());
        if let Some(topics) = topics
            && topics.await.map_or(true, |topics| topics.iter().any(is_indexed))
        {
            node.transactions.submit(&id, Request::AwaitMarkers).await?;
        }
        Ok(next)
    };
    Ok(context.respond_later(async move {
        let result = ended.await;
        let next = result.unwrap_or(ProducerEpoch::NONE);
        EndTxnResponse {
            throttle_time_ms: 0,
            error_code: result
                .err()
                .map_or(0, |code| fencing_code(code, version >= PRODUCER_FENCED_FROM).get()),
            producer_id: next.id,
            producer_epoch: next.epoch,
        }
    }))
}
