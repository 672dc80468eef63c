//! The I/O of a refill: its checks, emptying the predecessor's topic, and catching up.

use super::node::{Node, PrincipalAdmin, REQUEST_TIMEOUT, check_outcomes};
use crate::catalog::Object;
use crate::edit::TopicSpec;
use crate::protocol::try_again;
use std::time::{Duration, Instant};
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::Identity;
use wellhead_client::admin::{ConfigResource, NewTopic, OffsetSpec, ResourceType};
use wellhead_client::{TopicMetadata, TopicPartition, TopicPartitionOffset};
use wellhead_streams::run::App;

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// `ConfigEntry::source` of a topic's own configs.
const TOPIC_CONFIG: i8 = 1;

/// Refuses to delete records unasked, unless all have the producer id of the query.
pub fn check_owns_records(node: &Node, query: &Object, topic: &str) -> Result<()> {
    let client = node.admin(&Identity::node())?;
    let Some(found) = client.topic(topic)? else { return Ok(()) };
    let why = match first_foreign_record(&client, query, &found) {
        Ok(None) => return Ok(()),
        Ok(Some(record)) => format!("{record} may be from another producer"),
        Err(e) if e.code == Code::TIMED_OUT => "their producers were not checked in time".into(),
        Err(e) if e.code == Code::OFFSET_OUT_OF_RANGE => return Err(try_again(e.message())),
        Err(e) => return Err(e),
    };
    Err(Error::invalid_arg(format!(
        "the edit would delete all records of {topic} and compute them again, but {why}. Define \
         {} WITH (backfill = true) to delete them, or WITH (backfill = false) to apply the edit \
         to new rows only",
        query.name
    )))
}

fn first_foreign_record(
    client: &PrincipalAdmin,
    query: &Object,
    topic: &TopicMetadata,
) -> Result<Option<String>> {
    let (admin, started) = (&client.admin, Instant::now());
    let starts = client.offsets(topic, OffsetSpec::Earliest)?;
    let ends = end_offsets(client, topic)?;
    let described = admin.describe_transactions(&[&query.id.application()], REQUEST_TIMEOUT)?.pop();
    let own = described.and_then(|(_, found)| found.ok()).map(|found| found.producer_id);
    for (start, end) in starts.into_iter().zip(ends) {
        let timeout = REQUEST_TIMEOUT.saturating_sub(started.elapsed());
        if let Some(offset) =
            admin.first_foreign_record(end.tp(), start..end.offset, own, timeout)?
        {
            return Ok(Some(format!("offset {offset} of {}", end.tp())));
        }
    }
    Ok(None)
}

/// The high watermarks.
fn end_offsets(
    client: &PrincipalAdmin,
    topic: &TopicMetadata,
) -> Result<Vec<TopicPartitionOffset>> {
    let latest = |id| (TopicPartition::new(topic.name.clone(), id), OffsetSpec::Latest);
    let specs: Vec<_> = topic.partitions.iter().map(|partition| latest(partition.id)).collect();
    let ends = client.admin.list_offsets(&specs, false, REQUEST_TIMEOUT)?.into_iter();
    ends.map(|(tp, end)| Ok(tp.at(end?.offset))).collect()
}

pub fn topic_spec(node: &Node, name: &str) -> Result<Option<TopicSpec>> {
    let client = node.admin(&Identity::node())?;
    let Some(topic) = client.topic(name)? else { return Ok(None) };
    let resource = ConfigResource { kind: ResourceType::Topic, name: name.to_owned() };
    let described = client.admin.describe_configs(&[resource], REQUEST_TIMEOUT)?.pop();
    let entries = described.map(|(_, entries)| entries).transpose()?.into_iter().flatten();
    let own = entries.filter(|entry| entry.source == TOPIC_CONFIG);
    Ok(Some(TopicSpec {
        id: topic.id.to_string(),
        partitions: topic.partitions.len() as i32,
        replication: topic.partitions.iter().map(|p| p.replicas.len() as i32).min().unwrap_or(1),
        configs: own.filter_map(|entry| Some((entry.name, entry.value?))).collect(),
    }))
}

/// Call it once the predecessor is fenced. Every step can be repeated.
pub fn truncate(node: &Node, client: &PrincipalAdmin, predecessor: &Object) -> Result<()> {
    let Some(name) = predecessor.topic().filter(|_| predecessor.edit.truncates) else {
        return Ok(());
    };
    let spec = predecessor.edit.topic.clone();
    if let Some(topic) = client.topic(name)? {
        let is_recreated = spec.as_ref().is_some_and(|spec| spec.id != topic.id.to_string());
        if is_recreated || !delete_contents(node, client, predecessor, &topic)? {
            return Ok(());
        }
    }
    let Some(TopicSpec { partitions, replication, configs, .. }) = spec else { return Ok(()) };
    // It gains the other replicas when their nodes return.
    let replication = replication.min(node.host.live_nodes().len() as i32);
    let topic =
        NewTopic { name: name.to_owned(), partitions, replication, configs, ..NewTopic::default() };
    let created = client.admin.create_topics(&[topic], REQUEST_TIMEOUT, false)?;
    check_outcomes(created, Code::TOPIC_ALREADY_EXISTS)
}

/// Returns whether it has deleted the topic, because a compacted one cannot be truncated.
fn delete_contents(
    node: &Node,
    client: &PrincipalAdmin,
    predecessor: &Object,
    topic: &TopicMetadata,
) -> Result<bool> {
    let ends = end_offsets(client, topic)?;
    // Another node may have finished while this one was frozen. The successor starts only once its
    // predecessor is gone, so if that is still there, these offsets precede the successor's rows.
    let is_current = || node.sync(None).map(|s| s.catalog.get(predecessor.id).is_some());
    if !is_current()? {
        return Ok(false);
    }
    match client.admin.delete_records(&ends, REQUEST_TIMEOUT)?.into_iter().find_map(|o| o.error) {
        Some(e) if e.code == Code::POLICY_VIOLATION && is_current()? => {
            let deleted = client.admin.delete_topics(&[&topic.name], REQUEST_TIMEOUT)?;
            check_outcomes(deleted, Code::UNKNOWN_TOPIC_OR_PART).map(|()| true)
        }
        error => error.map_or(Ok(false), Err),
    }
}

/// Whether readers must wait longer, so that they do not publish totals of a part of the topic.
pub fn is_behind(node: &Node, object: &Object, app: &App) -> bool {
    object.edit.is_refill
        && node.cached_catalog().live().any(|o| o.edit.awaits_ready.contains(&object.id))
        && app.catch_up(CATCH_UP_TIMEOUT).is_err()
}
