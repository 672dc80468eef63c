//! Admin operations on configs and the cluster.

use super::{RequestField, broker, error};
use serde_json::{Map, Value, json};
use std::time::Duration;
use wellhead::Admin;
use wellhead::admin::{AlterOp, ConfigChange, ConfigEntry, ConfigResource};
use wellhead_base::{Error, Result};

pub(super) fn describe_cluster(admin: &Admin, timeout: Duration) -> Result<Value> {
    let c = admin.describe_cluster(timeout)?;
    Ok(json!({
        "cluster_id": c.cluster_id, "controller_id": c.controller_id,
        "brokers": c.brokers.iter().map(broker).collect::<Vec<_>>(),
        "authorized_operations": c.authorized_operations,
    }))
}

pub(super) fn describe_configs(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let found = admin.describe_configs(&r.get("resources").list(|x| x.resource())?, timeout)?;
    Ok(found
        .into_iter()
        .map(|(res, outcome)| {
            resource(&res, outcome, |entries| {
                [("entries".to_owned(), entries.iter().map(config).collect())].into_iter().collect()
            })
        })
        .collect())
}

pub(super) fn alter_configs(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let changes = r.get("resources").list(|x| {
        Ok((
            x.resource()?,
            x.get("configs")
                .pairs(|k, v| Ok((k.to_owned(), v.text_or_none()?.map(str::to_owned))))?,
        ))
    })?;
    let done = admin.alter_configs(&changes, timeout, r.get("validate_only").flag()?)?;
    Ok(done.into_iter().map(|(res, outcome)| resource(&res, outcome, |()| Map::new())).collect())
}

pub(super) fn incremental_alter_configs(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let changes = r.get("resources").list(|x| {
        let changes = x.get("changes").list(|c| {
            let op = match c.get("op").int(0)? {
                0 => AlterOp::Set,
                1 => AlterOp::Delete,
                2 => AlterOp::Append,
                3 => AlterOp::Subtract,
                n => return Err(Error::invalid_arg(format!("unknown config operation {n}"))),
            };
            Ok(ConfigChange {
                name: c.get("name").text()?.to_owned(),
                op,
                value: c.get("value").text_or_none()?.map(str::to_owned),
            })
        })?;
        Ok((x.resource()?, changes))
    })?;
    let done =
        admin.incremental_alter_configs(&changes, timeout, r.get("validate_only").flag()?)?;
    Ok(done.into_iter().map(|(res, outcome)| resource(&res, outcome, |()| Map::new())).collect())
}

fn resource<T>(
    r: &ConfigResource,
    outcome: Result<T>,
    body: impl Fn(T) -> Map<String, Value>,
) -> Value {
    let mut m = Map::new();
    m.insert("type".into(), (r.kind as i8).into());
    m.insert("name".into(), r.name.as_str().into());
    match outcome {
        Ok(t) => m.extend(body(t)),
        Err(e) => _ = m.insert("error".into(), error(&e)),
    }
    Value::Object(m)
}

fn config(c: &ConfigEntry) -> Value {
    let synonyms: Vec<_> = c
        .synonyms
        .iter()
        .map(|s| json!({"name": s.name, "value": s.value, "source": s.source}))
        .collect();
    json!({
        "name": c.name, "value": c.value, "read_only": c.read_only, "is_default": c.is_default,
        "sensitive": c.sensitive, "source": c.source, "synonyms": synonyms, "kind": c.kind,
        "documentation": c.documentation,
    })
}
