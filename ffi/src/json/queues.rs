//! Admin operations on share groups and their dead letters.

use super::{RequestField, optional_error, outcomes, partitions};
use serde_json::{Map, Value, json};
use std::time::Duration;
use wellhead::Admin;
use wellhead::admin::{NewQueue, RedriveOptions};
use wellhead_base::Result;

pub(super) fn create(admin: &Admin, r: &RequestField<'_>, timeout: Duration) -> Result<Value> {
    let mut queue = NewQueue::new(r.get("topic").text()?);
    if let Some(group) = r.get("group").text_or_none()? {
        group.clone_into(&mut queue.group);
    }
    queue.partitions = r.get("partitions").int32(-1)?;
    queue.configs =
        r.get("configs").pairs(|name, value| Ok((name.into(), value.text()?.into())))?;
    admin.create_queue(&queue, timeout).map(|()| json!({}))
}

pub(super) fn list_offsets(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let rows = admin.list_share_group_offsets(r.get("group").text()?, timeout)?;
    let n = |count: Option<i64>| count.unwrap_or(-1);
    let rows = rows.iter().map(|p| {
        json!({
            "topic": &*p.partition.topic, "partition": p.partition.partition,
            "start_offset": n(p.start_offset), "lag": n(p.lag), "in_flight": n(p.in_flight),
            "waiting": n(p.waiting), "dead_letter_pending": n(p.dead_letter_pending),
            "dead_lettered": n(p.dead_lettered), "discarded": n(p.discarded), "lost": n(p.lost),
            "warnings": p.warnings, "error": optional_error(p.error.as_ref()),
        })
    });
    Ok(rows.collect())
}

pub(super) fn alter_offsets(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let offsets = r.get("partitions").list(|p| p.tpo())?;
    Ok(partitions(&admin.alter_share_group_offsets(r.get("group").text()?, &offsets, timeout)?))
}

pub(super) fn delete_offsets(
    admin: &Admin,
    r: &RequestField<'_>,
    timeout: Duration,
) -> Result<Value> {
    let (group, topics) = (r.get("group").text()?, r.get("topics").texts()?);
    Ok(outcomes(admin.delete_share_group_offsets(group, &topics, timeout)?, |()| Map::new()))
}

pub(super) fn redrive(admin: &Admin, r: &RequestField<'_>, timeout: Duration) -> Result<Value> {
    let (mut options, max) = (RedriveOptions::default(), r.get("max_records"));
    let limit = u64::try_from(max.int(i64::MAX)?).map_err(|_| max.type_error("0 or more"))?;
    options.max_records = Some(limit);
    options.topic = r.get("topic").text_or_none()?.map(str::to_owned);
    options.to_topic = r.get("to_topic").text_or_none()?.map(str::to_owned);
    options.dry_run = r.get("dry_run").flag()?;
    let report = admin.redrive(r.get("group").text()?, &options, timeout)?;
    Ok(json!({
        "dead_letter_topic": report.dead_letter_topic, "redriven": report.redriven,
        "duplicates": report.duplicates, "unrecoverable": report.unrecoverable,
    }))
}
