//! Metadata: brokers, topics, partitions and leaders. If auto-creation is allowed, missing topics
//! are created before the response, so one request is enough.

use super::broker_view::BrokerView;
use super::codes::wire_code;
use super::operations;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use wellhead_auth::acl::{CLUSTER, Kind, Operation};
use wellhead_base::ids::topic_name_valid;
use wellhead_base::{Code, TopicId};
use wellhead_net::ServiceReply;
use wellhead_state::image::{
    CATALOG_TOPIC, Partition, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, Topic, is_internal,
};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use wellhead_wire::messages::{MetadataRequest, MetadataResponse};

/// The first version with LISTENER_NOT_FOUND.
const LISTENER_ERROR_FROM: i16 = 6;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: MetadataRequest = body.decode(&context)?;
    let (missing, refused) = missing_topics(node, &context, &request);
    if missing.is_empty() {
        let respond = move |node: &_, context: &_| response(node, context, &request, &refused);
        return Ok(context.respond_when_settled(node, respond));
    }
    let (node, requested) = (node.clone(), context.clone());
    Ok(context.respond_later(async move {
        if let Some(cluster) = node.cluster() {
            cluster.wait_until_settled().await;
        }
        let mut failed = match node.create_missing(missing.clone()).await {
            Ok(created) => created
                .into_iter()
                .filter_map(|t| t.result.err().map(|e| (t.name, wire_code(&e))))
                .collect(),
            Err(e) => {
                missing.into_iter().map(|name| (name, wire_code(&e))).collect::<HashMap<_, _>>()
            }
        };
        failed.extend(refused);
        response(&node, &requested, &request, &failed)
    }))
}

/// The topics to auto-create, and those that the client is not authorized to create.
fn missing_topics(
    node: &Arc<Node>,
    context: &RequestContext,
    request: &MetadataRequest,
) -> (Vec<String>, HashMap<String, Code>) {
    // Before version 4, clients cannot disable auto-creation.
    let allowed = request.allow_auto_topic_creation || context.version() < 4;
    let Some(topics) =
        request.topics.as_ref().filter(|_| allowed && node.config.auto_create_topics)
    else {
        return Default::default();
    };
    let authorizer = context.authorizer(node);
    let image = node.metadata.image();
    let (mut out, mut refused): (Vec<String>, HashMap<String, Code>) = Default::default();
    let mut seen = HashSet::new();
    for t in topics {
        if let Some(name) = &t.name
            && t.topic_id.is_zero()
            && topic_name_valid(name)
            && name != TRANSACTIONS_TOPIC
            && name != SHARE_STATE_TOPIC
            && name != CATALOG_TOPIC
            && image.topic(name).is_none()
            && seen.insert(name)
            && authorizer.permits(Operation::Describe, Kind::Topic, name)
        {
            if authorizer.permits(Operation::Create, Kind::Cluster, CLUSTER)
                || authorizer.authorize(Operation::Create, Kind::Topic, name)
            {
                out.push(name.clone());
            } else {
                refused.insert(name.clone(), Code::TOPIC_AUTHORIZATION_FAILED);
            }
        }
    }
    (out, refused)
}

fn response(
    node: &Arc<Node>,
    context: &RequestContext,
    request: &MetadataRequest,
    failed: &HashMap<String, Code>,
) -> MetadataResponse {
    let version = context.version();
    let authorizer = context.authorizer(node);
    let operations = |requested: bool, kind: Kind, name: &str, all: i32| {
        if requested { authorizer.operations(kind, name, all) } else { operations::OMITTED }
    };
    let may = |name: &str| authorizer.authorize(Operation::Describe, Kind::Topic, name);
    let listed = |name: &str| authorizer.permits(Operation::Describe, Kind::Topic, name);
    let topic_operations = |name: &str| {
        operations(
            request.include_topic_authorized_operations,
            Kind::Topic,
            name,
            operations::TOPIC,
        )
    };

    let image = node.metadata.image();
    let brokers = BrokerView::for_client(node, &image, &context.peer);
    let found = |t: &Topic| topic(t, &brokers, version, topic_operations(&t.name));

    let mut seen = HashSet::new();
    let topics = match &request.topics {
        // In version 0, an empty list selects all topics. Unauthorized topics are omitted.
        None => image.topics().filter(|t| listed(&t.name)).map(|t| found(t)).collect(),
        Some(list) if list.is_empty() && version == 0 => {
            image.topics().filter(|t| listed(&t.name)).map(|t| found(t)).collect()
        }
        Some(list) => list
            .iter()
            .filter(|requested| seen.insert((&requested.name, requested.topic_id)))
            .map(|requested| match &requested.name {
                name if version < 12 && (name.is_none() || !requested.topic_id.is_zero()) => error(
                    Code::INVALID_REQUEST,
                    Some(name.clone().unwrap_or_default()),
                    requested.topic_id,
                ),
                // With an id, the name is ignored: Java's admin client sends "" instead of null.
                _ if !requested.topic_id.is_zero() => match image.topic_by_id(requested.topic_id) {
                    Some(t) if may(&t.name) => found(t),
                    Some(_) => error(Code::TOPIC_AUTHORIZATION_FAILED, None, requested.topic_id),
                    None => error(Code::UNKNOWN_TOPIC_ID, None, requested.topic_id),
                },
                None => error(Code::UNKNOWN_TOPIC_ID, None, requested.topic_id),
                Some(name) if !may(name) => {
                    error(Code::TOPIC_AUTHORIZATION_FAILED, Some(name.clone()), TopicId::ZERO)
                }
                Some(name) => match image.topic(name) {
                    Some(t) => found(t),
                    None if !topic_name_valid(name) => {
                        error(Code::INVALID_TOPIC_EXCEPTION, Some(name.clone()), TopicId::ZERO)
                    }
                    // A member that is catching up cannot know that a topic does not exist.
                    None if !node.is_current(&image) => {
                        error(Code::LEADER_NOT_AVAILABLE, Some(name.clone()), TopicId::ZERO)
                    }
                    None => {
                        let code =
                            failed.get(name).copied().unwrap_or(Code::UNKNOWN_TOPIC_OR_PARTITION);
                        error(code, Some(name.clone()), TopicId::ZERO)
                    }
                },
            })
            .collect(),
    };

    let cluster_asked =
        request.include_cluster_authorized_operations && (8..=10).contains(&version);
    MetadataResponse {
        cluster_id: Some(image.cluster_id().to_owned()),
        controller_id: brokers.controller,
        brokers: brokers
            .active_or_recently_fenced()
            .map(|b| MetadataResponseBroker {
                node_id: b.id,
                host: b.host,
                port: b.port,
                rack: b.rack,
            })
            .collect(),
        topics,
        cluster_authorized_operations: operations(
            cluster_asked,
            Kind::Cluster,
            CLUSTER,
            operations::CLUSTER,
        ),
        ..MetadataResponse::default()
    }
}

fn topic(
    t: &Topic,
    brokers: &BrokerView,
    version: i16,
    topic_authorized_operations: i32,
) -> MetadataResponseTopic {
    // Version 0 clients expect every listed replica to be among the response's brokers.
    let named = |replicas: &[i32]| {
        replicas
            .iter()
            .copied()
            .filter(|b| version > 0 || brokers.broker(*b).is_some())
            .collect::<Vec<_>>()
    };

    let partition = |(i, p): (usize, &Partition)| {
        let (replica_nodes, isr_nodes) = (named(&p.replicas), named(&p.isr));
        let whole = replica_nodes.len() == p.replicas.len() && isr_nodes.len() == p.isr.len();
        let (leader_id, code) = match brokers.leader(p) {
            Ok(leader) => (leader, if whole { Code::NONE } else { Code::REPLICA_NOT_AVAILABLE }),
            Err(Code::LISTENER_NOT_FOUND) if version < LISTENER_ERROR_FROM => {
                (-1, Code::LEADER_NOT_AVAILABLE)
            }
            Err(code) => (-1, code),
        };
        MetadataResponsePartition {
            error_code: code.get(),
            partition_index: i as i32,
            leader_id,
            leader_epoch: p.leader_epoch,
            replica_nodes,
            isr_nodes,
            offline_replicas: brokers.offline(&p.replicas),
        }
    };

    let partitions = t.partitions.iter().enumerate().map(partition).collect();
    MetadataResponseTopic {
        error_code: 0,
        name: Some(t.name.to_string()),
        topic_id: t.id,
        is_internal: is_internal(&t.name),
        partitions,
        topic_authorized_operations,
    }
}

fn error(code: Code, name: Option<String>, topic_id: TopicId) -> MetadataResponseTopic {
    let is_internal = name.as_deref().is_some_and(is_internal);
    MetadataResponseTopic {
        error_code: code.get(),
        name,
        topic_id,
        is_internal,
        ..MetadataResponseTopic::default()
    }
}
