//! Topics: lists, statistics, partitions and changes.

use super::cluster::partition_json;
use super::consumers;
use crate::offsets;
use crate::request::{Request, single};
use crate::session::TIMEOUT;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap};
use wellhead_base::{Error, Result};
use wellhead_client::TopicPartition;
use wellhead_client::admin::NewTopic;

pub fn list(request: &Request<'_>) -> Result<Value> {
    let metadata = request.admin().metadata(None, TIMEOUT)?;
    let topics = metadata.topics.iter().map(|topic| {
        let partitions = || topic.partitions.iter();
        json!({
            "name": &*topic.name,
            "partitions": partitions().len(),
            "replicas": partitions().map(|p| p.replicas.len()).min(),
            "offline": partitions().any(|p| p.leader < 0),
            "under_replicated": partitions().any(|p| p.isr.len() < p.replicas.len()),
        })
    });
    Ok(json!({ "topics": topics.collect::<Value>() }))
}

#[derive(Default, Serialize)]
struct Stats {
    records: i64,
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
        stats.partitions += 1;
        if let Some(bytes) = sizes.get(tp) {
            *stats.bytes.get_or_insert(0) += bytes;
        }
    }
    Ok(json!({ "topics": topics, "consumers": consumers::by_topic(request) }))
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
    let partitions = topic.partitions.iter().map(|p| {
        let tp = TopicPartition::new(topic.name.clone(), p.id);
        let mut row = partition_json(&topic.name, p);
        row["offsets"] = json!(ranges.get(&tp));
        row["bytes"] = json!(sizes.get(&tp));
        row
    });
    Ok(json!({ "partitions": partitions.collect::<Value>() }))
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

fn check_not_system(topic: &str) -> Result<()> {
    if topic == "_schemas" || topic.starts_with("__") {
        let why = format!("{topic} holds the cluster's own state: use `wellhead topic` for this");
        return Err(Error::invalid_arg(why));
    }
    Ok(())
}
