//! EndTxn: commits or aborts a transaction, and responds once that decision is durable.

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
        node.transactions.update_producer(id, move |unused_id| Request::End {
            producer,
            commit,
            v2,
            unused_id,
        })
    });
    Ok(context.respond_later(async move {
        let result = async { ended?.await }.await;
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
