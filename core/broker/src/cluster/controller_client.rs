//! Requests that a broker sends to the controller for its clients: topic auto-creation, group
//! configs, topic purposes and producer id blocks.

use super::Cluster;
use crate::local::LocalNode;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use wellhead_base::props::purpose::{self, Purpose};
use wellhead_base::{Code, Error, Result};
use wellhead_state::image::{AlterConfig, CreatedTopic, NewTopic, Resource, TopicCreated};
use wellhead_wire::Request;
use wellhead_wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use wellhead_wire::messages::create_topics_response::CreatableTopicResult;
use wellhead_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use wellhead_wire::messages::{
    AllocateProducerIdsRequest, CreateTopicsRequest, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};

/// Covers a controller election, which takes a second or two. Clients retry afterwards.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// A commit reaches this node within milliseconds.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Request versions.
const CREATE_TOPICS: i16 = 7;
const INCREMENTAL_ALTER_CONFIGS: i16 = 1;
const ALLOCATE_PRODUCER_IDS: i16 = 0;

/// Retries across controller changes.
async fn request_with_retries<R: Request>(
    cluster: &Cluster,
    request: &R,
    version: i16,
    code: impl Fn(&R::Response) -> Code,
) -> Result<R::Response> {
    let end = Instant::now() + RETRY_TIMEOUT;
    loop {
        let left = end.saturating_duration_since(Instant::now()).max(RETRY_BACKOFF);
        let reason = match cluster.request_controller(request, version, left).await {
            Ok(response) => match code(&response) {
                Code::NOT_CONTROLLER => Error::code(Code::NOT_CONTROLLER),
                _ => return Ok(response),
            },
            Err(e) => e,
        };
        if Instant::now() + RETRY_BACKOFF >= end {
            return Err(reason);
        }
        sleep(RETRY_BACKOFF).await;
    }
}

/// Auto-creates topics and waits until they are in the local image. An existing topic counts as
/// success.
pub async fn create_missing(
    local: &LocalNode,
    cluster: &Cluster,
    topics: Vec<NewTopic>,
) -> Result<Vec<CreatedTopic>> {
    let topics = topics.into_iter().map(to_request).collect();
    let request = CreateTopicsRequest {
        topics,
        timeout_ms: RETRY_TIMEOUT.as_millis() as i32,
        validate_only: false,
    };
    let first = |r: &wellhead_wire::messages::CreateTopicsResponse| {
        r.topics.first().map_or(Code::NONE, |t| Code(t.error_code))
    };
    let response =
        request_with_retries(cluster, &request, CREATE_TOPICS, first).await.map_err(|e| {
            tracing::warn!(
                "cannot auto-create a topic, because the controller did not respond: {e}"
            );
            Error::new(
                Code::LEADER_NOT_AVAILABLE,
                "The controller cannot be reached at the moment.",
            )
        })?;
    let end = Instant::now() + RETRY_TIMEOUT;
    let mut created: Vec<CreatedTopic> = response.topics.into_iter().map(from_response).collect();
    for topic in created.iter_mut().filter(|t| t.result.is_ok()) {
        while local.topic(&topic.name).is_none() {
            if Instant::now() >= end {
                topic.result = Err(Error::code(Code::LEADER_NOT_AVAILABLE));
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(created)
}

fn to_request(new: NewTopic) -> CreatableTopic {
    let assignment =
        |(partition_index, broker_ids)| CreatableReplicaAssignment { partition_index, broker_ids };
    CreatableTopic {
        name: new.name,
        num_partitions: new.num_partitions,
        replication_factor: new.replication_factor,
        assignments: new.assignments.into_iter().map(assignment).collect(),
        configs: new
            .configs
            .into_iter()
            .map(|(name, value)| CreatableTopicConfig { name, value })
            .collect(),
    }
}

fn from_response(t: CreatableTopicResult) -> CreatedTopic {
    let result = match Code(t.error_code) {
        Code::NONE | Code::TOPIC_ALREADY_EXISTS => Ok(TopicCreated {
            id: t.topic_id,
            num_partitions: t.num_partitions,
            replication_factor: t.replication_factor,
            configs: BTreeMap::new(),
        }),
        code => Err(t
            .error_message
            .map_or_else(|| Error::code(code), |reason| Error::new(code, reason))),
    };
    CreatedTopic { name: t.name, result }
}

pub async fn declare_purpose(cluster: &Cluster, topic: String, purpose: Purpose) -> Result<()> {
    let (name, value) = (purpose::PROPERTY.to_owned(), Some(purpose.name().to_owned()));
    let resource = AlterConfigsResource {
        resource_type: purpose::RESOURCE_TYPE,
        resource_name: topic,
        configs: vec![AlterableConfig { name, config_operation: 0, value }],
    };
    alter_configs(cluster, resource).await
}

async fn alter_configs(cluster: &Cluster, resource: AlterConfigsResource) -> Result<()> {
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let code = |r: &IncrementalAlterConfigsResponse| {
        r.responses.first().map_or(Code::UNKNOWN_SERVER_ERROR, |r| Code(r.error_code))
    };
    let response = request_with_retries(cluster, &request, INCREMENTAL_ALTER_CONFIGS, code).await?;
    if code(&response).is_ok() { Ok(()) } else { Err(code(&response).into()) }
}

/// Sets or deletes group configs, and waits until the changes are in the local image.
pub async fn alter_group_configs(
    local: &LocalNode,
    cluster: &Cluster,
    group: &str,
    changes: &[AlterConfig],
) -> Result<()> {
    let configs = changes.iter().map(|c| AlterableConfig {
        name: c.name.clone(),
        config_operation: c.op as i8,
        value: c.value.clone(),
    });
    let resource = AlterConfigsResource {
        resource_type: Resource::Group(group.to_owned()).type_id(),
        resource_name: group.to_owned(),
        configs: configs.collect(),
    };
    alter_configs(cluster, resource).await?;
    let applied = local.metadata.wait_until(|| {
        let image = local.metadata.image();
        changes.iter().all(|c| image.group_configs(group).get(&c.name) == c.value.as_ref())
    });
    tokio::time::timeout(RETRY_TIMEOUT, applied).await.map_err(|_| Code::REQUEST_TIMED_OUT.into())
}

/// Allocates a block of producer ids. Returns its start and length.
pub async fn producer_ids(cluster: &Cluster) -> Result<(i64, i64)> {
    // Kafka's code for this case, which clients retry.
    let later = |reason: String| {
        Error::new(
            Code::COORDINATOR_LOAD_IN_PROGRESS,
            format!("Producer ids are temporarily unavailable: {reason}"),
        )
    };
    let request = AllocateProducerIdsRequest {
        broker_id: cluster.node_id,
        broker_epoch: cluster.broker_epoch(),
    };
    let r = request_with_retries(cluster, &request, ALLOCATE_PRODUCER_IDS, |r| Code(r.error_code))
        .await
        .map_err(|e| later(e.to_string()))?;
    match Code(r.error_code) {
        Code::NONE if r.producer_id_len > 0 => {
            Ok((r.producer_id_start, i64::from(r.producer_id_len)))
        }
        code => Err(later(code.to_string())),
    }
}
