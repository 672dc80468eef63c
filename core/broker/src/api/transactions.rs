//! ListTransactions and DescribeTransactions. Transactions are not supported, so there are none.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_transactions_response::TransactionState;
use wellhead_wire::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest,
    ListTransactionsResponse,
};

/// Kafka's transaction states. Any other filter is returned as unknown.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

pub(super) fn list(
    _node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ListTransactionsRequest = body.decode(&context)?;
    let unknown_state_filters =
        request.state_filters.into_iter().filter(|s| !STATES.contains(&s.as_str())).collect();
    Ok(context.respond(&ListTransactionsResponse {
        unknown_state_filters,
        ..ListTransactionsResponse::default()
    }))
}

pub(super) fn describe(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeTransactionsRequest = body.decode(&context)?;
    let authorizer = context.authorizer(node);
    let unknown = |transactional_id: String| {
        let allowed =
            authorizer.authorize(Operation::Describe, Kind::TransactionalId, &transactional_id);
        let code = if !allowed {
            Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        } else if transactional_id.is_empty() {
            Code::INVALID_REQUEST
        } else {
            Code::TRANSACTIONAL_ID_NOT_FOUND
        };
        TransactionState { error_code: code.get(), transactional_id, ..TransactionState::default() }
    };
    let transaction_states = request.transactional_ids.into_iter().map(unknown).collect();
    Ok(context.respond(&DescribeTransactionsResponse { throttle_time_ms: 0, transaction_states }))
}
