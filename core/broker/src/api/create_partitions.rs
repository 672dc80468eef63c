//! CreatePartitions: adds partitions to existing topics.

use super::codes::{code_and_message, default_message, wire_code};
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::quotas::QuotaType;
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::image::GrowTopic;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::create_partitions_response::CreatePartitionsTopicResult;
use wellhead_wire::messages::{CreatePartitionsRequest, CreatePartitionsResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: CreatePartitionsRequest = body.decode(&context)?;

    let authorizer = context.authorizer(node);
    let (requested, refused): (Vec<_>, Vec<_>) = request
        .topics
        .into_iter()
        .partition(|t| authorizer.topic(Operation::Alter, &t.name).is_ok());

    let topics: Vec<GrowTopic> = requested
        .into_iter()
        .map(|t| GrowTopic {
            name: t.name,
            count: t.count,
            assignments: t.assignments.map(|a| a.into_iter().map(|b| b.broker_ids).collect()),
        })
        .collect();

    let (node, validate_only) = (node.clone(), request.validate_only);
    let (client, peer) = (context.client_id().to_owned(), context.peer.clone());
    Ok(context.respond_exclusive(async move {
        let names: Vec<String> = topics.iter().map(|t| t.name.clone()).collect();
        let new = new_partitions(&node, &topics);
        let mut results: Vec<CreatePartitionsTopicResult> = match node
            .command(move |image, _| image.create_partitions(&topics, validate_only))
            .await
        {
            Ok(results) => results
                .into_iter()
                .map(|t| {
                    let (error_code, error_message) = code_and_message(&t.result);
                    CreatePartitionsTopicResult { name: t.name, error_code, error_message }
                })
                .collect(),
            Err(e) => names
                .into_iter()
                .map(|name| CreatePartitionsTopicResult {
                    name,
                    error_code: wire_code(&e).get(),
                    error_message: Some(e.message().to_owned()),
                })
                .collect(),
        };

        let created: usize = results
            .iter()
            .filter(|r| r.error_code == 0 && !validate_only)
            .filter_map(|r| new.get(&r.name))
            .sum();
        let throttle_time_ms = node.charge(&peer, &client, QuotaType::Mutation, created as f64);

        let code = Code::TOPIC_AUTHORIZATION_FAILED;
        let refusal = |name| CreatePartitionsTopicResult {
            name,
            error_code: code.get(),
            error_message: Some(default_message(code)),
        };
        results.extend(refused.into_iter().map(|t| refusal(t.name)));
        CreatePartitionsResponse { throttle_time_ms, results }
    }))
}

/// How many partitions each of these topics gets.
fn new_partitions(node: &Node, topics: &[GrowTopic]) -> HashMap<String, usize> {
    let image = node.metadata.image();
    let has = |name: &str| image.topic(name).map_or(0, |t| t.partitions.len());
    topics
        .iter()
        .map(|t| {
            (t.name.clone(), usize::try_from(t.count).unwrap_or(0).saturating_sub(has(&t.name)))
        })
        .collect()
}
