//! ListTransactions and DescribeTransactions (KIP-664), for the ids that this node coordinates.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::limits::CLIENT_REQUEST_ELEMENTS_MAX;
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_transactions_response::TransactionState;
use wellhead_wire::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest,
};

pub(super) fn list(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ListTransactionsRequest = body.decode(&context)?;
    let (authorizer, listed) = (context.authorizer(node), node.transactions.list(request));
    // The check for hanging transactions relies on a complete list.
    let is_node = node.is_cluster_peer(&context.peer);
    Ok(context.respond_later(async move {
        let mut response = listed.await;
        response.transaction_states.retain(|t| {
            is_node
                || authorizer.permits(
                    Operation::Describe,
                    Kind::TransactionalId,
                    &t.transactional_id,
                )
        });
        response
    }))
}

pub(super) fn describe(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeTransactionsRequest = body.decode(&context)?;
    let (authorizer, coordinator) = (context.authorizer(node), node.transactions.clone());
    let is_node = node.is_cluster_peer(&context.peer);
    Ok(context.respond_later(async move {
        let (mut transaction_states, mut seen) = (Vec::new(), HashSet::new());
        let mut partitions = 0;
        for id in &request.transactional_ids {
            // Kafka answers every repetition, so a short request can get a huge response.
            if !seen.insert(id) && partitions > CLIENT_REQUEST_ELEMENTS_MAX {
                continue;
            }
            let authorized =
                if is_node { Ok(()) } else { authorizer.transactional_id(Operation::Describe, id) };
            let mut state = match authorized {
                Ok(()) => coordinator.describe(id).await,
                Err(code) => TransactionState {
                    error_code: code.get(),
                    transactional_id: id.clone(),
                    ..TransactionState::default()
                },
            };
            partitions += state.topics.iter().map(|t| t.partitions.len()).sum::<usize>();
            state.topics.retain(|t| {
                is_node || authorizer.permits(Operation::Describe, Kind::Topic, &t.topic)
            });
            transaction_states.push(state);
        }
        DescribeTransactionsResponse { throttle_time_ms: 0, transaction_states }
    }))
}
