//! ShareGroupHeartbeat (KIP-932): joins, stays in or leaves a share group.

use super::group_heartbeat::{admit, error};
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_base::Error;
use wellhead_net::ServiceReply;
use wellhead_state::image::GroupProtocol;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ShareGroupHeartbeatRequest = body.decode(&context)?;
    let has_subscription = request.subscribed_topic_names.is_some();
    let (group, topics) = (request.group_id.clone(), request.subscribed_topic_names.iter());
    let served =
        admit(node, &context, GroupProtocol::Share, &group, topics.flatten()).map(|client| {
            node.coordinator.update(&group, request.member_epoch == 0, move |groups, now, fx| {
                groups.share_heartbeat(now, &request, &client, fx)
            })
        });
    let result = async move {
        let response = served?.await.map_err(error)??;
        // Clients of other projects do not show this warning.
        if let Some(warning) = response.error_message.as_ref().filter(|_| has_subscription) {
            tracing::warn!("a share consumer has subscribed: {warning}");
        }
        Ok::<_, Error>(response)
    };
    Ok(context.respond_later(async {
        result.await.unwrap_or_else(|e| ShareGroupHeartbeatResponse {
            error_code: e.code.get(),
            error_message: Some(e.message().to_owned()),
            ..ShareGroupHeartbeatResponse::default()
        })
    }))
}
