//! Wellhead's API for stored queries. The broker authenticates and throttles a request, and the
//! extension authorizes and handles it. ApiVersions lists the API only for Wellhead's own client.
//! RangeDigests and Restore share the framing and the admission checks.

use super::range_digests;
use super::request::RequestContext;
use crate::inter_broker::result::encode_result;
use crate::node::extension::{Caller, Identity, no_extension};
use crate::node::{Node, StaleMetadata};
use crate::security::quotas::{Quota, QuotaType};
use bytes::Bytes;

use std::sync::Arc;
use wellhead_base::{Code, Error};
use wellhead_net::ServiceReply;

const REQUEST_BYTES_MAX: usize = 1 << 20;
/// The most that a request counts towards `request_percentage`. A slower one is mostly waiting.
const CHARGE_MAX_US: i64 = 10_000;

/// A connection's requests run one at a time.
pub(super) fn handle(node: Arc<Node>, context: RequestContext, body: Bytes) -> ServiceReply {
    let peer = &context.peer;
    if peer.is_unauthenticated() || !peer.is_session_valid(|| node.clock.mono_ms()) {
        return ServiceReply::Close("statement from a client without a valid session".into());
    }
    if context.version() != 0 {
        return ServiceReply::Close("unsupported version of the API for stored queries".into());
    }
    if body.len() > REQUEST_BYTES_MAX {
        let reason = format!("the statement exceeds {REQUEST_BYTES_MAX} bytes: shorten it");
        let error = Error::new(Code::MESSAGE_TOO_LARGE, reason);
        return context.respond_raw(encode_result(&Err(error)));
    }
    ServiceReply::Exclusive(Box::pin(async move {
        while let Some(pause) = node.probation_delay(&context.peer) {
            tokio::time::sleep(pause).await;
        }
        if node.catch_up().await.is_err() {
            let error = Error::new(Code::BROKER_NOT_AVAILABLE, StaleMetadata::MESSAGE);
            return context.respond_raw(encode_result(&Err(error)));
        }
        let quota = context.quota(&node, QuotaType::Request);
        if let Some(quota) = &quota {
            drop(quota.admit().await);
        }
        if context.header.api_key == wellhead_wire::RANGE_DIGESTS_API_KEY {
            let digests = range_digests::run(node, context.peer.clone(), body, quota).await;
            return context.respond_raw(encode_result(&digests));
        }
        if context.header.api_key == wellhead_wire::RESTORE_API_KEY {
            let result = super::restore::run(&node, &context.peer, &body).await;
            return context.respond_raw(encode_result(&result));
        }
        let caller = Caller::Client(Identity::of(&context.peer));
        context.respond_raw(run(node, caller, body, quota).await)
    }))
}

/// Runs the extension's handler, and encodes its result.
pub(super) async fn run(
    node: Arc<Node>,
    caller: Caller,
    body: Bytes,
    quota: Option<Quota>,
) -> Bytes {
    // A node's call serves a request that holds a permit already, so waiting could deadlock.
    let permit = match (node.extension.get(), &caller) {
        (Some(e), Caller::Client(_)) => e.client_requests.clone().acquire_owned().await.ok(),
        _ => None,
    };
    let owned = node.clone();
    let handled = node.spawn_blocking(move || {
        let (_permit, start_us) = (permit, owned.clock.mono_us());
        let result = owned.extension.get().ok_or_else(no_extension)?.hooks.handle(&caller, &body);
        if let Some(quota) = quota {
            quota.charge((owned.clock.mono_us() - start_us).min(CHARGE_MAX_US) as f64);
        }
        result
    });
    encode_result(&handled.await.unwrap_or_else(|e| {
        tracing::error!("a statement failed: {e}");
        Err(Error::new(
            Code::UNKNOWN_SERVER_ERROR,
            "an internal error occurred; see the node's log",
        ))
    }))
}
