//! InitProducerId. An idempotent producer gets a new id from any node. A transactional producer
//! gets its next epoch from its coordinator, which first ends the previous epoch's transaction.

use super::codes::{fencing_code, wire_code};
use super::request::{RequestBody, RequestContext};
use crate::coordinator::runtime::partition_of;
use crate::node::Node;
use futures_core::future::BoxFuture;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::image::TRANSACTIONS_TOPIC;
use wellhead_state::txn::{ProducerEpoch, Request};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{InitProducerIdRequest, InitProducerIdResponse};

const PRODUCER_FENCED_FROM: i16 = 4;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let (initialized, version) = (init(node, &context, body.decode(&context)?), context.version());
    Ok(context.respond_later(async move {
        let result = async { initialized?.await }.await;
        let producer = result.unwrap_or(ProducerEpoch::NONE);
        InitProducerIdResponse {
            error_code: result
                .err()
                .map_or(0, |code| fencing_code(code, version >= PRODUCER_FENCED_FROM).get()),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            ..InitProducerIdResponse::default()
        }
    }))
}

fn init(
    node: &Arc<Node>,
    context: &RequestContext,
    request: InitProducerIdRequest,
) -> Result<BoxFuture<'static, Result<ProducerEpoch, Code>>, Code> {
    let authorizer = context.authorizer(node);
    match &request.transactional_id {
        Some(id) => authorizer.transactional_id(Operation::Write, id)?,
        // Write permission on any topic implies IdempotentWrite (KIP-679).
        None if authorizer.permits_any_topic(Operation::Write) => {}
        None => authorizer.cluster(Operation::IdempotentWrite)?,
    }
    let current = match (request.producer_id, request.producer_epoch) {
        (id @ 0.., epoch @ 0..) => Some(ProducerEpoch { id, epoch }),
        (..0, ..0) => None,
        _ => return Err(Code::INVALID_REQUEST),
    };
    let (coordinator, timeout_ms) = (node.transactions.clone(), request.transaction_timeout_ms);
    let embedded_in = Some(request.host_process as u64)
        .filter(|&process| process != 0 && coordinator.is_node_process(process));
    let timeouts_ms = 1..=node.config.int("transaction.max.timeout.ms");
    match request.transactional_id {
        // A producer that sends its old id gets a new one, as in Kafka.
        None => Ok(Box::pin(async move {
            let id = coordinator.next_producer_id().await.map_err(|e| wire_code(&e))?;
            Ok(ProducerEpoch { id, epoch: 0 })
        })),
        Some(id) if id.is_empty() => Err(Code::INVALID_REQUEST),
        Some(_) if !timeouts_ms.contains(&timeout_ms.into()) => {
            Err(Code::INVALID_TRANSACTION_TIMEOUT)
        }
        Some(id) => {
            let request =
                move |unused_id| Request::Init { timeout_ms, current, embedded_in, unused_id };
            let (node, updated) = (node.clone(), coordinator.update_producer(id.clone(), request));
            Ok(Box::pin(async move { updated.await.map_err(|code| blame_disk(&node, &id, code)) }))
        }
    }
}

/// The response has no message, so only its code can tell the user about a full disk.
fn blame_disk(node: &Node, id: &str, code: Code) -> Code {
    let partition = node.topic(TRANSACTIONS_TOPIC).and_then(|topic| {
        node.partitions.get(topic.id, partition_of(id, topic.partitions.len() as i32))
    });
    let is_full = partition.is_some_and(|p| p.is_blocked_by_full_disks(node.clock.mono_ms()));
    if is_full && code.retriable() { Code::KAFKA_STORAGE_ERROR } else { code }
}
