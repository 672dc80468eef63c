//! Consumer lag. A group's coordinator knows the committed offsets, and asks each partition's
//! leader how far behind they are: one request per leader and scrape.

use crate::inter_broker::links::{Lane, RpcKind};
use crate::node::Node;
use crate::tier::History;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::btree::CollectBTree;
use wellhead_net::task::TaskSet;
use wellhead_wire::messages::ListOffsetsRequest;
use wellhead_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};

/// Well below Prometheus' default scrape timeout of 10 s.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
const LIST_OFFSETS_VERSION: i16 = 5;

/// A committed offset.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CommittedOffset {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

/// How far a position is behind the high watermark.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Lag {
    pub records: i64,
    /// The age of the first unread batch, by its earliest record; None if it is not known.
    pub seconds: Option<f64>,
}

/// The lag of each position for which a replica answers.
pub async fn measure(
    node: &Arc<Node>,
    positions: BTreeSet<CommittedOffset>,
) -> BTreeMap<CommittedOffset, Lag> {
    let mut by_source: BTreeMap<i32, Vec<CommittedOffset>> = BTreeMap::new();
    for position in positions {
        by_source.entry(source(node, &position)).or_default().push(position);
    }
    let mut requests = TaskSet::default();
    for (source, positions) in by_source {
        let node = node.clone();
        requests.spawn(async move {
            let lags = if source == node.node_id() {
                read_local(&node, positions.clone()).await
            } else if supports_lag_requests(&node, source) {
                request_lag(&node, source, &positions).await
            } else {
                request_end_offsets(&node, source, &positions).await
            };
            positions.into_iter().zip(lags.unwrap_or_default())
        });
    }
    let answers = requests.join_all().await.flatten();
    answers.filter_map(|(position, lag)| Some((position, lag?))).collect_btree()
}

/// Answers another node's request; with nothing if it is malformed.
pub async fn handle_request(node: Arc<Node>, request: Bytes) -> Bytes {
    let Ok(positions) = serde_json::from_slice(&request) else { return Bytes::new() };
    serde_json::to_vec(&read_local(&node, positions).await).unwrap_or_default().into()
}

/// This node if its replica is in sync, else the leader; -1 without one. Only the leader knows a
/// tiered partition's start.
fn source(node: &Node, position: &CommittedOffset) -> i32 {
    let (me, image) = (node.node_id(), node.metadata.image());
    let partition = image.partition(&position.topic, position.partition);
    let archive = image.topic(&position.topic).and_then(|topic| image.archive(topic.id));
    let is_tiered = archive.is_some_and(|archive| !archive.keeps_local);
    partition.map_or(-1, |p| if p.isr.contains(&me) && !is_tiered { me } else { p.leader })
}

fn supports_lag_requests(node: &Node, leader: i32) -> bool {
    let own_quorum = node.cluster().is_some_and(|cluster| !cluster.quorum.is_kafka());
    own_quorum && node.metadata.image().node(leader).is_some_and(|b| b.is_wellhead())
}

/// One entry per position, or None if the source did not answer.
type Lags = Option<Vec<Option<Lag>>>;

async fn read_local(node: &Arc<Node>, positions: Vec<CommittedOffset>) -> Lags {
    let local = node.clone();
    let read = move |position: &CommittedOffset| {
        let p = local.partition(&position.topic, position.partition).ok()?;
        let offsets = p.log.offsets().ok()?;
        let age = |ms: i64| local.clock.wall_ms().saturating_sub(ms).max(0) as f64 / 1000.0;
        // A consumer whose offset is before the partition's start continues there.
        let (mut next, local_next) = (position.offset, position.offset.max(offsets.log_start));
        let records_from = |next: i64| (offsets.high_watermark - next.max(0)).max(0);
        match local.tier.history(&p, offsets.log_start) {
            History::Archived(reader) if next < local_next => {
                next = next.max(reader.manifest.start);
                if reader.manifest.data_end.is_none_or(|end| next < end) {
                    // A scrape downloads nothing, so this age is a lower bound.
                    let seconds = reader.manifest.newest_ms_near(next).map(age);
                    return Some(Lag { records: records_from(next), seconds });
                }
            }
            History::Unknown(_) if next < local_next => {
                return Some(Lag { records: records_from(next), seconds: None });
            }
            _ => next = local_next,
        }
        let records = records_from(next);
        let next_time = if records == 0 { Ok(None) } else { p.log.time_at(local_next) };
        Some(match next_time {
            // At most markers and aborted records remain, and consumers need not commit past those.
            Ok(None) => Lag { records: 0, seconds: Some(0.0) },
            time => Lag { records, seconds: time.ok().flatten().map(age) },
        })
    };
    node.spawn_blocking(move || positions.iter().map(read).collect()).await.ok()
}

async fn request_lag(node: &Node, leader: i32, positions: &[CommittedOffset]) -> Lags {
    let cluster = node.cluster()?;
    let (address, request) =
        (cluster.address_of(leader)?, serde_json::to_vec(positions).ok()?.into());
    let call = cluster.links.send_internal(
        RpcKind::ConsumerLag,
        &address,
        Lane::Metrics,
        request,
        LEADER_TIMEOUT,
    );
    serde_json::from_slice(&call.await.ok()?).ok()
}

/// For Apache Kafka's brokers: ListOffsets gives the lag in records only.
async fn request_end_offsets(node: &Node, leader: i32, positions: &[CommittedOffset]) -> Lags {
    let cluster = node.cluster()?;
    let address = cluster.address_of(leader)?;
    let topic = |positions: &[CommittedOffset]| ListOffsetsTopic {
        name: positions[0].topic.clone(),
        partitions: positions
            .chunk_by(|a, b| a.partition == b.partition)
            .map(|same| ListOffsetsPartition {
                partition_index: same[0].partition,
                current_leader_epoch: -1,
                timestamp: -1,
            })
            .collect(),
    };
    let topics = positions.chunk_by(|a, b| a.topic == b.topic).map(topic).collect();
    let request = ListOffsetsRequest { replica_id: -1, topics, ..ListOffsetsRequest::default() };
    let call = cluster.links.request(
        &address,
        Lane::Metrics,
        &request,
        LIST_OFFSETS_VERSION,
        LEADER_TIMEOUT,
    );
    let response = call.await.ok()?;
    let mut ends = BTreeMap::new();
    for topic in &response.topics {
        let known = topic.partitions.iter().filter(|p| p.error_code == 0);
        ends.extend(known.map(|p| ((topic.name.as_str(), p.partition_index), p.offset)));
    }
    let lag = |position: &CommittedOffset| {
        let end = ends.get(&(position.topic.as_str(), position.partition))?;
        let records = end.saturating_sub(position.offset.max(0)).max(0);
        Some(Lag { records, seconds: (records == 0).then_some(0.0) })
    };
    Some(positions.iter().map(lag).collect())
}
