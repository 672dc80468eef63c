//! Collects a node's metrics as plain values, which `openmetrics` encodes.

use super::cluster::{self, Gauge};
use super::lag::{self, CommittedOffset, Lag};
use crate::node::Node;
use crate::node::extension::Metric;
use crate::partition::Partition;
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_base::meter::HistogramSnapshot;
use wellhead_log::Durability;
use wellhead_state::group::{Group, GroupMetadataManager};
use wellhead_state::image::Topic;

/// All metrics of one scrape.
#[derive(Debug, Default)]
pub struct MetricsSnapshot {
    pub uptime_seconds: f64,
    pub connections: usize,
    pub failed_authentications: u64,
    pub ingest_responses: Vec<(String, u64)>,
    pub ingest_records: Vec<(&'static str, u64)>,
    pub requests: Vec<(&'static str, HistogramSnapshot)>,
    pub commits: HistogramSnapshot,
    pub online: bool,
    pub recovering: bool,
    /// Total and available bytes of the data directory with the least free space, if known.
    pub disk: Option<(u64, u64)>,
    pub cluster: Vec<Gauge>,
    pub extension: Vec<Metric>,
    pub share: Vec<Metric>,
    pub key_index: Vec<Metric>,
    pub tier: Vec<Metric>,
    pub replicas_repaired: u64,
    pub scrubbed_bytes: u64,
    /// Of this node's transaction coordinator.
    pub open_transactions: usize,
    pub hanging_transactions_aborted: u64,
    pub topics: Vec<TopicMetrics>,
    pub groups: Vec<GroupMetrics>,
    pub process: ProcessMetrics,
    /// Whether to report per-partition metrics.
    pub by_partition: bool,
}

#[derive(Debug, Default)]
pub struct TopicMetrics {
    pub name: Arc<str>,
    pub durability: &'static str,
    /// Partitions without a leader, or whose replica on this node is out of service.
    pub offline: usize,
    /// In the partitions that this node leads.
    pub open_transactions: usize,
    pub oldest_transaction_ms: i64,
    pub partitions: Vec<PartitionMetrics>,
}

#[derive(Debug, Default, Clone)]
pub struct PartitionMetrics {
    pub partition: i32,
    pub offline: bool,
    pub size_bytes: u64,
    pub log_start: i64,
    pub high_watermark: i64,
    pub log_end: i64,
    pub last_stable_offset_lag: i64,
    pub records_in: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
}

#[derive(Debug)]
pub struct GroupMetrics {
    pub name: Arc<str>,
    pub state: &'static str,
    pub members: usize,
    pub protocol: &'static str,
    pub epoch: i32,
    /// Each committed offset, with its lag if a replica of the partition answered.
    pub lags: Vec<(CommittedOffset, Option<Lag>)>,
}

/// The standard Prometheus process metrics; None where the platform lacks them.
#[derive(Debug, Default)]
pub struct ProcessMetrics {
    pub resident_bytes: Option<u64>,
    pub cpu_seconds: Option<f64>,
    pub open_files: Option<u64>,
}

/// Opens any partition that has not been used since startup.
pub async fn gather(node: &Arc<Node>, connections: usize, by_topic: bool) -> MetricsSnapshot {
    let groups = groups(node).await;
    let blocking_node = node.clone();
    let gathered = node.spawn_blocking(move || {
        let image = blocking_node.metadata.image();
        let mut topics: Vec<TopicMetrics> =
            image.topics().map(|t| topic(&blocking_node, t)).collect();
        drop(image);
        add_open_transactions(&blocking_node, &mut topics);
        (
            topics,
            cluster::gauges(&blocking_node),
            process(),
            blocking_node.dirs.all().iter().filter_map(|d| disk(&d.path)).min_by_key(|d| d.1),
        )
    });
    let (topics, cluster, process, disk) = gathered.await.unwrap_or_default();

    MetricsSnapshot {
        uptime_seconds: node.clock.mono_ms().saturating_sub(node.started_ms).max(0) as f64 / 1000.0,
        connections,
        failed_authentications: node
            .meters
            .failed_authentications
            .load(std::sync::atomic::Ordering::Relaxed),
        requests: node.meters.read(),
        ingest_responses: node.meters.ingest_responses.lock().clone().into_iter().collect(),
        ingest_records: node.meters.ingest_records.lock().clone().into_iter().collect(),
        extension: node.extension.get().map_or_default(|e| e.hooks.metrics()),
        share: super::share::metrics(node),
        key_index: super::key_index::metrics(node),
        tier: super::tier::metrics(node),
        commits: node.dirs.commits(),
        online: node.dirs.offline().is_none(),
        recovering: node.recovering(),
        disk,
        cluster,
        replicas_repaired: node.repairs.repaired.get(),
        scrubbed_bytes: node.repairs.scrubbed_bytes.get(),
        open_transactions: node.transactions.open_transactions(),
        hanging_transactions_aborted: node.open_transactions.hanging_aborted.get(),
        topics,
        groups,
        process,
        by_partition: !by_topic,
    }
}

fn topic(node: &Node, topic: &Topic) -> TopicMetrics {
    let (mut durability, mut leaderless) = ("", Vec::new());
    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for (partition, state) in (0..).zip(&topic.partitions) {
        if state.leader < 0 {
            leaderless.push(partition);
        }
        if node.member() && !state.replicas.contains(&node.node_id()) {
            continue;
        }
        let Ok(p) = node.partition(&topic.name, partition) else {
            partitions.push(PartitionMetrics {
                partition,
                offline: true,
                ..PartitionMetrics::default()
            });
            continue;
        };
        durability = match p.log.config().durability {
            Durability::Fsync => "fsync",
            Durability::PageCache => "page-cache",
        };
        partitions.push(partition_metrics(node, &p, partition));
    }
    let failed =
        |p: &&PartitionMetrics| p.offline && leaderless.binary_search(&p.partition).is_err();
    let offline = leaderless.len() + partitions.iter().filter(failed).count();
    TopicMetrics {
        name: topic.name.clone(),
        durability,
        offline,
        partitions,
        ..TopicMetrics::default()
    }
}

fn add_open_transactions(node: &Node, topics: &mut [TopicMetrics]) {
    let mut by_name: HashMap<_, _> = topics.iter_mut().map(|t| (t.name.clone(), t)).collect();
    for open in node.open_transactions.scan(&node.partitions, node.clock.mono_ms()) {
        if let Some(topic) = by_name.get_mut(open.partition.log.topic()) {
            topic.open_transactions += 1;
            topic.oldest_transaction_ms = topic.oldest_transaction_ms.max(open.age_ms);
        }
    }
}

fn partition_metrics(node: &Node, p: &Arc<Partition>, partition: i32) -> PartitionMetrics {
    let counts = PartitionMetrics {
        partition,
        records_in: p.records_in.get(),
        bytes_in: p.bytes_in.get(),
        bytes_out: p.bytes_out.get(),
        ..PartitionMetrics::default()
    };
    match p.log.offsets() {
        Ok(o) => PartitionMetrics {
            size_bytes: p.log.size_bytes(),
            log_start: node.tier.start_offset(p, o.log_start).unwrap_or(o.log_start),
            high_watermark: o.high_watermark,
            log_end: o.log_end,
            last_stable_offset_lag: (o.high_watermark - p.log.last_stable_offset()).max(0),
            ..counts
        },
        Err(_) => PartitionMetrics { offline: true, ..counts },
    }
}

/// The groups that this node coordinates.
async fn groups(node: &Arc<Node>) -> Vec<GroupMetrics> {
    let shards = node.coordinator.read_all(|groups, _| groups_of(groups)).await;
    let mut groups: Vec<GroupMetrics> = shards.unwrap_or_default().into_iter().flatten().collect();
    let positions = groups.iter().flat_map(|g| &g.lags).map(|(at, _)| at.clone()).collect_btree();
    let measured = lag::measure(node, positions).await;
    for (position, lag) in groups.iter_mut().flat_map(|g| &mut g.lags) {
        *lag = measured.get(position).copied();
    }
    groups
}

fn groups_of(groups: &GroupMetadataManager) -> Vec<GroupMetrics> {
    let position =
        |topic: &str, partition, offset| CommittedOffset { topic: topic.into(), partition, offset };
    let read = |g: &Group| GroupMetrics {
        name: g.id.clone(),
        state: g.summary().state,
        members: g.summary().members,
        protocol: g.group_type().name(),
        epoch: g.summary().epoch,
        lags: g.offsets().map(|(t, p, c)| (position(t, p, c.offset), None)).collect(),
    };
    groups.iter().map(read).collect()
}

fn disk(path: &std::path::Path) -> Option<(u64, u64)> {
    wellhead_sys::disk_space(path).ok().map(|space| (space.total_bytes, space.free_bytes))
}

fn process() -> ProcessMetrics {
    ProcessMetrics {
        resident_bytes: wellhead_sys::resident_bytes(),
        cpu_seconds: wellhead_sys::cpu_time().map(|time| time.as_secs_f64()),
        open_files: wellhead_sys::open_files(),
    }
}
