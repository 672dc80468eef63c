//! DeleteTopics, by name or by id.

use super::codes::{code_and_message, default_message, wire_code};
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::quotas::QuotaType;
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::{Code, TopicId};
use wellhead_net::ServiceReply;
use wellhead_state::image::DeleteTopic;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::delete_topics_response::DeletableTopicResult;
use wellhead_wire::messages::{DeleteTopicsRequest, DeleteTopicsResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DeleteTopicsRequest = body.decode(&context)?;
    let topics: Vec<DeleteTopic> = if context.version() >= 6 {
        request.topics.into_iter().map(|t| DeleteTopic { name: t.name, id: t.topic_id }).collect()
    } else {
        request
            .topic_names
            .into_iter()
            .map(|n| DeleteTopic { name: Some(n), id: TopicId::ZERO })
            .collect()
    };

    if !node.config.delete_topics {
        let code = if context.version() < 3 {
            Code::INVALID_REQUEST
        } else {
            Code::TOPIC_DELETION_DISABLED
        };
        let responses = topics
            .into_iter()
            .map(|t| result(t.name, t.id, code, "Topic deletion is disabled."))
            .collect();
        return Ok(context.respond(&DeleteTopicsResponse { throttle_time_ms: 0, responses }));
    }

    // A topic's name is revealed only with the Describe permission.
    let authorizer = context.authorizer(node);
    let mut refused = Vec::new();
    let topics: Vec<DeleteTopic> = {
        let image = node.metadata.image();
        let allowed = |t: &DeleteTopic| {
            let name =
                t.name.clone().or_else(|| image.topic_by_id(t.id).map(|t| t.name.to_string()));
            let Some(name) = name else { return true };
            let visible = authorizer.permits(Operation::Describe, Kind::Topic, &name);
            if visible
                && image.topic(&name).is_none()
                && !authorizer.permits(Operation::Delete, Kind::Topic, &name)
            {
                let code = Code::UNKNOWN_TOPIC_OR_PARTITION;
                refused.push(result(Some(name), t.id, code, &default_message(code)));
                return false;
            }

            let mut outcome = authorizer.topic(Operation::Delete, &name);
            // As in Kafka, deleting by name also needs Describe, which a DENY can take away.
            if t.name.is_some() {
                outcome = outcome.and_then(|()| authorizer.topic(Operation::Describe, &name));
            }
            if let Err(code) = outcome {
                let name = t.name.clone().or(visible.then_some(name));
                refused.push(result(name, t.id, code, "Topic authorization failed."));
            }
            outcome.is_ok()
        };

        let mut topics = topics;
        topics.retain(allowed);
        topics
    };

    let (node, version) = (node.clone(), context.version());
    let (client, peer) = (context.client_id().to_owned(), context.peer.clone());
    Ok(context.respond_exclusive(async move {
        let requested = topics.clone();
        let sizes = sizes(&node, &requested);
        let mut responses: Vec<DeletableTopicResult> = match node.delete_topics(topics).await {
            Ok(results) => results
                .into_iter()
                .map(|t| {
                    let (error_code, error_message) = code_and_message(&t.result);
                    // Before version 6 a name is never null.
                    let name = if version < 6 { Some(t.name.unwrap_or_default()) } else { t.name };
                    DeletableTopicResult { name, topic_id: t.id, error_code, error_message }
                })
                .collect(),
            Err(e) => requested
                .into_iter()
                .map(|t| result(t.name, t.id, wire_code(&e), e.message()))
                .collect(),
        };

        let gone: usize = responses
            .iter()
            .filter(|r| r.error_code == 0)
            .filter_map(|r| sizes.get(&r.topic_id))
            .sum();
        let throttle_time_ms = node.charge(&peer, &client, QuotaType::Mutation, gone as f64);
        responses.extend(refused);
        DeleteTopicsResponse { throttle_time_ms, responses }
    }))
}

/// How many partitions these topics have.
fn sizes(node: &Node, topics: &[DeleteTopic]) -> HashMap<TopicId, usize> {
    let image = node.metadata.image();
    let known = topics.iter().filter_map(|t| {
        t.name.as_deref().map_or_else(|| image.topic_by_id(t.id), |name| image.topic(name))
    });
    known.map(|t| (t.id, t.partitions.len())).collect()
}

fn result(
    name: Option<String>,
    topic_id: TopicId,
    code: Code,
    message: &str,
) -> DeletableTopicResult {
    DeletableTopicResult {
        name,
        topic_id,
        error_code: code.get(),
        error_message: Some(message.to_owned()),
    }
}
