//! The configs of topics, brokers and groups.

use crate::request::{Request, single};
use crate::session::TIMEOUT;
use serde::Deserialize;
use serde_json::{Value, json};
use wellhead_base::Result;
use wellhead_client::admin::{AlterOp, ConfigChange, ConfigEntry, ConfigResource, ResourceType};

/// Kafka's id of the config source `DEFAULT_CONFIG`.
const DEFAULT_SOURCE: i8 = 5;

pub fn describe(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    #[serde(rename_all = "snake_case")]
    enum Resource {
        Topic(String),
        Broker(String),
        Group(String),
    }
    let (kind, name) = match request.args()? {
        Resource::Topic(name) => (ResourceType::Topic, name),
        Resource::Broker(name) => (ResourceType::Broker, name),
        Resource::Group(name) => (ResourceType::Group, name),
    };
    let resource = ConfigResource { kind, name };
    let entries = single(request.admin().describe_configs(&[resource], TIMEOUT))?;
    let configs = entries.iter().map(|entry| {
        let default = entry.synonyms.iter().find(|synonym| synonym.source == DEFAULT_SOURCE);
        let source = match entry.source {
            1 => "topic",
            2 => "broker",
            3 => "cluster",
            4 => "static",
            8 => "group",
            _ => "default",
        };
        json!({
            "name": entry.name,
            "value": entry.value,
            // A synonym can have another unit, so its name matters.
            "default": default.map(|d| json!({ "name": d.name, "value": d.value })),
            "source": source,
            "sensitive": entry.sensitive,
            "documentation": entry.documentation,
        })
    });
    Ok(json!({ "configs": configs.collect::<Value>() }))
}

/// One config of many topics.
pub fn of_topics(
    request: &Request<'_>,
    topics: &[&str],
    name: &'static str,
) -> Result<Vec<(String, Result<String>)>> {
    let resource = |t: &&str| ConfigResource { kind: ResourceType::Topic, name: (*t).to_owned() };
    let resources: Vec<_> = topics.iter().map(resource).collect();
    let described = request.admin().describe_config(&resources, name, TIMEOUT)?;
    let value = |entries: Vec<ConfigEntry>| {
        entries.into_iter().find(|e| e.name == name).and_then(|e| e.value).unwrap_or_default()
    };
    Ok(described.into_iter().map(|(topic, entries)| (topic.name, entries.map(value))).collect())
}

/// Sets or removes one override, and leaves the others unchanged.
pub fn alter_topic(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Change {
        topic: String,
        name: String,
        value: Option<String>,
    }
    let Change { topic, name, value } = request.args()?;
    let op = if value.is_some() { AlterOp::Set } else { AlterOp::Delete };
    let resource = ConfigResource { kind: ResourceType::Topic, name: topic };
    let changes = [(resource, vec![ConfigChange { name, op, value }])];
    single(request.admin().incremental_alter_configs(&changes, TIMEOUT, false))?;
    Ok(json!({}))
}
