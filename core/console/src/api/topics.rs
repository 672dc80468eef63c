//! Topics: lists, statistics, partitions and changes.

use super::cluster::partition_json;
use super::{configs, consumers, queries};
use crate::offsets;
use crate::request::{Request, single};
use crate::session::TIMEOUT;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap, HashSet};
use wellhead_base::{Code, Error, Result};
use wellhead_client::TopicPartition;
use wellhead_client::admin::{NewTopic, OffsetSpec};

pub fn list(request: &Request<'_>) -> Result<Value> {
    let metadata = request.admin().metadata(None, TIMEOUT)?;
    let topics = metadata.topics.iter().map(|topic| {
        let partitions = || topic.partitions.iter();
        json!({
            "name": &*topic.name,
            "partitions": partitions().len(),
            "replicas": partitions().map(|p| p.replicas.len()).min(),
            // Without a controller, the metadata may be stale.
            "unknown": topic.error.is_some() || metadata.controller().is_none(),
            "offline": partitions().any(|p| p.leader < 0),
            "under_replicated": partitions().any(|p| p.isr.len() < p.replicas.len()),
        })
    });
    Ok(json!({ "topics": topics.collect::<Value>() }))
}

#[derive(Default, Serialize)]
struct Stats {
    records: i64,
    may_be_compacted: bool,
    /// The sum of the high watermarks, from which the browser derives the rate.
    end: i64,
    /// The number of partitions in these sums.
    partitions: usize,
    bytes: Option<i64>,
}

pub fn stats(request: &Request<'_>) -> Result<Value> {
    let metadata = request.admin().metadata(None, TIMEOUT)?;
    let ranges = offsets::ranges(request, &offsets::online(request, &metadata.topics), false)?;
    let sizes = sizes(request);
    let mut topics: BTreeMap<&str, Stats> = BTreeMap::new();
    for (tp, range) in &ranges {
        let stats = topics.entry(&tp.topic).or_default();
        stats.records += range.end - range.start;
        stats.end += range.end;
        let bytes = if stats.partitions == 0 { Some(0) } else { stats.bytes };
        stats.bytes = bytes.zip(sizes.get(tp)).map(|(sum, size)| sum + size);
        stats.partitions += 1;
    }
    let filled: Vec<_> = topics.iter().filter(|(_, s)| s.records > 0).map(|(t, _)| *t).collect();
    let uncompacted = uncompacted(request, &filled);
    for (name, stats) in &mut topics {
        stats.may_be_compacted = stats.records > 0 && !uncompacted.contains(*name);
    }
    let consumers = consumers::by_topic(request);
    let groups = consumers.values().flatten().filter_map(|consumer| consumer["name"].as_str());
    let names = queries::names(request, &groups.chain(topics.keys().copied()).collect::<Vec<_>>());
    Ok(json!({ "topics": topics, "consumers": consumers, "query_names": names }))
}

/// Those of the topics that are known not to be compacted.
fn uncompacted(request: &Request<'_>, topics: &[&str]) -> HashSet<String> {
    let mut policies = configs::of_topics(request, topics, "cleanup.policy").unwrap_or_default();
    policies.retain(|(_, policy)| policy.as_ref().is_ok_and(|policy| !policy.contains("compact")));
    policies.into_iter().map(|(topic, _)| topic).collect()
}

/// The configs that decide how long each topic keeps its records, if the user may describe them.
pub fn retention(request: &Request<'_>) -> Result<Value> {
    let metadata = request.admin().metadata(None, TIMEOUT)?;
    let names: Vec<_> = metadata.topics.iter().map(|topic| &*topic.name).collect();
    let mut topics: BTreeMap<String, BTreeMap<&str, String>> = BTreeMap::new();
    for config in ["cleanup.policy", "retention.ms", "retention.bytes"] {
        for (topic, value) in configs::of_topics(request, &names, config)? {
            if let Ok(value) = value {
                topics.entry(topic).or_default().insert(config, value);
            }
        }
    }
    Ok(json!({ "topics": topics }))
}

/// The size of each partition's largest replica.
fn sizes(request: &Request<'_>) -> HashMap<TopicPartition, i64> {
    let described = request.optional("Sizes", request.admin().describe_log_dirs(TIMEOUT));
    let directories = request.partial("Sizes", described.unwrap_or_default());
    let mut sizes = HashMap::new();
    for (tp, bytes) in directories.into_iter().flat_map(|directory| directory.replicas) {
        let largest = sizes.entry(tp).or_insert(0);
        *largest = bytes.max(*largest);
    }
    sizes
}

pub fn describe(request: &Request<'_>) -> Result<Value> {
    let topic = request.topic(&request.name()?)?;
    let online = offsets::online(request, std::slice::from_ref(&topic));
    let (ranges, sizes) = (offsets::ranges(request, &online, false)?, sizes(request));
    // After the high watermarks, so that a concurrent append cannot look like an open transaction.
    let stable = offsets::list(request, &online, OffsetSpec::Latest, true)?;
    let blocked = stable.iter().filter_map(|(tp, lso)| Some((ranges.get(tp)?.end - lso).max(0)));
    let tiers = tiers(request, &topic.name, &online)?;
    let partitions = topic.partitions.iter().map(|p| {
        let tp = TopicPartition::new(topic.name.clone(), p.id);
        let mut row = partition_json(&topic.name, p);
        row["offsets"] = json!(ranges.get(&tp));
        row["last_stable"] = json!(stable.get(&tp));
        row["bytes"] = json!(sizes.get(&tp));
        row["tier"] = json!(tiers.get(&tp));
        row
    });
    Ok(json!({
        "partitions": partitions.collect::<Value>(),
        "blocked": blocked.sum::<i64>(),
        "may_be_compacted": uncompacted(request, &[&topic.name]).is_empty(),
        "query_names": queries::names(request, &[&topic.name]),
    }))
}

/// Where the records of a tiered partition are.
#[derive(Serialize)]
struct Tier {
    local_start: Option<i64>,
    uploaded_end: i64,
    /// The age of the oldest record that is not uploaded.
    upload_age_ms: i64,
    /// That is well beyond the topic's upload interval.
    is_late: bool,
}

fn tiers(
    request: &Request<'_>,
    topic: &str,
    online: &[TopicPartition],
) -> Result<HashMap<TopicPartition, Tier>> {
    const TOLERANCE_MS: i64 = 60_000;
    let backlogs =
        request.optional("Tiered storage", request.admin().upload_backlogs(online, TIMEOUT));
    let Some(backlogs) = backlogs.filter(|backlogs| !backlogs.is_empty()) else {
        return Ok(HashMap::new());
    };
    let starts = offsets::list(request, online, OffsetSpec::EarliestLocal, false)?;
    let interval = configs::of_topics(request, &[topic], "wellhead.tier.interval.ms")
        .unwrap_or_default()
        .pop();
    let interval_ms = interval.and_then(|(_, text)| text.ok()?.parse().ok()).unwrap_or(i64::MAX);
    let tier = |(tp, uploaded_end, upload_age_ms): (_, _, i64)| {
        let (local_start, is_late) =
            (starts.get(&tp).copied(), upload_age_ms - TOLERANCE_MS > interval_ms);
        (tp, Tier { local_start, uploaded_end, upload_age_ms, is_late })
    };
    Ok(backlogs.into_iter().map(tier).collect())
}

pub fn create(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Create {
        name: String,
        partitions: Option<i32>,
        replicas: Option<i32>,
        #[serde(default)]
        configs: Vec<(String, String)>,
    }
    let Create { name, partitions, replicas, configs } = request.args()?;
    let (partitions, replication) = (partitions.unwrap_or(-1), replicas.unwrap_or(-1));
    let topic = NewTopic { name, partitions, replication, configs, assignment: Vec::new() };
    single(request.admin().create_topics(&[topic], TIMEOUT, false))?;
    Ok(json!({}))
}

pub fn add_partitions(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Grow {
        name: String,
        partitions: i32,
    }
    let Grow { name, partitions } = request.args()?;
    check_not_system(&name)?;
    single(request.admin().create_partitions(&[(&name, partitions, Vec::new())], TIMEOUT, false))?;
    Ok(json!({}))
}

pub fn delete(request: &Request<'_>) -> Result<Value> {
    let name = request.name()?;
    check_not_system(&name)?;
    single(request.admin().delete_topics(&[&name], TIMEOUT))?;
    Ok(json!({}))
}

/// Deletes the records up to the high watermarks (KIP-107).
pub fn empty(request: &Request<'_>) -> Result<Value> {
    const HIGH_WATERMARK: i64 = -1;
    let name = request.name()?;
    check_not_managed(&name)?;
    let topic = request.topic(&name)?;
    let online = offsets::online(request, std::slice::from_ref(&topic));
    if online.len() < topic.partitions.len() {
        let why = format!("nothing was deleted, because a partition of {name} has no leader");
        return Err(Error::new(Code::LEADER_NOT_AVAILABLE, why));
    }
    let ends: Vec<_> = online.iter().map(|tp| tp.at(HIGH_WATERMARK)).collect();
    let results = request.admin().delete_records(&ends, TIMEOUT)?;
    let errors: Vec<_> = results.iter().filter_map(|result| result.error.as_ref()).collect();
    match errors.first() {
        None => Ok(json!({})),
        Some(e) if e.code == Code::POLICY_VIOLATION => Err(Error::invalid_arg(format!(
            "the topic {name} is compacted: set cleanup.policy=compact,delete while you empty it"
        ))),
        Some(e) => {
            let (failed, all, why) = (errors.len(), ends.len(), e.message());
            let why = format!("emptying {name} failed in {failed} of {all} partition(s): {why}");
            Err(Error::new(e.code, why))
        }
    }
}

/// Refuses a topic whose records only the cluster may change.
pub fn check_not_managed(topic: &str) -> Result<()> {
    check_not_system(topic).and_then(|()| queries::check_not_owned(topic))
}

fn check_not_system(topic: &str) -> Result<()> {
    if topic == "_schemas" || topic.starts_with("__") {
        let why = format!("{topic} holds the cluster's own state: use `wellhead topic` for this");
        return Err(Error::invalid_arg(why));
    }
    Ok(())
}
