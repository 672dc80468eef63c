//! DescribeTopicPartitions (KIP-966): topics in name order, paginated with a cursor.

use super::broker_view::BrokerView;
use super::operations;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::ids::topic_name_valid;
use wellhead_base::{Code, TopicId};
use wellhead_net::ServiceReply;
use wellhead_state::image::{Topic, is_internal};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use wellhead_wire::messages::{DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse};

/// Partitions of one response at most (`max.request.partition.size.limit`).
const PARTITIONS_MAX: i32 = 2000;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeTopicPartitionsRequest = body.decode(&context)?;
    // Rejects a cursor that no response could have returned.
    let named = |c: &str| request.topics.is_empty() || request.topics.iter().any(|t| t.name == c);
    if request.cursor.as_ref().is_some_and(|c| c.partition_index < 0 || !named(&c.topic_name)) {
        let topics = request
            .topics
            .iter()
            .map(|t| described(Code::INVALID_REQUEST, &t.name, TopicId::ZERO))
            .collect();
        return Ok(context.respond(&DescribeTopicPartitionsResponse {
            topics,
            ..DescribeTopicPartitionsResponse::default()
        }));
    }
    Ok(context.respond_when_settled(node, move |node, context| page(node, context, &request)))
}

fn page(
    node: &Arc<Node>,
    context: &RequestContext,
    request: &DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let authorizer = context.authorizer(node);
    let may = |name: &str| authorizer.topic(Operation::Describe, name).is_ok();
    let image = node.metadata.image();
    let brokers = BrokerView::for_client(node, &image, &context.peer);
    let (first, first_partition) = request
        .cursor
        .as_ref()
        .map_or(("", 0), |c| (c.topic_name.as_str(), c.partition_index.max(0) as usize));
    // An empty list selects all topics.
    let mut names: Vec<&str> =
        request.topics.iter().map(|t| t.name.as_str()).filter(|n| *n >= first).collect();
    names.sort_unstable();
    names.dedup();
    let all = request.topics.is_empty();
    let known: Box<dyn Iterator<Item = (&str, Option<&Arc<Topic>>)>> = if all {
        let listed =
            |t: &&Arc<Topic>| authorizer.permits(Operation::Describe, Kind::Topic, &t.name);
        Box::new(image.topics_from(first).filter(listed).map(|t| (&*t.name, Some(t))))
    } else {
        Box::new(names.into_iter().map(|n| (n, image.topic(n))))
    };

    let mut left = request.response_partition_limit.clamp(1, PARTITIONS_MAX) as usize;
    let mut response = DescribeTopicPartitionsResponse::default();
    for (name, topic) in known {
        let begin = if name == first { first_partition } else { 0 };
        if left == 0 {
            response.next_cursor =
                Some(Cursor { topic_name: name.to_owned(), partition_index: begin as i32 });
            break;
        }
        if !may(name) {
            response.topics.push(described(Code::TOPIC_AUTHORIZATION_FAILED, name, TopicId::ZERO));
            continue;
        }
        let Some(topic) = topic else {
            let code = if topic_name_valid(name) {
                Code::UNKNOWN_TOPIC_OR_PARTITION
            } else {
                Code::INVALID_TOPIC_EXCEPTION
            };
            let topic_authorized_operations = operations::TOPIC;
            response.topics.push(DescribeTopicPartitionsResponseTopic {
                topic_authorized_operations,
                ..described(code, name, TopicId::ZERO)
            });
            continue;
        };
        let begin = begin.min(topic.partitions.len());
        let end = topic.partitions.len().min(begin + left);
        left -= end - begin;
        let mut out = described(Code::NONE, name, topic.id);
        out.partitions = topic.partitions[begin..end]
            .iter()
            .zip(begin..)
            .map(|(p, i)| DescribeTopicPartitionsResponsePartition {
                partition_index: i as i32,
                leader_id: brokers.leader(p).unwrap_or(-1),
                leader_epoch: p.leader_epoch,
                replica_nodes: p.replicas.to_vec(),
                isr_nodes: p.isr.to_vec(),
                eligible_leader_replicas: Some(p.eligible.clone()),
                last_known_elr: Some(p.last_known.clone()),
                offline_replicas: brokers.offline(&p.replicas),
                error_code: 0,
            })
            .collect();
        out.topic_authorized_operations =
            authorizer.operations(Kind::Topic, name, operations::TOPIC);
        response.topics.push(out);
        if end < topic.partitions.len() {
            response.next_cursor =
                Some(Cursor { topic_name: name.to_owned(), partition_index: end as i32 });
            break;
        }
    }
    response
}

fn described(code: Code, name: &str, topic_id: TopicId) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic {
        error_code: code.get(),
        name: Some(name.to_owned()),
        topic_id,
        is_internal: is_internal(name),
        ..DescribeTopicPartitionsResponseTopic::default()
    }
}
