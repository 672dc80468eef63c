//! CreateTopics.

use super::codes::{code_and_message, wire_code};
use super::request::{RequestBody, RequestContext};
use crate::config::{Source, topic_synonyms};
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use crate::security::quotas::QuotaType;
use std::sync::Arc;
use wellhead_auth::acl::{self, CLUSTER, Operation};
use wellhead_base::props::topic;
use wellhead_base::{Code, TopicId};
use wellhead_net::ServiceReply;
use wellhead_state::image::{
    CATALOG_TOPIC, CreateTopics, NewTopic, Topic, TopicCreated, catalog_protected,
};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::create_topics_response::{
    CreatableTopicConfigs, CreatableTopicResult,
};
use wellhead_wire::messages::{CreateTopicsRequest, CreateTopicsResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: CreateTopicsRequest = body.decode(&context)?;

    let authorizer = context.authorizer(node);
    let everything = authorizer.permits(Operation::Create, acl::Kind::Cluster, CLUSTER);
    let (requested, refused): (Vec<_>, Vec<_>) = request
        .topics
        .into_iter()
        .partition(|t| everything || authorizer.topic(Operation::Create, &t.name).is_ok());
    let (protected, requested): (Vec<_>, Vec<_>) = requested
        .into_iter()
        .partition(|t| t.name == CATALOG_TOPIC && context.peer.node.get().is_none());

    let topics: Vec<NewTopic> = requested
        .into_iter()
        .map(|t| NewTopic {
            name: t.name,
            num_partitions: t.num_partitions,
            replication_factor: t.replication_factor,
            assignments: t
                .assignments
                .into_iter()
                .map(|a| (a.partition_index, a.broker_ids))
                .collect(),
            configs: t.configs.into_iter().map(|c| (c.name, c.value)).collect(),
        })
        .collect();

    let (node, validate_only) = (node.clone(), request.validate_only);
    let (client, peer) = (context.client_id().to_owned(), context.peer.clone());
    Ok(context.respond_exclusive(async move {
        let names: Vec<String> = topics.iter().map(|t| t.name.clone()).collect();
        let code = Code::TOPIC_AUTHORIZATION_FAILED;
        let refusal = |name| CreatableTopicResult {
            name,
            error_code: code.get(),
            error_message: Some("Authorization failed.".to_owned()),
            configs: Some(Vec::new()),
            ..CreatableTopicResult::default()
        };
        let mut results: Vec<CreatableTopicResult> =
            refused.into_iter().map(|t| refusal(t.name)).collect();
        results.extend(protected.into_iter().map(|t| {
            let (error_code, error_message) = code_and_message(&Err(catalog_protected()));
            CreatableTopicResult { error_code, error_message, ..refusal(t.name) }
        }));

        match node.create_topics(CreateTopics { topics, validate_only }).await {
            Ok(created) => results.extend(created.into_iter().map(|t| {
                let (error_code, error_message) =
                    code_and_message(&t.result.as_ref().map(|_| ()).map_err(Clone::clone));
                match t.result {
                    Ok(created) => CreatableTopicResult {
                        topic_config_error_code: describe_configs_error(&authorizer, &t.name).get(),
                        topic_id: created.id,
                        error_message,
                        num_partitions: created.num_partitions,
                        replication_factor: created.replication_factor,
                        configs: describe_configs_error(&authorizer, &t.name)
                            .is_ok()
                            .then(|| configs(&node, &t.name, &created)),
                        name: t.name,
                        ..CreatableTopicResult::default()
                    },
                    Err(_) => CreatableTopicResult {
                        name: t.name,
                        error_code,
                        error_message,
                        configs: Some(Vec::new()),
                        ..CreatableTopicResult::default()
                    },
                }
            })),
            Err(e) => results.extend(names.into_iter().map(|name| CreatableTopicResult {
                name,
                error_code: wire_code(&e).get(),
                error_message: Some(e.message().to_owned()),
                ..CreatableTopicResult::default()
            })),
        }

        let created: i32 = results
            .iter()
            .filter(|r| r.error_code == 0 && !validate_only)
            .map(|r| r.num_partitions.max(0))
            .sum();
        let throttle_time_ms = node.charge(&peer, &client, QuotaType::Mutation, f64::from(created));
        CreateTopicsResponse { throttle_time_ms, topics: results }
    }))
}

/// The response includes a topic's configs only with the DescribeConfigs permission.
fn describe_configs_error(authorizer: &RequestAuthorizer, name: &str) -> Code {
    let visible = authorizer.permits(Operation::DescribeConfigs, acl::Kind::Topic, name);
    if visible { Code::NONE } else { Code::TOPIC_AUTHORIZATION_FAILED }
}

/// Every config of the new topic, as it is in effect.
fn configs(node: &Node, name: &str, created: &TopicCreated) -> Vec<CreatableTopicConfigs> {
    let as_topic = Topic {
        name: name.into(),
        id: TopicId::ZERO,
        partitions: Vec::new(),
        configs: created.configs.clone(),
    };
    let image = node.metadata.image();
    topic::TABLE
        .iter()
        .filter_map(|p| {
            let s = topic_synonyms(&node.config, &image, Some(&as_topic), p).into_iter().next()?;
            debug_assert!(s.source != Source::Topic || created.configs.contains_key(p.name));
            Some(CreatableTopicConfigs {
                name: p.name.to_owned(),
                value: Some(s.value),
                read_only: false,
                config_source: s.source as i8,
                is_sensitive: false,
            })
        })
        .collect()
}
