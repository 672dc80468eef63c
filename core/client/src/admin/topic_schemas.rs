//! The transport of stored topic schemas, which the broker's `api::topic_schemas` describes. Not a
//! stable interface.

use super::Admin;
use super::call::AdminCall;
use super::compat::{schema_outcome, schemas_unsupported};
use crate::cluster::{RequestClass, Target};
use std::time::Duration;
use wellhead_base::{Code, Result};
use wellhead_wire::RANGE_DIGESTS_API_KEY;
use wellhead_wire::messages::describe_configs_request::DescribeConfigsResource;
use wellhead_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use wellhead_wire::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

const RESOURCE_TYPE: i8 = 0x57;
const CHUNK_BYTES_MAX: usize = 32_000;

/// Computes the new text from the stored one, with notices for the user. It may run several times.
type Update = Box<dyn Fn(&str) -> Result<(String, Vec<String>)> + Send + Sync>;

struct StoredSchema {
    version: String,
    text: String,
}

impl Admin {
    /// The text of a topic's schema, which is empty if none is stored. Fails with
    /// `UNSUPPORTED_FEATURE` if the cluster stores no schemas.
    #[doc(hidden)]
    pub fn topic_schema(&self, topic: &str, timeout: Duration) -> Result<String> {
        let topic = topic.to_owned();
        self.run("reading a topic's schema", timeout, |mut call| async move {
            Ok(call.retry(|call| read(call, &topic)).await?.text)
        })
    }

    /// Changes that text atomically, and returns the notices of the update that took effect.
    #[doc(hidden)]
    pub fn update_topic_schema(
        &self,
        topic: &str,
        update: Update,
        timeout: Duration,
    ) -> Result<Vec<String>> {
        // A new topic may not have reached the broker's metadata yet.
        let is_stale =
            |code| matches!(code, Code::INVALID_UPDATE_VERSION | Code::UNKNOWN_TOPIC_OR_PART);
        let topic = topic.to_owned();
        self.run("storing a topic's schema", timeout, |mut call| async move {
            loop {
                match call.retry(|call| compare_and_set(call, &topic, &update)).await {
                    Err(e) if is_stale(e.code) => call.back_off(e).await?,
                    done => return done,
                }
            }
        })
    }
}

async fn read(call: AdminCall, topic: &str) -> Result<StoredSchema> {
    call.ensure_brokers().await?;
    let any = call.bounded(call.cluster.connection(Target::Any, RequestClass::Control)).await?;
    // Apache Kafka would log the unknown resource type as an error.
    if !any.versions.supports(RANGE_DIGESTS_API_KEY) {
        return Err(schemas_unsupported());
    }
    match read_from(&call, Target::Any, topic).await {
        Err(e) if e.code == Code::UNSUPPORTED_FEATURE => {}
        done => return done,
    }
    // During a rolling upgrade, only some nodes serve schemas.
    for broker in call.refresh_metadata(&[]).await?.brokers {
        if let Ok(stored) = read_from(&call, Target::Node(broker.id), topic).await {
            return Ok(stored);
        }
    }
    Err(schemas_unsupported())
}

async fn read_from(call: &AdminCall, target: Target, topic: &str) -> Result<StoredSchema> {
    let resource = DescribeConfigsResource {
        resource_type: RESOURCE_TYPE,
        resource_name: topic.to_owned(),
        configuration_keys: None,
    };
    let request = |_| DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let result =
        call.request(target, request).await?.results.pop().ok_or_else(schemas_unsupported)?;
    schema_outcome(result.error_code, result.error_message)?;
    let mut values = result.configs.into_iter().filter_map(|config| config.value);
    Ok(StoredSchema {
        version: values.next().ok_or_else(schemas_unsupported)?,
        text: values.collect(),
    })
}

async fn compare_and_set(call: AdminCall, topic: &str, update: &Update) -> Result<Vec<String>> {
    let stored = read(call.clone(), topic).await?;
    let (text, notices) = update(&stored.text)?;
    if text == stored.text {
        return Ok(notices);
    }
    let entry = |name: &str, value: &str| AlterableConfig {
        name: name.to_owned(),
        config_operation: 0,
        value: Some(value.to_owned()),
    };
    let (mut configs, mut rest) = (vec![entry("version", &stored.version)], text.as_str());
    while !rest.is_empty() {
        let end = rest.floor_char_boundary(CHUNK_BYTES_MAX);
        configs.push(entry("chunk", &rest[..end]));
        rest = &rest[end..];
    }
    let resource_name = topic.to_owned();
    let resources =
        vec![AlterConfigsResource { resource_type: RESOURCE_TYPE, resource_name, configs }];
    let request = |_| IncrementalAlterConfigsRequest { resources, validate_only: false };
    let result = call
        .request(Target::Any, request)
        .await?
        .responses
        .pop()
        .ok_or_else(schemas_unsupported)?;
    schema_outcome(result.error_code, result.error_message).map(|()| notices)
}
