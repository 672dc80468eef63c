//! Admin operations on topics and partitions.

use super::{RequestField, error, outcomes, partitions, topic};
use serde_json::{Map, Value, json};
use std::time::Duration;
use wellhead::Admin;
use wellhead::admin::{NewTopic, OffsetSpec};
use wellhead_base::{Error, Result};

pub(super) fn create_topics(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let topics = r.get("topics").list(|t| {
        Ok(NewTopic {
            name: t.get("name").text()?.to_owned(),
            partitions: t.get("partitions").int32(-1)?,
            replication: t.get("replication").int32(-1)?,
            assignment: t.get("assignment").ids()?,
            configs: t.get("configs").pairs(|k, v| Ok((k.to_owned(), v.text()?.to_owned())))?,
        })
    })?;
    Ok(outcomes(admin.create_topics(&topics, timeout, r.get("validate_only").flag()?)?, |()| {
        Map::new()
    }))
}

pub(super) fn delete_topics(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    Ok(outcomes(admin.delete_topics(&r.get("topics").texts()?, timeout)?, |()| Map::new()))
}

pub(super) fn create_partitions(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let topics = r.get("topics").list(|t| {
        Ok((t.get("name").text()?, t.get("partitions").int32(-1)?, t.get("assignment").ids()?))
    })?;
    Ok(outcomes(admin.create_partitions(&topics, timeout, r.get("validate_only").flag()?)?, |()| {
        Map::new()
    }))
}

pub(super) fn delete_records(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    Ok(partitions(&admin.delete_records(&r.get("partitions").list(|p| p.tpo())?, timeout)?))
}

pub(super) fn metadata(admin: &Admin, r: &RequestField<'_>, timeout: Duration) -> Result<Value> {
    Ok(super::metadata(&admin.metadata(r.get("topic").text_or_none()?, timeout)?))
}

pub(super) fn describe_topics(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    Ok(Value::Array(
        admin.describe_topics(&r.get("topics").texts()?, timeout)?.iter().map(topic).collect(),
    ))
}

pub(super) fn topic_operations(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let operations = admin.topic_operations(&r.get("topics").texts()?, timeout)?;
    Ok(Value::Array(
        operations
            .iter()
            .map(|(name, bits)| json!({"name": name, "authorized_operations": bits}))
            .collect(),
    ))
}

pub(super) fn list_offsets(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let specs = r.get("partitions").list(|p| {
        let spec = match (p.get("spec").text_or_none()?, p.get("timestamp").int(-1)?) {
            (Some("earliest"), _) => OffsetSpec::Earliest,
            (Some("latest"), _) => OffsetSpec::Latest,
            (Some("max_timestamp"), _) => OffsetSpec::MaxTimestamp,
            (Some("earliest_local"), _) => OffsetSpec::EarliestLocal,
            (Some("latest_tiered"), _) => OffsetSpec::LatestTiered,
            (None, ms) if ms >= 0 => OffsetSpec::Timestamp(ms),
            _ => {
                return Err(Error::invalid_arg(
                    "an entry has neither a known \"spec\" nor a \"timestamp\"",
                ));
            }
        };
        Ok((p.tp()?, spec))
    })?;
    let found = admin.list_offsets(&specs, r.get("read_committed").flag()?, timeout)?;
    Ok(found
        .into_iter()
        .map(|(tp, outcome)| match outcome {
            Ok(o) => json!({
                "topic": &*tp.topic, "partition": tp.partition, "offset": o.offset,
                "timestamp": o.timestamp, "leader_epoch": o.leader_epoch,
            }),
            Err(e) => json!({"topic": &*tp.topic, "partition": tp.partition, "error": error(&e)}),
        })
        .collect())
}
