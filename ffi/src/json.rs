//! Admin requests and responses as JSON. They are rare and small, and JSON is easier to keep stable
//! across languages than one struct per operation.
//!
//! ffi/README.md lists the fields. A failed item has an "error" object with "code",
//! "message" and "flags". A null or missing field takes its default.

mod configs;
pub(crate) mod connection;
mod groups;
#[cfg(feature = "pipelines")]
mod queries;
mod queues;
mod security;
mod topics;

use crate::boundary::flags;
use crate::handle::AdminClient;
use serde_json::{Map, Value, json};
use std::time::Duration;
use wellhead::admin::{ConfigResource, ResourceType};
use wellhead::{
    BrokerMetadata, GroupMetadata, Metadata, TopicMetadata, TopicPartition, TopicPartitionOffset,
};
use wellhead_base::{Error, Result};

/// A request field, with its name for error messages.
struct RequestField<'a>(&'a Value, &'a str);

impl<'a> RequestField<'a> {
    fn type_error(&self, want: &str) -> Error {
        Error::invalid_arg(format!("the request's \"{}\" is not {want}", self.1))
    }
    fn get(&self, name: &'a str) -> RequestField<'a> {
        RequestField(self.0.get(name).unwrap_or(&Value::Null), name)
    }
    fn is_null(&self) -> bool {
        self.0.is_null()
    }
    fn text(&self) -> Result<&'a str> {
        self.0.as_str().ok_or_else(|| self.type_error("a string"))
    }
    fn text_or_none(&self) -> Result<Option<&'a str>> {
        if self.is_null() { Ok(None) } else { self.text().map(Some) }
    }
    fn int(&self, default: i64) -> Result<i64> {
        if self.is_null() {
            Ok(default)
        } else {
            self.0.as_i64().ok_or_else(|| self.type_error("an integer"))
        }
    }
    fn int32(&self, default: i32) -> Result<i32> {
        i32::try_from(self.int(i64::from(default))?)
            .map_err(|_| self.type_error("a 32-bit integer"))
    }
    fn flag(&self) -> Result<bool> {
        if self.is_null() {
            Ok(false)
        } else {
            self.0.as_bool().ok_or_else(|| self.type_error("true or false"))
        }
    }
    fn list<T>(&self, each: impl Fn(RequestField<'a>) -> Result<T>) -> Result<Vec<T>> {
        match self.0 {
            Value::Null => Ok(Vec::new()),
            Value::Array(a) => a.iter().map(|v| each(RequestField(v, self.1))).collect(),
            _ => Err(self.type_error("a list")),
        }
    }
    fn texts(&self) -> Result<Vec<&'a str>> {
        self.list(|r| r.text())
    }
    fn pairs<T>(&self, each: impl Fn(&'a str, RequestField<'a>) -> Result<T>) -> Result<Vec<T>> {
        match self.0 {
            Value::Null => Ok(Vec::new()),
            Value::Object(m) => m.iter().map(|(k, v)| each(k, RequestField(v, k))).collect(),
            _ => Err(self.type_error("an object")),
        }
    }
    fn ids(&self) -> Result<Vec<Vec<i32>>> {
        self.list(|r| r.list(|id| id.int32(-1)))
    }
    fn tp(&self) -> Result<TopicPartition> {
        Ok(TopicPartition::new(self.get("topic").text()?, self.get("partition").int32(-1)?))
    }
    fn tpo(&self) -> Result<TopicPartitionOffset> {
        let mut p = self.tp()?.at(self.get("offset").int(-1001)?);
        p.leader_epoch = self.get("leader_epoch").int32(-1)?;
        p.metadata = self.get("metadata").text_or_none()?.map(str::to_owned);
        Ok(p)
    }
    fn resource(&self) -> Result<ConfigResource> {
        let kind = match self.get("type").int(0)? {
            2 => ResourceType::Topic,
            4 => ResourceType::Broker,
            8 => ResourceType::BrokerLogger,
            16 => ResourceType::ClientMetrics,
            32 => ResourceType::Group,
            n => return Err(Error::invalid_arg(format!("unknown resource type {n}"))),
        };
        Ok(ConfigResource { kind, name: self.get("name").text()?.to_owned() })
    }
}

/// Parses the output of `wh_consumer_group_metadata`.
pub fn group_metadata(text: &str) -> Result<GroupMetadata> {
    let parsed: Value = serde_json::from_str(text)
        .map_err(|e| Error::invalid_arg(format!("the group metadata is not JSON: {e}")))?;
    let r = RequestField(&parsed, "group metadata");
    Ok(GroupMetadata {
        group_id: r.get("group_id").text()?.to_owned(),
        generation_id: r.get("generation_id").int32(-1)?,
        member_id: r.get("member_id").text_or_none()?.unwrap_or_default().to_owned(),
        group_instance_id: r.get("group_instance_id").text_or_none()?.map(str::to_owned),
    })
}

/// Runs the operation `op` with a JSON request, and returns the JSON response.
pub fn call(client: &AdminClient, op: &str, request: &str, timeout: Duration) -> Result<String> {
    let parsed: Value = if request.trim().is_empty() {
        Value::Null
    } else {
        serde_json::from_str(request)
            .map_err(|e| Error::invalid_arg(format!("the request is not JSON: {e}")))?
    };

    let r = RequestField(&parsed, "request");
    let admin = &client.admin;
    let response = match op {
        "create_topics" => topics::create_topics(admin, &r, timeout),
        "delete_topics" => topics::delete_topics(admin, &r, timeout),
        "create_partitions" => topics::create_partitions(admin, &r, timeout),
        "delete_records" => topics::delete_records(admin, &r, timeout),
        "metadata" => topics::metadata(admin, &r, timeout),
        "describe_topics" => topics::describe_topics(admin, &r, timeout),
        "topic_operations" => topics::topic_operations(admin, &r, timeout),
        "describe_cluster" => configs::describe_cluster(admin, timeout),
        "describe_configs" => configs::describe_configs(admin, &r, timeout),
        "alter_configs" => configs::alter_configs(admin, &r, timeout),
        "incremental_alter_configs" => configs::incremental_alter_configs(admin, &r, timeout),
        "list_groups" => groups::list_groups(admin, &r, timeout),
        "describe_groups" => groups::describe_groups(admin, &r, timeout),
        "delete_groups" => groups::delete_groups(admin, &r, timeout),
        "list_group_offsets" => groups::list_group_offsets(admin, &r, timeout),
        "alter_group_offsets" => groups::alter_group_offsets(admin, &r, timeout),
        "delete_group_offsets" => groups::delete_group_offsets(admin, &r, timeout),
        "create_queue" => queues::create(admin, &r, timeout),
        "list_share_group_offsets" => queues::list_offsets(admin, &r, timeout),
        "alter_share_group_offsets" => queues::alter_offsets(admin, &r, timeout),
        "delete_share_group_offsets" => queues::delete_offsets(admin, &r, timeout),
        "redrive" => queues::redrive(admin, &r, timeout),
        "list_offsets" => topics::list_offsets(admin, &r, timeout),
        "execute" => return client.connection.execute(&r, timeout),
        #[cfg(feature = "pipelines")]
        "wait_for_version" => return queries::wait_for(&client.queries, &r, timeout),
        _ => security::call(admin, op, &r, timeout),
    };
    Ok(response?.to_string())
}

fn error(e: &Error) -> Value {
    json!({"code": e.code.get(), "message": e.message(), "flags": flags(e)})
}
fn optional_error(e: Option<&Error>) -> Value {
    e.map_or(Value::Null, error)
}

fn outcomes<T>(all: Vec<(String, Result<T>)>, body: impl Fn(T) -> Map<String, Value>) -> Value {
    all.into_iter()
        .map(|(name, outcome)| {
            let mut m = Map::new();
            m.insert("name".into(), name.into());
            match outcome {
                Ok(t) => m.extend(body(t)),
                Err(e) => _ = m.insert("error".into(), error(&e)),
            }
            Value::Object(m)
        })
        .collect()
}

fn partitions(list: &[TopicPartitionOffset]) -> Value {
    list.iter()
        .map(|p| {
            json!({
                "topic": &*p.topic, "partition": p.partition, "offset": p.offset,
                "leader_epoch": p.leader_epoch, "metadata": p.metadata,
                "error": optional_error(p.error.as_ref()),
            })
        })
        .collect()
}

fn broker(b: &BrokerMetadata) -> Value {
    json!({"id": b.id, "host": b.host, "port": b.port, "rack": b.rack})
}

fn topic(t: &TopicMetadata) -> Value {
    let partitions: Vec<_> = t
        .partitions
        .iter()
        .map(|p| {
            json!({
                "id": p.id, "leader": p.leader, "leader_epoch": p.leader_epoch,
                "replicas": p.replicas, "isr": p.isr, "error": optional_error(p.error.as_ref()),
            })
        })
        .collect();
    json!({
        "name": &*t.name, "id": t.id.to_string(), "internal": t.internal, "partitions": partitions,
        "error": optional_error(t.error.as_ref()),
    })
}

/// Cluster metadata as JSON. Producers and consumers return the same form.
pub fn metadata(m: &Metadata) -> Value {
    json!({
        "cluster_id": m.cluster_id, "controller_id": m.controller_id,
        "brokers": m.brokers.iter().map(broker).collect::<Vec<_>>(),
        "topics": m.topics.iter().map(topic).collect::<Vec<_>>(),
        "originating_broker": broker(&m.originating_broker),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_read_strictly() {
        let v =
            json!({"topic": "t", "partition": 3, "big": 1_i64 << 40, "list": [1], "null": null});
        let r = RequestField(&v, "request");
        assert_eq!(r.tp().unwrap(), TopicPartition::new("t", 3));
        assert!(r.get("big").int32(0).is_err());
        assert!(r.get("list").texts().is_err());
        assert!(r.get("topic").list(|_| Ok(())).is_err());
        assert_eq!(r.get("null").int(7).unwrap(), 7);
        assert!(r.get("missing").text().unwrap_err().to_string().contains("missing"));
        assert!(r.resource().is_err());
    }
}
