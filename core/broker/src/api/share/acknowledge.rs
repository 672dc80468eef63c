//! ShareAcknowledge: accepts, releases, rejects or renews records, durably.

use super::error_fields;
use super::member_request::{MemberRequest, acknowledgements, lock_scope};
use crate::api::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::ShareAcknowledgeRequest;
use wellhead_wire::messages::share_acknowledge_response::*;

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ShareAcknowledgeRequest = body.decode(&context)?;
    let epoch = request.share_session_epoch;
    let session = (request.group_id.as_deref(), request.member_id.as_deref(), epoch);
    // Only a fetch opens a session.
    let validity = if epoch == 0 { Err(Code::INVALID_SHARE_SESSION_EPOCH.into()) } else { Ok(()) };
    let scope = lock_scope(node, &context, session.0, request.queue_protocol);
    let acknowledgements = acknowledgements!(request, scope);
    let begun = MemberRequest::begin(node, &context, session, scope, validity, acknowledgements);

    Ok(context.respond_later(async move {
        let mut response = ShareAcknowledgeResponse::default();
        (response.error_code, response.error_message) = error_fields(begun.as_ref().err());
        let Ok(mut member) = begun else { return response };

        for topic in request.topics {
            for partition in topic.partitions {
                member.result((topic.topic_id, partition.partition_index));
            }
        }
        member.wait_loaded().await;
        member.wait_durable().await;

        response.queue_protocol = member.uses_queue_protocol();
        let mut nodes = BTreeMap::new();
        for (&topic_id, results) in &member.results {
            let partitions = results.iter().map(|(&partition_index, result)| {
                let (error_code, error_message) = error_fields(result.acknowledge_error.as_ref());
                let (leader_id, leader_epoch) =
                    member.current_leader((topic_id, partition_index), result, &mut nodes);
                let current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
                let lost = result.lost.iter().map(|lost| LostRecords {
                    first_offset: lost.first_offset,
                    last_offset: lost.last_offset,
                    finished: lost.finished,
                });
                PartitionData {
                    partition_index,
                    error_code,
                    error_message,
                    current_leader,
                    lost_records: lost.collect(),
                }
            });
            response
                .responses
                .push(ShareAcknowledgeTopicResponse { topic_id, partitions: partitions.collect() });
        }

        for (node_id, n) in nodes {
            response.node_endpoints.push(NodeEndpoint {
                node_id,
                host: n.host,
                port: n.port,
                rack: n.rack,
            });
        }

        if member.context.version() >= 2 {
            response.acquisition_lock_timeout_ms = member.lock_duration_ms();
        }
        response
    }))
}
