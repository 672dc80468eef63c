//! Forwards admin requests to the controller in an Envelope (Kafka's `ForwardingManager`).
//!
//! As in Kafka, a request may be applied twice if the connection fails before the response. A
//! CreateTopics request then reports that the topic exists.

use super::envelope::{self, ForwardResult};
use super::request::{Handler, RequestBody, RequestContext};
use super::{group_config_forwarding, throttling};
use crate::cluster::Cluster;
use crate::inter_broker::links::{Lane, NodeAddress};
use crate::node::Node;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use wellhead_net::{Frame, ServiceReply};
use wellhead_wire::ApiKey;
use wellhead_wire::messages::*;

/// Longer than an election, but shorter than clients' request timeouts.
const CONTROLLER_WAIT: Duration = Duration::from_secs(8);
/// The controller may still apply a request that times out.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// A change of the quorum's status ends the backoff early.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// How long the response waits for this node to apply the change.
const APPLY_WAIT: Duration = Duration::from_secs(1);

/// Without a controller, the local handler responds with NOT_CONTROLLER, and clients retry.
pub(super) fn to_controller(
    node: &Arc<Node>,
    cluster: &Arc<Cluster>,
    context: RequestContext,
    body: RequestBody,
    handler: Handler,
) -> ServiceReply {
    let (node, cluster) = (node.clone(), cluster.clone());
    ServiceReply::Exclusive(Box::pin(async move {
        let (frame, start) = body.frozen();
        let body = RequestBody::of(frame.clone(), start);
        if let Some(refusal) = group_config_forwarding::refuse_forwarding(&node, &context, body) {
            return refusal;
        }

        let began = Instant::now();
        let mut until = None;
        loop {
            if cluster.is_controller() {
                break;
            }

            let status = cluster.quorum.status();
            // This node may have been elected and not be ready yet.
            if let Some(leader) = cluster.controller().filter(|l| l.node != cluster.node_id) {
                match send(&cluster, &leader, &context, &frame).await {
                    Ok(ForwardResult::Response { response, decided }) => {
                        throttling::adopt_debt(&node, &context, &response);
                        wait_until_applied(&cluster, decided).await;
                        return ServiceReply::Now(Frame::from(response));
                    }
                    Ok(ForwardResult::NotController) => {}
                    Ok(ForwardResult::Rejected(reason)) => {
                        return ServiceReply::Close(
                            format!("the controller cannot read the request: {reason}").into(),
                        );
                    }
                    Err(reason) => {
                        tracing::debug!("cannot forward a request to the controller: {reason}");
                    }
                }
            }

            let own = || {
                request_timeout(&context, &frame, start)
                    .unwrap_or(CONTROLLER_WAIT)
                    .min(CONTROLLER_WAIT)
            };
            let (now, until) = (Instant::now(), *until.get_or_insert_with(|| began + own()));
            if now >= until {
                break;
            }
            if let Ok(Err(_)) =
                timeout_at(until.min(now + RETRY_BACKOFF), cluster.quorum.changed(&status)).await
            {
                // The quorum has stopped.
                break;
            }
        }

        let name = ApiKey::from_i16(context.header.api_key).map_or("?", ApiKey::name);
        let version = context.version();
        handler(&node, context, RequestBody::of(frame, start)).unwrap_or_else(|e| {
            ServiceReply::Close(format!("malformed {name} v{version} request: {e}").into())
        })
    }))
}

async fn send(
    cluster: &Cluster,
    leader: &NodeAddress,
    context: &RequestContext,
    frame: &Bytes,
) -> Result<ForwardResult, String> {
    let request = envelope::request(&context.peer, frame.clone());
    let (response, _) = cluster
        .links
        .request_frame(leader, Lane::Forwarding, &request, 0, RESPONSE_TIMEOUT)
        .await
        .map_err(|e| e.to_string())?;
    envelope::read(&response.freeze()).map_err(|e| e.to_string())
}

/// Waits until this node has applied the Raft index `decided`, so that the client can read its own
/// write.
async fn wait_until_applied(cluster: &Cluster, decided: Option<u64>) {
    let caught_up = async {
        let mut status = cluster.quorum.status();
        while status.applied < decided {
            let Ok(latest) = cluster.quorum.changed(&status).await else { return };
            status = latest;
        }
    };
    let _ = tokio::time::timeout(APPLY_WAIT, caught_up).await;
}

/// The request's `timeout_ms`, if it has one.
fn request_timeout(context: &RequestContext, frame: &Bytes, start: usize) -> Option<Duration> {
    let body = || RequestBody::of(frame.clone(), start);
    let ms = match ApiKey::from_i16(context.header.api_key)? {
        ApiKey::CreateTopics => body().decode::<CreateTopicsRequest>(context).ok()?.timeout_ms,
        ApiKey::DeleteTopics => body().decode::<DeleteTopicsRequest>(context).ok()?.timeout_ms,
        ApiKey::CreatePartitions => {
            body().decode::<CreatePartitionsRequest>(context).ok()?.timeout_ms
        }
        ApiKey::ElectLeaders => body().decode::<ElectLeadersRequest>(context).ok()?.timeout_ms,
        ApiKey::AlterPartitionReassignments => {
            body().decode::<AlterPartitionReassignmentsRequest>(context).ok()?.timeout_ms
        }
        ApiKey::ListPartitionReassignments => {
            body().decode::<ListPartitionReassignmentsRequest>(context).ok()?.timeout_ms
        }
        ApiKey::UpdateFeatures => body().decode::<UpdateFeaturesRequest>(context).ok()?.timeout_ms,
        _ => return None,
    };
    u64::try_from(ms).ok().map(Duration::from_millis)
}
