//! Requests of clients that only the controller can decide, and that reached another node: they are
//! passed on in Kafka's Envelope, and the controller's answer goes back as it is. Owns: where to,
//! how often, how long. Does not own: which requests (`TABLE`), the other side (`envelope`).
//!
//! As with Kafka's brokers a request may be decided twice when the connection to the controller
//! ends before the answer: a topic that was just made exists already.

use super::envelope::{self, ForwardResult};
use super::request::{Handler, RequestBody, RequestContext};
use super::throttling;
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

/// How long a request waits while nobody leads: longer than an election takes, and not so long that
/// clients give up on this node.
const CONTROLLER_WAIT: Duration = Duration::from_secs(8);
/// How long the controller may take to answer. What it was asked it does all the same.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Between two tries, unless the quorum has news earlier.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// What the controller decided is seen at this node before the client hears of it, if that does not
/// take longer.
const APPLY_WAIT: Duration = Duration::from_secs(1);

/// Has the controller answer. While there is none this node's own handler says so, in its API's
/// form: NOT_CONTROLLER, upon which clients ask again.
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
        let began = Instant::now();
        let mut until = None;
        loop {
            if cluster.is_controller() {
                break;
            }
            let status = cluster.quorum.status();
            // This node's own lead may have begun and not be ready yet.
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
                        tracing::debug!("a request was not passed on to the controller: {reason}");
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
                // This node hears of no controller any more.
                break;
            }
        }
        let name = ApiKey::from_i16(context.header.api_key).map_or("?", ApiKey::name);
        let version = context.version();
        handler(&node, context, RequestBody::of(frame, start)).unwrap_or_else(|e| {
            ServiceReply::Close(
                format!("a request of {name} v{version} that cannot be read: {e}").into(),
            )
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

/// Waits until this node has everything up to the index `decided`: its next answer would else know
/// nothing of what it just confirmed.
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

/// How long the client wants to wait, where its request says it.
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
