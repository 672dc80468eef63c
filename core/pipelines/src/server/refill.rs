//! The I/O of a refill: its checks, emptying the predecessor's topic, and catching up.
//!
//! A compacted topic is created again with its partitions, replicas and configs. Without
//! `backfill = true`, a topic is refilled only if a scan of at most 10 s finds the producer ids of
//! its own queries on every record: the current ones, and those in their commit topics.

use super::node::{Node, PrincipalAdmin, REQUEST_TIMEOUT, check_outcomes};
use super::session::Session;
use crate::catalog::Object;
use crate::edit::TopicSpec;
use crate::edit::impact::Impact;
use crate::edit::obstacle::Refusal;
use crate::protocol::try_again;
use std::time::{Duration, Instant};
use wellhead_base::{Code, Result};
use wellhead_broker::extension::{Identity, Operation};
use wellhead_client::admin::{ConfigResource, NewTopic, OffsetSpec, ResourceType};
use wellhead_client::{TopicMetadata, TopicPartition, TopicPartitionOffset};
use wellhead_streams::run::admin::Applications;
use wellhead_streams::run::{App, HeldResults, default_topic_config};

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// `ConfigEntry::source` of a topic's own configs.
const TOPIC_CONFIG: i8 = 1;

/// Refuses to delete records that may not be from these writers of a topic, unless the topic's own
/// query, which is the first, asks for that.
pub fn check(session: &Session<'_>, writers: &[&Impact]) -> Result<(), Refusal> {
    let (first @ Impact { object, .. }, node) = (writers[0], session.node);
    let Some(topic) = first.topic.as_deref() else { return Ok(()) };
    session.authorize_topic(Operation::Delete, topic).map_err(|e| first.refusal(e.message()))?;
    // One predecessor would create the topic again while another still writes.
    if writers.len() > 1 && topic_spec(node, topic)?.is_some_and(|spec| is_compacted(&spec)) {
        return Err(first.refusal(format!("{topic} is compacted, and has several writers")));
    }
    // In a dry run, an earlier statement may already have decided to empty the topic.
    let is_emptied = session.catalog.all().any(|o| emptied_topic(o) == Some(topic));
    if is_emptied || object.relation.is_some() && object.edit.backfill == Some(true) {
        return Ok(());
    }
    let client = node.admin(&Identity::node())?;
    let Some(found) = client.topic(topic)? else { return Ok(()) };
    let why = match first_foreign_record(&client, writers, &found) {
        Ok(None) => return Ok(()),
        Ok(Some(record)) => format!("{record} may be from another producer"),
        Err(e) if e.code == Code::TIMED_OUT => "their producers were not checked in time".into(),
        Err(e) if e.code == Code::OFFSET_OUT_OF_RANGE => return Err(try_again(e.message()).into()),
        Err(e) => return Err(e.into()),
    };
    let remedy = match object.relation {
        Some(_) => format!("define {} WITH (backfill = true)", object.name),
        None => "delete them first".to_owned(),
    };
    Err(first.refusal(format!(
        "that would delete all records of {topic}, and {why}. To accept that, {remedy}"
    )))
}

/// The topic that a dropped object may still empty or delete.
pub fn emptied_topic(object: &Object) -> Option<&str> {
    let topic = if object.edit.truncates { object.output_topic() } else { object.topic() };
    topic.filter(|_| object.is_dropped())
}

fn first_foreign_record(
    client: &PrincipalAdmin,
    writers: &[&Impact],
    topic: &TopicMetadata,
) -> Result<Option<String>> {
    let (admin, started) = (&client.admin, Instant::now());
    let starts = client.offsets(topic, OffsetSpec::Earliest)?;
    let ends = end_offsets(client, topic)?;
    let ids: Vec<_> = writers.iter().flat_map(|writer| writer.object.instance_ids()).collect();
    let ids: Vec<_> = ids.iter().map(String::as_str).collect();
    let described = admin.describe_transactions(&ids, REQUEST_TIMEOUT)?.into_iter();
    let mut own: Vec<_> =
        described.filter_map(|(_, found)| Some(found.ok()?.producer_id)).collect();
    let applications = Applications::new(&client.access.properties(), REQUEST_TIMEOUT)?;
    for writer in writers {
        own.extend(applications.producer_ids(&writer.object.application())?);
    }

    for (start, end) in starts.into_iter().zip(ends) {
        let timeout = REQUEST_TIMEOUT.saturating_sub(started.elapsed());
        if let Some(offset) =
            admin.first_foreign_record(end.tp(), start..end.offset, &own, timeout)?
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
        has_new_configs: false,
    }))
}

fn is_compacted(spec: &TopicSpec) -> bool {
    spec.configs.iter().any(|(name, value)| name == "cleanup.policy" && value.contains("compact"))
}

/// For a result that gains or loses its key, without which it cannot be compacted.
pub fn set_compaction(spec: &mut TopicSpec, compacts: bool) {
    if is_compacted(spec) != compacts {
        spec.configs.retain(|(name, _)| name != "cleanup.policy");
        let mut defaults = default_topic_config(compacts);
        defaults.retain(|(name, _)| spec.configs.iter().all(|(own, _)| own != name));
        spec.configs.extend(defaults);
        spec.has_new_configs = true;
    }
}

/// Call it once the predecessor is fenced. Every step can be repeated.
pub fn truncate(node: &Node, client: &PrincipalAdmin, predecessor: &Object) -> Result<()> {
    let Some(name) = predecessor.output_topic().filter(|_| predecessor.edit.truncates) else {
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
    if !predecessor.edit.topic.as_ref().is_some_and(|spec| spec.has_new_configs) {
        let outcomes = client.admin.delete_records(&ends, REQUEST_TIMEOUT)?;
        match outcomes.into_iter().find_map(|o| o.error) {
            Some(e) if e.code == Code::POLICY_VIOLATION && is_current()? => {}
            error => return error.map_or(Ok(false), Err),
        }
    }
    let deleted = client.admin.delete_topics(&[&topic.name], REQUEST_TIMEOUT)?;
    check_outcomes(deleted, Code::UNKNOWN_TOPIC_OR_PART).map(|()| true)
}

/// Whether readers must wait longer, so that they do not publish totals of a part of the topic.
/// The compaction of its sources waits for the same.
pub fn is_behind(node: &Node, object: &Object, app: &App) -> bool {
    let awaits = |other: &Object| {
        other.edit.awaits_ready.contains(&object.id)
            || other.edit.compaction_pause.iter().any(|pause| pause.readers.contains(&object.id))
    };
    object.edit.refill.is_some()
        && node.cached_catalog().live().any(|other| awaits(other))
        && app.catch_up_with(HeldResults::Ignore, CATCH_UP_TIMEOUT, &mut || false).is_err()
}
