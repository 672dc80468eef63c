//! Admin operations on consumer groups and their offsets.

use super::{RequestField, broker, error, outcomes, partitions};
use serde_json::{Map, Value, json};
use std::time::Duration;
use wellhead::admin::{GroupDetails, GroupListing};
use wellhead::{Admin, TopicPartition};
use wellhead_base::Result;

pub(super) fn list_groups(admin: &Admin, r: &RequestField<'_>, timeout: Duration) -> Result<Value> {
    let (groups, errors) =
        admin.list_groups(&r.get("states").texts()?, &r.get("types").texts()?, timeout)?;
    let listed = |g: &GroupListing| {
        json!({
            "group_id": g.group_id, "protocol_type": g.protocol_type, "state": g.state,
            "type": g.group_type,
        })
    };
    let groups: Vec<_> = groups.iter().map(listed).collect();
    Ok(json!({"groups": groups, "errors": errors.iter().map(error).collect::<Vec<_>>()}))
}

pub(super) fn describe_groups(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    Ok(outcomes(admin.describe_group_details(&r.get("groups").texts()?, timeout)?, group))
}

pub(super) fn delete_groups(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    Ok(outcomes(admin.delete_groups(&r.get("groups").texts()?, timeout)?, |()| Map::new()))
}

pub(super) fn list_group_offsets(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let wanted = r.get("partitions");
    let tps = wanted.list(|p| p.tp())?;
    let tps = (!wanted.is_null()).then_some(tps.as_slice());
    Ok(partitions(&admin.list_group_offsets(
        r.get("group").text()?,
        tps,
        r.get("require_stable").flag()?,
        timeout,
    )?))
}

pub(super) fn alter_group_offsets(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    Ok(partitions(&admin.alter_group_offsets(
        r.get("group").text()?,
        &r.get("partitions").list(|p| p.tpo())?,
        timeout,
    )?))
}

pub(super) fn delete_group_offsets(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    Ok(partitions(&admin.delete_group_offsets(
        r.get("group").text()?,
        &r.get("partitions").list(|p| p.tp())?,
        timeout,
    )?))
}

fn group(details: GroupDetails) -> Map<String, Value> {
    let g = details.description;
    let partition = |p: &TopicPartition| json!({"topic": &*p.topic, "partition": p.partition});
    let members: Vec<_> = g
        .members
        .iter()
        .zip(details.members)
        .map(|(m, more)| {
            let target = more.target_assignment.map(|a| a.iter().map(partition).collect::<Value>());
            let assignment: Vec<_> = m.assignment.iter().map(partition).collect();
            json!({
                "member_id": m.member_id, "group_instance_id": m.group_instance_id,
                "client_id": m.client_id, "client_host": m.client_host, "assignment": assignment,
                "target_assignment": target,
            })
        })
        .collect();
    let Value::Object(m) = json!({
        "state": g.state, "protocol_type": g.protocol_type, "protocol": g.protocol,
        "members": members, "coordinator": broker(&g.coordinator),
        "authorized_operations": g.authorized_operations, "type": details.group_type.name(),
    }) else {
        return Map::new();
    };
    m
}
