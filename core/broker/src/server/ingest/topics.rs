//! Authorizes and creates the topic of an ingest request, and stores the schema of an OTLP topic.

use super::error::{IngestError, IngestResult};
use super::otlp::Signal;
use super::writer::request_locally;
use crate::cluster::commands::create_through_controller;
use crate::metadata::TOPIC_SCHEMA_RESOURCE;
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use std::sync::Arc;
use std::time::Duration;
use wellhead_auth::acl::{CLUSTER, Kind, Operation};
use wellhead_base::Code;
use wellhead_base::ids::topic_name_valid;
use wellhead_state::image::{NewTopic, Topic, is_internal};
use wellhead_wire::messages::IncrementalAlterConfigsRequest;
use wellhead_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};

/// Well below the 10 seconds after which OTLP exporters give up.
const SCHEMA_TIMEOUT: Duration = Duration::from_secs(5);
const ALTER_CONFIGS_VERSION: i16 = 1;

/// None if the topic is missing and the client may create it.
pub(super) fn writable(
    node: &Node,
    authorizer: &RequestAuthorizer,
    name: &str,
) -> IngestResult<Option<Arc<Topic>>> {
    if !topic_name_valid(name) || is_internal(name) {
        let reason = format!("{name:?} is an internal topic, or not a valid topic name");
        return Err(IngestError::new(Code::INVALID_TOPIC_EXCEPTION, reason));
    }
    let authorize = |operation: Operation| {
        let denied = |_| IngestError::denied(&format!("{} on the topic {name}", operation.name()));
        authorizer.topic(operation, name).map_err(denied)
    };
    authorize(Operation::Write)?;
    if let Some(topic) = node.topic(name) {
        return Ok(Some(topic));
    }
    if !node.config.auto_create_topics {
        let reason = format!("the topic {name} does not exist: create it first");
        return Err(IngestError::new(Code::UNKNOWN_TOPIC_OR_PARTITION, reason));
    }
    if !authorizer.permits(Operation::Create, Kind::Cluster, CLUSTER) {
        authorize(Operation::Create)?;
    }
    Ok(None)
}

pub(super) async fn create(node: &Node, name: &str) -> IngestResult<Arc<Topic>> {
    let topic = NewTopic {
        name: name.to_owned(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    let created = create_through_controller(&node.membership, vec![topic]).await?.pop();
    node.topic(name).ok_or_else(|| match created.and_then(|topic| topic.result.err()) {
        Some(error) => error.into(),
        None => IngestError::unavailable("the topic was deleted just now; retry"),
    })
}

/// Stores the signal's schema, unless its topic has one. A failure does not stop ingest, because a
/// controller of release 0.3 or Apache Kafka stores no schemas. The next request tries again.
pub(super) async fn store_schema(node: &Arc<Node>, signal: Signal) {
    let version = match node.metadata.image().topic_schema(signal.topic()) {
        Ok((version, chunks)) if chunks.is_empty() => version,
        _ => return,
    };
    let entry = |name: &str, value| AlterableConfig {
        name: name.to_owned(),
        value: Some(value),
        ..AlterableConfig::default()
    };
    let resource = AlterConfigsResource {
        resource_type: TOPIC_SCHEMA_RESOURCE,
        resource_name: signal.topic().to_owned(),
        configs: vec![entry("version", version), entry("chunk", signal.schema())],
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let sent = request_locally(node, &request, ALTER_CONFIGS_VERSION);
    let response = tokio::time::timeout(SCHEMA_TIMEOUT, sent).await;
    tracing::debug!("storing the schema of {}: {response:?}", signal.topic());
}
