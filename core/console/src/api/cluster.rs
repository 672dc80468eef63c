//! Cluster health. The first view needs only one Metadata request; the rest loads separately.

use super::configs;
use crate::request::Request;
use crate::session::TIMEOUT;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Result};
use wellhead_client::{Metadata, PartitionMetadata};

const UNHEALTHY_PARTITIONS_MAX: usize = 1_000;
/// Short, so that an outage shows soon.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Default, Serialize)]
struct Broker {
    /// None while it is down.
    address: Option<String>,
    rack: Option<String>,
    leaders: usize,
    replicas: usize,
    out_of_sync: usize,
}

pub fn health(request: &Request<'_>) -> Result<Value> {
    let metadata = request.admin().metadata(None, HEALTH_TIMEOUT)?;
    let mut brokers: BTreeMap<i32, Broker> = BTreeMap::new();
    for b in &metadata.brokers {
        let address = if b.port > 0 { format!("{}:{}", b.host, b.port) } else { b.host.clone() };
        let (address, rack) = (Some(address), b.rack.clone());
        brokers.insert(b.id, Broker { address, rack, ..Broker::default() });
    }
    let mut unhealthy = Vec::new();
    for (topic, p) in partitions(&metadata) {
        for id in &p.replicas {
            let broker = brokers.entry(*id).or_default();
            broker.replicas += 1;
            broker.leaders += usize::from(p.leader == *id);
            broker.out_of_sync += usize::from(!p.isr.contains(id));
        }
        if p.leader < 0 || p.isr.len() < p.replicas.len() {
            unhealthy.push((topic, p));
        }
    }
    unhealthy.sort_by_key(|(topic, p)| (p.leader >= 0, p.isr.len(), *topic));
    let offline = unhealthy.partition_point(|(_, p)| p.leader < 0);
    let worst = unhealthy.iter().take(UNHEALTHY_PARTITIONS_MAX);
    Ok(json!({
        "id": metadata.cluster_id,
        "has_controller": metadata.controller().is_some(),
        "brokers": brokers,
        "topics": metadata.topics.len(),
        "partitions": partitions(&metadata).count(),
        "offline": offline,
        "under_replicated": unhealthy.len() - offline,
        "unhealthy": worst.map(|(topic, p)| partition_json(topic, p)).collect::<Value>(),
    }))
}

pub fn partition_json(topic: &str, p: &PartitionMetadata) -> Value {
    let PartitionMetadata { id, replicas, isr, .. } = p;
    json!({ "topic": topic, "id": id, "leader": p.leader(), "replicas": replicas, "isr": isr })
}

/// What the failure of one broker would cost.
#[derive(Default, Serialize)]
struct FailureCost {
    /// Partitions that would lose their last in-sync replica.
    offline: usize,
    /// Partitions that would fall below `min.insync.replicas`.
    unwritable: usize,
    loses_quorum: bool,
    is_last_broker: bool,
}

/// `unknown` lists the reasons why the health and the costs may be worse than they appear.
pub fn failures(request: &Request<'_>) -> Result<Value> {
    // In this order, a new topic cannot look hidden.
    let stored = stored_topics(request);
    let metadata = request.admin().metadata(None, HEALTH_TIMEOUT)?;
    let mut unknown = Vec::from_iter(hidden_topics(stored, &metadata));
    let min_isr = min_isr(request, &metadata)?;
    if min_isr.values().any(Option::is_none) {
        unknown.push("Some values of min.insync.replicas are unavailable.");
    }

    let mut costs: BTreeMap<_, _> =
        metadata.brokers.iter().map(|b| (b.id, FailureCost::default())).collect();
    let mut below_min_isr = 0;
    for (topic, p) in partitions(&metadata).filter(|(_, p)| p.leader >= 0) {
        let needed = min_isr.get(topic).copied().flatten().map_or(1, |n| p.replicas.len().min(n));
        below_min_isr += usize::from(p.isr.len() < needed);
        for id in &p.isr {
            let Some(cost) = costs.get_mut(id) else { continue };
            cost.offline += usize::from(p.isr.len() == 1);
            cost.unwritable += usize::from(p.isr.len() > 1 && p.isr.len() == needed);
        }
    }

    let mut voters = match request.admin().describe_quorum(HEALTH_TIMEOUT) {
        Err(e) if e.code == Code::UNSUPPORTED_FEATURE => Vec::new(),
        quorum => {
            unknown.extend(quorum.is_err().then_some("The metadata quorum's state is unknown."));
            request.optional("The metadata quorum's voters", quorum).unwrap_or_default().0
        }
    };
    let live_voters = voters.iter().filter(|id| costs.contains_key(id)).count();
    if live_voters == 0 {
        // Kafka's dedicated controllers are not brokers, so their liveness is unknown.
        voters.clear();
    }
    for (id, cost) in &mut costs {
        cost.is_last_broker = metadata.brokers.len() == 1;
        cost.loses_quorum = voters.contains(id) && live_voters - 1 <= voters.len() / 2;
    }

    // Apache Kafka's Metadata names a random broker as the controller (KIP-590).
    let is_wellhead = || matches!(request.admin().wanted_state(HEALTH_TIMEOUT), Ok(Some(_)));
    Ok(json!({
        "costs": costs,
        "unknown": unknown,
        "voters": voters,
        "controller": metadata.controller().filter(|id| voters == [*id] || is_wellhead()),
        "below_min_isr": below_min_isr,
    }))
}

/// The topics on the brokers' disks. Unlike Metadata, this is not filtered by topic ACLs.
fn stored_topics(request: &Request<'_>) -> Result<HashSet<Arc<str>>> {
    let (directories, mut errors) = request.admin().describe_log_dirs(HEALTH_TIMEOUT)?;
    let replicas = directories.into_iter().flat_map(|directory| directory.replicas);
    errors.pop().map_or_else(|| Ok(replicas.map(|(tp, _)| tp.topic).collect()), Err)
}

/// Why the metadata may lack some partitions.
fn hidden_topics(stored: Result<HashSet<Arc<str>>>, metadata: &Metadata) -> Option<&'static str> {
    match stored {
        Ok(mut hidden) => {
            for topic in metadata.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
                hidden.remove(&topic.name);
            }
            (!hidden.is_empty()).then_some("The brokers have topics that you cannot describe.")
        }
        Err(e) if e.code == Code::CLUSTER_AUTHORIZATION_FAILED => {
            Some("You may not describe the cluster, so the counts cover only your topics.")
        }
        Err(_) => Some("Some brokers did not report their log directories."),
    }
}

/// `min.insync.replicas` of the replicated topics.
fn min_isr(request: &Request<'_>, metadata: &Metadata) -> Result<HashMap<String, Option<usize>>> {
    let replicated: Vec<_> = (metadata.topics.iter())
        .filter(|t| t.partitions.iter().any(|p| p.replicas.len() > 1))
        .map(|t| &*t.name)
        .collect();
    let described = configs::of_topics(request, &replicated, "min.insync.replicas")?;
    let values = described.into_iter().map(|(topic, value)| {
        // The broker's message would name each topic.
        let value = value.map_err(|e| e.code.into());
        let value = request.optional("Some values of min.insync.replicas", value);
        (topic, value.and_then(|value| value.parse().ok()))
    });
    Ok(values.collect())
}

pub fn disks(request: &Request<'_>) -> Result<Value> {
    let directories = request.partial("Sizes", request.admin().describe_log_dirs(TIMEOUT)?);
    let disks = directories.iter().map(|directory| {
        json!({
            "broker": directory.broker,
            "path": directory.path,
            "offline": directory.error.is_some(),
            "bytes": directory.replicas.iter().map(|(_, bytes)| bytes).sum::<i64>(),
            "free": directory.usable_bytes,
        })
    });
    Ok(json!({ "disks": disks.collect::<Value>() }))
}

fn partitions(metadata: &Metadata) -> impl Iterator<Item = (&str, &PartitionMetadata)> {
    metadata.topics.iter().flat_map(|t| t.partitions.iter().map(|p| (&*t.name, p)))
}
