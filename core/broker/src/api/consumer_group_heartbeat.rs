//! ConsumerGroupHeartbeat (KIP-848): joins, stays in or leaves a consumer group.

use super::group_heartbeat::{admit, error};
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use regex_lite::RegexBuilder;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::{Code, Error, TopicId};
use wellhead_net::ServiceReply;
use wellhead_state::group::{ConsumerHeartbeat, ImageSnapshot, ResolvedPattern};
use wellhead_state::image::GroupProtocol;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

/// Bounds the time to match one topic name.
const COMPILED_PATTERN_BYTES_MAX: usize = 2 << 20;

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let mut request: ConsumerGroupHeartbeatRequest = body.decode(&context)?;
    // Clients choose their own ids from version 1 (KIP-1082).
    if context.version() == 0 && request.member_epoch == 0 && request.member_id.is_empty() {
        request.member_id = TopicId(node.rng.lock().bytes()).to_string();
    }
    let topics = request.subscribed_topic_names.iter().flatten();
    let client = match admit(node, &context, GroupProtocol::Consumer, &request.group_id, topics) {
        Ok(client) => client,
        Err(e) => return Ok(context.respond(&error_response(e))),
    };
    let input = ConsumerHeartbeat { request, client, pattern: None };
    let served = serve(node.clone(), context.authorizer(node), input);
    Ok(context.respond_later(async { served.await.unwrap_or_else(error_response) }))
}

/// Submits the heartbeat, and submits it again if the member's pattern must be resolved first.
fn serve(
    node: Arc<Node>,
    authorizer: RequestAuthorizer,
    input: ConsumerHeartbeat,
) -> impl Future<Output = Result<ConsumerGroupHeartbeatResponse, Error>> {
    let (group, create) = (input.request.group_id.clone(), input.request.member_epoch == 0);
    let first = node.coordinator.update(&group, create, move |groups, now, fx| {
        match groups.unresolved_pattern(&input.request) {
            Some(pattern) => Continue((pattern, input)),
            None => Break(groups.consumer_heartbeat(now, &input, fx)),
        }
    });
    async move {
        let (pattern, mut input) = match first.await.map_err(error)? {
            Break(result) => return result,
            Continue(unresolved) => unresolved,
        };
        let snapshot = node.metadata.image_snapshot();
        let resolved = node.spawn_blocking(move || resolve(pattern, &snapshot, &authorizer)).await;
        input.pattern = Some(resolved.map_err(|_| error(Code::COORDINATOR_NOT_AVAILABLE))??);
        let second = node.coordinator.update(&group, create, move |groups, now, fx| {
            groups.consumer_heartbeat(now, &input, fx)
        });
        second.await.map_err(error)?
    }
}

/// Matches whole names. As in Kafka, that includes internal topics.
fn resolve(
    pattern: String,
    snapshot: &ImageSnapshot,
    authorizer: &RequestAuthorizer,
) -> Result<ResolvedPattern, Error> {
    let compile =
        |text: &str| RegexBuilder::new(text).size_limit(COMPILED_PATTERN_BYTES_MAX).build();
    // Checked alone first, because the added parentheses would make `a)(b` valid.
    let regex =
        compile(&pattern).and_then(|_| compile(&format!("^(?:{pattern})$"))).map_err(|e| {
            let message = format!("SubscribedTopicRegex `{pattern:.200}` is not valid: {e}.");
            Error::new(Code::INVALID_REGULAR_EXPRESSION, message)
        })?;
    let names = snapshot.image.topics().map(|topic| &*topic.name);
    let topics: Vec<String> = names
        .filter(|name| regex.is_match(name))
        .filter(|name| authorizer.permits(Operation::Describe, Kind::Topic, name))
        .map(str::to_owned)
        .collect();
    ResolvedPattern::new(pattern, snapshot.version, &topics)
}

fn error_response(e: Error) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse {
        error_code: e.code.get(),
        error_message: Some(e.message().to_owned()),
        ..ConsumerGroupHeartbeatResponse::default()
    }
}
