//! DescribeConfigs: the configs of a topic, group, broker or logger, with their sources.

use super::codes::default_message;
use super::request::{RequestBody, RequestContext};
use super::{topic_purposes, topic_schemas};
use crate::config::{Source, Synonym, broker_synonyms, group_synonyms, topic_synonyms, type_id};
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use std::sync::Arc;
use tracing::{Level, enabled};
use wellhead_auth::acl::{self, Operation};
use wellhead_base::loggers;
use wellhead_base::props::{Kind, Property, broker, group, topic};
use wellhead_base::{Code, Error};
use wellhead_net::ServiceReply;
use wellhead_state::image::{MetadataImage, QUEUE_TOPICS};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_configs_request::DescribeConfigsResource;
use wellhead_wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use wellhead_wire::messages::{DescribeConfigsRequest, DescribeConfigsResponse};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeConfigsRequest = body.decode(&context)?;
    let options = DescribeOptions {
        synonyms: request.include_synonyms,
        documentation: request.include_documentation,
    };
    let authorizer = context.authorizer(node);
    let is_schema =
        matches!(&request.resources[..], [r] if r.resource_type == topic_schemas::RESOURCE_TYPE);

    let results = request
        .resources
        .into_iter()
        .map(|r| {
            // A missing or empty list selects all keys.
            let wanted = |name: &str| {
                r.configuration_keys
                    .as_ref()
                    .is_none_or(|keys| keys.is_empty() || keys.iter().any(|k| k == name))
            };

            let allowed = match r.resource_type {
                _ if is_schema => Ok(()),
                TOPIC if topic_purposes::checks_retention(&authorizer, &r) => Ok(()),
                TOPIC => authorizer.topic(Operation::DescribeConfigs, &r.resource_name),
                GROUP if opens_queue(node, &authorizer, &r) => Ok(()),
                GROUP => authorizer.group(Operation::DescribeConfigs, &r.resource_name),
                _ => authorizer.cluster(Operation::DescribeConfigs),
            };

            let configs = match r.resource_type {
                _ if is_schema => topic_schemas::describe(node, &context, &r.resource_name),
                _ if allowed.is_err() => allowed
                    .map(|()| Vec::new())
                    .map_err(|code| Error::new(code, default_message(code))),
                TOPIC => describe_topic(node, &r.resource_name, wanted, options),
                BROKER => describe_broker(node, &r.resource_name, wanted, options),
                BROKER_LOGGER => describe_loggers(
                    node,
                    &r.resource_name,
                    r.configuration_keys.as_deref().unwrap_or_default(),
                ),
                GROUP => describe_group(node, &r.resource_name, wanted, options),
                // A valid resource type that has no configs here.
                CLIENT_METRICS => Ok(Vec::new()),
                other => Err(Error::new(
                    Code::INVALID_REQUEST,
                    format!("Unsupported resource type: {other}"),
                )),
            };

            let mut out = DescribeConfigsResult {
                resource_type: r.resource_type,
                resource_name: r.resource_name,
                ..DescribeConfigsResult::default()
            };
            match configs {
                Ok(configs) => out.configs = configs,
                Err(e) => {
                    (out.error_code, out.error_message) =
                        (e.code.get(), Some(e.message().to_owned()));
                }
            }
            out
        })
        .collect();

    Ok(context.respond(&DescribeConfigsResponse { throttle_time_ms: 0, results }))
}

/// The producers and workers of a queue need its configs, such as the name of the delay header.
/// They ask for its topics by name, and need no ACL on the group for that request.
fn opens_queue(node: &Node, authorizer: &RequestAuthorizer, r: &DescribeConfigsResource) -> bool {
    let may_use = |topic: &str| {
        let permits = |operation| authorizer.permits(operation, acl::Kind::Topic, topic);
        permits(Operation::Write) || permits(Operation::Read)
    };
    r.configuration_keys.iter().flatten().any(|key| key == QUEUE_TOPICS)
        && node.metadata.image().queue_topics(&r.resource_name).iter().any(|t| may_use(&t.name))
}

/// Optional parts of each config entry.
#[derive(Clone, Copy)]
struct DescribeOptions {
    synonyms: bool,
    documentation: bool,
}

type Described = Result<Vec<DescribeConfigsResourceResult>, Error>;

fn describe_topic(
    node: &Node,
    name: &str,
    wanted: impl Fn(&str) -> bool,
    options: DescribeOptions,
) -> Described {
    let image = node.metadata.image();
    let Some(topic) = image.topic(name) else {
        let code = if wellhead_base::ids::topic_name_valid(name) {
            Code::UNKNOWN_TOPIC_OR_PARTITION
        } else {
            Code::INVALID_TOPIC_EXCEPTION
        };
        return Err(Error::new(code, format!("Topic '{name}' does not exist.")));
    };
    let describe = |p: &'static Property| {
        config_entry(p, topic_synonyms(&node.config, &image, Some(topic), p), false, options)
    };
    Ok(topic::TABLE.iter().filter(|p| wanted(p.name)).map(describe).collect())
}

fn describe_group(
    node: &Node,
    id: &str,
    wanted: impl Fn(&str) -> bool,
    options: DescribeOptions,
) -> Described {
    if id.is_empty() {
        return Err(Error::new(Code::INVALID_REQUEST, "Group name must not be empty"));
    }
    let image = node.metadata.image();
    let describe = |p| config_entry(p, group_synonyms(&node.config, &image, id, p), false, options);
    Ok(group::TABLE.iter().filter(|p| wanted(p.name)).map(describe).collect())
}

/// Includes properties without effect, because Kafka tools request them.
fn broker_properties() -> impl Iterator<Item = &'static Property> {
    broker::TABLE.iter().chain(broker::UNUSED)
}

fn describe_broker(
    node: &Node,
    name: &str,
    wanted: impl Fn(&str) -> bool,
    options: DescribeOptions,
) -> Described {
    let image = node.metadata.image();
    if name.is_empty() {
        // The cluster-wide defaults: only what was set.
        let set = image.broker_configs(None);
        let describe = |p: &'static Property| {
            let synonyms: Vec<Synonym> = broker_synonyms(&node.config, &image, p)
                .into_iter()
                .filter(|s| s.source == Source::DynamicDefaultBroker)
                .collect();
            (!synonyms.is_empty()).then(|| config_entry(p, synonyms, false, options))
        };
        return Ok(broker_properties()
            .filter(|p| set.is_some_and(|s| s.contains_key(p.name)) && wanted(p.name))
            .filter_map(describe)
            .collect());
    }

    if name == MetadataImage::CONTROLLER_STATE {
        let entry = |(name, value)| DescribeConfigsResourceResult {
            name,
            value: Some(value),
            config_source: Source::DynamicBroker as i8,
            ..DescribeConfigsResourceResult::default()
        };
        let entries = image.describe_desired_state()?.into_iter();
        return Ok(entries.filter(|(key, _)| wanted(key)).map(entry).collect());
    }

    check_broker(node, name)?;
    let describe = |p: &'static Property| {
        let value = broker_synonyms(&node.config, &image, p);
        config_entry(p, value, !p.dynamic, options)
    };

    // Dynamically configured listener keys and certificates.
    let of_listeners = image
        .broker_configs(Some(node.config.node_id))
        .into_iter()
        .flatten()
        .filter_map(|(name, value)| {
            let (_, p) = broker::parse_dynamic_listener_property(name).filter(|_| wanted(name))?;
            let set = Synonym {
                name: p.name,
                text: value.clone(),
                source: Source::DynamicBroker,
                value: value.clone(),
            };
            Some(DescribeConfigsResourceResult {
                name: name.clone(),
                ..config_entry(p, vec![set], false, options)
            })
        });

    Ok(broker_properties().filter(|p| wanted(p.name)).map(describe).chain(of_listeners).collect())
}

/// Checks that a resource name is this broker's id.
pub(super) fn check_broker(node: &Node, name: &str) -> Result<(), Error> {
    let reason = match name.parse::<i32>() {
        Ok(id) if id == node.node_id() => return Ok(()),
        Ok(_) => format!(
            "Unexpected broker id, expected {} or empty string, but received {name}",
            node.node_id()
        ),
        Err(_) => format!("Broker id must be an integer, but it is: {name}"),
    };
    Err(Error::new(Code::INVALID_REQUEST, reason))
}

/// The effective log levels.
fn describe_loggers(node: &Node, broker: &str, keys: &[String]) -> Described {
    // Kafka's `ConfigSource` of a level.
    const LOGGER: i8 = 6;
    check_broker(node, broker)?;
    let row = |(name, level): (&str, &str)| DescribeConfigsResourceResult {
        name: name.to_owned(),
        value: Some(level.to_owned()),
        config_source: LOGGER,
        ..DescribeConfigsResourceResult::default()
    };
    Ok(levels()
        .into_iter()
        .filter(|(name, _)| keys.is_empty() || keys.iter().any(|k| k == name))
        .map(row)
        .collect())
}

/// Probes the `tracing` subscriber, which may belong to an embedding application.
fn levels() -> Vec<(&'static str, &'static str)> {
    macro_rules! level {
        ($target:literal) => {
            if enabled!(target: $target, Level::TRACE) {
                "TRACE"
            } else if enabled!(target: $target, Level::DEBUG) {
                "DEBUG"
            } else if enabled!(target: $target, Level::INFO) {
                "INFO"
            } else if enabled!(target: $target, Level::WARN) {
                "WARN"
            } else if enabled!(target: $target, Level::ERROR) {
                "ERROR"
            } else {
                "FATAL"
            }
        };
    }
    let levels = [
        level!("root"),
        level!("wellhead_broker"),
        level!("wellhead_client"),
        level!("wellhead_log"),
        level!("wellhead_net"),
        level!("wellhead_state"),
        level!("wellhead_streams"),
    ];
    loggers::NAMES.into_iter().zip(levels).collect()
}

fn config_entry(
    p: &'static Property,
    synonyms: Vec<Synonym>,
    read_only: bool,
    options: DescribeOptions,
) -> DescribeConfigsResourceResult {
    let is_sensitive = p.kind == Kind::Secret || synonyms.iter().any(|s| url_has_secret(&s.text));
    let shown = |value: &str| (!is_sensitive).then(|| value.to_owned());
    let first = synonyms.first();
    DescribeConfigsResourceResult {
        name: p.name.to_owned(),
        value: first.and_then(|s| shown(&s.value)),
        read_only,
        config_source: first.map_or(Source::Default, |s| s.source) as i8,
        is_sensitive,
        synonyms: if options.synonyms {
            synonyms
                .iter()
                .map(|s| DescribeConfigsSynonym {
                    name: s.name.to_owned(),
                    value: shown(&s.text),
                    source: s.source as i8,
                })
                .collect()
        } else {
            Vec::new()
        },
        config_type: type_id(p),
        documentation: options.documentation.then(|| p.doc.to_owned()),
        // Only in a version that is no longer supported.
        is_default: false,
    }
}

/// Whether a value holds a URL with user information or a query, either of which may be a secret.
fn url_has_secret(value: &str) -> bool {
    value.split_once("://").is_some_and(|(_, rest)| rest.contains(['@', '?']))
}
