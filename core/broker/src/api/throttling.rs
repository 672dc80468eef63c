//! The quotas that apply around handlers: `request_percentage` and `controller_mutation_rate`.
//! Byte rates are enforced in `produce` and `fetch`.

use super::request::RequestContext;
use crate::node::Node;
use crate::security::quotas::{Quota, QuotaType};
use bytes::Bytes;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use wellhead_net::ServiceReply;
use wellhead_wire::headers::decode_response_header;
use wellhead_wire::{ApiKey, Reader};

type Pending = Pin<Box<dyn Future<Output = ServiceReply> + Send>>;

/// Charges the time that a handler runs, including after each wait, but not the waits.
pub(super) fn charge_time(
    node: &Arc<Node>,
    quota: Quota,
    handler: impl FnOnce() -> ServiceReply,
) -> ServiceReply {
    let response = timed(node, &quota, handler);
    charge_polls(node.clone(), quota, response)
}

fn charge_polls(node: Arc<Node>, quota: Quota, response: ServiceReply) -> ServiceReply {
    let wrap = |mut pending: Pending| -> Pending {
        Box::pin(async move {
            let next = poll_fn(|cx| timed(&node, &quota, || pending.as_mut().poll(cx))).await;
            charge_polls(node, quota, next)
        })
    };
    match response {
        ServiceReply::Later(pending) => ServiceReply::Later(wrap(pending)),
        ServiceReply::Exclusive(pending) => ServiceReply::Exclusive(wrap(pending)),
        ready => ready,
    }
}

fn timed<R>(node: &Node, quota: &Quota, work: impl FnOnce() -> R) -> R {
    let start_us = node.clock.mono_us();
    let result = work();
    quota.charge((node.clock.mono_us() - start_us) as f64);
    result
}

/// The client's mutation quota, if this request creates or deletes partitions.
pub(super) fn mutation_quota(node: &Node, context: &RequestContext) -> Option<Quota> {
    const APIS: [ApiKey; 3] =
        [ApiKey::CreateTopics, ApiKey::CreatePartitions, ApiKey::DeleteTopics];
    let mutates = APIS.iter().any(|api| *api as i16 == context.header.api_key);
    mutates.then(|| context.quota(node, QuotaType::Mutation)).flatten()
}

/// Runs a mutation once the entity's earlier ones are finished and paid for.
pub(super) fn queue_mutation(
    quota: Quota,
    run: impl FnOnce() -> ServiceReply + Send + 'static,
) -> ServiceReply {
    ServiceReply::Exclusive(Box::pin(async move {
        let _admitted = quota.admit().await;
        let mut response = run();
        while let ServiceReply::Later(pending) | ServiceReply::Exclusive(pending) = response {
            response = pending.await;
        }
        response
    }))
}

/// The controller charges a forwarded mutation, but cannot delay the next one without blocking the
/// link for other clients. So the forwarding node takes over the debt.
pub(super) fn adopt_debt(node: &Node, context: &RequestContext, response: &Bytes) {
    let Some(quota) = mutation_quota(node, context) else { return };
    let mut reader = Reader::new(response);
    let header = decode_response_header(&mut reader, context.header.api_key, context.version());
    // Every served version of the three responses begins with the throttle time.
    if let Ok(throttle_ms @ 1..) = header.and_then(|_| reader.i32()) {
        quota.owe_at_least(throttle_ms);
    }
}
