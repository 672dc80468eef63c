//! InitProducerId for idempotent producers. Ids are allocated in durable blocks, so a restart never
//! reuses one. Transactions are not supported yet: a transactional id gets a non-retriable error.

use super::codes::wire_code;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{InitProducerIdRequest, InitProducerIdResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: InitProducerIdRequest = body.decode(&context)?;
    if let Some(id) = &request.transactional_id {
        let code = if id.is_empty() {
            Code::INVALID_REQUEST
        } else {
            Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        };
        warn_once(&context, id);
        return Ok(context.respond(&error_response(code)));
    }
    let authorizer = context.authorizer(node);
    // Write permission on any topic implies IdempotentWrite (KIP-679).
    if !authorizer.permits_any_topic(Operation::Write)
        && authorizer.cluster(Operation::IdempotentWrite).is_err()
    {
        return Ok(context.respond(&error_response(Code::CLUSTER_AUTHORIZATION_FAILED)));
    }
    // A producer that sends its old id gets a new one, as in Kafka without a transactional id.
    if (request.producer_id >= 0) != (request.producer_epoch >= 0) {
        return Ok(context.respond(&error_response(Code::INVALID_REQUEST)));
    }
    let node = node.clone();
    Ok(context.respond_later(async move {
        match node.next_producer_id().await {
            Ok(producer_id) => InitProducerIdResponse {
                producer_id,
                producer_epoch: 0,
                ..InitProducerIdResponse::default()
            },
            Err(e) => error_response(wire_code(&e)),
        }
    }))
}

fn error_response(code: Code) -> InitProducerIdResponse {
    InitProducerIdResponse {
        error_code: code.get(),
        producer_id: -1,
        producer_epoch: -1,
        ..InitProducerIdResponse::default()
    }
}

fn warn_once(context: &RequestContext, transactional_id: &str) {
    static LOGGED: AtomicBool = AtomicBool::new(false);
    if !LOGGED.swap(true, Ordering::Relaxed) {
        tracing::warn!(
            peer = %context.peer,
            transactional_id,
            "transactions are not supported yet: transactional ids are rejected (logged once)"
        );
    }
}
