//! Stored topic schemas, as a private resource type of DescribeConfigs and IncrementalAlterConfigs.
//! Nodes of earlier releases thus forward a change to the controller.
//!
//! A schema describes records, so it has their ACLs: Write changes it, and Read or Write reads it.
//!
//! A request has a single resource of type 0x57, named as the topic. Its entries are `version`,
//! then each `chunk`. A change with another version than the current one fails with
//! INVALID_UPDATE_VERSION, and the client merges again.

use super::codes::default_message;
use super::request::RequestContext;
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::describe_configs_response::DescribeConfigsResourceResult;
use wellhead_wire::messages::incremental_alter_configs_request::AlterConfigsResource;

/// Valid only as a request's single resource, which bounds the response.
pub(super) const RESOURCE_TYPE: i8 = crate::metadata::TOPIC_SCHEMA_RESOURCE;

/// The version, then the chunks.
pub(super) fn describe(
    node: &Node,
    context: &RequestContext,
    topic: &str,
) -> Result<Vec<DescribeConfigsResourceResult>> {
    let authorizer = context.authorizer(node);
    if !authorizer.permits(Operation::Write, Kind::Topic, topic) {
        authorizer.topic(Operation::Read, topic).map_err(denied)?;
    }
    let image = node.metadata.image();
    let (version, chunks) = image.topic_schema(topic)?;
    let entry = |name: &str, value: &str| DescribeConfigsResourceResult {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..DescribeConfigsResourceResult::default()
    };
    let mut entries = vec![entry("version", &version)];
    entries.extend(chunks.into_iter().map(|chunk| entry("chunk", chunk)));
    Ok(entries)
}

pub(super) fn alter(
    node: Arc<Node>,
    context: &RequestContext,
    resource: &AlterConfigsResource,
) -> impl Future<Output = Result<()>> + use<> {
    let topic = resource.resource_name.clone();
    let allowed = context.authorizer(&node).topic(Operation::Write, &topic);
    let mut values = resource.configs.iter().filter_map(|config| config.value.clone());
    let version = values.next().unwrap_or_default();
    let chunks: Vec<String> = values.collect();
    async move {
        allowed.map_err(denied)?;
        node.command(move |image, _| image.set_topic_schema(&topic, &version, &chunks)).await?
    }
}

fn denied(code: Code) -> Error {
    Error::new(code, default_message(code))
}
